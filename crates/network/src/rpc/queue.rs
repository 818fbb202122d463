//! A queue of frames with a bound in frames and in bytes. If it is full, senders wait.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::frame::{HEAD, RpcFrame};
use crate::limits;

/// Queued frames in each direction of a connection. One write can send all of them.
const RPC_QUEUE_FRAMES: usize = 256;

/// The receiver of the queue is gone.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct QueueClosed;

/// The capacity for frames of one connection in one direction: [`limits::RPC_QUEUE_BYTES`]. Connections of strangers
/// also need capacity from a common bound.
#[derive(Clone)]
pub(super) struct SharedCapacity {
    per_connection: Arc<Semaphore>,
    /// Returns the bound that all strangers (peers that are not servers of the cluster) share, or `None` for other
    /// peers.
    shared: Arc<dyn Fn() -> Option<Arc<Semaphore>> + Send + Sync>,
}

/// Capacity that is taken until this is dropped.
pub(super) struct ReservedCapacity {
    _per_connection: Option<OwnedSemaphorePermit>,
    _shared: Option<OwnedSemaphorePermit>,
}

impl SharedCapacity {
    /// Capacity without a common bound.
    pub(super) fn new() -> Self {
        SharedCapacity::shared(|| None)
    }

    /// Capacity that is also taken from the semaphore that `shared` returns at that time.
    pub(super) fn shared(shared: impl Fn() -> Option<Arc<Semaphore>> + Send + Sync + 'static) -> Self {
        SharedCapacity { per_connection: Arc::new(Semaphore::new(limits::RPC_QUEUE_BYTES)), shared: Arc::new(shared) }
    }

    /// Waits for capacity for a frame with a body of this size. The largest body always fits if the queue is empty.
    /// After the connection's capacity is closed, nothing waits for it.
    pub(super) async fn take(&self, body: usize) -> ReservedCapacity {
        let size = (HEAD + body) as u32;
        let per_connection = self.per_connection.clone().acquire_many_owned(size).await.ok();
        let shared = match (self.shared)() {
            Some(shared) => shared.acquire_many_owned(size).await.ok(),
            None => None,
        };
        ReservedCapacity { _per_connection: per_connection, _shared: shared }
    }
}

/// The sender of a queue. Clones share it.
#[derive(Clone)]
pub(super) struct FrameSender {
    frames: mpsc::Sender<QueuedFrame>,
    capacity: SharedCapacity,
}

/// The receiver of a queue. When it is dropped, waiting senders get an error.
pub(super) struct FrameReceiver {
    frames: mpsc::Receiver<QueuedFrame>,
    capacity: SharedCapacity,
}

/// A frame with the capacity that it takes.
pub(super) struct QueuedFrame {
    pub(super) frame: RpcFrame,
    pub(super) permit: ReservedCapacity,
}

/// A queue for `RPC_QUEUE_FRAMES` frames in this capacity.
pub(super) fn queue(capacity: SharedCapacity) -> (FrameSender, FrameReceiver) {
    let (push, pop) = mpsc::channel(RPC_QUEUE_FRAMES);
    (FrameSender { frames: push, capacity: capacity.clone() }, FrameReceiver { frames: pop, capacity })
}

impl FrameSender {
    /// Waits for capacity, and sends a frame. If the future is dropped before, the frame is not sent.
    pub(super) async fn push(&self, frame: RpcFrame) -> Result<(), QueueClosed> {
        let permit = self.capacity.take(frame.body.len()).await;
        self.put(QueuedFrame { frame, permit }).await
    }

    /// Sends a frame that already has its capacity.
    pub(super) async fn put(&self, queued: QueuedFrame) -> Result<(), QueueClosed> {
        self.frames.send(queued).await.map_err(|_| QueueClosed)
    }

    /// Sends a frame without a body, unless the queue is full.
    pub(super) fn try_push(&self, frame: RpcFrame) {
        let _ = self
            .frames
            .try_send(QueuedFrame { frame, permit: ReservedCapacity { _per_connection: None, _shared: None } });
    }

    pub(super) fn is_gone(&self) -> bool {
        self.frames.is_closed()
    }
}

impl FrameReceiver {
    /// The next frame, or `None` if all senders are gone.
    pub(super) async fn pop(&mut self) -> Option<RpcFrame> {
        self.frames.recv().await.map(|queued| queued.frame)
    }

    /// Waits for a frame and takes all queued ones. Returns 0 if all senders are gone.
    pub(super) async fn pop_all(&mut self, into: &mut Vec<QueuedFrame>) -> usize {
        self.frames.recv_many(into, RPC_QUEUE_FRAMES).await
    }
}

impl Drop for FrameReceiver {
    fn drop(&mut self) {
        // Wakes the senders that wait for this capacity, so that they find the queue closed.
        self.capacity.per_connection.close();
    }
}
