//! Calls the functions with which the reconciler decides about a store. The evidence agrees with the test's objects.

use kube::ResourceExt;
use kvs_operator::runtime::cluster::Cluster;
use kvs_operator::store::apply::{self, Applied};
use kvs_operator::store::build::{self, Manifest};
use kvs_operator::store::checked::Checked;
use kvs_operator::store::evidence::Evidence;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restarts;
use kvs_operator::store::status::{self, Features, Report, StatusInput};
use kvs_operator::store::validate::ValidStore;
use kvs_resources::group::View;
use serde_json::json;

/// If a leader has reported its group, each pod confirms that report. Otherwise no member responds.
fn with_evidence(valid: &ValidStore, observed: &Observed) -> Observed {
    let view = |pod: String| {
        let group = observed.reports.group.clone()?;
        let leads = group.leader.as_deref().map(kvs_resources::group::pod_at) == Some(&pod);
        let report =
            json!({"role": if leads { "leader" } else { "follower" }, "term": 2, "lastEntry": [2, 10], "members": []});
        Some((pod, View { group, ..View::new(serde_json::from_value(report).unwrap(), false) }))
    };
    let views = observed.pods.iter().map(ResourceExt::name_any).filter_map(view).collect();
    let evidence = Evidence::new(valid, observed.stateful_set.as_ref(), &observed.pods, views);
    Observed { evidence, ..observed.clone() }
}

pub(crate) fn build(valid: &ValidStore, observed: &Observed) -> Vec<Manifest> {
    build::build(valid, &with_evidence(valid, observed))
}

pub(crate) async fn apply(cluster: &Cluster, valid: &ValidStore, observed: &Observed) -> Applied {
    apply::apply(cluster, &Checked::default(), valid, &with_evidence(valid, observed)).await
}

pub(crate) fn next_restart(valid: &ValidStore, observed: &Observed) -> Option<String> {
    restarts::next_restart(valid, &with_evidence(valid, observed)).map(ResourceExt::name_any)
}

pub(crate) fn report(input: &StatusInput<'_>) -> Report {
    let observed = input.validation.ok().map(|valid| with_evidence(valid, input.observed));
    let input = StatusInput { observed: observed.as_ref().unwrap_or(input.observed), ..*input };
    status::report(&input, &Features::default())
}
