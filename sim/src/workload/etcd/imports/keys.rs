//! One import from etcd. Contenders take a lock at the source or try it at the copy, and some holders move to the copy
//! too early. Two must never rely on the lock at once: not before the cutover, across it, or across a later restore.

use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use quorate::state::Key;
use quorate::state::etcd::EtcdKeyRow;
use quorate::state::migration::{MigratedKeyOrZnode, MigrationProtocol, MigrationTransaction};
use serde_json::json;

use super::again;
use super::importer::{Ending, Importer};
use crate::trace;
use crate::workload::WorkloadClient;
use crate::workload::etcd::{call, encode, number, of_servers};
use crate::world::hold;

const TTL: Duration = Duration::from_secs(2);
const CONTENDERS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Following,
    /// The clients have left the source.
    Stopped,
    /// No restore has come between the beginning and the cutover.
    CutOver,
    /// The copy can vanish under a holder at the source.
    Abandoned,
}

/// An etcd with one lock and one other key.
struct Source {
    lock: Key,
    data: Key,
    revision: u64,
    changes: Vec<MigrationTransaction>,
    /// The next lease.
    lease: u64,
    /// The lease that has the lock, and its end.
    holder: Option<(u64, Duration)>,
}

struct Run {
    began: Duration,
    lock: String,
    source: Mutex<Source>,
    stage: Mutex<Stage>,
    /// The lease that has last been relied on, and until when.
    belief: Mutex<Option<(u64, Duration)>>,
}

/// `None` if the storm ends first.
pub async fn import(client: &mut WorkloadClient, number: u64, ending: Ending) -> Option<()> {
    let began = trace::now();
    let root = format!("imports/{number}/");
    let lock = format!("{root}lock");
    let mut source = Source {
        lock: lock.as_str().into(),
        data: format!("{root}data").as_str().into(),
        revision: client.rng.between(1, 200),
        changes: Vec::new(),
        lease: (1 << 40) + (number << 20),
        holder: None,
    };
    source.put(source.data.clone(), 0);
    let importer = Importer::new(MigrationProtocol::Etcd, root);
    while again(importer.begin(client, &[]).await, client).await? {}
    let run = Run { began, lock, source: source.into(), stage: Stage::Following.into(), belief: Mutex::default() };
    let contenders = (0..CONTENDERS).map(|_| run.contend(of_servers(client.beside("contender", &client.nodes))));
    let contenders = join_all(Vec::from_iter(contenders));
    tokio::select! {
        biased;
        ended = run.migrate(client, importer, ending) => ended,
        _ = contenders => None,
    }
}

impl Source {
    fn commit(&mut self, key: Key, record: Option<MigratedKeyOrZnode>) {
        self.revision += 1;
        self.changes.push(MigrationTransaction { revision: Some(self.revision), updates: vec![(key, record)] });
    }

    fn put(&mut self, key: Key, lease: u64) {
        let revision = self.revision + 1;
        let row = EtcdKeyRow {
            value: revision.to_string().into(),
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: lease.cast_signed(),
        };
        self.commit(key, Some(MigratedKeyOrZnode::Key { row, ttl: if lease == 0 { 0 } else { TTL.as_secs() } }));
    }

    fn expire(&mut self) {
        if self.holder.take_if(|(_, end)| *end <= trace::now()).is_some() {
            self.commit(self.lock.clone(), None);
        }
    }

    fn changes(&mut self) -> Vec<MigrationTransaction> {
        self.expire();
        self.changes.clone()
    }

    fn acquire(&mut self) -> Option<u64> {
        self.expire();
        if self.holder.is_some() {
            return None;
        }
        self.lease += 1;
        self.holder = Some((self.lease, trace::now() + TTL));
        self.put(self.lock.clone(), self.lease);
        Some(self.lease)
    }

    fn renew(&mut self, lease: u64) -> bool {
        self.expire();
        let holds = self.holder.is_some_and(|(holder, _)| holder == lease);
        if holds {
            self.holder = Some((lease, trace::now() + TTL));
        }
        holds
    }
}

impl Run {
    async fn migrate(&self, client: &mut WorkloadClient, mut importer: Importer, ending: Ending) -> Option<()> {
        let until = trace::now() + Duration::from_millis(client.rng.between(1_000, 7_000));
        while trace::now() < until {
            let changes = hold(&self.source).changes();
            while again(importer.catch_up(client, &changes).await, client).await? {}
            client.pause(50, 400).await;
        }
        match ending {
            Ending::Cutover => {
                *hold(&self.stage) = Stage::Stopped;
                let changes = hold(&self.source).changes();
                while again(importer.cut_over(client, &changes).await, client).await? {}
                let is_restored = client.shared.restored_since(self.began);
                *hold(&self.stage) = if is_restored { Stage::Abandoned } else { Stage::CutOver };
            }
            Ending::Cancel => {
                *hold(&self.stage) = Stage::Abandoned;
                while again(importer.cancel(client).await, client).await? {}
            }
        }
        self.check_keys(client, &importer, ending).await;
        if matches!(ending, Ending::Cutover) {
            client.pause(2_000, 6_000).await;
        }
        Some(())
    }

    /// A cutover keeps the data, and a cancellation leaves no key of the source. A contender's own key has no value.
    async fn check_keys(&self, client: &mut WorkloadClient, importer: &Importer, ending: Ending) {
        let Ok(records) = importer.records(client).await else { return };
        let data = hold(&self.source).data.clone();
        let is_copied = |record: &MigratedKeyOrZnode| match record {
            MigratedKeyOrZnode::Key { row, .. } => !row.value.is_empty(),
            MigratedKeyOrZnode::Node(_) => false,
        };
        let wrong = match ending {
            Ending::Cutover => records.iter().all(|(key, _)| *key != data).then_some("is cut over without its data"),
            Ending::Cancel => records.iter().any(|(_, it)| is_copied(it)).then_some("is cancelled, and its copy stays"),
        };
        if let Some(wrong) = wrong.filter(|_| client.shared.storms() && !client.shared.restored_since(self.began)) {
            client.shared.contradict("R2", format!("the import of {data} {wrong}: {records:?}"));
        }
    }

    /// Takes and renews the lock, at the source or at the copy. A holder that has moved to the copy stays there.
    async fn contend(&self, mut client: WorkloadClient) {
        loop {
            client.pause(100, 700).await;
            let mut is_at_copy = self.has_stopped() || client.rng.chance(300);
            let sent = trace::now();
            let lease = if is_at_copy { self.acquire(&mut client).await } else { hold(&self.source).acquire() };
            let Some(lease) = lease else {
                client.switch_server();
                continue;
            };
            self.rely(&client, lease, sent);
            for _ in 0..client.rng.between(2, 14) {
                client.pause(200, 700).await;
                is_at_copy |= self.has_stopped() || client.rng.chance(150);
                let sent = trace::now();
                let is_renewed =
                    if is_at_copy { renew(&mut client, lease).await } else { hold(&self.source).renew(lease) };
                if is_renewed { self.rely(&client, lease, sent) } else { client.switch_server() }
            }
        }
    }

    fn has_stopped(&self) -> bool {
        *hold(&self.stage) != Stage::Following
    }

    /// Tries the lock in the cluster, with any of the comparisons that tell whether a key exists.
    async fn acquire(&self, client: &mut WorkloadClient) -> Option<u64> {
        let lease = number(&call(client, "lease/grant", json!({"TTL": TTL.as_secs()})).await.ok()?["ID"]);
        let key = encode(&self.lock);
        let (target, field) =
            *client.rng.pick(&[("CREATE", "create_revision"), ("MOD", "mod_revision"), ("VERSION", "version")]);
        let txn = json!({
            "compare": [{"key": key, "target": target, field: 0}],
            "success": [{"request_put": {"key": key, "lease": lease.to_string()}}],
        });
        (call(client, "kv/txn", txn).await.ok()?["succeeded"] == true).then_some(lease)
    }

    /// Records that `lease` is relied on for a TTL from `sent`, and reports a rival that still relies on the lock (G1).
    /// The TTL is shortened, because a server's clock can be 1 % fast.
    fn rely(&self, client: &WorkloadClient, lease: u64, sent: Duration) {
        let stage = *hold(&self.stage);
        // A restore can remove the import, and the audit cancels it.
        let is_checked = match stage {
            Stage::Following | Stage::Stopped => !client.shared.restored_since(self.began),
            Stage::CutOver => true,
            Stage::Abandoned => false,
        };
        let until = sent + TTL.mul_f64(0.98);
        if until <= trace::now() {
            return;
        }
        let previous = hold(&self.belief).replace((lease, until));
        let rival = previous.filter(|(rival, end)| *rival != lease && trace::now() < *end);
        if let Some((rival, end)) = rival.filter(|_| is_checked && client.shared.storms()) {
            let when = if stage == Stage::CutOver { "after" } else { "before" };
            let lock = &self.lock;
            let sentence = format!("{when} the cutover, lease {lease} holds {lock}, and so does {rival} until {end:?}");
            client.shared.contradict("G1", sentence);
        }
    }
}

async fn renew(client: &mut WorkloadClient, lease: u64) -> bool {
    let response = call(client, "lease/keepalive", json!({"ID": lease.to_string()})).await;
    response.is_ok_and(|response| number(&response["result"]["TTL"]) > 0)
}
