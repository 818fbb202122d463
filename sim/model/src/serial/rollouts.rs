//! A rollout accounts for every host that followed its folder at the push, whatever the hosts do then (C6).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ok, status};
use crate::generator::base64;

/// Each has one host: above, at and below the folder of the pushes.
const FOLDERS: [&str; 3] = ["rollout/", "rollout/a/", "rollout/a/b/"];

pub async fn run(s: &mut Serial) -> Checked {
    let mut running = BTreeSet::new();
    for round in 0..12 {
        let (draft, canary) = s.pick(&[("", ""), ("d", "Host == h")]);
        let set = json!([{"Key": "rollout/a/b/key", "Value": base64(&round.to_string())}]);
        let pushed =
            s.call("PUT /v1/folder/content/rollout/a/", json!({"Set": set, "Draft": draft, "Canary": canary})).await?;
        let revision = &pushed["Revision"];
        let query = if draft.is_empty() { format!("revision={revision}") } else { format!("draft={draft}") };
        let mut states = BTreeMap::from_iter(running.iter().map(|folder| (*folder, "behind")));
        for _ in 0..4 {
            let folder = s.pick(&FOLDERS);
            let state = match s.pick(&["applied", "applied", "failed", "stopped", "stopped", "retired"]) {
                state @ ("applied" | "failed") => {
                    let error = if state == "failed" { "why" } else { "" };
                    let report = json!({"Host": "h", "Revision": revision, "Draft": draft, "Error": error});
                    s.call(&format!("PUT /v1/folder/report/{folder}"), report).await?;
                    running.insert(folder);
                    Some(state)
                }
                how => {
                    let retires = how == "retired";
                    s.call(&format!("DELETE /v1/folder/report/{folder}?host=h&retire={retires}"), Value::Null).await?;
                    running.remove(folder);
                    let last = states.remove(folder).filter(|last| !retires && *last != "applied");
                    last.map(|last| if last == "failed" { last } else { "lost" })
                }
            };
            states.extend(state.map(|state| (folder, state)));
            let hosts =
                Value::from_iter(states.iter().map(|(folder, state)| json!({"Prefix": folder, "State": state})));
            s.expect(&format!("GET /v1/folder/rollout/rollout/a/?{query}"), Value::Null, ok(json!({"Hosts": hosts})))
                .await?;
        }
        if !draft.is_empty() {
            let publish = "PUT /v1/folder/draft/rollout/a/?name=d";
            let has_failed = states.values().any(|state| *state == "failed");
            if has_failed {
                s.expect(publish, Value::Null, status(409)).await?;
            }
            s.call(&format!("{publish}&force={has_failed}"), Value::Null).await?;
        }
    }
    repeat_report(s).await
}

/// A repeated report has a new time, and must not wake those who wait for the rollout.
async fn repeat_report(s: &mut Serial) -> Checked {
    let read = "GET /v1/folder/rollout/heartbeat/";
    let mut seen = Vec::new();
    for _ in 0..2 {
        s.call("PUT /v1/folder/report/heartbeat/", json!({"Host": "h", "Revision": 1})).await?;
        let time = s.call(read, Value::Null).await?["Hosts"][0]["Time"].clone();
        seen.push((time, s.send(&s.request(read, Value::Null)).await.index));
        s.world.sleep(Duration::from_millis(1_100)).await;
    }
    if seen[0].0 == seen[1].0 || seen[0].1 != seen[1].1 {
        return Err(format!("R4: a repeated report must change its time and keep its index: {seen:?}"));
    }
    s.call("DELETE /v1/folder/report/heartbeat/?host=h&retire", Value::Null).await.map(drop)
}
