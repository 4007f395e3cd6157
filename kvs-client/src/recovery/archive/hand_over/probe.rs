//! Waits for the response of a standby, before a hand-over changes anything. The probe takes the way of the hand-over:
//! a planned one goes through the store and its archiver, and a forced one is written into the archive.

use std::io::{self, IsTerminal as _};
use std::thread;
use std::time::{Duration, Instant};

use kvs_objects::archive::Directory;
use kvs_protocol::archive::{LogRequest, Page};
use kvs_protocol::hand_over::{Probe, ProbeReport, Successor};
use kvs_protocol::termination::Refusal;

use crate::connection::session::Session;
use crate::error::{Error, cannot_write};
use crate::output::print_info;
use crate::recovery::archive::page;

/// How often the command looks for the response.
const POLL: Duration = Duration::from_millis(250);
/// How long a standby may take to respond. It lists the archive every 5 s.
const RESPONSE_LIMIT: Duration = Duration::from_secs(30);
/// With its default interval, a working archiver passes a probe on within this time.
const USUAL_ARCHIVER_TIME: Duration = Duration::from_secs(10);

/// Returns when the standby has responded, or when another command has sealed the store.
pub(super) async fn through_store(session: &mut Session, to: Successor, limit: Duration) -> Result<(), Error> {
    let probe = begin(to);
    let began = Instant::now();
    let mut archived_at = None;
    let mut has_announced = false;
    let mut page = send(session, probe).await?;
    while page.seal.is_none() {
        let Some(progress) = &page.progress else { return Err(not_archived(session, "it has no archiver")) };
        if let Some(report) = progress.probes.iter().find(|report| report.probe == probe) {
            if report.has_response {
                break;
            }
            if archived_at.get_or_insert_with(Instant::now).elapsed() >= limit.min(RESPONSE_LIMIT) {
                return Err(Error::NotReady { place: format!("the standby {to}"), causes: cause_of_silence(report) });
            }
        } else if progress.is_halted || archived_at.unwrap_or(began).elapsed() >= limit {
            let silence = "its archiver does not respond; start it, or raise --wait";
            return Err(not_archived(session, progress.problem.as_deref().unwrap_or(silence)));
        } else if !has_announced && began.elapsed() >= USUAL_ARCHIVER_TIME && io::stderr().is_terminal() {
            has_announced = true;
            let seconds = limit.as_secs();
            print_info(&format!(
                "waiting for the archiver, up to {seconds} s; check that it runs. Nothing has changed yet"
            ));
        }
        tokio::time::sleep(POLL).await;
        match send(session, probe).await {
            Ok(next) => page = next,
            // A member may fail meanwhile.
            Err(_) if began.elapsed() < limit => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns when the standby that follows `data` has responded, or when another command has ended `last`.
pub(super) fn through_archive(data: &Directory, last: &Directory, to: Successor, limit: Duration) -> Result<(), Error> {
    let probe = begin(to);
    let began = Instant::now();
    loop {
        let report = data.send_probe(probe).map_err(|error| cannot_write(data.location.shown(), &error))?;
        if report.has_response || matches!(last.read_end(), Ok(Some(_))) {
            return Ok(());
        }
        if began.elapsed() >= limit.min(RESPONSE_LIMIT) {
            let cause = format!("the standby {to} is not ready: {}", cause_of_silence(&report));
            return Err(Error::NotRestorable(Refusal::TimeNotArchived, cause));
        }
        thread::sleep(POLL);
    }
}

fn begin(to: Successor) -> Probe {
    if io::stderr().is_terminal() {
        print_info(&format!("asking the standby {to} whether it can take over"));
    }
    // Each reader of JSON keeps 53 bits.
    Probe { to, id: getrandom::u64().expect("the kernel has random numbers") >> 11 }
}

async fn send(session: &mut Session, probe: Probe) -> Result<Page, Error> {
    page::fetch(session, LogRequest { probe: Some(probe), ..LogRequest::default() }, |_| ()).await
}

fn not_archived(session: &Session, cause: &str) -> Error {
    let causes = format!("{cause}; a hand-over needs a working archive, so nothing was changed");
    Error::NotReady { place: session.place(), causes }
}

fn cause_of_silence(ProbeReport { probe, standbys, .. }: &ProbeReport) -> String {
    let names: Vec<String> = standbys.iter().map(Successor::to_string).collect();
    let cause = if standbys.contains(&probe.to) {
        "it has followed this archive, but does not respond; check that it runs and keeps up. On Kubernetes, its \
         condition Following has the cause"
            .to_owned()
    } else if names.is_empty() {
        "this store has no standby; check that it is the right store, and start the standby".to_owned()
    } else {
        format!("only {} followed this store; check the name", names.join(" and "))
    };
    format!("nothing was changed, because {cause}")
}
