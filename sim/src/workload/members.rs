//! Members: who is there, as every node tells it, and what the catalog makes of that.
//!
//! In the storm a client looks at the lists, of which little is certain while nodes come and go. In calm everybody must agree (N1). Then
//! a node dies or leaves, with a service on it, and everybody must hear of it: the service is not handed out any more (N2, N3). In the end
//! the node is back, and all is as it was. Another client agent stands still while the node returns (N4, S6). At last a client agent
//! is cut off until it takes the others for dead. No fault touches those, so none of them may fail or lose a session (N5).
//!
//! A session with a TTL on the dead node must still be renewed through another node (G1). The client agent that stands
//! still must stay alive, and its check with a short TTL must still pass.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::api::catalog::ServiceEntry;
use quorate::limits;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, MachineAction, Workload, WorkloadClient, WorkloadInfo, display};
use crate::event;
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one poll may take.
const TIMEOUT: Duration = Duration::from_secs(4);
/// How soon in calm everybody agrees. Nodes that took each other for dead call each other now and then.
const AGREE: Duration = Duration::from_secs(30);
/// How soon everybody knows that a node has left.
const HEARD: Duration = Duration::from_secs(10);
/// How soon everybody knows that a node has died. It takes 7 s, and longer if the others happen to ask everybody else first.
const MISSED: Duration = Duration::from_secs(15);
/// Between two polls in calm.
const AGAIN: Duration = Duration::from_millis(200);
/// How long a client agent stands still: longer than it takes to suspect the agent, and shorter than the suspicion.
const PAUSE: Duration = Duration::from_secs(3);
/// Another node starts so long before the end of the pause.
const RETURN: Duration = Duration::from_millis(500);
/// The TTL of a check at the paused agent. It ends early in the pause.
const TTL: Duration = Duration::from_secs(1);
/// A check proves nothing if the requests around the pause take longer: its TTL may then end while the agent runs.
const PROMPT: Duration = Duration::from_millis(400);
/// How long a client agent is cut off, in milliseconds: from its first verdicts until it has failed everybody.
const ISOLATION: (u64, u64) = (8_000, 15_000);
/// The service of the node that dies.
const SERVICE: &str = "mortal";

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct MembersWorkload {
    /// Clients that poll.
    pub clients: u32,
    counts: Mutex<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    polls: u64,
    deaths: u64,
    leaves: u64,
    pauses: u64,
    isolations: u64,
}

/// A node, as another one lists it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    name: String,
    status: u8,
    tags: BTreeMap<String, String>,
}

impl Listed {
    fn is_server(&self) -> bool {
        self.tags.get("role").is_some_and(|role| role == "consul")
    }
}

const ALIVE: u8 = 1;
const LEFT: u8 = 3;
const FAILED: u8 = 4;

/// How a node is while all others are well.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MemberState {
    Lives,
    Died,
    /// By itself, or because somebody has said so after its death.
    Left,
    /// The same, and nobody wants to see it in a list.
    Forgotten,
}

#[async_trait]
impl Workload for MembersWorkload {
    fn draw(seed: u64) -> Self {
        MembersWorkload { clients: Rng::named(seed, "members").chance(800).into(), ..MembersWorkload::default() }
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.gossip
    }

    fn about(&self) -> WorkloadInfo {
        let what = "look at the lists of members; in calm a node dies or leaves, and comes back while another one pauses; then one is cut off";
        WorkloadInfo { name: "members", letter: "m", what, verdict: "all nodes agreed on the members", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which compares the member lists".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        while client.goes_on() {
            let node = client.rng.below(client.nodes.len() as u64) as usize;
            client.http.switch_to(client.nodes[node]);
            if let Ok(listed) = client.get::<Vec<Listed>>("/v1/agent/members").await {
                hold(&self.counts).polls += 1;
                let node_name = name(node);
                // It may be leaving.
                let is_itself = |one: &Listed| one.name == node_name && [ALIVE, LEFT].contains(&one.status);
                // Without servers, this down policy hides everything.
                let hidden = listed.is_empty() && client.shared.setup.has_down_policy("deny");
                if !hidden && !listed.iter().any(is_itself) {
                    let listed =
                        display::listed(listed.iter().map(|one| format!("{} with status {}", one.name, one.status)));
                    client
                        .shared
                        .contradict("N1", format!("{node_name} does not count itself among the living: {listed}"));
                }
            }
            if client.rng.chance(50) {
                let other = client.rng.pick(&client.shared.hosts).gossip_addr();
                // Either node may be down.
                let _ = client.put(&format!("/v1/agent/join/{other}"), Value::Null).await;
            }
            client.pause(50, 1_000).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if hold(&self.counts).polls == 0 {
            return Ok(());
        }
        let mut checker = MemberChecker { client: calm.client(), nodes: Vec::new(), odd: 0 };
        let node_index = |address: &SocketAddr| calm.shared.nodes.iter().position(|known| known == address);
        checker.nodes = calm.nodes.iter().filter_map(|address| Some((name(node_index(address)?), *address))).collect();
        checker.wait(MemberState::Lives, false, AGREE).await?;

        let listed: Vec<Listed> = checker.ask(0, "/v1/agent/members").await?;
        let is_server =
            |node_index: &usize| listed.iter().any(|one| one.name == checker.nodes[*node_index].0 && one.is_server());
        let (servers, agents): (Vec<usize>, Vec<usize>) = (0..checker.nodes.len()).partition(is_server);
        // A server may die only if the others keep a quorum, and autopilot does not remove it at once.
        let setup = &calm.shared.setup;
        let spare = setup.initial_servers > 2 && setup.autopilot.is_none_or(|autopilot| !autopilot.cleanup);
        let mortal = [&agents[..], if spare { &servers[..] } else { &[] }].concat();
        if mortal.is_empty() {
            return Ok(());
        }
        let leaves = !agents.is_empty() && checker.client.rng.chance(400);
        checker.odd = *checker.client.rng.pick(if leaves { &agents[..] } else { &mortal[..] });
        let odd = checker.nodes[checker.odd].0.clone();
        event!("fate", "{odd} {}", if leaves { "leaves" } else { "dies" });
        checker
            .put(checker.odd, "/v1/agent/service/register", format!(r#"{{"Name": "{SERVICE}", "Port": 80}}"#))
            .await?;
        checker.wait(MemberState::Lives, true, HEARD).await?;
        if leaves {
            hold(&self.counts).leaves += 1;
            checker.put(checker.odd, "/v1/agent/leave", String::new()).await?;
            checker.wait(MemberState::Left, true, HEARD).await?;
        } else {
            hold(&self.counts).deaths += 1;
            checker.kill().await?;
            if servers.contains(&checker.odd) {
                checker.transfer_leadership().await?;
            } else if checker.client.rng.chance(500) {
                // Whoever knows that a host does not come back says so.
                let (query, member_state) =
                    *checker.client.rng.pick(&[("", MemberState::Left), ("?prune", MemberState::Forgotten)]);
                checker.put(checker.other(), &format!("/v1/agent/force-leave/{odd}{query}"), String::new()).await?;
                checker.wait(member_state, true, HEARD).await?;
            } else if let Some(timeouts) = setup.timeouts {
                checker.wait(MemberState::Forgotten, true, timeouts.reconnect + HEARD).await?;
            }
        }
        match agents.iter().find(|agent| **agent != checker.odd) {
            // A server would be removed if it stayed away for longer.
            Some(&paused) if agents.contains(&checker.odd) => {
                hold(&self.counts).pauses += 1;
                checker.return_in_pause(paused, servers[0]).await?;
            }
            _ => checker.switch(checker.odd, MachineAction::On),
        }
        checker.wait(MemberState::Lives, true, AGREE).await?;
        checker.put(checker.odd, &format!("/v1/agent/service/deregister/{SERVICE}"), String::new()).await?;
        if let [isolated, bystanders @ ..] = &agents[..]
            && !bystanders.is_empty()
        {
            hold(&self.counts).isolations += 1;
            checker.odd = *isolated;
            checker.isolate(bystanders, servers[0]).await?;
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Counts { polls, deaths, leaves, pauses, isolations } = &*hold(&self.counts);
        vec![
            ("member lists read", *polls),
            ("nodes killed in a final check", *deaths),
            ("nodes that left in a final check", *leaves),
            ("nodes paused in a final check", *pauses),
            ("nodes cut off in a final check", *isolations),
        ]
    }
}

/// The name of the node with an index.
fn name(node_index: usize) -> String {
    format!("n{}", node_index + 1)
}

/// The audit's client, which changes one node and checks what the others say about it.
struct MemberChecker {
    client: WorkloadClient,
    /// All nodes, with their names.
    nodes: Vec<(String, SocketAddr)>,
    /// The index in `nodes` of the *odd* node: the one that the audit kills, lets leave, or cuts off.
    odd: usize,
}

impl MemberChecker {
    async fn ask<T: DeserializeOwned>(&mut self, node: usize, path: &str) -> Result<T, String> {
        let (name, address) = &self.nodes[node];
        self.client.http.switch_to(*address);
        self.client.get(path).await.map_err(|reason| format!("{name}: {reason}"))
    }

    /// Returns null for a response without JSON.
    async fn put(&mut self, node: usize, path: &str, body: String) -> Result<Value, String> {
        self.client.http.switch_to(self.nodes[node].1);
        match self.client.send(Method::PUT, path, body, TIMEOUT).await {
            Reply::Response { status: 200, body, .. } => Ok(serde_json::from_slice(&body).unwrap_or_default()),
            reply => Err(format!("{path} of {} is answered {reply} in calm", self.nodes[node].0)),
        }
    }

    /// A node beside the odd one.
    fn other(&self) -> usize {
        (self.odd + 1) % self.nodes.len()
    }

    fn switch(&self, node: usize, switch: MachineAction) {
        self.client.shared.machines.switch(self.nodes[node].1.ip(), switch);
    }

    /// The odd node dies. A client can still renew its session of this node through another node (G1).
    async fn kill(&mut self) -> Result<(), String> {
        let session = self.put(self.odd, "/v1/session/create", json!({"TTL": "60s"}).to_string()).await?;
        let id = session["ID"].as_str().unwrap_or_default();
        self.switch(self.odd, MachineAction::Off);
        self.wait(MemberState::Died, true, MISSED).await?;
        for verb in ["renew", "destroy"] {
            let response = self.put(self.other(), &format!("/v1/session/{verb}/{id}"), String::new()).await;
            response.map_err(|reason| format!("G1: the host of a session with a TTL has died, and {reason}"))?;
        }
        Ok(())
    }

    /// The odd node is dead, and a new leader must not bring its service back (N2).
    async fn transfer_leadership(&mut self) -> Result<(), String> {
        self.client.http.switch_to(self.nodes[self.other()].1);
        // The same holds if the transfer fails.
        self.client.send(Method::POST, "/v1/operator/raft/transfer-leader", String::new(), TIMEOUT).await;
        self.client.world.sleep(Duration::from_secs(1)).await;
        match self.client.get::<Vec<ServiceEntry>>(&format!("/v1/health/service/{SERVICE}?passing")).await {
            Ok(found) if !found.is_empty() => {
                Err(format!("N2: {} is dead, and healthy under a new leader", self.nodes[self.odd].0))
            }
            _ => Ok(()),
        }
    }

    /// The odd node comes back while another node stands still. So the witness renews its list while it suspects the
    /// paused node. Neither the paused node (N4) nor its programs (S6) may count as failed.
    async fn return_in_pause(&mut self, paused: usize, witness: usize) -> Result<(), String> {
        let (world, name) = (self.client.world.clone(), self.nodes[paused].0.clone());
        // The lists do not show an earlier suspicion, which could end in the pause.
        world.sleep(limits::SUSPICION).await;

        let began = trace::now();
        let check = json!({"Name": "pulse", "TTL": format!("{}ms", TTL.as_millis()), "Status": "passing"});
        self.put(paused, "/v1/agent/check/register", check.to_string()).await?;
        self.switch(paused, MachineAction::Pause);
        world.sleep(PAUSE - RETURN).await;
        self.switch(self.odd, MachineAction::On);
        world.sleep(RETURN).await;
        let listed = self.ask::<Vec<Listed>>(witness, "/v1/agent/members").await;
        self.switch(paused, MachineAction::Resume);
        // The agent must first notice its overdue check.
        world.sleep(AGAIN).await;
        let checks: Value = self.ask(paused, "/v1/agent/checks").await?;

        if trace::now() - began < PAUSE + AGAIN + PROMPT {
            if !listed?.iter().any(|one| one.name == name && one.status == ALIVE) {
                return Err(format!("N4: {name} is not listed as alive after a pause of {PAUSE:?}"));
            }
            if checks["pulse"]["Status"] != "passing" {
                return Err(format!("S6: a TTL has ended while {name} stood still: {}", checks["pulse"]));
            }
        }
        self.put(paused, "/v1/agent/check/deregister/pulse", String::new()).await.map(drop)
    }

    /// The odd node is cut off for a while. The other client agents keep their sessions, which have no TTL (N5).
    async fn isolate(&mut self, bystanders: &[usize], server: usize) -> Result<(), String> {
        // Suspicions from the earlier faults run out.
        self.client.world.sleep(2 * limits::SUSPICION).await;
        self.wait(MemberState::Lives, false, AGREE).await?;
        let mut sessions = Vec::new();
        for host in bystanders {
            let name = self.nodes[*host].0.clone();
            let session = self.put(server, "/v1/session/create", json!({"Node": name}).to_string()).await?;
            sessions.push((name, session["ID"].as_str().unwrap_or_default().to_string()));
        }
        let lasts = ISOLATION.0 + self.client.world.entropy.below(ISOLATION.1 - ISOLATION.0);
        self.switch(self.odd, MachineAction::Isolate);
        let during = self.watch_bystanders(Duration::from_millis(lasts)).await;
        self.switch(self.odd, MachineAction::Reconnect);
        during?;
        self.watch_bystanders(MISSED).await?;
        self.wait(MemberState::Lives, false, AGREE - MISSED).await?;
        for (name, id) in sessions {
            if self.ask::<Value>(server, &format!("/v1/session/info/{id}")).await?[0].is_null() {
                return Err(format!(
                    "N5: {name} has lost its session, and only {} was cut off",
                    self.nodes[self.odd].0
                ));
            }
            self.put(server, &format!("/v1/session/destroy/{id}"), String::new()).await?;
        }
        Ok(())
    }

    /// For this long, all nodes but the odd one must list each other as alive.
    async fn watch_bystanders(&mut self, time: Duration) -> Result<(), String> {
        let others: Vec<usize> = (0..self.nodes.len()).filter(|node| *node != self.odd).collect();
        let began = self.client.world.clock.now();
        for &node in others.iter().cycle() {
            if self.client.world.clock.now().since(began) >= time {
                break;
            }
            let listed: Vec<Listed> = self.ask(node, "/v1/agent/members").await?;
            let lives = |name: &str| listed.iter().any(|one| one.name == name && one.status == ALIVE);
            if let Some(missed) = others.iter().map(|other| &self.nodes[*other].0).find(|name| !lives(name)) {
                let (witness, odd) = (&self.nodes[node].0, &self.nodes[self.odd].0);
                return Err(format!("N5: {witness} does not list {missed} as alive, and only {odd} was cut off"));
            }
            self.client.world.sleep(AGAIN).await;
        }
        Ok(())
    }

    /// Waits until every running node lists the odd node as `member_state`, and all others as alive. `serves` says
    /// whether the odd node has registered `SERVICE`, whose health must then match.
    async fn wait(&mut self, member_state: MemberState, serves: bool, time: Duration) -> Result<(), String> {
        let began = self.client.world.clock.now();
        loop {
            match self.poll(member_state, serves).await {
                Ok(()) => return Ok(()),
                Err(reason) if self.client.world.clock.now().since(began) > time => {
                    return Err(format!("after {time:?} {reason}"));
                }
                Err(_) => self.client.world.sleep(AGAIN).await,
            }
        }
    }

    /// One attempt of `wait`. The error names the first node that disagrees.
    async fn poll(&mut self, member_state: MemberState, serves: bool) -> Result<(), String> {
        let runs = |node_index: &usize| member_state == MemberState::Lives || *node_index != self.odd;
        for node in (0..self.nodes.len()).filter(runs).collect::<Vec<_>>() {
            let listed: Vec<Listed> = self.ask(node, "/v1/agent/members").await?;
            for node_index in 0..self.nodes.len() {
                let (name, member_state) =
                    (&self.nodes[node_index].0, if node_index == self.odd { member_state } else { MemberState::Lives });
                let wanted: &[u8] = match member_state {
                    MemberState::Lives => &[ALIVE],
                    MemberState::Died => &[FAILED],
                    MemberState::Left => &[LEFT],
                    MemberState::Forgotten => &[],
                };
                let found: Vec<u8> = listed.iter().filter(|one| one.name == *name).map(|one| one.status).collect();
                if found != wanted {
                    return Err(format!("N1: {} lists {name} as {found:?}, and not as {wanted:?}", self.nodes[node].0));
                }
            }
            // How many instances of the service must be listed, and how many of them must pass.
            let (there, well) = match member_state {
                _ if !serves => (0, 0),
                MemberState::Lives => (1, 1),
                MemberState::Died => (1, 0),
                MemberState::Left | MemberState::Forgotten => (0, 0),
            };
            for (query, wanted) in [("", there), ("?passing", well)] {
                let path = format!("/v1/health/service/{SERVICE}{query}");
                let found = self.ask::<Vec<ServiceEntry>>(node, &path).await?.len();
                if found != wanted {
                    let (name, odd) = (&self.nodes[node].0, &self.nodes[self.odd].0);
                    let promise =
                        if matches!(member_state, MemberState::Left | MemberState::Forgotten) { "N3" } else { "N2" };
                    return Err(format!(
                        "{promise}: {name} answers {path} with {found} instances when {odd} {member_state:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}
