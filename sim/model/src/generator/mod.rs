//! Draws requests. It uses few names, so that they collide, and the ids and indexes of earlier responses, also stale
//! ones.
//!
//! `operations.rs` has a row for each route. A seed leaves out some of the rows, and prefers some families.
//!
//! - Five to 24 clients send requests, and a seed omits a fifth of the operations.
//! - Some writes repeat an earlier one with one field changed, or bring back at once what was just removed.
//! - Some parameters get the extreme values of their types, or a value of no type.
//! - Some runs spend half of their requests on one area: service discovery if they have client agents, or else etcd's
//!   keys and leases, or locks and semaphores.
//! - Permissions also come from identities, templated policies and the tokens stored in prepared queries.
//! - One request in seven has a longer timeout than any server has, so that clients see the servers' timeouts.

mod agent;
mod bodies;
mod bounds;
mod draw;
mod filters;
mod folders;
mod invalid;
mod lookups;
mod memory;
mod operations;
mod quotas;
mod races;
mod repeats;
mod semaphores;
mod types;
mod zookeeper;

use std::sync::Mutex;

use bytes::Bytes;
use quorate_node::world::Entropy;

use self::draw::RandomDraw;
use self::memory::GeneratorMemory;
use self::operations::{Kind, OPERATIONS, Operation};
use crate::choose::Choose;
use crate::hold;
use crate::model::ANONYMOUS;
use crate::request::{HttpResponse, ModelSetup, Request, identity};
use crate::zookeeper::Login;
use crate::zookeeper::watches::Resumed;

pub use self::agent::IDS as AGENT_SERVICES;
pub use self::bodies::{JWT, PUBLIC_KEY, base64};

/// No seed leaves out an operation of this weight, because most others need what it creates.
const ESSENTIAL: u64 = 6;

/// The routes that get half of the requests of a run. Requests then meet in states that an even mix seldom builds up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteFocus {
    /// Instances change while many clients send the same few lookups.
    Discovery,
    /// etcd's keys and leases, often with few permissions.
    Etcd,
    /// Logins and logouts, while their auth methods change.
    Login,
    /// Tokens, while their roles change.
    Roles,
    /// Sessions hold locks and slots, and others take them away.
    Locks,
}

impl RouteFocus {
    fn routes(self) -> &'static [&'static str] {
        match self {
            RouteFocus::Discovery => &["/v1/catalog/register", "/v1/catalog/service/", "/v1/health/service/"],
            RouteFocus::Etcd => &["/v3/kv/put", "/v3/kv/txn", "/v3/lease/grant"],
            RouteFocus::Login => &["/v1/acl/auth-method", "/v1/acl/binding-rule", "/v1/acl/login", "/v1/acl/logout"],
            RouteFocus::Roles => &["/v1/acl/role", "/v1/acl/token", "/v1/acl/policy"],
            RouteFocus::Locks => {
                &["/v1/catalog/register", "/v1/session/create", "/v1/session/destroy", "/v1/kv/", "/v1/lock/"]
            }
        }
    }
}

/// All clients of a run share one.
pub struct RequestGenerator {
    setup: ModelSetup,
    /// One for each of [`OPERATIONS`].
    weights: Vec<u64>,
    focus: Option<RouteFocus>,
    memory: Mutex<GeneratorMemory>,
}

impl RequestGenerator {
    /// The method and the route of each operation.
    pub fn routes() -> impl Iterator<Item = String> {
        operations::OPERATIONS.iter().copied().flatten().map(|it| format!("{} {}", it.method, it.route))
    }

    /// `random` gives the numbers of the seed.
    pub fn new(setup: &ModelSetup, mut random: impl FnMut() -> u64) -> RequestGenerator {
        let mut weights = Vec::new();
        for family in OPERATIONS {
            let factor = [1, 1, 2, 5][random() as usize % 4];
            weights.extend(family.iter().map(|Operation { route, weight, .. }| {
                let is_possible = match route.split('/').nth(2) {
                    // Other clients read the past of etcd's keys.
                    _ if *route == "/v3/kv/compaction" => setup.alone,
                    _ if route.starts_with("/v3/") => setup.etcd,
                    Some("acl") => setup.management.is_some(),
                    Some("snapshot") => setup.alone,
                    _ => true,
                };
                if is_possible && (*weight >= ESSENTIAL || !random().is_multiple_of(5)) { weight * factor } else { 0 }
            }));
        }
        RequestGenerator { setup: setup.clone(), weights, focus: None, memory: Mutex::default() }
    }

    #[must_use]
    pub fn with_focus(self, focus: Option<RouteFocus>) -> RequestGenerator {
        RequestGenerator { focus: focus.filter(|focus| *focus != RouteFocus::Etcd || self.setup.etcd), ..self }
    }

    /// The next request. For a client that `watches`, it is a read that can block.
    pub fn draw(&self, entropy: &dyn Entropy, watches: bool) -> Request {
        if let Some(request) = (!watches).then(|| self.drawing(entropy, |draw| draw.revival())).flatten() {
            return request;
        }
        let all = OPERATIONS.iter().copied().flatten().zip(self.weights.iter().copied());
        let possible = all.filter(|(operation, _)| !watches || operation.kind == Kind::Blocking);
        let focused = self.focus.filter(|_| entropy.below(2) == 0).and_then(|focus| {
            let unscaled = possible.clone().map(|(operation, _)| (operation, operation.weight));
            by_weight(
                entropy,
                unscaled.filter(|(it, _)| focus.routes().iter().any(|prefix| it.route.starts_with(prefix))),
            )
        });
        self.draw_operation(entropy, focused.or_else(|| by_weight(entropy, possible)).unwrap_or(&OPERATIONS[0][0]))
    }

    /// A request for any route with this beginning and one of these methods, whatever its weight.
    pub fn draw_for(&self, entropy: &dyn Entropy, methods: &[&str], route: &str) -> Option<Request> {
        let all = OPERATIONS.iter().copied().flatten();
        let mut wanted = all.filter(|it| methods.contains(&it.method) && it.route.starts_with(route));
        let drawn = entropy.below(wanted.clone().count().max(1) as u64);
        wanted.nth(drawn as usize).map(|operation| self.draw_operation(entropy, operation))
    }

    fn draw_operation(&self, entropy: &dyn Entropy, operation: &Operation) -> Request {
        let memory = &mut *hold(&self.memory);
        memory.writes += 1;
        let (number, management) = (memory.writes, self.setup.management.clone().unwrap_or_default());
        let (tag, request_id) = (operation.kind == Kind::Write).then(|| identity(number)).unzip();
        let request = Request {
            method: operation.method,
            route: operation.route,
            token: management.clone(),
            tag,
            request_id,
            blocks: operation.kind == Kind::Blocking,
            ..Request::default()
        };
        let restricted_percent = if self.focus == Some(RouteFocus::Etcd) && request.is_etcd() { 60 } else { 25 };
        let mut draw = RandomDraw { request, memory, entropy, management };
        if let Some(secret) = draw.memory.races.next_racer() {
            draw.request.token = secret;
        } else if self.setup.management.is_some() && draw.chance(restricted_percent) {
            draw.use_token("token");
            if draw.chance(5) && !operation.route.starts_with("/v3/") {
                draw.request.token = ANONYMOUS.into();
            }
        }
        if operation.kind != Kind::Write || !draw.retire() {
            (operation.draw)(&mut draw);
        }
        if draw.request.blocks {
            draw.freshness();
        }
        if self.focus == Some(RouteFocus::Discovery) && draw.request.is_lookup() {
            draw.follow_popular_lookup();
        }
        match draw.below(100) {
            0..3 => bounds::stretch(&mut draw),
            3..11 if operation.kind == Kind::Write => invalid::corrupt(&mut draw),
            11..16 => bounds::vary_parameter(&mut draw),
            16..26 if operation.kind == Kind::Write => draw.amend(number),
            _ => {}
        }
        draw.memory.races.begin(&draw.request);
        draw.request
    }

    pub(crate) fn draw_zookeeper(&self, entropy: &dyn Entropy) -> crate::zookeeper::Request {
        self.drawing(entropy, |draw| draw.zookeeper())
    }

    pub(crate) fn draw_login(&self, entropy: &dyn Entropy) -> Login {
        self.drawing(entropy, |draw| draw.as_manager().login())
    }

    pub(crate) fn draw_resumed_watches(&self, entropy: &dyn Entropy) -> Vec<(String, Resumed)> {
        self.drawing(entropy, |draw| draw.resumed_watches())
    }

    fn drawing<T>(&self, entropy: &dyn Entropy, draw: impl FnOnce(&mut RandomDraw<'_>) -> T) -> T {
        let management = self.setup.management.clone().unwrap_or_default();
        draw(&mut RandomDraw { request: Request::default(), memory: &mut hold(&self.memory), entropy, management })
    }

    pub fn learn(&self, request: &Request, response: &HttpResponse, bytes: Bytes) {
        hold(&self.memory).learn(request, response, bytes);
    }
}

fn by_weight<T>(entropy: &dyn Entropy, choices: impl Iterator<Item = (T, u64)> + Clone) -> Option<T> {
    let mut drawn = entropy.below(choices.clone().map(|(_, weight)| weight).sum::<u64>().max(1));
    let mut rest = choices.skip_while(|(_, weight)| drawn.checked_sub(*weight).map(|left| drawn = left).is_some());
    rest.next().map(|(choice, _)| choice)
}
