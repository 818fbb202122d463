//! Fault points: the places where a node retries, hands a result to a cache or a waiter, or takes a step of a sync.
//!
//! A random fault of the network seldom hits one particular step. So a simulated world turns on a few points, and there
//! the step often fails or stalls, as with FoundationDB's `BUGGIFY`. The real world does neither: a point costs it one
//! call of an empty method.
//!
//! A point may do only what a real network or scheduler can do at that place.

use std::time::Duration;

use super::World;
use crate::error::{Error, Result};

/// The worst that happens at a point. Every point can stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultEffect {
    Stall,
    /// The step fails, and has changed nothing.
    Fail,
    /// The step may have changed something, and its result is lost.
    LoseResult,
}

macro_rules! fault_points {
    ($($(#[$about:meta])+ $point:ident: $effect:ident,)+) => {
        /// A place in the code at which a simulated world injects faults.
        #[doc(hidden)]
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum FaultPoint {
            $($(#[$about])+ $point,)+
        }

        impl FaultPoint {
            pub const ALL: &[FaultPoint] = &[$(FaultPoint::$point,)+];

            fn effect(self) -> FaultEffect {
                match self {
                    $(FaultPoint::$point => FaultEffect::$effect,)+
                }
            }
        }
    };
}

fault_points! {
    /// A write is authorized, and not proposed yet.
    AuthorizedWrite: Stall,
    /// An attempt of a write goes to the leader.
    Proposal: Fail,
    /// Its result comes back.
    ProposalResult: LoseResult,
    /// The leader proposes a decision of its own, such as an expiry.
    LeaderProposal: Fail,
    /// Its result comes back.
    LeaderProposalResult: LoseResult,
    /// The response to a request for the leader, such as a renewal, comes back.
    LeaderResponse: LoseResult,
    /// An entry that changes many rows is applied beside raft's thread.
    HeavyEntry: Stall,
    /// A majority has confirmed the leader, which has not renewed the lease yet.
    Renewal: Stall,
    /// The result of a read-index round goes to the reads that share it.
    ReadRound: Fail,
    /// A blocking query has its first state, and has not registered its wait.
    QueryRegistration: Stall,
    /// It has found no change, and does not wait yet.
    QueryWait: Stall,
    /// The same for a request in the queue of a lock.
    LockWait: Stall,
    /// The same for an event stream.
    StreamWait: Stall,
    /// A part of a push is staged.
    PushPart: Stall,
    /// A follower has received a whole snapshot.
    SnapshotInstall: Fail,
    /// It has installed the snapshot, and has not responded yet.
    SnapshotResult: LoseResult,
    /// A candidate for an etcd lock has read the key ahead of it, and does not wait yet.
    EtcdLockWait: Stall,
    /// The watches of ZooKeeper's clients have caught up, and do not wait yet.
    ZooKeeperWatchWait: Stall,
    /// The response to one copy of a forwarded request arrives.
    ForwardedResponse: LoseResult,
    /// A response goes into the cache of a client agent.
    CacheRefresh: Fail,
    /// A response goes to the equal blocking queries that share it.
    SharedQuery: Fail,
    /// A read is authorized, and has not got the list that it shares with others.
    SharedList: Stall,
    /// A server looks up the subscription of a poll. It fails as if it had forgotten it.
    Subscription: Fail,
    /// The deltas for a view arrive at a client agent.
    ViewPoll: Fail,
    /// The permissions of a token go into the cache of a client agent.
    TokenResolution: Fail,
    /// A server's response to a DNS question arrives.
    DnsResponse: Fail,
    /// A signed certificate goes into the cache of an agent.
    LeafCertificate: Fail,
    /// An agent sends a change of its services or checks.
    SyncWrite: Fail,
    /// Its result comes back.
    SyncResult: LoseResult,
    /// An agent has read its node in the catalog, and has not compared it yet.
    SyncComparison: Fail,
    /// A replica has received a whole batch from another datacenter.
    ReplicaBatch: Fail,
    /// A part of that batch is in the log.
    ReplicaResult: LoseResult,
    /// A request takes a part of a budget. With any fault, its client's share is used up at that moment.
    Budget: Fail,
}

/// What a simulated world does at a point.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedFault {
    Stall(Duration),
    /// Only where [`FaultPoint::can_fail`].
    Failure,
}

impl FaultPoint {
    pub fn can_fail(self) -> bool {
        self.effect() != FaultEffect::Stall
    }

    #[cold]
    fn error(self) -> Error {
        match self.effect() {
            FaultEffect::Fail => Error::Retry(format!("an injected fault at {self:?}")),
            FaultEffect::LoseResult => Error::Unknown(format!("an injected fault at {self:?} has lost the result")),
            FaultEffect::Stall => Error::Bug(format!("{self:?} can only stall")),
        }
    }
}

impl World {
    /// Passes a point that can fail.
    ///
    /// # Errors
    /// Only in a simulated world: [`Error::Retry`], or [`Error::Unknown`] at a point that loses a result.
    #[doc(hidden)]
    pub async fn fault_point(&self, point: FaultPoint) -> Result<()> {
        match self.entropy.fault_at(point) {
            None => {}
            Some(InjectedFault::Stall(time)) => self.sleep(time).await,
            Some(InjectedFault::Failure) => return Err(point.error()),
        }
        Ok(())
    }

    /// Passes a point that can only stall.
    #[doc(hidden)]
    pub async fn stall_point(&self, point: FaultPoint) {
        debug_assert!(!point.can_fail(), "{point:?} needs a caller that handles its failure");
        if let Some(InjectedFault::Stall(time)) = self.entropy.fault_at(point) {
            self.sleep(time).await;
        }
    }
}
