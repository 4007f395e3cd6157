//! Defines the names, permissions and errors of the Kubernetes commands, without using a Kubernetes library. This
//! module is always compiled, so that a client without Kubernetes support has the same command line and errors.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// The exit code if the user has not agreed to the plan.
pub(crate) const NOT_CONFIRMED: u8 = 8;
/// The maximum length of a namespace's name, in bytes. The name of a store has a lower limit.
const MAX_NAME_BYTES: usize = 63;

/// `NAMESPACE/NAME` of a KvsStore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoreName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl StoreName {
    /// A command of `kubectl kvs` for this store, as a user types it.
    pub(crate) fn plugin(&self, verb: &str) -> String {
        format!("kubectl kvs {verb} {} --namespace {}", self.name, self.namespace)
    }

    /// A command of kubectl in the store's namespace.
    pub(crate) fn kubectl(&self, rest: &str) -> String {
        format!("kubectl --namespace {} {rest}", self.namespace)
    }

    /// Builds `kubectl --namespace NAMESPACE COMMAND NAME` for this store. An example of `command` is
    /// `describe kvsstore`.
    pub(crate) fn kubectl_on(&self, command: &str) -> String {
        self.kubectl(&format!("{command} {}", self.name))
    }
}

impl FromStr for StoreName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_name = |part: &str| {
            (1..=MAX_NAME_BYTES).contains(&part.len())
                && part.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        };
        match text.split_once('/') {
            Some((namespace, name)) if is_name(namespace) && is_name(name) => {
                Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
            }
            _ => Err("expected NAMESPACE/NAME, such as default/quickstart"),
        }
    }
}

impl fmt::Display for StoreName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

/// The cluster that the command line names. The default is kubectl's current context or, inside a pod, the pod's own
/// cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterAccess {
    pub(crate) kubeconfig: Option<PathBuf>,
    pub(crate) context: Option<String>,
}

/// The RBAC permission that an API call needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Permission {
    /// The verb, or several verbs with commas between them.
    pub(crate) verb: &'static str,
    pub(crate) resource: &'static str,
    /// The API group; empty for the core group.
    pub(crate) group: &'static str,
    /// Whether the permission must be granted for the whole cluster.
    pub(crate) is_cluster_wide: bool,
}

impl Permission {
    pub(crate) const GET_SECRET: Self = Self::namespaced("get", "secrets", "");
    /// A WebSocket begins with a GET request, so it needs `get`. Since version 1.35, Kubernetes also checks `create`.
    pub(crate) const FORWARD: Self = Self::namespaced("get,create", "pods/portforward", "");

    pub(crate) const fn namespaced(verb: &'static str, resource: &'static str, group: &'static str) -> Self {
        Self { verb, resource, group, is_cluster_wide: false }
    }

    /// The scope in which the permission must be granted.
    pub(crate) fn place(self, namespace: &str) -> String {
        if self.is_cluster_wide { "in the whole cluster".into() } else { format!("in namespace {namespace}") }
    }

    /// The kind of the resource, for messages.
    pub(crate) fn kind(self) -> &'static str {
        match self.resource {
            "kvsstores" => "KvsStore",
            "kvsbackups" => "KvsBackup",
            "secrets" => "Secret",
            "jobs" => "Job",
            "pods" | "pods/exec" | "pods/log" | "pods/portforward" => "pod",
            other => other,
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verb, resource, group, .. } = self;
        let verb = verb.replace(',', "` and `");
        match *group {
            "" => write!(formatter, "`{verb}` on {resource}"),
            group => write!(formatter, "`{verb}` on {resource}.{group}"),
        }
    }
}

/// The failure of a Kubernetes API call, or of the operation that the call started. Each message says what to do next.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ClusterError {
    /// This client was built without Kubernetes support.
    #[cfg(not(feature = "kubernetes"))]
    #[error(
        "this kvs-client was built without Kubernetes support, which --store and the kubectl commands need; \
         `cargo build --release -p kvs-client` builds a client with this support"
    )]
    NotBuilt,

    /// The kubeconfig is missing or invalid. The user must name another kubeconfig.
    #[error(
        "no access to a cluster: {0}; name a kubeconfig with --kubeconfig FILE or KUBECONFIG, a context with --context NAME"
    )]
    Kubeconfig(String),

    /// The user lacks a permission, which an administrator must grant.
    #[error("not allowed: this needs {permission} {place}; ask the cluster's administrator for it ({message})")]
    Forbidden { permission: Permission, place: String, message: String },

    /// The object does not exist.
    #[error(
        "there is no {what} in namespace {namespace}; `kubectl --namespace {namespace} get {plural}` lists what exists"
    )]
    NotFound { what: String, namespace: String, plural: &'static str },

    /// The cluster does not have this resource type.
    #[error("this cluster does not know {plural}; install the chart kvs-operator first, or name another --context")]
    NotInstalled { plural: &'static str },

    /// The API server refused a write.
    #[error("the API server refused to {permission}: {message}")]
    Refused { permission: Permission, message: String },

    /// The API server is unreachable, or failed.
    #[error("cannot {permission}: {cause}; check the cluster with `kubectl get nodes`")]
    Api { permission: Permission, cause: String },

    /// The API server does not respond.
    #[error("cannot {permission}: no response from the API server within {} s; check the cluster with `kubectl get nodes`, or raise --timeout", limit.as_secs())]
    Timeout { permission: Permission, limit: Duration },

    /// A Secret for TLS or for the token does not match the store's spec. The user can pass `--tls-ca` and
    /// `--token-file` instead.
    #[error("Secret {secret} in namespace {namespace} {cause}; use --tls-ca and --token-file instead of the Secret")]
    Secret { namespace: String, secret: String, cause: String },

    /// The store has no ready pod. Wait, or repair the store.
    #[error("store {store} is not ready: {reason}; `{}` shows details", store.kubectl_on("describe kvsstore"))]
    NotReady { store: StoreName, reason: String },

    /// The port of a pod could not be forwarded.
    #[error("cannot forward a port of pod {pod}: {cause}; try again")]
    Forward { pod: String, cause: String },

    /// The operation is still in progress at the end of the wait.
    #[error("timed out after {} s of waiting until {awaited}; {state}; the operation continues, and `{next}` shows its progress", limit.as_secs())]
    NotYet { awaited: String, state: String, limit: Duration, next: String },

    /// The operation was cancelled at the end of the wait.
    #[error("gave up after {} s of waiting until {awaited}; {state}; fix that cause, or raise --wait", limit.as_secs())]
    GaveUp { awaited: String, state: String, limit: Duration },

    /// The object is in the wrong state for the command. The message says what to do first.
    #[error("{0}")]
    WrongState(String),
}

impl ClusterError {
    /// The exit code, as listed by `--help`.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::NotYet { .. } | Self::GaveUp { .. } | Self::Timeout { .. } => 5,
            _ => 8,
        }
    }

    /// Whether this error can occur while a store restarts.
    pub(crate) fn is_interruption(&self) -> bool {
        matches!(self, Self::NotReady { .. } | Self::Forward { .. })
    }

    /// Whether the API server was unreachable or failed, so that a retry may succeed.
    pub(crate) fn may_be_temporary(&self) -> bool {
        matches!(self, Self::Api { .. } | Self::Timeout { .. })
    }

    /// A short form of the error, which `doctor` and `report` show for an object that they could not read.
    pub(crate) fn short(&self) -> String {
        match self {
            Self::Forbidden { permission, place, .. } => format!("this needs {permission} {place}"),
            error => error.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_name_has_two_parts() {
        assert_eq!("shop/orders-2".parse::<StoreName>().map(|name| name.to_string()).as_deref(), Ok("shop/orders-2"));
        for wrong in ["", "orders", "/orders", "shop/", "a/b/c", "Shop/orders", "shop /orders", "a/b?x=y", "../pods"] {
            assert!(wrong.parse::<StoreName>().is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn the_not_ready_error_has_the_reason_and_the_next_command() {
        let store = "shop/orders".parse().unwrap();
        let error = ClusterError::NotReady { store, reason: "a cause".into() }.to_string();
        let parts = ["shop/orders", "a cause", "`kubectl --namespace shop describe kvsstore orders`"];
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    }
}
