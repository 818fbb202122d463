//! What the servers say about their settings and their clocks. Every server asks all others.
//!
//! The time of the cluster is the median of their wall clocks. So one wrong clock ends no token, and dates no
//! certificate. Locks and leases never depend on it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::join_all;
use uuid::Uuid;

use super::message::{ServerProfile, VersionRequest, VersionResponse, call};
use super::{Raft, RaftNodeInfo, RaftServerInfo};
use crate::error::Result;
use crate::limits;
use crate::state::AclMode;
use crate::world::{Clock, Instant, Sleep, WallTime, World};

/// How long the settings and clock that a server has reported stay valid.
const PROFILE_TTL: Duration = Duration::from_secs(60);
/// Clocks that differ by less count as equal, because a reading can be `PROFILE_WAIT` old when it arrives.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(3);

/// The values of settings, by their keys in the configuration.
pub type SharedSettings = BTreeMap<String, String>;

/// Only a server that expects a restore has this setting, so servers never differ in it.
const AWAIT_RESTORE: &str = "await_restore";

/// A server without access control names no default policy.
pub fn acl_mode(settings: &SharedSettings) -> Option<AclMode> {
    settings.get("acl.default_policy")?.parse().ok()
}

#[derive(Default)]
pub(super) struct ServerProfiles {
    local: OnceLock<SharedSettings>,
    others: ArcSwap<BTreeMap<Uuid, ReceivedServerProfile>>,
}

/// The last response of a server.
#[derive(Clone)]
struct ReceivedServerProfile {
    name: String,
    received: Instant,
    profile: Arc<ServerProfile>,
}

impl ReceivedServerProfile {
    /// What its clock shows now.
    fn time(&self, now: Instant) -> u64 {
        self.profile.time.saturating_add(now.since(self.received).as_millis() as u64)
    }

    fn is_current(&self, now: Instant) -> bool {
        now.since(self.received) <= PROFILE_TTL
    }
}

/// A server's name, the time on its clock, and its settings.
pub(crate) type ServerDescription = (String, WallTime, SharedSettings);

/// The median of the clocks, or this server's own clock if that agrees with it. Of two, the earlier counts, because a
/// token must not end early.
fn median(local: u64, others: impl Iterator<Item = u64>) -> u64 {
    let mut times = Vec::from_iter(others.chain([local]));
    times.sort_unstable();
    let median = times[(times.len() - 1) / 2];
    if Duration::from_millis(local.abs_diff(median)) <= CLOCK_TOLERANCE { local } else { median }
}

impl Raft {
    /// Names the settings of this server that all servers should share.
    pub fn share_settings(&self, settings: SharedSettings) {
        let _ = self.inner.profiles.local.set(settings);
    }

    /// The access control in this server's settings, if it is on.
    pub(crate) fn configured_acl_mode(&self) -> Option<AclMode> {
        acl_mode(self.inner.profiles.local.get()?)
    }

    pub(super) fn profile(&self) -> ServerProfile {
        let mut settings = self.inner.profiles.local.get().cloned().unwrap_or_default();
        settings.extend(self.is_for_restore().then(|| (AWAIT_RESTORE.into(), true.to_string())));
        ServerProfile { time: self.inner.world.clock.wall().0, settings }
    }

    /// See `ClusterIdStore::displace`.
    pub fn is_displacing(&self) -> bool {
        self.inner.links.cluster.is_displacing()
    }

    /// See [`ClusterIdStore::is_for_restore`](super::ClusterIdStore::is_for_restore).
    pub fn is_for_restore(&self) -> bool {
        self.inner.links.cluster.is_for_restore()
    }

    /// Whether one of the initial servers of a cluster expects a restore. The others may be new hosts.
    pub(super) async fn any_expects_restore(&self, initial_members: &BTreeMap<Uuid, RaftNodeInfo>) -> Result<bool> {
        let request = VersionRequest { profile: true };
        let mut expects = self.is_for_restore();
        for (id, member) in initial_members {
            if !expects && *id != self.inner.joining.id {
                let response = self.inner.links.call::<call::Version>((*id, member), &request, limits::HELLO_TIMEOUT);
                let VersionResponse { profile, .. } = response.await.map_err(|failed| failed.error)?;
                expects = profile.is_some_and(|profile| profile.settings.contains_key(AWAIT_RESTORE));
            }
        }
        Ok(expects)
    }

    /// This server, and those that have responded lately.
    pub fn profiles(&self) -> Vec<ServerDescription> {
        let (now, others, local) = (self.inner.world.clock.now(), self.inner.profiles.others.load(), self.profile());
        let others = others.values().filter(|sample| sample.is_current(now));
        let others = others.map(|it| (it.name.clone(), WallTime(it.time(now)), it.profile.settings.clone()));
        others.chain([(self.inner.joining.member.name.clone(), WallTime(local.time), local.settings)]).collect()
    }

    /// The time of the cluster.
    pub fn time(&self) -> WallTime {
        let (clock, others) = (&self.inner.world.clock, self.inner.profiles.others.load());
        let now = clock.now();
        let others = others.values().filter(|sample| sample.is_current(now));
        WallTime(median(clock.wall().0, others.map(|sample| sample.time(now))))
    }

    /// This server's world, in which the wall clock shows the time of the cluster.
    pub fn world_with_cluster_time(&self) -> World {
        World { clock: Arc::new(ClusterClock(self.clone())), ..self.inner.world.clone() }
    }

    /// Fetches and stores the settings and clocks of the other servers, which later comparisons use. Returns whether a
    /// majority of the voters has responded, counting this server.
    pub async fn compare_servers(&self) -> bool {
        let (inner, servers) = (&*self.inner, self.local_servers());
        // Gives `None` if the server does not respond. A response can lack a usable profile.
        let fetch_profile = async |RaftServerInfo { id, member, .. }: &RaftServerInfo| {
            let pending = inner.links.call::<call::Version>(
                (*id, member),
                &VersionRequest { profile: true },
                limits::PROFILE_WAIT,
            );
            let sent = inner.world.clock.now();
            let response = pending.await.ok();
            let round_trip = response.is_some().then(|| inner.world.clock.now().since(sent));
            inner.diagnostics.record_call(*id, round_trip);
            let VersionResponse { profile, .. } = response?;
            let profile = profile.filter(ServerProfile::is_bounded).map(Arc::new);
            let received = inner.world.clock.now();
            Some((*id, profile.map(|profile| ReceivedServerProfile { name: member.name.clone(), received, profile })))
        };
        let others = servers.iter().filter(|server| server.id != inner.joining.id);
        let responses: BTreeMap<Uuid, Option<ReceivedServerProfile>> =
            join_all(others.map(fetch_profile)).await.into_iter().flatten().collect();
        inner.diagnostics.retain(&servers);
        self.store_profiles(&servers, &responses);

        let voters = Vec::from_iter(servers.iter().filter(|server| server.voter).map(|server| server.id));
        let responding = voters.iter().filter(|id| **id == inner.joining.id || responses.contains_key(id)).count();
        responding > voters.len() / 2
    }

    /// A server that has not responded keeps its last profile. Servers that are no longer members lose theirs.
    fn store_profiles(&self, servers: &[RaftServerInfo], responses: &BTreeMap<Uuid, Option<ReceivedServerProfile>>) {
        let previous = self.inner.profiles.others.load_full();
        let mut profiles = BTreeMap::new();
        for server in servers {
            let newest = match responses.get(&server.id) {
                Some(response) => response.as_ref(),
                None => previous.get(&server.id),
            };
            if let Some(profile) = newest {
                profiles.insert(server.id, profile.clone());
            }
        }
        self.inner.profiles.others.store(Arc::new(profiles));
    }
}

/// Asks the other servers from time to time, until this one stops.
pub(super) async fn run(raft: Raft) {
    loop {
        let pause = if raft.compare_servers().await { limits::PROFILE_POLL } else { limits::PROFILE_RETRY };
        raft.inner.world.sleep(pause).await;
    }
}

struct ClusterClock(Raft);

impl Clock for ClusterClock {
    fn now(&self) -> Instant {
        self.0.inner.world.clock.now()
    }

    fn wall(&self) -> WallTime {
        self.0.time()
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        self.0.inner.world.clock.sleep_until(deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_of_three_does_not_count() {
        const NOW: u64 = 1_800_000_000_000;
        const HOURS: u64 = 7_200_000;
        for (local, others, expected) in [
            (NOW + 40, vec![NOW, NOW - 30], NOW + 40),
            (NOW + HOURS, vec![NOW, NOW], NOW),
            (NOW - HOURS, vec![NOW, NOW], NOW),
            (NOW, vec![NOW + HOURS, NOW + 5], NOW),
            (NOW + HOURS, vec![NOW], NOW),
            (NOW + HOURS, vec![], NOW + HOURS),
        ] {
            assert_eq!(median(local, others.iter().copied()), expected, "{local} {others:?}");
        }
    }
}
