//! Describes what an import loses.

use std::collections::BTreeMap;

use kvs_protocol::{Answer, Verb};

use crate::arguments::Loss;
use crate::connection::redis::Info;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::Finding;

/// What the source of an import reports at its end.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// Messages about text and entries that were rightly skipped, or that may have been meant otherwise.
    pub(super) notices: Vec<String>,
    pub(super) losses: Vec<Finding>,
}

/// The number of keys that the store has evicted from its cache.
pub(super) async fn store_evictions(session: &mut Router) -> Result<u64, Error> {
    let may_have_evicted = match session.call(Verb::Info { section: Some("store".to_owned()) }).await? {
        Answer::Info(info) => info.get("store", "evictionCause").is_some(),
        _ => false,
    };
    if !may_have_evicted && session.map().is_none() {
        return Ok(0);
    }

    // The leader runs a transaction, so the number does not depend on the member that is asked.
    let commands = [vec![b"MULTI".to_vec()], vec![b"INFO".to_vec(), b"stats".to_vec()], vec![b"EXEC".to_vec()]];
    let shards = StoreEndpoint::new(session).pipeline_to_all(0, &commands).await?;
    let reports = shards.into_iter().filter_map(|mut replies| replies.pop()?.into_array());
    Ok(reports.map(|report| Info::of(&report).number("evicted_keys")).sum())
}

/// Describes keys that were left out, each with its type, as in `2 hash (such as 'a'), 1 list (such as 'b')`.
pub(super) fn keys<'a>(left_out: impl Iterator<Item = (&'a Vec<u8>, &'a String)>) -> Option<Finding> {
    let (mut kinds, mut count) = (BTreeMap::new(), 0_u64);
    for (key, kind) in left_out {
        kinds.entry(kind).or_insert((0_u64, key)).0 += 1;
        count += 1;
    }
    let kinds: Vec<_> =
        kinds.iter().map(|(kind, (count, key))| format!("{count} {kind} (such as '{}')", excerpt(key))).collect();
    (count > 0).then(|| (Loss::Keys, format!("{count} keys were not copied: {}", kinds.join(", "))))
}
