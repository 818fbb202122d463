//! The locks and elections of etcd's API (E5): a queue of keys, and the calls that wait for their turn in it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_node::world::Task;
use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::connection::Connection;
use crate::expected::{ok, status};
use crate::generator::base64;
use crate::hold;
use crate::request::{HttpResponse, number};

const LEASES: [u64; 4] = [0x81, 0x82, 0x83, 0x84];
/// Every call that can be answered has been after this time.
const SETTLED: Duration = Duration::from_millis(200);

struct Call {
    lease: u64,
    /// A lock has none.
    value: Option<&'static str>,
    has_created_key: bool,
    response: Arc<Mutex<Option<HttpResponse>>>,
    task: Task<()>,
}

impl Drop for Call {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn key(lease: u64) -> String {
    base64(&format!("election/{lease:x}"))
}

fn begin(s: &Serial, lease: u64) -> Call {
    let (value, mut body) =
        (s.pick(&[None, Some("a"), Some("b")]), json!({"name": base64("election"), "lease": lease}));
    value.into_iter().for_each(|value| body["value"] = base64(value).into());
    let request = s.request(if value.is_some() { "POST /v3/election/campaign" } else { "POST /v3/lock/lock" }, body);
    let (reply, mut connection, addresses) =
        (Arc::<Mutex<_>>::default(), Connection::new(s.world.clone()), s.addresses);
    let slot = reply.clone();
    let task = s.world.spawn(async move {
        let result = connection.send(addresses, &request, SETTLED * 1_000).await;
        *hold(&slot) = result.map(|(reply, _)| reply);
    });
    Call { lease, value, has_created_key: false, response: reply, task }
}

pub async fn run(s: &mut Serial) -> Checked {
    let (mut queue, mut calls) = (Vec::<(u64, &str)>::new(), Vec::<Call>::new());
    // The create revision of the first key.
    let mut created = 0;
    for lease in LEASES {
        s.call("POST /v3/lease/grant", json!({"ID": lease, "TTL": 600})).await?;
    }
    for _ in 0..80 {
        let (lease, mut revoked) = (s.pick(&LEASES), None);
        let waiting = calls.iter().filter(|call| call.lease == lease).count();
        let (first, revision) = (queue.first().map_or(lease, |(lease, _)| *lease), s.pick(&[created, created, 0, 1]));
        let (leader, leads) = (json!({"key": key(first), "rev": revision}), revision == created && !queue.is_empty());
        match s.below(10) {
            0..4 if waiting < 2 => calls.push(begin(s, lease)),
            4 | 5 if !calls.is_empty() => {
                let cancelled = calls.remove(s.below(calls.len() as u64) as usize);
                queue.retain(|(queued, _)| *queued != cancelled.lease || !cancelled.has_created_key);
            }
            // Of two calls, either could create the key again.
            6 if waiting < 2 => {
                s.call("POST /v3/lock/unlock", json!({"key": key(lease)})).await?;
                queue.retain(|(queued, _)| *queued != lease);
            }
            7 => {
                s.call("POST /v3/lease/revoke", json!({"ID": revoked.insert(lease)})).await?;
                queue.retain(|(queued, _)| *queued != lease);
            }
            8 => {
                let body = json!({"leader": leader, "value": base64("c")});
                s.expect("POST /v3/election/proclaim", body, status(if leads { 200 } else { 500 })).await?;
                queue.iter_mut().take(leads.into()).for_each(|(_, value)| *value = "c");
            }
            _ => {
                s.call("POST /v3/election/resign", json!({"leader": leader})).await?;
                queue.drain(..usize::from(leads));
            }
        }
        s.world.sleep(SETTLED).await;
        for mut call in std::mem::take(&mut calls) {
            let is_lost = revoked == Some(call.lease);
            if !is_lost && queue.iter().all(|(queued, _)| *queued != call.lease) {
                queue.push((call.lease, call.value.unwrap_or_default()));
                call.has_created_key = true;
            }
            let (response, is_first) = (hold(&call.response).take(), !is_lost && queue[0].0 == call.lease);
            match response.as_ref().map(|response| response.status) {
                None if !is_first && !is_lost => calls.push(call),
                Some(200) if is_first => queue[0].1 = call.value.unwrap_or(queue[0].1),
                Some(400..) if is_lost => {}
                _ => {
                    let response = response.unwrap_or_default();
                    return Err(format!("E5: the queue is {queue:?}, and lease {} gets {response}", call.lease));
                }
            }
        }
        let rows =
            queue.iter().map(|(lease, value)| json!({"key": key(*lease), "value": base64(value), "lease": lease}));
        let rows = Value::from_iter(rows);
        let leader = if queue.is_empty() { status(500) } else { ok(json!({"kv": rows[0]})) };
        let found = s.expect("POST /v3/election/leader", json!({"name": base64("election")}), leader).await?;
        if !queue.is_empty() {
            s.expect(
                "POST /v3/election/observe",
                json!({"name": base64("election")}),
                ok(json!([{"result": {"kv": rows[0]}}])),
            )
            .await?;
        }
        created = number(&found["kv"]["create_revision"]);
        let range = json!({"key": base64("election/"), "range_end": base64("election0"), "sort_target": "CREATE"});
        s.expect("POST /v3/kv/range", range, ok(json!({"kvs": rows}))).await?;
        if revoked.is_some() {
            s.call("POST /v3/lease/grant", json!({"ID": lease, "TTL": 600})).await?;
        }
    }
    Ok(())
}
