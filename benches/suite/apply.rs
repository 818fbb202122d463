//! Measures applying a write to states of different sizes, comparing two states, and reading a prefix.

use std::cell::LazyCell;
use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group};
use quorate_state::state::{Command, CommandEntry, Key, LogTime, State};

fn set(key: u64, value: &Bytes) -> CommandEntry {
    let key = Key::from(format!("bench/{key:012}").as_str());
    let command = Command::KvSet { key, value: value.clone(), flags: 0, cas: None };
    CommandEntry::new(LogTime(1), command)
}

/// It takes seconds, so a benchmark calls it only if the filter has selected that benchmark.
fn filled(keys: u64, value: &Bytes) -> State {
    let mut state = State::default();
    let mut touched = Vec::new();
    for key in 0..keys {
        state.apply(1, &set(key, value), &mut touched);
        touched.clear();
    }
    state
}

/// Overwrites random keys. Clones the state after every 32 entries, as the server does under load.
fn overwrite(c: &mut Criterion) {
    let mut group = c.benchmark_group("apply/overwrite");
    group.throughput(Throughput::Elements(32)).measurement_time(Duration::from_secs(3));
    let values = [Bytes::from(vec![1; 256]), Bytes::from(vec![2; 256])];
    for keys in [1_000u64, 100_000, 1_000_000] {
        let mut state = None;
        let mut touched = Vec::new();
        let mut next = 0u64;
        group.bench_function(BenchmarkId::from_parameter(keys), |b| {
            let state = state.get_or_insert_with(|| filled(keys, &Bytes::from(vec![0; 256])));
            b.iter(|| {
                let published = state.clone();
                for _ in 0..32 {
                    next = next.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                    black_box(state.apply(
                        1,
                        &set((next >> 33) % keys, &values[(next >> 32) as usize % 2]),
                        &mut touched,
                    ));
                }
                touched.clear();
                published
            });
        });
    }
    group.finish();
}

/// Compares two states, as a checkpoint does. The cost must depend on the number of changes.
fn changes(c: &mut Criterion) {
    let mut group = c.benchmark_group("apply/changes_since");
    group.measurement_time(Duration::from_secs(3)).sample_size(10);
    let older = LazyCell::new(|| filled(1_000_000, &Bytes::from(vec![0; 256])));
    for changed in [1_000u64, 100_000] {
        let newer = LazyCell::new(|| {
            let mut newer = older.clone();
            for key in 0..changed {
                newer.apply(1, &set(key * (1_000_000 / changed), &Bytes::from_static(b"changed")), &mut Vec::new());
            }
            newer
        });
        group.bench_function(BenchmarkId::from_parameter(changed), |b| {
            let (older, newer) = (&*older, &*newer);
            b.iter(|| {
                let mut rows = 0u64;
                newer.changes_since(older, &mut |row| {
                    black_box(row);
                    rows += 1;
                });
                rows
            });
        });
    }
    group.finish();
}

/// The index and the next key of a prefix, which lists and blocking queries read first. The cost must depend on the
/// depth of the tree.
fn newest_under_prefix(c: &mut Criterion) {
    let mut group = c.benchmark_group("read/prefix");
    for keys in [1_000u64, 1_000_000] {
        let state = LazyCell::new(|| filled(keys, &Bytes::from(vec![0; 256])));
        group.bench_function(BenchmarkId::new("index", keys), |b| {
            let state = &*state;
            b.iter(|| state.kv().prefix_index(black_box(b"bench/")))
        });
        group.bench_function(BenchmarkId::new("next", keys), |b| {
            let state = &*state;
            b.iter(|| state.kv().prefix_after(b"bench/", black_box(b"bench/000000000500")).next());
        });
    }
    group.finish();
}

criterion_group!(benches, overwrite, changes, newest_under_prefix);
