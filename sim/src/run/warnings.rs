//! Checks the warnings and errors in the logs of the nodes: no request meets a bug, no view gets a wrong delta, and
//! autopilot removes no server without a cause (N6).
//!
//! Autopilot may remove a server only with `cleanup_dead_servers`, and at least `server_stabilization_time` after the
//! first fault that could make the server unreachable.

use std::time::Duration;

use crate::node::SimNode;
use crate::trace;
use crate::workload::SharedRunState;

/// Looks at the lines since the last call.
pub fn evaluate(shared: &SharedRunState, now: Duration) {
    for (host, line) in trace::take_warnings() {
        // A view that fails forwards its queries, so no client would notice.
        if line.contains("because of a bug") || line.contains("a view has failed") {
            shared.contradict("bug", format!("{host} logs: {line}"));
        }
        for node in shared.hosts.iter().filter(|node| line.contains(&format!("name {} is taken", node.machine.name))) {
            shared.machines.shadow(node.ip);
        }
        if line.contains("autopilot a server is removed")
            && let Some(server) =
                shared.hosts.iter().find(|node| line.ends_with(&format!(" name={}", node.machine.name)))
        {
            shared.machines.remove(server.ip);
            if let Err(reason) = may_remove(shared, server, now) {
                shared.contradict("N6", format!("autopilot on {host} removes {}, {reason}", server.machine.name));
            }
        }
    }
}

fn may_remove(shared: &SharedRunState, server: &SimNode, now: Duration) -> Result<(), String> {
    let settings = shared.setup.autopilot();
    match shared.machines.unreachable_since(server.ip) {
        _ if server.is_revoked() => Ok(()),
        _ if !settings.cleanup => Err("although cleanup_dead_servers is off".into()),
        None => Err("which the others could reach all the time".into()),
        // The leader's clock may be fast.
        Some(since) if now - since < settings.stabilization.mul_f64(0.99) => {
            Err(format!("which was well {:?} ago, within server_stabilization_time", now - since))
        }
        Some(_) => Ok(()),
    }
}
