//! A server with little memory or disk, whose checkpoints are slow or fail.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::watch;

use super::*;

const MIB: u64 = limits::MIB as u64;

/// A store whose writes can be held, and that has as much free space as the test says.
struct Limited {
    store: MemoryCheckpoint,
    held: watch::Sender<bool>,
    free: AtomicU64,
    meta: Mutex<Option<Vec<u8>>>,
}

#[async_trait::async_trait]
impl CheckpointStore for Limited {
    async fn load(&self, sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        self.store.load(sink).await
    }
    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        let _ = self.held.subscribe().wait_for(|held| !held).await;
        let mut bytes = 0;
        changes.each(&mut |row| bytes += row.row.map_or(0, |row| row.len() as u64));
        if bytes > self.free.load(Relaxed) {
            return Err(Error::Operator("no space".into()));
        }
        *self.meta.lock().unwrap() = Some(meta.clone());
        self.store.write(meta, changes).await
    }
    async fn install(&self, _meta: Vec<u8>, _rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        Err(Error::Operator("no space".into()))
    }
    async fn disk_bytes(&self) -> Option<u64> {
        Some(0)
    }
    async fn space(&self) -> Option<(u64, u64)> {
        Some((self.free.load(Relaxed), 0))
    }
    async fn meta(&self) -> Option<Vec<u8>> {
        self.meta.lock().unwrap().clone()
    }
}

/// Runs a test with the least memory, which gives the log 16 MiB of it and a length of 32 MiB.
fn run_limited<F: Future<Output = ()>>(test: impl FnOnce(Machine, Arc<Limited>) -> F) {
    run(|mut machine| async move {
        let (store, held, meta) = Default::default();
        let store = Arc::new(Limited { store, held, free: AtomicU64::new(100_000 * MIB), meta });
        machine.world = machine.world.with_memory_limit(limits::MIN_MEMORY);
        (machine.store, machine.segment_bytes) = (store.clone(), 2 * limits::MIB);
        let world = machine.world.clone();
        world.timeout(Duration::from_secs(120), Box::pin(test(machine, store))).await.expect("the test hangs");
    });
}

async fn until(world: &World, condition: impl Fn() -> bool) {
    while !condition() {
        world.sleep(Duration::from_millis(5)).await;
    }
}

async fn checkpoint(world: &World, raft: &Raft) {
    let applied = raft.view().applied;
    raft.request_checkpoint();
    until(world, || raft.inner.raft.data_metrics().borrow_watched().snapshot >= applied).await;
}

fn delete(prefix: &str) -> Command {
    Command::KvDeleteTree { prefix: prefix.into() }
}

#[test]
fn a_bulk_writer_waits_for_a_slow_checkpoint_while_small_writes_and_deletions_pass() {
    run_limited(|machine, store| async move {
        let (world, raft) = (&machine.world, machine.start().await.unwrap());
        store.held.send_replace(true);
        let writer = raft.clone();
        let bulk = world.spawn(async move {
            for _ in 0..100 {
                writer.submit(None, set("bulk", &"v".repeat(400_000))).await.unwrap();
            }
        });
        until(world, || raft.inner.backpressure.is_waiting()).await;
        let usage = raft.inner.wal.usage(0);
        assert!((20 * MIB..21 * MIB).contains(&usage.total) && usage.memory < 5 * MIB, "{usage:?}");
        raft.submit(None, set("small", "1")).await.unwrap();
        raft.submit(None, delete("small")).await.unwrap();
        assert!(raft.inner.backpressure.is_waiting() && raft.inner.disk_fault().is_none());
        store.held.send_replace(false);
        bulk.await.unwrap();
    });
}

#[test]
fn a_long_log_is_replayed_from_the_disk() {
    run_limited(|machine, store| async move {
        let raft = machine.start().await.unwrap();
        store.held.send_replace(true);
        for number in 0..200 {
            raft.submit(None, set(&format!("k{}", number % 7), &format!("{number:03}").repeat(30_000))).await.unwrap();
        }
        let last = get(&raft, "k3").await;
        raft.shutdown().await;
        let wal = Wal::open(&machine.world, Path::new("wal"), machine.segment_bytes).await.unwrap();
        let usage = wal.usage(0);
        assert!(usage.total > 17 * MIB && usage.memory < 7 * MIB, "{usage:?}");
        wal.close().await;
        let raft = machine.start().await.unwrap();
        assert!(get(&raft, "k3").await == last);
        assert_eq!(raft.view().state.revision(), 201);
    });
}

#[test]
fn a_nearly_full_disk_refuses_growth_takes_deletions_and_recovers() {
    run_limited(|machine, store| async move {
        let (world, raft) = (&machine.world, machine.start().await.unwrap());
        raft.submit(None, set("a", "1")).await.unwrap();
        store.free.store(20 * MIB, Relaxed);
        until(world, || raft.inner.disk_fault().is_some()).await;
        let refusal = raft.submit(None, set("b", "1")).await.unwrap_err();
        assert!(refusal.to_string().contains("nearly full"), "{refusal}");
        assert!(raft.is_writable(), "sessions expire");
        raft.submit(None, delete("a")).await.unwrap();
        store.free.store(100 * MIB, Relaxed);
        until(world, || raft.inner.disk_fault().is_none()).await;
        raft.submit(None, set("b", "1")).await.unwrap();
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_disk_that_stays_full_of_deleted_values_loses_its_history() {
    run_limited(|machine, store| async move {
        let (world, raft) = (&machine.world, machine.start().await.unwrap());
        for number in 0..20 {
            raft.submit(None, set(&format!("k{number}"), &"v".repeat(400_000))).await.unwrap();
        }
        raft.submit(None, delete("k")).await.unwrap();
        let (bounds, full) = (raft.view().state.kv().history().bounds(), raft.view().state.total_bytes());
        checkpoint(world, &raft).await;
        store.free.store(31 * MIB, Relaxed);
        until(world, || raft.inner.disk_fault().is_some()).await;
        until(world, || raft.view().state.total_bytes() < full / 4 && raft.inner.disk_fault().is_none()).await;
        until(world, || raft.view().state.kv().history().bounds() == bounds).await;
    });
}

#[test]
fn a_checkpoint_without_room_gives_way_to_one_after_a_deletion() {
    run_limited(|machine, store| async move {
        let (world, raft) = (&machine.world, machine.start().await.unwrap());
        let bounds = crate::state::history::HistoryLimits { revisions: 10, bytes: 4_096 };
        raft.submit(None, Command::KeepHistory(bounds)).await.unwrap();
        checkpoint(world, &raft).await;
        raft.submit(None, set("large", &"v".repeat(400_000))).await.unwrap();
        store.held.send_replace(true);
        store.free.store(100_000, Relaxed);
        raft.request_checkpoint();
        until(world, || store.held.receiver_count() > 0).await;
        store.held.send_replace(false);
        raft.submit(None, delete("large")).await.unwrap();
        checkpoint(world, &raft).await;
    });
}
