//! A stream between two nodes: bodies in both directions, each in order and with backpressure.
//!
//! A direction is complete when its sender calls [`Sender::end`]. If the sender is only dropped, the other side gets an
//! error, so half a snapshot never looks complete. When the server has ended its direction, the stream is over.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::io::AsyncRead;

use super::connection::{FrameReader, split, write_pings, write_queue};
use super::error::{Lost, RpcError};
use super::frame::{Frame, What};
use super::queue::{Pop, Push, Room, queue};
use crate::limits;
use crate::world::{BoxStream, World};

/// The sender of a stream. If both peers only send and never receive, both can wait forever.
pub struct Sender {
    queue: Push,
    shared: Arc<Shared>,
}

/// The receiver of a stream. Bodies that arrive after it was dropped are ignored.
pub struct Receiver {
    queue: Pop,
    shared: Arc<Shared>,
    ended: bool,
}

struct Shared {
    peer: SocketAddr,
    lost: OnceLock<Lost>,
}

impl Shared {
    fn close_reason(&self) -> String {
        self.lost.get().unwrap_or(&Lost::Left).to_string()
    }
}

impl Sender {
    /// Puts the next body into the queue, when the queue has room. Success does not mean that the peer has received the
    /// body. If the future is dropped before, nothing was sent. To limit the time, use [`World::timeout`].
    ///
    /// # Errors
    /// [`RpcError::TooLarge`], or [`RpcError::NotSent`] if the stream is over. Earlier bodies may have arrived.
    pub async fn send(&self, body: Bytes) -> Result<(), RpcError> {
        if body.len() > limits::RPC_BODY {
            return Err(RpcError::TooLarge(body.len()));
        }
        self.push(Frame::new(What::Item, 0, body)).await
    }

    /// Completes this direction of the stream.
    ///
    /// # Errors
    /// [`RpcError::NotSent`] if the stream is over.
    pub async fn end(self) -> Result<(), RpcError> {
        self.push(Frame::empty(What::End, 0)).await
    }

    async fn push(&self, frame: Frame) -> Result<(), RpcError> {
        let gone = |_| RpcError::NotSent { peer: self.shared.peer, reason: self.shared.close_reason() };
        self.queue.push(frame).await.map_err(gone)
    }
}

impl Receiver {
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
            Some(frame) if frame.what == What::End => {
                self.ended = true;
                Ok(None)
            }
            Some(frame) => Ok(Some(frame.body)),
            None => Err(RpcError::Unknown { peer: self.shared.peer, reason: self.shared.close_reason() }),
        }
    }
}

/// Moves the frames of a stream between its queues and the socket.
pub(super) struct Wire {
    world: World,
    stream: BoxStream,
    outgoing: Pop,
    incoming: Push,
    /// The room for incoming frames.
    room: Room,
    shared: Arc<Shared>,
}

/// Creates the two ends of a stream, and the wire between them and the socket.
pub(super) fn pair(world: &World, stream: BoxStream, peer: SocketAddr, rooms: [Room; 2]) -> (Sender, Receiver, Wire) {
    let shared = Arc::new(Shared { peer, lost: OnceLock::new() });
    let [room, room_out] = rooms;
    let (push_out, outgoing) = queue(room_out);
    let (incoming, pop_in) = queue(room.clone());
    let wire = Wire { world: world.clone(), stream, outgoing, incoming, room, shared: shared.clone() };
    (Sender { queue: push_out, shared: shared.clone() }, Receiver { queue: pop_in, shared, ended: false }, wire)
}

impl Wire {
    /// Moves frames until the server has completed its direction, the connection is lost, or this side has dropped its
    /// sender.
    pub(super) async fn run_client(mut self) {
        let (mut reader, mut writer) = split(&self.world, self.stream, self.room);
        let reading = read_items(&mut reader, &self.incoming, || true);
        let writing = async {
            match write_queue(&self.world, &mut writer, &mut self.outgoing).await? {
                // The server can continue for long, and needs pings in this time.
                true => write_pings(&self.world, &mut writer).await,
                false => Err(Lost::Left),
            }
        };
        let over = tokio::select! {
            biased;
            read = reading => read,
            written = writing => written,
        };
        let _ = self.shared.lost.set(over.err().unwrap_or(Lost::Closed));
    }

    /// Moves frames until this side has completed its direction and the client has seen it, or the connection is lost.
    /// `welcome` says whether the client is still accepted.
    pub(super) async fn run_server(mut self, welcome: impl Fn() -> bool) {
        let (mut reader, mut writer) = split(&self.world, self.stream, self.room);
        let reading = async {
            read_items(&mut reader, &self.incoming, welcome).await?;
            // The client has completed its direction. Reading on shows when it disconnects.
            reader.next().await.and(Err(Lost::Protocol("it sent something after the end of a stream")))
        };
        let mut reading = std::pin::pin!(reading);
        let over: Result<bool, Lost> = tokio::select! {
            biased;
            read = &mut reading => read,
            written = write_queue(&self.world, &mut writer, &mut self.outgoing) => written,
        };
        match over {
            // If the client is still sending, closing now would destroy data that it has not read.
            Ok(true) => drop(self.world.timeout(limits::RPC_LINGER, reading).await),
            Ok(false) => {}
            Err(lost) => drop(self.shared.lost.set(lost)),
        }
    }
}

/// Passes on items until the peer has completed its direction. If the receiver is full, it stops reading, which stops
/// the peer.
async fn read_items<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    incoming: &Push,
    welcome: impl Fn() -> bool,
) -> Result<(), Lost> {
    loop {
        let queued = reader.next().await?;
        if !welcome() {
            return Err(Lost::Stranger);
        }
        let ended = queued.frame.what == What::End;
        if !ended && queued.frame.what != What::Item {
            return Err(Lost::Protocol("a frame of a call came on a stream"));
        }
        // An error means that the receiver was dropped. The sender may still be in use, so the stream continues.
        let _ = incoming.put(queued).await;
        if ended {
            return Ok(());
        }
    }
}
