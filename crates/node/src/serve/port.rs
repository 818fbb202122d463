//! Accepts a bounded number of connections for a protocol, and knows when all of them are closed.
//!
//! The loop is our own, because a server that spawns tasks or sleeps by itself could not run in the simulator.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::limits;
use crate::seats::{Admission, Seat, Seats, affordable};
use crate::world::{BoxListener, BoxStream, World};

/// Divides the open files of a node among its protocols.
pub(crate) struct Ports {
    pub context: Arc<Context>,
    /// The eighths of the open files that no port has taken.
    files: usize,
    opened: Option<watch::Receiver<()>>,
}

/// How many connections a port may have.
pub(crate) struct Capacity {
    pub connections: usize,
    /// Of one client address.
    pub per_client: usize,
    /// The most eighths of the open files that they take.
    pub files: usize,
}

impl Ports {
    /// No connection is accepted until the sender of `opened` is dropped.
    pub fn new(context: Arc<Context>, files: usize, opened: Option<watch::Receiver<()>>) -> Ports {
        Ports { context, files, opened }
    }

    /// `protocol` is its name in the log.
    pub fn open(&mut self, protocol: &'static str, capacity: Capacity) -> Port {
        let (world, files) = (&self.context.world, capacity.files.min(self.files));
        self.files -= files;
        let most = affordable(world.disk.open_files(), capacity.connections, files);
        Port::new(world, protocol, Seats::new(most, capacity.per_client), self.opened.clone())
    }
}

/// Listens on an address, and returns it with its real port.
///
/// # Errors
/// [`Error::Operator`] if it cannot be used.
pub(crate) async fn listen(world: &World, addr: SocketAddr, protocol: &str) -> Result<(SocketAddr, BoxListener)> {
    let failed = |error| Error::io(format!("cannot listen on {addr} for {protocol}"), &error);
    let listener = world.net.listen(addr).await.map_err(failed)?;
    Ok((listener.local_addr().map_err(failed)?, listener))
}

/// All listeners and connections of one protocol. Dropping it stops them without waiting.
pub(crate) struct Port {
    pub(super) world: World,
    protocol: &'static str,
    seats: Arc<Seats>,
    opened: Option<watch::Receiver<()>>,
    stop: watch::Sender<bool>,
}

/// A new connection.
pub(crate) struct Accepted {
    pub stream: BoxStream,
    pub client: IpAddr,
    /// See [`Port::stopping`].
    pub stopping: watch::Receiver<bool>,
    /// The connection counts until this is dropped.
    pub seat: Seat,
}

impl Port {
    pub(super) fn new(
        world: &World,
        protocol: &'static str,
        seats: Arc<Seats>,
        opened: Option<watch::Receiver<()>>,
    ) -> Port {
        Port { world: world.clone(), protocol, seats, opened, stop: watch::Sender::new(false) }
    }

    /// Turns true, or loses its sender, when the port stops. [`Port::shutdown`] waits until it is dropped.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    /// Serves each connection of a listener in a task of its own. A client with too many connections gets `refusal`, or
    /// a closed connection.
    pub fn accept<F>(
        &self,
        listener: BoxListener,
        refusal: Option<Bytes>,
        serve: impl Fn(Accepted) -> F + Send + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let (world, protocol, seats) = (self.world.clone(), self.protocol, self.seats.clone());
        let (opened, mut stopping) = (self.opened.clone(), self.stopping());
        self.world.spawn(async move {
            if let Some(mut opened) = opened {
                // Nothing is ever sent.
                let _ = opened.changed().await;
            }
            loop {
                let accepted = tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stopping| *stopping) => return,
                    accepted = listener.accept() => accepted,
                };
                let (stream, client) = match accepted {
                    Ok((stream, peer)) => (stream, peer.ip()),
                    Err(error) => {
                        tracing::warn!(%error, protocol, "cannot accept a connection");
                        world.sleep(limits::ACCEPT_PAUSE).await;
                        continue;
                    }
                };
                match (seats.admit(client), &refusal) {
                    (Admission::Granted(seat), _) => {
                        world.spawn(serve(Accepted { stream, client, stopping: stopping.clone(), seat }));
                    }
                    (Admission::ClientFull(seat), Some(refusal)) => {
                        world.spawn(refuse(world.clone(), stream, refusal.clone(), seat));
                    }
                    // A full port may have no file descriptors left.
                    (Admission::ClientFull(_) | Admission::Full, _) => drop(stream),
                }
            }
        });
    }

    /// Stops accepting, and returns when all connections are closed.
    pub async fn shutdown(self) {
        self.stop.send_replace(true);
        self.stop.closed().await;
    }
}

/// Answers without waiting for a request.
async fn refuse(world: World, mut stream: BoxStream, refusal: Bytes, _seat: Seat) {
    let refusing = async {
        stream.write_all(&refusal).await?;
        stream.shutdown().await
    };
    world.timeout(limits::REFUSAL_TIME, refusing).await;
}
