//! sled, with a flush after each batch.
use crate::Pairs;

pub struct Store(sled::Db);

impl Store {
    pub fn open(path: &str) -> Self {
        Self(sled::open(path).unwrap())
    }

    pub fn all(&self) -> Pairs {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let rows = self.0.iter().map(Result::unwrap);
        rows.map(|(key, value)| (text(&key), text(&value))).collect()
    }

    pub fn put(&self, pairs: &Pairs) {
        let mut batch = sled::Batch::default();
        for (key, value) in pairs {
            batch.insert(key.as_str(), value.as_str());
        }
        self.0.apply_batch(batch).unwrap();
        self.0.flush().unwrap();
    }

    /// It has no maintenance that a program could ask for.
    pub fn checkpoint(&mut self) {}
}
