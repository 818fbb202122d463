//! Secrecy and erasure follow keys into other datacenters (C7).

use quorate_model::{number, ok, status};
use serde_json::{Value, json};

use crate::Checked;
use crate::replicas::WAN;
use crate::testbed::Testbed;

const COPY: &str = r#"replication { prefixes = { "g/" = "dc1" } }"#;
const CONTENT: &str = "GET /v1/folder/content/g/";

/// `u1` has a copy of the copy of `t1`, and the keys become secret after they were copied.
pub async fn protections_follow_copies(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&["t1"], &[COPY]).await?;
    t.bootstrap(&["u1"], &[&COPY.replace("dc1", "dc2")]).await?;
    let [source, middle, last] = ["s1", "t1", "u1"].map(|server| t.at(server));
    let secrecy = |flags: [bool; 2]| ok(json!({"Keys": flags.map(|is_secret| json!({"Secret": is_secret}))}));
    last.put("/v1/folder/rule/g/", json!({"Versions": 9})).await?;
    source.put("/v1/kv/g/a", "old".into()).await?;
    source.put("/v1/kv/g/b", "old".into()).await?;
    let first = number(&last.soon(15.0, CONTENT, secrecy([false, false])).await?["Revision"]);
    source.put("/v1/folder/rule/", json!({"Secret": true})).await?;
    last.soon(30.0, CONTENT, secrecy([true, true])).await?;
    source.put("/v1/kv/g/b", "new".into()).await?;

    for is_cut in [false, true] {
        source.put("/v1/kv/g/a", "leak".into()).await?;
        last.soon(15.0, "GET /v1/kv/g/a?raw", ok("leak")).await?;
        let leaked = [middle.index("/v1/kv/g/a").await, last.index("/v1/kv/g/a").await];
        if is_cut {
            t.cut(&["s1"], &["t1"]);
            t.sleep(15.0).await;
        }
        for prefix in ["", "g/b"] {
            source.put(&format!("/v1/folder/rule/{prefix}"), json!({"Secret": is_cut})).await?;
        }
        source.expect(if is_cut { "PUT /v1/kv/g/a" } else { "DELETE /v1/kv/g/a" }, Value::Null, ok(true)).await?;
        source.put("/v1/folder/erase/g/?recurse", "leak".into()).await?;
        t.heal();
        for (copy, at) in [&middle, &last].into_iter().zip(leaked) {
            copy.soon(30.0, &format!("GET /v1/kv/g/a?at={at}"), status(410)).await?;
            copy.shows("/v1/folder/content/g/b", json!({"Keys": [{"Secret": is_cut}]})).await?;
        }
    }
    last.expect(&format!("GET /v1/kv/g/b?raw&at={first}"), Value::Null, ok("old")).await?;
    last.shows("/v1/folder/secrecy", json!({"g/": true})).await?;

    t.start("t1", &[&COPY.replace("dc1", "")]).await?;
    middle.soon(15.0, "PUT /v1/kv/g/a", status(200)).await?;
    middle.expect(CONTENT, Value::Null, secrecy([true, true])).await?;
    middle.put("/v1/folder/rule/g/", json!({"Secret": true})).await?;
    middle.delete("/v1/folder/rule/g/").await?;
    last.soon(30.0, CONTENT, secrecy([false, false])).await.map(drop)
}
