//! The server's side: responds to the requests of client agents, and finishes them before the server stops.

use std::convert::Infallible;
use std::pin::pin;

use axum::body::Body;
use futures_util::FutureExt;
use http::{Request, Response};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;

use super::evictable::{EvictableExecutor, tracked};
use super::pipe;
use crate::budget::{BudgetResource, NodeMemory};
use crate::limits;
use crate::rpc::{self, StreamReceiver, StreamSender};
use crate::world::World;

/// The streams of client agents to this server. Clones share them.
#[derive(Clone, Default)]
pub struct AgentStreams {
    /// Becomes true when the server stops. Each stream holds a receiver.
    stopping: watch::Sender<bool>,
}

impl AgentStreams {
    /// Handles the requests of a stream until it ends, or until the server stops.
    pub async fn serve<A, F>(&self, world: &World, mut incoming: StreamReceiver, outgoing: StreamSender, handler: A)
    where
        A: Fn(Request<Body>) -> F + Clone + Send + 'static,
        F: Future<Output = Response<Body>> + Send + 'static,
    {
        let mut stopping = self.stopping.subscribe();
        let service = service_fn(move |request: Request<hyper::body::Incoming>| {
            handler(request.map(Body::new)).map(|response| Ok::<_, Infallible>(tracked(response)))
        });
        // Allow at least as many streams as the node allows waits, so that blocking queries run out of their budget
        // before they fill the connection.
        let waits = NodeMemory::of(world).capacity(BudgetResource::Waits);
        let streams = limits::CARRIED_AT_ONCE.max(waits as u32);
        {
            let served = http2::Builder::new(EvictableExecutor(world.clone()))
                .auto_date_header(false)
                .max_concurrent_streams(streams)
                // After a pause, this server finds all the requests that the agent has moved to another one cancelled.
                .max_pending_accept_reset_streams(streams as usize)
                // The agent adds headers, and HTTP/2 counts 32 more bytes for each.
                .max_header_list_size(2 * limits::MAX_HEAD as u32)
                .initial_stream_window_size(limits::CARRIED_WINDOW)
                .initial_connection_window_size(limits::CARRIED_CONNECTION_WINDOW)
                .serve_connection(TokioIo::new(pipe::pipe(&mut incoming, &outgoing)), service);
            let mut served = pin!(served);
            tokio::select! {
                biased;
                ended = served.as_mut() => {
                    if let Err(error) = ended {
                        tracing::debug!(%error, "a connection with requests of an agent ended");
                    }
                    return;
                }
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
            // Tells the agent to send no more, and responds to what it has sent before it knew.
            served.as_mut().graceful_shutdown();
            world.timeout(limits::SHUTDOWN_GRACE, served).await;
        }
        // The agent must have read the last responses before the connection closes.
        let read = async {
            if outgoing.end().await.is_ok() {
                while let Ok(Some(_)) = incoming.receive().await {}
            }
        };
        world.timeout(limits::RPC_LINGER, read).await;
    }

    /// Stops listening, and finishes the requests of client agents. They send their next requests to another server.
    /// Otherwise the outcome of a write that is on its way would be unknown.
    pub async fn finish(&self, rpc: &mut rpc::RpcServer) {
        rpc.close().await;
        self.stopping.send_replace(true);
        self.stopping.closed().await;
    }
}
