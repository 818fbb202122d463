//! Servers that are too old are kept out, new features wait for the last server, and the backups of all releases open.

use quorate_model::ok;
use quorate_node::state::{OLDEST_RUNNING_FORMAT, STATE_FORMAT};
use serde_json::{Value, json};

use crate::Checked;
use crate::problems::finds;
use crate::testbed::{THREE, Testbed};

pub async fn a_forgotten_server_stops_nobody_and_is_named(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &["autopilot { cleanup_dead_servers = false }"]).await?;
    t.stop("s3").await;
    t.at("s1").soon(30.0, "PUT /v1/kv/a", ok(json!(true))).await?;
    t.kill("s1").await;
    t.kill("s2").await;
    // The others start while it runs.
    t.set_version("s3", OLDEST_RUNNING_FORMAT - 1);
    for server in ["s3", "s1", "s2"] {
        t.start(server, &[]).await?;
    }
    t.at("s1").soon(30.0, "PUT /v1/kv/a", ok(json!(true))).await?;
    t.sleep(30.0).await;
    let problems = t.at("s1").get("/v1/operator/problems").await?["Problems"].take();
    let outdated = problems.as_array().unwrap().iter().filter(|it| it["Kind"] == "host_outdated");
    let subjects = Vec::from_iter(outdated.map(|it| it["Subject"].clone()));
    crate::ensure!(subjects == [Value::from("s3")], "the outdated hosts are {subjects:?}")?;
    let [current, outdated] = [t.stat("s1", "keys").await?, t.stat("s3", "keys").await?];
    crate::ensure!((current, outdated) == (1, 0), "the servers have {current} and {outdated} keys")?;

    t.kill("s3").await;
    t.set_version("s3", STATE_FORMAT);
    t.start("s3", &[]).await?;
    t.at("s3").soon(30.0, "GET /v1/kv/?keys&stale", ok(json!(["a"]))).await?;
    finds(t, "s1", 90, &[]).await
}

pub async fn quotas_wait_for_the_last_server(t: &Testbed) -> Checked {
    const SET: &str = "PUT /v1/quota?space=consul&prefix=team/&bytes=1";
    t.set_version("s3", OLDEST_RUNNING_FORMAT);
    t.bootstrap(&THREE, &[]).await?;
    for server in THREE {
        t.at(server).refuses(SET, Value::Null, "cluster version").await?;
        t.at(server).put(&format!("/v1/kv/team/{server}"), Value::Null).await?;
    }
    t.at("s1").shows("/v1/quotas", json!([])).await?;

    t.stop("s3").await;
    t.set_version("s3", STATE_FORMAT);
    t.start("s3", &[]).await?;
    t.at("s3").soon(60.0, SET, ok(json!(true))).await?;
    // The keys from before the upgrade count.
    t.at("s3").shows("/v1/quotas", json!([{"Prefix": "team/", "Limit": 1, "Keys": 3}])).await?;
    t.at("s1").refuses("PUT /v1/kv/team/new", Value::Null, "quota").await
}

/// A restore checks the digest of a backup, so it fails if the hash of a row has changed since that release.
pub async fn backups_of_releases(t: &Testbed) -> Checked {
    let releases: [&[u8]; 4] = [
        include_bytes!("../../../../tests/upgrade/d675fcd.snap"),
        include_bytes!("../../../../tests/upgrade/6d5a829.snap"),
        include_bytes!("../../../../tests/upgrade/58f2a5b.snap"),
        include_bytes!("../../../../tests/upgrade/1e0523f.snap"),
    ];
    for backup in releases {
        t.destroy("s1").await;
        t.bootstrap(&["s1"], &[]).await?;
        t.at("s1").restore(&backup.into()).await?;
    }
    Ok(())
}
