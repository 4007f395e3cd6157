//! `WriteMark`: the number of writes that a store has had. Equal marks before and after a copy prove that the copy is of
//! one moment. Keys that expire meanwhile don't change the mark.
//!
//! Invariant: a mark is read in a transaction, which the leader runs. So it does not depend on the member that is asked.

use serde::{Deserialize, Serialize};

use super::collection::{Command, Endpoint as _, StoreEndpoint};
use super::losses::Finding;
use crate::arguments::Loss;
use crate::connection::redis::{Info, Redis, Reply};
use crate::error::Error;

/// The checkpoints of older clients have a further field, which must be ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WriteMark {
    /// For each shard, a text that changes when its count begins anew.
    epochs: Vec<String>,
    count: u64,
}

impl WriteMark {
    /// Reads the mark of a database, or of all databases. `None` if the store reports none.
    pub(super) async fn read(store: &mut StoreEndpoint, database: Option<u32>) -> Result<Option<Self>, Error> {
        Ok(Self::of(store.pipeline_to_all(0, &Self::commands()).await?, database))
    }

    /// Like [`read`](Self::read), for a store that was named as a Redis server.
    pub(super) async fn read_through(redis: &mut Redis, database: Option<u32>) -> Result<Option<Self>, Error> {
        let replies = redis.send(database.unwrap_or(0), &Self::commands()).await?;
        Ok(Self::of(vec![replies], database))
    }

    /// The pipeline for each shard.
    pub(super) fn commands() -> [Command; 3] {
        ["MULTI", "INFO writes", "EXEC"].map(|line| line.split(' ').map(Vec::from).collect())
    }

    /// Takes the replies of each shard to the [`commands`](Self::commands).
    pub(super) fn of(shards: Vec<Vec<Reply>>, database: Option<u32>) -> Option<Self> {
        let mut mark = Self::default();
        for replies in shards {
            let [_, _, of_transaction] = replies.try_into().ok()?;
            let info = Info::of(&[of_transaction.into_array()?.pop()?]);
            mark.add_shard(&info, database)?;
        }
        Some(mark)
    }

    fn add_shard(&mut self, info: &Info, database: Option<u32>) -> Option<()> {
        let counts = info.field("writes_by_database")?;
        self.epochs.push(info.field("writes_epoch")?.to_owned());
        for (number, count) in (0..).zip(counts.split(',')) {
            if database.is_none_or(|chosen| chosen == number) {
                self.count += count.parse::<u64>().ok()?;
            }
        }
        Some(())
    }

    /// Whether this mark was read from `store`, through any of its members.
    pub(super) async fn is_of(&self, store: &mut StoreEndpoint) -> Result<bool, Error> {
        let own = Self::read(store, None).await?;
        Ok(own.is_some_and(|own| own.epochs.iter().any(|epoch| self.epochs.contains(epoch))))
    }

    /// The loss, unless the marks before and after a copy prove that the store had no write.
    pub(super) fn compare(before: Option<&Self>, after: Option<&Self>) -> Option<Finding> {
        let (loss, cause) = match before.zip(after) {
            Some((before, after)) if before == after => return None,
            Some((before, after)) if before.epochs != after.epochs => {
                (Loss::Writes, "the store has restarted or changed its leader, and may have had writes meanwhile")
            }
            Some(_) => (Loss::Writes, "the store had writes meanwhile"),
            None => (Loss::Unchecked, "the store did not report whether it had writes meanwhile"),
        };
        let advice = "stop its clients and copy again, or use `kvs-client backup`, which is of one moment";
        Some((loss, format!("{cause}, so the copy can lack data that moved between keys, such as a job; {advice}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_in_a_checkpoint_of_0_10_0_is_read() {
        let mark: WriteMark = serde_json::from_str(r#"{"epochs":["a1"],"count":7,"includes_expiry":false}"#).unwrap();
        assert_eq!(mark, WriteMark { epochs: vec!["a1".to_owned()], count: 7 });
    }
}
