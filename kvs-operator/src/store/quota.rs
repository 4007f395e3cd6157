//! Checks that the quotas of a namespace admit the pods and PVCs that a standby creates when it takes over.
//!
//! Invariant: the first member's pod and PVC stand for the others, because they have the defaults and the sidecars that
//! the cluster adds. A quota with scopes, or one that can't be read, counts as large enough.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, Pod, ResourceQuota, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use kvs_resources::quantity::Amount;

use super::observe::Observed;
use super::validate::ValidStore;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// One object, in billionths.
const ONE: u128 = 1_000_000_000;

/// The amount of each resource in billionths, by its name in a quota.
type Usage = BTreeMap<String, u128>;

/// The first quota that is too small for the members that don't exist yet.
pub(super) async fn check(cluster: &Cluster, store: &ValidStore, observed: &Observed) -> Option<Problem> {
    let members = usize::try_from(store.spec.replicas).ok().filter(|members| *members > observed.pods.len())?;
    let quotas = cluster.objects::<ResourceQuota>(&store.namespace).list("").await.ok()?;
    let needed = needed(members, &observed.pods, &observed.claims);
    quotas.iter().find_map(|quota| shortage(quota, &needed))
}

fn needed(members: usize, pods: &[Pod], claims: &[PersistentVolumeClaim]) -> Usage {
    let times = |usage: Option<Usage>, existing: usize| {
        let missing = members.saturating_sub(existing) as u128;
        usage.into_iter().flatten().map(move |(name, amount)| (name, amount.saturating_mul(missing)))
    };
    times(pods.first().map(of_pod), pods.len()).chain(times(claims.first().map(of_claim), claims.len())).collect()
}

fn of_pod(pod: &Pod) -> Usage {
    let mut usage = Usage::from([("pods".to_owned(), ONE), ("count/pods".to_owned(), ONE)]);
    for resource in ["cpu", "memory", "ephemeral-storage"] {
        let requested = total(pod, |it| it.requests.as_ref()?.get(resource));
        usage.insert(resource.to_owned(), requested);
        usage.insert(format!("requests.{resource}"), requested);
        usage.insert(format!("limits.{resource}"), total(pod, |it| it.limits.as_ref()?.get(resource)));
    }
    usage
}

/// The sum of the containers that keep running. The other members have no container that restores.
fn total(pod: &Pod, quantity: impl Fn(&ResourceRequirements) -> Option<&Quantity>) -> u128 {
    let Some(spec) = &pod.spec else { return 0 };
    let is_sidecar = |container: &&Container| container.restart_policy.as_deref() == Some("Always");
    let running = spec.containers.iter().chain(spec.init_containers.iter().flatten().filter(is_sidecar));
    running.filter_map(|container| quantity(container.resources.as_ref()?)).map(billionths).sum()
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
        "The standby can't take over, because ResourceQuota {} has no room for its other members: {name} is limited to \
         {}, of which {} is used; raise the quota",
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
