//! Reads and writes frames on a connection, for client and server. Every wait has a limit.

use bytes::{Buf, BufMut, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadHalf, WriteHalf};

use super::error::DisconnectReason;
use super::frame::{ECHO, FrameBatch, FrameType, HEAD, RpcFrame, RpcFrameHeader};
use super::queue::{FrameReceiver, QueuedFrame, SharedCapacity};
use super::watchdog::ReusableTimeout;
use crate::limits;
use crate::limits::KIB;
use crate::world::{BoxStream, World};

/// Bytes that each connection reads at once while frames are small.
const RPC_READ_BUFFER: usize = 16 * KIB;

/// Splits a connection after the handshake. `capacity` limits the memory of received frames.
pub(super) fn split(
    world: &World,
    stream: BoxStream,
    capacity: SharedCapacity,
) -> (FrameReader<ReadHalf<BoxStream>>, WriteHalf<BoxStream>) {
    let (read, write) = tokio::io::split(stream);
    let reader = BufReader::with_capacity(RPC_READ_BUFFER, read);
    (FrameReader { world: world.clone(), reader, capacity, silence: ReusableTimeout::new(limits::RPC_SILENCE) }, write)
}

/// Reads frames from a stream of bytes.
pub(super) struct FrameReader<R> {
    world: World,
    reader: BufReader<R>,
    capacity: SharedCapacity,
    silence: ReusableTimeout,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// The next frame, except pings that ask for no reply. Waits for capacity before it reads the body, which must then
    /// arrive within [`limits::RPC_FRAME`]. If the future is dropped, the reader cannot be used any more.
    pub(super) async fn next(&mut self) -> Result<QueuedFrame, DisconnectReason> {
        loop {
            let mut head = [0; HEAD];
            self.fill(&mut head.as_mut_slice(), HEAD).await?;
            let head = RpcFrameHeader::decode(&head)?;
            if head.what == FrameType::Ping && head.len == 0 && head.kind != ECHO {
                continue;
            }
            let permit = self.capacity.take(head.len).await;
            let mut body = Vec::with_capacity(head.len);
            let world = self.world.clone();
            let filled = world.timeout(limits::RPC_FRAME, self.fill(&mut body, head.len)).await;
            filled.unwrap_or(Err(DisconnectReason::Slow))?;
            debug_assert_eq!(body.len(), head.len, "a frame is passed on with a part of its body");
            return Ok(QueuedFrame { frame: head.with(Bytes::from(body))?, permit });
        }
    }

    /// Reads exactly `len` bytes. The limit for silence begins again with each byte.
    async fn fill(&mut self, into: &mut impl BufMut, len: usize) -> Result<(), DisconnectReason> {
        let mut into = into.limit(len);
        while into.has_remaining_mut() {
            match self.silence.guard(&self.world, self.reader.read_buf(&mut into)).await {
                None => return Err(DisconnectReason::Silent),
                Some(Ok(0)) => return Err(DisconnectReason::Closed),
                Some(read) => drop(read?),
            }
        }
        Ok(())
    }
}

/// Writes all queued frames at once, and a ping when there are none. Returns when all senders of the queue are gone and
/// it is empty, and says whether the last frame was an [`FrameType::End`].
pub(super) async fn write_queue(
    world: &World,
    writer: &mut (impl AsyncWrite + Unpin),
    queue: &mut FrameReceiver,
) -> Result<bool, DisconnectReason> {
    let mut taken = Vec::new();
    let mut batch = FrameBatch::default();
    let mut ended = false;
    let mut pause = ReusableTimeout::new(limits::RPC_PING);
    loop {
        debug_assert!(taken.is_empty() && !batch.has_remaining(), "a frame is sent twice, or only in part");
        // `Some(0)` means that all senders are gone, and `None` that nothing was queued for `RPC_PING`.
        match pause.guard(world, queue.pop_all(&mut taken)).await {
            Some(0) => return Ok(ended),
            Some(_) => taken.iter().for_each(|queued| batch.push(&queued.frame)),
            None => batch.push(&RpcFrame::empty(FrameType::Ping, 0)),
        }
        ended = taken.last().map_or(ended, |queued| queued.frame.what == FrameType::End);
        write(world, writer, &mut batch).await?;
        // This frees the frames' capacity. It comes after the write, so that bytes count until the peer has taken them.
        taken.clear();
    }
}

/// Sends pings until the future is dropped.
pub(super) async fn write_pings(world: &World, writer: &mut (impl AsyncWrite + Unpin)) -> Result<(), DisconnectReason> {
    let mut batch = FrameBatch::default();
    loop {
        world.sleep(limits::RPC_PING).await;
        batch.push(&RpcFrame::empty(FrameType::Ping, 0));
        write(world, writer, &mut batch).await?;
    }
}

async fn write(
    world: &World,
    writer: &mut (impl AsyncWrite + Unpin),
    batch: &mut FrameBatch,
) -> Result<(), DisconnectReason> {
    while batch.has_remaining() {
        match world.timeout(limits::RPC_STALL, writer.write_buf(batch)).await {
            None => return Err(DisconnectReason::Stalled),
            Some(Ok(0)) => return Err(DisconnectReason::Closed),
            Some(written) => drop(written?),
        }
    }
    world
        .timeout(limits::RPC_STALL, writer.flush())
        .await
        .ok_or(DisconnectReason::Stalled)?
        .map_err(DisconnectReason::from)
}
