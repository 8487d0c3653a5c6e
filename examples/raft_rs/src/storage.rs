//! What Raft must remember: a snapshot, the entries after it, and the hard state (term, vote and
//! commit index). All of it is on disk, and in memory for reading.

use std::path::{Path, PathBuf};

use protobuf::Message as _;
use raft::prelude::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::wal::{self, Wal};
use crate::{Result, files};

const SNAPSHOT: &str = "snapshot";

pub struct DiskStorage {
    folder: PathBuf,
    wal: Wal,
    members: ConfState,
    hard_state: HardState,
    snapshot: Snapshot,
    entries: Vec<Entry>,
}

impl DiskStorage {
    pub fn open(folder: &Path, voters: Vec<u64>) -> Result<Self> {
        // A killed process may have renamed a snapshot, which a power loss could still undo.
        files::sync_folder(folder)?;
        let snapshot = read_snapshot(folder)?;
        let (mut hard_state, mut entries) = wal::read(folder)?;
        // The crash may have come after a new snapshot, and before the log was cut.
        cut(&mut entries, &snapshot);
        let index = snapshot.get_metadata().index;
        if entries.first().is_some_and(|e| e.index != index + 1) {
            return Err("entries are missing between the snapshot and the log".into());
        }
        hard_state.commit = hard_state.commit.max(index);
        Ok(Self {
            folder: folder.to_owned(),
            // A new file has no torn tail, and nothing that a killed process has left unsynced.
            wal: Wal::create(folder, &hard_state, &entries)?,
            members: ConfState::from((voters, [])),
            hard_state,
            snapshot,
            entries,
        })
    }

    pub fn last_snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    pub fn snapshot_index(&self) -> u64 {
        self.snapshot.get_metadata().index
    }

    /// Saves a batch. A new commit index alone can wait, since the leader would tell it again.
    pub fn save(&mut self, hard_state: HardState, entries: &[Entry]) -> Result<()> {
        let old = &self.hard_state;
        if !entries.is_empty() || (hard_state.term, hard_state.vote) != (old.term, old.vote) {
            self.wal.append(&hard_state, entries)?;
        }
        self.hard_state = hard_state;
        for entry in entries {
            wal::put(&mut self.entries, entry.clone());
        }
        Ok(())
    }

    /// Saves a snapshot from the leader.
    pub fn install(&mut self, mut hard_state: HardState, snapshot: Snapshot) -> Result<()> {
        // The term goes first, or a crash could leave a snapshot from a later term than the node's.
        // The new commit index must not: it would cover old entries that were never committed.
        hard_state.commit = self.hard_state.commit;
        self.save(hard_state, &[])?;
        self.replace_snapshot(snapshot)
    }

    /// Saves the node's own state after the entry `index`, and drops the entries up to there.
    pub fn compact(&mut self, index: u64, state: Vec<u8>) -> Result<()> {
        let mut snapshot = Snapshot::default();
        snapshot.set_data(state.into());
        let metadata = snapshot.mut_metadata();
        metadata.index = index;
        metadata.term = self.term(index)?;
        metadata.set_conf_state(self.members.clone());
        self.replace_snapshot(snapshot)
    }

    fn replace_snapshot(&mut self, snapshot: Snapshot) -> Result<()> {
        // The entries may go only when the snapshot is safe.
        let record = files::record(&snapshot.write_to_bytes()?);
        files::replace(&self.folder, SNAPSHOT, &record)?;
        cut(&mut self.entries, &snapshot);
        self.snapshot = snapshot;
        self.hard_state.commit = self.hard_state.commit.max(self.snapshot_index());
        self.wal = Wal::create(&self.folder, &self.hard_state, &self.entries)?;
        Ok(())
    }
}

fn read_snapshot(folder: &Path) -> Result<Snapshot> {
    let Some(bytes) = files::read_if_there(&folder.join(SNAPSHOT))? else {
        return Ok(Snapshot::default());
    };
    let (content, _) = files::split_record(&bytes).ok_or("the snapshot is damaged")?;
    Ok(Snapshot::parse_from_bytes(content)?)
}

/// Keeps the entries that continue a snapshot. None does, if the log has another entry at its end.
fn cut(entries: &mut Vec<Entry>, snapshot: &Snapshot) {
    let end = snapshot.get_metadata();
    let conflicts = |entry: &Entry| entry.index == end.index && entry.term != end.term;
    if entries.iter().any(conflicts) {
        entries.clear();
    }
    entries.retain(|entry| entry.index > end.index);
}

impl Storage for DiskStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let hard_state = self.hard_state.clone();
        Ok(RaftState::new(hard_state, self.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let first = self.first_index()?;
        if low < first {
            return Err(StorageError::Compacted.into());
        }
        let mut entries = self.entries[(low - first) as usize..(high - first) as usize].to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match index.checked_sub(self.snapshot_index()) {
            None => Err(StorageError::Compacted.into()),
            Some(0) => Ok(self.snapshot.get_metadata().term),
            Some(place) => match self.entries.get(place as usize - 1) {
                Some(entry) => Ok(entry.term),
                None => Err(StorageError::Unavailable.into()),
            },
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.snapshot_index() + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.snapshot_index() + self.entries.len() as u64)
    }

    fn snapshot(&self, least_index: u64, _to: u64) -> raft::Result<Snapshot> {
        if self.snapshot_index() < least_index {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        Ok(self.snapshot.clone())
    }
}
