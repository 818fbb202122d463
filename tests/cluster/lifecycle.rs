//! Servers that are added and replaced.

use crate::support::cluster::Cluster;
use crate::support::{Agent, wait_until};

#[test]
fn the_name_of_a_server_is_free_only_when_it_is_dead() {
    let mut cluster = Cluster::found();
    let (follower, leader) = (cluster.follower(), cluster.leader());
    let (name, dir) = (format!("-node=S{follower}"), tempfile::tempdir().unwrap());
    // Without gossip, which has its own rules for names.
    let join = format!("-retry-join=127.0.0.1:{}", cluster.ports[leader].1);
    let data = format!("-data-dir={}", dir.path().display());
    let args = ["-server", "-bind=127.0.0.1", "-serf-lan-port=-1", "-retry-interval=1s", &name, &join, &data];
    let mut namesake = Agent::spawn(&args);
    assert_eq!(namesake.wait(), Some(1), "{}", namesake.log());
    assert!(namesake.log().contains("another node_name"), "{}", namesake.log());
    cluster.kill(follower);
    let replacement = Agent::spawn(&args);
    wait_until("the replacement to join", || replacement.log().contains("belongs to a cluster"));
    replacement.wait_for_leader();
}
