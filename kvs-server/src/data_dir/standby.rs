//! Defines `Follower`, which replays an archive as it grows, until the store is handed over to this standby. It keeps only
//! its id: after a restart, a gap or a new timeline, it begins again from the newest base.
//!
//! Invariants:
//! * It finishes only if the `END` of the newest timeline has its name, only at the entry that this `END` names, and
//!   only after it has become the `WINNER`, and has decided the `OUTCOME`.
//! * It responds to a probe only after it has applied all entries that were archived before the probe, and only if
//!   its cluster has room for the other members.
//! * If the store has started empty or with other data, it keeps the former data.

use std::io::{self, Write as _};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use kvs_engine::backup::Restored;
use kvs_objects::Location;
use kvs_objects::archive::probe::Records;
use kvs_objects::archive::{Directory, Outcome, Timeline, Until};
use kvs_objects::origin::Wanted;
use kvs_protocol::hand_over::{Probe, Successor};
use kvs_raft::Replay;

use super::choice::{self, Choice};
use super::replay::Log;
use super::small_file::{failed, remove_files};
use super::standby_id;
use super::standby_status::StandbyStatus;
use crate::error::ServerError;

/// The time between two turns in a bucket, which is as often as the archiver uploads. A turn costs three listings.
const INTERVAL: Duration = Duration::from_secs(5);
/// The time between two turns in a directory, and while a hand-over is expected. It adds to the pause of a hand-over.
const SHORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a hand-over is expected after the response to a probe.
const HAND_OVER_TIME: Duration = Duration::from_secs(30);
/// The longest pause after a failure. Each attempt lists the whole archive.
const MAX_RETRY: Duration = Duration::from_secs(10);

pub(super) struct Follower<'a> {
    pub(super) name: Successor,
    pub(super) target: &'a Location,
    pub(super) store: Wanted<'a>,
    /// The data directory, which keeps the id of this standby.
    pub(super) data: &'a Path,
    /// The directory to fill.
    pub(super) scratch: &'a Path,
    pub(super) status: &'a StandbyStatus,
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
        let mut replica = None;
        let mut pause = SHORT_INTERVAL;
        loop {
            match self.attempt(&mut replica) {
                Ok(Some(done)) => return Ok(done),
                Ok(None) => pause = SHORT_INTERVAL,
                Err(error) if matches!(error, ServerError::Engine(_)) || error.is_about_space() => return Err(error),
                Err(error) => {
                    self.report(Some(error.to_string()));
                    thread::sleep(pause);
                    pause = MAX_RETRY.min(pause + SHORT_INTERVAL);
                }
            }
        }
    }

    /// Lists the archive, and follows its newest timeline to the end. Returns `None` if it must be listed again.
    fn attempt(&self, kept: &mut Option<Replica>) -> Result<Option<(Choice, Restored)>, ServerError> {
        let catalogue = choice::list_store(self.target, self.store)?;
        let former_data = catalogue.former_data();
        let point = choice::resolve(self.target, &catalogue, former_data.map_or(Until::Latest, Until::LatestBy))?;
        let mut choice = Choice::of_point(self.target, point, Some(0))?;
        let Some(mut log) = choice.log.take().filter(|_| choice.shards.is_empty()) else {
            return Err(ServerError::Configuration("the archive has shards, which a standby can't follow".to_owned()));
        };
        log.part.until = u64::MAX;
        let (replica, is_new) = match kept.take().filter(|replica| self.can_continue(replica, &log)) {
            Some(replica) => (kept.insert(Replica { log, ..replica }), false),
            None => (kept.insert(self.begin(log)?), true),
        };
        self.advance(replica)?;
        let data = replica.log.directory.id;
        let last = catalogue.history(0).last().filter(|_| former_data.is_some()).unwrap_or(&catalogue.timelines[&data]);
        let obstacle = match successor(last, &replica.log.directory) {
            None if former_data.is_some() => {
                let probes = self.open_probes(&records(&replica.log.directory)?);
                self.respond(replica, &probes)?;
                format!(
                    "the store has started empty or with other data, and this standby keeps the former data; to \
                     continue with that data, restore it, or force a hand-over with --timeline {data}"
                )
            }
            None if self.follow(replica)? => return Ok(None),
            None => format!("{data} has ended, and no timeline of this store follows it"),
            Some(to) if to != self.name => format!("the store was handed over to {to}, which has not archived it yet"),
            // Another timeline may have begun during the download.
            Some(_) if is_new => return Ok(None),
            Some(_) if !self.take_over(&Directory::new(self.target, last.id))? => {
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

    /// Returns `false` if a restore of the sealed store was first. Fails for good if another standby was.
    fn take_over(&self, timeline: &Directory) -> Result<bool, ServerError> {
        let id = standby_id::establish(self.data).map_err(failed("cannot write into", self.data))?;
        if !timeline.claim(id).map_err(failed("cannot write", &timeline.winner().shown()))? {
            let reason = format!(
                "can't take over, because another standby with the name {} has done that; use that store. If its data \
                 is lost, restore the archive with --until latest, or on Kubernetes with bootstrap.until",
                self.name
            );
            return Err(kvs_engine::Error::WrongFolder { folder: self.data.to_owned(), reason }.into());
        }
        let outcome = timeline.decide(Outcome::Taken).map_err(failed("cannot write", &timeline.outcome().shown()))?;
        Ok(outcome == Outcome::Taken)
    }

    /// A forced hand-over may end before the replica. After a failure, a newer base leads past a damaged object.
    fn can_continue(&self, replica: &Replica, Log { part, .. }: &Log) -> bool {
        let base = if self.status.progress.borrow().problem.is_some() { part.bases.first() } else { part.bases.last() };
        replica.log.part.timeline == part.timeline
            && base.is_some_and(|base| (base.from..=part.last).contains(&replica.replay.last().index))
    }

    fn begin(&self, log: Log) -> Result<Replica, ServerError> {
        // A key that may only read must be noticed before the store is lost.
        log.directory.register_standby(self.name).map_err(failed("cannot write", &log.directory.location.shown()))?;
        self.status.progress.send_modify(|progress| progress.at_ms = None);
        remove_files(self.scratch).map_err(failed("cannot clear", self.scratch))?;
        // The summaries would grow for as long as the standby runs.
        let ((totals, _summaries), base) = log.copy_base(self.scratch)?;
        self.print(&format!("follows {} from the base {}", log.directory.location, base.from));
        Ok(Replica { replay: log.open(base, self.scratch, None)?, totals, log })
    }

    /// Applies new objects until the timeline ends. Returns `false` if it had ended before.
    fn follow(&self, replica: &mut Replica) -> Result<bool, ServerError> {
        let mut has_followed = false;
        let mut responded_at: Option<Instant> = None;
        replica.log.part.last = u64::MAX;
        loop {
            let directory = &replica.log.directory;
            let records = records(directory)?;
            if records.has(&directory.end().name()) {
                let end = directory.read_end().map_err(failed("cannot read", &directory.end().shown()))?;
                return Ok(has_followed || end.is_some_and(|end| end.to.is_some() && end.former.is_none()));
            }
            self.advance(replica)?;
            let probes = self.open_probes(&records);
            self.respond(replica, &probes)?;
            if !probes.is_empty() {
                responded_at = Some(Instant::now());
            }
            has_followed = true;
            self.report(None);
            let expects_end = responded_at.is_some_and(|at| at.elapsed() < HAND_OVER_TIME);
            let is_free = matches!(self.target, Location::Local(_));
            thread::sleep(if expects_end || is_free { SHORT_INTERVAL } else { INTERVAL });
        }
    }

    /// The probes to respond to.
    fn open_probes(&self, records: &Records) -> Vec<Probe> {
        if self.status.lacks_room() { Vec::new() } else { records.open_probes(self.name) }
    }

    fn respond(&self, replica: &Replica, probes: &[Probe]) -> Result<(), ServerError> {
        let directory = &replica.log.directory;
        for probe in probes {
            directory.respond(*probe).map_err(failed("cannot write", &directory.location.shown()))?;
            self.print("has told a hand-over that it can take over");
        }
        Ok(())
    }

    fn advance(&self, Replica { replay, log, .. }: &mut Replica) -> Result<(), ServerError> {
        let (since, lead_ms) = (replay.time(), log.part.bases.first().map_or(0, |base| base.lead_ms));
        let publish = |replay: &Replay| {
            self.status.progress.send_modify(|progress| progress.at_ms = Some(replay.time().saturating_sub(lead_ms)));
        };
        publish(replay);
        log.advance(replay, (since, lead_ms), None, publish)
    }

    /// Publishes a problem or its end, and prints a change.
    fn report(&self, problem: Option<String>) {
        if self.status.progress.borrow().problem != problem {
            self.print(problem.as_deref().unwrap_or("works again"));
            self.status.progress.send_modify(|progress| progress.problem = problem);
        }
    }

    fn print(&self, line: &str) {
        let _ = writeln!(io::stderr(), "standby {}: {line}", self.name);
    }
}

/// Fails if the timeline has disappeared.
fn records(timeline: &Directory) -> Result<Records, ServerError> {
    let place = timeline.location.shown();
    let records = timeline.records().map_err(failed("cannot read", &place))?;
    if records.names().is_empty() {
        return Err(failed("cannot read", &place)(io::ErrorKind::NotFound.into()));
    }
    Ok(records)
}

/// The standby to which the `END` of the newest timeline gives the data of the timeline `data`.
fn successor(last: &Timeline, data: &Directory) -> Option<Successor> {
    let end = last.end?;
    end.to.filter(|_| end.former.unwrap_or(last.id) == data.id)
}
