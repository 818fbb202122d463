//! Scheduled backups: after any faults, each server soon has a backup with a new write, and no more than it should keep.

use std::path::Path;
use std::time::Duration;

use quorate::archive;
use serde_json::Value;

use super::TIMEOUT;
use crate::node::{BACKUPS, SimNode};
use crate::workload::CalmCluster;

/// `backup.interval`
pub const INTERVAL: Duration = Duration::from_secs(3);

pub async fn audit(calm: &CalmCluster, retain: usize) -> Result<(), String> {
    let written: Value = calm.client().get("/v1/kv/backups/ready").await?;
    let index = written[0]["ModifyIndex"].as_u64().ok_or("a key has no index")?;
    for server in calm.shared.hosts.iter().filter(|node| node.is_server() && node.is_member()) {
        let (mut client, retry) = (calm.client_of(server.http_addr()), calm.retry(TIMEOUT));
        let mut attempt = async || {
            let diagnosis: Value = client.get("/v1/agent/problems?details").await?;
            let newest = diagnosis["Details"][0]["Backups"]["Files"][0]["Name"].as_str().unwrap_or_default();
            evaluate(server, newest, index, retain).map_err(|reason| format!("R4: {} {reason}", server.machine.name))
        };
        while retry.again(attempt().await).await? {}
    }
    Ok(())
}

/// Checks that `newest`, the backup that the server reports, exists and includes `index`, and that the server keeps at
/// most `retain` backups.
fn evaluate(server: &SimNode, newest: &str, index: u64, retain: usize) -> Result<(), String> {
    let (disk, directory) = (&server.machine.disk, Path::new(BACKUPS));
    let names = disk.names_in(directory);
    if names.iter().all(|name| name != newest) {
        return Err(format!("reports the backup {newest:?}, and has the files {}", names.join(", ")));
    }
    let bytes = |name: &str| disk.bytes(&directory.join(name));
    let backup = archive::read(&mut &bytes(newest)[..]).map_err(|reason| format!("cannot read {newest}: {reason}"))?;
    if backup.state.revision() < index {
        return Err(format!("has no backup with the index {index}: the newest is {newest}"));
    }
    // The backups of a cluster before its recovery stay.
    let is_own = |name: &&String| {
        archive::read_meta(&bytes(name)).is_some_and(|meta| meta.quorate.cluster == backup.meta.quorate.cluster)
    };
    match names.iter().filter(is_own).count() {
        count if count > retain => Err(format!("keeps {count} backups, and backup.retain is {retain}")),
        _ => Ok(()),
    }
}
