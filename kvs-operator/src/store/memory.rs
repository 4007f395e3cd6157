//! Defines `Memory`, which holds what the operator keeps about its stores between reconciles.
//!
//! Invariant: a new process starts with an empty memory, and reaches the same result with more requests.

use std::time::Duration;

use kube::runtime::reflector::{ObjectRef, Store};

use super::checked::Checked;
use super::eviction::SeenEvictions;
use super::pod_warnings::PodWarnings;
use crate::crd::KvsStore;

/// The interval at which deleted stores are forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The memory about all stores.
#[derive(Default)]
pub struct Memory {
    /// The managed resources that match their manifests.
    pub checked: Checked,
    /// The evictions that no StatefulSet records yet.
    pub evictions: SeenEvictions,
    pub(super) warnings: PodWarnings,
}

impl Memory {
    /// Forgets deleted stores periodically. `stores` is the cache of all stores.
    pub(crate) async fn sweep(&self, stores: &Store<KvsStore>) {
        let exists = |store: &ObjectRef<KvsStore>| stores.get(store).is_some();
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.checked.retain(exists);
            self.evictions.retain(exists);
            self.warnings.retain(exists);
        }
    }
}
