//! Generated requests against one real node in memory, without faults. The model must explain every response.
//!
//! `MODEL_SEEDS=100..200 cargo test --test one_node` tries other seeds.
//!
//! No request may fail. The tests also check that the random requests are thorough:
//!
//! - Every verb of a transaction is generated.
//! - Every field of a request type is generated wherever it can occur. `fields.rs` lists the exceptions.
//! - At least one lease expires in each protocol, and so does that of a revoked hold.
//! - The quota of a prefix refuses a write of Consul's keys, and one of etcd's.
//! - For each way of revoking a permission, at least one request races with the revocation.

#![allow(clippy::unwrap_used, reason = "a test")]

mod fields;
mod scripts;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, join3};
use quorate_model::host::{DEFAULT_DENY, Host, MANAGEMENT};
use quorate_model::{
    Client, LONG_IDLE, ModelHistory, ModelSetup, REAP_INTERVAL, Request, RequestGenerator, RouteFocus, Serial,
    ZooKeeperClient,
};
use quorate_node::config::Flags;
use quorate_testkit::machine::Site;

const SEEDS: Range<u64> = 1..40;
/// The seeds behind this one run only until nothing is missing.
const ALWAYS: u64 = 6;
const SETTINGS: &str = "ports { etcd = 2379, zookeeper = 2181, dns = -1, serf_lan = -1, serf_wan = -1 }";
const PORTS: [u16; 2] = [8500, 2379];
const ZOOKEEPER: u16 = 2181;
const CLIENTS: usize = 7;
const WATCHERS: usize = 3;
const ZOOKEEPER_CLIENTS: usize = 3;
/// Of virtual time.
const DURATION: Duration = Duration::from_secs(30);

/// The model must have checked each of these.
const SITUATIONS: [&str; 14] = [
    "refusal by a quota in consul",
    "refusal by a quota in etcd",
    "expiry of a revoked hold",
    "expiry in Consul",
    "expiry in etcd",
    "expiry in ZooKeeper",
    "race with PUT /v1/acl/token/{*accessor}",
    "race with DELETE /v1/acl/token/{*accessor}",
    "race with PUT /v1/acl/policy/{*id}",
    "race with DELETE /v1/acl/policy/{*id}",
    "race with PUT /v1/acl/role/{*id}",
    "race with DELETE /v1/acl/role/{*id}",
    "race with DELETE /v1/acl/auth-method/{*name}",
    "race with POST /v1/acl/logout",
];

/// What the runs so far have shown.
#[derive(Default)]
struct Outcome {
    /// The requests that have succeeded.
    requests: Vec<Request>,
    situations: BTreeSet<String>,
    /// What the models do not explain.
    wrong: Vec<String>,
}

/// Three of four seeds have access control. In the middle of a run the clients are idle, in every sixth for long.
fn run(seed: u64, is_serial: bool, outcome: &mut Outcome) {
    let management = (!seed.is_multiple_of(4)).then(|| MANAGEMENT.into());
    let setup =
        ModelSetup { management, etcd: true, history: u64::from(u32::MAX), alone: true, ..ModelSetup::default() };
    let mut hcl = vec![SETTINGS.into(), format!("zookeeper {{ reap_interval = \"{REAP_INTERVAL:?}\" }}")];
    hcl.extend(setup.management.is_some().then(|| DEFAULT_DENY.into()));

    let (runtime, site) = Site::new(seed);
    let host = Host::with_flags(&site, Ipv4Addr::LOCALHOST.into(), Flags { dev: true, hcl, ..Flags::default() });
    let world = &host.world;
    let clock = world.clock.clone();
    let history = Arc::new(ModelHistory::new(move || Duration::from_nanos(clock.now().0)));
    // An even mix seldom revokes a hold, or deletes an auth method or a role while one of its tokens is in use.
    let focus = match seed % 4 {
        0 => Some(RouteFocus::Locks),
        1 if seed > ALWAYS => Some(RouteFocus::Login),
        3 if seed > ALWAYS => Some(RouteFocus::Roles),
        _ => None,
    };
    let generator = Arc::new(RequestGenerator::new(&setup, || world.entropy.u64()).with_focus(focus));
    let serial = runtime.block_on(world.enter(Box::pin(async {
        host.start(vec![history.clone()]).await.unwrap();
        world.sleep(Duration::from_secs(5)).await;
        let half = if is_serial { DURATION / 20 } else { DURATION / 2 };
        let pause = history.now() + half;
        let resume = pause + if seed % 6 == 2 { LONG_IDLE } else { half };
        let end = resume + half;
        let play = async |number| {
            let mut client = Client::new(world.clone(), generator.clone(), history.clone(), number < WATCHERS);
            while history.now() < end {
                if (pause..resume).contains(&history.now()) {
                    client.idle_until(resume, PORTS.map(address), &|_| true).await;
                }
                client.step(PORTS.map(address), &|_| true).await;
                // Requests of the same moment race with each other.
                world.sleep(Duration::from_millis(world.entropy.below(3) * 50)).await;
            }
        };
        let serial = Serial::new(world.clone(), setup.clone(), PORTS.map(address));
        let lease = async {
            while history.now() < pause {
                serial.lease_zookeeper_session(&[address(ZOOKEEPER)], &history).await;
            }
        };
        let visit = async |_| {
            let mut client = ZooKeeperClient::new(world.clone(), generator.clone(), history.clone());
            for (from, until) in [(Duration::ZERO, pause), (resume, end)] {
                world.sleep(from.saturating_sub(history.now())).await;
                while history.now() < until {
                    client.visit(&[address(ZOOKEEPER)], Duration::from_millis(150), || history.now() < until).await;
                }
            }
        };
        join3(join_all((0..CLIENTS).map(play)), join_all((0..ZOOKEEPER_CLIENTS).map(visit)), lease).await;
        history.close();
        let wrong = if is_serial { serial.run(address(ZOOKEEPER)).await } else { Vec::new() };
        host.stop().await;
        wrong
    })));
    let verdict = history.verdict(&setup);
    let replayed = verdict.violations.iter().take(3).map(|one| format!("at {:?}, {one}", one.at));
    outcome.wrong.extend(replayed.chain(serial).map(|one| format!("seed {seed}: {one}")));
    outcome.situations.extend(verdict.situations.into_keys());
    outcome.requests.extend(history.requests().into_iter().filter_map(|(it, status)| (status == 200).then_some(it)));
}

fn address(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn requested_seeds() -> Option<Range<u64>> {
    let requested = std::env::var("MODEL_SEEDS").ok()?;
    requested.split_once("..").map(|(from, to)| from.parse().unwrap()..to.parse().unwrap())
}

#[test]
fn the_serial_models_explain_every_answer() {
    let mut outcome = Outcome::default();
    requested_seeds().unwrap_or(3..5).for_each(|seed| run(seed, true, &mut outcome));
    assert!(outcome.wrong.is_empty(), "\n{}", outcome.wrong.join("\n\n"));
}

#[test]
fn the_model_explains_every_answer_and_the_generator_uses_every_verb_and_field() {
    let seeds = requested_seeds();
    let mut outcome = Outcome::default();
    for seed in seeds.clone().unwrap_or(SEEDS) {
        run(seed, false, &mut outcome);
        let missing = missing(&outcome);
        println!("up to seed {seed}, {} requests have succeeded, and none with {missing:?}", outcome.requests.len());
        if seeds.is_none() && seed >= ALWAYS && (!outcome.wrong.is_empty() || missing.is_empty()) {
            break;
        }
    }
    let missing = missing(&outcome);
    assert!(outcome.wrong.is_empty(), "\n{}", outcome.wrong.join("\n\n"));
    assert!(seeds.is_some() || missing.is_empty(), "no successful request has these: {missing:#?}");
}

/// The verbs, fields and situations that no successful request had.
fn missing(Outcome { requests, situations, .. }: &Outcome) -> Vec<String> {
    let mut used = situations.clone();
    for request in requests {
        for (kind, fields) in request.body.as_array().into_iter().flatten().flat_map(|one| one.as_object().unwrap()) {
            used.insert(format!("{kind} {}", fields["Verb"].as_str().unwrap()));
        }
    }
    let mut all = verbs();
    all.extend(SITUATIONS.map(String::from));
    all.retain(|name| !used.contains(name));
    all.extend(fields::missing(requests));
    all
}

/// The verbs of transactions, from the manual.
fn verbs() -> Vec<String> {
    let table =
        include_str!("../../../../docs/guides/keys.md").lines().skip_while(|line| !line.starts_with("| verb |"));
    let cells = table.take_while(|line| line.starts_with('|')).filter_map(|line| line.split('|').nth(1));
    let mut verbs =
        Vec::from_iter(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(|verb| format!("KV {verb}")));
    assert!(verbs.len() > 10, "docs/guides/keys.md has no table of verbs");
    for kind in ["Node", "Service", "Check"] {
        verbs.extend(["set", "cas", "get", "delete", "delete-cas"].map(|verb| format!("{kind} {verb}")));
    }
    verbs.push("Session delete".into());
    verbs
}
