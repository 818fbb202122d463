//! Serves one stream: identifies its client, sends it updates, and decides when and how it ends.
//!
//! The stream is the body of its response, so it makes a response only when the connection can take one.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use http::{HeaderValue, StatusCode};
use hyper::body::Frame;
use prost::Message;
use tokio::sync::watch;

use super::access::ClientIdentity;
use super::cache::{CacheKey, CacheReader, CacheValue, EncodedResource};
use super::messages::{Any, DiscoveryRequest, DiscoveryResponse, Node};
use super::report::{GRPC_CLIENT, SIDECAR};
use super::requests::RequestStream;
use super::resources::{self, Client, ResourceType};
use super::status::StreamStatus;
use super::subscriptions::{PlannedResponse, Snapshot, Subscriptions};
use super::{XdsService, stopped};
use crate::api::xds::XdsClient;
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::limits::{KIB, XDS_NAME_BYTES, XDS_SILENCE};
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::serve::ClientInfo;
use crate::serve::grpc::{self, GrpcCode};
use crate::telemetry::log::timestamp;

/// The memory that is charged for each name that a client lists, for its entry and for feeds that have not started yet.
const NAME_MEMORY: usize = 4 * KIB;
/// The characters that are kept of a client's description of itself.
const USER_AGENT_LENGTH: usize = 100;
/// The time between the denial of all and the end of the stream. Envoy reconnects at once after any response.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// A call whose first request has not been read.
pub(super) struct NewStream {
    pub service: Opaque<XdsService>,
    pub path: &'static str,
    /// From the metadata of the call.
    pub token: Secret,
    pub client: ClientInfo,
    pub requests: RequestStream,
    pub stopping: watch::Receiver<bool>,
}

struct OpenStream {
    service: Opaque<XdsService>,
    id: u64,
    identity: ClientIdentity,
    account: BudgetAccount,
    requests: RequestStream,
    stopping: watch::Receiver<bool>,
    subscriptions: Subscriptions,
    cache: CacheReader,
    /// What an operator sees.
    shown: XdsClient,
    /// The bytes that are charged for the subscriptions.
    memory: (usize, BudgetPermit),
    /// The service that a sidecar is authorized for, and the wait for the end of that permission.
    guard: Option<(String, BoxFuture<'static, StreamStatus>)>,
}

type Frames = BoxStream<'static, Frame<Bytes>>;

/// The frames of the response, up to its trailers.
pub(super) fn serve(new: NewStream) -> Frames {
    Box::pin(new.open()).flatten_stream().boxed()
}

impl NewStream {
    async fn open(mut self) -> Frames {
        let (service, context) = (self.service.clone(), self.service.context.clone());
        let (node, request) = match self.first_request().await {
            Ok(first) => first,
            Err(status) => return end(&status),
        };
        let is_sidecar = node.has_flag("sidecar");
        let mut subscriptions = Subscriptions::new(is_sidecar, context.world.clock.now());
        let token = match node.text("token") {
            Some(token) if self.token.0.is_empty() => Secret(token.into()),
            _ => self.token.clone(),
        };
        let identity = ClientIdentity { context: context.clone(), token, address: self.client.address };
        let audited = context.audit(&identity.caller(), "POST", || self.path.into());
        let admitted = admit(&service, &identity, is_sidecar).await;
        if let Some(audited) = audited {
            audited.end(admitted.as_ref().map_or_else(StreamStatus::http, |()| StatusCode::OK).as_u16());
        }
        if let Err(status) = admitted {
            return if is_sidecar { end_sidecar(&service, &mut subscriptions, status) } else { end(&status) };
        }

        let id = service.ids.fetch_add(1, Relaxed);
        let client = match node.user_agent_name.as_str() {
            _ if is_sidecar => Client::Sidecar(node.id.clone()),
            "gRPC Java" => Client::GrpcJava,
            _ => Client::Grpc,
        };
        let mut open = Box::new(OpenStream {
            id,
            account: self.client.connection.account(identity.budget_client()),
            requests: self.requests,
            stopping: self.stopping,
            subscriptions,
            cache: CacheReader::new(&service, &identity, id, client),
            shown: describe(&node, &identity),
            memory: (0, BudgetPermit::default()),
            guard: None,
            identity,
            service,
        });
        context.xds.insert(id, open.shown.clone());
        match open.account.admit_wait().map_err(Error::from).and_then(|()| open.receive(*request)) {
            Ok(()) => open.into_frames(),
            Err(error) => end(&error.into()),
        }
    }

    async fn first_request(&mut self) -> Result<(Node, Box<DiscoveryRequest>), StreamStatus> {
        let first = tokio::select! {
            biased;
            () = stopped(&mut self.stopping) => return Err(stopping()),
            first = self.service.context.world.timeout(XDS_SILENCE, self.requests.next()) => first.flatten(),
        };
        let nameless =
            || StreamStatus::new(GrpcCode::InvalidArgument, "a stream must begin with a request with a node");
        let mut request = first.ok_or_else(nameless)??;
        Ok((request.node.take().ok_or_else(nameless)?, request))
    }
}

/// Checks what needs no data: that the token exists, and that a sidecar can work here.
async fn admit(service: &XdsService, identity: &ClientIdentity, is_sidecar: bool) -> Result<(), StreamStatus> {
    if identity.token.0.len() > XDS_NAME_BYTES || HeaderValue::from_str(&identity.token.0).is_err() {
        return Err(StreamStatus::new(GrpcCode::Unauthenticated, "the token is too long, or has a control character"));
    }
    if is_sidecar && !service.has_mesh {
        return Err(StreamStatus::new(GrpcCode::FailedPrecondition, "the service mesh is off: set connect.enabled"));
    }
    identity.authorize(&|_| Ok(())).await?;
    Ok(())
}

fn describe(node: &Node, identity: &ClientIdentity) -> XdsClient {
    let mut shown = XdsClient::default();
    shown.node.clone_from(&node.id);
    shown.kind = if node.has_flag("sidecar") { SIDECAR } else { GRPC_CLIENT }.into();
    shown.user_agent = node.user_agent().chars().take(USER_AGENT_LENGTH).collect();
    shown.address = identity.address.to_canonical().to_string();
    shown.since = timestamp(identity.context.world.clock.wall());
    shown
}

impl OpenStream {
    fn is_sidecar(&self) -> bool {
        self.shown.kind == SIDECAR
    }

    fn into_frames(self: Box<Self>) -> Frames {
        let batches = stream::unfold(Some(self), |open| async move {
            let mut open = open?;
            Some(match open.next_responses().await {
                Ok(responses) => {
                    open.service.counters.responses.fetch_add(responses.len() as u64, Relaxed);
                    (stream::iter(responses.into_iter().flat_map(frames)).boxed(), Some(open))
                }
                Err(status) if open.is_sidecar() => (end_sidecar(&open.service, &mut open.subscriptions, status), None),
                Err(status) => (end(&status), None),
            })
        });
        batches.flatten().boxed()
    }

    /// Waits until there is something to send. An error ends the stream.
    async fn next_responses(&mut self) -> Result<Vec<PlannedResponse>, StreamStatus> {
        let mut has_changes = false;
        loop {
            if (has_changes || !self.subscriptions.is_idle())
                && let Some(snapshot) = self.authorized_snapshot().await?
            {
                let now = self.service.context.world.clock.now();
                let responses = self.subscriptions.plan(&snapshot, now);
                if !responses.is_empty() {
                    return Ok(responses);
                }
                if self.subscriptions.silence_deadline().is_some_and(|deadline| deadline <= now) {
                    let cause =
                        self.cache.failure().map_or("no server has responded".into(), |error| error.to_string());
                    return Err(StreamStatus::new(GrpcCode::Unavailable, format!("a resource is not known: {cause}")));
                }
            }
            has_changes = self.wait().await?;
        }
    }

    /// `None` while the registration of a sidecar is not known.
    async fn authorized_snapshot(&mut self) -> Result<Option<Snapshot>, StreamStatus> {
        if !self.is_sidecar() {
            let snapshot = self.cache.read(|lookup| self.subscriptions.snapshot(lookup));
            return denial(&snapshot).map_or(Ok(Some(snapshot)), Err);
        }
        let (service, snapshot) =
            self.cache.read(|lookup| (lookup(CacheKey::SidecarService), self.subscriptions.snapshot(lookup)));
        let service = match service {
            CacheValue::Pending => return Ok(None),
            CacheValue::Names(names) => names.concat(),
            CacheValue::Denied(reason) => return Err(StreamStatus::new(GrpcCode::PermissionDenied, reason)),
            CacheValue::Absent | CacheValue::Resource(_) => {
                let message = format!("this agent has no proxy with the id {:?}: register it", self.shown.node);
                return Err(StreamStatus::new(GrpcCode::NotFound, message));
            }
        };
        if self.guard.as_ref().is_none_or(|(authorized, _)| *authorized != service) {
            Box::pin(self.identity.demand_sidecar(&service)).await?;
            self.guard = Some((service.clone(), self.identity.clone().sidecar_refused(service).boxed()));
        }
        Ok(Some(snapshot))
    }

    /// Waits for a request, a change or a deadline. Returns whether it was a change.
    async fn wait(&mut self) -> Result<bool, StreamStatus> {
        let world = &self.service.context.world;
        let due = self.subscriptions.next_due().into_iter().chain(self.subscriptions.silence_deadline()).min();
        let timer = OptionFuture::from(due.map(|due| world.sleep(due.since(world.clock.now()))));
        let guard = OptionFuture::from(self.guard.as_mut().map(|(_, refused)| refused));
        let request = tokio::select! {
            biased;
            () = stopped(&mut self.stopping) => return Err(stopping()),
            Some(status) = guard => return Err(status),
            request = self.requests.next() => request,
            () = self.cache.changed() => return Ok(true),
            Some(()) = timer => return Ok(false),
        };
        let closed = || StreamStatus::new(GrpcCode::Unavailable, "the client has closed its side of the stream");
        self.receive(*request.ok_or_else(closed)??)?;
        Ok(false)
    }

    fn receive(&mut self, request: DiscoveryRequest) -> Result<(), Error> {
        self.subscriptions.receive(request);
        let rejected = self.subscriptions.rejected();
        if rejected != self.shown.rejected {
            self.shown.rejected = rejected;
            self.service.context.xds.insert(self.id, self.shown.clone());
            self.service.problems_changed.notify_one();
        }
        let bytes = self.subscriptions.names().map(|name| name.len() + NAME_MEMORY).sum();
        if bytes != self.memory.0 {
            // Give the old amount back first.
            self.memory = (0, BudgetPermit::default());
            self.memory = (bytes, self.account.acquire_now(BudgetResource::Watches, bytes)?);
        }
        Ok(())
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.service.context.xds.remove(self.id);
        if !self.shown.rejected.is_empty() {
            self.service.problems_changed.notify_one();
        }
    }
}

/// Refuses a gRPC client that may read no resource of a type. One denied destination among several does not end the
/// updates of the others.
fn denial(snapshot: &Snapshot) -> Option<StreamStatus> {
    let is_denied = |value: &CacheValue| matches!(value, CacheValue::Denied(_));
    snapshot.values().filter(|values| values.values().all(is_denied)).find_map(|values| match values.values().next() {
        Some(CacheValue::Denied(reason)) => Some(StreamStatus::new(GrpcCode::PermissionDenied, reason)),
        _ => None,
    })
}

/// The fields of a message may come in any order. So the stream's own come first, and the shared resources follow uncopied.
fn frames(PlannedResponse { kind, version, resources }: PlannedResponse) -> impl Iterator<Item = Frame<Bytes>> {
    let own = response(kind, version, Vec::new());
    let mut head = Vec::with_capacity(grpc::PREFIX + own.encoded_len());
    grpc::put_prefix(&mut head, own.encoded_len() + resources.iter().map(|resource| resource.len()).sum::<usize>());
    own.encode_raw(&mut head);
    [head.into()].into_iter().chain(resources.into_iter().map(EncodedResource::unwrap_or_clone)).map(Frame::data)
}

fn response(kind: ResourceType, version: u64, resources: Vec<Any>) -> DiscoveryResponse {
    let version_info = version.to_string();
    DiscoveryResponse { nonce: version_info.clone(), version_info, resources, type_url: kind.type_url().into() }
}

fn stopping() -> StreamStatus {
    StreamStatus::new(GrpcCode::Unavailable, "the agent is stopping")
}

fn end(status: &StreamStatus) -> Frames {
    stream::iter([Frame::trailers(status.trailers())]).boxed()
}

/// Envoy keeps its last configuration, and would never hear of a new denial. So before a refusal it gets one that denies
/// all, whether or not it has asked for those types on this stream.
fn end_sidecar(service: &XdsService, subscriptions: &mut Subscriptions, status: StreamStatus) -> Frames {
    if !status.is_refusal() {
        return end(&status);
    }
    let denials = resources::deny_all().map(|(kind, resources)| {
        let response = response(kind, subscriptions.next_version(), resources);
        Frame::data(grpc::frame(&response, response.encoded_len()).into())
    });
    let last = service.context.world.sleep(REFUSAL_PAUSE).map(move |()| Frame::trailers(status.trailers()));
    stream::iter(denials).chain(stream::once(last)).boxed()
}
