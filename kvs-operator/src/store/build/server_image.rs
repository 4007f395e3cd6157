//! Chooses the defaults that differ between versions of the operator: the server image for stores that don't set
//! `spec.image`, and the [`Defaults`] of the pod template. The goal is that an upgrade of the operator restarts no pod.
//!
//! Invariants:
//! * A store keeps its current image and defaults until its pods restart for another reason. At that restart,
//!   the store gets the operator's defaults.
//! * The operator detects such a restart by a change in the StatefulSet's annotation [`names::TEMPLATE_HASH`].
//! * A StatefulSet created by operator version 0.1.0 lacks that annotation, and keeps its image at the first apply.
//! * A StatefulSet that is recreated for running pods gets their image, so that new volumes cause no upgrade.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PodSpec;

use super::config_hash;
use super::placement::Placement;
use crate::diagnosis::explain;
use crate::names;
use crate::pod_layout::SERVER_CONTAINER;
use crate::problem::PodFailure;
use crate::store::observe::Observed;
use crate::store::validate::ValidStore;

/// The pod template annotation that holds the time of the last `kubectl rollout restart`.
pub(super) const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The parts of a pod template that depend on the version of the operator.
#[derive(Clone, Copy)]
pub(super) struct Defaults {
    pub(super) placement: Placement,
    /// Whether the init container of a restore gets the server's environment variables and security settings.
    pub(super) restore_inherits: bool,
}

const CURRENT: Defaults = Defaults { placement: Placement::Current, restore_inherits: true };
/// The defaults of all versions, oldest first.
const VERSIONS: [Defaults; 3] = [
    Defaults { placement: Placement::EvenSpread, restore_inherits: false },
    Defaults { placement: Placement::Current, restore_inherits: false },
    CURRENT,
];

/// Builds the StatefulSet with the image and the defaults of the existing pods. If another change restarts the pods
/// anyway, uses `store.image` and the current defaults instead.
pub(super) fn choose(
    store: &ValidStore,
    observed: &Observed,
    build: impl Fn(&ValidStore, Defaults) -> StatefulSet,
) -> StatefulSet {
    let live = observed.stateful_set.as_ref();
    let build = |store: &ValidStore, defaults| {
        let mut set = build(store, defaults);
        let hash = template_hash(store, &set, live);
        set.metadata.annotations.get_or_insert_default().insert(names::TEMPLATE_HASH.to_owned(), hash);
        set
    };
    let hash = |set: &StatefulSet| set.metadata.annotations.as_ref()?.get(names::TEMPLATE_HASH).cloned();
    let applied = live.and_then(hash);
    let has_pods = live.and_then(|live| live.spec.as_ref()).is_some_and(|spec| spec.replicas != Some(0));
    let running = image_to_keep(store, observed).map_or_else(|| store.clone(), |image| store.with_image(image));
    if live.is_none() {
        return build(&running, CURRENT);
    }
    let versions = VERSIONS.into_iter().filter(|_| has_pods);
    let mut unchanged = versions.map(|defaults| build(&running, defaults));
    unchanged.find(|set| applied.is_none() || hash(set) == applied).unwrap_or_else(|| build(store, CURRENT))
}

/// The server image in the pod template of a StatefulSet.
#[must_use]
pub fn server_image(set: &StatefulSet) -> Option<&str> {
    image_of(set.spec.as_ref()?.template.spec.as_ref()?)
}

fn image_of(pod: &PodSpec) -> Option<&str> {
    pod.containers.iter().find(|container| container.name == SERVER_CONTAINER)?.image.as_deref()
}

/// The image of the existing pods; `None` if `spec.image` is set, or if a node can't pull the image.
fn image_to_keep<'a>(store: &ValidStore, observed: &'a Observed) -> Option<&'a str> {
    let pod = observed.template().or_else(|| observed.orphans().next()?.spec.as_ref())?;
    let is_missing = observed
        .pods
        .iter()
        .any(|pod| explain(pod, None).and_then(|problem| problem.pod_failure) == Some(PodFailure::ImagePull));
    if store.spec.image.is_some() || is_missing { None } else { image_of(pod) }
}

/// Hashes every value whose change restarts the pods. `spec.image` is included, so that removing that field from the
/// spec changes the hash.
fn template_hash(store: &ValidStore, set: &StatefulSet, live: Option<&StatefulSet>) -> String {
    let template = set.spec.as_ref().map(|spec| &spec.template);
    let restarted_at = live
        .and_then(|live| live.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref())
        .and_then(|annotations| annotations.get(RESTARTED_AT));
    let parts = serde_json::to_string(&(template, restarted_at, &store.spec.image));
    config_hash::of_text(&parts.expect("a Kubernetes object always has a JSON form"))
}

#[cfg(test)]
mod tests {
    use crate::store::build::manifests;
    use crate::store::fixture::World;

    #[test]
    fn a_recreated_stateful_set_keeps_the_image_of_its_pods() {
        let mut world = World::new(&["new"], Some(0));
        world.observed.stateful_set = None;
        world.observed.pods[0].spec.as_mut().unwrap().containers[0].image = Some("kvs-server:0.5.0".into());
        let set = manifests(world.facts()).pop().unwrap().body;
        assert_eq!(set["spec"]["template"]["spec"]["containers"][0]["image"], "kvs-server:0.5.0");
    }
}
