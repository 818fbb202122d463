//! Tells the operator why a client was refused, in the same words for all protocols. Those of etcd and ZooKeeper have
//! no way to tell the client.
//!
//! Each token is one subject in the register of problems, which bounds the log for each subject. No secret gets there.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use super::Caller;
use crate::acl::{PermissionDenied, TokenBearer};
use crate::world::{ProblemKind, World};

/// Reports the refusals of one caller. It can outlive the request, because it has no token.
pub struct DenialReporter {
    address: Option<IpAddr>,
    agent: Arc<str>,
    /// The name of etcd's user, whose id means nothing to an operator.
    user: Option<String>,
}

impl DenialReporter {
    pub fn new(caller: &Caller) -> DenialReporter {
        DenialReporter { address: caller.address(), agent: caller.agent.clone(), user: None }
    }

    pub fn with_user(self, user: Option<String>) -> DenialReporter {
        DenialReporter { user, ..self }
    }

    /// Call it once a protocol has refused an operation for this reason.
    pub fn missing_permission(&self, world: &World, operation: &str, denied: &PermissionDenied) {
        self.report(world, denied.bearer(), operation, format_args!("it lacks the right {}", denied.missing()));
    }

    pub fn unknown_token(&self, world: &World, operation: &str) {
        world.problems().report(ProblemKind::UnknownToken, self.client(), format_args!("refused {operation}"));
    }

    pub(in crate::store) fn report(&self, world: &World, bearer: &TokenBearer, operation: &str, reason: impl Display) {
        let (kind, subject) = match (&self.user, bearer) {
            (Some(name), _) => (ProblemKind::PermissionDenied, format!("user {name:?}")),
            // `acl.down_policy` has refused it, and no permission would help.
            (_, TokenBearer::Token(accessor)) if accessor.is_nil() => return,
            (_, TokenBearer::Token(accessor)) => {
                (ProblemKind::PermissionDenied, format!("token with accessor {accessor}"))
            }
            (_, TokenBearer::Recovery(agent)) => {
                (ProblemKind::PermissionDenied, format!("recovery token of agent {agent}"))
            }
            (_, TokenBearer::Agent(agent)) => (ProblemKind::PermissionDenied, format!("agent {agent}")),
            // Strangers have a kind of their own, so that they cannot displace the holders of tokens.
            (_, TokenBearer::Anonymous) => (ProblemKind::AnonymousDenied, self.client()),
        };
        world.problems().report(kind, subject, format_args!("refused {operation} from {}: {reason}", self.client()));
    }

    fn client(&self) -> String {
        let agent = &self.agent;
        self.address.map_or_else(|| format!("agent {agent}"), |ip| format!("{ip} at agent {agent}"))
    }
}
