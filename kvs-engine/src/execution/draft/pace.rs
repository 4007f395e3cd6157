//! Defines `Pace`, which tells whether a small collection changes often enough for a journal. Only memory has it, so a
//! collection that is read from its record begins as idle.

/// A collection is *busy* after this many changes, each soon after the one before.
const BUSY_CHANGES: u8 = 6;
const MAX_BUSY_PAUSE_MS: u64 = 1000;

/// The recent changes of a collection. Those of one millisecond count as one, because they may share a round.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Pace {
    changes: u8,
    changed_at: u64,
}

impl Pace {
    /// The pace after a change at the time `now`.
    pub(crate) const fn after_change(self, now: u64) -> Self {
        let changes = match now.saturating_sub(self.changed_at) {
            0 => self.changes,
            1..=MAX_BUSY_PAUSE_MS => self.changes.saturating_add(1),
            _ => 1,
        };
        Self { changes, changed_at: now }
    }

    pub(crate) const fn is_busy(self, now: u64) -> bool {
        self.changes >= BUSY_CHANGES && now.saturating_sub(self.changed_at) <= MAX_BUSY_PAUSE_MS
    }
}
