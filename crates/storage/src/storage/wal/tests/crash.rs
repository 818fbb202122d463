//! Random changes and random crashes.
//!
//! The model is a list of states, and each record leads to the next one. After a crash, the log must be in one of the
//! states from the last acknowledged one to the last requested one. So no acknowledged change is lost, no change is
//! incomplete, and nothing appears that nobody has written.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt;
use proptest::prelude::*;
use quorate_testkit::disk::Overwrite;

use super::super::WalVote;
use super::*;

#[derive(Debug, Clone)]
enum Step {
    /// Appends this number of entries of about this size, in one call.
    Append(u64, usize),
    Vote(u64),
    /// Removes this number of entries from the end.
    Truncate(u64),
    /// Removes this number of entries from the start. Can go beyond the end.
    Purge(u64),
    Committed,
    /// Waits until everything is acknowledged.
    Flush,
    /// Lets the other tasks run for a while.
    Turns(u8),
    /// The machine stops after this number of disk operations.
    StopIn(u64),
    FailSync(u64),
    Full(bool),
    /// Not even the present segment has space.
    Exhaust(Overwrite),
    Kill,
    PowerLoss,
    Close,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        12 => (0..6u64, prop_oneof![0..40usize, 200..1500usize]).prop_map(|(count, size)| Step::Append(count, size)),
        3 => (1..100u64).prop_map(Step::Vote),
        2 => (0..8u64).prop_map(Step::Truncate),
        3 => (0..30u64).prop_map(Step::Purge),
        2 => Just(Step::Committed),
        3 => Just(Step::Flush),
        6 => (0..40u8).prop_map(Step::Turns),
        2 => (0..40u64).prop_map(Step::StopIn),
        1 => (0..10u64).prop_map(Step::FailSync),
        1 => any::<bool>().prop_map(Step::Full),
        1 => prop_oneof![Just(Overwrite::FailsAtWrite), Just(Overwrite::FailsAtSync)].prop_map(Step::Exhaust),
        1 => Just(Step::Kill),
        3 => Just(Step::PowerLoss),
        1 => Just(Step::Close),
    ];
    prop::collection::vec(step, 1..120)
}

#[derive(Debug, Clone, PartialEq, Default)]
struct State {
    vote: Option<WalVote>,
    purged: Option<LogPosition>,
    entries: Vec<LogEntry>,
}

impl State {
    fn of(wal: &Wal) -> State {
        State { vote: wal.vote(), purged: wal.purged(), entries: wal.entries(0, u64::MAX) }
    }

    fn last(&self) -> Option<LogPosition> {
        self.entries.last().map(|entry| entry.at).or(self.purged)
    }
}

/// The log, and the states that it can have after a crash.
struct Run {
    disk: FaultyDisk,
    wal: Wal,
    states: Vec<State>,
    /// The last acknowledged state.
    acked: Arc<AtomicUsize>,
    asked: usize,
    completed: Arc<AtomicUsize>,
    committed: Option<LogPosition>,
    term: u64,
}

impl Run {
    async fn new(seed: u64) -> Run {
        let disk = FaultyDisk::new(seed);
        let wal = open(&disk).await.unwrap();
        let (acked, completed) = Default::default();
        Run { disk, wal, states: vec![State::default()], acked, asked: 0, completed, committed: None, term: 1 }
    }

    fn now(&self) -> State {
        self.states.last().unwrap().clone()
    }

    /// The callback of a change that leads to the newest state.
    fn done(&mut self) -> WalWriteCallback {
        let (state, acked, completed) = (self.states.len() - 1, self.acked.clone(), self.completed.clone());
        self.asked += 1;
        let number = self.asked;
        Box::new(move |result| {
            assert_eq!(completed.fetch_add(1, Ordering::Relaxed) + 1, number, "callbacks out of order");
            if result.is_ok() {
                acked.store(state, Ordering::Relaxed);
            }
        })
    }

    async fn step(&mut self, step: Step) {
        let failed = self.wal.failure().is_some();
        let mut state = self.now();
        match step {
            Step::Append(count, size) if !failed => {
                let mut entries = Vec::new();
                for _ in 0..count {
                    let index = state.last().map_or(0, |last| last.index + 1);
                    // All entries have different bytes.
                    let mut bytes = format!("{}-{index}-{}", self.term, self.states.len()).into_bytes();
                    bytes.resize(size.max(bytes.len()), bytes[0]);
                    entries.push(entry(self.term, index, bytes));
                    state.entries.extend(entries.last().cloned());
                    self.states.push(state.clone());
                }
                let done = self.done();
                self.wal.append(entries, done);
            }
            Step::Vote(term) if !failed => {
                let vote = WalVote { term, candidate: 3, committed: term % 2 == 0 };
                self.states.push(State { vote: Some(vote), ..state });
                let done = self.done();
                self.wal.save_vote(vote, done);
            }
            Step::Truncate(count) if !failed => {
                // Raft never truncates committed entries.
                let committed =
                    state.entries.iter().filter(|entry| Some(entry.at.index) <= self.committed.map(|at| at.index));
                let keep = state.entries.len().saturating_sub(count as usize).max(committed.count());
                state.entries.truncate(keep);
                self.term += 1;
                let after = state.last().map(|last| last.index);
                self.states.push(state);
                let done = self.done();
                self.wal.truncate_after(after, done);
            }
            Step::Purge(count) if !failed => {
                let from = state.purged.map_or(0, |purged| purged.index + 1);
                let upto =
                    state.entries.get(count as usize).map_or(position(self.term, from + count), |entry| entry.at);
                state.entries.retain(|entry| entry.at.index > upto.index);
                self.states.push(State { purged: Some(upto), ..state });
                let done = self.done();
                self.wal.purge(upto, done);
            }
            Step::Committed if !failed => {
                self.committed = state.last();
                self.wal.save_committed(self.committed);
            }
            Step::Flush => self.flush().await,
            Step::Turns(count) => {
                for _ in 0..count {
                    tokio::task::yield_now().await;
                }
            }
            Step::StopIn(calls) => self.disk.set_faults(|faults| faults.stop_in = Some(calls)),
            Step::FailSync(syncs) => self.disk.set_faults(|faults| faults.fail_sync_in = Some(syncs)),
            Step::Full(full) => self.disk.set_faults(|faults| faults.capacity = full.then_some(3 * SEGMENT as u64)),
            Step::Exhaust(overwrite) => {
                self.disk.set_faults(|faults| (faults.full, faults.overwrite) = (true, overwrite))
            }
            Step::Kill => self.crash(FaultyDisk::kill).await,
            Step::PowerLoss => self.crash(FaultyDisk::power_loss).await,
            Step::Close => {
                self.flush().await;
                self.wal.close().await;
                self.crash(FaultyDisk::power_loss).await;
            }
            _ => {}
        }
        if self.wal.failure().is_none() {
            assert_eq!(State::of(&self.wal), self.now());
        }
    }

    async fn flush(&self) {
        let mut turns = 0;
        while self.completed.load(Ordering::Relaxed) < self.asked {
            turns += 1;
            assert!(turns < 100_000, "the log hangs");
            self.disk.set_faults(|faults| (faults.capacity, faults.full) = (None, false));
            if self.disk.faults().stop_in == Some(0) {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Crashes the machine and starts it again. It can crash again while it starts.
    async fn crash(&mut self, down: impl Fn(&FaultyDisk)) {
        down(&self.disk);
        let again = self.disk.names().len() as u64 + self.states.len() as u64;
        if again.is_multiple_of(3) {
            self.disk.set_faults(|faults| faults.stop_in = Some(again % 17));
            let _ = open(&self.disk).await;
            down(&self.disk);
        }
        self.wal = open(&self.disk).await.expect("a crash never damages the log");
        let recovered = State::of(&self.wal);
        let allowed = &self.states[self.acked.load(Ordering::Relaxed)..];
        assert!(allowed.contains(&recovered), "found {recovered:?}\nallowed {allowed:?}");
        let committed = self.wal.committed().map(|at| at.index);
        assert!(committed <= self.committed.map(|at| at.index) && committed <= recovered.last().map(|at| at.index));
        self.states = vec![recovered];
        self.committed = self.wal.committed();
        (self.acked, self.asked, self.completed) = Default::default();
        self.term += 1;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn after_any_crash_the_log_holds_what_was_acknowledged_and_nothing_else_than_was_asked(
        seed in any::<u64>(),
        steps in steps(),
    ) {
        block_on(async {
            let mut run = Run::new(seed).await;
            for step in steps {
                run.step(step).await;
            }
            run.flush().await;
            run.crash(FaultyDisk::power_loss).await;
            // There must be no more files than the needed segments, the next one, and two spare ones.
            settle().await;
            let bytes = run.wal.bytes() as usize;
            let names = run.disk.names();
            prop_assert!(names.len() <= 6 + 4 * bytes / SEGMENT, "{bytes} bytes in {names:?}");
            Ok(())
        })?;
    }
}

/// The next batch is small, so it goes into the segment before the torn one, and has the same number.
#[test]
fn a_torn_batch_in_a_new_segment_is_no_damage_after_the_log_has_gone_on() {
    block_on(async {
        let mut run = Run::new(1251774174805501720).await;
        for step in [
            Step::Append(4, 0),
            Step::Append(5, 260),
            Step::Append(1, 341),
            Step::Turns(6),
            Step::Append(2, 0),
            Step::PowerLoss,
            Step::Append(1, 0),
            Step::Kill,
            Step::Append(2, 23),
            Step::Close,
            Step::Vote(1),
            Step::Vote(1),
            Step::Append(5, 663),
            Step::Purge(0),
            Step::Append(5, 331),
            Step::Append(1, 17),
            Step::Append(2, 25),
            Step::Turns(4),
            Step::Append(0, 0),
            Step::Append(5, 23),
            Step::Append(2, 1069),
            Step::Append(0, 0),
            Step::Vote(1),
            Step::Exhaust(Overwrite::FailsAtWrite),
            Step::Append(2, 828),
            Step::Turns(8),
            Step::Kill,
            Step::Exhaust(Overwrite::FailsAtSync),
            Step::Append(0, 0),
            Step::Turns(29),
            Step::Turns(19),
            Step::PowerLoss,
        ] {
            run.step(step).await;
        }
    });
}

/// Some entries need a larger segment.
fn content(index: u64) -> Vec<u8> {
    vec![index as u8; if index % 5 == 2 { SEGMENT } else { 9000 }]
}

/// Fills segments, purges them, and fills reused ones, until the machine stops. Returns the last acknowledged index.
async fn recycle(wal: &Wal) -> Option<u64> {
    let mut acked = None;
    let from = wal.last().map_or(0, |last| last.index + 1);
    for index in from..from + 5 {
        let (done, result) = waiter();
        wal.append(vec![entry(1, index, content(index))], done);
        // This can wait for ever, because a stopped machine makes no room.
        settle().await;
        if let Some(Ok(())) = result.now_or_never() {
            acked = Some(index);
        }
        if index % 2 == 1 {
            wal.purge(position(1, index - 1), Box::new(|_| ()));
            settle().await;
        }
    }
    acked
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_power_loss_at_any_call_to_the_disk_leaves_a_log_that_can_go_on() {
    let mut calls = 0;
    for stop in 0.. {
        let mut stopped = false;
        for seed in 0..6 {
            block_on(async {
                let disk = FaultyDisk::new(seed);
                let wal = open(&disk).await.unwrap();
                disk.set_faults(|faults| faults.stop_in = Some(stop));
                let acked = recycle(&wal).await;
                stopped = disk.faults().stop_in == Some(0);
                disk.power_loss();
                let wal = open(&disk).await.unwrap();
                assert!(wal.last().map(|last| last.index) >= acked, "call {stop}, seed {seed}");
                // The log must still work, whatever names and files have survived.
                let acked = recycle(&wal).await;
                settle().await;
                disk.power_loss();
                let wal = open(&disk).await.unwrap();
                assert_eq!(wal.last().map(|last| last.index), acked, "call {stop}, seed {seed}");
                for entry in wal.entries(0, u64::MAX) {
                    assert_eq!(entry, super::entry(1, entry.at.index, content(entry.at.index)));
                }
            });
        }
        calls = stop;
        if !stopped {
            break;
        }
    }
    assert!(calls > 40, "{calls} calls");
}
