//! Archives the rest of a stopped member's log before a restore replaces its data, so that another restore can bring
//! that data back.
//!
//! Invariant: entries are added only to a timeline that has not ended, and whose last entry the member's log has too.

use std::error::Error;
use std::io::{self, Write as _};
use std::path::Path;

use kvs_objects::Location;
use kvs_objects::archive::backlog::{Backlog, Decision, Unarchived};
use kvs_objects::archive::{Catalogue, Directory, LogWriter, Timeline, Until, checksum_of_entry, time};
use kvs_protocol::archive::{Event, Page};
use kvs_protocol::shards::Slots;
use kvs_protocol::termination::Refusal;
use kvs_raft::StoppedLog;

use super::seal::Seal;
use super::small_file::failed;
use crate::error::ServerError;

/// The log of a shard with several members is taken to end this long after its last entry, in milliseconds. The archiver
/// logs an entry every 5 s, and an idle shard must reach as far as a busy one.
const QUIET_MS: u64 = 10_000;

/// What an archive lacks of the data that a restore replaces.
#[derive(Default)]
pub(crate) struct LastWrites {
    /// The group of that data, if it is known.
    group: Option<u64>,
    /// The shard of that data, if the archive has its log.
    shard: Option<u32>,
    /// Whether the data is of one of several members, and the archive has no later entry of another one.
    may_be_behind: bool,
    /// The missing writes and the cause, for messages.
    lack: Option<String>,
    /// Whether the missing writes follow the archive's last ones.
    are_latest: bool,
    /// Whether a flush may be among them.
    has_flush: bool,
    /// The hand-over of that data, if there was one.
    pub(crate) seal: Option<Seal>,
}

impl LastWrites {
    /// Archives what `target` lacks of the member in `data`, as far as possible. Damaged data is a reason for a restore,
    /// so no failure prevents it.
    pub(crate) fn archive(data: &Path, target: Option<&Location>) -> Self {
        let mut writes = Self::default();
        if let Err(error) = writes.save(data, target) {
            writes.lack = target.map(|_| format!("an unknown number of the last writes of the former data ({error})"));
        }
        writes
    }

    /// Refuses a point that the missing writes would move. Otherwise, prints which writes no restore can bring back.
    pub(crate) fn check(&self, until: Option<Until>, shard: Option<u32>) -> Result<(), ServerError> {
        if let Some((found, wanted)) = self.shard.zip(shard).filter(|(found, wanted)| found != wanted) {
            let cause = format!("the data directory is of shard {found}, not of shard {wanted}; nothing was replaced");
            return Err(ServerError::Configuration(cause));
        }
        let log =
            Unarchived { has_changes: self.lack.is_some(), has_flush: self.has_flush, will_be_lost: self.are_latest };
        let backlog = Backlog { fault: self.lack.clone(), log: Some(log), ..Backlog::default() };
        // The missing writes don't move a backup, or any other fixed point.
        let (missing, lack) = match backlog.decide(until.unwrap_or(Until::Time(0)), time::now()) {
            Decision::Current | Decision::Wait => return Ok(()),
            Decision::Warn(lack) => {
                let _ = writeln!(io::stderr(), "warning: the archive lacks {lack}");
                return Ok(());
            }
            Decision::Refuse { missing, cause } => (missing, cause),
        };
        let text = format!(
            "the archive lacks {lack}, which may hold {missing}; nothing was replaced; run the server and its archiver \
             until the archive has caught up, or name a time that `kvs-client backups` lists"
        );
        Err(ServerError::NotRestorable(Refusal::TimeNotArchived, text))
    }

    /// Says how to undo the restore, if the archive has the former data.
    pub(crate) fn advice(&self) -> Option<String> {
        self.shard.filter(|_| self.lack.is_none())?;
        let others = "\nanother member may have later writes; before you empty it, run this command there too, which archives them";
        let (undo, others) = (Until::LatestBy(time::now()), if self.may_be_behind { others } else { "" });
        Some(format!("to undo this, restore with --until {undo}{others}"))
    }

    /// Records in the restored directory which group it replaces.
    pub(crate) fn record_in(&self, restored: &Path) -> Result<(), ServerError> {
        let recorded = self.group.map_or(Ok(()), |group| kvs_raft::record_replaced(restored, group));
        recorded.map_err(failed("cannot write into", restored))
    }

    fn save(&mut self, data: &Path, target: Option<&Location>) -> Result<(), Box<dyn Error>> {
        let Some(log) = StoppedLog::open(data)? else { return Ok(()) };
        (self.group, self.seal) = (Some(log.head.head.group), Seal::of_member(&log.head));
        let Some(target) = target else { return Ok(()) };
        let catalogue = Catalogue::read(target)?;
        self.seal = Seal::in_archive(&log.head, target, &catalogue);
        let of_group = |group| catalogue.histories().find_map(|history| history.of_group(group));
        let Some(mut timeline) = of_group(log.head.head.group).filter(|it| !it.runs.is_empty()).cloned() else {
            let is_successor = log.head.founding.and_then(|founding| of_group(founding.replaced?)).is_some();
            return self.count(&log, 0, is_successor, "no archiver has read this log");
        };
        let (directory, last) = (Directory::new(target, timeline.id), |it: &Timeline| it.runs[it.runs.len() - 1].last);
        let common = last(&timeline).min(log.head.head.index);
        (self.shard, self.may_be_behind) = (Some(timeline.id.shard), log.head.members > 1 && common == last(&timeline));
        let cause = match log.checksum(common)?.zip(checksum_of_entry(&directory, common)?) {
            Some((own, archived)) if own != archived => return self.count(&log, 0, false, "it has another copy's log"),
            _ if timeline.end.is_some() => return self.count(&log, common, false, "another store has its path"),
            None => "the archive and the log have no entry in common".to_owned(),
            Some(_) => match append(&log, &directory, &mut timeline) {
                Ok(()) => return Ok(()),
                Err(error) => format!("cannot write {}: {error}", directory.location),
            },
        };
        self.count(&log, last(&timeline), true, &cause)
    }

    /// Describes the entries after `archived`, unless they change nothing.
    fn count(&mut self, log: &StoppedLog, archived: u64, are_latest: bool, cause: &str) -> Result<(), Box<dyn Error>> {
        let (first, last) = log.indexes().into_inner();
        let is_purged = first > archived.max(kvs_objects::archive::FOUNDING_INDEX);
        let (mut after, mut has_changes, mut has_flush) = (first.max(archived), is_purged, is_purged && are_latest);
        while let page @ Page { entries: 1.., .. } = log.read(after, &mut |_| Ok(()))? {
            has_flush |= page.marks.iter().any(|mark| matches!(mark.event, Event::Flush(_)));
            (after, has_changes) = (after + page.entries, has_changes || page.has_changes);
        }
        if has_changes {
            let lack =
                Some(format!("up to {} entries of the former data's log ({cause})", last.saturating_sub(archived)));
            (self.lack, self.are_latest, self.has_flush) = (lack, are_latest, has_flush);
        }
        Ok(())
    }
}

/// Appends the rest of a log to its timeline. The last object also covers the time since the stop, so it repeats the
/// last entry if there is no new one.
fn append(log: &StoppedLog, directory: &Directory, timeline: &mut Timeline) -> Result<(), Box<dyn Error>> {
    let head = log.head.head.index;
    while let Some(&run) = timeline.runs.last().filter(|run| run.last <= head) {
        let after = run.last.min(head - 1);
        let mut object = LogWriter::new(timeline.id, after + 1);
        let mut page = log.read(after, &mut |lines| {
            object.write(lines);
            Ok(())
        })?;
        if page.entries == 0 {
            return Err("the log has a hole".into());
        }
        let is_last = after + page.entries == head;
        if is_last {
            let quiet_ms = match page.members {
                // A clock that leads continues at the time of the last entry if the server starts again.
                _ if page.lead_ms > 0 => 0,
                1 => u64::MAX,
                // The other members may have gone on.
                _ if page.slots == Slots::all() => 0,
                _ => QUIET_MS,
            };
            let at = page.at.max(page.head_at);
            page.at = at.saturating_add(quiet_ms).min(time::now()).max(at + 1);
        }
        directory.append(timeline, (after, run.at), &page, object)?;
        if is_last {
            break;
        }
    }
    Ok(())
}
