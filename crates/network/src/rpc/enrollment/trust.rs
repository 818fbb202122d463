//! Decides who may connect to an enrolled host: by the roll, and never by a signature of the CA alone.
//!
//! Every server has the CA's key, and keeps it after its revocation. So a peer must prove a key that the cluster still lists.
//! A revoked server first loses its vote, because the leader removes it from Raft. It then leaves the roll, so its connections
//! end, and no new one is admitted. Start with [`KnownHosts::authorize_peer_at`].

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::endorsements::server_in;
use super::hosts::ForkInvitation;
use crate::state::enrollment::datacenters::DatacenterTable;
use crate::state::enrollment::roll::{HostKeys, HostRoll, RevokedHost};
use crate::tls::enrollment::host::Proof;

/// The pool of nodes to which a connection belongs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PeerPool {
    #[default]
    Lan,
    Wan,
}

#[derive(Default)]
pub(super) struct KnownHosts {
    /// The roll from this host's last enrollment. After a rebuild, it can have a lower version than the one before.
    pub issued: Option<Arc<HostRoll>>,
    /// The cluster that has issued it.
    pub cluster: Option<Uuid>,
    pub invitation: ForkInvitation,
    /// The roll in the state of this server.
    pub applied: Option<Arc<HostRoll>>,
    /// The roll of the original, if that state is of a fork.
    pub before_fork: Option<Arc<HostRoll>>,
    /// Empty on a client agent.
    pub revoked_hosts: Arc<BTreeMap<Uuid, RevokedHost>>,
    /// `None` on a client agent.
    pub keys: Option<HostKeys>,
    pub datacenters: DatacenterTable,
}

/// Why a peer is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::rpc) enum Exclusion {
    #[error("it was revoked: stop it, or restart it with a new join token")]
    Revoked,
    #[error("it is no enrolled host of this cluster, as far as this node knows")]
    Unknown,
    #[error("{0}")]
    Uncertified(String),
}

/// What a peer may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::rpc) enum Role {
    Server,
    Client,
    /// There is no roll, so its certificate says what it is.
    Certified,
}

impl KnownHosts {
    /// The newer of the two rolls.
    pub fn roll(&self) -> Option<&Arc<HostRoll>> {
        self.issued.iter().chain(&self.applied).max_by_key(|roll| roll.version)
    }

    /// The role of a peer that claims this node id, and has shown this proof in its TLS handshake.
    pub fn authorize_peer_at(&self, port: PeerPool, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        let at_home = self.authorize_in_datacenter(id, proof);
        if port == PeerPool::Lan {
            return at_home;
        }
        // The WAN port admits only servers: those of this datacenter, and those in the rolls of the others.
        if matches!(at_home, Ok(Role::Server | Role::Certified)) {
            return at_home;
        }
        if self.datacenters.admitted().any(|row| server_in(&row.datacenter.roll, proof) == Some(id)) {
            return Ok(Role::Server);
        }
        Err(at_home.err().unwrap_or(Exclusion::Unknown))
    }

    fn authorize_in_datacenter(&self, id: Uuid, proof: &Proof) -> Result<Role, Exclusion> {
        // Until this node has a roll, only the CA can decide.
        let Some(roll) = self.roll() else { return if_certified(proof, Role::Certified) };
        // A revoked server is not listed, and its endorsement is older than the roll.
        if server_in(roll, proof) == Some(id) {
            return Ok(Role::Server);
        }
        if roll.revocation(id).is_some() {
            return Err(Exclusion::Revoked);
        }
        if roll.servers.contains_key(&id) {
            return Err(Exclusion::Unknown); // A server's id, without that server's key.
        }
        // Only servers know the keys of client agents. Client agents admit each other by the gossip key.
        let Some(keys) = &self.keys else { return if_certified(proof, Role::Client) };
        let Some(row) = keys.get(id) else { return Err(Exclusion::Unknown) };
        match &row.key {
            Some(key) if *key == proof.key => Ok(Role::Client),
            Some(_) => Err(Exclusion::Unknown),
            None => if_certified(proof, Role::Client), // It has not enrolled since the roll began.
        }
    }
}

/// This role, if the CA or the gossip key vouches for the peer.
fn if_certified(proof: &Proof, role: Role) -> Result<Role, Exclusion> {
    match &proof.objection {
        Some(reason) => Err(Exclusion::Uncertified(reason.clone())),
        None => Ok(role),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits;
    use crate::rpc::enrollment::endorsements::EndorsementChain;
    use crate::rpc::enrollment::hosts::HostTrustStore;
    use crate::state::enrollment::roll::RevokedRollEntry;
    use crate::tls::enrollment::host::HostKey;

    struct Server(Uuid, HostKey, EndorsementChain);

    impl Server {
        fn first(number: u8) -> Server {
            Server(Uuid::from_u128(number.into()), HostKey::derive(&[number]), EndorsementChain::default())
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

    fn knowing(version: u64, servers: &[&Server], revoked: &[&Server]) -> HostTrustStore {
        let hosts = HostTrustStore::of_server();
        hosts.set_issued(Arc::new(HostRoll {
            version,
            servers: servers.iter().map(|server| (server.0, server.1.public())).collect(),
            revoked: revoked.iter().map(|server| RevokedRollEntry { id: server.0, by_operator: true }).collect(),
            ..HostRoll::default()
        }));
        hosts
    }

    #[test]
    fn a_node_that_is_behind_follows_the_endorsements_of_newer_servers() {
        let first = Server::first(1);
        let second = first.enroll(2, 2);
        let third = second.enroll(3, 3);
        let behind = knowing(1, &[&first], &[]);
        assert_eq!(behind.authorize_peer(third.0, &third.proof()), Ok(Role::Server));
        assert_eq!(behind.authorize_peer(second.0, &third.proof()), Err(Exclusion::Unknown), "it claims another id");
        let thief = Proof { key: Server::first(4).1.public(), ..third.proof() };
        assert_eq!(behind.authorize_peer(third.0, &thief), Err(Exclusion::Unknown), "it has copied the endorsements");
        let mut forged = Server::first(4).enroll(5, 9);
        forged.2.root = first.1.public();
        assert_eq!(behind.authorize_peer(forged.0, &forged.proof()), Err(Exclusion::Unknown));
    }

    #[test]
    fn a_revoked_server_returns_neither_as_itself_nor_as_a_new_one() {
        let first = Server::first(1);
        let revoked = first.enroll(2, 2);
        let invented = revoked.enroll(3, u64::MAX);
        for listed in [&[&revoked][..], &[]] {
            let current = knowing(3, &[&first], listed);
            assert!(current.authorize_peer(revoked.0, &revoked.proof()).is_err());
            assert!(current.authorize_peer(invented.0, &invented.proof()).is_err());
            assert!(current.authorize_peer(first.0, &revoked.proof()).is_err());
        }
    }

    #[test]
    fn endorsements_keep_the_newest_links() {
        let mut servers = vec![Server::first(0)];
        for number in 1..=limits::ENDORSEMENTS as u8 + 1 {
            servers.push(servers[usize::from(number) - 1].enroll(number, number.into()));
        }
        let last = servers.last().unwrap();
        let verdicts = [0, 1].map(|at| knowing(at as u64, &[&servers[at]], &[]).authorize_peer(last.0, &last.proof()));
        assert_eq!(verdicts, [Err(Exclusion::Unknown), Ok(Role::Server)]);
    }
}
