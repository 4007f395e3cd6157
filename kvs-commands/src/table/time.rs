//! Converts the times in commands. A time is in seconds or milliseconds, and is either a duration or a Unix timestamp.
//!
//! Clients send and receive the times of the system clock. The engine's clock never goes back, so it is ahead of the
//! system clock after that clock was set back.

use kvs_engine::Clock;

use crate::args::integer;
use crate::value::{Failure, Result};

/// The latest time of a field in Redis, in the year 4199.
const MAX_FIELD_TIME: u64 = (1 << 46) - 1;

/// How to interpret a time: its unit, and whether it is a duration or a Unix timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Unit {
    milliseconds: i64,
    is_timestamp: bool,
}

pub(super) const SECONDS: Unit = Unit { milliseconds: 1000, is_timestamp: false };
pub(super) const MILLISECONDS: Unit = Unit { milliseconds: 1, is_timestamp: false };
pub(super) const UNIX_SECONDS: Unit = Unit { is_timestamp: true, ..SECONDS };
pub(super) const UNIX_MILLISECONDS: Unit = Unit { is_timestamp: true, ..MILLISECONDS };

impl Unit {
    /// The unit of the option `ex`, `px`, `exat` or `pxat`.
    pub(super) fn of_option(option: &str) -> Option<Self> {
        match option {
            "ex" => Some(SECONDS),
            "px" => Some(MILLISECONDS),
            "exat" => Some(UNIX_SECONDS),
            "pxat" => Some(UNIX_MILLISECONDS),
            _ => None,
        }
    }

    /// Parses a time, and returns it as the expiry time of a key. Every time before 1970 becomes 0.
    pub(super) fn time(self, word: &[u8], now: u64, command: &str) -> Result<u64> {
        let (start, lead_ms) = if self.is_timestamp { (0, Clock::default().lead_ms()) } else { (now, 0) };
        let time = integer(word)?.checked_mul(self.milliseconds).and_then(|time| time.checked_add_unsigned(start));
        Ok(u64::try_from(time.ok_or_else(|| out_of_range(command))?).map_or(0, |time| time + lead_ms))
    }

    /// Like [`time`](Self::time), for the commands that refuse zero and negative numbers.
    pub(super) fn positive_time(self, word: &[u8], now: u64, command: &str) -> Result<u64> {
        if integer(word)? > 0 { self.time(word, now, command) } else { Err(out_of_range(command)) }
    }

    /// Like [`time`](Self::time), for a field of a hash.
    pub(super) fn field_time(self, word: &[u8], now: u64, command: &str) -> Result<u64> {
        if integer(word)? < 0 {
            return Err(Failure::invalid("invalid expire time, must be >= 0"));
        }
        let time = self.time(word, now, command)?;
        if time <= MAX_FIELD_TIME + Clock::default().lead_ms() { Ok(time) } else { Err(out_of_range(command)) }
    }

    /// The expiry time of a key in this unit, rounded to the nearest whole number.
    pub(super) fn number(self, expires_at: u64, now: u64) -> u64 {
        let unit = self.milliseconds.unsigned_abs();
        self.since_start(expires_at, now).saturating_add(unit / 2) / unit
    }

    /// The expiry time of a field in this unit, which Redis rounds up.
    pub(super) fn field_number(self, expires_at: u64, now: u64) -> u64 {
        self.since_start(expires_at, now).div_ceil(self.milliseconds.unsigned_abs())
    }

    /// The milliseconds from now or from 1970 to a time.
    fn since_start(self, time: u64, now: u64) -> u64 {
        time.saturating_sub(if self.is_timestamp { Clock::default().lead_ms() } else { now })
    }
}

fn out_of_range(command: &str) -> Failure {
    Failure::invalid(format_args!("invalid expire time in '{command}' command"))
}
