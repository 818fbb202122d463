//! Sends whole HTTP requests from a client agent to a server.
//!
//! A client agent has no data. It sends requests as HTTP/2 over a stream of [`rpc`], and the answers come back the same
//! way, also if they wait or never end. One connection to each server carries all requests. [`Carrier`] chooses a
//! server, and another one if that fails. This module does not interpret requests or answers.
//!
//! Start with [`Carrier::send`], and on the server with [`Streams::serve`]. [`SharedQueries`] combines equal blocking
//! queries of a host. [`AnswerCache`] caches answers for clients that allow it.

mod cache;
mod pipe;
mod question;
mod shared_queries;
mod streams;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum_core::body::Body;
use bytes::Bytes;
use futures_util::FutureExt;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, Response};
use hyper::client::conn::http2::{self, SendRequest};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use tokio::sync::{Mutex as AsyncMutex, watch};
use twox_hash::XxHash3_128;
use uuid::Uuid;

use crate::error::{Error, Result};
use crate::gossip::{Gossip, Members};
use crate::limits;
use crate::rpc::{self, Pool};
use crate::store::Store;
use crate::sync::{Mutex, PoisonError};
use crate::world::{Instant, World};

pub use cache::{Age, AnswerCache};
pub use shared_queries::SharedQueries;
pub use streams::Streams;

/// The kind of the [`rpc`] stream that carries requests.
pub const STREAM: u8 = 64;
/// The header with the name of the agent that the client asked.
pub const AGENT: HeaderName = HeaderName::from_static("x-quorate-agent");
/// The header with the address of the client, as this agent sees it.
pub const CLIENT: HeaderName = HeaderName::from_static("x-quorate-client");
/// The header of requests that the agent itself sends. It is removed from all requests of clients.
pub const ITSELF: HeaderName = HeaderName::from_static("x-quorate-itself");
/// The header of a refusal that says: nothing was done, and another server may be able to do it.
pub const ELSEWHERE: HeaderName = HeaderName::from_static("x-quorate-elsewhere");

/// The way to the servers. Cloning it returns another handle.
#[derive(Clone)]
pub struct Carrier {
    inner: Arc<Inner>,
}

struct Inner {
    world: World,
    identity: rpc::Identity,
    name: HeaderValue,
    pool: Pool,
    members: watch::Receiver<Members>,
    links: Mutex<BTreeMap<(SocketAddr, Uuid), Link>>,
}

/// The connection to a server, if there is one, and the value of [`Guard::shown`](rpc::Guard::shown) when it was
/// opened.
type Link = Arc<AsyncMutex<Option<(u64, SendRequest<Body>)>>>;

/// Where a node finds the cluster's data.
#[derive(Clone)]
pub enum Data {
    /// On this node, which is a server.
    Here(Store),
    /// On the servers. This node is a client agent.
    Elsewhere(Carrier),
}

pub enum Content {
    /// The whole body, so that it can be sent again to another server.
    Whole(Bytes),
    /// A body that is still arriving, and can be sent only once.
    Once(Body),
}

impl Content {
    /// An empty body, for reads.
    pub fn nothing() -> Content {
        Content::Whole(Bytes::new())
    }
}

/// Why a request has no answer.
struct Lost {
    why: String,
    /// Whether it is certain that nothing was done.
    undone: bool,
}

impl Carrier {
    /// Creates the way from this node to the servers among the members.
    pub fn new(world: &World, identity: &rpc::Identity, name: &str, gossip: &Gossip) -> Carrier {
        let (identity, pool, members) = (identity.clone(), Pool::new(world, identity), gossip.follow());
        let name = HeaderValue::from_str(name).unwrap_or_else(|_| HeaderValue::from_static("agent"));
        Carrier {
            inner: Arc::new(Inner { world: world.clone(), identity, name, pool, members, links: Mutex::default() }),
        }
    }

    /// Sends a request to a server and returns its answer. Tries other servers if nothing was done, or if the request
    /// is a read.
    ///
    /// # Errors
    /// [`Error::Retry`] if no server took the request. [`Error::Unknown`] if a server may have executed it.
    pub async fn send(&self, mut head: Parts, mut content: Content) -> Result<Response<Body>> {
        head.headers.insert(AGENT, self.inner.name.clone());
        let harmless = [Method::GET, Method::HEAD, Method::OPTIONS].contains(&head.method);
        let begun = self.inner.world.clock.now();
        loop {
            let mut last = Err(nobody());
            for server in self.inner.servers() {
                let body = match &mut content {
                    Content::Whole(bytes) => Body::from(bytes.clone()),
                    Content::Once(body) => std::mem::replace(body, Body::empty()),
                };
                let mut request = Request::new(body);
                (*request.method_mut(), *request.uri_mut()) = (head.method.clone(), head.uri.clone());
                *request.headers_mut() = head.headers.clone();
                last = match self.inner.ask(server, request).await {
                    Ok(answer) if !answer.headers().contains_key(&ELSEWHERE) => return Ok(answer),
                    Ok(refusal) => Ok(refusal),
                    Err(Lost { why, undone }) if undone || harmless => Err(Error::Retry(why)),
                    Err(Lost { why, .. }) => return Err(Error::Unknown(format!("{why}; it may have been done"))),
                };
                if matches!(content, Content::Once(_)) {
                    return last;
                }
            }
            if self.inner.world.clock.now().since(begun) >= limits::LEADER_WAIT {
                return last;
            }
            self.inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }
}

impl Carrier {
    fn world(&self) -> &World {
        &self.inner.world
    }

    fn now(&self) -> Instant {
        self.inner.world.clock.now()
    }

    /// The number of servers that this agent can ask.
    pub fn servers(&self) -> usize {
        self.inner.servers().len()
    }

    /// Sends a call that changes nothing to a server, and returns its answer.
    ///
    /// # Errors
    /// The error of the last server.
    pub async fn call(&self, kind: u8, body: Bytes, deadline: Duration) -> Result<Bytes> {
        let mut last = nobody();
        for (address, id) in self.inner.servers() {
            match self.inner.pool.get(address, Some(id)).call(kind, body.clone(), deadline).await {
                Ok(answer) => return Ok(answer),
                Err(error) => last = error.into(),
            }
        }
        Err(last)
    }
}

fn nobody() -> Error {
    Error::Retry("No known servers: this agent has found none, or all of them have failed".into())
}

impl Inner {
    /// The live servers in an order that depends on this node. So each server is the first choice for a part of the
    /// nodes, and remains it.
    fn servers(&self) -> Vec<(SocketAddr, Uuid)> {
        let members = self.members.borrow().clone();
        let mut servers: Vec<_> =
            members.iter().filter_map(|member| member.server().map(|address| (address, member.id))).collect();
        let place = |id: &Uuid| XxHash3_128::oneshot(&[self.identity.node.into_bytes(), id.into_bytes()].concat());
        servers.sort_by_cached_key(|(_, id)| place(id));
        servers
    }

    async fn ask(&self, server: (SocketAddr, Uuid), request: Request<Body>) -> Result<Response<Body>, Lost> {
        let mut link = self.link(server).await.map_err(|error| Lost { why: error.to_string(), undone: true })?;
        match link.try_send_request(request).await {
            Ok(answer) => Ok(answer.map(Body::new)),
            Err(mut error) => {
                let undone = error.take_message().is_some() || was_not_read(error.error());
                Err(Lost { why: format!("{} was lost before it answered: {}", server.0, error.into_error()), undone })
            }
        }
    }

    /// The open connection to a server, or a new one.
    async fn link(&self, server: (SocketAddr, Uuid)) -> Result<SendRequest<Body>> {
        let link = {
            let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
            if links.len() >= limits::MAX_SERVERS {
                links.clear();
            }
            links.entry(server).or_default().clone()
        };
        let mut link = link.lock().await;
        // If the key has changed, the request takes a new connection. The old one ends after its last answer.
        let shown = self.identity.guard.shown();
        if let Some((_, open)) = link.as_ref().filter(|(made, open)| *made == shown && !open.is_closed()) {
            return Ok(open.clone());
        }
        let (outgoing, incoming) = self.pool.get(server.0, Some(server.1)).stream(STREAM).await?;
        let shaken = http2::Builder::new(Tasks(self.world.clone()))
            .initial_stream_window_size(limits::CARRIED_WINDOW)
            .initial_connection_window_size(limits::CARRIED_WINDOW * 4)
            .handshake(TokioIo::new(pipe::pipe(incoming, outgoing)))
            .await;
        let (open, connection) = shaken.map_err(|error| Error::Retry(format!("{}: {error}", server.0)))?;
        // Its errors are the errors of its requests.
        self.world.spawn(connection.map(drop));
        Ok(link.insert((shown, open)).1.clone())
    }
}

/// Whether a server that stops has not read the request, and has said so (RFC 9113, section 6.8).
fn was_not_read(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<h2::Error>());
    cause.is_some_and(|cause| cause.is_go_away() && cause.is_remote())
}

/// Runs hyper's tasks in a world.
#[derive(Clone)]
struct Tasks(World);

impl<F> Executor<F> for Tasks
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        drop(self.0.spawn(task));
    }
}
