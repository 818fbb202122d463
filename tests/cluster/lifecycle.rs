//! Servers that are added and replaced.

use crate::support::{Cluster, wait_until};

#[test]
fn the_name_of_a_server_is_free_only_when_it_is_dead() {
    let mut cluster = Cluster::bootstrap();
    let (follower, leader) = (cluster.follower(), cluster.leader());
    // Without gossip, which has its own rules for names.
    let join = format!("-retry-join={}", cluster.address(leader));
    let flags = ["-server", "-serf-lan-port=-1", &format!("-node=S{follower}"), &join];
    let mut namesake = cluster.spawn("namesake", &flags);
    assert_eq!(namesake.wait(), Some(1), "{}", namesake.log());
    assert!(namesake.log().contains("another node_name"), "{}", namesake.log());
    cluster.kill(follower);
    let replacement = cluster.spawn("namesake", &flags);
    wait_until("the replacement to join", || replacement.log().contains("belongs to a cluster"));
    replacement.wait_for_leader();
}
