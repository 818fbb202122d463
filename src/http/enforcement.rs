//! Tells a client agent without `acl.enabled` whether it must check tokens all the same, because its cluster does.
//!
//! The agent asks the servers in the background, and persists a yes. So requests do not depend on the servers in a
//! cluster without access control, and a restart during an outage does not open an agent in a cluster that has it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use super::{Edge, Served, remote_rights};
use crate::error::{Error, Result};
use crate::forward::{Data, Forwarder};
use crate::limits;
use crate::state::AclMode;
use crate::storage::small;
use crate::world::World;

/// The file in the data directory that exists while the cluster enforces tokens.
const MARKER: &str = "agent/acl-enforced";

pub(super) struct Enforcement {
    /// Empty until a server has answered.
    enforced: OnceLock<AtomicBool>,
    marker: PathBuf,
}

impl Enforcement {
    pub async fn load(node: &Served, data_dir: &Path) -> Enforcement {
        let enforcement = Enforcement { enforced: OnceLock::new(), marker: data_dir.join(MARKER) };
        let is_client = matches!(node.data, Data::Elsewhere(_));
        if is_client
            && (node.access.is_on() || !matches!(small::read(&node.world, &enforcement.marker).await, Ok(None)))
        {
            enforcement.set(true);
        }
        enforcement
    }

    fn get(&self) -> Option<bool> {
        self.enforced.get().map(|enforced| enforced.load(Ordering::Relaxed))
    }

    fn set(&self, enforced: bool) {
        self.enforced.get_or_init(|| enforced.into()).store(enforced, Ordering::Relaxed);
    }

    async fn refresh(&self, carrier: &Forwarder) -> Result<bool> {
        let enforced = match remote_rights::is_enforced(carrier).await {
            // An older server enforces nothing, but does not overrule a newer one.
            Err(Error::Request(_)) => self.get().unwrap_or(false),
            response => response?,
        };
        self.set(enforced);
        Ok(enforced)
    }

    async fn persist(&self, world: &World, enforced: bool) -> io::Result<()> {
        match enforced {
            true => small::replace(world, &self.marker, |_| Vec::new()).await,
            false => world.disk.remove(&self.marker).await,
        }
    }
}

impl Edge {
    /// Whether this node checks tokens. `None` if no server has told it yet.
    pub(super) fn enforces_tokens(&self) -> Option<bool> {
        match self.data {
            Data::Here(_) => Some(self.access.may_be_on()),
            Data::Elsewhere(_) => self.enforcement.get(),
        }
    }

    /// What happens to a request that no policy covers.
    pub(super) fn default_acl_policy(&self) -> &'static str {
        if self.access.mode() == AclMode::Deny { "deny" } else { self.config.default_acl_policy }
    }

    /// Whether this node checks tokens. An agent that has never reached a server does not, so that it can be told to
    /// join one. The servers still authorize what it syncs.
    pub(super) async fn checks_tokens(&self) -> bool {
        if let (None, Data::Elsewhere(carrier)) = (self.enforcement.get(), &self.data)
            && carrier.servers() > 0
        {
            self.world.timeout(limits::DOWN_POLICY_WAIT, Box::pin(self.enforcement.refresh(carrier))).await;
        }
        self.enforces_tokens() == Some(true)
    }
}

/// Asks the servers from time to time, until the agent stops.
pub(super) async fn follow(edge: Arc<Edge>) {
    let Data::Elsewhere(carrier) = &edge.data else { return };
    let (world, enforcement) = (&edge.world, &edge.enforcement);
    let interval = edge.config.tokens.0.clamp(limits::ENFORCEMENT_RETRY, limits::ENFORCEMENT_POLL);
    let polling = async {
        let mut persisted = matches!(small::read(world, &enforcement.marker).await, Ok(Some(_)));
        loop {
            let answered = enforcement.refresh(carrier).await.is_ok();
            if let Some(enforced) = enforcement.get().filter(|enforced| *enforced != persisted) {
                persisted = enforced;
                if let Err(error) = enforcement.persist(world, enforced).await {
                    tracing::warn!(%error, path = %enforcement.marker.display(), "cannot store whether the cluster enforces tokens");
                }
                if enforced {
                    tracing::warn!(
                        "this agent checks tokens, because its cluster does: set acl.enabled = true here, too"
                    );
                }
            }
            world.sleep(if answered { interval } else { limits::ENFORCEMENT_RETRY }).await;
        }
    };
    tokio::select! {
        biased;
        () = edge.stopped() => {}
        () = polling => {}
    }
}
