//! The limits of a running script, and `Guard`, which remembers the first one that the script exceeded.
//!
//! Invariant: after a limit is exceeded, every check fails. Luau checks at each call, return, loop iteration and step
//! of a pattern, so `pcall` can't keep the script alive.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use kvs_memory::caps;
use mlua::Lua;

use crate::value::Failure;

/// The nesting of JSON and MessagePack. The codecs recurse, on a stack of 2 MiB.
pub(super) const MAX_CODEC_DEPTH: usize = 128;
/// The values that a codec returns at once, as in Redis.
pub(super) const MAX_RESULTS: usize = 8000;
/// Reading the clock takes longer than most steps of a script, so only one of this many steps reads it.
const STEPS_PER_CHECK: u32 = 16;
/// Lua values from this many bytes of input take at most a few MiB.
pub(super) const MAX_SMALL_BYTES: usize = 16 * 1024;

thread_local! {
    /// The steps that the running script may take before its next check. It stays 0 after a limit is exceeded.
    static FREE_STEPS: Cell<u32> = const { Cell::new(0) };
}

/// Counts a short step of the running script, and returns whether it needs a [check](Guard::check).
#[inline]
pub(super) fn is_check_due() -> bool {
    FREE_STEPS.replace(FREE_STEPS.get().saturating_sub(1)) == 0
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Limit {
    Time,
    Memory,
    /// Luau's own limits of nested calls.
    Recursion,
    /// The limit in prelude.lua for a search that can't be interrupted.
    Search,
    /// [`MAX_CODEC_DEPTH`].
    Nesting,
}

pub(super) struct Guard {
    time_limit: Duration,
    created: Instant,
    /// Nanoseconds after `created`.
    deadline_ns: AtomicU64,
    memory_bytes: AtomicUsize,
    exceeded: OnceLock<Failure>,
}

impl Guard {
    pub(super) fn new(time_limit: Duration) -> Self {
        Self {
            time_limit,
            created: Instant::now(),
            deadline_ns: AtomicU64::new(u64::MAX),
            memory_bytes: caps::AMPLE_SCRIPT_BYTES.into(),
            exceeded: OnceLock::new(),
        }
    }

    /// The limit that applies separately to the Lua heap, the reply, the arguments of a command and the output of a codec.
    pub(super) fn memory_bytes(&self) -> usize {
        self.memory_bytes.load(Relaxed)
    }

    /// Starts the time of a script, and sets its memory.
    pub(super) fn start(&self) {
        self.memory_bytes.store(caps::running_script(), Relaxed);
        let deadline = self.created.elapsed() + self.time_limit;
        self.deadline_ns.store(u64::try_from(deadline.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    /// Fails if the script must end.
    pub(super) fn check(&self) -> mlua::Result<()> {
        if self.exceeded.get().is_some()
            || self.created.elapsed().as_nanos() > u128::from(self.deadline_ns.load(Relaxed))
            || kvs_engine::deadline::check().is_err()
        {
            return Err(self.exceed(Limit::Time));
        }
        FREE_STEPS.set(STEPS_PER_CHECK - 1);
        Ok(())
    }

    /// Like [`check`](Self::check), for a short step. It may notice the end of the time a few steps later.
    pub(super) fn step(&self) -> mlua::Result<()> {
        if is_check_due() { self.check() } else { Ok(()) }
    }

    /// Fails if the script may not hold `bytes` outside of the Lua heap.
    pub(super) fn check_size(&self, bytes: usize) -> mlua::Result<()> {
        if bytes > self.memory_bytes() { Err(self.exceed(Limit::Memory)) } else { Ok(()) }
    }

    /// Appends to the output of a codec, within the memory limit.
    pub(super) fn append(&self, output: &mut Vec<u8>, bytes: &[u8]) -> mlua::Result<()> {
        self.check_size(output.len() + bytes.len())?;
        output.extend_from_slice(bytes);
        Ok(())
    }

    /// Like [`step`](Self::step), and also fails if a codec may not go to this depth.
    pub(super) fn check_depth(&self, depth: usize) -> mlua::Result<()> {
        if depth > MAX_CODEC_DEPTH { Err(self.exceed(Limit::Nesting)) } else { self.step() }
    }

    /// Records `failure` unless the script has failed before, and returns an error that unwinds the script.
    pub(super) fn abort(&self, failure: Failure) -> mlua::Error {
        self.exceeded.get_or_init(|| failure);
        FREE_STEPS.set(0);
        mlua::Error::runtime("the script exceeded a limit")
    }

    /// The error for the client, if the script exceeded a limit.
    pub(super) fn failure(&self) -> Option<Failure> {
        self.exceeded.get().cloned()
    }

    /// Like [`abort`](Self::abort), for a limit of the interpreter.
    pub(super) fn exceed(&self, limit: Limit) -> mlua::Error {
        let advice = match limit {
            Limit::Time => "; the server's setting maxScriptMs sets this limit",
            Limit::Memory if self.memory_bytes() < caps::AMPLE_SCRIPT_BYTES => "; raise the server's memory limit",
            _ => "",
        };
        let limit = match limit {
            Limit::Nesting => format!("nesting limit of {MAX_CODEC_DEPTH} levels in JSON and MessagePack"),
            Limit::Time => format!("time limit of {} ms", self.time_limit.as_millis()),
            Limit::Memory => format!("memory limit of {} MiB", self.memory_bytes() >> 20),
            Limit::Recursion => "recursion limit of 20000 calls, or 200 through built-in functions".to_owned(),
            Limit::Search => "search limit of 2^28 for the length of a string times that of its pattern".to_owned(),
        };
        self.abort(Failure::too_large(format_args!("the script exceeded the {limit}{advice}")))
    }
}

/// Runs `work`, which creates Lua values. Under a memory limit, mlua makes a protected call for each of them. So the
/// limit is lifted for work that `is_small`, unless the script has reached the limit.
pub(super) fn creating<T>(lua: &Lua, is_small: bool, work: impl FnOnce() -> mlua::Result<T>) -> mlua::Result<T> {
    if !is_small {
        return work();
    }
    let limit_bytes = lua.set_memory_limit(0)?;
    if lua.used_memory() >= limit_bytes {
        lua.set_memory_limit(limit_bytes)?;
    }
    let result = work();
    lua.set_memory_limit(limit_bytes).and(result)
}
