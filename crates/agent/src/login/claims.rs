//! Finds the claims that a method maps, in the documents of a login: its JWT, and perhaps the response of UserInfo.
//!
//! A claim that the provider has withheld is never taken for an empty one, because `not in` would admit its bearer.

use serde_json::Value;

use super::jwt::{JwtConfig, list};
use crate::api::login::Claims;

/// What one document says about a claim.
enum ClaimValue<'a> {
    Known(&'a Value),
    /// It exists, and the document only refers to it.
    Withheld,
    /// Some providers send an empty text for a claim that they leave out (OpenID Connect Core, 5.3.2).
    Blank(&'a Value),
    Absent,
}

/// Finds a claim by its name, or by a JSON pointer. `top` is the top-level claim that it is in.
fn look_up<'a>(document: &'a Value, name: &str) -> ClaimValue<'a> {
    let (top, claim) = match name.strip_prefix('/') {
        Some(path) => {
            let top = path.split('/').next().unwrap_or_default();
            (top.replace("~1", "/").replace("~0", "~"), document.pointer(name))
        }
        None => (name.to_owned(), document.get(name)),
    };
    // A claim is withheld if `_claim_names` lists it (OpenID Connect Core, 5.6.2). Entra ID also sends just `hasgroups`
    // in place of the groups.
    let has_groups = document["hasgroups"] == true || document["hasgroups"] == "true";
    let claim = claim.filter(|value| !value.is_null());
    if document["_claim_names"].get(&top).is_some() || (top == "groups" && has_groups && claim.is_none()) {
        return ClaimValue::Withheld;
    }
    match claim {
        None => ClaimValue::Absent,
        Some(value) if value.as_str() == Some("") => ClaimValue::Blank(value),
        Some(value) => ClaimValue::Known(value),
    }
}

/// The value in the first document that knows the claim.
fn find<'a>(documents: &[&'a Value], name: &str) -> Result<Option<&'a Value>, String> {
    let (mut blank, mut is_withheld) = (None, false);
    for document in documents.iter().copied() {
        match look_up(document, name) {
            ClaimValue::Known(value) => return Ok(Some(value)),
            ClaimValue::Withheld => is_withheld = true,
            ClaimValue::Blank(value) => blank = Some(value),
            ClaimValue::Absent => {}
        }
    }
    if is_withheld {
        return Err(format!(
            "the provider has withheld the claim {name}, as some do for a person in many groups: let it send only the \
             values that binding rules need, or remove the claim from the method's mappings"
        ));
    }
    Ok(blank)
}

/// Whether the document has each mapped claim.
pub fn is_complete(config: &JwtConfig, document: &Value) -> bool {
    let mut names = config.claim_mappings.keys().chain(config.list_claim_mappings.keys());
    names.all(|name| matches!(look_up(document, name), ClaimValue::Known(_)))
}

/// The claims by their names in binding rules.
pub fn mapped(config: &JwtConfig, documents: &[&Value]) -> Result<Claims, String> {
    let text = |name: &str, value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        // Some issuers write every number with a fraction.
        Value::Number(number) if let Some(whole) = number.as_f64().filter(|n| number.is_f64() && n.fract() == 0.0) => {
            Ok(whole.to_string())
        }
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(format!("the claim {name} is no text, number or truth value")),
    };
    let mut mapped = Claims::default();
    for (name, target) in &config.claim_mappings {
        let Some(value) = find(documents, name)? else { continue };
        mapped.value.insert(target.clone(), text(name, value)?);
    }
    for (name, target) in &config.list_claim_mappings {
        let Some(values) = find(documents, name)?.map(list) else { continue };
        let texts: Result<Vec<String>, String> = values.iter().map(|value| text(name, value)).collect();
        mapped.list.insert(target.clone(), texts?.into_iter().filter(|text| !text.is_empty()).collect());
    }
    Ok(mapped)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_claim_comes_from_the_first_document_that_knows_it_and_a_withheld_one_is_not_empty() {
        let reference = |name: &str| json!({"_claim_names": {name: "source"}});
        let groups = || json!({"groups": ["b"]});
        for (name, token, info, expected) in [
            ("groups", json!({"groups": ["a"]}), groups(), Some("a")),
            ("groups", json!({"groups": []}), groups(), Some("")),
            ("groups", json!({"groups": null}), groups(), Some("b")),
            ("groups", json!({"groups": ""}), groups(), Some("b")),
            ("groups", reference("groups"), groups(), Some("b")),
            ("groups", reference("roles"), json!({}), Some("")),
            ("/access/groups", json!({"access": {"roles": []}}), json!({"access": groups()}), Some("b")),
            ("groups", reference("groups"), json!({}), None),
            ("groups", json!({"groups": ""}), reference("groups"), None),
            ("groups", json!({"groups": [], "_claim_names": {"groups": "source"}}), json!({}), None),
            ("groups", json!({"hasgroups": true}), json!({}), None),
            ("/a~1b/groups", reference("a/b"), json!({}), None),
        ] {
            let mut config = JwtConfig::default();
            config.list_claim_mappings.insert(name.into(), "own".into());
            let claims = mapped(&config, &[&token, &info]).ok();
            let found = claims.map(|claims| claims.list.get("own").map(|values| values.concat()).unwrap_or_default());
            assert_eq!(found.as_deref(), expected, "{token} {info}");
            assert!(expected != Some("b") || !is_complete(&config, &token), "nobody asks UserInfo after {token}");
        }
    }
}
