//! Defines `Size`, which chooses the CPU and the memory of a pod.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::crd::{KvsStoreSpec, Resources};
use crate::quantity::Amount;

/// The requests of a pod beside the members. They must fit into the little room that a quota leaves.
const REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];
/// The highest limits of a pod that only streams data. Such a pod needs at most 128 MiB.
const SMALL_LIMITS: [(&str, &str); 2] = [("cpu", "500m"), ("memory", "256Mi")];

/// What a pod needs. `spec.jobResources` overrides single amounts of all but `Member`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// The resources of a member, for a pod that opens the data while the members are stopped.
    Member,
    /// Small requests and the limits of a member, for the archiver and for a scratch store.
    Burstable,
    /// Small requests and small limits, for a backup and for a Job that only reads an archive or moves files.
    Small,
}

impl Size {
    /// The requests and the limits.
    pub fn resources(self, spec: &KvsStoreSpec) -> Resources {
        let of_member = spec.resources.clone().unwrap_or_default();
        let mut limits = match self {
            Self::Member => return of_member,
            Self::Burstable => of_member.limits,
            Self::Small => of_member.limits.map(lowered),
        };
        let mut requests =
            BTreeMap::from(REQUESTS.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned()))));
        let given = spec.job_resources.clone().unwrap_or_default();
        // A default gives way to a given amount, so that no request is above its limit.
        for (name, request) in given.requests.into_iter().flatten() {
            if let Some(limit) = limits.as_mut().and_then(|limits| limits.get_mut(&name))
                && is_above(&request, limit)
            {
                limit.clone_from(&request);
            }
            requests.insert(name, request);
        }
        for (name, limit) in given.limits.into_iter().flatten() {
            if let Some(request) = requests.get_mut(&name)
                && is_above(request, &limit)
            {
                request.clone_from(&limit);
            }
            limits.get_or_insert_default().insert(name, limit);
        }
        Resources { requests: Some(requests), limits }
    }

    pub(super) fn requirements(self, spec: &KvsStoreSpec) -> ResourceRequirements {
        let Resources { requests, limits } = self.resources(spec);
        ResourceRequirements { requests, limits, claims: None }
    }
}

/// Lowers each limit to its value in [`SMALL_LIMITS`].
fn lowered(mut limits: BTreeMap<String, Quantity>) -> BTreeMap<String, Quantity> {
    for (name, highest) in SMALL_LIMITS {
        let highest = Quantity(highest.to_owned());
        if let Some(limit) = limits.get_mut(name)
            && is_above(limit, &highest)
        {
            *limit = highest;
        }
    }
    limits
}

fn is_above(one: &Quantity, other: &Quantity) -> bool {
    Amount::parse(&one.0).ok() > Amount::parse(&other.0).ok()
}
