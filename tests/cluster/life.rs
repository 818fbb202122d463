//! Servers are added, replaced, moved and removed while clients write and read. There is no downtime.

use crate::support::witness::Witness;
use crate::support::{Cluster, free_port, stderr, stdout, wait_until};

#[test]
fn servers_are_added_replaced_moved_and_removed_under_load() {
    let mut cluster = Cluster::bootstrap();
    let witness = Witness::start(cluster.all(), 4);
    witness.wait_for(100);

    // Add a server.
    let added = cluster.add();
    witness.use_servers(cluster.all());
    witness.wait_for(100);

    // Replace a server: one is lost with its disk, and a new one joins. The leader removes the lost one by itself.
    let lost = cluster.follower();
    cluster.kill(lost);
    cluster.add();
    witness.use_servers(cluster.all());
    let address = cluster.address(lost);
    wait_until("the lost one to be struck off", || !cluster.peers().contains(&address));
    witness.wait_for(100);

    // Move a server with its data to another address: first a follower, then the leader.
    for moving in [cluster.follower(), cluster.leader()] {
        cluster.kill(moving);
        cluster.ports[moving].server = free_port();
        cluster.start(moving);
        let address = cluster.address(moving);
        wait_until("its new address to be known", || cluster.peers().contains(&address));
        assert_eq!(cluster.peers().len(), 4, "the old address is gone");
        witness.wait_for(100);
    }

    // Remove a running server. The clients stop using it.
    witness.use_servers(cluster.all().into_iter().filter(|http| *http != cluster.http(added)).collect());
    let other = *cluster.agents.keys().find(|number| **number != added).unwrap();
    remove(&cluster, other, added);
    witness.wait_for(100);
    // It would join again after some time, so it must stop.
    cluster.kill(added);
    wait_until("three voters", || cluster.peers().len() == 3);
    witness.wait_for(100);
    witness.finish();
    cluster.wait_for_one_truth();
}

#[test]
fn a_server_that_left_joins_again_only_if_it_is_told_to() {
    let mut cluster = Cluster::bootstrap();
    let leaving = cluster.leader();
    let others = format!("-retry-join=127.0.0.1:{}", cluster.ports[(leaving + 1) % 3].lan);
    let leaves = "-hcl=leave_on_terminate = true";
    cluster.kill(leaving);
    cluster.start_with(leaving, &[leaves]);
    cluster.wait_for_leader();
    for told in ["-rejoin", &others] {
        let mut agent = cluster.stop(leaving);
        assert_eq!(agent.wait(), Some(0), "{}", agent.log());
        wait_until("two voters", || cluster.peers().len() == 2);

        cluster.start_with(leaving, &[leaves]);
        wait_until("its reason to stay out", || cluster[leaving].log().contains("does not join again by itself"));
        cluster.kill(leaving);
        assert_eq!(cluster.peers().len(), 2);

        cluster.start_with(leaving, &[leaves, told]);
        wait_until("three voters", || cluster.peers().len() == 3);
        cluster.wait_for_leader();
    }
    cluster.wait_for_one_truth();
}

#[test]
fn a_single_server_that_comes_back_elsewhere_can_be_joined_there() {
    let mut cluster = Cluster::alone();
    cluster.kill(0);
    cluster.ports[0].server = free_port();
    // No other server can respond, so it must not wait for one.
    cluster.start_with(0, &["-bootstrap", "-retry-interval=1h"]);
    cluster.wait_for_leader();
    let address = cluster.address(0);
    let shows = |path: &str, what: &str| cluster[0].get(path).text().contains(what);
    wait_until("its new address in what it shows", || {
        shows("/v1/status/leader", &address)
            && shows("/v1/operator/raft/configuration", &address)
            && shows("/v1/catalog/service/consul", &format!("\"ServicePort\":{}", cluster.ports[0].server))
    });
    cluster.start_another(&[]);
    wait_until("two voters", || cluster.peers().len() == 2);
}

#[test]
fn servers_say_which_version_each_of_them_runs() {
    let cluster = Cluster::bootstrap();
    let version = env!("CARGO_PKG_VERSION");
    for agent in cluster.agents.values() {
        wait_until("three versions", || stdout(&agent.run(&["members"])).matches(version).count() == 3);
        let members = agent.get("/v1/agent/members").json();
        assert!(
            members
                .as_array()
                .unwrap()
                .iter()
                .all(|member| member["Tags"]["build"] == format!("1.17.0+quorate.{version}:")),
            "{members}"
        );
    }
}

/// Runs `operator raft remove-peer` for the server `id` on the server `asked`.
fn remove(cluster: &Cluster, asked: usize, id: usize) {
    let id = format!("-id={}", cluster.id(id));
    let removed = cluster[asked].run(&["operator", "raft", "remove-peer", &id]);
    assert!(removed.status.success(), "{}", stderr(&removed));
}
