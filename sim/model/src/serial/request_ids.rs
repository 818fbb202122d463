//! The numbers of a writer's request ids (R3): each is executed once, and repeated until it is acknowledged. Another
//! request with the same number is refused.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::ok;
use crate::request::Request;

/// The most requests of a writer that are not acknowledged.
const OPEN: u64 = 4_096;

pub async fn run(s: &mut Serial) -> Checked {
    let mut writers = [(); 2].map(|()| (s.world.entropy.uuid(), 1_u64, BTreeMap::new()));
    let mut executed = 0;
    for flags in 1..=80 {
        let (incarnation, watermark, responses) = &mut writers[s.below(2) as usize];
        let sequence = (*watermark + s.pick(&[0, 1, 2, 2, 3, 4, OPEN + 1, OPEN + 2])).saturating_sub(2).max(1);
        let acknowledged = sequence.min(watermark.saturating_sub(1) + s.pick(&[0, 1, 1, 2, 3]));
        let first = responses.get(&sequence).copied();
        let flags = first.filter(|_| s.chance(70)).unwrap_or(flags);
        let body = json!([{"KV": {"Verb": "set", "Key": "requests", "Flags": flags}}]);
        let request_id = Some(format!("{incarnation}/{sequence}/{acknowledged}"));
        let request = Request { request_id: request_id.clone(), ..s.request("PUT /v1/txn", body) };
        let (response, below) = (s.send(&request).await, acknowledged.max(*watermark));
        let is_right = if !(below..below + OPEN).contains(&sequence) {
            response.status >= 400
        } else if first.is_some_and(|first| first != flags) {
            response.status == 422
        } else {
            *watermark = below;
            responses.entry(sequence).or_insert_with(|| (executed = flags, flags).1);
            response.body["Results"][0]["KV"]["Flags"] == flags
        };
        if !is_right {
            return Err(format!("R3: {request_id:?} is answered {response}, and all below {below} are acknowledged"));
        }
        if executed > 0 {
            s.expect("GET /v1/kv/requests", Value::Null, ok(json!([{"Flags": executed}]))).await?;
        }
    }
    Ok(())
}
