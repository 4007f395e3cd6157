//! Defines `Follower`, which replays an archive as it grows, until the store is handed over to this standby. It keeps no
//! state: after a restart, a gap or a new timeline, it begins again from the newest base.
//!
//! Invariant: it finishes only at the entry in the `END` of the newest timeline, only if that `END` has its name, and
//! only after it has decided the `OUTCOME`.

use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

use kvs_engine::backup::Restored;
use kvs_objects::Location;
use kvs_objects::archive::{Directory, Outcome, Until};
use kvs_objects::origin::Wanted;
use kvs_protocol::hand_over::{Following, Successor};
use kvs_raft::Replay;
use tokio::sync::watch;

use super::choice::Choice;
use super::replay::Log;
use super::small_file::failed;
use crate::error::ServerError;

/// The time between two reads of `END`. It adds to the pause of a hand-over.
const END_INTERVAL: Duration = Duration::from_secs(1);
/// The log is listed after this many reads of `END`, which is as often as the archiver uploads.
const READS_PER_LISTING: u32 = 5;
/// The longest pause after a failure. Each attempt lists the whole archive.
const MAX_RETRY: Duration = Duration::from_secs(10);

pub(super) struct Follower<'a> {
    pub(super) name: Successor,
    pub(super) target: &'a Location,
    pub(super) store: Wanted<'a>,
    /// The directory to fill.
    pub(super) scratch: &'a Path,
    pub(super) progress: &'a watch::Sender<Following>,
}

/// A base, with some entries after it.
struct Replica {
    replay: Replay,
    totals: Restored,
    log: Log,
}

impl Follower<'_> {
    /// Runs until the hand-over. Retries the failures of the archive, but not those of the own volume.
    pub(super) fn run(&self) -> Result<(Choice, Restored), ServerError> {
        let (mut replica, mut pause) = (None, END_INTERVAL);
        loop {
            match self.attempt(&mut replica) {
                Ok(Some(done)) => return Ok(done),
                Ok(None) => pause = END_INTERVAL,
                Err(error) if matches!(error, ServerError::Engine(_)) || error.is_about_space() => return Err(error),
                Err(error) => {
                    self.report(Some(error.to_string()));
                    thread::sleep(pause);
                    pause = MAX_RETRY.min(pause + END_INTERVAL);
                }
            }
        }
    }

    /// Lists the archive, and follows its newest timeline to the end. Returns `None` if it must be listed again.
    fn attempt(&self, kept: &mut Option<Replica>) -> Result<Option<(Choice, Restored)>, ServerError> {
        let mut choice = Choice::of_archive(self.target, Until::Latest, self.store, Some(0))?;
        let Some(mut log) = choice.log.take().filter(|_| choice.shards.is_empty()) else {
            return Err(ServerError::Configuration("the archive has shards, which a standby can't follow".to_owned()));
        };
        log.part.until = u64::MAX;
        let (replica, is_new) = match kept.take().filter(|replica| self.can_continue(replica, &log)) {
            Some(replica) => (kept.insert(Replica { log, ..replica }), false),
            None => (kept.insert(self.begin(log)?), true),
        };
        self.advance(replica)?;
        let obstacle = match choice.point.as_ref().and_then(|point| point.successor) {
            None if self.follow(replica)? => return Ok(None),
            None => format!("{} has ended, and no timeline of this store follows it", replica.log.directory.id),
            Some(to) if to != self.name => format!("the store was handed over to {to}, which has not archived it yet"),
            // Another timeline may have begun during the download.
            Some(_) if is_new => return Ok(None),
            Some(_) if !take_over(&replica.log.directory)? => {
                "a restore has cancelled the hand-over, and the restored store does not archive yet".to_owned()
            }
            Some(_) => {
                let Replica { replay, totals, .. } = kept.take().expect("it was inserted above");
                replay.close()?;
                return Ok(Some((choice, totals)));
            }
        };
        Err(ServerError::Configuration(obstacle))
    }

    /// A forced hand-over may end before the replica. After a failure, a newer base leads past a damaged object.
    fn can_continue(&self, replica: &Replica, Log { part, .. }: &Log) -> bool {
        let base = if self.progress.borrow().problem.is_some() { part.bases.first() } else { part.bases.last() };
        replica.log.part.timeline == part.timeline
            && base.is_some_and(|base| (base.from..=part.last).contains(&replica.replay.last().index))
    }

    fn begin(&self, log: Log) -> Result<Replica, ServerError> {
        self.progress.send_modify(|progress| progress.at_ms = None);
        // Otherwise a key that may only read would fail when the store is sealed already.
        log.directory.check_writable().map_err(failed("cannot write", &log.directory.standby().shown()))?;
        let mut files = fs::read_dir(self.scratch).into_iter().flatten();
        files.try_for_each(|file| fs::remove_file(file?.path())).map_err(failed("cannot clear", self.scratch))?;
        let (totals, base) = log.copy_base(self.scratch)?;
        self.print(&format!("follows {} from the base {}", log.directory.location, base.from));
        Ok(Replica { replay: log.open(base, self.scratch)?, totals, log })
    }

    /// Applies new objects until the timeline ends. Returns `false` if it had ended before.
    fn follow(&self, replica: &mut Replica) -> Result<bool, ServerError> {
        let (directory, mut reads) = (replica.log.directory.clone(), 0);
        let unreadable = |error| ServerError::io(format!("cannot read {}", directory.location), error);
        loop {
            if let Some(end) = directory.read_end().map_err(unreadable)? {
                return Ok(reads > 0 || end.to.is_some());
            }
            reads = reads % READS_PER_LISTING + 1;
            if reads == READS_PER_LISTING {
                let last = directory.last_object(u64::MAX).and_then(|last| Ok(last.ok_or(io::ErrorKind::NotFound)?));
                replica.log.part.last = last.map_err(unreadable)?.last;
                self.advance(replica)?;
            }
            self.report(None);
            thread::sleep(END_INTERVAL);
        }
    }

    fn advance(&self, Replica { replay, log, .. }: &mut Replica) -> Result<(), ServerError> {
        let (since, lead_ms) = (replay.time(), log.part.bases.first().map_or(0, |base| base.lead_ms));
        let publish = |replay: &Replay| {
            self.progress.send_modify(|progress| progress.at_ms = Some(replay.time().saturating_sub(lead_ms)));
        };
        publish(replay);
        log.advance(replay, (since, lead_ms), publish)
    }

    /// Publishes a problem or its end, and prints a change.
    fn report(&self, problem: Option<String>) {
        if self.progress.borrow().problem != problem {
            self.print(problem.as_deref().unwrap_or("works again"));
            self.progress.send_modify(|progress| progress.problem = problem);
        }
    }

    fn print(&self, line: &str) {
        let _ = writeln!(io::stderr(), "standby {}: {line}", self.name);
    }
}

/// Returns `false` if a restore of the sealed store was first.
fn take_over(timeline: &Directory) -> Result<bool, ServerError> {
    let outcome = timeline.decide(Outcome::Taken).map_err(failed("cannot write", &timeline.outcome().shown()))?;
    Ok(outcome == Outcome::Taken)
}
