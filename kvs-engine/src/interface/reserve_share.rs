//! Defines `ReserveShare`, which says how long a full disk accepts a request.

/// The quarters of the reserve that a request may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReserveShare {
    /// The request fails as soon as the disk is full.
    Nothing = 0,
    /// It adds to a collection.
    Producer = 1,
    /// Its client has credit, like a worker that starts.
    Credit = 2,
    /// It hands out a job. The last quarter stays for putting that job back.
    Handout = 3,
    /// It adds no data, or belongs to a worker. Only the log can refuse it.
    All = 4,
}

impl ReserveShare {
    /// Whether the request counts as growth, and not as a step towards freeing space.
    pub(crate) fn is_growth(self) -> bool {
        self < Self::Handout
    }

    /// Whether a full disk accepts the request. `used_quarters` returns by how many quarters of the reserve the data has
    /// grown since the disk is full, or `None` without a reserve.
    pub fn fits(self, used_quarters: impl FnOnce() -> Option<u64>) -> bool {
        self == Self::All || used_quarters().map_or(!self.is_growth(), |used| used < self as u64)
    }
}
