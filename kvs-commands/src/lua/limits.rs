//! The limits of a running script, and `Guard`, which remembers the first one that the script exceeded.
//!
//! Invariant: after a limit is exceeded, every check fails. Luau checks at each call, return, loop iteration and step
//! of a pattern, so `pcall` can't keep the script alive.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::value::Failure;

/// Applies separately to the Lua heap, the reply, the arguments of a command and the output of a codec.
pub(super) const MAX_MEMORY_BYTES: usize = 64 << 20;
/// The nesting of JSON and MessagePack. The codecs recurse, on a stack of 2 MiB.
pub(super) const MAX_CODEC_DEPTH: usize = 128;
/// The values that a codec returns at once, as in Redis.
pub(super) const MAX_RESULTS: usize = 8000;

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
    exceeded: OnceLock<Failure>,
}

impl Guard {
    pub(super) fn new(time_limit: Duration) -> Self {
        Self { time_limit, created: Instant::now(), deadline_ns: AtomicU64::new(u64::MAX), exceeded: OnceLock::new() }
    }

    /// Starts the time of a script.
    pub(super) fn start(&self) {
        let deadline = self.created.elapsed() + self.time_limit;
        self.deadline_ns.store(u64::try_from(deadline.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    /// Fails if the script must end.
    pub(super) fn check(&self) -> mlua::Result<()> {
        if self.exceeded.get().is_some()
            || self.created.elapsed().as_nanos() > u128::from(self.deadline_ns.load(Relaxed))
        {
            return Err(self.exceed(Limit::Time));
        }
        Ok(())
    }

    /// Fails if the script may not hold `bytes` outside of the Lua heap.
    pub(super) fn check_size(&self, bytes: usize) -> mlua::Result<()> {
        if bytes > MAX_MEMORY_BYTES { Err(self.exceed(Limit::Memory)) } else { Ok(()) }
    }

    /// Appends to the output of a codec, within the memory limit.
    pub(super) fn append(&self, output: &mut Vec<u8>, bytes: &[u8]) -> mlua::Result<()> {
        self.check_size(output.len() + bytes.len())?;
        output.extend_from_slice(bytes);
        Ok(())
    }

    /// Like [`check`](Self::check), and also fails if a codec may not go to this depth.
    pub(super) fn check_depth(&self, depth: usize) -> mlua::Result<()> {
        if depth > MAX_CODEC_DEPTH { Err(self.exceed(Limit::Nesting)) } else { self.check() }
    }

    /// Records `failure` unless the script has failed before, and returns an error that unwinds the script.
    pub(super) fn abort(&self, failure: Failure) -> mlua::Error {
        self.exceeded.get_or_init(|| failure);
        mlua::Error::runtime("the script exceeded a limit")
    }

    /// The error for the client, if the script exceeded a limit.
    pub(super) fn failure(&self) -> Option<Failure> {
        self.exceeded.get().cloned()
    }

    /// Like [`abort`](Self::abort), for a limit of the interpreter.
    pub(super) fn exceed(&self, limit: Limit) -> mlua::Error {
        let advice =
            if matches!(limit, Limit::Time) { "; the server's setting maxScriptMs sets this limit" } else { "" };
        let limit = match limit {
            Limit::Nesting => format!("nesting limit of {MAX_CODEC_DEPTH} levels in JSON and MessagePack"),
            Limit::Time => format!("time limit of {} ms", self.time_limit.as_millis()),
            Limit::Memory => format!("memory limit of {} MiB", MAX_MEMORY_BYTES >> 20),
            Limit::Recursion => "recursion limit of 20000 calls, or 200 through built-in functions".to_owned(),
            Limit::Search => "search limit of 2^28 for the length of a string times that of its pattern".to_owned(),
        };
        self.abort(Failure::too_large(format_args!("the script exceeded the {limit}{advice}")))
    }
}
