//! The state machine: registers and lists in memory, and what each command does to them.

use std::collections::BTreeMap;

use raft::prelude::{Entry, Snapshot};
use serde_json::{Value, json};

use crate::Result;

#[derive(Default)]
pub struct Machine {
    rows: BTreeMap<String, Value>,
    /// The index of the last entry in the rows.
    pub applied: u64,
    /// The sum of the hashes of all rows. Each change updates it, so it costs little.
    pub hash: u32,
}

impl Machine {
    /// Loads a snapshot. The hash is computed afresh, so it shows what the snapshot really has.
    pub fn load(snapshot: &Snapshot) -> Result<Self> {
        let applied = snapshot.get_metadata().index;
        if applied == 0 {
            return Ok(Self::default());
        }
        let rows: BTreeMap<String, Value> = serde_json::from_slice(&snapshot.data)?;
        let hashes = rows.iter().map(|(name, value)| hash_of(name, value));
        Ok(Self {
            hash: hashes.fold(0, u32::wrapping_add),
            applied,
            rows,
        })
    }

    pub fn dump(&self) -> Result<Vec<u8>> {
        Ok(serde_json::to_vec(&self.rows)?)
    }

    /// Returns a hash of each row, so that a finding can name the rows in which nodes differ.
    pub fn digest(&self) -> Value {
        let rows = self.rows.iter();
        rows.map(|(name, value)| (name, hash_of(name, value)))
            .collect()
    }

    pub fn read(&self, key: &Value) -> Value {
        self.rows.get(&register(key)).cloned().unwrap_or_default()
    }

    /// Applies an entry, and returns its result. `None` means that it had no command: a new leader
    /// begins with an empty entry, and a client may send nonsense.
    pub fn apply(&mut self, entry: &Entry) -> Option<Value> {
        self.applied = entry.index;
        let command: Vec<Value> = serde_json::from_slice(&entry.data).ok()?;
        let (kind, arguments) = command.split_first()?;
        match (kind.as_str()?, arguments) {
            ("write", [key, value]) => self.set(register(key), value.clone()),
            ("delete", [key]) => self.set(register(key), Value::Null),
            ("cas", [key, old, _]) if self.read(key) != *old => return Some(json!(false)),
            ("cas", [key, _, new]) => self.set(register(key), new.clone()),
            ("txn", [operations]) => return self.transact(operations),
            _ => return None,
        }
        Some(json!(true))
    }

    /// Reads lists, and appends to them.
    fn transact(&mut self, operations: &Value) -> Option<Value> {
        let mut operations: Vec<(String, Value, Value)> =
            serde_json::from_value(operations.clone()).ok()?;
        for (kind, key, value) in &mut operations {
            let name = format!("list {key}");
            let found = self.rows.get(&name).and_then(Value::as_array);
            let mut list = found.cloned().unwrap_or_default();
            if kind == "append" {
                list.push(value.clone());
                self.set(name, list.into());
            } else {
                *value = list.into();
            }
        }
        Some(json!(operations))
    }

    /// Changes a row. Null removes it.
    fn set(&mut self, name: String, value: Value) {
        if let Some(old) = self.rows.remove(&name) {
            self.hash = self.hash.wrapping_sub(hash_of(&name, &old));
        }
        if !value.is_null() {
            self.hash = self.hash.wrapping_add(hash_of(&name, &value));
            self.rows.insert(name, value);
        }
    }
}

fn register(key: &Value) -> String {
    format!("register {key}")
}

fn hash_of(name: &str, value: &Value) -> u32 {
    crc32fast::hash(format!("{name}={value}").as_bytes())
}
