//! Decides whether a host gets credentials: as an enrolled host, or as a new one with a join token. Start with [`decide`].

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use uuid::Uuid;

use crate::enrollment::messages::{Base64Encoded, EnrollError, EnrollRequest};
use crate::gossip::{GossipMember, MemberStatus};
use crate::limits;
use crate::secret::Secret;
use crate::state::catalog::CheckStatus;
use crate::state::enrollment::recovery::HostRevocations;
use crate::state::enrollment::roll::{HostRoll, PublicKey, RollChange, RollRow};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::enrollment::{EnrollmentChange, HostRow, JoinTokenRow, NewHost, SecretHash};
use crate::state::refusal::Refusal;
use crate::state::session::SERF_HEALTH;
use crate::state::{AclMode, Command, State};

/// How long a host that has just joined keeps its name without appearing in gossip.
const NAME_RESERVATION: Duration = Duration::from_secs(60);

/// A host that requests credentials. Only `proven_key` and `source` are facts, and all else is its claim.
pub(super) struct EnrollmentApplicant<'a> {
    /// The row that it would have.
    pub host: &'a NewHost,
    /// From its TLS handshake.
    pub proven_key: &'a PublicKey,
    pub source: IpAddr,
    pub request: &'a EnrollRequest,
}

/// What the issuer does next. `Issue` ends the enrollment. The others are writes, after which it decides again.
pub(super) enum EnrollmentDecision {
    /// Uses a join token.
    Join(Command),
    Write(Command),
    /// Gives the host another ACL token in place of the one with this accessor.
    ReplaceToken {
        replaces: Uuid,
    },
    Issue(HostRecord),
}

/// What the state has for a host with a key. Empty for any other.
#[derive(Default)]
pub(super) struct HostRecord {
    pub roll: Option<Arc<HostRoll>>,
    pub agent_token: Option<Secret>,
    /// The first version of the roll with this server.
    pub since: u64,
}

fn rejected<T>(reason: impl Into<String>) -> Result<T, EnrollError> {
    Err(EnrollError::Rejected(reason.into()))
}

/// The next step for an applicant. The leader has confirmed `state`, which is that of `cluster`.
pub(super) fn decide(
    state: &State,
    (cluster, members): (Option<Uuid>, &[GossipMember]),
    applicant: &EnrollmentApplicant<'_>,
) -> Result<EnrollmentDecision, EnrollError> {
    let (view, claimed) = (EnrollmentView::of(state), &applicant.host.row);
    // The roll begins when the servers have their keys. A client agent needs the roll to use its own, unless it moves in place.
    let takes_key = view.roll().is_some() || claimed.server || view.is_moving();
    let key = takes_key.then_some(applicant.proven_key);

    // Without the secret of an enrolled host, only a join token helps.
    let Some(row) = row_with_secret(state, claimed, key) else {
        let command = admit(state, members, applicant, key)?;
        check_move_in_place(state, (cluster, members), applicant.request)?;
        return Ok(EnrollmentDecision::Join(command));
    };
    // Once the cluster has the host's key, the secret alone opens nothing, not even with a join token.
    if let Some(recorded) = view.key_of(row)
        && applicant.proven_key != recorded
    {
        return Err(not_enrolled(view, claimed.id, key));
    }
    serve(state, members, applicant, (row, key))
}

/// The row of the enrolled host that has the claimed name, secret and role.
fn row_with_secret<'a>(state: &'a State, claimed: &HostRow, key: Option<&PublicKey>) -> Option<&'a HostRow> {
    let view = EnrollmentView::of(state);
    let row = view.host_row(&claimed.name)?;
    if row.hash != claimed.hash || row.server != claimed.server {
        return None;
    }
    // A host without a key ends with its ACL token. But that must not cost a server its vote when the roll begins.
    let brings_first_key = claimed.server && key.is_some() && view.roll().is_none();
    (state.is_enrolled(claimed) || brings_first_key).then_some(row)
}

/// Whether an operator has revoked this node id. A host that has only expired may return with its old join token.
fn is_revoked(row: &RollRow, id: Uuid) -> bool {
    match row.leaving.get(&id) {
        Some(by_operator) => *by_operator,
        None => row.roll.revocation(id).is_some_and(|revoked| revoked.by_operator),
    }
}

fn not_enrolled(view: EnrollmentView<'_>, id: Uuid, key: Option<&PublicKey>) -> EnrollError {
    if key.is_some() && view.roll().is_some_and(|row| is_revoked(row, id)) {
        EnrollError::Revoked
    } else {
        EnrollError::NotEnrolled
    }
}

/// The command that adds a host by its join token.
fn admit(
    state: &State,
    members: &[GossipMember],
    EnrollmentApplicant { host, source, request, .. }: &EnrollmentApplicant<'_>,
    key: Option<&PublicKey>,
) -> Result<Command, EnrollError> {
    let (view, claimed) = (EnrollmentView::of(state), &host.row);
    // The join token must be valid for this role. That comes first, so that a stranger learns no name and no id.
    let Some(secret) = &request.join_secret else { return Err(not_enrolled(view, claimed.id, key)) };
    let token = SecretHash::of(secret);
    let token_row = state.authorize_join(&token, claimed)?;

    let revoked_in = view.roll().filter(|row| is_revoked(row, claimed.id));
    if let Some(row) = revoked_in {
        check_readmission(row, token_row, request)?;
    }
    // A new host must not push a running one out, by its name or by its id.
    check_name(state, members, claimed, *source)?;
    let servers = view.roll().map_or(0, |row| row.roll.servers.len());
    if claimed.server && servers >= limits::ENROLLED_SERVERS && view.host_row(&claimed.name).is_none() {
        return rejected(format!(
            "{servers} servers are enrolled: find those that are gone with quorate join-token hosts, and revoke them"
        ));
    }
    check_id(view, claimed)?;
    probe!(revoked_in.is_some(), "a join token readmits a revoked host");

    let (host, replaces) = (NewHost::clone(host), state.enrolled_host(&claimed.name).map(|old| old.accessor));
    Ok(match key {
        Some(key) => RollChange::Join { token, host, replaces, key: key.clone() }.into(),
        None => Command::Enrollment(EnrollmentChange::Join { token, host, replaces }.into()),
    })
}

/// The next step for a host that has proven to be the one of `row`.
fn serve(
    state: &State,
    members: &[GossipMember],
    applicant: &EnrollmentApplicant<'_>,
    (row, key): (&HostRow, Option<&PublicKey>),
) -> Result<EnrollmentDecision, EnrollError> {
    let (view, claimed) = (EnrollmentView::of(state), &applicant.host.row);
    let HostRow { ref name, id, server, hash, .. } = *claimed;

    // Record its node id and its key, if they are new.
    let has_new_id = row.id != id && (view.roll().is_some() || key.is_some());
    let is_unlisted = server && view.roll().is_some_and(|row| row.roll.servers.get(&id) != key);
    if has_new_id || is_unlisted || view.key_of(row) != key {
        if row.id != id && members.iter().any(|member| member.id == row.id && member.life == MemberStatus::Alive) {
            return rejected(format!(
                "another running host has the credentials of {name:?}: start this copy with an empty directory"
            ));
        }
        check_id(view, claimed)?;
        return Ok(EnrollmentDecision::Write(
            RollChange::Identify { name: name.clone(), hash, id, key: key.cloned() }.into(),
        ));
    }
    // A host without a key gets only its certificate and the gossip keys.
    let (Some(_), Some(key_row)) = (key, view.host_key(id)) else {
        return Ok(EnrollmentDecision::Issue(HostRecord::default()));
    };

    // The revocations that the host brings may include its own, so they are stored before it gets anything.
    if let Some(revocations) = missed_revocations(state, applicant.request) {
        probe!("a host brings a recovered cluster the roll that it has missed");
        return Ok(EnrollmentDecision::Write(RollChange::Repeat(revocations.clone()).into()));
    }
    match state.acl().token(row.accessor) {
        Some(token) if !view.rotation().is_token_due(state, row) => Ok(EnrollmentDecision::Issue(HostRecord {
            roll: view.roll().map(|row| row.roll.clone()),
            agent_token: Some(token.token.secret.clone()),
            since: key_row.since,
        })),
        _ => Ok(EnrollmentDecision::ReplaceToken { replaces: row.accessor }),
    }
}

/// The revocations in a request that a server has signed, and that this cluster has missed in a recovery.
pub(super) fn missed_revocations<'a>(state: &State, request: &'a EnrollRequest) -> Option<&'a HostRevocations> {
    let Base64Encoded((revocations, attestation)) = request.revocations.as_ref()?;
    attestation.is_new(revocations, state).then_some(revocations)
}

/// Checks that a join token may readmit a revoked host. That takes an operator's decision about this very host. So a
/// token from before the last revocation does not count, nor does one that a file gives to all hosts.
fn check_readmission(row: &RollRow, token: &JoinTokenRow, request: &EnrollRequest) -> Result<(), EnrollError> {
    let cure = if row.older_tokens.contains(&token.hash) {
        "its join token is older than the last revocation: stop it, or restart it with a new join token"
    } else if request.has_token_file && token.uses_left != Some(1) {
        "its join_token_file has a token for several hosts: stop it, or restart it with a new join token of -uses=1"
    } else {
        return Ok(());
    };
    rejected(format!("this host was revoked, and {cure}"))
}

fn check_id(view: EnrollmentView<'_>, claimed: &HostRow) -> Result<(), EnrollError> {
    match view.host_key(claimed.id) {
        Some(owner) if !owner.name.eq_ignore_ascii_case(&claimed.name) => rejected(format!(
            "the host {:?} has this node id: start with an empty directory and without node_id, or revoke that host",
            owner.name
        )),
        _ => Ok(()),
    }
}

/// Fails if a node with this name may be alive, other than the requesting one. The host waits while that is uncertain.
fn check_name(state: &State, members: &[GossipMember], host: &HostRow, source: IpAddr) -> Result<(), EnrollError> {
    let taken = Refusal::HostNameTaken { name: host.name.clone() };
    let namesakes = Vec::from_iter(members.iter().filter(|member| member.name.eq_ignore_ascii_case(&host.name)));
    let owner = state.enrolled_host(&host.name);

    // A live node keeps its name. It may be the applicant itself: a running host that was revoked, or that a backup lacks.
    if let Some(alive) =
        namesakes.iter().find(|member| !matches!(member.life, MemberStatus::Failed | MemberStatus::Left))
    {
        // The request must come from the member's address, except during a move to join tokens: a host behind NAT could
        // never move otherwise, and until the roll its gossip key lets it pose as any member anyway.
        let is_there = alive.address.ip() == source || EnrollmentView::of(state).is_moving();
        let is_applicant = owner.is_none() && alive.id == host.id && is_there;
        return if is_applicant { Ok(()) } else { Err(taken.into()) };
    }
    // Gossip has seen the owner of the name fail or leave.
    if namesakes.iter().any(|dead| owner.is_none_or(|owner| owner.id == dead.id)) {
        return Ok(());
    }
    // Gossip does not know the node: the node has no agent, or this server or that node has just started.
    let health = state.catalog().check(&host.name, SERF_HEALTH).map(|row| row.check.status);
    if state.catalog().node(&host.name).is_some() && health.is_none() {
        return Err(taken.into());
    }
    // `host.joined` is the present time, so this asks whether the owner has joined within `NAME_RESERVATION`.
    let is_starting =
        owner.is_some_and(|owner| u128::from(host.joined.saturating_sub(owner.joined)) < NAME_RESERVATION.as_millis());
    if is_starting || health.is_some_and(|status| status != CheckStatus::Critical) {
        let reason = format!("an earlier node is named {:?}, and it takes a minute to see that it is gone", host.name);
        return Err(EnrollError::Unavailable(reason));
    }
    Ok(())
}

/// Refuses a host with a valid join token that would disturb a cluster, its own or this one.
fn check_move_in_place(
    state: &State,
    (cluster, members): (Option<Uuid>, &[GossipMember]),
    request: &EnrollRequest,
) -> Result<(), EnrollError> {
    let (view, identity) = (EnrollmentView::of(state), &request.identity);
    if request.former_cluster.is_some() && request.former_cluster != cluster {
        return rejected(
            "this host has the data of another cluster than the join token: start without the token to stay, or with an \
             empty directory to move",
        );
    }
    if view.is_moving() && !request.in_place {
        return rejected(
            "the cluster is still moving to join tokens: start a new host without a token first, like the others, and \
             then restart it with the token",
        );
    }
    // A server that has not moved yet has no row, which would protect its name and its id.
    let mut servers = members.iter().filter(|member| member.server_port.is_some());
    let replaces_server = servers.any(|it| it.id == request.id || it.name.eq_ignore_ascii_case(&identity.name));
    if view.is_moving() && replaces_server && !identity.server {
        return Err(Refusal::JoinTokenForClients.into());
    }
    if view.has_begun_in_place() && identity.server && request.has_implied_deny && state.acl_mode() == AclMode::Allow {
        return rejected(
            "this server would make the whole cluster deny by default: set acl.default_policy to \"allow\" or \"deny\"",
        );
    }
    Ok(())
}
