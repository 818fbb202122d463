//! A server's side of an enrollment: authenticates the host, or admits it by a join token, and issues its credentials.
//!
//! Anybody can send a request. Without a valid secret it writes nothing to the log, and learns nothing of the cluster.
//! Once the cluster has a host's key, that host must also have proven the key in the handshake.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_base::internal::probe;
use quorate_cluster::internal::StoreExt;
use quorate_cluster::internal::hosts::Registrar;
use quorate_state::internal::SHARES_VERSION;
use quorate_state::internal::in_place::InPlaceExt;
use quorate_state::internal::roll::{HostKeyRow, PublicKey, Revocations, Roll, RollChange, RollExt, RollRow};
use quorate_state::internal::rotation::{OtherCas, RotationRow};
use quorate_world::internal::succession;
use tokio::sync::watch;
use uuid::Uuid;

use super::attestation::Attestation;
use super::guards::Guards;
use super::messages::{self, Compact, EnrollError, EnrollRequest, EnrollResponse, Grant};
use super::{Host, certificate, in_place, renewal};
use crate::gossip::{Gossip, Keyring, Life, Member, Members};
use crate::limits;
use crate::secret::Secret;
use crate::state::catalog::Status;
use crate::state::enrollment::{CaRow, Change, HostRow, JoinTokenRow, NewHost, SecretHash};
use crate::state::refusal::Refusal;
use crate::state::session::SERF_HEALTH;
use crate::state::{Command, State};
use crate::store::{ReadOptions, Store};

pub(in crate::node) struct Issuer {
    store: Store,
    members: watch::Receiver<Members>,
    keyring: Keyring,
    domain: String,
    primary: Option<String>,
    guards: Arc<Guards>,
}

enum Decision {
    Join(Command),
    Write(Command),
    Issue(Record),
}

/// What the state has for a host with a key. Empty for any other.
#[derive(Default)]
struct Record {
    roll: Option<Arc<Roll>>,
    agent_token: Option<Secret>,
    /// See [`HostKeyRow::since`].
    since: u64,
}

#[async_trait]
impl Registrar for Issuer {
    async fn enroll(&self, source: IpAddr, key: PublicKey, request: &[u8]) -> Vec<u8> {
        self.respond(source, Some(key), request).await.unwrap_or_default()
    }
}

impl From<Refusal> for EnrollError {
    fn from(refusal: Refusal) -> EnrollError {
        EnrollError::Rejected(refusal.to_string())
    }
}

impl Issuer {
    /// `None` unless the host has the CA's key. A server that moves in place gets it from this issuer.
    pub(super) fn new(host: &Host, store: &Store, gossip: &Gossip, keyring: &Keyring) -> Option<Issuer> {
        (host.credentials.signer().is_some() || host.is_in_place()).then(|| Issuer {
            store: store.clone(),
            members: gossip.follow(),
            keyring: keyring.clone(),
            domain: host.domain.clone(),
            primary: host.credentials.primary.clone(),
            guards: host.guards.clone(),
        })
    }

    /// `None` for another kind of request, such as that of `auto_encrypt`. `key` is the one that the host has proven.
    pub async fn respond(&self, source: IpAddr, key: Option<PublicKey>, request: &[u8]) -> Option<Vec<u8>> {
        let request = serde_json::from_slice(request).ok()?;
        serde_json::to_vec(&self.issue(source.to_canonical(), key, request).await).ok()
    }

    pub(super) fn cluster(&self) -> Option<Uuid> {
        self.store.cluster_id()
    }

    /// Whether the state lacks the key or the ACL token of this server.
    pub(super) fn is_incomplete(&self, id: Uuid) -> bool {
        self.store.here(|state| {
            let row = state.host_key(id).filter(|row| row.key.is_some()).and_then(|row| state.host_row(&row.name));
            let is_complete = row.is_some_and(|row| state.acl().token(row.accessor).is_some());
            state.cluster_version() >= SHARES_VERSION && !is_complete
        })
    }

    pub(super) async fn issue(
        &self,
        source: IpAddr,
        key: Option<PublicKey>,
        request: EnrollRequest,
    ) -> Result<EnrollResponse, EnrollError> {
        if request.cluster.is_some() && request.cluster != self.store.cluster_id() {
            // The revocations that a recovery has missed must not wait until the host follows.
            if self.store.here(|state| missed_revocations(state, &request).is_some()) {
                let request = EnrollRequest { join_secret: None, ..request };
                let _ = Box::pin(self.authenticate(source, key.as_ref(), &request)).await;
            }
            return Err(EnrollError::OtherCluster);
        }
        let (Record { roll, agent_token, since }, ca, other_cas) =
            Box::pin(self.authenticate(source, key.as_ref(), &request)).await?;
        let own = self.guards.passport();
        let endorsed = key.filter(|key| since > 0 && *key != own.key.public());
        let endorsements = endorsed.map(|key| Compact(own.endorsements.extended(&own.key, request.id, key, since)));
        let servers = renewal::other_servers(&self.members.borrow(), request.id);
        let grant = if request.identity.server {
            Grant::Server { ca_key: ca.key }
        } else {
            // With an address of its choice, a client agent could pose as a server to the clients of HTTPS.
            let is_server = |member: &Member| member.server().is_some_and(|at| at.ip() == source);
            let is_own = source == request.advertise && !self.members.borrow().iter().any(is_server);
            let wanted = certificate::common_names(&request.identity, &self.domain, is_own.then_some(source));
            let world = self.store.raft().world_with_cluster_time();
            let certificate =
                succession::sign_permitted(&world, (&ca.certificate, &ca.key.0), &wanted, request.public_key)?;
            Grant::Client { certificate }
        };
        let attestation = roll.as_ref().map(|roll| Compact(Attestation::new(&own, roll)));
        let (ca, keyring, roll) = (ca.certificate, self.keyring.export()?, roll.map(Compact));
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
        })
    }

    /// Succeeds if the host is enrolled in the role that it claims, or has been enrolled now.
    async fn authenticate(
        &self,
        source: IpAddr,
        key: Option<&PublicKey>,
        request: &EnrollRequest,
    ) -> Result<(Record, CaRow, OtherCas), EnrollError> {
        if request.identity.datacenter != self.store.identity().datacenter {
            return Err(EnrollError::Rejected("the servers are in another datacenter".into()));
        }
        if request.identity.name.contains(char::is_control) {
            return Err(EnrollError::Rejected("a node name has no control characters".into()));
        }
        let world = self.store.raft().world_with_cluster_time();
        let host = messages::new_host(&world, &request.identity, request.id, &request.host_secret);
        // A host can need a join, then its key, then a token. It can bring revocations, and the last look finds all done.
        for _ in 0..5 {
            let state = self.store.glance(&ReadOptions::default(), State::clone).await?.value;
            let state = state.ok_or_else(|| EnrollError::Unavailable("it has no state".into()))?;
            match self.decide(&state, &host, key, (source, request))? {
                // From the state of the roll, so that the host's acknowledgement covers the CAs.
                Decision::Issue(record) => {
                    let ca = state.cluster_ca().ok_or_else(|| EnrollError::Unavailable("it has no CA".into()))?;
                    return Ok((record, ca.clone(), RotationRow::of(&state).other_cas()));
                }
                Decision::Write(command) => drop(self.store.submit(None, command).await?.reply?),
                Decision::Join(command) => {
                    let members = self.members.borrow().clone();
                    in_place::check_join(&state, (self.store.cluster_id(), &members), request)?;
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

    /// The next step for a host that claims this row, and has proven this key.
    fn decide(
        &self,
        state: &State,
        host: &NewHost,
        proven: Option<&PublicKey>,
        (source, request): (IpAddr, &EnrollRequest),
    ) -> Result<Decision, EnrollError> {
        let HostRow { ref name, id, server, hash, .. } = host.row;
        let roll = state.roll();
        // The roll begins when the servers have their keys. A client agent needs the roll to use its own, unless it
        // moves in place.
        let takes_key = roll.is_some() || (server && state.cluster_version() >= SHARES_VERSION) || state.is_moving();
        let key = proven.filter(|_| takes_key);
        // The deletion of a token must not cost a server its vote when the roll begins.
        let is_valid = |_: &&HostRow| state.is_enrolled(&host.row) || (server && key.is_some() && roll.is_none());
        let row = state.host_row(name).filter(|row| (row.hash, row.server) == (hash, server)).filter(is_valid);
        let owner = state.host_key(id).filter(|owner| !owner.name.eq_ignore_ascii_case(name));
        let check_id = || match owner {
            Some(HostKeyRow { name: owner, .. }) => Err(EnrollError::Rejected(format!(
                "the host {owner:?} has this node id: start with an empty directory and without node_id, or revoke that host"
            ))),
            None => Ok(()),
        };
        let Some(row) = row.filter(|row| state.key_of(row).is_none_or(|own| Some(own) == proven)) else {
            let revocation =
                |row: &RollRow| row.leaving.get(&id).copied().or(row.roll.revocation(id).map(|it| it.by_operator));
            let is_revoked = roll.and_then(revocation) == Some(true);
            let refusal = if is_revoked && key.is_some() { EnrollError::Revoked } else { EnrollError::NotEnrolled };
            let token = SecretHash::of(request.join_secret.as_ref().filter(|_| row.is_none()).ok_or(refusal)?);
            let join_token = state.authorize_join(&token, &host.row)?;
            roll.filter(|_| is_revoked).map_or(Ok(()), |row| check_readmission(row, join_token, request))?;
            self.check_name(state, &host.row, source)?;
            let enrolled = roll.map_or(0, |row| row.roll.servers.len());
            if server && enrolled >= limits::ENROLLED_SERVERS && state.host_row(name).is_none() {
                return Err(EnrollError::Rejected(format!(
                    "{enrolled} servers are enrolled: find those that are gone with quorate join-token hosts, and revoke them"
                )));
            }
            check_id()?;
            probe!(is_revoked, "a join token readmits a revoked host");
            let (host, replaces) = (host.clone(), state.enrolled_host(name).map(|old| old.accessor));
            return Ok(Decision::Join(match key.cloned() {
                Some(key) => RollChange::Join { token, host, replaces, key }.into(),
                None => Command::Enrollment(Change::Join { token, host, replaces }.into()),
            }));
        };
        let is_listed = !server || roll.is_none_or(|row| row.roll.servers.get(&id) == key);
        if (row.id != id && (roll.is_some() || key.is_some())) || state.key_of(row) != key || !is_listed {
            let is_running = |member: &Member| member.id == row.id && member.life == Life::Alive;
            if row.id != id && self.members.borrow().iter().any(is_running) {
                return Err(EnrollError::Rejected(format!(
                    "another running host has the credentials of {name:?}: start this copy with an empty directory"
                )));
            }
            check_id()?;
            return Ok(Decision::Write(
                RollChange::Identify { name: name.clone(), hash, id, key: key.cloned() }.into(),
            ));
        }
        let Some(own) = state.host_key(id).filter(|_| key.is_some()) else {
            return Ok(Decision::Issue(Record::default()));
        };
        if let Some(revocations) = missed_revocations(state, request) {
            probe!("a host brings a recovered cluster the roll that it has missed");
            return Ok(Decision::Write(RollChange::Repeat(revocations.clone()).into()));
        }
        let is_due = RotationRow::of(state).is_token_due(state, row);
        let Some(token) = state.acl().token(row.accessor).filter(|_| !is_due) else {
            probe!("a host gets a new ACL token");
            let agent_token = Secret(self.store.world().entropy.uuid().to_string());
            let accessor = self.store.world().entropy.uuid();
            let host = NewHost { row: HostRow { accessor, ..host.row.clone() }, agent_token, ..host.clone() };
            return Ok(Decision::Write(RollChange::ReplaceToken { host, replaces: row.accessor }.into()));
        };
        let (roll, agent_token) = (roll.map(|row| row.roll.clone()), Some(token.token.secret.clone()));
        Ok(Decision::Issue(Record { roll, agent_token, since: own.since }))
    }

    /// Fails if a node with this name may be alive, other than the requesting one. The host waits while that is uncertain.
    fn check_name(&self, state: &State, host: &HostRow, source: IpAddr) -> Result<(), EnrollError> {
        let taken = || Err(Refusal::HostNameTaken { name: host.name.clone() }.into());
        let members = self.members.borrow().clone();
        let namesakes = Vec::from_iter(members.iter().filter(|member| member.name.eq_ignore_ascii_case(&host.name)));
        let owner = state.enrolled_host(&host.name);
        if let Some(alive) = namesakes.iter().find(|member| !matches!(member.life, Life::Failed | Life::Left)) {
            // A running host that was revoked, or that a backup lacks, joins again under its own name.
            // Behind NAT, a host could never move in place. Until the roll, its gossip key lets it pose as any member anyway.
            let is_there = alive.address.ip() == source || state.is_moving();
            let is_own = owner.is_none() && alive.id == host.id && is_there;
            return if is_own { Ok(()) } else { taken() };
        }
        if namesakes.iter().any(|dead| owner.is_none_or(|owner| owner.id == dead.id)) {
            return Ok(());
        }
        // Gossip does not know the node: this server or that node has just started, or the node has no agent.
        let catalog = state.catalog();
        let health = catalog.check(&host.name, SERF_HEALTH).map(|row| row.check.status);
        if catalog.node(&host.name).is_some() && health.is_none() {
            return taken();
        }
        let is_starting = |owner: &HostRow| {
            u128::from(host.joined.saturating_sub(owner.joined)) < limits::NAME_RESERVATION.as_millis()
        };
        if owner.is_some_and(is_starting) || health.is_some_and(|status| status != Status::Critical) {
            let why = format!("an earlier node is named {:?}, and it takes a minute to see that it is gone", host.name);
            return Err(EnrollError::Unavailable(why));
        }
        Ok(())
    }
}

fn missed_revocations<'a>(state: &State, request: &'a EnrollRequest) -> Option<&'a Revocations> {
    let Compact((revocations, attestation)) = request.revocations.as_ref()?;
    attestation.is_news(revocations, state).then_some(revocations)
}

/// Only a decision about this host undoes its revocation, and no join token that it had anyway or that all hosts get.
fn check_readmission(row: &RollRow, token: &JoinTokenRow, request: &EnrollRequest) -> Result<(), EnrollError> {
    let cure = if row.older_tokens.contains(&token.hash) {
        "its join token is older than the last revocation: stop it, or restart it with a new join token"
    } else if request.has_token_file && token.uses_left != Some(1) {
        "its join_token_file has a token for several hosts: stop it, or restart it with a new join token of -uses=1"
    } else {
        return Ok(());
    };
    Err(EnrollError::Rejected(format!("this host was revoked, and {cure}")))
}
