//! Lets clients take turns for the log, and bounds what is admitted but not applied yet.
//!
//! Small and large writes have an [`AdmissionLane`] each, so a small write never waits here for a large one. Within a
//! lane, every client has its own queue, and the queues are served in turn. One client may have [`limits::CLIENT_WORK`]
//! in a lane. So a write finds at most one heavy entry of each other client before it in the log.
//!
//! A burst waits, and overload is refused at once. A client's queue counts as overloaded while its oldest write has
//! waited for [`limits::BACKLOG_AGE`]. No further write joins it then. That refuses only the client whose queue it is.
//!
//! The leader's own entries, heartbeats and renewals do not come here. Start with [`TwoLaneProposalGate::admit`].
//!
//! A client may have only one very heavy entry in the log, and its permit returns only when that entry is applied or
//! discarded. The end of a session or lease with 2,000 keys or more counts as very heavy, because counting further
//! would hold up a worker. A follower also lets its clients take turns before it forwards their writes. It names a
//! client without a token by a hash of its address and agent.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_base::probe::expensive_check;
use tokio::sync::oneshot;
use uuid::Uuid;

use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::state::acl::ANONYMOUS;
use crate::state::{Command, EntryCaller, State};
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, ProblemKind, World};
use crate::{busy, limits};

/// A write with more bytes, or more rows, is *large*. Large writes have their own queues, so small ones pass them.
const SMALL_WRITE_BYTES: usize = 16 * KIB;
const SMALL_WRITE_ROWS: usize = 64;

/// Whose turn a write takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProposalClient {
    Token(Uuid),
    /// A client without a token. See `ClientHost::id`.
    Host(u64),
    /// This server (`None`) or a follower, for its own writes and those whose client it does not name.
    Server(Option<Uuid>),
}

impl ProposalClient {
    pub(super) fn of(caller: Option<EntryCaller>, host: Option<u64>, follower: Option<Uuid>) -> ProposalClient {
        let token = caller.and_then(|caller| caller.token).filter(|token| *token != ANONYMOUS);
        token.map(ProposalClient::Token).or(host.map(ProposalClient::Host)).unwrap_or(ProposalClient::Server(follower))
    }
}

/// What writes take, or what a lane has capacity for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ProposalCost {
    commands: usize,
    /// Rounded down, so that only `commands` limits the smallest writes.
    kib: usize,
    /// In rows, as [`State::work`] counts them.
    work: usize,
}

impl ProposalCost {
    pub(super) fn of(state: &State, command: &Command, size: usize) -> ProposalCost {
        ProposalCost::new(size, state.own_work(command, limits::CLIENT_WORK))
    }

    fn new(bytes: usize, rows: usize) -> ProposalCost {
        let work = (rows + bytes / limits::APPLY_ROW_BYTES).min(limits::CLIENT_WORK);
        ProposalCost { commands: 1, kib: bytes / limits::KIB, work }
    }

    pub(super) fn is_large(self) -> bool {
        self.kib > SMALL_WRITE_BYTES / limits::KIB || self.work > SMALL_WRITE_ROWS
    }

    /// Combines two costs field by field.
    fn zip(self, other: ProposalCost, each: impl Fn(usize, usize) -> usize) -> ProposalCost {
        ProposalCost {
            commands: each(self.commands, other.commands),
            kib: each(self.kib, other.kib),
            work: each(self.work, other.work),
        }
    }
}

pub(super) struct TwoLaneProposalGate {
    small: Arc<AdmissionLane>,
    large: Arc<AdmissionLane>,
}

struct AdmissionLane {
    capacity: ProposalCost,
    ledger: Mutex<AdmissionLedger>,
}

#[derive(Default)]
struct AdmissionLedger {
    used: ProposalCost,
    /// Only those with an admitted or a waiting write.
    shares: BTreeMap<ProposalClient, ClientAdmissionQueue>,
    /// The clients with a waiting write. The first one is next.
    round_robin: VecDeque<ProposalClient>,
    /// The last ticket. Each write gets the next number when it joins the lane.
    tickets: u64,
}

#[derive(Default)]
struct ClientAdmissionQueue {
    /// The work of this client's admitted writes.
    work: usize,
    /// By ticket, so the oldest comes first.
    queue: BTreeMap<u64, AdmissionWaiter>,
}

struct AdmissionWaiter {
    cost: ProposalCost,
    since: Instant,
    admitted: oneshot::Sender<()>,
}

/// A write's position in its queue, and then its part of the lane. Dropping it gives up either.
pub(super) struct AdmissionPermit {
    lane: Arc<AdmissionLane>,
    client: ProposalClient,
    cost: ProposalCost,
    ticket: u64,
}

/// Signals that a queued write is admitted, which makes its permit valid. `None` if it was admitted at once.
type AdmissionReceiver = Option<oneshot::Receiver<()>>;

impl TwoLaneProposalGate {
    /// Splits the capacity for `commands` writes with `bytes` in total between the two lanes.
    pub(super) fn new(commands: usize, bytes: usize) -> TwoLaneProposalGate {
        let lane = |commands, bytes: usize, clients: usize| {
            let capacity = ProposalCost { commands, kib: bytes / limits::KIB, work: clients * limits::CLIENT_WORK };
            Arc::new(AdmissionLane { capacity, ledger: Mutex::default() })
        };
        // Large writes get an eighth of the commands and three quarters of the bytes. Small ones get the rest.
        let (large_commands, small_bytes) = (commands / 8, bytes / 4);
        TwoLaneProposalGate {
            small: lane(commands - large_commands, small_bytes, limits::HEAVY_ENTRIES),
            large: lane(large_commands, bytes - small_bytes, limits::HEAVY_ENTRIES),
        }
    }

    /// # Errors
    /// [`Error::Busy`] if the client's queue is overloaded, or if its turn does not come within
    /// [`limits::ADMISSION_WAIT`].
    pub(super) async fn admit(
        &self,
        world: &World,
        client: ProposalClient,
        cost: ProposalCost,
    ) -> Result<AdmissionPermit> {
        let (permit, wait) = self.join(client, cost, || world.clock.now()).ok_or_else(busy)?;
        if let Some(wait) = wait {
            world.timeout(limits::ADMISSION_WAIT, wait).await.and_then(Result::ok).ok_or_else(busy)?;
        }
        Ok(permit)
    }

    /// Whether any write waits.
    pub(super) fn is_waiting(&self) -> bool {
        [&self.small, &self.large].iter().any(|lane| !lane.ledger.locked().round_robin.is_empty())
    }

    #[cfg(test)]
    pub(super) fn admitted(&self) -> usize {
        [&self.small, &self.large].iter().map(|lane| lane.ledger.locked().used.commands).sum()
    }

    /// Admits a write at once if nobody waits and it fits, and else queues it. `None` if its client's queue is
    /// overloaded.
    fn join(
        &self,
        client: ProposalClient,
        cost: ProposalCost,
        now: impl FnOnce() -> Instant,
    ) -> Option<(AdmissionPermit, AdmissionReceiver)> {
        let lane = if cost.is_large() { &self.large } else { &self.small };
        // An entry can be larger than the lane. It then takes all of it.
        let cost = cost.zip(lane.capacity, usize::min);
        let mut ledger = lane.ledger.locked();
        ledger.tickets += 1;
        let AdmissionLedger { used, shares, round_robin, tickets } = &mut *ledger;
        let (share, ticket) = (shares.entry(client).or_default(), *tickets);
        let mut wait = None;
        if round_robin.is_empty() && share.has_capacity(cost) && lane.has_capacity(*used, cost) {
            share.charge(used, cost);
        } else {
            let since = now();
            match share.queue.values().next() {
                Some(oldest) if since.since(oldest.since) >= limits::BACKLOG_AGE => return None,
                Some(_) => {}
                // This is the client's only waiting write, so the client has no turn yet.
                None => round_robin.push_back(client),
            }
            let (admitted, receiver) = oneshot::channel();
            share.queue.insert(ticket, AdmissionWaiter { cost, since, admitted });
            wait = Some(receiver);
            lane.serve(&mut ledger);
        }
        expensive_check(|| lane.assert_balanced(&ledger));
        Some((AdmissionPermit { lane: lane.clone(), client, cost, ticket }, wait))
    }
}

impl AdmissionLane {
    /// Whether `used` plus `cost` stays within the lane's capacity in every field.
    fn has_capacity(&self, used: ProposalCost, cost: ProposalCost) -> bool {
        let sum = used.zip(cost, usize::saturating_add);
        sum.zip(self.capacity, usize::min) == sum
    }

    /// The sums equal a recount, and exactly the clients with a waiting write have a turn.
    fn assert_balanced(&self, AdmissionLedger { used, shares, round_robin, .. }: &AdmissionLedger) {
        assert_eq!(used.zip(self.capacity, usize::min), *used, "a lane exceeds its capacity");
        assert_eq!(used.work, shares.values().map(|share| share.work).sum::<usize>(), "the admitted work is wrong");
        assert!(
            used.work > 0 || (*used == ProposalCost::default() && round_robin.is_empty()),
            "an idle lane is charged, or lets a write wait"
        );
        for (client, share) in shares {
            assert!(share.work <= limits::CLIENT_WORK, "{client:?} exceeds its share");
            assert!(share.work > 0 || !share.queue.is_empty(), "{client:?} is idle, and keeps its share");
        }
        let waiting = shares.iter().filter(|(_, share)| !share.queue.is_empty()).map(|(client, _)| client);
        let mut round_robin = Vec::from_iter(round_robin);
        round_robin.sort_unstable();
        assert!(waiting.eq(round_robin), "the turns are not those of the waiting clients");
    }

    /// Admits one write of each client in turn, while there is capacity.
    fn serve(&self, AdmissionLedger { used, shares, round_robin, .. }: &mut AdmissionLedger) {
        // `position` is the client to try next. `passed` counts the writes that were skipped for lack of bytes.
        let (mut position, mut passed) = (0, 0);
        while let Some(&client) = round_robin.get(position)
            && let Some(share) = shares.get_mut(&client)
            && let Some(cost) = share.queue.values().next().map(|oldest| oldest.cost)
        {
            // This client has used up its own share, which must not hold up the others.
            if !share.has_capacity(cost) {
                position += 1;
                continue;
            }
            // Stop if the lane lacks commands or work for this write. If smaller ones passed it, it might never fit.
            if !self.has_capacity(*used, ProposalCost { kib: 0, ..cost }) || passed >= limits::BUDGET_SCAN {
                return;
            }
            // Skip a write that lacks only bytes, because those can stay taken until a checkpoint. Only writes below 1
            // KiB, such as deletions, may pass it, because they count no bytes.
            if cost.kib > 0 && (passed > 0 || !self.has_capacity(*used, cost)) {
                (position, passed) = (position + 1, passed + 1);
                continue;
            }
            share.charge(used, cost);
            if let Some((_, waiter)) = share.queue.pop_first() {
                let _ = waiter.admitted.send(());
            }
            // The client has had its turn. If it has more writes, it goes to the back.
            round_robin.remove(position);
            round_robin.extend((!share.queue.is_empty()).then_some(client));
        }
    }
}

impl ClientAdmissionQueue {
    fn has_capacity(&self, cost: ProposalCost) -> bool {
        self.work + cost.work <= limits::CLIENT_WORK
    }

    fn charge(&mut self, used: &mut ProposalCost, cost: ProposalCost) {
        self.work += cost.work;
        *used = used.zip(cost, usize::saturating_add);
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let mut ledger = self.lane.ledger.locked();
        let AdmissionLedger { used, shares, round_robin, .. } = &mut *ledger;
        debug_assert!(shares.contains_key(&self.client), "a permit has outlived its share");
        let Some(share) = shares.get_mut(&self.client) else { return };
        // A write that is not in the queue was admitted, so its cost is given back.
        if share.queue.remove(&self.ticket).is_none() {
            share.work -= self.cost.work;
            *used = used.zip(self.cost, usize::saturating_sub);
        } else if share.queue.is_empty() {
            round_robin.retain(|other| *other != self.client);
        }
        // Each write counts some work, so a share without work has no admitted write.
        if share.work == 0 && share.queue.is_empty() {
            shares.remove(&self.client);
        }
        self.lane.serve(&mut ledger);
        expensive_check(|| self.lane.assert_balanced(&ledger));
    }
}

fn busy() -> Error {
    let reason =
        "write refused: too many are waiting for their turn on this server; send fewer or smaller ones at once";
    busy::reported_as(ProblemKind::Overloaded, reason)
}
