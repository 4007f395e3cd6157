//! Forwards each engine event to several observers, because the engine's options accept only one observer.

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Observer;

/// Observers that all receive every event, in this order.
pub(super) struct Observers(pub(super) Vec<Arc<dyn Observer>>);

impl Observer for Observers {
    fn written(&self, took: Duration, bytes: u64) {
        self.0.iter().for_each(|observer| observer.written(took, bytes));
    }

    fn synced(&self, took: Duration, records: u64, bytes: u64) {
        self.0.iter().for_each(|observer| observer.synced(took, records, bytes));
    }

    fn answers(&self) {
        self.0.iter().for_each(|observer| observer.answers());
    }

    fn answered(&self) {
        self.0.iter().for_each(|observer| observer.answered());
    }

    fn replicated(&self, took: Duration) {
        self.0.iter().for_each(|observer| observer.replicated(took));
    }

    fn expired(&self, keys: u64) {
        self.0.iter().for_each(|observer| observer.expired(keys));
    }

    fn compacted(&self, took: Duration, read_bytes: u64, written_bytes: u64) {
        self.0.iter().for_each(|observer| observer.compacted(took, read_bytes, written_bytes));
    }
}
