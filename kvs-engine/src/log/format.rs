//! Defines the on-disk format of a log: framed lines, segment files that begin with a header, and the manifest that
//! lists the segments. FORMAT.md specifies all three.

mod checksum;
pub(crate) mod file;
pub(crate) mod frame;
pub(crate) mod group;
pub(crate) mod header;
pub(crate) mod manifest;

use std::io;

use crate::storage::is_not_regular_file;

/// The format version in the manifest and the segment headers of a new log. Version 2 added groups of lines and the
/// checkpoint, and version 3 added the short form of a set.
pub(crate) const FORMAT_VERSION: u32 = 3;
/// The format version of a log that has expiring keys. The manifest gets this version only when the first expiring key
/// is written. So older programs can still open a log without expiring keys.
pub(crate) const EXPIRY_VERSION: u32 = 4;
/// The format version of a log that has keys outside database 0. The manifest gets it when the first such key is written.
pub(crate) const DATABASES_VERSION: u32 = 5;
/// The format version of a log that has collections. The manifest gets it when the first head or page is written.
pub(crate) const COLLECTIONS_VERSION: u32 = 6;
/// The format version of a log that has consumer groups. An older `repair` would drop their streams as damaged.
pub(crate) const GROUPS_VERSION: u32 = 7;
/// The format version of a log that belongs to a shard. An older server would serve the keys of other shards.
pub(crate) const SHARDS_VERSION: u32 = 8;
/// The format version of a log in which a collection has had a journal.
pub(crate) const JOURNAL_VERSION: u32 = 9;
/// The format version of a log in which a field of a hash has had a time.
pub(crate) const FIELD_TIMES_VERSION: u32 = 10;
/// The format version of a log that has had a paged string. An older program would serve it as a damaged list.
pub(crate) const PAGED_STRINGS_VERSION: u32 = 11;
/// The format version of a log while it may have the record of a flush. An older program would serve the hidden keys.
pub(crate) const FLUSH_VERSION: u32 = 12;
/// The newest format version that this program reads.
pub(crate) const NEWEST_VERSION: u32 = FLUSH_VERSION;
/// The oldest format version that this program reads. The program upgrades an older directory to [`FORMAT_VERSION`]
/// when it next writes the manifest.
pub(crate) const OLDEST_VERSION: u32 = 1;
/// The largest sequence, generation or segment number that is accepted, so that incrementing one never overflows. At a
/// million records a second, a log would take 146,000 years to reach it.
pub(crate) const MAX_NUMBER: u64 = 1 << 62;
/// The longest segment file, in bytes: an index entry stores the offset of a record in 30 bits.
pub(crate) const MAX_FILE_BYTES: u64 = 1 << 30;
/// The file that marks a directory as a backup, and lists its files.
pub(crate) const BACKUP_NAME: &str = "BACKUP";
/// The suffix of segment files.
const NAME_SUFFIX: &str = ".log";

/// The file name of a segment.
pub(crate) fn name_of(id: u64) -> String {
    format!("{id:08}{NAME_SUFFIX}")
}

/// The segment number in a file name; `None` if it is not the name of a segment.
pub(crate) fn id_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(NAME_SUFFIX)?;
    let id = digits.parse().ok()?;
    (name_of(id) == name && id <= MAX_NUMBER).then_some(id)
}

/// Returns a message if `error` means that a file is missing or is not a regular file; `None` for other errors.
pub(crate) fn absence(error: &io::Error) -> Option<&'static str> {
    if error.kind() == io::ErrorKind::NotFound {
        return Some("the manifest lists this file, but it is missing");
    }
    is_not_regular_file(error).then_some("the manifest lists this file, but it is not a regular file")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_names_and_numbers_round_trip() {
        assert_eq!(name_of(7), "00000007.log");
        assert_eq!(id_of("00000007.log"), Some(7));
        assert_eq!(id_of("7.log"), None);
        assert_eq!(id_of("MANIFEST"), None);
        assert_eq!(id_of(&name_of(123_456_789_012)), Some(123_456_789_012));
        assert_eq!(id_of(&name_of(u64::MAX)), None, "the next number would overflow");
    }
}
