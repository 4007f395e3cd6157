//! Decides whether an archive is current enough for a restore. The callers only fetch the facts.
//!
//! Invariant: `before-flush` is refused if a flush may be missing, because an earlier flush would take its place.

use super::time::Until;

/// What an archive lacks of its store.
#[derive(Debug, Clone, Default)]
pub struct Backlog {
    /// The last time of the present data in the archive, if it is known.
    pub end_ms: Option<u64>,
    /// Whether the caller still waits for the archiver.
    pub can_wait: bool,
    /// Why the archive does not keep up. That of an idle store is behind without a fault.
    pub fault: Option<String>,
    /// `None` if the caller has not read the store's log.
    pub log: Option<Unarchived>,
}

/// The entries of a log after the last archived one.
#[derive(Debug, Clone, Copy, Default)]
pub struct Unarchived {
    /// Whether they may change a key.
    pub has_changes: bool,
    /// Whether they may have a flush.
    pub has_flush: bool,
    /// Whether they are the latest writes, and the restore deletes them.
    pub will_be_lost: bool,
}

/// What a restore does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The archive has all writes up to the point.
    Current,
    /// The caller asks again.
    Wait,
    /// The restore warns of this cause, and continues.
    Warn(String),
    /// The missing writes would move the point.
    Refuse {
        /// Such as `the last flush`.
        missing: &'static str,
        /// Why the archive is behind.
        cause: String,
    },
}

impl Backlog {
    /// Decides for a restore to `until` that was asked for at the time `asked_ms`.
    #[must_use]
    pub fn decide(&self, until: Until, asked_ms: u64) -> Decision {
        let needed_ms = match until {
            Until::Time(at) | Until::LatestBy(at) | Until::BeforeFlush(Some(at)) => at.min(asked_ms),
            Until::Latest | Until::BeforeFlush(None) => asked_ms,
        };
        if self.end_ms >= Some(needed_ms) {
            return Decision::Current;
        }
        if self.can_wait {
            return Decision::Wait;
        }
        let cause = match &self.fault {
            Some(fault) => fault.clone(),
            None if self.log.is_some_and(|log| log.has_changes || log.has_flush) => {
                "the archiver has not copied the last writes".to_owned()
            }
            None => return Decision::Current,
        };
        let missing = match until {
            Until::BeforeFlush(None) if self.log.is_none_or(|log| log.has_flush) => "the last flush",
            Until::Latest if self.log.is_some_and(|log| log.will_be_lost) => "the latest writes",
            _ => return Decision::Warn(cause),
        };
        Decision::Refuse { missing, cause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_writes_that_would_move_the_point_refuse_it() {
        let decide = |backlog: &Backlog| {
            [Until::Time(5), Until::Time(15), Until::Latest, Until::BeforeFlush(None)].map(|until| {
                match backlog.decide(until, 20) {
                    Decision::Current => "current",
                    Decision::Wait => "wait",
                    Decision::Warn(_) => "warn",
                    Decision::Refuse { .. } => "refuse",
                }
            })
        };
        let idle = Backlog { end_ms: Some(10), ..Backlog::default() };
        let faulty = Backlog { fault: Some("down".into()), ..idle.clone() };
        let writes = Unarchived { has_changes: true, ..Unarchived::default() };
        let with = |log| Backlog { log: Some(log), ..idle.clone() };
        assert_eq!(decide(&idle), ["current"; 4]);
        assert_eq!(decide(&Backlog { can_wait: true, ..faulty.clone() }), ["current", "wait", "wait", "wait"]);
        assert_eq!(decide(&faulty), ["current", "warn", "warn", "refuse"]);
        assert_eq!(decide(&with(writes)), ["current", "warn", "warn", "warn"]);
        assert_eq!(decide(&with(Unarchived { has_flush: true, ..writes })), ["current", "warn", "warn", "refuse"]);
        assert_eq!(decide(&with(Unarchived { will_be_lost: true, ..writes })), ["current", "warn", "refuse", "warn"]);
    }
}
