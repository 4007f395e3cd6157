//! Sequences of changes to a store, from its creation to its deletion, with the expected state after each step. The
//! expected state comes from a run without faults.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use k8s_openapi::api::apps::v1::ControllerRevision;
use kube::Api;
use kube::ResourceExt as _;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams};
use kvs_e2e::cluster::{kvs_backups, kvs_stores};
use kvs_e2e::kubelet::{Kubelet, NO_NODE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::{Failure, NotYet, until};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::ground::{CLASS, Ground, Snapshot, touch};

/// A step: a change by the user.
pub(crate) struct Step {
    name: &'static str,
    /// Makes the change. Afterwards the test waits for the expected state.
    ask: for<'a> fn(&'a Ground) -> LocalBoxFuture<'a, Result<(), Failure>>,
    /// Texts that these objects must contain after the step.
    done: &'static [(&'static str, &'static str)],
}

/// A sequence of steps, with the objects that remain after everything was deleted.
pub(crate) struct Life {
    name: &'static str,
    steps: &'static [Step],
    /// Whether pods are created and simulated by [`Kubelet`].
    has_pods: bool,
    left: &'static [&'static str],
    undisturbed: OnceCell<Undisturbed>,
}

/// Changes to a store that runs without pods.
pub(crate) static SHAPES: Life = Life {
    name: "shapes",
    steps: &[
        Step {
            name: "create",
            ask: |ground| shape(ground, "64Mi", "").boxed_local(),
            done: &[(SET, "\"replicas\": 1")],
        },
        Step {
            name: "change",
            ask: |ground| {
                let more = ", threadPool: {strategy: rayon, size: 2}, service: {annotations: {example.com/a: b}}";
                shape(ground, "64Mi", more).boxed_local()
            },
            done: &[("ConfigMap orders-config", "rayon")],
        },
        Step {
            name: "roll",
            ask: |ground| shape(ground, "64Mi", ROLLED).boxed_local(),
            done: &[(SET, "localhost/other/server:2")],
        },
        Step {
            name: "resize",
            ask: |ground| shape(ground, "96Mi", ROLLED).boxed_local(),
            done: &[("PersistentVolumeClaim data-orders-0", "\"storage\": \"96Mi\"")],
        },
        Step {
            name: "hibernate",
            ask: |ground| shape(ground, "96Mi", ", desiredState: Hibernated").boxed_local(),
            done: &[(SET, "\"replicas\": 0")],
        },
        Step {
            name: "resume",
            ask: |ground| shape(ground, "96Mi", ", logging: {level: debug}").boxed_local(),
            done: &[(SET, "\"replicas\": 1")],
        },
    ],
    has_pods: false,
    left: &["PersistentVolumeClaim data-orders-0"],
    undisturbed: OnceCell::const_new(),
};

/// Changes that protect a store and its data: rotated Secrets, a backup, and another store that is restored from it.
pub(crate) static SAFETY: Life = Life {
    name: "safety",
    steps: &[
        Step {
            name: "secure",
            ask: |ground| secure(ground).boxed_local(),
            // On a busy machine, these texts may appear seconds apart.
            done: &[
                (STORE, "2030-01-01T00:00:00Z"),
                (STORE, "AllMembersReady"),
                ("PersistentVolumeClaim data-orders-0", "kvs.aryavarth.io/store"),
            ],
        },
        Step { name: "rotate", ask: |ground| rotate(ground).boxed_local(), done: &[(STORE, "2031-01-01T00:00:00Z")] },
        Step {
            name: "rotate to other Secrets",
            ask: |ground| secured(ground, "2").boxed_local(),
            done: &[(SET, "orders-tls-2"), (STORE, "AllMembersReady")],
        },
        Step {
            name: "back up",
            ask: |ground| back_up(ground).boxed_local(),
            done: &[("KvsBackup monday", "\"sizeBytes\": 99")],
        },
        Step {
            name: "restore",
            ask: |ground| restore(ground).boxed_local(),
            done: &[("KvsStore copy", "\"restored\": {")],
        },
    ],
    has_pods: true,
    left: &["PersistentVolumeClaim data-copy-0", "PersistentVolumeClaim data-orders-0"],
    undisturbed: OnceCell::const_new(),
};

const STORE: &str = "KvsStore orders";
const SET: &str = "StatefulSet orders";
/// The spec of a store with another image.
const ROLLED: &str = ", image: 'localhost/other/server:2', threadPool: {strategy: rayon, size: 2}";
/// The time without a write after which an undisturbed operator has finished its work.
const CALM: Duration = Duration::from_millis(800);
/// The time limit of a step. After errors, the operator's back-off is up to 30 s for each watch and up to 300 s for
/// each store.
const STEP_LIMIT: Duration = Duration::from_secs(300);

/// The state after each step, and the number of writes, in a run without faults.
pub(crate) struct Undisturbed {
    life: &'static Life,
    steps: Vec<Snapshot>,
    end: Snapshot,
    /// The number of the operator's writes in the whole run.
    pub(crate) writes: u64,
}

impl Life {
    /// The run without faults, with which all others are compared. The first caller executes it.
    pub(crate) async fn undisturbed(&'static self, parent: &Namespace) -> Result<&'static Undisturbed, Failure> {
        self.undisturbed.get_or_try_init(|| self.live(parent)).await
    }

    async fn live(&'static self, parent: &Namespace) -> Result<Undisturbed, Failure> {
        let ground = Ground::new(parent, &format!("undisturbed-{}", self.name)).await?;
        let life = async {
            let _kubelet = self.prepare(&ground).await?;
            let mut steps = Vec::new();
            for step in self.steps {
                (step.ask)(&ground).await?;
                let snapshot = calm(&ground, step).await?;
                assert!(snapshot.0.len() > 5, "{}: the operator created only {:?}", step.name, snapshot.0.keys());
                assert!(steps.last() != Some(&snapshot), "the step {} changed nothing", step.name);
                steps.push(snapshot);
            }
            delete(&ground).await?;
            let end = self.emptied(&ground).await?;
            Ok::<_, Failure>(Undisturbed { life: self, steps, end, writes: ground.proxy.writes().len() as u64 })
        };
        let undisturbed = ground.with_operator(|| {}, life).await?;
        eprintln!("    {}: a run of {} steps takes {} writes", self.name, self.steps.len() + 1, undisturbed.writes);
        ground.leave().await?;
        Ok(undisturbed)
    }

    /// Starts the simulated kubelet, if this sequence has pods.
    async fn prepare(&self, ground: &Ground) -> Result<Option<Kubelet>, Failure> {
        if !self.has_pods {
            return Ok(None);
        }
        ground.allow_pods().await?;
        let namespace = &ground.store.namespace;
        Ok(Some(Kubelet::start(namespace.cluster.client.clone(), &namespace.name)))
    }

    /// Waits until only the expected objects remain after the deletion.
    async fn emptied(&self, ground: &Ground) -> Result<Snapshot, Failure> {
        until("only the volumes remain after the deletion", STEP_LIMIT, async || {
            let now = ground.snapshot().await?;
            let left: Vec<&String> = now.0.keys().collect();
            if left == self.left { Ok(now) } else { Err(NotYet(format!("{left:?}"))) }
        })
        .await
    }
}

impl Undisturbed {
    /// Repeats the run while something disturbs the operator, and compares the state after each step.
    pub(crate) async fn again(&self, ground: &Ground, begins: impl Fn()) -> Result<(), Failure> {
        let life = async {
            let _kubelet = self.life.prepare(ground).await?;
            for (step, expected) in self.life.steps.iter().zip(&self.steps) {
                (step.ask)(ground).await?;
                reaches(ground, step.name, expected).await?;
            }
            delete(ground).await?;
            reaches(ground, "delete", &self.end).await
        };
        ground.with_operator(begins, life).await
    }
}

async fn shape(ground: &Ground, size: &str, more: &str) -> Result<(), Failure> {
    ground.store.apply(&format!("{{storage: {{size: {size}, storageClassName: {CLASS}}}{more}}}")).await
}

/// Creates a store with a token and TLS, and a PVC for backups.
async fn secure(ground: &Ground) -> Result<(), Failure> {
    certificate(ground, "1", 2030).await?;
    certificate(ground, "2", 2032).await?;
    claim_for_backups(ground).await?;
    secured(ground, "1").await
}

/// Creates the PVC for backups. It has no volume, so pods that use it are not scheduled.
async fn claim_for_backups(ground: &Ground) -> Result<(), Failure> {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": CLASS, "resources": {"requests": {"storage": "1Gi"}}},
    });
    ground.store.namespace.apply(claim.to_string()).await
}

async fn secured(ground: &Ground, secrets: &str) -> Result<(), Failure> {
    let secured = format!(
        "auth: {{mode: Token, tokenSecretRef: {{name: orders-token-{secrets}, key: token}}}}, tls: {{mode: Server, secretName: orders-tls-{secrets}}}"
    );
    ground.store.apply(&format!("{{storage: {{size: 64Mi, storageClassName: {CLASS}}}, {secured}, {NO_NODE}}}")).await
}

/// Replaces the certificate in the Secret. The operator does not watch Secrets, so this also triggers a reconcile.
async fn rotate(ground: &Ground) -> Result<(), Failure> {
    certificate(ground, "1", 2031).await?;
    touch(&ground.store, "rotated").await
}

/// Creates a token, and a certificate that expires at the start of `year`.
async fn certificate(ground: &Ground, secrets: &str, year: i32) -> Result<(), Failure> {
    let namespace = &ground.store.namespace;
    let failed = |error: rcgen::Error| Failure::Unexpected(format!("creating a certificate: {error}"));
    let key = KeyPair::generate().map_err(failed)?;
    let mut params = CertificateParams::new(vec![format!("orders.{}.svc", namespace.name)]).map_err(failed)?;
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(year, 1, 1));
    let chain = params.self_signed(&key).map_err(failed)?.pem();
    let texts = json!({"tls.crt": chain, "tls.key": key.serialize_pem(), "ca.crt": chain});
    for (name, texts) in [
        (format!("orders-token-{secrets}"), json!({"token": "token-of-this-life"})),
        (format!("orders-tls-{secrets}"), texts),
    ] {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": texts});
        namespace.apply(secret.to_string()).await?;
    }
    Ok(())
}

/// Backs up the store to the PVC for backups.
async fn back_up(ground: &Ground) -> Result<(), Failure> {
    let backup = json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "monday"},
        "spec": {"storeRef": {"name": "orders"}, "target": {"persistentVolumeClaim": {"claimName": "backups"}}},
    });
    ground.store.namespace.apply(backup.to_string()).await
}

async fn restore(ground: &Ground) -> Result<(), Failure> {
    let copy = ground.store.namespace.store("copy");
    let begins = "bootstrap: {backupRef: {name: monday}}";
    copy.apply(&format!("{{storage: {{size: 64Mi, storageClassName: {CLASS}}}, {begins}, {NO_NODE}}}")).await
}

/// Deletes everything that the steps created.
async fn delete(ground: &Ground) -> Result<(), Failure> {
    let namespace = &ground.store.namespace;
    for kind in [kvs_backups(), kvs_stores()] {
        let objects = objects(namespace, &kind);
        let list =
            objects.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing the test's objects"))?;
        for object in list {
            let deleted = objects.delete(&object.name_any(), &DeleteParams::default()).await;
            deleted.map(drop).map_err(Failure::kubernetes("deleting the test's objects"))?;
        }
    }
    Ok(())
}

fn objects(namespace: &Namespace, kind: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, kind)
}

/// Waits until a step is complete and nothing changes any more.
async fn calm(ground: &Ground, step: &Step) -> Result<Snapshot, Failure> {
    let mut last = (0, None);
    until(format!("an undisturbed operator completes the step '{}'", step.name), STEP_LIMIT, async || {
        let before = ground.proxy.writes().len();
        sleep(CALM).await;
        let now = (ground.proxy.writes().len(), Some(ground.snapshot().await?));
        let is_calm = before == now.0 && last == now;
        last = now;
        match &last.1 {
            Some(snapshot)
                if is_calm
                    && step.done.iter().all(|(name, words)| holds(snapshot, name, words))
                    && !snapshot.0.values().any(|object| object.contains("\"isGoing\": true")) =>
            {
                Ok(snapshot.clone())
            }
            Some(snapshot) => {
                let missing = step.done.iter().filter(|(name, words)| !holds(snapshot, name, words));
                let missing = missing.map(|(name, words)| format!("{words} in {name}: {:?}", snapshot.0.get(*name)));
                Err(NotYet(format!("{} writes; {}", last.0, missing.collect::<Vec<_>>().join("; "))))
            }
            None => Err(NotYet("no snapshot was taken".into())),
        }
    })
    .await
}

fn holds(snapshot: &Snapshot, name: &str, words: &str) -> bool {
    snapshot.0.get(name).is_some_and(|text| text.contains(words))
}

/// Waits until the state equals that of the run without faults.
async fn reaches(ground: &Ground, step: &str, expected: &Snapshot) -> Result<(), Failure> {
    until(format!("'{step}' leads to the same state as without faults"), STEP_LIMIT, async || {
        let now = ground.snapshot().await?;
        if now != *expected {
            return Err(NotYet(now.difference(expected)));
        }
        if step == "delete" {
            no_revision_is_left(ground).await?;
        }
        Ok(())
    })
    .await
}

/// Waits until the revisions of all deleted StatefulSets are gone.
async fn no_revision_is_left(ground: &Ground) -> Result<(), NotYet> {
    let namespace = &ground.store.namespace;
    let revisions = Api::<ControllerRevision>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    let list = revisions.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing revisions"))?;
    if list.items.is_empty() { Ok(()) } else { Err(NotYet(format!("{} orphaned revisions", list.items.len()))) }
}
