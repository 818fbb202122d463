//! Turns the intentions of a service into one regular expression for the SPIFFE ids that may connect.
//!
//! It never interprets an intention itself, but asks [`decide`] as the built-in proxy does. The expression depends only
//! on who is admitted, so an intention that changes nothing closes no connection.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::api::intention::{ANY, Intention, decide};

use crate::limits::{XDS_CALLER_NAME, XDS_CALLERS_BYTES};
use crate::xds::resources::reader::Checked;

const ANY_NAME: &str = "[^/]+";

/// Every service of the mesh. The certificates of agents have the same root, and another form of id.
pub fn all(trust_domain: &str) -> String {
    ids(trust_domain, ANY_NAME)
}

pub fn admitted(trust_domain: &str, intentions: &[Intention], allows_by_default: bool) -> Checked<String> {
    let mut by_source: BTreeMap<&str, Vec<Intention>> = BTreeMap::new();
    for intention in intentions {
        by_source.entry(&intention.source_name).or_default().push(intention.clone());
    }
    let wildcards = by_source.remove(ANY).unwrap_or_default();
    let admits_others = decide(&wildcards, ANY, allows_by_default).authorized;
    let mut exceptions = BTreeSet::new();
    for (source, mut matching) in by_source {
        matching.extend_from_slice(&wildcards);
        if decide(&matching, source, allows_by_default).authorized != admits_others {
            exceptions.insert(source);
        }
    }

    if admits_others && exceptions.iter().any(|name| name.len() > XDS_CALLER_NAME) {
        return Err(format!("an intention denies a name of more than {XDS_CALLER_NAME} bytes"));
    }
    let exceptions = Vec::from_iter(exceptions);
    let names = match admits_others {
        true if exceptions.is_empty() => ANY_NAME.into(),
        true => all_but(&exceptions, false),
        // No id has a further slash.
        false if exceptions.is_empty() => "/".into(),
        false => format!("(?:{})", Vec::from_iter(exceptions.into_iter().map(escape)).join("|")),
    };
    // Envoy would reject a larger one, and go on with the old intentions.
    if names.len() > XDS_CALLERS_BYTES {
        return Err("the intentions name too many sources for Envoy: deny the source \"*\", and allow fewer".into());
    }
    Ok(ids(trust_domain, &names))
}

fn ids(trust_domain: &str, names: &str) -> String {
    format!("spiffe://{}/ns/default/dc/[^/]+/svc/{names}", escape(trust_domain))
}

/// Every text without a slash but these, because Envoy's expressions have no negation. Such a text ends
/// early, differs from all of them in its first character, or goes on to differ in its rest.
fn all_but(texts: &[&str], may_end: bool) -> String {
    let mut rests: BTreeMap<char, Vec<&str>> = BTreeMap::new();
    for text in texts {
        let mut characters = text.chars();
        if let Some(first) = characters.next() {
            rests.entry(first).or_default().push(characters.as_str());
        }
    }
    let mut choices = vec![format!("[^/{}][^/]*", escape(&String::from_iter(rests.keys())))];
    for (first, rests) in rests {
        choices.push(escape(&first.to_string()) + &all_but(&rests, true));
    }
    format!("(?:{}){}", choices.join("|"), if may_end && !texts.contains(&"") { "?" } else { "" })
}

/// Fits inside and outside a class of characters.
fn escape(text: &str) -> String {
    let escaped = text.chars().map(|character| match character {
        '.' | '-' => format!("\\{character}"),
        _ if character == '_' || character.is_ascii_alphanumeric() => character.into(),
        _ => format!("\\x{{{:x}}}", u32::from(character)),
    });
    escaped.collect()
}
