//! Defines `TemplateVersion`, the gate for the pod template of 0.9.0. A store keeps that template until its next change,
//! so that an upgrade of the operator restarts no pod. Delete the gate when 0.9.0 is older than `OLDEST_RELEASE`.
//!
//! Invariant: each difference between the two templates depends on this type.

use k8s_openapi::api::core::v1::PodSpec;

use crate::pod_layout::CONFIG_VOLUME;
use crate::store::observe::Observed;

/// The release whose pod template the operator builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TemplateVersion {
    /// The pods of all revisions share one configuration file.
    Of0_9,
    /// A pod mounts only the configuration of its own revision, and a single server refuses an empty volume.
    Current,
}

impl TemplateVersion {
    /// The version of the live template, or of the pods that have outlived their StatefulSet.
    pub(super) fn running(observed: &Observed) -> Self {
        let pod = observed.template().or_else(|| observed.orphans().next()?.spec.as_ref());
        pod.map_or(Self::Current, Self::of)
    }

    /// The version of a pod or a pod template.
    pub(super) fn of(pod: &PodSpec) -> Self {
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == CONFIG_VOLUME);
        match volume.and_then(|volume| volume.config_map.as_ref()?.items.as_ref()) {
            Some(_) => Self::Current,
            None => Self::Of0_9,
        }
    }
}
