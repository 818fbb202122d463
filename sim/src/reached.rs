//! What a run has reached: probes, fault points, and the routes and parameters of its requests.
//!
//! A check proves nothing about a situation that never happens, so sweeps count them. Each run has its own thread, so the
//! counts belong to the thread.

use std::cell::RefCell;
use std::collections::BTreeMap;

use hyper::Method;
use quorate::http::parameters::COMMON;
use quorate::http::routes::{self, Route};
use quorate::world::FaultPoint;
use quorate_base::internal::Probe;

// The probes that the simulator asks for by name.
pub const SNAPSHOT: &str = "a server catches up by a snapshot";
pub const RESTORE: &str = "a backup is restored";
pub const JOINT: &str = "a server is between the two steps of a change of the voters";
pub const SLOW_CATCH_UP: &str = "a snapshot and the log after it pass a slow link";

/// The counts of one run, or of many.
#[derive(Debug, Clone, Default)]
pub struct Reached {
    probes: BTreeMap<&'static str, u64>,
    fired: BTreeMap<FaultPoint, u64>,
    /// By the position of the route and the name of a parameter, which is empty for the route itself.
    requests: BTreeMap<(usize, &'static str), u64>,
}

thread_local! {
    static REACHED: RefCell<Reached> = RefCell::default();
}

/// Counts a pass of a probe, and returns how many this run has had.
pub fn passed(probe: &'static Probe) -> u64 {
    REACHED.with_borrow_mut(|reached| *reached.probes.entry(probe.name).and_modify(|count| *count += 1).or_insert(1))
}

/// How often this run has passed a probe.
pub fn count(probe: &str) -> u64 {
    REACHED.with_borrow(|reached| reached.count(probe))
}

/// A fault was injected at this point.
pub fn fired(point: FaultPoint) {
    REACHED.with_borrow_mut(|reached| *reached.fired.entry(point).or_default() += 1);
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
        other.probes.iter().for_each(|(probe, count)| *self.probes.entry(probe).or_default() += count);
        other.fired.iter().for_each(|(point, count)| *self.fired.entry(*point).or_default() += count);
        other.requests.iter().for_each(|(request, count)| *self.requests.entry(*request).or_default() += count);
    }

    /// How often a probe was passed.
    pub fn count(&self, probe: &str) -> u64 {
        self.probes.get(probe).copied().unwrap_or(0)
    }

    /// The names of all probes, with their counts.
    pub fn probes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Probe::all().into_iter().map(|probe| (probe.name, self.count(probe.name)))
    }

    /// The names of all fault points, and how often each has fired.
    pub fn fault_points(&self) -> impl Iterator<Item = (String, u64)> {
        FaultPoint::ALL.iter().map(|point| (format!("{point:?}"), self.fired.get(point).copied().unwrap_or(0)))
    }

    /// All counts, as `cargo sim coverage` reads them.
    pub fn table(&self) -> String {
        let mut text: String =
            self.probes().map(|(words, count)| format!("{count}\tsituations\t{words}\t\n")).collect();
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
    fn each_name_belongs_to_one_probe() {
        let all = Probe::all();
        for name in all.iter().map(|probe| probe.name).chain([SNAPSHOT, RESTORE, JOINT, SLOW_CATCH_UP]) {
            assert_eq!(all.iter().filter(|probe| probe.name == name).count(), 1, "{name}");
        }
    }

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
