//! Sends the coordinate of this node to the cluster when it has changed.

use std::time::Duration;

use super::AgentInner;
use super::local::Credential;
use super::servers::SyncError;
use crate::coordinate::Coordinate;
use crate::gossip::Gossip;
use crate::limits;
use crate::opaque::Opaque;
use crate::world::{Instant, ProblemKind};

/// How often an agent sends its network coordinate to the servers, if the coordinate has changed. Less often in large
/// clusters, because of `COORDINATES_PER_SECOND`. As in Consul.
const COORDINATE_UPDATE: Duration = Duration::from_secs(15);
/// How often an agent resends an unchanged coordinate, which a failed leader may have lost.
const COORDINATE_REFRESH: Duration = Duration::from_secs(5 * 60);

/// Runs until the agent stops.
pub(super) async fn send_updates(agent: Opaque<AgentInner>, gossip: Gossip) {
    let mut last_sent: Option<(Coordinate, Instant)> = None;
    loop {
        // The more agents there are, the less often each sends, so that the load of the leader does not grow.
        let interval = Duration::from_secs(gossip.members().len() as u64 / limits::COORDINATES_PER_SECOND);
        let pause = COORDINATE_UPDATE.max(interval);
        let jitter = Duration::from_nanos(agent.world.entropy.below(pause.as_nanos() as u64 / 4));
        agent.world.sleep(pause + jitter).await;
        let (Some(at), now) = (gossip.coordinate(), agent.world.clock.now()) else { continue };
        let old = |(said, when): (Coordinate, Instant)| at.has_moved(&said) || now.since(when) >= COORDINATE_REFRESH;
        if last_sent.is_none_or(old) {
            let token = Credential::AGENT.resolve(&agent.tokens);
            match agent.servers.update_coordinate(&agent.node.name, at, &token).await {
                Ok(()) => {
                    last_sent = Some((at, now));
                    agent.world.problems().resolve(ProblemKind::SyncRefused, "coordinate");
                }
                Err(SyncError::Denied(reason)) => {
                    let cause = format!("{reason}; {}", Credential::AGENT.cure(&agent.tokens));
                    agent.world.problems().report(ProblemKind::SyncRefused, "coordinate", cause);
                }
                Err(error) => tracing::debug!(%error, "cannot send the coordinate of this node"),
            }
        }
    }
}
