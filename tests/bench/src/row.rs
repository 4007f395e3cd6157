//! Defines `Row` and `RowResult`. A row of the results has one value per store, and each store's ratio to our store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::measure::Metrics;

/// The name of our own store, with which all others are compared.
pub const OURS: &str = "ours";

/// The metrics of all stores and rounds of a figure, and its failures.
#[derive(Debug, Default)]
pub struct Measured {
    /// The metrics by store, in the order of the rounds.
    pub metrics: BTreeMap<String, Vec<Metrics>>,
    /// Descriptions of failed measurements.
    pub failures: Vec<String>,
}

/// Whether higher or lower values are better.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Better {
    /// Higher is better, as for a rate.
    Higher,
    /// Lower is better, as for a time or a size.
    Lower,
}

/// The definition of a row.
#[derive(Debug)]
pub struct Row {
    /// The name of the measurement.
    pub name: String,
    unit: &'static str,
    metric: String,
    prefix: String,
    better: Better,
}

impl Row {
    /// A row that shows one metric.
    pub fn new(name: &str, unit: &'static str, metric: &'static str, better: Better) -> Self {
        Self { name: name.to_owned(), unit, metric: metric.to_owned(), prefix: String::new(), better }
    }

    /// Restricts the row to one of several measurements in a round. The row then takes its value and costs from the
    /// metrics whose names have this prefix.
    #[must_use]
    pub fn of_part(mut self, prefix: &str) -> Self {
        self.metric = format!("{prefix}{}", self.metric);
        self.prefix = prefix.to_owned();
        self
    }

    /// Computes the row's values; `None` if our store has no value.
    pub fn result(&self, measured: &Measured) -> Option<RowResult> {
        let ours = measured.metrics.get(OURS)?;
        let mut spread = BTreeMap::new();
        let mut beside = BTreeMap::new();
        let (mut peers, mut ratio) = (BTreeMap::new(), BTreeMap::new());
        for (peer, rounds) in &measured.metrics {
            let Some(value) = median(values(rounds, &self.metric)) else { continue };
            let name = peer.clone();
            let all = values(rounds, &self.metric);
            let bound = |start: f64, pick: fn(f64, f64) -> f64| rounded(all.iter().copied().fold(start, pick));
            spread.insert(name.clone(), [bound(f64::INFINITY, f64::min), bound(f64::NEG_INFINITY, f64::max)]);
            beside.insert(name.clone(), Beside::of(rounds, &self.prefix));
            if peer == OURS {
                continue;
            }
            peers.insert(name.clone(), rounded(value));
            // Compute ratios per round, so that a slowdown of a whole round cancels out.
            let ratios = ours.iter().zip(rounds).filter_map(|(ours, theirs)| {
                let (ours, theirs) = (*ours.get(&self.metric)?, *theirs.get(&self.metric)?);
                let ratio = if self.better == Better::Higher { ours / theirs } else { theirs / ours };
                ratio.is_finite().then_some(ratio)
            });
            if let Some(ratio_of_peer) = median(ratios.collect()) {
                ratio.insert(name, rounded(ratio_of_peer));
            }
        }
        let value = median(values(ours, &self.metric))?;
        let loads = measured.metrics.values().flatten().filter_map(|metrics| metrics.get("load").copied());
        Some(RowResult {
            bench: self.name.clone(),
            unit: self.unit.to_owned(),
            ours: rounded(value),
            rounds: ours.len(),
            load: rounded(median(loads.collect()).unwrap_or(0.0)),
            better: if self.better == Better::Higher { "higher" } else { "lower" }.to_owned(),
            peers,
            ratio,
            spread,
            beside,
        })
    }
}

/// A row's values: one line of engine.jsonl or server.jsonl. The first seven fields are the summary.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RowResult {
    /// The name of the measurement.
    pub bench: String,
    /// The unit of the values.
    pub unit: String,
    /// Our median.
    pub ours: f64,
    /// The peers' medians.
    pub peers: BTreeMap<String, f64>,
    /// For each peer, how many times better our store is. This is the median of the per-round ratios.
    pub ratio: BTreeMap<String, f64>,
    /// The number of rounds for our store.
    pub rounds: usize,
    /// The median of the load averages after each measurement.
    pub load: f64,
    /// Whether a higher or a lower value is better.
    pub better: String,
    /// The minimum and maximum over the rounds, by store.
    pub spread: BTreeMap<String, [f64; 2]>,
    /// The costs, by store.
    pub beside: BTreeMap<String, Beside>,
}

/// The costs and conditions of a measurement, as medians over the rounds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Beside {
    /// CPU time per operation, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_us_per_op: Option<f64>,
    /// Bytes written to the device per operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_bytes_per_op: Option<f64>,
    /// The median latency of the fsync probe, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe_us: Option<f64>,
    /// The load average.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<f64>,
    /// Resident memory at the end of the measurement, in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resident_mib: Option<f64>,
}

impl Beside {
    /// The column titles, in the order of the fields.
    pub const TITLES: [&str; 5] = ["cpu us/op", "device B/op", "probe us", "load", "resident MiB"];

    /// The recorded values, with their titles.
    pub fn noted(&self) -> impl Iterator<Item = (&'static str, f64)> {
        let Self { cpu_us_per_op, device_bytes_per_op, probe_us, load, resident_mib } = *self;
        let values = [cpu_us_per_op, device_bytes_per_op, probe_us, load, resident_mib];
        Self::TITLES.into_iter().zip(values).filter_map(|(title, value)| Some((title, value?)))
    }

    fn of(rounds: &[Metrics], prefix: &str) -> Self {
        let of = |metric: &str| {
            let part = values(rounds, &format!("{prefix}{metric}"));
            median(if part.is_empty() { values(rounds, metric) } else { part }).map(rounded)
        };
        Self {
            cpu_us_per_op: of("cpu_us"),
            device_bytes_per_op: of("device_bytes"),
            probe_us: of("probe_us"),
            load: of("load"),
            resident_mib: of("resident_mib"),
        }
    }
}

fn values(rounds: &[Metrics], metric: &str) -> Vec<f64> {
    rounds.iter().filter_map(|metrics| metrics.get(metric).copied()).collect()
}

/// The median.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.len() {
        0 => None,
        length if length % 2 == 1 => Some(values[middle]),
        _ => Some(f64::midpoint(values[middle - 1], values[middle])),
    }
}

/// Rounds to four significant digits, because further digits are noise.
fn rounded(value: f64) -> f64 {
    if value == 0.0 || !value.is_finite() {
        return value;
    }
    let digits = 3.0 - value.abs().log10().floor();
    if digits <= 0.0 { value.round() } else { (value * 10f64.powf(digits)).round() / 10f64.powf(digits) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(ours: &[f64], heed: &[f64]) -> Measured {
        let rounds = |values: &[f64]| {
            values.iter().map(|value| Metrics::from([("seconds".to_owned(), *value)])).collect::<Vec<_>>()
        };
        let metrics = BTreeMap::from([(OURS.to_owned(), rounds(ours)), ("naive".to_owned(), rounds(heed))]);
        Measured { metrics, ..Measured::default() }
    }

    #[test]
    fn a_ratio_above_one_always_means_that_ours_is_better() {
        let measured = measured(&[2.0, 2.0, 4.0], &[4.0, 4.0, 8.0]);
        let lower = Row::new("row", "s", "seconds", Better::Lower).result(&measured).unwrap();
        assert!((lower.ratio["naive"] - 2.0).abs() < 1e-9);
        let higher = Row::new("row", "1/s", "seconds", Better::Higher).result(&measured).unwrap();
        assert!((higher.ratio["naive"] - 0.5).abs() < 1e-9);
        assert_eq!((lower.spread["ours"], lower.rounds), ([2.0, 4.0], 3));
    }

    #[test]
    fn numbers_keep_four_digits() {
        assert!((rounded(123_456.0) - 123_456.0).abs() < 1e-9);
        assert!((rounded(1.234_56) - 1.235).abs() < 1e-9);
        assert!((rounded(0.000_123_456) - 0.000_123_5).abs() < 1e-12);
    }
}
