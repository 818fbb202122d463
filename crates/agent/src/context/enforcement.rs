//! Tells a client agent without `acl.enabled` whether it must check tokens all the same, because its cluster does.
//!
//! The agent asks the servers in the background, and persists a yes. So requests do not depend on the servers in a
//! cluster without access control, and a restart during an outage does not open an agent in a cluster that has it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::{ContextSetup, DataBackend, ProtocolContext, remote_permissions};
use crate::error::Result;
use crate::forward::{DataLocation, Forwarder};
use crate::limits;
use crate::storage::small;
use crate::world::World;

/// How often a client agent without `acl.enabled` asks whether its cluster enforces ACLs. A shorter `acl.token_ttl`
/// applies instead, down to [`ENFORCEMENT_RETRY`].
const ENFORCEMENT_POLL: Duration = Duration::from_secs(30);
/// Pause before a client agent asks again whether ACLs are enforced, if no server has responded.
const ENFORCEMENT_RETRY: Duration = Duration::from_secs(1);

/// The file in the data directory that exists while the cluster enforces tokens.
const MARKER: &str = "agent/acl-enforced";

pub(super) struct AclEnforcement {
    /// Empty until a server has responded.
    enforced: OnceLock<AtomicBool>,
    /// `None` if the node stores nothing.
    marker: Option<PathBuf>,
}

impl AclEnforcement {
    pub async fn load(setup: &ContextSetup) -> AclEnforcement {
        let marker = setup.data_dir.as_ref().map(|dir| dir.join(MARKER));
        let enforcement = AclEnforcement { enforced: OnceLock::new(), marker };
        let is_client = matches!(setup.data, DataLocation::Remote(_));
        // A marker that cannot be read counts as present, so that an error of the disk does not open the agent.
        if is_client && (setup.access.is_on() || !matches!(enforcement.is_marked(&setup.world).await, Ok(false))) {
            enforcement.set(true);
        }
        enforcement
    }

    async fn is_marked(&self, world: &World) -> io::Result<bool> {
        let Some(marker) = &self.marker else { return Ok(false) };
        Ok(small::read(world, marker).await?.is_some())
    }

    fn get(&self) -> Option<bool> {
        self.enforced.get().map(|enforced| enforced.load(Ordering::Relaxed))
    }

    fn set(&self, enforced: bool) {
        self.enforced.get_or_init(|| enforced.into()).store(enforced, Ordering::Relaxed);
    }

    async fn refresh(&self, carrier: &Forwarder) -> Result<bool> {
        let enforced = remote_permissions::is_enforced(carrier).await?;
        self.set(enforced);
        Ok(enforced)
    }
}

async fn persist(world: &World, marker: &Path, enforced: bool) -> io::Result<()> {
    match enforced {
        true => small::replace(world, marker, |_| Vec::new()).await,
        false => world.disk.remove(marker).await,
    }
}

impl ProtocolContext {
    /// Whether this node checks tokens. `None` if no server has told it yet.
    pub fn enforces_tokens(&self) -> Option<bool> {
        match self.backend {
            DataBackend::Server(_) => Some(self.access.may_be_on()),
            DataBackend::Client(_) => self.enforcement.get(),
        }
    }

    /// Whether this node checks tokens. An agent that has never reached a server does not, so that it can be told to
    /// join one. The servers still authorize what it syncs.
    pub async fn checks_tokens(&self) -> bool {
        if let (None, DataBackend::Client(carrier)) = (self.enforcement.get(), &self.backend)
            && carrier.servers() > 0
        {
            self.world.timeout(limits::DOWN_POLICY_WAIT, Box::pin(self.enforcement.refresh(carrier))).await;
        }
        self.enforces_tokens() == Some(true)
    }
}

/// Asks the servers from time to time whether they enforce tokens, and keeps the marker file in step, until the agent
/// stops.
pub(super) async fn follow(context: Arc<ProtocolContext>, token_ttl: Duration) {
    let DataBackend::Client(carrier) = &context.backend else { return };
    let (world, enforcement) = (&context.world, &context.enforcement);
    let interval = token_ttl.clamp(ENFORCEMENT_RETRY, ENFORCEMENT_POLL);
    let polling = async {
        let mut persisted = matches!(enforcement.is_marked(world).await, Ok(true));
        loop {
            let responded = enforcement.refresh(carrier).await.is_ok();
            if let Some(enforced) = enforcement.get().filter(|enforced| *enforced != persisted) {
                persisted = enforced;
                if let Some(marker) = &enforcement.marker
                    && let Err(error) = persist(world, marker, enforced).await
                {
                    tracing::warn!(%error, path = %marker.display(), "cannot store whether the cluster enforces tokens");
                }
                if enforced {
                    tracing::warn!(
                        "this agent checks tokens, because its cluster does: set acl.enabled = true here, too"
                    );
                }
            }
            world.sleep(if responded { interval } else { ENFORCEMENT_RETRY }).await;
        }
    };
    tokio::select! {
        biased;
        () = context.stopped() => {}
        () = polling => {}
    }
}
