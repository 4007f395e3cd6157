//! `Group`: connections with the same requests and the same `Pace`.

/// When requests are sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Pace {
    /// Closed loop: a connection sends `depth` requests as soon as all its pending requests have completed.
    Closed,
    /// Open loop: the group sends this many requests per second in total, each at its due time.
    PerSecond(f64),
}

/// Connections with the same behaviour.
#[derive(Debug, Clone)]
pub struct Group {
    /// The number of connections.
    pub connections: usize,
    /// Maximum number of pending requests per connection.
    pub depth: usize,
    /// When requests are sent.
    pub pace: Pace,
    /// Percentage of sets; the other requests are gets.
    pub set_percent: u64,
    /// Number of keys. Each request selects one of them.
    pub keys: u64,
    /// If `Some`, the group writes each key once, in order, starting at this index, and then stops.
    pub once_from: Option<u64>,
}

impl Group {
    /// Closed loops that send only sets.
    #[must_use]
    pub const fn sets(connections: usize, depth: usize, keys: u64) -> Self {
        Self { connections, depth, pace: Pace::Closed, set_percent: 100, keys, once_from: None }
    }

    /// Closed loops that send only gets.
    #[must_use]
    pub const fn gets(connections: usize, depth: usize, keys: u64) -> Self {
        Self { set_percent: 0, ..Self::sets(connections, depth, keys) }
    }

    /// The same group with another pace.
    #[must_use]
    pub const fn at(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }
}
