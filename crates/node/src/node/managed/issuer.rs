//! A server's side of an enrollment: authenticates the host, or admits it by a join token, and issues its credentials.
//!
//! Anybody can send a request. Without a valid secret it writes nothing to the log, and learns nothing of the cluster.

use std::net::IpAddr;

use quorate_cluster::internal::StoreExt;
use tokio::sync::watch;

use super::messages::{self, EnrollError, EnrollRequest, EnrollResponse, Grant};
use super::{Host, certificate, renewal};
use crate::gossip::{Gossip, Keyring, Life, Member, Members};
use crate::limits;
use crate::secret::Secret;
use crate::state::catalog::Status;
use crate::state::enrollment::{Change, HostRow, SecretHash};
use crate::state::refusal::Refusal;
use crate::state::session::SERF_HEALTH;
use crate::state::{Command, State};
use crate::store::{ReadOptions, Store};
use crate::tls::cluster_ca;

pub(in crate::node) struct Issuer {
    store: Store,
    members: watch::Receiver<Members>,
    keyring: Keyring,
    ca: String,
    ca_key: Secret,
    domain: String,
}

impl From<Refusal> for EnrollError {
    fn from(refusal: Refusal) -> EnrollError {
        EnrollError::Rejected(refusal.to_string())
    }
}

impl Issuer {
    /// `None` unless the host has the CA's key.
    pub fn new(host: &Host, store: &Store, gossip: &Gossip, keyring: &Keyring) -> Option<Issuer> {
        Some(Issuer {
            store: store.clone(),
            members: gossip.follow(),
            keyring: keyring.clone(),
            ca: host.credentials.ca.clone()?,
            ca_key: host.credentials.ca_key.clone()?,
            domain: host.domain.clone(),
        })
    }

    /// `None` for another kind of request, such as that of `auto_encrypt`.
    pub async fn respond(&self, source: IpAddr, request: &[u8]) -> Option<Vec<u8>> {
        let request = serde_json::from_slice(request).ok()?;
        serde_json::to_vec(&self.issue(source.to_canonical(), request).await).ok()
    }

    async fn issue(&self, source: IpAddr, request: EnrollRequest) -> Result<EnrollResponse, EnrollError> {
        self.authenticate(source, &request).await?;
        let servers = renewal::other_servers(&self.members.borrow(), request.id);
        let grant = if request.identity.server {
            Grant::Server { ca_key: self.ca_key.clone() }
        } else {
            // With an address of its choice, a client agent could pose as a server to the clients of HTTPS.
            let is_server = |member: &Member| member.server().is_some_and(|at| at.ip() == source);
            let is_own = source == request.advertise && !self.members.borrow().iter().any(is_server);
            let wanted = certificate::common_names(&request.identity, &self.domain, is_own.then_some(source));
            let world = self.store.raft().world_with_cluster_time();
            let certificate = cluster_ca::sign(&world, (&self.ca, &self.ca_key.0), &wanted, request.public_key)?;
            Grant::Client { certificate }
        };
        Ok(EnrollResponse { ca: self.ca.clone(), grant, keyring: self.keyring.export()?, servers })
    }

    /// Succeeds if the host is enrolled in the role that it claims, or has been enrolled now.
    async fn authenticate(&self, source: IpAddr, request: &EnrollRequest) -> Result<(), EnrollError> {
        if request.identity.datacenter != self.store.identity().datacenter {
            return Err(EnrollError::Rejected("the servers are in another datacenter".into()));
        }
        if request.identity.name.contains(char::is_control) {
            return Err(EnrollError::Rejected("a node name has no control characters".into()));
        }
        let world = self.store.raft().world_with_cluster_time();
        let host = messages::new_host(&world, &request.identity, request.id, &request.host_secret);
        let decide = |state: &State| -> Result<Option<Change>, EnrollError> {
            if state.is_enrolled(&host.row) {
                return Ok(None);
            }
            let token = SecretHash::of(request.join_secret.as_ref().ok_or(EnrollError::NotEnrolled)?);
            state.authorize_join(&token, &host.row)?;
            if self.is_name_in_use(state, &host.row, source) {
                return Err(Refusal::HostNameTaken { name: host.row.name.clone() }.into());
            }
            let replaces = state.enrolled_host(&host.row.name).map(|old| old.accessor);
            Ok(Some(Change::Join { token, host: host.clone(), replaces }))
        };
        let decision = self.store.glance(&ReadOptions::default(), decide).await?.value;
        if let Some(join) = decision.ok_or_else(|| EnrollError::Unavailable("it has no state".into()))?? {
            self.store.submit(None, Command::Enrollment(join.into())).await?.reply?;
            tracing::info!(node = %host.row.name, server = host.row.server, %source, "enrolled a host");
        }
        Ok(())
    }

    /// Whether a node with this name may be alive, other than the requesting one.
    fn is_name_in_use(&self, state: &State, host: &HostRow, source: IpAddr) -> bool {
        let members = self.members.borrow().clone();
        let namesakes = Vec::from_iter(members.iter().filter(|member| member.name.eq_ignore_ascii_case(&host.name)));
        let owner = state.enrolled_host(&host.name);
        if let Some(alive) = namesakes.iter().find(|member| !matches!(member.life, Life::Failed | Life::Left)) {
            // A running host that was revoked, or that a backup lacks, joins again under its own name.
            return owner.is_some() || alive.id != host.id || alive.address.ip() != source;
        }
        if namesakes.iter().any(|dead| owner.is_none_or(|owner| owner.id == dead.id)) {
            return false;
        }
        // Gossip does not know the node: this server or that node has just started, or the node has no agent.
        let catalog = state.catalog();
        let has_failed = catalog.check(&host.name, SERF_HEALTH).is_some_and(|row| row.check.status == Status::Critical);
        let is_starting = |owner: &HostRow| {
            u128::from(host.joined.saturating_sub(owner.joined)) < limits::NAME_RESERVATION.as_millis()
        };
        owner.is_some_and(is_starting) || (catalog.node(&host.name).is_some() && !has_failed)
    }
}
