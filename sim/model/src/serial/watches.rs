//! etcd's history: watches from any revision, with their ranges and filters, and what a compaction takes away (E2).

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ok, status};
use crate::generator::base64;
use crate::request::{Answer, list, number};
use crate::violation::Violation;

const KEYS: [&str; 4] = ["watch/a", "watch/ab", "watch/b", "watch0"];

struct Event {
    key: &'static str,
    revision: u64,
    /// The value after it and before it.
    values: [Option<String>; 2],
}

pub async fn run(s: &mut Serial) -> Checked {
    let first = number(&s.call("POST /v3/kv/put", json!({"key": base64("before")})).await?["header"]["revision"]);
    // The hash of all keys at each revision from the first on.
    let mut hashes = vec![s.call("POST /v3/maintenance/hashkv", json!({})).await?["hash"].take()];
    let (mut events, mut compacted) = (Vec::<Event>::new(), 0);
    for step in 0..90 {
        let (key, now) = (s.pick(&KEYS), first + hashes.len() as u64 - 1);
        let asked = s
            .pick(&[compacted, compacted + 1, compacted.max(1) - 1, now, now + 1, now - s.below(8).min(now)])
            .max(first);
        match s.below(12) {
            0..5 => {
                let before = events.iter().rfind(|own| own.key == key).and_then(|own| own.values[0].clone());
                let after = (before.is_none() || s.chance(70)).then(|| base64(&step.to_string()));
                match &after {
                    Some(value) => s.call("POST /v3/kv/put", json!({"key": base64(key), "value": value})).await?,
                    None => s.call("POST /v3/kv/deleterange", json!({"key": base64(key)})).await?,
                };
                events.push(Event { key, revision: now + 1, values: [after, before] });
                let hash = s.call("POST /v3/maintenance/hashkv", json!({})).await?["hash"].take();
                hashes.push(hash);
            }
            5 => {
                let is_possible = compacted < asked && asked <= now;
                s.expect(
                    "POST /v3/kv/compaction",
                    json!({"revision": asked}),
                    status(if is_possible { 200 } else { 400 }),
                )
                .await?;
                compacted = if is_possible { asked } else { compacted };
            }
            6 => {
                let known = hashes.get((asked - first) as usize).filter(|_| asked >= compacted);
                let expected = known.map_or(status(400), |hash| ok(json!({"hash": hash})));
                s.expect("POST /v3/maintenance/hashkv", json!({"revision": asked}), expected).await?;
            }
            _ => {
                let (end, wants_old, filter) =
                    (s.pick(&["", "watch/b", "watch0"]), s.chance(50), s.pick(&["", "", "NOPUT", "NODELETE"]));
                let (key, filters) =
                    (if end.is_empty() { key } else { KEYS[0] }, Vec::from_iter(filter.split_terminator(' ')));
                let create = json!({"key": base64(key), "range_end": base64(end), "start_revision": asked, "prev_kv": wants_old, "filters": filters});
                let shown = |own: &Event| {
                    let [after, before] = &own.values;
                    let is_wanted = (own.key == key || (key..end).contains(&own.key))
                        && own.revision >= asked
                        && asked >= compacted;
                    let old = before.as_ref().filter(|_| wants_old && own.revision > compacted);
                    let kv = json!({"key": base64(own.key), "mod_revision": own.revision, "value": after});
                    let row = json!({"type": after.is_none().then_some("DELETE"), "kv": kv, "prev_kv": {"value": old}});
                    (is_wanted && filter != if after.is_some() { "NOPUT" } else { "NODELETE" }).then_some(row)
                };
                let gone = if asked < compacted { compacted } else { 0 };
                let expected =
                    ok(json!({"events": Value::from_iter(events.iter().filter_map(shown)), "compacted": gone}));
                let answer = s.send(&s.request("POST /v3/watch", json!({"create_request": create}))).await;
                let messages = Vec::from_iter(list(&answer.body).iter().map(|message| &message["result"]));
                let heard = Value::from_iter(messages.iter().flat_map(|message| list(&message["events"])).cloned());
                let body = json!({"events": heard, "compacted": messages.iter().map(|own| number(&own["compact_revision"])).max()});
                if !expected.explains(&Answer { body, ..answer.clone() }) {
                    let violation = Violation::new("E2", "a watch gets the wrong events");
                    return Err(violation.exchange(format!("POST /v3/watch {create}"), expected, answer).to_string());
                }
            }
        }
    }
    Ok(())
}
