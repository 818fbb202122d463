//! Tests of the registry.

use super::*;
use crate::api::metrics::{Metrics, PROMETHEUS};

#[test]
fn prometheus_gets_each_metric_with_its_type_and_escaped_labels() {
    let registry = MetricsRegistry::default();
    registry.register(|| {
        let labels = |path: &str| Labels::from([("path", path.to_string()), ("method", "GET".to_string())]);
        vec![
            MetricFamily::one("keys", "Keys.", MetricValue::Gauge(7)),
            MetricFamily::one("silence", "Silence.", MetricValue::Seconds(Duration::from_millis(250))),
            MetricFamily { name: "none", help: "Nothing yet.", samples: Vec::new() },
            MetricFamily {
                name: "requests_total",
                help: "Requests.",
                samples: vec![(labels("/"), MetricValue::Counter(1)), (labels("a\"b\\c\nd"), MetricValue::Counter(2))],
            },
        ]
    });
    let time = MeterSummary { times: 3, took: Duration::from_millis(1500) };
    registry.register(move || vec![MetricFamily::one("took", "Time.", MetricValue::Timer(time))]);
    let expected = r#"# HELP keys Keys.
# TYPE keys gauge
keys 7
# HELP silence Silence.
# TYPE silence gauge
silence 0.25
# HELP requests_total Requests.
# TYPE requests_total counter
requests_total{method="GET",path="/"} 1
requests_total{method="GET",path="a\"b\\c\nd"} 2
# HELP took Time.
# TYPE took histogram
took_bucket{le="+Inf"} 3
took_sum 1.5
took_count 3
"#;
    assert_eq!(to_prometheus(registry.collect()), expected);
    assert_eq!(prometheus_text::CONTENT_TYPE, PROMETHEUS);
}

#[test]
fn a_histogram_has_buckets_for_prometheus_and_its_total_in_the_json() {
    let (registry, latency) = (MetricsRegistry::default(), Arc::<LatencyHistogram>::default());
    let shared = latency.clone();
    registry.register(move || vec![MetricFamily::one("took", "Time.", MetricValue::Histogram(shared.clone()))]);
    for millis in [250, 500, 60_000] {
        latency.observe(Duration::from_millis(millis));
    }
    let text = to_prometheus(registry.collect());
    for line in [
        r#"took_bucket{le="0.1"} 0"#,
        r#"took_bucket{le="0.25"} 1"#,
        r#"took_bucket{le="10"} 2"#,
        r#"took_bucket{le="+Inf"} 3"#,
        "took_sum 60.75",
        "took_count 3",
    ] {
        assert!(text.lines().any(|written| written == line), "{line} is not in\n{text}");
    }
    let total = MeterSummary { times: 3, took: Duration::from_millis(60_750) };
    assert_eq!(registry.collect().remove(0).into_json(), Family::one("took", "Time.", Figure::Time(total)));
}

#[test]
fn consuls_names_follow_ours_in_the_json_and_their_whole_numbers_have_no_point() {
    let meter = LatencyMeter::default();
    for millis in [1, 4] {
        meter.add(Duration::from_millis(millis));
    }
    let collected = [
        MetricFamily::one("quorate_keys", "", MetricValue::Gauge(7)),
        MetricFamily::one("quorate_raft_commit_seconds", "", MetricValue::times(&meter)),
    ];
    let renamed = consul::renamed(&collected, &Default::default());
    let families = collected.map(MetricFamily::into_json);
    let mut document = Metrics::new("now".into(), &families);
    consul::extend_json(&mut document, &renamed);
    let expected = r#"{"Timestamp":"now",
        "Gauges":[{"Name":"quorate_keys","Value":7.0,"Labels":{}},{"Name":"consul.state.kv_entries","Value":7,"Labels":{}}],
        "Points":[],
        "Counters":[{"Name":"consul.raft.apply","Count":2,"Sum":2,"Labels":{}}],
        "Samples":[{"Name":"quorate_raft_commit_seconds","Count":2,"Sum":0.005,"Labels":{}},
        {"Name":"consul.raft.commitTime","Count":2,"Sum":5.0,"Min":1.0,"Max":4.0,"Mean":2.5,"Labels":{}}]}"#;
    assert_eq!(serde_json::to_string(&document).unwrap(), expected.replace([' ', '\n'], ""));
}
