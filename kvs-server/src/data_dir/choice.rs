//! Chooses what a restore reads: the named backup, the newest one in a directory, or a base and the log of an archive.

use std::io;

use kvs_objects::archive::time::Zone;
use kvs_objects::archive::{Catalogue, Directory, Point, Until};
use kvs_objects::origin::{self, Candidate, Origin, Wanted};
use kvs_objects::{Location, backups};
use kvs_protocol::backup_record::Checksums;
use kvs_protocol::termination::Refusal;

use super::parts::Source;
use super::replay::Log;
use super::small_file::failed;
use crate::error::ServerError;

/// The input of a restore.
pub(super) struct Choice {
    /// The backup or the archive, for messages.
    pub(super) location: Location,
    /// The shards that have a part in it; empty for a store without shards.
    pub(super) shards: Vec<u32>,
    /// The ordinary backup that this shard restores; `None` if the shard starts empty, and for an archive.
    pub(super) part: Option<(Location, Checksums)>,
    pub(super) point: Option<Point>,
    /// The bases and the entries of this shard in an archive.
    pub(super) log: Option<Log>,
}

impl Choice {
    /// The archive of a standby, whose point is not known yet.
    pub(super) const fn pending(location: Location) -> Self {
        Self { location, shards: Vec::new(), part: None, point: None, log: None }
    }

    /// The part of `shard` in a backup. `sha256` is the expected SHA-256 of its checksum file.
    pub(super) fn of_backup(backup: Location, sha256: Option<&str>, shard: Option<u32>) -> Result<Self, ServerError> {
        let source = Source::open(backup, sha256)?;
        let (part, shards) = (source.part(shard)?, source.list.map(|list| list.shards()).unwrap_or_default());
        Ok(Self { location: source.location, shards, part, point: None, log: None })
    }

    /// The part of `shard` in the state of a store at a time. With a `database`, the flushes of the others don't count.
    pub(super) fn of_archive(
        target: &Location,
        until: Until,
        database: Option<u8>,
        store: Wanted<'_>,
        shard: Option<u32>,
    ) -> Result<Self, ServerError> {
        let catalogue = list_store(target, store)?;
        let point = catalogue.resolve_for(database, until, &Zone::local()).map_err(|cause| refused(target, cause))?;
        Self::of_point(target, point, shard)
    }

    /// The part of `shard` in a point of an archive.
    pub(super) fn of_point(target: &Location, point: Point, shard: Option<u32>) -> Result<Self, ServerError> {
        let shards = point.shards();
        if shard.is_none() && !shards.is_empty() {
            return Err(Source::needs_shard(target, &shards));
        }
        let own = point.parts.iter().find(|part| part.timeline.shard == shard.unwrap_or(0));
        let log = own.map(|part| Log { directory: Directory::new(target, part.timeline), part: part.clone() });
        Ok(Self { location: target.clone(), shards, part: None, point: Some(point), log })
    }

    /// The size of the part, in bytes; 0 if it can't be listed.
    pub(super) fn bytes(&self) -> u64 {
        let files = self.part.iter().flat_map(|(part, _)| part.list().unwrap_or_default());
        files.filter_map(|entry| entry.file).map(|file| file.bytes).chain(self.log.iter().map(Log::bytes)).sum()
    }
}

pub(super) fn list_archive(target: &Location) -> Result<Catalogue, ServerError> {
    Catalogue::read(target).map_err(failed("cannot read the archive in", &target.shown()))
}

/// The timelines of one store.
pub(super) fn list_store(target: &Location, store: Wanted<'_>) -> Result<Catalogue, ServerError> {
    list_archive(target)?.of_store(store).map_err(|cause| {
        ServerError::NotRestorable(Refusal::BackupAmbiguous, format!("cannot choose a backup in {target}: {cause}"))
    })
}

/// The point that `until` names among the timelines of one store.
pub(super) fn resolve(target: &Location, catalogue: &Catalogue, until: Until) -> Result<Point, ServerError> {
    catalogue.resolve(until, &Zone::local()).map_err(|cause| refused(target, cause))
}

fn refused(target: &Location, (refusal, cause): (Refusal, String)) -> ServerError {
    ServerError::NotRestorable(refusal, format!("cannot go back with the archive in {target}: {cause}"))
}

/// The newest complete backup of a store. Subdirectories are not searched, because they belong to other stores.
pub(super) fn newest(directory: &Location, store: Wanted<'_>) -> Result<Location, ServerError> {
    let shown = directory.shown();
    let mut found = backups::find(directory, 0).map_err(failed("cannot list", &shown))?;
    if found.is_empty() {
        let advice = "name the directory that directly contains the backups; `kvs-client backups` lists them";
        return Err(ServerError::NotRestorable(
            Refusal::BackupMissing,
            format!("{directory} holds no complete backup; {advice}"),
        ));
    }
    let origins = found.iter().map(|backup| Origin::of(&backup.location)).collect::<io::Result<Vec<_>>>();
    let origins = origins.map_err(failed("cannot read", &shown))?;
    let named: Vec<_> = found
        .iter()
        .zip(&origins)
        .map(|(backup, origin)| Candidate { path: &backup.path, bytes: backup.bytes, origin })
        .collect();
    let chosen = origin::newest(&named, store).map_err(|cause| {
        ServerError::NotRestorable(Refusal::BackupAmbiguous, format!("cannot choose a backup in {directory}: {cause}"))
    })?;
    Ok(found.swap_remove(chosen).location)
}
