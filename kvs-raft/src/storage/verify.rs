//! Verifies the data directory of a stopped member: `member.json`, the store that this file names, and the Raft log.
//!
//! Invariant: no file is created or changed.

use std::io::ErrorKind;
use std::path::Path;

use kvs_engine::verify::{Finding, FindingKind, Report, verify, verify_log};
use kvs_engine::{Error, KvStore, Result};

use crate::storage::local_state::{DIRECTORY, LOG_DIRECTORY, METADATA_FILE, Metadata};
use crate::storage::store::stores_on_disk;

/// Reads and checks every byte of a member's data. The records and the last sequence in the report are those of the
/// store.
///
/// # Errors
/// As [`verify`].
pub fn verify_member(data: &Path) -> Result<Report> {
    let raft = data.join(DIRECTORY);
    let mut report = Report::default();
    let mut add =
        |kind, file, reason| report.findings.push(Finding { kind, file, offset: 0, bytes: 0, sequence: 0, reason });
    let (stores, has_data) = match Metadata::read(&raft) {
        Ok(metadata) => {
            let metadata = metadata.unwrap_or_default();
            (vec![metadata.store.clone()], metadata.has_group_data() && metadata.vote().is_some())
        }
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            add(FindingKind::DamagedManifest, raft.join(METADATA_FILE), error.to_string());
            (stores_on_disk(data, &raft), false)
        }
        Err(error) => return Err(Error::io(format!("reading {}", raft.join(METADATA_FILE).display()), error)),
    };
    let stores = stores.into_iter().map(|name| (name.map_or_else(|| data.to_owned(), |name| raft.join(name)), false));
    let mut parts = Vec::new();
    for (directory, is_log) in stores.chain([(raft.join(LOG_DIRECTORY), true)]) {
        if KvStore::is_in(&directory) {
            let log_part = |part| Report { records: 0, last_sequence: 0, ..part };
            parts.push(if is_log { log_part(verify_log(&directory)?) } else { verify(&directory)? });
        } else if has_data {
            let what = if is_log { "the Raft log" } else { "the store" };
            add(FindingKind::MissingFile, directory, format!("{what} of this member is missing"));
        }
    }
    for Report { findings, further_damage, files, bytes, records, last_sequence } in parts {
        // The engine reports the directory `raft` as a file that it does not know.
        report.findings.extend(findings.into_iter().filter(|finding| !finding.file.ends_with(DIRECTORY)));
        report.further_damage += further_damage;
        report.files += files;
        report.bytes += bytes;
        report.records += records;
        report.last_sequence = report.last_sequence.max(last_sequence);
    }
    Ok(report)
}
