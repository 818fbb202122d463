//! A follower catches up over a slow link, if the link is faster than the writes.
//!
//! The limits of the log are 64 times smaller in such a run, so a state of 3 MB behaves like one of 200 MB. A follower
//! misses more log than the leader keeps for it, and returns over a link of which the writes take half. So during its
//! snapshot the log grows by more than a leader keeps for an idle follower. A leader that purges this log must send one
//! snapshot after the other.
//!
//! The follower must catch up within 60 s and with at most one snapshot, and no write may fail. The planted bug for
//! this check is `snapshots-loop`.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::Method;
use quorate_base::probe;
use serde_json::Value;

use super::isolation;
use crate::reached;
use crate::trace;
use crate::workload::http::{Reply, mismatch};
use crate::workload::{CalmCluster, MachineAction, WorkloadClient};

const VALUE_BYTES: usize = 50_000;
/// The values in the state, and those in the log that the follower misses.
const STORED: usize = 60;
const MISSED: usize = 30;
/// Longer than a leader counts a follower as catching up, and than it takes to note the position of one.
const AT_REST: Duration = Duration::from_secs(32);
const NOTICED: Duration = Duration::from_millis(1_500);
const WRITES_PER_SECOND: u32 = 6;
const LINK_BYTES_PER_SECOND: u64 = 2 * WRITES_PER_SECOND as u64 * VALUE_BYTES as u64;
/// The link needs 10 s. The rest is for the connections that the outage broke, and for the rows of other clients.
const DEADLINE: Duration = Duration::from_secs(60);

pub async fn audit(calm: &CalmCluster) -> Result<(), String> {
    let nodes = isolation::settle(calm, &mut calm.client()).await?;
    let [leader, follower, ..] = nodes[..] else { return Err("the cluster has no follower".into()) };
    let switch = |switch| calm.shared.machines.switch(follower.ip(), switch);
    let mut writer = calm.client_of(leader);
    for number in 0..STORED {
        writer.put(&format!("/v1/kv/catch-up/data/{number}"), value()).await?;
    }
    // A leader keeps much more log for a follower that it has just seen advancing.
    calm.world.sleep(AT_REST).await;
    switch(MachineAction::Off);
    calm.world.sleep(NOTICED).await;
    for _ in 0..MISSED {
        grow_log(&mut writer).await?;
    }
    switch(MachineAction::Throttle(Some(LINK_BYTES_PER_SECOND)));
    switch(MachineAction::On);
    write_until_caught_up(calm, &mut writer, follower).await?;
    switch(MachineAction::Throttle(None));
    Ok(())
}

/// The follower has caught up when it is at most a second behind.
async fn write_until_caught_up(
    calm: &CalmCluster,
    writer: &mut WorkloadClient,
    follower: SocketAddr,
) -> Result<(), String> {
    let began = trace::now();
    let earlier_snapshots = reached::count(reached::SNAPSHOT);
    let mut reader = calm.client_of(follower);
    loop {
        let round = trace::now();
        let marker = format!("/v1/kv/catch-up/marker/{}", round.as_millis());
        writer.put(&marker, Value::Null).await?;
        for nth in 1..=WRITES_PER_SECOND {
            grow_log(writer).await?;
            let next = round + Duration::from_secs(1) * nth / WRITES_PER_SECOND;
            calm.world.sleep(next.saturating_sub(trace::now())).await;
        }
        let read = format!("{marker}?stale");
        // A longer wait would pause the writes.
        let reply = reader.send(Method::GET, &read, "", Duration::from_millis(250)).await;
        let snapshots = reached::count(reached::SNAPSHOT) - earlier_snapshots;
        let waited = trace::now() - began;
        if snapshots > 1 || waited > DEADLINE {
            let details = mismatch(&format!("GET {read}"), "200, after at most one snapshot", reply);
            return Err(format!(
                "after {waited:.0?} and {snapshots} snapshots, {follower} has not caught up, although its link is twice as \
                 fast as the writes{details}"
            ));
        }
        if matches!(reply, Reply::Response { status: 200, .. }) {
            if snapshots == 1 {
                probe!("a snapshot and the log after it pass a slow link");
            }
            return Ok(());
        }
    }
}

/// A comparison that fails adds to the log, and not to the state.
async fn grow_log(writer: &mut WorkloadClient) -> Result<(), String> {
    let written = writer.put("/v1/kv/catch-up/load?cas=1", value()).await;
    written.map(drop).map_err(|reason| format!("R9: while a follower is behind, {reason}"))
}

fn value() -> Value {
    "x".repeat(VALUE_BYTES).into()
}
