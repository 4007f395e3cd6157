//! `hand-over`: ends the log of a store for a standby. A planned hand-over seals the store, and its archiver then ends
//! the timeline. A forced one ends the timeline, and the archiver seals the store if it ever returns.
//!
//! Invariants:
//! * Nothing is sealed or ended before the named standby has responded to a probe.
//! * The first seal and the first `END` hold, so the command can be repeated, also by two users at once.
//! * A forced hand-over names its timeline, so a repetition can't end the timeline of the successor.

mod probe;

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::{Duration, Instant};

use kvs_objects::Location;
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::archive::{Catalogue, Directory, End, Outcome, Timeline, TimelineId, Until};
use kvs_objects::origin::Wanted;
use kvs_protocol::archive::{LogRequest, Page};
use kvs_protocol::hand_over::{HandOver, Successor};
use kvs_protocol::shards::Slots;
use kvs_protocol::termination::Refusal;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::page;
use crate::arguments::HandOverFlags;
use crate::cluster::NOT_CONFIRMED;
use crate::connection::release;
use crate::connection::session::{Session, Target};
use crate::connection::shards::status;
use crate::error::{Error, cannot_read, cannot_write};
use crate::output::{Output, print_info};
use crate::recovery::backup::job::write_termination_log;

/// How often the command asks whether the archive has ended.
const POLL: Duration = Duration::from_millis(250);
const HAS_SHARDS: &str = "a store with shards can't be handed over; nothing was changed";
const OUTDATED: &str = "another timeline has begun; nothing was changed, so begin again";
/// The archive does not show whether its store is lost or only idle.
pub(crate) const IF_IT_RUNS: &str = "if the store still runs, omit --force and hand it over without a loss";

/// Where a forced hand-over ends an archive.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Cut {
    pub(crate) timeline: TimelineId,
    /// The time of the last archived entry.
    at_ms: u64,
    /// Whether the timeline was handed over.
    pub(crate) is_done: bool,
}

/// Seals a running store, and waits until its archive has ended.
pub(crate) async fn planned(
    session: &mut Session,
    to: Successor,
    limit: Duration,
    yes: bool,
    output: Output,
) -> Result<(), Error> {
    release::check_server(session).await?;
    if status(session).await?.is_some_and(|shards| shards.count > 1 || shards.map.is_some()) {
        return Err(Error::Usage(HAS_SHARDS.to_owned()));
    }
    let mut page = head(session).await?;
    if page.seal.is_none() {
        // Released scripts pass no --yes. The question comes first, so that the standby's response is fresh.
        if !yes && output.can_ask() {
            confirm(session, &page, to, output)?;
        }
        probe::through_store(session, to, limit).await?;
        if io::stderr().is_terminal() {
            print_info(
                "sealing the store; Ctrl-C no longer stops the hand-over, and repeating the command shows its result",
            );
        }
        page = seal(session, to).await?;
    }
    let began = Instant::now();
    loop {
        let Some(seal) = page.seal else { return Err(Error::Data("the store was restored meanwhile".to_owned())) };
        let progress = page.progress.clone().unwrap_or_default();
        refuse_other(progress.handed_over.unwrap_or(seal), to).map_err(Error::Data)?;
        match progress.handed_over {
            Some(end) if end.index < seal.index => {
                return Err(Error::Data(format!("the hand-over to {to} was forced, so {to} may lack the last writes")));
            }
            Some(end) => {
                let text = format!(
                    "handed over to {to}: this store serves no key, and the archive has all its writes. Check that \
                     {to} starts; if it does not, {} to cancel the hand-over",
                    cancellation(session)
                );
                return output.report(&text, &json!({"handOver": end}));
            }
            None if began.elapsed() >= limit => {
                let cause = progress.problem.as_deref().unwrap_or("is the archiver running?");
                let causes = format!(
                    "it is sealed and serves no key, but its archive has not ended ({cause}); the archiver finishes \
                     the hand-over when it can, and this command waits again if you repeat it"
                );
                return Err(Error::NotReady { place: session.place(), causes });
            }
            None => tokio::time::sleep(POLL).await,
        }
        // A member may fail meanwhile.
        page = head(session).await.unwrap_or(page);
    }
}

/// The step that lifts the seal.
fn cancellation(session: &Session) -> &'static str {
    if matches!(session.target(), Target::Address { .. }) {
        "stop this store and run `kvs-server restore --from ARCHIVE --until latest --data-dir DIR --replace`"
    } else {
        "run `kubectl kvs restore STORE --in-place --until latest`"
    }
}

/// Seals a store, unless it is sealed already.
pub(super) async fn seal(session: &mut Session, to: Successor) -> Result<Page, Error> {
    let page = page::fetch(session, LogRequest { seal: Some(to), ..LogRequest::default() }, |_| ()).await?;
    // The leader refuses the seal of a shard, also if the store has only begun to add shards.
    if page.seal.is_none() {
        return Err(Error::Usage(HAS_SHARDS.to_owned()));
    }
    Ok(page)
}

async fn head(session: &mut Session) -> Result<Page, Error> {
    page::fetch(session, LogRequest::default(), |_| ()).await
}

/// Prints the plan, and fails unless the user agrees.
fn confirm(session: &Session, page: &Page, to: Successor, output: Output) -> Result<(), Error> {
    print_info(&format!(
        "If the standby {to} responds, {} stops serving its {} keys for good. {to} then gets the last writes and \
         starts. No acknowledged write is lost, but clients get errors until they connect to {to}.",
        session.target_name(),
        page.keys
    ));
    if output.confirms("Hand over?", &json!({"to": to}))? { Ok(()) } else { Err(Error::Reported(NOT_CONFIRMED)) }
}

fn refuse_other(HandOver { to: other, .. }: HandOver, to: Successor) -> Result<(), String> {
    if other == to { Ok(()) } else { Err(format!("the store was already handed over to {other}, not to {to}")) }
}

/// Prints where the archive in `target` ends. With `--timeline`, hands the store over there.
pub(crate) fn forced(target: &Path, flags: &HandOverFlags, output: Output) -> Result<(), Error> {
    let cut = Cut::make(target, flags);
    if let (Err(error), Some(path)) = (&cut, &flags.termination_log) {
        write_termination_log(path, &error.as_json())?;
    }
    let cut = cut?;
    output.report(&cut.describe(flags.to), &json!({"handOver": cut}))?;
    let advice = format!(
        "nothing was changed; {IF_IT_RUNS}; to stop it for good and accept the loss, add --timeline {}",
        cut.timeline
    );
    match (cut.is_done, &flags.termination_log) {
        (false, None) => return Err(Error::Usage(advice)),
        // `kubectl kvs` asks its user, and the Job must not count as failed.
        (false, Some(_)) => print_info(&advice),
        (true, _) => {}
    }
    Ok(())
}

/// The timelines of a forced hand-over. They differ only if the store has started empty or with other data.
struct Timelines {
    /// The standby continues this one.
    data: Timeline,
    /// This one gets the `END`, which seals its store.
    last: Timeline,
}

impl Timelines {
    fn find(target: &Location, flags: &HandOverFlags) -> Result<Self, Error> {
        let wanted = flags.from_store.as_deref().map_or(Wanted::Own(flags.own_store.as_deref()), Wanted::Named);
        let catalogue = Catalogue::read(target).map_err(|error| cannot_read(target.shown(), &error))?;
        let catalogue = catalogue.of_store(wanted).map_err(|cause| refusal(target, &cause))?;
        let timeline_at = |until| {
            let point = catalogue.resolve(until, &Zone::local()).map_err(|(_, cause)| cause)?;
            Ok::<_, String>(&catalogue.timelines[&point.parts[0].timeline])
        };
        let former = catalogue.former_data().and_then(|at| timeline_at(Until::LatestBy(at)).ok());
        if let Some(id) = flags.timeline {
            let Some(data) = catalogue.timelines.get(&id) else {
                let advice = "nothing was changed, so repeat the command without --timeline";
                return Err(refusal(target, &format!("it has no timeline {id}; {advice}")));
            };
            let gives_data =
                |it: &&Timeline| it.end.is_some_and(|end| end.to.is_some() && end.former.unwrap_or(it.id) == data.id);
            let ended = catalogue.timelines.values().find(gives_data);
            let running = catalogue.history(0).last().filter(|_| former.is_some_and(|former| former.id == data.id));
            if let Some(last) = ended.or(running) {
                return Ok(Self { data: data.clone(), last: last.clone() });
            }
        }
        let data = timeline_at(Until::Latest).map_err(|cause| match former {
            Some(Timeline { id, .. }) => {
                let advice =
                    "the standby has the former data; to continue with it, and lose all writes since that start";
                refusal(
                    target,
                    &format!("the store has started empty or with other data, and {advice}, add --timeline {id}"),
                )
            }
            None => refusal(target, &cause),
        })?;
        if flags.timeline.is_some_and(|id| id != data.id) {
            return Err(refusal(target, OUTDATED));
        }
        Ok(Self { data: data.clone(), last: data.clone() })
    }

    /// The `END` of the last timeline.
    fn end(&self, to: Successor) -> End {
        let former = Some(self.data.id).filter(|id| *id != self.last.id);
        let end = self.last.runs.last().map_or_else(End::default, |run| End::after(*run, to));
        End { to: Some(to), former, ..end }
    }
}

fn refusal(target: &Location, cause: &str) -> Error {
    Error::NotRestorable(Refusal::TimeNotArchived, format!("cannot hand over the archive in {target}: {cause}"))
}

impl Cut {
    fn make(target: &Path, flags: &HandOverFlags) -> Result<Self, Error> {
        let target = Location::parse(target)?;
        let Timelines { data, last } = Timelines::find(&target, flags)?;
        if data.slots_at(u64::MAX).is_some_and(|slots| *slots != Slots::all()) {
            return Err(Error::Usage(HAS_SHARDS.to_owned()));
        }
        let directory = Directory::new(&target, last.id);
        if directory.read_outcome().map_err(|error| cannot_read(target.shown(), &error))? == Some(Outcome::Cancelled) {
            let cause = "a restore has cancelled its hand-over; if that store is lost, restore latest into a new store";
            return Err(refusal(&target, cause));
        }
        let mut end = last.end;
        if end.is_none() && flags.timeline.is_some() {
            probe::through_archive(&Directory::new(&target, data.id), &directory, flags.to, flags.wait)?;
            // The archive may have grown meanwhile.
            let current = Timelines::find(&target, flags)?;
            if current.last.id != last.id {
                return Err(refusal(&target, OUTDATED));
            }
            end = Some(directory.finish(current.end(flags.to)).map_err(|error| cannot_write(target.shown(), &error))?);
        }
        let Some(end) = end else { return Ok(Self { timeline: data.id, at_ms: data.last_time(), is_done: false }) };
        let hand_over = end.hand_over().filter(|_| end.former.unwrap_or(last.id) == data.id);
        let hand_over = hand_over.ok_or_else(|| refusal(&target, OUTDATED))?;
        refuse_other(hand_over, flags.to).map_err(|cause| refusal(&target, &cause))?;
        let at_ms = if end.former.is_some() { data.last_time() } else { data.wall_time(end.index, end.at) };
        Ok(Self { timeline: data.id, at_ms, is_done: true })
    }

    /// What the standby gets, and what is lost.
    pub(crate) fn describe(&self, to: Successor) -> String {
        let (time, seconds) = (Zone::local().plain(self.at_ms), time::now().saturating_sub(self.at_ms) / 1000);
        match self.is_done {
            true => format!("handed over to {to}, with the writes up to {time}"),
            false => format!("the archive ends at {time}, {seconds} s ago; {to} would lose all writes since then"),
        }
    }
}
