//! `Watcher` produces the lines of the JSON request `watch`. It reads the feed's ring from its own position, so a slow
//! watcher holds only the lines that its socket has not taken. A watcher that falls out of the ring gets the line `compacted`.

use std::sync::Arc;
use std::time::Duration;

use kvs_commands::{Registration, Request, Rights};
use kvs_engine::Kind;
use kvs_engine::database::split;
use kvs_engine::feed::{Cause, Event, Feed, Position, Reading, RunningWatch};
use kvs_protocol::watch::{self, Watch, WatchLine};
use kvs_protocol::{RequestId, Verb};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep, timeout_at};

use crate::limits::{IN_FLIGHT_RETRY, MESSAGE_OUTPUT_BYTES, STREAM_OUTPUT_BYTES};
use crate::memory::MemoryPool;

/// A watch without changes sends its position at this interval, which is a second less than the protocol allows.
const HEARTBEAT: Duration = watch::HEARTBEAT.saturating_sub(Duration::from_secs(1));

/// The client of a watch.
pub(crate) trait Viewer: std::fmt::Debug + Send + Sync {
    /// Its rights now, which decide which keys it may see.
    fn rights(&self) -> Rights;
}

/// One watch.
#[derive(Debug)]
pub(crate) struct Watcher {
    watch: Watch,
    database: u8,
    viewer: Arc<dyn Viewer>,
    /// The id that each line repeats.
    id: Option<RequestId>,
    /// The memory of the prefix, and its place among the watched ones.
    _registration: (Registration, RunningWatch),
    feed: Arc<Feed>,
    changes: Receiver<u64>,
    /// The value of `changes` when the watch began.
    interruptions: u64,
    /// The client has all changes before this position; `None` until the start is known.
    position: Option<Position>,
    /// When the next line is due; `None` before the first line.
    due_at: Option<Instant>,
}

/// How a read of the ring has ended.
#[derive(PartialEq, Eq)]
enum Progress {
    Advanced,
    UpToDate,
    /// The next line needs memory from the pool, which has none.
    LacksMemory,
}

/// Why a watch has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End {
    /// The ring lacks changes after the watcher's position, or their values.
    Compacted,
    /// This member has lost its group.
    Interrupted,
}

impl Watcher {
    pub(crate) fn new(
        watch: Watch,
        database: u8,
        viewer: Arc<dyn Viewer>,
        registration: (Registration, RunningWatch),
        feed: Arc<Feed>,
        changes: Receiver<u64>,
    ) -> Self {
        let interruptions = *changes.borrow();
        Self {
            watch,
            database,
            viewer,
            id: None,
            _registration: registration,
            feed,
            changes,
            interruptions,
            position: None,
            due_at: None,
        }
    }

    /// Makes each line repeat the id of the request.
    pub(crate) fn set_id(&mut self, id: Option<RequestId>) {
        self.id = id;
    }

    /// A request that needs the same rights as the watch.
    pub(crate) fn request(&self) -> Request {
        Request::Verb(Verb::Watch(Box::default()), self.database)
    }

    /// Waits for the next lines. There may be none, if the changes that were read have other keys.
    pub(crate) async fn next(&mut self, pool: &MemoryPool) -> Result<Vec<u8>, End> {
        let mut lines = Vec::new();
        loop {
            if *self.changes.borrow_and_update() != self.interruptions {
                return Err(End::Interrupted);
            }
            let progress = self.read(&mut lines, pool.admits_reply(STREAM_OUTPUT_BYTES))?;
            let now = Instant::now();
            if lines.is_empty() && self.due_at.is_none_or(|due_at| due_at <= now) {
                self.write_position(&mut lines);
            }
            if !lines.is_empty() {
                self.due_at = Some(now + HEARTBEAT);
            }
            if progress == Progress::Advanced || !lines.is_empty() {
                return Ok(lines);
            }
            if progress == Progress::LacksMemory {
                sleep(IN_FLIGHT_RETRY).await;
            } else if let Ok(Err(_)) = timeout_at(self.due_at.unwrap_or(now + HEARTBEAT), self.changes.changed()).await
            {
                return Err(End::Interrupted);
            }
        }
    }

    /// Writes the next changes that have the prefix. Without memory from the pool, writes only a few short ones.
    fn read(&mut self, lines: &mut Vec<u8>, has_memory: bool) -> Result<Progress, End> {
        if self.position.is_none() {
            self.position = match self.watch.after.take() {
                Some(after) => Some(Position::parse(&after).ok_or(End::Compacted)?),
                None => self.feed.position(),
            };
        }
        let Some(after) = &self.position.clone() else { return Ok(Progress::UpToDate) };
        // A member has no history between a start or a snapshot and its next entry.
        let Some(reading) = self.feed.read(after) else { return Ok(Progress::UpToDate) };
        let Reading::Entries { entries, next } = reading else { return Err(End::Compacted) };
        if self.due_at.is_none() {
            self.write_position(lines);
        }
        let rights = self.viewer.rights();
        let mut last = None;
        for (position, event) in entries.iter().flat_map(|entry| entry.changes_after(after)) {
            if !self.covers(event, &rights) {
                last = Some(position);
                continue;
            }
            let has_room = match has_memory {
                true => lines.len() < STREAM_OUTPUT_BYTES / 2,
                false => lines.len() + bytes_of(event) < MESSAGE_OUTPUT_BYTES / 2,
            };
            if !has_room {
                let Some(last) = last else { return Ok(Progress::LacksMemory) };
                self.position = Some(last);
                return Ok(Progress::Advanced);
            }
            // Paged strings have no values in the ring for a time in which nobody watched them.
            if matches!(event, Event::Change { held: Some(held), .. } if held.is_paged()) {
                return Err(End::Compacted);
            }
            line_of(&position, event).inspect(|line| line.encode(self.id.as_ref(), lines));
            last = Some(position);
        }
        self.position = Some(next);
        Ok(if entries.is_empty() { Progress::UpToDate } else { Progress::Advanced })
    }

    fn write_position(&self, lines: &mut Vec<u8>) {
        if let Some(position) = &self.position {
            WatchLine::Position(position.to_string()).encode(self.id.as_ref(), lines);
        }
    }

    fn covers(&self, event: &Event, rights: &Rights) -> bool {
        let Event::Change { key, .. } = event else { return false };
        let (database, key) = split(key);
        database == self.database && key.starts_with(&self.watch.prefix) && rights.permit_key_in(database, key)
    }
}

/// The size of the key and the value of a change.
fn bytes_of(event: &Event) -> usize {
    let Event::Change { key, held, .. } = event else { return 0 };
    key.len() + held.as_ref().map_or(0, |held| held.value.len())
}

/// The line for a change; `None` for a message.
fn line_of(position: &Position, event: &Event) -> Option<WatchLine> {
    let Event::Change { key, held, cause } = event else { return None };
    Some(WatchLine::Change {
        position: position.to_string(),
        key: split(key).1.to_vec(),
        kind: held.as_ref().map(|held| held.kind.name().to_owned()),
        value: held.as_ref().filter(|held| held.kind == Kind::String).map(|held| held.value.clone()),
        expires_at_ms: held.as_ref().and_then(|held| held.expires_at),
        has_expired: *cause == Cause::Expiry && held.is_none(),
    })
}
