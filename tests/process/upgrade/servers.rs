//! Three killed servers of an old release start with this program, and each replays another part of its log.
//!
//! `write_three_servers` in `tests/upgrade/directories.py` tells their story. They agree only if the replay follows the
//! rules under which the release has applied those entries. They get new ports, and tell each other of them.

use std::fs;

use quorate_state::state::{OLDEST_RUNNING_FORMAT, STATE_FORMAT};
use serde_json::{Map, Value};

use super::{keep_in_place, repeat_writes, still_says, unpack_into};
use crate::support::{Cluster, wait_for};

/// The release of format 9, after which the most rules have changed.
const RELEASE: &str = "1e0523f";

/// No server runs yet.
fn stored_cluster() -> Cluster {
    let cluster = Cluster::new(3, &[]);
    unpack_into(cluster.dir(), RELEASE, "servers.tar.gz");
    (0..3).for_each(|number| keep_in_place(&cluster.data(number)));
    cluster
}

/// Each running server has this cluster version, the data and the responses of the release, and the same digest.
fn check(cluster: &Cluster, version: u8) {
    let responses: Map<String, Value> =
        serde_json::from_slice(&fs::read(cluster.dir().join("answers.json")).unwrap()).unwrap();
    for (number, server) in &cluster.agents {
        let client = cluster.at(*number);
        wait_for("the new cluster version", version, || client.get("/v1/operator/cluster")["Version"].take());
        for (path, then) in &responses {
            let now = client.get(&format!("/v1/{path}"));
            assert!(still_says(&now, then), "s{number} {path}\nthen {then:#}\nnow {now:#}");
        }
        repeat_writes(server, &cluster.dir().join("writes"));
    }
    // It changes no key, so the responses stay true.
    cluster.clients()[0].put("/v1/catalog/register", r#"{"Node": "new", "Address": "127.0.0.3"}"#);
    cluster.wait_for_one_truth();
    assert_eq!(cluster.peers().len(), 3);
    for server in cluster.agents.values() {
        assert!(!server.log().contains("receiving a snapshot"), "the state of another server would hide a difference");
    }
}

#[test]
fn three_servers_with_different_checkpoints_keep_every_write_and_agree() {
    let mut cluster = stored_cluster();
    cluster.start_servers();
    check(&cluster, STATE_FORMAT);
}

#[test]
fn a_dead_server_holds_back_only_the_newest_version_and_agrees_when_it_returns() {
    for dead in 0..3 {
        let mut cluster = stored_cluster();
        (0..3).filter(|number| *number != dead).for_each(|number| cluster.start(number));
        // Only the step beyond the previous release needs every server.
        check(&cluster, OLDEST_RUNNING_FORMAT);
        cluster.start(dead);
        check(&cluster, STATE_FORMAT);
    }
}
