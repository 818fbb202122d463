//! Reads the real use of memory, and frees some before the system ends the process.
//!
//! The budgets and the quota predict the use, and their sum exceeds the memory, because few nodes fill all of them at
//! once. As the use rises through the levels of [`Pressure`], the backstop drops caches, and then evicts the client that
//! holds most. Budgets, the leader and snapshots look at its [`Gauge`](crate::budget::gauge::Gauge) themselves.
//!
//! It decides no result of an entry. [`Policy`] decides, and [`run`] acts.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::internal::{expensive_check, probe};
use quorate_state::internal::{MemoryPlan, StateExt};

use crate::budget::Budgets;
use crate::budget::gauge::Pressure;
use crate::limits;
use crate::store::{AuthorizedStore, Store};
use crate::world::{Instant, ProblemKind, World};

const MIB: u64 = limits::MIB as u64;

/// Keeps the process below the memory limit of its world. It ends at once if the world does not know what is used.
///
/// Run it beside Raft, where no load of clients delays it.
pub fn run(world: World, budgets: Arc<Budgets>, store: Option<AuthorizedStore>) -> BoxFuture<'static, ()> {
    Box::pin(watch(world, budgets, store))
}

async fn watch(world: World, budgets: Arc<Budgets>, authorized: Option<AuthorizedStore>) {
    let limit = world.spawn.memory_limit().unwrap_or(limits::REFERENCE_MEMORY);
    if world.spawn.memory_used(limit).is_none() {
        return;
    }
    let store = authorized.as_ref().map(|store| store.unchecked().clone());
    if let Some(store) = &store {
        store.raft().attach_gauge(budgets.gauge.clone());
    }
    let negligible = world.entropy.portion(limits::NEGLIGIBLE_HOLDING) as u64;
    let mut policy = Policy { limit, negligible, ..Policy::default() };
    let mut before = store.as_ref().map(Progress::of).unwrap_or_default();
    loop {
        // A failed reading changes nothing.
        let used = world.spawn.memory_used(limit).unwrap_or_else(|| budgets.gauge.reading().0);
        budgets.gauge.set(used, limit);
        let progress = store.as_ref().map(Progress::of).unwrap_or_default();
        budgets.count_replaced(progress.replaced_since(before));
        before = progress;

        let now = world.clock.now();
        let usage = || format!("{} of {} MiB are in use", used / MIB, limit / MIB);
        if policy.drops_caches(used, now) {
            probe!("the backstop drops the caches");
            debug_assert!(
                Pressure::of(used, limit) >= Pressure::Caches && policy.dropped_caches == Some(now),
                "caches are dropped without pressure, or without a pause"
            );
            if let Some(store) = &store {
                store.raft().request_checkpoint();
            }
            let (budgets, authorized) = (budgets.clone(), authorized.clone());
            world.spawn.blocking(Box::new(move || {
                budgets.drop_caches();
                authorized.iter().for_each(AuthorizedStore::drop_caches);
            }));
            world.problems().report(ProblemKind::LimitReached, "memory", format!("{}; see limits.memory", usage()));
        }
        if policy.may_evict(used, now) {
            let (budgets, evicting) = (budgets.clone(), policy);
            let evicted = world.blocking(move || evicting.evict(&budgets, used, progress.footprint)).await;
            let evicted = evicted.unwrap_or_default();
            policy.has_evicted(used, world.clock.now());
            debug_assert!(Pressure::of(used, limit) >= Pressure::Clients, "clients are evicted without pressure");
            for cause in evicted {
                probe!("the backstop evicts a client");
                world.problems().report(
                    ProblemKind::LimitReached,
                    "memory of clients",
                    format!("{}: {cause}", usage()),
                );
            }
        }
        world.sleep(policy.pause(used)).await;
    }
}

/// How far a server's state has come.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    log_bytes: u64,
    footprint: u64,
    replacements: u64,
}

impl Progress {
    fn of(store: &Store) -> Progress {
        let (raft, footprint) = (store.raft(), store.here(|state| state.memory()));
        Progress { log_bytes: raft.appended_bytes(), footprint, replacements: raft.replacements() }
    }

    /// About how many bytes of rows have left the state: what was written, less what the state has grown.
    fn replaced_since(self, before: Progress) -> u64 {
        if self.replacements != before.replacements {
            return before.footprint;
        }
        (self.log_bytes.saturating_sub(before.log_bytes) + before.footprint).saturating_sub(self.footprint)
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Policy {
    limit: u64,
    /// See [`limits::NEGLIGIBLE_HOLDING`].
    negligible: u64,
    dropped_caches: Option<Instant>,
    /// With the use at that time.
    evicted: Option<(Instant, u64)>,
}

impl Policy {
    /// The next reading comes before the fastest growth can reach the first level.
    fn pause(&self, used: u64) -> Duration {
        let free = Pressure::Caches.threshold(self.limit).saturating_sub(used);
        let (least, most) = limits::BACKSTOP_POLL.into_inner();
        Duration::from_millis(free / (limits::FASTEST_GROWTH / 1000)).clamp(least, most)
    }

    fn drops_caches(&mut self, used: u64, now: Instant) -> bool {
        let is_due = self.dropped_caches.is_none_or(|last| now.since(last) >= limits::BACKSTOP_PAUSE);
        let drops = is_due && Pressure::of(used, self.limit) >= Pressure::Caches;
        self.dropped_caches = if drops { Some(now) } else { self.dropped_caches };
        drops
    }

    /// The allocator takes a while to return what was freed. Meanwhile the next client is spared, unless the use rises.
    fn may_evict(&self, used: u64, now: Instant) -> bool {
        Pressure::of(used, self.limit) >= Pressure::Clients
            && self
                .evicted
                .is_none_or(|(last, then)| used >= then + self.negligible || now.since(last) >= limits::BACKSTOP_PAUSE)
    }

    fn has_evicted(&mut self, used: u64, now: Instant) {
        self.evicted = Some((now, used));
    }

    /// Evicts the largest holders until the use would be below all levels, and describes each.
    ///
    /// While a restore or a snapshot takes its planned memory, the clients keep half of their own part. They lose that too
    /// before the leader refuses writes for long.
    fn evict(&self, budgets: &Budgets, used: u64, state: u64) -> Vec<String> {
        let holders = budgets.holders(state);
        expensive_check(|| {
            assert!(holders.is_sorted_by(|a, b| a.bytes() >= b.bytes()), "a smaller holder is evicted first")
        });
        let is_critical = Pressure::of(used, self.limit) >= Pressure::Growth;
        let spared = if is_critical { 0 } else { MemoryPlan::of(self.limit).clients / 2 };
        let held: u64 = holders.iter().map(|holder| holder.bytes()).sum();
        let mut needed = used.saturating_sub(Pressure::Caches.threshold(self.limit)).min(held.saturating_sub(spared));
        let mut evicted = Vec::new();
        for holder in holders {
            let (client, bytes) = (holder.client, holder.bytes());
            if needed == 0 || bytes < self.negligible {
                break;
            }
            let connections = holder.evict(needed, self.negligible);
            needed = needed.saturating_sub(bytes);
            evicted.push(format!(
                "closed {connections} connections of {}, which held {} KiB in responses, old data and watches; see \
                 limits.memory",
                client.describe(),
                bytes / limits::KIB as u64
            ));
        }
        evicted
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use futures_util::FutureExt;
    use uuid::Uuid;

    use super::*;
    use crate::budget::Resource::{Answers, Waits};
    use crate::budget::eviction::{KeptView, evicted};
    use crate::budget::{Account, Client, Connection};
    use crate::world::real::block_on;

    const LIMIT: u64 = 1000 * MIB;

    fn policy() -> Policy {
        Policy { limit: LIMIT, negligible: limits::NEGLIGIBLE_HOLDING as u64, ..Policy::default() }
    }

    fn connect(budgets: &Arc<Budgets>, token: u128) -> (Connection, Account) {
        let connection = budgets.connection();
        (connection.clone(), connection.account(Client::Token(Uuid::from_u128(token))))
    }

    fn is_evicted(connection: &Connection) -> bool {
        evicted(connection).now_or_never().is_some()
    }

    #[test]
    fn the_largest_client_loses_its_largest_connections_and_the_others_nothing() {
        block_on(async |world| {
            let budgets = Budgets::new(&world.with_memory_limit(limits::REFERENCE_MEMORY));
            let held = [(1, 50), (1, 30), (1, 1), (2, 45)].map(|(token, mib)| {
                let (connection, account) = connect(&budgets, token);
                (connection, account.charge(Answers, mib * limits::MIB))
            });
            assert_eq!(policy().evict(&budgets, 860 * MIB, 0).len(), 1);
            assert_eq!(held.each_ref().map(|(connection, _)| is_evicted(connection)), [true, true, false, false]);
        })
        .unwrap();
    }

    #[test]
    fn a_procedure_leaves_clients_their_part_until_writes_are_refused() {
        block_on(async |world| {
            let budgets = Budgets::new(&world.with_memory_limit(LIMIT));
            let (watcher, account) = connect(&budgets, 1);
            let _watches = account.charge(Waits, 5_000);
            let (renewer, account) = connect(&budgets, 2);
            let _stream = account.charge(Waits, 20);
            assert!(policy().evict(&budgets, 900 * MIB, 0).is_empty());
            policy().evict(&budgets, 930 * MIB, 0);
            assert_eq!([&watcher, &renewer].map(is_evicted), [true, false]);
        })
        .unwrap();
    }

    #[test]
    fn a_view_counts_the_rows_that_were_replaced_since_it_was_taken() {
        block_on(async |world| {
            let budgets = Budgets::new(&world.with_memory_limit(LIMIT));
            let read = |token| {
                let ((_, account), has_ended) = (connect(&budgets, token), Arc::new(AtomicBool::new(false)));
                let flag = has_ended.clone();
                (KeptView::new(&account, move || flag.store(true, Relaxed)), account, has_ended)
            };
            let stalled = read(1);
            budgets.count_replaced(500 * MIB);
            let fresh = read(1);
            assert_eq!(budgets.holders(100 * MIB)[0].bytes(), 100 * MIB);
            policy().evict(&budgets, 860 * MIB, 100 * MIB);
            assert_eq!([&stalled, &fresh].map(|(.., has_ended)| has_ended.load(Relaxed)), [true, false]);
        })
        .unwrap();
    }

    #[test]
    fn the_next_client_is_spared_until_the_use_rises_or_the_allocator_has_had_its_time() {
        let (mut policy, start) = (policy(), Instant(0));
        assert!(!policy.may_evict(840 * MIB, start) && policy.may_evict(860 * MIB, start));
        policy.has_evicted(860 * MIB, start);
        assert!(!policy.may_evict(860 * MIB, start + limits::BACKSTOP_PAUSE / 2));
        assert!(policy.may_evict(870 * MIB, start) && policy.may_evict(860 * MIB, start + limits::BACKSTOP_PAUSE));
    }

    #[test]
    fn large_charges_wait_for_real_memory_and_small_ones_never() {
        block_on(async |world| {
            let budgets = Budgets::new(&world.with_memory_limit(limits::REFERENCE_MEMORY));
            let take = |token, bytes| connect(&budgets, token).1.try_acquire(Answers, bytes);
            budgets.gauge.set(Pressure::Growth.threshold(LIMIT) - 30 * MIB, LIMIT);
            let first = take(1, 20 * limits::MIB);
            assert!(first.is_some() && take(2, 20 * limits::MIB).is_none());
            drop(first);
            assert!(take(2, 20 * limits::MIB).is_some());
            budgets.gauge.set(LIMIT, LIMIT);
            assert!(take(1, 20 * limits::MIB).is_none() && take(2, limits::MIB).is_some());
        })
        .unwrap();
    }
}
