//! Clients of ZooKeeper's protocol. They send many requests without waiting, move between servers with their watches, and
//! hold a lock for as long as a real client would believe in it (Z1 to Z4).
//!
//! Every reply has a zxid. What clients learn about the zxids goes into one [`Ledger`], which judges the reads and the
//! events at the end.
//!
//! Two clients compete for the lock, and rely on it for two thirds of the session timeout. They must never rely on it
//! at once, and a server without a quorum must answer no ping. One client sends random requests, whose responses and
//! events must match a model of the tree.

mod ledger;
mod locker;
mod session;
mod worker;

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use self::ledger::Ledger;
use super::{About, Calm, Client, Workload, generated};
use crate::node::{Setup, ZOOKEEPER};
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// The time in which all sessions have ended in calm.
const SOON: Duration = Duration::from_secs(20);

/// The number of its clients.
pub const ROLES: u32 = 6;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct ZooKeeper {
    /// None, or one for each role.
    pub clients: u32,
    ledger: Mutex<Ledger>,
    /// Who has last believed to hold the lock, and until when.
    belief: Mutex<Option<(u32, Duration)>>,
}

#[async_trait]
impl Workload for ZooKeeper {
    fn draw(seed: u64) -> Self {
        ZooKeeper { clients: if Rng::named(seed, "zookeeper").chance(400) { ROLES } else { 0 }, ..ZooKeeper::default() }
    }

    fn about(&self) -> About {
        let (what, verdict) =
            ("pipeline writes, watch and lock with ZooKeeper's protocol", "ZooKeeper's watches missed nothing");
        About { name: "zookeeper", letter: "zk", what, verdict, checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "two have watches that fire once, one a recursive watch, two want a lock, and one follows a model".into()
    }

    fn fits(&self, setup: &Setup) -> bool {
        setup.old_servers == 0
    }

    fn configure(&self, setup: &mut Setup) {
        setup.zookeeper = true;
    }

    async fn play(&self, client: Client) {
        match client.player.nth {
            1 | 2 => locker::play(self, client).await,
            ROLES => follow_model(client).await,
            role => worker::play(self, client, role == 3).await,
        }
    }

    /// The reads and events agree with the writes, and all sessions end.
    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let client = calm.client();
        for server in servers(&client) {
            let retry = calm.retry(SOON);
            while retry.again(has_no_sessions(&client, server).await).await? {}
        }
        hold(&self.ledger).verify().into_iter().for_each(|sentence| calm.shared.contradict("Z2", sentence));
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("ZooKeeper writes", hold(&self.ledger).writes())]
    }
}

/// Random requests for a tree of its own. A restore can undo them.
pub(super) async fn follow_model(mut client: Client) {
    let mut model = generated::serial(&client, false);
    while client.goes_on() {
        let began = trace::now();
        if let Err(finding) = model.use_znodes(&servers(&client)).await
            && !client.shared.restored_since(began)
        {
            generated::contradict(&client.shared, &finding);
        }
        client.pause(500, 4_000).await;
    }
}

pub(super) fn servers(client: &Client) -> Vec<SocketAddr> {
    let servers = client.nodes.iter().filter(|node| !client.shared.is_agent(**node));
    servers.map(|server| SocketAddr::new(server.ip(), ZOOKEEPER)).collect()
}

async fn has_no_sessions(client: &Client, server: SocketAddr) -> Result<(), String> {
    let mut answer = String::new();
    let asking = async {
        let mut stream = client.world.net.connect(server).await?;
        stream.write_all(b"mntr").await?;
        stream.flush().await?;
        stream.read_to_string(&mut answer).await
    };
    client.world.timeout(session::TIMEOUT, asking).await;
    let is_zero = |name| answer.contains(&format!("zk_{name}\t0\n"));
    match ["global_sessions", "ephemerals_count", "watch_count"].into_iter().all(is_zero) {
        true => Ok(()),
        false => {
            Err(format!("Z3: sessions, their nodes or their watches outlive their timeout at {server}: {answer:?}"))
        }
    }
}
