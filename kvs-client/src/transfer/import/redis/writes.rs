//! `Writes`: detects whether the source has had a write during a single copy. Redis counts the writes of all its keys
//! together, so those of another application count too.

use crate::arguments::Loss;
use crate::connection::redis::{Info, Redis};
use crate::error::Error;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::Finding;
use crate::transfer::write_mark::WriteMark;

pub(super) enum Writes {
    /// Redis has had no write up to this state.
    NoneUntil(Info),
    Seen,
    /// The source is a store. The database is `None` for all.
    OfStore {
        database: Option<u32>,
        before: Option<WriteMark>,
    },
    Unreported,
}

impl Writes {
    /// Call it before anything else is read. `database` is the only one that is copied.
    pub(super) async fn begin(redis: &mut Redis, database: Option<u32>) -> Result<Self, Error> {
        let info = redis.info().await?;
        Ok(if info.writes().is_some() {
            Self::NoneUntil(info)
        } else if info.field("store_id").is_some() {
            Self::OfStore { database, before: WriteMark::read_through(redis, database).await? }
        } else {
            Self::Unreported
        })
    }

    /// Whether the source is this very store.
    pub(super) async fn are_of(&self, store: &mut StoreEndpoint) -> Result<bool, Error> {
        let Self::OfStore { before: Some(source), .. } = self else { return Ok(false) };
        source.is_of(store).await
    }

    /// Takes the present state of Redis. Call it often, because a snapshot hides the writes since the last call.
    pub(super) fn observe(&mut self, info: &Info) {
        let Self::NoneUntil(earlier) = self else { return };
        let has_writes = info.has_writes_since(earlier).unwrap_or(info.writes() != Some("0"));
        *self = if has_writes { Self::Seen } else { Self::NoneUntil(info.clone()) };
    }

    /// Call it after the last key was read, and the state of Redis was observed.
    pub(super) async fn loss(&self, redis: &mut Redis) -> Result<Option<Finding>, Error> {
        let (loss, text) = match self {
            Self::NoneUntil(info) if info.field("master_link_status") == Some("down") => {
                (Loss::Unchecked, "this replica has lost its primary, so it may lack writes; import from the primary")
            }
            Self::NoneUntil(_) => return Ok(None),
            Self::Seen => (
                Loss::Writes,
                "Redis had writes meanwhile, so the copy can lack data that moved between keys, such as a job; stop \
                 its clients and copy again, or use --follow",
            ),
            Self::OfStore { database, before } => {
                return Ok(WriteMark::compare(
                    before.as_ref(),
                    WriteMark::read_through(redis, *database).await?.as_ref(),
                ));
            }
            Self::Unreported => (
                Loss::Unchecked,
                "writes and evictions can't be ruled out, because Redis refuses INFO or omits them there; permit INFO",
            ),
        };
        Ok(Some((loss, text.to_owned())))
    }
}
