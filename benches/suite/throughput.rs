//! Measures the durable writes a second of one server and of three. A write counts when a majority has synced it to disk.
//!
//! The clients run on the same machine as the servers, and take some of its CPU time.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use criterion::{Criterion, SamplingMode, Throughput, criterion_group};
use futures_util::future::join_all;
use quorate::client::http::Http;
use quorate::client::kv::PutOptions;

use crate::cluster::Cluster;

/// Each sends its next write when the last one is acknowledged.
const CLIENTS: usize = 64;
const KEYS: u64 = 10_000;
const VALUE_BYTES: usize = 256;
/// Of one iteration. Its last writes leave some clients idle, so there are many more writes than clients.
const WRITES: u64 = 4_096;

/// Takes the next number until there is none below `end`. Each value differs, so that every write changes its key.
async fn write_until(client: &Http, next: &Cell<u64>, end: u64) {
    while next.get() < end {
        let number = next.replace(next.get() + 1);
        let (key, value) = (format!("bench/{}", number % KEYS), Bytes::from(format!("{number:VALUE_BYTES$}")));
        assert!(client.kv_put(&key, value, &PutOptions::default()).await.expect("the write succeeds"));
    }
}

fn durable_writes(c: &mut Criterion) {
    let mut group = c.benchmark_group("durable_writes");
    group.throughput(Throughput::Elements(WRITES)).sampling_mode(SamplingMode::Flat);
    group.sample_size(10).measurement_time(Duration::from_secs(10));
    for (name, size) in [("one_server", 1), ("three_servers", 3)] {
        // Criterion calls the closure for each sample, and not at all if the benchmark is filtered out.
        let (mut running, next) = (None, Cell::new(0));
        group.bench_function(name, |b| {
            let (clients, cluster) = running.get_or_insert_with(|| {
                let cluster = Cluster::start(size);
                (Vec::from_iter((0..CLIENTS).map(|_| cluster.client())), cluster)
            });
            b.iter(|| {
                let end = next.get() + WRITES;
                cluster.runtime.block_on(join_all(clients.iter().map(|client| write_until(client, &next, end))));
            });
        });
    }
    group.finish();
}

criterion_group!(benches, durable_writes);
