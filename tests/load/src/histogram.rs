//! `Histogram`: counts values in buckets whose width grows with the value (after HdrHistogram by Gil Tene).
//!
//! Invariants: a reported quantile is between `exact` and `exact * (1 + 1/256)`. The maximum is exact.

/// Each power of two is divided into `2^STEP_BITS` buckets.
const STEP_BITS: u32 = 8;
const STEPS: u64 = 1 << STEP_BITS;
/// The number of buckets. Each power of two has `STEPS` buckets, and each value below `STEPS` has its own bucket.
const BUCKETS: usize = (64 - STEP_BITS as usize + 1) << STEP_BITS;

/// Counts of numbers.
#[derive(Debug, Clone)]
pub struct Histogram {
    counts: Vec<u64>,
    total: u64,
    highest: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: vec![0; BUCKETS], total: 0, highest: 0 }
    }
}

impl Histogram {
    /// Counts a number.
    pub fn record(&mut self, number: u64) {
        self.counts[bucket_of(number)] += 1;
        self.total += 1;
        self.highest = self.highest.max(number);
    }

    /// How many values were recorded.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.total
    }

    /// The largest recorded value; 0 if the histogram is empty.
    #[must_use]
    pub const fn highest(&self) -> u64 {
        self.highest
    }

    /// The quantile at `share`, which ranges from 0 to 1. Returns 0 if the histogram is empty.
    #[must_use]
    pub fn quantile(&self, share: f64) -> u64 {
        // The total is far below 2^52, so it converts to `f64` exactly.
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the result is between 0 and the total"
        )]
        let wanted = ((self.total as f64 * share).ceil() as u64).clamp(1, self.total.max(1));
        let mut seen = 0;
        for (bucket, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= wanted {
                return highest_of(bucket).min(self.highest);
            }
        }
        self.highest
    }

    /// Adds the counts of another histogram.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(&other.counts) {
            *count += more;
        }
        self.total += other.total;
        self.highest = self.highest.max(other.highest);
    }
}

fn bucket_of(number: u64) -> usize {
    let doubling = (64 - STEP_BITS).saturating_sub(number.leading_zeros());
    // Within a power of two, the bits after the leading 1 select the bucket.
    let step = (number >> doubling.saturating_sub(1)) & (STEPS - 1);
    ((doubling as usize) << STEP_BITS) | usize::try_from(step).expect("the step is below the number of steps")
}

fn highest_of(bucket: usize) -> u64 {
    let (doubling, step) = (bucket >> STEP_BITS, bucket as u64 & (STEPS - 1));
    if doubling == 0 {
        return step;
    }
    let shift = doubling - 1;
    ((STEPS | step) << shift) | ((1 << shift) - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bounds_are_close_to_their_values() {
        for number in (0..5_000).chain([1 << 20, (1 << 40) + 12_345, u64::MAX / 3, u64::MAX]) {
            let highest = highest_of(bucket_of(number));
            assert!(highest >= number, "{number} is above its bucket's {highest}");
            assert!(highest - number <= number / STEPS, "{number} is far below its bucket's {highest}");
        }
    }

    #[test]
    fn quantiles_are_close_and_the_maximum_is_exact() {
        let mut histogram = Histogram::default();
        assert_eq!((histogram.quantile(0.5), histogram.highest()), (0, 0));
        (1..=100_000).for_each(|number| histogram.record(number));
        for (share, exact) in [(0.5, 50_000), (0.99, 99_000), (0.999, 99_900), (1.0, 100_000)] {
            let reported = histogram.quantile(share);
            assert!((exact..=exact + exact / STEPS).contains(&reported), "{share}: {reported}");
        }
        let mut other = Histogram::default();
        other.record(7_000_000);
        histogram.add(&other);
        assert_eq!((histogram.total(), histogram.highest()), (100_001, 7_000_000));
    }
}
