//! Sends every operation to a server with large data: as its seed has it, with each parameter, with each part of its body as
//! large as the server accepts, and with the pairs of parts whose costs multiply most.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use quorate_node::http::routes::{self, HttpRoute};
use quorate_testkit::machine::Site as Machines;
use serde_json::Value;

use crate::client::{Client, Reply};
use crate::findings::Findings;
use crate::inventory::{self, operation_of, route_name, route_of};
use crate::meter::{Cost, measure};
use crate::script::{self, Probe, Step};
use crate::server::Server;
use crate::variants::{self, BODY_BYTES, Segment, Site, inflate};
use crate::{MIB, export};

/// What a request may leave allocated: the largest cache of a server with 1 GiB, and the most that an entry may copy.
const KEPT: usize = 32 * MIB;
/// What it may hold meanwhile with a charge: the largest response that is not made in chunks.
const HELD: usize = 16 * MIB;
/// Besides, each byte of a request may become so many bytes of rows, and so many of charged memory.
const KEPT_PER_BYTE: usize = 16;
const HELD_PER_BYTE: usize = 64;
/// The memory that a request may take without a charge: the allowances and buffers of its connection, one chunk of its
/// response, and the copies of its entry in the log.
const SLACK: usize = 3 * MIB;
/// The same for each watch beside it.
const SLACK_PER_WATCH: usize = MIB;
/// The visits of one step: a few milliseconds in an optimized build.
pub const STEP_VISITS: u64 = 2_500;
/// A step may also look up one row for so many bytes of the request.
const BYTES_PER_VISIT: usize = 32;
/// A read may visit each row of the state so many times, and one more row for each byte of its response.
const PASSES: u64 = 16;
/// A client leaves after so many bytes, where another variant has read such a response to its end.
const IMPATIENT: usize = 128 << 10;
/// The pairs of one seed that are sent at their full size.
const PAIRS: usize = 3;
/// A client sends so many copies of each write whose entry has so many visits.
const COPIES: u64 = 16;
const LONG_ENTRY: u64 = 100_000;

/// For the routes of the keyring. The procedures do without, because unoptimized encryption is slow.
const KEYRING: &str = r#"encrypt = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=""#;

/// A request that has succeeded.
pub struct Sample {
    pub operation: String,
    pub probe: Probe,
    pub cost: Cost,
    /// Of its response, and of the events that it has caused.
    pub bytes: usize,
}

struct Search<'a> {
    client: Client<'a>,
    openapi: Value,
    findings: Findings,
    samples: Vec<Sample>,
    /// The items of the inventory that were measured with success.
    covered: BTreeSet<String>,
    /// By their routes, the sites of schemas that were inflated with success.
    inflated: BTreeSet<(String, Vec<Segment>)>,
    sent: usize,
    /// The rows of the state, before the first request.
    rows: u64,
}

pub async fn run(machines: &Arc<Machines>) -> Findings {
    let server = Server::new(machines, "s1", 1);
    let (start, ()) = measure(server.start(&[KEYRING])).await;
    let client = Client::new(&server);
    client.load(&Vec::from_iter(script::data("rows").iter().map(|step| step.scaled(10)))).await;
    client.load(&script::data("shapes")).await;
    let openapi = serde_json::from_slice(&client.fetch("GET", "/v1/openapi.json", Bytes::new()).await).unwrap();
    let (findings, samples, covered, inflated) = Default::default();
    let mut rows = 0;
    server.store().read_local(|state| state.rows(&mut |_| rows += 1));
    let mut search = Search { client, openapi, findings, samples, covered, inflated, sent: 0, rows };
    search.evaluate("the first start", "", &Cost { peak: 0, uncharged: 0, ..start }, 0, 0);

    let is_wanted = |operation: String| script::only().is_none_or(|text| operation.contains(&text));
    let seeds = script::seeds();
    let seeded = BTreeSet::from_iter(seeds.iter().map(|seed| operation_of(&seed.request)));
    for route in routes::all().filter(|route| route.method == "GET" && is_wanted(route_name(route))) {
        if !seeded.contains(&route_name(route)) {
            Box::pin(search.read(route)).await;
        }
    }
    for seed in seeds.iter().filter(|seed| is_wanted(operation_of(&seed.request))) {
        Box::pin(search.seed(seed)).await;
    }
    Box::pin(search.turns()).await;
    if script::only().is_none() {
        for item in inventory::operations().difference(&search.covered) {
            search.findings.add(format!("coverage of {item}"), 0, "no request succeeds: add one to seeds.txt".into());
        }
    }
    println!("{} requests, of which {} have succeeded", search.sent, search.samples.len());
    export::write(&search.samples);
    let findings = std::mem::take(&mut search.findings);
    drop(search);
    server.stop().await;
    findings
}

impl Search<'_> {
    /// Tries each name of the data in the path, and varies the reads with the longest responses.
    async fn read(&mut self, route: &HttpRoute) {
        let targets = match route.path.split_once('{') {
            None => vec![route.path.into()],
            Some((start, rest)) => {
                let end = rest.split_once('}').unwrap().1;
                script::section("seeds.txt", "names").iter().map(|name| format!("{start}{name}{end}")).collect()
            }
        };
        let mut found = Vec::new();
        for target in targets {
            let probe = Probe { request: Step::parse(&format!("GET {target}")), ..Probe::default() };
            let (_, reply) = self.send(&probe, usize::MAX).await;
            found.extend(reply.is_success.then_some((reply.bytes, probe)));
        }
        found.sort_by_key(|(bytes, _)| Reverse(*bytes));
        for (rank, (bytes, probe)) in found.iter().enumerate() {
            if rank == 0 || *bytes > IMPATIENT {
                self.vary_parameters(route, probe).await;
            }
        }
    }

    async fn seed(&mut self, seed: &Probe) {
        let (_, reply) = self.send(seed, usize::MAX).await;
        if reply.is_success == seed.is_refused {
            return self.findings.add(format!("seed {:.100}", seed.request.to_string()), 0, reply.to_string());
        }
        self.covered
            .extend(quorate_node::etcd::router::etcd_call(seed.request.path()).map(|call| format!("call {call}")));
        if !seed.is_fixed {
            if let Some(route) = route_of(&seed.request) {
                self.vary_parameters(route, seed).await;
            }
            let accepted = self.inflate_sites(seed).await;
            self.inflate_pairs(seed, &accepted).await;
        }
    }

    async fn vary_parameters(&mut self, route: &HttpRoute, seed: &Probe) {
        let mut has_filter = false;
        for (name, request) in variants::parameters(route, &seed.request) {
            let max = if matches!(name, "pretty" | "filter") { usize::MAX } else { IMPATIENT };
            has_filter |= self.send(&Probe { request, ..seed.clone() }, max).await.1.is_success && name == "filter";
        }
        if route.declares("filter") && !has_filter {
            self.findings.add(
                format!("filter of {}", route_name(route)),
                0,
                "none is valid: add one to seeds.txt".into(),
            );
        }
    }

    async fn send_inflated(&mut self, seed: &Probe, sizes: &[(&Site, usize)]) -> (Cost, bool) {
        let (cost, reply) =
            self.send(&Probe { request: inflate(&seed.request, sizes), ..seed.clone() }, IMPATIENT).await;
        (cost, reply.is_success)
    }

    /// Returns the sites that can grow, each with the largest size that has succeeded.
    async fn inflate_sites(&mut self, seed: &Probe) -> Vec<(Site, usize)> {
        let mut accepted = Vec::new();
        for site in variants::sites(&seed.request, route_of(&seed.request), &self.openapi) {
            let key = (operation_of(&seed.request), site.path.clone());
            if !site.is_in_seed && self.inflated.contains(&key) {
                continue;
            }
            let mut largest = 0;
            for size in site.sizes() {
                if size > largest && !self.send_inflated(seed, &[(&site, size)]).await.1 {
                    break;
                }
                largest = size.max(largest);
            }
            if largest > 0 {
                self.inflated.insert(key);
                accepted.push((site, largest));
            }
        }
        accepted
    }

    /// Sends each pair at small sizes. The dearest ones then get half a body for each site, or as much as succeeds.
    async fn inflate_pairs(&mut self, seed: &Probe, accepted: &[(Site, usize)]) {
        let large = Vec::from_iter(accepted.iter().filter(|(site, largest)| *largest >= site.sizes()[1]));
        // A schema has hundreds of pairs, for which only a long run has the time.
        let multiplies = |site: &Site| site.is_collection() && (site.is_in_seed || script::scale() > 1);
        let mut pairs = Vec::new();
        for (index, first) in large.iter().enumerate() {
            for second in &large[..index] {
                if first.0.is_beside(&second.0) && (multiplies(&first.0) || multiplies(&second.0)) {
                    let pair = [*first, *second];
                    let (cost, _) = self.send_inflated(seed, &pair.map(|(site, _)| (site, site.sizes()[1]))).await;
                    pairs.push((cost.peak as u64 + 100 * cost.visits, pair));
                }
            }
        }
        pairs.sort_by_key(|(cost, _)| Reverse(*cost));
        for (_, pair) in pairs.into_iter().take(PAIRS) {
            for divisor in [1, 2, 4, 8, 16] {
                let sizes = pair.map(|(site, largest)| (site, site.largest(BODY_BYTES / 2).min(*largest) / divisor));
                if self.send_inflated(seed, &sizes).await.1 {
                    break;
                }
            }
        }
    }

    /// Measures one request, whose client reads at most so many bytes. A refusal must be cheap, too.
    async fn send(&mut self, probe: &Probe, max: usize) -> (Cost, Reply) {
        self.sent += 1;
        for step in &probe.before {
            if let Err(failure) = Box::pin(self.client.run(step, if step.count == 1 { self.sent } else { 0 })).await {
                self.findings.add(format!("seed {:.100}", step.to_string()), 0, failure);
            }
        }
        let (client, mut watches) = (&self.client, Vec::new());
        for step in &probe.beside {
            for repetition in 0..step.count {
                let mut watch = client.open(&client.encode(step, repetition)).await;
                client.read(&mut watch, usize::MAX, Duration::from_millis(100)).await;
                watches.push(watch);
            }
        }
        let message = client.encode(&probe.request, self.sent);
        let (cost, (reply, events)) = measure(async {
            let events = watches.iter_mut().map(|watch| client.read(watch, usize::MAX, Duration::from_secs(2)));
            let both = join(client.send(&message, max), join_all(events)).await;
            client.server.sleep(0.015).await;
            both
        })
        .await;
        drop(watches);
        // A cache would hide the cost of the next variant. And what it evicts would seem not to have been retained.
        if probe.request.method == "GET" && cost.retained > MIB / 2 {
            client.server.drop_caches().await;
        }
        client.capture(&probe.request, &reply);
        for step in &probe.after {
            let _ = Box::pin(client.run(step, self.sent)).await;
        }
        let operation = operation_of(&probe.request);
        if script::only().is_some() {
            println!("{}\n  {} bytes, {:.150}\n  {cost:?}", probe.request, reply.bytes, reply.to_string());
        }
        self.evaluate(&operation, &probe.request.to_string(), &cost, message.size(), events.len());
        if probe.request.method == "GET" && cost.visits > PASSES * self.rows + reply.bytes as u64 {
            let what = format!("{} visits of {} rows, for {}", cost.visits, self.rows, probe.request);
            self.findings.add(format!("passes of {operation}"), cost.visits, what);
        }
        if probe.is_fixed && events.iter().any(|events| events.bytes == 0) {
            self.findings.add(format!("watches of {operation}"), 0, format!("one misses {}", probe.request));
        }
        if reply.is_success {
            self.covered.insert(operation.clone());
            let bytes = reply.bytes + events.iter().map(|events| events.bytes).sum::<usize>();
            self.samples.push(Sample { operation, probe: probe.clone(), cost: cost.clone(), bytes });
        }
        (cost, reply)
    }

    fn evaluate(&mut self, operation: &str, request: &str, cost: &Cost, input: usize, watches: usize) {
        self.covered.extend(cost.commands.iter().map(|name| format!("command {name}")));
        let allowed = cost.retained.min(KEPT + KEPT_PER_BYTE * input) + SLACK + watches * SLACK_PER_WATCH;
        let limits = [
            ("uncharged memory", cost.uncharged, allowed),
            ("memory", cost.peak, allowed + HELD + HELD_PER_BYTE * input),
        ];
        for (kind, used, allowed) in limits.into_iter().filter(|(_, used, allowed)| used > allowed) {
            let what = format!("{} KiB, and {} are allowed, for {request}", used >> 10, allowed >> 10);
            self.findings.add(format!("{kind} of {operation}"), used as u64 >> 10, what);
        }
        if let (visits, thread) = cost.step
            && visits > STEP_VISITS + (input / BYTES_PER_VISIT) as u64
        {
            self.findings.add(
                format!("step of {operation}"),
                visits,
                format!("{visits} visits on {thread}, for {request}"),
            );
        }
        if let Some((visits, estimate, command)) = &cost.underestimated {
            let what = format!("{command} has {visits} visits and an estimate of {estimate}, for {request}");
            self.findings.add(format!("estimate of {operation}"), *visits, what);
        }
    }

    /// One client sends many copies of a long write. The write of another client must not wait for most of them.
    async fn turns(&mut self) {
        let repeatable =
            self.samples.iter().filter(|it| it.cost.entry_visits > LONG_ENTRY && it.probe.before.is_empty());
        let mut long = Vec::from_iter(repeatable.filter(|it| it.probe.request.target.starts_with("/v")));
        long.sort_by_key(|sample| sample.cost.entry_visits);
        let longest = BTreeMap::from_iter(long.into_iter().map(|sample| (&sample.operation, sample)));
        if longest.is_empty() && script::only().is_none() {
            self.findings.add("coverage of turns".into(), 0, "no entry is long enough".into());
        }
        let client = &self.client;
        for (operation, Sample { probe, cost, .. }) in longest {
            let (message, mut copies) = (client.encode(&probe.request, 0), Vec::new());
            for _ in 0..COPIES {
                copies.push(client.open(&message).await);
            }
            client.server.sleep(0.005).await;
            let (waited, ()) = measure(client.load(&[Step::parse("PUT /v1/kv/small?token=<bystander>")])).await;
            let ahead = waited.entry_visits / cost.entry_visits;
            if ahead > COPIES / 2 {
                let what = format!("another client waits for {ahead} of {COPIES} copies of {}", probe.request);
                self.findings.add(format!("turns of {operation}"), ahead, what);
            }
            drop(copies);
            client.server.sleep(1.0).await;
        }
    }
}
