//! Watchers: each follows one register with blocking queries, as clients of Consul do.
//!
//! In the storm they are traffic, and what they see must never go back. In calm the register changes many times in a row
//! while they wait, and each must soon know the last value: a change that falls between a look and the wait that follows it
//! must not be missed. Some of these changes delete all keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;

use super::registers::RegisterClient;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, display};
use crate::event;
use crate::record::history::{ObservedRow, Outcome};
use crate::record::player::RecordedClient;
use crate::record::register::RegisterKind;
use crate::rng::Rng;
use crate::world::hold;

/// How long a query waits in calm: far longer than [`SOON`], so that only a wake-up is soon.
const LONG: Duration = Duration::from_secs(30);
/// How soon watchers must know a change in calm.
const SOON: Duration = Duration::from_secs(3);
/// How long what was asked in the storm may keep a watcher from asking in calm.
const ASKED: Duration = Duration::from_secs(10);
/// Writes in a row.
const BURST: u32 = 25;

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct WatchersWorkload {
    /// Clients.
    pub clients: u32,
    watched: Mutex<Watched>,
}

/// What watchers are told, and what they saw.
#[derive(Debug, Default)]
struct Watched {
    /// In calm, the nodes to watch at: until then watchers rest.
    at: Option<Vec<SocketAddr>>,
    /// For each watcher, its register and the last response in calm: `None` before the first, and `Some(None)` for no
    /// row.
    seen: BTreeMap<RecordedClient, (String, Option<Option<ObservedRow>>)>,
}

#[async_trait]
impl Workload for WatchersWorkload {
    fn draw(seed: u64) -> Self {
        WatchersWorkload { clients: Rng::named(seed, "watchers").between(1, 3) as u32, watched: Mutex::default() }
    }

    fn about(&self) -> WorkloadInfo {
        WorkloadInfo {
            name: "watchers",
            letter: "w",
            what: "follow a register with blocking queries",
            verdict: "",
            checkers: &[],
        }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "each follows a register with blocking queries".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        let name = client.rng.pick(&client.shared.registers).clone();
        client.switch_server();
        self.follow(client, name).await;
    }

    /// Every watcher learns soon of the last of many writes.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let names: Vec<(RecordedClient, String)> =
            hold(&self.watched).seen.iter().map(|(watcher, (name, _))| (*watcher, name.clone())).collect();
        hold(&self.watched).at = Some(calm.nodes.clone());
        calm.until(ASKED, || {
            let watched = hold(&self.watched);
            let late = watched.seen.iter().find(|(_, (_, seen))| seen.is_none());
            late.map_or(Ok(()), |(watcher, (name, _))| {
                Err(format!("{watcher} watching {name} is not answered in calm"))
            })
        })
        .await?;
        let mut clerk = RegisterClient::new(calm.client());
        for (watcher, name) in names {
            for _ in 0..BURST {
                if clerk.client.rng.chance(100) {
                    clerk.delete_tree().await;
                } else {
                    clerk.put(&name).await;
                }
                let pause = Duration::from_micros(clerk.client.rng.below(4_000));
                calm.world.sleep(pause).await;
            }
            let last = match clerk.get(&name).await {
                Outcome::Read { found, .. } => found,
                _ => return Err(format!("a read of {name} in calm was not answered")),
            };
            calm.until(SOON, || match hold(&self.watched).seen.get(&watcher) {
                Some((_, Some(seen))) if *seen == last => Ok(()),
                seen => {
                    let [seen, last] = [seen.and_then(|(_, seen)| seen.flatten()), last].map(display::listed);
                    Err(format!("R8: {watcher} watching {name} saw {seen}, and does not learn of {last}"))
                }
            })
            .await?;
        }
        Ok(())
    }
}

impl WatchersWorkload {
    /// Follows a register until all is quiet.
    async fn follow(&self, mut client: WorkloadClient, name: String) {
        let (kind, player) = (RegisterKind::of(&name), client.player);
        let (mut index, mut rested) = (0, false);
        hold(&self.watched).seen.insert(player, (name.clone(), None));
        loop {
            let calm = !client.shared.storms();
            let at = hold(&self.watched).at.clone();
            // In calm, wait until the audit has named the running nodes.
            match (calm, at) {
                (false, _) => {}
                (true, Some(at)) => client.nodes = at,
                (true, None) => {
                    client.world.sleep(Duration::from_millis(100)).await;
                    continue;
                }
            }
            if calm && !rested {
                // What was last asked in the storm may never be answered.
                (rested, index) = (true, 0);
                client.switch_server();
            }
            let wait = if calm { LONG } else { Duration::from_millis(client.rng.between(100, 3_000)) };
            let ask = kind.get(&name);
            let path = format!("{}&index={index}&wait={}ms", ask.path, wait.as_millis());
            let reply = client.send(ask.method, &path, ask.body, wait * 2).await;
            match kind.read(&reply) {
                Ok(Outcome::Read { found, index: now }) => {
                    event!("watched", "{name} {found:?} at {now}");
                    if now < index {
                        let sentence = format!("{player} watching {name}: the index went back from {index} to {now}");
                        client.shared.contradict("R4", sentence);
                    }
                    index = now;
                    if calm {
                        hold(&self.watched).seen.insert(player, (name.clone(), Some(found)));
                    }
                }
                Err(sentence) => client.shared.contradict("R1", format!("{player} watching {name}: {sentence}")),
                _ => {
                    client.switch_server();
                    client.pause(50, 300).await;
                }
            }
        }
    }
}
