//! Defines `spec.threadPool`, which selects the thread pool that runs the server's requests. The doc comments become
//! descriptions in the CRD.

use kube::KubeSchema;
use kvs_protocol::names::PoolStrategy;
use serde::{Deserialize, Serialize};

/// Thread pool of the server.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!(self.strategy in ['naive', 'inline']) || !has(self.size)").message(
    "threadPool.size has no meaning for naive (a thread for each job) or inline (the connection's own task); leave it out"
))]
pub struct ThreadPool {
    /// Strategy of the thread pool: `naive`, `sharedQueue`, `rayon` or `inline`.
    #[serde(default)]
    pub strategy: PoolStrategy,

    /// Number of worker threads, 1 to 1024. Defaults to the number of CPU cores of the container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1024))]
    pub size: Option<i32>,
}
