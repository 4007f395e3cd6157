//! `Scale`: a full run, or a quick smoke test.

/// The size of a run.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    /// The number by which key and operation counts are divided: 1 in a full run, 20 in a quick run.
    divisor: u64,
    /// Overrides the number of rounds of every figure.
    rounds: Option<usize>,
    /// The number by which the length of a measurement is divided, while its data keeps its size.
    shortening: u32,
}

impl Scale {
    /// The scale of a full run, or of a quick run with a twentieth of the counts.
    pub fn new(is_quick: bool, rounds: Option<usize>) -> Self {
        Self { divisor: if is_quick { 20 } else { 1 }, rounds: rounds.or(is_quick.then_some(1)), shortening: 1 }
    }

    /// Divides [`requests`](Self::requests) and [`seconds`](Self::seconds) by `shortening`.
    #[must_use]
    pub fn shortened(self, shortening: u32) -> Self {
        Self { shortening, ..self }
    }

    /// Scales the number of requests that a measurement sends.
    pub fn requests(self, requests: u64) -> u64 {
        self.count(requests / u64::from(self.shortening))
    }

    /// Scales a count.
    pub fn count(self, count: u64) -> u64 {
        (count / self.divisor).max(1)
    }

    /// Scales a duration in seconds. A quick run divides the duration by four.
    pub fn seconds(self, seconds: f64) -> f64 {
        let seconds = seconds / f64::from(self.shortening);
        if self.divisor > 1 { seconds / 4.0 } else { seconds }
    }

    /// The number of rounds to run: the override if there is one, and otherwise the figure's default `rounds`.
    pub fn rounds(self, rounds: usize) -> usize {
        self.rounds.unwrap_or(rounds)
    }
}
