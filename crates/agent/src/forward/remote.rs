//! What differs when the servers are those of another datacenter: its requests have their own bound, and fail at once
//! while none of its servers responds (D2).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::health::ServerProbeStatus;
use super::witness::RollbackWitness;
use super::{ForwardedBody, Forwarder, ForwarderInner, ServerListSource};
use crate::budget::BudgetClient;
use crate::error::{Error, Result};
use crate::gossip::RemoteDatacenter;
use crate::rpc::table::StreamType;
use crate::rpc::{StreamReceiver, StreamSender};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{ProblemKind, World};
use crate::{busy, limits};

/// Bytes that each request is charged against `WAN_QUEUE_BYTES`, in addition to its body.
const WAN_REQUEST_BYTES: u32 = 8 * 1024;

pub(super) struct RemoteDatacenterQueue {
    datacenter: String,
    queued: Mutex<QueuedBytes>,
    open: AtomicU64,
}

/// In bytes.
#[derive(Default)]
struct QueuedBytes {
    all: usize,
    /// `None` is this server itself.
    by_client: BTreeMap<Option<BudgetClient>, usize>,
}

/// The place of a request in the queue of its datacenter.
pub(super) struct QueueReservation<'a> {
    remote: &'a RemoteDatacenterQueue,
    client: Option<BudgetClient>,
    bytes: usize,
}

impl RemoteDatacenterQueue {
    fn new(datacenter: &str) -> RemoteDatacenterQueue {
        RemoteDatacenterQueue { datacenter: datacenter.into(), queued: Mutex::default(), open: AtomicU64::new(0) }
    }

    fn queued(&self) -> MutexGuard<'_, QueuedBytes> {
        self.queued.locked()
    }

    /// Reserves room for a request in the queue of the datacenter. A client may take three quarters of what the other
    /// clients have left, so that it never fills the queue alone.
    pub fn reserve(&self, client: Option<BudgetClient>, content: &ForwardedBody) -> Result<QueueReservation<'_>> {
        let body = match content {
            ForwardedBody::Whole(bytes) => bytes.len(),
            // The size of a streamed body is unknown, so it counts as one flow-control window.
            ForwardedBody::Once(_) => limits::CARRIED_WINDOW as usize,
        };
        let (bytes, mut queued) = (body + WAN_REQUEST_BYTES as usize, self.queued());
        let of_client = queued.by_client.get(&client).copied().unwrap_or(0);
        if of_client + bytes > (limits::WAN_QUEUE_BYTES - (queued.all - of_client)) / 4 * 3 {
            let name = &self.datacenter;
            return Err(busy::client_excess(format!("Too many requests wait for datacenter {name}; repeat it later")));
        }
        queued.all += bytes;
        queued.by_client.insert(client, of_client + bytes);
        self.open.fetch_add(1, Ordering::Relaxed);
        debug_assert!(queued.all <= limits::WAN_QUEUE_BYTES, "the queue of a datacenter is too long");
        expensive_check(|| {
            debug_assert_eq!(queued.all, queued.by_client.values().sum::<usize>(), "the queue is miscounted");
        });
        Ok(QueueReservation { remote: self, client, bytes })
    }
}

impl Drop for QueueReservation<'_> {
    fn drop(&mut self) {
        self.remote.open.fetch_sub(1, Ordering::Relaxed);
        let mut queued = self.remote.queued();
        debug_assert!(
            queued.by_client.get(&self.client) >= Some(&self.bytes),
            "a client frees more than it has reserved"
        );
        queued.all -= self.bytes;
        if let Some(of_client) = queued.by_client.remove(&self.client).filter(|of_client| *of_client > self.bytes) {
            queued.by_client.insert(self.client, of_client - self.bytes);
        }
    }
}

impl ForwarderInner {
    /// The error for requests to a datacenter that is known to be down.
    pub(super) fn unreachable(&self) -> Option<Error> {
        let name = &self.remote.as_ref()?.datacenter;
        let down = self.known().into_iter().all(|server| self.health.status(server) == ServerProbeStatus::Down);
        down.then(|| {
            probe!("a request for an unreachable datacenter fails at once");
            let error = Error::Retry(format!(
                "Datacenter {name} is unreachable: none of its servers answers on its WAN port (quorate members -wan). \
                 If it was built anew, force-leave -wan its former servers"
            ));
            self.world.problems().report(ProblemKind::ServerUnreachable, format_args!("datacenter {name}"), &error);
            error
        })
    }
}

impl Forwarder {
    /// Creates the forwarder from this server to another datacenter. `name` is this server's node name.
    pub(crate) fn to_datacenter(world: &World, name: &str, datacenter: &RemoteDatacenter) -> Forwarder {
        let remote = RemoteDatacenterQueue::new(&datacenter.name);
        Forwarder::start(
            world,
            &datacenter.identity,
            name,
            ServerListSource::Gossip(datacenter.servers.clone()),
            Some(remote),
            Some(RollbackWitness::default()),
        )
    }

    /// Whether it leads to the datacenter as gossip knows it now. One that has left and returned needs a new forwarder.
    pub(crate) fn leads_to(&self, datacenter: &RemoteDatacenter) -> bool {
        matches!(&self.inner.members, ServerListSource::Gossip(members) if members.same_channel(&datacenter.servers))
    }

    /// The number of HTTP requests that wait for the other datacenter.
    pub fn queued(&self) -> u64 {
        self.inner.remote.as_ref().map_or(0, |remote| remote.open.load(Ordering::Relaxed))
    }

    /// Opens a stream to the healthiest server.
    ///
    /// # Errors
    /// [`Error::Retry`] if none can be reached.
    pub(crate) async fn open_stream(&self, kind: StreamType) -> Result<(StreamSender, StreamReceiver)> {
        let inner = &self.inner;
        inner.obstacle().map_or(Ok(()), Err)?;
        let (address, id) = inner.servers().into_iter().next().ok_or_else(super::retry::nobody)?;
        Ok(inner.pool.get(address, Some(id)).stream(kind.number()).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_leaves_the_others_a_part_of_the_queue() {
        let (remote, content) = (RemoteDatacenterQueue::new("dc2"), ForwardedBody::nothing());
        let fill = |token| {
            let client = Some(BudgetClient::Token(uuid::Uuid::from_u128(token)));
            Vec::from_iter(std::iter::from_fn(|| remote.reserve(client, &content).ok()))
        };
        let (first, second) = (fill(1), fill(2));
        assert_eq!([first.len(), second.len()], [9_216, 2_304]);
        drop((first, second));
        assert!(remote.queued().all == 0 && remote.queued().by_client.is_empty());
    }
}
