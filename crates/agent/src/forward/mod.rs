//! The one way from a client agent to a server, for whole HTTP requests and for calls. A server takes it to another
//! datacenter (`remote.rs`), and to the other servers while it lags (`relay.rs`).
//!
//! A client agent has no data. It sends requests as HTTP/2 over a stream of [`rpc`], and the responses come back the
//! same way, also if they wait or never end. One connection to each server carries all requests, and another one all
//! calls. [`Forwarder`] chooses a server, and another one if that fails or is cut off (`health.rs`, `attempts.rs`). Any
//! server takes any request, so it never looks for the leader. Of a request, this module only knows whether it may be
//! repeated (`retry_state.rs`): a call has that in its row of the table, and an HTTP request in its method and path.
//!
//! Start with [`Forwarder::send`] and [`Forwarder::invoke`], and on the server with [`AgentStreams::serve`].
//! [`SharedQueries`] combines equal blocking queries of a host. [`ResponseCache`] caches responses for clients that
//! allow it. Blocking queries share their polls through `poll_group.rs` and `queries.rs`, and `outage.rs` ends them if
//! no server serves. Every cache of an agent ends with its generation (`generation.rs`). An agent uses no servers that
//! lack what it has seen (`witness.rs`).

mod attempts;
pub(crate) mod cache;
pub(crate) mod calls;
mod demand;
mod evictable;
mod generation;
mod health;
mod history_point;
mod outage;
mod pipe;
pub mod poll_group;
pub mod queries;
mod read_key;
mod relay;
mod remote;
mod request_ids;
mod retry;
mod retry_state;
mod shared_queries;
mod streams;
mod suspects;
#[cfg(test)]
mod tests;
pub mod witness;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{Either, OptionFuture, join, select};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use hyper::client::conn::http2::{self, SendRequest};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use tokio::sync::{Mutex as AsyncMutex, watch};
use twox_hash::XxHash3_128;
use uuid::Uuid;

use crate::error::{Error, Result};
use crate::gossip::{Gossip, GossipMembers};
use crate::limits;
use crate::opaque::Opaque;
use crate::rpc::table::StreamType;
use crate::rpc::{self, RpcClientPool};
use crate::store::Store;
use crate::sync::{Mutex, MutexExt};
use crate::world::{CallFault, FaultPoint, Instant, Task, World};

use demand::RequestActivity;
use generation::CacheGeneration;
use health::{ServerProbeStatus, ServerProber};
use outage::OutageWatch;
use remote::RemoteDatacenterQueue;
use request_ids::{OpenWrite, RequestIds};
use retry::RetryRule;
use retry_state::AttemptOutcome;
use suspects::RequestRisk;
use witness::RollbackWitness;

pub use cache::{CacheAgeLimits, ResponseCache};
pub use health::probe_response;
pub use history_point::check_point_and_serve;
pub use read_key::with as with_parameters;
pub use relay::{LaggingServerRelay, RELAYED};
pub use retry::RetryPolicy;
pub use shared_queries::SharedQueries;
pub use streams::AgentStreams;

/// How often a server checks whether it lags, and must therefore forward requests to other servers.
const RELAY_POLL: Duration = Duration::from_millis(500);

/// The kind of call that a forwarded request is for [`crate::world::Entropy::call_fault`].
const FORWARDED_REQUEST: u8 = u8::MAX;

/// The kind of the [`rpc`] stream that carries requests.
pub const STREAM: u8 = StreamType::Http.number();
/// The header with the name of the agent that the client asked.
pub const AGENT: HeaderName = HeaderName::from_static("x-quorate-agent");
/// The header with the address of the client, as this agent sees it.
pub const CLIENT: HeaderName = HeaderName::from_static("x-quorate-client");
/// The header of the probes that the agent itself sends. It is removed from all requests of clients.
pub const ITSELF: HeaderName = HeaderName::from_static("x-quorate-itself");
/// The header of a refusal that says: nothing was done, and another server may be able to do it.
pub const ELSEWHERE: HeaderName = HeaderName::from_static("x-quorate-elsewhere");
/// The value of `ELSEWHERE` if asking the same server again is of no use.
pub const ONCE: HeaderValue = HeaderValue::from_static("once");
/// The header with the datacenters that a request has passed, its client's first.
pub const ORIGIN: HeaderName = HeaderName::from_static("x-quorate-origin");
/// Says that the client's own agent knows campaigns, and has forwarded the body of this one.
pub const CAMPAIGN: HeaderName = HeaderName::from_static("x-quorate-campaign");

/// Marks a request of a client agent for another datacenter. Request ids of this one mean nothing there.
#[derive(Clone)]
pub struct OtherDatacenter;

/// The way to the servers. Cloning it returns another handle.
#[derive(Clone)]
pub struct Forwarder {
    inner: Opaque<ForwarderInner>,
    _monitor: Arc<ServerMonitorTask>,
    /// Whether the requests of this handle leave the agent idle (`demand.rs`).
    is_background: bool,
}

/// The task that probes the servers, and stores what the agent has witnessed. It ends with the last [`Forwarder`].
struct ServerMonitorTask(Task<()>);

impl Drop for ServerMonitorTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The address and the id of a server.
type ServerEndpoint = (SocketAddr, Uuid);

/// Who knows the servers.
#[derive(Clone)]
enum ServerListSource {
    Gossip(watch::Receiver<GossipMembers>),
    /// This node is one of them, and needs the others only while it lags.
    Raft(Store),
}

impl ServerListSource {
    fn list(&self) -> Vec<ServerEndpoint> {
        match self {
            ServerListSource::Gossip(members) => {
                let members = members.borrow().clone();
                members.iter().filter_map(|member| member.server().map(|address| (address, member.id))).collect()
            }
            ServerListSource::Raft(store) => store.raft().other_servers(),
        }
    }

    fn are_needed(&self) -> bool {
        match self {
            ServerListSource::Gossip(_) => true,
            ServerListSource::Raft(store) => store.raft().lag().is_some(),
        }
    }

    /// Waits until the list or the need may have changed.
    async fn changed(&mut self, world: &World) {
        match self {
            ServerListSource::Gossip(members) => {
                if members.changed().await.is_err() {
                    std::future::pending().await
                }
            }
            ServerListSource::Raft(_) => world.sleep(RELAY_POLL).await,
        }
    }
}

struct ForwarderInner {
    world: World,
    identity: rpc::RpcIdentity,
    node: String,
    /// The name of the node, as a header can carry it.
    name: HeaderValue,
    pool: RpcClientPool,
    members: ServerListSource,
    links: Mutex<BTreeMap<ServerEndpoint, ServerConnectionSlot>>,
    health: ServerProber,
    demand: RequestActivity,
    generation: CacheGeneration,
    request_ids: RequestIds,
    /// `None` for the servers of this datacenter.
    remote: Option<RemoteDatacenterQueue>,
    /// `None` on a server.
    witness: Option<RollbackWitness>,
    /// The requests so far, and those that no server has done.
    requests: std::sync::atomic::AtomicU64,
    failures: std::sync::atomic::AtomicU64,
}

/// The connection to a server, if there is one, and the value of
/// [`PeerAuthenticator::credentials_version`](rpc::PeerAuthenticator::credentials_version) when it was opened.
type ServerConnectionSlot = Arc<AsyncMutex<Option<(u64, SendRequest<Body>)>>>;

/// Where a node finds the cluster's data.
#[derive(Clone)]
pub enum DataLocation {
    /// On this node, which is a server.
    Local(Store),
    /// On the servers. This node is a client agent.
    Remote(Forwarder),
}

pub enum ForwardedBody {
    /// The whole body, so that it can be sent again to another server.
    Whole(Bytes),
    /// A body that is still arriving, and can be sent only once.
    Once(Body),
}

impl ForwardedBody {
    /// An empty body, for reads.
    pub fn nothing() -> ForwardedBody {
        ForwardedBody::Whole(Bytes::new())
    }

    /// One copy of the request.
    fn request(&mut self, head: &Parts) -> Request<Body> {
        let mut request = Request::new(match self {
            ForwardedBody::Whole(bytes) => Body::from(bytes.clone()),
            ForwardedBody::Once(body) => std::mem::take(body),
        });
        (*request.method_mut(), *request.uri_mut()) = (head.method.clone(), head.uri.clone());
        *request.headers_mut() = head.headers.clone();
        request
    }
}

/// Why a request has no response.
struct ForwardFailure {
    reason: String,
    /// Whether it is certain that nothing was done.
    undone: bool,
}

impl Forwarder {
    /// Creates the way from this node to the servers among the members.
    pub fn new(
        world: &World,
        identity: &rpc::RpcIdentity,
        name: &str,
        gossip: &Gossip,
        witness: RollbackWitness,
    ) -> Forwarder {
        Forwarder::start(world, identity, name, ServerListSource::Gossip(gossip.follow()), None, Some(witness))
    }

    fn start(
        world: &World,
        identity: &rpc::RpcIdentity,
        name: &str,
        members: ServerListSource,
        remote: Option<RemoteDatacenterQueue>,
        witness: Option<RollbackWitness>,
    ) -> Forwarder {
        let inner = Opaque::new(ForwarderInner {
            world: world.clone(),
            identity: identity.clone(),
            node: name.into(),
            name: HeaderValue::from_bytes(name.as_bytes()).unwrap_or_else(|_| HeaderValue::from_static("agent")),
            pool: RpcClientPool::new(world, identity),
            members,
            links: Mutex::default(),
            health: ServerProber::default(),
            demand: RequestActivity::default(),
            generation: CacheGeneration::default(),
            request_ids: RequestIds::default(),
            remote,
            witness,
            requests: 0.into(),
            failures: 0.into(),
        });
        let background = inner.clone();
        let task = world.spawn(async move {
            let persist =
                OptionFuture::from(background.witness.as_ref().map(|witness| witness.persist(&background.world)));
            join(health::monitor(background.clone()), persist).await;
        });
        Forwarder { _monitor: Arc::new(ServerMonitorTask(task)), inner, is_background: false }
    }

    /// Sends a request to a server and returns its response. Tries other servers if nothing was done, or if a second
    /// copy does no harm: of a read, of a renewal, of a campaign, or of a write with a request id of this agent. A
    /// [`BudgetClient`](crate::budget::BudgetClient) in the extensions of the head is charged for the queue of another
    /// datacenter.
    ///
    /// # Errors
    /// [`Error::Retry`] if no server took the request. [`Error::Unknown`] if a server may have executed it.
    pub async fn send(&self, mut head: Parts, mut content: ForwardedBody) -> Result<Response<Body>> {
        let client = head.extensions.get::<crate::budget::BudgetClient>().copied();
        let _queued = self.inner.remote.as_ref().map(|remote| remote.reserve(client, &content)).transpose()?;
        head.headers.entry(AGENT).or_insert_with(|| self.inner.name.clone());
        // Decide whether the request may be repeated: it is harmless, or a write that gets a request id here.
        let harmless = [Method::GET, Method::HEAD, Method::OPTIONS].contains(&head.method);
        let begun = self.inner.world.clock.now();
        let harmless = harmless || head.uri.path().starts_with("/v1/session/renew/") || is_campaign(&head.uri);
        let (inner, whole) = (&*self.inner, matches!(content, ForwardedBody::Whole(_)));
        let write = (whole && !harmless && request_ids::applies_to(&head)).then(|| inner.open_write()).flatten();
        head.headers.extend(write.as_ref().map(OpenWrite::header));
        let risk = RequestRisk::of(&head, &content);
        let rule =
            RetryRule { harmless, has_id: write.is_some(), whole, risk, retry: RetryPolicy::UntilLeaderWait, begun };
        let outage = OutageWatch::default();
        // Sends one copy, and classifies its result for `retry_state.rs`. A 504 means that the server does not know
        // whether the write was done.
        let attempt = |server| {
            inner.send_to(server, content.request(&head), whole).map(|outcome| match outcome {
                Ok(refusal) if refusal.headers().get(&ELSEWHERE) == Some(&ONCE) => {
                    AttemptOutcome::Unreachable(Ok(refusal))
                }
                Ok(refusal) if refusal.headers().contains_key(&ELSEWHERE) => {
                    outage.note_refusal(inner.world.clock.now());
                    AttemptOutcome::TryAnother(Ok(refusal))
                }
                Ok(response) if harmless || response.status().is_success() => AttemptOutcome::Done(response),
                Ok(response) if response.status() == StatusCode::GATEWAY_TIMEOUT => {
                    AttemptOutcome::Unknown(Ok(response))
                }
                Ok(refusal) => AttemptOutcome::Refused(Ok(refusal)),
                Err(ForwardFailure { reason, undone: true }) => AttemptOutcome::TryAnother(Err(Error::Retry(reason))),
                Err(ForwardFailure { reason, .. }) if harmless => AttemptOutcome::Interrupted(Error::Retry(reason)),
                Err(ForwardFailure { reason, .. }) => {
                    AttemptOutcome::Lost(Error::Unknown(format!("{reason}; it may have been done")))
                }
            })
        };
        let search = pin!(rule.run(self, attempt));
        // A blocking query or a `consistent` read also fails when the probes show a lasting outage (`outage.rs`).
        if !outage::ends(&head) {
            return search.await;
        }
        match select(search, Box::pin(outage.failure(inner))).await {
            Either::Left((result, _)) => result,
            Either::Right((error, _)) => {
                inner.failures.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                Err(error)
            }
        }
    }
}

impl Forwarder {
    fn world(&self) -> &World {
        &self.inner.world
    }

    fn now(&self) -> Instant {
        self.inner.world.clock.now()
    }

    /// The name of this node.
    pub fn name(&self) -> &str {
        &self.inner.node
    }

    /// The number of servers that this agent can ask.
    pub fn servers(&self) -> usize {
        self.inner.known().len()
    }

    /// Stores how far the cluster has come, before this agent stops.
    pub async fn store_point(&self) {
        if let Some(witness) = &self.inner.witness
            && let Some(Err(error)) = self.world().timeout(limits::SHUTDOWN_GRACE, witness.store(self.world())).await
        {
            tracing::warn!(%error, "cannot store how far the cluster has come");
        }
    }

    /// Why this agent uses none of its servers, if they lack what it has seen.
    pub fn objection(&self) -> Option<Error> {
        self.inner.witness.as_ref()?.objection()
    }

    /// Whether no server is known, or none responds to probes.
    pub fn is_cut_off(&self) -> bool {
        self.inner.known().into_iter().all(|server| self.inner.health.status(server) == ServerProbeStatus::Down)
    }
}

impl ForwarderInner {
    /// A request id for a write, if there is another server that a copy could go to.
    fn open_write(&self) -> Option<OpenWrite<'_>> {
        (self.known().len() > 1).then(|| self.request_ids.open(&self.world)).flatten()
    }

    /// The known servers, the healthiest first.
    fn servers(&self) -> Vec<ServerEndpoint> {
        let mut servers = self.known();
        servers.sort_by_cached_key(|server| self.health.status(*server));
        servers
    }

    /// The live servers in an order that depends on this node. So each server is the first choice for a part of the
    /// nodes, and remains it.
    fn known(&self) -> Vec<ServerEndpoint> {
        let mut servers = self.members.list();
        // Rendezvous hashing: a server that joins or leaves does not change the order of the others.
        let order = |id: &Uuid| XxHash3_128::oneshot(&[self.identity.node.into_bytes(), id.into_bytes()].concat());
        servers.sort_by_cached_key(|(_, id)| order(id));
        servers
    }

    /// Waits until probes have found a better server.
    async fn superseded(&self, server: ServerEndpoint) {
        loop {
            self.health.changed().await;
            if self.servers().first().is_some_and(|best| self.health.prefers(*best, server)) {
                return;
            }
        }
    }

    /// Sends one copy of a request. A `movable` one stops waiting for a connection when there is a better server.
    async fn send_to(
        &self,
        server: ServerEndpoint,
        mut request: Request<Body>,
        movable: bool,
    ) -> Result<Response<Body>, ForwardFailure> {
        let link = tokio::select! {
            biased;
            link = self.link(server) => link.map_err(|error| error.to_string()),
            () = self.superseded(server), if movable => Err(format!("{} was not asked: no connection yet", server.0)),
        };
        let mut link = link.map_err(|reason| ForwardFailure { reason, undone: true })?;
        // Only the simulator injects a fault: a lost request, or a lost or delayed response.
        let world = &self.world;
        let fault = world.entropy.call_fault(FORWARDED_REQUEST);
        let lost = |undone| Err(ForwardFailure { reason: format!("{} was lost before it answered", server.0), undone });
        if fault == Some(CallFault::RequestLost) {
            return lost(true);
        }
        self.testify(&mut request);
        let mut sent = link.try_send_request(request).await;
        sent.iter_mut().for_each(|response| self.hear_verdict(response));
        if let Some(CallFault::ResponseDelayed(delay)) = fault {
            world.sleep(delay).await;
        }
        let is_lost = world.fault_point(FaultPoint::ForwardedResponse).await.is_err();
        match sent {
            Ok(_) if is_lost || fault == Some(CallFault::ResponseLost) => lost(false),
            Ok(reply) => Ok(reply.map(Body::new)),
            Err(mut error) => {
                // Nothing was done if hyper hands the request back unsent, or if the server says that it has not read
                // it.
                let undone = error.take_message().is_some() || was_not_read(error.error());
                Err(ForwardFailure {
                    reason: format!("{} was lost before it answered: {}", server.0, error.into_error()),
                    undone,
                })
            }
        }
    }

    /// Adds to a request how far this node has seen the cluster come (`witness.rs`). A forwarder without a witness
    /// removes the header, because it can only come from a client.
    fn testify(&self, request: &mut Request<Body>) {
        match &self.witness {
            Some(witness) => witness.testify(request.headers_mut()),
            None => drop(request.headers_mut().remove(history_point::POINT)),
        }
    }

    /// Passes to the witness whether the server has confirmed or refused the point that `testify` has sent.
    fn hear_verdict<B>(&self, response: &mut Response<B>) {
        self.witness.iter().for_each(|witness| witness.hear(response.headers_mut()));
    }

    /// Why requests fail at once: the other datacenter is down, or the servers lack what this node has seen.
    fn obstacle(&self) -> Option<Error> {
        self.unreachable().or_else(|| self.witness.as_ref()?.objection())
    }

    /// The open connection to a server, or a new one.
    async fn link(&self, server: ServerEndpoint) -> Result<SendRequest<Body>> {
        let link = {
            let mut links = self.links.locked();
            // This bounds the map, which would otherwise keep every server that was ever used.
            if links.len() >= limits::MAX_SERVERS {
                links.clear();
            }
            links.entry(server).or_default().clone()
        };
        let mut link = link.lock().await;
        // If the key has changed, the request takes a new connection. The old one ends after its last response.
        let credentials_version = self.identity.authenticator.credentials_version();
        if let Some((_, open)) = link.as_ref().filter(|(made, open)| *made == credentials_version && !open.is_closed())
        {
            return Ok(open.clone());
        }
        // Open an RPC stream to the server, and speak HTTP/2 inside it.
        let (outgoing, incoming) = self.pool.get(server.0, Some(server.1)).stream(STREAM).await?;
        let shaken = http2::Builder::new(HyperExecutor(self.world.clone()))
            .initial_stream_window_size(limits::CARRIED_WINDOW)
            .initial_connection_window_size(limits::CARRIED_CONNECTION_WINDOW)
            .handshake(TokioIo::new(pipe::pipe(incoming, outgoing)))
            .await;
        let (open, connection) = shaken.map_err(|error| Error::Retry(format!("{}: {error}", server.0)))?;
        // This task drives the connection. Its error can be dropped, because the requests get it too.
        self.world.spawn(connection.map(drop));
        Ok(link.insert((credentials_version, open)).1.clone())
    }
}

/// Whether a request campaigns or resigns. A second copy of it does no harm (G7).
pub fn is_campaign(uri: &Uri) -> bool {
    uri.path().starts_with("/v1/lock/") && (has_parameter(uri, "ttl") || has_parameter(uri, "candidate"))
}

fn has_parameter(uri: &Uri, name: &str) -> bool {
    let mut names = uri.query().unwrap_or_default().split('&').filter_map(|part| part.split('=').next());
    names.any(|sent| percent_decode_str(sent).eq(name.bytes()))
}

/// Whether a server that stops has not read the request, and has said so (RFC 9113, section 6.8).
fn was_not_read(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<h2::Error>());
    cause.is_some_and(|cause| cause.is_go_away() && cause.is_remote())
}

/// Runs hyper's tasks in a world.
#[derive(Clone)]
pub struct HyperExecutor(pub World);

impl<F> Executor<F> for HyperExecutor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        drop(self.0.spawn(task));
    }
}
