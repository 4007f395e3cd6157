//! `Storer`: stores the batches of an import. Strings go through the session as one pipeline, and collections take a
//! second connection (see `collection`).
//!
//! Invariants: each stored key is counted, also if it follows a refused one. Everything before a checkpoint is stored.
//! A checkpoint never points into a collection.

use kvs_protocol::{Answer, Request, WireError};

use super::queue::{Batch, BatchedPart, Batches, Origin, key_of, string_of};
use crate::arguments::ImportFlags;
use crate::connection::idempotency::Idempotency;
use crate::connection::shards::{self, Router};
use crate::error::{Error, is_about_data};
use crate::escape;
use crate::input::Position;
use crate::transfer::collection::{StoreEndpoint, Versions, Writer};
use crate::transfer::held_jobs;
use crate::transfer::losses::Finding;
use crate::transfer::progress::Progress;
use crate::transfer::resume::Checkpoint;

pub(super) struct Storer {
    /// The name of the input; `None` for a Redis server.
    name: Option<String>,
    /// The checkpoint; `None` without `--resume`.
    pub(super) checkpoint: Option<Checkpoint>,
    /// The number of strings that `--if-missing` skipped because they already existed.
    kept: u64,
    store: StoreEndpoint,
    writer: Writer,
    has_asked_for_shards: bool,
    /// The loss, if the store can't return the held jobs that it has got.
    pub(super) stranded_jobs: Option<Finding>,
    pub(super) progress: Progress,
}

impl Storer {
    pub(super) fn new(session: &Router, flags: &ImportFlags, progress: Progress) -> Self {
        let (store, writer) = (StoreEndpoint::new(session), Writer::for_store(flags.if_missing));
        Self {
            name: None,
            checkpoint: None,
            kept: 0,
            store,
            writer,
            has_asked_for_shards: false,
            stranded_jobs: None,
            progress,
        }
    }

    /// Names the file from which the entries come.
    pub(super) fn of_file(self, name: String, checkpoint: Option<Checkpoint>) -> Self {
        Self { name: Some(name), checkpoint, ..self }
    }

    /// Builds collections under keys that no other client uses.
    pub(super) fn with_own_staging_keys(mut self) -> Self {
        self.writer.use_own_staging_keys();
        self
    }

    /// Replaces only the keys that still have these versions. All entries must be in the database of the versions.
    pub(super) fn require_versions(&mut self, versions: Versions) {
        self.writer.require_versions(versions);
    }

    /// Returns the keys that were skipped, because they had other versions.
    pub(super) fn take_changed_keys(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.writer.changed_keys)
    }

    /// Removes the staging key of an incomplete collection.
    pub(super) async fn discard_staged(&mut self) -> Result<(), Error> {
        self.writer.discard_staged(&mut self.store).await
    }

    /// The number of keys that `--if-missing` has skipped.
    pub(super) const fn kept(&self) -> u64 {
        self.kept + self.writer.kept
    }

    /// Stores all entries, up to the first error.
    pub(super) async fn store_all(&mut self, session: &mut Router, mut batches: Batches) -> Result<(), Error> {
        while let Some(batch) = batches.next().await {
            self.store_batch(session, batch).await?;
        }
        Ok(())
    }

    /// Stores the collections of a batch, and then the strings that precede the first collection that failed.
    async fn store_batch(&mut self, session: &mut Router, batch: Batch) -> Result<(), Error> {
        let Batch { databases, requests, origins, parts } = batch;
        let (mut written, mut stored) = (0, 0);
        let of_parts = self.write_parts(session, &parts, &mut written).await;
        let count = parts.get(written).map_or(requests.len(), |failed| failed.strings_before);
        let of_strings = self.write_strings(session, &databases[..count], &requests[..count], &mut stored).await;
        let (collections, later): (Vec<_>, Vec<_>) = parts[..written]
            .iter()
            .filter(|batched| batched.part.is_last)
            .partition(|batched| batched.strings_before <= stored);
        let stored_after_failure = later.len() + std::mem::take(&mut self.writer.stored_after_failure);
        self.progress.keys += stored_after_failure as u64;

        let complete = origins[..stored].iter().chain(collections.iter().map(|batched| &batched.origin));
        if let Some(last) = complete.clone().max_by_key(|origin| (origin.end.bytes, origin.done)) {
            self.progress.count(complete.count() as u64, last.done);
            self.update_checkpoint(last.end)?;
        }
        of_strings.map_err(|error| self.about_entry(error, key_of(&requests[stored]), origins[stored]))?;
        of_parts.map_err(|error| self.about_entry(error, &parts[written].part.key, parts[written].origin))
    }

    /// Writes strings, and counts them in `stored`.
    async fn write_strings(
        &mut self,
        session: &mut Router,
        databases: &[u8],
        requests: &[Request],
        stored: &mut usize,
    ) -> Result<(), Error> {
        let Some(&database) = databases.first() else { return Ok(()) };
        if self.writer.requires_versions() {
            debug_assert!(databases.iter().all(|other| *other == database), "the versions are of one database");
            self.ask_for_shards(session).await?;
            let strings = Vec::from_iter(requests.iter().map(string_of));
            return self.writer.write_strings(&mut self.store, database.into(), &strings, stored).await;
        }

        // Storing an entry twice leaves the same data, even with `--if-missing`, so the pipeline is idempotent.
        let mut results = Vec::new();
        let result = session.pipeline(databases, requests, Idempotency::Idempotent, &mut results).await;
        *stored = results.len();
        self.progress.keys += session.applied_after_failure as u64;
        self.kept += results.iter().filter(|result| **result == Answer::Bool(false)).count() as u64;
        result
    }

    /// Writes parts of collections, and counts them in `written`.
    async fn write_parts(
        &mut self,
        session: &mut Router,
        parts: &[BatchedPart],
        written: &mut usize,
    ) -> Result<(), Error> {
        let routed: Vec<_> = parts.iter().map(|batched| (batched.database.into(), &*batched.part)).collect();
        if !parts.is_empty() {
            self.ask_for_shards(session).await?;
        }
        if self.writer.keeps_slots && self.stranded_jobs.is_none() {
            self.stranded_jobs = parts.iter().find_map(|batched| held_jobs::lost_in_shards(&batched.part));
        }
        self.writer.write(&mut self.store, &routed, written).await
    }

    /// Finds out once whether a staging key must be in the slot of its key.
    async fn ask_for_shards(&mut self, session: &mut Router) -> Result<(), Error> {
        if !std::mem::replace(&mut self.has_asked_for_shards, true) {
            // A store with one shard may get more during the import.
            self.writer.keeps_slots = shards::status(session).await?.is_some();
        }
        Ok(())
    }

    /// Records in the checkpoint that everything before a position is stored.
    fn update_checkpoint(&mut self, Position { lines, bytes, checksum }: Position) -> Result<(), Error> {
        let Some(checkpoint) = &mut self.checkpoint else { return Ok(()) };
        (checkpoint.state.lines, checkpoint.state.bytes, checkpoint.state.checksum) = (lines, bytes, Some(checksum));
        if checkpoint.is_due() { checkpoint.write() } else { Ok(()) }
    }

    /// If the server refused an entry, adds the entry's line number or key to the error.
    fn about_entry(&self, error: Error, key: &[u8], origin: Origin) -> Error {
        let error = match error {
            // Drop the warning that an earlier attempt may have stored the entry. Storing an entry twice is harmless in
            // an import.
            Error::AfterSending(refusal) if matches!(*refusal, Error::Refused { .. }) => *refusal,
            error => error,
        };
        let entry = match &self.name {
            None => format!("key '{}'", escape::bytes(key)),
            Some(name) => format!("{name}:{}", origin.line),
        };
        match error {
            Error::Refused { error, .. } if is_about_data(error.code) => Error::Data(format!("{entry}: {error}")),
            error => reworded(error, |cause| format!("{entry}: {cause}")),
        }
    }
}

/// Applies `change` to the message of an `Error::Data` or an `Error::Refused`. Other errors are about the connection,
/// and stay unchanged.
pub(super) fn reworded(error: Error, change: impl FnOnce(&str) -> String) -> Error {
    match error {
        Error::Data(message) => Error::Data(change(&message)),
        Error::Refused { place, error } => {
            Error::Refused { place, error: WireError { message: change(&error.message), ..error } }
        }
        error => error,
    }
}
