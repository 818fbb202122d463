//! A server's side of an enrollment: authenticates the host, or admits it by a join token, and issues its credentials.
//!
//! Anybody can send a request. Without a valid secret it writes nothing to the log, and learns nothing of the cluster.
//! Once the cluster has a host's key, that host must also have proven the key in the handshake. This file gathers and acts,
//! and `decision.rs` decides.

mod decision;

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_base::probe;
use tokio::sync::watch;
use uuid::Uuid;

use self::decision::{EnrollmentApplicant, EnrollmentDecision, HostRecord, decide, missed_revocations};
use super::attestation::RevocationAttestation;
use super::authenticators::PortAuthenticators;
use super::messages::{self, Base64Encoded, EnrollError, EnrollRequest, EnrollResponse, Grant};
use super::names::{common_names, other_servers};
use crate::gossip::{Gossip, GossipKeyring, GossipMember, GossipMembers};
use crate::lineage::lineage;
use crate::rpc::enrollment::hosts::EnrollmentHandler;
use crate::secret::Secret;
use crate::state::enrollment::roll::{PublicKey, RollChange};
use crate::state::enrollment::rotation::OtherCas;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::enrollment::{CaRow, HostRow, NewHost};
use crate::state::fork::ForkView;
use crate::state::refusal::Refusal;
use crate::state::{Command, State};
use crate::store::{ReadOptions, Store};

pub(crate) struct CredentialIssuer {
    store: Store,
    members: watch::Receiver<GossipMembers>,
    keyring: GossipKeyring,
    domain: String,
    primary: Option<String>,
    authenticators: Arc<PortAuthenticators>,
}

#[async_trait]
impl EnrollmentHandler for CredentialIssuer {
    async fn enroll(&self, source: IpAddr, key: PublicKey, request: &[u8]) -> Vec<u8> {
        let Ok(request) = serde_json::from_slice(request) else { return Vec::new() };
        serde_json::to_vec(&self.issue(source.to_canonical(), key, request).await).unwrap_or_default()
    }
}

impl From<Refusal> for EnrollError {
    fn from(refusal: Refusal) -> EnrollError {
        EnrollError::Rejected(refusal.to_string())
    }
}

impl CredentialIssuer {
    /// Serves enrollments for as long as it exists. `domain` is that of DNS, and `primary` the primary datacenter, if
    /// it is another one.
    pub(super) fn start(
        store: &Store,
        gossip: &Gossip,
        keyring: &GossipKeyring,
        authenticators: &Arc<PortAuthenticators>,
        (domain, primary): (String, Option<String>),
    ) -> Arc<CredentialIssuer> {
        let (store, members, keyring) = (store.clone(), gossip.follow(), keyring.clone());
        let issuer = Arc::new(CredentialIssuer {
            store,
            members,
            keyring,
            domain,
            primary,
            authenticators: authenticators.clone(),
        });
        authenticators.hosts.set_registrar(Arc::downgrade(&(issuer.clone() as Arc<dyn EnrollmentHandler>)));
        issuer
    }

    pub(super) fn cluster(&self) -> Option<Uuid> {
        self.store.cluster_id()
    }

    /// Whether the state lacks the key or the ACL token of this server.
    pub(super) fn is_incomplete(&self, id: Uuid) -> bool {
        self.store.read_local(|state| {
            let view = EnrollmentView::of(state);
            let row = view.host_key(id).filter(|row| row.key.is_some()).and_then(|row| view.host_row(&row.name));
            let is_complete = row.is_some_and(|row| state.acl().token(row.accessor).is_some());
            state.is_current() && !is_complete
        })
    }

    /// Authenticates or admits a host, and builds its credentials. `key` is the one that it has proven in the
    /// handshake.
    pub(super) async fn issue(
        &self,
        source: IpAddr,
        key: PublicKey,
        request: EnrollRequest,
    ) -> Result<EnrollResponse, EnrollError> {
        if request.cluster.is_some() && request.cluster != self.store.cluster_id() {
            // The host belongs to another cluster, perhaps to the original of this one. Store the revocations that it
            // brings and that a recovery has missed, without waiting until the host follows.
            if self.store.read_local(|state| missed_revocations(state, &request).is_some()) {
                let request = EnrollRequest { join_secret: None, ..request };
                let _ = Box::pin(self.authenticate(source, &key, &request)).await;
            }
            return Err(EnrollError::OtherCluster);
        }
        let (HostRecord { roll, agent_token, since }, ca, other_cas) =
            Box::pin(self.authenticate(source, &key, &request)).await?;
        let presented = self.authenticators.presented();
        // Endorse a server that has joined after the first roll, so that hosts with an older roll recognize it.
        let needs_word = since > 0 && key != presented.key.public();
        let endorsements =
            needs_word.then(|| Base64Encoded(presented.endorsements.extended(&presented.key, request.id, key, since)));
        let servers = other_servers(&self.members.borrow(), request.id);
        let grant = if request.identity.server {
            Grant::Server { ca_key: ca.key }
        } else {
            // With an address of its choice, a client agent could pose as a server to the clients of HTTPS.
            let is_server = |member: &GossipMember| member.server().is_some_and(|at| at.ip() == source);
            let is_own = source == request.advertise && !self.members.borrow().iter().any(is_server);
            let wanted = common_names(&request.identity, &self.domain, is_own.then_some(source));
            let world = self.store.raft().world_with_cluster_time();
            let certificate =
                lineage(&ca.certificate, &other_cas).sign(&world, &ca.key.0, &wanted, request.public_key)?;
            Grant::Client { certificate }
        };
        let attestation = roll.as_ref().map(|roll| Base64Encoded(RevocationAttestation::new(&presented, roll)));
        let (ca, keyring, roll) = (ca.certificate, self.keyring.export()?, roll.map(Base64Encoded));
        Ok(EnrollResponse {
            ca,
            other_cas,
            grant,
            primary: self.primary.clone(),
            keyring,
            servers,
            cluster: self.store.cluster_id(),
            roll,
            attestation,
            agent_token,
            endorsements,
            is_declared: self.store.read_local(|state| ForkView::of(state).is_declared()),
        })
    }

    /// Succeeds if the host is enrolled in the role that it claims, or has been enrolled now.
    async fn authenticate(
        &self,
        source: IpAddr,
        key: &PublicKey,
        request: &EnrollRequest,
    ) -> Result<(HostRecord, CaRow, OtherCas), EnrollError> {
        if request.identity.datacenter != self.store.identity().datacenter {
            return Err(EnrollError::Rejected("the servers are in another datacenter".into()));
        }
        if request.identity.name.contains(char::is_control) {
            return Err(EnrollError::Rejected("a node name has no control characters".into()));
        }
        let world = self.store.raft().world_with_cluster_time();
        let host = messages::new_host(&world, &request.identity, request.id, &request.host_secret);
        // Five passes: at most four writes (the join, the key, missed revocations, an ACL token), and one that finds
        // all done.
        for _ in 0..5 {
            let state = self.store.read_once(&ReadOptions::default(), State::clone).await?.value;
            let state = state.ok_or_else(|| EnrollError::Unavailable("it has no state".into()))?;
            let members = self.members.borrow().clone();
            let applicant = EnrollmentApplicant { host: &host, proven_key: key, source, request };
            match decide(&state, (self.store.cluster_id(), &members), &applicant)? {
                // The CAs come from the same state as the roll, so a host that acknowledges the roll has those CAs too.
                EnrollmentDecision::Issue(record) => {
                    let ca = state.cluster_ca().ok_or_else(|| EnrollError::Unavailable("it has no CA".into()))?;
                    return Ok((record, ca.clone(), EnrollmentView::of(&state).rotation().other_cas()));
                }
                EnrollmentDecision::Write(command) => drop(self.store.submit(None, command).await?.reply?),
                EnrollmentDecision::ReplaceToken { replaces } => {
                    probe!("a host gets a new ACL token");
                    let (agent_token, accessor) = (Secret(world.entropy.uuid().to_string()), world.entropy.uuid());
                    let host = NewHost { row: HostRow { accessor, ..host.row.clone() }, agent_token, ..host.clone() };
                    self.store.submit(None, Command::from(RollChange::ReplaceToken { host, replaces })).await?.reply?;
                }
                EnrollmentDecision::Join(command) => {
                    self.store.submit(None, command).await?.reply?;
                    probe!("a server has admitted a host, and has not answered it");
                    tracing::info!(node = %host.row.name, server = host.row.server, %source, "enrolled a host");
                }
            }
        }
        Err(EnrollError::Unavailable(
            "the row of this host keeps changing: another host may use its credentials".into(),
        ))
    }
}
