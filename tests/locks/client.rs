//! Tests the client library with a real agent. A scripted agent would only return what the test expects.

use std::time::Duration;

use quorate::client::election::Election;
use quorate::client::http::{Http, Request};
use quorate::client::kv::ReadOptions;
use quorate::client::lock::Lock;
use quorate::client::semaphore::Semaphore;
use quorate::error::Error;
use quorate::world::{World, real};

use crate::support::{Agent, HANG};

fn http(world: &World, agent: &Agent) -> Http {
    Http::new(world.clone(), agent.http.to_string().parse().unwrap(), None).unwrap()
}

async fn queue(http: &Http, key: &str) -> usize {
    let reply = http.send(Request::new(http::Method::GET, format!("/v1/lock/{key}"))).await.unwrap();
    let lock: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
    lock["Queue"].as_array().unwrap().len()
}

#[test]
fn a_wait_that_is_dropped_leaves_the_queue_though_its_session_lives_on() {
    let agent = Agent::start(&["-dev"]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let held = Lock::new(&http, "k").acquire(None).await.unwrap().unwrap();
        let lock = Lock::new(&http, "k").session("a waiter", Duration::from_secs(3600));
        let mut waiting = Box::pin(lock.acquire(None));
        tokio::select! {
            _ = &mut waiting => panic!("it is held"),
            () = until_queued(&world, &http, "k") => drop(waiting),
        }
        let left = async {
            while queue(&http, "k").await > 0 {
                world.sleep(Duration::from_millis(10)).await;
            }
        };
        world.timeout(HANG, left).await.expect("the place is given up");
        assert_eq!(http.sessions(None).await.unwrap().len(), 2);
        assert!(held.release().await.unwrap());
        let again = Lock::new(&http, "k").acquire(Some(Duration::ZERO)).await.unwrap();
        assert!(again.is_some(), "nobody was waiting any more");
    };
    real::block_on(test).unwrap();
}

async fn until_queued(world: &World, http: &Http, key: &str) {
    while queue(http, key).await == 0 {
        world.sleep(Duration::from_millis(10)).await;
    }
}

/// No renewal of this session is due within a test.
const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_waiter_whose_session_has_ended_starts_again_before_its_next_renewal() {
    let agent = Agent::start(&["-dev"]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let guard = Lock::new(&http, "k").acquire(None).await.unwrap().unwrap();
        let slot = Semaphore::new(&http, "s", 1).acquire(None).await.unwrap().unwrap();
        let lock = Lock::new(&http, "k").session("waiter", HOUR);
        let semaphore = Semaphore::new(&http, "s", 1).session("waiter", HOUR);
        let lock = world.spawn(async move { lock.acquire(None).await });
        let semaphore = world.spawn(async move { semaphore.acquire(None).await });
        until_queued(&world, &http, "k").await;
        // The list of holders, and a key for each of the two sessions.
        while http.kv_list("s/", &ReadOptions::default()).await.unwrap().data.len() < 3 {
            world.sleep(Duration::from_millis(10)).await;
        }
        for session in http.sessions(None).await.unwrap().iter().filter(|session| session.name == "waiter") {
            http.session_destroy(&session.id.to_string()).await.unwrap();
        }
        assert!(guard.release().await.unwrap() && slot.release().await.unwrap());
        assert!(lock.await.unwrap().unwrap().unwrap().is_held().await.unwrap());
        assert!(semaphore.await.unwrap().unwrap().unwrap().is_held().await.unwrap());
    };
    real::block_on(|world| async move { world.timeout(HANG, test(world.clone())).await.expect("the test hangs") })
        .unwrap();
}

#[test]
fn a_waiter_that_has_lost_the_lock_before_it_wakes_waits_again() {
    let agent = Agent::start(&["-dev"]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let lock = Lock::new(&http, "k");
        let first = lock.acquire(None).await.unwrap().unwrap();
        let mut waiting = Box::pin(lock.acquire(None));
        tokio::select! {
            _ = &mut waiting => panic!("it is held"),
            () = until_queued(&world, &http, "k") => {}
        }
        assert!(first.release().await.unwrap());
        let deleted = http.send(Request::new(http::Method::DELETE, "/v1/kv/k".into())).await.unwrap();
        assert!(deleted.status.is_success());
        let rival = lock.acquire(None).await.unwrap().unwrap();
        tokio::select! {
            _ = &mut waiting => panic!("the rival holds it"),
            () = until_queued(&world, &http, "k") => {}
        }
        let fence = rival.fence();
        assert!(rival.release().await.unwrap());
        assert!(waiting.await.unwrap().unwrap().fence() > fence);
    };
    real::block_on(|world| async move { world.timeout(HANG, test(world.clone())).await.expect("the test hangs") })
        .unwrap();
}

#[test]
fn a_waiter_keeps_its_patience_although_the_server_ends_its_wait_early() {
    let agent = Agent::start(&["-dev", "-hcl=max_query_time = \"100ms\""]);
    let test = |world: World| async move {
        let lock = Lock::new(&http(&world, &agent), "k");
        let _held = lock.acquire(None).await.unwrap().unwrap();
        let end = world.clock.now() + Duration::from_secs(2);
        assert!(lock.acquire(Some(Duration::from_secs(2))).await.unwrap().is_none());
        assert!(world.clock.now() >= end);
    };
    real::block_on(test).unwrap();
}

#[test]
fn a_wait_is_cancelled_although_the_agent_does_not_answer() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let test = |world: World| async move {
        let http = Http::new(world.clone(), silent.local_addr().unwrap().to_string().parse().unwrap(), None).unwrap();
        let outcome = Lock::new(&http, "k").acquire_unless(None, world.sleep(Duration::from_millis(50))).await;
        assert!(outcome.unwrap().is_none());
    };
    real::block_on(test).unwrap();
}

#[test]
fn a_wait_ends_before_its_request_times_out_if_the_agent_does_not_answer() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let test = |world: World| async move {
        let http = Http::new(world.clone(), silent.local_addr().unwrap().to_string().parse().unwrap(), None).unwrap();
        let error = Lock::new(&http, "k").acquire(Some(Duration::from_millis(50))).await.err().unwrap();
        assert!(error.may_pass() && error.to_string().contains("after the end of the wait"), "{error}");
    };
    real::block_on(test).unwrap();
}

/// Opens connections until the agent refuses one.
async fn use_up_connections(http: &Http, open: &mut Vec<Http>) {
    loop {
        let client = http.another();
        let reply = client.send(Request::new(http::Method::GET, "/v1/status/leader".into())).await;
        if !reply.is_ok_and(|reply| reply.status.is_success()) {
            return;
        }
        open.push(client);
    }
}

#[test]
fn a_waiter_begins_with_two_connections_and_needs_no_other_to_pass_the_lock_on() {
    const LIMIT: usize = 30;
    const WAITERS: usize = 4;
    let agent = Agent::start(&["-dev", &format!("-hcl=limits {{ http_max_conns_per_client = {LIMIT} }}")]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let mut holder = Lock::new(&http, "k").acquire(None).await.unwrap();
        let mut waiters = Vec::new();
        for number in 1..=WAITERS {
            let lock = Lock::new(&http, "k");
            waiters.push(world.spawn(async move { lock.acquire(None).await.unwrap() }));
            while queue(&http, "k").await < number {
                world.sleep(Duration::from_millis(10)).await;
            }
        }
        let mut open = Vec::new();
        // The test has one connection of its own.
        while open.len() < LIMIT - 2 * (WAITERS + 1) - 1 {
            use_up_connections(&http, &mut open).await;
            world.sleep(Duration::from_millis(10)).await;
        }
        let mut waiters = waiters.into_iter();
        while let Some(guard) = holder.take() {
            // A wait that is dropped closes its connection.
            assert_eq!(world.timeout(Duration::from_millis(100), guard.lost()).await, None);
            world.sleep(Duration::from_millis(100)).await;
            use_up_connections(&http, &mut open).await;
            assert!(guard.is_held().await.unwrap());
            assert!(guard.release().await.unwrap());
            if let Some(next) = waiters.next() {
                holder = Some(next.await.unwrap().expect("it waits for ever"));
            }
        }
    };
    real::block_on(|world| async move { world.timeout(HANG, test(world.clone())).await.expect("the test hangs") })
        .unwrap();
}

#[test]
fn the_holder_of_a_place_needs_no_new_connection_to_release_it() {
    let agent = Agent::start(&["-dev", "-hcl=limits { http_max_conns_per_client = 30 }"]);
    let test = |world: World| async move {
        let (http, mut open) = (http(&world, &agent), Vec::new());
        let semaphore = Semaphore::new(&http, "s", 2);
        let slot = semaphore.acquire(None).await.unwrap().unwrap();
        use_up_connections(&http, &mut open).await;
        assert!(slot.is_held().await.unwrap());
        assert!(slot.release().await.unwrap());
    };
    real::block_on(test).unwrap();
}

#[test]
fn a_guard_that_is_dropped_frees_its_lock_when_its_lease_has_run_out() {
    let agent = Agent::start(&["-dev"]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let lock = Lock::new(&http, "k").session("dropped", Duration::from_secs(2));
        let first = lock.acquire(None).await.unwrap().unwrap();
        let (fence, until) = (first.fence(), first.until().unwrap());
        drop(first);
        let second = lock.acquire(Some(HANG)).await.unwrap().unwrap();
        assert!(world.clock.now() >= until, "not before");
        assert!(second.fence() > fence);
        let slot =
            Semaphore::new(&http, "s", 1).session("dropped", Duration::from_secs(2)).acquire(None).await.unwrap();
        drop(slot);
        assert!(Semaphore::new(&http, "s", 1).acquire(Some(HANG)).await.unwrap().is_some());
    };
    real::block_on(test).unwrap();
}

#[test]
fn a_former_leader_proclaims_nothing() {
    let agent = Agent::start(&["-dev"]);
    let test = |world: World| async move {
        let http = http(&world, &agent);
        let election = Election::new(&http, "e");
        let first = election.campaign("one", None).await.unwrap().unwrap();
        first.proclaim("one again").await.unwrap();
        http.session_destroy(&first.guard().keeper().session().to_string()).await.unwrap();
        let second = election.campaign("two", None).await.unwrap().unwrap();
        let refused = first.proclaim("me").await.unwrap_err();
        assert!(matches!(&refused, Error::Request(reason) if reason.contains("held under fence")), "{refused}");
        let leader = election.observe().next().await.unwrap().unwrap();
        assert_eq!(leader.value, "two");
        assert!(!first.resign().await.unwrap(), "it led no more");
        assert!(second.resign().await.unwrap());
        assert_eq!(election.observe().next().await.unwrap(), None);
    };
    real::block_on(test).unwrap();
}

#[test]
fn a_candidate_whose_value_the_quota_refuses_lets_the_next_one_lead() {
    let agent = Agent::start(&["-dev"]);
    assert!(agent.run(&["operator", "cluster", "set", "-quota-bytes=1"]).status.success());
    let test = |world: World| async move {
        let election = Election::new(&http(&world, &agent), "e");
        let refused = election.campaign("x".repeat(5_000), Some(HANG)).await.err().unwrap();
        assert!(matches!(&refused, Error::Request(reason) if reason.contains("quota")), "{refused}");
        assert!(election.campaign("small", Some(HANG)).await.unwrap().is_some());
    };
    real::block_on(test).unwrap();
}
