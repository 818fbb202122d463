//! The registry of a node's metrics, in the text format of Prometheus and as the families of Consul's JSON.
//!
//! A part of the node registers a collector: a function that returns its metrics when a client requests them. So the
//! crates below this one count in their own way, and need no library. To add a metric, add it to the list that its
//! collector returns. `server.rs` has those of a server.

pub mod certificates;
pub mod consul;
pub mod process;
pub mod server;
pub mod statsd;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::{MetricType, histogram};

use crate::api::metrics::{Family, Figure, Labels};
use crate::meter::{BOUNDS, LatencyMeter, MeterDistribution, MeterSummary};
use crate::sync::{Mutex, MutexExt};

/// Upper bounds of the buckets of latency histograms, in seconds: from a read in memory to a write that waits for an
/// election. Each bucket adds a time series for every route in use.
const LATENCY_BUCKETS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// All metrics of one node. Nodes in the same process share nothing.
#[derive(Default)]
pub struct MetricsRegistry(Mutex<Vec<MetricsCollector>>);

type MetricsCollector = Box<dyn Fn() -> Vec<MetricFamily> + Send + Sync>;

impl MetricsRegistry {
    /// Adds the metrics that `collect` returns. It runs for each request for the metrics, and must not wait.
    pub fn register(&self, collect: impl Fn() -> Vec<MetricFamily> + Send + Sync + 'static) {
        self.0.locked().push(Box::new(collect));
    }

    /// The current values of all metrics.
    pub fn collect(&self) -> Vec<MetricFamily> {
        self.0.locked().iter().flat_map(|collect| collect()).collect()
    }
}

/// Metrics in the format that [`PROMETHEUS`](crate::api::metrics::PROMETHEUS) names.
pub fn to_prometheus(metrics: Vec<MetricFamily>) -> String {
    let (mut registry, mut text) = (prometheus_client::registry::Registry::default(), String::new());
    registry.register_collector(Box::new(CollectedMetrics(metrics)));
    prometheus_text::encode(&mut text, &registry).expect("a String takes every text");
    text
}

/// The current values of all series with one name.
pub struct MetricFamily {
    /// The name of a counter ends with `_total`.
    pub name: &'static str,
    /// One line that explains the metric.
    pub help: &'static str,
    /// All values must have the same type. A metric without any is left out.
    pub samples: Vec<(Labels, MetricValue)>,
}

impl MetricFamily {
    /// A metric without labels.
    pub fn one(name: &'static str, help: &'static str, value: MetricValue) -> MetricFamily {
        MetricFamily { name, help, samples: vec![(Labels::new(), value)] }
    }

    /// As the JSON shows it: of a histogram only the count and the sum.
    pub fn into_json(self) -> Family {
        let figures = self.samples.into_iter().map(|(labels, value)| (labels, value.figure()));
        Family { name: self.name, help: self.help, figures: figures.collect() }
    }
}

pub enum MetricValue {
    /// A current value.
    Gauge(u64),
    /// A current value that is a time.
    Seconds(Duration),
    /// A value that only rises while the node runs.
    Counter(u64),
    /// The same for a time.
    Elapsed(Duration),
    /// How often something happened, and how long it took in total.
    Timer(MeterSummary),
    /// The same, and how the times are distributed.
    Histogram(Arc<LatencyHistogram>),
    /// The same, with the last times.
    Times(Box<MeterDistribution>),
}

impl MetricValue {
    pub fn times(meter: &LatencyMeter) -> MetricValue {
        MetricValue::Times(meter.distribution().into())
    }

    fn figure(&self) -> Figure {
        match self {
            MetricValue::Gauge(number) => Figure::Gauge(*number),
            MetricValue::Seconds(time) => Figure::Age(*time),
            MetricValue::Counter(number) => Figure::Counter(*number),
            MetricValue::Elapsed(time) => Figure::Age(*time),
            MetricValue::Times(times) => Figure::Time(times.total),
            MetricValue::Timer(measured) => Figure::Time(*measured),
            MetricValue::Histogram(latency) => Figure::Time(latency.total()),
        }
    }
}

impl EncodeMetric for MetricValue {
    fn encode(&self, mut encoder: MetricEncoder) -> fmt::Result {
        match self {
            MetricValue::Gauge(number) => encoder.encode_gauge(number),
            MetricValue::Seconds(time) => encoder.encode_gauge(&time.as_secs_f64()),
            MetricValue::Counter(number) => ConstCounter::new(*number).encode(encoder),
            // The library has no summaries. A histogram with one bucket has the same `_sum` and `_count`.
            MetricValue::Timer(MeterSummary { times, took }) => {
                encoder.encode_histogram::<NoLabelSet>(took.as_secs_f64(), *times, &[(f64::INFINITY, *times)], None)
            }
            MetricValue::Histogram(latency) => latency.buckets.encode(encoder),
            MetricValue::Elapsed(time) => ConstCounter::new(time.as_secs_f64()).encode(encoder),
            MetricValue::Times(times) => {
                let bounds =
                    BOUNDS.map(|micros| if micros == u32::MAX { f64::INFINITY } else { f64::from(micros) / 1e6 });
                let (buckets, count) =
                    (Vec::from_iter(bounds.into_iter().zip(times.buckets)), times.buckets.iter().sum());
                encoder.encode_histogram::<NoLabelSet>(times.total.took.as_secs_f64(), count, &buckets, None)
            }
        }
    }

    fn metric_type(&self) -> MetricType {
        match self {
            MetricValue::Gauge(_) | MetricValue::Seconds(_) => MetricType::Gauge,
            MetricValue::Counter(_) | MetricValue::Elapsed(_) => MetricType::Counter,
            MetricValue::Timer(_) | MetricValue::Histogram(_) | MetricValue::Times(_) => MetricType::Histogram,
        }
    }
}

/// A histogram of times, with the bounds of `LATENCY_BUCKETS`.
pub struct LatencyHistogram {
    buckets: histogram::Histogram,
    /// For the JSON, because the library's histogram cannot be read.
    total: LatencyMeter,
}

impl Default for LatencyHistogram {
    fn default() -> Self {
        LatencyHistogram { buckets: histogram::Histogram::new(LATENCY_BUCKETS), total: LatencyMeter::default() }
    }
}

impl LatencyHistogram {
    pub fn observe(&self, took: Duration) {
        self.buckets.observe(took.as_secs_f64());
        self.total.add(took);
    }

    pub fn times(&self) -> MetricValue {
        MetricValue::times(&self.total)
    }

    pub fn total(&self) -> MeterSummary {
        self.total.read()
    }
}

/// The library encodes only what a collector gives it.
struct CollectedMetrics(Vec<MetricFamily>);

impl fmt::Debug for CollectedMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Collector").finish_non_exhaustive()
    }
}

impl prometheus_client::collector::Collector for CollectedMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        for MetricFamily { name, help, samples } in &self.0 {
            let Some((_, first)) = samples.first() else { continue };
            // The library appends `_total` to the name of a counter.
            let stem = name.strip_suffix("_total");
            debug_assert_eq!(
                stem.is_some(),
                matches!(first, MetricValue::Counter(_) | MetricValue::Elapsed(_)),
                "{name}"
            );
            let mut family = encoder.encode_descriptor(stem.unwrap_or(name), help, None, first.metric_type())?;
            for (labels, value) in samples {
                let labels = Vec::from_iter(labels.iter().map(|(name, text)| (*name, text.as_str())));
                value.encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
