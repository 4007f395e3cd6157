//! Runs Lua scripts as Redis 7.0 does. The interpreter is Luau, which accepts Lua 5.1 and can be interrupted.
//!
//! Invariants:
//! - A script reaches only its arguments and the function that runs commands. It leaves nothing for the next script.
//! - A script that exceeds a limit ends, even inside `pcall`, and its Lua state is replaced.
//! - Loading and finding a script never wait for a running one.

mod arg_table;
mod bit;
mod cache;
mod callees;
mod cjson;
mod cmsgpack;
mod commands;
mod compiler;
mod errors;
#[cfg(any(test, fuzzing))]
#[cfg_attr(not(fuzzing), expect(unreachable_pub, reason = "only the build for fuzzers exports it"))]
pub mod fuzzing;
mod library;
mod limits;
mod numbers;
mod random;
mod redis;
mod reply;
mod script;
mod stack;
mod state;
mod structs;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use kvs_engine::MemoryBudget;
use kvs_engine::limits::ProgramLimits;

use self::cache::Cache;
pub(crate) use self::callees::{Callee, Callees};
pub(crate) use self::script::Script;
use self::state::State;
use crate::credit::Accounts;
use crate::job_keys::JobKeys;
use crate::queue_ages::QueueAges;
use crate::report::Reporter;
use crate::shards::Shards;
use crate::turns::Turns;
use crate::value::{Failure, Value};

/// The cache of scripts and the Lua state of one server, and the limits of its requests.
pub struct Scripts {
    /// No script is compiled or run under this lock.
    cache: Mutex<Cache>,
    /// The state between two scripts. A running script takes it out, so a panic drops it.
    idle: Mutex<Option<State>>,
    time_limit: Duration,
    program_limits: ProgramLimits,
    pub(crate) memory_budget: Option<MemoryBudget>,
    pub(crate) shards: OnceLock<Arc<Shards>>,
    pub(crate) reporter: OnceLock<Box<dyn Reporter>>,
    pub(crate) accounts: Accounts,
    /// On a leader, the order of the blocked clients of all members.
    pub turns: Turns,
    pub(crate) callees: Callees,
    /// The keys in which the store keeps jobs.
    pub job_keys: Arc<JobKeys>,
    /// How long the jobs of the measured queues have waited.
    pub queue_ages: QueueAges,
    /// The requests that have run for long.
    pub long_runs: crate::long_runs::LongRuns,
}

// Released as unwind safe. The server's reporter hides that from the compiler, but it is set once, and only reads.
impl std::panic::UnwindSafe for Scripts {}
impl std::panic::RefUnwindSafe for Scripts {}

impl Default for Scripts {
    fn default() -> Self {
        Self::with_time_limit(crate::limits::DEFAULT_SCRIPT_TIME)
    }
}

impl std::fmt::Debug for Scripts {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Scripts").finish_non_exhaustive()
    }
}

impl Scripts {
    fn with_time_limit(time_limit: Duration) -> Self {
        Self::with_limits(time_limit, ProgramLimits::default())
    }

    /// Whether the store has or is getting several shards.
    pub(crate) fn is_split(&self) -> bool {
        self.shards.get().is_some_and(|shards| shards.is_split())
    }

    /// An empty cache. `program_limits` apply to commands and transactions too.
    #[must_use]
    pub fn with_limits(time_limit: Duration, program_limits: ProgramLimits) -> Self {
        Self {
            cache: Mutex::default(),
            idle: Mutex::default(),
            time_limit,
            program_limits,
            memory_budget: None,
            shards: OnceLock::new(),
            reporter: OnceLock::new(),
            accounts: Accounts::default(),
            turns: Turns::default(),
            callees: Callees::default(),
            job_keys: Arc::default(),
            queue_ages: QueueAges::default(),
            long_runs: Default::default(),
        }
    }

    /// Refuses each command, transaction and script whose changes exceed this budget.
    #[must_use]
    pub fn with_memory_budget(self, budget: MemoryBudget) -> Self {
        Self { memory_budget: Some(budget), ..self }
    }

    /// Keeps scripts and transactions in one slot from now on, or counts those that leave it.
    pub fn report_to(&self, shards: &Arc<Shards>) {
        self.shards.get_or_init(|| Arc::clone(shards));
    }

    /// Lets `INFO` describe the server in scripts and transactions.
    pub fn set_reporter(&self, reporter: impl Reporter + 'static) {
        self.reporter.get_or_init(|| Box::new(reporter));
    }

    /// The limits of every request.
    #[must_use]
    pub fn program_limits(&self) -> ProgramLimits {
        self.program_limits
    }

    /// Compiles a script and adds it to the cache, unless it is there.
    pub(crate) fn load(&self, source: &[u8]) -> Result<Arc<Script>, Failure> {
        let digest = script::digest_of(source);
        if let Some(script) = locked(&self.cache).get(&digest) {
            return Ok(script);
        }
        let script = Arc::new(Script::compile(digest, source)?);
        locked(&self.cache).insert(Arc::clone(&script));
        Ok(script)
    }

    /// The cached script with this SHA-1, in upper or lower case.
    pub(crate) fn find(&self, digest: &[u8]) -> Option<Arc<Script>> {
        let mut digest = <[u8; 40]>::try_from(digest).ok()?;
        digest.make_ascii_lowercase();
        locked(&self.cache).get(str::from_utf8(&digest).ok()?)
    }

    /// Empties the cache.
    pub(crate) fn flush(&self) {
        *locked(&self.cache) = Cache::default();
    }

    /// The number of cached scripts, and the bytes of their source and bytecode.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        locked(&self.cache).size()
    }

    /// Runs a script. `call` runs one command, whose name comes first, and returns its reply.
    ///
    /// An ordinary error of the script is a [`Value::Error`], and its earlier writes stay. `Err` means that the script
    /// exceeded a limit, and that the caller must undo it.
    pub(crate) fn run(
        &self,
        script: &Script,
        keys: &[&[u8]],
        args: &[&[u8]],
        call: &mut dyn FnMut(&[&[u8]]) -> Value,
    ) -> Result<Value, Failure> {
        let idle = locked(&self.idle).take();
        let mut state = idle.map_or_else(|| State::new(self.time_limit), Ok)?;
        let reply = state.run(script, keys, args, call)?;
        if state.is_worth_keeping() {
            *locked(&self.idle) = Some(state);
        }
        Ok(reply)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
