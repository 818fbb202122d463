//! Tests the client library with a real agent. A scripted agent would only return what the test expects.

use std::time::Duration;

use quorate::client::election::Election;
use quorate::client::http::{Http, Request};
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
        let waits = async {
            while queue(&http, "k").await == 0 {
                world.sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            _ = &mut waiting => panic!("it is held"),
            () = waits => drop(waiting),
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
        let place = semaphore.acquire(None).await.unwrap().unwrap();
        use_up_connections(&http, &mut open).await;
        assert!(place.is_held().await.unwrap());
        assert!(place.release().await.unwrap());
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
        let place =
            Semaphore::new(&http, "s", 1).session("dropped", Duration::from_secs(2)).acquire(None).await.unwrap();
        drop(place);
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
        assert!(matches!(&refused, Error::Request(why) if why.contains("held under fence")), "{refused}");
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
        assert!(matches!(&refused, Error::Request(why) if why.contains("quota")), "{refused}");
        assert!(election.campaign("small", Some(HANG)).await.unwrap().is_some());
    };
    real::block_on(test).unwrap();
}
