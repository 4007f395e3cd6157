//! `largest --by-prefix`: sums up the space that keys take in the log, over all databases.
//!
//! The `kvs` engine scans in the order of a keyed hash, so the first keys of a scan are a random sample.

use kvs_protocol::limits::DATABASES;
use kvs_protocol::{Answer, Entry, ErrorCode, Page, Verb};
use serde_json::json;

use super::grouping::{self, Sum};
use crate::connection::redis::Reply;
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};
use crate::transfer::collection::{Endpoint as _, StoreEndpoint};

/// The number of keys that are measured in one pipeline.
const PAGE_KEYS: u32 = 1000;
/// How much of a key is kept, in bytes.
const MAX_KEY_BYTES: usize = 128;
/// The usual size of a record without its key and its value, in bytes. `MEMORY USAGE` counts only the value.
const RECORD_BYTES: usize = 70;

/// The keys that were measured so far.
struct Survey<'a> {
    store: StoreEndpoint,
    prefix: &'a [u8],
    keys: Vec<Sum>,
    scanned: u64,
    /// The number of keys that no scan has reached.
    skipped: u64,
}

/// Prints the `limit` largest groups of the keys with a prefix, the largest first.
pub(super) async fn run(
    router: &mut Router,
    prefix: &[u8],
    limit: usize,
    sample: u64,
    output: Output,
) -> Result<(), Error> {
    let mut survey = Survey { store: StoreEndpoint::new(router), prefix, keys: Vec::new(), scanned: 0, skipped: 0 };
    let is_hashed = router.info(Some("server")).await?.get("server", "engine").is_some_and(|engine| engine == "kvs");
    let mut is_limited = false;
    for mut shard in router.servers().await? {
        for database in 0..DATABASES {
            match survey.add(&mut shard, database, if is_hashed { sample } else { u64::MAX }).await {
                Err(Error::Refused { error, .. }) if error.code == ErrorCode::Forbidden => is_limited = true,
                added => added?,
            }
        }
    }
    let Survey { keys, scanned, skipped, .. } = survey;
    if keys.is_empty() && prefix.contains(&b'*') {
        print_info("no key has this prefix; `*` is not a wildcard, so leave it out");
    }
    print(&grouping::group(keys), limit, skipped > 0, output)?;
    if skipped > 0 {
        print_info(&format!(
            "estimated from a sample of {scanned} of {} keys, which can miss or overrate a few huge ones; --sample \
             measures more",
            scanned + skipped
        ));
    }
    if is_limited {
        print_info("the sums lack the databases that this token may not read");
    }
    Ok(())
}

impl Survey<'_> {
    /// Measures up to `sample` keys of one database of one shard.
    async fn add(&mut self, shard: &mut Session, database: u8, sample: u64) -> Result<(), Error> {
        let (first, mut scanned, mut cursor) = (self.keys.len(), 0, None);
        while scanned < sample {
            let limit = Some(u32::try_from(sample - scanned).unwrap_or(PAGE_KEYS).min(PAGE_KEYS));
            let verb = Verb::Scan { prefix: Vec::new(), cursor, limit, values: false };
            let Answer::Page(Page { entries, cursor: next }) = shard.call_in(database, verb).await? else {
                return Err(shard.unexpected("scan"));
            };
            scanned += entries.len() as u64;
            self.scanned += entries.len() as u64;
            self.measure(database, entries).await?;
            if next.is_none() {
                return Ok(());
            }
            cursor = next;
        }
        let Answer::Number(all) = shard.call_in(database, Verb::Count).await? else {
            return Err(shard.unexpected("count"));
        };
        self.skipped += all.unsigned_abs().saturating_sub(scanned);
        self.keys[first..].iter_mut().for_each(|key| key.scale(all as f64 / scanned as f64));
        Ok(())
    }

    async fn measure(&mut self, database: u8, mut entries: Vec<Entry>) -> Result<(), Error> {
        entries.retain(|entry| entry.key.starts_with(self.prefix));
        let commands = Vec::from_iter(entries.iter().map(|it| vec![b"MEMORY".into(), b"USAGE".into(), it.key.clone()]));
        let sizes = self.store.send(database.into(), &commands).await?;
        if let Some(text) = sizes.iter().find_map(Reply::error) {
            return Err(self.store.refused(text));
        }
        for (Entry { mut key, expires_at_ms, .. }, size) in entries.into_iter().zip(sizes) {
            let Some(value_bytes) = size.count() else { continue };
            let bytes = (RECORD_BYTES + key.len() + value_bytes) as f64;
            let lasting_weight = if expires_at_ms.is_some() { 0.0 } else { bytes };
            key.truncate(MAX_KEY_BYTES);
            self.keys.push(Sum { lasting_weight, ..Sum::of_key(database, key, bytes) });
        }
        Ok(())
    }
}

fn print(sums: &[Sum], limit: usize, is_estimate: bool, output: Output) -> Result<(), Error> {
    let row = |[bytes, share, keys, lasting, database, prefix]: [String; 6]| {
        format!("{bytes:>13}  {share:>5}  {keys:>10}  {lasting:>6}  {database:>2}  {prefix}")
    };
    if output != Output::Json {
        output.report(&row(["BYTES", "SHARE", "KEYS", "NO-TTL", "DB", "PREFIX"].map(str::to_owned)), &().into())?;
    }
    let percent = |part: f64, whole: f64| format!("{:.0}%", 100.0 * part / whole.max(1.0));
    let total_bytes = sums.iter().map(|sum| sum.weight).sum();
    for sum in sums.iter().take(limit) {
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "these are sums of sizes")]
        let [bytes, lasting_bytes] = [sum.weight, sum.lasting_weight].map(|it| it.round() as u64);
        let keys = sum.whole_keys();
        let (share, lasting) = (percent(sum.weight, total_bytes), percent(sum.lasting_weight, sum.weight));
        let prefix = escape::bytes(&sum.prefix).to_string();
        let object = json!({"db": sum.database, "prefix": prefix, "rest": sum.is_rest, "keys": keys, "bytes": bytes,
                            "bytesWithoutTtl": lasting_bytes, "estimated": is_estimate});
        output.report(
            &row([bytes.to_string(), share, keys.to_string(), lasting, sum.database.to_string(), sum.name()]),
            &object,
        )?;
    }
    Ok(())
}
