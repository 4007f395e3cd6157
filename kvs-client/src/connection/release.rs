//! Refuses a server of a release that this client does not support.
//!
//! Invariant: the check changes nothing, and needs no more than any token permits. A member responds by itself, also
//! without a leader.

use kvs_protocol::release::{OLDEST_RELEASE, Release};

use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;

/// Fails if the server of `session` is older than [`OLDEST_RELEASE`].
pub(crate) async fn check_server(session: &mut Session) -> Result<(), Error> {
    let info = session.info(Some("server")).await?;
    let version = info.get("server", "version").and_then(|version| version.as_str());
    let release: Release = version.and_then(|text| text.parse().ok()).ok_or_else(|| session.unexpected("info"))?;
    if release < OLDEST_RELEASE {
        return Err(Error::TooOld { place: session.place(), release });
    }
    Ok(())
}

/// Like [`check_server`], and also for one member of each other shard, because shards are upgraded one at a time.
pub(crate) async fn check_store(router: &mut Router) -> Result<(), Error> {
    // An old server may refuse the request for the shards, so its version comes first.
    check_server(router).await?;

    router.discover().await?;
    let owners = router.map().into_iter().flat_map(|map| map.owners()).map(|shard| shard.number);
    let others = Vec::from_iter(owners.filter(|number| *number != router.own()));
    for number in others {
        check_server(router.shard(number)?).await?;
    }
    Ok(())
}
