//! Chooses the server image of a store without `spec.image`, so that an upgrade of the operator restarts no pod.
//!
//! Invariants:
//! * A store keeps its current image until its pods restart for another reason. It then gets the operator's default.
//! * The operator detects such a restart by a change in the StatefulSet's annotation [`names::TEMPLATE_HASH`].
//! * A StatefulSet that is recreated for running pods gets their image, so that new volumes cause no upgrade.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::config_hash;
use crate::diagnosis::explain;
use crate::names;
use crate::problem::PodFailure;
use crate::store::group::server_of;
use crate::store::observe::Observed;
use crate::store::validate::ValidStore;

/// The pod template annotation that holds the time of the last `kubectl rollout restart`.
pub(super) const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The store with the image of its existing pods.
pub(super) fn with_running_image(store: &ValidStore, observed: &Observed) -> ValidStore {
    image_to_keep(store, observed).map_or_else(|| store.clone(), |image| store.with_image(image))
}

/// Whether the pods of the `live` StatefulSet would keep running with the template of `wanted`.
pub(super) fn keeps_pods(wanted: &StatefulSet, live: &StatefulSet) -> bool {
    has_pods(live) && hash_of(wanted) == hash_of(live)
}

/// Whether a StatefulSet asks for any pod.
pub(super) fn has_pods(set: &StatefulSet) -> bool {
    set.spec.as_ref().is_some_and(|spec| spec.replicas != Some(0))
}

/// The annotation [`names::TEMPLATE_HASH`].
pub(super) fn hash_of(set: &StatefulSet) -> Option<&String> {
    set.annotations().get(names::TEMPLATE_HASH)
}

/// The server image in the pod template of a StatefulSet.
#[must_use]
pub fn server_image(set: &StatefulSet) -> Option<&str> {
    server_of(set.spec.as_ref()?.template.spec.as_ref()?)?.image.as_deref()
}

/// The image of the existing pods; `None` if `spec.image` is set, or if a node can't pull the image.
fn image_to_keep<'a>(store: &ValidStore, observed: &'a Observed) -> Option<&'a str> {
    let pod = observed.template().or_else(|| observed.orphans().next()?.spec.as_ref())?;
    let is_missing = observed
        .pods
        .iter()
        .any(|pod| explain(pod, None).and_then(|problem| problem.pod_failure) == Some(PodFailure::ImagePull));
    if store.spec.image.is_some() || is_missing { None } else { server_of(pod)?.image.as_deref() }
}

/// Hashes every value whose change restarts the pods. `spec.image` is included, so that removing that field from the
/// spec changes the hash.
pub(super) fn template_hash(store: &ValidStore, set: &StatefulSet, live: Option<&StatefulSet>) -> String {
    let template = set.spec.as_ref().map(|spec| &spec.template);
    let restarted_at = live
        .and_then(|live| live.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref())
        .and_then(|annotations| annotations.get(RESTARTED_AT));
    let parts = serde_json::to_string(&(template, restarted_at, &store.spec.image));
    config_hash::of_text(&parts.expect("a Kubernetes object always has a JSON form"))
}

#[cfg(test)]
mod tests {
    use crate::store::build::build;
    use crate::store::fixture::World;

    #[test]
    fn a_recreated_stateful_set_keeps_the_image_of_its_pods() {
        let mut world = World::new(&["new"], Some(0));
        world.observed.stateful_set = None;
        world.observed.pods[0].spec.as_mut().unwrap().containers[0].image = Some("kvs-server:running".into());
        let set = build(&world.valid, &world.observed).pop().unwrap().body;
        assert_eq!(set["spec"]["template"]["spec"]["containers"][0]["image"], "kvs-server:running");
    }
}
