//! `RestoreProgress` reads the progress of running restores from the logs of their pods, and prints it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kvs_resources::pod_layout::{RESTORE_CONTAINER, SERVER_CONTAINER};
use serde_json::Value;

use super::logs::READ_LOGS;
use crate::cluster::ClusterError;
use crate::connection::api_server::{Cluster, name_of};
use crate::error::Error;
use crate::output::print_info;
use crate::recovery::server_program::progress_in;

#[derive(Default)]
pub(super) struct RestoreProgress {
    /// The last progress of each pod.
    printed: RefCell<BTreeMap<String, String>>,
    has_advanced: Cell<bool>,
}

impl RestoreProgress {
    /// Prints what the pods of a store have reported since the last call.
    pub(super) async fn follow_store(&self, cluster: &Cluster, pods: &[Value]) {
        self.follow(cluster, pods, RESTORE_CONTAINER).await;
        // The first start after a restore may have to index all data.
        self.follow(cluster, pods, SERVER_CONTAINER).await;
    }

    /// Prints what a container of these pods has reported since the last call, if the user may read its log.
    pub(super) async fn follow(&self, cluster: &Cluster, pods: &[Value], container: &str) {
        let parameters = LogParams { container: Some(container.into()), tail_lines: Some(1), ..LogParams::default() };
        for pod in pods.iter().filter(|pod| is_running(pod, container)).map(name_of) {
            let line = cluster.call(READ_LOGS, cluster.api::<Pod>().logs(pod, &parameters)).await;
            self.record(pod, &line.unwrap_or_default());
        }
    }

    fn record(&self, pod: &str, line: &str) {
        let Some(progress) = progress_in(line) else { return };
        if self.printed.borrow_mut().insert(pod.to_owned(), progress.clone()).as_ref() != Some(&progress) {
            print_info(&format!("{pod}: {progress}"));
            self.has_advanced.set(true);
        }
    }

    /// Repeats a wait that has given up, if a restore has advanced during that wait.
    pub(super) async fn while_advancing<T>(&self, mut wait: impl AsyncFnMut() -> Result<T, Error>) -> Result<T, Error> {
        loop {
            match wait().await {
                Err(Error::Cluster(ClusterError::GaveUp { .. })) if self.has_advanced.take() => {}
                result => return result,
            }
        }
    }
}

/// A time that is ample for the restore of a base of this size: a second for each MiB.
pub(super) const fn allowance(bytes: u64) -> Duration {
    Duration::from_secs(bytes >> 20)
}

fn is_running(pod: &Value, container: &str) -> bool {
    let lists = ["initContainerStatuses", "containerStatuses"].map(|list| pod["status"][list].as_array());
    lists.into_iter().flatten().flatten().any(|it| it["name"] == container && it["state"]["running"].is_object())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_wait_ends_only_when_the_restore_has_stopped_advancing() {
        let progress = RestoreProgress::default();
        let mut percents = [10, 20, 20, 30].into_iter();
        let wait = async || {
            progress.record("pod", &format!("12:00  INFO progress: copying: {} %\n", percents.next().unwrap()));
            Err(ClusterError::GaveUp { awaited: String::new(), state: String::new(), limit: Duration::ZERO }.into())
        };
        assert!(progress.while_advancing::<()>(wait).await.is_err());
        assert_eq!(percents.next(), Some(30));
    }

    #[test]
    fn the_json_log_of_a_starting_server_counts_only_with_its_progress() {
        let progress = RestoreProgress::default();
        for (target, counts) in [("kvs_server", false), ("progress", true)] {
            let line = serde_json::json!({"level": "INFO", "target": target, "message": "indexing the data: 9 %"});
            progress.record("pod", &format!("{line}\n"));
            assert_eq!(progress.has_advanced.take(), counts, "{target}");
        }
    }
}
