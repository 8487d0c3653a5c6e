//! redb with its defaults.
use crate::Pairs;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

const TABLE: TableDefinition<&str, &str> = TableDefinition::new("kv");

pub struct Store(Database);

impl Store {
    pub fn open(path: &str) -> Self {
        Self(Database::create(path).unwrap())
    }

    pub fn all(&self) -> Pairs {
        let Ok(table) = self.0.begin_read().unwrap().open_table(TABLE) else { return Pairs::new() };
        let rows = table.iter().unwrap().map(Result::unwrap);
        rows.map(|(key, value)| (key.value().into(), value.value().into())).collect()
    }

    pub fn put(&self, pairs: &Pairs) {
        let writing = self.0.begin_write().unwrap();
        let mut table = writing.open_table(TABLE).unwrap();
        for (key, value) in pairs {
            table.insert(key.as_str(), value.as_str()).unwrap();
        }
        drop(table);
        writing.commit().unwrap();
    }

    pub fn checkpoint(&mut self) {
        self.0.compact().unwrap();
    }
}
