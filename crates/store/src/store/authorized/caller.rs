//! Who sends a request. Each protocol builds a [`Caller`] once, where the request comes in.

use std::net::IpAddr;
use std::sync::Arc;

use super::DenialReporter;
use crate::acl::{FilteredByAclFlag, Permission};
use crate::budget::ClientHost;
use crate::secret::Secret;
use crate::state::{LockFence, State};
use crate::world::World;

/// The sender of one request. A clone stands for the same request.
#[derive(Debug, Clone)]
pub struct Caller {
    token: Secret,
    address: Option<IpAddr>,
    pub(super) agent: Arc<str>,
    datacenter: Arc<str>,
    is_agent: bool,
    pub(super) may_be_user: bool,
    pub(super) common_name: Option<Arc<str>>,
    pub(super) needs: &'static [Permission],
    pub(super) confirm: ConfirmWithLeader,
    filtered: FilteredByAclFlag,
    fence: Option<Arc<LockFence>>,
}

/// Whether a server needs its leader to decide about permissions that its own state does not give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfirmWithLeader {
    /// Without a leader, the request fails.
    Always,
    /// For requests about the server itself. It decides alone if the leader does not respond at once, provided that it
    /// has heard one since its start.
    AtStart,
    /// For stale reads. The server decides alone if the leader does not respond at once.
    IfPossible,
}

impl Caller {
    /// A client of this agent in this datacenter. An empty token is the anonymous one.
    pub fn client(token: Secret, address: Option<IpAddr>, agent: Arc<str>, datacenter: Arc<str>) -> Caller {
        let (confirm, filtered) = (ConfirmWithLeader::Always, FilteredByAclFlag::default());
        Caller {
            token,
            address,
            agent,
            datacenter,
            is_agent: false,
            may_be_user: false,
            common_name: None,
            needs: &[],
            confirm,
            filtered,
            fence: None,
        }
    }

    /// An agent that syncs its own node. It can have more permissions than its token, so only a request that has come
    /// from an agent itself may become such a caller.
    pub fn syncing_agent(token: Secret, agent: Arc<str>, datacenter: Arc<str>) -> Caller {
        Caller { is_agent: true, ..Caller::client(token, None, agent, datacenter) }
    }

    /// Checks these permissions again in every state that the request sees, because a read can be served from a newer
    /// state than the one that admitted it.
    pub fn needing(self, needs: &'static [Permission]) -> Caller {
        Caller { needs, ..self }
    }

    /// Makes every write of the request depend on this fence (G3).
    pub fn under(self, fence: Option<LockFence>) -> Caller {
        Caller { fence: fence.map(Arc::new), ..self }
    }

    pub fn fence(&self) -> Option<&LockFence> {
        self.fence.as_deref()
    }

    /// A client of etcd's port, where users count. It is the user with the common name of its certificate, if one is given,
    /// or else the user whose token it has.
    pub fn with_users(self, common_name: Option<Arc<str>>) -> Caller {
        Caller { may_be_user: true, common_name, ..self }
    }

    /// Whether the caller is a client of etcd's port, and etcd's `auth enable` is in effect.
    pub(super) fn must_authenticate(&self, state: &State) -> bool {
        self.may_be_user && state.users().is_enabled()
    }

    /// Sets when the leader must confirm the caller's permissions. The default is `ConfirmWithLeader::Always`.
    pub fn confirming(self, confirm: ConfirmWithLeader) -> Caller {
        Caller { confirm, ..self }
    }

    /// Returns a function that reports this caller for an unknown token, once a protocol has refused it for that.
    pub fn unknown_token_reporter(&self) -> impl Fn(&World, &str) + use<> {
        let reporter = DenialReporter::new(self);
        move |world, operation| reporter.unknown_token(world, operation)
    }

    /// The secret of the token that counts for the request.
    pub fn token(&self) -> &str {
        &self.token.0
    }

    /// The address from which the client connected to its agent. The client cannot forge it.
    pub fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// The address and the agent, which tell clients without a token apart.
    pub(crate) fn host(&self) -> ClientHost {
        ClientHost::new(self.address, &self.agent)
    }

    /// The name of the agent that the client asked, or of the agent that syncs.
    pub fn agent(&self) -> &str {
        &self.agent
    }

    /// The datacenter of that agent.
    pub fn datacenter(&self) -> &str {
        &self.datacenter
    }

    /// Whether an agent sent the request for itself.
    pub fn is_agent(&self) -> bool {
        self.is_agent
    }

    /// Set when something is left out of the response because the caller may not see it.
    pub fn filtered(&self) -> &FilteredByAclFlag {
        &self.filtered
    }
}
