//! A stream between two nodes: bodies in both directions, each in order and with backpressure.
//!
//! A direction is complete when its sender calls [`StreamSender::end`]. If the sender is only dropped, the other side
//! gets an error, so half a snapshot never looks complete. When the server has ended its direction, the stream is over.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::io::AsyncRead;

use super::connection::{FrameReader, split, write_pings, write_queue};
use super::error::{DisconnectReason, RpcError};
use super::frame::{FrameType, RpcFrame};
use super::queue::{FrameReceiver, FrameSender, SharedCapacity, queue};
use crate::limits;
use crate::world::{BoxStream, World};

/// The sender of a stream. If both peers only send and never receive, both can wait forever.
pub struct StreamSender {
    queue: FrameSender,
    shared: Arc<StreamStatus>,
}

/// The receiver of a stream. Bodies that arrive after it was dropped are ignored.
pub struct StreamReceiver {
    queue: FrameReceiver,
    shared: Arc<StreamStatus>,
    ended: bool,
}

struct StreamStatus {
    peer: SocketAddr,
    lost: OnceLock<DisconnectReason>,
}

impl StreamStatus {
    fn close_reason(&self) -> String {
        self.lost.get().unwrap_or(&DisconnectReason::Left).to_string()
    }
}

impl StreamSender {
    /// Puts the next body into the queue, when the queue has capacity. Success does not mean that the peer has received
    /// the body. If the future is dropped before, nothing was sent. To limit the time, use [`World::timeout`].
    ///
    /// # Errors
    /// [`RpcError::TooLarge`], or [`RpcError::NotSent`] if the stream is over. Earlier bodies may have arrived.
    pub async fn send(&self, body: Bytes) -> Result<(), RpcError> {
        if body.len() > limits::RPC_BODY {
            return Err(RpcError::TooLarge(body.len()));
        }
        self.push(RpcFrame::new(FrameType::Item, 0, body)).await
    }

    /// Completes this direction of the stream.
    ///
    /// # Errors
    /// [`RpcError::NotSent`] if the stream is over.
    pub async fn end(self) -> Result<(), RpcError> {
        self.push(RpcFrame::empty(FrameType::End, 0)).await
    }

    async fn push(&self, frame: RpcFrame) -> Result<(), RpcError> {
        let gone = |_| RpcError::NotSent { peer: self.shared.peer, reason: self.shared.close_reason() };
        self.queue.push(frame).await.map_err(gone)
    }
}

impl StreamReceiver {
    /// The next body, or `None` if the peer has completed its direction. It waits as long as the peer is alive. If the
    /// future is dropped, no body is lost. To limit the time, use [`World::timeout`].
    ///
    /// # Errors
    /// [`RpcError::Unknown`] if the stream was cut before its end.
    pub async fn receive(&mut self) -> Result<Option<Bytes>, RpcError> {
        if self.ended {
            return Ok(None);
        }
        match self.queue.pop().await {
            Some(frame) if frame.what == FrameType::End => {
                self.ended = true;
                Ok(None)
            }
            Some(frame) => Ok(Some(frame.body)),
            None => Err(RpcError::Unknown { peer: self.shared.peer, reason: self.shared.close_reason() }),
        }
    }
}

/// Moves the frames of a stream between its queues and the socket.
pub(super) struct StreamPump {
    world: World,
    stream: BoxStream,
    outgoing: FrameReceiver,
    incoming: FrameSender,
    /// The capacity for incoming frames.
    capacity: SharedCapacity,
    shared: Arc<StreamStatus>,
}

/// Creates the two ends of a stream, and the wire between them and the socket.
pub(super) fn pair(
    world: &World,
    stream: BoxStream,
    peer: SocketAddr,
    capacities: [SharedCapacity; 2],
) -> (StreamSender, StreamReceiver, StreamPump) {
    let shared = Arc::new(StreamStatus { peer, lost: OnceLock::new() });
    let [capacity, capacity_out] = capacities;
    let (push_out, outgoing) = queue(capacity_out);
    let (incoming, pop_in) = queue(capacity.clone());
    let wire = StreamPump { world: world.clone(), stream, outgoing, incoming, capacity, shared: shared.clone() };
    (
        StreamSender { queue: push_out, shared: shared.clone() },
        StreamReceiver { queue: pop_in, shared, ended: false },
        wire,
    )
}

impl StreamPump {
    /// Moves frames until the server has completed its direction, the connection is lost, or this side has dropped its
    /// sender.
    pub(super) async fn run_client(mut self) {
        let (mut reader, mut writer) = split(&self.world, self.stream, self.capacity);
        let reading = read_items(&mut reader, &self.incoming, || true);
        let writing = async {
            match write_queue(&self.world, &mut writer, &mut self.outgoing).await? {
                // This side has sent its `End`. The server can continue for long, and needs pings in this time.
                true => write_pings(&self.world, &mut writer).await,
                // The sender was dropped without an `End`, which cuts the stream.
                false => Err(DisconnectReason::Left),
            }
        };
        let over = tokio::select! {
            biased;
            read = reading => read,
            written = writing => written,
        };
        let _ = self.shared.lost.set(over.err().unwrap_or(DisconnectReason::Closed));
    }

    /// Moves frames until this side has completed its direction and the client has seen it, or the connection is lost.
    /// `welcome` says whether the client is still accepted.
    pub(super) async fn run_server(mut self, welcome: impl Fn() -> bool) {
        let (mut reader, mut writer) = split(&self.world, self.stream, self.capacity);
        let reading = async {
            read_items(&mut reader, &self.incoming, welcome).await?;
            // The client has completed its direction. Reading on shows when it disconnects.
            reader.next().await.and(Err(DisconnectReason::Protocol("it sent something after the end of a stream")))
        };
        let mut reading = std::pin::pin!(reading);
        let over: Result<bool, DisconnectReason> = tokio::select! {
            biased;
            read = &mut reading => read,
            written = write_queue(&self.world, &mut writer, &mut self.outgoing) => written,
        };
        match over {
            // This side has sent its `End`. If the client is still sending, closing now would destroy data that it has
            // not read.
            Ok(true) => drop(self.world.timeout(limits::RPC_LINGER, reading).await),
            // The handler has dropped its sender without an `End`, which cuts the stream.
            Ok(false) => {}
            Err(lost) => drop(self.shared.lost.set(lost)),
        }
    }
}

/// Passes on items until the peer has completed its direction. If the receiver is full, it stops reading, which stops
/// the peer.
async fn read_items<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    incoming: &FrameSender,
    welcome: impl Fn() -> bool,
) -> Result<(), DisconnectReason> {
    loop {
        let queued = reader.next().await?;
        if !welcome() {
            return Err(DisconnectReason::Stranger);
        }
        let ended = queued.frame.what == FrameType::End;
        if !ended && queued.frame.what != FrameType::Item {
            return Err(DisconnectReason::Protocol("a frame of a call came on a stream"));
        }
        // An error means that the receiver was dropped. The sender may still be in use, so the stream continues.
        let _ = incoming.put(queued).await;
        if ended {
            return Ok(());
        }
    }
}
