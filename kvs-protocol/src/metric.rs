//! Describes an exported metric: its name, kind, unit, labels and help. The server and the operator each have a
//! catalogue of these descriptions. The registration, documentation, dashboards and alert rules are generated from the
//! catalogues or checked against them.
//!
//! Invariants:
//! * A name ends with its base unit. A counter's name has `_total` after the unit.
//! * Each label has a fixed set of values.
//! * Each metric states the question that it answers for an administrator.

/// The kind of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// Counts observations in buckets whose upper bounds begin at `first` and grow by `factor`.
    Histogram {
        /// The upper bound of the first bucket.
        first: f64,
        /// Ratio of the upper bounds of two successive buckets.
        factor: f64,
        /// Number of buckets, not counting the `+Inf` bucket.
        count: usize,
    },
}

/// The unit of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A count. The name of the metric specifies what is counted.
    Count,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
    /// Seconds since 1970.
    Timestamp,
    /// 1 or 0.
    Flag,
    /// The value is always 1, and the labels carry the information.
    Info,
}

impl Unit {
    /// The unit as text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Seconds => "seconds",
            Self::Bytes => "bytes",
            Self::Timestamp => "seconds since 1970",
            Self::Flag => "0 or 1",
            Self::Info => "1",
        }
    }

    /// The suffix that a metric with this unit must have in its name, before any `_total`.
    const fn suffix(self) -> &'static str {
        match self {
            Self::Count | Self::Flag => "",
            Self::Seconds => "_seconds",
            Self::Bytes => "_bytes",
            Self::Timestamp => "_timestamp_seconds",
            Self::Info => "_info",
        }
    }
}

/// One metric.
#[derive(Debug, Clone, Copy)]
pub struct Metric {
    /// The name of the metric.
    pub name: &'static str,
    /// Counter, gauge or histogram.
    pub kind: Kind,
    /// The unit of the values.
    pub unit: Unit,
    /// The names of the labels. Each label has a fixed set of values.
    pub labels: &'static [&'static str],
    /// The help text, in full sentences.
    pub help: &'static str,
    /// The administrator's question that the metric answers.
    pub question: &'static str,
}

impl Metric {
    /// Checks the metric against the invariants of this module.
    ///
    /// # Errors
    /// A message that names the metric and the violated rule.
    pub fn check(&self) -> Result<(), String> {
        let Self { name, kind, unit, labels, help, question } = self;
        let rules = [
            (name.starts_with("kvs_"), "begins with kvs_"),
            (name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_'), "has lower-case letters and _ only"),
            (name.ends_with("_total") == (*kind == Kind::Counter), "ends with _total if and only if it is a counter"),
            (name.trim_end_matches("_total").ends_with(unit.suffix()), "ends with its unit"),
            (!name.contains("_ms") && !name.contains("_us"), "is in base units"),
            (
                labels.iter().all(|label| *label != "le" && *label != "job" && *label != "instance"),
                "does not use the reserved labels le, job and instance",
            ),
            (help.ends_with('.') && help.len() > 10, "has a full sentence as its help text"),
            (question.ends_with('?') && question.len() > 10, "answers a question"),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, rule)) => Err(format!("{name} breaks the rule that a metric {rule}")),
            None => Ok(()),
        }
    }

    /// Whether a series belongs to this metric, including the parts of a histogram such as `_bucket`.
    #[must_use]
    pub fn has_series(&self, series: &str) -> bool {
        match (self.kind, series.strip_prefix(self.name)) {
            (_, Some("")) => true,
            (Kind::Histogram { .. }, Some(part)) => matches!(part, "_bucket" | "_sum" | "_count"),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: Metric = Metric {
        name: "kvs_things_total",
        kind: Kind::Counter,
        unit: Unit::Count,
        labels: &["kind"],
        help: "Things that were done.",
        question: "How much is done?",
    };

    #[test]
    fn check_names_the_broken_rule() {
        assert_eq!(GOOD.check(), Ok(()));
        for (wrong, rule) in [
            (Metric { name: "things_total", ..GOOD }, "begins with kvs_"),
            (Metric { name: "kvs_things", ..GOOD }, "_total"),
            (Metric { kind: Kind::Gauge, ..GOOD }, "_total"),
            (Metric { unit: Unit::Bytes, ..GOOD }, "unit"),
            (Metric { name: "kvs_wait_ms_total", ..GOOD }, "base units"),
            (Metric { labels: &["job"], ..GOOD }, "labels"),
            (Metric { question: "Nothing.", ..GOOD }, "question"),
        ] {
            let error = wrong.check().unwrap_err();
            assert!(error.contains(rule), "{error}");
        }
    }

    #[test]
    fn a_histogram_has_three_series() {
        let kind = Kind::Histogram { first: 1.0, factor: 2.0, count: 2 };
        let histogram = Metric { name: "kvs_wait_seconds", kind, unit: Unit::Seconds, ..GOOD };
        assert!(histogram.has_series("kvs_wait_seconds_bucket") && histogram.has_series("kvs_wait_seconds_sum"));
        assert!(!histogram.has_series("kvs_wait_seconds_total") && !GOOD.has_series("kvs_things_total_bucket"));
    }
}
