//! Defines `Problem`, which describes why a store or a backup does not match its spec. The status modules turn problems
//! into conditions and events.

/// A reason why a store or a backup does not match its spec.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The machine-readable `reason` of the resulting condition.
    pub reason: &'static str,
    /// The message for the user, which says what is wrong, where, and how to fix it.
    pub message: String,
    /// The effect on the store or backup.
    pub effect: Effect,
    /// Set for pod failures that other modules handle specially. Those modules match on this field instead of comparing
    /// `reason` strings.
    pub pod_failure: Option<PodFailure>,
}

/// A kind of pod failure that the operator handles specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodFailure {
    /// The node can't pull the image of a container.
    ImagePull,
    /// The server has exited, but is not crash-looping.
    ServerExit,
}

/// The effect of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The problem resolves without a user's action. The pods wait until then.
    Waits,
    /// The operator does not create or change pods until a user resolves the problem.
    Blocks,
    /// A user must resolve the problem, but it blocks nothing else.
    Degrades,
}

impl Problem {
    /// A problem that resolves itself.
    #[must_use]
    pub fn waits(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), effect: Effect::Waits, pod_failure: None }
    }

    /// A problem that blocks changes until a user resolves it.
    #[must_use]
    pub fn blocks(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), effect: Effect::Blocks, pod_failure: None }
    }

    /// A problem that a user must resolve but that blocks nothing else.
    #[must_use]
    pub(crate) fn degrades(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), effect: Effect::Degrades, pod_failure: None }
    }
}
