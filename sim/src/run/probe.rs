//! A run for the engines' own tests: what a world gives that no workload uses yet must work on every engine.
//!
//! Today that is datagrams. One client responds to each that it gets, others ask it: in the storm some responses are
//! missing, and in calm there is exactly one to each request.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use quorate::world::{Socket, World};

use super::engine::Engine;
use crate::run;
use crate::scene::{Scene, SceneOptions};
use crate::workload::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::world::hold;

/// How long a response may take: longer than two datagrams do.
const TIMEOUT: Duration = Duration::from_millis(100);
/// Requests in calm.
const REQUESTS: u32 = 500;

/// Plays the run, twice.
///
/// # Panics
/// If the engine does not give what it should.
pub fn datagrams_pass<E: Engine>() {
    let play = || {
        let options =
            SceneOptions { nodes: Some(1), span: Some(Duration::from_secs(30)), ..SceneOptions::of_everything() };
        let mut scene = Scene::draw(1, &SceneOptions { faults: BTreeSet::new(), ..options });
        scene.sites = 2;
        scene.workloads = vec![Arc::new(Echoes::draw(1))];
        let report = run::play::<E>(scene, || None).unwrap_or_else(|alarms| panic!("{alarms:?}"));
        assert!(report.alarms.is_empty(), "{:?}", report.alarms);
        let count = |name| report.counts().find(|(known, _)| *known == name).map_or(0, |(_, count)| count);
        (count("questions"), count("answers"), report.trace)
    };
    let first = play();
    let (requests, responses, _) = first;
    assert!(responses > 100 && responses < requests, "{responses} answers to {requests} questions");
    assert_eq!(first, play(), "the same seed gives the same run");
}

/// Clients that send each other datagrams.
#[derive(Default)]
struct Echoes {
    /// Where the one that responds is.
    at: Mutex<Option<SocketAddr>>,
    /// Requests and responses in the storm.
    counts: Mutex<(u64, u64)>,
}

#[async_trait]
impl Workload for Echoes {
    fn draw(_: u64) -> Self {
        Echoes::default()
    }

    fn about(&self) -> WorkloadInfo {
        WorkloadInfo { name: "echoes", letter: "e", what: "send each other datagrams", verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        3
    }

    fn drawn(&self) -> String {
        "one answers".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        let (socket, ip) = bind(&client.world).await;
        if client.player.nth == 1 {
            let port = socket.local_addr().map(|addr| addr.port()).unwrap_or_default();
            *hold(&self.at) = Some(SocketAddr::new(ip, port));
            return echo(&*socket).await;
        }
        while client.goes_on() {
            client.pause(1, 20).await;
            let at = *hold(&self.at);
            let Some(at) = at else { continue };
            let echoes = ask(&client.world, &*socket, at, client.rng.u64()).await;
            crate::event!("echo", "{echoes}");
            let (requests, responses) = &mut *hold(&self.counts);
            (*requests, *responses) = (*requests + 1, *responses + u64::from(echoes > 0));
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (socket, _) = bind(&calm.world).await;
        let at = hold(&self.at).ok_or("nobody answers")?;
        for number in 0..REQUESTS {
            let responses = ask(&calm.world, &*socket, at, number.into()).await;
            if responses != 1 {
                return Err(format!("{responses} answers in calm to question {number}"));
            }
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let (requests, responses) = *hold(&self.counts);
        vec![("questions", requests), ("answers", responses)]
    }
}

/// Binds a socket; its host's address.
async fn bind(world: &World) -> (Arc<dyn Socket>, IpAddr) {
    let socket = world.net.bind(([0, 0, 0, 0], 0).into()).await.expect("a port is free");
    (socket, world.net.interfaces().expect("a host has an address")[0].addr)
}

/// Sends back whatever comes.
async fn echo(socket: &dyn Socket) {
    let mut buffer = [0; 64];
    while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
        let _ = socket.send_to(&buffer[..len], from).await;
    }
}

/// Sends a number; how often it came back in time.
async fn ask(world: &World, socket: &dyn Socket, at: SocketAddr, number: u64) -> usize {
    let mut responses = 0;
    let mut buffer = [0; 64];
    let _ = socket.send_to(&number.to_le_bytes(), at).await;
    let until = world.clock.now() + TIMEOUT;
    while let Some(Ok((len, from))) = world.timeout(until.since(world.clock.now()), socket.recv_from(&mut buffer)).await
    {
        responses += usize::from(from == at && buffer[..len] == number.to_le_bytes());
    }
    responses
}
