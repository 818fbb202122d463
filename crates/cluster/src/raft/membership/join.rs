//! Finds the cluster of a server, or bootstraps a new one with others (`bootstrap_expect`).
//!
//! A server without a cluster sends hellos to the configured addresses, and to all servers that it learns of. If one
//! of them is in a cluster, it asks to join. Otherwise the servers bootstrap a new cluster: when exactly N servers all
//! see the same N servers, the one with the lowest id bootstraps the cluster with all of them. If the numbers or the
//! lists differ, nothing happens. So the same servers can never bootstrap two clusters.
//!
//! A member may be removed while it is away, and then nobody can tell it. So after a long time without a leader, a
//! member asks to join like a new server. If it is still a member, nothing changes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::errors::{InitializeError, RaftError};
use quorate_base::probe;
use tokio::sync::{Semaphore, watch};
use uuid::Uuid;

use super::max_silence;
use crate::error::{Error, Result};
use crate::gossip::GossipMembers;
use crate::limits;
use crate::raft::Raft;
use crate::raft::message::{BootstrapHello, JoinRequest, JoinResponse, call};
use crate::raft::types::RaftNodeInfo;
use crate::sync::MutexExt;
use crate::world::{Instant, ProblemKind, World};

/// How long a server remembers the responses to its hellos. This covers a few rounds of hellos.
const HELLO_MEMORY: Duration = Duration::from_secs(10);

/// Begins the refusal of a server whose name is taken. The text identifies it, because a follower of any version passes
/// the leader's errors on as [`Error::Retry`].
const NAME_TAKEN: &str = "a running server has this name already";

/// How a server finds the others.
#[derive(Debug, Clone, Default)]
pub struct ServerDiscovery {
    /// The number of servers that bootstrap the cluster together. 0 if this one only joins.
    pub expect: u32,
    /// The addresses of other servers, `host[:port]`.
    pub addresses: Vec<String>,
    /// The port for addresses without one.
    pub port: u16,
    /// The pause between two rounds without a response.
    pub interval: Duration,
    /// The server gives up after this many intervals without a response. 0 means never.
    pub max_attempts: u32,
    /// Whether a server that has left its cluster joins it again by itself. Otherwise it uses only `addresses`.
    pub rejoin: bool,
    /// The members of the datacenter, if the node uses gossip. The server also sends hellos to the servers among them.
    pub members: Option<watch::Receiver<GossipMembers>>,
}

/// This server, and the servers that it knows while it looks for a cluster.
pub(crate) struct JoiningServer {
    pub(crate) id: Uuid,
    pub(crate) member: RaftNodeInfo,
    pub(crate) discovery: ServerDiscovery,
    /// [`ServerDiscovery::rejoin`], or an operator has told it to join.
    pub(super) may_rejoin: watch::Sender<bool>,
    /// The reason why this server has given up.
    pub(crate) gave_up: watch::Sender<Option<Error>>,
    /// Until when this server is leaving. Each round of joining holds the lock, so that an earlier request to join cannot
    /// take effect after the server has left.
    pub(crate) leaving: tokio::sync::Mutex<Instant>,
    /// Other servers without a cluster, and when they last responded.
    met: Mutex<BTreeMap<Uuid, (RaftNodeInfo, Instant)>>,
    /// Members of a cluster that have sent a hello to this server. It can ask them to join, even if the configuration
    /// does not name them.
    hosts: Mutex<BTreeMap<Uuid, RaftNodeInfo>>,
    /// While this server asks to join: the members of the cluster that have responded to its last hellos.
    responsive: Mutex<Vec<(Uuid, RaftNodeInfo)>>,
    /// One permit for each check of a server that asks to join.
    visits: Semaphore,
}

impl JoiningServer {
    pub fn new(id: Uuid, member: RaftNodeInfo, discovery: ServerDiscovery) -> Self {
        let (met, hosts, responsive) = Default::default();
        let (may_rejoin, gave_up) = (watch::Sender::new(discovery.rejoin), watch::Sender::new(None));
        let (leaving, visits) = (tokio::sync::Mutex::default(), Semaphore::new(limits::MAX_SERVERS));
        JoiningServer { id, member, discovery, may_rejoin, gave_up, leaving, met, hosts, responsive, visits }
    }

    /// Remembers a member of a cluster.
    fn hear_of(&self, id: Uuid, member: &RaftNodeInfo) {
        let mut hosts = self.hosts.locked();
        if hosts.len() < limits::MAX_SERVERS || hosts.contains_key(&id) {
            hosts.insert(id, member.clone());
        }
        debug_assert!(hosts.len() <= limits::MAX_SERVERS, "too many members are remembered");
    }

    fn hosts(&self) -> Vec<RaftNodeInfo> {
        self.hosts.locked().values().cloned().collect()
    }

    pub(crate) fn responsive(&self) -> Vec<(Uuid, RaftNodeInfo)> {
        self.responsive.locked().clone()
    }

    fn set_responsive(&self, hellos: &[(SocketAddr, BootstrapHello)]) {
        let members = hellos.iter().map(|(_, hello)| hello).filter(|hello| hello.initialized);
        let members = members.map(|hello| (hello.id, hello.member.clone())).collect();
        *self.responsive.locked() = members;
    }

    /// Remembers a server that can bootstrap a cluster, for a while. Ignores a server that only joins.
    fn meet(&self, world: &World, BootstrapHello { id, member, expect, .. }: &BootstrapHello) {
        if *expect == 0 {
            return;
        }
        let mut met = self.met.locked();
        let now = world.clock.now();
        met.retain(|_, (_, last)| now.since(*last) < HELLO_MEMORY);
        if *id != self.id && (met.len() < limits::MAX_SERVERS - 1 || met.contains_key(id)) {
            met.insert(*id, (member.clone(), now));
        }
        debug_assert!(
            met.len() < limits::MAX_SERVERS && !met.contains_key(&self.id),
            "a server has met too many others, or itself"
        );
    }

    /// Gives up if nobody has responded for as long as `retry_max` allows.
    fn gives_up(&self, silence: Duration) -> bool {
        let ServerDiscovery { addresses, interval, max_attempts, .. } = &self.discovery;
        // Measures the time and not the rounds, because rounds can be closer together than the interval.
        if *max_attempts == 0 || addresses.is_empty() || silence < *interval * *max_attempts {
            return false;
        }
        self.gave_up.send_replace(Some(Error::Operator(format!(
            "no server to join has answered for {max_attempts} times {interval:?} (retry_max, retry_interval): {}. Check \
             whether they run, and whether this node can reach their server ports",
            addresses.join(", ")
        ))));
        true
    }

    /// This server, and all others without a cluster that have responded recently.
    fn sees(&self, world: &World) -> BTreeMap<Uuid, RaftNodeInfo> {
        let met = self.met.locked();
        let now = world.clock.now();
        let recent = met.iter().filter(|(_, (_, last))| now.since(*last) < HELLO_MEMORY);
        let local = (self.id, self.member.clone());
        recent.map(|(id, (member, _))| (*id, member.clone())).chain([local]).collect()
    }
}

impl Raft {
    /// Responds to a hello with this server's hello.
    pub(in crate::raft) fn handle_hello(&self, hello: BootstrapHello) -> Result<BootstrapHello> {
        let hello = hello.check()?;
        let joining = &self.inner.joining;
        self.inner.links.meet(hello.id, &hello.member);
        match hello.initialized {
            _ if self.initialized() => {}
            true => joining.hear_of(hello.id, &hello.member),
            false => joining.meet(&self.inner.world, &hello),
        }
        Ok(self.hello())
    }

    fn hello(&self) -> BootstrapHello {
        let joining = &self.inner.joining;
        let initialized = self.initialized();
        let sees = if initialized { BTreeMap::new() } else { joining.sees(&self.inner.world) };
        BootstrapHello {
            id: joining.id,
            member: joining.member.clone(),
            initialized,
            expect: joining.discovery.expect,
            sees: sees.into_iter().collect(),
        }
    }

    /// Whether this server knows a membership.
    fn initialized(&self) -> bool {
        !self.local_servers().is_empty()
    }

    /// The addresses that get a hello: those of the configuration, and those of all known servers.
    async fn addresses(&self) -> Vec<SocketAddr> {
        let (world, joining) = (&self.inner.world, &self.inner.joining);
        let mut resolved = Vec::new();
        for text in &joining.discovery.addresses {
            match world.addresses(text, joining.discovery.port).await {
                Ok(addresses) => resolved.extend(addresses),
                Err(error) => tracing::warn!(address = %text, %error, "cannot resolve an address to join"),
            }
        }
        // A server that has left joins again only where its configuration or its operator says so.
        if *joining.may_rejoin.borrow() || !self.inner.links.cluster.has_left() {
            let members = self.local_servers().into_iter().map(|server| server.member);
            let known = members.chain(joining.sees(world).into_values()).chain(joining.hosts());
            resolved.extend(known.filter_map(|member| crate::raft::links::address(&member).ok()));
            let gossiped = joining.discovery.members.as_ref().map(|members| members.borrow().clone());
            resolved.extend(gossiped.iter().flat_map(|members| members.iter()).filter_map(|member| member.server()));
        }
        let local = crate::raft::links::address(&joining.member).ok();
        resolved.retain(|address| Some(*address) != local);
        resolved.sort_unstable();
        resolved.dedup();
        resolved.truncate(limits::MAX_SERVERS);
        resolved
    }

    /// Sends a hello to all addresses, once. Returns the responses with their addresses.
    async fn send_hellos(&self) -> Vec<(SocketAddr, BootstrapHello)> {
        let local = self.hello();
        let send_hello = async |address: SocketAddr| {
            let response = self.inner.links.call_at::<call::Hello>(address, &local, limits::HELLO_TIMEOUT).await;
            match response.map_err(|failed| failed.error).and_then(BootstrapHello::check) {
                Ok(hello) => Some((address, hello)),
                Err(error) => {
                    tracing::debug!(%address, %error, "a server does not answer a greeting");
                    None
                }
            }
        };
        let responses = join_all(self.addresses().await.into_iter().map(send_hello)).await;
        let responses: Vec<_> = responses.into_iter().flatten().filter(|(_, hello)| hello.id != local.id).collect();
        for (_, hello) in responses.iter().filter(|(_, hello)| !hello.initialized) {
            self.inner.joining.meet(&self.inner.world, hello);
        }
        responses
    }

    pub(super) async fn responds_now(&self, server: &super::RaftServerInfo) -> bool {
        let (local, to) = (self.hello(), (server.id, &server.member));
        server.id == local.id || self.inner.links.call::<call::Hello>(to, &local, limits::HELLO_TIMEOUT).await.is_ok()
    }

    /// Checks that a server responds at its new address. Anybody can ask to join, and a configuration can have a wrong
    /// address. If the cluster counted on a voter that it cannot reach, it could lack the majority to correct this.
    pub(in crate::raft) async fn visit(&self, JoinRequest { id, member, .. }: &JoinRequest) -> Result<()> {
        if self.local_servers().iter().any(|server| server.id == *id && server.member == *member) {
            return Ok(());
        }
        let busy = |_| Error::Retry("too many servers ask to join at once".into());
        let _visit = self.inner.joining.visits.try_acquire().map_err(busy)?;
        let local = self.hello();
        let response = match *id == local.id {
            true => Ok(local),
            false => {
                let at = crate::raft::links::address(member)?;
                self.inner.links.call_at::<call::Hello>(at, &local, limits::HELLO_TIMEOUT).await
            }
        };
        match response.map_err(|failed| failed.error).and_then(BootstrapHello::check) {
            Ok(hello) if hello.id == *id && hello.member == *member => Ok(()),
            _ => Err(Error::Retry(format!(
                "the leader cannot reach server {} at {}: check its advertise_addr and the network",
                member.name, member.address
            ))),
        }
    }

    /// Refuses a new or renamed server with the name of a member that responds. The catalog has one node for a name, so
    /// the two would share their checks and sessions. The name of a dead member is free for its replacement.
    pub(in crate::raft) async fn check_name_of(&self, JoinRequest { id, member, moves }: &JoinRequest) -> Result<()> {
        let servers = self.local_servers();
        let known = servers.iter().find(|server| server.id == *id);
        // A member that keeps its name needs no check. Nor does a removed one that only moves, which is refused later.
        if known.map_or(*moves, |server| server.member.name.eq_ignore_ascii_case(&member.name)) {
            return Ok(());
        }
        let local = self.hello();
        for other in &servers {
            if !is_namesake(&other.member, member) {
                continue;
            }
            let responds = other.id == local.id || {
                let to = (other.id, &other.member);
                let response = self.inner.links.call::<call::Hello>(to, &local, limits::HELLO_TIMEOUT).await;
                response.is_ok_and(|hello| hello.id == other.id && is_namesake(&hello.member, member))
            };
            if responds {
                return Err(Error::Request(format!(
                    "{NAME_TAKEN}: {} ({}) at {}. Give the server at {} another node_name (-node), or stop the other \
                     one first if it is to be replaced",
                    other.member.name, other.id, other.member.address, member.address
                )));
            }
        }
        Ok(())
    }

    /// A request to join with the current address of this server.
    fn join_request(&self, lost: bool) -> JoinRequest {
        let JoiningServer { id, member, .. } = &self.inner.joining;
        let is_member = self.view().membership.membership().get_node(id).is_some();
        JoinRequest {
            id: *id,
            member: member.clone(),
            moves: is_member && !lost && !self.inner.links.cluster.has_left(),
        }
    }

    /// Whether this server is in a cluster and has had no leader for a long time. `since` is when this server started.
    fn is_lost(&self, since: Instant) -> bool {
        let running = self.inner.world.clock.now().since(since);
        let contact = &self.inner.links.contact;
        // A leader that is alone cannot add anybody. So this server waits until it hears no leader at all.
        let silence = if self.is_leader() { contact.as_leader() } else { contact.heard() };
        let silence = silence.map_or(running, |silence| silence.min(running));
        self.initialized() && silence >= limits::LOST.max(max_silence(self.inner.multiplier) * 2)
    }

    /// Asks a member of a cluster to add this server.
    async fn request_join(&self, at: SocketAddr, request: &JoinRequest) -> Result<()> {
        let joined: JoinResponse = self
            .inner
            .links
            .call_at::<call::Join>(at, request, limits::MEMBERSHIP_WAIT)
            .await
            .map_err(|failed| failed.error)?;
        probe!("a server is admitted, and has not stored that yet");
        self.inner.links.cluster.adopt(joined.cluster).await?;
        self.inner.links.cluster.come_back().await
    }

    /// Asks several members, one after the other. A server that has left or was removed cannot help.
    async fn request_join_from_any(&self, members: &[SocketAddr], request: &JoinRequest) -> Result<(), JoinError> {
        let mut outcome = Ok(());
        for address in members {
            outcome = self.request_join(*address, request).await.map_err(JoinError::from);
            if matches!(outcome, Ok(()) | Err(JoinError::NameTaken(_))) {
                break;
            }
        }
        outcome
    }

    /// Bootstraps the cluster if this server is the one to do it.
    async fn bootstrap(&self, hellos: &[(SocketAddr, BootstrapHello)]) -> Result<()> {
        let local = self.hello();
        check_bootstrap_names(&local, hellos)?;
        check_bootstrap_count(&local, hellos)?;
        let Some(members) = initial_members(&local, hellos) else { return Ok(()) };
        debug_assert!(
            !local.initialized && members.len() == local.expect as usize,
            "a cluster is founded twice, or by the wrong number"
        );
        debug_assert_eq!(members.keys().next(), Some(&local.id), "another server must found the cluster");
        let version = self.common_version(members.clone().into_iter().collect()).await?;
        self.inner.links.cluster.bootstrap(version, self.any_expects_restore(&members).await?).await?;
        tracing::info!(servers = members.len(), "founding the cluster");
        probe!("a founder has stored the id of its cluster, and has no log yet");
        match self.inner.raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(Error::Bug(format!("cannot found the cluster: {error}"))),
        }
    }
}

/// Whether two servers at different addresses have one name. The catalog ignores its case.
fn is_namesake(one: &RaftNodeInfo, other: &RaftNodeInfo) -> bool {
    one.address != other.address && one.name.eq_ignore_ascii_case(&other.name)
}

/// Why a server has not joined.
#[derive(Debug, thiserror::Error)]
enum JoinError {
    /// Another attempt would fail too.
    #[error(transparent)]
    NameTaken(Error),
    #[error(transparent)]
    Other(Error),
}

impl From<Error> for JoinError {
    fn from(error: Error) -> JoinError {
        if error.to_string().contains(NAME_TAKEN) { JoinError::NameTaken(error) } else { JoinError::Other(error) }
    }
}

/// Refuses to bootstrap a cluster while two of its servers have one name.
fn check_bootstrap_names(local: &BootstrapHello, hellos: &[(SocketAddr, BootstrapHello)]) -> Result<()> {
    let all = hellos.iter().map(|(_, hello)| hello).chain([local]);
    let members = Vec::from_iter(all.filter(|hello| hello.expect > 1).map(|hello| &hello.member));
    for one in &members {
        if let Some(other) = members.iter().find(|other| is_namesake(one, other)) {
            return Err(Error::Operator(format!(
                "the servers at {} and {} are both named {}, so they found no cluster: give each its own node_name \
                 (-node), and restart it",
                one.address, other.address, one.name
            )));
        }
    }
    Ok(())
}

/// Says why waiting bootstraps no cluster. With more servers than expected, two groups of them could each bootstrap
/// one.
fn check_bootstrap_count(local: &BootstrapHello, hellos: &[(SocketAddr, BootstrapHello)]) -> Result<()> {
    let (expect, seen) = (local.expect, local.sees.len());
    let mut others = hellos.iter().map(|(_, hello)| hello);
    // An `expect` of 0 is a server that only joins, which conflicts with nobody.
    let reason = match others.find(|other| ![0, expect].contains(&other.expect)) {
        _ if expect < 2 => return Ok(()),
        Some(other) => format!("{} has bootstrap_expect {}", other.member.name, other.expect),
        None if seen > expect as usize => format!("{seen} servers have bootstrap_expect"),
        None => return Ok(()),
    };
    Err(Error::Operator(format!(
        "{reason}, and this one expects {expect}, so they found no cluster: give them all their number, or remove the \
         setting from the extra ones, and restart them"
    )))
}

/// The members of the new cluster, if this server has to bootstrap it. There must be exactly as many as expected.
/// Each of them must see exactly these, have no cluster, and expect the same number. Servers that only join do not
/// count.
fn initial_members(
    local: &BootstrapHello,
    hellos: &[(SocketAddr, BootstrapHello)],
) -> Option<BTreeMap<Uuid, RaftNodeInfo>> {
    let members: BTreeMap<Uuid, RaftNodeInfo> = local.sees.iter().cloned().collect();
    // A server that only joins cannot bootstrap another cluster, so it does not matter whether others see it.
    let responsive = hellos.iter().map(|(_, hello)| hello).filter(|hello| hello.expect > 0);
    let responsive: BTreeMap<Uuid, &BootstrapHello> = responsive.map(|hello| (hello.id, hello)).collect();
    let agrees =
        |hello: &BootstrapHello| !hello.initialized && hello.expect == local.expect && hello.ids() == local.ids();
    let all = local.expect > 1
        && members.len() == local.expect as usize
        && members.keys().filter(|id| **id != local.id).eq(responsive.keys())
        && agrees(local)
        && responsive.values().all(|hello| agrees(hello));
    // Of the servers that agree, the one with the lowest id bootstraps.
    (all && members.keys().next() == Some(&local.id)).then_some(members)
}

/// Finds or bootstraps the cluster. Later, reports a new address, and joins again if the server was removed. Runs until
/// the node stops or leaves.
pub(crate) async fn run(raft: Raft) {
    let (world, joining) = (&raft.inner.world, &raft.inner.joining);
    wait_until_may_join(&raft).await;
    let started = world.clock.now();
    let mut last_response = started;
    loop {
        // A member with a leader and with the right address has nothing to do.
        let is_lost = raft.is_lost(started);
        let must_join = raft.inner.links.cluster.has_left() || !raft.is_member(joining.id, &joining.member);
        if !must_join && !is_lost {
            joining.set_responsive(&[]);
            last_response = world.clock.now();
            world.sleep(limits::HELLO_INTERVAL).await;
            continue;
        }

        // A server that is leaving does not ask to join. The lock keeps it from leaving during this round.
        let leader_term = raft.leads_in();
        let leaving_until = joining.leaving.lock().await;
        if world.clock.now() < *leaving_until {
            drop(leaving_until);
            world.sleep(limits::HELLO_INTERVAL).await;
            continue;
        }

        // Find out who responds, and try once.
        probe!(is_lost && !must_join, "a member without a leader asks to join again");
        let hellos = raft.send_hellos().await;
        joining.set_responsive(&hellos);
        let outcome = join_or_bootstrap(&raft, &hellos, is_lost).await;

        // Give up if the name is taken, or if nobody has responded for too long. A member never gives up for silence.
        if let Err(JoinError::NameTaken(error)) = &outcome {
            joining.gave_up.send_replace(Some(Error::Operator(format!("cannot join the cluster: {error}"))));
            return;
        }
        world.problems().observe(ProblemKind::NotAdmitted, "raft", &outcome);
        if !hellos.is_empty() || !must_join {
            last_response = world.clock.now();
        }
        if joining.gives_up(world.clock.now().since(last_response)) {
            return;
        }
        drop(leaving_until);

        let pause = if !must_join {
            limits::LOST
        } else if hellos.is_empty() && joining.discovery.expect < 2 {
            joining.discovery.interval.max(limits::HELLO_INTERVAL)
        } else {
            // Servers that bootstrap a cluster must see each other at the same time, so they pause only briefly.
            limits::HELLO_INTERVAL
        };
        tokio::select! {
            () = world.sleep(pause) => {}
            // If this server becomes the leader, it can record its new address itself. Maybe no other server can.
            () = raft.leads_no_more_in(leader_term) => {}
        }
    }
}

/// Waits for an operator if this server has left its cluster, and its configuration does not make it join again.
async fn wait_until_may_join(raft: &Raft) {
    let joining = &raft.inner.joining;
    if raft.inner.links.cluster.has_left() && joining.discovery.addresses.is_empty() && !joining.discovery.rejoin {
        tracing::warn!(
            "this server has left its cluster and does not join again by itself: run quorate join, or set \
             rejoin_after_leave or retry_join"
        );
        // `joining` has the sender.
        let _ = joining.may_rejoin.subscribe().wait_for(|may| *may).await;
    }
}

/// Makes one attempt to join the cluster of the servers that have responded, or to bootstrap one with them.
async fn join_or_bootstrap(
    raft: &Raft,
    hellos: &[(SocketAddr, BootstrapHello)],
    is_lost: bool,
) -> Result<(), JoinError> {
    // The leader itself has a new address.
    if raft.lead().is_ok() {
        return raft.join(raft.join_request(is_lost)).await.map_err(JoinError::from);
    }
    let members: Vec<SocketAddr> = hellos.iter().filter(|(_, hello)| hello.initialized).map(|(at, _)| *at).collect();
    if !members.is_empty() {
        return raft.request_join_from_any(&members, &raft.join_request(is_lost)).await;
    }
    // No member of a cluster has responded. A server that already has a cluster must not bootstrap another.
    if raft.initialized() {
        return Ok(());
    }
    raft.bootstrap(hellos).await.map_err(JoinError::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(id: u128, sees: &[u128]) -> BootstrapHello {
        let member = |id: u128| RaftNodeInfo { name: format!("n{id}"), address: format!("10.0.0.{id}:8300") };
        let sees = sees.iter().map(|id| (Uuid::from_u128(*id), member(*id))).collect();
        BootstrapHello { id: Uuid::from_u128(id), member: member(id), initialized: false, expect: 3, sees }
    }

    #[test]
    fn servers_say_why_they_found_no_cluster() {
        let other = |expect| [("10.0.0.2:8300".parse().unwrap(), BootstrapHello { expect, ..hello(2, &[]) })];
        let reason = |sees: &[u128], expect| check_bootstrap_count(&hello(1, sees), &other(expect)).err();
        assert!(reason(&[1, 2, 3], 3).or(reason(&[1], 0)).is_none());
        assert!(reason(&[1, 2, 3, 4], 3).unwrap().to_string().contains("4 servers have bootstrap_expect"));
        assert!(reason(&[1, 2], 5).unwrap().to_string().contains("n2 has bootstrap_expect 5"));
    }

    fn bootstraps(local: &BootstrapHello, others: &[BootstrapHello]) -> bool {
        let address = SocketAddr::from(([10, 0, 0, 1], 8300));
        let hellos: Vec<_> = others.iter().map(|hello| (address, hello.clone())).collect();
        initial_members(local, &hellos).is_some_and(|members| members.len() == 3)
    }

    #[test]
    fn exactly_as_many_as_expected_that_see_each_other_found_a_cluster_and_the_lowest_does_it() {
        let all = [1, 2, 3];
        let [one, two, three] = all.map(|id| hello(id, &all));
        assert!(bootstraps(&one, &[two.clone(), three.clone()]));
        assert!(!bootstraps(&two, &[one.clone(), three.clone()]), "it is not the lowest");
        assert!(!bootstraps(&one, std::slice::from_ref(&two)), "one was not heard in this round");
        let wrong: [(&str, BootstrapHello); 4] = [
            ("it sees one more", hello(3, &[1, 2, 3, 4])),
            ("it does not see all", hello(3, &[1, 3])),
            ("it has a cluster", BootstrapHello { initialized: true, ..three.clone() }),
            ("it expects another number", BootstrapHello { expect: 5, ..three.clone() }),
        ];
        for (reason, third) in wrong {
            assert!(!bootstraps(&one, &[two.clone(), third]), "{reason}");
        }
        assert!(!bootstraps(&one, &[two.clone(), three, hello(4, &[1, 2, 3])]), "a fourth is there");
        let joins = BootstrapHello { expect: 0, ..hello(4, &[4]) };
        assert!(bootstraps(&one, &[two.clone(), hello(3, &all), joins]), "a fourth waits to join");
        let alone = BootstrapHello { expect: 0, ..one };
        assert!(!bootstraps(&alone, &[two]), "it only joins");
    }

    #[test]
    fn servers_with_one_name_found_no_cluster() {
        let [one, two, mut three] = [1, 2, 3].map(|id| hello(id, &[1, 2, 3]));
        let check = |third: &BootstrapHello| {
            let address = SocketAddr::from(([10, 0, 0, 1], 8300));
            check_bootstrap_names(&one, &[(address, two.clone()), (address, two.clone()), (address, third.clone())])
        };
        assert_eq!(check(&three), Ok(()), "one server may answer at two addresses");
        three.member.name = "N2".into();
        let refused = check(&three).unwrap_err().to_string();
        assert!(refused.contains("10.0.0.2:8300 and 10.0.0.3:8300") && refused.contains("node_name"), "{refused}");
    }

    #[test]
    fn addresses_are_read_with_and_without_a_port() {
        crate::world::real::block_on(|world: World| async move {
            for (text, expected) in [
                ("10.0.0.1", "10.0.0.1:8300"),
                ("10.0.0.1:9", "10.0.0.1:9"),
                ("::1", "[::1]:8300"),
                ("[::1]", "[::1]:8300"),
                ("[::1]:9", "[::1]:9"),
            ] {
                assert_eq!(world.addresses(text, 8300).await.unwrap(), [expected.parse().unwrap()], "{text}");
            }
            assert!(world.addresses("host:port", 8300).await.is_err());
        })
        .unwrap();
    }
}
