//! Opens the file or Redis server to import from, and converts its entries to requests.

use std::path::Path;
use std::time::UNIX_EPOCH;

use kvs_protocol::{Action, Expected, Expiry, Update, Verb};
use tokio::fs::File;

use super::lines::{Line, Lines};
use super::redis::Redis;
use super::window::{Entry, Found, Position};
use crate::arguments::{FileFormat, ImportFlags};
use crate::error::Error;
use crate::escape;
use crate::output::print_info;
use crate::progress::Progress;
use crate::resume::Checkpoint;
use crate::session::Session;
use crate::value;

/// `--resume` rereads the imported part of the input to verify it. If that part is larger than this many bytes, a
/// message tells the user about the delay. A slow disk reads this much in a second or two.
const SILENT_CHECK_BYTES: u64 = 256 * 1024 * 1024;

/// Where entries come from.
enum Origin {
    File(Box<Lines<File>>),
    Redis(Redis),
}

/// The entries to import.
pub(super) struct Source {
    origin: Origin,
    /// The condition for storing an entry.
    condition: Expected,
    /// The number of entries that have expired.
    expired: u64,
}

/// An input, with the progress of earlier runs and, with `--resume`, the checkpoint.
type Opened<T> = (T, Progress, Option<Checkpoint>);

impl Source {
    /// Opens the source that the flags name.
    pub(super) async fn open(session: &mut Session, flags: ImportFlags) -> Result<Opened<Self>, Error> {
        let condition = if flags.if_missing { Expected::Missing } else { Expected::Anything };
        let source = |origin| Self { origin, condition, expired: 0 };
        let Some(url) = flags.redis.from_redis.as_deref() else {
            let (lines, progress, checkpoint) = open_file(session, &flags).await?;
            return Ok((source(Origin::File(Box::new(lines))), progress, checkpoint));
        };
        session.call(Verb::Ping).await?;
        let (redis, total) = Redis::open(url, &flags.redis, session.retry().limit).await?;
        Ok((source(Origin::Redis(redis)), Progress::new("imported", 0, total), None))
    }

    /// The next entry as a request, or `None` at the end. This call is cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<Entry>, Error> {
        loop {
            let next = match &mut self.origin {
                Origin::File(lines) => lines.next().await?,
                Origin::Redis(redis) => redis.next().await?,
            };
            let Some(Line { line, end, found: Found { key, value, expiry } }) = next else { return Ok(None) };
            if matches!(expiry, Expiry::At(time) if UNIX_EPOCH.elapsed().is_ok_and(|now| now.as_millis() >= time.into()))
            {
                self.expired += 1;
                continue;
            }
            let bytes = key.len() + value.len();
            let update = Update { key, condition: self.condition.clone(), action: Action::Set { value, expiry } };
            return Ok(Some(Entry { line, end, request: Verb::from(update).into(), bytes }));
        }
    }

    /// The name of an entry for errors.
    pub(super) fn place(&self, entry: &Entry) -> String {
        match (&self.origin, &entry.request.verb) {
            (Origin::File(lines), _) => lines.place(entry.line),
            (Origin::Redis(_), Verb::Update(update)) => format!("key '{}'", escape::bytes(&update.key)),
            (Origin::Redis(_), _) => "Redis".to_owned(),
        }
    }

    /// Prints the number of skipped entries.
    pub(super) fn report(&self) {
        if self.expired > 0 {
            print_info(&format!("{} entries were skipped, because they have expired", self.expired));
        }
        if let Origin::Redis(redis) = &self.origin {
            redis.skipped().iter().for_each(|line| print_info(line));
        }
    }
}

/// Opens a file, or standard input if the name is `-`. With `resume`, continues where an earlier run stopped.
async fn open_file(session: &mut Session, flags: &ImportFlags) -> Result<Opened<Lines<File>>, Error> {
    let (file, resume) = (flags.file.as_deref().unwrap_or(Path::new("-")), flags.resume);
    if resume && file == Path::new("-") {
        return Err(Error::Usage("--resume needs a file that can be read again, not standard input".into()));
    }
    let (input, name) = value::open(file).await?;
    let metadata = input.metadata().await.ok().filter(std::fs::Metadata::is_file);
    let format = FileFormat::of(flags.format, Some(file));
    let mut lines = Lines::new(input, name.clone(), format);
    let total = metadata.as_ref().map(std::fs::Metadata::len);
    if !resume {
        // Connect before the import starts, so that a missing flag such as --tls-ca fails at once. During the import, a
        // broken connection would be retried.
        session.call(Verb::Ping).await?;
        return Ok((lines, Progress::new("imported", 0, total), None));
    }
    if metadata.is_none() {
        return Err(Error::Usage(format!(
            "--resume needs a file that can be read again, and {name} is not a regular file"
        )));
    }
    let (what, store_id) = (format!("import {}", format.name()), session.store_id().await?);
    let checkpoint = Checkpoint::open(file, what, session.target_name(), store_id)?;
    let start = checkpoint.state.bytes;
    if start > 0 {
        if start > SILENT_CHECK_BYTES {
            print_info(&format!("checking the imported part of {name}"));
        }
        let (lines_done, checksum) = (checkpoint.state.lines, checkpoint.state.checksum.unwrap_or_default());
        if !lines.resume_at(Position { lines: lines_done, bytes: start, checksum }).await? {
            let path = checkpoint.path.display();
            return Err(Error::Data(format!(
                "the imported part of {name} has changed since {path} was written; remove {path} to start again"
            )));
        }
        print_info(&format!("continuing after line {lines_done} of {name}"));
    }
    Ok((lines, Progress::new("imported", start, total), Some(checkpoint)))
}
