//! Reads, with and without waiting for a change (R1, R4, R8).

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use quorate_base::probe;

use super::Store;
use super::watch::WatchScope;
use crate::error::Result;
use crate::limits;
use crate::raft::StateView;
use crate::state::{Key, State};
use crate::world::FaultPoint;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadConsistency {
    /// Linearizable (R1). In Consul, this mode can return stale data for a moment after a change of leader.
    #[default]
    Default,
    /// Linearizable.
    Consistent,
    /// The state of this server, however old it is.
    Stale,
}

#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    pub consistency: ReadConsistency,
    /// With `Stale`: if this server has not heard from the leader for longer than this, the read becomes linearizable.
    pub max_stale: Option<Duration>,
    /// Waits until the response's index is above this one. 0 does not wait.
    pub index: u64,
    /// The longest wait. `None` and zero stand for the configured default.
    pub wait: Option<Duration>,
}

impl ReadOptions {
    fn accepts_stale(&self) -> bool {
        self.consistency == ReadConsistency::Stale || self.max_stale.is_some()
    }

    /// Whether the read must fail if its server lags for long. Consul's clients hold a lock while such a read waits, and
    /// after a failure they repeat it without an index.
    fn ends_with_lag(&self) -> bool {
        !self.accepts_stale() && (self.index > 0 || self.consistency == ReadConsistency::Consistent)
    }
}

/// The result of a read in one state.
pub struct ReadResult<T> {
    /// `None` if nothing was found.
    pub value: Option<T>,
    /// At least 1.
    pub index: u64,
}

/// A state, and how fresh it is.
pub(super) struct ViewWithAge {
    pub view: Arc<StateView>,
    consistency: ReadConsistency,
    /// How old the state could be when it was read. [`Duration::MAX`] if this server has never heard from a leader.
    age: Duration,
}

/// A response, with the values of its headers.
pub struct ReadResponse<T> {
    pub value: Option<T>,
    /// X-Consul-Index.
    pub index: u64,
    /// X-Consul-KnownLeader.
    pub known_leader: bool,
    /// X-Consul-LastContact: everything that was acknowledged longer than this before the request is in the response.
    /// [`Duration::MAX`] if this server has never heard from a leader.
    pub last_contact: Duration,
    /// X-Consul-Effective-Consistency. Can be fresher than the client requested, if this server was too far behind.
    pub consistency: ReadConsistency,
    /// The revision of the last restored backup, or 0 (R4).
    pub epoch: u64,
}

impl<T> ReadResponse<T> {
    /// The same response with another value.
    pub fn map<U>(self, of: impl FnOnce(T) -> Option<U>) -> ReadResponse<U> {
        let ReadResponse { value, index, known_leader, last_contact, consistency, epoch } = self;
        ReadResponse { value: value.and_then(of), index, known_leader, last_contact, consistency, epoch }
    }
}

impl Store {
    /// Reads from one state, and first waits for a change if `options` say so. `evaluate` can be called several times.
    /// If the future is dropped, its wait ends at once.
    ///
    /// A waiting read needs only one read-index round, at its start. Every state that this server publishes later is
    /// newer than the start.
    ///
    /// # Errors
    /// [`crate::error::Error::Retry`] if a linearizable read finds no leader or waits at a server that lags for long, or
    /// if too many reads are waiting.
    pub async fn read<T>(
        &self,
        options: &ReadOptions,
        scope: WatchScope,
        evaluate: impl Fn(&State) -> ReadResult<T>,
    ) -> Result<ReadResponse<T>> {
        let fresh = self.fresh_view(options).await?;
        if options.index == 0 {
            return Ok(self.read_response(evaluate(&fresh.view.state), &fresh));
        }
        let world = &self.inner.world;
        world.stall_point(FaultPoint::QueryRegistration).await;
        let wait = self.inner.watch.wait(scope.clone())?;
        let deadline = world.clock.now() + self.wait_time(options.wait);
        // The read returns as soon as its result has an index above `threshold`.
        let mut threshold = options.index;
        // Whether the last evaluation found nothing.
        let mut missed = false;
        // Get the state only after the wait is registered. Otherwise a change between the two would be lost.
        let newest = self.newest(fresh.consistency);
        let mut fresh = newer(fresh, newest);
        loop {
            if !self.unchanged(&fresh.view, &scope, threshold) {
                let result = evaluate(&fresh.view.state);
                // As in Consul, a query that finds nothing twice in a row continues to wait. Otherwise every write to
                // another key would end the wait for a key that does not exist.
                if missed && result.value.is_none() {
                    threshold = threshold.max(result.index);
                }
                missed = result.value.is_none();
                if result.index > threshold {
                    return Ok(self.read_response(result, &fresh));
                }
            }
            // A waiting read must not keep its state, or the rows that change meanwhile could not be freed.
            let consistency = fresh.consistency;
            drop(fresh);
            world.stall_point(FaultPoint::QueryWait).await;
            // Sleep until the scope changes. `over` is set if the deadline comes first.
            let left = deadline.since(world.clock.now());
            let over = left.is_zero()
                || self.unless_lagging(options, pin!(world.timeout(left, wait.changed()))).await?.is_none();
            // The server may have fallen behind by more than `max_stale` during the wait.
            fresh =
                if options.max_stale.is_some() { self.fresh_view(options).await? } else { self.newest(consistency) };
            if over {
                return Ok(self.read_response(evaluate(&fresh.view.state), &fresh));
            }
        }
    }

    /// A state that is as fresh as `options` demand: this server's own for a stale read, and otherwise one that the
    /// leader's lease or a read-index round confirms.
    pub(super) async fn fresh_view(&self, options: &ReadOptions) -> Result<ViewWithAge> {
        let stale = options.accepts_stale();
        if stale {
            let fresh = self.newest(ReadConsistency::Stale);
            if options.max_stale.is_none_or(|max| fresh.age <= max) {
                return Ok(fresh);
            }
            probe!("a stale read becomes linearizable because its server lags");
        }
        let consistency = if stale { ReadConsistency::Default } else { options.consistency };
        // Only the default mode relies on the leader's lease. `Consistent` always asks a quorum.
        if consistency == ReadConsistency::Default
            && let Some(view) = self.inner.raft.leased().await
        {
            return Ok(ViewWithAge { view, consistency, age: Duration::ZERO });
        }
        let view = self.unless_lagging(options, pin!(self.inner.raft.linearizable())).await??;
        Ok(ViewWithAge { view, consistency, age: Duration::ZERO })
    }

    /// Awaits a step of a read, but fails if the read [ends with a lag](ReadOptions::ends_with_lag) first.
    async fn unless_lagging<T>(&self, options: &ReadOptions, step: Pin<&mut impl Future<Output = T>>) -> Result<T> {
        if !options.ends_with_lag() {
            return Ok(step.await);
        }
        match select(step, Box::pin(self.inner.raft.lasting_lag())).await {
            Either::Left((result, _)) => Ok(result),
            Either::Right((error, _)) => Err(error),
        }
    }

    /// The newest state of this server.
    fn newest(&self, consistency: ReadConsistency) -> ViewWithAge {
        // First the age: meanwhile, the state can only become newer.
        let age = self.inner.raft.last_contact().unwrap_or(Duration::MAX);
        ViewWithAge { view: self.inner.raft.view(), consistency, age }
    }

    /// Whether nothing in the scope is newer than `index`. Can be `false` without need, because it does not read the
    /// rows.
    fn unchanged(&self, view: &StateView, scope: &WatchScope, index: u64) -> bool {
        view.state.index_of(scope.subject()) <= index || self.inner.watch.changed_since(scope, index) == Some(false)
    }

    /// Whether all states from one revision up to another have the same rows in a scope. Can be `false` without need.
    pub fn unchanged_between(&self, scope: &WatchScope, from: u64, to: u64) -> bool {
        self.inner.watch.unchanged_between(scope, from, to)
    }

    /// The keys of a scope that have changed after one revision and up to another, each with the revision of the change.
    /// `None` if this server does not remember all of them.
    pub fn changes_between(&self, scope: &WatchScope, from: u64, to: u64) -> Option<Vec<(Key, u64)>> {
        if from == to { Some(Vec::new()) } else { self.inner.watch.changes_between(scope, from, to) }
    }

    /// The last revision up to `to` that can have changed a scope.
    pub fn last_change(&self, scope: &WatchScope, to: u64) -> u64 {
        self.inner.watch.last_change(scope, to)
    }

    /// The wait that the settings give a blocking query, without its jitter.
    pub fn query_time(&self, requested: Option<Duration>) -> Duration {
        let settings = &self.inner.settings;
        requested.filter(|wait| !wait.is_zero()).unwrap_or(settings.default_query_time).min(settings.max_query_time)
    }

    /// The wait of a blocking query plus a random jitter, so that many clients do not return at the same moment.
    fn wait_time(&self, requested: Option<Duration>) -> Duration {
        let wait = self.query_time(requested);
        let spread = u64::try_from((wait / limits::WAIT_JITTER_FRACTION).as_millis()).unwrap_or(u64::MAX);
        wait + Duration::from_millis(self.inner.world.entropy.below(spread.saturating_add(1)))
    }

    pub(super) fn read_response<T>(&self, result: ReadResult<T>, fresh: &ViewWithAge) -> ReadResponse<T> {
        ReadResponse {
            value: result.value,
            index: result.index.max(1),
            known_leader: self.inner.raft.knows_leader(),
            last_contact: fresh.age,
            consistency: fresh.consistency,
            epoch: fresh.view.state.epoch(),
        }
    }
}

/// The view with the later state. If that is `b`, it gets the lower of the two ages, because it has all that `a` has.
fn newer(a: ViewWithAge, b: ViewWithAge) -> ViewWithAge {
    if a.view.applied_index() >= b.view.applied_index() { a } else { ViewWithAge { age: a.age.min(b.age), ..b } }
}
