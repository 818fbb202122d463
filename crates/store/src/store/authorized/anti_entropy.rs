//! Authorizes the requests with which agents sync their nodes.
//!
//! A sync has the permissions of its token, like any request. Only in a cluster that does not enforce the tokens of
//! agents, it may write its node and all services without one. The log then names each permission that the token lacks.

use std::collections::BTreeSet;

use twox_hash::XxHash3_128;

use super::{AccessError, AuthorizedStore, AuthorizedWriter, Caller};
use crate::acl::{self, AccessLevel, AclResource, AclRules, Authorizer, PermissionDenied, Permissions, TokenBearer};
use crate::coordinate::Coordinate;
use crate::error::Error;
use crate::limits;
use crate::state::catalog::{Catalog, Check};
use crate::state::{Command, CommandReply, State};
use crate::store::{ReadOptions, WriteError};
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// Distinct warnings about missing permissions that a server logs per `SYNC_WARNING_INTERVAL`.
const SYNC_WARNINGS: usize = 10_000;

/// The start of the current interval, and the hashes of the warnings in it.
#[derive(Default)]
pub(super) struct AntiEntropyWarnings(Mutex<(Instant, BTreeSet<u128>)>);

impl AntiEntropyWarnings {
    /// Whether to log this warning: it is new in the current interval, which has room for it. Records it if so.
    fn is_due(&self, node: &str, reason: &str, now: Instant) -> bool {
        let (since, logged) = &mut *self.0.locked();
        if logged.is_empty() || now.since(*since) >= limits::SYNC_WARNING_INTERVAL {
            (*since, *logged) = (now, BTreeSet::new());
        }
        logged.len() < SYNC_WARNINGS && logged.insert(XxHash3_128::oneshot(format!("{node}\0{reason}").as_bytes()))
    }
}

impl AuthorizedWriter<'_> {
    /// Writes a registration or a deregistration of an agent. Like [`AuthorizedWriter::write`], it does not validate
    /// the fields of the command.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`]. [`Error::Request`] for any other command.
    pub async fn sync(&self, command: Command) -> Result<CommandReply, WriteError> {
        if !matches!(command, Command::Register(_) | Command::Deregister { .. }) {
            return Err(Error::Request("an agent changes nothing but the catalog".into()).into());
        }
        self.store.wait_for_token(self.caller).await?;
        self.write_catalog(command).await
    }

    /// Writes a registration or a deregistration of a client or an agent.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`].
    pub async fn write_catalog(&self, mut command: Command) -> Result<CommandReply, WriteError> {
        if let Command::Register(registration) = &mut command
            && registration.skip_node
        {
            // `SkipNodeUpdate` does not change an existing node, but creates a missing one.
            let newest = self.store.unchecked().fresh_view(&ReadOptions::default()).await?;
            registration.skip_node = newest.view.state.catalog().node(&registration.node.name).is_some();
        }
        if let Command::Register(registration) = &command {
            self.store.unchecked().read_local(|state| state.check_work(registration))?;
        }
        match self.store.narrow(self.caller, command).await? {
            Some(command) => self.write(command).await,
            None => Ok(CommandReply::Done(true)),
        }
    }
}

impl AuthorizedStore {
    /// Tells the leader the coordinate of a node.
    ///
    /// # Errors
    /// The caller may not write the node, or as [`Store::update_coordinate`](crate::store::Store::update_coordinate).
    pub async fn update_coordinate(&self, caller: &Caller, node: String, at: Coordinate) -> Result<(), AccessError> {
        if self.0.access.may_be_on() {
            self.wait_for_token(caller).await?;
            let authorize = |state: &State, authorizer: &Authorizer| {
                let permit = |permissions: &Permissions| {
                    acl::permit_on_node(state.catalog(), permissions, AclResource::Node, &node)
                };
                self.warn_if_exempt(caller, state, &permit);
                permit(authorizer.permissions()).map_err(AccessError::from)
            };
            self.decide(caller, true, &authorize).await?;
        }
        Ok(self.0.store.update_coordinate(node, at).await?)
    }

    /// Warns if an agent may read this node only because it is exempt. Agents read their own nodes, and those that
    /// their alias checks follow.
    pub fn warn_if_read_is_exempt(&self, caller: &Caller, node: &str) {
        let authorize = |permissions: &Permissions| permissions.demand(AclResource::Node, node, AccessLevel::Read);
        self.0.store.read_local(|state| self.warn_if_exempt(caller, state, &authorize));
    }

    /// Whether the caller is an agent of this datacenter that syncs while the tokens of agents are not enforced. Such a
    /// caller has `exempt_permissions`, whatever its token allows.
    pub(super) fn is_exempt(&self, caller: &Caller, state: &State) -> bool {
        caller.is_agent() && caller.datacenter() == self.0.store.identity().datacenter && !state.enforces_agent_tokens()
    }

    /// Warns if a request is allowed only because it is exempt.
    fn warn_if_exempt(
        &self,
        caller: &Caller,
        state: &State,
        authorize: &dyn Fn(&Permissions) -> Result<(), PermissionDenied>,
    ) {
        if !self.0.access.is_on() || !self.is_exempt(caller, state) {
            return;
        }
        let reason = match self.0.access.permissions(state, caller.token()).map(|permissions| authorize(&permissions)) {
            Ok(Ok(())) => return,
            Ok(Err(denied)) => denied.to_string(),
            Err(unknown) => unknown.to_string(),
        };
        if self.0.warnings.is_due(caller.agent(), &reason, self.0.store.world().clock.now()) {
            tracing::warn!(
                node = caller.agent(),
                why = %reason,
                "a sync is allowed only because the tokens of agents are not enforced: upgrade the agent and give it its \
                 tokens, then run `quorate operator cluster set -enforce-agent-tokens=true`"
            );
        }
    }

    /// The command to write for a request to the catalog. `None` if there is nothing to do.
    async fn narrow(&self, caller: &Caller, command: Command) -> Result<Option<Command>, AccessError> {
        if !self.0.access.may_be_on() || !caller.is_agent() {
            return Ok(Some(command));
        }
        // If this server's state allows it all, nothing has to be left out. The write is authorized again anyway.
        let allowed = |state: &State| {
            let permissions = self.0.access.permissions(state, caller.token());
            permissions.is_ok_and(|permissions| acl::permit(state, &permissions, &command).is_ok())
        };
        if self.0.store.read_local(allowed) {
            return Ok(Some(command));
        }
        let narrow = |state: &State, authorizer: &Authorizer| {
            let narrow = |permissions: &Permissions| narrowed(state, permissions, caller.agent(), &command);
            let authorize = |permissions: &Permissions| {
                narrow(permissions).map_or(Ok(()), |it| acl::permit(state, permissions, &it))
            };
            self.warn_if_exempt(caller, state, &authorize);
            Ok(narrow(authorizer.permissions()))
        };
        self.decide(caller, true, &narrow).await
    }
}

/// The permissions of a sync whose token does not count.
pub(super) fn exempt_permissions(agent: &str) -> Permissions {
    let mut rules = AclRules::beginning(AclResource::Node, "", AccessLevel::Read);
    rules.join(&AclRules::one(AclResource::Node, agent, AccessLevel::Write));
    rules.join(&AclRules::beginning(AclResource::Service, "", AccessLevel::Write));
    Permissions::new(TokenBearer::Agent(agent.into()), rules, AccessLevel::Deny)
}

/// A second way to authorize an agent's sync of its own node: returns the node's removal, whose permission then
/// suffices. This applies only if the sync updates checks that the catalog has, or brings back a service that has left
/// with its node. Whoever may remove the node can already hide its instances and failing checks, so this grants nothing
/// new. It lets a service and its health outlive the token that has registered it.
pub(super) fn own_sync_as_removal(state: &State, caller: &Caller, command: &Command) -> Option<Command> {
    let Command::Register(registration) = command else { return None };
    let (catalog, node) = (state.catalog(), &registration.node);
    // The texts that describe a check may differ, or an edited file would freeze its status. External monitors run `definition`.
    let is_registered = |check: &Check| {
        let old = catalog.check(&node.name, &check.id).map(|row| &row.check);
        old.is_some_and(|old| {
            old.service_id.eq_ignore_ascii_case(&check.service_id) && old.definition == check.definition
        })
    };
    let is_known = match &registration.service {
        None => registration.checks.iter().all(is_registered),
        Some(service) => {
            state.may_return(node, service)
                && registration.checks.iter().all(|check| check_may_return(catalog, &node.name, check, &service.id))
        }
    };
    let is_own = caller.is_agent() && catalog.node(&node.name).is_some_and(|row| row.node == *node);
    (is_own && is_known).then(|| Command::Deregister { node: node.name.clone(), service: None, check: None })
}

/// Whether a check belongs to the service that returns, and takes no id from another one.
fn check_may_return(catalog: &Catalog, node: &str, check: &Check, service: &str) -> bool {
    let present = catalog.check(node, &check.id).map(|row| row.check.service_id.as_str());
    let mut owners = [check.service_id.as_str()].into_iter().chain(present).chain(acl::reserved_for(&check.id));
    owners.all(|owner| owner.eq_ignore_ascii_case(service))
}

/// Reduces a sync for a token that may not write the agent's node. A registration then leaves an existing node as it
/// is. The removal of a service or check that is already gone becomes `None`.
fn narrowed(state: &State, permissions: &Permissions, agent: &str, command: &Command) -> Option<Command> {
    let (catalog, mut command) = (state.catalog(), command.clone());
    if permissions.allows(AclResource::Node, agent, AccessLevel::Write) {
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
