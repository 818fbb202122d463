//! Writes the most expensive requests and their data as JSON, with the counts for real servers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::requests::Sample;
use crate::script::{self, Step};

const EXPORTED: usize = 30;
/// Otherwise the variants of one operation would take all places.
const PER_OPERATION: usize = 2;

fn steps(steps: &[Step]) -> Value {
    let as_json = |Step { count, real_count, method, target, body, capture }: &Step| {
        let count = real_count.unwrap_or(*count);
        json!({"count": count, "method": method, "target": target, "body": body, "capture": capture})
    };
    steps.iter().map(as_json).collect()
}

/// The dearest by memory, by visits and by bytes sent, in turns.
fn most_expensive(samples: &[Sample]) -> Vec<&Sample> {
    let measures: [fn(&Sample) -> u64; 3] = [|it| it.cost.peak as u64, |it| it.cost.visits, |it| it.bytes as u64];
    let is_portable = |step: &Step| !matches!(&*step.method, "GRPC" | "COMMAND" | "WAIT");
    let mut left = Vec::from_iter(samples.iter().filter(|it| !it.probe.is_private && is_portable(&it.probe.request)));
    let (mut chosen, mut counts) = (Vec::new(), BTreeMap::<_, usize>::new());
    for measure in measures.iter().cycle().take(EXPORTED) {
        left.retain(|sample| counts.get(&sample.operation) != Some(&PER_OPERATION));
        left.sort_by_key(|sample| Reverse(measure(sample)));
        let Some(sample) = (!left.is_empty()).then(|| left.remove(0)) else { break };
        *counts.entry(&sample.operation).or_default() += 1;
        chosen.push(sample);
    }
    chosen
}

#[expect(clippy::disallowed_methods, reason = "the file is for another program")]
pub fn write(samples: &[Sample]) {
    let Ok(path) = std::env::var("EXPENSE_EXPORT") else { return };
    let as_json = |Sample { operation, probe, cost, bytes }: &Sample| {
        json!({
            "operation": operation, "peak": cost.peak, "visits": cost.visits, "bytes": bytes,
            "before": steps(&probe.before), "beside": steps(&probe.beside), "after": steps(&probe.after),
            "request": steps(std::slice::from_ref(&probe.request))[0],
        })
    };
    let data = steps(&[script::data("rows"), script::data("shapes")].concat());
    let requests = Value::from_iter(most_expensive(samples).into_iter().map(as_json));
    std::fs::write(path, format!("{:#}\n", json!({"data": data, "requests": requests}))).unwrap();
}
