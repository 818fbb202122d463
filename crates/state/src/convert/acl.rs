//! Converts auth methods, binding rules and templated policies between the API and the state.

use serde_json::Value;
use uuid::Uuid;

use crate::api::login as api;
use crate::state::acl::{AclExtension, AuthMethod, BindingRule, IndexedRow, TemplatedPolicy};

impl From<api::AuthMethod> for AuthMethod {
    fn from(method: api::AuthMethod) -> Self {
        AuthMethod {
            name: method.name,
            kind: method.kind,
            display_name: method.display_name,
            description: method.description,
            max_token_ttl: method.max_token_ttl.and_then(|ttl| ttl.to_std()).unwrap_or_default(),
            token_locality: method.token_locality,
            config: Value::Object(method.config.unwrap_or_default()).to_string(),
        }
    }
}

pub fn auth_method(row: &IndexedRow<AuthMethod>) -> api::AuthMethod {
    let method = row.value.clone();
    api::AuthMethod {
        name: method.name,
        kind: method.kind,
        display_name: method.display_name,
        description: method.description,
        max_token_ttl: (!method.max_token_ttl.is_zero()).then(|| method.max_token_ttl.into()),
        token_locality: method.token_locality,
        config: serde_json::from_str(&method.config).ok(),
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

impl From<api::BindingRule> for BindingRule {
    fn from(rule: api::BindingRule) -> Self {
        let api::BindingRule { auth_method, description, selector, bind_type, bind_name, bind_vars, .. } = rule;
        let bind_variable = bind_vars.map(|variables| variables.name).filter(|name| !name.is_empty());
        BindingRule { auth_method, description, selector, bind_type, bind_name, bind_variable }
    }
}

pub fn binding_rule(id: Uuid, row: &IndexedRow<BindingRule>) -> api::BindingRule {
    let BindingRule { auth_method, description, selector, bind_type, bind_name, bind_variable } = row.value.clone();
    api::BindingRule {
        id: id.to_string(),
        description,
        auth_method,
        selector,
        bind_type,
        bind_name,
        bind_vars: bind_variable.map(|name| api::Variables { name }),
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

impl From<api::Extension> for AclExtension {
    fn from(extension: api::Extension) -> Self {
        let templated = |policy: api::TemplatedPolicy| TemplatedPolicy {
            template: policy.template_name,
            name: policy.template_variables.unwrap_or_default().name,
            datacenters: policy.datacenters,
        };
        let auth_method = Some(extension.auth_method).filter(|name| !name.is_empty());
        AclExtension { auth_method, templates: extension.templated_policies.into_iter().map(templated).collect() }
    }
}

impl From<AclExtension> for api::Extension {
    fn from(extension: AclExtension) -> Self {
        let templated = |TemplatedPolicy { template, name, datacenters }| api::TemplatedPolicy {
            template_name: template,
            template_variables: (!name.is_empty()).then_some(api::Variables { name }),
            datacenters,
        };
        let templated_policies = extension.templates.into_iter().map(templated).collect();
        api::Extension { auth_method: extension.auth_method.unwrap_or_default(), templated_policies }
    }
}
