//! Keeps a server with a lasting fault from leading (R9).
//!
//! Raft replaces only a leader that is silent. One with a full, stuck or slow disk, a full memory or a slow network still sends
//! heartbeats. So it hands over, if the other servers can work without it. Otherwise it stays, because it can still
//! serve reads and tell writers the cause. A server with such a disk also lets the others begin elections first.
//!
//! Overload makes a leader slow too, but would do the same to the next one. So a successor must be clearly fitter.

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use uuid::Uuid;

use super::forward::LeaderLocation;
use super::message::{RoleRequest, RoleResponse, call};
use super::{Raft, RaftInner, RaftServerInfo, no_leader};
use crate::budget::gauge::MemoryPressure;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::KIB;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::Instant;

/// A leader that has refused growth for lack of memory for this long hands over. Dropping caches and clients takes less.
const MEMORY_GRACE: Duration = Duration::from_secs(10);
/// A leader transfers leadership only if its disk stays slow for this long. A busy disk has isolated slow writes.
const SLOW_SYNC_GRACE: Duration = Duration::from_secs(2);
/// Leadership is not transferred to a server whose log write has been pending this long. Below `SLOW_SYNC`, because a
/// follower begins a write later than the leader: if all disks stall together, the leader must stay.
const SUCCESSOR_STALL: Duration = Duration::from_secs(1);
/// While a log write has been pending this long, a server takes no part in Raft, so that no messages pile up.
const DISK_HALT: Duration = Duration::from_secs(60);
/// `COMMIT_STALL` does not apply while the leader commits this many bytes per second: the entry is only queued.
const OVERLOAD_COMMIT_RATE: u64 = 512 * KIB as u64;
/// A forwarded write has stalled after this time. Far above two round trips and a sync.
const FORWARD_STALL: Duration = Duration::from_secs(3);
/// How long a server avoids its link to the leader after a forwarded write has stalled.
const FORWARD_STALL_MEMORY: Duration = Duration::from_secs(15);
/// How often a leader asks the voters whether their writes stall.
const FITNESS_SURVEY: Duration = Duration::from_secs(2);
/// A server gives up leadership because of its network at most once in this time. All servers may be equally slow.
const RESIGNATION_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct LeaderFitness {
    /// Whether this server leads although it is not fit, because no other one can.
    stays: AtomicBool,
    resignations: AtomicU64,
    /// The last time that a forwarded write has stalled, and its leader.
    stalled: Mutex<Option<(Uuid, Instant)>>,
}

impl LeaderFitness {
    fn stalled(&self) -> MutexGuard<'_, Option<(Uuid, Instant)>> {
        self.stalled.locked()
    }
}

/// Why a server should not lead.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum UnfitToLead {
    Unwritable(Error),
    SlowDisk(Duration),
    SlowCommits,
    SlowForwarding,
    Memory,
}

impl fmt::Display for UnfitToLead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UnfitToLead::Unwritable(error) => error.fmt(f),
            UnfitToLead::SlowDisk(time) => write!(f, "a write of its log takes {} s", time.as_secs()),
            UnfitToLead::SlowCommits => {
                write!(f, "an entry was not committed within {} s", limits::COMMIT_STALL.as_secs())
            }
            UnfitToLead::SlowForwarding => f.write_str("the writes of most servers take seconds to reach it"),
            UnfitToLead::Memory => f.write_str("its memory is so full that it refuses writes"),
        }
    }
}

impl RaftInner {
    /// Refuses growth that would not reach the disk, or would leave no space for checkpoints.
    pub(super) fn writable(&self) -> Result<()> {
        self.has_capacity()?;
        self.is_moving()
    }

    /// Refuses a deletion of this size that would not reach the disk.
    pub(super) fn writable_by_deletion(&self, size: u64) -> Result<()> {
        self.wal.writable_by_deletion(size)?;
        self.is_moving()
    }

    /// Refuses the entries of a leader that would only pile up.
    pub(super) fn appendable(&self) -> Result<()> {
        self.has_capacity_as_follower()?;
        self.is_moving()
    }

    fn has_capacity(&self) -> Result<()> {
        self.wal.writable()?;
        self.backpressure.fault().map_or(Ok(()), Err)
    }

    /// Fails while a write of the log has been pending for `DISK_STALL`.
    fn is_moving(&self) -> Result<()> {
        let stall = self.wal.stall();
        if stall >= limits::DISK_STALL {
            probe!("a stalled disk refuses a write");
            return Err(Error::Retry(format!(
                "write refused: the disk of this server has not finished a write for {} s; see whether it is full or stuck",
                stall.as_secs()
            )));
        }
        Ok(())
    }

    /// Whether the disk has stood still for so long that this server takes no part in raft. openraft waits for some
    /// writes, and messages would pile up in its queues meanwhile.
    pub(super) fn is_halted(&self) -> bool {
        self.wal.stall() >= DISK_HALT
    }

    /// Switches openraft's timers for heartbeats and elections. Each switch wakes openraft, so only changes are passed on.
    fn set_timers(&self, may_campaign: bool) {
        let timers = self.raft.runtime_config();
        let heartbeats = !self.is_halted();
        let elections = heartbeats && may_campaign;
        if timers.is_tick_enabled() != heartbeats || timers.is_elect_enabled() != elections {
            timers.tick(heartbeats);
            timers.elect(elections);
        }
        debug_assert!(timers.is_tick_enabled() || !timers.is_elect_enabled(), "a halted server may begin an election");
    }

    /// The slowest recent log write that a successor may have had, and still do better than this server with `fault`.
    fn successor_latency(&self, fault: &UnfitToLead) -> Duration {
        match fault {
            // This server has no space, so even a slow disk is better.
            UnfitToLead::Unwritable(_) if self.has_capacity().is_err() => Duration::MAX,
            UnfitToLead::Memory => Duration::MAX,
            _ => self.wal.latency() / limits::SUCCESSOR_SPEEDUP,
        }
    }

    fn is_short_of_memory(&self) -> bool {
        self.gauge.get().is_some_and(|gauge| gauge.pressure() >= MemoryPressure::RefuseGrowth)
    }

    /// What is wrong with the disk of this server.
    pub(super) fn disk_fault(&self) -> Option<UnfitToLead> {
        let slow = || Some(self.wal.latency()).filter(|time| *time >= limits::SLOW_SYNC).map(UnfitToLead::SlowDisk);
        self.writable().err().map(UnfitToLead::Unwritable).or_else(slow)
    }
}

impl Raft {
    /// How often this server has handed over the lead because it was not fit for it.
    pub fn resignations(&self) -> u64 {
        self.inner.fitness.resignations.load(Relaxed)
    }

    /// Whether this leader stays although it is unfit, because no other server can take over.
    pub(super) fn is_last_resort(&self) -> bool {
        self.inner.fitness.stays.load(Relaxed) || self.inner.raft.voter_ids().count() < 3
    }

    /// Refuses a write on a leader that cannot store it. While another server may take over, the writer waits for that.
    pub(super) fn accepts(&self, writable: Result<()>) -> Result<()> {
        writable.map_err(|error| if self.is_last_resort() { error } else { no_leader() })
    }

    /// Whether a write that this server forwarded to the leader has stalled recently. Then its link may be too slow.
    pub fn has_stalled_writes(&self) -> bool {
        let stalled = *self.inner.fitness.stalled();
        stalled.is_some_and(|(leader, at)| {
            self.inner.world.clock.now().since(at) < FORWARD_STALL_MEMORY
                && matches!(self.whereabouts(), Some(LeaderLocation::Remote(id, _)) if id == leader)
        })
    }

    /// Waits for a forwarded write, and notes if it stalls.
    pub(super) async fn forwarded<T>(&self, leader: Uuid, mut write: Pin<&mut impl Future<Output = T>>) -> T {
        let RaftInner { world, offload, fitness, .. } = &*self.inner;
        let busy = offload.busy_time();
        if let Some(response) = world.timeout(FORWARD_STALL, &mut write).await {
            return response;
        }
        // If heavy entries took much of that time, the link is not to blame: the leader applies the same entries.
        if offload.busy_time().saturating_sub(busy) < FORWARD_STALL / 4 {
            probe!("a forwarded write stalls");
            *fitness.stalled() = Some((leader, world.clock.now()));
        }
        write.await
    }

    /// What this server tells another one about itself.
    pub(super) async fn role(&self, RoleRequest { leader }: RoleRequest) -> RoleResponse {
        // For a leader that seeks a successor, count the other fit voters whose disks are no slower than this one's.
        let fit_peers = match leader {
            Some(leader) => {
                self.survey(|id| id != leader, None).await.within(self.inner.wal.peak_latency()).fit().count()
            }
            None => 0,
        };
        let RaftInner { wal, read_replica, .. } = &*self.inner;
        // If its checkpoints fall behind too, it would soon hand over again.
        let has_long_log = self.inner.has_long_log();
        let unfit = self.inner.disk_fault().is_some() || wal.stall() >= SUCCESSOR_STALL || has_long_log;
        let unfit = unfit || self.inner.is_short_of_memory();
        let peak_sync = wal.peak_latency().as_millis() as u64;
        RoleResponse { read_replica: *read_replica, unfit, stalled: self.has_stalled_writes(), fit_peers, peak_sync }
    }

    /// The term in which this server leads, also before it is ready. With a slow network it may never be.
    fn elected_in(&self) -> Option<u64> {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.state.is_leader().then_some(metrics.vote.leader_id.term)
    }

    /// Asks the other voters that `includes` selects for their roles. With a `leader`, each of them asks its own peers
    /// first, which doubles the timeout.
    async fn survey(&self, includes: impl Fn(Uuid) -> bool, leader: Option<Uuid>) -> VoterFitnessSurvey {
        let mut voters: Vec<RaftServerInfo> = self.local_servers().into_iter().filter(|server| server.voter).collect();
        let majority = voters.len() / 2 + 1;
        voters.retain(|server| server.id != self.inner.joining.id && includes(server.id));
        let timeout = limits::HEARTBEAT_TIMEOUT * 2 * self.inner.multiplier * if leader.is_some() { 2 } else { 1 };
        let send = async |server: RaftServerInfo| {
            let to = (server.id, &server.member);
            let role = self.inner.links.call::<call::Role>(to, &RoleRequest { leader }, timeout).await;
            Some((server, role.ok()?))
        };
        VoterFitnessSurvey {
            majority,
            responses: join_all(voters.into_iter().map(send)).await.into_iter().flatten().collect(),
        }
    }

    /// Asks the voters that respond to this leader's heartbeats.
    async fn survey_followers(&self, leader: Option<Uuid>) -> VoterFitnessSurvey {
        let alive = self.alive();
        self.survey(|id| alive.contains(&id), leader).await
    }

    /// Finds a fit voter whose recent log writes took at most `latency`, and that belongs to a majority of such voters.
    async fn successor(&self, latency: Duration) -> Option<Uuid> {
        let survey = self.survey_followers(None).await.within(latency);
        match survey.successor() {
            // A follower may reach a majority from which this leader is cut off.
            None if survey.fit().count() > 0 => {
                probe!("an unfit leader asks whom its followers can reach");
                self.survey_followers(Some(self.inner.joining.id)).await.within(latency).successor()
            }
            found => found,
        }
    }

    /// Hands over the lead. Returns whether there was a successor.
    async fn resign(&self, term: u64, reason: &UnfitToLead) -> bool {
        let fitness = &self.inner.fitness;
        let latency = self.inner.successor_latency(reason);
        let Some(to) = self.successor(latency).await.filter(|_| self.elected_in() == Some(term)) else {
            if !fitness.stays.swap(true, Relaxed) {
                probe!("an unfit leader stays, because no other server would do better");
                tracing::warn!(why = %reason, "this server is not fit to lead, but the others would do no better without it");
            }
            return false;
        };
        debug_assert!(to != self.inner.joining.id, "an unfit leader is its own successor");
        fitness.stays.store(false, Relaxed);
        fitness.resignations.fetch_add(1, Relaxed);
        tracing::warn!(why = %reason, "this server is not fit to lead, and hands over");
        probe!(
            matches!(reason, UnfitToLead::Unwritable(_) | UnfitToLead::SlowDisk(_)),
            "a leader hands over because of its disk"
        );
        probe!(
            matches!(reason, UnfitToLead::SlowCommits | UnfitToLead::SlowForwarding),
            "a leader hands over because of its network"
        );
        // Its heartbeats end now. So if the successor fails to take over, the others hold an election.
        let _ = self.inner.raft.trigger().transfer_leader(to).await;
        true
    }
}

/// What the other voters say about themselves.
struct VoterFitnessSurvey {
    majority: usize,
    responses: Vec<(RaftServerInfo, RoleResponse)>,
}

impl VoterFitnessSurvey {
    /// Leaves out the servers that have had a slower write lately.
    fn within(mut self, latency: Duration) -> VoterFitnessSurvey {
        self.responses.retain(|(_, role)| Duration::from_millis(role.peak_sync) <= latency);
        self
    }

    fn fit(&self) -> impl Iterator<Item = &(RaftServerInfo, RoleResponse)> {
        self.responses.iter().filter(|(_, role)| !role.unfit && !role.read_replica)
    }

    /// The server with most of the log, of those that belong to a majority of servers that are fit to lead.
    fn successor(&self) -> Option<Uuid> {
        // Either the fit responders are a majority, or this server is one together with the fit peers that it reaches.
        let able =
            self.fit().filter(|(_, role)| self.fit().count().max(role.fit_peers.saturating_add(1)) >= self.majority);
        able.max_by_key(|(server, _)| server.last_index).map(|(server, _)| server.id)
    }

    /// Whether the forwarded writes of a majority stall. Fewer servers may have a slow network themselves.
    fn blames_the_leader(&self) -> bool {
        self.responses.iter().filter(|(_, role)| role.stalled).count() >= self.majority
    }
}

/// Notices entries that wait for their commit.
#[derive(Default)]
struct CommitStallDetector {
    /// An entry that was not committed when it was first seen, and that time.
    awaited: Option<(u64, Instant)>,
}

impl CommitStallDetector {
    /// How long the awaited entry has waited for its commit. Once it is committed, `last` is awaited, unless that is
    /// too.
    fn wait(&mut self, last: Option<u64>, committed: Option<u64>, now: Instant) -> Duration {
        self.awaited.take_if(|(index, _)| committed >= Some(*index));
        self.awaited = self.awaited.or(last.filter(|_| last > committed).map(|last| (last, now)));
        debug_assert!(
            self.awaited.is_none_or(|(index, _)| committed < Some(index)),
            "a committed entry counts as stalled"
        );
        self.awaited.map_or(Duration::ZERO, |(_, since)| now.since(since))
    }
}

/// Looks for signs that the network of a leader is slow.
#[derive(Default)]
struct NetworkMonitor {
    commits: CommitStallDetector,
    /// The same for entries that wait to be applied.
    applies: CommitStallDetector,
    /// The bytes that were not committed when the wait for the awaited entry began.
    queued: u64,
    /// When to ask the followers next.
    next_survey: Instant,
    /// Until then this server does not resign for its network again.
    paused: Instant,
}

impl NetworkMonitor {
    /// Forgets how long entries have waited to be committed and applied.
    fn forget_waits(&mut self) {
        self.commits = CommitStallDetector::default();
        self.applies = CommitStallDetector::default();
    }

    /// Postpones the next survey until the followers have forgotten the writes that stall now.
    fn postpone_survey(&mut self, now: Instant) {
        self.next_survey = now + FORWARD_STALL + FORWARD_STALL_MEMORY;
    }

    /// Returns a reason to resign if commits stall without overload, or if the forwarded writes of a majority stall.
    async fn check(&mut self, raft: &Raft, now: Instant) -> Option<UnfitToLead> {
        let [last, committed, applied] = {
            let metrics = raft.inner.raft.data_metrics();
            let metrics = metrics.borrow_watched();
            [metrics.last_log, metrics.cluster_committed, metrics.last_applied].map(|id| id.map(|id| id.index))
        };
        let (wait, has_majority) = (self.commits.wait(last, committed, now), raft.hears_majority());
        let wal = &raft.inner.wal;
        let bytes_after = |index: Option<u64>| wal.bytes_after(index.unwrap_or(0));
        // The uncommitted bytes up to the awaited entry. `self.queued` keeps their number from the start of the wait.
        let queued = bytes_after(committed).saturating_sub(bytes_after(self.commits.awaited.map(|(index, _)| index)));
        if wait.is_zero() {
            self.queued = queued;
        }
        if !has_majority {
            self.commits = CommitStallDetector::default();
        }
        // Do not ask the followers while their writes have another reason to stall than this leader's network.
        let is_slow = wait.max(self.applies.wait(last, applied, now)) >= FORWARD_STALL / 2;
        if !has_majority || is_slow || raft.inner.admission.is_waiting() || raft.inner.backpressure.is_waiting() {
            self.postpone_survey(now);
        }
        if now < self.paused {
            return None;
        }
        if wait >= limits::COMMIT_STALL {
            // If the bytes up to the entry have shrunk fast enough, commits go on, and the entry is only queued.
            let is_overloaded = self.queued.saturating_sub(queued) >= wait.as_secs() * OVERLOAD_COMMIT_RATE;
            return (!is_overloaded).then_some(UnfitToLead::SlowCommits);
        }
        if now < self.next_survey {
            return None;
        }
        self.next_survey = now + FITNESS_SURVEY;
        raft.survey_followers(None).await.blames_the_leader().then_some(UnfitToLead::SlowForwarding)
    }
}

/// Polls this server's disk, memory and network, and hands over the lead if one has a fault. Runs until the node stops.
pub(super) async fn run(raft: Raft) {
    let inner = &*raft.inner;
    let mut network = NetworkMonitor::default();
    let mut resigned_in_term = None;
    let mut disk_fit_at = inner.started;
    let mut memory_fit_at = inner.started;
    loop {
        let sleep_began = inner.world.clock.now();
        inner.world.sleep(limits::FITNESS_POLL).await;

        // Look at the disk and the memory. A slow disk and a full memory count only when they last.
        let disk_fault = inner.disk_fault();
        let now = inner.world.clock.now();
        if disk_fault.is_none() {
            disk_fit_at = now;
        }
        if !inner.is_short_of_memory() {
            memory_fit_at = now;
        }
        let lacks_memory = now.since(memory_fit_at) >= MEMORY_GRACE && now >= network.paused;
        // The time that this thread has spent on other work says nothing about the network.
        if now.since(sleep_began) >= FORWARD_STALL / 2 {
            network.commits = CommitStallDetector::default();
            network.postpone_survey(now);
        }

        // A server with a disk fault campaigns late. If all have a full disk, one must still lead, for the reads.
        let leaderless_for = inner.links.contact.heard().unwrap_or_else(|| now.since(inner.started));
        inner.set_timers(disk_fault.is_none() || leaderless_for >= limits::LOST);

        // Find a reason to resign: the disk, else the memory, else the network. A leader resigns once in a term.
        let leader_term = raft.elected_in().filter(|term| resigned_in_term != Some(*term));
        let reason = if let Some(disk_fault) = disk_fault {
            network.forget_waits();
            // A slow disk delays forwarded writes too.
            network.postpone_survey(now);
            let is_slow = matches!(disk_fault, UnfitToLead::SlowDisk(_));
            if is_slow && now.since(disk_fit_at) < SLOW_SYNC_GRACE { None } else { Some(disk_fault) }
        } else if leader_term.is_none() {
            network.forget_waits();
            None
        } else if lacks_memory {
            Some(UnfitToLead::Memory)
        } else {
            network.check(&raft, now).await
        };
        let (Some(term), Some(reason)) = (leader_term, reason) else {
            inner.fitness.stays.store(false, Relaxed);
            continue;
        };

        debug_assert!(resigned_in_term < Some(term), "a leader resigns twice in one term");
        if raft.resign(term, &reason).await {
            resigned_in_term = Some(term);
            network.paused = now + RESIGNATION_PAUSE;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_a_commit_is_that_of_one_entry() {
        let mut commits = CommitStallDetector::default();
        let mut wait = |second, last, committed| {
            commits.wait(Some(last), Some(committed), Instant::default() + Duration::from_secs(second)).as_secs()
        };
        assert_eq!([wait(0, 10, 10), wait(5, 10, 10)], [0, 0], "nothing waits");
        assert_eq!([wait(6, 20, 10), wait(7, 30, 20), wait(8, 40, 30)], [0, 0, 0], "always some, but others");
        assert_eq!([wait(9, 50, 35), wait(10, 60, 39), wait(11, 60, 40)], [1, 2, 0]);
    }

    #[test]
    fn it_takes_a_majority_of_other_voters_to_succeed_a_leader_or_to_blame_it() {
        let survey = |roles: &[(bool, bool)]| {
            let response = |(number, &(unfit, stalled)): (u64, &(bool, bool))| {
                let (id, member) = (Uuid::from_u128(number.into()), Default::default());
                let server = RaftServerInfo { id, member, leader: false, voter: true, last_index: number };
                (server, RoleResponse { read_replica: false, unfit, stalled, fit_peers: 0, peak_sync: 0 })
            };
            let survey = VoterFitnessSurvey { majority: 3, responses: (1..).zip(roles).map(response).collect() };
            (survey.successor().map(|id| id.as_u128()), survey.blames_the_leader())
        };
        let [well, unfit, stalled] = [(false, false), (true, false), (false, true)];
        assert_eq!(survey(&[well, stalled, stalled, unfit]), (Some(3), false));
        assert_eq!(survey(&[well, well, unfit, unfit]), (None, false));
        assert_eq!(survey(&[stalled, stalled, stalled]), (Some(3), true));
    }

    #[test]
    fn a_follower_that_reaches_a_majority_succeeds_a_leader_that_does_not() {
        let successor = |fit_peers| {
            let server = RaftServerInfo {
                id: Uuid::nil(),
                member: Default::default(),
                leader: false,
                voter: true,
                last_index: 1,
            };
            let role = RoleResponse { read_replica: false, unfit: false, stalled: false, fit_peers, peak_sync: 0 };
            VoterFitnessSurvey { majority: 3, responses: vec![(server, role)] }.successor()
        };
        assert_eq!([1, 2].map(successor), [None, Some(Uuid::nil())]);
    }
}
