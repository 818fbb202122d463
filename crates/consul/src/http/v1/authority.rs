//! `/v1/connect/ca`: the roots and the configuration of the certificate authority, and signing.

use axum::body::Body;
use http::{HeaderMap, Method, StatusCode};

use super::local::read;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::ca::{Configuration, Leaf, Root, Roots, SignRequest, SignResponse};
use crate::api::json;
use crate::api::time::date;
use crate::error::Error;
use crate::http::parameters::{CACHED, FRESH, WAIT, flag};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, ServerCall};
use crate::leader::authority;
use crate::state::{CertificateAuthority, Command, CommandReply, RootRow, State, WatchSubject};
use crate::store::{ReadOptions, WatchScope};
use crate::tls::ca::{Description, colons};
use crate::tls::issue::Wanted;
use crate::tls::mesh::ServiceId;
use crate::world::World;

pub const ROOTS: &str = "/v1/agent/connect/ca/roots";
pub const SIGN: &str = "/v1/connect/ca/sign";

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: ROOTS,
        docs: "Lists the root certificates of the service mesh (blocking).",
        parameters: &[FRESH, WAIT, &[CACHED]],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(roots(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/connect/ca/roots",
        docs: "Lists the root certificates of the service mesh, if the mesh is enabled (blocking).",
        parameters: &[FRESH, WAIT, &[flag("pem", "Only the certificates, in PEM.")]],
        body: RequestBodyKind::Nothing,
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(mesh_roots(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/connect/ca/configuration",
        docs: "Shows the configuration of the certificate authority, without a private key.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(configuration(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/connect/ca/configuration",
        docs: "Configures the certificate authority, and rotates the root certificate if the key changes.",
        parameters: &[],
        body: RequestBodyKind::Json("`Provider` and `Config`."),
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(configure(call, body))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/connect/ca/rotate",
        docs: "Replaces the root certificate and its private key.",
        parameters: &[&[flag("revoke", "Stops trusting certificates signed by earlier roots.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(rotate(call))),
    },
    HttpRoute {
        method: Method::POST,
        path: SIGN,
        docs: "Signs a service's public key; agents call this route to get leaf certificates.",
        parameters: &[],
        body: RequestBodyKind::Json("`Service` and `PublicKey`."),
        needs: &[Permission::Service(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(sign(call, body))),
    },
];

/// `GET /v1/agent/connect/ca/roots`. Some clients wait for it also without a mesh.
async fn roots(call: ServerCall) -> HandlerResult {
    let world = cluster_world(&call);
    let roots = move |state: &State, _: &Authorizer| LazyJson::value(&to_api(&world, state.authority()));
    call.respond_with_subject(WatchScope::Prefix(WatchSubject::Root, "".into()), BodyReuse::Never, roots).await
}

/// `GET /v1/connect/ca/roots`
async fn mesh_roots(call: ServerCall) -> HandlerResult {
    call.require_mesh()?;
    if !call.query.switch("pem")? {
        return roots(call).await;
    }
    let roots = to_api(&cluster_world(&call), &newest(&call, &call.query.freshness()?).await?).roots.into_iter();
    let text: String = roots
        .flat_map(|root| [root.root_cert].into_iter().chain(root.intermediate_certs.into_iter().flatten()))
        .collect();
    let mut response = reply::text(StatusCode::OK, text);
    response
        .headers_mut()
        .insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static("application/pem-certificate-chain"));
    Ok(response)
}

/// The world with the cluster's time, so that this server's clock alone dates no certificate.
fn cluster_world(call: &ServerCall) -> World {
    call.store.unchecked().raft().world_with_cluster_time()
}

fn to_api(world: &World, authority: &CertificateAuthority) -> Roots {
    let (mut roots, row, Some(active)) = (Roots::default(), authority.row(), authority.root()) else {
        return Roots::default();
    };
    roots.active_root_id.clone_from(&active.root.id);
    roots.trust_domain = format!("{}.consul", active.root.trust_domain);
    roots.revocations = row.revocations;
    let mut active = root_to_api(active);
    (active.active, active.intermediate_certs) =
        (true, Some(authority::cross_signed(world, authority)).filter(|chain| !chain.is_empty()));
    roots.roots = row.retired.iter().map(|retired| root_to_api(&retired.row)).chain([active]).collect();
    roots
}

fn root_to_api(RootRow { root, create_index }: &RootRow) -> Root {
    let (copy, mut body) = (root.clone(), Root::default());
    (body.id, body.name, body.serial_number, body.signing_key_id) =
        (copy.id, copy.name, copy.serial, copy.signing_key_id);
    (body.not_before, body.not_after) = (date(copy.not_before), date(copy.not_after));
    body.private_key_bits = Description::of(&copy.certificate).map_or(0, |description| description.key_bits);
    (body.external_trust_domain, body.private_key_type) = (copy.trust_domain.to_string(), "ec".into());
    (body.root_cert, body.create_index, body.modify_index) = (copy.certificate, *create_index, *create_index);
    body
}

async fn newest(call: &ServerCall, options: &ReadOptions) -> Result<CertificateAuthority, HttpError> {
    call.require_mesh()?;
    Ok(call.read_once(options, |state, _| Ok(state.authority().clone())).await?.value.unwrap_or_default())
}

/// `GET /v1/connect/ca/configuration`
async fn configuration(call: ServerCall) -> HandlerResult {
    let mut configuration = authority::configuration(&newest(&call, &call.query.freshness()?).await?);
    configuration.config = configuration.public_fields();
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&configuration, call.style())))
}

/// `PUT /v1/connect/ca/configuration`
async fn configure(call: ServerCall, body: Body) -> HandlerResult {
    let wanted: Configuration = read(&call, body).await?;
    let current = newest(&call, &ReadOptions::default()).await?;
    write(&call, authority::configure(&cluster_world(&call), &current, &wanted)).await?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

/// `POST /v1/connect/ca/rotate`
async fn rotate(call: ServerCall) -> HandlerResult {
    let (revoke, current) = (call.query.switch("revoke")?, newest(&call, &ReadOptions::default()).await?);
    write(&call, authority::rotate(&cluster_world(&call), &current, revoke)).await?;
    let roots = to_api(&cluster_world(&call), &newest(&call, &ReadOptions::default()).await?);
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&roots, call.style())))
}

async fn write(call: &ServerCall, command: Result<Command, Error>) -> Result<(), HttpError> {
    // Consul responds with 500 to an invalid configuration.
    match call.write_or(command.map_err(|error| HttpError::internal(error.to_string()))?, HttpError::internal).await? {
        CommandReply::Done(true) => Ok(()),
        CommandReply::Done(false) => {
            Err(HttpError::new(StatusCode::CONFLICT, "Another change came in between; nothing was done"))
        }
        other => super::kv::done(other).map(drop),
    }
}

/// Refuses a name that no certificate can have.
pub fn check_service(name: &str) -> Result<(), HttpError> {
    match ServiceId::is_name(name) && name.len() <= crate::limits::MAX_NAME {
        true => Ok(()),
        false => {
            Err(HttpError::bad_request("The name of a service in the mesh has only letters, digits, '-', '_' and '.'"))
        }
    }
}

/// `POST /v1/connect/ca/sign`
async fn sign(call: ServerCall, body: Body) -> HandlerResult {
    call.require_mesh()?;
    let SignRequest { service, public_key } = read(&call, body).await?;
    let allowed = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Service, &service, AccessLevel::Write)?;
        Ok((state.authority().clone(), state.index_of(WatchSubject::Root)))
    };
    let (current, roots_index) = call.read_once(&ReadOptions::default(), allowed).await?.value.unwrap_or_default();
    check_service(&service)?;
    let public = quorate_api::text::decode_base64(public_key)
        .map_err(|_| HttpError::bad_request("PublicKey must be in base64"))?;
    let (world, (root, signer)) = (&cluster_world(&call), authority::signer(&current)?);
    let (trust_domain, datacenter) =
        (format!("{}.consul", root.trust_domain), call.context.identity.datacenter.clone());
    let uri = ServiceId { trust_domain, datacenter, name: service.clone() }.to_string();
    // The common name of a certificate has at most 64 characters.
    let (name, life) = (service.chars().take(64).collect(), authority::settings(&current).leaf_life);
    let certificate =
        signer.leaf(world, &Wanted { name, uri: Some(uri.clone()), life, ..Wanted::default() }, public)?;

    let (Description { serial, not_before, not_after, .. }, mut leaf) =
        (Description::of(&certificate)?, Leaf::default());
    // The bytes of the serial number, without leading zero bytes.
    leaf.serial_number = colons(&serial.to_be_bytes()[serial.leading_zeros() as usize / 8..]);
    (leaf.cert_pem, leaf.service, leaf.service_uri) =
        (certificate + &authority::cross_signed(world, &current).concat(), service, uri);
    (leaf.valid_after, leaf.valid_before) = (date(not_before), date(not_after));
    let lifetime = not_after.saturating_sub(world.clock.wall().0 / 1000);
    let response = SignResponse { leaf, root_id: root.id.clone(), roots_index, lifetime };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&response, call.style())))
}
