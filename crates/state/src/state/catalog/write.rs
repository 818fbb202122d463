//! Registering and deregistering. A repeated registration without a change keeps the index and wakes nobody.

use std::sync::Arc;

use uuid::Uuid;

use super::super::{CatalogRegistration, CommandExecution, CommandReply, Key, State, WatchSubject};
use super::{
    Catalog, Check, CheckRow, CheckStatus, Node, NodeRow, Service, ServiceRow, inner_key, node_key, watch_key,
};
use crate::error::Error;
use crate::limits::{
    MAX_CHECK_OUTPUT, MAX_MESH, MAX_META_KEY, MAX_META_VALUE, MAX_NAME, MAX_PAIRS, MAX_TAG_BYTES, MAX_TAGS,
};
use crate::state::refusal::{Entity, Field, Refusal, Result};
use crate::state::session::SERF_HEALTH;

impl State {
    /// Registers a node and what is on it. If a part is refused, the caller undoes the rest.
    pub(in crate::state) fn register(
        &mut self,
        all: &CatalogRegistration,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        match all.skip_node {
            true => drop(self.registered(&all.node.name)?),
            // `SkipNodeUpdate` creates an unknown node, and needs no address for it.
            false if self.semantics().registers_nodes_without_address() => self.store_node(&all.node, step)?,
            false => self.put_node(&all.node, step)?,
        }
        if let Some(service) = &all.service {
            self.put_service(&all.node.name, service, step)?;
        }
        for check in &all.checks {
            self.put_check(&all.node.name, check, step)?;
        }
        Ok(CommandReply::Done(true))
    }

    /// Refuses a registration that would delay every server: each check copies the tags of its service, and can concern all
    /// instances of its node. The state would refuse it too, but only after every server has stored it.
    ///
    /// # Errors
    /// [`Error::TooLarge`].
    pub fn check_work(&self, all: &CatalogRegistration) -> Result<(), Error> {
        self.check_copies_of(all).map_err(|refusal| Error::TooLarge(refusal.to_string()))
    }

    /// Deregisters a check, an instance, or a node. Something that does not exist counts as deregistered.
    pub(in crate::state) fn deregister(
        &mut self,
        node: &str,
        service: Option<&str>,
        check: Option<&str>,
        step: &mut CommandExecution<'_>,
    ) -> bool {
        match (service, check) {
            (_, Some(check)) => self.remove_check(node, check, step),
            (Some(service), None) => {
                self.forget_service(node, service);
                self.remove_service(node, service, step);
            }
            (None, None) => {
                self.remember_services(node, step.revision);
                self.remove_node(node, step);
            }
        }
        true
    }

    /// Registers a node, which needs an address.
    pub(in crate::state) fn put_node(&mut self, node: &Node, step: &mut CommandExecution<'_>) -> Result<()> {
        if node.address.is_empty() {
            check_name(Entity::Node, &node.name)?;
            return Err(Refusal::NodeWithoutAddress);
        }
        self.store_node(node, step)
    }

    /// If another node has this id, the node is renamed, and everything under its old name is removed. While a node is
    /// alive, no node with another id can take its name.
    fn store_node(&mut self, node: &Node, step: &mut CommandExecution<'_>) -> Result<()> {
        check_node(node)?;
        if let Some(id) = node.id {
            self.make_way(node, id, step)?;
        }
        let key = node_key(&node.name);
        let old = self.catalog.nodes.get(key.as_bytes());
        // A registration without an id keeps the existing id.
        let node = Node { id: node.id.or(old.and_then(|old| old.node.id)), ..node.clone() };
        if old.is_some_and(|old| old.node == node) {
            return Ok(());
        }
        let create_index = old.map_or(step.revision, |old| old.create_index);
        let node_name = node.name.clone();
        if old.is_some_and(|old| old.node.name != node_name) && self.semantics().respells_nodes() {
            self.respell_node(&node_name, step);
        }
        self.catalog.load_node(key.clone(), NodeRow { node, node_name, create_index, modify_index: step.revision });
        self.touch_node(&key, step);
        Ok(())
    }

    /// Gives the instances and checks of a node its name in another case. Permissions and filters compare it exactly.
    fn respell_node(&mut self, name: &str, step: &mut CommandExecution<'_>) {
        let (Catalog { services, checks, .. }, modify_index) = (self.catalog.clone(), step.revision);
        for (key, row) in services.under(inner_key(name, "")) {
            let row = ServiceRow { node_name: name.into(), modify_index, ..ServiceRow::clone(row) };
            self.catalog.load_service(key.clone(), row);
        }
        for (key, row) in checks.under(inner_key(name, "")) {
            self.catalog
                .load_check(key.clone(), CheckRow { node_name: name.into(), modify_index, ..CheckRow::clone(row) });
            step.touch(WatchSubject::Check, key.clone());
            touch_status(row.check.status, step);
        }
    }

    /// Prepares the registration of a node with an id. It refuses a name that a live node with another id has, and
    /// removes the node that has this id under another name.
    fn make_way(&mut self, node: &Node, id: Uuid, step: &mut CommandExecution<'_>) -> Result<()> {
        let before = self.catalog.node_by_id(id).map(|row| row.node.name.clone());
        if let Some(other) = self.catalog.node(&node.name).and_then(|row| row.node.id).filter(|other| *other != id) {
            let lives = self.catalog.check(&node.name, SERF_HEALTH);
            if lives.is_some_and(|row| row.check.status != CheckStatus::Critical) {
                return Err(Refusal::NodeNameTaken { name: node.name.clone(), other });
            }
        }
        match before {
            Some(name) if !name.eq_ignore_ascii_case(&node.name) => self.remove_node(&name, step),
            _ => {}
        }
        Ok(())
    }

    /// Registers an instance on an existing node.
    pub(in crate::state) fn put_service(
        &mut self,
        node: &str,
        service: &Service,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let is_large = service.tags.len() > MAX_PAIRS || service.tags.iter().any(|tag| tag.len() > MAX_NAME);
        if is_large && !self.semantics().takes_many_tags() {
            check_name(Entity::Service, &service.name).and_then(|()| check_name(Entity::ServiceId, &service.id))?;
            return Err(Refusal::TagsNeedUpgrade);
        }
        service.check_limits()?;
        self.check_leader_tag(service)?;
        let node = self.registered(node)?;
        self.forget_service(&node, &service.id);
        let key = inner_key(&node, &service.id);
        let old = self.catalog.services.get(key.as_bytes());
        if old.is_some_and(|old| old.service == *service) {
            return Ok(());
        }
        let create_index = old.map_or(step.revision, |old| old.create_index);
        let names = Vec::from_iter(service.listings());
        // The names that no longer list the instance. Their waiting reads must wake, too.
        let former =
            Vec::from_iter(old.iter().flat_map(|old| old.service.listings()).filter(|name| !names.contains(name)));
        let (service, modify_index) = (service.clone(), step.revision);
        names
            .iter()
            .chain(&former)
            .for_each(|name| step.touch(WatchSubject::Service, watch_key(name, &node, &service.id)));
        step.touch(WatchSubject::NodeServices, node_key(&node));
        let old = old.cloned();
        let adds_name = !self.catalog.offers_all_of(&service);
        self.catalog.load_service(key, ServiceRow { service, node_name: node, create_index, modify_index });
        // The list of all services changes only if a name or a tag is new, or has lost its last instance.
        if adds_name || old.is_some_and(|old| !self.catalog.offers_all_of(&old.service)) {
            step.touch(WatchSubject::ServiceNames, Key::default());
        }
        Ok(())
    }

    /// Registers a check on an existing node. If the check names an instance, the instance must exist.
    pub(in crate::state) fn put_check(
        &mut self,
        node: &str,
        check: &Check,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        check.check_limits()?;
        let node = self.registered(node)?;
        let mut check = check.clone();
        (check.service_name, check.service_tags) = match check.service_id.as_str() {
            "" => (String::new(), Vec::new()),
            id => {
                let service = self.catalog.service(&node, id);
                let service = service.ok_or_else(|| Refusal::ServiceNotFound { id: id.into(), node: node.clone() })?;
                (service.service.name.clone(), service.service.tags.clone())
            }
        };
        let key = inner_key(&node, &check.id);
        let old = self.catalog.checks.get(key.as_bytes());
        if old.is_some_and(|old| old.check == check) {
            return Ok(());
        }
        let create_index = old.map_or(step.revision, |old| old.create_index);
        // If the check now belongs to another instance, the reads of its former one must wake, too.
        let moved = old.map(|old| old.check.service_id.clone()).filter(|id| *id != check.service_id);
        let critical = check.status == CheckStatus::Critical;
        self.touch_check(&node, &check.id, &check.service_id, step);
        if let Some(service_id) = moved {
            self.touch_check(&node, &check.id, &service_id, step);
        }
        old.iter().for_each(|old| touch_status(old.check.status, step));
        touch_status(check.status, step);
        let row = CheckRow { check, node_name: node, create_index, modify_index: step.revision };
        self.catalog.load_check(key.clone(), row);
        if critical {
            self.end_sessions_of_check(key, step);
        }
        Ok(())
    }

    /// Deregisters a node with everything on it, if it exists.
    pub(in crate::state) fn remove_node(&mut self, name: &str, step: &mut CommandExecution<'_>) {
        let key = node_key(name);
        if self.catalog.nodes.get(key.as_bytes()).is_none() {
            return;
        }
        self.touch_node(&key, step);
        let checks: Vec<Key> = self.catalog.checks.under(inner_key(name, "")).map(|(key, _)| key.clone()).collect();
        for check in checks {
            self.delete_check_row(&check, step);
            step.touch(WatchSubject::Check, check);
        }
        let services: Vec<Key> = self.catalog.services.under(inner_key(name, "")).map(|(key, _)| key.clone()).collect();
        services.iter().for_each(|service| drop(self.delete_service_row(service, step)));
        if self.catalog.coordinates.remove(key.as_bytes()).is_some() {
            step.touch(WatchSubject::Coordinate, key.clone());
        }
        self.catalog.forget_node(&key);
        self.end_sessions_of_node(name, step);
    }

    /// Deregisters an instance with its checks, if it exists.
    pub(in crate::state) fn remove_service(&mut self, node: &str, id: &str, step: &mut CommandExecution<'_>) {
        let key = inner_key(node, id);
        let Some(old) = self.delete_service_row(&key, step) else { return };
        touch_instance(&old, step);
        step.touch(WatchSubject::NodeServices, node_key(node));
        self.catalog.removals.record(node, id, step.revision);
        let checks: Vec<String> = self.catalog.own_checks(node, id).map(|row| row.check.id.clone()).collect();
        checks.iter().for_each(|check| self.remove_check(node, check, step));
    }

    /// Deregisters a check, if it exists.
    pub(in crate::state) fn remove_check(&mut self, node: &str, id: &str, step: &mut CommandExecution<'_>) {
        let key = inner_key(node, id);
        let Some(old) = self.delete_check_row(&key, step) else { return };
        self.catalog.removals.record(node, id, step.revision);
        self.touch_check(node, id, &old.check.service_id, step);
        self.end_sessions_of_check(key, step);
    }

    fn delete_service_row(&mut self, key: &Key, step: &mut CommandExecution<'_>) -> Option<Arc<ServiceRow>> {
        let old = self.catalog.forget_service(key)?;
        if !self.catalog.offers_all_of(&old.service) {
            step.touch(WatchSubject::ServiceNames, Key::default());
        }
        Some(old)
    }

    fn delete_check_row(&mut self, key: &Key, step: &mut CommandExecution<'_>) -> Option<Arc<CheckRow>> {
        self.catalog.forget_check(key).inspect(|old| touch_status(old.check.status, step))
    }

    /// The name of a node as it is registered.
    fn registered(&self, node: &str) -> Result<String> {
        let row = self.catalog.node(node);
        let row = row.ok_or_else(|| Refusal::NodeNotFound { node: node.into() })?;
        Ok(row.node.name.clone())
    }

    /// A change of a node is also a change of every instance on it.
    fn touch_node(&self, key: &Key, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::Node, key.clone());
        step.touch(WatchSubject::NodeServices, key.clone());
        self.touch_instances(key, step);
    }

    /// Wakes the reads of all instances on the node with this key, at most once for each command.
    fn touch_instances(&self, key: &Key, step: &mut CommandExecution<'_>) {
        if !step.touched_nodes.insert(key.clone()) {
            return;
        }
        // The keys of a node's instances begin with its own key and a zero byte.
        let mut under = key.as_bytes().to_vec();
        under.push(0);
        for (_, row) in self.catalog.services.under(Key::from(&under[..])) {
            touch_instance(row, step);
        }
    }

    /// A change of a check is also a change of its instance, or of every instance on the node.
    fn touch_check(&self, node: &str, id: &str, service_id: &str, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::Check, inner_key(node, id));
        if service_id.is_empty() {
            self.touch_instances(&node_key(node), step);
        } else {
            self.touch_service(node, service_id, step);
        }
    }

    /// Wakes the reads of one instance, if it exists.
    pub(in crate::state) fn touch_service(&self, node: &str, id: &str, step: &mut CommandExecution<'_>) {
        if let Some(row) = self.catalog.service(node, id) {
            touch_instance(row, step);
        }
    }
}

fn touch_status(status: CheckStatus, step: &mut CommandExecution<'_>) {
    if status != CheckStatus::Passing {
        step.touch(WatchSubject::FailingCheck, status.watch_key());
    }
}

fn touch_instance(row: &ServiceRow, step: &mut CommandExecution<'_>) {
    for name in row.service.listings() {
        step.touch(WatchSubject::Service, watch_key(&name, &row.node_name, &row.service.id));
    }
}

// The protocols check the rest and give better messages. This check covers everything that gets into the log.

fn check_node(node: &Node) -> Result<()> {
    check_name(Entity::Node, &node.name)?;
    check_pairs(Field::TaggedAddresses, &node.tagged_addresses)?;
    check_pairs(Field::Meta, &node.meta)
}

impl Service {
    /// Checks whether the catalog accepts this service.
    ///
    /// # Errors
    /// The reason if it does not.
    pub fn fits(&self) -> Result<(), Error> {
        self.check_limits().map_err(limit_error)
    }

    fn check_limits(&self) -> Result<()> {
        check_name(Entity::Service, &self.name)?;
        check_name(Entity::ServiceId, &self.id)?;
        if self.tags.len() > MAX_TAGS || self.tags.iter().map(String::len).sum::<usize>() > MAX_TAG_BYTES {
            return Err(Refusal::TooManyTags);
        }
        if self.tagged_addresses.len() > MAX_PAIRS {
            return Err(Refusal::TooManyTaggedAddresses);
        }
        if self.kind.len() > MAX_NAME || self.mesh.len() > MAX_MESH {
            return Err(Refusal::MeshSettingsTooLarge);
        }
        check_pairs(Field::Meta, &self.meta)
    }
}

impl Check {
    /// Checks whether the catalog accepts this check.
    ///
    /// # Errors
    /// The reason if it does not.
    pub fn fits(&self) -> Result<(), Error> {
        self.check_limits().map_err(limit_error)
    }

    fn check_limits(&self) -> Result<()> {
        check_name(Entity::CheckId, &self.id)?;
        let texts = [&self.output, &self.notes, &self.definition, &self.interval, &self.timeout];
        if self.name.len() > MAX_NAME || texts.into_iter().any(|text| text.len() > MAX_CHECK_OUTPUT) {
            return Err(Refusal::CheckTooLarge);
        }
        Ok(())
    }
}

fn check_name(what: Entity, name: &str) -> Result<()> {
    if name.is_empty() {
        return Err(Refusal::EmptyCatalogName { what });
    }
    if name.len() > MAX_NAME || name.contains('\0') {
        return Err(Refusal::InvalidCatalogName { what });
    }
    Ok(())
}

fn check_pairs(what: Field, pairs: &std::collections::BTreeMap<String, String>) -> Result<()> {
    let long = pairs.iter().any(|(key, value)| key.len() > MAX_META_KEY || value.len() > MAX_META_VALUE);
    if long || pairs.len() > MAX_PAIRS {
        return Err(Refusal::PairsTooLarge { what });
    }
    Ok(())
}

fn limit_error(refusal: Refusal) -> Error {
    match refusal {
        Refusal::MeshSettingsTooLarge | Refusal::CheckTooLarge => Error::TooLarge(refusal.to_string()),
        refusal => refusal.into(),
    }
}
