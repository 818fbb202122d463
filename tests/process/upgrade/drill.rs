//! A client agent and a datacenter that have followed a declared drill under an earlier version can stay, or go back.
//!
//! `write_followed_drill` in `tests/upgrade/directories.py` tells their story. The key `cluster` says who responds for
//! dc1.

use std::fs;
use std::path::Path;

use super::managed::spawn;
use super::{CHECKPOINT, keep_in_place, unpack, versions_from};
use crate::support::{Agent, admin_token, free_port, quorate, stderr};

const ARCHIVE: &str = "drill.tar.gz";

/// Starts a server of dc1, then the datacenter and the client agent that dial it. `server` is the directory of the
/// original or of the drill.
fn start(dir: &Path, server: &str) -> [Agent; 3] {
    let [port, wan_port, other_wan_port] = [(); 3].map(|()| free_port());
    for name in [server, "neighbour"] {
        keep_in_place(&dir.join(name));
    }
    let wan = [format!("-serf-wan-port={other_wan_port}"), format!("-retry-join-wan=127.0.0.1:{wan_port}")];
    [
        spawn(&dir.join(server), &[format!("-server-port={port}"), format!("-serf-wan-port={wan_port}")]),
        spawn(&dir.join("neighbour"), &wan),
        spawn(&dir.join("follower"), &[format!("-retry-join=127.0.0.1:{port}")]),
    ]
}

fn expect_cluster(hosts: &[Agent], token: &str, name: &str) {
    for host in hosts {
        assert_eq!(host.client(token).must("GET", "/v1/kv/cluster?raw&dc=dc1", "").text(), name);
    }
}

#[test]
fn the_successor_of_an_earlier_version_keeps_its_declaration_and_its_followers() {
    for &(version, _) in versions_from(12) {
        let dir = unpack(version, ARCHIVE);
        let (hosts, token) = (start(dir.path(), "drill"), admin_token(&dir.path().join("original")));
        expect_cluster(&hosts, &token, "drill");
        let status = hosts[0].client(&token).get("/v1/operator/successor");
        assert_eq!([&status["Fork"], &status["Declared"]], [true, true], "{status}");
    }
}

#[test]
fn the_followers_of_an_earlier_versions_drill_go_back() {
    for &(version, _) in versions_from(12) {
        for replays_all in [false, true] {
            let dir = unpack(version, ARCHIVE);
            if replays_all {
                fs::remove_dir_all(dir.path().join("neighbour").join(CHECKPOINT)).unwrap();
            }
            let back = quorate(&["operator", "unfollow", "-data-dir", dir.path().join("follower").to_str().unwrap()]);
            assert!(back.status.success(), "{}", stderr(&back));
            let (hosts, token) = (start(dir.path(), "original"), admin_token(&dir.path().join("original")));
            hosts[1].client(&token).must("DELETE", "/v1/operator/successor/dc1", "");
            expect_cluster(&hosts, &token, "original");
        }
    }
}
