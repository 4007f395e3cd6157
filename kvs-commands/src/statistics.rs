//! Counts the calls of each Redis command, for `INFO commandstats`.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Identifies a command by a hash of its name. Unlike the name, it fits into an atomic variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandId(pub(crate) u32);

impl CommandId {
    /// The id of input that is not a command.
    pub(crate) const NONE: Self = Self(0);

    pub(crate) const fn of(name: &str) -> Self {
        let (mut hash, mut rest) = (0u32, name.as_bytes());
        while let [byte, later @ ..] = rest {
            (hash, rest) = ((hash ^ *byte as u32).wrapping_mul(0x0100_0193), later);
        }
        Self(hash)
    }
}

/// How the calls of a command have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// With a reply.
    Done,
    /// With an error of the command.
    Failed,
    /// Without running, for example because a permission is missing.
    Rejected,
}

/// The counters of all commands since the server started.
#[derive(Debug, Default)]
pub struct Statistics {
    /// In ascending order, with one element of `counters` for each.
    ids: Vec<CommandId>,
    counters: Vec<Counters>,
}

#[derive(Debug, Default)]
struct Counters {
    name: &'static str,
    /// The calls of each [`Ending`].
    calls: [AtomicU64; 3],
    microseconds: AtomicU64,
}

impl Statistics {
    pub(crate) fn new(names: impl Iterator<Item = &'static str>) -> Self {
        let mut names: Vec<_> = names.map(|name| (CommandId::of(name), name)).collect();
        names.sort_unstable();
        let (ids, counters) =
            names.into_iter().map(|(id, name)| (id, Counters { name, ..Counters::default() })).unzip();
        Self { ids, counters }
    }

    /// Counts calls that took this long together.
    pub fn record(&self, command: CommandId, calls: u64, ending: Ending, took: Duration) {
        let Some(counters) = self.find(command) else { return };
        counters.calls[ending as usize].fetch_add(calls, Ordering::Relaxed);
        counters.microseconds.fetch_add(took.as_micros().try_into().unwrap_or(0), Ordering::Relaxed);
    }

    pub(crate) fn reset(&self) {
        let counters = self.counters.iter().flat_map(|it| it.calls.iter().chain([&it.microseconds]));
        counters.for_each(|counter| counter.store(0, Ordering::Relaxed));
    }

    /// The name of a command, such as `client|list`.
    #[must_use]
    pub fn name_of(&self, command: CommandId) -> Option<&'static str> {
        self.find(command).map(|counters| counters.name)
    }

    /// The fields of `INFO commandstats`, for the commands that were called.
    pub(crate) fn fields(&self) -> Vec<(String, String)> {
        let field = |Counters { name, calls, microseconds }: &Counters| {
            let [done, failed, rejected] = calls.each_ref().map(|calls| calls.load(Ordering::Relaxed));
            let (calls, usec) = (done + failed, microseconds.load(Ordering::Relaxed));
            let mean = usec as f64 / calls.max(1) as f64;
            let text = format!(
                "calls={calls},usec={usec},usec_per_call={mean:.2},rejected_calls={rejected},failed_calls={failed}"
            );
            (calls + rejected > 0).then(|| (format!("cmdstat_{name}"), text))
        };
        let mut fields: Vec<_> = self.counters.iter().filter_map(field).collect();
        fields.sort_unstable();
        fields
    }

    fn find(&self, command: CommandId) -> Option<&Counters> {
        self.ids.binary_search(&command).ok().map(|index| &self.counters[index])
    }
}
