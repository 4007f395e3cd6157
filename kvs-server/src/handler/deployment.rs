//! `Deployment` names each way in which the requests of a member take another course than those of a single server.

/// What the server does by itself, and what it leaves to the leader of its group.
#[derive(Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each place asks for its own reason, and `new` decides them together"
)]
pub(crate) struct Deployment {
    /// Whether all requests about keys wait in one queue, which keeps their order. On a single server, only the writes
    /// that depend on values do, and the others run at once.
    pub(crate) queues_all_requests: bool,
    /// Whether a read that skips that queue needs a confirmation of the leader.
    pub(crate) confirms_reads: bool,
    /// Whether this server turns a lifetime into the time of an expiry.
    pub(crate) has_own_clock: bool,
    /// Whether a request may run on another server. It then takes its scripts along, and may wait for the network.
    pub(crate) forwards_requests: bool,
    /// Whether the history for watches begins with the first watch. A member has it from its log.
    pub(crate) starts_history: bool,
}

impl Deployment {
    pub(super) const fn new(is_member: bool) -> Self {
        Self {
            queues_all_requests: is_member,
            confirms_reads: is_member,
            has_own_clock: !is_member,
            forwards_requests: is_member,
            starts_history: !is_member,
        }
    }
}
