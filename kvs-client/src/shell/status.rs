//! `status`: prints the address, the response time and the state of a server.

mod causes;
mod disks;
pub(super) mod format;
mod sections;
mod shards;
mod slow;
mod survey;
mod watch;

use std::collections::BTreeMap;
use std::time::Instant;

use kvs_protocol::limits::DATABASES;
use kvs_protocol::{ErrorCode, Verb};
use serde_json::{Value, json};

use crate::connection::databases;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::Output;

use sections::describe;
pub(crate) use slow::slow;
use survey::Survey;
pub(crate) use watch::watch;

/// The id of the requests of `status`. A server leaves them out of its slow log.
pub(crate) const REQUEST_ID: &str = "kvs-client status";

/// Queries the server and prints its state. Fails if a member of a replicated store or a shard is not ready. A
/// degraded store is no failure, because health checks would otherwise restart the members that still serve.
pub(crate) async fn run(session: &mut Router, output: Output) -> Result<(), Error> {
    // The first request includes connecting and may include the search for a pod. The second request measures the
    // response time alone.
    session.call(Verb::Ping).await?;
    let begin = Instant::now();
    session.call(Verb::Ping).await?;
    let milliseconds = begin.elapsed().as_secs_f64() * 1e3;
    let (Survey { mut info, mut outages, warnings }, place) = (survey(session).await?, session.place());
    // A member that is not ready can't count. An engine that reports no keys would have to read all of them.
    // A count would wait for the end of a flush.
    let is_flushing = info.get("store", "flushing").is_some();
    if outages.is_empty() && info.get("store", "keys").is_some() && !is_flushing {
        match keys_by_database(session).await {
            // A token may lack the right to count.
            Err(Error::Refused { error, .. }) if error.code == ErrorCode::Forbidden => {}
            // The store was handed over, or a leader has not noticed yet that it has lost its majority.
            Err(Error::Refused { error, .. }) => outages.push(format!("a read has failed: {}", error.message)),
            Err(Error::Timeout { .. }) => outages.push("it responds, but has completed no read in time".to_owned()),
            counts => info.sections.extend(counts?.map(|counts| ("databases".to_owned(), counts))),
        }
    }
    let is_ok = outages.is_empty() && warnings.is_empty();
    let verdict = if is_ok {
        "ok"
    } else if outages.is_empty() {
        "degraded"
    } else {
        "not ready"
    };
    let mut text = format!("{verdict}: {place} answers in {milliseconds:.1} ms{}", describe(&info));
    text.extend(is_flushing.then_some("\nflush: its keys are gone, but are counted until they have been removed"));
    text.extend(warnings.iter().map(|warning| format!("\nwarning: {}", escape::line(warning))));
    let mut report = json!({"ok": is_ok, "place": place, "milliseconds": milliseconds, "info": info});
    if !warnings.is_empty() {
        report["warnings"] = warnings.into();
    }
    output.report(&text, &report)?;
    if outages.is_empty() {
        return Ok(());
    }
    Err(Error::NotReady { place, causes: escape::line(&outages.join(". ")).to_string() })
}

/// Queries the server, and one member of each other shard.
pub(crate) async fn survey(session: &mut Router) -> Result<Survey, Error> {
    let mut survey = Survey::of(session).await?;
    if let Some(own) = session.discover().await? {
        shards::describe(session, own, &mut survey).await;
    }
    Ok(survey)
}

/// The number of keys in each database that has keys, such as `db1`. Returns `None` if only database 0 has keys.
async fn keys_by_database(session: &mut Router) -> Result<Option<BTreeMap<String, Value>>, Error> {
    // A token for some databases can count only those, which still shows whether the store serves.
    for database in 0..DATABASES {
        match databases::count(session, database).await {
            Err(Error::Refused { error, .. }) if error.code == ErrorCode::Forbidden => {}
            Err(error) => return Err(error),
            Ok(_) => break,
        }
    }
    let mut counts = databases::others(session).await?;
    if counts.is_empty() {
        return Ok(None);
    }
    counts.push((0, databases::count(session, 0).await?));
    Ok(Some(counts.into_iter().map(|(database, keys)| (format!("db{database}"), keys.into())).collect()))
}
