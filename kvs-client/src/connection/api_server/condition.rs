//! Defines `Condition`: one condition of a custom resource, compared with the generation of its spec.

use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use k8s_openapi::jiff::Timestamp;
use kvs_resources::crd::ConditionType;

/// The type of a condition. Those that only some stores have are constants in [`kvs_resources::reasons`].
pub(crate) trait ConditionName {
    fn text(self) -> &'static str;
}

impl ConditionName for ConditionType {
    fn text(self) -> &'static str {
        self.as_str()
    }
}

impl ConditionName for &'static str {
    fn text(self) -> &'static str {
        self
    }
}

/// A condition of an object's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) holds: bool,
    pub(crate) reason: String,
    pub(crate) message: String,
    /// Whether the condition describes the current spec.
    pub(crate) is_current: bool,
    /// The time of the last transition.
    pub(crate) since: Timestamp,
}

impl Condition {
    /// `generation` is that of the object's spec.
    pub(crate) fn new(condition: &meta::Condition, generation: Option<i64>) -> Self {
        Self {
            holds: condition.status == "True",
            reason: condition.reason.trim().to_owned(),
            message: condition.message.trim().to_owned(),
            is_current: condition.observed_generation.is_none() || condition.observed_generation >= generation,
            since: condition.last_transition_time.0,
        }
    }

    pub(super) fn find(conditions: &[meta::Condition], name: &str, generation: Option<i64>) -> Option<Self> {
        conditions.iter().find(|condition| condition.type_ == name).map(|found| Self::new(found, generation))
    }

    /// The reason and the message as one sentence.
    pub(crate) fn summary(&self) -> String {
        match (self.reason.as_str(), self.message.as_str()) {
            ("", message) => message.to_owned(),
            (reason, "") => reason.to_owned(),
            (reason, message) => format!("{reason}: {message}"),
        }
    }
}
