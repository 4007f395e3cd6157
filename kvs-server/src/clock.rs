//! Reads the clock with which the engine expires keys.

use kvs_engine::Clock;

/// The current time in milliseconds since 1970, from the clock that the engine uses to expire keys.
pub(crate) fn now_ms() -> u64 {
    Clock::default().now()
}

/// How far the engine's clock is ahead of the system clock, in milliseconds. The two differ after the system clock is
/// set back, because the engine's clock never goes back. Clients send and receive system times.
pub(crate) fn clock_lead_ms() -> u64 {
    Clock::default().lead_ms()
}
