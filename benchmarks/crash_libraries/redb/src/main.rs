//! The load of ../load.py for redb with its defaults: init FOLDER | run FOLDER | check FOLDER OUTPUT.
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use std::collections::BTreeMap;

const TABLE: TableDefinition<&str, &str> = TableDefinition::new("kv");
type Pairs = BTreeMap<String, String>;

fn transaction(number: usize) -> Pairs {
    let value = format!("{number:x<size$}", size = [20, 700, 9000][number % 3]);
    let keys = (0..=number % 3).map(|step| format!("k{}", (number * 5 + step * 7) % 12));
    let mut pairs: Pairs = keys.map(|key| (key, value.clone())).collect();
    pairs.insert("count".into(), (number + 1).to_string());
    pairs
}

fn put(db: &Database, pairs: &Pairs) {
    let writing = db.begin_write().unwrap();
    let mut table = writing.open_table(TABLE).unwrap();
    for (key, value) in pairs {
        table.insert(key.as_str(), value.as_str()).unwrap();
    }
    drop(table);
    writing.commit().unwrap();
}

fn all(db: &Database) -> Pairs {
    let Ok(table) = db.begin_read().unwrap().open_table(TABLE) else { return Pairs::new() };
    let rows = table.iter().unwrap().map(Result::unwrap);
    rows.map(|(key, value)| (key.value().into(), value.value().into())).collect()
}

fn main() {
    let words: Vec<String> = std::env::args().collect();
    let mut db = Database::create(format!("{}/db", words[2])).unwrap();
    let found = all(&db);
    let count: usize = found.get("count").map_or(0, |count| count.parse().unwrap());
    match words[1].as_str() {
        "init" => put(&db, &Pairs::new()),
        "run" => {
            for number in count..count + 24 {
                println!("begin {number}");
                put(&db, &transaction(number));
                println!("done {number}");
                if number % 4 == 3 {
                    db.compact().unwrap();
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
        }
    }
}
