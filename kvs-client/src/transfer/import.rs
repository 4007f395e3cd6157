//! `import`: stores the entries of a file, of an RDB file or of a Redis server. A task reads the source into a queue,
//! while the session stores the previous batch of entries as one pipeline. Collections take a second connection (see
//! `collection`).
//! Existing keys are replaced, except with `--if-missing`. With `--resume`, the import writes the checkpoint
//! FILE.resume, and deletes it on success.
//!
//! Invariants:
//! * Keys are set in the order of the source, so the last entry for a key wins.
//! * An entry is counted when it and all earlier entries are stored. Everything before a checkpoint is stored.
//!   A checkpoint never points into a collection.
//! * If the server refuses an entry, the client reports the error without waiting for more input. Waiting for the
//!   source does not count towards `--timeout`.

mod csv;
mod file;
mod json;
mod queue;
mod rdb;
mod redis;

use std::path::Path;

use kvs_protocol::{Answer, Expected, Verb, WireError};
use tokio::task::JoinHandle;

use crate::arguments::{FileFormat, FileName, ImportFlags};
use crate::connection::idempotency::Idempotency;
use crate::connection::shards::{self, Router};
use crate::error::{Error, is_about_data};
use crate::escape;
use crate::input::{self, Lines, Position};
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::transfer::collection::{StoreEndpoint, Writer};
use crate::transfer::progress::Progress;
use crate::transfer::resume::{Checkpoint, database_flag};

use file::FileSource;
use queue::{Batch, BatchedPart, Batches, Origin, Queue, key_of};
use rdb::RdbReader;
use redis::RedisSource;

/// `--resume` rereads the imported part of the input to verify it. If that part is larger than this many bytes, a
/// message tells the user about the delay. A slow disk needs one or two seconds to read this many bytes.
const SILENT_CHECK_BYTES: u64 = 256 * 1024 * 1024;

/// Imports a file, standard input, or the keys of a Redis server. `chosen` is the database of `--db`.
pub(crate) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    flags: ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let (queue, batches) = queue::new(if flags.if_missing { Expected::Missing } else { Expected::Anything });
    let rdb_file = flags.file.as_deref().filter(|file| flags.format.is_none() && rdb::is_file(file));
    if flags.redis.from_redis.is_none() && rdb_file.is_none() {
        if !flags.redis.prefix.is_empty() {
            return Err(Error::Usage(
                "--prefix needs --from-redis or an RDB file; select the lines of other files with jq".into(),
            ));
        }
        let import = Import::of_file(session, chosen, &flags, queue).await?;
        return complete(import, session, batches, output).await;
    }
    session.call(Verb::Ping).await?;
    let mut store = StoreEndpoint::new(session);
    let Some(file) = rdb_file else {
        let url = flags.redis.from_redis.as_deref().unwrap_or_default();
        let source = RedisSource::open(session, chosen, url, &flags, &mut store).await?;
        return complete(Import::of_redis(source, store, &flags, queue), session, batches, output).await;
    };
    if flags.resume {
        return Err(Error::Usage("--resume does not work for an RDB file; importing it again is safe".into()));
    }
    let importing = async {
        let (_reader, redis) = RdbReader::load(file, flags.rdb_reader.as_deref(), session.timeout).await?;
        let prefix = flags.redis.prefix.as_encoded_bytes().to_vec();
        let source = RedisSource::of_file(session, chosen, redis, prefix, &mut store).await?;
        complete(Import::of_redis(source, store, &flags, queue), session, batches, output).await
    };
    // A signal must end the reader too.
    DeferredSignals::begin().interruptible(importing).await
}

/// Stores all entries, and reports the result.
async fn complete(mut import: Import, session: &mut Router, batches: Batches, output: Output) -> Result<(), Error> {
    let result = import.store_all(session, batches).await;
    import.progress.finish();
    result.iter().flatten().for_each(|skipped| print_info(skipped));
    if let kept @ 1.. = import.kept + import.writer.kept {
        print_info(&format!("{kept} of these keys existed already and kept their values"));
    }
    match &mut import.checkpoint {
        Some(checkpoint) if result.is_ok() => checkpoint.remove()?,
        // If the checkpoint can't be written, only print that error. The caller must get the original error, which
        // ended the import.
        Some(checkpoint) if checkpoint.state.bytes > 0 => {
            checkpoint.write().unwrap_or_else(|error| print_info(&error.to_string()));
        }
        _ => {}
    }
    result.map_err(|error| reworded(error, |cause| format!("{cause}; {} keys were imported", import.progress.keys)))?;
    import.progress.report(output)
}

/// An import in progress.
struct Import {
    /// The task that reads the source. It returns messages about skipped entries.
    reader: JoinHandle<Result<Vec<String>, Error>>,
    /// The name of the input; `None` for a Redis server.
    name: Option<String>,
    /// The checkpoint; `None` without `--resume`.
    checkpoint: Option<Checkpoint>,
    /// The number of strings that `--if-missing` skipped because they already existed.
    kept: u64,
    store: StoreEndpoint,
    writer: Writer,
    has_asked_for_shards: bool,
    progress: Progress,
}

impl Import {
    /// Starts reading a Redis server.
    fn of_redis(source: RedisSource, store: StoreEndpoint, flags: &ImportFlags, queue: Queue) -> Self {
        let (writer, progress) = (Writer::for_store(flags.if_missing), Progress::new("imported", 0, source.total));
        Self {
            reader: tokio::spawn(source.read(queue)),
            name: None,
            checkpoint: None,
            kept: 0,
            store,
            writer,
            has_asked_for_shards: false,
            progress,
        }
    }

    /// Starts reading a file, or standard input. With `--resume`, continues where an earlier run stopped.
    async fn of_file(
        session: &mut Router,
        chosen: Option<u8>,
        flags: &ImportFlags,
        queue: Queue,
    ) -> Result<Self, Error> {
        let path = flags.file.as_deref().unwrap_or(Path::new("-"));
        let (file, name) = input::open(path).await?;
        let total = file.metadata().await.ok().filter(std::fs::Metadata::is_file).map(|metadata| metadata.len());
        let named = FileName::of(path).format();
        let lines = Lines::new(file.into_std().await, name.clone());
        let mut source = FileSource::new(lines, flags.format, named).into_database(chosen);
        let checkpoint = if !flags.resume {
            // Report an unreachable server at once, even if no input arrives.
            session.call(Verb::Ping).await?;
            None
        } else if total.is_none() || path == Path::new("-") {
            return Err(Error::Usage(format!("--resume needs a regular file that can be read again, not {name}")));
        } else {
            let format = flags.format.or(named).unwrap_or(FileFormat::Jsonl);
            let (what, store_id) =
                (format!("import {}{}", format.name(), database_flag(chosen)), session.store_id().await?);
            let checkpoint = Checkpoint::open(path, what, session.target_name(), store_id)?;
            skip_imported(&mut source, &name, &checkpoint).await?;
            Some(checkpoint)
        };
        let progress = Progress::new("imported", source.progress(), total);
        let (store, writer) = (StoreEndpoint::new(session), Writer::for_store(flags.if_missing));
        Ok(Self {
            reader: tokio::spawn(source.read(queue)),
            name: Some(name),
            checkpoint,
            kept: 0,
            store,
            writer,
            has_asked_for_shards: false,
            progress,
        })
    }

    /// Stores all entries, up to the first error. Returns the reader task's messages about skipped entries.
    async fn store_all(&mut self, session: &mut Router, mut batches: Batches) -> Result<Vec<String>, Error> {
        while let Some(batch) = batches.next().await {
            self.store_batch(session, batch).await?;
        }
        (&mut self.reader).await.map_err(|error| Error::Runtime(error.into()))?
    }

    /// Stores the collections of a batch, and then the strings that precede the first collection that failed.
    async fn store_batch(&mut self, session: &mut Router, batch: Batch) -> Result<(), Error> {
        let Batch { databases, requests, origins, parts } = batch;
        let (mut written, mut results) = (0, Vec::new());
        let of_parts = self.write_parts(session, &parts, &mut written).await;
        let count = parts.get(written).map_or(requests.len(), |failed| failed.strings_before);
        let of_strings = match count {
            0 => Ok(()),
            // Storing an entry twice leaves the same data, even with `--if-missing`, so the pipeline is idempotent.
            _ => session.pipeline(&databases[..count], &requests[..count], Idempotency::Idempotent, &mut results).await,
        };
        let stored = results.len();
        self.kept += results.iter().filter(|result| **result == Answer::Bool(false)).count() as u64;
        let collections =
            parts[..written].iter().filter(|batched| batched.part.is_last && batched.strings_before <= stored);
        let complete = origins[..stored].iter().chain(collections.map(|batched| &batched.origin));
        if let Some(last) = complete.clone().max_by_key(|origin| (origin.end.bytes, origin.done)) {
            self.progress.count(complete.count() as u64, last.done);
            self.update_checkpoint(last.end)?;
        }
        of_strings.map_err(|error| self.about_entry(error, key_of(&requests[stored]), origins[stored]))?;
        of_parts.map_err(|error| self.about_entry(error, &parts[written].part.key, parts[written].origin))
    }

    /// Writes parts of collections, and counts them in `written`.
    async fn write_parts(
        &mut self,
        session: &mut Router,
        parts: &[BatchedPart],
        written: &mut usize,
    ) -> Result<(), Error> {
        let routed: Vec<_> = parts.iter().map(|batched| (batched.database.into(), &*batched.part)).collect();
        if !parts.is_empty() && !self.store.has_collections().await? {
            return Err(Error::Data("this server stores only strings; upgrade it to import collections".into()));
        }
        if !parts.is_empty() && !std::mem::replace(&mut self.has_asked_for_shards, true) {
            // A store with one shard may get more during the import.
            self.writer.keeps_slots = shards::status(session).await?.is_some();
        }
        self.writer.write(&mut self.store, &routed, written).await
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

/// Skips the part of a file that the checkpoint lists as imported.
async fn skip_imported(source: &mut FileSource, name: &str, checkpoint: &Checkpoint) -> Result<(), Error> {
    let (lines, bytes) = (checkpoint.state.lines, checkpoint.state.bytes);
    if bytes == 0 {
        return Ok(());
    }
    if bytes > SILENT_CHECK_BYTES {
        print_info(&format!("checking the imported part of {name}"));
    }
    if !source.skip_to(Position { lines, bytes, checksum: checkpoint.state.checksum.unwrap_or_default() }).await? {
        let path = checkpoint.path.display();
        let cause = format!("the imported part of {name} has changed since {path} was written");
        return Err(Error::Data(format!("{cause}; remove {path} to start again")));
    }
    print_info(&format!("continuing after line {lines} of {name}"));
    Ok(())
}

/// Applies `change` to the message of an `Error::Data` or an `Error::Refused`. Other errors are about the connection,
/// and stay unchanged.
fn reworded(error: Error, change: impl FnOnce(&str) -> String) -> Error {
    match error {
        Error::Data(message) => Error::Data(change(&message)),
        Error::Refused { place, error } => {
            Error::Refused { place, error: WireError { message: change(&error.message), ..error } }
        }
        error => error,
    }
}
