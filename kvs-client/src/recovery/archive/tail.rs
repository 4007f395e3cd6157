//! Defines `Tail`, which copies the log of one shard, and asks for its bases.
//!
//! Invariants:
//! * The position moves only when the target has confirmed an object, or when no member has the next entry.
//! * A page is written only if it follows the same entry as the archive has, and if its timeline has not ended.
//! * A probe is written only after the changes before it.
//! * The log of a sealed store ends only when the archive can restore its seal.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_objects::archive::keys::ObjectKeys;
use kvs_objects::archive::{End, LogWriter, Timeline};
use kvs_protocol::Verb;
use kvs_protocol::archive::{LogRequest, Page, Progress};
use kvs_protocol::hand_over::{HandOver, ProbeReport};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::base::{self, Bases};
use super::claim::Claim;
use super::hand_over;
use super::last_upload::{self, LastUpload};
use super::members::Members;
use super::page::{self, Position};
use super::state::State;
use crate::connection::session::Session;
use crate::error::Error;
use crate::output::print_info;

/// How often a group is asked over a new connection before its entries count as lost. A member that has received a
/// snapshot lacks the entries that the others have, and a Service chooses the member at random.
const MAX_PURGED_ANSWERS: u32 = 20;
/// The pause after a failure of a server, and while the first base is made.
const RETRY: Duration = Duration::from_secs(1);
/// The pause while a hand-over waits for its standby.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Tail {
    state: Arc<State>,
    bases: Bases,
    shard: u32,
    members: Members,
    claim: Claim,
    last_upload: LastUpload,
    /// The last entry that the archive has, or does not need; `None` while the log has no timeline.
    position: Option<Position>,
    /// When the page of the last object was requested.
    written_at: Instant,
    purged_answers: u32,
    /// When the last base was requested, and whether it is still being made.
    base: Option<(Instant, oneshot::Receiver<()>)>,
    /// The probes of the last step, for the next report.
    probes: Vec<ProbeReport>,
}

impl Tail {
    pub(super) fn new(state: Arc<State>, bases: Bases, shard: u32, session: Session) -> Self {
        Self {
            state,
            bases,
            shard,
            members: Members::new(session),
            claim: Claim::new(shard),
            last_upload: LastUpload::default(),
            position: None,
            written_at: Instant::now(),
            purged_answers: 0,
            base: None,
            probes: Vec::new(),
        }
    }

    /// Runs until an error is final, which it sends to `failure`, until the receiver is dropped, or until the last upload
    /// after SIGTERM.
    pub(super) async fn run(mut self, is_final: fn(&Error) -> bool, failure: oneshot::Sender<Error>) {
        let task = format!("shard {}", self.shard);
        while !failure.is_closed() {
            let began = Instant::now();
            match self.step().await {
                Ok(pause) => {
                    self.state.report(&task, self.claim.obstacle());
                    self.pause_until(began + pause).await;
                }
                Err(error) if is_final(&error) && self.members.is_at_home() => return drop(failure.send(error)),
                Err(error) => {
                    self.state.report(&task, Some(&error));
                    self.pause_after(&error).await;
                }
            }
            if self.may_exit() {
                // The reports of the other shards still include this one.
                return;
            }
        }
        self.state.report(&task, None::<Error>);
        self.state.remove_shard(self.shard);
    }

    /// Whether SIGTERM has arrived, and this shard can expect no further upload.
    fn may_exit(&self) -> bool {
        self.state.signal_at().is_some_and(|at| self.claim.obstacle().is_some() || self.last_upload.is_done(at))
    }

    /// Whether the store or the archiver is about to stop.
    fn must_hurry(&self) -> bool {
        self.last_upload.has_stopping_member() || self.state.signal_at().is_some()
    }

    /// Waits for the next step. Returns early if the store or the archiver is about to stop.
    async fn pause_until(&mut self, end: Instant) {
        loop {
            tokio::time::sleep(end.saturating_duration_since(Instant::now()).min(last_upload::INTERVAL)).await;
            if self.last_upload.ask(&mut self.members.session).await.is_err() {
                self.last_upload.record_server_failure();
                return self.move_on();
            }
            if self.must_hurry() || Instant::now() >= end {
                return;
            }
        }
    }

    /// Waits for the next step after a failed one.
    async fn pause_after(&mut self, error: &Error) {
        let is_of_target = matches!(error, Error::Storage { .. } | Error::Data(_));
        // In a deleted namespace, the names of the members may no longer resolve, so a working connection must stay.
        if !(is_of_target && self.must_hurry()) {
            self.move_on();
        }
        if is_of_target {
            // A failure of the target must not make the servers read their log all the time.
            return self.pause_until(Instant::now() + self.state.interval).await;
        }
        self.last_upload.record_server_failure();
        let pause = if self.must_hurry() { last_upload::INTERVAL } else { RETRY };
        tokio::time::sleep(pause.min(self.state.interval)).await;
    }

    /// Archives the next page. Returns the time from its start until the next step.
    async fn step(&mut self) -> Result<Duration, Error> {
        // A dead member must not take the turn of another shard.
        self.members.session.call(Verb::Ping).await?;
        let (state, position) = (Arc::clone(&self.state), self.position.unwrap_or_default());
        let (_turn, began) = (state.pages.acquire().await, Instant::now());
        let mut object = LogWriter::new(position.id, position.index + 1);
        let mut keys = ObjectKeys::default();
        let progress = self.progress(position);
        self.probes.clear();
        let request = LogRequest { after: self.position.map(|it| it.entry()), progress, ..LogRequest::default() };
        let write = |bytes: &[u8]| {
            object.write(bytes);
            keys.write(bytes);
        };
        let page = page::fetch(&mut self.members.session, request, write).await?;
        if self.position.is_none() {
            state.set_running(self.shard, None);
            let known_obstacle = self.claim.obstacle();
            self.position = self.claim.find(&state, &mut self.members, &page).await?;
            state.set_running(self.shard, self.position.map(|position| position.id));
            if let Some((_, end)) = self.claim.handed_over {
                return self.stand_down(end, &page).await.map(|()| state.interval);
            }
            // The next request takes a new obstacle to the members.
            let has_news = self.position.is_some() || self.claim.obstacle() != known_obstacle;
            return Ok(if has_news { Duration::ZERO } else { state.interval });
        }
        let timeline =
            state.writable(position.id).filter(|it| it.runs.last().is_none_or(|run| run.last <= position.index));
        let Some(mut timeline) = timeline.filter(|_| position.is_in(&page)) else {
            (self.position, self.claim.left) = (None, (!position.is_in(&page)).then_some(position.id));
            return Ok(Duration::ZERO);
        };
        state.add_addresses(&self.members.name(), &page);
        if page.is_purged {
            self.skip_if_lost(&timeline, &page);
            return Ok(Duration::ZERO);
        }
        self.purged_answers = 0;
        // An idle store must notice a forced hand-over too.
        if state.has_ended(position.id)? {
            return Ok(Duration::ZERO);
        }
        let is_behind = position.index + page.entries < page.head.index;
        if page.entries > 0 && (self.needs_object(&timeline, position, &page) || is_behind) {
            state.append(&mut timeline, (position.index, position.at), &page, (object, keys))?;
            let (index, at) = (position.index + page.entries, page.at.max(position.at));
            (self.position, self.written_at) =
                (Some(Position { index, at, crc32c: page.last_crc32c, ..position }), began);
        }
        if let Some((seal, &run)) = page.seal.zip(timeline.runs.last())
            && run.last >= seal.index
            && timeline.bases_in(run).next().is_some()
        {
            let end = End { is_sealed: true, ..End::after(run, seal.to) };
            return state.finish(position.id, end).map(|()| Duration::ZERO);
        }
        if !is_behind {
            for probe in &page.probes {
                self.probes.push(state.send_probe(position.id, *probe)?);
            }
        }
        self.request_base_if_due(position, &page);
        // The range begins with the first object after a base, so that object should not wait.
        let awaits_base = self.base.as_ref().is_some_and(|(asked, _)| asked.elapsed() < state.interval);
        Ok(if is_behind {
            Duration::ZERO
        } else if !page.probes.is_empty() {
            PROBE_INTERVAL.min(state.interval)
        } else if awaits_base {
            RETRY.min(state.interval)
        } else {
            state.interval
        })
    }

    /// The report for the members. That of a store which was handed over must not reach its replacement.
    fn progress(&self, position: Position) -> Option<Progress> {
        let progress = self.state.progress(position.index).filter(|_| self.claim.handed_over.is_none())?;
        let former_data_ms = self.claim.former_data_ms().or(progress.former_data_ms);
        Some(Progress { former_data_ms, probes: self.probes.clone(), ..progress })
    }

    /// Seals a store whose timeline was handed over, and tells it so. Its members need not keep their log any longer.
    async fn stand_down(&mut self, end: HandOver, page: &Page) -> Result<(), Error> {
        let (index, problem) = (page.head.index, self.claim.obstacle());
        let progress = Progress { index, problem, is_halted: true, handed_over: Some(end), ..Progress::default() };
        let request = LogRequest { progress: Some(progress), ..LogRequest::default() };
        if page::fetch(&mut self.members.session, request, |_| ()).await?.seal.is_none() {
            hand_over::seal(&mut self.members.session, end.to).await?;
        }
        Ok(())
    }

    /// Whether a page is worth an upload.
    fn needs_object(&self, timeline: &Timeline, position: Position, page: &Page) -> bool {
        // A base is of use only with an entry after it, and a new run has no base until it has an object.
        let has_new_base = timeline.bases().next_back().is_some_and(|(mark, _)| mark.at >= position.at);
        self.state.has_changed(page.has_changes || !page.marks.is_empty() || has_new_base, self.written_at)
            || timeline.runs.last().is_none_or(|run| run.last != position.index)
            || page.seal.is_some()
            || self.last_upload.has_stopping_member()
            || self.written_at.elapsed() >= self.state.idle_period()
    }

    fn move_on(&mut self) {
        self.members.move_on(&self.state.addresses(&self.members.name()));
    }

    /// Asks another member next time. If all lack the next entry, continues at the end of the log.
    fn skip_if_lost(&mut self, timeline: &Timeline, page: &Page) {
        self.move_on();
        self.purged_answers += 1;
        if page.members == 1 || self.purged_answers >= MAX_PURGED_ANSWERS {
            if !timeline.runs.is_empty() {
                let shard = self.shard;
                print_info(&format!(
                    "shard {shard}: the members no longer have the next entries, so the archive has a gap"
                ));
            }
            (self.position, self.purged_answers) = (Some(Position::of_head(timeline.id, page)), 0);
        }
    }

    fn request_base_if_due(&mut self, Position { id, .. }: Position, page: &Page) {
        // In this order, a base that ends meanwhile is not made twice.
        let is_running = self.base.as_mut().is_some_and(|(_, done)| done.try_recv() == Err(TryRecvError::Empty));
        if !is_running && self.state.writable(id).is_some_and(|it| base::is_due(&it, self.state.keep, page.head_at)) {
            self.base = Some((Instant::now(), self.bases.request(Position::of_head(id, page), &self.members)));
        }
    }
}
