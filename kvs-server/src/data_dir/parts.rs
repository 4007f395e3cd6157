//! Selects the part of a backup that one shard restores. `kvs_objects::shards` defines the layout.
//!
//! Invariant: a part is restored only by its own shard, and never as a whole store.

use kvs_objects::Location;
use kvs_objects::shards::{LIST_NAME, PartList, parse_checksums, part_name, shard_of};
use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums};
use kvs_protocol::termination::Refusal;

use super::checksums::{self, damaged};
use super::small_file::failed;
use crate::error::ServerError;

/// A backup whose list of parts, if it has one, matches its checksum.
pub(crate) struct Source {
    pub(super) location: Location,
    /// `None` for a backup without shards.
    pub(crate) list: Option<PartList>,
    checksums: Checksums,
}

impl Source {
    /// Reads the list and the checksums of a backup. `sha256` is the expected SHA-256 of the checksum file.
    pub(crate) fn open(location: Location, sha256: Option<&str>) -> Result<Self, ServerError> {
        let (name, parent) = (location.name(), location.parent());
        if let Some(shard) = shard_of(&name).filter(|_| matches!(PartList::of(&parent), Ok(Some(_)))) {
            return Err(ServerError::Configuration(format!(
                "{location} is only one part of a backup; restore it with --from {parent} --shard {shard}"
            )));
        }
        let text = checksums::read(&location, sha256)?;
        let file = location.join(LIST_NAME);
        let list = PartList::of(&location).map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => damaged(&file, &error.to_string()),
            _ => failed("cannot read", &file.shown())(error),
        })?;
        let parsed = if list.is_some() { parse_checksums(&text) } else { Checksums::parse(&text) };
        let checksums = parsed.map_err(|line| {
            damaged(&location.with_suffix(CHECKSUMS_SUFFIX), &format!("line {line} is not a checksum"))
        })?;
        if let Some(checksum) = checksums.0.get(LIST_NAME).filter(|_| list.is_some()) {
            let of_list = Checksums([(LIST_NAME.to_owned(), checksum.clone())].into());
            checksums::verify(&location, &of_list)?;
        }
        Ok(Self { location, list, checksums })
    }

    /// The error for a restore of several shards into one directory.
    pub(super) fn needs_shard(backup: &Location, shards: &[u32]) -> ServerError {
        ServerError::NotRestorable(
            Refusal::BackupHasShards,
            format!(
                "{backup} is a backup of the shards {shards:?}; restore each of them into its own data directory with \
             --shard NUMBER, or on Kubernetes into a store with spec.shards"
            ),
        )
    }

    /// The directory of a part; fails if the part is missing.
    pub(crate) fn require_part(&self, shard: u32) -> Result<Location, ServerError> {
        let part = self.location.join(&part_name(shard));
        let list = part.join(LIST_NAME);
        let found = list.info().map_err(failed("cannot read", &list.shown()))?;
        found.map(|_| part).ok_or_else(|| damaged(&list, "this file of the backup is missing"))
    }

    /// The ordinary backup that a shard restores, with its checksums; `None` if the shard starts empty. A backup without
    /// shards belongs to shard 0.
    pub(super) fn part(&self, shard: Option<u32>) -> Result<Option<(Location, Checksums)>, ServerError> {
        let Some(shards) = self.list.as_ref().map(PartList::shards) else {
            // An empty shard must not hide a wrong path.
            let list = self.location.join(LIST_NAME);
            if shard > Some(0) {
                list.open().map_err(failed("cannot read", &list.shown()))?;
                return Ok(None);
            }
            return Ok(Some((self.location.clone(), self.checksums.clone())));
        };
        let shard = shard.ok_or_else(|| Self::needs_shard(&self.location, &shards))?;
        if !shards.contains(&shard) {
            return Ok(None);
        }
        let prefix = format!("{}/", part_name(shard));
        let own = self.checksums.0.iter();
        let own = own.filter_map(|(name, checksum)| Some((name.strip_prefix(&prefix)?.to_owned(), checksum.clone())));
        Ok(Some((self.require_part(shard)?, Checksums(own.collect()))))
    }
}
