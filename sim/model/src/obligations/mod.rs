//! What a sweep must reach, taken from the product's own tables and types. So a new route or command is missing until a
//! checked random request reaches it.
//!
//! Only code that compares a response with an expected one counts an item. Each run has its own thread, so the counts
//! belong to the thread.
//!
//! - A route, a call of etcd or an opcode of ZooKeeper counts when a successful response was checked.
//! - A parameter counts when such a request had it. Shared parameters, such as `?stale`, count once.
//! - A command counts when the model has replayed it, or the nodes of a script have applied it, without a refusal.
//! - A refusal counts when the state has given it to the model, a serial model or a script.
//! - A probe counts when a node has passed it, and a fault point when it has fired.
//!
//! Fixed requests show the same in each run, so they are counted [apart](Origin), and meet no obligation.
//! `sim/scripted.txt` lists what only they reach, and `sim/exceptions.txt` what a sweep need not reach at all. A line that
//! names no obligation is an error, and a sweep reports the lines that are needless.

mod commands;
mod coverage;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_base::probe::CoverageProbe;
use quorate_node::etcd::router::{etcd_call, etcd_calls};
use quorate_node::http::parameters::{COMMON, FRESH, UNDER, WAIT};
use quorate_node::http::routes::{self, HttpRoute};
use quorate_node::state::Command;
use quorate_node::state::refusal::Refusal;
use quorate_node::world::FaultPoint;
use quorate_node::zookeeper::requests::zookeeper_opcodes;

pub use self::coverage::{Coverage, Lists};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObligationKind {
    Route,
    Parameter,
    /// Of etcd.
    Call,
    /// Of ZooKeeper.
    Opcode,
    Command,
    Refusal,
    Probe,
    FaultPoint,
}

impl fmt::Display for ObligationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ObligationKind::Route => "route",
            ObligationKind::Parameter => "parameter",
            ObligationKind::Call => "call",
            ObligationKind::Opcode => "opcode",
            ObligationKind::Command => "command",
            ObligationKind::Refusal => "refusal",
            ObligationKind::Probe => "probe",
            ObligationKind::FaultPoint => "fault-point",
        })
    }
}

/// One obligation, such as `parameter GET /v1/kv/{*key}?recurse` or `command Txn.Kv.Lock`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Obligation {
    pub kind: ObligationKind,
    pub name: String,
}

impl Obligation {
    pub fn new(kind: ObligationKind, name: impl ToString) -> Obligation {
        Obligation { kind, name: name.to_string() }
    }
}

impl fmt::Display for Obligation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// Where a request comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The seed has drawn it.
    Random,
    /// A script, or a table of boundary cases.
    Fixed,
}

pub type Counts = BTreeMap<(Obligation, Origin), u64>;

thread_local! {
    static COUNTS: RefCell<Counts> = RefCell::default();
}

pub fn all() -> BTreeSet<Obligation> {
    let mut all = BTreeSet::from_iter(routes::all().flat_map(|route| of_route(route, |_| true)));
    all.extend(etcd_calls().map(|call| Obligation::new(ObligationKind::Call, call)));
    all.extend(zookeeper_opcodes().map(|opcode| Obligation::new(ObligationKind::Opcode, opcode)));
    all.extend(commands::all().iter().map(|name| Obligation::new(ObligationKind::Command, name)));
    all.extend(Refusal::NAMES.iter().map(|name| Obligation::new(ObligationKind::Refusal, name)));
    all.extend(CoverageProbe::all().iter().map(|probe| Obligation::new(ObligationKind::Probe, probe.name)));
    all.extend(FaultPoint::ALL.iter().map(|point| Obligation::new(ObligationKind::FaultPoint, format!("{point:?}"))));
    all
}

/// A route, and some of its parameters. One piece of code reads the shared parameters, so they belong to no route.
fn of_route(route: &HttpRoute, has: impl Fn(&str) -> bool) -> Vec<Obligation> {
    let endpoint = format!("{} {}", route.method, route.path);
    let mut items = vec![Obligation::new(ObligationKind::Route, &endpoint)];
    for parameter in route.parameters.iter().copied().flatten().chain(COMMON).filter(|it| has(it.name)) {
        let is_shared = [COMMON, FRESH, WAIT].into_iter().flatten().any(|shared| shared.name == parameter.name)
            || UNDER.contains(parameter);
        items.push(Obligation::new(
            ObligationKind::Parameter,
            format!("{}?{}", if is_shared { "" } else { &endpoint }, parameter.name),
        ));
    }
    items
}

/// The route that fits best: an exact one, or else the one with the longest text around its name.
pub fn route_of(method: &str, path: &str) -> Option<&'static HttpRoute> {
    let fit = |pattern: &str| match pattern.split_once('{') {
        None => (pattern == path).then_some(usize::MAX),
        Some((before, rest)) => {
            let after = rest.split_once('}')?.1;
            path.strip_prefix(before)?.ends_with(after).then_some(before.len() + after.len())
        }
    };
    let of_method = routes::all().filter(|route| route.method == method);
    of_method.filter_map(|route| Some((fit(route.path)?, route))).max_by_key(|(fit, _)| *fit).map(|(_, route)| route)
}

/// The counts of this thread.
pub fn take() -> Counts {
    COUNTS.take()
}

fn count(origin: Origin, item: Obligation) {
    COUNTS.with_borrow_mut(|counts| *counts.entry((item, origin)).or_default() += 1);
}

/// The response to a request of Consul's or etcd's API was checked. An error shows little of a handler, and does not
/// count.
pub fn count_request(origin: Origin, method: &str, target: &str, status: u16) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    if !(200..400).contains(&status) {
        return;
    }
    if let Some(call) = etcd_call(path) {
        count(origin, Obligation::new(ObligationKind::Call, call));
    } else if let Some(route) = route_of(method, path) {
        let items = of_route(route, |name| query.split('&').any(|pair| pair.split('=').next() == Some(name)));
        items.into_iter().for_each(|item| count(origin, item));
    }
}

/// A successful reply to a request of ZooKeeper's protocol was checked.
pub(crate) fn count_opcode(origin: Origin, opcode: i32) {
    count(origin, Obligation::new(ObligationKind::Opcode, opcode));
}

/// The outcome of a command is checked. If it was refused, only the refusal counts.
pub(crate) fn count_entry(origin: Origin, command: &Command, refusal: Option<&Refusal>) {
    match refusal {
        None => commands::of(command)
            .into_iter()
            .for_each(|name| count(origin, Obligation::new(ObligationKind::Command, name))),
        Some(Refusal::RolledBack(failed)) => {
            failed.iter().for_each(|it| count_entry(origin, command, Some(&it.refusal)))
        }
        Some(refusal) => count(
            origin,
            Obligation::new(ObligationKind::Refusal, format!("{refusal:?}").split(' ').next().unwrap_or_default()),
        ),
    }
}

#[cfg(test)]
mod tests {
    use quorate_node::state::txn::{KvVerb, TxnOperation};

    use super::*;

    fn counted() -> Vec<String> {
        let all = all();
        take()
            .keys()
            .map(|(item, _)| item)
            .inspect(|item| assert!(all.contains(item), "{item}"))
            .map(Obligation::to_string)
            .collect()
    }

    #[test]
    fn only_a_success_counts_for_its_route_and_its_declared_parameters() {
        count_request(Origin::Random, "GET", "/v1/kv/a/b?recurse&index=7&nothing", 200);
        count_request(Origin::Random, "GET", "/v1/acl/token/self", 200);
        count_request(Origin::Random, "POST", "/v3/kv/put", 200);
        count_request(Origin::Random, "PUT", "/v1/kv/a", 403);
        count_request(Origin::Random, "DELETE", "/v1/kv/a", 500);
        let routes = ["route GET /v1/acl/token/self", "route GET /v1/kv/{*key}"];
        let others = ["parameter ?index", "parameter GET /v1/kv/{*key}?recurse", "call KV/Put"];
        assert_eq!(counted(), [&routes[..], &others].concat());
    }

    #[test]
    fn an_entry_counts_for_its_nested_commands_or_for_its_refusal() {
        let command = Command::Txn(vec![TxnOperation::Kv { key: "k".into(), verb: KvVerb::Get }]);
        count_entry(Origin::Random, &command, None);
        assert_eq!(counted(), ["command Txn", "command Txn.Kv", "command Txn.Kv.Get"]);
        count_entry(Origin::Random, &command, Some(&Refusal::KeyNotFound { key: "k".into() }));
        assert_eq!(counted(), ["refusal KeyNotFound"]);
    }
}
