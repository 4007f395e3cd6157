//! Lists the cap of each holder whose memory grows with the load. The table in docs/reference/limits.md repeats them.
//!
//! A lasting holder has a [`Cap`], which is a share of the memory limit. Requests and replies get a share of the memory
//! that is free.
//!
//! Invariant: no cap ever reaches zero, so a server whose index fills its memory can still remove keys.

use crate::account::ACCOUNT;

const MIB: usize = 1024 * 1024;
/// While the account is short, each [`Cap`] is divided by this number.
const SHORTAGE_DIVISOR: usize = 4;
/// A share of the free memory is at least `1 / FLOOR_SHARE` of the limit.
const FLOOR_SHARE: usize = 32;

/// Hot keys, and the pages and journals of large collections. The least used ones go.
pub const HOT_KEYS: Cap = Cap { share: 8, most_bytes: 128 * MIB };
/// The recent changes from which a watch can resume. The oldest ones go.
pub const HISTORY: Cap = Cap { share: 16, most_bytes: 16 * MIB };
/// The records that wait for the disk, in each log. The group at the disk takes as much again. Further writes wait.
pub const WAITING_RECORDS: Cap = Cap { share: 32, most_bytes: 64 * MIB };
/// The entries that a leader has not applied yet. It holds about four copies of them. Further rounds wait.
pub const UNAPPLIED_ROUNDS: Cap = Cap { share: 32, most_bytes: 32 * MIB };
/// The requests that a member has sent to the leader: the small ones, and as much again for large ones. The results that
/// the leader has not sent to a follower take the same. Further requests wait.
pub const FORWARDED: Cap = Cap { share: 128, most_bytes: 4 * MIB };
/// The source and the bytecode of cached scripts. The least used ones go.
pub const SCRIPTS: Cap = Cap { share: 32, most_bytes: 32 * MIB };
/// The heap of the interpreter between two scripts. A larger interpreter is replaced.
pub const IDLE_INTERPRETER: Cap = Cap { share: 32, most_bytes: 16 * MIB };
/// The buffers of long replies that have been sent, for the next ones. Further buffers are freed.
pub const SPARE_BUFFERS: Cap = Cap { share: 32, most_bytes: 32 * MIB };
/// The keys that tracking clients have read. Some are invalidated.
pub const TRACKED_KEYS: Cap = Cap { share: 32, most_bytes: 16 * MIB };
/// The unread messages of all subscribers. Stalled subscribers are disconnected, and at twice the cap slow ones too.
pub const MESSAGES: Cap = Cap { share: 16, most_bytes: 32 * MIB };
/// The order of the blocked clients of a group, on its leader. That order is forgotten.
pub const WAITING_ORDER: Cap = Cap { share: 32, most_bytes: 16 * MIB };

/// The cap of a lasting holder.
#[derive(Debug, Clone, Copy)]
pub struct Cap {
    /// The holder gets `1 / share` of the memory limit.
    share: usize,
    most_bytes: usize,
}

impl Cap {
    /// The cap under this memory limit, while the account is not short.
    #[inline]
    #[must_use]
    pub fn under(self, limit_bytes: usize) -> usize {
        self.most_bytes.min(limit_bytes / self.share)
    }

    /// The cap now.
    #[inline]
    #[must_use]
    pub fn bytes(self) -> usize {
        now(self.under(ACCOUNT.assigned_bytes()))
    }
}

/// What is left of a cap now.
#[inline]
#[must_use]
pub fn now(cap_bytes: usize) -> usize {
    if ACCOUNT.is_short() { cap_bytes / SHORTAGE_DIVISOR } else { cap_bytes }
}

/// The cap of subscriptions, watched keys and the keys of blocked commands, while the account is not short. A leader
/// also lists the subscriptions of all members. Without a limit, the cap is enough for over a million subscriptions.
#[must_use]
pub fn registrations(is_replicated: bool) -> usize {
    let share = if is_replicated { 8 } else { 4 };
    if ACCOUNT.is_assigned() { ACCOUNT.assigned_bytes() / share } else { 512 * MIB }
}

/// The cap of the requests and replies of all connections, which hold `held_bytes`. They may exceed it by half, and each
/// is copied once more.
#[must_use]
pub fn in_flight(held_bytes: usize) -> usize {
    share_of_free(|free_bytes| (free_bytes + held_bytes).saturating_sub(ACCOUNT.kept_bytes()) * 2 / 5)
}

/// The cap of the heap of a running script. Its reply, and the encoded reply, may each take as much again.
#[must_use]
pub fn running_script() -> usize {
    share_of_free(|free_bytes| free_bytes / 3).min(AMPLE_SCRIPT_BYTES)
}

/// See [`running_script`].
pub const AMPLE_SCRIPT_BYTES: usize = 64 * MIB;

/// The memory that stays free for the copies of the longest value, on its way to the log.
#[must_use]
pub const fn kept(value_bytes: usize, is_replicated: bool) -> usize {
    value_bytes * if is_replicated { 8 } else { 3 }
}

/// The memory that the changes of a request may always take, even if the account is empty.
#[must_use]
pub fn granted_changes(limit_bytes: usize) -> usize {
    limit_bytes / 16
}

fn share_of_free(share: impl FnOnce(usize) -> usize) -> usize {
    if !ACCOUNT.is_assigned() {
        return usize::MAX;
    }
    ACCOUNT.refresh();
    share(ACCOUNT.free_bytes()).max(ACCOUNT.assigned_bytes() / FLOOR_SHARE)
}
