//! `busiest`: samples `MONITOR` on each shard, and lists the keys, prefixes, commands and clients with the most requests.
//!
//! ```text
//!  REQUESTS/S  SHARE  DB  KEY
//!       43870    97%   0  flags:checkout
//! ```
//!
//! Invariant: of a request, only its keys and the name of a known command are printed.

mod catalogue;
mod report;
mod sample;

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use super::redis::{connect, is_refused_for_now};
use crate::connection::redis::{RedisConnection, Reply};
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::output::{Output, print_error};
use crate::transfer::collection::{StoreEndpoint, refusal};
use catalogue::Catalogue;
use sample::Sample;

/// The names of clients are optional, so an overloaded store gets only this long to list them.
const NAMES_TIMEOUT: Duration = Duration::from_secs(3);

/// Prints `limit` lines of each list. A shard that fails does not hide the others.
pub(super) async fn run(router: &mut Router, seconds: u32, limit: usize, output: Output) -> Result<(), Error> {
    let duration = Duration::from_secs(seconds.into());
    let shards = router.servers().await?;
    let results = join_all(shards.into_iter().map(|shard| sample(shard, duration))).await;

    let mut samples = Vec::new();
    let mut errors = Vec::new();
    for result in results {
        match result {
            Ok(sample) => samples.push(sample),
            Err(error) => errors.push(error),
        }
    }

    if !samples.is_empty() {
        let names = timeout(NAMES_TIMEOUT, client_names(router)).await.unwrap_or_default();
        report::print(samples, &names, seconds, limit, output)?;
    }
    let last_error = errors.pop();
    errors.iter().for_each(|error| print_error(error, output));
    last_error.map_or(Ok(()), Err)
}

async fn sample(mut shard: Session, duration: Duration) -> Result<Sample, Error> {
    let mut connection = connect(&mut shard).await?.connection;
    connection.set_limit(shard.timeout);
    let catalogue = Catalogue::of(ask(&mut connection, &shard, "COMMAND").await?);
    ask(&mut connection, &shard, "MONITOR").await?;

    let mut sample = Sample::default();
    let reading = async {
        loop {
            match connection.next_message().await {
                Ok(Reply::Bytes(line)) => sample.add(&String::from_utf8_lossy(&line), &catalogue),
                Ok(Reply::Error(text)) => return refusal(shard.target_name(), &text),
                Ok(_) => return connection.unexpected("MONITOR"),
                Err(error) => return error,
            }
        }
    };
    match timeout(duration, reading).await {
        Ok(error) => Err(error),
        Err(_elapsed) => Ok(sample),
    }
}

/// Sends a command without arguments, and repeats it while the server is overloaded.
async fn ask(connection: &mut RedisConnection, shard: &Session, name: &str) -> Result<Reply, Error> {
    let mut retry = Retry::new(shard.timeout);
    loop {
        let reply = connection.ask(&[name.into()], "try again, or raise --timeout").await?;
        let Some(text) = reply.error() else { return Ok(reply) };
        if !is_refused_for_now(name, &reply) || !retry.pause().await {
            return Err(refusal(shard.target_name(), text));
        }
    }
}

/// The fields of `CLIENT LIST` by the address of each client; empty if the store does not list them.
async fn client_names(router: &Router) -> HashMap<String, report::Names> {
    let lists =
        StoreEndpoint::new(router).send_to_all(vec![b"CLIENT".into(), b"LIST".into()]).await.unwrap_or_default();
    let lists = lists.iter().filter_map(|list| str::from_utf8(list.bytes()?).ok());
    lists.flat_map(str::lines).filter_map(names_of).collect()
}

fn names_of(line: &str) -> Option<(String, report::Names)> {
    let field = |name: &str| {
        let value = line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
        value.filter(|value| !value.is_empty()).map(str::to_owned)
    };
    Some((field("addr")?, report::Names { name: field("name"), token_name: field("token-name") }))
}
