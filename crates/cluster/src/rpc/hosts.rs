//! Decides which peers are hosts of this cluster, by the roll and never by a signature of the CA.
//!
//! A server looks each peer up in its state. A client agent knows the servers and the revoked hosts, and admits other
//! client agents by the gossip key. A node whose roll is old accepts a newer server by its [`Endorsements`]. Until a node has
//! a roll, the CA decides. The WAN port admits only servers, also those in the rolls of other datacenters.
//! Start with [`Hosts`].

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use quorate_state::internal::datacenters::Datacenters;
use quorate_state::internal::roll::{HostKeys, PublicKey, Roll, RollExt};
use quorate_world::internal::host::{HostKey, Proof, is_signed_by};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use crate::limits;
use crate::state::State;

/// How a server has come into the roll: each link is signed by the key before it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endorsements {
    /// The key that has signed the first link.
    root: PublicKey,
    links: Vec<Link>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Link {
    id: Uuid,
    key: PublicKey,
    /// The first version of the roll with this server.
    since: u64,
    signature: Vec<u8>,
}

impl Link {
    fn message(&self) -> Vec<u8> {
        [b"quorate server\0", &self.id.as_bytes()[..], &self.since.to_be_bytes(), &self.key].concat()
    }
}

impl Endorsements {
    /// The endorsements of another server. `signer` is the key that these ones end with, or else it begins a new chain.
    pub fn extended(&self, signer: &HostKey, id: Uuid, key: PublicKey, since: u64) -> Endorsements {
        let root = signer.public();
        let mut chain = if self.are_for(&root) { self.clone() } else { Endorsements { root, links: Vec::new() } };
        let link = Link { id, key, since, signature: Vec::new() };
        chain.links.push(Link { signature: signer.sign(&link.message()), ..link });
        if chain.links.len() > limits::ENDORSEMENTS {
            chain.root = chain.links.remove(0).key;
        }
        chain
    }

    pub fn are_for(&self, key: &[u8]) -> bool {
        self.links.last().is_some_and(|link| link.key == key)
    }

    /// The node id that they end with.
    pub fn subject(&self) -> Option<Uuid> {
        self.links.last().map(|link| link.id)
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("numbers and bytes can be written")
    }

    /// Bytes that are invalid endorse nobody.
    pub fn decode(bytes: &[u8]) -> Endorsements {
        let chain = postcard::take_from_bytes::<Endorsements>(bytes).ok().map(|(chain, _)| chain);
        chain.filter(|chain| chain.links.len() <= limits::ENDORSEMENTS).unwrap_or_default()
    }

    /// The node id of the server with this key, if the signatures lead to it from a link that `is_trusted` with its signer.
    fn verify(&self, key: &[u8], is_trusted: impl Fn(&PublicKey, &Link) -> bool) -> Option<Uuid> {
        let signers = [&self.root].into_iter().chain(self.links.iter().map(|link| &link.key));
        let signed = Vec::from_iter(signers.zip(&self.links));
        let first = signed.iter().rposition(|(signer, link)| is_trusted(signer, link)).filter(|_| self.are_for(key))?;
        let is_valid = |(signer, link): &(&PublicKey, &Link)| is_signed_by(signer, &link.message(), &link.signature);
        self.subject().filter(|_| signed[first..].iter().all(is_valid))
    }
}

/// The node id of the server that has proven this key. A roll that is as new as the server's link would list the server
/// itself, so an endorsement readmits no revoked server.
pub fn server_in(roll: &Roll, proof: &Proof) -> Option<Uuid> {
    let listed = roll.servers.iter().find(|(_, key)| **key == proof.key).map(|(id, _)| *id);
    let is_news =
        |signer: &PublicKey, link: &Link| link.since > roll.version && roll.servers.values().any(|key| key == signer);
    listed.or_else(|| Endorsements::decode(proof.attachment.as_ref()?).verify(&proof.key, is_news))
}

/// Whether a server belongs to a cluster that was rebuilt from a backup with the rebuild key of this roll.
pub fn is_rebuilt_from(roll: &Roll, proof: &Proof) -> bool {
    let chain = Endorsements::decode(proof.attachment.as_deref().unwrap_or_default());
    chain.verify(&proof.key, |signer, _| roll.rebuild_key.as_ref() == Some(signer)).is_some()
}

/// Answers the enrollments of hosts that have proven their keys.
#[async_trait]
pub trait Registrar: Send + Sync {
    async fn enroll(&self, source: IpAddr, key: PublicKey, request: &[u8]) -> Vec<u8>;
}

/// Answers the servers of other datacenters, on the connections for enrollments.
#[async_trait]
pub trait Federation: Send + Sync {
    /// `None` for another kind of request. Nobody has judged the proof yet.
    async fn answer(&self, proof: &Proof, request: &[u8]) -> Option<Vec<u8>>;
}

/// A server's call to fetch a version of the roll, and all else that the cluster issues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notice {
    pub version: u64,
    pub sender: IpAddr,
}

/// What one node knows of the hosts of its cluster. Clones share it.
#[derive(Clone, Default)]
pub struct Hosts(Arc<Shared>, Port);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Port {
    #[default]
    Lan,
    Wan,
}

#[derive(Default)]
pub(crate) struct Shared {
    /// Wakes its receivers only if a roll changes, so a new client agent costs the other connections nothing.
    known: watch::Sender<Known>,
    pub(crate) notice: watch::Sender<Option<Notice>>,
    /// The version of the roll with which this host has last enrolled.
    pub(crate) enrolled: watch::Sender<u64>,
    pub(crate) registrar: OnceLock<Weak<dyn Registrar>>,
    pub(crate) federation: OnceLock<Weak<dyn Federation>>,
}

#[derive(Default)]
struct Known {
    /// From this host's last enrollment. After a rebuild, it can have a lower version than the one before.
    issued: Option<Arc<Roll>>,
    /// The cluster that has issued it.
    cluster: Option<Uuid>,
    /// The servers of the other cluster that this host has last refused to follow.
    successors: Vec<SocketAddr>,
    /// From the state of this server.
    applied: Option<Arc<Roll>>,
    /// `None` on a client agent.
    keys: Option<HostKeys>,
    datacenters: Datacenters,
}

/// Why a peer is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Exclusion {
    #[error("it was revoked: stop it, or restart it with a new join token")]
    Revoked,
    #[error("it is no enrolled host of this cluster, as far as this node knows")]
    Unknown,
    #[error("{0}")]
    Uncertified(String),
}

/// What a peer may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Client,
    /// There is no roll, so its certificate says what it is.
    Certified,
}

impl Known {
    fn roll(&self) -> Option<&Arc<Roll>> {
        self.issued.iter().chain(&self.applied).max_by_key(|roll| roll.version)
    }

    fn judge_at(&self, port: Port, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        let mut others = self.datacenters.admitted().map(|row| &row.datacenter.roll);
        match self.judge(id, proof) {
            verdict if port == Port::Lan => verdict,
            Ok(role) if role != Role::Client => Ok(role),
            _ if others.any(|roll| server_in(roll, proof) == Some(id)) => Ok(Role::Server),
            verdict => verdict.and(Err(Exclusion::Unknown)),
        }
    }

    fn judge(&self, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        let certified = |role| proof.objection.clone().map_or(Ok(role), |why| Err(Exclusion::Uncertified(why)));
        let Some(roll) = self.roll() else { return certified(Role::Certified) };
        if server_in(roll, proof) == Some(id) {
            return Ok(Role::Server);
        }
        if roll.revocation(id).is_some() {
            return Err(Exclusion::Revoked);
        }
        match self.keys.as_ref().map(|keys| keys.get(id).map(|row| row.key.as_ref())) {
            _ if roll.servers.contains_key(&id) => Err(Exclusion::Unknown),
            None | Some(Some(None)) => certified(Role::Client),
            Some(Some(Some(key))) if *key == proof.key => Ok(Role::Client),
            Some(_) => Err(Exclusion::Unknown),
        }
    }
}

impl Hosts {
    /// Those of a server, which admits no client agent until it has its state.
    pub fn of_server() -> Hosts {
        let hosts = Hosts::default();
        hosts.change(|known| known.keys = Some(HostKeys::default()));
        hosts
    }

    /// The same knowledge, for the guard of the WAN port.
    pub fn for_wan(&self) -> Hosts {
        Hosts(self.0.clone(), Port::Wan)
    }

    pub(super) fn is_for_wan(&self) -> bool {
        self.1 == Port::Wan
    }

    pub fn roll(&self) -> Option<Arc<Roll>> {
        self.0.known.borrow().roll().cloned()
    }

    /// Waits until the roll differs from this one, and returns it.
    pub async fn next_roll(&self, last: Option<&Arc<Roll>>) -> Option<Arc<Roll>> {
        let _ = self.0.known.subscribe().wait_for(|known| known.roll() != last).await;
        self.roll()
    }

    /// Takes the roll that a server has read after the leader's confirmation.
    pub fn set_issued(&self, roll: Arc<Roll>) {
        self.change(|known| known.issued = Some(roll));
    }

    /// The cluster that has issued the roll. The gossip of a client agent enters no other.
    pub fn cluster(&self) -> Option<Uuid> {
        self.0.known.borrow().cluster
    }

    pub fn set_cluster(&self, cluster: Option<Uuid>) {
        self.change(|known| known.cluster = cluster);
    }

    /// Where this host has seen the servers of a recovered cluster. They have proven nothing yet.
    pub fn successors(&self) -> Vec<SocketAddr> {
        self.0.known.borrow().successors.clone()
    }

    pub fn set_successors(&self, servers: Vec<SocketAddr>) {
        self.change(|known| known.successors = servers);
    }

    /// [`Roll::recovered_at`] in the state of this server.
    pub(crate) fn recovered_at(&self) -> Option<u64> {
        self.0.known.borrow().applied.as_ref().map(|roll| roll.recovered_at)
    }

    /// The same of another datacenter, by the last report that this one has accepted.
    pub(crate) fn recovered_at_of(&self, datacenter: &str) -> Option<u64> {
        self.0.known.borrow().datacenters.get(datacenter).map(|row| row.datacenter.roll.recovered_at)
    }

    /// Takes the newest state of this server.
    pub fn set_state(&self, state: &State) {
        self.change(|known| {
            (known.applied, known.keys) = (state.roll().map(|row| row.roll.clone()), Some(state.host_keys()));
            known.datacenters = Datacenters::of(state);
        });
    }

    fn change(&self, change: impl FnOnce(&mut Known)) {
        self.0.known.send_if_modified(|known| {
            let before = (known.roll().cloned(), known.datacenters.clone());
            change(known);
            known.roll() != before.0.as_ref() || known.datacenters != before.1
        });
    }

    /// Lets the port for servers answer enrollments, for as long as the registrar exists.
    pub fn set_registrar(&self, registrar: Weak<dyn Registrar>) {
        let _ = self.0.registrar.set(registrar);
    }

    /// The same for the requests of other datacenters.
    pub fn set_federation(&self, federation: Weak<dyn Federation>) {
        let _ = self.0.federation.set(federation);
    }

    /// The last notice, and each later one.
    pub fn notices(&self) -> watch::Receiver<Option<Notice>> {
        self.0.notice.subscribe()
    }

    /// Tells the senders of notices that this host uses all that was issued with this version of the roll.
    pub fn acknowledge(&self, version: u64) {
        self.0.enrolled.send_replace(version);
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.0
    }

    pub(super) fn judge(&self, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        self.0.known.borrow().judge_at(self.1, id, proof)
    }

    /// Waits until a peer is refused, or has lost the role of a server.
    pub(super) async fn demoted(&self, id: Uuid, proof: &Proof, is_server: bool) {
        let is_demoted =
            |known: &Known| known.judge_at(self.1, id, proof).map_or(true, |role| is_server && role == Role::Client);
        let _ = self.0.known.subscribe().wait_for(is_demoted).await;
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::internal::roll::Revoked;

    use super::*;

    struct Server(Uuid, HostKey, Endorsements);

    impl Server {
        fn first(number: u8) -> Server {
            Server(Uuid::from_u128(number.into()), HostKey::derive(&[number]), Endorsements::default())
        }

        fn enroll(&self, number: u8, since: u64) -> Server {
            let Server(id, key, _) = Server::first(number);
            let chain = self.2.extended(&self.1, id, key.public(), since);
            Server(id, key, chain)
        }

        /// With a valid certificate of the CA.
        fn proof(&self) -> Proof {
            Proof { key: self.1.public(), attachment: Some(self.2.encode()), objection: None }
        }
    }

    fn knowing(version: u64, servers: &[&Server], revoked: &[&Server]) -> Hosts {
        let hosts = Hosts::of_server();
        hosts.set_issued(Arc::new(Roll {
            version,
            servers: servers.iter().map(|server| (server.0, server.1.public())).collect(),
            revoked: revoked.iter().map(|server| Revoked { id: server.0, by_operator: true }).collect(),
            ..Roll::default()
        }));
        hosts
    }

    #[test]
    fn a_node_that_is_behind_follows_the_endorsements_of_newer_servers() {
        let first = Server::first(1);
        let second = first.enroll(2, 2);
        let third = second.enroll(3, 3);
        let behind = knowing(1, &[&first], &[]);
        assert_eq!(behind.judge(third.0, &third.proof()), Ok(Role::Server));
        assert_eq!(behind.judge(second.0, &third.proof()), Err(Exclusion::Unknown), "it claims another id");
        let thief = Proof { key: Server::first(4).1.public(), ..third.proof() };
        assert_eq!(behind.judge(third.0, &thief), Err(Exclusion::Unknown), "it has copied the endorsements");
        let mut forged = Server::first(4).enroll(5, 9);
        forged.2.root = first.1.public();
        assert_eq!(behind.judge(forged.0, &forged.proof()), Err(Exclusion::Unknown));
    }

    #[test]
    fn a_revoked_server_returns_neither_as_itself_nor_as_a_new_one() {
        let first = Server::first(1);
        let revoked = first.enroll(2, 2);
        let invented = revoked.enroll(3, u64::MAX);
        for listed in [&[&revoked][..], &[]] {
            let current = knowing(3, &[&first], listed);
            assert!(current.judge(revoked.0, &revoked.proof()).is_err());
            assert!(current.judge(invented.0, &invented.proof()).is_err());
            assert!(current.judge(first.0, &revoked.proof()).is_err());
        }
    }

    #[test]
    fn endorsements_keep_the_newest_links() {
        let mut servers = vec![Server::first(0)];
        for number in 1..=limits::ENDORSEMENTS as u8 + 1 {
            servers.push(servers[usize::from(number) - 1].enroll(number, number.into()));
        }
        let last = servers.last().unwrap();
        let verdicts = [0, 1].map(|at| knowing(at as u64, &[&servers[at]], &[]).judge(last.0, &last.proof()));
        assert_eq!(verdicts, [Err(Exclusion::Unknown), Ok(Role::Server)]);
    }
}
