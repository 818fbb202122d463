//! Takes memory back from clients: who holds how much, and how their connections learn that they must end.
//!
//! A client holds what it is charged for, and the rows that its unfinished responses keep from being freed. A charge can be
//! missing, so the backstop also has a list of all connections.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use futures_util::task::AtomicWaker;

use super::{BudgetAccount, BudgetClient, BudgetConnection, BudgetResource, ClientBudgets, OpenConnection};
use crate::limits::KIB;
use crate::sync::{Mutex, MutexExt};

/// The memory that an eviction assumes at most for a request that waits with an unread body: the window of an HTTP/2 stream.
const UNREAD_BODY: usize = 256 * KIB;

type EvictionCallback = Arc<dyn Fn() + Send + Sync>;

/// What the backstop can free besides the charges of clients.
#[derive(Default)]
pub(super) struct ReclaimableMemory {
    caches: Mutex<Vec<EvictionCallback>>,
    views: Mutex<BTreeMap<u64, PinnedView>>,
    /// By their ids, so the newest comes last.
    connections: Mutex<BTreeMap<u64, Weak<OpenConnection>>>,
    tickets: AtomicU64,
    /// The bytes of rows that were replaced or deleted since the start. A view keeps at most those since its own start.
    replaced: AtomicU64,
}

struct PinnedView {
    client: BudgetClient,
    connection: Weak<OpenConnection>,
    replaced: u64,
    end: EvictionCallback,
}

/// Tells one connection that it must end.
#[derive(Default)]
pub(super) struct EvictionSignal {
    is_evicted: AtomicBool,
    is_enlisted: AtomicBool,
    task: AtomicWaker,
}

impl OpenConnection {
    /// Adds the connection to the list of those that the backstop can close. A forwarded request gets there only if it
    /// can stay for long.
    pub(super) fn enlist(self: &Arc<Self>) {
        if !self.eviction.is_enlisted.load(Relaxed) && !self.eviction.is_enlisted.swap(true, Relaxed) {
            self.budgets.reclaimable.connections.locked().insert(self.id, Arc::downgrade(self));
        }
    }

    /// Tells the connection to end. Returns `false` if it was told before.
    pub(super) fn evict(&self) -> bool {
        let was_evicted = self.eviction.is_evicted.swap(true, SeqCst);
        self.eviction.task.wake();
        !was_evicted
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        if *self.eviction.is_enlisted.get_mut() {
            self.budgets.reclaimable.connections.locked().remove(&self.id);
        }
    }
}

/// Waits until the backstop wants this connection closed. Only one task may wait for that.
pub fn evicted(connection: &BudgetConnection) -> impl Future<Output = ()> + Send + use<> {
    let open = connection.0.clone();
    poll_fn(move |cx| {
        open.eviction.task.register(cx.waker());
        if open.eviction.is_evicted.load(SeqCst) { Poll::Ready(()) } else { Poll::Pending }
    })
}

/// Adds a function that empties a cache when memory is short. It must not keep the cache alive.
pub fn on_pressure(budgets: &ClientBudgets, drop_cache: impl Fn() + Send + Sync + 'static) {
    budgets.reclaimable.caches.locked().push(Arc::new(drop_cache));
}

/// Counts an old state against the client whose response is made from it, until this is dropped.
pub struct RetainedView {
    budgets: Arc<ClientBudgets>,
    ticket: u64,
}

impl RetainedView {
    /// An eviction calls `end`, which drops the state unless closing the connection does that.
    pub fn new(account: &BudgetAccount, end: impl Fn() + Send + Sync + 'static) -> RetainedView {
        let budgets = account.connection.budgets.clone();
        let ReclaimableMemory { views, tickets, replaced, .. } = &budgets.reclaimable;
        let (ticket, connection) = (tickets.fetch_add(1, Relaxed), Arc::downgrade(&account.connection));
        let view =
            PinnedView { client: account.client, connection, replaced: replaced.load(Relaxed), end: Arc::new(end) };
        views.locked().insert(ticket, view);
        RetainedView { budgets, ticket }
    }
}

impl Drop for RetainedView {
    fn drop(&mut self) {
        let view = self.budgets.reclaimable.views.locked().remove(&self.ticket);
        debug_assert!(view.is_some(), "a kept view was not counted");
        drop(view);
    }
}

/// What one client holds.
pub struct ClientMemoryUse {
    pub client: BudgetClient,
    connections: BTreeMap<u64, ConnectionMemoryUse>,
}

/// What a client holds on one connection.
struct ConnectionMemoryUse {
    connection: Arc<OpenConnection>,
    charged: u64,
    /// The bytes of replaced rows that its oldest view keeps in memory. Newer views share those rows.
    retained: u64,
    views: Vec<EvictionCallback>,
}

impl ClientMemoryUse {
    /// The sum of the charges, plus the most that one connection's views retain, because views share their rows.
    pub fn bytes(&self) -> u64 {
        let holdings = || self.connections.values();
        holdings().map(|it| it.charged).sum::<u64>() + holdings().map(|it| it.retained).max().unwrap_or(0)
    }

    /// Ends the connections with old views, and those with the largest charges until about so many bytes are free.
    /// Returns their number. Dropping a view can take long.
    pub fn evict(self, needed: u64, negligible: u64) -> usize {
        let mut holdings = Vec::from_iter(self.connections.into_values());
        // Count the retained rows once, because views share them.
        let mut freed = holdings.iter().map(|it| it.retained).max().unwrap_or(0);
        holdings.sort_by_key(|it| std::cmp::Reverse(it.charged));
        holdings.retain(|it| {
            let ends = it.retained >= negligible || (freed < needed && it.charged > 0);
            freed += if ends { it.charged } else { 0 };
            ends
        });
        for ConnectionMemoryUse { connection, views, .. } in &holdings {
            connection.evict();
            views.iter().for_each(|end| end());
        }
        holdings.len()
    }
}

impl ClientBudgets {
    pub fn drop_caches(&self) {
        let caches = self.reclaimable.caches.locked().clone();
        caches.iter().for_each(|drop_cache| drop_cache());
    }

    pub fn count_replaced(&self, bytes: u64) {
        self.reclaimable.replaced.fetch_add(bytes, Relaxed);
    }

    /// The memory that all clients are charged for.
    pub fn charged(&self) -> u64 {
        let used =
            |resource: BudgetResource| self.budgets[resource as usize].used.load(Relaxed) as u64 * resource.unit();
        BudgetResource::ALL.into_iter().map(used).sum()
    }

    /// Closes the connections that have stalled for this time, and returns their number.
    pub fn close_stalled(&self, time: Duration) -> usize {
        self.open_connections().iter().filter(|it| it.stalled_for() >= Some(time) && it.evict()).count()
    }

    /// Closes `part(n)` of the `n` open connections: those with a backlog first, and then the newest. Returns their
    /// number.
    ///
    /// [Late](super::admission::mark_late) ones come last. They are few, end by themselves, and carry the renewals that must pass.
    pub fn close_newest(&self, part: impl FnOnce(usize) -> usize) -> usize {
        let mut connections = self.open_connections();
        connections.sort_by_cached_key(|it| std::cmp::Reverse((it.has_backlog(), !it.is_late.load(Relaxed), it.id)));
        connections.iter().take(part(connections.len())).filter(|it| it.evict()).count()
    }

    fn open_connections(&self) -> Vec<Arc<OpenConnection>> {
        // Upgrade outside the lock, because dropping the last reference to a connection takes that lock.
        let listed = Vec::from_iter(self.reclaimable.connections.locked().values().cloned());
        listed.iter().filter_map(Weak::upgrade).filter(|it| !it.eviction.is_evicted.load(SeqCst)).collect()
    }

    /// All clients that hold something, the largest first. A view keeps at most `state` bytes.
    pub fn holders(&self, state: u64) -> Vec<ClientMemoryUse> {
        let mut clients = BTreeMap::<BudgetClient, BTreeMap<u64, ConnectionMemoryUse>>::new();
        let mut add = |client: BudgetClient,
                       connection: &Weak<OpenConnection>,
                       change: &dyn Fn(&mut ConnectionMemoryUse)| {
            let Some(connection) = connection.upgrade() else { return };
            let holding = clients.entry(client).or_default().entry(connection.id);
            change(holding.or_insert(ConnectionMemoryUse { connection, charged: 0, retained: 0, views: Vec::new() }));
        };
        for resource in BudgetResource::ALL {
            let ledger = self.budgets[resource as usize].lock();
            for ((client, _), held) in &ledger.connections {
                add(*client, &held.connection, &|it| it.charged += held.whole as u64 * resource.unit());
            }
            // The connection has buffered a part of each body that waits for its turn.
            for waiter in ledger.waiters.values().filter(|_| resource == BudgetResource::Requests) {
                let unread = waiter.amount.min(UNREAD_BODY) as u64;
                add(waiter.account.client, &Arc::downgrade(&waiter.account.connection), &|it| it.charged += unread);
            }
        }
        // A view keeps at most the rows that were replaced since it began.
        let replaced = self.reclaimable.replaced.load(Relaxed);
        for view in self.reclaimable.views.locked().values() {
            add(view.client, &view.connection, &|it| {
                it.retained = it.retained.max(replaced.saturating_sub(view.replaced).min(state));
                it.views.push(view.end.clone());
            });
        }
        let mut holders = Vec::from_iter(clients.into_iter().map(|(client, mut connections)| {
            connections.retain(|_, it| !it.connection.eviction.is_evicted.load(SeqCst));
            ClientMemoryUse { client, connections }
        }));
        holders.sort_by_cached_key(|holder| std::cmp::Reverse(holder.bytes()));
        holders
    }
}
