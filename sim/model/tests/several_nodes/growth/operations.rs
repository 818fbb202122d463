//! What each cluster runs: the requests of the model's generator, all reads of the table of routes, every kind of watch,
//! and the operations that the generator leaves out.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_model::{Connection, ModelSetup, RequestGenerator, status, text};
use quorate_node::http::routes;
use quorate_node::zookeeper::wire::opcode;
use quorate_testkit::rng::{Rng, SeededEntropy};
use serde_json::{Value, json};

use super::allowed::{GENERATED_ROLLOUT, SINCE_THE_START, WIDE_WAITS};
use super::rows::{self, FULL_LEASE, FULL_NODE, base64, post, registration};
use super::watches::{self, Watch, Watcher};
use super::{Cost, ROWS_PER_WATCHER, Run, Sample};
use crate::client::Client;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, Testbed, ip};
use crate::zookeeper::{EPHEMERAL, Session};
use crate::{Checked, ensure};

const GENERATED: u64 = 2_500;
const SERVER: &str = r#"
    disable_coordinates = false
    ports { etcd = 2379, zookeeper = 2181 }
    zookeeper { max_session_timeout = "1h" }"#;
const EVERY_NODE: &str = r#"
    acl { tokens { default = "10000000-0000-4000-8000-000000000001" } }
    limits { http_max_conns_per_client = -1 }"#;
/// The name of the rows that the operations of this file use. All names begin with `row`.
const OWN: &str = "row-own";

/// Starts a cluster with so many unrelated rows of each kind, and measures all operations.
pub(super) async fn run(t: &Testbed, size: u64) -> Checked<Vec<Sample>> {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, EVERY_NODE, SERVER]).await?;
    let server = t.at("s1");
    post(&server, "/v3/lease/grant", json!({"ID": FULL_LEASE, "TTL": 3600})).await?;
    let mut zookeeper = watches::session(t).await?;
    let unrelated = Vec::from_iter((0..size).map(|number| format!("row-{number:03}")));
    let names = [&[OWN.to_owned()], &unrelated[..]].concat();
    for name in &names {
        rows::create(t, &mut zookeeper, name).await?;
        // Apart from `create`, which must not grow.
        server.put(&format!("/v1/folder/erase/{name}/key"), "leak".into()).await?;
    }
    let mut run = Run { t, samples: Vec::new() };
    // Until the first checkpoint has these rows.
    t.sleep(70.0).await;
    run.measure("an idle minute of a server", t.sleep(65.0)).await;

    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN, EVERY_NODE, &rows::services(&names)]).await?;
    for name in &unrelated {
        rows::elect(&t.at("a1"), &format!("{name}/leader"), &format!("&service=local-{name}")).await?;
    }
    let watched = &unrelated[..(size / ROWS_PER_WATCHER) as usize];
    let mut watchers = Vec::new();
    for target in watched.iter().map(|name| format!("/v1/agent/service/local-{name}")) {
        let service = t.at("a1").get(&target).await?;
        watchers.push(Watch::get("a1", &format!("{target}?hash={}", text(&service["ContentHash"]))).start(t, 0).await);
    }
    run.agent().await?;
    run.measure("an idle minute of an agent", t.sleep(65.0)).await;

    let index = revision(t).await?;
    let mut sessions = Vec::new();
    for name in watched {
        watchers.push(Watch::get("s1", &format!("/v1/session/info/{}?", watches::ID)).start(t, index).await);
        for watch in watches::all(name).into_iter().filter(|watch| !is_wide(&watch.target)) {
            watchers.push(watch.start(t, index).await);
        }
        sessions.push(watches::znodes(t, name).await?);
    }
    run.idle_second().await;
    run.watches(&mut zookeeper).await?;
    run.reads().await;
    run.beside_neighbours().await?;
    run.campaign().await?;
    run.zookeeper(&mut zookeeper).await?;
    run.generated().await?;
    // Each stream would send its progress meanwhile.
    watchers.retain(|watcher| !watcher.is_stream());
    t.sleep(0.001).await;
    run.measure("the seconds in which generated sessions, leases and keys expire", t.sleep(6.0)).await;
    let woken = woken(&mut watchers);
    ensure!(woken.is_empty(), "changes of other rows end these waits: {woken:?}")?;

    run.beside_quotas(&names).await?;
    let backup = run.measure("GET /v1/snapshot", server.backup()).await?;
    run.measure("PUT /v1/snapshot", server.restore(&backup)).await?;
    t.destroy("a1").await;
    t.destroy("s1").await;
    Ok(run.samples)
}

async fn revision(t: &Testbed) -> Checked<u64> {
    t.stat("s1", "revision").await
}

fn is_wide(target: &str) -> bool {
    WIDE_WAITS.iter().any(|(start, _)| target.starts_with(start))
}

/// The targets of those that have received something.
fn woken(watchers: &mut [Watcher]) -> Vec<String> {
    watchers.iter_mut().filter_map(|it| (!it.received().is_empty()).then(|| it.target.clone())).collect()
}

impl Run<'_> {
    async fn request(&mut self, client: &Client<'_>, line: &str, body: Value) -> Checked<Value> {
        self.measure(&format!("{line} {body}"), client.expect(line, body, status(200))).await
    }

    /// This comes last, because after a write the leader compares every quota with its use, in the background.
    async fn beside_quotas(&mut self, names: &[String]) -> Checked {
        let server = self.t.at("s1");
        for name in names {
            for scope in
                [format!("consul&prefix={name}/"), format!("etcd&prefix={name}/"), format!("zookeeper&prefix=/{name}")]
            {
                server.put(&format!("/v1/quota?space={scope}&bytes=1000000"), Value::Null).await?;
            }
        }
        self.request(&server, "PUT /v1/quota?space=consul&prefix=limited/&bytes=1000000", Value::Null).await?;
        self.request(&server, "PUT /v1/kv/limited/key", "value".into()).await?;
        self.request(&server, "GET /v1/usage?space=consul&prefix=limited/", Value::Null).await?;
        self.request(&server, "GET /v1/quotas", Value::Null).await?;
        Ok(())
    }

    /// The quietest of several, because streams send their progress now and then.
    async fn idle_second(&mut self) {
        let mut costs = Vec::new();
        for _ in 0..5 {
            costs.push(Cost::of(self.t, self.t.sleep(1.0)).await.0);
        }
        self.record("an idle second", costs.into_iter().reduce(|a, b| a.combine(b, u64::min)).unwrap());
    }

    /// Each change includes its sync, and the comparison of its row when that comes back.
    async fn agent(&mut self) -> Checked {
        let t = self.t;
        let agent = t.at("a1");
        let alias = json!({"Name": "remote", "AliasNode": FULL_NODE, "AliasService": OWN});
        agent.put("/v1/agent/check/register", alias).await?;
        let check = format!("service:local-{OWN}");
        let service = json!({"Name": "new", "Port": 1, "Check": {"TTL": "1h"}, "Connect": {"SidecarService": {}}});
        for (line, body) in [
            (&*format!("PUT /v1/agent/check/pass/{check}"), Value::Null),
            (&*format!("GET /v1/agent/health/service/name/alias-{OWN}"), Value::Null),
            (&*format!("PUT /v1/agent/check/warn/{check}"), Value::Null),
            ("PUT /v1/agent/service/register", service),
            ("PUT /v1/agent/service/maintenance/new?enable=true", Value::Null),
            ("PUT /v1/agent/check/deregister/service:new", Value::Null),
            ("PUT /v1/catalog/deregister", json!({"Node": "a1", "ServiceID": "new"})),
            ("PUT /v1/agent/service/deregister/new", Value::Null),
        ] {
            t.sleep(3.3).await;
            self.request(&agent, line, body).await?;
        }
        self.measure("the second after a check's change", t.sleep(1.1)).await;
        Ok(())
    }

    /// One watcher of each kind gets the creation of its rows.
    async fn watches(&mut self, zookeeper: &mut Session<'_>) -> Checked {
        let t = self.t;
        let index = revision(t).await?;
        let name = "row-new";
        let mut watchers = Vec::new();
        for watch in watches::all(name).into_iter().filter(|watch| !is_wide(&watch.target)) {
            watchers.push(self.measure(&format!("a wait for {}", watch.target), watch.start(t, index)).await);
        }
        let mut critical = Watch::get("s1", "/v1/health/state/critical?").start(t, index).await;
        self.measure("the creation of watched rows", rows::create(t, zookeeper, name)).await?;
        // They end before the streams send their next progress.
        self.measure("the seconds after the creation", t.sleep(4.0)).await;
        let index = revision(t).await?;
        watchers.retain_mut(|watcher| watcher.received().is_empty());
        ensure!(watchers.is_empty(), "{} misses its change", watchers[0].target)?;
        for watch in watches::all(OWN).into_iter().filter(|watch| is_wide(&watch.target)) {
            watchers.push(watch.start(t, index).await);
        }
        rows::create(t, zookeeper, "row-other").await?;
        watchers.retain_mut(|watcher| watcher.received().is_empty());
        ensure!(watchers.is_empty(), "{} is in WIDE_WAITS, but waits only for its name", watchers[0].target)?;

        ensure!(critical.received().is_empty(), "a check that passes wakes a watcher of the critical ones")?;
        self.request(&t.at("s1"), "PUT /v1/catalog/register", registration(FULL_NODE, name, "critical")).await?;
        ensure!(critical.received().contains(name), "a watcher of the critical checks misses one")
    }

    async fn reads(&mut self) {
        let streams = ["/v1/watch", "/v1/agent/monitor"];
        for route in routes::all().filter(|route| route.method == "GET" && !streams.contains(&route.path)) {
            let line = format!("GET {}", watches::path(route.path, OWN));
            let node = if route.path.starts_with("/v1/agent/") { "a1" } else { "s1" };
            self.measure(&line, self.t.at(node).send(&line, Value::Null)).await;
        }
    }

    /// Operations on a full node, on a full lease, and by the indexes of lists.
    async fn beside_neighbours(&mut self) -> Checked {
        let server = self.t.at("s1");
        for target in [
            "/v1/agent/metrics?format=prometheus",
            "/v1/catalog/service/OWN?near=_ip",
            "/v1/catalog/services?node-meta=of:OWN",
            "/v1/config/service-defaults",
            "/v1/config/service-router",
            "/v1/connect/intentions/match?by=source&name=OWN",
            "/v1/health/state/any",
            "/v1/health/state/passing",
        ] {
            self.request(&server, &format!("GET {}", target.replace("OWN", OWN)), Value::Null).await?;
        }
        server.get("/v1/catalog/services").await?;
        let mut another = registration(FULL_NODE, OWN, "passing");
        another["Service"]["ID"] = "another".into();
        another["Checks"] = json!([{"Name": "another", "ServiceID": "another"}]);
        self.request(&server, "PUT /v1/catalog/register", another).await?;
        let (cost, services) = self.cost(server.get("/v1/catalog/services")).await;
        self.record("the body of the list of services after a new instance", Cost { bytes: 0, ..cost });
        services?;
        self.request(&server, "PUT /v1/catalog/deregister", json!({"Node": FULL_NODE, "ServiceID": "another"})).await?;

        self.request(&server, &format!("PUT /v1/folder/erase/{OWN}/key"), "leak".into()).await?;
        let push = |folder: &str| json!({"Base": 1, "Set": [{"Key": format!("{folder}/key"), "Value": ""}]});
        let outdated = server.refuses("PUT /v1/folder/content/row-new/", push("row-new"), "has changed");
        self.measure("a push with an outdated base", outdated).await?;
        server.put("/v1/folder/rule/row-empty/", json!({"Versions": 2})).await?;
        self.measure(SINCE_THE_START, server.put("/v1/folder/content/row-empty/", push("row-empty"))).await?;

        let intention = json!({"SourceName": "another", "DestinationName": OWN, "Action": "deny"});
        let created = self.request(&server, "POST /v1/connect/intentions", intention.clone()).await?;
        for (method, body) in [("GET", Value::Null), ("PUT", intention), ("DELETE", Value::Null)] {
            let line = format!("{method} /v1/connect/intentions/{}", text(&created["ID"]));
            self.measure(&format!("{method} an intention by its id"), server.expect(&line, body, status(200))).await?;
        }

        let all = r#"etcd_key_prefix "row" { policy = "write" }"#;
        let put = json!({"key": base64("row"), "lease": FULL_LEASE});
        let owner = server.with(&server.create_token(all).await?.0);
        self.request(&owner, "POST /v3/lease/keepalive", json!({"ID": FULL_LEASE})).await?;
        self.request(&owner, "POST /v3/kv/put", put.clone()).await?;
        // The shortcut must not skip a key in the middle of the lease.
        let (token, _) =
            server.create_token(&format!(r#"{all} etcd_key_prefix "row-007" {{ policy = "read" }}"#)).await?;
        server.with(&token).refuses("POST /v3/kv/put", put, "permission denied").await
    }

    /// A term of an instance, which runs a job.
    async fn campaign(&mut self) -> Checked {
        let (agent, lock) = (self.t.at("a1"), format!("{OWN}/leader"));
        let service = format!("&service=local-{OWN}");
        let (candidate, fence) =
            self.measure("a new candidate and its grant", rows::elect(&agent, &lock, &service)).await?;
        let renewal = format!("/v1/lock/{lock}?ttl=1h{service}&candidate={candidate}");
        self.measure("a routine request of a campaign", agent.put(&renewal, "address".into())).await?;
        self.request(&agent, &format!("GET /v1/health/service/local-{OWN}?tag=leader"), Value::Null).await?;
        let record = format!("/v1/job/{lock}?fence={fence}");
        self.measure("the record of a run", agent.put(&record, rows::run_of_job())).await?;
        self.request(&agent, &format!("GET /v1/job/{OWN}/?recurse"), Value::Null).await?;
        self.measure("forgetting a run", agent.delete(&record)).await?;
        let rule = json!({"Versions": 3});
        self.request(&self.t.at("s1"), &format!("PUT /v1/folder/rule/{OWN}/"), rule).await?;
        self.measure("a resignation", agent.delete(&format!("/v1/lock/{lock}?candidate={candidate}"))).await.map(drop)
    }

    async fn zookeeper(&mut self, writer: &mut Session<'_>) -> Checked {
        let mut watcher = self.measure("a session with watches on znodes", watches::znodes(self.t, OWN)).await?;
        let parent = format!("/{OWN}");
        let child = format!("{parent}/new");
        self.measure("the creation of a znode", writer.create(0, &child, EPHEMERAL)).await?;
        let change = writer.expect(0, opcode::SET_DATA, |out| out.bytes(&parent).bytes("new").int(-1));
        self.measure("the change of a znode", change).await?;
        self.measure("the deletion of a znode", writer.expect(0, opcode::DELETE, |out| out.bytes(&child).int(-1)))
            .await?;
        for read in [opcode::SYNC, opcode::GET_ACL, opcode::GET_EPHEMERALS, opcode::COUNT_DESCENDANTS] {
            self.measure(&format!("ZooKeeper's request {read}"), watcher.expect(0, read, |out| out.bytes(&parent)))
                .await?;
        }
        ensure!(watcher.events >= 3, "three changes give {} events", watcher.events)?;
        self.measure("a ping", writer.expect(0, opcode::PING, |out| out)).await?;
        watcher.create(0, &child, EPHEMERAL).await?;
        self.measure("the end of a session", watcher.expect(0, opcode::CLOSE_SESSION, |out| out)).await.map(drop)
    }

    async fn generated(&mut self) -> Checked {
        let setup =
            ModelSetup { management: Some(MANAGEMENT.into()), etcd: true, alone: true, ..ModelSetup::default() };
        // With these numbers, it leaves out no operation.
        let generator = RequestGenerator::new(&setup, || 1);
        let mut connection = Connection::new(self.t.world.clone());
        let ports = [8500, 2379].map(|port| SocketAddr::new(ip("s1"), port));
        let mut missing = BTreeSet::from_iter(RequestGenerator::routes());
        missing.retain(|route| route.contains("/v1/") && !route.contains("/snapshot"));
        for step in 0..GENERATED {
            // Each step has its own seed, so that one different response does not change all later requests.
            let mut request = generator.draw(&SeededEntropy::new(Rng::named(step, "growth")), false);
            // A restore would end the unrelated sessions, so it comes last.
            request.archive.clear();
            // Such a report would make each later look at its folder a comparison with the empty store.
            if request.route.contains("/folder/report/") && request.body["Revision"].as_u64().is_some_and(|it| it <= 1)
            {
                continue;
            }
            // It does not wait for a lock, because timers would fall into that time.
            let (cost, response) = self.cost(connection.send(ports, &request, Duration::from_millis(5))).await;
            let (response, bytes) = response.unwrap_or_default();
            generator.learn(&request, &response, bytes);
            let route = format!("{} {}", request.method, request.route);
            let kind = format!("{route} {}", response.status);
            let is_first = |(name, value): &(&str, String)| {
                ["since", "revision", "at"].contains(name) && ["0", "1"].contains(&&**value)
            };
            let is_since_start = request.body["Base"] == 0 || request.query.iter().any(is_first);
            let operation = if is_since_start {
                SINCE_THE_START.to_owned()
            } else if route.starts_with("GET /v1/folder/rollout") {
                GENERATED_ROLLOUT.to_owned()
            } else {
                request.to_string()
            };
            self.samples.push(Sample { operation, kind, cost });
            missing.remove(&route);
        }
        ensure!(missing.is_empty(), "raise GENERATED, until it draws {missing:?}")
    }
}
