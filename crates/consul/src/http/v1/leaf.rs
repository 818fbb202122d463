//! `/v1/agent/connect/ca/leaf`: the certificate of a service. This agent creates its private key, and sends it to no server.
//!
//! The agent caches one for each service. Requests renew it: when about two thirds of its life are over, or when the root has
//! changed. Every request needs the permission to the service, also if the certificate is in the cache.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, Method};
use tokio::sync::Mutex as AsyncMutex;

use super::authority::{ROOTS, SIGN, check_service};
use crate::acl::{AccessLevel, AclResource};
use crate::api::ca::{Leaf, Roots, SignRequest, SignResponse};
use crate::api::json;
use crate::context::DataBackend;
use crate::http::parameters::{CACHED, FRESH, WAIT};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, extract};
use crate::limits;
use crate::lru::LruCache;
use crate::secret::Secret;
use crate::sync::{Mutex, MutexExt};
use crate::tls::ca::Description;
use crate::tls::issue::KeyPair;
use crate::tls::pem;
use crate::world::{FaultPoint, Instant, WallTime};

/// Services whose leaf certificates an agent caches. The least recently used certificate is evicted.
const CACHED_LEAVES: usize = 4096;

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: "/v1/agent/connect/ca/leaf/{*service}",
    docs: "Shows a service's mesh certificate and private key, or waits for their renewal (blocking).",
    parameters: &[FRESH, WAIT, &[CACHED]],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Service(AccessLevel::Write)],
    by: ServedBy::Node,
    handler: Handler::Node(|call, _| boxed(leaf(call))),
}];

/// The cache, by service.
pub struct LeafCertCache(Mutex<LruCache<String, LeafCertSlot>>);

/// Locked during a renewal, so that requests share it.
type LeafCertSlot = Arc<AsyncMutex<Option<CachedLeafCert>>>;

#[derive(Clone)]
struct CachedLeafCert {
    leaf: Leaf,
    root_id: String,
    roots_index: u64,
    /// See [`DataBackend::generation`].
    generation: u64,
    renew_at: Instant,
    expires: Instant,
    /// The earliest time for the next attempt to renew it.
    retry_at: Instant,
}

impl Default for LeafCertCache {
    fn default() -> Self {
        LeafCertCache(Mutex::new(LruCache::counting(CACHED_LEAVES)))
    }
}

impl LeafCertCache {
    fn slot(&self, service: String) -> LeafCertSlot {
        let mut all = self.0.locked();
        let slot = all.get(&service).cloned().unwrap_or_default();
        all.insert(service, slot.clone(), 0);
        slot
    }
}

/// `GET /v1/agent/connect/ca/leaf/:service`
async fn leaf(call: HttpCall) -> HandlerResult {
    call.require_mesh()?;
    let (service, options) = (extract::rest(&call.head.uri, "/v1/agent/connect/ca/leaf/")?, call.query.read_options()?);
    let (world, wait) =
        (&call.context.world, options.wait.unwrap_or(limits::DEFAULT_QUERY_TIME).min(limits::MAX_QUERY_TIME));
    let until = world.clock.now() + wait;
    let (mut roots, mut roots_generation) = (None, None);
    loop {
        // Read the active root at the start, and again whenever the servers' data have a new generation.
        let generation = call.context.backend.generation();
        if roots_generation.replace(generation) != Some(generation) {
            roots = world.timeout(limits::LEAF_RETRY, active_root(&call, 0, Duration::ZERO)).await.flatten();
        }
        call.demand_fresh(AclResource::Service, &service, AccessLevel::Write).await?;
        check_service(&service)?;
        let cached = Box::pin(current(&call, &service, roots.as_ref())).await?;
        let now = world.clock.now();
        if cached.leaf.modify_index != options.index || now >= until {
            let headers = HeaderMap::from_iter([(reply::INDEX, cached.leaf.modify_index.into())]);
            let mut leaf = cached.leaf;
            leaf.cert_pem = without_expired(&leaf.cert_pem, world.clock.wall());
            return Ok(reply::json(&call.head.headers, headers, json::to_vec(&leaf, call.style())));
        }
        // The client has this certificate already. Wait until it is due for renewal, the roots change, or the wait
        // ends.
        let due = if cached.is_due(now, roots.as_ref()) { cached.retry_at } else { cached.renew_at };
        let (left, seen) = (due.min(until).since(now), roots.as_ref().map_or(0, |(index, _)| *index));
        let changed = async {
            loop {
                match active_root(&call, seen, left).await {
                    Some((index, id)) if index > seen => return (index, id),
                    _ => world.sleep(limits::LEAF_RETRY).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = call.context.stopped() => return Err(HttpError::internal("This agent is shutting down")),
            () = generation_ended(&call, generation) => {}
            changed = world.timeout(left, Box::pin(changed)) => roots = changed.or(roots),
        }
    }
}

async fn generation_ended(call: &HttpCall, generation: u64) {
    match &call.context.backend {
        DataBackend::Client(forwarder) => forwarder.generation_ended(generation).await,
        DataBackend::Server(_) => std::future::pending().await,
    }
}

/// A chain without its expired cross-signed certificates. Some TLS libraries refuse a chain that has one, even if they
/// trust the leaf's own root.
fn without_expired(chain: &str, now: WallTime) -> String {
    let mut certificates =
        pem::stored_certificates(chain).flatten().map(|certificate| pem::encode_certificate(&certificate));
    let leaf = certificates.next();
    let has_expired = |text: &str| Description::of(text).is_ok_and(|description| description.not_after <= now.0 / 1000);
    leaf.into_iter().chain(certificates.filter(|text| !has_expired(text))).collect()
}

/// The index of the roots and the id of the active one, as far as this agent knows them.
async fn active_root(call: &HttpCall, index: u64, wait: Duration) -> Option<(u64, String)> {
    let target = format!("{ROOTS}?cached&stale&index={index}&wait={}ms", wait.as_millis());
    let (headers, roots) = call.subrequest::<Roots>(Method::GET, &target, Vec::new()).await.ok()?;
    Some((headers.get(reply::INDEX)?.to_str().ok()?.parse().ok()?, roots.active_root_id))
}

impl CachedLeafCert {
    /// Whether the certificate should be renewed: its time has come, or a newer root than its own is active.
    fn is_due(&self, now: Instant, roots: Option<&(u64, String)>) -> bool {
        now >= self.renew_at || roots.is_some_and(|(index, id)| *index > self.roots_index && *id != self.root_id)
    }
}

/// A valid certificate. One that is due still serves while the servers cannot renew it.
async fn current(call: &HttpCall, service: &str, roots: Option<&(u64, String)>) -> Result<CachedLeafCert, HttpError> {
    let world = &call.context.world;
    let slot = call.context.leaves.slot(service.into());
    let locked = world.timeout(limits::LEADER_WAIT * 2, slot.lock()).await;
    let mut slot = locked.ok_or_else(|| HttpError::internal(crate::api::NO_LEADER))?;
    let (now, index) = (world.clock.now(), slot.as_ref().map_or(0, |cached| cached.leaf.modify_index));
    let renewed = match slot
        .as_mut()
        .filter(|cached| now < cached.expires && cached.generation == call.context.backend.generation())
    {
        // No usable certificate is cached, so the request fails unless a server signs one.
        None => sign(call, service, index).await?,
        Some(valid) if now < valid.retry_at || !valid.is_due(now, roots) => return Ok(valid.clone()),
        // It is due but still valid. Try briefly to renew it, and keep it unless the client has lost its permission.
        Some(valid) => match world.timeout(limits::LEAF_RETRY, sign(call, service, index)).await {
            Some(Ok(renewed)) => renewed,
            Some(Err(failure)) if failure.is_forbidden() => return Err(failure),
            _ => {
                valid.retry_at = world.clock.now() + limits::LEAF_RETRY;
                return Ok(valid.clone());
            }
        },
    };
    Ok(slot.insert(renewed).clone())
}

/// Makes a key, and has a server sign it. `index` is that of the certificate before it.
async fn sign(call: &HttpCall, service: &str, index: u64) -> Result<CachedLeafCert, HttpError> {
    let (world, KeyPair { public, private }) = (&call.context.world, KeyPair::new(&call.context.world)?);
    let request = SignRequest { service: service.into(), public_key: STANDARD.encode(public) };
    let (requested_at, generation) = (world.clock.now(), call.context.backend.generation());
    let (_, response) = call.subrequest(Method::POST, SIGN, json::to_vec(&request, json::Style::Compact)).await?;
    world.fault_point(FaultPoint::LeafCertificate).await?;
    let SignResponse { mut leaf, root_id, roots_index, lifetime } = response;
    // The index is the time in milliseconds, so that it also rises over a restart of the agent.
    let index = world.clock.wall().0.max(index + 1);
    (leaf.private_key_pem, leaf.create_index, leaf.modify_index) = (Secret(private), index, index);
    let life = Duration::from_secs(lifetime);
    // Between 60 and 70 % of its life, so that agents do not all ask at once.
    let renew_at = requested_at + life.mul_f64(0.6 + world.entropy.below(1000) as f64 / 10_000.0);
    Ok(CachedLeafCert {
        leaf,
        root_id,
        roots_index,
        generation,
        renew_at,
        expires: requested_at + life,
        retry_at: requested_at + limits::LEAF_RETRY,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::ca::RootKey;
    use crate::world::World;

    #[test]
    fn only_expired_certificates_after_the_leaf_are_left_out() {
        crate::world::real::block_on(|world: World| async move {
            let [leaf, short, long] = [1, 2, 100].map(|hours| {
                let life = Duration::from_secs(hours * 3600);
                RootKey::generate(&world, 256).self_signed(&world, "test.consul", life).unwrap()
            });
            let (chain, now) = (format!("{leaf}{short}{long}"), world.clock.wall());
            assert_eq!(without_expired(&chain, now), chain);
            assert_eq!(without_expired(&chain, WallTime(now.0 + 3 * 3_600_000)), format!("{leaf}{long}"));
        })
        .unwrap();
    }
}
