//! Calls the functions with which the reconciler decides about a store. The evidence agrees with the test's objects.

use kube::ResourceExt;
use kvs_operator::runtime::cluster::Cluster;
use kvs_operator::store::apply::{self, Applied};
use kvs_operator::store::build::{self, Manifest};
use kvs_operator::store::facts::{Evidence, Facts};
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restarts;
use kvs_operator::store::status::{self, Features, Report, StatusInput};
use kvs_operator::store::validate::ValidStore;
use kvs_resources::group::View;
use serde_json::json;

/// If a leader has reported its group, each pod confirms that report. Otherwise no member responds.
fn evidence(valid: &ValidStore, observed: &Observed) -> Evidence {
    let view = |pod: String| {
        let group = observed.reports.group.clone()?;
        let leads = group.leader.as_deref().map(kvs_resources::group::pod_at) == Some(&pod);
        let report =
            json!({"role": if leads { "leader" } else { "follower" }, "term": 2, "lastEntry": [2, 10], "members": []});
        Some((pod, View { group, ..View::new(serde_json::from_value(report).unwrap(), false) }))
    };
    Evidence::new(valid, observed, observed.pods.iter().map(ResourceExt::name_any).filter_map(view).collect())
}

pub(crate) fn manifests(valid: &ValidStore, observed: &Observed) -> Vec<Manifest> {
    build::manifests(Facts { valid, observed, evidence: &evidence(valid, observed) })
}

pub(crate) async fn write_objects(cluster: &Cluster, valid: &ValidStore, observed: &Observed) -> Applied {
    apply::write_objects(cluster, Facts { valid, observed, evidence: &evidence(valid, observed) }).await
}

pub(crate) fn pod_to_replace(valid: &ValidStore, observed: &Observed) -> Option<String> {
    restarts::pod_to_replace(Facts { valid, observed, evidence: &evidence(valid, observed) }).map(ResourceExt::name_any)
}

pub(crate) fn describe(input: &StatusInput<'_>) -> Report {
    let evidence = input.validation.map(|valid| evidence(valid, input.observed)).unwrap_or_default();
    status::describe(input, &evidence, &Features::default())
}
