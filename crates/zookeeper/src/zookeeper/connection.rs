//! The life of a connection: its handshake, and then three activities in one task. One receives requests, one executes
//! them (`pipeline.rs`), and one keeps the lease. The first that ends closes the connection.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncWriteExt, ReadHalf};
use tokio::sync::{mpsc, watch};

use super::metrics::ConnectionEndReason;
use super::pipeline::{FrameOutput, QueuedRequest, RequestPipeline};
use super::registry::ConnectionStats;
use super::requests::ZooKeeperRequest;
use super::transport::TlsMode;
use super::wire::{ConnectHandshake, FrameBuffer, JuteReader, JuteWriter, MalformedFrame};
use super::{ZooKeeperService, words};
use crate::budget::admission::{admit_work, is_still_late};
use crate::budget::eviction::evicted;
use crate::budget::pace::paced;
use crate::budget::{self, BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::limits;
use crate::limits::KIB;
use crate::opaque::Opaque;
use crate::serve::{BacklogTrackedStream, ImplicitToken, IncomingConnection, view};
use crate::state::SessionQuota;
use crate::state::zookeeper::{SessionHandshake, ZooKeeperCredentials, ZooKeeperIdentity};
use crate::store::zookeeper::{ConnectionLease, ZooKeeperCaller};
use crate::tls::Names;
use crate::world::{BoxStream, Instant};

/// Largest connect request, the first frame of a connection.
const ZOOKEEPER_HANDSHAKE: usize = KIB;
/// Memory charged for a write request, as a multiple of its size on the wire.
const ZOOKEEPER_REQUEST_COPIES: usize = 12;
/// How long a stopping server continues with the ZooKeeper requests in flight.
const ZOOKEEPER_STOP: Duration = Duration::from_secs(1);

/// The length of a session's password.
const PASSWORD: usize = 16;

/// Serves a connection until it ends, is evicted to free memory, or the server stops. It records why it has failed.
pub(super) async fn serve(service: Opaque<ZooKeeperService>, transport: TlsMode, accepted: IncomingConnection) {
    let IncomingConnection {
        stream,
        client,
        client_port,
        probes_only,
        late,
        connection: budget,
        mut stopping,
        permit: _permit,
    } = accepted;
    let (_open, address) = (service.counters.open_connection(), client.to_canonical());
    let stream: BoxStream = Box::new(BacklogTrackedStream::new(stream, budget.clone()));
    let evicted = evicted(&budget);
    let running = run(
        &service,
        transport,
        (stream, budget.clone()),
        (address, client_port).into(),
        probes_only,
        stopping.clone(),
    );
    // `late` is set if the node was nearly out of memory. Such a connection can only resume a session, so it is not
    // closed. This future only frees its permit once the node has room again, and never ends.
    let late = async {
        if let Some(_permit) = late {
            while is_still_late(&budget) {
                service.world.sleep(limits::LATE_CONNECTION_TIME).await;
            }
        }
        std::future::pending().await
    };
    let stopped = async {
        let _ = stopping.wait_for(|stopping| *stopping).await;
        service.world.sleep(ZOOKEEPER_STOP).await;
    };
    let mut running = Box::pin(running);
    let result = tokio::select! {
        biased;
        () = evicted => Err(view::out_of_memory().into()),
        result = paced(&budget, running.as_mut()) => result,
        () = stopped => Ok(()),
        never = late => never,
    };
    drop(running);
    result.unwrap_or_else(|closed| service.counters.close(address, &closed, &service.world));
}

/// Answers a four-letter word, or does the handshake of a session and then serves its requests.
async fn run(
    service: &Opaque<ZooKeeperService>,
    transport: TlsMode,
    (stream, budget): (BoxStream, budget::BudgetConnection),
    peer: SocketAddr,
    probes_only: bool,
    stopping: watch::Receiver<bool>,
) -> Result<(), ConnectionEndReason> {
    let address = peer.ip();
    let (world, mut frames) = (&service.world, FrameBuffer::default());
    let (stream, is_tls) =
        world.timeout(limits::HEAD_TIMEOUT, transport.detect(stream)).await.ok_or(ConnectionEndReason::Silent)??;
    let (mut stream, names) = if is_tls { secure(service, stream, address).await? } else { (stream, None) };
    let first = world.timeout(limits::HEAD_TIMEOUT, first_frame(&mut stream, &mut frames)).await;
    let (client, implicit_token) = identify(service, address, names, &budget);
    let (zxid, hello) = match first.ok_or(ConnectionEndReason::Silent)?? {
        FirstMessage::Word(word) => {
            let text = Box::pin(words::respond(service, word, client)).await?;
            return say(service, &mut stream, &Vec::from_iter(text.chunks.iter().map(|(chunk, _)| &chunk[..]))).await;
        }
        // A connection above the port's limits gets no session. The port has counted and logged that.
        FirstMessage::Handshake(..) if probes_only => return Ok(()),
        FirstMessage::Handshake(zxid, hello) => (zxid, hello),
    };
    // The client should try the next server at once.
    if !service.store().knows_leader() {
        probe!("a server without a leader turns a ZooKeeper client away");
        return Err(ConnectionEndReason::NoLeader);
    }
    // Only a new session (0) is refused for a lack of memory. A client that returns must keep its session alive.
    if hello.session == 0 {
        admit_work(&service.context.budgets, "a session").map_err(Error::from)?;
    }
    service.store().require_data().await?;
    let (account, accounts) = watch::channel(client.account.clone());
    let (mut response, handshake, quota) = negotiate(service, address, zxid, hello);
    let connecting = world.timeout(handshake.timeout / 3, service.nodes.connect(client, handshake, quota));
    let connected = tokio::select! {
        biased;
        connected = connecting => connected.ok_or(ConnectionEndReason::NoLeader)??,
        // The client has gone on to another server. If this handshake reached the log later, it would end the
        // connection there.
        () = disconnected(&mut stream, &mut frames) => return Err(ConnectionEndReason::ByClient),
    };
    let Some((session, lease)) = connected else {
        probe!("a ZooKeeper client returns to an expired session");
        // A timeout of 0 tells the client that its session has expired. The leading 0 is the protocol's version.
        response = ConnectHandshake { timeout: 0, session: 0, password: vec![0; PASSWORD], ..response };
        let mut out = JuteWriter::default();
        out.frame(|out| response.write(out.int(0)));
        return say(service, &mut stream, &[&out.0]).await;
    };
    // Count the client as heard now, because it sends nothing until it has the response.
    lease.hear(world.clock.now());
    let ((input, socket), (sender, inbox)) = (tokio::io::split(stream), mpsc::channel(limits::ZOOKEEPER_BATCH));
    let registration = service.connections.register(peer, &response, world);
    let mut output = FrameOutput::new(world, socket, &lease, &registration.stats);
    output.frames.frame(|out| response.write(out.int(0)));
    let pipeline = RequestPipeline::new(service, session, output, zxid, (budget, account), implicit_token);
    tokio::select! {
        biased;
        result = receive(service, (input, frames), &lease, &registration.stats, accounts, sender) => result,
        result = pipeline.run(inbox, stopping) => result,
        ended = lease.keep_alive() => Err(ended.into()),
        () = service.context.diverted() => Err(ConnectionEndReason::NoLeader),
    }
}

async fn secure(
    service: &ZooKeeperService,
    stream: BoxStream,
    client: IpAddr,
) -> Result<(BoxStream, Option<Names>), ConnectionEndReason> {
    let Some(tls) = &service.tls else { return Ok((stream, None)) };
    tls.finish(&service.world, client, super::NAME, Box::pin(tls.acceptor.accept_named(stream)))
        .await
        .ok_or(ConnectionEndReason::Handshake)
}

/// What a client sends first.
enum FirstMessage {
    Word(String),
    /// With the client's newest zxid.
    Handshake(u64, ConnectHandshake),
}

async fn first_frame(stream: &mut BoxStream, frames: &mut FrameBuffer) -> Result<FirstMessage, ConnectionEndReason> {
    loop {
        frames.fill(stream).await?;
        // No frame is so long that its length consists of letters.
        if let Some(letters) = frames.head().filter(|head| head.iter().all(u8::is_ascii_lowercase)) {
            return Ok(FirstMessage::Word(letters.into_iter().map(char::from).collect()));
        }
        if let Some(frame) = frames.take(ZOOKEEPER_HANDSHAKE)? {
            let fields = &mut JuteReader(&frame);
            let (_version, zxid) = (fields.int()?, fields.unsigned()?);
            return Ok(FirstMessage::Handshake(zxid, ConnectHandshake::read(fields)?));
        }
    }
}

/// Sends the last bytes of a connection that has no session.
async fn say(service: &ZooKeeperService, stream: &mut BoxStream, chunks: &[&[u8]]) -> Result<(), ConnectionEndReason> {
    let saying = async {
        for chunk in chunks {
            stream.write_all(chunk).await?;
        }
        stream.shutdown().await
    };
    Ok(service.world.timeout(limits::REFUSAL_TIME, saying).await.ok_or(ConnectionEndReason::Silent)??)
}

/// Returns when the client closes the connection. Clients send their first requests right behind the handshake, so
/// those are kept in `frames`. Once that is full, it stops reading and never returns.
async fn disconnected(stream: &mut BoxStream, frames: &mut FrameBuffer) {
    while frames.buffered() < limits::ZOOKEEPER_READ {
        if frames.fill(stream).await.is_err() {
            return;
        }
    }
    std::future::pending().await
}

/// Who the client is until it sends a token.
fn identify(
    service: &ZooKeeperService,
    address: IpAddr,
    names: Option<Names>,
    budget: &budget::BudgetConnection,
) -> (ZooKeeperCaller, ImplicitToken) {
    let implicit_token = ImplicitToken::new(names.as_ref().and_then(|names| names.common.as_deref()));
    let token = implicit_token.current(&service.context, &service.certificate_tokens);
    let caller = service.context.caller(token, Some(address));
    let identities = Vec::from_iter(
        names.map(|names| ZooKeeperIdentity { scheme: ZooKeeperIdentity::X509.into(), id: names.distinguished }),
    );
    let account = budget.clone().account(service.context.client(&caller));
    let credentials = ZooKeeperCredentials { address: Some(address), identities, is_superuser: false };
    (ZooKeeperCaller { caller, credentials, account }, implicit_token)
}

/// The response to a handshake if it succeeds, and what the store needs for that. Only a new session has a quota.
fn negotiate(
    service: &ZooKeeperService,
    address: IpAddr,
    zxid: u64,
    mut hello: ConnectHandshake,
) -> (ConnectHandshake, SessionHandshake, Option<SessionQuota>) {
    let (entropy, settings) = (&service.world.entropy, &service.settings);
    let wanted = Duration::from_millis(hello.timeout.max(0).unsigned_abs().into());
    let timeout = wanted.clamp(settings.min_session_timeout, settings.max_session_timeout);
    hello.timeout = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
    let quota = (hello.session == 0)
        .then(|| SessionQuota { client: address.to_string(), sessions: service.sessions_per_client });
    // A new session gets a random positive id, and a random password.
    if quota.is_some() {
        (hello.session, hello.password) = ((entropy.u64() >> 1).max(1).cast_signed(), vec![0; PASSWORD]);
        entropy.fill(&mut hello.password);
    }
    let handshake =
        SessionHandshake { session: hello.session, password: Sha256::digest(&hello.password).into(), timeout, zxid };
    (hello, handshake, quota)
}

/// Decodes requests, and queues them. It stops reading while the client's share of the memory is used up.
async fn receive(
    service: &ZooKeeperService,
    (mut input, mut frames): (ReadHalf<BoxStream>, FrameBuffer),
    lease: &ConnectionLease,
    stats: &ConnectionStats,
    account: watch::Receiver<BudgetAccount>,
    inbox: mpsc::Sender<Vec<QueuedRequest>>,
) -> Result<(), ConnectionEndReason> {
    let (world, max_bytes) = (&service.world, service.settings.max_request_bytes);
    let mut large_frame: Option<LargeFrameReservation> = None;
    let mut arrived = world.clock.now();
    loop {
        // Queue all complete frames as one batch. Its last request holds the memory of all.
        let complete = take_complete_frames(&mut frames, max_bytes)?;
        if !complete.is_empty() {
            // Small batches count too, because many can wait.
            let bytes: usize = complete.iter().map(Bytes::len).sum();
            let memory = bytes * ZOOKEEPER_REQUEST_COPIES + limits::UNCOUNTED_BYTES;
            let permit = acquire_memory(&account, BudgetResource::Decoded, memory).await;
            let mut batch = decode_requests(service, complete, arrived)?;
            if let Some(last) = batch.last_mut() {
                last.permit = permit;
            }
            large_frame = None;
            stats.receive(batch.len());
            inbox.send(batch).await.map_err(|_| ConnectionEndReason::ByClient)?;
        }

        // A large frame needs its memory before it is read, and must then arrive within the session's timeout.
        let next_length = frames.length(max_bytes)?;
        if let Some(reservation) = &large_frame {
            if arrived > reservation.deadline {
                return Err(ConnectionEndReason::Silent);
            }
        } else if let Some(length) = next_length
            && length > limits::ZOOKEEPER_READ
        {
            let permit = acquire_memory(&account, BudgetResource::Requests, length).await;
            let deadline = world.clock.now() + lease.timeout();
            large_frame = Some(LargeFrameReservation { _permit: permit, deadline });
        }

        // Read more. Any bytes show that the client is alive.
        if frames.fill(&mut input).await.is_err() {
            // Requests that came before the end, such as closeSession, are still executed.
            drop(inbox);
            return std::future::pending().await;
        }
        arrived = world.clock.now();
        lease.hear(arrived);
    }
}

/// The memory for a large frame that is still arriving.
struct LargeFrameReservation {
    _permit: BudgetPermit,
    /// When the frame must be complete.
    deadline: Instant,
}

fn take_complete_frames(frames: &mut FrameBuffer, max_bytes: usize) -> Result<Vec<Bytes>, ConnectionEndReason> {
    let mut complete = Vec::new();
    while let Some(frame) = frames.take(max_bytes)? {
        complete.push(frame);
    }
    Ok(complete)
}

fn decode_requests(
    service: &ZooKeeperService,
    frames: Vec<Bytes>,
    arrived: Instant,
) -> Result<Vec<QueuedRequest>, MalformedFrame> {
    let mut requests = Vec::with_capacity(frames.len());
    for frame in frames {
        requests.push(QueuedRequest::new(service, ZooKeeperRequest::decode(&frame)?, frame.len(), arrived));
    }
    Ok(requests)
}

/// Waits for memory in the client's current account, which can change during a connection.
async fn acquire_memory(
    account: &watch::Receiver<BudgetAccount>,
    resource: BudgetResource,
    bytes: usize,
) -> BudgetPermit {
    let account = account.borrow().clone();
    account.acquire_eventually(resource, bytes).await
}

impl From<MalformedFrame> for ConnectionEndReason {
    fn from(MalformedFrame: MalformedFrame) -> ConnectionEndReason {
        ConnectionEndReason::Malformed
    }
}
