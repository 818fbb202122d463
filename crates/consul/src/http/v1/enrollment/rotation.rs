//! `/v1/operator/rotation`: begins the rotation of the secrets of a cluster with join tokens, and shows its progress.
//!
//! All checks and all new secrets come before the one entry that begins it. From there on, the leader drives it.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, Method, StatusCode};
use quorate_state::limits::{MAX_FORMER_CAS, ROTATION_NAMES};

use crate::acl::{self, Authorizer};
use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::rotation::{AdminToken, FormerCaStatus, RotatedSecret, RotationRequest, RotationStatus, RotationStep};
use crate::api::time::date;
use crate::http::parameters::FRESH;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::no_state;
use crate::http::v1::acl::primary;
use crate::http::{HandlerResult, ServerCall};
use crate::leader::authority;
use crate::lineage::lineage;
use crate::secret::Secret;
use crate::state::enrollment::CaRow;
use crate::state::enrollment::rotation::{FormerCa, NextCa, RotationAction, RotationPlan, RotationRow};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::{AuthorityChange, Command, CommandReply, State};
use crate::store::ReadOptions;
use crate::tls::cluster_ca;
use crate::tls::enrollment::lineage::Lineage;
use crate::tls::enrollment::paths::Library;
use crate::tls::enrollment::succession;
use crate::tls::issue::{Issued, Wanted};
use crate::world::World;
use crate::{codec, limits};

/// For how long clients that trust only the former CA keep working, by default.
const CA_OVERLAP: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Auth methods, and etcd users, that a rotation names as still to be replaced.
const REMAINING_SECRETS: usize = 200;

const WRITE: &[Permission] = &[Permission::Acl(AccessLevel::Write)];

const STOLEN_KEY: &str = "The cluster has this key already, so it was stolen too: give a CA with a new key";

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/rotation",
        docs: "Begins to replace secrets of a cluster of `-init`, or joins the rotation that is under way.",
        parameters: &[],
        body: RequestBodyKind::Json("`Secrets`, and how to replace them."),
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(begin(call, body))),
    },
    HttpRoute::summary(
        "/v1/operator/rotation",
        "Returns the progress of the last rotation, and the CAs that clients must trust.",
        &[FRESH],
        &[Permission::Acl(AccessLevel::Read)],
        |call, _| boxed(async move { show(&call, &call.query.freshness()?).await }),
    ),
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/rotation/admin",
        docs: "Creates the next token of the administrator, beside the former ones.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Primary(primary::always, |call, _| boxed(create_admin(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/rotation/admin",
        docs: "Deletes all tokens of the administrator, except the one that sends this request.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: WRITE,
        by: ServedBy::Server,
        handler: Handler::Primary(primary::always, |call, _| boxed(delete_former_admins(call))),
    },
];

async fn snapshot(call: &ServerCall, options: &ReadOptions) -> Result<State, HttpError> {
    call.read_once(options, |state: &State, _: &Authorizer| Ok(state.clone())).await?.value.ok_or_else(no_state)
}

async fn show(call: &ServerCall, options: &ReadOptions) -> HandlerResult {
    let mut status = describe(&snapshot(call, options).await?, call.context.access.time());
    status.primary = call.context.config.primary.clone().unwrap_or_default();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&status, call.style())))
}

fn describe(state: &State, now: u64) -> RotationStatus {
    let (view, mut status) = (EnrollmentView::of(state), RotationStatus::default());
    let row = view.rotation();
    if let Some(ca) = state.cluster_ca() {
        let others = row.other_cas();
        let lineage = lineage(&ca.certificate, &others);
        status.ca = lineage.trusted();
        status.root_rejected_by = names(lineage.rejecting_with_root(&ca.certificate));
        status.former_cas = describe_former_cas(&lineage, &row.former, now);
    }
    if let Some(newest) = row.former.first().filter(|former| now < former.until) {
        status.overlap_end = date(newest.until / 1000);
    }
    let admins = view.roll().into_iter().flat_map(|roll| roll.admins.iter().copied());
    status.admin_tokens = Some(admins.filter(|accessor| state.acl().token(*accessor).is_some()).collect());
    status.datacenters = view.datacenters().admitted().map(|row| row.datacenter.name.clone()).collect();
    if row.plan.compromised && row.step == RotationStep::Done {
        status.remaining = remaining(state, &row);
    }
    (status.id, status.secrets, status.compromised) = (row.plan.id, row.plan.secrets, row.plan.compromised);
    (status.step, status.hosts, status.hosts_done) = (row.step, row.progress.hosts, row.progress.done);
    (status.waiting_for, status.locked_out, status.leaked) = (row.progress.waiting_for, row.locked_out, row.has_leaked);
    status
}

fn describe_former_cas(lineage: &Lineage<'_>, all: &[FormerCa], now: u64) -> Vec<FormerCaStatus> {
    let (mut described, mut end) = (Vec::new(), u64::MAX);
    for FormerCa { certificate, until, .. } in all {
        // Each CA vouches only for the next, so an overlap ends with that of any newer CA.
        end = end.min(*until);
        if let Ok(fingerprint) = cluster_ca::fingerprint(certificate)
            && now < end
        {
            let mut status = FormerCaStatus::default();
            (status.name, status.fingerprint) = (succession::name(certificate), codec::hex(&fingerprint));
            status.overlap_end = date(end / 1000);
            status.rejected_by = names(lineage.rejecting_with_file(certificate));
            status.root_rejected_by = names(lineage.rejecting_with_root(certificate));
            described.push(status);
        }
    }
    described
}

fn names(libraries: Vec<Library>) -> Vec<String> {
    libraries.into_iter().map(|library| library.name().into()).collect()
}

/// The secrets of the state that no rotation can replace, other than ACL tokens.
fn remaining(state: &State, row: &RotationRow) -> Vec<String> {
    let mut secrets = Vec::new();
    if row.has_replaced_intermediate {
        secrets.push("the former intermediate CA: have its issuer revoke it. Most clients never ask for revocations, so let them \
         trust only tls/ca.pem, and not your root"
            .to_owned());
    }
    if has_own_mesh_root(state) {
        secrets.push("the service mesh's root, whose key you have set: set another, and then rotate again".into());
    }
    secrets.extend(EnrollmentView::of(state).datacenters().admitted().map(|row| {
        format!(
            "the CA and the hosts' tokens of {}: rotate there too, or revoke it if you do not know it",
            row.datacenter.name
        )
    }));
    let max = REMAINING_SECRETS;
    let methods = state.acl().all_auth_methods().take(max).filter(|method| method.value.kind != "jwt");
    secrets.extend(methods.map(|method| format!("the credentials in the auth method {:?}", method.value.name)));
    let users = state.users();
    let has_password = |name: &&str| users.user(name).is_some_and(|user| user.password.is_some());
    let names = users.user_names().take(max).filter(has_password);
    secrets.extend(names.map(|name| format!("the password of the etcd user {name:?}")));
    if users.user_names().nth(max).is_some() || state.acl().all_auth_methods().nth(max).is_some() {
        secrets.push("those of all further auth methods and etcd users".into());
    }
    secrets
}

fn has_own_mesh_root(state: &State) -> bool {
    let settings = authority::settings(state.authority());
    settings.root_cert.is_some() || settings.private_key.is_some()
}

fn conflict(text: impl Into<String>) -> HttpError {
    HttpError::new(StatusCode::CONFLICT, text.into())
}

/// Returns the cluster's CA.
fn require_roll(state: &State) -> Result<&CaRow, HttpError> {
    let ca = state.cluster_ca().ok_or_else(|| {
        HttpError::bad_request(
            "This cluster was not created with -init, so you manage its certificates and tokens. Replace the certificate \
             files, which agents read again by themselves, and replace the ACL tokens with new ones. For the gossip key, \
             run quorate rotate gossip",
        )
    })?;
    if EnrollmentView::of(state).is_moving() {
        return Err(conflict(
            "A rotation needs all hosts enrolled: finish the move with quorate join-token enforce, or give it up with \
             quorate join-token disable",
        ));
    }
    let no_roll = || conflict("A rotation needs the keys of all servers: start those that are down, or revoke them");
    EnrollmentView::of(state).roll().map(|_| ca).ok_or_else(no_roll)
}

/// A revoked server receives the log, and so every new secret, until Raft has removed it.
fn require_no_leaving_server(state: &State) -> Result<(), HttpError> {
    match EnrollmentView::of(state).roll().is_some_and(|row| !row.leaving.is_empty()) {
        true => Err(HttpError::internal("A revoked server is still being removed, so nothing was done: try again")),
        false => Ok(()),
    }
}

async fn create_admin(call: ServerCall) -> HandlerResult {
    let state = snapshot(&call, &ReadOptions::default()).await?;
    require_roll(&state)?;
    require_no_leaving_server(&state)?;
    let (entropy, mut created) = (&call.context.world.entropy, AdminToken::default());
    (created.accessor_id, created.secret_id) = (entropy.uuid(), entropy.uuid().to_string());
    let is_admin = |state: &State, authorizer: &Authorizer| {
        Ok(EnrollmentView::of(state)
            .roll()
            .zip(authorizer.accessor())
            .is_some_and(|(row, caller_accessor)| row.admins.contains(&caller_accessor)))
    };
    created.replaces_caller = call.read_once(&ReadOptions::default(), is_admin).await?.value == Some(true);
    let token = acl::manager(Secret(created.secret_id.clone()), "Administrator", call.context.access.time());
    // Without the request id: no server could repeat the first secret, so a retry creates another token.
    let command = Command::from(RotationAction::AddAdmin { accessor: created.accessor_id, token });
    let written = call.store.writer(&call.caller).write(command).await;
    written.map_err(|error| HttpError::of_write(error, HttpError::bad_request))?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&created, call.style())))
}

async fn delete_former_admins(call: ServerCall) -> HandlerResult {
    let read_accessor = |state: &State, authorizer: &Authorizer| require_roll(state).map(|_| authorizer.accessor());
    let caller_accessor = call.read_once(&ReadOptions::default(), read_accessor).await?.value.flatten();
    if let Some(caller_accessor) = caller_accessor
        && call.write(RotationAction::KeepAdmin(caller_accessor).into()).await? == CommandReply::Done(true)
    {
        return Ok(reply::done(true));
    }
    Err(HttpError::bad_request("Send this request with the token that PUT /v1/operator/rotation/admin has returned"))
}

/// `PUT /v1/operator/rotation`
async fn begin(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let mut request: RotationRequest = body::json(&call, &call.read_body(body, &limit).await?, Unknown::Refused)?;
    request.secrets.sort_unstable();
    request.secrets.dedup();
    let is_about_ca = request.self_signed || request.overlap.is_some() || !request.certificate.is_empty();
    if request.secrets.is_empty() || (is_about_ca && !request.secrets.contains(&RotatedSecret::Ca)) {
        let cure = "Secrets must have some of gossip, ca, hosts and mesh, and ca for the fields about the CA";
        return Err(HttpError::bad_request(cure));
    }

    let state = snapshot(&call, &ReadOptions::default()).await?;
    let present = require_roll(&state)?;
    // Only the primary replaces the gossip key, because two datacenters would remove each other's new key.
    if let Some(primary) = &call.context.config.primary
        && request.secrets.contains(&RotatedSecret::Gossip)
    {
        return Err(HttpError::bad_request(format!(
            "All datacenters share the gossip key, and only the primary one replaces it: ask for that with dc={primary}"
        )));
    }

    // Begin a rotation, unless the running one already does what was requested. Respond with the progress either way.
    let row = EnrollmentView::of(&state).rotation();
    if !is_under_way(&row, present, &request)? {
        require_no_leaving_server(&state)?;
        if !request.compromised {
            require_upgraded_hosts(&state)?;
        }
        let action = plan_rotation(&call, &state, present, &row, &request).await?;
        if !request.dry_run && call.write(action.into()).await? != CommandReply::Done(true) {
            return Err(HttpError::internal("Another change came in between, so nothing was done: try again"));
        }
    }
    show(&call, &ReadOptions::default()).await
}

/// A host without a key of its own cannot follow a rotation.
fn require_upgraded_hosts(state: &State) -> Result<(), HttpError> {
    let keyless = Vec::from_iter(EnrollmentView::of(state).keyless_hosts().take(ROTATION_NAMES)).join(", ");
    if !keyless.is_empty() {
        return Err(conflict(format!(
            "These hosts last ran a release that cannot follow a rotation: {keyless}. Upgrade or revoke them"
        )));
    }
    Ok(())
}

/// Creates the new secrets, and returns the action that begins their rotation.
async fn plan_rotation(
    call: &ServerCall,
    state: &State,
    present: &CaRow,
    row: &RotationRow,
    request: &RotationRequest,
) -> Result<RotationAction, HttpError> {
    let world = call.store.unchecked().raft().world_with_cluster_time();
    let secrets = request.secrets.clone();
    let ca = if secrets.contains(&RotatedSecret::Ca) {
        let needed = needed_names(call).await?;
        Some(next_ca(&world, present, row, request, &needed)?)
    } else {
        None
    };
    let mesh = if secrets.contains(&RotatedSecret::Mesh) { next_mesh_root(&world, state)? } else { None };
    let gossip_key = if secrets.contains(&RotatedSecret::Gossip) { Some(next_gossip_key(&world)) } else { None };
    let plan = RotationPlan { id: world.entropy.uuid(), secrets, compromised: request.compromised, gossip_key, ca };
    Ok(RotationAction::Begin { seen: row.position(), plan, mesh })
}

/// A random key of 32 bytes, in Base64.
fn next_gossip_key(world: &World) -> Secret {
    let mut key = [0; 32];
    world.entropy.fill(&mut key);
    Secret(STANDARD.encode(key))
}

/// Whether the running rotation does all that the request wants. `false` means that a new one may begin. Fails if the
/// running one is in the way: only a rotation with `compromised` can replace it.
fn is_under_way(row: &RotationRow, present: &CaRow, request: &RotationRequest) -> Result<bool, HttpError> {
    if row.step == RotationStep::Done {
        return Ok(false);
    }
    let covers = |all: &[RotatedSecret], some: &[RotatedSecret]| some.iter().all(|secret| all.contains(secret));
    let next = row.plan.ca.as_ref().map_or(&present.certificate, |next| &next.certificate);
    let is_same_ca = request.certificate.is_empty() || succession::have_same_chain(&request.certificate, next);
    let is_safe = !request.compromised || (row.plan.compromised && !row.has_leaked);
    if covers(&row.plan.secrets, &request.secrets) && is_same_ca && is_safe {
        return Ok(true);
    }
    if request.compromised && succession::have_same_key(next, &request.certificate) {
        return Err(HttpError::bad_request(STOLEN_KEY));
    }
    if request.compromised && covers(&request.secrets, &row.plan.secrets) {
        return Ok(false);
    }
    Err(conflict("Another rotation is under way. Wait for its end, or replace it with quorate rotate all -compromised"))
}

/// What an operator's CA must be able to sign.
async fn needed_names(call: &ServerCall) -> Result<Wanted, HttpError> {
    let (datacenter, domain) = (&call.context.identity.datacenter, call.context.domain.load_full());
    let domain = domain.trim_end_matches('.');
    let servers = call.store.unchecked().servers(true).await?;
    let servers = servers.iter().filter_map(|server| server.member.address.parse::<SocketAddr>().ok());
    let names = ["localhost".into(), format!("server.{datacenter}.consul"), format!("consul.service.{domain}")];
    let nodes = [format!("name.node.{domain}"), format!("name.node.{datacenter}.{domain}")];
    Ok(Wanted {
        name: "quorate node".into(),
        names: names.into_iter().chain(nodes).filter(|name| cluster_ca::is_dns_name(name)).collect(),
        addresses: servers.map(|it| it.ip()).chain([Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]).collect(),
        uri: None,
        life: limits::HOST_CERTIFICATE_LIFE,
    })
}

/// Creates the next CA, or accepts the operator's, and has the present CA cross-sign it for the overlap.
fn next_ca(
    world: &World,
    present: &CaRow,
    row: &RotationRow,
    request: &RotationRequest,
    needed: &Wanted,
) -> Result<NextCa, HttpError> {
    let overlap = request.overlap.map_or(Some(CA_OVERLAP), |overlap| overlap.to_std());
    let overlap = overlap.ok_or_else(|| HttpError::bad_request("Overlap must not be negative"))?;
    let was_intermediate = succession::is_intermediate(&present.certificate);
    let next = match (request.certificate.is_empty() && request.key.is_empty(), request.self_signed) {
        (true, false) if was_intermediate => {
            return Err(HttpError::bad_request(
                "The cluster's CA is your intermediate CA. Give the next one with -cert-file and -key-file, or let the \
                 cluster create a CA with -self-signed",
            ));
        }
        (true, _) => cluster_ca::create(world)?,
        (false, false) => succession::accept(world, (&request.certificate, &request.key), needed)?,
        (false, true) => return Err(HttpError::bad_request("Set either SelfSigned, or Certificate and Key")),
    };
    if request.compromised && succession::have_same_key(&present.certificate, &next.certificate) {
        return Err(HttpError::bad_request(STOLEN_KEY));
    }
    let next = if needs_isolation(present, row, request, &next) { succession::isolate(world, next)? } else { next };
    let mut present = FormerCa {
        certificate: present.certificate.clone(),
        cross_signed: succession::cross_sign(world, (&present.certificate, &present.key.0), &next)?,
        is_fallback: false,
        until: succession::end(&present.certificate),
    };
    // Whether the present CA becomes the fallback depends on all CAs as they will be after the rotation.
    let mut afterwards = row.other_cas();
    afterwards.former.insert(0, present.clone());
    afterwards.former.truncate(MAX_FORMER_CAS);
    present.is_fallback = lineage(&next.certificate, &afterwards).prefers_fallback();
    let overlap = u64::try_from(overlap.as_millis()).unwrap_or(u64::MAX);
    Ok(NextCa { certificate: next.certificate, key: Secret(next.key), present, was_intermediate, overlap })
}

/// Whether a company's root may vouch for a stolen CA, so that it must stay out of `tls/ca.pem`. Every later CA inherits
/// that, because the cluster forgets the stolen one long before it expires.
fn needs_isolation(present: &CaRow, row: &RotationRow, request: &RotationRequest, next: &Issued) -> bool {
    let others = row.other_cas();
    let former = others.former.iter().map(|former| &former.certificate);
    let mut all = [&present.certificate, &next.certificate, &others.next].into_iter().chain(former);
    all.any(|ca| succession::is_isolated(ca) || (request.compromised && succession::is_intermediate(ca)))
}

/// The change that replaces the root of the service mesh. `None` if the operator has set that root. The new root is
/// cross-signed also after a theft, so that proxies lose no connection. The last step drops the earlier roots.
fn next_mesh_root(world: &World, state: &State) -> Result<Option<AuthorityChange>, HttpError> {
    if has_own_mesh_root(state) {
        return Ok(None);
    }
    match authority::rotate(world, state.authority(), false)? {
        Command::Authority(change) => Ok(Some(*change)),
        _ => Err(HttpError::internal("bug: a new root is a change of the authority")),
    }
}
