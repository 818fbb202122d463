//! Another datacenter: one whole server, which runs in a client's world and restarts now and then, and its clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate::config::{Config, FlagValue, Flags};
use quorate::node::{Node, OpenCheckpoint, start_with};
use quorate::storage::CheckpointStore;
use quorate::storage::checkpoint::MemoryCheckpoint;
use serde_json::{Value, json};

use super::{DatacentersWorkload, HOME, name};
use crate::event;
use crate::node::{ConfigEdit, DATA, HTTP, KEY, MANAGEMENT, WAN_TIMING, apply_edits};
use crate::rng::Rng;
use crate::workload::WorkloadClient;
use crate::world::hold;

/// Between two checks whether it is to stop.
const AGAIN: Duration = Duration::from_millis(250);

/// What the seed draws for it.
#[derive(Debug)]
pub struct Settings {
    pub token_replication: bool,
    pub down_policy: &'static str,
    restarts: bool,
}

impl Settings {
    pub fn draw(rng: &mut Rng) -> Settings {
        let down_policy = rng.pick::<&str>(&["deny", "deny", "extend-cache"]);
        Settings { token_replication: rng.chance(400), down_policy, restarts: rng.chance(400) }
    }
}

/// What the operator has done to it.
#[derive(Debug, Clone, Default)]
pub struct Host {
    /// Of its server.
    pub name: String,
    pub is_off: bool,
    /// How many disks it has lost. Each disk is a directory, because the server shares its world with clients.
    pub disk: u32,
    pub edits: Vec<ConfigEdit>,
}

pub async fn run(of: &DatacentersWorkload, mut client: WorkloadClient, settings: &Settings) {
    let Some(ip) = client.world.net.interfaces().ok().and_then(|all| Some(all.first()?.addr)) else { return };
    let (datacenter, address) = (name(client.player.nth), SocketAddr::new(ip, HTTP));
    let local = |role| client.beside(role, &[address]);
    let (visitor, writer, reader, guest) = (local("visits"), local("writer"), local("reader"), local("guest"));
    let targets = [HOME.to_string()];
    let clients = async {
        tokio::join!(
            of.visits.play(visitor, &targets),
            of.copies.write(writer, &datacenter),
            of.copies.read(reader, HOME),
            of.copies.use_tokens(guest, settings),
        )
    };
    let server = async {
        hold(&of.hosts).insert(datacenter.clone(), Host { name: client.machine.name.clone(), ..Host::default() });
        let is_off = || hold(&of.hosts)[&datacenter].is_off;
        let mut checkpoints: BTreeMap<u32, Arc<MemoryCheckpoint>> = BTreeMap::new();
        loop {
            while is_off() {
                client.world.sleep(AGAIN).await;
            }
            let host = hold(&of.hosts)[&datacenter].clone();
            let checkpoint = checkpoints.entry(host.disk).or_default().clone();
            let node = match start(&client, &datacenter, address, settings, &host, checkpoint).await {
                Ok(node) => node,
                Err(error) => return client.shared.contradict("D1", format!("{datacenter} does not start: {error}")),
            };
            hold(&of.running).insert(datacenter.clone(), address);
            let until = client.world.clock.now() + Duration::from_millis(client.rng.between(4_000, 30_000));
            let restarts = || settings.restarts && client.shared.storms() && client.world.clock.now() > until;
            while !is_off() && !restarts() {
                client.world.sleep(AGAIN).await;
            }
            event!("datacenter", "{datacenter} stops");
            node.shutdown().await;
            hold(&of.running).remove(&datacenter);
            client.pause(500, 5_000).await;
        }
    };
    tokio::join!(clients, server);
}

async fn start(
    client: &WorkloadClient,
    datacenter: &str,
    address: SocketAddr,
    settings: &Settings,
    host: &Host,
    checkpoint: Arc<dyn CheckpointStore>,
) -> quorate::error::Result<Node> {
    let data = format!("{DATA}{}", host.disk);
    client.machine.disk.prepare(Path::new(&data));
    let (shared, setup) = (&client.shared, &client.shared.setup);
    let initial_servers: Vec<String> =
        shared.hosts.iter().filter(|node| node.bootstraps()).map(|node| node.ip.to_string()).collect();
    let mut keys: Vec<(&'static str, Value)> = vec![
        ("server", json!(true)),
        ("bootstrap", json!(true)),
        ("datacenter", json!(datacenter)),
        ("node_name", json!(client.machine.name)),
        ("data_dir", json!(data)),
        ("bind_addr", json!(address.ip())),
        ("client_addr", json!(address.ip())),
        ("ports.dns", json!(-1)),
        ("ports.serf_lan", json!(if setup.gossip { 8301 } else { -1 })),
        ("raft_logstore.wal.segment_size_mb", json!(quorate::limits::MIN_SEGMENT_BYTES / quorate::limits::MIB)),
        ("history.revisions", json!(setup.history)),
        ("retry_join_wan", json!(initial_servers)),
        ("retry_interval_wan", json!("1s")),
        ("replication.prefixes", json!({format!("{HOME}/"): HOME})),
    ];
    keys.extend(WAN_TIMING.map(|(key, time)| (key, json!(time))));
    keys.extend(setup.encrypted.then(|| ("encrypt", json!(KEY))));
    if setup.access {
        keys.extend([
            ("primary_datacenter", json!(HOME)),
            ("acl.enabled", json!(true)),
            ("acl.default_policy", json!("deny")),
            ("require_auth", json!(false)),
            ("acl.down_policy", json!(settings.down_policy)),
            ("acl.token_ttl", json!("1s")),
            ("acl.enable_token_replication", json!(settings.token_replication)),
            ("acl.tokens.default", json!(MANAGEMENT)),
            ("acl.tokens.replication", json!(MANAGEMENT)),
        ]);
    }
    let mut scalars = keys.into_iter().map(|(key, value)| FlagValue { flag: "-simulated", key, value }).collect();
    apply_edits(&mut scalars, &host.edits);
    let config = Config::load(&client.world, &Flags { scalars, ..Flags::default() }).await?;
    let open: OpenCheckpoint = Box::new(|_, _| Box::pin(async { Ok(checkpoint) }));
    client.world.enter(start_with(client.world.clone(), config, open)).await
}
