//! The metrics of a node: as JSON for `GET /v1/agent/metrics`, and in the text format of Prometheus.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::meter::MeterSummary;

pub const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// All metrics with the same name. Their labels differ.
#[derive(Debug, Clone, PartialEq)]
pub struct Family {
    pub name: &'static str,
    /// One line that explains the metric.
    pub help: &'static str,
    /// All figures must have the same type.
    pub figures: Vec<(Labels, Figure)>,
}

pub type Labels = BTreeMap<&'static str, String>;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Figure {
    /// A current value.
    Gauge(u64),
    /// A current value that is a time.
    Age(Duration),
    /// A value that only rises while the node runs.
    Counter(u64),
    /// How often something happened, and how long it took in total.
    Time(MeterSummary),
}

impl Family {
    /// A metric without labels.
    pub fn one(name: &'static str, help: &'static str, figure: Figure) -> Family {
        Family { name, help, figures: vec![(Labels::new(), figure)] }
    }
}

/// The body of `GET /v1/agent/metrics`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Metrics<'a> {
    /// When the metrics were read.
    timestamp: String,
    /// Values that can rise and fall.
    gauges: Vec<GaugeJson<'a>>,
    /// Always empty, as in Consul.
    points: [(); 0],
    /// Values that only rise.
    counters: Vec<SampledMetricJson<'a>>,
    /// Timers.
    samples: Vec<SampledMetricJson<'a>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct GaugeJson<'a> {
    name: &'a str,
    /// The current value.
    value: MetricNumber,
    /// The labels of the time series.
    labels: &'a Labels,
}

/// Consul's figures are about the last ten seconds. These are about the whole time since the node started.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct SampledMetricJson<'a> {
    name: &'a str,
    /// The number of events.
    count: u64,
    /// For a counter, the count. For a timer, the total in seconds, or in milliseconds under Consul's names.
    sum: MetricNumber,
    /// For a timer with Consul's name: the shortest recent time, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    min: Option<f64>,
    /// For a timer with Consul's name: the longest recent time, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<f64>,
    /// For a timer with Consul's name: the mean of the recent times, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    mean: Option<f64>,
    /// The labels of the time series.
    labels: &'a Labels,
}

impl<'a> SampledMetricJson<'a> {
    fn new(name: &'a str, count: u64, sum: MetricNumber, labels: &'a Labels) -> SampledMetricJson<'a> {
        SampledMetricJson { name, count, sum, min: None, max: None, mean: None, labels }
    }
}

/// Under Consul's names, a whole number has no decimal point, as in Consul.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum MetricNumber {
    Integer(u64),
    Float(f64),
}

static NO_LABELS: Labels = Labels::new();

impl<'a> Metrics<'a> {
    pub fn new(timestamp: String, families: &'a [Family]) -> Metrics<'a> {
        use MetricNumber::Float;
        let (mut gauges, mut counters, mut samples) = (Vec::new(), Vec::new(), Vec::new());
        for Family { name, figures, .. } in families {
            for (labels, figure) in figures {
                match *figure {
                    Figure::Gauge(number) => gauges.push(GaugeJson { name, value: Float(number as f64), labels }),
                    Figure::Age(age) => gauges.push(GaugeJson { name, value: Float(age.as_secs_f64()), labels }),
                    Figure::Counter(count) => {
                        counters.push(SampledMetricJson::new(name, count, Float(count as f64), labels));
                    }
                    Figure::Time(MeterSummary { times, took }) => {
                        samples.push(SampledMetricJson::new(name, times, Float(took.as_secs_f64()), labels));
                    }
                }
            }
        }
        Metrics { timestamp, gauges, points: [], counters, samples }
    }

    #[doc(hidden)]
    pub fn add_consul_gauge(&mut self, name: &'a str, value: u64) {
        self.gauges.push(GaugeJson { name, value: MetricNumber::Integer(value), labels: &NO_LABELS });
    }

    #[doc(hidden)]
    pub fn add_consul_counter(&mut self, name: &'a str, count: u64) {
        self.counters.push(SampledMetricJson::new(name, count, MetricNumber::Integer(count), &NO_LABELS));
    }

    /// All times are in milliseconds.
    #[doc(hidden)]
    pub fn add_consul_timer(&mut self, name: &'a str, count: u64, sum: f64, [min, max, mean]: [f64; 3]) {
        let total = SampledMetricJson::new(name, count, MetricNumber::Float(sum), &NO_LABELS);
        self.samples.push(SampledMetricJson { min: Some(min), max: Some(max), mean: Some(mean), ..total });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn families() -> Vec<Family> {
        let labels = |path: &str| Labels::from([("method", "GET".to_string()), ("path", path.to_string())]);
        let time = MeterSummary { times: 3, took: Duration::from_millis(1500) };
        vec![
            Family::one("keys", "Keys.", Figure::Gauge(7)),
            Family::one("silence", "Silence.", Figure::Age(Duration::from_millis(250))),
            Family { name: "none", help: "Nothing yet.", figures: Vec::new() },
            Family {
                name: "asked",
                help: "Requests.",
                figures: vec![(labels("/"), Figure::Counter(1)), (labels("a\"b\\c\nd"), Figure::Counter(2))],
            },
            Family::one("took", "Time.", Figure::Time(time)),
        ]
    }

    #[test]
    fn json_has_consuls_five_fields() {
        let json = serde_json::to_value(Metrics::new("now".into(), &families())).unwrap();
        let expected = serde_json::json!({
            "Timestamp": "now",
            "Gauges": [
                {"Name": "keys", "Value": 7.0, "Labels": {}},
                {"Name": "silence", "Value": 0.25, "Labels": {}},
            ],
            "Points": [],
            "Counters": [
                {"Name": "asked", "Count": 1, "Sum": 1.0, "Labels": {"method": "GET", "path": "/"}},
                {"Name": "asked", "Count": 2, "Sum": 2.0, "Labels": {"method": "GET", "path": "a\"b\\c\nd"}},
            ],
            "Samples": [{"Name": "took", "Count": 3, "Sum": 1.5, "Labels": {}}],
        });
        assert_eq!(json, expected);
    }
}
