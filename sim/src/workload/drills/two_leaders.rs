//! A hypervisor rolls back one of three servers, which then votes twice in one term. The side without a majority must stop.
//!
//! The cluster is of no use afterwards, so all its servers are then rolled back.

use std::time::Duration;

use quorate_base::probe;
use serde_json::Value;

use super::{AGAIN, SOON, servers};
use crate::node::SimNode;
use crate::workload::{CalmCluster, MachineAction};

const KEY: &str = "/v1/kv/drills/two-leaders";
/// How soon a server has noticed that it has lost its leader, or has heard a new one.
const NOTICED: Duration = Duration::from_secs(10);

pub async fn play(calm: &CalmCluster) -> Result<(), String> {
    let machines = &calm.shared.machines;
    let first = membership(calm, &calm.shared.hosts[0]).await?;
    let (leaders, others): (Vec<_>, Vec<_>) = servers(&calm.shared).partition(|server| first.is_led_by(server));
    // `forgetful` will be rolled back to before its vote, and `loser` ends up alone with the first election's result.
    let (&[leader], &[forgetful, loser], 3) = (&leaders[..], &others[..], first.voters.len()) else { return Ok(()) };

    // The first side elects a leader. A write makes the log of the old leader the longer one of the second side.
    machines.switch(leader.ip, MachineAction::Isolate);
    let mut behind_cut = calm.client_of(leader.http_addr());
    calm.world.sleep(AGAIN / 10).await;
    let image = forgetful.machine.image();
    let (_, lost_term) = tokio::join!(behind_cut.put(KEY, Value::Null), term_of_write(calm, loser));
    let lost_term = lost_term?;

    // The second side does the same, after one server has forgotten its vote. The old leader restarts, or it would keep
    // its term.
    machines.switch(loser.ip, MachineAction::Isolate);
    [leader, forgetful].iter().for_each(|server| machines.switch(server.ip, MachineAction::Off));
    calm.world.sleep(NOTICED).await;
    forgetful.insert_disk(image, false);
    [leader, forgetful, loser].into_iter().for_each(SimNode::allow_refusal);
    [leader, forgetful].iter().for_each(|server| machines.switch(server.ip, MachineAction::On));
    machines.switch(leader.ip, MachineAction::Reconnect);
    let term = term_of_write(calm, leader).await?;
    let second = membership(calm, leader).await?;

    // In any other outcome, the sides differ in more than their majorities, and nothing is promised.
    if term == lost_term && second.is_led_by(leader) && second.voters.len() == 3 {
        probe!("one term has two leaders, and each was elected by a majority");
        let boots = loser.machine.boots();
        machines.switch(loser.ip, MachineAction::Reconnect);
        calm.world.sleep(NOTICED).await;
        if loser.machine.boots() == boots && membership(calm, loser).await.is_ok() {
            return Err(format!("N8: {} goes on beside a second leader of the term {term}", loser.machine.name));
        }
    }
    machines.switch(loser.ip, MachineAction::Off);
    machines.switch(loser.ip, MachineAction::Reconnect);
    Ok(())
}

/// The names of the servers, as one of them sees them.
struct Membership {
    voters: Vec<String>,
    leader: Option<String>,
}

impl Membership {
    fn is_led_by(&self, server: &SimNode) -> bool {
        self.leader.as_ref() == Some(&server.machine.name)
    }
}

async fn membership(calm: &CalmCluster, server: &SimNode) -> Result<Membership, String> {
    let body: Value = calm.client_of(server.http_addr()).get("/v1/operator/raft/configuration?stale").await?;
    let with = |flag: &'static str| {
        let servers = body["Servers"].as_array().into_iter().flatten().filter(move |server| server[flag] == true);
        servers.filter_map(|server| server["Node"].as_str().map(String::from))
    };
    Ok(Membership { voters: with("Voter").collect(), leader: with("Leader").next() })
}

/// Waits until this server can write, and returns its term.
async fn term_of_write(calm: &CalmCluster, server: &SimNode) -> Result<String, String> {
    let (mut client, retry) = (calm.client_of(server.http_addr()), calm.retry(SOON));
    while retry.again(client.put(KEY, Value::Null).await).await? {}
    let agent_self: Value = client.get("/v1/agent/self").await?;
    agent_self["Stats"]["raft"]["term"].as_str().map(String::from).ok_or("a server shows no term".into())
}
