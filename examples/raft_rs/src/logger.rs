//! Prints what the crate `raft` logs, so that a report can quote it.

use std::io::{self, Write};

use slog::{Drain, Level, Logger, Never, OwnedKVList, Record, o};

struct Plain;

impl Drain for Plain {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record, _: &OwnedKVList) -> Result<(), Never> {
        if record.level().is_at_least(Level::Info) {
            print(record.msg());
        }
        Ok(())
    }
}

pub fn for_raft() -> Logger {
    Logger::root(Plain, o!())
}

/// Prints a line in one write. `eprintln!` makes several, and a kill could come between them.
pub fn print(line: impl std::fmt::Display) {
    let _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}
