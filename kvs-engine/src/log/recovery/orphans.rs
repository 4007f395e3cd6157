//! Classifies orphans, which are segment files that the manifest does not list. This module only reads. Most orphans
//! are left by a crash, and `directory.rs` deletes those. But if a user restored an older manifest, or the manifest of
//! another store, the orphans contain the data. An orphan can also be a user's own file that is named like a segment,
//! such as `20260131.log`.
//!
//! Invariants: never delete a file that may hold the only copy of a record, or that this log did not create. In a
//! store, an orphan from a crash is either empty, or an input or output of a compaction. So it has no record after the
//! end of the log.

use std::io;

use crate::error::{Error, Result};
use crate::log::format::header::{self, Beginning};
use crate::log::format::manifest::{Holds, Manifest};
use crate::log::format::name_of;
use crate::storage::Storage;

/// The classification of a segment file that the manifest does not list.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Orphan {
    /// The file is left over from a crash.
    Deletable,
    /// The file belongs to another log, is not a segment, or is unreadable and obsolete. This log must ignore it.
    Foreign,
    /// The file proves that the manifest does not match the directory. The text gives the reason.
    Data(String),
}

/// Determines the origin of an unlisted segment file. `last` is the last known sequence in the listed segments.
///
/// # Errors
/// I/O errors, if the file may contain data of this log.
pub(crate) fn classify(storage: &dyn Storage, manifest: &Manifest, id: u64, last: u64) -> Result<Orphan> {
    let name = name_of(id);
    let (log, first) = match header::beginning_of(storage, &manifest.log, id) {
        Ok(Beginning::Header { log, first }) => (log, first),
        Ok(Beginning::Unfinished) => return Ok(Orphan::Deletable),
        Ok(Beginning::Other) => return Ok(Orphan::Foreign),
        Err(error) if is_obsolete(manifest, id, &error) => return Ok(Orphan::Foreign),
        Err(error) => {
            let context = format!(
                "cannot read {}, which may hold data that the manifest does not list; \
                 fix the read error, or move it away if no older manifest was restored here",
                storage.path(&name).display()
            );
            return Err(Error::io(context, error));
        }
    };
    if log != manifest.log {
        // Ignore a file of another log, except if the manifest is new (no segments and no durable sequence). A new
        // manifest may be a user's replacement for a lost one, and then the file holds the real data. A store whose
        // keys were all removed does not count as new, because its durable sequence is above zero.
        if !manifest.segments.is_empty() || manifest.durable > 0 {
            return Ok(Orphan::Foreign);
        }
        let reason = format!(
            "the manifest lists no files, but {name} belongs to another log; \
             one of these two files is from another store: move that file away"
        );
        return Ok(Orphan::Data(reason));
    }
    // This check applies only to a store. In a `FramedLog`, a truncation can leave orphans with records after the new
    // end.
    if manifest.holds == Holds::Records && first > last {
        let reason = format!("the manifest is outdated: it does not list {name}, which has later records");
        return Ok(Orphan::Data(reason));
    }
    Ok(Orphan::Deletable)
}

/// Whether the log is complete without this unreadable file. That is true in two cases:
/// * The file's number is lower than that of the last listed segment. Records after the end of the log would be in a
///   segment with a higher number.
/// * The error is `NotFound`, so the file is a dangling symbolic link. The engine never creates symbolic links.
fn is_obsolete(manifest: &Manifest, id: u64, error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || manifest.segments.last().is_some_and(|last| id < last.id)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::log::format::manifest::SegmentEntry;
    use crate::log::format::{FORMAT_VERSION, frame};
    use crate::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, write_all_at};

    const LOG: &str = "00112233445566778899aabbccddeeff";

    fn manifest(log: &str, holds: Holds, ids: &[u64]) -> Manifest {
        let segments = ids.iter().map(|id| SegmentEntry { id: *id, sealed: None }).collect();
        let log = log.to_owned();
        Manifest {
            version: FORMAT_VERSION,
            flush: None,
            log,
            holds,
            generation: 1,
            durable: 5,
            sealed_through: 5,
            segments,
        }
    }

    /// A directory with segment file 7.
    fn with_file(bytes: &[u8]) -> MemoryStorage {
        let storage = MemoryStorage::new();
        write_all_at(storage.create(&name_of(7)).unwrap().as_ref(), bytes, 0).unwrap();
        storage
    }

    /// The header of segment 7 and a record with sequence 6.
    fn with_record() -> Vec<u8> {
        let mut bytes = header::header_line(LOG, 7);
        frame::append_line(&mut bytes, 6, 5, br#"["key","value"]"#);
        bytes
    }

    #[test]
    fn only_files_from_a_crash_are_deletable() {
        let header = header::header_line(LOG, 7);
        let own = manifest(LOG, Holds::Records, &[1]);
        let classified =
            |manifest: &Manifest, bytes: &[u8], last| classify(&with_file(bytes), manifest, 7, last).unwrap();
        let mut half = header[..50].to_vec();
        for bytes in [&header[..0], &[0; 600][..], &header[..20], &half[..], &header[..]] {
            assert_eq!(classified(&own, bytes, 5), Orphan::Deletable, "{} bytes", bytes.len());
        }
        half.resize(600, 0);
        assert_eq!(classified(&own, &half, 5), Orphan::Deletable);
        half[10] ^= 1;
        for bytes in [&half[..], &b"2026-01-31 a person's own notes\n"[..], &b"!"[..]] {
            assert_eq!(classified(&own, bytes, 5), Orphan::Foreign);
        }
        let record = with_record();
        assert_eq!(classified(&own, &record, 6), Orphan::Deletable, "a compaction copied the record");
        assert!(matches!(classified(&own, &record, 5), Orphan::Data(_)));
        assert_eq!(classified(&manifest(LOG, Holds::Entries, &[1]), &record, 5), Orphan::Deletable, "it was truncated");
    }

    #[test]
    fn file_of_another_log_is_an_error_only_if_the_manifest_is_new() {
        let (storage, other) = (with_file(&with_record()), "f".repeat(32));
        let classified = |manifest: &Manifest| classify(&storage, manifest, 7, 5).unwrap();
        assert_eq!(classified(&manifest(&other, Holds::Records, &[1])), Orphan::Foreign);
        let emptied = manifest(&other, Holds::Records, &[]);
        assert_eq!(classified(&emptied), Orphan::Foreign);
        assert!(matches!(classified(&Manifest { durable: 0, sealed_through: 0, ..emptied }), Orphan::Data(_)));
    }

    #[test]
    fn unreadable_file_is_an_error_only_if_it_may_hold_data() {
        let fault = Fault { call: 0, kind: FaultKind::Errno(5), for_ever: true };
        let faulty = FaultyStorage::with_reads(Arc::new(with_file(&with_record())), Some(fault));
        let classified =
            |storage: &dyn Storage, ids: &[u64]| classify(storage, &manifest(LOG, Holds::Records, ids), 7, 6);
        assert_eq!(classified(&faulty, &[1, 9]).unwrap(), Orphan::Foreign);
        let error = classified(&faulty, &[1, 6]).unwrap_err();
        let has_advice = |context: &str| context.contains("00000007.log") && context.contains("move");
        assert!(matches!(&error, Error::Io { context, .. } if has_advice(context)), "{error}");
        assert_eq!(classified(&MemoryStorage::new(), &[1, 6]).unwrap(), Orphan::Foreign, "a dangling link");
    }
}
