//! Explains why the binding rules give a login nothing.

use super::binding;
use crate::api::login::Claims;
use crate::state::AclTables;
use crate::state::acl::AuthMethod;

/// Faulty binding rules that this cause names.
const LOGIN_RULES_NAMED: usize = 5;

/// For a login for which [`binding::bind`] has found no permissions. It names claims, but not their values.
pub fn unbound_reason(acl: &AclTables, method: &AuthMethod, claims: &Claims) -> String {
    let known = binding::variables(method);
    let (mut rules, mut faults) = (0, Vec::new());
    for (id, row) in acl.binding_rules_of(Some(&method.name)) {
        let rule = &row.value;
        rules += 1;
        match binding::selector(rule, &known) {
            _ if faults.len() >= LOGIN_RULES_NAMED => {}
            Err(reason) => faults.push(format!("the binding rule {id} matches nobody: {reason}")),
            Ok(filter) if filter.wants(claims) => {
                let (kind, name) = (&rule.bind_type, &rule.bind_name);
                faults.push(format!("the binding rule {id} matches, but its {kind} {name} does not exist"));
            }
            Ok(_) => {}
        }
    }
    if rules == 0 {
        return "the auth method has no binding rule".into();
    }
    if !faults.is_empty() {
        return faults.join("; ");
    }
    let is_empty = |name: &&str| match name.split_once('.') {
        Some(("value", key)) => claims.value.get(key).is_none_or(String::is_empty),
        Some(("list", key)) => claims.list.get(key).is_none_or(Vec::is_empty),
        _ => false,
    };
    match &*Vec::from_iter(known.iter().map(String::as_str).filter(is_empty)).join(", ") {
        "" => "no binding rule matches its claims".into(),
        empty => format!("no binding rule matches its claims, of which these are empty: {empty}"),
    }
}
