//! What differs when the servers are those of another datacenter: its requests have their own bound, and fail at once
//! while none of its servers answers (D2).

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};

use super::health::Status;
use super::{Content, Forwarder, Inner, Servers};
use crate::error::{Error, Result};
use crate::gossip::Datacenter;
use crate::limits;
use crate::rpc::{Receiver, Sender, StreamKind};
use crate::world::World;

pub(super) struct Remote {
    datacenter: String,
    /// In bytes.
    room: Semaphore,
    open: AtomicU64,
}

/// The place of a request in the queue of its datacenter.
pub(super) struct Reservation<'a> {
    remote: &'a Remote,
    _room: SemaphorePermit<'a>,
}

impl Remote {
    pub fn reserve(&self, content: &Content) -> Result<Reservation<'_>> {
        let body = match content {
            Content::Whole(bytes) => u32::try_from(bytes.len()).unwrap_or(u32::MAX),
            Content::Once(_) => limits::CARRIED_WINDOW,
        };
        let full =
            |_| Error::Busy(format!("Too many requests wait for datacenter {}; repeat it later", self.datacenter));
        let room = self.room.try_acquire_many(body.saturating_add(limits::WAN_REQUEST_BYTES)).map_err(full)?;
        self.open.fetch_add(1, Ordering::Relaxed);
        Ok(Reservation { remote: self, _room: room })
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.remote.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Inner {
    /// The error for requests to a datacenter that is known to be down.
    pub(super) fn unreachable(&self) -> Option<Error> {
        let name = &self.remote.as_ref()?.datacenter;
        let down = self.known().into_iter().all(|server| self.health.status(server) == Status::Down);
        down.then(|| {
            Error::Retry(format!(
                "Datacenter {name} is unreachable: none of its servers answers on its WAN port (quorate members -wan). \
                 If it was built anew, force-leave -wan its former servers"
            ))
        })
    }
}

impl Forwarder {
    /// Creates the way from this server, which has this name, to another datacenter.
    pub(crate) fn to_datacenter(world: &World, name: &str, datacenter: &Datacenter) -> Forwarder {
        let room = Semaphore::new(limits::WAN_QUEUE_BYTES);
        let remote = Remote { datacenter: datacenter.name.clone(), room, open: AtomicU64::new(0) };
        Forwarder::start(world, &datacenter.identity, name, Servers::Gossip(datacenter.servers.clone()), Some(remote))
    }

    /// Whether it leads to the datacenter as gossip knows it now. One that has left and returned needs a new forwarder.
    pub(crate) fn leads_to(&self, datacenter: &Datacenter) -> bool {
        matches!(&self.inner.members, Servers::Gossip(members) if members.same_channel(&datacenter.servers))
    }

    /// The number of HTTP requests that wait for the other datacenter.
    pub fn queued(&self) -> u64 {
        self.inner.remote.as_ref().map_or(0, |remote| remote.open.load(Ordering::Relaxed))
    }

    /// Opens a stream to the healthiest server.
    ///
    /// # Errors
    /// [`Error::Retry`] if none can be reached.
    pub async fn stream(&self, kind: StreamKind) -> Result<(Sender, Receiver)> {
        let inner = &self.inner;
        inner.unreachable().map_or(Ok(()), Err)?;
        let (address, id) = inner.servers().into_iter().next().ok_or_else(super::retry::nobody)?;
        Ok(inner.pool.get(address, Some(id)).stream(kind.number()).await?)
    }
}
