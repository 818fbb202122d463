//! `/v1/operator/join-token`, `host` and `datacenter`: the tokens that add hosts, and what they have added.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::api::decode::Unknown;
use crate::api::duration::GoDuration;
use crate::api::join_token::{CreateJoinTokenRequest, EnrolledHost, JoinTokenInfo};
use crate::api::json;
use crate::api::time::date;
use crate::budget::BudgetAccount;
use crate::config::JoinToken;
use crate::config::enrollment::join_token::with_primary;
use crate::config::rules::datacenter_name;
use crate::error::Error;
use crate::http::middleware::datacenter::SecondaryDatacenterRequest;
use crate::http::parameters::{FRESH, flag, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Owner, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, seen};
use crate::http::v1::acl::primary;
use crate::http::{HandlerResult, ServerCall, extract};
use crate::limits;
use crate::raft::RaftServerInfo;
use crate::secret::Secret;
use crate::state::enrollment::datacenters::DatacenterChange;
use crate::state::enrollment::roll::{RollChange, RollRow};
use crate::state::enrollment::token_labels::datacenter_of_token;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::enrollment::{EnrollmentBookkeepingChange, EnrollmentChange, HostRow, JoinTokenRow, SecretHash};
use crate::state::{Command, CommandReply, State};
use crate::store::{ReadOptions, Store};
use crate::tls::cluster_ca;

/// How long the revocation of a host waits until that host is out of Raft and the catalog.
const REVOCATION_WAIT: Duration = Duration::from_secs(10);

/// Says that the host can still connect, because the cluster has no roll yet.
const PENDING: HeaderName = HeaderName::from_static("x-quorate-revocation-pending");

const FOR_DATACENTER: &str = "for-datacenter";

const READ: &[Permission] = &[Permission::Acl(AccessLevel::Read)];
const WRITE: &[Permission] = &[Permission::Acl(AccessLevel::Write)];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/join-token",
        docs: "Creates a join token, whose secret appears only in this response.",
        parameters: &[&[text(
            FOR_DATACENTER,
            "The datacenter of the new servers. The first of them creates it if it is new.",
        )]],
        body: RequestBodyKind::Json("`Server`, `TTL`, `Uses` and `Addresses`, all optional."),
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Primary(issuing_datacenter, |call, body| boxed(create(call, body))),
    },
    HttpRoute::summary("/v1/operator/join-tokens", "Lists the valid join tokens.", &[FRESH], READ, |call, _| {
        boxed(list_tokens(call))
    }),
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/join-token/{*id}",
        docs: "Revokes a join token, and keeps the hosts that it has added.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(revoke_token(call))),
    },
    HttpRoute::summary(
        "/v1/operator/hosts",
        "Lists the hosts that have enrolled with a join token.",
        &[
            FRESH,
            &[flag(
                "revoked",
                "Lists instead the last 256 hosts that an operator has revoked, unless they have joined again.",
            )],
        ],
        READ,
        |call, _| boxed(list_hosts(call)),
    ),
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/host/{*node}",
        docs: "Revokes an enrolled host: ends its connections, its vote, its membership and its services.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(revoke_host(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/datacenter/{*name}",
        docs: "Revokes a datacenter that has joined with a token: the other datacenters refuse all its servers.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Primary(primary::always, |call, _| boxed(revoke_datacenter(call))),
    },
];

/// Only the primary datacenter admits others.
fn issuing_datacenter(request: &SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError> {
    let named = request.incoming.query.text(FOR_DATACENTER);
    let is_other = named.is_some_and(|name| !name.eq_ignore_ascii_case(&request.context.identity.datacenter));
    Ok(if is_other { Owner::Primary { awaits_copy: false } } else { Owner::Local })
}

/// The datacenter that a join token is for, unless it is this one.
fn other_datacenter(call: &ServerCall, server: bool) -> Result<Option<String>, HttpError> {
    let name = call.query.text(FOR_DATACENTER).map(|name| datacenter_name(&name)).transpose();
    match name.map_err(HttpError::bad_request)?.filter(|name| *name != call.context.identity.datacenter) {
        Some(_) if !server => Err(HttpError::bad_request("for-datacenter needs Server. For client agents, use dc")),
        Some(_) if call.store.unchecked().read_local(|state| EnrollmentView::of(state).roll().is_none()) => {
            let cure = "start all servers, and finish a move to join tokens";
            Err(HttpError::bad_request(format!("A further datacenter needs the keys of all servers: {cure}")))
        }
        other => Ok(other),
    }
}

/// `PUT /v1/operator/join-token`
async fn create(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let request: CreateJoinTokenRequest =
        if body.is_empty() { Default::default() } else { body::json(&call, &body, Unknown::Refused)? };
    let ttl = check_request(&request)?;
    let CreateJoinTokenRequest { server, uses, addresses, .. } = request;

    // A new host learns from the token which CA to trust, and where the servers are.
    let read_ca = |state: &State, _: &Authorizer| Ok(state.cluster_ca().map(|ca| ca.certificate.clone()));
    let Some(ca) = call.read_once(&ReadOptions::default(), read_ca).await?.value.flatten() else {
        return Err(HttpError::bad_request(
            "Only a cluster that was created with quorate agent -init has join tokens. Add hosts with -retry-join, or \
             move to join tokens with quorate join-token enable",
        ));
    };
    if addresses.is_empty() {
        require_listener(&call)?;
    }
    let store = call.store.unchecked();
    let datacenter = other_datacenter(&call, server)?;
    let servers = store.servers(true).await?;
    // The server port need not listen at a WAN address, so a host tries the ordinary addresses after those.
    let mut advertised = if datacenter.is_some() { wan_addresses(&call, &servers) } else { Vec::new() };
    advertised.extend(servers.into_iter().map(|server| server.member.address));

    // Build the token. Only the response has its secret, and the state gets a hash.
    let mut token = JoinToken {
        server,
        datacenter: store.identity().datacenter.clone(),
        fingerprint: cluster_ca::fingerprint(&ca)?,
        secret: Secret(call.context.world.entropy.uuid().simple().to_string()),
        addresses: if addresses.is_empty() { advertised } else { addresses },
    };
    if let Some(datacenter) = &datacenter {
        token = with_primary(token, datacenter.clone());
    }
    let text =
        token.encode().ok_or_else(|| HttpError::bad_request("The join token is too long: name fewer addresses"))?;
    let now = call.context.access.time();
    let hash = SecretHash::of(&token.secret);
    let row = JoinTokenRow { hash, server, expires: now + ttl.as_millis() as u64, uses_left: uses };
    let created = JoinTokenInfo { token: Some(text), ..describe(&row) };

    // Store it, and then the datacenter that it is for.
    let command = Command::Enrollment(EnrollmentChange::CreateToken { token: row, now }.into());
    write_without_request_id(&call, command).await?;
    if let Some(datacenter) = datacenter {
        let label = EnrollmentBookkeepingChange::LabelJoinToken { id: hash.id(), datacenter };
        write_without_request_id(&call, Command::from(label)).await?;
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&created, call.style())))
}

/// Checks the fields of a request, and returns the token's TTL.
fn check_request(request: &CreateJoinTokenRequest) -> Result<Duration, HttpError> {
    let longest = limits::MAX_JOIN_TOKEN_TTL;
    let ttl = request.ttl.map_or(Some(limits::JOIN_TOKEN_TTL), |ttl| ttl.to_std());
    let Some(ttl) = ttl.filter(|ttl| !ttl.is_zero() && *ttl <= longest) else {
        return Err(HttpError::bad_request(format!("TTL must be above 0s, and at most {}", GoDuration::from(longest))));
    };
    if request.uses == Some(0) {
        return Err(HttpError::bad_request("Uses must be at least 1. Leave it out for any number"));
    }
    if let Some(invalid) = request.addresses.iter().find(|text| text.parse::<http::uri::Authority>().is_err()) {
        return Err(HttpError::bad_request(format!("The address {invalid:?} is not like HOST or HOST:8300")));
    }
    Ok(ttl)
}

/// No server could repeat the secret of the first response, so a retry must create another join token.
async fn write_without_request_id(call: &ServerCall, command: Command) -> Result<(), HttpError> {
    let written = call.store.writer(&call.caller).write(command).await;
    written.map_err(|error| HttpError::of_write(error, HttpError::bad_request))?;
    Ok(())
}

/// The server ports as other datacenters reach them, for the servers that advertise another address to those.
fn wan_addresses(call: &ServerCall, servers: &[RaftServerInfo]) -> Vec<String> {
    let pool = call.context.node.wan.as_ref().and_then(|wan| wan.pool());
    let members = pool.map(|pool| pool.members()).unwrap_or_default();
    let address = |server: &RaftServerInfo| {
        let lan: SocketAddr = server.member.address.parse().ok()?;
        let wan = members.iter().find(|member| member.id == server.id)?.address.ip();
        (wan != lan.ip()).then(|| SocketAddr::new(wan, lan.port()).to_string())
    };
    servers.iter().filter_map(address).collect()
}

/// Refuses to name this server's address if the server does not listen there. An address that the machine lacks can
/// still lead to the server, by NAT.
fn require_listener(call: &ServerCall) -> Result<(), HttpError> {
    let (Some(bind), advertised) = (call.context.config.bind_addr, call.context.identity.advertise) else {
        return Ok(());
    };
    // `::` takes the addresses of IPv4, too.
    let listens = bind == advertised || (bind.is_unspecified() && (bind.is_ipv6() || advertised.is_ipv4()));
    if listens || !call.context.world.net.interfaces().unwrap_or_default().iter().any(|one| one.addr == advertised) {
        return Ok(());
    }
    Err(HttpError::bad_request(format!(
        "No host could join: this server advertises {advertised}, but listens on {bind}. Correct -bind or -advertise, or \
         name an address for the join token with -address"
    )))
}

fn describe(row: &JoinTokenRow) -> JoinTokenInfo {
    let expiration_time = date(row.expires / 1000);
    JoinTokenInfo {
        id: row.hash.id(),
        server: row.server,
        expiration_time,
        uses_left: row.uses_left,
        token: None,
        datacenter: None,
    }
}

async fn list_tokens(call: ServerCall) -> HandlerResult {
    let now = call.context.access.time();
    list(&call, move |state, account| {
        let listed = |row: &JoinTokenRow| JoinTokenInfo {
            datacenter: datacenter_of_token(state, &row.hash.id()).map(String::from),
            ..describe(row)
        };
        LazyJson::built(account, state.join_tokens().filter(|token| now < token.expires).map(listed))
    })
    .await
}

async fn list_hosts(call: ServerCall) -> HandlerResult {
    if call.query.has("revoked") {
        return list(&call, |state, account| LazyJson::built(account, revoked_hosts(state))).await;
    }
    let describe = |row: &HostRow| EnrolledHost {
        node: row.name.clone(),
        server: row.server,
        join_time: date(row.joined / 1000),
        accessor_id: row.accessor,
    };
    list(&call, move |state, account| LazyJson::built(account, state.enrolled_hosts().map(describe))).await
}

/// By name. They have neither a time of joining nor a token.
fn revoked_hosts(state: &State) -> Vec<EnrolledHost> {
    let enrolled = BTreeSet::from_iter(state.enrolled_hosts().map(|row| row.name.to_ascii_lowercase()));
    let revoked = EnrollmentView::of(state).roll().into_iter().flat_map(|row| row.revoked_hosts.values());
    let revoked = revoked.filter(|host| !enrolled.contains(&host.name.to_ascii_lowercase()));
    let describe =
        |(node, server)| EnrolledHost { node, server, join_time: String::new(), accessor_id: uuid::Uuid::nil() };
    BTreeMap::from_iter(revoked.map(|host| (host.name.clone(), host.server))).into_iter().map(describe).collect()
}

async fn list(
    call: &ServerCall,
    rows: impl Fn(&State, &BudgetAccount) -> Result<LazyJson, HttpError> + Send + Sync + 'static,
) -> HandlerResult {
    let response = call.read_once(&call.query.freshness()?, |state, authorizer| Ok(seen(state, authorizer))).await?;
    let account = call.account.clone();
    call.show((response, HeaderMap::new()), true, BodyReuse::Never, move |state, _| rows(state, &account)).await
}

async fn revoke_token(call: ServerCall) -> HandlerResult {
    let id = extract::rest(&call.head.uri, "/v1/operator/join-token/")?;
    match call.write(Command::Enrollment(EnrollmentChange::RevokeToken(id).into())).await? {
        CommandReply::Done(true) => Ok(reply::done(true)),
        _ => Err(HttpError::new(StatusCode::NOT_FOUND, "There is no such join-token")),
    }
}

async fn revoke_datacenter(call: ServerCall) -> HandlerResult {
    let name = extract::rest(&call.head.uri, "/v1/operator/datacenter/")?.to_ascii_lowercase();
    match call.write(DatacenterChange::Revoke(name).into()).await? {
        CommandReply::Done(true) => Ok(reply::done(true)),
        _ => Err(HttpError::new(StatusCode::NOT_FOUND, "No such secondary datacenter has joined with a token")),
    }
}

/// What the state says about a host that is to be revoked.
#[derive(Default)]
struct HostLookup {
    /// `None` if no enrolled host has the name.
    id: Option<Uuid>,
    roll: Option<RollRow>,
    /// Whether the cluster is still moving to join tokens.
    is_moving: bool,
}

/// Responds when the host is out. The leader finishes a revocation also if this request does not wait for it.
async fn revoke_host(call: ServerCall) -> HandlerResult {
    let name = extract::rest(&call.head.uri, "/v1/operator/host/")?;
    let read = |state: &State, _: &Authorizer| {
        Ok(HostLookup {
            id: EnrollmentView::of(state).host_row(&name).map(|row| row.id),
            roll: EnrollmentView::of(state).roll().cloned(),
            is_moving: EnrollmentView::of(state).is_moving(),
        })
    };
    let HostLookup { id, roll, is_moving } =
        call.read_once(&ReadOptions::default(), read).await?.value.unwrap_or_default();
    if is_moving {
        let cure = "A revocation locks nobody out before the move is finished: first run quorate join-token enforce";
        return Err(HttpError::new(StatusCode::CONFLICT, cure));
    }

    // Store the revocation. A server of the roll has a command of its own.
    let is_revoked = if let Some(id) = id
        && let Some(row) = &roll
        && row.roll.servers.contains_key(&id)
    {
        revoke_server(&call, name, id, row).await?;
        true
    } else {
        call.write(Command::Enrollment(EnrollmentChange::RevokeHost(name).into())).await? == CommandReply::Done(true)
    };
    let id = match id {
        Some(id) if is_revoked => id,
        _ => return Err(HttpError::new(StatusCode::NOT_FOUND, "There is no such host")),
    };

    // Without a roll nothing locks the host out yet, so there is nothing to wait for.
    let mut response = reply::done(true);
    if roll.is_none() {
        response.headers_mut().insert(PENDING, HeaderValue::from_static("true"));
        return Ok(response);
    }
    wait_for_revocation(call.store.unchecked(), id).await?;
    Ok(response)
}

/// Revokes a server if the others keep a quorum, and the servers are still those of `roll`.
async fn revoke_server(call: &ServerCall, name: String, id: Uuid, roll: &RollRow) -> Result<(), HttpError> {
    check_quorum_without(call.store.unchecked(), id, roll).await?;
    let reply = call.write(RollChange::RevokeServer { name, staying: roll.staying() }.into()).await?;
    if reply != CommandReply::Done(true) {
        return Err(HttpError::new(
            StatusCode::CONFLICT,
            "The servers have just changed, so nothing was done: try again",
        ));
    }
    Ok(())
}

/// Polls until the leader has finished the revocation of a host, or the time is up.
async fn wait_for_revocation(store: &Store, id: Uuid) -> Result<(), Error> {
    let is_finished = |state: &State| is_revocation_finished(state, id);
    let poll = async {
        while !store.read_once(&ReadOptions::default(), is_finished).await.is_ok_and(|read| read.value == Some(true)) {
            store.world().sleep(limits::ROLL_POLL / 4).await;
        }
    };
    let late = "the revocation is stored, but not finished yet. The leader finishes it as soon as a quorum answers";
    store.world().timeout(REVOCATION_WAIT, poll).await.ok_or_else(|| Error::Unknown(late.into()))
}

/// Whether the host has left both the roll and the catalog, or has already enrolled again.
fn is_revocation_finished(state: &State, id: Uuid) -> bool {
    let has_returned = EnrollmentView::of(state).host_key(id).is_some();
    let is_listed = EnrollmentView::of(state).roll().is_some_and(|row| row.roll.servers.contains_key(&id));
    has_returned || (!is_listed && state.catalog().node_by_id(id).is_none())
}

/// Refuses to revoke a server unless a majority of the voters that stay responds now, or if it is this server.
async fn check_quorum_without(store: &Store, id: Uuid, roll: &RollRow) -> Result<(), HttpError> {
    let servers = store.servers(false).await?;
    let stays = |server: &&RaftServerInfo| server.voter && server.id != id && !roll.leaving.contains_key(&server.id);
    let staying = Vec::from_iter(servers.iter().filter(stays));
    if staying.is_empty() {
        return Err(HttpError::bad_request("This is the last voting server: add another one before you revoke it"));
    }
    let local_id = store.identity().id;
    let others = Vec::from_iter(staying.iter().copied().filter(|server| server.id != local_id));
    let responses = store.raft().versions(&others).await;
    let silent = others.iter().zip(responses).filter(|(_, (_, version))| version.is_none());
    let silent = Vec::from_iter(silent.map(|(server, _)| &*server.member.name));
    if silent.len() * 2 >= staying.len() {
        let names = silent.join(", ");
        return Err(HttpError::bad_request(format!(
            "Without this server the others would have no quorum: first start or revoke those that do not answer ({names})"
        )));
    }
    match id == local_id {
        // It would be cut off before it could see the result. A client agent tries the next server.
        true => Err(Error::Retry("a server cannot revoke itself: send this request to another host".into()).into()),
        false => Ok(()),
    }
}
