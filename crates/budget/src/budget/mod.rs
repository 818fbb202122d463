//! Shares the memory, the streams and the waits of a node between its clients. It knows no protocol.
//!
//! Each [`BudgetResource`] has a capacity, which follows from the node's [`NodeMemory`]. A protocol takes a
//! [`BudgetPermit`] from the [`BudgetAccount`] of a request before it allocates, and dropping the permit gives the
//! amount back.
//!
//! The shares are dynamic thresholds, as in the buffers of a switch: a holder may take more only while all that it holds
//! stays within a multiple of what would be left for the others. So one client can use much but never all. The rule
//! applies to all clients without a token together, then to each client, and then to each of its connections.
//!
//! Each connection also has a small allowance outside of the capacity. It needs no lock and is always there, so ordinary
//! requests and renewals go on while a budget is exhausted. The number of connections bounds its sum.
//!
//! The charges make refusals fair, but a node's safety does not depend on them. New work is admitted by the memory that is
//! really used (`gauge.rs`, `admission.rs`), and the backstop can close any connection (`eviction.rs`, `pace.rs`). A holder that has
//! stopped reading loses its part to whoever waits for it (`backlog.rs`).
//!
//! Start with [`BudgetAccount::acquire`] and `BudgetLedger::available`.

pub mod admission;
pub mod backlog;
pub mod charged;
pub mod eviction;
pub mod gauge;
mod memory;
pub mod pace;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_base::probe::expensive_check;
use tokio::sync::oneshot;
use uuid::Uuid;

use self::admission::OpenWaits;
use self::backlog::SendBacklog;
use self::eviction::{EvictionSignal, ReclaimableMemory};
use self::gauge::MemoryGauge;
use self::pace::WorkPacer;
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{FaultPoint, Instant, World};
use crate::{busy, limits};

pub use self::memory::NodeMemory;

/// Small events are charged while their connection has more unsent bytes than this.
const EVENT_BACKLOG: usize = 64 * KIB;
/// A waiting request also polls for capacity, at an interval that doubles from the first value to the second.
const BUDGET_RETRY: Duration = Duration::from_millis(20);
const MAX_BUDGET_RETRY: Duration = Duration::from_secs(1);
/// Each memory budget divided by this number is available however full the memory is.
const BUDGET_FLOOR_DIVISOR: usize = 16;

/// What clients compete for. Whoever holds a permit waits only for a later resource, so no waits form a cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BudgetResource {
    /// Open requests of connections that can have thousands of them.
    Streams,
    /// Blocking queries, event streams and watches.
    Waits,
    /// Bytes of requests as they arrive.
    Requests,
    /// Bytes of what is built from a request while it is served.
    Decoded,
    /// Bytes of responses and events that are not sent yet.
    Responses,
    /// Bytes of the watches of ZooKeeper's clients, and of their events.
    Watches,
}

const RESOURCES: usize = BudgetResource::ALL.len();

impl BudgetResource {
    pub const ALL: [BudgetResource; 6] = [
        BudgetResource::Streams,
        BudgetResource::Waits,
        BudgetResource::Requests,
        BudgetResource::Decoded,
        BudgetResource::Responses,
        BudgetResource::Watches,
    ];

    /// The label in metrics.
    pub fn name(self) -> &'static str {
        ["streams", "waits", "request_bytes", "decoded_bytes", "answer_bytes", "watch_bytes"][self as usize]
    }

    fn is_memory(self) -> bool {
        !matches!(self, BudgetResource::Streams | BudgetResource::Waits)
    }

    /// The bytes of memory for an amount of 1.
    fn unit(self) -> u64 {
        if self.is_memory() { 1 } else { limits::WAIT_MEMORY }
    }
}

/// Who is charged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BudgetClient {
    /// A valid token, by its accessor.
    Token(Uuid),
    /// A client that needs no token, such as any while access control is off.
    Host(ClientHost),
    /// A client without a valid token while access control is on. All of these share a part of each capacity.
    Anonymous(ClientHost),
}

impl BudgetClient {
    /// For an operator.
    pub fn describe(self) -> String {
        match self {
            BudgetClient::Token(accessor) => format!("the token with the accessor {accessor}"),
            BudgetClient::Host(ClientHost(Some(address), _))
            | BudgetClient::Anonymous(ClientHost(Some(address), _)) => address.to_string(),
            BudgetClient::Host(_) | BudgetClient::Anonymous(_) => "an agent".into(),
        }
    }
}

/// An address, as one agent sees it. Every host has its own loopback address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientHost(Option<IpAddr>, u64);

impl ClientHost {
    pub fn new(address: Option<IpAddr>, agent: &str) -> ClientHost {
        // FNV-1a. Agents whose names collide only share a budget.
        let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        ClientHost(address.map(|address| address.to_canonical()), agent.bytes().fold(0xcbf2_9ce4_8422_2325, mix))
    }
}

/// The budgets of one node, for all its protocols.
pub struct ClientBudgets {
    world: World,
    /// That of the start, from which the capacities follow.
    memory: NodeMemory,
    budgets: [ResourceBudget; RESOURCES],
    connections: AtomicU64,
    pub gauge: Arc<MemoryGauge>,
    waits: OpenWaits,
    restores: AtomicUsize,
    pub pace: WorkPacer,
    reclaimable: ReclaimableMemory,
}

#[derive(Default)]
struct ResourceBudget {
    capacity: usize,
    ledger: Mutex<BudgetLedger>,
    /// A copy of [`BudgetLedger::used`] that needs no lock.
    used: AtomicUsize,
    refusals: AtomicU64,
}

/// The metrics of one resource. Allowances are not in them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct BudgetUsage {
    pub used: usize,
    pub waiting: usize,
    pub refusals: u64,
}

impl ClientBudgets {
    pub fn new(world: &World) -> Arc<ClientBudgets> {
        let memory = NodeMemory::of(world);
        let budgets = BudgetResource::ALL
            .map(|resource| ResourceBudget { capacity: memory.capacity(resource), ..ResourceBudget::default() });
        let (gauge, waits, pace, reclaimable) = Default::default();
        Arc::new(ClientBudgets {
            world: world.clone(),
            memory,
            budgets,
            connections: 0.into(),
            gauge,
            waits,
            restores: 0.into(),
            pace,
            reclaimable,
        })
    }

    pub fn memory(&self) -> NodeMemory {
        self.memory
    }

    /// For a connection that a port has accepted.
    pub fn connection(self: &Arc<Self>) -> BudgetConnection {
        let connection = self.open(false);
        connection.0.enlist();
        connection
    }

    /// For one request that another node has forwarded. Nothing here bounds their number, so each of their waits counts.
    pub fn forwarded(self: &Arc<Self>) -> BudgetConnection {
        self.open(true)
    }

    fn open(self: &Arc<Self>, is_forwarded: bool) -> BudgetConnection {
        let (budgets, id) = (self.clone(), self.connections.fetch_add(1, Relaxed));
        let (is_late, has_waited, allowed, queued, backlog, eviction) = Default::default();
        BudgetConnection(Arc::new(OpenConnection {
            budgets,
            id,
            is_forwarded,
            is_late,
            has_waited,
            allowed,
            queued,
            backlog,
            eviction,
        }))
    }

    pub fn usage(&self, resource: BudgetResource) -> BudgetUsage {
        let budget = &self.budgets[resource as usize];
        let ledger = budget.lock();
        let used = ledger.used + ledger.overdrawn.iter().flat_map(BTreeMap::values).sum::<usize>();
        BudgetUsage { used, waiting: ledger.waiters.len(), refusals: budget.refusals.load(Relaxed) }
    }
}

impl ResourceBudget {
    fn lock(&self) -> MutexGuard<'_, BudgetLedger> {
        self.ledger.locked()
    }
}

/// One connection. Clones share it.
#[derive(Clone)]
pub struct BudgetConnection(Arc<OpenConnection>);

struct OpenConnection {
    budgets: Arc<ClientBudgets>,
    id: u64,
    is_forwarded: bool,
    /// See [`admission::mark_late`].
    is_late: AtomicBool,
    has_waited: AtomicBool,
    /// The used part of each allowance.
    allowed: [AtomicUsize; RESOURCES],
    /// The requests in [`BudgetAccount::acquire_queued`].
    queued: AtomicUsize,
    backlog: SendBacklog,
    eviction: EvictionSignal,
}

impl BudgetConnection {
    /// Requests of several clients can come over one connection.
    pub fn account(self, client: BudgetClient) -> BudgetAccount {
        BudgetAccount { connection: self.0, client }
    }
}

/// A client on a connection.
#[derive(Clone)]
pub struct BudgetAccount {
    connection: Arc<OpenConnection>,
    client: BudgetClient,
}

/// An amount of a resource. Dropping it gives the amount back. The default has nothing.
#[derive(Default)]
pub struct BudgetPermit(Option<(BudgetAccount, BudgetResource, PermitCharge)>);

#[derive(Clone, Copy)]
enum PermitCharge {
    Allowance(usize),
    Ledger(usize),
}

impl BudgetAccount {
    /// Takes an amount if the share has capacity for it now.
    pub fn try_acquire(&self, resource: BudgetResource, amount: usize) -> Option<BudgetPermit> {
        if self.connection.budgets.world.entropy.fault_at(FaultPoint::Budget).is_some() {
            return None;
        }
        self.within_allowance(resource, amount)
            .or_else(|| self.take(&mut self.budget(resource).lock(), resource, amount))
    }

    /// Takes an amount or refuses it, without a wait. For resources whose permits are held too long to wait for them.
    ///
    /// # Errors
    /// [`Error::Busy`] if the share has no capacity.
    pub fn acquire_now(&self, resource: BudgetResource, amount: usize) -> Result<BudgetPermit> {
        self.try_acquire(resource, amount).ok_or_else(|| self.refuse(resource))
    }

    /// Takes an amount, and waits for it if necessary. The caller must hold little memory meanwhile.
    ///
    /// # Errors
    /// [`Error::Busy`] after [`limits::BUDGET_WAIT`].
    pub async fn acquire(&self, resource: BudgetResource, amount: usize) -> Result<BudgetPermit> {
        if let Some(permit) = self.try_acquire(resource, amount) {
            return Ok(permit);
        }
        let waiting = self.connection.budgets.world.timeout(limits::BUDGET_WAIT, self.wait(resource, amount));
        Box::pin(waiting).await.ok_or_else(|| self.refuse(resource))
    }

    /// [`BudgetAccount::acquire`] for a request that holds something while it waits, such as unread bytes of its
    /// connection.
    ///
    /// # Errors
    /// Also at once, if [`limits::CONNECTION_QUEUE`] such requests of the connection are waiting.
    pub async fn acquire_queued(&self, resource: BudgetResource, amount: usize) -> Result<BudgetPermit> {
        struct Queued<'a>(&'a AtomicUsize);
        impl Drop for Queued<'_> {
            fn drop(&mut self) {
                debug_assert!(self.0.load(Relaxed) > 0, "a queued request is not counted");
                self.0.fetch_sub(1, Relaxed);
            }
        }
        if let Some(permit) = self.try_acquire(resource, amount) {
            return Ok(permit);
        }
        let (ahead, _queued) = (self.connection.queued.fetch_add(1, Relaxed), Queued(&self.connection.queued));
        if ahead >= limits::CONNECTION_QUEUE {
            return Err(self.refuse(resource));
        }
        Box::pin(self.acquire(resource, amount)).await
    }

    /// [`BudgetAccount::acquire`] for a stream, which cannot be refused. It waits for its own client as long as that
    /// takes, but for other clients only [`limits::BUDGET_WAIT`]. Then it overdraws the budget, or its connection is
    /// closed.
    pub async fn acquire_eventually(&self, resource: BudgetResource, amount: usize) -> BudgetPermit {
        match self.try_acquire(resource, amount) {
            Some(permit) => permit,
            None => Box::pin(self.wait_or_overdraw(resource, amount)).await,
        }
    }

    /// Counts memory that exists already, whatever the share is. Ask [`BudgetAccount::has_capacity`] before making it.
    pub fn charge(&self, resource: BudgetResource, amount: usize) -> BudgetPermit {
        let charged = || self.enter(&mut self.budget(resource).lock(), resource, amount);
        self.within_allowance(resource, amount).unwrap_or_else(charged)
    }

    /// Whether the caller may build a piece whose size it does not know yet, and `charge` it afterwards. A connection
    /// that holds nothing always may.
    pub fn has_capacity(&self, resource: BudgetResource) -> bool {
        let budget = self.budget(resource);
        budget.used.load(Relaxed) < self.capacity(resource) / BUDGET_FLOOR_DIVISOR
            || budget.lock().admits(self, resource, 0)
    }

    /// Waits until [`BudgetAccount::has_capacity`].
    pub async fn wait_for_capacity(&self, resource: BudgetResource) {
        if !self.has_capacity(resource) {
            Box::pin(self.wait(resource, 0)).await;
        }
    }

    /// The largest amount that the share has capacity for now.
    pub fn available(&self, resource: BudgetResource) -> usize {
        self.budget(resource).lock().available(self, resource)
    }

    /// Counts and logs a refusal, and returns its error.
    pub fn refuse(&self, resource: BudgetResource) -> Error {
        let budget = self.budget(resource);
        budget.refusals.fetch_add(1, Relaxed);
        self.close_stalled_holders(resource);
        let client = self.client.describe();
        let cause = format!("{client} has used up its share of a budget of {}; see limits.memory", budget.capacity);
        let (what, cure) = match resource {
            BudgetResource::Streams => ("open requests", "end some of them"),
            BudgetResource::Waits => ("blocking queries and watches", "end some of them"),
            BudgetResource::Requests | BudgetResource::Decoded => {
                ("memory for requests", "send fewer large ones at once")
            }
            BudgetResource::Responses => ("memory for answers", "read the earlier ones"),
            BudgetResource::Watches => ("memory for watches", "remove some of them"),
        };
        let message = format!(
            "This client has used up its share of this node's {what} (limits.memory): {cure}, or repeat the request \
             later"
        );
        busy::limit_reached(&self.connection.budgets.world, resource.name(), cause, message)
    }

    pub fn memory(&self) -> NodeMemory {
        self.connection.budgets.memory()
    }

    fn capacity(&self, resource: BudgetResource) -> usize {
        self.budget(resource).capacity
    }

    fn budget(&self, resource: BudgetResource) -> &ResourceBudget {
        &self.connection.budgets.budgets[resource as usize]
    }

    fn gauge(&self) -> &MemoryGauge {
        &self.connection.budgets.gauge
    }

    fn is_anonymous(&self) -> bool {
        matches!(self.client, BudgetClient::Anonymous(_))
    }

    /// Takes an amount from the connection's own allowance, which needs no lock and is outside the capacity. `None` if
    /// it does not fit. A small amount of memory is free.
    fn within_allowance(&self, resource: BudgetResource, amount: usize) -> Option<BudgetPermit> {
        let allowance = match resource {
            BudgetResource::Streams | BudgetResource::Waits if self.connection.is_forwarded => 0,
            BudgetResource::Streams => limits::ALLOWED_STREAMS,
            BudgetResource::Waits => limits::ALLOWED_WAITS,
            _ if amount <= limits::UNCOUNTED_BYTES => return Some(BudgetPermit::default()),
            _ => limits::CONNECTION_ALLOWANCE_BYTES,
        };
        let add = |used: usize| used.checked_add(amount).filter(|sum| *sum <= allowance);
        self.connection.allowed[resource as usize].try_update(Relaxed, Relaxed, add).ok()?;
        Some(self.permit(resource, PermitCharge::Allowance(amount)))
    }

    fn permit(&self, resource: BudgetResource, charge: PermitCharge) -> BudgetPermit {
        if resource == BudgetResource::Waits {
            self.connection.budgets.waits.count.fetch_add(1, Relaxed);
        }
        BudgetPermit(Some((self.clone(), resource, charge)))
    }

    /// Charges an amount if the ledger admits it.
    fn take(&self, ledger: &mut BudgetLedger, resource: BudgetResource, amount: usize) -> Option<BudgetPermit> {
        ledger.admits(self, resource, amount).then(|| self.enter(ledger, resource, amount))
    }

    /// Charges an amount to the ledger and the gauge, without a check.
    fn enter(&self, ledger: &mut BudgetLedger, resource: BudgetResource, amount: usize) -> BudgetPermit {
        if amount == 0 {
            return BudgetPermit::default();
        }
        ledger.post(self, resource, amount, |held, amount| held + amount);
        charged::record(resource, amount, usize::wrapping_add);
        if resource.is_memory() {
            self.gauge().take(amount);
        }
        self.permit(resource, PermitCharge::Ledger(amount))
    }

    /// Splits an amount into the part that counts against the share, and the overdraft beyond it. Otherwise a very
    /// large amount would never fit. The first part is at most 1/32 of the capacity, or 1/64 for an anonymous client,
    /// so it fits beside a client that has used up its share.
    fn split(&self, resource: BudgetResource, amount: usize) -> (usize, usize) {
        let shared = amount.min(self.capacity(resource) / if self.is_anonymous() { 64 } else { 32 });
        (shared, amount - shared)
    }

    /// Waits for an amount. After each `BUDGET_WAIT`, a client that holds nothing is held up only by others. It then
    /// takes the amount beyond its share if the node has the memory, and otherwise its connection is closed.
    async fn wait_or_overdraw(&self, resource: BudgetResource, amount: usize) -> BudgetPermit {
        let mut waiting = pin!(self.wait(resource, amount));
        loop {
            if let Some(permit) = self.connection.budgets.world.timeout(limits::BUDGET_WAIT, &mut waiting).await {
                return permit;
            }
            let mut ledger = self.budget(resource).lock();
            if !ledger.clients.contains_key(&self.client) {
                if self.gauge().has_capacity(amount) {
                    return self.enter(&mut ledger, resource, amount);
                }
                self.connection.evict();
            }
        }
    }

    /// Queues for an amount until a release grants it, or a poll finds room. Dropping the future leaves the queue.
    async fn wait(&self, resource: BudgetResource, amount: usize) -> BudgetPermit {
        struct Leave<'a>(&'a ResourceBudget, u64);
        impl Drop for Leave<'_> {
            fn drop(&mut self) {
                self.0.lock().waiters.remove(&self.1);
            }
        }
        let (budget, (grant, granted)) = (self.budget(resource), oneshot::channel());
        let leave = {
            let mut ledger = budget.lock();
            if let Some(permit) = self.take(&mut ledger, resource, amount) {
                return permit;
            }
            ledger.tickets += 1;
            let ticket = ledger.tickets;
            debug_assert!(!ledger.waiters.contains_key(&ticket), "two waiters have one ticket");
            ledger.waiters.insert(ticket, BudgetWaiter { account: self.clone(), amount, grant });
            Leave(budget, ticket)
        };
        // Poll as well: a release looks only at the first waiters, and those may belong to clients that never give
        // anything back.
        let (mut granted, mut pause) = (pin!(granted), BUDGET_RETRY);
        loop {
            if let Some(permit) = self.connection.budgets.world.timeout(pause, &mut granted).await {
                return permit.unwrap_or_default();
            }
            self.close_stalled_holders(resource);
            let mut ledger = budget.lock();
            // If the ticket is gone, a release has just granted the amount, and its permit is on the way.
            if ledger.waiters.contains_key(&leave.1)
                && let Some(permit) = self.take(&mut ledger, resource, amount)
            {
                ledger.waiters.remove(&leave.1);
                return permit;
            }
            pause = (pause * 2).min(MAX_BUDGET_RETRY);
        }
    }

    /// Gives an amount back, and grants the waiters that fit now.
    fn release(&self, resource: BudgetResource, amount: usize) {
        let mut ledger = self.budget(resource).lock();
        debug_assert!(
            ledger.connections.get(&(self.client, self.connection.id)).is_some_and(|held| held.whole >= amount),
            "a connection gives back more than it holds"
        );
        ledger.post(self, resource, amount, |held, amount| held - amount);
        charged::record(resource, amount, usize::wrapping_sub);
        if resource.is_memory() {
            self.gauge().give_back(amount);
        }
        // Go through the waiters, oldest first. `next` is the next ticket, and `passed` counts those that do not fit.
        let (mut granted, mut next, mut passed) = (Vec::new(), 0, 0);
        while passed < limits::BUDGET_SCAN
            && let Some((&ticket, waiter)) = ledger.waiters.range(next..).next()
        {
            next = ticket + 1;
            if !ledger.admits(&waiter.account, resource, waiter.amount) {
                passed += 1;
            } else if let Some(BudgetWaiter { account, amount, grant }) = ledger.waiters.remove(&ticket) {
                granted.push((grant, account.enter(&mut ledger, resource, amount)));
            }
        }
        // Send without the lock: if a waiter has just left, its permit is dropped here, which takes the lock.
        drop(ledger);
        for (grant, permit) in granted {
            drop(grant.send(permit));
        }
    }
}

impl BudgetPermit {
    /// Gives back all but this much memory. What has counted against the share still does, unless it is now negligible.
    pub fn shrink(self, bytes: usize) -> BudgetPermit {
        match &self.0 {
            _ if bytes <= limits::UNCOUNTED_BYTES => BudgetPermit::default(),
            Some((account, resource, PermitCharge::Ledger(held))) if bytes < *held => {
                // Charge the smaller amount. Dropping `self` then gives the whole old one back.
                let mut ledger = account.budget(*resource).lock();
                account.enter(&mut ledger, *resource, bytes)
            }
            _ => self,
        }
    }
}

impl Drop for BudgetPermit {
    fn drop(&mut self) {
        let Some((account, resource, charge)) = self.0.take() else { return };
        if resource == BudgetResource::Waits {
            account.connection.budgets.waits.count.fetch_sub(1, Relaxed);
        }
        match charge {
            PermitCharge::Ledger(amount) => account.release(resource, amount),
            PermitCharge::Allowance(amount) => {
                debug_assert!(
                    account.connection.allowed[resource as usize].load(Relaxed) >= amount,
                    "more of an allowance is given back than was taken"
                );
                account.connection.allowed[resource as usize].fetch_sub(amount, Relaxed);
            }
        }
    }
}

/// Who holds how much of one resource.
#[derive(Default)]
struct BudgetLedger {
    used: usize,
    anonymous: usize,
    clients: BTreeMap<BudgetClient, usize>,
    connections: BTreeMap<(BudgetClient, u64), ConnectionHoldings>,
    /// The parts of very large amounts beyond [`BudgetAccount::split`]: of the other clients, and of the anonymous
    /// ones.
    overdrawn: [BTreeMap<BudgetClient, usize>; 2],
    /// By their tickets, so the oldest comes first.
    waiters: BTreeMap<u64, BudgetWaiter>,
    tickets: u64,
    /// When somebody has last looked for stalled holders.
    searched: Option<Instant>,
}

/// What a client has on one connection.
struct ConnectionHoldings {
    /// See [`BudgetAccount::split`].
    shared: usize,
    whole: usize,
    connection: Weak<OpenConnection>,
}

struct BudgetWaiter {
    account: BudgetAccount,
    /// 0 for [`BudgetAccount::wait_for_capacity`].
    amount: usize,
    grant: oneshot::Sender<BudgetPermit>,
}

impl BudgetLedger {
    /// The most that an account may still take. On an idle node, a client can get three quarters of the capacity, and
    /// one connection half of that. Anonymous clients get half of these amounts.
    fn available(&self, account: &BudgetAccount, resource: BudgetResource) -> usize {
        // The largest n with held + n <= factor * (free - n).
        let share = |free: usize, held: usize, factor: usize| (free * factor).saturating_sub(held) / (factor + 1);
        let free = account.capacity(resource).saturating_sub(self.used);
        // Apply that rule in turn to all anonymous clients together, to this client, and to this connection.
        let free = if account.is_anonymous() { share(free, self.anonymous, 1) } else { free };
        let free = share(free, self.clients.get(&account.client).copied().unwrap_or(0), 3);
        share(free, self.held_by_connection(account), 1)
    }

    fn held_by_connection(&self, account: &BudgetAccount) -> usize {
        self.connections.get(&(account.client, account.connection.id)).map_or(0, |held| held.shared)
    }

    /// Whether an account may take an amount now: the node has the memory, and the amount fits the account's share.
    fn admits(&self, account: &BudgetAccount, resource: BudgetResource, amount: usize) -> bool {
        // A small part of each budget is in the plan of the memory, so some large requests always go on.
        let is_planned = self.used.saturating_add(amount) <= account.capacity(resource) / BUDGET_FLOOR_DIVISOR;
        let has_memory = !resource.is_memory() || is_planned || account.gauge().has_capacity(amount);
        // 0 asks for a piece of unknown size, as in `has_capacity`.
        if amount == 0 {
            return self.held_by_connection(account) == 0 || (has_memory && self.available(account, resource) > 0);
        }
        let (shared, beyond) = account.split(resource, amount);
        has_memory
            && (beyond == 0 || self.may_overdraw(account, resource, beyond))
            && shared <= self.available(account, resource)
    }

    /// Whether an account may take this overdraft, which is the part of a very large amount beyond `split`. Anonymous
    /// clients and all others are counted separately.
    fn may_overdraw(&self, account: &BudgetAccount, resource: BudgetResource, amount: usize) -> bool {
        let overdrawn = &self.overdrawn[usize::from(account.is_anonymous())];
        let (all, of_client) =
            (overdrawn.values().sum::<usize>(), overdrawn.get(&account.client).copied().unwrap_or(0));
        // A client's first overdraft may have any size, so that all data can be read in one response. For an anonymous
        // client no other may have one, and for the rest one other may, which might never read its response. Any
        // further overdraft must keep all within half of the capacity, and the client within a quarter.
        (of_client == 0 && overdrawn.len() <= usize::from(!account.is_anonymous()))
            || (all + amount <= account.capacity(resource) / 2 && of_client + amount <= account.capacity(resource) / 4)
    }

    /// Adds an amount to all sums, or takes it off.
    fn post(
        &mut self,
        account: &BudgetAccount,
        resource: BudgetResource,
        amount: usize,
        apply: fn(usize, usize) -> usize,
    ) {
        fn update<K: Ord + Copy>(sums: &mut BTreeMap<K, usize>, key: K, new: impl Fn(usize) -> usize) {
            let sum = sums.entry(key).or_default();
            *sum = new(*sum);
            if *sum == 0 {
                sums.remove(&key);
            }
        }
        // `class` is 1 for an anonymous client and otherwise 0. It serves as a factor and as an index.
        let ((shared, beyond), class) = (account.split(resource, amount), usize::from(account.is_anonymous()));
        self.used = apply(self.used, shared);
        self.anonymous = apply(self.anonymous, shared * class);
        if beyond > 0 {
            update(&mut self.overdrawn[class], account.client, |held| apply(held, beyond));
        }
        update(&mut self.clients, account.client, |held| apply(held, shared));
        let key = (account.client, account.connection.id);
        let new = || ConnectionHoldings { shared: 0, whole: 0, connection: Arc::downgrade(&account.connection) };
        let held = self.connections.entry(key).or_insert_with(new);
        (held.shared, held.whole) = (apply(held.shared, shared), apply(held.whole, amount));
        if held.whole == 0 {
            self.connections.remove(&key);
        }
        account.budget(resource).used.store(self.used, Relaxed);
        expensive_check(|| self.assert_balanced(account.budget(resource)));
    }

    /// Every sum equals a recount of what the connections hold.
    fn assert_balanced(&self, budget: &ResourceBudget) {
        let mut recount = BudgetLedger::default();
        for ((client, _), held) in &self.connections {
            assert!(held.whole > 0, "a connection that holds nothing stays in the ledger");
            let class = usize::from(matches!(client, BudgetClient::Anonymous(_)));
            recount.used += held.shared;
            recount.anonymous += held.shared * class;
            if held.shared > 0 {
                *recount.clients.entry(*client).or_default() += held.shared;
            }
            if held.whole > held.shared {
                *recount.overdrawn[class].entry(*client).or_default() += held.whole - held.shared;
            }
        }
        assert_eq!((self.used, self.anonymous), (recount.used, recount.anonymous), "the use of a budget is wrong");
        assert_eq!(self.clients, recount.clients, "the sums of the clients are wrong");
        assert_eq!(self.overdrawn, recount.overdrawn, "the overdrafts are wrong");
        assert_eq!(budget.used.load(Relaxed), self.used, "the copy of the use is out of date");
    }
}

impl BudgetAccount {
    /// Who is charged.
    pub fn client(&self) -> BudgetClient {
        self.client
    }

    /// What to charge for an event of this size. A small one is free only while its connection keeps up, because each of
    /// many streams can queue many.
    pub fn event_charge(&self, bytes: usize) -> usize {
        let is_behind = self.connection.backlog_bytes() > EVENT_BACKLOG;
        // One byte more than `UNCOUNTED_BYTES` is the smallest amount that is charged.
        if is_behind { bytes.max(limits::UNCOUNTED_BYTES + 1) } else { bytes }
    }
}

impl BudgetPermit {
    /// Whether dropping it gives nothing back.
    pub fn is_free(&self) -> bool {
        self.0.is_none()
    }
}

/// The connections of clients that one port may have.
pub fn client_connections(memory: NodeMemory) -> usize {
    usize::try_from(memory.bytes() / limits::CONNECTION_MEMORY).unwrap_or(usize::MAX)
}

impl ClientHost {
    /// A short form for other servers. Hosts whose ids collide only share their turns.
    pub fn id(self) -> u64 {
        let address = match self.0 {
            Some(IpAddr::V4(address)) => address.to_bits().into(),
            Some(IpAddr::V6(address)) => address.to_bits(),
            None => 0,
        };
        // Fold both halves of the address into the hash of the agent's name.
        self.1 ^ address as u64 ^ ((address >> 64) as u64).rotate_left(32)
    }
}
