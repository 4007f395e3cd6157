//! Removes the keys of other shards: from the source after a move, and from the target after an aborted one.
//!
//! Invariant: the entry that removes a head also marks its collection, and marks are removed last. So a purge that
//! starts again finds all pages, and the sweep never meets half a collection.

use kvs_engine::moving::{id_in_head, id_in_key, is_mark, mark_key};
use kvs_engine::{Change, Held, Kind, KvStore};

use super::leader::{Failure, Leader, Pages, Result};
use crate::base::keys::RESERVED_PREFIX;
use crate::ownership::fence::Fence;
use crate::storage::proposal::Batch;

/// Removes the keys that this shard does not own, the marked collections, and their marks.
pub(super) async fn remove_foreign(leader: &Leader) -> Result<()> {
    let mut pages = Pages::of_keys();
    while let Some(mut keys) = pages.next(leader).await? {
        // A closed fence admits no key, not even those that the shard owns.
        let fence @ Fence::Slots(_) = leader.node.frontend.store.fence() else { return Err(Failure::not_leader()) };
        keys.retain(|(key, _)| !key.starts_with(RESERVED_PREFIX) && !fence.admits(key));
        leader.write(leader.read(move |store| removals_with_marks(store, keys)).await?).await?;
    }
    // A sweep that has not seen its mark may still add trash, which the next scan must find.
    drop(leader.pause().await);
    leader.commit(Batch::raw([]), ()).await?;
    let is_marked = |store: &KvStore, key: &[u8]| match id_in_key(key).filter(|_| !is_mark(key)) {
        Some(id) => store.read(&mark_key(id), false).map(|mark| mark.is_some()),
        None => Ok(false),
    };
    remove_internal(leader, is_marked).await?;
    remove_marks(leader).await
}

/// Removes all marks, and keeps their collections.
pub(super) async fn remove_marks(leader: &Leader) -> Result<()> {
    remove_internal(leader, |_, key| Ok(is_mark(key))).await
}

async fn remove_internal(leader: &Leader, selects: fn(&KvStore, &[u8]) -> kvs_engine::Result<bool>) -> Result<()> {
    let mut pages = Pages::of_collections();
    while let Some(keys) = pages.next(leader).await? {
        let removal = move |store: &KvStore, key: Vec<u8>| Ok(selects(store, &key)?.then_some((key, None)));
        let select =
            move |store: &KvStore| keys.into_iter().filter_map(|(key, _)| removal(store, key).transpose()).collect();
        leader.write(leader.read(select).await?).await?;
    }
    Ok(())
}

fn removals_with_marks(store: &KvStore, keys: Vec<(Vec<u8>, Kind)>) -> kvs_engine::Result<Vec<Change>> {
    let mut changes = Vec::with_capacity(keys.len());
    for (key, kind) in keys {
        let head = if kind == Kind::String { None } else { store.read(&key, true)? };
        changes.extend(head.as_ref().and_then(id_in_head).map(|id| (mark_key(id), Some(Held::new(Vec::new(), None)))));
        changes.push((key, None));
    }
    Ok(changes)
}
