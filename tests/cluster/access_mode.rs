//! Whether access control is on is a fact of the cluster. A server's file cannot weaken it.

use std::net::SocketAddr;
use std::thread;

use serde_json::{Value, json};

use crate::support::cluster::{DENY, PRIMARY_IS_DC1, ROOT, local, root_as, stat};
use crate::support::{Client, Cluster, free_port, request, resolve, retry, wait_for};

/// What a client without a token gets from a server: a read, a write, a backup, a read and a write of etcd, and DNS.
fn open_ways(client: &Client, etcd: SocketAddr, dns: u16) -> [bool; 6] {
    let http = |method, path| client.with("").send(method, path, "").status;
    let etcd = |path| request(etcd, "POST", path, &[], br#"{"key": "aw=="}"#).unwrap().status;
    let statuses = [http("GET", "/v1/kv/secret"), http("PUT", "/v1/kv/new"), http("GET", "/v1/snapshot")];
    let statuses = [&statuses[..], &[etcd("/v3/kv/range"), etcd("/v3/kv/put")]].concat();
    assert!(statuses.iter().all(|status| [200, 400, 401, 403].contains(status)), "{statuses:?}");
    std::array::from_fn(|way| {
        statuses.get(way).map_or_else(|| resolve(dns, "web.service.consul").1 > 0, |status| *status == 200)
    })
}

fn conflict_count(client: &Client) -> Option<f64> {
    client.metric("quorate_setting_conflicts")
}

#[test]
fn a_server_without_the_acl_block_stays_closed_and_is_reported_until_an_operator_opens_the_cluster() {
    let mut dc = Cluster::primary(1, &[]);
    let first = dc.client();
    first.put("/v1/kv/secret", "hidden");
    first.put("/v1/catalog/register", json!({"Node": "host", "Address": "127.0.0.1", "Service": {"Service": "web"}}));

    let etcd = local(free_port());
    dc.flags.retain(|flag| !flag.starts_with("-hcl=acl"));
    dc.start_another(&[&format!("-hcl=ports {{ etcd = {} }}", etcd.port())]);
    let (second, dns) = (dc.at(1), dc.ports[1].dns);
    wait_for("the new server to have the data", "hidden", || {
        assert_ne!(second.with("").value("secret"), "hidden", "it is open while it joins");
        second.value("secret")
    });
    wait_for("its vote", 2, || first.get("/v1/status/peers").as_array().unwrap().len());
    assert_eq!(open_ways(&second, etcd, dns), [false; 6]);
    assert_eq!(second.write_status(ROOT), 200);

    let conflict = json!({"Setting": "acl.enabled", "Values": {"(cluster)": "true", "s0": "true", "s1": "false"}});
    for (number, client) in [(0, &first), (1, &second)] {
        for path in ["/v1/operator/autopilot/health", "/v1/operator/cluster"] {
            retry(&format!("the conflict in {path} of s{number}"), || {
                let conflicts = client.get(path)["SettingConflicts"].take();
                let listed = conflicts.as_array().is_some_and(|all| all.contains(&conflict));
                listed.then_some(()).ok_or(conflicts.to_string())
            });
        }
        wait_for("the metric", true, || conflict_count(client) >= Some(1.0));
        wait_for("the log", true, || dc[number].log().contains("servers differ in a setting"));
    }
    let refusal = second.run("operator cluster set -acl=off").unwrap_err();
    assert!(refusal.contains("s0"), "{refusal}");

    dc.restart_servers();
    assert_eq!(open_ways(&second, etcd, dns), [false; 6], "the files alone open nothing");
    assert_eq!(first.write_status(""), 403);
    assert_eq!(first.get("/v1/operator/cluster")["ACL"], "deny");

    first.must_run("operator cluster set -acl=off");
    wait_for("the open cluster", [true; 6], || open_ways(&second, etcd, dns));
    assert_eq!(first.with("").get("/v1/operator/cluster")["ACL"], "off");
    wait_for("the end of the conflict", Value::Null, || first.get("/v1/operator/cluster")["SettingConflicts"].take());
    wait_for("the metric", Some(0.0), || conflict_count(&first));

    // Queries that wait when it is turned on again end, with the permissions of their own tokens.
    let path = "/v1/catalog/service/web?stale";
    let path = format!("{path}&wait=10m&index={}", first.must("GET", path, "").index());
    let blocked = || stat(first.http, "state", "blocked_queries").parse::<u64>().unwrap();
    let before = blocked();
    let queries = [ROOT, ""].map(|token| (first.with(token), path.clone()));
    let queries = queries.map(|(client, path)| thread::spawn(move || client.send("GET", &path, "").json()));
    wait_for("the queries", true, || blocked() >= before + 2);
    dc.start_another(&[DENY]);
    assert_eq!(queries.map(|query| query.join().unwrap().as_array().unwrap().len()), [1, 0]);
}

#[test]
fn one_server_turns_it_on_in_a_secondary_and_nobody_can_take_the_first_token() {
    let primary = Cluster::primary(1, &[]);
    let mut dc = Cluster::new(2, &["-datacenter=dc2", PRIMARY_IS_DC1, &primary.wan_join(), &root_as("replication")]);
    dc.start_servers();
    dc.wait_until_ready();
    dc.start_another(&[DENY, &root_as("agent")]);
    let (old, new) = (dc.at(0), dc.at(2));
    wait_for("the old servers to deny", 403, || old.write_status(""));
    let refusal = old.with("").run("acl bootstrap").unwrap_err();
    assert!(refusal.contains("Only the primary"), "{refusal}");
    wait_for("the tokens of the primary", [200; 2], || [&old, &new].map(|client| client.write_status(ROOT)));
}

#[test]
fn a_secondary_turns_it_off_before_its_primary_and_stops_to_copy_tokens() {
    let primary = Cluster::primary(1, &[]);
    let mut dc = primary.secondary(1, &[&root_as("replication")]);
    dc.flags.push("-hcl=acl { enabled = false }".into());
    dc.restart_servers();
    let client = dc.client();
    // Whether it copies anything, and whether it copies tokens.
    let copies = || {
        let metrics = client.must("GET", "/v1/agent/metrics?format=prometheus", "").text();
        ["", r#"kind="policies""#].map(|label| metrics.contains(&format!("quorate_replication_up{{{label}")))
    };
    wait_for("the copy", [true, true], copies);
    client.must_run("operator cluster set -acl=off");
    dc.flags.retain(|flag| *flag != root_as("replication"));
    dc.restart_servers();
    // Until it has applied the end of its log, a restarted server has access control on.
    wait_for("only config entries to be copied", [true, false], copies);
    assert_eq!(client.write_status(""), 200);
}
