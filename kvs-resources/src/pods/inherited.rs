//! Defines `Inherited`: the settings of the members that the other pods of a store need too, to pass the same policies,
//! run on the same nodes and reach a bucket through the same proxy.
//!
//! Invariants: no further container is inherited, because it would keep a Job running. No rule is inherited that
//! counts or avoids the members.

use k8s_openapi::DeepMerge as _;
use k8s_openapi::api::core::v1::{Affinity, Container, EnvVar, PodSpec, Volume, VolumeMount};

use crate::crd::KvsStoreSpec;
use crate::pod_layout::SERVER_CONTAINER;

/// What a user has set in `spec.scheduling` and `spec.podTemplate.spec`.
pub struct Inherited {
    pod: PodSpec,
    server: Container,
}

impl Inherited {
    /// Reads the settings. The operator refuses a spec in which they are invalid.
    pub fn of(spec: &KvsStoreSpec) -> Self {
        let overrides = spec.pod_template.as_ref().and_then(|template| template.spec.clone());
        let mut pod: PodSpec = overrides.and_then(|pod| serde_json::from_value(pod).ok()).unwrap_or_default();
        let mut affinity = spec.scheduling.affinity.clone().and_then(|it| serde_json::from_value(it).ok());
        affinity.merge_from(pod.affinity.take());
        pod.affinity = affinity;
        pod.priority_class_name = pod.priority_class_name.or_else(|| spec.scheduling.priority_class_name.clone());
        let server = pod.containers.iter().find(|container| container.name == SERVER_CONTAINER).cloned();
        Self { pod, server: server.unwrap_or_default() }
    }

    /// The whole affinity of the members.
    pub(super) fn affinity(&self) -> Option<Affinity> {
        self.pod.affinity.clone()
    }

    /// Gives a pod the placement, the name resolution and the security settings of the members.
    pub(super) fn add_to_pod(&self, pod: &mut PodSpec) {
        let given = self.pod.clone();
        if let Some(labels) = given.node_selector {
            pod.node_selector.get_or_insert_default().extend(labels);
        }
        if let Some(nodes) = given.affinity.and_then(|affinity| affinity.node_affinity) {
            pod.affinity.get_or_insert_default().node_affinity = Some(nodes);
        }
        pod.tolerations = given.tolerations.or(pod.tolerations.take());
        for secret in given.image_pull_secrets.into_iter().flatten() {
            let secrets = pod.image_pull_secrets.get_or_insert_default();
            if !secrets.contains(&secret) {
                secrets.push(secret);
            }
        }
        pod.security_context.merge_from(given.security_context);
        pod.service_account_name = given.service_account_name;
        pod.priority_class_name = given.priority_class_name;
        pod.runtime_class_name = given.runtime_class_name;
        pod.scheduler_name = given.scheduler_name;
        pod.host_users = given.host_users;
        pod.host_aliases = given.host_aliases;
        pod.dns_policy = given.dns_policy;
        pod.dns_config = given.dns_config;
    }

    /// Gives a container the security settings and the environment variables of the server, and the files that these
    /// may name. The container's own variables win. Returns the volumes of those files.
    pub fn add_to_container(&self, container: &mut Container) -> Vec<Volume> {
        container.security_context.merge_from(self.server.security_context.clone());
        for variable in self.server.env.iter().flatten().filter(|variable| !names_a_container(variable)) {
            let variables = container.env.get_or_insert_default();
            if variables.iter().all(|own| own.name != variable.name) {
                variables.push(variable.clone());
            }
        }
        let mut volumes = Vec::new();
        for mount in self.server.volume_mounts.iter().flatten() {
            let Some(volume) = self.files_of(mount) else { continue };
            container.volume_mounts.get_or_insert_default().push(mount.clone());
            if !volumes.contains(volume) {
                volumes.push(volume.clone());
            }
        }
        volumes
    }

    /// The volume of a mount, if its files come from Kubernetes, so that any number of pods can have them.
    fn files_of(&self, mount: &VolumeMount) -> Option<&Volume> {
        let volume = self.pod.volumes.iter().flatten().find(|volume| volume.name == mount.name)?;
        (volume.config_map.is_some() || volume.secret.is_some() || volume.projected.is_some()).then_some(volume)
    }
}

/// Whether a variable has the resources of a named container, which the other pods lack.
fn names_a_container(variable: &EnvVar) -> bool {
    let resource = variable.value_from.as_ref().and_then(|source| source.resource_field_ref.as_ref());
    resource.is_some_and(|resource| resource.container_name.is_some())
}
