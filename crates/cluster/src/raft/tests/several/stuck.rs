//! Servers whose disks do not finish a sync (R9).

use std::io;

use async_trait::async_trait;
use tokio::sync::watch;

use super::*;
use crate::world::{Disk, File, Lock, OpenMode};

/// A disk in memory whose syncs can be held.
#[derive(Default)]
pub(super) struct StickingDisk {
    disk: MemoryDisk,
    stuck: watch::Sender<bool>,
}

struct StickingFile(Arc<dyn File>, watch::Receiver<bool>);

#[async_trait]
impl Disk for StickingDisk {
    async fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(StickingFile(self.disk.open(path, mode).await?, self.stuck.subscribe())))
    }
    async fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir).await
    }
    async fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir).await
    }
    async fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to).await
    }
    async fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path).await
    }
    async fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir).await
    }
    async fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.disk.lock(path).await
    }
}

#[async_trait]
impl File for StickingFile {
    async fn size(&self) -> io::Result<u64> {
        self.0.size().await
    }
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.0.read_at(offset, len).await
    }
    async fn write_at(&self, offset: u64, bytes: Vec<u8>) -> io::Result<()> {
        self.0.write_at(offset, bytes).await
    }
    async fn sync(&self) -> io::Result<()> {
        let _ = self.1.clone().wait_for(|stuck| !stuck).await;
        self.0.sync().await
    }
    async fn write_and_sync(&self, offset: u64, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        self.sync().await?;
        self.0.write_and_sync(offset, bytes).await
    }
}

/// Waits until the first server leads, and all have its entries on disk.
pub(super) async fn settle(world: &World, servers: &[Server]) {
    let leader = &servers[0].raft;
    let is_settled = |server: &Server| server.raft.inner.wal.durable().last == leader.view().applied_index();
    until(world, || leader.is_leader() && leader.roster().is_some() && servers.iter().all(is_settled)).await;
}

#[test]
fn a_leader_with_a_stuck_disk_hands_over() {
    run(3, |world, servers| async move {
        let [one, two, three] = &servers[..] else { unreachable!() };
        settle(&world, &servers).await;
        one.disk.stuck.send_replace(true);
        one.raft.submit(None, set("a", "1")).await.unwrap();
        until(&world, || two.raft.is_leader() || three.raft.is_leader()).await;
        assert_eq!(one.raft.resignations(), 1);
        two.raft.submit(None, set("a", "2")).await.unwrap();
        until(&world, || one.raft.lags()).await;
        one.disk.stuck.send_replace(false);
        until(&world, || !one.raft.lags()).await;
        assert_eq!(get(&one.raft, "a").await.as_deref(), Some("2"));
    });
}

#[test]
fn while_all_disks_are_stuck_the_leader_stays_answers_reads_and_names_the_cause() {
    run(3, |world, servers| async move {
        let leader = &servers[0].raft;
        leader.submit(None, set("a", "1")).await.unwrap();
        settle(&world, &servers).await;
        let term = leader.leads_in();
        servers.iter().for_each(|server| _ = server.disk.stuck.send_replace(true));
        // A write that stays open keeps the followers' logs busy.
        let writer = leader.clone();
        world.spawn(async move { writer.submit(None, set("a", "2")).await });
        until(&world, || servers.iter().all(|server| server.raft.inner.appendable().is_err())).await;
        assert_eq!(get(leader, "a").await.as_deref(), Some("1"));
        let refusal = leader.submit(None, set("a", "3")).await.unwrap_err();
        assert!(refusal.to_string().contains("has not finished a write"), "{refusal}");
        assert_eq!((leader.leads_in(), leader.resignations()), (term, 0));
    });
}

#[test]
fn a_write_keeps_its_permit_until_it_is_applied_also_if_its_client_leaves() {
    run(1, |world, servers| async move {
        let Server { raft, disk, .. } = &servers[0];
        until(&world, || raft.view().state.cluster_version() == crate::state::STATE_FORMAT).await;
        settle(&world, &servers).await;
        disk.stuck.send_replace(true);
        let (before, value) = (raft.inner.wal.bytes(), "v".repeat(100_000));
        tokio::select! {
            written = raft.submit(None, set("a", &value)) => panic!("{written:?}"),
            () = until(&world, || raft.inner.wal.bytes() >= before + 100_000) => {}
        }
        assert!(raft.inner.admission.admitted() > 0);
        disk.stuck.send_replace(false);
        until(&world, || raft.inner.admission.admitted() == 0).await;
        assert_eq!(get(raft, "a").await, Some(value));
    });
}

/// The leader's own write can be a second older.
#[test]
fn a_follower_is_no_successor_before_its_stall_would_make_a_leader_resign() {
    run(3, |world, servers| async move {
        let [one, two, _] = &servers[..] else { unreachable!() };
        settle(&world, &servers).await;
        two.disk.stuck.send_replace(true);
        one.raft.submit(None, set("a", "1")).await.unwrap();
        until(&world, || two.raft.inner.wal.stall() >= limits::SLOW_SYNC / 2).await;
        assert!(two.raft.role(Default::default()).await.unfit);
    });
}

#[test]
fn a_follower_tells_its_leader_how_many_fit_peers_it_reaches() {
    run(3, |world, servers| async move {
        let [one, two, three] = &servers[..] else { unreachable!() };
        settle(&world, &servers).await;
        let peers = async || two.raft.role(crate::raft::message::RoleRequest { leader: Some(one.id) }).await.fit_peers;
        assert_eq!(peers().await, 1);
        three.disk.stuck.send_replace(true);
        one.raft.submit(None, set("a", "1")).await.unwrap();
        until(&world, || three.raft.inner.disk_fault().is_some()).await;
        assert_eq!(peers().await, 0);
    });
}

/// Reads and renewals rely on the time at which a follower last confirmed its leader (R1, G1).
#[test]
fn a_late_response_does_not_confirm_a_later_request_without_entries() {
    run(1, |world, mut servers| async move {
        servers.push(start(&world, REPLICA, servers.first()).await);
        let [leader, follower] = &servers[..] else { unreachable!() };
        // The first entries travel in calls, and the later ones in a stream.
        for value in ["1", "2", "3"] {
            leader.raft.submit(None, set("a", value)).await.unwrap();
            settle(&world, &servers).await;
        }
        until(&world, || leader.raft.view().state.is_current()).await;
        settle(&world, &servers).await;
        let before = follower.raft.inner.wal.last();
        servers.iter().for_each(|server| _ = server.disk.stuck.send_replace(true));
        let writer = leader.raft.clone();
        let write = world.spawn(async move { writer.submit(None, set("a", "4")).await });
        until(&world, || follower.raft.inner.wal.last() != before).await;

        // The follower refuses all further requests, among them the one that announces the commit.
        let _refusing = follower.raft.inner.grants.suspend(world.clock.now()).unwrap();
        leader.raft.enable_lease_reads();
        let refused_since = world.clock.now();
        leader.disk.stuck.send_replace(false);
        write.await.unwrap().unwrap();
        follower.disk.stuck.send_replace(false);

        let metrics = || leader.raft.inner.raft.data_metrics().borrow_watched().clone();
        until(&world, || metrics().replication.unwrap()[&follower.id] == leader.raft.view().applied).await;
        let confirmed = metrics().heartbeat.unwrap()[&follower.id].unwrap().into_inner().0;
        assert!(confirmed <= refused_since, "a request that the follower refused counts as confirmed");
    });
}

/// The leader counts the entries of an acknowledged snapshot as being on the follower's disk.
#[test]
fn a_snapshot_of_entries_that_are_in_the_log_is_acknowledged_only_after_their_sync() {
    run(3, |world, servers| async move {
        let [leader, follower, _] = &servers[..] else { unreachable!() };
        for value in ["1", "2"] {
            leader.raft.submit(None, set("a", value)).await.unwrap();
            settle(&world, &servers).await;
        }
        follower.disk.stuck.send_replace(true);
        leader.raft.submit(None, set("a", "3")).await.unwrap();
        let view = leader.raft.view();
        until(&world, || follower.raft.view().applied >= view.applied).await;

        let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
        let state = openraft::Snapshot { meta, snapshot: Arc::new(view.state.clone()) };
        let vote = follower.raft.inner.followed().unwrap();
        let client = leader.raft.inner.links.client(follower.id, &follower.member).unwrap();
        let (sender, receiver) = client.stream(StreamType::Snapshot.number()).await.unwrap();
        let mut sending = Box::pin(crate::raft::snapshot::send(&world, vote, state, sender, receiver));
        assert_eq!(world.timeout(Duration::from_millis(300), &mut sending).await, None);
        follower.disk.stuck.send_replace(false);
        assert_eq!(sending.await, Ok(vote));
    });
}
