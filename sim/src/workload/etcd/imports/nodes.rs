//! One import from ZooKeeper, onto a root that the cluster has already. A session of the source holds a lock until the
//! import ends, so nobody may get it at the copy. A cancellation must leave the nodes as they were.

use std::time::Duration;

use bytes::Bytes;
use quorate::state::Key;
use quorate::state::migration::{MigratedKeyOrZnode, MigrationProtocol, MigrationTransaction};
use quorate::state::zookeeper::{Znode, ZnodeAcl};
use quorate::zookeeper::client;
use quorate::zookeeper::wire::{ConnectHandshake, opcode};

use super::again;
use super::importer::{Ending, Importer};
use crate::trace;
use crate::workload::WorkloadClient;
use crate::workload::zookeeper::servers;

const TIMEOUT: Duration = Duration::from_secs(4);

/// `None` if the root cannot be created, or the storm ends first.
pub async fn import(client: &mut WorkloadClient, number: u64, ending: Ending) -> Option<()> {
    let began = trace::now();
    let is_checked = move |client: &WorkloadClient| client.shared.storms() && !client.shared.restored_since(began);
    let root = format!("/import-{number}");
    let local = Vec::from_iter(client.rng.chance(500).then(|| format!("{root}/own")));
    create(client, &root, false).await?;
    for path in &local {
        create(client, path, false).await?;
    }
    let mut importer = Importer::new(MigrationProtocol::ZooKeeper, root.clone());
    let own = importer.records(client).await.ok()?;
    while again(importer.begin(client, &local).await, client).await? {}

    let (lock, first) = (format!("{root}/lock"), client.rng.between(1, 200));
    let mut changes = Vec::new();
    for zxid in first..first + client.rng.between(1, 5) {
        changes.push(change(&root, first, zxid));
        while again(importer.catch_up(client, &changes).await, client).await? {}
        if create(client, &lock, true).await.is_some() && is_checked(client) {
            client.shared.contradict("Z4", format!("the copy grants {lock}, which a session of the source holds"));
        }
        client.pause(300, 1_200).await;
    }

    let expected = match ending {
        Ending::Cutover => {
            while again(importer.cut_over(client, &changes).await, client).await? {}
            let copied = changes.last()?.updates.iter().filter_map(|(path, it)| Some((path.clone(), it.clone()?)));
            Vec::from_iter(copied.chain(own.into_iter().skip(1)))
        }
        Ending::Cancel => {
            while again(importer.cancel(client).await, client).await? {}
            own
        }
    };
    if let Ok(found) = importer.records(client).await
        && is_checked(client)
    {
        // A late request can get the lock once the import has ended.
        let [found, expected] = [found, expected].map(|records| contents(records, &lock));
        if found != expected {
            let when = if matches!(ending, Ending::Cutover) { "cutover" } else { "cancellation" };
            let sentence = format!("after the {when} of its import, {root} has {found:?}, and not {expected:?}");
            client.shared.contradict("R2", sentence);
        }
    }
    Some(())
}

/// The source writes the root and a child, which it has created with the zxid `first`.
fn change(root: &str, first: u64, zxid: u64) -> MigrationTransaction {
    let data = Some(Bytes::from(zxid.to_string()).into());
    let node = Znode { data, czxid: first, mzxid: zxid, version: (zxid - first) as i32, ..Znode::default() };
    let update = |path: &str| (Key::from(path), Some(MigratedKeyOrZnode::Node(node.clone())));
    MigrationTransaction { revision: Some(zxid), updates: vec![update(root), update(&format!("{root}/copy"))] }
}

/// The nodes but for one, without the counters that their children change.
fn contents(records: Vec<(Key, MigratedKeyOrZnode)>, except: &str) -> Vec<(Key, Znode)> {
    let content = |(path, record): (Key, MigratedKeyOrZnode)| match record {
        MigratedKeyOrZnode::Node(node) if path != Key::from(except) => {
            Some((path, Znode { children: 0, created: 0, pzxid: 0, ..node }))
        }
        _ => None,
    };
    records.into_iter().filter_map(content).collect()
}

/// Creates a node in a session of its own. `None` unless that is acknowledged.
async fn create(client: &mut WorkloadClient, path: &str, is_ephemeral: bool) -> Option<()> {
    let server = *client.rng.pick(&servers(client));
    let world = &client.world;
    let creating = async {
        let hello = ConnectHandshake {
            timeout: TIMEOUT.as_millis() as i32,
            password: vec![0; 16],
            ..ConnectHandshake::default()
        };
        let (mut socket, _) =
            client::ZooKeeperFrameClient::connect(world.net.connect(server).await.ok()?, 0, &hello).await.ok()?;
        socket.queue(1, opcode::CREATE, |out| {
            out.bytes(path).bytes("own").acl(&ZnodeAcl::default()).int(is_ephemeral.into())
        });
        socket.queue(2, opcode::CLOSE_SESSION, |out| out);
        socket.flush().await.ok()?;
        (socket.receive().await.ok()?.error == 0).then_some(())
    };
    world.timeout(TIMEOUT, creating).await.flatten()
}
