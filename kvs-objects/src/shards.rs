//! Defines the backup of a store with several shards. Its directory NAME has a *part* for each shard that owns slots,
//! and a list of the parts. NAME.sha256 has the checksums of all these files.
//!
//! ```text
//! NAME/shard-0/   an ordinary backup
//! NAME/shard-1/   an ordinary backup
//! NAME/BACKUP     {"parts":[{"shard":0,"slots":"0-8191"},{"shard":1,"slots":"8192-16383"}],"last":41,"version":1}
//! ```
//!
//! Invariants:
//! * The parts of a list own each slot exactly once.
//! * A part has no checksum file of its own, so no search finds it as a complete backup.
//! * The list has the name of an ordinary backup's file list. So a program without shards finds the backup and refuses
//!   it, instead of restoring an older one as the newest.

use std::io::{self, ErrorKind};

use kvs_protocol::backup_record::{Checksums, MAX_CHECKSUMS_BYTES, is_sha256};
use kvs_protocol::shards::{SLOTS, Slots};
use serde::{Deserialize, Serialize};

use crate::bucket::Entry;
use crate::location::Location;

/// The name of the file that lists the files of an ordinary backup, or the parts of a backup with shards.
pub const LIST_NAME: &str = "BACKUP";
/// The version of the list that this program writes, and the only one that it reads.
const VERSION: u32 = 1;
/// The start of a list of parts. An ordinary file list starts with a checksum.
const LIST_START: &[u8] = b"{\"parts\":";

/// The list of a backup's parts.
#[derive(Debug, Serialize, Deserialize)]
pub struct PartList {
    /// The parts, in the order of their shards.
    pub parts: Vec<Part>,
    /// The number of the last write of shard 0. Unlike a sum, it never falls when the store loses a shard.
    pub last: u64,
    version: u32,
}

/// The backup of one shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The number of the shard.
    pub shard: u32,
    /// The slots that it owned.
    pub slots: Slots,
}

impl PartList {
    /// Creates a list. The parts must [own each slot once](own_each_slot_once).
    #[must_use]
    pub fn new(parts: Vec<Part>, last: u64) -> Self {
        Self { parts, last, version: VERSION }
    }

    /// Reads the list of a backup; `None` for an ordinary or missing backup. A damaged list is `InvalidData`.
    pub fn of(backup: &Location) -> io::Result<Option<Self>> {
        let text = match backup.join(LIST_NAME).read(MAX_CHECKSUMS_BYTES) {
            Ok(text) if is_list(&text) => text,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => return Ok(None),
        };
        let invalid = |cause: String| io::Error::new(ErrorKind::InvalidData, cause);
        let list: Self = serde_json::from_slice(&text).map_err(|error| invalid(error.to_string()))?;
        match list.version {
            VERSION if own_each_slot_once(&list.parts) => Ok(Some(list)),
            VERSION => Err(invalid("its parts do not own each slot once".to_owned())),
            version => Err(invalid(format!("it has version {version}, this program reads version {VERSION}"))),
        }
    }

    /// The content of the file.
    #[must_use]
    pub fn to_text(&self) -> String {
        format!("{}\n", serde_json::to_string(self).expect("numbers and text always have a JSON form"))
    }

    /// The numbers of the shards that have a part.
    #[must_use]
    pub fn shards(&self) -> Vec<u32> {
        self.parts.iter().map(|part| part.shard).collect()
    }
}

/// Whether the content of a file `BACKUP` is a list of parts.
pub(crate) fn is_list(text: &[u8]) -> bool {
    text.starts_with(LIST_START)
}

/// Whether each slot belongs to exactly one of the parts.
#[must_use]
pub fn own_each_slot_once(parts: &[Part]) -> bool {
    let owned = parts.iter().fold(Slots::default(), |owned, part| owned.with(&part.slots));
    owned == Slots::all() && parts.iter().map(|part| part.slots.len()).sum::<u32>() == u32::from(SLOTS)
}

/// The name of a part's directory.
#[must_use]
pub fn part_name(shard: u32) -> String {
    format!("shard-{shard}")
}

/// The shard whose part has this name.
#[must_use]
pub fn shard_of(name: &str) -> Option<u32> {
    name.strip_prefix("shard-")?.parse().ok().filter(|shard| part_name(*shard) == name)
}

/// Replaces each part among the `entries` of a backup by its own entries, which get names such as `shard-0/MANIFEST`.
pub fn with_files_of_parts(backup: &Location, entries: Vec<Entry>) -> io::Result<Vec<Entry>> {
    let (parts, mut all): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|entry| entry.file.is_none() && shard_of(&entry.name).is_some());
    for part in parts {
        let inside = backup.join(&part.name).list()?.into_iter();
        all.extend(inside.map(|entry| Entry { name: format!("{}/{}", part.name, entry.name), ..entry }));
    }
    Ok(all)
}

/// Like [`Checksums::parse`], for a backup with shards. The files of the parts get names such as `shard-0/MANIFEST`.
pub fn parse_checksums(text: &str) -> Result<Checksums, usize> {
    let is_name = |name: &str| match name.split_once('/') {
        Some((part, file)) => shard_of(part).is_some() && !file.is_empty() && !file.contains('/'),
        None => name == LIST_NAME,
    };
    let mut checksums = Checksums::default();
    for (index, line) in text.lines().enumerate() {
        let parsed = line.split_once("  ").and_then(|(checksum, path)| Some((checksum, path.split_once('/')?.1)));
        let (checksum, name) =
            parsed.filter(|(checksum, name)| is_sha256(checksum) && is_name(name)).ok_or(index + 1)?;
        if checksums.0.insert(name.to_owned(), checksum.to_owned()).is_some() {
            return Err(index + 1);
        }
    }
    Ok(checksums)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_must_own_each_slot_once() {
        let owns =
            |slots: [&str; 2]| own_each_slot_once(&slots.map(|it| Part { shard: 0, slots: it.parse().unwrap() }));
        assert!(owns(["0-99", "100-16383"]));
        for slots in [["0-98", "100-16383"], ["0-100", "100-16383"], ["1-100", "100-16383"]] {
            assert!(!owns(slots), "{slots:?}");
        }
    }

    #[test]
    fn a_program_without_shards_refuses_the_checksums() {
        let names = ["BACKUP", "shard-0/BACKUP", "shard-1/BACKUP"];
        let checksums = Checksums(names.map(|name| (name.to_owned(), "0".repeat(64))).into());
        let text = checksums.to_text("shard-1");
        assert_eq!(parse_checksums(&text), Ok(checksums));
        assert_eq!(Checksums::parse(&text), Err(2));
        for name in ["../BACKUP", "shard-0/../../x", "shard-01/BACKUP", "MANIFEST", "shard-1/BACKUP"] {
            assert_eq!(parse_checksums(&format!("{text}{}  monday/{name}", "0".repeat(64))), Err(4), "{name}");
        }
    }
}
