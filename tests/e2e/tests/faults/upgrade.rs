//! Tests upgrades and downgrades between the previous and the current operator version, with existing stores.
//!
//! Invariants: no pod is replaced or restarted, and each version can manage stores that the other version created. This
//! test creates pods, but their image need not exist.

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::operator_process::{OperatorProcess, Options};
use kvs_e2e::runner::TestResult;
use kvs_e2e::{Failure, NotYet, repository, until};
use rustix::process::Signal;
use tokio::time::sleep;

use crate::fixture::touch;

/// The environment variable with the path of the previous operator, which tests/bin/previous builds.
const PREVIOUS: &str = "KVS_OPERATOR_PREVIOUS";
/// The default server image for both operator versions. The operator switches a pod that can't pull its image to the
/// default image, and no pod of this test can pull its image. So different defaults would replace the pods.
const SERVER_IMAGE: (&str, &str) = ("KVS_SERVER_IMAGE", "localhost/aryavarth/kvs-server:none");
/// Stores that use only fields that the previous operator supports. A newer field would change the pods at the upgrade:
/// the installed CRD is the current one and keeps the field, but only the current operator applies it.
const STORES: [(&str, &str); 5] = [
    ("plain", "{}"),
    ("rayon", "{threadPool: {strategy: rayon, size: 2}, resources: {requests: {cpu: 10m, memory: 16Mi}}}"),
    ("sled", "{engine: sled, service: {annotations: {example.com/a: b}}}"),
    ("group", "{replicas: 3}"),
    ("required", "{replicas: 3, image: 'localhost/aryavarth/kvs-server:own', scheduling: {spread: Required}}"),
];
/// How long to wait for an operator to create a store's objects.
const WORK_LIMIT: Duration = Duration::from_secs(120);
/// How long the test waits for unwanted pod changes after an operator has reconciled every store.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(5);

/// The path of the previous operator, if it was built.
pub(crate) fn previous() -> Option<PathBuf> {
    std::env::var_os(PREVIOUS).filter(|value| !value.is_empty()).map(|value| repository().join(value))
}

/// Runs the previous and the current operator alternately, twice each. The pods must not change.
pub(crate) async fn upgrade_and_downgrade(namespace: Namespace) -> TestResult {
    let previous = previous().ok_or_else(|| Failure::Setup(format!("{PREVIOUS} is not set")))?;
    let this = namespace.cluster.settings.kvs_operator.clone();
    let mut before = Vec::new();
    for (round, program) in [&previous, &this, &previous, &this].into_iter().enumerate() {
        let mut operator = start(&namespace, program)?;
        if round == 0 {
            for (name, spec) in STORES {
                namespace.store(name).apply(spec).await?;
            }
        }
        for (name, _) in STORES {
            touch(&namespace.store(name), &format!("turn-{round}")).await?;
        }
        // Create a new store. Once its pod exists, the operator is working and has already processed all older stores.
        let witness = format!("witness-{round}");
        namespace.store(&witness).apply("{}").await?;
        pod(&namespace, &witness)
            .await
            .map_err(|failure| Failure::Unexpected(format!("{failure}\n{}", operator.log())))?;
        if round == 0 {
            for (name, _) in STORES {
                pod(&namespace, name).await?;
            }
            before = pod_states(&namespace).await?;
            assert_eq!(before.len(), STORES.len(), "{before:?}");
        }
        sleep(OBSERVATION_PERIOD).await;
        assert_eq!(
            pod_states(&namespace).await?,
            before,
            "the pods changed in turn {round}, under {}:\n{}",
            program.display(),
            operator.log()
        );
        operator.signal(Signal::TERM)?;
        operator.wait_for_exit(WORK_LIMIT).await?;
    }
    Ok(())
}

fn start(namespace: &Namespace, program: &Path) -> Result<OperatorProcess, Failure> {
    OperatorProcess::start(Options {
        program,
        kubeconfig: &namespace.cluster.settings.kubeconfig,
        namespace: &namespace.name,
        identity: "operator",
        settings: &[SERVER_IMAGE],
    })
}

/// Waits for the pod of a store.
async fn pod(namespace: &Namespace, store: &str) -> Result<Pod, Failure> {
    let store = namespace.store(store);
    until(format!("the pod {} exists", store.pod_name()), WORK_LIMIT, async || {
        let pod = store.pods().get_opt(&store.pod_name()).await.map_err(Failure::kubernetes("reading a pod"))?;
        pod.ok_or_else(|| NotYet("the pod does not exist".into()))
    })
    .await
}

/// For each store, returns the uid and restart count of its pod, and the revision of its pod template.
async fn pod_states(namespace: &Namespace) -> Result<Vec<String>, Failure> {
    let sets = Api::<StatefulSet>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    let mut pod_states = Vec::new();
    for set in sets.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing StatefulSets"))? {
        let name = set.name_any();
        if STORES.iter().any(|(store, _)| *store == name) {
            let pod = namespace.store(&name).pod().await?;
            let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
            let restarts: i32 = containers.map(|container| container.restart_count).sum();
            let revision = set.status.as_ref().and_then(|status| status.update_revision.clone());
            pod_states.push(format!("{name}: {:?}, {restarts} restarts, revision {revision:?}", pod.uid()));
        }
    }
    Ok(pod_states)
}
