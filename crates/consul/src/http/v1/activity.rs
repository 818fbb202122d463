//! `/v1/agent/activity`: the number of reads and writes in the past, and the time of each index.

use std::sync::Mutex;
use std::time::Duration;

use http::{HeaderMap, Method};

use crate::api::json;
use crate::api::summary::Moment;
use crate::http::parameters::number;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply;
use crate::http::{HandlerResult, HttpContext, ServerCall};
use crate::limits::ACTIVITY_MOMENTS;
use crate::opaque::Opaque;
use crate::store::Store;
use crate::sync::MutexExt;

/// How often a node samples its read and write counts for the web UI.
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: "/v1/agent/activity",
    docs: "Lists periodic samples of the number of reads, the number of writes and the newest index.",
    parameters: &[&[number("since", "Only samples after this time, in milliseconds since 1970.")]],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Agent(AccessLevel::Read)],
    by: ServedBy::Server,
    handler: Handler::Server(|call, _| boxed(get(call))),
}];

/// The remembered moments, oldest first. Older moments are thinned out.
#[derive(Default)]
pub struct ActivityHistory(Mutex<Vec<Moment>>);

impl ActivityHistory {
    fn note(&self, moment: Moment) {
        // No code panics while it holds this lock.
        let mut moments = self.0.locked();
        moments.push(moment);
        if moments.len() > ACTIVITY_MOMENTS {
            // Drop every second moment of the older half.
            let mut position = 0;
            moments.retain(|_| {
                position += 1;
                position > ACTIVITY_MOMENTS / 2 || position % 2 == 1
            });
        }
    }

    /// About when this server first had a revision, in milliseconds since 1970. 0 if that was before its start.
    pub fn time_of(&self, revision: u64, now: u64) -> u64 {
        let moments = self.0.locked();
        match moments.partition_point(|moment| moment.index < revision) {
            0 => 0,
            first => moments.get(first).map_or(now, |moment| moment.time),
        }
    }

    fn since(&self, time: u64) -> Vec<Moment> {
        let moments = self.0.locked();
        moments[moments.partition_point(|moment| moment.time <= time)..].to_vec()
    }
}

/// Notes the activity of the node, until the server stops.
pub async fn note(context: Opaque<HttpContext>, store: Store) {
    let world = context.world.clone();
    loop {
        let metrics = store.metrics();
        context.activity.note(Moment {
            time: world.clock.wall().0,
            index: metrics.index,
            writes: metrics.raft.committed.index,
            reads: context.traffic.reads() + context.node.dns.read().times,
        });
        tokio::select! {
            biased;
            () = world.sleep(ACTIVITY_INTERVAL) => {}
            () = context.stopped() => return,
        }
    }
}

/// `GET /v1/agent/activity`
pub async fn get(call: ServerCall) -> HandlerResult {
    let moments = call.context.activity.since(call.query.index("since")?.unwrap_or(0));
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&moments, call.style())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_long_ago_is_remembered_in_fewer_moments_and_never_forgotten() {
        let activity = ActivityHistory::default();
        let max = ACTIVITY_MOMENTS as u64;
        for time in 1..=10 * max {
            activity.note(Moment { time, index: time, writes: 0, reads: 0 });
        }
        let times: Vec<u64> = activity.since(0).iter().map(|moment| moment.time).collect();
        assert!(times.len() <= ACTIVITY_MOMENTS && times.is_sorted());
        assert_eq!(times[0], 1);
        let newest: Vec<u64> = (10 * max - max / 4..=10 * max).collect();
        assert!(times.ends_with(&newest), "the newest are all there");
        assert_eq!(activity.since(10 * max - 1).len(), 1);
    }
}
