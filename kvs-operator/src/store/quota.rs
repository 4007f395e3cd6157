//! Checks that the quotas of a namespace admit the pods and PVCs that a standby creates when it takes over.
//!
//! Invariant: the first member's pod and PVC stand for the others, because they have the defaults and the sidecars that
//! the cluster adds. A quota with scopes, or one that can't be read, counts as large enough.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, Pod, PodSpec, ResourceQuota, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use kvs_resources::pods::Size;
use kvs_resources::quantity::Amount;

use super::observe::Observed;
use super::validate::ValidStore;
use crate::crd::KvsStoreSpec;
use crate::pod_layout::{RESTORE_CONTAINER, SERVER_CONTAINER};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// One object, in billionths.
const ONE: u128 = 1_000_000_000;

/// The amount of each resource in billionths, by its name in a quota.
type Usage = BTreeMap<String, u128>;

/// The first quota that is too small for the archiver and the members that don't exist yet.
pub(super) async fn check(cluster: &Cluster, store: &ValidStore, observed: &Observed) -> Option<Problem> {
    let members = usize::try_from(store.spec.replicas).ok()?;
    if members <= observed.pods.len() && store.spec.archive.is_none() {
        return None;
    }
    let quotas = cluster.objects::<ResourceQuota>(&store.namespace).list("").await.ok()?;
    let mut needed = needed(members, &observed.pods, &observed.claims);
    if let Some(first) = observed.pods.first().filter(|_| store.spec.archive.is_some()) {
        for (name, amount) in of_pod(&archiver_like(first, &store.spec)) {
            *needed.entry(name).or_default() += amount;
        }
    }
    quotas.iter().find_map(|quota| shortage(quota, &needed))
}

fn needed(members: usize, pods: &[Pod], claims: &[PersistentVolumeClaim]) -> Usage {
    let times = |usage: Option<Usage>, existing: usize| {
        let missing = members.saturating_sub(existing) as u128;
        usage.into_iter().flatten().map(move |(name, amount)| (name, amount.saturating_mul(missing)))
    };
    times(pods.first().map(of_pod), pods.len()).chain(times(claims.first().map(of_claim), claims.len())).collect()
}

/// A pod with the resources of the archiver, and with the defaults and the overhead that a member has got.
fn archiver_like(member: &Pod, spec: &KvsStoreSpec) -> Pod {
    let own = Size::Burstable.resources(spec);
    let mut pod = PodSpec { init_containers: None, ..member.spec.clone().unwrap_or_default() };
    pod.containers.retain(|container| container.name == SERVER_CONTAINER);
    for resources in pod.containers.iter_mut().map(|container| container.resources.get_or_insert_default()) {
        resources.requests.clone_from(&own.requests);
        resources.limits.get_or_insert_default().extend(own.limits.clone().unwrap_or_default());
    }
    Pod { spec: Some(pod), ..Pod::default() }
}

fn of_pod(pod: &Pod) -> Usage {
    let mut usage = Usage::from([("pods".to_owned(), ONE), ("count/pods".to_owned(), ONE)]);
    for resource in ["cpu", "memory", "ephemeral-storage"] {
        let overhead = pod.spec.as_ref().and_then(|it| it.overhead.as_ref()?.get(resource)).map_or(0, billionths);
        let requested = total(pod, |it| it.requests.as_ref()?.get(resource)) + overhead;
        let limit = total(pod, |it| it.limits.as_ref()?.get(resource));
        usage.insert(resource.to_owned(), requested);
        usage.insert(format!("requests.{resource}"), requested);
        usage.insert(format!("limits.{resource}"), if limit > 0 { limit + overhead } else { 0 });
    }
    usage
}

/// The highest sum of the containers that run together. The other members have no container that restores.
fn total(pod: &Pod, quantity: impl Fn(&ResourceRequirements) -> Option<&Quantity>) -> u128 {
    let Some(spec) = &pod.spec else { return 0 };
    let amount = |container: &Container| container.resources.as_ref().and_then(&quantity).map_or(0, billionths);
    let (mut sidecars, mut highest) = (0, 0);
    for container in spec.init_containers.iter().flatten().filter(|it| it.name != RESTORE_CONTAINER) {
        highest = highest.max(sidecars + amount(container));
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars += amount(container);
        }
    }
    highest.max(sidecars + spec.containers.iter().map(amount).sum::<u128>())
}

fn of_claim(claim: &PersistentVolumeClaim) -> Usage {
    let spec = claim.spec.as_ref();
    let size = spec.and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage")).map_or(0, billionths);
    let mut usage = Usage::from([("count/persistentvolumeclaims".to_owned(), ONE)]);
    for (name, amount) in [("persistentvolumeclaims", ONE), ("requests.storage", size)] {
        usage.insert(name.to_owned(), amount);
        if let Some(class) = spec.and_then(|spec| spec.storage_class_name.as_ref()) {
            usage.insert(format!("{class}.storageclass.storage.k8s.io/{name}"), amount);
        }
    }
    usage
}

fn shortage(quota: &ResourceQuota, needed: &Usage) -> Option<Problem> {
    let spec = quota.spec.as_ref().filter(|spec| spec.scopes.is_none() && spec.scope_selector.is_none())?;
    let used = |name: &str| quota.status.as_ref()?.used.as_ref()?.get(name);
    let is_exceeded = |(name, hard): &(&String, &Quantity)| {
        let free = billionths(hard).saturating_sub(used(name).map_or(0, billionths));
        needed.get(*name).is_some_and(|needed| *needed > free)
    };
    let (name, hard) = spec.hard.iter().flatten().find(is_exceeded)?;
    let message = format!(
        "The standby can't take over, because ResourceQuota {} has no room for its other members and its archiver: \
         {name} is limited to {}, of which {} is used; raise the quota",
        quota.name_any(),
        hard.0,
        used(name).map_or("0", |used| &used.0)
    );
    Some(Problem::degrades("QuotaTooSmall", message))
}

fn billionths(quantity: &Quantity) -> u128 {
    Amount::parse(&quantity.0).map_or(0, Amount::billionths)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_pod_costs_its_largest_phase_and_its_overhead() {
        let container =
            |name, cpu| json!({"name": name, "resources": {"requests": {"cpu": cpu}, "limits": {"cpu": cpu}}});
        let mut sidecar = container("proxy", "1");
        sidecar["restartPolicy"] = "Always".into();
        let first = [sidecar, container("injected", "4"), container(RESTORE_CONTAINER, "9")];
        let spec = json!({"initContainers": first, "containers": [container(SERVER_CONTAINER, "2")], "overhead": {"cpu": "1"}});
        let member = from_value(json!({"spec": spec})).unwrap();
        assert_eq!(of_pod(&member)["requests.cpu"], 6 * ONE);
        let archiver = of_pod(&archiver_like(&member, &from_value(json!({})).unwrap()));
        assert_eq!((archiver["requests.cpu"], archiver["limits.cpu"]), (ONE + ONE / 100, 3 * ONE));
    }

    #[test]
    fn a_quota_must_have_room_for_two_more_members() {
        let server = json!({"name": "server", "resources": {"requests": {"cpu": "500m"}, "limits": {"memory": "1Gi"}}});
        let pod = from_value(json!({"spec": {"containers": [server]}})).unwrap();
        let claim = json!({"spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "10Gi"}}}});
        let needed = needed(3, &[pod], &[from_value(claim).unwrap()]);
        for (name, used, too_small, enough) in [
            ("requests.cpu", "500m", "1499m", "1500m"),
            ("limits.memory", "2Gi", "3Gi", "4Gi"),
            ("pods", "1", "2", "3"),
            ("persistentvolumeclaims", "1", "2", "3"),
            ("fast.storageclass.storage.k8s.io/requests.storage", "10Gi", "29Gi", "30Gi"),
        ] {
            let quota = |hard| from_value(json!({"spec": {"hard": {name: hard}}, "status": {"used": {name: used}}}));
            assert!(shortage(&quota(too_small).unwrap(), &needed).unwrap().message.contains(name));
            assert_eq!(shortage(&quota(enough).unwrap(), &needed), None);
        }
    }
}
