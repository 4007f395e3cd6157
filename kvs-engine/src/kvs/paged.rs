//! Joins [paged strings](crate::pages::head::paged_string) for the readers that run outside of a round.
//!
//! Invariant: a batch changes the index under the locks of all its shards, and each change of a page also changes the
//! head. So the pages belong to a head as long as the index names that head.

use kvs_memory::caps;

use super::cold;
use super::index::KeyHash;
use super::mutate::Writer;
use super::read::Found;
use crate::error::Result;
use crate::execution::draft::{Content, Draft, Held, Writing};
use crate::execution::feed::{Event, WatchedKeys};
use crate::interface::limits::Limits;
use crate::pages::node_cache::NodeCache;
use crate::system::sync::StdArc;

/// The size of a cache for the nodes of one string.
const OWN_CACHE_BYTES: usize = 1024 * 1024;

/// Joins a head without a lock; `None` if that fails. The caller must then check that the head is still the newest.
pub(super) fn try_join(writer: &Writer, key: &[u8], head: &Content) -> Option<Held> {
    let find = |hash, page: &[u8]| writer.loader().find(hash, page, true);
    join(writer, &find, (&writer.nodes, Writing::Nothing), key, head).ok()
}

/// The value of a key, which is joined if it is a paged string, and [its sequence](Found::sequence). Writes to the key
/// wait meanwhile.
pub(super) fn find_joined(writer: &Writer, key: &[u8]) -> Result<(Option<Held>, u64)> {
    let Writer { reader, key_locks, .. } = writer;
    let hash = reader.index.hash(key);
    let _lock = key_locks.lock(hash);
    let Found { content, sequence, .. } = reader.find(hash, key, true)?;
    let Some(head) = content.as_ref().filter(|content| content.is_paged()) else {
        return Ok((content.map(Content::into_held), sequence));
    };

    // The cache of a leader is ahead of its store, and its rounds take no key locks.
    let own_cache = StdArc::new(NodeCache::new(OWN_CACHE_BYTES, cold::read_ahead(reader)));
    let find = |hash, page: &[u8]| reader.find(hash, page, true);
    let string = join(writer, &find, (&own_cache, Writing::Images), key, head)?;
    Ok((Some(string), sequence))
}

/// Implements [`KvStore::join_strings`](crate::KvStore::join_strings).
pub(super) fn join_events(writer: &Writer, watched: &WatchedKeys, events: &mut [Event]) {
    let mut joined_bytes = 0;
    for event in events {
        if let Event::Change { key, held: Some(held), .. } = event
            && held.is_paged()
            && watched.contains(key)
            && joined_bytes < caps::HISTORY.bytes()
            && let Ok((Some(string), _)) = find_joined(writer, key)
        {
            debug_assert_eq!(string.string_length(), held.string_length(), "the store has the bytes of the event");
            joined_bytes += string.value.len();
            *held = Held { expires_at: held.expires_at, ..string };
        }
    }
}

fn join(
    writer: &Writer,
    find: &dyn Fn(KeyHash, &[u8]) -> Result<Found>,
    (cache, writing): (&StdArc<NodeCache>, Writing),
    key: &[u8],
    head: &Content,
) -> Result<Held> {
    let mut source = |page: &[u8], _| find(writer.reader.index.hash(page), page).map(|found| found.content);
    let mut draft = Draft::new(&mut source, Limits::default(), 0);
    draft.share(cache, writing);
    draft.join(key, head)
}
