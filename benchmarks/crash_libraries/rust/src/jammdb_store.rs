//! jammdb with its defaults.
use crate::Pairs;

pub struct Store(jammdb::DB);

impl Store {
    pub fn open(path: &str) -> Self {
        Self(jammdb::DB::open(path).unwrap())
    }

    pub fn all(&self) -> Pairs {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let reading = self.0.tx(false).unwrap();
        let Ok(bucket) = reading.get_bucket("kv") else { return Pairs::new() };
        bucket.kv_pairs().map(|pair| (text(pair.key()), text(pair.value()))).collect()
    }

    pub fn put(&self, pairs: &Pairs) {
        let writing = self.0.tx(true).unwrap();
        let bucket = writing.get_or_create_bucket("kv").unwrap();
        for (key, value) in pairs {
            bucket.put(key.clone(), value.clone()).unwrap();
        }
        drop(bucket);
        writing.commit().unwrap();
    }

    /// It has no maintenance.
    pub fn checkpoint(&mut self) {}
}
