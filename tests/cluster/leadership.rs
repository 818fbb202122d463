//! What servers report while the leadership moves. Only real threads can read Raft's state while it changes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::support::Cluster;

#[test]
fn servers_report_one_leader_for_each_term_while_the_leadership_moves() {
    let cluster = Cluster::bootstrap();
    let leaders = Mutex::new(BTreeMap::new());
    std::thread::scope(|scope| {
        let transfer = || cluster[0].request("POST", "/v1/operator/raft/transfer-leader", b"").status;
        let transfers = Arc::new(scope.spawn(move || (0..300).for_each(|_| _ = transfer())));
        for agent in cluster.agents.values().cycle().take(6) {
            let transfers = transfers.clone();
            let leaders = &leaders;
            scope.spawn(move || {
                while !transfers.is_finished() {
                    let stats = agent.get("/v1/agent/self").json()["Stats"].take();
                    let term = stats["raft"]["term"].to_string();
                    let leader = &stats["consul"]["leader_addr"];
                    if leader != "" {
                        let first = leaders.lock().unwrap().entry(term).or_insert(leader.clone()).clone();
                        assert_eq!(first, *leader, "{stats}");
                    }
                }
            });
        }
    });
    assert!(leaders.into_inner().unwrap().len() > 20, "the leadership has hardly moved");
}
