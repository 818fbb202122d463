//! Keeps a server with a lasting fault from leading (R9).
//!
//! Raft replaces only a leader that is silent. One with a full, stuck or slow disk, or with a slow network, still sends
//! heartbeats. So it hands over, if the other servers can work without it. Otherwise it stays, because it can still
//! answer reads and tell writers the cause. A server with such a disk also lets the others begin elections first.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use uuid::Uuid;

use super::message::{Nothing, call};
use super::{Inner, Raft, Server, no_leader};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::Instant;

#[derive(Default)]
pub(super) struct Fitness {
    /// Whether this server leads although it is not fit, because no other one can.
    stays: AtomicBool,
    resignations: AtomicU64,
}

/// Why a server should not lead.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Unfit {
    Unwritable(Error),
    SlowDisk(Duration),
    SlowCommits,
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unfit::Unwritable(error) => error.fmt(f),
            Unfit::SlowDisk(time) => write!(f, "a write of its log takes {} s", time.as_secs()),
            Unfit::SlowCommits => write!(f, "an entry was not committed within {} s", limits::COMMIT_STALL.as_secs()),
        }
    }
}

impl Inner {
    /// Refuses a write that would not reach the disk.
    pub(super) fn writable(&self) -> Result<()> {
        self.wal.writable()?;
        self.has_room(self.links.retention.limits.max)
    }

    /// Refuses the entries of a leader that would only pile up in memory.
    pub(super) fn appendable(&self) -> Result<()> {
        self.has_room(2 * limits::MAX_LOG_BYTES)
    }

    fn has_room(&self, max_log_bytes: u64) -> Result<()> {
        let (bytes, stall) = (self.wal.bytes(), self.wal.stall());
        if bytes > max_log_bytes {
            return Err(Error::Retry(format!(
                "write refused: the log holds {bytes} bytes because no checkpoint succeeds; see this server's log for why"
            )));
        }
        if stall >= limits::DISK_STALL {
            return Err(Error::Retry(format!(
                "write refused: the disk of this server has not finished a write for {} s; see whether it is full or stuck",
                stall.as_secs()
            )));
        }
        Ok(())
    }

    /// Whether the disk has stood still for so long that this server takes no part in raft. openraft waits for some
    /// writes, and never continues if its queues fill up meanwhile.
    pub(super) fn is_halted(&self) -> bool {
        self.wal.stall() >= limits::DISK_HALT
    }

    /// What is wrong with the disk of this server.
    pub(super) fn disk_fault(&self) -> Option<Unfit> {
        let slow = || Some(self.wal.latency()).filter(|time| *time >= limits::SLOW_SYNC).map(Unfit::SlowDisk);
        self.writable().err().map(Unfit::Unwritable).or_else(slow)
    }
}

impl Raft {
    /// How often this server has handed over the lead because it was not fit for it.
    pub fn resignations(&self) -> u64 {
        self.inner.fitness.resignations.load(Relaxed)
    }

    /// Refuses a write on a leader that cannot store it. While another server may take over, the writer waits for that.
    pub(super) fn accepts_writes(&self) -> Result<()> {
        let is_last = || self.inner.fitness.stays.load(Relaxed) || self.inner.raft.voter_ids().count() < 3;
        self.inner.writable().map_err(|error| if is_last() { error } else { no_leader() })
    }

    /// The best of the other voters, if those that are fit to lead are a majority.
    async fn successor(&self) -> Option<Uuid> {
        let (own, alive) = (self.inner.joining.id, self.alive());
        let voters: Vec<Server> = self.servers_here().into_iter().filter(|server| server.voter).collect();
        let others = voters.iter().filter(|server| server.id != own && alive.contains(&server.id));
        let ask = |server| self.is_fit(server);
        let (mut answers, mut fit): (FuturesUnordered<_>, _) = (others.map(ask).collect(), Vec::new());
        while fit.len() <= voters.len() / 2 {
            fit.extend(answers.next().await?);
        }
        fit.into_iter().max_by_key(|server| server.last_index).map(|server| server.id)
    }

    /// Returns another server if it says that it is fit.
    async fn is_fit<'a>(&self, server: &'a Server) -> Option<&'a Server> {
        let role = self.inner.links.ask::<call::Role>((server.id, &server.member), &Nothing, limits::GREETING_WAIT);
        role.await.is_ok_and(|role| !role.unfit && !role.read_replica).then_some(server)
    }

    /// Hands over the lead. Returns whether there was a successor.
    async fn resign(&self, term: u64, why: &Unfit) -> bool {
        let fitness = &self.inner.fitness;
        let Some(to) = self.successor().await.filter(|_| self.leads_in() == Some(term)) else {
            if !fitness.stays.swap(true, Relaxed) {
                tracing::warn!(%why, "this server is not fit to lead, but the others cannot work without it");
            }
            return false;
        };
        fitness.stays.store(false, Relaxed);
        fitness.resignations.fetch_add(1, Relaxed);
        tracing::warn!(%why, "this server is not fit to lead, and hands over");
        // Its heartbeats end now. So if the successor fails to take over, the others hold an election.
        let _ = self.inner.raft.trigger().transfer_leader(to).await;
        true
    }
}

/// Notices entries that wait too long for their commit.
#[derive(Default)]
struct Commits {
    /// An entry that was not committed when it was first seen, and that time.
    awaited: Option<(u64, Instant)>,
}

impl Commits {
    fn is_stalled(&mut self, last: Option<u64>, committed: Option<u64>, now: Instant) -> bool {
        self.awaited.take_if(|(index, _)| committed >= Some(*index));
        self.awaited = self.awaited.or(last.filter(|_| last > committed).map(|last| (last, now)));
        self.awaited.is_some_and(|(_, since)| now.since(since) >= limits::COMMIT_STALL)
    }
}

/// Runs until the node stops.
pub(super) async fn run(raft: Raft) {
    let inner = &*raft.inner;
    let (mut commits, mut resigned_in, mut next_slow) = (Commits::default(), None, Instant::default());
    loop {
        inner.world.sleep(limits::FITNESS_POLL).await;
        let (fault, now) = (inner.disk_fault(), inner.world.clock.now());
        let leaderless = inner.links.contact.heard().unwrap_or_else(|| now.since(inner.started));
        // If all servers have a full disk, one of them must still lead, for the reads.
        inner.raft.runtime_config().elect(fault.is_none() || leaderless >= limits::LOST);
        inner.raft.runtime_config().tick(!inner.is_halted());

        let term = raft.leads_in().filter(|term| resigned_in != Some(*term));
        // A leader that has lost its majority for a while has not been slow.
        if term.is_none() || !raft.hears_majority() {
            commits = Commits::default();
        }
        let (last, committed) = {
            let metrics = inner.raft.data_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_log.map(|last| last.index), metrics.cluster_committed.map(|last| last.index))
        };
        let is_slow = commits.is_stalled(last, committed, now) && now >= next_slow;
        match (term, fault.or(is_slow.then_some(Unfit::SlowCommits))) {
            (Some(term), Some(why)) => {
                if raft.resign(term, &why).await {
                    resigned_in = Some(term);
                    next_slow = now + limits::COMMIT_STALL_PAUSE;
                }
            }
            _ => inner.fitness.stays.store(false, Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_stall_only_if_one_entry_waits_for_the_whole_time() {
        let (mut commits, step) = (Commits::default(), limits::COMMIT_STALL / 2);
        let mut is_stalled =
            |steps, last, committed| commits.is_stalled(Some(last), Some(committed), Instant::default() + step * steps);
        assert!(!is_stalled(0, 10, 10) && !is_stalled(5, 10, 10), "nothing waits");
        assert!(!is_stalled(6, 20, 10) && !is_stalled(7, 30, 20) && !is_stalled(8, 40, 30), "always some, but others");
        assert!(!is_stalled(9, 50, 35));
        assert!(is_stalled(10, 60, 39));
        assert!(!is_stalled(11, 60, 40));
    }
}
