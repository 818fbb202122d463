//! What a run has reached: rare situations, fault points, and the routes and parameters of its requests.
//!
//! A check proves nothing about a situation that never happens, so sweeps count them. Each run has its own thread, so the
//! counts belong to the thread.

use std::cell::RefCell;
use std::collections::BTreeMap;

use hyper::Method;
use quorate::http::parameters::COMMON;
use quorate::http::routes::{self, Route};
use quorate::world::FaultPoint;

/// Declares the situations. A row has words for people, and may have the line of the product's log that shows it.
macro_rules! situations {
    ($($name:ident $words:literal $(, $logged:literal)?;)+) => {
        /// Something that a sweep must reach now and then.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Situation {
            $(#[doc = $words] $name,)+
        }

        const SITUATIONS: &[(Situation, &str)] = &[$((Situation::$name, $words),)+];
        const LOGGED: &[(Situation, &str)] = &[$($((Situation::$name, $logged),)?)+];
    };
}

situations! {
    Snapshot "a server catches up by a snapshot", "receiving a snapshot";
    SlowCatchUp "a snapshot and the log after it pass a slow link";
    JointLeftOver "a leader finishes another's change of the voters", "that another leader began";
    Removal "autopilot removes a dead server", "autopilot a server is removed";
    NewAddress "a server returns at a new address", "a server has a new address";
    TornWrite "a server finds a torn write in its log", "a crash has interrupted the last batch";
    CheckpointRetry "a checkpoint succeeds after failures", "checkpoint written after all";
    Resignation "a leader hands over because of its disk or its network", "is not fit to lead, and hands over";
    Failover "a leader that refuses connections is replaced at once", "so it is replaced at once";
    DamageRefused "a server refuses damaged or old data";
    Upgrade "a server of an earlier release is upgraded";
    Restore "a backup is restored", "a backup was restored";
    Recovery "a minority recovers the cluster", "recovered the cluster with this server's data";
    RecoveryJoined "a survivor joins a recovered cluster", "another server has recovered the cluster";
    NewCluster "a client agent follows new servers", "this agent follows them";
    NoServer "a client agent logs that it knows no server", "this agent has no server";
    SyncRefused "the cluster refuses an agent's sync", "the cluster refuses a registration";
    IdConflict "a node logs that another host has its id", "node id conflict";
    KeyRotation "the gossip key is changed under faults";
    ServerRevoked "a server is revoked";
    AgentRevoked "a client agent is revoked";
    Rotation "the secrets of a cluster of init are rotated under faults";
    LongOutage "an outage outlasts tombstones, request ids and caches";
    Bystander "a node keeps its session while another one fails";
    OldCachedAnswer "a cache answers without a server";
    Delta "a client agent applies a delta to its view", "receives the deltas of watched lists";
    WaitOverSnapshot "a blocking query spans a snapshot";
    WaitOverRestore "a blocking query spans a restore";
    ExpiredToken "a token expires";
    StreamOvertaken "a reader falls behind the history";
    EtcdCompacted "an etcd watch resumes at a compacted revision";
    EtcdProgress "an etcd watch hears of progress";
    EtcdNoLeader "a server without a leader ends an etcd watch";
    EtcdExpiry "an etcd lease runs out";
    EtcdLockRepeated "a repeated call is granted an etcd lock";
    ImportCutover "an import is cut over";
    ImportCancelled "an import is cancelled";
    ZooKeeperResumed "a ZooKeeper session moves with its watches";
    ZooKeeperExpiry "a ZooKeeper session expires with its lock";
    OldCopy "a copy of another datacenter is more than 5 s old";
    Promotion "a secondary datacenter is promoted, and the first one again";
    EmptyRebuild "a datacenter is rebuilt empty";
    RebuildFromBackup "a datacenter is rebuilt from its backup";
    SecondRebuild "one backup founds a second cluster";
    FullQuota "the storage quota refuses a write";
    SemaphoreOverRestore "a restore ends the session of a semaphore's holder";
    WrongConfiguration "a server without access control in its file refuses";
    Isolation "clients work while others revoke their permissions";
    LostUpdate "a write without a fence loses an update";
}

/// The counts of one run, or of many.
#[derive(Debug, Clone, Default)]
pub struct Reached {
    situations: BTreeMap<Situation, u64>,
    fired: BTreeMap<FaultPoint, u64>,
    /// By the position of the route and the name of a parameter, which is empty for the route itself.
    requests: BTreeMap<(usize, &'static str), u64>,
}

thread_local! {
    static REACHED: RefCell<Reached> = RefCell::default();
}

/// A situation has happened.
pub fn note(situation: Situation) {
    REACHED.with_borrow_mut(|reached| *reached.situations.entry(situation).or_default() += 1);
}

/// How often it has happened in this run.
pub fn count(situation: Situation) -> u64 {
    REACHED.with_borrow(|reached| reached.count(situation))
}

/// A fault was injected at this point.
pub fn fired(point: FaultPoint) {
    REACHED.with_borrow_mut(|reached| *reached.fired.entry(point).or_default() += 1);
}

/// A node has written this line to its log.
pub fn logged(line: &str) {
    LOGGED.iter().filter(|(_, words)| line.contains(words)).for_each(|(situation, _)| note(*situation));
}

/// A node has answered a request for this path and query.
pub fn answered(method: &Method, target: &str) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let Some((position, route)) = route_of(method, path) else { return };
    let has = |name: &&str| query.split('&').any(|pair| pair.split('=').next() == Some(name));
    REACHED.with_borrow_mut(|reached| {
        for name in [""].into_iter().chain(parameters(route).filter(has)) {
            *reached.requests.entry((position, name)).or_default() += 1;
        }
    });
}

/// The counts of this thread's run.
pub fn take() -> Reached {
    REACHED.take()
}

/// The parameters of a route, but for those that all routes have.
pub fn parameters(route: &Route) -> impl Iterator<Item = &'static str> + use<> {
    let names = route.parameters.iter().copied().flatten().map(|parameter| parameter.name);
    names.filter(|name| COMMON.iter().all(|common| common.name != *name))
}

/// The route that fits best: an exact one, or else the one with the longest text around its name.
fn route_of(method: &Method, path: &str) -> Option<(usize, &'static Route)> {
    let fit = |pattern: &str| match pattern.split_once('{') {
        None => (pattern == path).then_some(usize::MAX),
        Some((before, rest)) => {
            let after = rest.split_once('}')?.1;
            path.strip_prefix(before)?.ends_with(after).then_some(before.len() + after.len())
        }
    };
    let all = routes::all().enumerate().filter(|(_, route)| route.method == method);
    all.filter_map(|row| Some((fit(row.1.path)?, row))).max_by_key(|(fit, _)| *fit).map(|(_, row)| row)
}

impl Reached {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Reached) {
        other.situations.iter().for_each(|(situation, count)| *self.situations.entry(*situation).or_default() += count);
        other.fired.iter().for_each(|(point, count)| *self.fired.entry(*point).or_default() += count);
        other.requests.iter().for_each(|(request, count)| *self.requests.entry(*request).or_default() += count);
    }

    /// How often a situation has happened.
    pub fn count(&self, situation: Situation) -> u64 {
        self.situations.get(&situation).copied().unwrap_or(0)
    }

    /// All situations in words, with their counts.
    pub fn situations(&self) -> impl Iterator<Item = (&'static str, u64)> {
        SITUATIONS.iter().map(|(situation, words)| (*words, self.count(*situation)))
    }

    /// The names of all fault points, and how often each has fired.
    pub fn fault_points(&self) -> impl Iterator<Item = (String, u64)> {
        FaultPoint::ALL.iter().map(|point| (format!("{point:?}"), self.fired.get(point).copied().unwrap_or(0)))
    }

    /// All counts, as `cargo sim coverage` reads them.
    pub fn table(&self) -> String {
        let mut text: String =
            self.situations().map(|(words, count)| format!("{count}\tsituations\t{words}\t\n")).collect();
        for (position, route) in routes::all().enumerate() {
            for name in [""].into_iter().chain(parameters(route)) {
                let count = self.requests.get(&(position, name)).unwrap_or(&0);
                text += &format!("{count}\troutes and parameters\t{} {}\t{name}\n", route.method, route.shown());
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_for_its_route_and_its_declared_parameters() {
        answered(&Method::GET, "/v1/kv/a/b?recurse&index=7&nothing");
        answered(&Method::GET, "/v1/query/web/execute");
        answered(&Method::GET, "/v1/acl/token/self");
        let table = take().table();
        let counted = table.lines().filter_map(|line| line.strip_prefix("1\troutes and parameters\t"));
        let mut counted: Vec<&str> = counted.collect();
        counted.sort_unstable();
        let kv = ["GET /v1/kv/:key\t", "GET /v1/kv/:key\tindex", "GET /v1/kv/:key\trecurse"];
        assert_eq!(counted, [&["GET /v1/acl/token/self\t"], &kv[..], &["GET /v1/query/:name/execute\t"]].concat());
    }
}
