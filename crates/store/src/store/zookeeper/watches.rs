//! The watches of connections: a table from paths to connections, which follows the events of the state (Z2).
//!
//! A watch is set under the table's lock, after the table has reached the state that serves the read. So it gets
//! exactly the events after that response. Events wait in the table until their connection takes them.
//!
//! The table follows the state in bounded steps, because one entry can have any number of events.
//!
//! Many clients watch the same paths, so the table stores each path once. Its memory is charged to the oldest
//! connection that watches it, the payer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use quorate_base::probe::expensive_check;
use tokio::sync::Notify;

use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::raft::StateView;
use crate::state::cursor::znode_events_after;
use crate::state::zookeeper::{ZnodeEvent, ZnodeEventKind, ZooKeeperErrorCode};
use crate::state::{Key, WatchSubject};
use crate::store::{Store, WatchScope};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::retry::Retry;
use crate::world::{FaultPoint, ProblemKind};
use crate::{busy, limits};

/// Watched paths that a monitoring command reads each time it locks the table of watches.
const WATCHED_PATHS_PAGE: usize = 1_024;
/// A connection's watches are charged to the budget in increments of this size.
const ZOOKEEPER_WATCH_STEP: usize = 16 * KIB;
/// Watch events that a connection dequeues before it checks whether its client is reading.
const ZOOKEEPER_EVENTS_AT_ONCE: usize = 64;
/// Events that the table of watches examines, plus the watches that they fire, before other tasks run.
const ZOOKEEPER_FIRED_AT_ONCE: usize = 1_000;

/// Kinds of watches. A connection can have several on one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ZnodeWatchKinds(u8);

impl ZnodeWatchKinds {
    /// It fires once, like [`ZnodeWatchKinds::CHILDREN`].
    pub const DATA: ZnodeWatchKinds = ZnodeWatchKinds(1);
    pub const CHILDREN: ZnodeWatchKinds = ZnodeWatchKinds(2);
    pub const PERSISTENT: ZnodeWatchKinds = ZnodeWatchKinds(4);
    /// For a node and all below it.
    pub const RECURSIVE: ZnodeWatchKinds = ZnodeWatchKinds(8);
    pub const ANY: ZnodeWatchKinds = ZnodeWatchKinds(15);
    const ONCE: u8 = Self::DATA.0 | Self::CHILDREN.0;

    /// Those that an event fires on its own path.
    fn fired_by(kind: ZnodeEventKind) -> u8 {
        match kind {
            ZnodeEventKind::Created | ZnodeEventKind::Changed => Self::DATA.0 | Self::PERSISTENT.0 | Self::RECURSIVE.0,
            ZnodeEventKind::Deleted => Self::ANY.0,
            ZnodeEventKind::Children => Self::CHILDREN.0 | Self::PERSISTENT.0,
        }
    }
}

pub(super) struct ZnodeWatchTable {
    store: Store,
    inner: Mutex<ZnodeWatchTableInner>,
    /// Notified when a connection sets its first watch, and when such a connection ends.
    usage: Notify,
}

#[derive(Default)]
struct ZnodeWatchTableInner {
    /// All events up to this zxid are with their connections.
    position: u64,
    /// The state that the table is on its way to, and how many of its events after `position` have been fired.
    backlog: Option<(Arc<StateView>, usize)>,
    last_id: u64,
    paths: BTreeMap<Key, PathWatchers>,
    /// The connections that have set a watch. One that is missing here later was evicted, and has lost events.
    connections: BTreeMap<u64, WatchingConnection>,
    /// The number of pairs of a path and a connection that watches it, and of the recursive watches.
    len: usize,
    recursive: usize,
}

/// The watches of one path, ordered by their kind, so that an event visits only those that it fires. The highest byte of
/// an entry is one kind, and the rest the id of a connection.
#[derive(Default)]
struct PathWatchers(BTreeSet<u64>);

impl PathWatchers {
    const LAST_ID: u64 = u64::MAX >> 8;

    /// The entries of a connection, one for each of the four kinds that is set in `kinds`.
    fn entries(kinds: u8, id: u64) -> impl Iterator<Item = u64> {
        (0..4).map(|bit| 1_u8 << bit).filter(move |kind| kinds & kind != 0).map(move |kind| u64::from(kind) << 56 | id)
    }

    /// The ids of the connections with any of these kinds of watches. An id comes once for each such kind.
    fn with(&self, kinds: u8) -> impl Iterator<Item = u64> {
        let entries = Self::entries(kinds, 0).flat_map(|first| self.0.range(first..=first | Self::LAST_ID));
        entries.map(|entry| entry & Self::LAST_ID).inspect(|_| quorate_base::visits::record())
    }

    fn kinds(&self, id: u64) -> u8 {
        let present = Self::entries(ZnodeWatchKinds::ANY.0, id).filter(|entry| self.0.contains(entry));
        present.fold(0, |kinds, entry| kinds | (entry >> 56) as u8)
    }

    /// The lowest id of a connection that watches the path. Each kind's first entry has its lowest id.
    fn oldest(&self) -> Option<u64> {
        let firsts = Self::entries(ZnodeWatchKinds::ANY.0, 0).filter_map(|first| self.0.range(first..).next());
        firsts.map(|entry| entry & Self::LAST_ID).min()
    }
}

struct WatchingConnection {
    session: i64,
    paths: BTreeSet<Key>,
    events: VecDeque<ZnodeEvent>,
    memory: WatchMemoryCharge,
    ready: Arc<Notify>,
}

/// Charges an account in steps, so that most changes take no lock of the budget.
struct WatchMemoryCharge {
    account: BudgetAccount,
    used: usize,
    permits: Vec<BudgetPermit>,
}

impl WatchMemoryCharge {
    fn take(&mut self, bytes: usize) -> Result<(), ZooKeeperErrorCode> {
        while self.used + bytes > self.permits.len() * ZOOKEEPER_WATCH_STEP {
            let permit = self.account.acquire_now(BudgetResource::Watches, ZOOKEEPER_WATCH_STEP);
            self.permits.push(permit.map_err(|_| ZooKeeperErrorCode::QuotaExceeded)?);
        }
        self.used += bytes;
        Ok(())
    }

    /// Takes over memory that another connection has paid for. That adds none, so it cannot be refused.
    fn inherit(&mut self, bytes: usize) {
        self.used += bytes;
        while self.used > self.permits.len() * ZOOKEEPER_WATCH_STEP {
            self.permits.push(self.account.charge(BudgetResource::Watches, ZOOKEEPER_WATCH_STEP));
        }
    }

    fn release(&mut self, bytes: usize) {
        self.used -= bytes;
        // Keep the partly used step and a spare one, so that a use near a boundary does not take the budget's lock each
        // time.
        self.permits.truncate(self.used / ZOOKEEPER_WATCH_STEP + 2);
    }
}

impl ZnodeWatchTable {
    pub fn new(store: Store) -> Arc<ZnodeWatchTable> {
        Arc::new(ZnodeWatchTable { store, inner: Mutex::default(), usage: Notify::new() })
    }

    fn lock(&self) -> MutexGuard<'_, ZnodeWatchTableInner> {
        self.inner.locked()
    }

    pub fn len(&self) -> usize {
        self.lock().len
    }

    pub fn watching_connections(&self) -> usize {
        self.lock().connections.values().filter(|connection| !connection.paths.is_empty()).count()
    }

    /// A page of the watched paths.
    pub fn paths_after(&self, last: Option<Key>) -> Vec<Key> {
        let range = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.lock().paths.range(range).take(WATCHED_PATHS_PAGE).map(|(path, _)| path.clone()).collect()
    }

    /// The sessions that watch a path.
    pub fn sessions_of(&self, path: &Key) -> Vec<i64> {
        let inner = self.lock();
        let ids = inner.paths.get(path).into_iter().flat_map(|watchers| watchers.with(ZnodeWatchKinds::ANY.0));
        ids.filter_map(|id| Some(inner.connections.get(&id)?.session)).collect()
    }

    /// The next connection that has a watch, and its session.
    pub fn connection_after(&self, last: u64) -> Option<(u64, i64)> {
        let inner = self.lock();
        let (id, connection) = inner.connections.range(last + 1..).find(|(_, watcher)| !watcher.paths.is_empty())?;
        Some((*id, connection.session))
    }

    /// The next path that a connection watches.
    pub fn path_after(&self, connection: u64, last: Option<&Key>) -> Option<Key> {
        let range = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.lock().connections.get(&connection)?.paths.range::<Key, _>(range).next().cloned()
    }

    pub fn watcher(self: &Arc<Self>, session: i64) -> ZnodeWatcher {
        let mut inner = self.lock();
        inner.last_id += 1;
        ZnodeWatcher {
            table: self.clone(),
            id: inner.last_id,
            session,
            ready: Arc::default(),
            has_joined: false.into(),
        }
    }

    /// Fires watches as the state changes. While there are none, writes wake nothing. Never returns.
    pub async fn follow(self: Arc<Self>) {
        loop {
            // Sleep until a connection sets its first watch.
            self.usage.notified().await;
            let mut retry =
                Retry::urgent(self.store.world(), "watches of ZooKeeper's clients", limits::FULL_DISK_RETRY);
            // If the store has no room for another wait, poll for events until it has.
            let wait = loop {
                let pause = match self.store.inner.watch.wait(WatchScope::Key(WatchSubject::Znode, "".into())) {
                    Ok(wait) => break wait,
                    Err(error) => retry.fail(error),
                };
                self.catch_up().await;
                pause.await;
            };
            retry.succeed();
            while self.advance_if_used().await {
                self.store.world().stall_point(FaultPoint::ZooKeeperWatchWait).await;
                tokio::select! {
                    biased;
                    () = wait.changed() => {}
                    () = self.usage.notified() => {}
                }
            }
        }
    }

    /// Catches up with the state, and returns whether any connection still uses the table.
    async fn advance_if_used(&self) -> bool {
        self.catch_up().await;
        !self.lock().connections.is_empty()
    }

    /// Goes to a state that is at least as new as the call, and lets other tasks run meanwhile.
    async fn catch_up(&self) {
        let zxid = self.store.read_local(|state| state.zookeeper().zxid());
        let step = || {
            let mut inner = self.lock();
            self.advance(&mut inner).is_some() || inner.position >= zxid
        };
        while !step() {
            tokio::task::yield_now().await;
        }
    }

    /// Fires a bounded number of events. Returns the newest state if the table has reached it, and otherwise `None`.
    /// The state is read under the table's lock, so no later call gets an older one.
    fn advance(&self, inner: &mut ZnodeWatchTableInner) -> Option<Arc<StateView>> {
        expensive_check(|| inner.assert_counted());
        let mut work = self.store.world().entropy.portion(ZOOKEEPER_FIRED_AT_ONCE);
        // First finish the state in which the last step has stopped.
        if let Some((older, fired)) = inner.backlog.take()
            && !inner.fire_events(&older, fired, &mut work)
        {
            return None;
        }
        let view = self.store.inner.raft.view();
        inner.fire_events(&view, 0, &mut work).then_some(view)
    }
}

impl ZnodeWatchTableInner {
    /// Fires the events from the position up to a state, without the first `fired` ones. Each event and each connection
    /// that gets it uses up one unit of `work`. Returns `false`, and records the backlog, if `work` runs out first.
    fn fire_events(&mut self, view: &Arc<StateView>, mut fired: usize, work: &mut usize) -> bool {
        let namespace = view.state.zookeeper();
        if self.len > 0 && self.position < namespace.zxid() {
            match znode_events_after(namespace, self.position, fired) {
                Some(events) => {
                    for event in events {
                        if *work == 0 {
                            self.backlog = Some((view.clone(), fired));
                            return false;
                        }
                        *work = work.saturating_sub(1 + self.fire(event));
                        fired += 1;
                    }
                }
                // The state no longer has all events since the position, so any connection may have missed one.
                None => Vec::from_iter(self.connections.keys().copied()).into_iter().for_each(|id| self.evict(id)),
            }
        }
        self.position = namespace.zxid();
        true
    }

    /// Paths and connections name each other, and the counters and charges equal a recount.
    fn assert_counted(&self) {
        let (mut len, mut recursive, mut watches) = (0, 0, 0);
        for (id, WatchingConnection { paths, events, memory, .. }) in &self.connections {
            let mut bytes: usize = events.iter().map(ZnodeEvent::bytes).sum();
            for path in paths {
                let kinds = self.kinds(*id, path);
                assert_ne!(kinds, 0, "a connection lists a path that it does not watch");
                len += 1;
                recursive += usize::from(kinds & ZnodeWatchKinds::RECURSIVE.0 != 0);
                watches += kinds.count_ones() as usize;
                let pays = self.paths[path].oldest() == Some(*id);
                bytes += limits::ZOOKEEPER_SHARED_WATCH + if pays { path_bytes(path) } else { 0 };
            }
            assert_eq!(memory.used, bytes, "the memory of a connection's watches is wrong");
            assert!(bytes <= memory.permits.len() * ZOOKEEPER_WATCH_STEP, "watches are not charged");
        }
        assert_eq!((self.len, self.recursive), (len, recursive), "the number of watches is wrong");
        assert_eq!(
            self.paths.values().map(|watchers| watchers.0.len()).sum::<usize>(),
            watches,
            "a watch has no connection"
        );
        assert!(
            self.paths.values().all(|watchers| !watchers.0.is_empty()),
            "a path without watches stays in the table"
        );
    }

    /// Queues an event for the connections that watch it, removes their one-time watches, and returns their number. A
    /// connection without memory for the event is evicted.
    fn fire(&mut self, event: &ZnodeEvent) -> usize {
        let (path, fired) = (event.path.as_bytes(), ZnodeWatchKinds::fired_by(event.kind));
        let watching =
            |path: &[u8], wanted: u8| self.paths.get(path).into_iter().flat_map(move |watchers| watchers.with(wanted));
        let mut ids = Vec::from_iter(watching(path, fired));
        if self.recursive > 0 && event.kind != ZnodeEventKind::Children {
            // The path up to each slash. For the first slash, that is the root.
            let ancestors = (0..path.len()).filter(|end| path[*end] == b'/').map(|end| &path[..end.max(1)]);
            ids.extend(ancestors.flat_map(|ancestor| watching(ancestor, ZnodeWatchKinds::RECURSIVE.0)));
        }
        // One event serves all watches of a connection.
        ids.sort_unstable();
        ids.dedup();
        for &id in &ids {
            self.remove(id, &event.path, fired & ZnodeWatchKinds::ONCE);
            if self.push(id, event.clone()).is_err() {
                self.evict(id);
            }
            debug_assert_eq!(
                self.kinds(id, &event.path) & fired & ZnodeWatchKinds::ONCE,
                0,
                "Z2: a watch can fire twice"
            );
        }
        ids.len()
    }

    fn push(&mut self, id: u64, event: ZnodeEvent) -> Result<(), ZooKeeperErrorCode> {
        let connection = self.connections.get_mut(&id).ok_or(ZooKeeperErrorCode::QuotaExceeded)?;
        connection.memory.take(event.bytes())?;
        connection.events.push_back(event);
        connection.ready.notify_one();
        Ok(())
    }

    fn kinds(&self, id: u64, path: &Key) -> u8 {
        self.paths.get(path).map_or(0, |watchers| watchers.kinds(id))
    }

    /// Gives a connection the `added` kinds of watches on a path. Its first watch there is charged to it.
    fn add(&mut self, id: u64, path: Key, added: u8) -> Result<(), ZooKeeperErrorCode> {
        let old = self.kinds(id, &path);
        if old == 0 {
            let connection = self.connections.get_mut(&id).ok_or(ZooKeeperErrorCode::QuotaExceeded)?;
            let known = self.paths.get_key_value(&path);
            let payer = known.and_then(|(_, watchers)| watchers.oldest());
            // The oldest connection, which has the lowest id, pays for the path. If that is now this one, it takes over
            // the charge.
            let taken_over = if payer.is_none_or(|payer| id < payer) { path_bytes(&path) } else { 0 };
            connection.memory.take(limits::ZOOKEEPER_SHARED_WATCH + taken_over)?;
            connection.paths.insert(known.map_or(&path, |(shared, _)| shared).clone());
            if let Some(payer) = payer.and_then(|payer| self.connections.get_mut(&payer)) {
                payer.memory.release(taken_over);
            }
            self.len += 1;
        }
        self.recursive += usize::from(added & !old & ZnodeWatchKinds::RECURSIVE.0 != 0);
        self.paths.entry(path).or_default().0.extend(PathWatchers::entries(added, id));
        Ok(())
    }

    /// Takes the `removed` kinds of watches on a path from a connection. Its last watch there releases its charge.
    fn remove(&mut self, id: u64, path: &Key, removed: u8) {
        let old = self.kinds(id, path);
        let Some(watchers) = self.paths.get_mut(path).filter(|_| old & removed != 0) else { return };
        self.recursive -= usize::from(removed & old & ZnodeWatchKinds::RECURSIVE.0 != 0);
        PathWatchers::entries(old & removed, id).for_each(|entry| _ = watchers.0.remove(&entry));
        if old & !removed != 0 {
            return;
        }
        let payer = watchers.oldest();
        // If this connection was the oldest, it has paid for the path, and the next oldest inherits that charge.
        let handed_over = if payer.is_none_or(|payer| id < payer) { path_bytes(path) } else { 0 };
        if payer.is_none() {
            self.paths.remove(path);
        }
        if let Some(payer) = payer.and_then(|payer| self.connections.get_mut(&payer)) {
            payer.memory.inherit(handed_over);
        }
        self.len -= 1;
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.paths.remove(path);
            connection.memory.release(limits::ZOOKEEPER_SHARED_WATCH + handed_over);
        }
    }

    /// Removes a connection with its watches and events.
    fn evict(&mut self, id: u64) {
        let Some(connection) = self.connections.remove(&id) else { return };
        connection.paths.iter().for_each(|path| self.remove(id, path, ZnodeWatchKinds::ANY.0));
        connection.ready.notify_one();
    }
}

/// What the payer of a path is charged beyond the `ZOOKEEPER_SHARED_WATCH` that every watcher pays.
fn path_bytes(path: &Key) -> usize {
    limits::ZOOKEEPER_WATCH_OVERHEAD - limits::ZOOKEEPER_SHARED_WATCH + path.as_bytes().len()
}

/// The place of one connection in a table. Dropping it removes its watches.
pub(super) struct ZnodeWatcher {
    table: Arc<ZnodeWatchTable>,
    id: u64,
    session: i64,
    ready: Arc<Notify>,
    has_joined: AtomicBool,
}

/// The watches of one connection, while its table stands still.
pub(super) struct LockedWatches<'a> {
    inner: MutexGuard<'a, ZnodeWatchTableInner>,
    id: u64,
}

impl ZnodeWatcher {
    /// See [`ZnodeWatchTable::catch_up`].
    pub async fn catch_up(&self) {
        self.table.catch_up().await;
    }

    /// Locks the table at the newest state. That takes only a moment after [`ZnodeWatcher::catch_up`].
    pub fn lock(&self, account: &BudgetAccount) -> Result<(Arc<StateView>, LockedWatches<'_>)> {
        let mut inner = self.table.lock();
        let view = loop {
            if let Some(view) = self.table.advance(&mut inner) {
                break view;
            }
        };
        debug_assert!(
            inner.backlog.is_none() && inner.position == view.state.zookeeper().zxid(),
            "Z2: a watch is set before the table has reached the read"
        );
        if !self.has_joined.swap(true, Relaxed) {
            let memory = WatchMemoryCharge { account: account.clone(), used: 0, permits: Vec::new() };
            let (paths, events) = Default::default();
            let (session, ready) = (self.session, self.ready.clone());
            inner.connections.insert(self.id, WatchingConnection { session, paths, events, memory, ready });
            self.table.usage.notify_one();
        }
        // A client that reconnects can set its watches before it presents its token.
        inner.connections.get_mut(&self.id).ok_or_else(lost)?.memory.account = account.clone();
        Ok((view, LockedWatches { inner, id: self.id }))
    }

    /// Takes some of the events up to a zxid of this server. `None` if there are no more. After an empty list, the caller
    /// should let other tasks run.
    pub fn take(&self, zxid: u64) -> Result<Option<Vec<ZnodeEvent>>> {
        if !self.has_joined.load(Relaxed) {
            return Ok(None);
        }
        let mut inner = self.table.lock();
        // If nothing is queued, and the table has yet to fire the events up to `zxid`, take one step.
        let is_idle = inner.connections.get(&self.id).ok_or_else(lost)?.events.is_empty();
        if is_idle && inner.position < zxid {
            let is_newest = self.table.advance(&mut inner).is_some();
            if !is_newest && inner.position < zxid {
                return Ok(Some(Vec::new()));
            }
        }
        let WatchingConnection { events, memory, .. } = inner.connections.get_mut(&self.id).ok_or_else(lost)?;
        let due = events.iter().take(ZOOKEEPER_EVENTS_AT_ONCE).take_while(|event| event.zxid <= zxid).count();
        let taken = events.drain(..due).inspect(|event| memory.release(event.bytes())).collect();
        if events.is_empty() {
            events.shrink_to(ZOOKEEPER_EVENTS_AT_ONCE);
        }
        Ok((due > 0).then_some(taken))
    }

    pub async fn ready(&self) {
        self.ready.notified().await;
    }
}

impl Drop for ZnodeWatcher {
    fn drop(&mut self) {
        if self.has_joined.load(Relaxed) {
            self.table.lock().evict(self.id);
            self.table.usage.notify_one();
        }
    }
}

impl LockedWatches<'_> {
    pub fn add(&mut self, path: &str, watches: ZnodeWatchKinds) -> Result<(), ZooKeeperErrorCode> {
        self.inner.add(self.id, path.into(), watches.0)
    }

    pub fn find(&mut self, path: &str, watches: ZnodeWatchKinds, remove: bool) -> bool {
        let path = Key::from(path);
        let is_found = self.inner.kinds(self.id, &path) & watches.0 != 0;
        self.inner.remove(self.id, &path, if remove { watches.0 } else { 0 });
        is_found
    }

    /// Queues an event of the state that the table has reached.
    pub fn push(&mut self, event: ZnodeEvent) -> Result<(), ZooKeeperErrorCode> {
        self.inner.push(self.id, event)
    }
}

fn lost() -> Error {
    let reason = "its watches have lost events: the client reads too slowly, or this server was far behind";
    busy::reported_as(ProblemKind::ConnectionClosed, reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{BudgetClient, ClientBudgets, ClientHost};
    use crate::world::real::block_on;

    fn connect(table: &mut ZnodeWatchTableInner, budgets: &Arc<ClientBudgets>, id: u64) {
        let account = budgets.connection().account(BudgetClient::Host(ClientHost::new(None, "")));
        let memory = WatchMemoryCharge { account, used: 0, permits: Vec::new() };
        let (session, paths, events, ready) = Default::default();
        table.connections.insert(id, WatchingConnection { session, paths, events, memory, ready });
    }

    #[test]
    fn an_event_visits_only_the_watches_that_it_fires() {
        let run = block_on(async |world| {
            let (budgets, mut table) = (ClientBudgets::new(&world), ZnodeWatchTableInner::default());
            for id in 1..=500 {
                connect(&mut table, &budgets, id);
                let others = [
                    ("/", ZnodeWatchKinds::PERSISTENT),
                    ("/a/b", ZnodeWatchKinds::CHILDREN),
                    ("/a/c", ZnodeWatchKinds::RECURSIVE),
                ];
                others.into_iter().for_each(|(path, kind)| table.add(id, path.into(), kind.0).unwrap());
            }
            table.add(7, "/".into(), ZnodeWatchKinds::RECURSIVE.0).unwrap();
            table.add(7, "/a/b".into(), ZnodeWatchKinds::DATA.0).unwrap();
            let before = quorate_base::visits::total();
            table.fire(&ZnodeEvent {
                zxid: 1,
                kind: ZnodeEventKind::Changed,
                path: "/a/b".into(),
                acl: Default::default(),
            });
            assert!(quorate_base::visits::total() - before <= 2);
            assert!(table.connections.iter().all(|(id, watcher)| watcher.events.len() == usize::from(*id == 7)));
            assert_eq!(table.kinds(7, &"/a/b".into()), ZnodeWatchKinds::CHILDREN.0);
        });
        run.unwrap();
    }

    #[test]
    fn a_path_is_stored_and_charged_once_whoever_comes_or_leaves() {
        let run = block_on(async |world| {
            let budgets = ClientBudgets::new(&world);
            let path = || Key::from(&[b'/'; 100][..]);
            let mut table = ZnodeWatchTableInner::default();
            for id in [2, 3, 1] {
                connect(&mut table, &budgets, id);
                table.add(id, path(), ZnodeWatchKinds::DATA.0).unwrap();
            }
            let stored = table.connections.values().flat_map(|it| &it.paths).chain(table.paths.keys());
            assert_eq!(BTreeSet::from_iter(stored.map(|path| path.as_bytes().as_ptr())).len(), 1);
            let charged =
                |table: &ZnodeWatchTableInner| Vec::from_iter(table.connections.values().map(|it| it.memory.used));
            assert_eq!(charged(&table), [500, 128, 128]);
            table.evict(1);
            assert_eq!(charged(&table), [500, 128]);
            table.remove(3, &path(), ZnodeWatchKinds::ANY.0);
            assert_eq!(charged(&table), [500, 0]);
            table.remove(2, &path(), ZnodeWatchKinds::ANY.0);
            assert_eq!((charged(&table), table.paths.len()), (vec![0, 0], 0));
        });
        run.unwrap();
    }
}
