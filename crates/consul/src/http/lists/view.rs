//! The materialized views of a client agent.
//!
//! The first blocking query for a list begins a view. Its task sends the polls of its [`PollGroup`], applies the
//! deltas, and makes one body for all watchers of a class. It polls only while a query waits, and ends when none has come
//! for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use axum::body::Body;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body_util::BodyExt;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::{Notify, oneshot};

use super::messages::{POLL, PollResponse, VisibilityClass};
use super::rows::{EncodedRows, InvalidDelta, ListDelta};
use super::subscriber::{self, ListPoll, ListSubscriber, ViewQuery, ViewQueryOutcome};
use super::{REARRANGING, parameters, target};
use crate::budget::BudgetAccount;
use crate::error::Error;
use crate::forward::poll_group::{PollGroup, PollGroupMembership};
use crate::forward::{self, ForwardedBody, Forwarder, OtherDatacenter};
use crate::http::middleware::{self, gate};
use crate::http::server::charging;
use crate::http::server::offload::BackgroundRunner;
use crate::http::server::reply::{self, HttpError, Response};
use crate::http::{HttpContext, RoutedRequest};
use crate::limits;
use crate::secret::Secret;
use crate::store::ReadOptions;
use crate::sync::{Mutex, MutexExt};
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::{Counter, Gauge};
use crate::world::{FaultPoint, Instant, World};

/// Timeout for the response body of a view's poll. At that stage, the poll cannot be hedged with another server.
const POLL_BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The routes whose handlers define a [`ListQuery`](super::ListQuery).
const ROUTES: [&str; 6] = [
    "/v1/health/service/{*service}",
    "/v1/health/connect/{*service}",
    "/v1/health/checks/{*service}",
    "/v1/catalog/service/{*name}",
    "/v1/catalog/connect/{*name}",
    "/v1/catalog/nodes",
];

#[derive(Default)]
pub struct MaterializedViews {
    /// The views, by the path and the parameters of their queries. `None` for a while after a view has failed.
    views: Mutex<BTreeMap<String, Option<Arc<MaterializedView>>>>,
    /// When a server has last said that it sends no deltas.
    unsupported: Mutex<Option<Instant>>,
    capacity: usize,
    /// The most bytes of one list, and of the response to a poll.
    max_list: usize,
    /// Ends all views.
    shed: Notify,
    memory: AtomicUsize,
    deltas: AtomicU64,
    snapshots: AtomicU64,
    received_bytes: AtomicU64,
    failures: AtomicU64,
}

struct MaterializedView {
    line: Arc<PollGroup<ListSubscriber>>,
    /// The rows of its largest class.
    rows: AtomicUsize,
}

/// A request that a view can serve exactly as a server would.
pub struct ViewRequest {
    target: String,
    token: Secret,
    options: ReadOptions,
    gzip: bool,
}

#[derive(Debug, thiserror::Error)]
enum PollError {
    /// No server has served the poll, so none would have served its queries.
    #[error(transparent)]
    Unavailable(Error),
    #[error("the response has broken off")]
    Interrupted,
    #[error("the server sends no deltas")]
    Unsupported,
    #[error("the server has responded with {0}")]
    Refused(StatusCode),
    #[error(transparent)]
    Invalid(#[from] InvalidDelta),
    #[error("the views have used up their part of limits.memory, or of the CPU time")]
    Overloaded,
    #[error("the agent is short of memory")]
    Shed,
}

/// Counts the response to a poll in [`MaterializedViews::memory`] while it arrives.
struct ArrivingPollResponse<'a> {
    views: &'a MaterializedViews,
    bytes: Vec<u8>,
    counted: usize,
}

impl Drop for ArrivingPollResponse<'_> {
    fn drop(&mut self) {
        self.views.memory.fetch_sub(self.counted, Relaxed);
    }
}

impl ViewRequest {
    pub(in crate::http) fn of(context: &HttpContext, incoming: &RoutedRequest) -> Option<Box<ViewRequest>> {
        let RoutedRequest { route, head, query, .. } = incoming;
        let is_eligible = !context.identity.server
            && ROUTES.contains(&route.path)
            && head.extensions.get::<OtherDatacenter>().is_none()
            // An escaped name can stand for any parameter.
            && parameters(&head.uri).all(|(name, _)| !REARRANGING.contains(&name) && name != "cached" && !name.contains('%'))
            && middleware::target::check(route, query, &head.headers, &context.identity.datacenter).is_ok();
        let options = is_eligible.then(|| query.read_options())?.ok()?;
        let target = target(&head.uri, &["index", "wait", "token"]);
        let token = Secret(gate::token(context, query, &head.headers));
        let fits = target.len() <= limits::MAX_VIEW_TARGET && token.0.len() <= limits::MAX_VIEW_TOKEN;
        fits.then(|| Box::new(ViewRequest { target, token, options, gzip: reply::accepts_gzip(&head.headers) }))
    }
}

impl MaterializedViews {
    pub fn new(capacity: usize, max_list: usize) -> Arc<MaterializedViews> {
        Arc::new(MaterializedViews { capacity, max_list, ..MaterializedViews::default() })
    }

    /// Drops the rows of all views. Their queries are forwarded for [`limits::VIEW_RETRY`].
    pub fn shed(&self) {
        self.shed.notify_waiters();
    }

    /// Reads the response to a poll, as long as the views have capacity for it.
    async fn receive(&self, mut body: Body) -> Result<Vec<u8>, PollError> {
        let mut arriving = ArrivingPollResponse { views: self, bytes: Vec::new(), counted: 0 };
        while let Some(frame) = body.frame().await {
            let data = frame.map_err(|_| PollError::Interrupted)?.into_data().unwrap_or_default();
            arriving.counted += data.len();
            let memory = self.memory.fetch_add(data.len(), Relaxed) + data.len();
            if memory > self.capacity || arriving.counted > self.max_list {
                return Err(PollError::Overloaded);
            }
            arriving.bytes.extend_from_slice(&data);
        }
        Ok(std::mem::take(&mut arriving.bytes))
    }

    /// Serves a request from a view. `None` if it must be forwarded, and then `head` has the rest of its wait.
    pub async fn respond(
        context: &HttpContext,
        forwarder: &Forwarder,
        request: &ViewRequest,
        head: &mut http::request::Parts,
        account: BudgetAccount,
    ) -> Option<Response> {
        let (sender, receiver) = oneshot::channel();
        let _registration = MaterializedViews::register(context, forwarder, request, sender)?;
        let outcome = match receiver.await.ok()? {
            ViewQueryOutcome::Rows(headers, body) => {
                Box::pin(charging::make(&account, || body.response(context, headers.clone()))).await
            }
            ViewQueryOutcome::Failed(error) => Err(error.into()),
            ViewQueryOutcome::Forward(wait) => {
                let rest = if wait.is_zero() { "index=0".into() } else { format!("wait={}ns", wait.as_nanos()) };
                *head = forward::with_parameters(head, &rest)?;
                return None;
            }
        };
        Some(outcome.unwrap_or_else(HttpError::into_response))
    }

    /// Adds a query to the view of its list. A blocking query begins that view if there is none. `None` if the query
    /// must be forwarded.
    fn register(
        context: &HttpContext,
        forwarder: &Forwarder,
        request: &ViewRequest,
        reply: oneshot::Sender<ViewQueryOutcome>,
    ) -> Option<PollGroupMembership<ListSubscriber>> {
        let ReadOptions { index, wait, .. } = request.options;
        let arrived = context.world.clock.now();
        let mut views = context.views.views.locked();
        if index > 0
            && !views.contains_key(&request.target)
            && views.len() < limits::VIEWS
            && context.views.unsupported.locked().is_none_or(|since| arrived.since(since) > limits::VIEW_RETRY)
        {
            views.insert(request.target.clone(), Some(ViewPoller::spawn(context, forwarder, request.target.clone())));
        }
        let view = views.get(&request.target)?.clone()?;
        // A read that does not wait interrupts the open poll, which costs more than a short list.
        if index == 0 && view.rows.load(Relaxed) < context.world.entropy.portion(limits::INLINE_ROWS) {
            return None;
        }
        let token = request.token.clone();
        view.line.join(ViewQuery { token, index, wait, gzip: request.gzip, arrived, permissions: None, reply })
    }

    pub fn metrics(&self) -> [MetricFamily; 6] {
        let views = self.views.locked().values().flatten().count();
        let counter = |name, help, count: &AtomicU64| MetricFamily::one(name, help, Counter(count.load(Relaxed)));
        [
            MetricFamily::one(
                "quorate_views",
                "Views: cached catalog results that this agent updates by deltas.",
                Gauge(views as u64),
            ),
            MetricFamily::one(
                "quorate_view_bytes",
                "Memory used by catalog views.",
                Gauge(self.memory.load(Relaxed) as u64),
            ),
            counter("quorate_view_deltas_total", "Deltas that views have applied.", &self.deltas),
            counter("quorate_view_snapshots_total", "Full snapshots that views have received.", &self.snapshots),
            counter("quorate_view_received_bytes_total", "Bytes that views have received.", &self.received_bytes),
            counter("quorate_view_failures_total", "Polls of views that have failed or were refused.", &self.failures),
        ]
    }
}

/// The task of a view.
struct ViewPoller {
    world: World,
    forwarder: Forwarder,
    offload: BackgroundRunner,
    views: Arc<MaterializedViews>,
    target: String,
    view: Arc<MaterializedView>,
    classes: BTreeMap<VisibilityClass, EncodedRows>,
    /// Its part of [`MaterializedViews::memory`].
    memory: usize,
}

impl ViewPoller {
    fn spawn(context: &HttpContext, forwarder: &Forwarder, target: String) -> Arc<MaterializedView> {
        let view =
            Arc::new(MaterializedView { line: PollGroup::new(ListSubscriber::default()), rows: AtomicUsize::new(0) });
        let mut poller = ViewPoller {
            world: context.world.clone(),
            forwarder: forwarder.clone(),
            offload: context.offload.clone(),
            views: context.views.clone(),
            target,
            view: view.clone(),
            classes: BTreeMap::new(),
            memory: 0,
        };
        let stopped = context.stopped();
        context.world.spawn(async move {
            tokio::select! {
                biased;
                () = stopped => {}
                () = Box::pin(poller.run_until_shed()) => {}
            }
        });
        view
    }

    async fn run_until_shed(&mut self) {
        let views = self.views.clone();
        tokio::select! {
            biased;
            () = views.shed.notified() => {}
            () = self.run() => return,
        }
        probe!("memory pressure ends a view");
        self.suspend(&ListPoll::default(), &PollError::Shed).await;
    }

    /// Sends one poll after the other, and serves the waiting queries from the responses, until the view is idle or
    /// fails.
    async fn run(&mut self) {
        while let Some(mut poll) = self.next_poll().await {
            poll.request.message.digests = self.classes.iter().map(|(class, rows)| (*class, rows.digest())).collect();
            // The alarm rings when a query needs a poll that covers it. A poll that waits is then given up for a new
            // one.
            let received = tokio::select! {
                biased;
                received = self.send(&poll) => received,
                () = self.view.line.alarm(&self.world), if poll.wait.is_some() => continue,
            };
            let applied = async {
                let (headers, mut response) = received?;
                self.apply(&mut response).await.map(|()| (headers, response))
            };
            match applied.await {
                Ok((headers, response)) => self.apply_response(&poll, &headers, &response).await,
                Err(error @ PollError::Unavailable(_)) => self.fail(&poll, &error),
                Err(error) => return self.suspend(&poll, &error).await,
            }
        }
        self.release();
    }

    /// `None` when the view has been idle for long, and is removed.
    async fn next_poll(&self) -> Option<ListPoll> {
        loop {
            if let Some(poll) = self.view.line.next_poll(&self.world, limits::VIEW_IDLE).await {
                return Some(poll);
            }
            let mut views = self.views.views.locked();
            if self.view.line.queries().is_empty() {
                views.remove(&self.target);
                return None;
            }
        }
    }

    async fn send(&self, poll: &ListPoll) -> Result<(HeaderMap, PollResponse), PollError> {
        let index = poll.request.index;
        // The wait is rounded up to at least 1 ms, because a server takes 0 for its default wait.
        let blocks = poll.wait.map(|wait| format!("index={index}&wait={}ms", wait.as_micros().div_ceil(1000).max(1)));
        // With an index, an outage ends a confirmation as soon as a poll that waits (R8).
        let request = Request::get(self.target.clone() + blocks.as_deref().unwrap_or("index=0"));
        let request = request.header(POLL, poll.request.message.to_header()).body(());
        let (head, ()) = request.map_err(|_| PollError::Refused(StatusCode::BAD_REQUEST))?.into_parts();
        let response =
            Box::pin(self.forwarder.send(head, ForwardedBody::nothing())).await.map_err(PollError::Unavailable)?;
        let (mut head, body) = response.into_parts();
        let body = async {
            let body = self.world.timeout(POLL_BODY_TIMEOUT, self.views.receive(body));
            body.await.unwrap_or(Err(PollError::Interrupted))
        };
        head.headers.remove(CONTENT_LENGTH);
        // Without this header, the body is no response to a poll. With 200, an older server has sent the ordinary list.
        if head.headers.remove(POLL).is_none() {
            return Err(match head.status {
                StatusCode::OK | StatusCode::NOT_IMPLEMENTED => PollError::Unsupported,
                _ if head.headers.contains_key(forward::ELSEWHERE) => {
                    PollError::Unavailable(Error::Retry(String::from_utf8_lossy(&body.await?).into_owned()))
                }
                status => PollError::Refused(status),
            });
        }
        let body = body.await?;
        self.world.fault_point(FaultPoint::ViewPoll).await.map_err(|_| PollError::Interrupted)?;
        self.views.received_bytes.fetch_add(body.len() as u64, Relaxed);
        Ok((head.headers, postcard::from_bytes(&body).map_err(|_| InvalidDelta)?))
    }

    /// Brings the rows of each class up to date with the response to a poll.
    async fn apply(&mut self, response: &mut PollResponse) -> Result<(), PollError> {
        let mut old_classes = std::mem::take(&mut self.classes);
        for (class, update) in &mut response.updates {
            // A snapshot is a series of deltas that begins with an empty list.
            let rows = match old_classes.remove(class) {
                Some(rows) if !update.is_snapshot => rows,
                _ => EncodedRows::default(),
            };
            let deltas = std::mem::take(&mut update.deltas);
            self.count_deltas(&deltas, update.is_snapshot);

            // Apply the deltas, in the background if they are large.
            let unpacked_bytes = deltas.iter().map(ListDelta::size).sum::<usize>() * limits::LIST_COMPRESSION;
            let is_long = unpacked_bytes > limits::INLINE_LIST_BYTES;
            let max_bytes = self.views.max_list;
            let applied = self.offload.run_if(is_long, move || apply_deltas(rows, deltas, max_bytes)).await;
            let rows = applied.map_err(|_| PollError::Overloaded)??;

            // Keep the rows only if they equal the server's, and fit into the memory of the views.
            // A real agent recovers by forwarding, which would hide the fault from the simulator.
            expensive_check(|| {
                debug_assert_eq!(rows.digest(), update.digest, "a view differs from the list of its server");
            });
            if rows.digest() != update.digest {
                return Err(InvalidDelta.into());
            }
            self.classes.insert(*class, rows);
            if self.charge() > self.views.capacity {
                return Err(PollError::Overloaded);
            }
        }
        if response.new_subscription.is_some() {
            // The members join again with the next poll, and the server can then continue from their rows.
            let remaining = limits::VIEW_CLASSES.saturating_sub(self.classes.len());
            self.classes.extend(old_classes.into_iter().take(remaining));
        }
        self.view.rows.store(self.classes.values().map(EncodedRows::count).max().unwrap_or(0), Relaxed);
        Ok(())
    }

    /// Counts received deltas in the metrics, and logs the first that is not part of a snapshot.
    fn count_deltas(&self, deltas: &[ListDelta], is_snapshot: bool) {
        if !deltas.is_empty() {
            let counter = if is_snapshot { &self.views.snapshots } else { &self.views.deltas };
            let earlier = counter.fetch_add(deltas.len() as u64, Relaxed);
            if earlier == 0 && !is_snapshot {
                tracing::info!("this agent receives the deltas of watched lists");
            }
        }
        probe!(!is_snapshot && !deltas.is_empty(), "a client agent applies a delta to its view");
    }

    /// Sends the rows of their class to the queries that a response completes.
    async fn apply_response(&mut self, poll: &ListPoll, headers: &HeaderMap, response: &PollResponse) {
        let completed = subscriber::receive(&mut self.view.line.queries(), poll, response, self.world.clock.now());
        // Once a body cannot be built, the remaining queries are forwarded without a further attempt.
        let mut is_busy = false;
        for (query, class, position) in completed {
            let body = match self.classes.get_mut(&class) {
                Some(rows) if !is_busy => rows.body(&self.offload, query.gzip).await.ok(),
                _ => None,
            };
            is_busy = body.is_none();
            let mut headers = headers.clone();
            headers.insert(reply::INDEX, position.index.max(1).into());
            if position.is_filtered && !query.token.0.is_empty() {
                headers.insert(reply::FILTERED, HeaderValue::from_static("true"));
            }
            query.send(
                body.map_or(ViewQueryOutcome::Forward(Duration::ZERO), |body| ViewQueryOutcome::Rows(headers, body)),
            );
        }
        self.charge();
    }

    fn fail(&self, poll: &ListPoll, error: &PollError) {
        probe!(matches!(error, PollError::Unavailable(_)), "no server answers the poll of a view");
        probe!(matches!(error, PollError::Interrupted), "the response to the poll of a view breaks off");
        self.views.failures.fetch_add(1, Relaxed);
        let path = self.target.split('?').next();
        match error {
            PollError::Invalid(_) | PollError::Overloaded => {
                tracing::warn!(path, %error, "a view has failed, so its queries are forwarded");
            }
            _ => tracing::debug!(path, %error, "the poll of a view has failed"),
        }
        let error = if let PollError::Unavailable(error) = error { Some(error) } else { None };
        subscriber::fail(&mut self.view.line.queries(), poll, error, self.world.clock.now());
    }

    /// Ends the view after a failure that the next poll may meet too, and lets no other one begin for a while.
    async fn suspend(&mut self, poll: &ListPoll, error: &PollError) {
        self.views.views.locked().insert(self.target.clone(), None);
        if matches!(error, PollError::Unsupported) {
            *self.views.unsupported.locked() = Some(self.world.clock.now());
        }
        self.fail(poll, error);
        self.release();
        debug_assert_eq!(self.memory, 0, "a suspended view keeps memory");
        debug_assert!(self.view.line.queries().is_empty(), "R8: a query waits in a suspended view");
        self.world.sleep(limits::VIEW_RETRY).await;
        self.views.views.locked().remove(&self.target);
    }

    /// Counts the memory of this view, and returns that of all.
    fn charge(&mut self) -> usize {
        let members = if self.classes.is_empty() { 0 } else { self.view.line.queries().source.memory() };
        let memory = members + self.classes.values().map(EncodedRows::memory).sum::<usize>();
        debug_assert!(self.views.memory.load(Relaxed) >= self.memory, "the memory of a view is not counted");
        self.views.memory.fetch_sub(std::mem::replace(&mut self.memory, memory), Relaxed);
        self.views.memory.fetch_add(memory, Relaxed) + memory
    }

    fn release(&mut self) {
        self.classes.clear();
        self.charge();
    }
}

/// Fails as soon as a delta or the rows have more than `max_bytes`.
fn apply_deltas(mut rows: EncodedRows, deltas: Vec<ListDelta>, max_bytes: usize) -> Result<EncodedRows, PollError> {
    for delta in deltas {
        let edits = delta.decode(max_bytes)?.ok_or(PollError::Overloaded)?;
        rows.apply(edits)?;
        if rows.bytes() > max_bytes {
            return Err(PollError::Overloaded);
        }
    }
    Ok(rows)
}
