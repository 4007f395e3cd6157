//! Runs the periodic work of a server: the sweeps of flushes and of the trash, the retiring of idle journals, and the care for the
//! clients of a member that has lost its group or is sealed. Also measures the queues, ends the holds of jobs, records
//! events, ends old records of watches, and deletes the data that a restore has replaced.

pub(crate) mod bursts;
pub(crate) mod confirmations;
mod events;
mod flushes;
mod hold_ages;
mod hold_index;
mod queue_search;
mod queues;
mod removals;
mod returns;
mod seconds;

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use kvs_engine::Backend;

use crate::connection::spare_buffers::SPARE_BUFFERS;
use crate::data_dir::in_place;
use crate::limits::WATCH_LIFETIME;
use crate::process_memory;
use crate::settings::queues::Queues;
use crate::shared::Shared;
use seconds::next_second;

/// A member that is cut off closes its connections at every so many checks. A new client can inspect it meanwhile.
const CHECKS_PER_DISMISSAL: u32 = 5;
/// The time between two readings of the memory limit.
const MEMORY_LIMIT_CHECK_SECONDS: u32 = 10;
/// A leader searches for departed waiters whenever the places of all waiters have grown by this number.
const NEW_PLACES: usize = 1024;

/// Runs until the task is aborted.
pub(crate) async fn run(shared: Arc<Shared>, store: Weak<dyn Backend>, data_dir: PathBuf, queues: Queues) {
    tokio::join!(
        queues::run(&shared, store.clone(), queues),
        queue_search::run(&shared, store.clone()),
        events::run(shared.handler.server_info(), store.clone()),
        flushes::run(&shared, store.clone()),
        removals::run(&shared, store.clone()),
        returns::run(&shared),
        watch_group(&shared),
        age_watches(store.clone()),
        manage_memory(&shared),
        forget_departed_waiters(&shared),
        delete_replaced(&shared, store, data_dir)
    );
}

async fn age_watches(store: Weak<dyn Backend>) {
    loop {
        tokio::time::sleep(WATCH_LIFETIME).await;
        if let Some(feed) = store.upgrade().and_then(|store| store.feed()) {
            feed.write_rules.age_watches();
        }
    }
}

async fn manage_memory(shared: &Shared) {
    loop {
        for _ in 0..MEMORY_LIMIT_CHECK_SECONDS {
            next_second().await;
            SPARE_BUFFERS.free_all();
            shared.memory.follow_account();
        }
        shared.handler.spawn_slow(process_memory::refresh_limit);
    }
}

/// A leader does not notice when a client that waits without a timeout disconnects, so it asks the members.
async fn forget_departed_waiters(shared: &Shared) {
    let scripts = shared.handler.scripts();
    let mut kept_places = 0;
    loop {
        next_second().await;
        kept_places = scripts.turns.places().min(kept_places);
        if scripts.turns.places() >= kept_places + NEW_PLACES {
            shared.handler.forget_departed_waiters().await;
            kept_places = scripts.turns.places();
        }
    }
}

/// Waits until this server serves, and then deletes what `restore --replace` has left beside the data directory.
/// A follower does not wait, because it needs room for its copy. Neither does a server that the former data keeps from serving.
async fn delete_replaced(shared: &Shared, store: Weak<dyn Backend>, data_dir: PathBuf) {
    let (server, leftovers) = (shared.handler.server_info(), in_place::leftovers(&data_dir));
    // A restored shard has no map until shard 0 has reached all shards.
    let waits_for_shards = || server.shards.as_ref().is_some_and(|it| it.is_split() && it.status().map.is_none());
    let waits_to_serve = || {
        let group = server.group();
        let follows = !group.may_write() && !group.is_cut_off();
        (group.has_lost_group() || waits_for_shards()) && !follows
    };
    let is_full = || store.upgrade().is_some_and(|store| store.stats().read_only);
    for directory in leftovers {
        while waits_to_serve() && !is_full() {
            next_second().await;
        }
        let delete = move || match std::fs::remove_dir_all(&directory) {
            Ok(()) => tracing::info!("deleted {}, which a restore has left", directory.display()),
            Err(error) => tracing::warn!(%error, "cannot delete {}, which a restore has left", directory.display()),
        };
        let _ = tokio::task::spawn_blocking(delete).await;
    }
}

/// Ends the waits that no change would ever reach. Also closes the connections of Redis clients, whose libraries would
/// retry on them for ever instead of reaching a ready member through the Service, or the successor of a sealed store.
async fn watch_group(shared: &Shared) {
    let (waiting, server, mut cut_off_checks) = (shared.handler.waiting(), shared.handler.server_info(), 0);
    loop {
        next_second().await;
        let group = server.group();
        if waiting.figures().clients() > 0 && (group.is_sealed() || group.has_lost_group()) {
            waiting.interrupt();
        }
        cut_off_checks = if group.is_sealed() || group.is_cut_off() { cut_off_checks + 1 } else { 0 };
        // The interrupted waits have one second to queue their last try, which gets an error.
        if cut_off_checks % CHECKS_PER_DISMISSAL == 2 {
            shared.connections.dismiss();
        }
    }
}
