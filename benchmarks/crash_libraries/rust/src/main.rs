//! The load of ../load.py: prepare FOLDER | run FOLDER TRANSACTIONS | check FOLDER OUTPUT.
use std::collections::BTreeMap;

#[cfg_attr(feature = "fjall", path = "fjall_store.rs")]
#[cfg_attr(feature = "jammdb", path = "jammdb_store.rs")]
#[cfg_attr(feature = "redb", path = "redb_store.rs")]
#[cfg_attr(feature = "sled", path = "sled_store.rs")]
mod store;

type Pairs = BTreeMap<String, String>;

fn transaction(number: usize) -> Pairs {
    let value = format!("{number:x<size$}", size = [20, 700, 9000][number % 3]);
    let keys = (0..=number % 3).map(|step| format!("k{}", (number * 5 + step * 7) % 12));
    let mut pairs: Pairs = keys.map(|key| (key, value.clone())).collect();
    pairs.insert("count".into(), (number + 1).to_string());
    pairs
}

fn main() {
    let words: Vec<String> = std::env::args().collect();
    let mut store = store::Store::open(&format!("{}/db", words[2]));
    let found = store.all();
    let count: usize = found.get("count").map_or(0, |count| count.parse().unwrap());
    match words[1].as_str() {
        "prepare" => store.put(&Pairs::new()),
        "run" => {
            for number in count..count + words[3].parse::<usize>().unwrap() {
                println!("begin {number}");
                store.put(&transaction(number));
                println!("done {number}");
                if number % 4 == 3 {
                    store.checkpoint();
                }
            }
        }
        _ => {
            let output = std::fs::read_to_string(&words[3]).unwrap();
            let counted = |word: &str| {
                let numbers = output.lines().filter_map(|line| line.strip_prefix(word));
                numbers.map(|number| number.parse::<usize>().unwrap() + 1).max().unwrap_or(0)
            };
            assert!(count >= counted("done "), "acknowledged transactions are lost");
            assert!(count <= counted("begin "), "it has a transaction that never began");
            let expected: Pairs = (0..count).flat_map(transaction).collect();
            assert!(found == expected, "the content matches no prefix of the transactions");
            std::process::exit(0); // closing it would only cost time
        }
    }
}
