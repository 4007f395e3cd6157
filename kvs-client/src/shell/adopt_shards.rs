//! `adopt-shards`: makes the other shards obey a shard 0 that was restored or moved to wholly new addresses.
//!
//! Invariant: nothing changes without `--yes`, or while the former shard 0 responds.

use serde_json::json;

use crate::arguments::AdoptShardsFlags;
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::{status, status_of};
use crate::error::Error;
use crate::escape;
use crate::output::Output;
use crate::recovery::archive::consent_to_adoption;

/// Runs the command, and waits until all slots have an owner.
pub(crate) async fn run(session: &mut Session, flags: &AdoptShardsFlags, output: Output) -> Result<(), Error> {
    let name = session.target_name().to_string();
    if status(session).await?.is_none_or(|status| status.number != 0) {
        return Err(Error::Usage(format!("{name} is not shard 0 of a store with shards; nothing was changed")));
    }
    if !flags.yes {
        return Err(Error::Usage(format!(
            "nothing was changed; with --yes, the shards in shards.groups of {name} leave their former shard 0 for good"
        )));
    }

    session.name_shard(Some(0));
    let mut retry = Retry::new(session.timeout);
    loop {
        consent_to_adoption(session).await?;
        let status = status_of(session, 0).await?;
        let problem = status.problem.or_else(|| status.map.as_ref()?.problem.clone());
        if status.map.is_some() && problem.is_none() {
            return output.report(&format!("all shards obey {name}"), &json!({"shards": status.count}));
        }
        if !retry.pause().await {
            let cause = problem.map_or_else(|| "check that all shards run".to_owned(), |it| escape::line(&it));
            return Err(Error::NotReady { place: session.place(), causes: cause });
        }
    }
}
