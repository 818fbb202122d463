//! Binding rules: which permissions the claims of a login get.

use std::collections::BTreeSet;

use crate::acl::templates::{PolicyTemplate, is_identity_name};
use crate::api::login::Claims;
use crate::filter::Filter;
use crate::state::AclTables;
use crate::state::acl::{AclGrants, AuthMethod, BindingRule, NodeIdentity, ServiceIdentity, TemplatedPolicy};

/// The maps of [`Claims`].
const KINDS: [&str; 3] = ["value", "list", "serviceaccount"];

/// What a login gets.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LoginBindings {
    pub grants: AclGrants,
    pub templates: Vec<TemplatedPolicy>,
}

/// What a rule names, with the claims filled in.
enum BindingTarget {
    Service(String),
    Node(String),
    Role(String),
    Policy(String),
    Template(TemplatedPolicy),
}

/// Checks a rule before it is stored.
///
/// # Errors
/// What is wrong with it.
pub fn check(rule: &BindingRule, method: &AuthMethod) -> Result<(), String> {
    check_with(rule, &variables(method))
}

pub(super) fn variables(method: &AuthMethod) -> BTreeSet<String> {
    super::variables(method).into_iter().collect()
}

/// `known` are the [`variables`] of the rule's method.
pub(super) fn check_with(rule: &BindingRule, known: &BTreeSet<String>) -> Result<(), String> {
    selector(rule, known)?;
    let is_text = |name: &str| !name.starts_with("list.") && known.contains(name);
    target(rule, &|name| is_text(name).then(|| "claim".into())).map(drop)
}

/// Refuses a claim that the method lacks, because `!=` would select every login with it. A selector can also name all
/// claims of a kind, to ask whether a login has one: `"job" in value`.
pub(super) fn selector(rule: &BindingRule, known: &BTreeSet<String>) -> Result<Filter<Claims>, String> {
    let filter = Filter::parse(&rule.selector).map_err(|error| format!("Selector: {error}"))?;
    let is_known = |path: &String| known.contains(path) || KINDS.contains(&path.as_str());
    match crate::filter::paths(&rule.selector).into_iter().find(|path| !is_known(path)) {
        Some(path) => {
            let known = Vec::from_iter(known.iter().map(String::as_str)).join(", ");
            Err(format!("Selector: the auth method has no claim {path}; it has {known}"))
        }
        None => Ok(filter),
    }
}

/// Applies all rules of a method. A role or a policy that does not exist is left out.
///
/// # Errors
/// A claim gives an invalid name.
pub fn bind(acl: &AclTables, method: &AuthMethod, claims: &Claims, datacenter: &str) -> Result<LoginBindings, String> {
    fn add<T: PartialEq>(list: &mut Vec<T>, new: Option<T>) {
        list.extend(new.filter(|new| !list.contains(new)));
    }
    let known = variables(method);
    let claim = |name: &str| {
        let (kind, key) = name.split_once('.').filter(|(kind, _)| *kind != "list" && known.contains(name))?;
        let values = if kind == "value" { &claims.value } else { &claims.serviceaccount };
        Some(values.get(key).map(|value| value.to_ascii_lowercase()).unwrap_or_default())
    };
    let mut bound = LoginBindings::default();
    for (_, row) in acl.binding_rules_of(Some(&method.name)) {
        if !selector(&row.value, &known).is_ok_and(|filter| filter.wants(claims)) {
            continue;
        }
        let grants = &mut bound.grants;
        match target(&row.value, &claim)? {
            BindingTarget::Service(name) => {
                add(&mut grants.services, Some(ServiceIdentity { name, datacenters: Vec::new() }))
            }
            BindingTarget::Node(name) => {
                add(&mut grants.nodes, Some(NodeIdentity { name, datacenter: datacenter.into() }))
            }
            BindingTarget::Role(name) => add(&mut grants.roles, acl.role_named(&name)),
            BindingTarget::Policy(name) => add(&mut grants.policies, acl.policy_named(&name)),
            BindingTarget::Template(policy) => add(&mut bound.templates, Some(policy)),
        }
    }
    Ok(bound)
}

/// Returns the value of a claim, or `None` if the method has no such claim.
type ClaimLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

fn target(rule: &BindingRule, claim: ClaimLookup<'_>) -> Result<BindingTarget, String> {
    let name = interpolate(&rule.bind_name, claim)?;
    let is_name =
        |also: &[u8]| !name.is_empty() && name.bytes().all(|c| c.is_ascii_alphanumeric() || also.contains(&c));
    match (&*rule.bind_type, &rule.bind_variable) {
        ("templated-policy", variable) => {
            let variable = interpolate(variable.as_deref().unwrap_or_default(), claim)?;
            PolicyTemplate::find(&name)?.render(&variable)?;
            Ok(BindingTarget::Template(TemplatedPolicy { template: name, name: variable, datacenters: Vec::new() }))
        }
        (_, Some(_)) => Err("only the BindType templated-policy has BindVars".into()),
        ("service", _) if is_identity_name(&name) => Ok(BindingTarget::Service(name)),
        ("node", _) if is_identity_name(&name) => Ok(BindingTarget::Node(name)),
        ("role", _) if is_name(b"-_") => Ok(BindingTarget::Role(name)),
        ("policy", _) if is_name(b"-_/") => Ok(BindingTarget::Policy(name)),
        (kind @ ("service" | "node" | "role" | "policy"), _) => Err(format!("{name:?} cannot be the name of a {kind}")),
        (other, _) => {
            Err(format!("there is no BindType {other:?}: use service, node, role, policy or templated-policy"))
        }
    }
}

/// Replaces each `${name}`. What a claim contains is not looked at again.
fn interpolate(mut text: &str, claim: ClaimLookup<'_>) -> Result<String, String> {
    let mut filled = String::new();
    while let Some((before, rest)) = text.split_once("${") {
        let (name, after) = rest.split_once('}').ok_or("a ${ lacks its }")?;
        filled += before;
        filled += &claim(name.trim()).ok_or_else(|| format!("the auth method has no claim {name:?}"))?;
        if filled.len() > crate::limits::MAX_BODY {
            return Err("the claims make the name too long".into());
        }
        text = after;
    }
    Ok(filled + text)
}
