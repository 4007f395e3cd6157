//! Starts the watches and the three controllers for stores, backups and schedules. When this process becomes the
//! leader, it also relabels the PVCs of deleted stores, and starts polling the admin port of each store member.
//!
//! Invariant: no reconcile starts before every watch is synchronized and this process is the leader.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use futures::stream::BoxStream;
use futures::{StreamExt as _, future};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{ApiResource, DynamicObject, ListParams, PartialObjectMeta};
use kube::runtime::Controller;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt};
use tokio::sync::watch;

use crate::backup::BackupReconciler;
use crate::cli::RunArguments;
use crate::crd::{KvsBackup, KvsBackupSchedule, KvsStore};
use crate::error::{Error, with_timeout};
use crate::names;
use crate::runtime::backoff::Backoff;
use crate::runtime::cluster::Cluster;
use crate::runtime::reconciler::Runner;
use crate::runtime::watches::Watches;
use crate::store::StoreReconciler;
use crate::store::build::ManagedKind;
use crate::store::member_poller::MemberPoller;
use crate::store::memory::Memory;
use crate::store::observe::Observer;
use crate::store::validate::Settings;
use crate::telemetry::metrics::Metrics;

/// Runs the controllers until `shutdown` completes, then lets the reconciles in progress finish. No reconcile starts
/// before `leads` is true.
pub(crate) async fn run(
    client: Client,
    arguments: RunArguments,
    metrics: Arc<Metrics>,
    is_ready: Arc<AtomicBool>,
    mut leads: watch::Receiver<bool>,
    shutdown: impl Future<Output = ()> + Clone + Send + Sync + 'static,
) {
    let RunArguments { watch_namespace, concurrency, server_image, pod_name, .. } = arguments;
    let settings = Settings { server_image };
    let cluster = Cluster { client: client.clone(), metrics: Arc::clone(&metrics), pod_name };
    let watches = Watches { client, namespace: watch_namespace.clone(), metrics: Arc::clone(&metrics) };
    let (stores, stores_listed, store_stream) = watches.objects::<KvsStore>();
    let (backups, backups_listed, backup_stream) = watches.objects::<KvsBackup>();
    let (schedules, schedules_listed, schedule_stream) = watches.objects::<KvsBackupSchedule>();
    metrics.count_stores_of(stores.clone());
    metrics.count_backups_of(backups.clone(), schedules.clone());

    let (poller, member_changes) = MemberPoller::new();
    let poller = Arc::new(poller);
    let memory = Arc::new(Memory::default());
    let (mut listed, triggers): (Vec<_>, Vec<_>) = watches_of_stores(&watches, &stores, &memory).into_iter().unzip();
    let mut of_stores = Controller::for_stream(store_stream, stores.clone()).reconcile_on(member_changes);
    for trigger in triggers {
        of_stores = of_stores.reconcile_on(trigger);
    }

    let job_kind = ApiResource::erase::<Job>(&());
    let (jobs_listed, triggers) = watches.owners_of(&job_kind, &[names::BACKUP], backups.clone(), any_change);
    let of_backups = Controller::for_stream(backup_stream, backups.clone()).reconcile_on(triggers);
    let backup_kind = ApiResource::erase::<KvsBackup>(&());
    let (scheduled_listed, triggers) =
        watches.owners_of(&backup_kind, &[names::BACKUP_SCHEDULE], schedules.clone(), any_change);
    let of_schedules = Controller::for_stream(schedule_stream, schedules.clone()).reconcile_on(triggers);

    let store_reconciler = StoreReconciler {
        settings: settings.clone(),
        observer: Observer {
            cluster: cluster.clone(),
            poller: Arc::clone(&poller),
            memory: Arc::clone(&memory),
            certificates: listed[0].clone(),
            pod_monitors: listed[1].clone(),
        },
        cluster: cluster.clone(),
        with_partial_status: Mutex::default(),
    };
    let backup_reconciler = BackupReconciler { cluster: cluster.clone(), settings, stores: stores.clone() };

    let (begin, begins) = watch::channel(false);
    let backoff = Arc::new(Backoff::new(metrics));
    let runner = Runner { cluster: cluster.clone(), backoff, concurrency, leads: begins };
    let reconciles = future::join3(
        runner.clone().run(of_stores, store_reconciler, shutdown.clone()),
        runner.clone().run(of_backups, backup_reconciler.clone(), shutdown.clone()),
        runner.run(of_schedules, backup_reconciler, shutdown),
    );
    let startup = async {
        listed.extend([jobs_listed, scheduled_listed, stores_listed, backups_listed, schedules_listed]);
        for mut is_listed in listed {
            if is_listed.wait_for(Option::is_some).await.is_err() {
                return;
            }
        }
        tracing::info!(stores = stores.len(), "all watches are synchronized");
        is_ready.store(true, Ordering::Relaxed);
        if leads.wait_for(|leads| *leads).await.is_ok() {
            begin.send_replace(true);
            if let Err(error) = relabel_claims(&cluster, watch_namespace.as_deref(), &stores).await {
                tracing::warn!(%error, "can't relabel the PVCs of deleted stores");
            }
            poller.run(stores.clone()).await;
        }
    };
    // The watches make progress only while the controllers are polled.
    let upkeep = future::join(startup, memory.sweep(&stores));
    future::select(pin!(upkeep), pin!(reconciles)).await;
}

/// A watch that triggers the reconciles of stores, and whether the cluster has its kind.
type StoreWatch = (watch::Receiver<Option<bool>>, BoxStream<'static, ObjectRef<KvsStore>>);

/// Starts the watches of all objects of stores. Those of Certificate and PodMonitor come first, because the `Observer`
/// detects by them whether the cluster has these optional kinds.
fn watches_of_stores(watches: &Watches, stores: &Store<KvsStore>, memory: &Arc<Memory>) -> Vec<StoreWatch> {
    const LABELS: &[&str] = &[names::INSTANCE, names::STORE];
    let mut all = Vec::new();

    for kind in [
        ManagedKind::Certificate,
        ManagedKind::PodMonitor,
        ManagedKind::ServiceAccount,
        ManagedKind::ConfigMap,
        ManagedKind::Service,
        ManagedKind::NetworkPolicy,
        ManagedKind::PodDisruptionBudget,
    ] {
        let memory = Arc::clone(memory);
        let note = move |event: &Event<PartialObjectMeta>| memory.checked.note(kind.as_str(), event);
        let (is_listed, triggers) = watches.owners_of(&kind.resource(), LABELS, stores.clone(), note);
        all.push((is_listed, triggers.boxed()));
    }

    // The KvsStores are the shards of a store.
    let claims = ApiResource::erase::<PersistentVolumeClaim>(&());
    for kind in [ManagedKind::StatefulSet.resource(), claims, ApiResource::erase::<KvsStore>(&())] {
        let (is_listed, triggers) = watches.owners_of(&kind, LABELS, stores.clone(), any_change);
        all.push((is_listed, triggers.boxed()));
    }

    let memory = Arc::clone(memory);
    let note = move |event: &Event<DynamicObject>| {
        memory.evictions.note(event);
        true
    };
    let (is_listed, triggers) = watches.owners_of(&ApiResource::erase::<Pod>(&()), LABELS, stores.clone(), note);
    all.push((is_listed, triggers.boxed()));
    all
}

fn any_change(_event: &Event<PartialObjectMeta>) -> bool {
    true
}

/// Replaces the label `names::INSTANCE` with `names::STORE` on the PVCs of deleted stores. Otherwise, Argo CD would
/// delete these PVCs.
async fn relabel_claims(cluster: &Cluster, namespace: Option<&str>, stores: &Store<KvsStore>) -> Result<(), Error> {
    let api: Api<PersistentVolumeClaim> = match namespace {
        Some(namespace) => Api::namespaced(cluster.client.clone(), namespace),
        None => Api::all(cluster.client.clone()),
    };
    let labels = ListParams::default().labels(&format!("{},{}", names::MANAGED_SELECTOR, names::INSTANCE));
    for claim in with_timeout("listing PersistentVolumeClaims".to_owned(), api.list(&labels)).await? {
        let (name, namespace) = (claim.name_any(), claim.namespace().unwrap_or_default());
        let store = claim.labels().get(names::INSTANCE).map(String::as_str).unwrap_or_default();
        let is_store_there = stores.get(&ObjectRef::new(store).within(&namespace)).is_some();
        let Some(patch) = names::retained_label_patch(claim.labels()).filter(|_| !is_store_there) else { continue };
        cluster.objects::<PersistentVolumeClaim>(&namespace).merge(&name, &patch).await?;
        tracing::info!(claim = %format!("{namespace}/{name}"), "relabelled the PVC of a deleted store, so that Argo CD does not prune it");
    }
    Ok(())
}
