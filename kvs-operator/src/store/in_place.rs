//! Reads the annotation with which `kubectl kvs restore --in-place` stops a store while it replaces the data. It is not
//! a field of the spec, so a GitOps tool neither reverts nor repeats it.

use std::borrow::Cow;

use kube::ResourceExt;
use serde::Deserialize;

use crate::crd::{DesiredState, KvsStore};

const ANNOTATION: &str = "kvs.aryavarth.io/restore-in-place";

/// The part of the annotation that the operator needs.
#[derive(Deserialize)]
pub(super) struct InPlace {
    step: Step,
    /// The number of shards that have a part in the restored data. They must run, even if the spec has fewer.
    pub(super) shards: i32,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
enum Step {
    Prepare,
    Swap,
    Start,
}

impl InPlace {
    pub(super) fn of(store: &KvsStore) -> Option<Self> {
        serde_json::from_str(store.annotations().get(ANNOTATION)?).ok()
    }

    /// Why no member of the store may run; `None` if the store follows its spec.
    pub(super) fn stop_message(store: &KvsStore) -> Option<String> {
        let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
        let cancel = match Self::of(store)?.step {
            Step::Prepare => format!("; to cancel it, delete its Jobs and remove the annotation {ANNOTATION}"),
            Step::Swap => String::new(),
            Step::Start => return None,
        };
        Some(format!(
            "The store is stopped while its data is replaced. If the command was interrupted, finish it with kubectl kvs \
             restore {name} --namespace {namespace} --in-place{cancel}"
        ))
    }

    /// The store as the reconcile sees it: hibernated while its data is replaced.
    pub(super) fn apply_to(store: &KvsStore) -> Cow<'_, KvsStore> {
        let mut store = Cow::Borrowed(store);
        if Self::stop_message(&store).is_some() {
            store.to_mut().spec.desired_state = DesiredState::Hibernated;
        }
        store
    }
}
