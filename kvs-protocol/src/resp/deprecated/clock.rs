//! Converts the times in RESP commands. A time is in seconds or milliseconds, and is either a duration or a Unix
//! timestamp.

use crate::request::Expiry;
use crate::response::TimeLeft;

/// An upper bound for the current time, in milliseconds since 1970. A duration is refused if adding it to this bound
/// would overflow.
const LATEST_NOW_MS: i64 = 1 << 43;

/// How to interpret a time argument: its unit, and whether it is a duration or a Unix timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    unit_ms: i64,
    /// Whether the time counts from 1970.
    is_absolute: bool,
}

impl Clock {
    pub(super) const SECONDS: Self = Self { unit_ms: 1000, is_absolute: false };
    pub(super) const MILLISECONDS: Self = Self { unit_ms: 1, is_absolute: false };

    pub(super) const fn absolute(self) -> Self {
        Self { is_absolute: true, ..self }
    }

    /// The clock of the option `EX`, `PX`, `EXAT` or `PXAT`.
    pub(super) fn of(option: &[u8]) -> Option<Self> {
        let clocks = [
            ("EX", Self::SECONDS),
            ("PX", Self::MILLISECONDS),
            ("EXAT", Self::SECONDS.absolute()),
            ("PXAT", Self::MILLISECONDS.absolute()),
        ];
        clocks.into_iter().find_map(|(name, clock)| option.eq_ignore_ascii_case(name.as_bytes()).then_some(clock))
    }

    /// Converts `time` from this clock's unit to milliseconds; `None` if the result is out of range.
    pub(super) fn milliseconds(self, time: i64) -> Option<i64> {
        let time = time.checked_mul(self.unit_ms)?;
        let latest = if self.is_absolute { i64::MAX } else { i64::MAX - LATEST_NOW_MS };
        (time <= latest).then_some(time)
    }

    /// Converts `milliseconds` to an `Expiry`. A time in the past yields an expiry that removes the key.
    pub(super) fn expiry(self, milliseconds: i64) -> Expiry {
        match u64::try_from(milliseconds) {
            Ok(time) if self.is_absolute => Expiry::At(time),
            Ok(time @ 1..) => Expiry::After(time),
            _ => Expiry::At(0),
        }
    }

    /// Converts an expiry to the unit of this clock, rounded to the nearest whole number.
    pub(super) fn number(self, time: TimeLeft) -> i64 {
        let time = if self.is_absolute { time.at_ms } else { time.left_ms };
        i64::try_from(time).unwrap_or(i64::MAX).saturating_add(self.unit_ms / 2) / self.unit_ms
    }
}
