//! `import`: stores the entries of a file, of the files of Redis, or of a Redis server. A task reads the source into a
//! queue, while the session stores the previous batch of entries.
//! Existing keys are replaced, except with `--if-missing`. With `--resume`, the import writes the checkpoint
//! FILE.resume, and deletes it on success.
//!
//! Invariants:
//! * Keys are set in the order of the source, so the last entry for a key wins.
//! * If the server refuses an entry, the client reports the error without waiting for more input. Waiting for the
//!   source does not count towards `--timeout`.
//! * An import that is not whole keeps its keys, and then fails unless the user has accepted each loss.

mod csv;
mod extra_keys;
mod file;
mod follow;
mod functions;
mod json;
mod losses;
mod module_data;
mod queue;
mod rdb;
mod redis;
mod redis_file;
mod restored;
mod storer;
mod verify;

use std::path::Path;

use kvs_protocol::Expected;
use tokio::task::JoinHandle;

use crate::arguments::{FileFormat, FileName, ImportFlags, Loss};
use crate::connection::release;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::input::{self, Lines, Position};
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::{accept_unmatched, conclude};
use crate::transfer::progress::Progress;
use crate::transfer::resume::{Checkpoint, database_flag};

use file::FileSource;
use functions::Functions;
use losses::Remarks;
use queue::{Batches, Queue};
use rdb::RdbReader;
use redis::RedisSource;
use redis_file::RedisFile;
pub(crate) use restored::{Imported, OldKeys, Survey};
use storer::{Storer, reworded};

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
    let path = flags.file.as_deref().filter(|_| flags.format.is_none());
    let rdb_file = path.zip(path.map(RedisFile::of).transpose()?.flatten());
    if flags.redis.from_redis.is_none() && rdb_file.is_none() {
        if !flags.redis.prefix.is_empty() {
            return Err(Error::Usage(
                "--prefix needs --from-redis or an RDB or AOF file; select the lines of other files with jq".into(),
            ));
        }
        let import = Import::of_file(session, chosen, &flags, queue).await?;
        return complete(import, session, batches, &flags, output).await;
    }
    release::check_store(session).await?;
    let mut store = StoreEndpoint::new(session);
    let Some((path, file)) = rdb_file else {
        let url = flags.redis.from_redis.as_deref().unwrap_or_default();
        if flags.redis.follow {
            return follow::run(session, chosen, url, &flags, output).await;
        }
        if flags.redis.verify {
            return verify::run(session, chosen, url, &flags, output).await;
        }
        let source = RedisSource::open(session, chosen, url, &flags, &mut store).await?;
        let import = Import::of_redis(source, session, &mut store, &flags, queue).await?;
        return complete(import, session, batches, &flags, output).await;
    };
    if flags.resume {
        return Err(Error::Usage("--resume does not work for an RDB or AOF file; importing it again is safe".into()));
    }
    let importing = async {
        let (_reader, redis) = RdbReader::load(path, file, &flags, session.timeout).await?;
        let source = RedisSource::of_file(session, chosen, redis, &flags, &mut store).await?;
        let import = Import::of_redis(source, session, &mut store, &flags, queue).await?;
        complete(import, session, batches, &flags, output).await
    };
    // A signal must end the reader too.
    DeferredSignals::begin().interruptible(importing).await
}

/// Stores all entries, and reports the result.
async fn complete(
    import: Import,
    session: &mut Router,
    batches: Batches,
    flags: &ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let Import { reader, mut storer, evictions } = import;
    let result = match storer.store_all(session, batches).await {
        Ok(()) => reader.await.unwrap_or_else(|error| Err(Error::Runtime(error.into()))),
        Err(error) => Err(error),
    };
    storer.progress.finish();
    result.iter().flat_map(|remarks| &remarks.notices).for_each(|notice| print_info(notice));
    if let kept @ 1.. = storer.kept() {
        print_info(&format!("{kept} of these keys existed already and kept their values"));
    }
    match &mut storer.checkpoint {
        Some(checkpoint) if result.is_ok() => checkpoint.remove()?,
        // If the checkpoint can't be written, only print that error. The caller must get the original error, which
        // ended the import.
        Some(checkpoint) if checkpoint.state.bytes > 0 => {
            checkpoint.write().unwrap_or_else(|error| print_info(&error.to_string()));
        }
        _ => {}
    }
    let with_count = |cause: &str| format!("{cause}; {} keys were imported", storer.progress.keys);
    let mut found = result.map_err(|error| reworded(error, with_count))?.losses;
    found.extend(storer.stranded_jobs.take());

    if losses::store_evictions(session).await? != evictions {
        let text = "the store has evicted keys of its cache meanwhile; give it more room, and import again";
        found.push((Loss::Evicted, text.to_owned()));
    }
    conclude("the imported keys are stored, but are not a whole copy", &flags.redis.accept_loss, found)?;
    storer.progress.report(output)
}

/// An import in progress.
struct Import {
    /// The task that reads the source.
    reader: JoinHandle<Result<Remarks, Error>>,
    storer: Storer,
    /// The number of keys that the store had evicted before.
    evictions: u64,
}

impl Import {
    /// Copies the functions of a Redis server, and starts reading its keys.
    async fn of_redis(
        mut source: RedisSource,
        session: &mut Router,
        store: &mut StoreEndpoint,
        flags: &ImportFlags,
        queue: Queue,
    ) -> Result<Self, Error> {
        if !source.prefix.is_empty() && !source.has_keys().await? {
            accept_unmatched(&flags.redis.accept_loss, &source.prefix)?;
        }

        let evictions = losses::store_evictions(session).await?;
        let mut found = Functions::new(flags).copy(&mut source.redis, store).await?;
        if source.redis.has_other_primaries().await? {
            let text = "this server is one node of a cluster; import from each other primary too";
            found.push((Loss::OtherPrimaries, text.to_owned()));
        } else if !flags.if_missing {
            found.extend(extra_keys::find(&mut source, session, store).await?);
        }

        let storer = Storer::new(session, flags, Progress::new("imported", 0, source.total));
        Ok(Self { reader: tokio::spawn(source.read(queue, found)), storer, evictions })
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
        // This also reports an unreachable server at once, even if no input arrives.
        release::check_store(session).await?;

        let total = file.metadata().await.ok().filter(std::fs::Metadata::is_file).map(|metadata| metadata.len());
        let named = FileName::of(path).format();
        let lines = Lines::new(file.into_std().await, name.clone());
        let mut source = FileSource::new(lines, flags.format, named).into_database(chosen);
        let checkpoint = if !flags.resume {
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
        let storer = Storer::new(session, flags, progress).of_file(name, checkpoint);
        let evictions = losses::store_evictions(session).await?;
        Ok(Self { reader: tokio::spawn(source.read(queue)), storer, evictions })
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
