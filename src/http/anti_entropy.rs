//! Authorizes the requests with which agents sync their nodes.
//!
//! A sync has the rights of its token, like any request. Only in a cluster that does not enforce the tokens of agents,
//! it may write its node and all services without one. The log then names each right that the token lacks.

use std::collections::BTreeSet;

use twox_hash::XxHash3_128;

use super::Call;
use super::server::reply::Failure;
use crate::acl::{Access, Bearer, Denied, Resource, Rights, Rules};
use crate::state::{Command, State};
use crate::sync::{Mutex, PoisonError};
use crate::world::Instant;
use crate::{acl, forward, limits};

/// The start of the current interval, and the hashes of the warnings in it.
#[derive(Default)]
pub(super) struct Warnings(Mutex<(Instant, BTreeSet<u128>)>);

impl Warnings {
    fn is_due(&self, node: &str, why: &str, now: Instant) -> bool {
        let (since, logged) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.is_empty() || now.since(*since) >= limits::SYNC_WARNING_INTERVAL {
            (*since, *logged) = (now, BTreeSet::new());
        }
        logged.len() < limits::SYNC_WARNINGS && logged.insert(XxHash3_128::oneshot(format!("{node}\0{why}").as_bytes()))
    }
}

impl Call {
    /// Whether an agent sent this request for itself.
    pub(super) fn is_sync(&self) -> bool {
        // A request with a peer came from a client, whatever its headers say.
        self.peer.is_none() && self.head.headers.contains_key(forward::ITSELF)
    }

    /// Whether this is a sync whose token does not count.
    pub(super) fn is_exempt(&self, state: &State) -> bool {
        self.is_sync() && !state.enforces_agent_tokens()
    }

    /// The rights of such a sync.
    pub(super) fn exempt_rights(&self) -> Rights {
        let mut rules = Rules::beginning(Resource::Node, "", Access::Read);
        rules.join(&Rules::one(Resource::Node, self.asked(), Access::Write));
        rules.join(&Rules::beginning(Resource::Service, "", Access::Write));
        Rights::new(Bearer::Agent(self.asked().into()), rules, Access::Deny)
    }

    /// Warns if this request is allowed only because it is exempt.
    pub(super) fn warn_if_exempt(&self, state: &State, authorize: impl FnOnce(&Rights) -> Result<(), Denied>) {
        if !self.edge.access.is_on() || !self.is_exempt(state) {
            return;
        }
        let why = match self.edge.access.rights(state, &self.token).map(|rights| authorize(&rights)) {
            Ok(Ok(())) => return,
            Ok(Err(denied)) => denied.to_string(),
            Err(unknown) => unknown.to_string(),
        };
        if self.edge.sync_warnings.is_due(self.asked(), &why, self.edge.world.clock.now()) {
            tracing::warn!(
                node = self.asked(),
                %why,
                "a sync is allowed only because the tokens of agents are not enforced: upgrade the agent and give it its \
                 tokens, then run `quorate operator cluster set -enforce-agent-tokens=true`"
            );
        }
    }

    /// The command to write for a request to the catalog. `None` if there is nothing to do.
    pub(super) async fn catalog_command(&self, command: Command) -> Result<Option<Command>, Failure> {
        if !self.edge.access.is_on() || !self.is_sync() {
            return Ok(Some(command));
        }
        // If this server's state allows it all, nothing has to be left out. The write is authorized again anyway.
        let allowed = |state: &State| {
            let rights = self.edge.access.rights(state, &self.token);
            rights.is_ok_and(|rights| acl::permit(state, &rights, &command).is_ok())
        };
        if self.edge.store().here(allowed) {
            return Ok(Some(command));
        }
        self.judge(true, |state, sight| {
            let narrow = |rights: &Rights| narrowed(state, rights, self.asked(), &command);
            self.warn_if_exempt(state, |rights| narrow(rights).map_or(Ok(()), |it| acl::permit(state, rights, &it)));
            Ok(narrow(sight.rights()))
        })
        .await
    }
}

/// Leaves out of a sync what needs the right for the agent's node, if the token lacks it and the sync can do without.
fn narrowed(state: &State, rights: &Rights, agent: &str, command: &Command) -> Option<Command> {
    let (catalog, mut command) = (state.catalog(), command.clone());
    if rights.allows(Resource::Node, agent, Access::Write) {
        return Some(command);
    }
    match &mut command {
        // An agent describes its node in each registration, so that it never writes to another node of the same name.
        Command::Register(all) if all.service.is_some() || !all.checks.is_empty() => {
            all.skip_node |= catalog.node(&all.node.name).is_some_and(|row| row.node.id == all.node.id);
        }
        // What is gone has no service whose token could remove it, and the agent would retry for ever.
        Command::Deregister { node, check: Some(id), .. } if node == agent => {
            catalog.check(node, id)?;
        }
        Command::Deregister { node, service: Some(id), .. } if node == agent => {
            catalog.service(node, id)?;
        }
        _ => {}
    }
    Some(command)
}
