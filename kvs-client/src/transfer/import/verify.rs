//! `import --verify`: compares the keys of Redis with those of the store, and names the ones that differ.
//!
//! Invariant: it changes neither side.

use std::time::{Duration, Instant};

use serde_json::json;

use super::redis::RedisSource;
use crate::arguments::ImportFlags;
use crate::connection::redis::{KeyScan, Reply};
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};
use crate::transfer::collection::{Digest, StoreEndpoint, digests, for_each_key};
use crate::transfer::progress::Progress;

/// Expiry times that differ by less count as equal, because each side is read at another moment.
const TOLERANCE: Duration = Duration::from_secs(5);
/// The number of keys in a page of the store.
const PAGE_KEYS: u64 = 5000;

/// Compares the store with the Redis at `url`. `chosen` is the database of `--db`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let mut store = StoreEndpoint::new(session);
    let mut source = RedisSource::open(session, chosen, url, flags, &mut store).await?;
    source.check_whole().await?;
    let (mut progress, mut differences) = (Progress::new("compared", 0, source.total), 0);
    let mut compare = |database: u8, key: &[u8], theirs: Option<Digest>, ours: Option<Digest>| {
        let Some(difference) = difference(theirs, ours) else { return Ok(()) };
        differences += 1;
        let mut object = output::about(key, "difference", difference);
        object["db"] = json!(database);
        output::clear_redrawn();
        output.report(&format!("database {database}, '{}': {difference}", escape::bytes(key)), &object)
    };
    for (from, to) in source.routes_with_keys(session).await? {
        let mut scan = KeyScan::new(from, &source.prefix);
        while let Some(keys) = scan.next_page(&mut source.redis).await? {
            let (theirs, ours) =
                tokio::try_join!(digests(&mut source.redis, from, &keys), digests(&mut store, to.into(), &keys))?;
            keys.iter().zip(theirs).zip(ours).try_for_each(|((key, theirs), ours)| compare(to, key, theirs, ours))?;
            progress.count(keys.len() as u64, progress.keys + keys.len() as u64);
        }
        let mut scan = Scan::new(to, source.prefix.clone(), false);
        while let Some(page) = scan.next_page(session, PAGE_KEYS).await? {
            let keys: Vec<_> = page.into_iter().map(|entry| entry.key).collect();
            let exist = for_each_key(&mut source.redis, from, b"EXISTS", &keys).await?;
            let is_extra = |(key, exists)| (exists == Reply::Number(0)).then_some(key);
            let extra: Vec<_> = keys.into_iter().zip(exist).filter_map(is_extra).collect();
            let ours = digests(&mut store, to.into(), &extra).await?;
            extra.iter().zip(ours).try_for_each(|(key, ours)| compare(to, key, None, ours))?;
        }
    }
    progress.finish();
    match differences {
        0 => progress.report(output),
        count => Err(Error::Condition(format!("{count} keys differ between Redis and the store"))),
    }
}

fn difference(theirs: Option<Digest>, ours: Option<Digest>) -> Option<&'static str> {
    let expires_soon = |digest: &Digest| digest.expires.is_some_and(|at| at < Instant::now() + TOLERANCE);
    match (theirs, ours) {
        (None, None) => None,
        (Some(only), None) => (!expires_soon(&only)).then_some("only in Redis"),
        (None, Some(only)) => (!expires_soon(&only)).then_some("only in the store"),
        (Some(theirs), Some(ours)) if theirs.kind != ours.kind => Some("another type"),
        (Some(theirs), Some(ours)) if theirs.content != ours.content => Some("another value"),
        (Some(theirs), Some(ours)) => match (theirs.expires, ours.expires) {
            (None, None) => None,
            (Some(one), Some(other)) if one.max(other) - one.min(other) < TOLERANCE => None,
            _ => Some("another expiry"),
        },
    }
}
