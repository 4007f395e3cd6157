//! Defines `Tail`, which copies the log of one shard, and starts its bases.
//!
//! Invariant: the position moves only when the target has confirmed an object, or when no member has the next entry.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kvs_objects::archive::{Item, LogWriter, ObjectName, TimelineId};
use kvs_protocol::archive::{EntryName, Event, LogRequest, Mark, Page};
use kvs_protocol::shards::Slots;
use tokio::sync::oneshot;

use super::state::{State, in_thread};
use super::write::{put, put_mark};
use super::{base, page};
use crate::connection::session::Session;
use crate::error::Error;
use crate::output::print_info;

/// A log without changes gets an object only after this many intervals: once a minute.
const IDLE_INTERVALS: u32 = 12;
/// How often a group is asked over a new connection before its entries count as lost. A member that has received a
/// snapshot lacks the entries that the others have, and a Service chooses the member at random.
const MAX_PURGED_ANSWERS: u32 = 20;
/// The pause after a failure of a server, and while the first base is made.
const RETRY: Duration = Duration::from_secs(1);

pub(super) struct Tail {
    state: Arc<State>,
    shard: u32,
    session: Session,
    /// `None` until the shard has responded and the target was listed.
    position: Option<Position>,
    /// When the page of the last object was requested.
    written_at: Instant,
    purged_answers: u32,
    base: Option<JoinHandle<()>>,
    base_began: Instant,
}

/// The last entry that the archive has, or does not need.
#[derive(Clone)]
struct Position {
    entry: EntryName,
    at: u64,
    /// The slots in the last mark that this process has written.
    slots: Option<Slots>,
}

impl Tail {
    pub(super) fn new(state: Arc<State>, shard: u32, session: Session) -> Self {
        Self {
            state,
            shard,
            session,
            position: None,
            written_at: Instant::now(),
            purged_answers: 0,
            base: None,
            base_began: Instant::now(),
        }
    }

    /// Runs until an error is final, which it sends to `failure`, or until the receiver is dropped.
    pub(super) async fn run(mut self, is_final: fn(&Error) -> bool, failure: oneshot::Sender<Error>) {
        let task = format!("shard {}", self.shard);
        while !failure.is_closed() {
            let began = Instant::now();
            let pause = match self.step().await {
                Ok(pause) => {
                    self.state.succeed(&task);
                    pause.saturating_sub(began.elapsed())
                }
                Err(error) if is_final(&error) => return drop(failure.send(error)),
                Err(error) => {
                    self.state.fail(&task, &error);
                    // Another member may serve. A failure of the target must not make the servers read their log all the time.
                    self.session.disconnect();
                    if matches!(error, Error::Storage { .. } | Error::Data(_)) {
                        self.state.interval
                    } else {
                        RETRY.min(self.state.interval)
                    }
                }
            };
            tokio::time::sleep(pause).await;
        }
        self.state.succeed(&task);
    }

    /// Archives the next page. Returns the time from its start until the next step.
    async fn step(&mut self) -> Result<Duration, Error> {
        let (after, began) = (self.position.as_ref().map(|position| position.entry.clone()), Instant::now());
        let EntryName { group, index } = after.clone().unwrap_or_default();
        let mut object = LogWriter::new(TimelineId { shard: self.shard, group }, index + 1);
        let request = LogRequest { after, progress: Some(self.state.progress(index)) };
        let page = page::fetch(&mut self.session, request, |bytes| object.write(bytes)).await?;
        let id = TimelineId { shard: self.shard, group: page.head.group };
        self.state.set_running(id);
        let Some(timeline) = self.state.timeline(id) else { return Ok(RETRY.min(self.state.interval)) };
        let Some(position) = self.position.clone().filter(|_| group == id.group) else {
            let (index, at) = timeline.runs.last().map_or((page.head.index, page.head_at), |run| (run.last, run.at));
            self.position = Some(Position { entry: EntryName { group: id.group, index }, at, slots: None });
            return Ok(Duration::ZERO);
        };
        if page.is_purged {
            self.skip_if_lost(&page);
            return Ok(Duration::ZERO);
        }
        self.purged_answers = 0;
        // A base is of use only with an entry after it, and a new run has no base until it has an object.
        let has_new_base = timeline.bases().next_back().is_some_and(|(mark, _)| mark.at >= position.at);
        let is_needed = self.state.has_changed(page.has_changes || !page.marks.is_empty(), self.written_at)
            || has_new_base
            || timeline.runs.last().is_none_or(|run| run.last != index)
            || self.written_at.elapsed() >= IDLE_INTERVALS * self.state.interval;
        let is_behind = index + page.entries < page.head.index;
        if page.entries > 0 && (is_needed || is_behind) {
            self.write(id, position, &page, &object.finish())?;
            self.written_at = began;
        }
        self.start_base_if_due(id, page.head_at)?;
        // The range begins with the first object after a base, so that object should not wait.
        let awaits_base = self.base.is_some() && self.base_began.elapsed() < self.state.interval;
        Ok(if is_behind {
            Duration::ZERO
        } else if awaits_base {
            RETRY.min(self.state.interval)
        } else {
            self.state.interval
        })
    }

    /// Asks another member next time. If all lack the next entry, continues at the end of the log.
    fn skip_if_lost(&mut self, page: &Page) {
        self.session.disconnect();
        self.purged_answers += 1;
        if page.members == 1 || self.purged_answers >= MAX_PURGED_ANSWERS {
            print_info(&format!(
                "shard {}: the members no longer have the next entries, so the archive has a gap",
                self.shard
            ));
            (self.position, self.purged_answers) =
                (Some(Position { entry: page.head.clone(), at: page.head_at, slots: None }), 0);
        }
    }

    /// Writes the marks of a page, and then its object.
    fn write(&mut self, id: TimelineId, mut position: Position, page: &Page, object: &[u8]) -> Result<(), Error> {
        for mark in &page.marks {
            if let Event::Slots(slots) = &mark.event
                && position.slots.replace(slots.clone()).as_ref() == Some(slots)
            {
                continue;
            }
            put_mark(&self.state, id, Mark { at: mark.at.max(position.at), ..mark.clone() })?;
        }
        let index = position.entry.index;
        let name = ObjectName { first: index + 1, last: index + page.entries, at: page.at.max(position.at) };
        put(&self.state.directory(id).object(name), object)?;
        self.state.add(id, Item::Object(name, object.len() as u64));
        (position.entry.index, position.at) = (name.last, name.at);
        self.position = Some(position);
        Ok(())
    }

    fn start_base_if_due(&mut self, id: TimelineId, now: u64) -> Result<(), Error> {
        let is_running = self.base.as_ref().is_some_and(|base| !base.is_finished());
        if is_running || !self.state.timeline(id).is_some_and(|timeline| base::is_due(&timeline, self.state.keep, now))
        {
            return Ok(());
        }
        self.base_began = Instant::now();
        let (state, shard, mut session) = (Arc::clone(&self.state), self.shard, self.session.another());
        self.base = Some(in_thread(async move || {
            let task = format!("base of shard {shard}");
            match base::make(&state, shard, &mut session).await {
                Ok(()) => state.succeed(&task),
                Err(error) => {
                    state.fail(&task, &error);
                    tokio::time::sleep(IDLE_INTERVALS * state.interval / 2).await;
                }
            }
        })?);
        Ok(())
    }
}
