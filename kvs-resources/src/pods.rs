//! Defines `JobPod`, which builds every pod that works beside the members of a store: the archiver, a backup, and the
//! Jobs of `kubectl kvs`. Each runs one program of the server's image.
//!
//! Invariants: without overrides, a pod satisfies the Pod Security Standard `restricted`, and has a read-only root file
//! system and no token for the Kubernetes API. It has the user's labels, annotations and settings, so that a policy that
//! admits the members admits it too.

pub mod base;
pub mod bucket;
mod inherited;
mod size;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, EnvVar, PersistentVolumeClaimVolumeSource, PodAffinityTerm, PodSpec, PodTemplateSpec, Volume,
    VolumeMount, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

pub use bucket::Access;
pub use inherited::Inherited;
pub use size::Size;

use crate::crd::{BackupTarget, KvsStoreSpec};
use crate::names;
use crate::pod_layout::{BACKUP_MOUNT, BACKUP_VOLUME, DATA_MOUNT, DATA_VOLUME, backup_volume, mount, mount_read_only};

/// The description of a pod.
#[derive(Clone)]
pub struct JobPod<'a> {
    spec: &'a KvsStoreSpec,
    container: Container,
    labels: BTreeMap<String, String>,
    volumes: Vec<Volume>,
    target: Option<(&'a BackupTarget, Access)>,
    /// The pod of the member whose volume this pod mounts.
    member: Option<&'a str>,
    /// A label of the pod on whose node this pod should run.
    neighbour: Option<(&'a str, String)>,
}

impl<'a> JobPod<'a> {
    /// A pod whose container is named `name`, and runs `command` once.
    pub fn new(spec: &'a KvsStoreSpec, name: &str, image: &str, command: Vec<String>, size: Size) -> Self {
        let resources = Some(size.requirements(spec));
        let container = Container { resources, ..base::container(spec, name, image, command) };
        Self {
            spec,
            container,
            labels: BTreeMap::new(),
            volumes: Vec::new(),
            target: None,
            member: None,
            neighbour: None,
        }
    }

    /// Adds labels, which override those of the user.
    #[must_use]
    pub fn with_labels(mut self, labels: BTreeMap<String, String>) -> Self {
        self.labels.extend(labels);
        self
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        let variable = EnvVar { name: name.to_owned(), value: Some(value.to_owned()), value_from: None };
        self.container.env.get_or_insert_default().push(variable);
        self
    }

    /// Adds volumes and their mounts.
    #[must_use]
    pub fn with_volumes(mut self, volumes: Vec<Volume>, mounts: Vec<VolumeMount>) -> Self {
        self.volumes.extend(volumes);
        self.container.volume_mounts.get_or_insert_default().extend(mounts);
        self
    }

    /// Gives the pod access to a PVC or a bucket, at [`BackupTarget::root`].
    #[must_use]
    pub fn with_target(self, target: &'a BackupTarget, access: Access) -> Self {
        Self { target: Some((target, access)), ..self }
    }

    /// Mounts the volume of a stopped member. The pod then runs where the member can, and as the same user.
    #[must_use]
    pub fn on_volume_of(self, member: &'a str) -> Self {
        Self { member: Some(member), ..self }
    }

    /// Prefers the node of the pod with this label, because only one node can mount a PVC with ReadWriteOnce.
    #[must_use]
    pub fn beside(self, label: &'a str, value: String) -> Self {
        Self { neighbour: Some((label, value)), ..self }
    }

    /// Builds the template.
    pub fn build(self) -> PodTemplateSpec {
        let inherited = Inherited::of(self.spec);
        let mut container = self.container.clone();
        let mut template = PodTemplateSpec { metadata: Some(self.metadata()), spec: Some(self.pod(&inherited)) };
        if let Some((target, access)) = self.target {
            grant(target, access, &mut container, &mut template);
        }
        let pod = template.spec.get_or_insert_default();
        if let Some(member) = self.member {
            pod.volumes.get_or_insert_default().push(data_volume(member));
            container.volume_mounts.get_or_insert_default().push(mount(DATA_VOLUME, DATA_MOUNT));
        }
        pod.volumes.get_or_insert_default().extend(inherited.add_to_container(&mut container));
        if self.member.is_none() && self.target.is_some_and(|(target, _)| target.object_storage.is_none()) {
            use_default_user(self.spec, pod, &mut container);
        }
        pod.containers.push(container);
        template
    }

    fn metadata(&self) -> ObjectMeta {
        let common = self.spec.common_metadata.clone().unwrap_or_default();
        let of_pods = self.spec.pod_template.as_ref().and_then(|it| it.metadata.clone()).unwrap_or_default();
        let labels = [common.labels, of_pods.labels, Some(self.labels.clone())].into_iter().flatten().flatten();
        let annotations =
            BTreeMap::from_iter([common.annotations, of_pods.annotations].into_iter().flatten().flatten());
        ObjectMeta {
            labels: Some(labels.collect()),
            annotations: (!annotations.is_empty()).then_some(annotations),
            ..ObjectMeta::default()
        }
    }

    /// The pod without its container.
    fn pod(&self, inherited: &Inherited) -> PodSpec {
        let mut pod = base::pod(self.spec);
        pod.restart_policy = Some("Never".to_owned());
        pod.volumes = Some(self.volumes.clone());
        inherited.add_to_pod(&mut pod);
        if self.member.is_some() {
            pod.affinity = inherited.affinity();
        }
        if let Some((label, value)) = &self.neighbour {
            let pods = pod.affinity.get_or_insert_default().pod_affinity.get_or_insert_default();
            let terms = pods.preferred_during_scheduling_ignored_during_execution.get_or_insert_default();
            terms.push(same_node_as(label, value));
        }
        pod
    }
}

/// Gives `container` access to a target. The caller adds the container to `template` afterwards.
fn grant(target: &BackupTarget, access: Access, container: &mut Container, template: &mut PodTemplateSpec) {
    if let Some(storage) = &target.object_storage {
        // The root directory is read-only, so a URL that is mistaken for a relative path fails.
        container.working_dir = Some("/".to_owned());
        return bucket::grant(storage, access, container, template);
    }
    let backups = match access {
        Access::Read => mount_read_only(BACKUP_VOLUME, BACKUP_MOUNT),
        Access::Write | Access::WriteIfPossible => mount(BACKUP_VOLUME, BACKUP_MOUNT),
    };
    container.volume_mounts.get_or_insert_default().insert(0, backups);
    let volumes = template.spec.get_or_insert_default().volumes.get_or_insert_default();
    volumes.insert(0, backup_volume(&target.persistent_volume_claim.claim_name));
}

/// Takes back the user ids of `spec.podTemplate`. Only their owner can read the backups that a PVC already has.
fn use_default_user(spec: &KvsStoreSpec, pod: &mut PodSpec, container: &mut Container) {
    let default = base::pod_security(spec);
    let of_pod = pod.security_context.get_or_insert_default();
    of_pod.run_as_user = default.run_as_user;
    of_pod.run_as_group = default.run_as_group;
    of_pod.fs_group = default.fs_group;
    let of_container = container.security_context.get_or_insert_default();
    of_container.run_as_user = None;
    of_container.run_as_group = None;
}

fn data_volume(member: &str) -> Volume {
    let claim = PersistentVolumeClaimVolumeSource { claim_name: names::claim_of_member(member), read_only: None };
    Volume { name: DATA_VOLUME.to_owned(), persistent_volume_claim: Some(claim), ..Volume::default() }
}

fn same_node_as(label: &str, value: &str) -> WeightedPodAffinityTerm {
    let match_labels = Some([(label.to_owned(), value.to_owned())].into());
    let pod_affinity_term = PodAffinityTerm {
        label_selector: Some(LabelSelector { match_labels, match_expressions: None }),
        topology_key: "kubernetes.io/hostname".to_owned(),
        ..PodAffinityTerm::default()
    };
    WeightedPodAffinityTerm { weight: 100, pod_affinity_term }
}
