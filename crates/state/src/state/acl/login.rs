//! The rows of login: auth methods, and the binding rules that say what a login gets.
//!
//! Their configurations and selectors are texts here. A server checks them, and verifies a login, before it proposes a
//! change. Each datacenter has its own.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{AclLink, AclTables, bounded, fresh_or_there, id_of, key_of, named, revoke, touch};
use crate::codec::stored;
use crate::limits::{MAX_NAME, MAX_POLICY};
use crate::state::catalog::node_key;
use crate::state::refusal::{Entity, Field, Refusal, Result};
use crate::state::table::{self, TableRow};
use crate::state::{CommandExecution, Key, State};

/// A way to exchange a credential of another system for a token.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AuthMethod {
    /// Unique without regard to case.
    pub name: String,
    /// Such as `jwt`. It never changes.
    pub kind: String,
    pub display_name: String,
    pub description: String,
    /// How long its tokens live. Zero for no limit.
    pub max_token_ttl: Duration,
    /// `local`, `global`, or empty, which means `local`.
    pub token_locality: String,
    /// A JSON object, which depends on the kind.
    pub config: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BindingRule {
    /// The name of its auth method. It never changes.
    pub auth_method: String,
    pub description: String,
    /// A filter for the claims. Empty for all logins.
    pub selector: String,
    pub bind_type: String,
    pub bind_name: String,
    /// The name for a templated policy.
    pub bind_variable: Option<String>,
}

/// A row with its indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexedRow<T> {
    pub value: T,
    pub create_index: u64,
    pub modify_index: u64,
}

impl<T: Clone> IndexedRow<T> {
    fn after(old: Option<&Arc<Self>>, value: &T, revision: u64) -> Self {
        let create_index = old.map_or(revision, |old| old.create_index);
        IndexedRow { value: value.clone(), create_index, modify_index: revision }
    }
}

stored!(IndexedRow<AuthMethod>, "auth method row", version 1);

stored!(IndexedRow<BindingRule>, "binding rule row", version 1);

impl TableRow for IndexedRow<AuthMethod> {
    const TABLE: u8 = table::id::AUTH_METHODS;
}

impl TableRow for IndexedRow<BindingRule> {
    const TABLE: u8 = table::id::BINDING_RULES;
}

impl AclTables {
    pub fn auth_method(&self, name: &str) -> Option<&Arc<IndexedRow<AuthMethod>>> {
        self.auth_methods.get(node_key(name).as_bytes())
    }

    /// By name.
    pub fn all_auth_methods(&self) -> impl Iterator<Item = &Arc<IndexedRow<AuthMethod>>> {
        self.auth_methods.prefix(b"", None).map(|(_, row)| row)
    }

    pub fn binding_rule(&self, id: Uuid) -> Option<&Arc<IndexedRow<BindingRule>>> {
        self.binding_rules.get(id.as_bytes())
    }

    pub(in crate::state) fn load_binding_rule(&mut self, key: Key, row: IndexedRow<BindingRule>) {
        let id = id_of(&key);
        self.remove_binding_rule(id);
        self.links.add(table::id::BINDING_RULES, id, [AclLink::AuthMethod(&row.value.auth_method)]);
        self.binding_rules.insert(key, row);
    }

    pub(super) fn remove_binding_rule(&mut self, id: Uuid) -> bool {
        let Some(old) = self.binding_rules.remove(id.as_bytes()) else { return false };
        self.links.remove(table::id::BINDING_RULES, id, [AclLink::AuthMethod(&old.value.auth_method)]);
        true
    }

    pub(super) fn set_auth_method(
        &mut self,
        method: &AuthMethod,
        max_description: usize,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        named(Entity::AuthMethod, &method.name)?;
        let texts = [&method.kind, &method.display_name, &method.token_locality];
        texts.into_iter().try_for_each(|text| bounded(Field::AuthMethodText, text, MAX_NAME))?;
        bounded(Field::AuthMethodText, &method.description, max_description)?;
        bounded(Field::Configuration, &method.config, MAX_POLICY)?;
        let old = self.auth_method(&method.name);
        if old.is_some_and(|old| old.value.kind != method.kind) {
            return Err(Refusal::AuthMethodTypeChanged);
        }
        self.auth_methods.insert(node_key(&method.name), IndexedRow::after(old, method, step.revision));
        Ok(touch(Uuid::nil(), step))
    }

    pub(super) fn set_binding_rule(
        &mut self,
        (id, new): (Uuid, bool),
        rule: &BindingRule,
        max_description: usize,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let old = fresh_or_there(Entity::BindingRule, id, new, self.binding_rule(id))?;
        self.require_auth_method(&rule.auth_method)?;
        if old.is_some_and(|old| !old.value.auth_method.eq_ignore_ascii_case(&rule.auth_method)) {
            return Err(Refusal::BindingRuleMethodChanged);
        }
        let mut texts = [&rule.bind_type, &rule.bind_name].into_iter().chain(&rule.bind_variable);
        texts.try_for_each(|text| bounded(Field::BindingRuleText, text, MAX_NAME))?;
        bounded(Field::BindingRuleText, &rule.description, max_description)?;
        bounded(Field::Selector, &rule.selector, MAX_POLICY)?;
        self.load_binding_rule(key_of(id), IndexedRow::after(old, rule, step.revision));
        Ok(touch(id, step))
    }

    pub(super) fn require_auth_method(&self, name: &str) -> Result<()> {
        self.auth_method(name).map_or_else(|| Err(Refusal::AuthMethodNotFound { name: name.into() }), |_| Ok(()))
    }
}

impl State {
    /// Also deletes its binding rules and its tokens.
    pub(super) fn drop_auth_method(&mut self, name: &str, step: &mut CommandExecution<'_>) -> bool {
        let (is_copy, acl) = (self.replicas.acl().is_some(), &mut self.acl);
        if acl.auth_methods.remove(node_key(name).as_bytes()).is_none() {
            return false;
        }
        for id in Vec::from_iter(acl.binding_rules_of(Some(name)).map(|(id, _)| id)) {
            acl.remove_binding_rule(id);
        }
        let logins = acl.logins_of(name);
        // A copied token is from a method of the primary datacenter, which may have the same name.
        let local_logins =
            logins.filter(|accessor| !is_copy || acl.token(*accessor).is_some_and(|row| row.token.local));
        for accessor in Vec::from_iter(local_logins) {
            acl.drop_token(accessor);
            revoke(accessor, step);
        }
        touch(Uuid::nil(), step)
    }
}
