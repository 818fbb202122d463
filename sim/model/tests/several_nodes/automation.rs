//! Hosts as automation leaves them, and the cures that messages and the manual name for a host that cannot join.
//!
//! A cure is tested with the words of its message, so that neither can change alone.

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_agent::config::enrollment::init_file::InitFile;
use quorate_model::{ok, status, text};
use quorate_node::config::JoinToken;
use serde_json::json;

use crate::managed::{Cluster, DAY, INIT, setting};
use crate::testbed::{Testbed, ip};
use crate::{Checked, ensure};

const INIT_FILE: &str = r#"init_file = "/data/init-file""#;
const TOKEN_FILE: &str = r#"join_token_file = "/data/token""#;
const EMPTY_TOKEN: &str = r#"join_token = """#;

/// The start fails with all these words, and the machine stays as it is.
async fn refuses(t: &Testbed, node: &'static str, settings: &[&str], words: &[&str]) -> Checked {
    let outcome = t.start(node, settings).await;
    t.kill(node).await;
    // No process exits here, so the log of a refused start may still prepare its next segment.
    t.sleep(5.0).await;
    let has_words = |reason: &String| words.iter().all(|word| reason.contains(word));
    ensure!(outcome.as_ref().is_err_and(has_words), "{node}: {outcome:?}, not {words:?}")
}

/// The node starts and waits, until its machine is turned off.
async fn waits(t: &Testbed, node: &'static str, settings: &[&str]) -> Checked {
    let outcome = t.world.timeout(Duration::from_secs(20), Box::pin(t.start(node, settings))).await;
    t.kill(node).await;
    ensure!(outcome.is_none(), "{node} does not wait: {outcome:?}")
}

async fn start_after(t: &Testbed, seconds: f64, node: &'static str, setting: &str) -> Checked {
    t.sleep(seconds).await;
    t.start(node, &[setting]).await
}

async fn copy(t: &Testbed, from: &'static str, to: &'static str) {
    for path in ["node-id", "client-id", "credentials", "tls/ca.pem", "tls/node.pem", "keyring"] {
        t.copy_file(from, to, path).await;
    }
}

async fn reports(cluster: &Cluster<'_>, node: &'static str, words: &str, is_expected: bool) -> Checked {
    let mut problems = String::new();
    for _ in 0..60 {
        problems = cluster.at(node).get("/v1/operator/problems").await?.to_string();
        if problems.contains(words) == is_expected {
            return Ok(());
        }
        cluster.t.sleep(3.0).await;
    }
    Err(format!("{words:?} is expected: {is_expected}, but the problems are {problems}"))
}

async fn prepare<'a>(t: &'a Testbed, servers: &[&str], ttl: u64) -> Checked<(Cluster<'a>, InitFile)> {
    let addresses = Vec::from_iter(servers.iter().map(|server| ip(server).to_string()));
    let file = InitFile::new(&t.world, "dc1", &addresses, Duration::from_secs(ttl).into());
    let file = file.map_err(|error| error.to_string())?;
    t.write_file("s1", "init-file", file.encode().unwrap() + "\n").await;
    Ok((Cluster { t, admin: file.admin.0.clone() }, file))
}

pub async fn hosts_that_start_in_one_pass(t: &Testbed) -> Checked {
    let (cluster, file) = prepare(t, &["s1", "s2", "s3"], DAY).await?;
    let (servers, clients) = (setting(&file.for_servers), setting(&file.for_clients));
    let others = [("a1", &clients), ("s2", &servers), ("s3", &servers)];
    let others = join_all(others.map(|(node, token)| start_after(t, 0.0, node, token)));
    let (first, others) = join(start_after(t, 10.0, "s1", INIT_FILE), others).await;
    first.and(others.into_iter().collect::<Checked>())?;
    cluster.works("a1").await?;
    let voters = json!({"Servers": [{"Voter": true}, {"Voter": true}, {"Voter": true}]});
    cluster.at("s1").soon(60.0, "GET /v1/operator/raft/configuration", ok(voters)).await?;
    cluster.at("s1").put("/v1/kv/k", "v".into()).await?;
    ensure!(t.read_file("a1", "tls/ca.pem").await == file.ca, "the cluster has another CA")?;
    let forged = setting(&JoinToken { server: true, ..file.for_clients.clone() });
    refuses(t, "s4", &[&forged], &["neither add a server"]).await?;

    // A repeated apply revives no token, and needs no file.
    let [_, of_clients] = file.rows();
    cluster.at("s1").delete(&format!("/v1/operator/join-token/{}", of_clients.hash.id())).await?;
    t.start("s1", &[]).await?;
    t.start("s1", &[r#"init_file = "/deleted""#]).await?;
    refuses(t, "a2", &[&clients], &["was revoked"]).await?;

    t.destroy("s1").await;
    t.sleep(90.0).await;
    t.write_file("s1", "init-file", file.encode().unwrap()).await;
    t.start("s1", &[INIT_FILE]).await?;
    cluster.at("s1").soon(60.0, "GET /v1/kv/k", status(200)).await?;
    ensure!(t.read_file("s1", "admin.env").await.is_empty(), "the replaced server has created a cluster")
}

pub async fn init_file_after_a_rotation(t: &Testbed) -> Checked {
    let (cluster, file) = prepare(t, &["s1", "s2"], DAY).await?;
    t.start("s1", &[INIT_FILE]).await?;
    cluster.at("s1").put("/v1/operator/rotation", json!({"Secrets": ["ca"], "Compromised": true})).await?;
    cluster.at("s1").soon(60.0, "GET /v1/operator/rotation", ok(json!({"Step": "done"}))).await?;
    t.sleep(5.0).await;
    t.write_file("s2", "init-file", file.encode().unwrap()).await;
    refuses(t, "s2", &[INIT_FILE, "retry_max = 1"], &["has a new CA"]).await
}

pub async fn init_file_outside_its_time(t: &Testbed) -> Checked {
    let (_, file) = prepare(t, &["s1"], 30 * DAY).await?;
    t.set_clock_offset("s1", 2 * DAY);
    waits(t, "s1", &[INIT_FILE]).await?;
    ensure!(!t.read_file("s1", "credentials").await.contains("CERTIFICATE"), "an old file has created a cluster")?;

    t.destroy("s1").await;
    let future = InitFile { prepared: file.prepared + 3_000 * DAY, ..file };
    t.write_file("s1", "init-file", future.encode().unwrap()).await;
    refuses(t, "s1", &[INIT_FILE], &["set the clock"]).await?;
    t.set_clock_offset("s1", 3 * DAY);
    const BACKUP: &str = "backups/dc1-s1-c1000000-20200101T000000Z-1.snap";
    t.write_bytes("s1", BACKUP, vec![0]).await;
    refuses(t, "s1", &[], &["To begin empty, move the backups away"]).await?;
    t.remove_file("s1", BACKUP).await;
    t.start("s1", &[]).await?;
    let cluster = Cluster { t, admin: future.admin.0 };
    cluster.works("s1").await
}

pub async fn machines_from_an_image(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let token = setting(&cluster.token(json!({})).await?);
    t.cut(&["a1"], &["s1"]);
    waits(t, "a1", &[&token]).await?;
    for node in ["a2", "a3"] {
        copy(t, "a1", node).await;
        t.join(node, &[&token]).await?;
    }
    cluster.works("a2").await?;
    cluster.works("a3").await?;

    // The copy of a host that has joined.
    copy(t, "a2", "a4").await;
    refuses(t, "a4", &[&token], &["for a new or copied host, start with an empty directory and a join token"]).await?;
    t.join("a4", &["node_name = \"a2\""]).await?;
    reports(&cluster, "s1", "an empty data directory, a node name of its own", true).await?;
    t.destroy("a4").await;
    t.join("a4", &[&token]).await?;
    cluster.works("a4").await?;
    cluster.works("a2").await?;
    reports(&cluster, "s1", "id_conflict", false).await
}

pub async fn clone_without_join_tokens(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    let id = t.read_file("a1", "node-id").await;
    t.write_file("a2", "node-id", id.clone()).await;
    t.join("a2", &[]).await?;
    let cluster = Cluster { t, admin: String::new() };
    reports(&cluster, "s1", "an empty data directory, a node name of its own", true).await?;
    t.destroy("a2").await;
    t.join("a2", &[]).await?;
    let nodes = json!([{"Node": "a1", "ID": id.trim()}, {"Node": "a2"}, {"Node": "s1"}]);
    cluster.at("a2").soon(30.0, "GET /v1/catalog/nodes", ok(nodes)).await.map(drop)
}

pub async fn empty_tokens_and_token_files(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let token = cluster.token(json!({})).await?;
    refuses(t, "a1", &[EMPTY_TOKEN], &["is empty", "give it a value"]).await?;
    t.start("a1", &[&setting(&token)]).await?;
    t.start("a1", &[EMPTY_TOKEN]).await?;
    cluster.works("a1").await?;

    t.write_file("a2", "token", "\n".into()).await;
    refuses(t, "a2", &[TOKEN_FILE], &["is empty", "write the secret into it"]).await?;
    t.remove_file("a2", "token").await;
    t.write_file("a2", "token", token.encode().unwrap() + "\r\n").await;
    t.start("a2", &[]).await?;
    t.remove_file("a2", "token").await;
    t.start("a2", &[]).await?;
    t.write_file("a2", "token", String::new()).await;
    t.start("a2", &[]).await?;
    cluster.works("a2").await
}

pub async fn host_with_a_wrong_clock(t: &Testbed) -> Checked {
    t.set_clock_offset("s1", 1_000 * DAY);
    let cluster = Cluster::init(t, INIT).await?;
    let token = setting(&cluster.token(json!({})).await?);
    refuses(t, "a1", &[&token, "retry_max = 1"], &["check the clocks"]).await?;
    let set_clock = async {
        t.sleep(30.0).await;
        t.set_clock_offset("a1", 1_000 * DAY);
    };
    join(t.start("a1", &["retry_max = 0"]), set_clock).await.0?;
    cluster.works("a1").await
}

/// A rebuild at another address, with a host whose token had that address, and a host that must be told.
pub async fn hosts_after_the_servers_have_moved(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    t.join("a1", &[&setting(&cluster.token(json!({"Addresses": [ip("s1"), ip("s2")]})).await?)]).await?;
    let old = setting(&cluster.token(json!({})).await?);
    t.join("a2", &[&old]).await?;
    t.join("a3", &[&old]).await?;
    t.start_without("a1", "join_token").await?;
    cluster.works("a1").await?;
    let backup = cluster.at("s1").backup().await?;
    t.destroy("s1").await;
    t.destroy("a3").await;

    t.write_bytes("s2", "old.snap", backup.to_vec()).await;
    // Without the testbed's `retry_join`.
    let own = format!("node_name = \"s2\"\nbind_addr = \"{0}\"\nclient_addr = \"{0}\"", ip("s2"));
    t.replace_settings("s2", "retry_join", &own);
    t.start("s2", &["init_from = \"/data/old.snap\""]).await?;
    let rebuilt = Cluster::of(t, "s2").await?;
    t.sleep(5.0).await;
    rebuilt.at("s2").restore(&backup).await?;
    reports(&rebuilt, "s2", "this cluster is a drill", true).await?;
    rebuilt.declare("s2").await?;
    rebuilt.works("a1").await?;
    reports(&rebuilt, "s2", "this cluster is a drill", false).await?;
    reports(&rebuilt, "s2", "host_missing", true).await?;
    rebuilt.works("a2").await?;
    rebuilt.at("s2").delete("/v1/operator/host/a3").await?;
    reports(&rebuilt, "s2", "host_missing", false).await?;

    refuses(t, "a4", &[&old, "retry_max = 1"], &["Check that a server runs there"]).await?;
    let new = rebuilt.at("s2").put("/v1/operator/join-token", json!({})).await?;
    t.start("a4", &[&format!("join_token = {:?}", text(&new["Token"]))]).await?;
    rebuilt.works("a4").await
}

/// A host joins a new cluster whose restored catalog still has its name as alive.
pub async fn hosts_move_to_a_new_cluster(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    cluster.works("a1").await?;
    let backup = cluster.at("s1").backup().await?;
    t.kill("a1").await;
    t.destroy("s1").await;
    let new = Cluster::init(t, "init = true\nawait_restore = true").await?;
    new.at("s1").restore(&backup).await?;
    let token = setting(&new.token(json!({})).await?);
    refuses(t, "a1", &[&token], &["another cluster", "start without init and join_token, or with an empty"]).await?;
    t.start_without("a1", "join_token").await?;
    t.destroy("a1").await;
    t.start("a1", &[&token]).await?;
    new.works("a1").await
}

pub async fn cures_for_settings_and_directories(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let servers = setting(&cluster.token(json!({"Server": true})).await?);
    let expired = setting(&cluster.token(json!({"TTL": "1s"})).await?);
    t.sleep(5.0).await;
    refuses(t, "a1", &[&expired], &["has expired"]).await?;
    cluster.add("a1").await?;
    for (setting, cure) in [
        ("bootstrap_expect = 3", "remove the setting"),
        ("encrypt = \"pUqJrVyVRj5jsiYEkM/tFQ==\"", "remove the setting"),
        ("node_id = \"10000000-0000-4000-8000-000000000002\"", "remove the setting"),
        ("node_name = \"other\"", "or else remove the setting"),
        (servers.as_str(), "start without init and join_token"),
    ] {
        refuses(t, "a1", &[setting], &[cure]).await?;
        t.start_without("a1", setting).await?;
    }
    cluster.works("a1").await?;

    t.kill("a1").await;
    let credentials = t.read_file("a1", "credentials").await;
    t.remove_file("a1", "credentials").await;
    t.write_file("a1", "credentials", String::new()).await;
    refuses(t, "a1", &[], &["Repair the file, or join again with an empty directory"]).await?;
    t.remove_file("a1", "credentials").await;
    t.write_file("a1", "credentials", credentials).await;
    t.start("a1", &[]).await?;
    cluster.works("a1").await?;
    t.destroy("a1").await;
    t.sleep(90.0).await;
    cluster.add("a1").await?;
    cluster.works("a1").await?;

    refuses(t, "s2", &[INIT], &["replace init with a join token for servers"]).await?;
    t.replace_settings("s2", INIT, &servers);
    t.start("s2", &[]).await?;
    cluster.works("s2").await?;
    let id = t.read_file("s2", "node-id").await;
    t.kill("s2").await;
    t.remove_file("s2", "node-id").await;
    refuses(t, "s2", &[], &["Write the id into /data/node-id"]).await?;
    t.write_file("s2", "node-id", id).await;
    t.start("s2", &[]).await?;
    cluster.works("s2").await
}

pub async fn cures_for_lost_credentials(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let server = cluster.at("s1");
    // A cleanup deletes the token of the only server.
    let accessor = server.get("/v1/operator/hosts").await?[0]["AccessorID"].take();
    server.delete(&format!("/v1/acl/token/{}", text(&accessor))).await?;
    t.sleep(120.0).await;
    cluster.works("s1").await?;

    cluster.add("a1").await?;
    server.delete("/v1/operator/host/a1").await?;
    t.sleep(30.0).await;
    cluster.add("a1").await?;
    cluster.works("a1").await
}
