//! Defines `Source`, the data that a restore reads in its directory or bucket.

use crate::archive::Until;

/// What a restore reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The backup that the location names.
    Backup,
    /// The newest backup of a store in the location.
    Newest,
    /// A point of the archive in the location.
    Point(Until),
}

impl Source {
    /// The source that `--until` and `--newest` name.
    #[must_use]
    pub const fn of_flags(until: Option<Until>, is_newest: bool) -> Self {
        match until {
            Some(until) => Self::Point(until),
            None if is_newest => Self::Newest,
            None => Self::Backup,
        }
    }
}
