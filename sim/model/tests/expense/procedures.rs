//! Runs a restart, a snapshot, a new leader, a backup and a restore, with N and with 10 N rows in every table.
//!
//! The longest step must not grow with the rows, and the memory may grow only by the copies of the state that are planned.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_testkit::machine::Site;

use crate::client::Client;
use crate::findings::Findings;
use crate::meter::{Cost, measure};
use crate::requests::STEP_VISITS;
use crate::script::{self, Step};
use crate::server::Server;
use crate::{MIB, inventory};

/// With N rows, the batches of a step must be full already.
const BATCH_DIVISOR: usize = 16;
/// The longest step may double, and have so many more visits.
const STEP_TOLERANCE: u64 = 200;
/// For buffers that N rows do not fill, of the servers and of the network.
const SLACK: usize = 4 * MIB;
/// What decoding one part of a backup takes for a moment. It does not grow further, but N rows do not fill a part.
const DECODED_PART: usize = 9 * MIB;

struct Run {
    /// The name, the cost, and how many more copies of the state all servers together may hold.
    procedures: Vec<(&'static str, Cost, f64)>,
    /// The memory of one copy.
    state: usize,
    rows: BTreeMap<u8, usize>,
}

async fn run_with(site: &Arc<Site>, tenths: usize) -> Run {
    let [first, second, third] = ["s1", "s2", "s3"].map(|name| Server::new(site, name, BATCH_DIVISOR));
    first.start(&[]).await;
    let client = Client::new(&first);
    client.load(&Vec::from_iter(script::data("rows").iter().map(|step| step.scaled(tenths)))).await;
    // These refused writes push the rows out of the log, so the next server needs a snapshot.
    for _ in 0..20 {
        client.load(&[Step::parse("2 PUT /v1/kv/filler?cas=1 <x:500000>")]).await;
        first.sleep(0.5).await;
    }
    drop(client);
    first.sleep(40.0).await;

    first.stop().await;
    let (restart, ()) = measure(first.start(&[])).await;
    let (snapshot, ()) = measure(second.start(&[])).await;
    assert!(!snapshot.commands.contains("QuerySet"), "the second server has got the log, and no snapshot");
    third.start(&[]).await;
    let mut rows = BTreeMap::new();
    first.store().read_local(|state| state.rows(&mut |row| *rows.entry(row.table).or_default() += 1));

    let client = Client::new(&first);
    let procedure = async |line| {
        client.load(&[Step::parse(line)]).await;
        first.sleep(5.0).await;
    };
    let (new_leader, ()) = measure(procedure("POST /v1/operator/raft/transfer-leader")).await;
    assert!(!first.store().leads(), "the leader has not changed");
    let (backup, ()) = measure(procedure("GET /v1/snapshot")).await;
    let archive = client.fetch("GET", "/v1/snapshot", Bytes::new()).await;
    let (restore, ()) = measure(async {
        client.fetch("PUT", "/v1/snapshot", archive.clone()).await;
        first.sleep(5.0).await;
    })
    .await;
    assert!(restore.commands.contains("Restore"), "no server has applied the restore");
    drop(client);
    for server in [&first, &second, &third] {
        server.stop().await;
    }
    let state = restart.retained;
    let procedures = vec![
        ("a restart", restart, 1.25),
        ("a snapshot", snapshot, 1.25),
        ("a new leader", new_leader, 0.25),
        ("a backup", backup, 0.0),
        ("a restore", restore, 3.0 * 1.25),
    ];
    Run { procedures, state, rows }
}

pub fn run() -> Findings {
    let [small, large] = [1, 10].map(|tenths| {
        let (runtime, site) = Site::new(1);
        runtime.block_on(Box::pin(run_with(&site, tenths)))
    });
    let mut findings = Findings::default();
    for (table, name) in inventory::tables() {
        let [few, many] = [&small, &large].map(|run| run.rows.get(&table).copied().unwrap_or(0));
        if many <= few * 3 {
            findings.add(
                format!("coverage of {name}"),
                0,
                format!("it has {few} and {many} rows: add some to data.txt"),
            );
        }
    }
    let more_state = large.state - small.state;
    println!("a server has {} KiB with N rows, and {} KiB with 10 N", small.state >> 10, large.state >> 10);
    for ((name, small, _), (_, large, copies)) in small.procedures.iter().zip(&large.procedures) {
        let ((few, _), (many, thread)) = (small.step, large.step);
        let step = format!("the longest step has {few} and {many} visits, on {thread}");
        let memory = format!("the peak is {} and {} KiB", small.peak >> 10, large.peak >> 10);
        println!("{name}: {step}; {memory}");
        if many > STEP_VISITS.min(2 * few + STEP_TOLERANCE) {
            findings.add(format!("step of {name}"), many, step);
        }
        let slack = SLACK + if large.commands.contains("Restore") { DECODED_PART } else { 0 };
        if large.peak > small.peak + (more_state as f64 * copies) as usize + slack {
            let what = format!("{memory}, for {} KiB more state", more_state >> 10);
            findings.add(format!("memory of {name}"), large.peak as u64 >> 10, what);
        }
        if let Some((visits, estimate, command)) = &large.underestimated {
            let what = format!("{command} has {visits} visits and an estimate of {estimate}");
            findings.add(format!("estimate of {name}"), *visits, what);
        }
    }
    findings
}
