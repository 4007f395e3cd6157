//! `compact`: compacts each member of each shard in turn, so that no file keeps a deleted value.
//!
//! Invariants: a member starts only while all members of its group respond, and no other one compacts. The command
//! succeeds only if, at its end, no member has restarted, got a copy or joined since its turn.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_protocol::compact::{CompactRequest, CompactState, SECTION};
use kvs_protocol::{Answer, Verb};
use serde_json::{Value, json};

use super::status::format::size;
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::connection::stream::broken;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const ADVICE: &str = "run compact again";

/// Runs the command, and prints one result for each member.
pub(crate) async fn run(router: &mut Router, output: Output) -> Result<(), Error> {
    let run = kvs_objects::archive::time::now();
    let mut shards = Vec::new();
    for mut session in router.servers().await? {
        let members = Vec::from_iter(states(&mut session, &CompactRequest::default()).await?.into_keys());
        for member in &members {
            print_info(&format!("compacting {}", escape::line(member)));
            let state = compact(&mut session, member, run).await?;
            report(member, &state, output)?;
        }
        shards.push((session, members));
    }

    for (mut session, members) in shards {
        check(&mut session, &members).await?;
    }
    Ok(())
}

/// Prints the result of a member, or returns its failure.
fn report(member: &str, state: &CompactState, output: Output) -> Result<(), Error> {
    let CompactState { error, reclaimed_bytes, set_aside, .. } = state;
    if let Some(error) = error {
        return Err(not_erased(member, error));
    }

    let name = escape::line(member);
    let mut text = format!("{name}: reclaimed {}", size(Some(*reclaimed_bytes as f64)));
    for directory in set_aside.iter().map(|directory| escape::line(directory)) {
        text += &format!("\n{name}: {directory} was set aside, and keeps its values until you delete it");
    }
    output.report(&text, &json!({"member": member, "reclaimedBytes": reclaimed_bytes, "setAside": set_aside}))
}

/// Checks that each present member is among the `compacted` ones, and still has the files that it had afterwards.
async fn check(session: &mut Session, compacted: &[String]) -> Result<(), Error> {
    // The compaction of another client replaces the state that this run has left.
    let states = loop {
        let states = states(session, &CompactRequest::default()).await?;
        if states.values().all(|state| !state.is_running) {
            break states;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };

    for (member, state) in states {
        if !compacted.contains(&member) {
            return Err(not_erased(&member, &format!("it has joined the group meanwhile; {ADVICE}")));
        }
        if state.run.is_none() {
            return Err(not_erased(&member, &format!("it has restarted, and may have got a new copy; {ADVICE}")));
        }
        if let Some(error) = state.error {
            return Err(not_erased(&member, &error));
        }
    }
    Ok(())
}

fn not_erased(member: &str, cause: &str) -> Error {
    Error::Data(format!("the files of {} may still have deleted values: {}", escape::line(member), escape::line(cause)))
}

/// Starts a member when its turn has come, and again if it restarts. Returns its final state.
async fn compact(session: &mut Session, member: &str, run: u64) -> Result<CompactState, Error> {
    let mut request = CompactRequest { start: None, run };
    loop {
        let mut states = states(session, &request).await?;
        let is_idle = states.values().all(|state| !state.is_running);
        let gone = || Error::Data(format!("{} has left the group; {ADVICE}", escape::line(member)));
        let own = states.remove(member).ok_or_else(gone)?;
        if own.run == Some(run) && !own.is_running {
            return Ok(own);
        }
        request.start = is_idle.then(|| member.to_owned());
        if !is_idle {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Repeats a request until all members have responded, or the time limit is over.
async fn states(session: &mut Session, request: &CompactRequest) -> Result<BTreeMap<String, CompactState>, Error> {
    let mut retry = Retry::new(session.timeout);
    loop {
        let answers = match ask(session, request).await {
            Ok(answers) => answers,
            Err(error) => {
                session.pause_after(error, &mut retry).await?;
                continue;
            }
        };
        let Some((absent, _)) = answers.iter().find(|(_, state)| state.is_null()) else {
            return serde_json::from_value(json!(answers)).map_err(|_| session.unexpected("compact"));
        };
        let place = format!("the member {}", escape::line(absent));
        retry.announce(&format!("{place} does not respond"));
        if !retry.pause().await {
            let causes = format!("it is away, so deleted values may remain; bring it back, and {ADVICE}");
            return Err(Error::NotReady { place, causes });
        }
    }
}

async fn ask(session: &mut Session, request: &CompactRequest) -> Result<BTreeMap<String, Value>, Error> {
    let mut connection = session.take_connection().await?;
    let (place, limit) = (connection.place.clone(), session.timeout);
    let exchange = async {
        connection.sender.send_now(&Verb::Compact(Box::new(request.clone())).into()).await?;
        connection.receiver.receive().await
    };
    let Ok(response) = tokio::time::timeout(limit, exchange).await else {
        return Err(Error::Timeout { place, limit, advice: ADVICE });
    };
    match response.map_err(|error| broken(place.clone(), &error, ADVICE))?.body {
        Ok(Answer::Info(mut info)) => {
            session.return_connection(connection);
            info.sections.remove(SECTION).ok_or_else(|| session.unexpected("compact"))
        }
        Ok(_) => Err(session.unexpected("compact")),
        Err(error) => Err(Error::Refused { place, error }),
    }
}
