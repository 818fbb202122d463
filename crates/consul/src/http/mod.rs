//! The HTTP API: reads a request, calls the store, and writes the response as Consul would.
//!
//! It holds none of the cluster's data. No input of a client may make it panic, and it checks the bound of every size,
//! wait and count before it allocates memory.
//!
//! Start with [`routes`], the table of all endpoints. A request passes these parts:
//!
//! 1. `serve` accepts the connection. `server` reads bodies and writes responses.
//! 2. `router` finds the row of the table. `middleware` refuses what the operator has forbidden, and checks what the row
//!    declares.
//! 3. The handler does the work. Each family of endpoints has a file in `v1`. `extract` reads the path and the
//!    parameters. A handler for servers gets the store (`server_call`), which decides what the client may see and do.
//!    `authorize` decides for the others. `admission` charges the body to its client before it is read.
//! 4. `respond` encodes a list in chunks, or once for all its watchers.
//!
//! All other paths belong to the web page (`ui`).

mod admission;
mod authorize;
mod backlog;
mod extract;
mod idempotency;
mod lists;
mod middleware;
pub mod parameters;
mod respond;
mod router;
pub mod routes;
mod server;
mod server_call;
mod settings;
mod subrequest;
mod transit;
pub mod ui;
mod unsupported;
mod v1;

use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use http::HeaderValue;
use http::request::Parts;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use crate::agent::Agent;
use crate::api::json::Style;
use crate::budget::{BudgetAccount, BudgetClient, BudgetPermit, BudgetResource, ClientHost};
use crate::context::ProtocolContext;
use crate::error::Error;
use crate::forward::{ResponseCache, SharedQueries};
use crate::gossip::Gossip;
use crate::gossip::diagnosis::DetailSource;
use crate::meter::LatencyMeter;
use crate::opaque::Opaque;
use crate::replication::WanReplication;
use crate::state::AclMode;
use crate::store::Caller;
use crate::telemetry::log::Logs;
use crate::wan::Wan;
use crate::world::World;

use admission::{BodyPermits, RequestOrigin};
use extract::QueryParams;
use middleware::rates;
use middleware::traffic::HttpTraffic;
use routes::HttpRoute;
use server::reply::{HttpError, Response};
use server::{offload, rendered};
use server_call::ServerCall;
use v1::activity::ActivityHistory;
use v1::{monitor, snapshot, stream};

pub use middleware::rates::RateLimits;
pub use server::{ForwardedRequestHandler, start};
pub use settings::HttpSettings;
pub use settings::HttpsSettings;

/// A request that only the program around the node can fulfil.
pub enum Ask {
    /// Read the configuration again. The response is the outcome.
    Reload(oneshot::Sender<Result<(), Error>>),
    /// Leave the cluster for good, and stop. The response says whether the node has left.
    Leave(oneshot::Sender<Result<(), Error>>),
    /// Give access to the log.
    Logs(oneshot::Sender<Logs>),
}

/// Lets the server of a fork ask its original.
#[async_trait::async_trait]
pub trait OriginalCheck: Send + Sync {
    /// The address of a server of the original, if that has a leader and grants locks.
    async fn serving_original(&self) -> Option<std::net::SocketAddr>;
}

/// What the API needs of its node, besides the [`ProtocolContext`].
pub struct NodeParts {
    /// The node's services and checks.
    pub agent: Agent,
    /// The members; `None` if the node does not gossip.
    pub gossip: Option<Gossip>,
    /// `None` on a client agent, like the next.
    pub wan: Option<Wan>,
    pub replication: Option<WanReplication>,
    /// `None` except on a server with join tokens.
    pub original: Option<Box<dyn OriginalCheck>>,
    /// Requests for the program around the node.
    pub requests: mpsc::Sender<Ask>,
    /// Counts the responses to DNS questions.
    pub dns: Arc<LatencyMeter>,
    /// Describes the node's certificates and backups.
    pub details: Option<Arc<DetailSource>>,
    /// Where long responses are made, and its number of threads.
    pub background: Option<(World, usize)>,
}

/// What all requests share.
pub(crate) struct HttpContext {
    common: Arc<ProtocolContext>,
    node: NodeParts,
    config: HttpSettings,
    /// See [`HttpSettings::domain`].
    domain: ArcSwap<String>,
    /// See [`HttpSettings::log_level`].
    log_level: ArcSwap<&'static str>,
    /// The port's signal to stop. The port's shutdown waits until this receiver is dropped, and so also for the
    /// requests that other agents have sent here.
    stopping: watch::Receiver<bool>,
    autopilot: v1::metrics::AutopilotMetrics,
    traffic: HttpTraffic,
    activity: ActivityHistory,
    clients: rates::ClientRateLimiter,
    backups: snapshot::SnapshotPermits,
    bodies: rendered::RenderedBodyCache,
    lists: lists::ListCache,
    subscriptions: lists::ListSubscriptions,
    /// One permit for each byte of the shared bodies that are being sent.
    shared_bodies: Arc<Semaphore>,
    shared_body_capacity: usize,
    /// See [`WHOLE_BODY_MEMORY_DIVISOR`](crate::limits::WHOLE_BODY_MEMORY_DIVISOR).
    max_whole_body: usize,
    /// Runs the node's own work in the background. The work of a request goes through [`HttpCall::offload`].
    offload: offload::BackgroundRunner,
    /// On a client agent: the reads that several clients share, and the cache.
    shared_queries: SharedQueries,
    cache: ResponseCache,
    views: Arc<lists::MaterializedViews>,
    verifiers: crate::login::VerifierCache,
    leaves: v1::leaf::LeafCertCache,
    canaries: Arc<v1::folder::CanaryFilterCache>,
}

impl std::ops::Deref for HttpContext {
    type Target = ProtocolContext;

    fn deref(&self) -> &ProtocolContext {
        &self.common
    }
}

impl HttpContext {
    /// Whether a request without a token may get more than the anonymous token allows.
    fn is_open(&self) -> bool {
        self.default_acl_policy() != "deny" || !self.tokens.get(crate::acl::AgentTokenPurpose::Default).is_empty()
    }

    /// What happens to a request that no policy covers.
    fn default_acl_policy(&self) -> &'static str {
        if self.access.mode() == AclMode::Deny { "deny" } else { self.config.default_acl_policy }
    }
}

/// A request whose route is known, before this node has decided who serves it.
struct RoutedRequest {
    route: &'static HttpRoute,
    head: Parts,
    /// The parameters of `head`.
    query: QueryParams,
    source: RequestOrigin,
}

impl RoutedRequest {
    fn parse(route: &'static HttpRoute, head: Parts, source: RequestOrigin) -> Result<RoutedRequest, HttpError> {
        let mut query = QueryParams::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
        if !route.method.is_safe() {
            middleware::unknown::check(route, &query)?;
            query.honour_false();
        }
        Ok(RoutedRequest { route, head, query, source })
    }
}

/// A request on its way to its handler. The body is separate, because it cannot be shared between threads.
pub(crate) struct HttpCall {
    context: Opaque<HttpContext>,
    route: &'static HttpRoute,
    head: Parts,
    /// The address of the client, unless a client agent sent the request here.
    peer: Option<IpAddr>,
    query: QueryParams,
    caller: Caller,
    /// Whether the request may wait: a blocking query, a request for a lock, or a stream.
    waits: bool,
    account: BudgetAccount,
    /// See [`RequestOrigin::is_charged`].
    is_charged: bool,
    body_permits: OnceLock<BodyPermits>,
    /// Set if the request has a body and a request id.
    body_hash: OnceLock<u64>,
    /// What is left of the budget for patterns and filters. See [`HttpCall::offload`].
    steps: OnceLock<Arc<AtomicU64>>,
}

/// Routes whose responses do not end by themselves.
const ENDLESS: [&str; 2] = [stream::ROUTE, monitor::ROUTE];

/// Whether a request is a blocking query, a request for a lock, or a stream.
fn may_wait(uri: &http::Uri) -> bool {
    let waits = |part: &str| {
        part != "index=0" && ["index=", "hash=", "session=", "candidate="].iter().any(|name| part.starts_with(name))
    };
    uri.query().is_some_and(|query| query.split('&').any(waits)) || ENDLESS.contains(&uri.path())
}

/// What a handler returns.
pub(crate) type HandlerResult = Result<Response, HttpError>;

impl HttpCall {
    fn new(context: Opaque<HttpContext>, incoming: RoutedRequest, caller: Caller) -> Self {
        let RoutedRequest { route, head, query, source: RequestOrigin { peer, connection, is_charged } } = incoming;
        let waits = may_wait(&head.uri);
        // The poll of an agent's view has no token of its own. It is charged to that agent, so that it does not compete
        // with the anonymous clients.
        let is_poll = peer.is_none() && lists::is_poll(&head.headers);
        let client =
            if is_poll { BudgetClient::Host(ClientHost::new(None, caller.agent())) } else { context.client(&caller) };
        let (head, account) = (if waits { on_its_own(head) } else { head }, connection.account(client));
        HttpCall {
            context,
            route,
            head,
            peer,
            query,
            caller,
            waits,
            account,
            is_charged,
            body_permits: OnceLock::new(),
            body_hash: OnceLock::new(),
            steps: OnceLock::new(),
        }
    }

    /// Charges a request that may wait to its client.
    fn wait_permit(&self) -> Result<BudgetPermit, HttpError> {
        match admission::waits_of(&self.head, self.waits, &self.query) {
            0 => Ok(BudgetPermit::default()),
            waits => self.charge_wait(waits),
        }
    }

    fn charge_wait(&self, waits: usize) -> Result<BudgetPermit, HttpError> {
        self.account.admit_wait()?;
        Ok(self.account.acquire_now(BudgetResource::Waits, waits)?)
    }

    /// Returns a function that tells whether the response hides something from the client. Clients without a token are
    /// not told.
    fn left_out(&self) -> impl Fn() -> bool + use<> {
        let caller = &self.caller;
        let (filtered, known) = (caller.filtered().clone(), !caller.token().is_empty() || caller.is_agent());
        move || known && filtered.get()
    }

    /// Refuses a request that needs the service mesh, if it is off.
    fn require_mesh(&self) -> Result<(), HttpError> {
        let text = || format!("{}: see connect.enabled, and the agent's warnings", crate::api::phrase::MESH_DISABLED);
        if self.context.config.mesh.enabled { Ok(()) } else { Err(HttpError::internal(text())) }
    }

    /// Whether the client has asked an agent of another datacenter.
    fn is_from_other_datacenter(&self) -> bool {
        self.caller.datacenter() != self.context.identity.datacenter
    }

    /// How to lay out the JSON.
    fn style(&self) -> Style {
        match self.context.config.pretty {
            _ if self.query.has("pretty") => Style::Pretty,
            true => Style::Indented,
            false => Style::Compact,
        }
    }
}

/// Copies a head into memory of its own. The head from hyper is a part of an 8 KiB read buffer, which is too much to
/// keep while a blocking query waits.
fn on_its_own(mut head: Parts) -> Parts {
    if let Ok(uri) = head.uri.to_string().parse() {
        head.uri = uri;
    }
    for value in head.headers.values_mut() {
        if let Ok(copy) = HeaderValue::from_bytes(value.as_bytes()) {
            *value = copy;
        }
    }
    head
}
