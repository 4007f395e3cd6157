//! Defines `Alert`, with its severity and its labels.

/// An alert.
#[derive(Debug, Clone, Copy)]
pub struct Alert {
    /// The name of the alert, which is also the title of its runbook.
    pub name: &'static str,
    /// How soon an administrator must react.
    pub severity: Severity,
    /// The subject of the alert.
    pub by: By,
    /// The expression, with `@` and `#` for times and `%` for labels.
    pub expression: &'static str,
    /// The `for` duration, such as `5m`: how long the expression must hold before the alert fires.
    pub wait: &'static str,
    /// The problem, in one sentence.
    pub summary: &'static str,
    /// What happened and what to check, with `{target}` and `{{ $labels.x }}` as placeholders.
    pub description: &'static str,
    /// Alerts that may fire for the same cause. The relation is symmetric, see [`company`](super::company).
    pub with: &'static [&'static str],
}

/// How soon an administrator must react.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// Immediately: clients are affected, or data is in danger.
    Page,
    /// In working hours.
    Ticket,
}

impl Severity {
    /// The value of the `severity` label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Page => "critical",
            Self::Ticket => "warning",
        }
    }
}

/// The subject of an alert, which determines its labels.
///
/// The label `cluster` exists only if one Prometheus or a central metrics store covers several clusters. Servers
/// outside Kubernetes may have `instance` as their only label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
    /// One server.
    Server,
    /// One pod, regardless of its address.
    Pod,
    /// One store, from the metrics of its servers.
    Store,
    /// One member of a replicated store, from the metrics of its leader.
    Member,
    /// One store, from the metrics of an operator. The label `namespace` is the operator's namespace, not the store's.
    StoreOfOperator,
    /// One pool of a server.
    Pool,
    /// One operator.
    Operator,
    /// All operators of one installation.
    Installation,
    /// All servers of one namespace.
    Namespace,
    /// All servers or operators.
    Job,
}

impl By {
    /// The labels, in the order in which an expression lists them.
    #[must_use]
    pub const fn labels(self) -> &'static [&'static str] {
        match self {
            Self::Server => &["cluster", "namespace", "kvsstore", "pod", "instance"],
            Self::Pod => &["cluster", "namespace", "kvsstore", "pod"],
            Self::Store => &["cluster", "namespace", "kvsstore"],
            Self::Member => &["cluster", "namespace", "kvsstore", "member"],
            Self::StoreOfOperator => &["cluster", "store_namespace", "store"],
            Self::Pool => &["cluster", "namespace", "kvsstore", "pod", "instance", "pool"],
            Self::Operator => &["cluster", "namespace", "pod"],
            Self::Installation | Self::Namespace => &["cluster", "namespace"],
            Self::Job => &["job"],
        }
    }

    /// Parses the name of a label set in an expression, such as `server` in `by (%server, le)`.
    ///
    /// # Panics
    /// If the name is unknown. The tests catch such a bug.
    pub(super) fn of_word(word: &str) -> Self {
        match word {
            "server" => Self::Server,
            "pod" => Self::Pod,
            "store" => Self::Store,
            "member" => Self::Member,
            "storeOfOperator" => Self::StoreOfOperator,
            "pool" => Self::Pool,
            "operator" => Self::Operator,
            "installation" => Self::Installation,
            "namespace" => Self::Namespace,
            _ => panic!("%{word} is not a set of labels"),
        }
    }
}
