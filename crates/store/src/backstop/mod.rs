//! Reads the real use of memory, and frees some before the system ends the process.
//!
//! The budgets and the quota predict the use, and their sum exceeds the memory, because few nodes fill all of them at
//! once. A prediction can also be wrong. As the use rises through the levels of `MemoryPressure`, the backstop drops
//! caches, evicts the client that holds most, and then closes connections whatever they are charged. Budgets, ports,
//! the leader and snapshots look at its `Gauge` themselves.
//!
//! It decides no result of an entry. `BackstopPolicy` decides, and [`run`] acts.

mod policy;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::probe;

use self::policy::BackstopPolicy;
use crate::budget::ClientBudgets;
use crate::budget::gauge::MemoryPressure;
use crate::limits;
use crate::store::{AuthorizedStore, Store};
use crate::sync::Notify;
use crate::world::{ProblemKind, World};

/// Other programs in its container never lower a node's limit below this. So little could not save the container.
const LEAST_AVAILABLE_MEMORY: u64 = 128 * crate::limits::MIB as u64;
/// A relocation that has ended early begins again after this time.
const RELOCATION_RETRY: Duration = Duration::from_secs(30);

const MIB: u64 = limits::MIB as u64;

/// Keeps the process below the memory limit of its world. It ends at once if the world does not know what is used.
///
/// Run it beside Raft, where no load of clients delays it.
pub fn run(world: World, budgets: Arc<ClientBudgets>, store: Option<AuthorizedStore>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let backstop = MemoryBackstop { world, budgets, authorized: store, relocation: Notify::new() };
        tokio::select! {
            biased;
            () = backstop.watch() => {}
            () = backstop.relocate_on_request() => {}
        }
    })
}

struct MemoryBackstop {
    world: World,
    budgets: Arc<ClientBudgets>,
    /// `None` on a client agent.
    authorized: Option<AuthorizedStore>,
    relocation: Notify,
}

impl MemoryBackstop {
    fn store(&self) -> Option<&Store> {
        self.authorized.as_ref().map(AuthorizedStore::unchecked)
    }

    /// What this process can have now. The limit of a container can change while it runs, and so can its neighbours.
    fn limit(&self) -> u64 {
        let limit = self.world.spawn.memory_limit().unwrap_or(limits::REFERENCE_MEMORY);
        let available = self.world.spawn.memory_available().unwrap_or(limit);
        limit.min(available.max(LEAST_AVAILABLE_MEMORY))
    }

    /// Reads the use of memory again and again, and takes the steps that the policy chooses for each reading.
    async fn watch(&self) {
        let MemoryBackstop { world, budgets, .. } = self;
        let mut policy = BackstopPolicy::new(self.limit(), world.entropy.portion(limits::NEGLIGIBLE_HOLDING) as u64);
        if world.spawn.memory_used(policy.limit).is_none() {
            return;
        }
        if let Some(store) = self.store() {
            store.raft().attach_gauge(budgets.gauge.clone());
        }
        let mut before = self.store().map(StateProgress::of).unwrap_or_default();
        loop {
            let now = world.clock.now();
            policy.limit = self.limit();
            // A failed reading changes nothing.
            let used = world.spawn.memory_used(policy.limit).unwrap_or_else(|| budgets.gauge.reading().0);
            budgets.set_memory_used(used, policy.limit);
            let progress = self.store().map(StateProgress::of).unwrap_or_default();
            let (state, freed) = (progress.footprint, progress.replaced_since(before));
            budgets.count_replaced(freed);
            before = progress;

            // The part of the use that the state and the charges of clients account for.
            let explained = state + budgets.charged();
            if policy.trims(used, explained, now) {
                world.spawn.trim_memory();
            }
            if policy.relocates(used, explained, state, freed) {
                self.relocation.notify_one();
            }
            if policy.drops_caches(used, now) {
                self.drop_caches();
            }
            if policy.may_evict(used, now) {
                self.evict(policy, used, state).await;
                policy.has_evicted(used, world.clock.now());
            }
            if let Some(divisor) = policy.closes_connections(budgets.closing_level(), used, state) {
                self.close_newest(divisor).await;
            }
            // Let paused connections go on, and sleep until the next reading is due or they pause again.
            budgets.pace.resume(used, policy.limit);
            world.timeout(policy.pause(used), budgets.pace.paused.notified()).await;
        }
    }

    fn drop_caches(&self) {
        probe!("the backstop drops the caches");
        debug_assert!(
            self.budgets.gauge.pressure() >= MemoryPressure::DropCaches,
            "caches are dropped without pressure"
        );
        if let Some(store) = self.store() {
            store.raft().request_checkpoint();
        }
        let (budgets, authorized) = (self.budgets.clone(), self.authorized.clone());
        self.world.spawn.blocking(Box::new(move || {
            budgets.drop_caches();
            authorized.iter().for_each(AuthorizedStore::drop_caches);
        }));
        self.world.problems().report(
            ProblemKind::LimitReached,
            "memory",
            format!("{}; see limits.memory", self.usage()),
        );
    }

    async fn evict(&self, policy: BackstopPolicy, used: u64, state: u64) {
        debug_assert!(
            self.budgets.gauge.pressure() >= MemoryPressure::EvictClients,
            "clients are evicted without pressure"
        );
        let budgets = self.budgets.clone();
        for cause in self.world.blocking(move || policy.evict(&budgets, used, state)).await.unwrap_or_default() {
            probe!("the backstop evicts a client");
            self.report_closed(&cause);
        }
    }

    async fn close_newest(&self, divisor: usize) {
        let budgets = self.budgets.clone();
        let closed = self.world.blocking(move || budgets.close_newest(|all| all / divisor)).await.unwrap_or_default();
        if closed > 0 {
            probe!("the backstop closes the newest connections");
            self.report_closed(&format!("closed the {closed} newest connections, because the use still rises"));
            // Give the connections time to end, and then cap the waits at what is left, so that their clients cannot
            // bring them back.
            self.world.sleep(limits::BACKSTOP_POLL.into_inner().0).await;
            self.budgets.limit_waits();
        }
    }

    fn report_closed(&self, cause: &str) {
        let cause = format!("{}: {cause}; see limits.memory", self.usage());
        self.world.problems().report(ProblemKind::LimitReached, "memory of clients", cause);
    }

    fn usage(&self) -> String {
        let (used, limit) = self.budgets.gauge.reading();
        format!("{} of {} MiB are in use", used / MIB, limit / MIB)
    }

    async fn relocate_on_request(&self) {
        loop {
            self.relocation.notified().await;
            if let Some(store) = self.store() {
                tracing::debug!(usage = self.usage(), "moving the values, so that freed memory can be returned");
                while !store.raft().relocate_values(&self.budgets.gauge).await {
                    self.world.sleep(RELOCATION_RETRY).await;
                }
            }
        }
    }
}

/// How far a server's state has come.
#[derive(Debug, Clone, Copy, Default)]
struct StateProgress {
    log_bytes: u64,
    footprint: u64,
    replacements: u64,
}

impl StateProgress {
    fn of(store: &Store) -> StateProgress {
        let (raft, footprint) = (store.raft(), store.read_local(|state| state.memory()));
        StateProgress { log_bytes: raft.appended_bytes(), footprint, replacements: raft.replacements() }
    }

    /// About how many bytes of rows have left the state: what was written, less what the state has grown.
    fn replaced_since(self, before: StateProgress) -> u64 {
        // The whole state was replaced, so all of the old one has left.
        if self.replacements != before.replacements {
            return before.footprint;
        }
        (self.log_bytes.saturating_sub(before.log_bytes) + before.footprint).saturating_sub(self.footprint)
    }
}
