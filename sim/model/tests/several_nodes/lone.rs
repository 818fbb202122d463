//! What a request costs when nothing is batched: the polls of tasks, and the packets between servers.
//! The test pins both for a lone write, a lone read and an idle second. Others pin the packets of renewals and of idle hosts.
//!
//! To see which tasks are polled, run `TASK_ORIGINS=1 cargo test --test several_nodes lone_requests -- --nocapture`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::{Connection, Request, status};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

/// The requests of one second.
const RATE: u32 = 250;
/// Enough requests for the followers to defer commits.
const WARM_UP: u32 = 270;
/// The seconds of a measurement.
const SECONDS: u32 = 1;

/// The polls of the leader, the polls of a follower, and the packets between all servers.
type Cost = [f64; 3];

/// Sends requests at a steady rate, on one connection.
async fn pace(t: &Testbed, server: &'static str, (method, name): (&'static str, &str), count: u32) -> Checked {
    let (mut connection, mut request) = (Connection::new(t.world.clone()), Request::default());
    (request.method, request.name) = (method, name.into());
    for number in 0..count {
        request.body = if method == "PUT" { number.to_string().into() } else { Value::Null };
        let ports = [SocketAddr::new(ip(server), 8500); 2];
        let response = connection.send(ports, &request, Duration::from_secs(5)).await.unwrap_or_default().0;
        ensure!(response.status == 200, "{method} {name} has the status {}", response.status)?;
        t.sleep(1.0 / f64::from(RATE)).await;
    }
    Ok(())
}

/// The cost of some work, divided by `units`.
async fn measure(t: &Testbed, what: &str, units: u32, work: impl Future<Output = Checked>) -> Checked<Cost> {
    let [leader, follower, _] = t.roles().await?;
    let packets = || t.site.network.packets_among(&THREE.map(ip));
    let (machines, before) = ([leader, follower].map(|name| t.machine(name)), packets());
    machines.iter().for_each(|machine| machine.record_polls());
    work.await?;
    let polls = machines.map(|machine| machine.take_polls());
    let each = |count: u64| count as f64 / f64::from(units);
    let sum = |polls: &BTreeMap<String, u64>| each(polls.values().sum());
    let cost = [sum(&polls[0]), sum(&polls[1]), each(packets() - before)];
    println!("{what}: {cost:.1?}");
    for (role, polls) in ["leader", "follower"].iter().zip(polls) {
        let frequent = polls.into_iter().filter(|(_, count)| each(*count) >= 0.2);
        frequent.for_each(|(spawner, count)| println!("  {role:8} {:5.1} {spawner}", each(count)));
    }
    Ok(cost)
}

async fn cost_of(t: &Testbed, what: &str, request: (&'static str, &str)) -> Checked<Cost> {
    let [leader, ..] = t.roles().await?;
    pace(t, leader, request, WARM_UP).await?;
    measure(t, what, SECONDS * RATE, pace(t, leader, request, SECONDS * RATE)).await
}

fn at_most(what: &str, cost: Cost, max: Cost) -> Checked {
    let is_within = cost.iter().zip(max).all(|(cost, max)| *cost <= max);
    ensure!(is_within, "{what} costs {cost:.1?} polls of the leader, polls of a follower, and packets: above {max:?}")
}

/// The figures include the background work of their time.
pub async fn lone_requests(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    // Followers that always respond at the same moment would both be needed.
    let [leader, first, second] = t.roles().await?;
    t.set_links(&[second], &[leader], Link::Slow(Duration::from_millis(1)));
    let write = cost_of(t, "write", ("PUT", "/v1/kv/a")).await?;
    let read = cost_of(t, "read", ("GET", "/v1/kv/a?consistent")).await?;

    t.heal();
    let watch = async |follower| {
        let mut index = 1;
        loop {
            index = t.at(follower).index(&format!("/v1/kv/a?stale&index={index}")).await;
        }
    };
    let watched = tokio::select! {
        biased;
        cost = cost_of(t, "watched write", ("PUT", "/v1/kv/a")) => cost?,
        _ = join(watch(first), watch(second)) => unreachable!("they watch for ever"),
    };
    t.at(leader).delete("/v1/kv/a").await?;
    t.sleep(1.0).await;

    let rest = async {
        t.sleep(10.0).await;
        Ok(())
    };
    let idle = measure(t, "idle second", 10, rest).await?;
    at_most("a write", write, [23.0, 14.0, 2.8])?;
    at_most("a write that both followers watch", watched, [31.5, 24.0, 6.5])?;
    at_most("a read", read, [16.0, 8.0, 2.5])?;
    at_most("an idle second", idle, [225.0, 140.0, 70.0])
}

/// In virtual time, only a timer delays anything.
pub async fn commits_reach_waiting_clients_at_once(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, follower, _] = t.roles().await?;
    let (ahead, behind) = (t.at(leader), t.at(follower));
    let flow = async || pace(t, leader, ("PUT", "/v1/kv/other"), WARM_UP).await;
    let delay_of_a_watch = async |value: &str| {
        let watch = format!("GET /v1/kv/a?stale&index={}", ahead.index("/v1/kv/a").await);
        let ((_, delay), written) = join(behind.timed(&watch, Value::Null), ahead.put("/v1/kv/a", value.into())).await;
        written.map(|_| delay)
    };
    ahead.put("/v1/kv/a", "0".into()).await?;

    // The first watch that a flow wakes waits for the next write, which does not come. The second one does not wait.
    flow().await?;
    let delays = [delay_of_a_watch("1").await?, delay_of_a_watch("2").await?];
    ensure!(delays == [0.02, 0.0], "in a flow of writes, two watches wait for {delays:?} s")?;

    flow().await?;
    t.sleep(0.05).await;
    let delay = delay_of_a_watch("3").await?;
    ensure!(delay == 0.0, "after a pause, a watch waits for {delay} s")?;

    flow().await?;
    ahead.put("/v1/kv/b", "1".into()).await?;
    behind.within(0.0, "GET /v1/kv/b?consistent", Value::Null, status(200)).await?;

    flow().await?;
    behind.put("/v1/kv/c", "1".into()).await?;
    t.sleep(0.001).await;
    behind.get("/v1/kv/c?stale").await.map(drop)
}

/// One follower is a spare. Whichever of them is cut off, a request waits for a few milliseconds at most, and only once.
pub async fn spare_follower_steps_in(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, first, second] = t.roles().await?;
    for request @ (method, target) in [("PUT", "/v1/kv/a"), ("GET", "/v1/kv/a?consistent")] {
        let mut longest = 0.0_f64;
        for lost in [first, second] {
            // The one that is cut off next wins the race.
            let other = if lost == first { second } else { first };
            t.set_links(&[leader], &[other], Link::Slow(Duration::from_millis(1)));
            pace(t, leader, request, WARM_UP).await?;
            t.cut(&[leader], &[lost]);
            let mut seconds = Vec::new();
            for value in 0..4 {
                let body = if method == "PUT" { format!("{lost} {value}").into() } else { Value::Null };
                seconds.push(t.at(leader).timed(&format!("{method} {target}"), body).await.1);
            }
            let is_prompt = seconds[0] <= 0.006 && seconds[1..].iter().all(|seconds| *seconds <= 0.001);
            ensure!(is_prompt, "without {lost}, {method} takes {seconds:?} s")?;
            longest = longest.max(seconds[0]);
            t.heal();
            t.sleep(1.0).await;
        }
        ensure!(longest > 0.001, "no follower was a spare for {method}")?;
    }
    Ok(())
}

pub async fn routine_renewals_cause_no_round(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let leader = t.at(t.roles().await?[0]);
    let mut renewals = Vec::new();
    for _ in 0..100 {
        let session =
            leader.create("/v1/session/create", json!({"TTL": "10s", "Checks": [], "NodeChecks": []})).await?;
        renewals.push(format!("PUT /v1/session/renew/{session}"));
    }
    leader.within(0.0, &renewals[99], Value::Null, status(200)).await?;
    t.sleep(5.0).await;

    let steadily = renewals.iter().zip(0..).map(async |(renewal, number)| {
        t.sleep(f64::from(number) / 100.0).await;
        leader.within(0.1, renewal, Value::Null, status(200)).await.map(drop)
    });
    let [.., packets] = measure(t, "renewals", 1, async { join_all(steadily).await.into_iter().collect() }).await?;
    ensure!(packets < 100.0, "a second with 100 renewals has {packets} packets")?;

    // A client that renews them one after the other loses none, whatever part of their 20 s it pauses for.
    for pause in [5.0, 15.0, 1.0, 19.0, 5.0, 5.0] {
        t.sleep(pause).await;
        for renewal in &renewals {
            leader.expect(renewal, Value::Null, status(200)).await?;
        }
    }
    Ok(())
}

pub async fn new_etcd_watch_misses_no_later_write(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &["ports { etcd = 2379 }"]).await?;
    let [leader, follower, _] = t.roles().await?;
    let (ahead, behind) = (t.at(leader), t.at(follower));
    let put = async || ahead.expect("POST /v3/kv/put", json!({"key": "YQ=="}), status(200)).await;
    let watch = async || behind.expect("POST /v3/watch", json!({"create_request": {"key": "YQ=="}}), status(200)).await;
    t.set_links(&[follower], &[leader], Link::Slow(Duration::from_millis(10)));

    // The put follows the request at once, and reaches the leader before any request of the follower could.
    let (messages, later) = join(watch(), async {
        t.sleep(0.001).await;
        put().await
    })
    .await;
    let (messages, later) = (messages?, later?);
    let events = messages.as_array().into_iter().flatten().filter_map(|message| message["result"]["events"].as_array());
    let revisions = Vec::from_iter(events.flatten().map(|event| &event["kv"]["mod_revision"]));
    ensure!(revisions == [&later["header"]["revision"]], "a new watch gets {messages}")
}

/// Go's client opens its watches one after the other.
pub async fn etcd_watches_open_without_the_leader(t: &Testbed) -> Checked {
    const WATCHES: usize = 20;
    t.bootstrap(&THREE, &["ports { etcd = 2379 }"]).await?;
    let [leader, follower, _] = t.roles().await?;
    t.set_links(&[leader], &[follower], Link::Slow(Duration::from_millis(10)));
    let body = json!({"create_request": {"key": "YQ=="}}).to_string().repeat(WATCHES);
    let head = format!("POST /v3/watch HTTP/1.1\r\nHost: {}\r\nContent-Length: {}", ip(follower), body.len());
    let mut stream = t.world.net.connect(SocketAddr::new(ip(follower), 2379)).await.unwrap();

    let (sent, mut response) = (t.now(), Vec::new());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
    while String::from_utf8_lossy(&response).matches(r#""created":true"#).count() < WATCHES {
        let read = stream.read_buf(&mut response).await.unwrap();
        ensure!(read > 0, "the stream ends with {}", String::from_utf8_lossy(&response))?;
    }
    let took = t.now().since(sent);
    ensure!(took.as_millis() < 10, "{WATCHES} watches begin after {took:?}")
}

/// `docs/internals/agents.md` lists the messages. A segment here is a write, so TCP's acknowledgements do not count.
pub async fn packets_of_an_idle_host(t: &Testbed) -> Checked {
    const SECONDS: f64 = 90.0;
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &["disable_coordinates = false"]).await?;
    t.sleep(40.0).await;
    let count = || {
        let network = &t.site.network;
        let segments = THREE.map(|server| network.packets_among(&[ip(server), ip("a1")])).iter().sum();
        [segments, network.datagrams_from(ip("a1"))]
    };
    let before = count();
    t.sleep(SECONDS).await;
    let [segments, datagrams] = [0, 1].map(|kind| (count()[kind] - before[kind]) as f64 / SECONDS);
    println!("an idle host: {segments:.2} segments and {datagrams:.2} datagrams a second");
    ensure!(
        segments <= 2.5 && datagrams <= 3.0,
        "in a second, {segments} segments, and {datagrams} datagrams of the host"
    )
}

pub async fn idle_host_talks_to_one_server(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    for used in THREE {
        t.cut(&["a1"], &Vec::from_iter(THREE.into_iter().filter(|server| *server != used)));
        t.at("a1").soon(10.0, "GET /v1/status/leader", status(200)).await?;
        t.heal();
    }
    t.sleep(60.0).await;
    // Gossip's exchanges go to any server, but much less often than pings. So one of these periods has none.
    let count = || THREE.map(|server| t.site.network.packets_among(&[ip(server), ip("a1")]));
    let mut fewest = THREE.len();
    for _ in 0..6 {
        let before = count();
        t.sleep(5.0).await;
        fewest = fewest.min(count().iter().zip(before).filter(|(now, before)| **now > *before).count());
    }
    ensure!(fewest == 1, "an idle host talks to {fewest} servers")
}

/// jetcd before 0.8.6 closes a watcher in this way, and waits for the server to end the stream.
pub async fn etcd_stream_ends_with_its_last_watch(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["ports { etcd = 2379 }"]).await?;
    let body = format!("{}{}", json!({"create_request": {"key": "YQ=="}}), json!({"cancel_request": {}}));
    let head = format!("POST /v3/watch HTTP/1.1\r\nHost: s1\r\nConnection: close\r\nContent-Length: {}", body.len());
    let mut stream = t.world.net.connect(SocketAddr::new(ip("s1"), 2379)).await.unwrap();
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
    let mut response = String::new();
    let ended = t.world.timeout(Duration::from_secs(1), stream.read_to_string(&mut response)).await;
    ensure!(ended.is_some() && response.contains(r#""canceled":true"#), "the stream stays open after {response}")
}
