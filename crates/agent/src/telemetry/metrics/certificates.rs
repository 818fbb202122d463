//! The metrics of a node's certificates: the time that each file has left.

use super::{MetricFamily, MetricValue};
use crate::api::metrics::Labels;
use crate::tls::expiry::{Expiries, Role};
use crate::world::WallTime;

pub fn collect(expiries: &Expiries, now: WallTime) -> Vec<MetricFamily> {
    let metric = |wanted, name, help| {
        let files = expiries.remaining(now).filter(|(role, ..)| *role == wanted);
        let samples = files
            .map(|(_, file, left)| (Labels::from([("file", file.display().to_string())]), MetricValue::Seconds(left)));
        MetricFamily { name, help, samples: samples.collect() }
    };
    vec![
        metric(Role::Certificate, "quorate_agent_tls_cert_expiry_seconds", "Time until a certificate expires."),
        metric(Role::Authority, "quorate_agent_tls_ca_expiry_seconds", "Time until a CA certificate expires."),
    ]
}
