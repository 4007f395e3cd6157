//! `Progress`: shows the progress of an import or export on standard error, as a bar on a terminal and as plain lines
//! elsewhere.
//!
//! ```text
//!  45 % [#########-----------] 123456 keys, 84000/s, 0:12 left
//! ```

use std::io::Write as _;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::error::Error;
use crate::output::{self, Output};

/// The interval between updates of the bar.
const REDRAW: Duration = Duration::from_millis(200);
/// The interval between plain lines.
const PLAIN: Duration = Duration::from_secs(10);
/// The width of the bar in characters. The bar and the numbers beside it fit into 80 columns.
const BAR_CHARACTERS: u64 = 20;

/// Counts keys and shows the count at intervals.
pub(crate) struct Progress {
    /// The operation in the past tense, such as `imported`.
    verb: &'static str,
    begin: Instant,
    /// The number of keys processed in this run.
    pub(crate) keys: u64,
    /// Whether to draw a bar instead of plain lines.
    pub(crate) has_bar: bool,
    is_hidden: bool,
    /// The time of the last update.
    shown: Instant,
    /// The amount of work, in bytes or in keys; `None` if it is unknown, as for a pipe.
    total: Option<u64>,
    /// The part of `total` that earlier runs completed.
    start: u64,
    /// The part of `total` that is complete, including earlier runs.
    pub(crate) done: u64,
}

impl Progress {
    /// Starts measuring. `start` is the part of `total` that earlier runs completed.
    pub(crate) fn new(verb: &'static str, start: u64, total: Option<u64>) -> Self {
        let begin = Instant::now();
        let has_bar = output::is_redrawable(&std::io::stderr());
        Self { verb, begin, keys: 0, has_bar, is_hidden: false, shown: begin, total, start, done: start }
    }

    /// Adds `keys` to the key count, and updates the display if an update is due. `done` is the completed part of
    /// `total`.
    pub(crate) fn count(&mut self, keys: u64, done: u64) {
        self.keys += keys;
        self.done = done;
        if !self.is_hidden && self.shown.elapsed() >= self.interval() {
            self.shown = Instant::now();
            self.show(&self.line(self.begin.elapsed()));
        }
    }

    /// The time between two updates of the display.
    pub(crate) const fn interval(&self) -> Duration {
        if self.has_bar { REDRAW } else { PLAIN }
    }

    /// Keeps counting, but leaves the display to another line until the end.
    pub(crate) fn hide(&mut self) {
        self.is_hidden = true;
    }

    /// Shows the final count.
    pub(crate) fn finish(&self) {
        let elapsed = self.begin.elapsed();
        let seconds = elapsed.as_secs_f64();
        let line = format!("{} {} keys in {seconds:.1} s ({}/s)", self.verb, self.keys, self.rate(elapsed));
        self.show(&line);
        output::end_redrawn();
    }

    /// Prints the result if the format is JSON, such as `{"imported":3,"keys_per_second":30,"seconds":0.1}`.
    pub(crate) fn report(&self, output: Output) -> Result<(), Error> {
        let elapsed = self.begin.elapsed();
        let (seconds, rate) = (elapsed.as_secs_f64(), self.rate(elapsed));
        output.done(&json!({self.verb: self.keys, "seconds": seconds, "keys_per_second": rate}))
    }

    fn line(&self, elapsed: Duration) -> String {
        let line = format!("{} keys, {}/s", self.keys, self.rate(elapsed));
        let Some(total) = self.total.filter(|total| *total > 0) else { return line };
        let percent = self.done.min(total).saturating_mul(100) / total;
        // Estimate the remaining time at the rate of this run.
        let done_now = self.done.saturating_sub(self.start).max(1);
        let left_s = elapsed.as_millis() * u128::from(total.saturating_sub(self.done)) / u128::from(done_now) / 1000;
        let full = percent * BAR_CHARACTERS / 100;
        let bar: String = (0..BAR_CHARACTERS).map(|index| if index < full { '#' } else { '-' }).collect();
        format!("{percent:3} % [{bar}] {line}, {}:{:02} left", left_s / 60, left_s % 60)
    }

    /// Keys per second.
    fn rate(&self, elapsed: Duration) -> u64 {
        let microseconds = elapsed.as_micros().max(1);
        u64::try_from(u128::from(self.keys) * 1_000_000 / microseconds).unwrap_or(u64::MAX)
    }

    pub(crate) fn show(&self, line: &str) {
        if self.has_bar {
            output::redraw(line);
        } else {
            // If standard error is closed, the failure can't be reported.
            let _ = writeln!(std::io::stderr(), "{line}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_time_uses_the_rate_of_this_run() {
        let line = |start, done, total| {
            let mut progress = Progress::new("imported", start, total);
            progress.count(30, done);
            progress.line(Duration::from_secs(10))
        };
        assert_eq!(line(500, 750, Some(1_000)), " 75 % [###############-----] 30 keys, 3/s, 0:10 left");
        assert_eq!(line(0, 250, None), "30 keys, 3/s");
        assert_eq!(line(0, 0, Some(0)), "30 keys, 3/s");
    }

    #[test]
    fn the_bar_fits_a_terminal() {
        let mut progress = Progress::new("imported", 0, Some(10_000_000));
        progress.keys = 9_999_999;
        progress.done = 4_500_000;
        let line = progress.line(Duration::from_secs(100));
        assert!(line.starts_with(" 45 % [#########-----------] 9999999 keys, ") && line.len() <= 80, "{line}");
    }
}
