//! `status`: prints the address, the response time and the state of a server.

mod format;
mod sections;
mod shards;
mod slow;
mod watch;

use std::collections::BTreeMap;
use std::time::Instant;

use kvs_protocol::{ErrorCode, Verb};
use serde_json::{Value, json};

use crate::connection::databases;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::Output;

use format::plain;
use sections::describe;
pub(crate) use slow::slow;
pub(crate) use watch::watch;

/// The section of `info` with the state of a member.
const REPLICATION: &str = "replication";

/// Queries the server and prints its state. Fails if a member of a replicated store or a shard is not ready.
pub(crate) async fn run(session: &mut Router, output: Output) -> Result<(), Error> {
    // The first request includes connecting and may include the search for a pod. The second request measures the
    // response time alone.
    session.call(Verb::Ping).await?;
    let begin = Instant::now();
    session.call(Verb::Ping).await?;
    let milliseconds = begin.elapsed().as_secs_f64() * 1e3;
    let (mut info, place) = (session.info(None).await?, session.place());
    let mut replication = replication(session).await?;
    let (not_ready, causes) = (replication.remove("notReady"), replication.remove("causes"));
    if !replication.is_empty() {
        info.sections.insert(REPLICATION.to_owned(), replication);
    }
    let of_shards = match session.discover().await? {
        Some(own) => shards::describe(session, own, &mut info).await,
        None => Vec::new(),
    };
    let not_ready = not_ready.or_else(|| (!of_shards.is_empty()).then(|| of_shards.join(". ").into()));
    // A member that is not ready can't count. An engine that reports no keys would have to read all of them.
    if not_ready.is_none() && info.get("store", "keys").is_some() {
        let counts = keys_by_database(session).await?;
        info.sections.extend(counts.map(|counts| ("databases".to_owned(), counts)));
    }
    let verdict = if not_ready.is_none() { "ok" } else { "not ready" };
    let text = format!("{verdict}: {place} answers in {milliseconds:.1} ms{}", describe(&info));
    let report = json!({"ok": not_ready.is_none(), "place": place, "milliseconds": milliseconds, "info": info});
    output.report(&text, &report)?;
    let Some(reason) = not_ready else { return Ok(()) };
    let causes = causes.iter().filter_map(Value::as_array).flatten();
    let causes: Vec<String> = [&reason].into_iter().chain(causes).map(plain).collect();
    Err(Error::NotReady { place, causes: escape::line(&causes.join(". ")).to_string() })
}

/// The replication state of a member; empty if the server is not replicated, or is too old to report it.
async fn replication(session: &mut Router) -> Result<BTreeMap<String, Value>, Error> {
    match session.info(Some(REPLICATION)).await {
        Ok(mut info) => Ok(info.sections.remove(REPLICATION).unwrap_or_default()),
        Err(Error::Refused { error, .. }) if error.code == ErrorCode::InvalidRequest => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    }
}

/// The number of keys in each database that has keys, such as `db1`. Returns `None` if only database 0 has keys, or if
/// the server refuses to count.
async fn keys_by_database(session: &mut Router) -> Result<Option<BTreeMap<String, Value>>, Error> {
    let mut counts = match databases::others(session).await {
        Ok(others) if !others.is_empty() => others,
        Ok(_) | Err(Error::Refused { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    counts.push((0, databases::count(session, 0).await?));
    Ok(Some(counts.into_iter().map(|(database, keys)| (format!("db{database}"), keys.into())).collect()))
}
