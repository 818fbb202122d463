//! The coordinates of nodes with the order that they give, and the settings of autopilot.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{at_least, ok, status};
use crate::request::number;

const NODES: [&str; 4] = ["near-a", "near-b", "near-c", "near-d"];
/// The leader has written a coordinate after this time.
const WRITTEN: Duration = Duration::from_millis(3_500);
const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";

pub async fn run(s: &mut Serial) -> Checked {
    coordinates(s).await?;
    autopilot(s).await
}

async fn coordinates(s: &mut Serial) -> Checked {
    // The nodes that are registered, each with its place on a line. No two distances are equal.
    let mut nodes: BTreeMap<&str, Option<u64>> = BTreeMap::new();
    for _ in 0..8 {
        let mut told = Vec::new();
        for (node, points) in NODES.into_iter().zip([[1, 2], [4, 64], [8, 128], [16, 32]]) {
            if s.chance(60) {
                let body = json!({"Node": node, "Address": "10.8.0.3", "NodeMeta": {"of": "near"}});
                s.call("PUT /v1/catalog/register", body).await?;
                nodes.entry(node).or_default();
            } else if s.chance(40) {
                s.call("PUT /v1/catalog/deregister", json!({"Node": node})).await?;
                nodes.remove(node);
            }
            told.extend(s.chance(50).then(|| (node, s.pick(&points))));
        }
        for (node, point) in told {
            let coordinate = json!({"Vec": [point as f64 / 1024.0, 0, 0, 0, 0, 0, 0, 0], "Error": 1, "Height": 0.001});
            s.call("PUT /v1/coordinate/update", json!({"Node": node, "Coord": coordinate})).await?;
            nodes.entry(node).and_modify(|old| *old = Some(point));
        }
        s.world.sleep(WRITTEN).await;
        for node in NODES {
            let own = nodes.get(node).copied().flatten();
            let to_api = |point: u64| ok(json!([{"Coord": {"Vec": [point as f64 / 1024.0, 0, 0, 0, 0, 0, 0, 0]}}]));
            s.expect(&format!("GET /v1/coordinate/node/{node}"), Value::Null, own.map_or(status(404), to_api)).await?;
            let mut sorted = Vec::from_iter(&nodes);
            sorted.sort_by_key(|(name, other)| {
                (**name != node, own.zip(**other).map_or(u64::MAX, |(a, b)| a.abs_diff(b)))
            });
            let sorted = Value::from_iter(sorted.into_iter().map(|(name, _)| json!({"Node": name})));
            // The order is no part of what the index covers.
            s.indexed.retain(|line, _| !line.contains("near="));
            s.expect(&format!("GET /v1/catalog/nodes?node-meta=of:near&near={node}"), Value::Null, ok(sorted)).await?;
        }
    }
    Ok(())
}

async fn autopilot(s: &mut Serial) -> Checked {
    let mut body = s.call(&format!("GET {AUTOPILOT}"), Value::Null).await?;
    for _ in 0..10 {
        let (mut wanted, index) = (body.clone(), number(&body["ModifyIndex"]));
        wanted["MaxTrailingLogs"] = s.pick(&[250, 300]).into();
        let cas = s.pick(&[None, Some(index), Some(index), Some(index - 1), Some(0)]);
        let (query, holds) =
            (cas.map_or(String::new(), |cas| format!("?cas={cas}")), cas.is_none_or(|cas| cas == index));
        s.expect(&format!("PUT {AUTOPILOT}{query}"), wanted.clone(), ok(holds)).await?;
        if holds && wanted != body {
            (body, wanted) = (wanted, at_least(index + 1));
            body["ModifyIndex"] = wanted;
        }
        body = s.expect(&format!("GET {AUTOPILOT}"), Value::Null, ok(body)).await?;
    }
    Ok(())
}
