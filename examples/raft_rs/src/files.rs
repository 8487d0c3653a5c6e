//! Records with a checksum, and files that are replaced all at once.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

/// Puts the length and the checksum of `content` before it.
pub fn record(content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("a record is smaller than 4 GiB");
    let checksum = crc32fast::hash(content);
    [&length.to_le_bytes(), &checksum.to_le_bytes(), content].concat()
}

/// Returns the content of the first record and the bytes after it, if that record is whole.
pub fn split_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, bytes) = bytes.split_first_chunk()?;
    let (checksum, bytes) = bytes.split_first_chunk()?;
    let (content, rest) = bytes.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    // A power loss can leave zeros, which look like an empty record with the right checksum.
    let is_whole = !content.is_empty() && crc32fast::hash(content).to_le_bytes() == *checksum;
    is_whole.then_some((content, rest))
}

pub fn read_if_there(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Replaces a file so that a crash leaves the old one or the new one. Returns it, open at its end.
pub fn replace(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<File> {
    let temporary = folder.join(format!("{name}.new"));
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, folder.join(name))?;
    sync_folder(folder)?;
    Ok(file)
}

/// Makes the names in a folder survive a power loss.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
