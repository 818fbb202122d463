//! The ways to ask for facts: by which route, in which mode, and how old the answer may then be.

use std::net::SocketAddr;
use std::time::Duration;

use super::facts::Fact::{self, Check, Key, Node, Policy, Query, Role, Service, Session};
use crate::node::Setup;
use crate::rng::Rng;

/// How much older than its `Age` a cached answer can be: an agent needs time to notice that it has lost the servers.
const NOTICE: Duration = Duration::from_secs(10);

/// A route that shows facts.
#[derive(Debug, PartialEq, Eq)]
pub struct View {
    /// It ends in a parameter or a question mark.
    pub path: &'static str,
    pub facts: &'static [Fact],
    /// Whether it has `cached`.
    cached: bool,
}

const VIEWS: &[View] = &[
    View { path: "/v1/kv/answers/key?", facts: &[Key], cached: false },
    View { path: "/v1/kv/answers/key?raw", facts: &[Key], cached: false },
    View { path: "/v1/kv/answers/?recurse", facts: &[Key], cached: false },
    View { path: "/v1/catalog/nodes?", facts: &[Node], cached: false },
    View { path: "/v1/catalog/node/answers?", facts: &[Node, Service], cached: false },
    View { path: "/v1/catalog/node-services/answers?", facts: &[Node, Service], cached: false },
    View { path: "/v1/catalog/services?", facts: &[Service], cached: true },
    View { path: "/v1/catalog/service/answers?", facts: &[Node, Service], cached: true },
    View { path: "/v1/health/service/answers?", facts: &[Node, Service, Check], cached: true },
    View { path: "/v1/health/service/answers?passing", facts: &[Node, Service, Check], cached: true },
    View { path: "/v1/health/checks/answers?", facts: &[Check], cached: false },
    View { path: "/v1/health/node/answers?", facts: &[Check], cached: false },
    View { path: "/v1/health/state/passing?", facts: &[Check], cached: false },
    View { path: "/v1/query/answers/execute?", facts: &[Node, Service, Check], cached: true },
    View { path: "/v1/query?", facts: &[Query], cached: false },
    View { path: "/v1/session/list?", facts: &[Session], cached: false },
    View { path: "/v1/session/node/answers?", facts: &[Session], cached: false },
    View { path: "/v1/acl/policies?", facts: &[Policy], cached: false },
    View { path: "/v1/acl/roles?", facts: &[Role], cached: false },
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Default,
    Consistent,
    Stale,
    MaxStale(Duration),
    /// With this `Cache-Control`.
    Cached(&'static str),
}

/// What a reader asks for, and whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    pub node: SocketAddr,
    pub view: &'static View,
    pub mode: Mode,
    /// A place in the ledger, or `None` for all rights.
    pub token: Option<usize>,
    pub wait: Duration,
}

impl Request {
    /// `tokens` is how many there have been.
    pub fn draw(rng: &mut Rng, nodes: &[SocketAddr], setup: &Setup, tokens: usize) -> Self {
        let cached = rng.chance(300);
        let fits = |view: &&View| Fact::all(setup.access).contains(&view.facts[0]) && (view.cached || !cached);
        let view = *rng.pick(&VIEWS.iter().filter(fits).collect::<Vec<_>>());
        let most = Duration::from_millis(rng.between(1, 2_000));
        let mode = match cached {
            true => Mode::Cached(rng.pick::<&str>(&["", "", "max-age=2", "no-cache", "max-age=1, stale-if-error=60"])),
            false => *rng.pick(&[Mode::Default, Mode::Default, Mode::Consistent, Mode::Stale, Mode::MaxStale(most)]),
        };
        let agents = &nodes[setup.servers..];
        let among = if !agents.is_empty() && rng.chance(500) { agents } else { nodes };
        let node = *rng.pick(among);
        let token = tokens.checked_sub(1 + rng.below(2) as usize).filter(|_| rng.chance(600));
        Request { node, view, mode, token, wait: Duration::from_millis(*rng.pick(&[700, 3_000, 120_000])) }
    }

    /// Whether the route has blocking queries.
    pub fn can_block(&self) -> bool {
        !self.view.path.contains("/execute")
    }

    /// The path of the request. With an index it is a blocking query.
    pub fn path(&self, index: u64) -> String {
        let mode = match self.mode {
            Mode::Default => String::new(),
            Mode::Consistent => "&consistent".into(),
            Mode::Stale => "&stale".into(),
            Mode::MaxStale(most) => format!("&max_stale={}ms", most.as_millis()),
            Mode::Cached(_) => "&cached".into(),
        };
        let wait = if index > 0 { format!("&index={index}&wait={}ms", self.wait.as_millis()) } else { String::new() };
        format!("{}{mode}{wait}", self.view.path)
    }

    /// How old an answer with this `X-Consul-LastContact` and this `Age` of a cache may be.
    pub fn age(&self, setup: &Setup, contact: Duration, cached: Option<Duration>) -> Duration {
        let discovery = ["/v1/catalog", "/v1/health"].iter().any(|family| self.view.path.starts_with(family));
        let default = setup.max_stale.filter(|_| discovery).unwrap_or_default();
        let age = match self.mode {
            Mode::Consistent => Duration::ZERO,
            Mode::Stale => contact,
            Mode::MaxStale(most) => contact.min(most),
            Mode::Default | Mode::Cached("no-cache") => default,
            Mode::Cached(_) => default + cached.map_or(Duration::ZERO, |age| age + NOTICE),
        };
        // A clock may run slow, and ages are rounded down.
        if age.is_zero() && !matches!(self.mode, Mode::Stale | Mode::MaxStale(_)) {
            age
        } else {
            age.mul_f64(1.011) + Duration::from_millis(1)
        }
    }
}
