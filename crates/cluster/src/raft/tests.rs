//! One server with a disk in memory.
//!
//! The disk and the checkpoint survive the server, so a new start is like a restart after `kill -9`.

mod backpressure;
mod several;
mod upgrade;

use std::path::Path;
use std::sync::Mutex;
use std::task::Poll;
use std::time::Duration;

use super::message::JoinRequest;
use super::*;
use crate::state::{CommandReply, Key, RequestId, TouchedRow};
use crate::storage::checkpoint::{CheckpointRow, CheckpointRowSource, MemoryCheckpoint};
use crate::world::{Clock, MemoryDisk, Sleep, WallTime, real};

/// Runs a test with the real clock and an empty disk.
fn run<F: Future<Output = ()>>(test: impl FnOnce(Machine) -> F) {
    real::block_on(|mut world| {
        world.disk = Arc::new(MemoryDisk::default());
        let (store, seen) = (Arc::new(MemoryCheckpoint::new()), Arc::default());
        test(Machine { world, store, seen, checkpoints: Checkpoints::default(), segment_bytes: limits::SEGMENT_BYTES })
    })
    .unwrap();
}

/// A clock that the test moves. It wakes no task, so the test must poll again.
#[derive(Default)]
pub(super) struct SteppedClock(Arc<Mutex<Instant>>);

impl SteppedClock {
    pub(super) fn pass(&self, time: Duration) {
        let later = self.now() + time;
        *self.0.lock().unwrap() = later;
    }
}

impl Clock for SteppedClock {
    fn now(&self) -> Instant {
        *self.0.lock().unwrap()
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let clock = SteppedClock(self.0.clone());
        Box::pin(std::future::poll_fn(move |_| if clock.now() < deadline { Poll::Pending } else { Poll::Ready(()) }))
    }
}

pub(super) fn stepped_world() -> (World, Arc<SteppedClock>) {
    let clock = Arc::<SteppedClock>::default();
    (real::block_on(async |real| World { clock: clock.clone(), ..real }).unwrap(), clock)
}

/// The parts that survive a server.
#[derive(Clone)]
struct Machine {
    world: World,
    store: Arc<dyn CheckpointStore>,
    seen: Arc<Seen>,
    checkpoints: Checkpoints,
    segment_bytes: usize,
}

/// Records every published change.
#[derive(Default)]
struct Seen(Mutex<Vec<TouchedRow>>);

impl StateViewObserver for Seen {
    fn published(&self, _view: &Arc<StateView>, touched: Option<&[TouchedRow]>) {
        self.0.lock().unwrap().extend_from_slice(touched.unwrap_or_default());
    }
}

impl Machine {
    async fn start(&self) -> Result<Raft> {
        let wal = Wal::open(&self.world, Path::new("wal"), self.segment_bytes).await?;
        let member = RaftNodeInfo { name: "one".into(), address: "127.0.0.1:8300".into() };
        let cluster = ClusterIdStore::open(&self.world, Path::new(""), Uuid::from_u128(1)).await?;
        let (checkpoints, discovery) = (self.checkpoints, ServerDiscovery::default());
        let options = RaftOptions {
            cluster,
            member,
            bootstrap: true,
            multiplier: 1,
            checkpoints,
            read_replica: false,
            discovery,
            copied: None,
            read_only: None,
        };
        Raft::start(&self.world, options, wal, self.store.clone(), vec![self.seen.clone()]).await
    }
}

fn set(key: &str, value: &str) -> Command {
    Command::KvSet { key: key.into(), value: value.to_string().into(), flags: 0, cas: None }
}

/// The revision and the keys. The digest changes with each start, because the new leader begins a timeline.
fn content(raft: &Raft) -> (u64, String) {
    let state = &raft.view().state;
    (state.revision(), format!("{:?}", Vec::from_iter(state.kv().prefix(b""))))
}

async fn get(raft: &Raft, key: &str) -> Option<String> {
    let view = raft.linearizable().await.unwrap();
    view.state.kv().get(key.as_bytes()).map(|row| String::from_utf8_lossy(&row.value).into_owned())
}

#[test]
fn a_write_is_read_and_outlives_a_restart() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        let written = raft.submit(None, set("a", "1")).await.unwrap();
        assert_eq!((written.revision, written.reply), (2, Ok(CommandReply::Done(true))));
        assert_eq!(get(&raft, "a").await.as_deref(), Some("1"));
        assert_eq!(raft.leader().unwrap().1.name, "one");
        raft.shutdown().await;

        let raft = machine.start().await.unwrap();
        assert_eq!(get(&raft, "a").await.as_deref(), Some("1"));
        assert_eq!(raft.submit(None, set("b", "2")).await.unwrap().revision, 3, "the revision goes on");
    });
}

/// The second relocation begins when the checkpoint has all entries, so no further checkpoint replaces its state.
#[test]
fn a_relocation_frees_the_old_values_also_on_an_idle_server() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        let bounds = crate::state::history::HistoryLimits { revisions: 0, bytes: 0 };
        for command in [Command::KeepHistory(bounds), set("a", "1")] {
            raft.submit(None, command).await.unwrap();
        }
        for _ in 0..2 {
            let old = Arc::downgrade(raft.view().state.kv().get(b"a").unwrap());
            assert!(raft.relocate_values(&Default::default()).await);
            // openraft drops its copy of a checkpoint's state a moment later.
            let freed = async {
                while old.strong_count() > 0 {
                    machine.world.sleep(Duration::from_millis(10)).await;
                }
            };
            assert!(machine.world.timeout(Duration::from_secs(30), freed).await.is_some(), "the old value is kept");
        }
        // A reader can keep the old values.
        let gauge = crate::budget::gauge::MemoryGauge::default();
        gauge.set(800, 1_000);
        let (has_finished, ()) = tokio::join!(biased; raft.relocate_values(&gauge), async { gauge.set(830, 1_000) });
        assert!(!has_finished, "it goes on although the use rises under pressure");
        raft.shutdown().await;
        assert_eq!(get(&machine.start().await.unwrap(), "a").await.as_deref(), Some("1"));
    });
}

/// The simulator found this bug. A disk failed, raft stopped, and tasks that waited for a leader asked again in an
/// endless loop.
#[test]
fn who_waits_for_a_lead_waits_for_ever_once_raft_has_stopped() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.linearizable().await.unwrap();
        let term = raft.leads_in();
        assert!(term.is_some());
        raft.shutdown().await;
        machine.world.sleep(Duration::from_millis(50)).await;
        let waiting = raft.leads_no_more_in(raft.leads_in());
        assert!(machine.world.timeout(Duration::from_millis(50), waiting).await.is_none());
    });
}

/// Once the flag is set, a heavy entry does not end.
struct EndlessComputation(Arc<dyn crate::world::Entropy>, Arc<std::sync::atomic::AtomicBool>);

impl crate::world::Entropy for EndlessComputation {
    fn fill(&self, buffer: &mut [u8]) {
        self.0.fill(buffer);
    }

    fn computation_time(&self) -> Duration {
        if self.1.load(std::sync::atomic::Ordering::Relaxed) { Duration::from_secs(3_600) } else { Duration::ZERO }
    }
}

/// By default, openraft stands still once 2,048 commits wait for the state machine.
#[test]
fn commits_and_rounds_go_on_behind_a_heavy_entry() {
    run(|mut machine| async move {
        let is_endless = Arc::<std::sync::atomic::AtomicBool>::default();
        machine.world.entropy = Arc::new(EndlessComputation(machine.world.entropy.clone(), is_endless.clone()));
        let raft = machine.start().await.unwrap();
        let clock = raft.log_clock().await.unwrap();
        is_endless.store(true, std::sync::atomic::Ordering::Relaxed);
        let heavy = raft.inner.encode_entry(clock, None.into(), Command::KeepHistory(Default::default())).unwrap();
        let first = raft.inner.reads.confirmed_index().await.unwrap();
        for index in first..first + 2_100 {
            raft.inner.raft.write(heavy.clone()).await.unwrap();
            while raft.inner.reads.confirmed_index().await.unwrap() <= index {}
        }
        // The leader's own first entries can precede the heavy ones.
        assert!(raft.view().applied_index() < Some(first + 10));
    });
}

#[test]
fn a_checkpoint_lets_go_of_the_log_and_is_where_a_restart_begins() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        for number in 0..50 {
            raft.submit(None, set(&format!("k{number}"), "v")).await.unwrap();
        }
        raft.inner.raft.trigger().snapshot().await.unwrap();
        let mut metrics = raft.inner.raft.data_metrics();
        while metrics.borrow_and_update().snapshot.is_none() {
            metrics.changed().await.unwrap();
        }
        let upto = metrics.borrow_watched().snapshot.unwrap().index;
        raft.inner.raft.trigger().purge_log(upto).await.unwrap();
        while raft.inner.wal.purged().is_none() {
            machine.world.sleep(Duration::from_millis(1)).await;
        }
        raft.submit(None, set("after", "v")).await.unwrap();
        let before = content(&raft);
        raft.shutdown().await;
        machine.seen.0.lock().unwrap().clear();

        let raft = machine.start().await.unwrap();
        assert_eq!(get(&raft, "after").await.as_deref(), Some("v"));
        assert_eq!(content(&raft), before);
        let replayed: Vec<Key> = machine.seen.0.lock().unwrap().iter().map(|touched| touched.key.clone()).collect();
        assert_eq!(replayed, ["after".into()], "only what the checkpoint does not hold is replayed");
    });
}

/// `kill -9` in a loop found this bug. The server took its replayed state for a checkpoint, and purged the log.
#[test]
fn what_is_replayed_at_the_start_is_no_checkpoint_to_purge_behind() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        for number in 0..10 {
            raft.submit(None, set(&format!("k{number}"), "v")).await.unwrap();
        }
        raft.shutdown().await;
        let raft = machine.start().await.unwrap();
        assert!(raft.view().applied_index() > Some(5), "committed entries are replayed");
        raft.submit(None, set("after", "v")).await.unwrap();
        assert_eq!(raft.inner.raft.data_metrics().borrow_watched().snapshot, None);
    });
}

/// `kill -9` in a loop found this bug. The server counted the size of the log from each start, and never wrote a
/// checkpoint.
#[test]
fn a_server_that_restarts_often_still_takes_checkpoints() {
    run(|machine| async move {
        let value = "v".repeat(256 * limits::KIB);
        let half = limits::CHECKPOINT_LOG_BYTES as usize / value.len() / 2 + 1;
        for life in 0..2 {
            let raft = machine.start().await.unwrap();
            for number in 0..half {
                raft.submit(None, set(&format!("k{life}/{number}"), &value)).await.unwrap();
            }
            if life == 1 {
                let taken = async {
                    let mut metrics = raft.inner.raft.data_metrics();
                    while metrics.borrow_and_update().snapshot.is_none() {
                        metrics.changed().await.unwrap();
                    }
                };
                // Must be shorter than the interval after which a checkpoint is written anyway.
                machine.world.timeout(limits::CHECKPOINT_INTERVAL / 2, taken).await.expect("a checkpoint by size");
            }
            raft.shutdown().await;
        }
    });
}

#[test]
fn checkpoints_by_time_keep_no_more_of_the_log_than_they_are_told_to() {
    run(|mut machine| async move {
        machine.checkpoints = Checkpoints { interval: Duration::from_millis(1), trailing: 20 };
        let raft = machine.start().await.unwrap();
        // Otherwise the entries with the cluster version and the memory can follow the writes.
        raft.require_version(crate::state::STATE_FORMAT).await.unwrap();
        raft.update_server_memory().await.unwrap();
        for number in 0..50 {
            raft.submit(None, set(&format!("k{number}"), "v")).await.unwrap();
        }
        let newest = raft.view().applied_index().unwrap();
        while raft.inner.wal.purged().is_none_or(|purged| purged.index < newest - 20) {
            machine.world.sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(raft.inner.wal.purged().unwrap().index, newest - 20);
    });
}

#[test]
fn a_log_without_its_checkpoint_is_refused() {
    run(|mut machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        raft.inner.raft.trigger().snapshot().await.unwrap();
        let mut metrics = raft.inner.raft.data_metrics();
        while metrics.borrow_and_update().snapshot.is_none() {
            metrics.changed().await.unwrap();
        }
        let upto = metrics.borrow_watched().snapshot.unwrap();
        let (send, purged) = tokio::sync::oneshot::channel();
        raft.inner.wal.purge(types::to_position(&upto), Box::new(|result| drop(send.send(result))));
        purged.await.unwrap().unwrap();
        raft.shutdown().await;

        machine.store = Arc::new(MemoryCheckpoint::new());
        let Err(Error::Operator(reason)) = machine.start().await else { panic!("it started without its state") };
        assert!(reason.contains("checkpoint ends at nothing"), "{reason}");
    });
}

#[test]
fn log_time_goes_on_over_a_restart() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        machine.world.sleep(Duration::from_millis(20)).await;
        raft.submit(None, set("a", "2")).await.unwrap();
        let before = raft.view().state.log_time();
        assert!(before.0 >= 20);
        raft.shutdown().await;
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "3")).await.unwrap();
        assert!(raft.view().state.log_time() >= before);
    });
}

#[test]
fn a_request_id_makes_a_repeat_harmless_over_a_restart() {
    run(|machine| async move {
        let id = RequestId { incarnation: Uuid::from_u128(7), born: 0, sequence: 1, acknowledged_below: 1 };
        let raft = machine.start().await.unwrap();
        let first = raft.submit(Some(id), set("a", "1")).await.unwrap();
        raft.submit(None, set("a", "2")).await.unwrap();
        raft.shutdown().await;
        let raft = machine.start().await.unwrap();
        assert_eq!(raft.submit(Some(id), set("a", "1")).await.unwrap(), first);
        assert_eq!(get(&raft, "a").await.as_deref(), Some("2"), "the repeat wrote nothing");
    });
}

#[test]
fn many_writers_and_readers_share_rounds_and_each_reads_its_own_write() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        let tasks: Vec<_> = (0..50)
            .map(|client| {
                let raft = raft.clone();
                machine.world.spawn(async move {
                    for turn in 0..20 {
                        let (key, value) = (format!("c{client}"), turn.to_string());
                        raft.submit(None, set(&key, &value)).await.unwrap();
                        assert_eq!(get(&raft, &key).await, Some(value));
                    }
                })
            })
            .collect();
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(raft.view().state.revision(), 1001);
    });
}

/// A store that fails at first.
struct Refuses {
    left: Mutex<u32>,
    store: MemoryCheckpoint,
}

#[async_trait::async_trait]
impl CheckpointStore for Refuses {
    async fn load(&self, sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        self.store.load(sink).await
    }
    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        {
            let mut left = self.left.lock().unwrap();
            if *left > 0 {
                *left -= 1;
                return Err(Error::Operator("no space".into()));
            }
        }
        self.store.write(meta, changes).await
    }
    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        self.store.install(meta, rows).await
    }
}

#[test]
fn a_checkpoint_that_fails_is_tried_again_and_writes_go_on() {
    run(|mut machine| async move {
        machine.store = Arc::new(Refuses { left: Mutex::new(1), store: MemoryCheckpoint::new() });
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        raft.inner.raft.trigger().snapshot().await.unwrap();
        raft.submit(None, set("b", "2")).await.unwrap();
        let mut metrics = raft.inner.raft.data_metrics();
        while metrics.borrow_and_update().snapshot.is_none() {
            metrics.changed().await.unwrap();
        }
        assert_eq!(get(&raft, "b").await.as_deref(), Some("2"));
    });
}

#[test]
fn a_large_deletion_replaces_the_checkpoint_and_writes_no_tombstones() {
    run(|mut machine| async move {
        let store = Arc::new(Refuses { left: Mutex::new(0), store: MemoryCheckpoint::new() });
        machine.store = store.clone();
        let raft = machine.start().await.unwrap();
        let checkpointed = async || {
            let applied = raft.view().applied;
            let mut metrics = raft.inner.raft.data_metrics();
            while metrics.borrow_and_update().snapshot < applied {
                metrics.changed().await.unwrap();
            }
        };
        // Otherwise the history keeps the deleted values.
        let bounds = crate::state::history::HistoryLimits { revisions: 10, bytes: 4_096 };
        raft.submit(None, Command::KeepHistory(bounds)).await.unwrap();
        let value = "v".repeat(limits::CHECKPOINT_SLACK as usize / 40);
        for number in 0..44 {
            raft.submit(None, set(&format!("large/{number}"), &value)).await.unwrap();
        }
        raft.submit(None, set("small", "1")).await.unwrap();
        raft.inner.raft.trigger().snapshot().await.unwrap();
        checkpointed().await;
        *store.left.lock().unwrap() = 1;
        raft.submit(None, Command::KvDeleteTree { prefix: "large/".into() }).await.unwrap();
        raft.inner.raft.trigger().snapshot().await.unwrap();
        checkpointed().await;
        assert_eq!(*store.left.lock().unwrap(), 1, "changes were written");
        raft.shutdown().await;
        assert_eq!(machine.start().await.unwrap().view().state.kv().len(), 1);
    });
}

#[test]
fn a_change_of_the_voters_that_was_left_halfway_is_finished() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        let local_id = Uuid::from_u128(1);
        let voters = std::collections::BTreeSet::from([local_id]);
        let members = BTreeMap::from([(local_id, raft.leader().unwrap().1)]);
        let half = openraft::Membership::new(vec![voters.clone(), voters], members).unwrap();
        raft.inner.raft.append_membership(half, openraft::EntryPayload::Blank, []).await.unwrap();
        let mut metrics = raft.inner.raft.server_metrics();
        let finished = async {
            while metrics.borrow_and_update().membership_config.membership().get_joint_config().len() > 1 {
                metrics.changed().await.unwrap();
            }
        };
        machine.world.timeout(Duration::from_secs(60), finished).await.expect("the second step");
        assert_eq!(raft.voters().len(), 1);
    });
}

#[test]
fn what_was_decided_in_another_term_is_not_proposed() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        let term = raft.leads_in().expect("it has written, so it is a ready leader");
        assert_eq!(raft.propose_in(term, set("a", "2")).await.unwrap().reply, Ok(CommandReply::Done(true)));
        for other in [term - 1, term + 1] {
            let refused = raft.propose_in(other, set("a", "3")).await.unwrap_err();
            assert_eq!(refused, no_leader(), "term {other}");
        }
        assert_eq!(get(&raft, "a").await.as_deref(), Some("2"));
        raft.shutdown().await;

        let raft = machine.start().await.unwrap();
        raft.leads_no_more_in(None).await;
        assert!(raft.leads_in() > Some(term), "a restart begins another term");
        assert_eq!(raft.propose_in(term, set("a", "4")).await, Err(no_leader()));
    });
}

#[test]
fn a_question_is_answered_by_the_layer_above_for_as_long_as_it_is_there() {
    struct Echo;
    #[async_trait::async_trait]
    impl LeaderRequestHandler for Echo {
        async fn handle_leader_request(&self, request: bytes::Bytes) -> Result<bytes::Bytes> {
            if request.is_empty() { Err(Error::Request("empty".into())) } else { Ok(request) }
        }
    }
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.linearizable().await.unwrap();
        let echo: Arc<dyn LeaderRequestHandler> = Arc::new(Echo);
        raft.serve(&echo);
        assert_eq!(raft.request_leader("hi".into()).await.unwrap(), "hi");
        assert_eq!(
            raft.request_leader("".into()).await,
            Err(Error::Request("empty".into())),
            "a refusal is not asked again"
        );
        assert!(raft.confirmed().await.is_ok(), "the round was its own");
        drop(echo);
        assert_eq!(raft.handle_leader_request("hi".into()).await, Err(no_leader()));
    });
}

/// The simulator found this bug. A delayed message brought back a server that had been removed.
#[test]
fn a_server_that_was_removed_is_not_brought_back_by_a_late_word_of_its_new_address() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.linearizable().await.unwrap();
        let (id, member) = (Uuid::from_u128(2), RaftNodeInfo { name: "two".into(), address: "127.0.0.1:8301".into() });
        let join = |moves| JoinRequest { id, member: member.clone(), moves };
        let servers = || raft.local_servers().len();
        assert!(raft.join_as_leader(join(true)).await.unwrap_err().to_string().contains("was removed"));
        assert_eq!(servers(), 1);
        raft.join_as_leader(join(false)).await.unwrap();
        assert_eq!(servers(), 2);
        let moved =
            JoinRequest { member: RaftNodeInfo { address: "127.0.0.1:8302".into(), ..member.clone() }, ..join(true) };
        raft.join_as_leader(moved.clone()).await.unwrap();
        assert_eq!(servers(), 2, "the same server at another address");
        raft.remove_as_leader(id).await.unwrap();
        assert!(raft.join_as_leader(moved).await.is_err());
        assert_eq!(servers(), 1);
    });
}

/// Older versions believed any term, and could store such a vote.
#[test]
fn a_vote_in_the_last_term_of_all_does_not_make_a_server_useless() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        let (send, saved) = tokio::sync::oneshot::channel();
        let vote = crate::storage::wal::WalVote { term: u64::MAX, candidate: 666, committed: false };
        raft.inner.wal.save_vote(vote, Box::new(|result| drop(send.send(result))));
        saved.await.unwrap().unwrap();
        raft.shutdown().await;
        for life in 2..5 {
            let raft = machine.start().await.unwrap();
            raft.submit(None, set("a", &life.to_string())).await.unwrap();
            raft.shutdown().await;
        }
    });
}

/// An entry with an unknown command, as a newer version would write it.
#[test]
fn an_entry_of_a_newer_version_stops_a_server_with_the_cure_and_stays() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Newer {
        time: crate::state::LogTime,
        request: Option<RequestId>,
        command: u32,
    }
    impl codec::Stored for Newer {
        const NAME: &'static str = <CommandEntry as codec::Stored>::NAME;
        const VERSION: u8 = <CommandEntry as codec::Stored>::VERSION;
    }
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        let newer = Newer { time: raft.view().state.log_time(), request: None, command: 250 };
        let write = raft.inner.raft.client_write(Proposal(codec::encode(&newer).unwrap().into()));
        let (_, failed) = futures_util::join!(write, raft.failed());
        let last = raft.inner.wal.last();
        raft.shutdown().await;
        // The server can find the entry while it starts, or right after.
        let again = match machine.start().await {
            Err(error) => error,
            Ok(raft) => {
                let error = raft.failed().await;
                raft.shutdown().await;
                error
            }
        };
        for error in [failed, again] {
            assert!(
                matches!(&error, Error::Operator(text) if text.starts_with("raft entry") && text.contains("start the version")),
                "{error}"
            );
        }
        let wal = Wal::open(&machine.world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
        let kept = wal.entries(last.unwrap().index, last.unwrap().index + 1);
        assert_eq!(kept[0].at, last.unwrap(), "nothing is lost");
    });
}
