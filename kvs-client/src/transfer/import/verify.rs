//! `import --verify`: compares the keys and functions of Redis with those of the store, and names the ones that differ.
//!
//! Invariant: it changes neither side.

use std::time::Duration;

use serde_json::json;

use super::functions::Functions;
use super::redis::RedisSource;
use crate::arguments::ImportFlags;
use crate::connection::redis::{KeyScan, Reply};
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};
use crate::transfer::collection::{Digest, KEY_STEPS, StoreEndpoint, difference, digests, for_each_key};
use crate::transfer::losses;
use crate::transfer::progress::Progress;

/// Expiry times that differ by less count as equal.
const TOLERANCE: Duration = Duration::from_secs(5);
/// The number of keys in a page of the store.
const PAGE_KEYS: u64 = 1000;
/// The steps of progress for a key in the scan of the store, which reads no values.
const SCAN_STEPS: u64 = KEY_STEPS / 5;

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
    let steps = source.total.map(|keys| keys * (KEY_STEPS + SCAN_STEPS));
    let (mut progress, mut differences) = (Progress::new("compared", 0, steps), 0);
    let mut compare = |database: u8, key: &[u8], theirs: Option<Digest>, ours: Option<Digest>| {
        let Some(difference) = difference(theirs, ours, TOLERANCE) else { return Ok(()) };
        differences += 1;
        let mut object = output::about(key, "difference", difference);
        object["db"] = json!(database);
        output::clear_redrawn();
        output.report(&format!("database {database}, '{}': {difference}", escape::bytes(key)), &object)
    };
    let routes = source.routes_with_keys(session).await?;
    for &(from, to) in &routes {
        let mut scan = KeyScan::new(from, &source.prefix);
        while let Some(keys) = scan.next_page(&mut source.redis).await? {
            let done = progress.done;
            let ours = digests(&mut store, to.into(), &keys, |steps| progress.count(0, done + steps));
            let (theirs, ours) = tokio::try_join!(digests(&mut source.redis, from, &keys, drop), ours)?;
            source.check().await?;
            keys.iter().zip(theirs).zip(ours).try_for_each(|((key, theirs), ours)| compare(to, key, theirs, ours))?;
            progress.count(keys.len() as u64, done + keys.len() as u64 * KEY_STEPS);
        }
        let mut scan = Scan::new(to, source.prefix.clone(), false);
        while let Some(page) = scan.next_page(session, PAGE_KEYS).await? {
            let keys: Vec<_> = page.into_iter().map(|entry| entry.key).collect();
            let exist = for_each_key(&mut source.redis, from, b"EXISTS", &keys).await?;
            progress.count(0, progress.done + keys.len() as u64 * SCAN_STEPS);
            let is_extra = |(key, exists)| (exists == Reply::Number(0)).then_some(key);
            let extra: Vec<_> = keys.into_iter().zip(exist).filter_map(is_extra).collect();
            let ours = digests(&mut store, to.into(), &extra, drop).await?;
            extra.iter().zip(ours).try_for_each(|(key, ours)| compare(to, key, None, ours))?;
        }
    }
    progress.finish();
    if differences > 0 {
        return Err(Error::Condition(format!("{differences} keys differ between Redis and the store")));
    }
    if progress.keys == 0 {
        source.check_choice().await?;
    }
    source.check().await?;
    let mut found = source.lost_keys();
    found.extend(Functions::new(flags).compare(&mut source.redis, &mut store).await?);
    losses::accept(&flags.redis.accept_loss, found)?.iter().for_each(|loss| output::print_info(loss));
    progress.report(output)
}
