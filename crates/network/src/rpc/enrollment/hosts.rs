//! What one node knows of the hosts of its cluster, shared between its authenticators, its gossip and its enrollment.
//!
//! Start with [`HostTrustStore`].

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use tokio::sync::watch;
use uuid::Uuid;

use super::endorsements::server_in;
use super::trust::{Exclusion, KnownHosts, PeerPool, Role};
use crate::limits;
use crate::state::State;
use crate::state::enrollment::roll::{HostKeys, HostRoll, PublicKey};
use crate::state::enrollment::view::EnrollmentView;
use crate::tls::enrollment::host::Proof;

/// Serves the enrollments of hosts that have proven their keys.
#[async_trait]
pub trait EnrollmentHandler: Send + Sync {
    async fn enroll(&self, source: IpAddr, key: PublicKey, request: &[u8]) -> Vec<u8>;
}

/// Serves the servers of other datacenters, on the connections for enrollments.
#[async_trait]
pub trait FederationHandler: Send + Sync {
    /// `None` for another kind of request. Nobody has verified the proof yet.
    async fn handle(&self, proof: &Proof, request: &[u8]) -> Option<Vec<u8>>;
}

/// A server's request that this host enroll again, to fetch this version of the roll and all that is issued with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notice {
    pub version: u64,
    pub sender: IpAddr,
}

/// Where this host has last heard that the servers of a fork are. They have proven nothing yet.
#[derive(Debug, Clone, Default)]
pub struct ForkInvitation {
    pub servers: Vec<SocketAddr>,
    /// Whether it has heard that at an address which an operator has named, in `retry_join` or with `quorate join`.
    pub is_named: bool,
}

/// The rolls and keys by which a node authorizes its peers, with the pool whose rules this handle applies. Clones share
/// what they know.
#[derive(Clone, Default)]
pub struct HostTrustStore(Arc<HostTrustStoreInner>, PeerPool);

#[derive(Default)]
pub(crate) struct HostTrustStoreInner {
    /// Wakes its receivers only if a roll changes, so a new client agent costs the other connections nothing.
    known: watch::Sender<KnownHosts>,
    pub(crate) notice: watch::Sender<Option<Notice>>,
    /// The version of the roll with which this host has last enrolled.
    pub(crate) enrolled: watch::Sender<u64>,
    pub(crate) registrar: OnceLock<Weak<dyn EnrollmentHandler>>,
    pub(crate) federation: OnceLock<Weak<dyn FederationHandler>>,
}

impl HostTrustStore {
    /// The trust store of a server, which admits no client agent until it has its state.
    pub fn of_server() -> HostTrustStore {
        let hosts = HostTrustStore::default();
        hosts.change(|known| known.keys = Some(HostKeys::default()));
        hosts
    }

    /// The same knowledge, for the authenticator of the WAN port.
    pub fn for_wan(&self) -> HostTrustStore {
        HostTrustStore(self.0.clone(), PeerPool::Wan)
    }

    pub(in crate::rpc) fn is_for_wan(&self) -> bool {
        self.1 == PeerPool::Wan
    }

    pub fn roll(&self) -> Option<Arc<HostRoll>> {
        self.0.known.borrow().roll().cloned()
    }

    /// Waits until the roll differs from this one, and returns it.
    pub async fn next_roll(&self, last: Option<&Arc<HostRoll>>) -> Option<Arc<HostRoll>> {
        let _ = self.0.known.subscribe().wait_for(|known| known.roll() != last).await;
        self.roll()
    }

    /// Takes the roll that a server has read after the leader's confirmation.
    pub fn set_issued(&self, roll: Arc<HostRoll>) {
        self.change(|known| known.issued = Some(roll));
    }

    /// The cluster that has issued the roll. The gossip of a client agent enters no other.
    pub fn cluster(&self) -> Option<Uuid> {
        self.0.known.borrow().cluster
    }

    pub fn set_cluster(&self, cluster: Option<Uuid>) {
        self.change(|known| (known.cluster, known.invitation) = (cluster, ForkInvitation::default()));
    }

    pub fn invitation(&self) -> ForkInvitation {
        self.0.known.borrow().invitation.clone()
    }

    /// Notes where the servers of a fork are said to be. `is_named` says that the news is from an address which an
    /// operator has named, and stays set while the servers are the same.
    pub(crate) fn invite(&self, mut servers: Vec<SocketAddr>, is_named: bool) {
        servers.truncate(limits::SEARCHED_SERVERS);
        self.change(|known| {
            let is_named = is_named || (known.invitation.is_named && known.invitation.servers == servers);
            known.invitation = ForkInvitation { servers, is_named };
        });
    }

    /// Whether this node is a client agent. Only servers have the table of host keys.
    pub(in crate::rpc) fn is_of_client(&self) -> bool {
        self.0.known.borrow().keys.is_none()
    }

    /// Whether a peer is an unrevoked server of this fork's original, by the roll from before the fork.
    pub(in crate::rpc) fn is_server_of_original(&self, id: Uuid, proof: &Proof) -> bool {
        let Some(roll) = self.0.known.borrow().before_fork.clone() else { return false };
        server_in(&roll, proof) == Some(id) && roll.revocation(id).is_none()
    }

    /// [`HostRoll::recovered_at`] in the state of this server.
    pub(crate) fn recovered_at(&self) -> Option<u64> {
        self.0.known.borrow().applied.as_ref().map(|roll| roll.recovered_at)
    }

    /// The `recovered_at` of another datacenter's roll, by the last report that was accepted from there.
    pub(crate) fn recovered_at_of(&self, datacenter: &str) -> Option<u64> {
        self.0.known.borrow().datacenters.get(datacenter).map(|row| row.datacenter.roll.recovered_at)
    }

    /// The name of the host with this node id, if an operator has revoked it.
    pub(in crate::rpc) fn revoked_name(&self, id: Uuid) -> Option<String> {
        self.0.known.borrow().revoked_hosts.get(&id).map(|host| host.name.clone())
    }

    /// Takes the newest state of this server.
    pub fn set_state(&self, state: &State) {
        self.change(|known| {
            let view = EnrollmentView::of(state);
            known.applied = view.roll().map(|row| row.roll.clone());
            known.before_fork = view.roll().and_then(|row| Some(row.lost.as_ref()?.roll.clone()));
            known.revoked_hosts = view.roll().map(|row| row.revoked_hosts.clone()).unwrap_or_default();
            (known.keys, known.datacenters) = (Some(view.host_keys()), view.datacenters());
        });
    }

    /// Changes what is known. Wakes the open connections only if the roll or the table of datacenters has changed.
    fn change(&self, change: impl FnOnce(&mut KnownHosts)) {
        self.0.known.send_if_modified(|known| {
            let before = (known.roll().cloned(), known.datacenters.clone());
            change(known);
            known.roll() != before.0.as_ref() || known.datacenters != before.1
        });
    }

    /// Lets the port for servers serve enrollments, for as long as the registrar exists.
    pub fn set_registrar(&self, registrar: Weak<dyn EnrollmentHandler>) {
        let _ = self.0.registrar.set(registrar);
    }

    /// Lets the ports serve the requests of other datacenters, for as long as the handler exists.
    pub fn set_federation(&self, federation: Weak<dyn FederationHandler>) {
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

    pub(crate) fn shared(&self) -> &HostTrustStoreInner {
        &self.0
    }

    pub(in crate::rpc) fn authorize_peer(&self, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        self.0.known.borrow().authorize_peer_at(self.1, id, proof)
    }

    /// Waits until a peer is refused, or has lost the role of a server.
    pub(in crate::rpc) async fn demoted(&self, id: Uuid, proof: &Proof, is_server: bool) {
        let is_demoted = |known: &KnownHosts| match known.authorize_peer_at(self.1, id, proof) {
            Ok(role) => is_server && role == Role::Client,
            Err(_) => true,
        };
        let _ = self.0.known.subscribe().wait_for(is_demoted).await;
    }
}
