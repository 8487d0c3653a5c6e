// A shop that fails with the bug in the variable BUG; see ../crash_pairs.py.
use std::{env, process, thread};

struct Store(Vec<u32>);

impl Store {
    fn first_order(&self) -> u32 {
        *self.0.first().unwrap()
    }
    fn last_order(&self) -> u32 {
        *self.0.last().unwrap()
    }
    fn cancel(&mut self) -> u32 {
        self.0.remove(process::id() as usize)
    }
    fn ship(&mut self) -> u32 {
        self.0.remove(process::id() as usize)
    }
}

fn sum_prices(row: &str) -> u32 {
    row.split(',').map(|cell| cell.parse::<u32>().unwrap()).sum()
}

fn sum_stock(row: &str) -> u32 {
    row.split(';').map(|cell| cell.parse::<u32>().unwrap()).sum()
}

fn main() {
    let mut store = Store(Vec::new());
    match env::var("BUG").unwrap().as_str() {
        "unwrap-a" => store.first_order(),
        "unwrap-b" => store.last_order(),
        "library-a" => store.cancel(),
        "library-b" => store.ship(),
        "thread-a" => thread::spawn(|| sum_prices("1,")).join().unwrap(),
        _ => thread::spawn(|| sum_stock("1;")).join().unwrap(),
    };
}
