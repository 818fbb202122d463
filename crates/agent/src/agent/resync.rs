//! Starts anti-entropy anew when a client agent follows another cluster. The indexes of the old one mean nothing
//! there, so a blocking query would miss all changes until its timeout.

use tokio::sync::watch;

use super::{AgentInner, anti_entropy};
use crate::opaque::Opaque;

pub(super) async fn run(agent: Opaque<AgentInner>, cluster_changes: Option<watch::Receiver<()>>) {
    let Some(mut changes) = cluster_changes else { return anti_entropy::watch_catalog(agent).await };
    loop {
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            () = anti_entropy::watch_catalog(agent.clone()) => return,
        }
    }
}
