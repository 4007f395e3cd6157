//! Builds and applies the Deployment of the archiver, and reads its pods.
//!
//! Invariant: an upgrade of the operator does not restart an archiver that works. The archiver has the image of the
//! servers. Beside servers that are older than `OLDEST_RELEASE`, it keeps its live template until the spec changes it.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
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
use crate::store::build::{config_hash, is_change_refused, server_image};
use crate::store::checked::{Checked, Wanted};
use crate::store::client_pod::{CLIENT_BINARY, ClientPod};
use crate::store::observe::Observed;
use crate::store::validate::ValidStore;
use crate::store::{old_release, target};

/// The archiver of one store.
pub(super) struct Archiver<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) checked: &'a Checked,
    pub(super) store: &'a ValidStore,
    pub(super) observed: &'a Observed,
    /// Whether any shard has a pod.
    pub(super) has_pods: bool,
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
        let mut wanted = failover::add_to(build(store, archive, self.observed, runs), &archive.target);
        if let Some(live) = live.as_ref().filter(|live| self.keeps_template(&wanted, live)) {
            keep_template(&mut wanted, live);
        }
        self.write_if_changed(&wanted, live).await.map(|()| None)
    }

    async fn write_if_changed(&self, deployment: &Deployment, live: Option<Deployment>) -> Result<(), Error> {
        let name = &deployment.name_any();
        let manifest = json!(deployment).to_string();
        let wanted = Wanted { store: self.store, kind: "Deployment", name, manifest: Some(&manifest) };

        if let Some(live) = live {
            if self.checked.is_unchanged(wanted, &live.metadata) {
                return Ok(());
            }
            let result = match self.objects().apply(name, deployment, Mode::DryRun).await {
                // An archiver that has its pods needs no write. The next reconcile checks it again.
                Err(_) if pods_of(deployment) == pods_of(&live) => return Ok(()),
                result => result?,
            };
            if content(&result) == content(&live) {
                self.checked.remember(wanted, Some(&live.metadata));
                return Ok(());
            }
        }

        let stored = self.objects().apply(name, deployment, Mode::Write).await?;
        self.checked.remember(wanted, Some(&stored.metadata));
        Ok(())
    }

    /// Whether the servers are old, and the spec does not change the archiver or is not applied to the servers.
    fn keeps_template(&self, wanted: &Deployment, live: &Deployment) -> bool {
        let is_same_spec = template_hash(live).is_none_or(|hash| Some(hash) == template_hash(wanted));
        let is_unchanged = is_same_spec && old_release::of_servers(self.observed).is_some();
        is_unchanged || is_change_refused(self.store, self.observed)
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
fn content(deployment: &Deployment) -> impl PartialEq {
    let Deployment { metadata, spec, .. } = deployment;
    (&metadata.labels, &metadata.annotations, &metadata.owner_references, spec)
}

/// The hash of the template, and the number of pods.
fn pods_of(deployment: &Deployment) -> (Option<&String>, Option<i32>) {
    (template_hash(deployment), deployment.spec.as_ref().and_then(|spec| spec.replicas))
}

fn template_hash(deployment: &Deployment) -> Option<&String> {
    deployment.annotations().get(names::TEMPLATE_HASH)
}

/// Gives `wanted` the pods of `live`. Only their number changes.
fn keep_template(wanted: &mut Deployment, live: &Deployment) {
    if let Some(hash) = template_hash(live) {
        wanted.annotations_mut().insert(names::TEMPLATE_HASH.to_owned(), hash.clone());
    }
    if let (Some(wanted), Some(live)) = (&mut wanted.spec, &live.spec) {
        wanted.template = live.template.clone();
        wanted.strategy = live.strategy.clone();
    }
}

/// The Deployment without the settings of [`failover`], which its hash must not cover.
fn build(store: &ValidStore, archive: &Archive, observed: &Observed, runs: bool) -> Deployment {
    let template = template(store, archive, observed);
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

/// The archiver also gets the keys of its bucket as files, which Kubernetes keeps current.
fn template(store: &ValidStore, archive: &Archive, observed: &Observed) -> PodTemplateSpec {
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
    if let Some(storage) = &target.object_storage {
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
        let command = deployment.spec.unwrap().template.spec.unwrap().containers[0].command.clone().unwrap();
        assert_eq!((store.group, command[1..4].join(" ")), (Some(1), "archive s3://shop/orders --keep=36h".to_owned()));
    }
}
