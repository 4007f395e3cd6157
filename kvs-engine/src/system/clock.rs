//! `Clock` provides the current time, which the engines compare with the expiry times of keys.
//!
//! Invariant: the time never goes backwards and never stops. If the system clock is set back, an expired key must not
//! reappear, and a key that is set to expire in a minute must live for a minute. The one exception is a follower in a
//! replicated store: it takes its time from the leader, and does not decide when keys expire.

use std::ops::RangeInclusive;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::system::sync::StdArc;

/// A smaller lead over the machine's clock is ignored, because time also passes between reading the two clocks.
const MIN_LEAD_MS: u64 = 1_000;
/// The value of `State::followed_lead_ms` while the clock follows no other clock.
const NOT_FOLLOWING: u64 = u64::MAX;
const NS_PER_MS: u64 = 1_000_000;
/// A larger jump of the machine's clock is a *step*, which can be [held](Clock::hold_steps).
const MAX_DRIFT_NS: u64 = 1_000 * NS_PER_MS;

/// The clock that decides whether a key has expired. It counts milliseconds since 1970.
#[derive(Clone, Default)]
pub struct Clock {
    /// The state of a clock for tests; `None` for the system clock, which all stores of a process share.
    state: Option<StdArc<State>>,
}

/// The current time is `passed_ns() + offset_ns`. With rounded parts, the sum would run up to a millisecond ahead, and a
/// write could get a time after its acknowledgement.
struct State {
    machine_ns: Box<dyn Fn() -> u64 + Send + Sync>,
    /// The start of the monotonic time; `None` in a clock for tests, where time does not pass by itself.
    began: Option<Instant>,
    /// Grows when the machine's clock jumps forward, unless this clock follows another one.
    offset_ns: AtomicU64,
    /// The lead of the followed clock over the clock of its machine.
    followed_lead_ms: AtomicU64,
    holds_steps: AtomicBool,
}

static SYSTEM: LazyLock<State> = LazyLock::new(State::system);

impl State {
    fn new(machine_ns: Box<dyn Fn() -> u64 + Send + Sync>, began: Option<Instant>) -> Self {
        Self {
            machine_ns,
            began,
            offset_ns: AtomicU64::new(0),
            followed_lead_ms: AtomicU64::new(NOT_FOLLOWING),
            holds_steps: AtomicBool::new(false),
        }
    }

    fn system() -> Self {
        let machine_ns = || nanoseconds(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        Self::new(Box::new(machine_ns), Some(Instant::now()))
    }

    fn passed_ns(&self) -> u64 {
        self.began.map_or(0, |began| nanoseconds(began.elapsed()))
    }

    /// The offset with which this millisecond begins now.
    fn offset_for(&self, time_ms: u64) -> u64 {
        time_ms.saturating_mul(NS_PER_MS).saturating_sub(self.passed_ns())
    }

    fn followed_lead_ms(&self) -> Option<u64> {
        Some(self.followed_lead_ms.load(Ordering::Relaxed)).filter(|lead_ms| *lead_ms != NOT_FOLLOWING)
    }
}

impl Clock {
    /// Creates a clock for tests that gets the time from `read`. If `read` goes backwards, the clock keeps returning
    /// the highest time so far.
    pub fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { state: Some(StdArc::new(State::new(Box::new(move || read().saturating_mul(NS_PER_MS)), None))) }
    }

    fn state(&self) -> &State {
        self.state.as_deref().unwrap_or_else(|| &SYSTEM)
    }

    /// The current time, in milliseconds since 1970.
    #[must_use]
    pub fn now(&self) -> u64 {
        let state = self.state();
        let at_least = if state.followed_lead_ms().is_some() { 0 } else { (state.machine_ns)() };
        let passed_ns = state.passed_ns();
        let mut offset_ns = state.offset_ns.load(Ordering::Relaxed);
        let jump_ns = at_least.saturating_sub(passed_ns).saturating_sub(offset_ns);
        if jump_ns > 0 && (jump_ns <= MAX_DRIFT_NS || !state.holds_steps.load(Ordering::Relaxed)) {
            offset_ns += jump_ns;
            offset_ns = state.offset_ns.fetch_max(offset_ns, Ordering::Relaxed).max(offset_ns);
        }
        passed_ns.saturating_add(offset_ns) / NS_PER_MS
    }

    /// Makes the clock ignore forward steps of the machine's clock from now on, or follow them again. To follow a single
    /// step, call [`advance_to`](Self::advance_to).
    pub fn hold_steps(&self, holds: bool) {
        // A new clock has not read the machine's yet.
        let _ = self.now();
        self.state().holds_steps.store(holds, Ordering::Relaxed);
    }

    /// Whether the machine's clock is ahead by a step that this clock [holds](Self::hold_steps).
    #[must_use]
    pub fn has_held_step(&self) -> bool {
        // Without a held step, `now` is at least the earlier time of the machine.
        self.state().followed_lead_ms().is_none() && self.machine_time() > self.now() + 1
    }

    /// Moves the clock forward to `time` if the clock is behind. The members of a replicated store use this method to
    /// follow their leader's clock. Advancing the default clock affects all stores of the process.
    pub fn advance_to(&self, time: u64) {
        let state = self.state();
        state.offset_ns.fetch_max(state.offset_for(time), Ordering::Relaxed);
    }

    /// The time of the machine's clock, which can jump in both directions.
    #[must_use]
    pub fn machine_time(&self) -> u64 {
        (self.state().machine_ns)() / NS_PER_MS
    }

    /// How far this clock is ahead of the machine's clock, in milliseconds. The two differ after the machine's clock
    /// was set back. A clock that follows another one reports the lead of that clock.
    #[must_use]
    pub fn lead_ms(&self) -> u64 {
        let own_lead_ms = || Some(self.now().saturating_sub(self.machine_time())).filter(|lead| *lead >= MIN_LEAD_MS);
        self.state().followed_lead_ms().or_else(own_lead_ms).unwrap_or(0)
    }

    /// Follows another clock, whose time is now within `time`, and ignores the machine's clock until
    /// [`stop_following`](Self::stop_following). `lead_ms` is the [`lead_ms`](Self::lead_ms) of the other clock.
    pub fn follow(&self, time: RangeInclusive<u64>, lead_ms: u64) {
        let state = self.state();
        state.followed_lead_ms.store(lead_ms, Ordering::Relaxed);
        let [earliest, latest] = [time.start(), time.end()].map(|time| state.offset_for(*time));
        state.offset_ns.fetch_min(latest, Ordering::Relaxed);
        state.offset_ns.fetch_max(earliest, Ordering::Relaxed);
    }

    /// Continues from the current time, and moves forward with the machine's clock again.
    pub fn stop_following(&self) {
        self.state().followed_lead_ms.store(NOT_FOLLOWING, Ordering::Relaxed);
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

impl std::fmt::Debug for Clock {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Clock").field(&self.now()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_following_clock_forgets_and_ignores_jumps_of_its_machine() {
        let machine = StdArc::new(AtomicU64::new(900_000));
        let read = StdArc::clone(&machine);
        let clock = Clock::new(move || read.load(Ordering::SeqCst));
        assert_eq!((clock.now(), clock.lead_ms()), (900_000, 0));
        clock.follow(5_000..=5_010, 2_000);
        assert_eq!((clock.now(), clock.lead_ms()), (5_010, 2_000));

        machine.store(1_000, Ordering::SeqCst);
        clock.stop_following();
        assert_eq!((clock.now(), clock.lead_ms()), (5_010, 4_010));
        machine.store(6_000, Ordering::SeqCst);
        assert_eq!((clock.now(), clock.lead_ms()), (6_000, 0));
    }

    #[test]
    fn a_held_step_counts_only_when_it_is_followed() {
        let machine = StdArc::new(AtomicU64::new(900_000));
        let read = StdArc::clone(&machine);
        let clock = Clock::new(move || read.load(Ordering::SeqCst));
        clock.hold_steps(true);
        machine.store(900_500, Ordering::SeqCst);
        assert_eq!((clock.now(), clock.has_held_step()), (900_500, false));

        machine.store(990_000, Ordering::SeqCst);
        assert_eq!((clock.now(), clock.lead_ms(), clock.has_held_step()), (900_500, 0, true));
        clock.advance_to(clock.machine_time());
        assert_eq!((clock.now(), clock.has_held_step()), (990_000, false));
    }

    #[test]
    fn the_clock_does_not_run_ahead_of_its_machine() {
        let clock = Clock { state: Some(StdArc::new(State::system())) };
        let end = clock.now() + 20;
        loop {
            let (now, machine) = (clock.now(), clock.machine_time());
            assert!(now <= machine, "{now} is after {machine}");
            if now > end {
                break;
            }
        }
    }
}
