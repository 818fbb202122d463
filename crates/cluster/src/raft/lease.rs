//! Lease reads: with `performance.lease_reads`, the leader serves default reads alone (section 6.4.1 of Ongaro's
//! thesis).
//!
//! Each message of such a leader requests a lease. A follower grants it by accepting the message: for
//! [`limits::READ_LEASE`] it votes for nobody, whatever its own settings are. So no other server can lead for that long
//! after the leader sent the last message that a majority has acknowledged. The leader counts less, because clocks
//! drift.
//!
//! openraft has a longer lease of its own, but `failover.rs` ends it early. Only a transfer
//! ends this one, because the leader stops using it first.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;

use super::types::{LogId, Vote};
use super::view::StateView;
use super::{Raft, RaftInner};
use crate::error::{Error, Result};
use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::Instant;

/// How long the leader may rely on a lease. The drift counts twice, because its clock may be slow while a follower's is
/// fast.
fn usable() -> Duration {
    limits::READ_LEASE - limits::READ_LEASE * 2 * limits::CLOCK_RATE_PPM / 1_000_000 - limits::LEASE_MARGIN
}

/// The leader's side.
#[derive(Default)]
pub(super) struct LeaderReadLease {
    is_enabled: AtomicBool,
    /// Since when the messages of this server request a lease. Responses to earlier ones grant none.
    requested: OnceLock<Instant>,
    /// The highest commit index that this server has sent. A follower can apply it before the leader does, and serve a
    /// read.
    announced: AtomicU64,
}

impl LeaderReadLease {
    /// Must be called before a message is sent. Returns whether it requests a lease.
    pub(super) fn request(&self, commit: Option<LogId>, now: Instant) -> bool {
        self.announced.fetch_max(commit.map_or(0, |commit| commit.index), Ordering::SeqCst);
        if self.is_enabled.load(Ordering::Relaxed) {
            self.requested.get_or_init(|| now);
        }
        self.requested.get().is_some()
    }

    /// Whether the lease lasts, if a majority has responded to messages that were sent at `acked`.
    fn lasts(&self, acked: Instant, now: Instant) -> bool {
        self.requested.get().is_some_and(|since| *since < acked) && now.since(acked) < usable()
    }
}

/// The follower's side.
pub(super) struct ReadLeaseGrants(Mutex<GrantedReadLease>);

struct GrantedReadLease {
    until: Instant,
    is_suspended: bool,
}

/// No lease is granted until this is dropped.
pub(super) struct LeaseSuspensionGuard<'a>(&'a ReadLeaseGrants);

impl ReadLeaseGrants {
    /// A server that has run before does not know what it granted then, so it assumes that a whole lease remains.
    pub(super) fn new(now: Instant, has_run: bool) -> Self {
        let until = if has_run { now + limits::READ_LEASE } else { now };
        ReadLeaseGrants(Mutex::new(GrantedReadLease { until, is_suspended: false }))
    }

    fn granted(&self) -> MutexGuard<'_, GrantedReadLease> {
        self.0.locked()
    }

    fn grant(&self, now: Instant) -> bool {
        let mut granted = self.granted();
        if !granted.is_suspended {
            granted.until = granted.until.max(now + limits::READ_LEASE);
        }
        !granted.is_suspended
    }

    /// How long the last granted lease still lasts.
    pub(super) fn remaining(&self, now: Instant) -> Duration {
        self.granted().until.since(now)
    }

    /// Grants nothing while this server begins an election. `None` while a lease lasts.
    pub(super) fn suspend(&self, now: Instant) -> Option<LeaseSuspensionGuard<'_>> {
        let mut granted = self.granted();
        granted.is_suspended = now >= granted.until;
        granted.is_suspended.then(|| LeaseSuspensionGuard(self))
    }
}

impl Drop for LeaseSuspensionGuard<'_> {
    fn drop(&mut self) {
        self.0.granted().is_suspended = false;
    }
}

impl RaftInner {
    /// Must be called before openraft gets a message of a leader, which then counts on this server. An error refuses it.
    pub(super) fn admit_message(&self, leader: &Vote, requests_lease: bool) -> Result<()> {
        // openraft refuses a leader with an older vote. Its message must not count as contact, which would delay an
        // election.
        if *leader < self.raft.server_metrics().borrow_watched().vote {
            probe!("a message of a replaced leader arrives");
            return Ok(());
        }
        if requests_lease && !self.grants.grant(self.world.clock.now()) {
            return Err(Error::Retry("this server is about to begin an election".into()));
        }
        self.links.contact.receive();
        Ok(())
    }

    /// The term in which this server leads with a lease now.
    fn leased_term(&self) -> Option<u64> {
        let lease = &self.links.contact.lease;
        lease.requested.get()?;
        let (term, acked) = self.links.contact.majority()?;
        lease.lasts(acked, self.world.clock.now()).then_some(term)
    }

    /// Whether a lease keeps this server from voting: one that it has granted, or its own.
    pub(super) fn is_bound_by_lease(&self) -> bool {
        !self.grants.remaining(self.world.clock.now()).is_zero() || self.leased_term().is_some()
    }
}

impl Raft {
    /// Lets this server serve default reads alone while it leads.
    pub fn enable_lease_reads(&self) {
        self.inner.links.contact.lease.is_enabled.store(true, Ordering::Relaxed);
    }

    /// [`Raft::linearizable`] without a round, if this server leads with a lease.
    pub async fn leased(&self) -> Option<Arc<StateView>> {
        let inner = &*self.inner;
        // Only a ready leader has applied what its predecessors acknowledged.
        inner.leased_term().filter(|term| self.leads_in() == Some(*term))?;
        // A follower may have served every commit that this leader has sent, so this read must see them too.
        let index = inner.links.contact.lease.announced.load(Ordering::SeqCst);
        probe!(self.view().applied_index() < Some(index), "a lease read waits for a commit that followers may know");
        inner.world.timeout(limits::READ_LEASE, inner.published.applied(index)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::default() + Duration::from_millis(millis)
    }

    #[test]
    fn a_lease_ends_on_the_slowest_leader_before_it_ends_on_the_fastest_follower() {
        let drift = f64::from(limits::CLOCK_RATE_PPM) / 1e6;
        assert!(usable().div_f64(1.0 - drift) < limits::READ_LEASE.div_f64(1.0 + drift));
        assert!(limits::READ_LEASE < limits::ELECTION, "a follower's own timer begins no election during a lease");
    }

    #[test]
    fn only_answers_to_requests_for_a_lease_grant_one() {
        let lease = LeaderReadLease::default();
        assert!(!lease.request(None, at(0)), "the setting is off");
        lease.is_enabled.store(true, Ordering::Relaxed);
        assert!(lease.request(None, at(20)));
        assert!(!lease.lasts(at(10), at(30)));
        assert!(lease.lasts(at(21), at(30)) && !lease.lasts(at(21), at(21) + usable()));
    }

    #[test]
    fn a_follower_either_grants_a_lease_or_begins_an_election() {
        let (grants, end) = (ReadLeaseGrants::new(at(0), false), at(5) + limits::READ_LEASE);
        assert!(grants.grant(at(5)) && grants.suspend(at(6)).is_none());
        let suspended = grants.suspend(end).unwrap();
        assert!(!grants.grant(end) && grants.remaining(end).is_zero());
        drop(suspended);
        assert!(grants.grant(end));
    }

    #[test]
    fn a_restart_does_not_end_a_granted_lease() {
        assert_eq!(ReadLeaseGrants::new(at(7), true).remaining(at(7)), limits::READ_LEASE);
    }
}
