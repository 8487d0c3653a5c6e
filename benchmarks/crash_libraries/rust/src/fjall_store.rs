//! Fjall, with batches that are persisted with `SyncAll`.
use crate::Pairs;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};

pub struct Store(Database, Keyspace);

impl Store {
    pub fn open(path: &str) -> Self {
        let db = Database::builder(path).open().unwrap();
        let keyspace = db.keyspace("kv", KeyspaceCreateOptions::default).unwrap();
        Self(db, keyspace)
    }

    pub fn all(&self) -> Pairs {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let rows = self.1.iter().map(|row| row.into_inner().unwrap());
        rows.map(|(key, value)| (text(&key), text(&value))).collect()
    }

    pub fn put(&self, pairs: &Pairs) {
        let mut batch = self.0.batch().durability(Some(PersistMode::SyncAll));
        for (key, value) in pairs {
            batch.insert(&self.1, key.as_str(), value.as_str());
        }
        batch.commit().unwrap();
    }

    pub fn checkpoint(&mut self) {
        self.1.rotate_memtable_and_wait().unwrap();
        self.1.major_compact().unwrap();
    }
}
