//! Summarizes samples of durations.

use std::time::Duration;

/// A duration in nanoseconds.
pub fn nanoseconds(duration: &Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The `share` quantile of `values`, such as the median for 0.5. Returns zero if `values` is empty.
pub fn quantile(mut values: Vec<u64>, share: f64) -> f64 {
    if values.is_empty() {
        return 0.0;
    }
    values.sort_unstable();
    let place = ((values.len() - 1) as f64 * share).ceil();
    values[(place as usize).min(values.len() - 1)] as f64
}

#[cfg(test)]
mod tests {
    use super::quantile;

    #[test]
    fn quantiles_of_empty_small_and_large_samples() {
        assert!(quantile(vec![], 0.5).abs() < f64::EPSILON);
        assert!((quantile(vec![3, 1, 2], 0.5) - 2.0).abs() < f64::EPSILON);
        assert!((quantile((1..=1_000).rev().collect(), 0.999) - 1_000.0).abs() < 1.5);
    }
}
