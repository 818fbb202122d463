//! `absent_host_ttl`: revokes the client agents that are gone, so that autoscaling leaves no credentials behind.
//!
//! Every server measures absences in memory, so an election loses none, and a restart can only delay a revocation.

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

use crate::state::enrollment::{EnrollmentChange, HostRow};
use crate::state::{Command, CommandReply, State};
use crate::store::{ReadOptions, Store};
use crate::world::Instant;

/// The time between two searches for the hosts that `absent_host_ttl` revokes.
const HOST_EXPIRY_POLL: Duration = Duration::from_secs(30);

/// Runs until it is dropped.
pub(super) async fn run(store: Store, ttl: Duration) {
    let world = store.world();
    let mut absent_since = BTreeMap::<Uuid, Instant>::new();
    loop {
        world.sleep(HOST_EXPIRY_POLL).await;
        // No host can return to a cluster without a leader, so a failed read restarts all absences.
        let read = store.read_once(&ReadOptions::default(), absent_hosts).await;
        let hosts = read.ok().and_then(|reply| reply.value).unwrap_or_default();
        let now = world.clock.now();
        let earlier = std::mem::take(&mut absent_since);
        for HostRow { name, accessor, .. } in hosts {
            let since = earlier.get(&accessor).copied().unwrap_or(now);
            absent_since.insert(accessor, since);
            let Some(term) = store.raft().leads_in().filter(|_| now.since(since) >= ttl) else { continue };
            let command = Command::Enrollment(EnrollmentChange::ExpireHost { name: name.clone(), accessor }.into());
            match store.raft().propose_in(term, command).await.map(|response| response.reply) {
                Ok(Ok(CommandReply::Done(true))) => {
                    tracing::info!(node = %name, "revoked a host after absent_host_ttl")
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(node = %name, %error, "cannot revoke an absent host; trying again"),
            }
        }
    }
}

fn absent_hosts(state: &State) -> Vec<HostRow> {
    state.enrolled_hosts().filter(|host| !host.server && state.catalog().node(&host.name).is_none()).cloned().collect()
}
