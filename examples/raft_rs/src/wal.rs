//! The write-ahead log: one record for each batch, with the hard state and the new entries.
//!
//! They share a checksum, so a crash never leaves entries without their term, or a commit index
//! without its entries.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use protobuf::{CodedInputStream, Message as _};
use raft::prelude::{Entry, HardState};

use crate::{Result, files, logger};

const NAME: &str = "log";

pub struct Wal(File);

impl Wal {
    /// Replaces the whole log.
    pub fn create(folder: &Path, hard_state: &HardState, entries: &[Entry]) -> Result<Self> {
        let record = encode(hard_state, entries)?;
        Ok(Self(files::replace(folder, NAME, &record)?))
    }

    pub fn append(&mut self, hard_state: &HardState, entries: &[Entry]) -> Result<()> {
        self.0.write_all(&encode(hard_state, entries)?)?;
        Ok(self.0.sync_data()?)
    }
}

/// Returns the last hard state, and the entries that no later record has replaced.
pub fn read(folder: &Path) -> Result<(HardState, Vec<Entry>)> {
    let bytes = files::read_if_there(&folder.join(NAME))?.unwrap_or_default();
    let (mut hard_state, mut entries) = (HardState::default(), Vec::new());
    let mut rest = &bytes[..];
    while let Some((content, after)) = files::split_record(rest) {
        let mut input = CodedInputStream::from_bytes(content);
        hard_state = input.read_message()?;
        while !input.eof()? {
            put(&mut entries, input.read_message()?);
        }
        rest = after;
    }
    // Each record is synced before the next, so a crash can tear only the last, on which nobody
    // has relied. Damage further up would look the same: this store trusts its disk.
    if !rest.is_empty() {
        logger::print(format!("dropping a torn tail of {} bytes", rest.len()));
    }
    Ok((hard_state, entries))
}

/// Adds an entry, in place of all from its index on.
pub fn put(entries: &mut Vec<Entry>, entry: Entry) {
    entries.truncate(entries.partition_point(|old| old.index < entry.index));
    entries.push(entry);
}

fn encode(hard_state: &HardState, entries: &[Entry]) -> Result<Vec<u8>> {
    let mut content = hard_state.write_length_delimited_to_bytes()?;
    for entry in entries {
        content.extend(entry.write_length_delimited_to_bytes()?);
    }
    Ok(files::record(&content))
}
