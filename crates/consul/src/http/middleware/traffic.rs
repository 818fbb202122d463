//! Counts the requests of each route, and measures how long their responses took.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::{Method, StatusCode};

use crate::api::metrics::Labels;
use crate::http::routes::{self, HttpRoute};
use crate::telemetry::metrics::{LatencyHistogram, MetricFamily, MetricValue};

/// The traffic of every route, in the order of [`routes::all`].
pub struct HttpTraffic(Vec<RouteTraffic>);

/// The traffic of one route.
#[derive(Default)]
pub struct RouteTraffic {
    /// The number of responses by the first digit of the status, from 1.
    classes: [AtomicU64; 5],
    /// The time of the responses that did not wait.
    prompt: Arc<LatencyHistogram>,
}

impl RouteTraffic {
    /// Counts a response. `took` is `None` if the request may have waited for a change, because then its time says
    /// nothing.
    pub fn add(&self, status: StatusCode, took: Option<Duration>) {
        // 1xx is at position 0, and 5xx at position 4.
        if let Some(class) = self.classes.get(usize::from(status.as_u16() / 100).wrapping_sub(1)) {
            class.fetch_add(1, Relaxed);
        }
        if let Some(took) = took {
            self.prompt.observe(took);
        }
    }
}

impl HttpTraffic {
    /// Counters that begin at zero.
    pub fn new() -> HttpTraffic {
        HttpTraffic(routes::all().map(|_| RouteTraffic::default()).collect())
    }

    /// The counters of the route at this position in the table.
    pub fn of(&self, route_index: usize) -> &RouteTraffic {
        &self.0[route_index]
    }

    /// The number of served reads.
    pub fn reads(&self) -> u64 {
        let read_routes = routes::all().zip(&self.0).filter(|(route, _)| route.method == Method::GET);
        read_routes.flat_map(|(_, traffic)| &traffic.classes).map(|count| count.load(Relaxed)).sum()
    }

    /// The latencies of key writes and of transactions, for which Consul has metrics of their own.
    pub fn writes(&self) -> impl Iterator<Item = MetricFamily> {
        let wanted = [
            ("/v1/kv/{*key}", "quorate_kv_write_seconds", "Latency of key writes."),
            ("/v1/txn", "quorate_txn_seconds", "Latency of transactions."),
        ];
        wanted.into_iter().filter_map(|(path, name, help)| {
            let (_, traffic) =
                routes::all().zip(&self.0).find(|(route, _)| route.method == Method::PUT && route.path == path)?;
            Some(MetricFamily::one(name, help, traffic.prompt.times()))
        })
    }

    /// The metrics of all routes that were used.
    pub fn metrics(&self) -> [MetricFamily; 2] {
        let (mut requests, mut times) = (Vec::new(), Vec::new());
        for (route, traffic) in routes::all().zip(&self.0) {
            for (class, count) in traffic.classes.iter().enumerate() {
                let count = count.load(Relaxed);
                if count > 0 {
                    let mut labels = labels(route);
                    labels.insert("status", format!("{}xx", class + 1));
                    requests.push((labels, MetricValue::Counter(count)));
                }
            }
            if traffic.prompt.total().times > 0 {
                times.push((labels(route), MetricValue::Histogram(traffic.prompt.clone())));
            }
        }
        [
            MetricFamily {
                name: "quorate_http_requests_total",
                help: "HTTP requests served, by route and status class.",
                samples: requests,
            },
            MetricFamily {
                name: "quorate_http_request_seconds",
                help: "Latency of HTTP requests, except blocking queries, streams and lock waits.",
                samples: times,
            },
        ]
    }
}

fn labels(route: &HttpRoute) -> Labels {
    Labels::from([("method", route.method.to_string()), ("path", route.documented_path())])
}
