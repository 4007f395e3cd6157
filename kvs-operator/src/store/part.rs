//! Defines `Part`, the result of reconciling one optional feature of a store.

use std::time::Duration;

use crate::problem::Problem;
use crate::runtime::condition::ConditionValue;

/// The time until the next reconcile while a part waits for something that no watch reports.
pub(super) const RETRY: Duration = Duration::from_secs(10);

/// What the archive, the tokens, a hand-over or a restore in place add to the status. The default adds nothing.
#[derive(Default)]
pub(super) struct Part {
    /// The type and the value of its own condition.
    pub(super) condition: Option<(&'static str, ConditionValue)>,
    /// A problem for the condition Degraded.
    pub(super) fault: Option<Problem>,
    /// The longest time until the next reconcile.
    pub(super) next_reconcile: Option<Duration>,
}

impl Part {
    /// A part with a condition. If `should_hold`, the store is reconciled again until the condition holds.
    pub(super) fn with_condition(name: &'static str, value: Option<ConditionValue>, should_hold: bool) -> Self {
        let next_reconcile = value.as_ref().filter(|value| should_hold && !value.is_true()).map(|_| RETRY);
        Self { condition: value.map(|value| (name, value)), fault: None, next_reconcile }
    }
}
