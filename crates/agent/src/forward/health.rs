//! Probes the servers that a client agent uses, and ranks them by the result.
//!
//! Gossip needs seconds to notice a silent server, and never notices one that is only cut off from the other servers.
//! A probe is `GET /v1/status/leader`, to which servers of every version respond. A bad result closes no connection,
//! because a slow server looks the same: it makes the agent prefer another server. Only a lasting outage fails reads
//! (`outage.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::{HeaderName, Request, Response};
use http_body_util::{BodyExt, Limited};
use quorate_base::probe;
use tokio::sync::watch;

use super::{AGENT, ForwarderInner, ITSELF, ServerEndpoint, ServerListSource};
use crate::limits;
use crate::limits::DNS_FORWARD_TIMEOUT;
use crate::opaque::Opaque;
use crate::rpc::client::ping_now;
use crate::rpc::pool::forget_peer;
use crate::store::Store;
use crate::sync::{Mutex, MutexExt};
use crate::telemetry::problems::check_clock;
use crate::world::{Instant, WallTime};

/// If a probe of a server takes longer, the server is treated as down. A DNS lookup would time out too, so lookups that
/// have another source do not wait for this server.
const SERVER_DOWN: Duration = DNS_FORWARD_TIMEOUT;
/// After this long without a healthy server, a client agent refreshes its cached responses. Half of the 10 s that
/// guarantee R7 allows.
const SERVER_OUTAGE: Duration = Duration::from_secs(5);

const PROBE: &str = "/v1/status/leader?probe";
/// The number of entries that the server has applied, for [request ids](super::request_ids). A server without a recent
/// contact with the leader does not send it.
pub(super) const ENTRIES: HeaderName = HeaderName::from_static("x-quorate-entries");
/// The epoch of the server's data, for the [generation](super::generation).
const EPOCH: HeaderName = HeaderName::from_static("x-quorate-epoch");
/// The time of the cluster, in milliseconds since 1970.
const TIME: HeaderName = HeaderName::from_static("x-quorate-time");

/// What the last probe of a server has shown. The best comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ServerProbeStatus {
    Healthy,
    /// It responds, but hears no leader or lags behind it.
    Leaderless,
    Unprobed,
    /// No response within [`limits::SERVER_SLOW`].
    Slow,
    /// No connection, or no response within `SERVER_DOWN`.
    Down,
}

/// When the last probe was sent that found one server healthy.
#[derive(Default)]
pub(super) struct LastHealthyProbe(Mutex<Option<Instant>>);

impl LastHealthyProbe {
    pub fn is_after(&self, moment: Instant) -> bool {
        *self.0.locked() > Some(moment)
    }
}

/// The health of the servers, as this agent sees it.
#[derive(Default)]
pub(super) struct ServerProber {
    statuses: watch::Sender<BTreeMap<ServerEndpoint, ServerProbeStatus>>,
    /// Each open request holds a clone of its server's pointer.
    used: Mutex<BTreeMap<ServerEndpoint, Arc<LastHealthyProbe>>>,
    /// When the last probe was sent that found a healthy server, or else the first probe.
    healthy: Mutex<Option<Instant>>,
    /// When a probe last got a response.
    responded: Mutex<Option<Instant>>,
    /// When a probe last found a healthy server after more than `SERVER_OUTAGE` without any.
    recovered: watch::Sender<Instant>,
}

impl ServerProber {
    pub fn status(&self, server: ServerEndpoint) -> ServerProbeStatus {
        self.statuses.borrow().get(&server).copied().unwrap_or(ServerProbeStatus::Unprobed)
    }

    /// Whether any server has this status.
    pub fn has(&self, status: ServerProbeStatus) -> bool {
        self.statuses.borrow().values().any(|known| *known == status)
    }

    /// Whether probes have shown that `other` responds, and is better than `server`.
    pub fn prefers(&self, other: ServerEndpoint, server: ServerEndpoint) -> bool {
        let (other, server) = (self.status(other), self.status(server));
        // Lower is better. The statuses below `Unprobed` are those of a server that responds.
        other < ServerProbeStatus::Unprobed && server != ServerProbeStatus::Unprobed && other < server
    }

    /// Since when no probe has found a server with a leader. `None` if one has recently.
    pub fn leaderless_since(&self, now: Instant) -> Option<Instant> {
        let healthy = *self.healthy.locked();
        healthy.filter(|healthy| now.since(*healthy) > SERVER_DOWN + limits::SERVER_PROBE_INTERVAL)
    }

    /// Whether no server has responded to a probe recently, not even one without a leader.
    pub fn is_silent(&self, now: Instant) -> bool {
        self.responded.locked().is_none_or(|last| now.since(last) > SERVER_DOWN + limits::SERVER_PROBE_INTERVAL)
    }

    /// Waits until no server counts as healthy.
    pub async fn none_healthy(&self) {
        // The sender outlives this future.
        let _ = self
            .statuses
            .subscribe()
            .wait_for(|all| all.values().all(|status| *status != ServerProbeStatus::Healthy))
            .await;
    }

    /// Whether an outage, or a pause of this process, has ended after this moment.
    pub fn has_recovered_since(&self, moment: Instant) -> bool {
        *self.recovered.borrow() > moment
    }

    /// Waits until [`ServerProber::has_recovered_since`].
    pub async fn recovered_since(&self, moment: Instant) {
        // The sender outlives this future.
        let _ = self.recovered.subscribe().wait_for(|recovered| *recovered > moment).await;
    }

    /// Waits until a status changes after this call.
    pub fn changed(&self) -> impl Future<Output = ()> {
        let mut statuses = self.statuses.subscribe();
        async move {
            // The sender outlives this future.
            let _ = statuses.changed().await;
        }
    }

    /// Keeps a server among the probed ones until the result is dropped, also when new requests go elsewhere.
    pub fn track(&self, server: ServerEndpoint) -> Arc<LastHealthyProbe> {
        self.used.locked().entry(server).or_default().clone()
    }

    fn set(&self, server: ServerEndpoint, status: ServerProbeStatus) {
        if self.statuses.send_if_modified(|all| all.insert(server, status) != Some(status)) {
            tracing::debug!(server = %server.0, ?status, "probed a server");
        }
    }

    /// The servers to probe: those with open requests, and the known ones up to the first that may be healthy. Usually
    /// that is one server. The results of all others are forgotten.
    fn select(&self, known: Vec<ServerEndpoint>) -> BTreeSet<ServerEndpoint> {
        let mut used = self.used.locked();
        // The map holds one pointer, and each open request another one.
        used.retain(|_, requests| Arc::strong_count(requests) > 1);
        let mut selected: BTreeSet<ServerEndpoint> = used.keys().copied().collect();
        for (rank, server) in known.into_iter().enumerate() {
            selected.insert(server);
            // Once the first choice has failed, all others are probed together: several may be behind the same cut.
            match self.status(server) {
                ServerProbeStatus::Healthy => break,
                ServerProbeStatus::Unprobed if rank == 0 => break,
                _ => {}
            }
        }
        // Forget the other servers. Returning false wakes nobody.
        self.statuses.send_if_modified(|all| {
            all.retain(|server, _| selected.contains(server));
            false
        });
        selected
    }
}

/// Probes servers until it is dropped. Each server has at most one open probe.
pub(super) async fn monitor(inner: Opaque<ForwarderInner>) {
    let (inner, mut members) = (&*inner, inner.members.clone());
    let (mut probes, mut probed) = (FuturesUnordered::new(), BTreeSet::new());
    // Only a client agent probes less often while it is idle. A server needs fresh probes before it sends a request: to
    // decide whether to relay (R9), and whether a datacenter is down (D2).
    let may_idle = inner.remote.is_none() && matches!(members, ServerListSource::Gossip(_));
    loop {
        let changed = inner.health.changed();
        inner.generation.observe_cluster(inner.identity.cluster());
        let needed = members.are_needed();
        if !needed {
            // This server does not lag, so it needs no connections to the others. Each ends after its last response.
            inner.links.locked().clear();
            inner.pool.clear();
        }
        let known = if needed { inner.known() } else { Vec::new() };
        // Start a probe of each selected server that is not in `probed`. A probe's future includes the pause after it,
        // so the server stays in `probed` until its next probe is due.
        for server in inner.health.select(known).into_iter().filter(|server| probed.insert(*server)) {
            probes.push(async move {
                let (begun, interval) = (inner.world.clock.now(), inner.world.sleep(limits::SERVER_PROBE_INTERVAL));
                probe(inner, server).await;
                interval.await;
                if may_idle
                    && inner.health.status(server) == ServerProbeStatus::Healthy
                    && inner.demand.idle_until(&inner.world, begun + limits::IDLE_PROBE_INTERVAL).await
                {
                    // Ping the connection for calls together with the next probe, so that the server wakes up once for
                    // both connections.
                    ping_now(&inner.pool.get(server.0, Some(server.1)));
                    close_unprobed(inner);
                }
                server
            });
        }
        debug_assert_eq!(probes.len(), probed.len(), "a server has two probes, or is never probed again");
        tokio::select! {
            biased;
            Some(server) = probes.next() => {
                probed.remove(&server);
            }
            () = changed => {}
            () = members.changed(&inner.world) => {}
        }
    }
}

/// An idle agent keeps no connection to a server that it has used earlier, because each costs both sides pings.
fn close_unprobed(inner: &ForwarderInner) {
    let is_unprobed = |server: &ServerEndpoint| inner.health.status(*server) == ServerProbeStatus::Unprobed;
    inner.links.locked().retain(|server, _| !is_unprobed(server));
    for (address, id) in inner.known().into_iter().filter(is_unprobed) {
        forget_peer(&inner.pool, address, Some(id));
    }
}

/// Probes a server once. While the response is missing, the server's status falls to `Slow` and then to `Down`.
async fn probe(inner: &ForwarderInner, server: ServerEndpoint) {
    let (world, health) = (&inner.world, &inner.health);
    let begun = world.clock.now();
    // A late probe goes on, because it may be opening the connection that requests wait for.
    let mut exchange = pin!(exchange(inner, server));
    for (timeout, late) in [
        (limits::SERVER_SLOW, ServerProbeStatus::Slow),
        (SERVER_DOWN, ServerProbeStatus::Down),
        (limits::RPC_SILENCE, ServerProbeStatus::Down),
    ] {
        // Each timeout counts from the start of the probe. `max` keeps the worse status, so that a server that is
        // `Down` does not rise to `Slow`.
        match world.timeout((begun + timeout).since(world.clock.now()), &mut exchange).await {
            Some(status) => return health.set(server, status.unwrap_or(ServerProbeStatus::Down)),
            None => health.set(server, late.max(health.status(server))),
        }
    }
}

/// Sends one probe, and notes what its response says about the cluster. `None` if the connection fails.
async fn exchange(inner: &ForwarderInner, server: ServerEndpoint) -> Option<ServerProbeStatus> {
    let (sent, cluster) = (inner.world.clock.now(), inner.identity.cluster());
    inner.health.healthy.locked().get_or_insert(sent);
    let mut request = Request::get(PROBE).header(ITSELF, "true").header(AGENT, &inner.name).body(Body::empty()).ok()?;
    inner.testify(&mut request);
    let mut response = inner.link(server).await.ok()?.send_request(request).await.ok()?;
    inner.hear_verdict(&mut response);
    let (head, body) = response.into_parts();
    let leader = Limited::new(body, limits::RPC_ERROR_TEXT).collect().await.ok()?.to_bytes();
    *inner.health.responded.locked() = Some(inner.world.clock.now());
    // The body is the leader's address as a JSON string. It is empty if the server knows no leader, or lags.
    if !head.status.is_success() || leader.trim_ascii() == b"\"\"" {
        probe!("a forwarder finds a server without a leader");
        return Some(ServerProbeStatus::Leaderless);
    }
    // The server is healthy. Tell the requests that are open there (`suspects.rs`), and read the headers.
    if let Some(confirmed) = inner.health.used.locked().get(&server) {
        *confirmed.0.locked() = Some(sent);
    }
    let number = |name: HeaderName| head.headers.get(name)?.to_str().ok()?.parse::<u64>().ok();
    if let Some(entries) = number(ENTRIES) {
        inner.request_ids.observe(entries, sent);
    }
    if let Some(time) = number(TIME).filter(|_| inner.remote.is_none()) {
        check_clock(&inner.world, WallTime(time), inner.world.clock.now().since(sent));
    }
    if let Some(epoch) = number(EPOCH) {
        inner.generation.observe_epoch(cluster, epoch);
    }
    // A long gap since the last healthy probe was an outage, after which cached responses are read again.
    let mut healthy = inner.health.healthy.locked();
    let now = inner.world.clock.now();
    if healthy.is_some_and(|last| now.since(last) > SERVER_OUTAGE) {
        probe!("a forwarder finds a healthy server after an outage");
        inner.health.recovered.send_replace(now);
    }
    *healthy = healthy.max(Some(sent));
    Some(ServerProbeStatus::Healthy)
}

/// On a server: the response to a request that is a probe. Probes stay out of the metrics and the audit log.
pub fn probe_response(store: &Store, request: &Request<Body>) -> Option<Response<Body>> {
    if request.uri().path_and_query()? != PROBE || !request.headers().contains_key(ITSELF) {
        return None;
    }
    let raft = store.metrics().raft;
    let leader = store.leader().filter(|_| raft.knows_leader && store.raft().lag().is_none()).unwrap_or_default();
    let mut response = Response::new(Body::from(serde_json::Value::from(leader).to_string()));
    response.headers_mut().insert(EPOCH, store.read_local(|state| state.epoch()).into());
    response.headers_mut().insert(TIME, store.raft().time().0.into());
    if raft.last_contact.is_some_and(|age| age <= limits::ENTRIES_MAX_AGE) {
        response.headers_mut().insert(ENTRIES, store.entries().into());
    }
    Some(response)
}
