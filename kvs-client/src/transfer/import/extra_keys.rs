//! Finds the keys that the store has and Redis lacks, before a copy that deletes none. If an earlier copy has brought
//! them, they are outdated, like a finished job or an ended session.

use kvs_protocol::limits::DATABASES;

use super::redis::RedisSource;
use crate::arguments::Loss;
use crate::connection::databases;
use crate::connection::redis::Reply;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::transfer::collection::{STAGING_SUFFIX, StoreEndpoint, for_each_key};
use crate::transfer::losses::{ExtraKeys, Finding};
use crate::transfer::presence::lasting;

/// The number of keys in a pipeline.
const PAGE_KEYS: u64 = 1000;

/// The loss, if the store has extra keys within the prefix and the databases of the import.
pub(super) async fn find(
    source: &mut RedisSource,
    session: &mut Router,
    store: &mut StoreEndpoint,
) -> Result<Option<Finding>, Error> {
    let routes = source.known_routes().await?;
    let mut found = Vec::new();
    for to in 0..DATABASES {
        let from = routes.iter().find(|(_, target)| *target == to).map(|(from, _)| *from);
        let is_covered = from.is_some() || source.has_all_databases();
        if !is_covered || databases::count(session, to).await? == 0 {
            continue;
        }

        let mut extra = ExtraKeys::default();
        let mut scan = Scan::new(to, source.prefix.clone(), false);
        while let Some(page) = scan.next_page(session, PAGE_KEYS).await? {
            let mut keys = Vec::from_iter(page.into_iter().map(|entry| entry.key));
            keys.retain(|key| !key.ends_with(STAGING_SUFFIX));
            if let Some(from) = from {
                let mut exist = for_each_key(&mut source.redis, from, b"EXISTS", &keys).await?.into_iter();
                keys.retain(|_| exist.next() == Some(Reply::Number(0)));
            }
            extra.add(&lasting(store, to, keys).await?);
        }
        found.extend(extra.describe(to.into()));
    }

    let cause = format!("the store keeps keys that Redis does not have, which may be outdated ({})", found.join("; "));
    let advice = "import into an empty store, or choose a part with --prefix or --db";
    Ok((!found.is_empty()).then(|| (Loss::ExtraKeys, format!("{cause}; {advice}"))))
}
