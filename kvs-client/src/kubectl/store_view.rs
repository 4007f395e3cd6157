//! Reads the fields of a store for a diagnosis, and formats the commands that a finding suggests.

use serde::Serialize;
use serde_json::Value;

use crate::cluster::Condition;

/// One problem of a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// A code for programs, in one word.
    pub(super) cause: String,
    /// A description of the problem.
    #[serde(rename = "says")]
    pub(super) description: String,
    /// The field, condition or event that shows the problem.
    pub(super) evidence: String,
    /// The next command to type.
    pub(super) next: String,
}

impl Finding {
    pub(super) fn new(cause: &str, description: impl Into<String>, evidence: impl Into<String>, next: String) -> Self {
        Self { cause: cause.to_owned(), description: description.into(), evidence: evidence.into(), next }
    }
}

/// A store and its name.
pub(super) struct StoreView<'a> {
    pub(super) store: &'a Value,
    namespace: &'a str,
    pub(super) name: &'a str,
}

impl<'a> StoreView<'a> {
    pub(super) fn new(store: &'a Value, namespace: &'a str, name: &'a str) -> Self {
        Self { store, namespace, name }
    }

    /// A text field of the store; empty if it is missing.
    pub(super) fn text(&self, path: &str) -> &str {
        self.store.pointer(path).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn condition(&self, name: &str) -> Option<Condition> {
        Condition::find(self.store, name)
    }

    pub(super) fn wants_hibernation(&self) -> bool {
        self.text("/spec/desiredState") == "Hibernated"
    }

    pub(super) fn has_pods(&self) -> bool {
        self.store["status"]["replicas"].as_i64().unwrap_or(0) > 0
    }

    /// Whether a majority of members is ready. A majority has all data, so a damaged member can be replaced.
    pub(super) fn can_replace_a_member(&self) -> bool {
        let members = self.store["status"]["members"].as_array().map(Vec::as_slice).unwrap_or_default();
        let ready = members.iter().filter(|member| member["ready"] == true && member["role"].is_string()).count();
        members.len() > 1 && ready * 2 > members.len()
    }

    /// A command of `kubectl kvs` for this store.
    pub(super) fn plugin(&self, verb: &str) -> String {
        format!("kubectl kvs {verb} {} --namespace {}", self.name, self.namespace)
    }

    /// A command of kubectl in the store's namespace.
    pub(super) fn kubectl(&self, rest: &str) -> String {
        format!("kubectl --namespace {} {rest}", self.namespace)
    }

    pub(super) fn edit(&self) -> String {
        self.kubectl(&format!("edit kvsstore {}", self.name))
    }
}
