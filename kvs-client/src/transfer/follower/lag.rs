//! `Lag`: shows how far the target is behind the source, and how long the application would have to stop.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::changes::Side;
use crate::transfer::progress::Progress;

/// A long pass determines the estimate for this time, because a large collection may change only now and then.
const MEMORY: Duration = Duration::from_secs(60);

pub(super) struct Lag {
    source: Side,
    quiet_time: Duration,
    /// The target has all changes of the source before this time; `None` while all keys are mirrored.
    in_step_at: Cell<Option<Instant>>,
    /// The duration and the end of the longest recent pass.
    longest: Cell<(Duration, Instant)>,
}

impl Lag {
    pub(super) fn new(source: Side, quiet_time: Duration) -> Self {
        Self { source, quiet_time, in_step_at: Cell::new(None), longest: Cell::new((Duration::ZERO, Instant::now())) }
    }

    /// Records a pass that has just ended.
    pub(super) fn record(&self, began: Instant) {
        self.in_step_at.set(Some(began));
        let (longest, ended) = self.longest.get();
        if began.elapsed() > longest || ended.elapsed() > MEMORY {
            self.longest.set((began.elapsed(), Instant::now()));
        }
    }

    /// Shows nothing until the next pass ends.
    pub(super) fn hide(&self) {
        self.in_step_at.set(None);
    }

    /// The stop takes the rest of the pass in progress, and then one more pass, during which the quiet time runs.
    pub(super) fn expected_stop(&self) -> String {
        let (pass, _) = self.longest.get();
        format!("expected stop: up to {} s", (pass + pass.max(self.quiet_time)).as_secs() + 1)
    }

    pub(super) async fn show(&self) -> Infallible {
        let display = Progress::new("copied", 0, None);
        loop {
            sleep(display.interval()).await;
            if let Some(at) = self.in_step_at.get() {
                let seconds = at.elapsed().as_secs_f64();
                display.show(&format!("{seconds:.1} s behind {}; {}", self.source, self.expected_stop()));
            }
        }
    }
}
