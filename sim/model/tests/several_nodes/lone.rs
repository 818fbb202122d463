//! What a request costs when nothing is batched: the polls of tasks, and the packets between servers.
//! The test pins both for a lone write, a lone read and an idle second.
//!
//! To see which tasks are polled, run `TASK_ORIGINS=1 cargo test --test several_nodes lone_requests -- --nocapture`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join;
use quorate_model::{Connection, Request, status};
use serde_json::Value;

use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

/// The requests of one second.
const RATE: u32 = 250;
/// Enough requests for the followers to become patient.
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
        let answer = connection.send(ports, &request, Duration::from_secs(5)).await.unwrap_or_default().0;
        ensure!(answer.status == 200, "{method} {name} has the status {}", answer.status)?;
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

fn at_most(what: &str, cost: Cost, most: Cost) -> Checked {
    let is_within = cost.iter().zip(most).all(|(cost, most)| *cost <= most);
    ensure!(is_within, "{what} costs {cost:.1?} polls of the leader, polls of a follower, and packets: above {most:?}")
}

/// The figures include the background work of their time.
pub async fn lone_requests(t: &Testbed) -> Checked {
    t.found(&THREE, &[]).await?;
    let write = cost_of(t, "write", ("PUT", "/v1/kv/a")).await?;
    let read = cost_of(t, "read", ("GET", "/v1/kv/a?consistent")).await?;

    let [leader, first, second] = t.roles().await?;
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
    at_most("a write", write, [26.5, 14.0, 4.5])?;
    at_most("a write that both followers watch", watched, [31.5, 24.0, 6.5])?;
    at_most("a read", read, [18.5, 8.0, 4.5])?;
    at_most("an idle second", idle, [225.0, 140.0, 70.0])
}

/// In virtual time, only a timer delays anything.
pub async fn commits_reach_waiting_clients_at_once(t: &Testbed) -> Checked {
    t.found(&THREE, &[]).await?;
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
