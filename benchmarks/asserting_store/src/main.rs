//! A store with assertions that speaks a little of the Redis protocol: ADDRESS FOLDER BUG.
//!
//! With the bug `unsynced`, it counts its writes in a file without an fsync. No client can
//! tell, because the log is synced; only the assertion at the next start does.

use antithesis_sdk::prelude::*;
use serde_json::json;
use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

struct Store {
    values: HashMap<String, String>,
    log: File,
    count: File,
    syncs_count: bool,
}

impl Store {
    fn open(folder: &str, bug: &str) -> Result<Store> {
        let open = |name| OpenOptions::new().create(true).append(true).open(format!("{folder}/{name}"));
        let (log, count) = (open("log")?, open("count")?);
        File::open(folder)?.sync_all()?;
        let text = fs::read_to_string(format!("{folder}/log"))?;
        let whole = &text[..text.find('\0').unwrap_or(text.len())];
        let whole = &whole[..whole.rfind('\n').map_or(0, |end| end + 1)];
        log.set_len(whole.len() as u64)?;
        log.sync_all()?;
        let (writes, counted) = (whole.lines().count() as u64, count.metadata()?.len());
        assert_always!(counted >= writes, "every write was counted", &json!({"writes": writes, "counted": counted}));
        assert_sometimes!(writes > 0, "a log is replayed");
        assert_sometimes!(writes > 1 << 40, "the log is huge");
        let pairs = whole.lines().filter_map(|line| line.split_once(' '));
        let values = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        Ok(Store { values, log, count, syncs_count: bug == "none" })
    }

    fn answer(&mut self, words: &[&str]) -> Result<String> {
        match *words {
            ["SET", key, value] => {
                self.count.write_all(b"x")?;
                if self.syncs_count {
                    self.count.sync_all()?;
                }
                self.log.write_all(format!("{key} {value}\n").as_bytes())?;
                self.log.sync_all()?;
                self.values.insert(key.into(), value.into());
            }
            ["GET", key] => {
                let found = self.values.get(key);
                return Ok(found.map_or("$-1".into(), |value| format!("${}\r\n{value}", value.len())));
            }
            ["DEL", _] => assert_reachable!("a key is deleted"),
            ["PING"] => {}
            _ => assert_unreachable!("an unknown command"),
        }
        Ok("+OK".into())
    }
}

fn serve(mut stream: TcpStream, store: &Mutex<Store>) -> Result<()> {
    let mut lines = BufReader::new(stream.try_clone()?).lines();
    while let Some(header) = lines.next() {
        let count: usize = header?[1..].parse().unwrap_or(0);
        let parts = lines.by_ref().take(2 * count).collect::<Result<Vec<_>>>()?;
        if parts.len() < 2 * count {
            break;
        }
        let words: Vec<&str> = parts.iter().skip(1).step_by(2).map(|word| word.trim()).collect();
        let reply = store.lock().unwrap().answer(&words)?;
        stream.write_all(format!("{reply}\r\n").as_bytes())?;
    }
    Ok(())
}

fn main() -> Result<()> {
    antithesis_init();
    let words: Vec<String> = std::env::args().collect();
    let store = Arc::new(Mutex::new(Store::open(&words[2], &words[3])?));
    for stream in TcpListener::bind((words[1].as_str(), 6379))?.incoming() {
        let (stream, store) = (stream?, Arc::clone(&store));
        std::thread::spawn(move || serve(stream, &store));
    }
    Ok(())
}
