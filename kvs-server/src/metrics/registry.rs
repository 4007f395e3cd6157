//! Creates the metrics of the catalogue and registers them in a Prometheus registry.

use std::time::Duration;

use prometheus::core::Collector;
use prometheus::process_collector::ProcessCollector;
use prometheus::{
    CounterVec, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
    Opts, Registry, exponential_buckets,
};

use super::catalogue::{Kind, Metric};

/// The `expect` message for a registration. Registration can't fail, because the catalogue is constant, and a test
/// registers all of its metrics.
const CATALOGUE_IS_VALID: &str = "the catalogue's names are valid, and each is registered once";

/// Fills a registry with metrics. A method with a plural name returns a metric family, which has one series for each
/// combination of label values.
#[derive(Default)]
pub(super) struct Builder {
    pub(super) registry: Registry,
}

impl Builder {
    pub(super) fn counters(&self, metric: &Metric) -> IntCounterVec {
        self.register(IntCounterVec::new(options(metric), metric.labels))
    }

    pub(super) fn counter(&self, metric: &Metric) -> IntCounter {
        self.register(IntCounter::with_opts(options(metric)))
    }

    pub(super) fn float_counters(&self, metric: &Metric) -> CounterVec {
        self.register(CounterVec::new(options(metric), metric.labels))
    }

    pub(super) fn gauges(&self, metric: &Metric) -> IntGaugeVec {
        self.register(IntGaugeVec::new(options(metric), metric.labels))
    }

    pub(super) fn gauge(&self, metric: &Metric) -> IntGauge {
        self.register(IntGauge::with_opts(options(metric)))
    }

    pub(super) fn histograms(&self, metric: &Metric) -> HistogramVec {
        let Kind::Histogram { first, factor, count } = metric.kind else {
            panic!("{} is not a histogram", metric.name)
        };
        let buckets = exponential_buckets(first, factor, count).expect(CATALOGUE_IS_VALID);
        self.register(HistogramVec::new(HistogramOpts::from(options(metric)).buckets(buckets), metric.labels))
    }

    pub(super) fn histogram(&self, metric: &Metric) -> Histogram {
        self.histograms(metric).with_label_values::<&str>(&[])
    }

    /// Registers a counter or a gauge without labels, with a constant value.
    pub(super) fn value(&self, metric: &Metric, value: u64) {
        self.series(metric, [(&[][..], value as f64)]);
    }

    /// Like [`value`](Self::value), for a metric in seconds.
    pub(super) fn seconds(&self, metric: &Metric, time: Duration) {
        self.series(metric, [(&[][..], time.as_secs_f64())]);
    }

    /// Like [`value`](Self::value), with one series for each value of the metric's only label.
    pub(super) fn values(&self, metric: &Metric, values: &[(&str, u64)]) {
        self.series(metric, values.iter().map(|(label, value)| (std::slice::from_ref(label), *value as f64)));
    }

    /// Like [`values`](Self::values), for values that may be fractions or negative.
    pub(super) fn floats(&self, metric: &Metric, values: &[(&str, f64)]) {
        self.series(metric, values.iter().map(|(label, value)| (std::slice::from_ref(label), *value)));
    }

    fn series<'a>(&self, metric: &Metric, series: impl IntoIterator<Item = (&'a [&'a str], f64)>) {
        if metric.kind == Kind::Counter {
            let counters = self.float_counters(metric);
            series.into_iter().for_each(|(labels, value)| counters.with_label_values(labels).inc_by(value));
        } else {
            let gauges = self.register(GaugeVec::new(options(metric), metric.labels));
            series.into_iter().for_each(|(labels, value)| gauges.with_label_values(labels).set(value));
        }
    }

    /// Adds a histogram that another builder has created.
    pub(super) fn add(&self, histogram: Histogram) {
        self.register(Ok(histogram));
    }

    /// Adds the metrics of the process, which the operating system provides.
    pub(super) fn process(&self) {
        self.registry.register(Box::new(ProcessCollector::for_self())).expect(CATALOGUE_IS_VALID);
    }

    fn register<C: Collector + Clone + 'static>(&self, collector: prometheus::Result<C>) -> C {
        let collector = collector.expect(CATALOGUE_IS_VALID);
        self.registry.register(Box::new(collector.clone())).expect(CATALOGUE_IS_VALID);
        collector
    }
}

fn options(metric: &Metric) -> Opts {
    Opts::new(metric.name, metric.help)
}
