//! Builds and applies the Deployment of the archiver, and reads its pods.
//!
//! Invariant: an upgrade of the operator does not restart an archiver that works. The archiver has the image of the
//! servers, and keeps the pod template of an older operator until the spec changes it.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_resources::pods::{Size, bucket};
use serde_json::json;

use super::failover;
use super::pods::ArchiverPods;
use crate::crd::Archive;
use crate::error::Error;
use crate::names::{self, ARCHIVER};
use crate::pod_layout::{ARCHIVER_CONTAINER, CA_KEY, CERTIFICATE_KEY};
use crate::problem::Problem;
use crate::runtime::cluster::{Cluster, Mode, Objects};
use crate::store::build::{config_hash, server_image};
use crate::store::client_pod::{CLIENT_BINARY, ClientPod};
use crate::store::observe::Observed;
use crate::store::target;
use crate::store::validate::ValidStore;

/// The archiver of one store.
pub(super) struct Archiver<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) store: &'a ValidStore,
    pub(super) observed: &'a Observed,
    /// Whether any shard has a pod.
    pub(super) has_pods: bool,
    /// Whether the archiver reports a problem.
    pub(super) has_failed: bool,
}

impl Archiver<'_> {
    /// Creates, changes or deletes the Deployment. Returns the problem that prevents this, if any.
    pub(super) async fn apply(&self) -> Result<Option<Problem>, Error> {
        let Self { cluster, store, .. } = *self;
        let name = names::archiver(&store.name);
        let live = self.objects().get(&name).await?;
        let is_own = |live: &Deployment| live.labels().get(ARCHIVER) == Some(&store.name);
        let Some(archive) = &store.spec.archive else {
            if let Some(live) = live.filter(|live| is_own(live) && !store.is_paused()) {
                self.objects().delete(&name, live.uid()).await?;
            }
            return Ok(None);
        };
        if !live.as_ref().is_none_or(is_own) {
            let message = format!("Deployment {name} already exists and is not managed by this store; delete it");
            return Ok(Some(Problem::waits("NameTaken", message)));
        }
        let problem = target::check(cluster, &store.namespace, &archive.target).await?;
        // A pod that starts without the keys of the bucket would never get them.
        if store.is_paused() || problem.is_some() && store.is_running() {
            return Ok(problem);
        }
        // The archiver starts when the group exists, and stops after the members, so that it gets their last writes.
        let runs = store.is_founded && (store.is_running() || self.has_pods);
        let basic = build(store, archive, self.observed, runs);
        let mut wanted = failover::add_to(basic.clone(), &archive.target);
        if let Some(live) = live {
            if let Some(former) = self.former(archive, &live, basic).await? {
                wanted = former;
            }
            if content(self.objects().apply(&name, &wanted, Mode::DryRun).await?) == content(live) {
                return Ok(None);
            }
        }
        self.objects().apply(&name, &wanted, Mode::Write).await?;
        Ok(None)
    }

    /// Returns the Deployment of an older operator, if `live` works as that one and the spec has not changed the
    /// archiver since. `basic` is the Deployment of 0.7.0.
    async fn former(
        &self,
        archive: &Archive,
        live: &Deployment,
        basic: Deployment,
    ) -> Result<Option<Deployment>, Error> {
        let is_same_spec = template_hash(live).is_none() || template_hash(live) == template_hash(&basic);
        let is_available = live.status.as_ref().is_some_and(|status| status.available_replicas > Some(0));
        let is_current = pod_of(live).is_some_and(|pod| pod.containers.iter().all(|it| it.readiness_probe.is_some()));
        if is_current || !is_same_spec || !is_available {
            return Ok(None);
        }
        let has_key_files = pod_of(live).is_some_and(bucket::has_keys_mounted);
        let mut oldest = basic.clone();
        oldest.spec.get_or_insert_default().template =
            template(&self.store.without_inherited_settings(), archive, self.observed, has_key_files);
        // The settings that 0.7.0 has added may end a failure.
        for former in [basic].into_iter().chain((!self.has_failed).then_some(oldest)) {
            if self.objects().apply(&live.name_any(), &former, Mode::DryRun).await?.spec == live.spec {
                return Ok(Some(former));
            }
        }
        Ok(None)
    }

    /// Reads the Deployment, and then its pods.
    pub(super) async fn pods(&self) -> Result<ArchiverPods, Error> {
        let ValidStore { name, namespace, spec, .. } = self.store;
        let deployment = self.objects().get(&names::archiver(name)).await?.unwrap_or_default();
        let pods = self.cluster.objects::<Pod>(namespace).list(&names::archiver_selector(name)).await?;

        let wanted = spec.archive.as_ref().map(|archive| build(self.store, archive, self.observed, true));
        let is_applied = wanted.is_some_and(|wanted| template_hash(&wanted) == template_hash(&deployment));
        Ok(ArchiverPods { deployment, is_applied, pods, now: Timestamp::now() })
    }

    fn objects(&self) -> Objects<Deployment> {
        self.cluster.objects(&self.store.namespace)
    }
}

/// The parts of a Deployment that the operator sets.
fn content(deployment: Deployment) -> impl PartialEq {
    let Deployment { metadata, spec, .. } = deployment;
    (metadata.labels, metadata.annotations, metadata.owner_references, spec)
}

fn template_hash(deployment: &Deployment) -> Option<&String> {
    deployment.annotations().get(names::TEMPLATE_HASH)
}

fn pod_of(deployment: &Deployment) -> Option<&PodSpec> {
    deployment.spec.as_ref()?.template.spec.as_ref()
}

/// The Deployment without the settings of [`failover`], which its hash must not cover.
fn build(store: &ValidStore, archive: &Archive, observed: &Observed, runs: bool) -> Deployment {
    let template = template(store, archive, observed, true);
    let own = (ARCHIVER.to_owned(), store.name.clone());
    let mut metadata = store.metadata(names::archiver(&store.name));
    let labels = metadata.labels.get_or_insert_default();
    labels.extend(names::backup_selector_labels(&store.name));
    labels.extend([own.clone()]);
    let hash = config_hash::of_text(&json!(template).to_string());
    metadata.annotations.get_or_insert_default().insert(names::TEMPLATE_HASH.to_owned(), hash);
    let spec = DeploymentSpec {
        replicas: Some(runs.into()),
        selector: LabelSelector { match_labels: Some([own].into()), match_expressions: None },
        // The old pod must release a volume first.
        strategy: Some(DeploymentStrategy { type_: Some("Recreate".to_owned()), rolling_update: None }),
        template,
        ..DeploymentSpec::default()
    };
    Deployment { metadata, spec: Some(spec), status: None }
}

/// With `has_key_files`, the archiver also gets the keys of its bucket as files, which Kubernetes keeps current.
fn template(store: &ValidStore, archive: &Archive, observed: &Observed, has_key_files: bool) -> PodTemplateSpec {
    let target = &archive.target;
    let store = &store.with_image(observed.stateful_set.as_ref().and_then(server_image).unwrap_or(&store.image));
    let lacks_ca = matches!(&observed.secrets.certificate, Some(Ok(certificate)) if !certificate.has_authorities);
    let client = ClientPod { store, target, trusted: if lacks_ca { CERTIFICATE_KEY } else { CA_KEY } };
    let directory = format!("{}/{}", target.root(), target.directory(&store.name));
    let words = [CLIENT_BINARY.to_owned(), "archive".to_owned(), directory].into_iter();
    // kvs-client accepts the unit `m` only before these flags, in this order.
    let keep = archive.keep_for_archiver().map(|keep| format!("--keep={keep}"));
    let command = words.chain(keep).chain(client.flags()).collect();
    let own = (ARCHIVER.to_owned(), store.name.clone());
    let mut template = client.pod(ARCHIVER_CONTAINER, command, Size::Burstable).with_labels([own].into()).build();
    let pod = template.spec.get_or_insert_default();
    pod.restart_policy = Some("Always".to_owned());
    if let Some(storage) = &target.object_storage
        && has_key_files
    {
        bucket::mount_keys(storage, pod);
    }
    template
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fixture::archived;

    #[test]
    fn the_archiver_writes_the_directory_of_its_store() {
        let store = archived();
        let deployment = build(&store, store.spec.archive.as_ref().unwrap(), &Observed::default(), true);
        let command = pod_of(&deployment).unwrap().containers[0].command.clone().unwrap();
        assert_eq!((store.group, command[1..4].join(" ")), (Some(1), "archive s3://shop/orders --keep=36h".to_owned()));
    }
}
