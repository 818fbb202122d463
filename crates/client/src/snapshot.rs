//! Backups of the whole cluster.

#[doc(hidden)]
pub mod reported;

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::{Method, StatusCode};
use tokio::sync::mpsc;

use super::address::Address;
use super::http::{Http, Opened, Reply, Request};
use super::path::Path;
use crate::api::restore::ENCRYPTS_BACKUPS;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;

/// A backup as the agent sent it, not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Saved {
    /// The content of the file.
    pub archive: Bytes,
    /// The newest index in the backup.
    pub index: u64,
}

impl Http {
    /// Makes a backup. With `stale`, the agent uses its own state, however old it is. It may have
    /// 1 GiB, and [`Http::snapshot_download`] takes any size.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn snapshot_save(&self, stale: bool, datacenter: Option<&str>) -> Result<Saved> {
        let reply = self.send(save_request(stale, datacenter)).await?;
        if reply.status != StatusCode::OK {
            return Err(reply.error(self.address()));
        }
        let index = reply.number("x-consul-index").unwrap_or_default();
        Ok(Saved { archive: reply.body, index })
    }

    /// Replaces the whole content of the cluster with a backup. Returns the index of that moment, or 0 if the agent is
    /// not quorate.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent. `Unknown` if the backup may have been restored.
    pub async fn snapshot_restore(&self, archive: Bytes, datacenter: Option<&str>) -> Result<u64> {
        let request = Request::new(Method::PUT, path(datacenter).into());
        let request = Request { body: archive, patience: limits::SNAPSHOT_TIME, ..request };
        restored(&self.send(request).await?, self.address())
    }

    /// [`Http::snapshot_save`] in pieces, on a connection of its own.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn snapshot_download(&self, stale: bool, datacenter: Option<&str>) -> Result<Download> {
        match self.open(&save_request(stale, datacenter)).await? {
            Opened::Reply(reply) => Err(reply.error(self.address())),
            Opened::Stream(headers, body) => {
                let index = headers.get("x-consul-index").and_then(|index| index.to_str().ok()?.parse().ok());
                let (world, address, size) = (self.world().clone(), self.address().clone(), body.size_hint().exact());
                let (index, needs_encryption) = (index.unwrap_or_default(), headers.contains_key(ENCRYPTS_BACKUPS));
                Ok(Download { world, address, body, index, size, needs_encryption, failure: None })
            }
        }
    }

    /// [`Http::snapshot_restore`] in pieces, on a connection of its own. `size` is that of the whole file.
    ///
    /// # Errors
    /// `Retry` if the agent cannot be reached.
    pub async fn snapshot_upload(&self, size: u64, datacenter: Option<&str>) -> Result<Upload> {
        self.upload_to(path(datacenter), size).await
    }

    async fn upload_to(&self, path: Path, size: u64) -> Result<Upload> {
        let (sender, pieces) = mpsc::channel(1);
        let request = Request::new(Method::PUT, path.into());
        let reply = Box::pin(self.upload(&request, UploadBody { pieces, left: size }).await?);
        let (world, address) = (self.world().clone(), self.address().clone());
        Ok(Upload { world, address, pieces: sender, left: size, reply: Some(reply) })
    }
}

/// A backup that arrives in pieces, not checked. Dropping it ends the transfer.
pub struct Download {
    world: World,
    address: Address,
    body: Incoming,
    index: u64,
    size: Option<u64>,
    needs_encryption: bool,
    /// Why the transfer broke off. The body would end after that as if it were complete.
    failure: Option<String>,
}

impl Download {
    /// The newest index in the backup.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The size of the file. Consul does not name it.
    pub fn size(&self) -> Option<u64> {
        self.size
    }

    /// Whether the server encrypts its own backups. This one arrives plain.
    pub fn needs_encryption(&self) -> bool {
        self.needs_encryption
    }

    /// The next bytes of the file, or `None` after the last ones.
    ///
    /// # Errors
    /// `Retry` if the transfer breaks off, or stands still for two minutes.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(reason) = &self.failure {
                return Err(Error::Retry(format!(
                    "the backup from {} broke off: {reason}; save it again",
                    self.address
                )));
            }
            match self.world.timeout(limits::SNAPSHOT_STALL, self.body.frame()).await {
                Some(None) => return Ok(None),
                Some(Some(Ok(frame))) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
                Some(Some(Err(error))) => self.failure = Some(error.to_string()),
                None => self.failure = Some(format!("nothing came for {:?}", limits::SNAPSHOT_STALL)),
            }
        }
    }
}

/// A restore whose backup is sent in pieces. Dropping it before the last byte changes nothing in the cluster.
pub struct Upload {
    world: World,
    address: Address,
    pieces: mpsc::Sender<Bytes>,
    /// The bytes that are still to be sent.
    left: u64,
    /// `None` once it has come.
    reply: Option<Pin<Box<dyn Future<Output = Result<Reply>> + Send>>>,
}

impl Upload {
    /// Sends the next bytes of the file. It waits while the agent is behind.
    ///
    /// # Errors
    /// The refusal of the agent. `Retry` if the transfer breaks off, or stands still for two minutes. `Request` for more
    /// bytes than were announced. Nothing was restored in any of these cases.
    pub async fn send(&mut self, piece: Bytes) -> Result<()> {
        if piece.is_empty() {
            return Ok(());
        }
        let left = self.left.checked_sub(piece.len() as u64);
        let left = left.ok_or_else(|| Error::Request("the backup is larger than its announced size".into()))?;
        let reply = self.reply.as_mut().ok_or_else(ended)?;
        let sending = async {
            tokio::select! {
                biased;
                reply = reply => Some(reply),
                // If the connection has ended, the reply says why.
                Ok(()) = self.pieces.send(piece) => None,
            }
        };
        let reason = match self.world.timeout(limits::SNAPSHOT_STALL, sending).await {
            Some(None) => {
                self.left = left;
                return Ok(());
            }
            Some(Some(Ok(refusal))) => refusal.error(&self.address),
            Some(Some(Err(Error::Unknown(_)))) => self.broken("the connection has ended"),
            Some(Some(Err(error))) => error,
            None => self.broken(&format!("it took nothing for {:?}", limits::SNAPSHOT_STALL)),
        };
        self.reply = None;
        Err(reason)
    }

    /// Waits until the cluster has restored the backup. Returns the index of that moment, or 0 if the agent is not
    /// quorate.
    ///
    /// # Errors
    /// As [`Http::snapshot_restore`]. `Request` if bytes are missing.
    pub async fn finish(self) -> Result<u64> {
        let address = self.address.clone();
        restored(&self.into_reply().await?, &address)
    }

    async fn into_reply(self) -> Result<Reply> {
        let reply = self.reply.ok_or_else(ended)?;
        if self.left > 0 {
            return Err(Error::Request(format!("the backup is {} bytes smaller than its announced size", self.left)));
        }
        let (address, time) = (&self.address, limits::SNAPSHOT_TIME);
        let late =
            || Error::Unknown(format!("no answer of {address} within {time:?}; it may have restored the backup"));
        self.world.timeout(time, reply).await.ok_or_else(late)?
    }

    fn broken(&self, reason: &str) -> Error {
        Error::Retry(format!("cannot send the backup to {}: {reason}; nothing was restored", self.address))
    }
}

fn ended() -> Error {
    Error::Request("this upload has failed: begin another one".into())
}

/// The body of an [`Upload`]. hyper ends the connection if it is shorter than its size.
pub(super) struct UploadBody {
    pieces: mpsc::Receiver<Bytes>,
    left: u64,
}

impl Body for UploadBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let piece = ready!(self.pieces.poll_recv(cx));
        self.left -= piece.as_ref().map_or(0, |piece| piece.len() as u64);
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}

fn restored(reply: &Reply, address: &Address) -> Result<u64> {
    match reply.status {
        StatusCode::OK => Ok(reply.number("x-consul-index").unwrap_or_default()),
        _ => Err(reply.error(address)),
    }
}

fn save_request(stale: bool, datacenter: Option<&str>) -> Request {
    let path = if stale { path(datacenter).with("stale", None) } else { path(datacenter) };
    Request { patience: limits::SNAPSHOT_TIME, ..Request::new(Method::GET, path.into()) }
}

fn path(datacenter: Option<&str>) -> Path {
    let path = Path::new("/v1/snapshot".into());
    if datacenter.is_some() { path.with("dc", datacenter) } else { path }
}
