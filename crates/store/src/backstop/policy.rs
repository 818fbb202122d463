//! Decides what the backstop does after each reading of the memory.

use std::time::Duration;

use quorate_base::probe::expensive_check;

use crate::budget::ClientBudgets;
use crate::budget::gauge::MemoryPressure;
use crate::limits;
use crate::state::memory_plan::MemoryPlan;
use crate::world::Instant;

/// The allocator returns freed memory within this time. Caches are not dropped again meanwhile, and no further client is
/// evicted unless the use rises.
const BACKSTOP_PAUSE: Duration = Duration::from_secs(1);
/// Idle threads return their free memory at this interval, while so much is neither state nor charged to a client.
const TRIM_PAUSE: Duration = Duration::from_secs(5);
const WORTH_TRIMMING: u64 = 32 * crate::limits::MIB as u64;
/// Clients are evicted only if they hold the memory divided by this number together, because less would not help.
const WORTHWHILE_DIVISOR: u64 = 64;
/// From `REFUSE_GROWTH_PERCENT`, the backstop closes all connections whose responses have not moved for this time.
const CRITICAL_STALL_TIME: Duration = Duration::from_secs(1);
/// There it also closes a part of the other connections with each percent by which the use rises: the first time the
/// connections divided by this number, and then twice as many each time.
const FIRST_CLOSED_DIVISOR: usize = 8;
/// A server moves its values when the memory divided by this number is neither state nor charged to a client.
const UNEXPLAINED_DIVISOR: u64 = 3;
/// It does so again only after rows with the memory divided by this number were freed, and with half of the state.
const FREED_DIVISOR: u64 = 16;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BackstopPolicy {
    pub limit: u64,
    /// See [`limits::NEGLIGIBLE_HOLDING`].
    negligible: u64,
    dropped_caches: Option<Instant>,
    trimmed: Option<Instant>,
    /// When clients were last evicted, and the use at that time.
    evicted: Option<(Instant, u64)>,
    /// `None` below the level that closes connections.
    rise: Option<MemoryHighWaterMark>,
    /// The bytes of the rows that were freed since the values last moved.
    freed: u64,
}

/// The highest use for which connections were closed, or the first one at that level.
#[derive(Debug, Clone, Copy)]
struct MemoryHighWaterMark {
    used: u64,
    /// The size of the state at that time.
    state: u64,
    /// The next time, it closes the connections divided by this number.
    divisor: usize,
}

impl BackstopPolicy {
    pub fn new(limit: u64, negligible: u64) -> BackstopPolicy {
        BackstopPolicy { limit, negligible, ..BackstopPolicy::default() }
    }

    /// The limit divided by a number. A simulator that scales [`BackstopPolicy::negligible`] down scales this too.
    fn part(&self, divisor: u64) -> u64 {
        self.limit / divisor / limits::NEGLIGIBLE_HOLDING as u64 * self.negligible
    }

    /// Whether idle threads must return their free memory, because the state and the charges leave much unexplained.
    pub fn trims(&mut self, used: u64, explained: u64, now: Instant) -> bool {
        let is_pressed = MemoryPressure::of(used, self.limit) >= MemoryPressure::DropCaches;
        let pause = if is_pressed { BACKSTOP_PAUSE } else { TRIM_PAUSE };
        let is_due = self.trimmed.is_none_or(|last| now.since(last) >= pause);
        let trims = is_due && used.saturating_sub(explained) >= WORTH_TRIMMING;
        if trims {
            self.trimmed = Some(now);
        }
        trims
    }

    /// Whether to move the values, because much of the use is not `explained` by the state and the charges, and freed
    /// rows can be the reason. Moving costs at most twice as much as it took to write those rows.
    pub fn relocates(&mut self, used: u64, explained: u64, state: u64, freed: u64) -> bool {
        self.freed += freed;
        let relocates = used.saturating_sub(explained) >= self.limit / UNEXPLAINED_DIVISOR
            && self.freed >= self.part(FREED_DIVISOR).max(state / 2);
        if relocates {
            self.freed = 0;
        }
        relocates
    }

    /// Returns `n` if one in `n` connections must be closed now, whatever they are charged. `level` is the pressure
    /// from which connections are closed.
    ///
    /// Nobody knows what they hold, and the allocator may keep what they free. So only a further rise shows that closing has
    /// not been enough. Closing does not help against a state that grows.
    pub fn closes_connections(&mut self, level: MemoryPressure, used: u64, state: u64) -> Option<usize> {
        if MemoryPressure::of(used, self.limit) < level {
            self.rise = None;
            return None;
        }
        // A higher level leaves room for fewer steps.
        let divisor = if level > MemoryPressure::RefuseGrowth { 2 } else { FIRST_CLOSED_DIVISOR };
        let last = *self.rise.get_or_insert(MemoryHighWaterMark { used, state, divisor });
        // The rise since the mark, without the growth of the state, in whole percent of the limit.
        let percent = used.saturating_sub(last.used + state.saturating_sub(last.state)) / (self.limit / 100).max(1);
        // Close nothing below one percent. Each further percent halves the divisor, and so doubles the part that is
        // closed.
        let divisor = last.divisor.unbounded_shr(u32::try_from(percent.checked_sub(1)?).ok()?).max(1);
        self.rise = Some(MemoryHighWaterMark { used, state, divisor: (divisor / 2).max(1) });
        Some(divisor)
    }

    /// The time until the next reading, which must come before the fastest growth can reach the first level of
    /// pressure.
    pub fn pause(&self, used: u64) -> Duration {
        let free = MemoryPressure::DropCaches.threshold(self.limit).saturating_sub(used);
        let (min, max) = limits::BACKSTOP_POLL.into_inner();
        Duration::from_millis(free / (limits::FASTEST_GROWTH / 1000)).clamp(min, max)
    }

    pub fn drops_caches(&mut self, used: u64, now: Instant) -> bool {
        let is_due = self.dropped_caches.is_none_or(|last| now.since(last) >= BACKSTOP_PAUSE);
        let drops = is_due && MemoryPressure::of(used, self.limit) >= MemoryPressure::DropCaches;
        self.dropped_caches = if drops { Some(now) } else { self.dropped_caches };
        drops
    }

    /// Whether to evict clients now. The allocator takes a while to return what the last eviction has freed. Meanwhile
    /// the next client is spared, unless the use rises.
    pub fn may_evict(&self, used: u64, now: Instant) -> bool {
        MemoryPressure::of(used, self.limit) >= MemoryPressure::EvictClients
            && self
                .evicted
                .is_none_or(|(last, then)| used >= then + self.negligible || now.since(last) >= BACKSTOP_PAUSE)
    }

    pub fn has_evicted(&mut self, used: u64, now: Instant) {
        self.evicted = Some((now, used));
    }

    /// Evicts the largest holders until the use would be below all levels, and describes each. All stay if they hold too
    /// little to matter.
    ///
    /// While a restore or a snapshot takes its planned memory, the clients keep half of their own part. They lose that too
    /// before the leader refuses writes for long.
    pub fn evict(&self, budgets: &ClientBudgets, used: u64, state: u64) -> Vec<String> {
        let is_critical = MemoryPressure::of(used, self.limit) >= MemoryPressure::RefuseGrowth;
        let mut evicted = Vec::new();
        let stalled = if is_critical { budgets.close_stalled(CRITICAL_STALL_TIME) } else { 0 };
        evicted.extend((stalled > 0).then(|| format!("closed {stalled} connections that read nothing")));
        let holders = budgets.holders(state);
        expensive_check(|| {
            assert!(holders.is_sorted_by(|a, b| a.bytes() >= b.bytes()), "a smaller holder is evicted first")
        });
        let spared = if is_critical { 0 } else { MemoryPlan::of(self.limit).clients / 2 };
        let held: u64 = holders.iter().map(|holder| holder.bytes()).sum();
        if held < self.part(WORTHWHILE_DIVISOR) {
            return evicted;
        }
        // Free enough to get below the lowest level, but leave the clients what is spared.
        let mut needed =
            used.saturating_sub(MemoryPressure::DropCaches.threshold(self.limit)).min(held.saturating_sub(spared));
        for holder in holders {
            let (client, bytes) = (holder.client, holder.bytes());
            if needed == 0 || bytes < self.negligible {
                break;
            }
            let connections = holder.evict(needed, self.negligible);
            needed = needed.saturating_sub(bytes);
            evicted.push(format!(
                "closed {connections} connections of {}, which held {} KiB in responses, old data and watches",
                client.describe(),
                bytes / limits::KIB as u64
            ));
        }
        evicted
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;
    use std::sync::atomic::Ordering::Relaxed;

    use futures_util::FutureExt;
    use uuid::Uuid;

    use super::*;
    use crate::budget::BudgetResource::{Responses, Waits};
    use crate::budget::eviction::{RetainedView, evicted};
    use crate::budget::{BudgetAccount, BudgetClient, BudgetConnection};
    use crate::world::real::block_on;

    const MIB: u64 = limits::MIB as u64;
    const LIMIT: u64 = 1000 * MIB;

    fn policy() -> BackstopPolicy {
        BackstopPolicy::new(LIMIT, limits::NEGLIGIBLE_HOLDING as u64)
    }

    fn connect(budgets: &Arc<ClientBudgets>, token: u128) -> (BudgetConnection, BudgetAccount) {
        let connection = budgets.connection();
        (connection.clone(), connection.account(BudgetClient::Token(Uuid::from_u128(token))))
    }

    fn is_evicted(connection: &BudgetConnection) -> bool {
        evicted(connection).now_or_never().is_some()
    }

    #[test]
    fn the_largest_client_loses_its_largest_connections_and_the_others_nothing() {
        block_on(async |world| {
            let budgets = ClientBudgets::new(&world.with_memory_limit(limits::REFERENCE_MEMORY));
            let held = [(1, 50), (1, 30), (1, 1), (2, 45)].map(|(token, mib)| {
                let (connection, account) = connect(&budgets, token);
                (connection, account.charge(Responses, mib * limits::MIB))
            });
            assert_eq!(policy().evict(&budgets, 860 * MIB, 0).len(), 1);
            assert_eq!(held.each_ref().map(|(connection, _)| is_evicted(connection)), [true, true, false, false]);
        })
        .unwrap();
    }

    #[test]
    fn a_procedure_leaves_clients_their_part_until_writes_are_refused() {
        block_on(async |world| {
            let budgets = ClientBudgets::new(&world.with_memory_limit(LIMIT));
            let (watcher, account) = connect(&budgets, 1);
            let _watches = account.charge(Waits, 2_500);
            let (renewer, account) = connect(&budgets, 2);
            let _stream = account.charge(Waits, 20);
            assert!(policy().evict(&budgets, 900 * MIB, 0).is_empty());
            policy().evict(&budgets, 930 * MIB, 0);
            assert_eq!([&watcher, &renewer].map(is_evicted), [true, false]);
        })
        .unwrap();
    }

    #[test]
    fn nobody_is_evicted_if_that_would_not_help() {
        block_on(async |world| {
            let budgets = ClientBudgets::new(&world.with_memory_limit(LIMIT));
            let (watcher, account) = connect(&budgets, 1);
            let _watches = account.charge(Waits, 200);
            assert!(policy().evict(&budgets, 950 * MIB, 0).is_empty() && !is_evicted(&watcher));
        })
        .unwrap();
    }

    #[test]
    fn more_connections_are_closed_with_each_rise_that_is_not_the_states() {
        let mut policy = policy();
        // The use and the state in MiB, and the divisor.
        for (used, state, divisor) in [
            (910, 0, None),
            (925, 0, None),
            (934, 0, None),
            (945, 20, None),
            (955, 20, Some(8)),
            (930, 0, None),
            (955, 0, None),
            (975, 0, Some(2)),
            (985, 0, Some(1)),
            (900, 0, None),
            (990, 0, None),
        ] {
            assert_eq!(
                policy.closes_connections(MemoryPressure::RefuseGrowth, used * MIB, state * MIB),
                divisor,
                "at {used} MiB"
            );
        }
    }

    #[test]
    fn during_a_restore_all_connections_are_closed_before_the_memory_is_full() {
        let mut policy = policy();
        let divisors =
            [950, 960, 970, 980].map(|used| policy.closes_connections(MemoryPressure::AbortProcedures, used * MIB, 0));
        assert_eq!(divisors, [None, None, Some(2), Some(1)]);
    }

    #[test]
    fn idle_threads_are_trimmed_now_and_then_while_much_is_unexplained() {
        let mut policy = policy();
        // The second, and the use in MiB beside a state of 100.
        for (second, used, trims) in
            [(0, 120, false), (1, 300, true), (3, 300, false), (6, 300, true), (7, 850, true), (60, 120, false)]
        {
            let now = Instant(0) + Duration::from_secs(second);
            assert_eq!(policy.trims(used * MIB, 100 * MIB, now), trims, "at {second} s");
        }
    }

    #[test]
    fn values_move_once_for_each_large_amount_of_freed_rows() {
        let mut policy = policy();
        // In MiB: the use, the state, and what was freed since the last reading.
        for (used, state, freed, relocates) in [
            (900, 50, 0, false),
            (300, 50, 200, false),
            (400, 50, 0, true),
            (900, 50, 10, false),
            (900, 300, 100, false),
            (900, 300, 100, true),
        ] {
            assert_eq!(policy.relocates(used * MIB, state * MIB, state * MIB, freed * MIB), relocates, "at {used} MiB");
        }
    }

    #[test]
    fn a_view_counts_the_rows_that_were_replaced_since_it_was_taken() {
        block_on(async |world| {
            let budgets = ClientBudgets::new(&world.with_memory_limit(LIMIT));
            let read = |token| {
                let ((_, account), has_ended) = (connect(&budgets, token), Arc::new(AtomicBool::new(false)));
                let flag = has_ended.clone();
                (RetainedView::new(&account, move || flag.store(true, Relaxed)), account, has_ended)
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
        assert!(!policy.may_evict(860 * MIB, start + BACKSTOP_PAUSE / 2));
        assert!(policy.may_evict(870 * MIB, start) && policy.may_evict(860 * MIB, start + BACKSTOP_PAUSE));
    }

    #[test]
    fn large_charges_wait_for_real_memory_and_small_ones_never() {
        block_on(async |world| {
            let budgets = ClientBudgets::new(&world.with_memory_limit(limits::REFERENCE_MEMORY));
            let take = |token, bytes| connect(&budgets, token).1.try_acquire(Responses, bytes);
            budgets.gauge.set(MemoryPressure::RefuseGrowth.threshold(LIMIT) - 30 * MIB, LIMIT);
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
