//! A connection to a server of ZooKeeper's protocol, frame by frame. `quorate zookeeper import` reads with it.
//!
//! It neither pings nor reconnects. The caller bounds each wait.

use std::io;

use bytes::Bytes;
use tokio::io::AsyncWriteExt;

pub use super::sasl::sasl_response;
use super::wire::{ConnectHandshake, FrameBuffer, JuteReader, JuteWriter, MalformedFrame};
use crate::limits;
use crate::world::BoxStream;

pub struct ZooKeeperFrameClient {
    stream: BoxStream,
    frames: FrameBuffer,
    unsent: JuteWriter,
}

/// A reply or an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplyFrame {
    pub xid: i32,
    pub zxid: u64,
    pub error: i32,
    pub body: Bytes,
}

impl ReplyFrame {
    pub fn fields(&self) -> JuteReader<'_> {
        JuteReader(&self.body)
    }
}

impl From<MalformedFrame> for io::Error {
    fn from(MalformedFrame: MalformedFrame) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, MalformedFrame)
    }
}

impl ZooKeeperFrameClient {
    /// Does the handshake for a client that has seen a zxid, and returns the server's response.
    pub async fn connect(
        stream: BoxStream,
        zxid: u64,
        hello: &ConnectHandshake,
    ) -> io::Result<(ZooKeeperFrameClient, ConnectHandshake)> {
        let mut client = ZooKeeperFrameClient { stream, frames: FrameBuffer::default(), unsent: JuteWriter::default() };
        client.unsent.frame(|out| hello.write(out.int(0).unsigned(zxid)));
        client.flush().await?;
        let frame = client.frame().await?;
        let fields = &mut JuteReader(&frame);
        let response = fields.int().and_then(|_version| ConnectHandshake::read(fields))?;
        Ok((client, response))
    }

    /// Adds a request to those that [`ZooKeeperFrameClient::flush`] sends.
    pub fn queue(&mut self, xid: i32, opcode: i32, fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) {
        self.unsent.frame(|out| _ = fields(out.int(xid).int(opcode)));
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all(&std::mem::take(&mut self.unsent).0).await?;
        self.stream.flush().await
    }

    /// Nothing is lost if the future is dropped.
    pub async fn receive(&mut self) -> io::Result<ReplyFrame> {
        let frame = self.frame().await?;
        let fields = &mut JuteReader(&frame);
        Ok(ReplyFrame {
            xid: fields.int()?,
            zxid: fields.unsigned()?,
            error: fields.int()?,
            body: frame.slice_ref(fields.0),
        })
    }

    async fn frame(&mut self) -> io::Result<Bytes> {
        loop {
            match self.frames.take(limits::ZOOKEEPER_REPLY)? {
                Some(frame) => return Ok(frame),
                None => self.frames.fill(&mut self.stream).await?,
            }
        }
    }
}
