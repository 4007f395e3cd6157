//! Runs the reconciles for all objects of one kind, and schedules the retries.
//!
//! Invariants: no reconcile starts before this process is the leader. Each reconcile reads its object from the API
//! server, not from a cache. An object whose reconcile fails is retried with exponential back-off, and does not delay
//! others. On shutdown, the reconciles in progress finish.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use kube::ResourceExt;
use kube::runtime::Controller;
use kube::runtime::controller::{Action, Config, Error as ControllerError};
use tokio::sync::watch;

use super::backoff::Backoff;
use super::cluster::{Cluster, Namespaced};
use super::reporter::subject;
use crate::error::Error;

/// Changes within this interval are merged into one reconcile, because a StatefulSet and its pod often change together.
const DEBOUNCE: Duration = Duration::from_millis(20);

/// Reconciles the objects of one kind.
pub trait Reconcile<K>: Send + Sync + 'static {
    /// Makes the cluster match the object. `failures` is the number of consecutive failed reconciles of the object.
    ///
    /// # Errors
    /// Returns an error if the reconcile failed and must be retried soon.
    fn reconcile(&self, object: &K, failures: u32) -> impl Future<Output = Result<Action, Error>> + Send;
}

/// Runs the reconciles of all objects of a kind.
#[derive(Clone)]
pub(crate) struct Runner {
    /// Reads the objects from the API server.
    pub cluster: Cluster,
    /// The back-off of objects whose last reconcile failed.
    pub backoff: Arc<Backoff>,
    /// The maximum number of concurrent reconciles.
    pub concurrency: u16,
    /// Whether this process is the leader.
    pub leads: watch::Receiver<bool>,
}

impl Runner {
    /// Reconciles until `shutdown`, then lets the reconciles in progress finish.
    pub(crate) async fn run<K: Namespaced>(
        self,
        controller: Controller<K>,
        reconcile: impl Reconcile<K>,
        shutdown: impl Future<Output = ()> + Send + Sync + 'static,
    ) {
        let backoff = Arc::clone(&self.backoff);
        // kube interprets 0 as "no limit".
        let config = Config::default().debounce(DEBOUNCE).concurrency(self.concurrency.max(1));
        let results = controller.with_config(config).graceful_shutdown_on(shutdown).run(
            |object: Arc<K>, context| async move {
                let (runner, reconcile): &(Self, _) = context.as_ref();
                runner.reconcile(object.as_ref(), reconcile).await
            },
            |object, error, context| Action::requeue(context.0.backoff.failed(object.as_ref(), error)),
            Arc::new((self, reconcile)),
        );
        let mut results = pin!(results);
        while let Some(result) = results.next().await {
            match result {
                Ok(_) => {}
                Err(ControllerError::ObjectNotFound(gone)) => {
                    backoff.reset_name::<K>(gone.namespace.as_deref().unwrap_or_default(), &gone.name);
                }
                Err(ControllerError::ReconcilerFailed(error, failed)) => {
                    log_failure::<K>(&error, failed.namespace.as_deref().unwrap_or_default(), &failed.name);
                }
                Err(error) => tracing::warn!(%error, "the controller's queue failed"),
            }
        }
    }

    /// Waits until this process is the leader, then reads and reconciles the object. Skips an object that is being
    /// deleted.
    async fn reconcile<K: Namespaced>(&self, cached: &K, reconcile: &impl Reconcile<K>) -> Result<Action, Error> {
        if self.leads.clone().wait_for(|leads| *leads).await.is_err() {
            return Ok(Action::await_change());
        }
        let (namespace, name) = (cached.namespace().unwrap_or_default(), cached.name_any());
        let started = Instant::now();
        let result = match self.cluster.objects::<K>(&namespace).get(&name).await {
            Ok(Some(object)) if object.meta().deletion_timestamp.is_none() => {
                reconcile.reconcile(&object, self.backoff.failures(cached)).await
            }
            // The object is gone or being deleted. The Kubernetes garbage collector deletes its dependents.
            Ok(_) => Ok(Action::await_change()),
            Err(error) => Err(error),
        };
        self.cluster.metrics.count_reconcile(started.elapsed(), result.as_ref().err());
        if result.is_ok() {
            self.backoff.reset(cached);
        }
        result
    }
}

fn log_failure<K: Namespaced>(error: &Error, namespace: &str, name: &str) {
    let (store, kind, object) = subject::<K>(namespace, name);
    if error.is_conflict() {
        // Another program wrote first. The next reconcile reads the changed object.
        tracing::debug!(store, kind, object, %error, "a write conflicted; the object is reconciled again");
    } else {
        tracing::warn!(store, kind, object, %error, "reconcile failed");
    }
}
