//! Accepts a bounded number of connections for a protocol, and knows when all of them are closed.
//!
//! The loop is our own, because a server that spawns tasks or sleeps by itself could not run in the simulator.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use super::rejections::{ConnectionRejections, ExceededLimit};
use crate::budget::admission::{is_nearly_full, late_connections, mark_late};
use crate::budget::{BudgetConnection, ClientBudgets, client_connections};
use crate::connection_limiter::{ConnectionAdmission, ConnectionLimiter, ConnectionPermit, affordable};
use crate::context::ProtocolContext;
use crate::error::{Error, Result};
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::telemetry::metrics::MetricFamily;
use crate::world::{BoxListener, BoxStream, ProblemKind, World};

/// Extra connections that a full port accepts for health probes, so that a supervisor does not restart a busy server.
/// Their file descriptors come from `RESERVED_FILES`.
const PROBE_CONNECTIONS: usize = 16;
/// Extra connections for health probes from one client address.
const PROBE_CONNECTIONS_PER_CLIENT: usize = 4;
/// An extra connection for health probes is closed after this time.
const PROBE_CONNECTION_TIME: Duration = Duration::from_secs(2);

/// Divides the open files of a node among its protocols.
pub struct PortPlanner {
    pub context: Arc<ProtocolContext>,
    /// The connections of each open port, by its name in `ports`.
    pub connections: Vec<(&'static str, Arc<ConnectionLimiter>)>,
    /// The eighths of the open files that no port has taken.
    files: usize,
    opened: Option<watch::Receiver<()>>,
    rejections: Arc<Mutex<Vec<Arc<ConnectionRejections>>>>,
}

/// How many connections a port may have.
pub struct PortCapacity {
    /// Its name in `ports`.
    pub port: &'static str,
    pub connections: usize,
    /// Of one client address.
    pub per_client: usize,
    /// The configuration key that changes `per_client`.
    pub per_client_setting: Option<&'static str>,
    /// The largest share of the process's open files that the connections may take, in eighths.
    pub files: usize,
}

impl PortPlanner {
    /// No connection is accepted until the sender of `opened` is dropped.
    pub fn new(context: Arc<ProtocolContext>, files: usize, opened: Option<watch::Receiver<()>>) -> PortPlanner {
        let rejections = Arc::<Mutex<Vec<Arc<ConnectionRejections>>>>::default();
        let ports = rejections.clone();
        context.metrics.register(move || {
            let samples = ports.locked().iter().flat_map(|port| port.samples()).collect();
            let help = "Connections refused at the limit of a port, of a client address or of the memory.";
            vec![MetricFamily { name: "quorate_rejected_connections_total", help, samples }]
        });
        PortPlanner { context, connections: Vec::new(), files, opened, rejections }
    }

    /// Creates a port with as many of the wanted connections as the memory and the remaining share of open files allow.
    /// `protocol` is its name in the log.
    pub fn open(&mut self, protocol: &'static str, mut capacity: PortCapacity) -> ProtocolPort {
        let budgets = self.context.budgets.clone();
        capacity.connections = capacity.connections.min(client_connections(budgets.memory()));
        let (world, files) = (&self.context.world, capacity.files.min(self.files));
        self.files -= files;
        let max = affordable(world.disk.open_files(), capacity.connections, files);
        let name = capacity.port;
        let port = ProtocolPort::new(world, budgets, protocol, capacity, max, self.opened.clone());
        self.connections.push((name, port.limiter.clone()));
        self.rejections.locked().push(port.rejections.clone());
        port
    }
}

/// Listens on an address, and returns it with its real port.
///
/// # Errors
/// [`Error::Operator`] if it cannot be used.
pub async fn listen(world: &World, addr: SocketAddr, protocol: &str) -> Result<(SocketAddr, BoxListener)> {
    let failed = |error| Error::io(format!("cannot listen on {addr} for {protocol}"), &error);
    let listener = world.net.listen(addr).await.map_err(failed)?;
    Ok((listener.local_addr().map_err(failed)?, listener))
}

/// All listeners and connections of one protocol. Dropping it stops them without waiting.
pub struct ProtocolPort {
    pub(super) world: World,
    pub(super) protocol: &'static str,
    budgets: Arc<ClientBudgets>,
    limiter: Arc<ConnectionLimiter>,
    /// For the connections that come while the node is nearly out of memory.
    late: Arc<ConnectionLimiter>,
    /// For the probes that get no permit from `limiter`.
    reserve: Arc<ConnectionLimiter>,
    rejections: Arc<ConnectionRejections>,
    opened: Option<watch::Receiver<()>>,
    stop: watch::Sender<bool>,
}

/// A new connection.
pub struct IncomingConnection {
    pub stream: BoxStream,
    pub client: IpAddr,
    pub client_port: u16,
    /// The connection is above a limit, and ends soon. See [`ProtocolPort::with_probes`].
    pub probes_only: bool,
    /// Set if the node is nearly out of memory. Such a *late* connection may start no blocking query or watch, and
    /// stays only while it has a request or a session. That is enough to renew, to delete and to diagnose.
    pub late: Option<ConnectionPermit>,
    /// What its requests are charged to.
    pub connection: BudgetConnection,
    /// See [`ProtocolPort::stopping`].
    pub stopping: watch::Receiver<bool>,
    /// The connection counts until this is dropped.
    pub permit: ConnectionPermit,
}

impl ProtocolPort {
    pub(super) fn new(
        world: &World,
        budgets: Arc<ClientBudgets>,
        protocol: &'static str,
        capacity: PortCapacity,
        affordable: usize,
        opened: Option<watch::Receiver<()>>,
    ) -> ProtocolPort {
        let limiter = ConnectionLimiter::new(affordable, capacity.per_client);
        let rejections = Arc::new(ConnectionRejections::new(capacity, affordable));
        // No connections for probes, unless `with_probes` adds them.
        let reserve = ConnectionLimiter::new(0, 0);
        // A connection is late if it comes while the node is nearly out of memory. One address may have half of those.
        let max_late_connections = late_connections(budgets.memory());
        let late = ConnectionLimiter::new(max_late_connections, max_late_connections / 2);
        let stop = watch::Sender::new(false);
        ProtocolPort { world: world.clone(), protocol, budgets, limiter, late, reserve, rejections, opened, stop }
    }

    /// Accepts a few short connections above the limits, on which the protocol must respond only to probes. Otherwise a
    /// supervisor would restart a server because it is busy.
    pub fn with_probes(self) -> ProtocolPort {
        ProtocolPort { reserve: ConnectionLimiter::new(PROBE_CONNECTIONS, PROBE_CONNECTIONS_PER_CLIENT), ..self }
    }

    /// Turns true, or loses its sender, when the port stops. [`ProtocolPort::shutdown`] waits until it is dropped.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    /// Serves each connection of a listener in a task of its own. A connection above a limit gets the `refusal`, or is
    /// closed.
    pub fn accept<F>(
        &self,
        listener: BoxListener,
        refusal: Option<fn(ExceededLimit) -> Bytes>,
        serve: impl Fn(IncomingConnection) -> F + Send + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let (protocol, opened, mut stopping) = (self.protocol, self.opened.clone(), self.stopping());
        let dispatcher = ConnectionDispatcher {
            world: self.world.clone(),
            budgets: self.budgets.clone(),
            limiter: self.limiter.clone(),
            late: self.late.clone(),
            reserve: self.reserve.clone(),
            rejections: self.rejections.clone(),
            refusal,
        };
        self.world.spawn(async move {
            if let Some(mut opened) = opened {
                // Nothing is ever sent: the port opens when the sender is dropped.
                let _ = opened.changed().await;
            }
            loop {
                let accepted = tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stopping| *stopping) => return,
                    accepted = listener.accept() => accepted,
                };
                match accepted {
                    Ok((stream, peer)) => dispatcher.dispatch(stream, peer, &stopping, &serve),
                    Err(error) => {
                        dispatcher.world.problems().report(ProblemKind::ConnectionRejected, protocol, error);
                        dispatcher.world.sleep(limits::ACCEPT_PAUSE).await;
                    }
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

/// Decides what becomes of each connection of one listener. See [`ProtocolPort`] for the fields.
struct ConnectionDispatcher {
    world: World,
    budgets: Arc<ClientBudgets>,
    limiter: Arc<ConnectionLimiter>,
    late: Arc<ConnectionLimiter>,
    reserve: Arc<ConnectionLimiter>,
    rejections: Arc<ConnectionRejections>,
    refusal: Option<fn(ExceededLimit) -> Bytes>,
}

/// Whether a connection is within the limits of its port.
enum PortAdmission {
    /// It has a `late` permit too if the node is nearly out of memory.
    Granted { permit: ConnectionPermit, late: Option<ConnectionPermit> },
    /// The connection is above `limit`. Without a permit it is closed, and gets no refusal.
    Exceeded { limit: ExceededLimit, permit: Option<ConnectionPermit> },
}

impl ConnectionDispatcher {
    /// Starts a task that serves or refuses a connection, or closes it at once.
    fn dispatch<F>(
        &self,
        stream: BoxStream,
        peer: SocketAddr,
        stopping: &watch::Receiver<bool>,
        serve: &impl Fn(IncomingConnection) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        // A connection within the limits is served.
        let (limit, refusal_permit) = match self.admit(peer.ip()) {
            PortAdmission::Granted { permit, late } => {
                self.world.spawn(serve(self.open_connection(stream, peer, stopping, permit, late)));
                return;
            }
            PortAdmission::Exceeded { limit, permit } => (limit, permit),
        };
        self.rejections.record(limit, peer.ip(), &self.world);

        // Any other may be a health probe. It gets a short time if the reserve has a permit, and else the refusal.
        if let ConnectionAdmission::Granted(permit) = self.reserve.admit(peer.ip()) {
            let mut incoming = self.open_connection(stream, peer, stopping, permit, None);
            incoming.probes_only = true;
            let probing = Box::pin(serve(incoming));
            let world = self.world.clone();
            self.world.spawn(async move { _ = world.timeout(PROBE_CONNECTION_TIME, probing).await });
        } else if let Some((refusal, permit)) = self.refusal.zip(refusal_permit) {
            self.world.spawn(refuse(self.world.clone(), stream, refusal(limit), permit));
        }
    }

    /// Checks the limits of the port, of the client's address and of the memory.
    fn admit(&self, client: IpAddr) -> PortAdmission {
        let permit = match self.limiter.admit(client) {
            ConnectionAdmission::Granted(permit) => permit,
            ConnectionAdmission::ClientFull(permit) => {
                return PortAdmission::Exceeded { limit: ExceededLimit::Client, permit: Some(permit) };
            }
            // A full port may have no file descriptors left for a refusal.
            ConnectionAdmission::Full => return PortAdmission::Exceeded { limit: ExceededLimit::Port, permit: None },
        };
        if !is_nearly_full(&self.budgets) {
            return PortAdmission::Granted { permit, late: None };
        }
        let ConnectionAdmission::Granted(late) = self.late.admit(client) else {
            return PortAdmission::Exceeded { limit: ExceededLimit::Memory, permit: Some(permit) };
        };
        probe!("a node that is nearly full accepts a connection for a short time");
        PortAdmission::Granted { permit, late: Some(late) }
    }

    /// Gives an admitted connection its budget.
    fn open_connection(
        &self,
        stream: BoxStream,
        peer: SocketAddr,
        stopping: &watch::Receiver<bool>,
        permit: ConnectionPermit,
        late: Option<ConnectionPermit>,
    ) -> IncomingConnection {
        let connection = self.budgets.connection();
        if late.is_some() {
            mark_late(&connection);
        }
        IncomingConnection {
            stream,
            client: peer.ip(),
            client_port: peer.port(),
            probes_only: false,
            late,
            connection,
            stopping: stopping.clone(),
            permit,
        }
    }
}

/// Responds without waiting for a request.
async fn refuse(world: World, mut stream: BoxStream, refusal: Bytes, _permit: ConnectionPermit) {
    let refusing = async {
        stream.write_all(&refusal).await?;
        stream.shutdown().await
    };
    world.timeout(limits::REFUSAL_TIME, refusing).await;
}
