//! Reads the text of a policy. Every part of it becomes a rule or an error.
//!
//! Start with [`ParsedPolicy::read`].

use serde_json::Value;

use super::{AccessLevel, AclResource, AclRules};
use crate::error::nearest_of;
use crate::hcl::{HclEntry, HclNode};

/// Resources of features that quorate lacks, and whether they have names. No request needs a permission to them, so
/// their rules are checked and have nothing to allow or deny.
const UNUSED: [(&str, bool); 2] = [("identity", true), ("peering", false)];

/// What the text of a policy says.
#[derive(Default)]
pub(super) struct ParsedPolicy {
    /// All valid rules, also those after an error.
    pub rules: AclRules,
    /// The first part that is no valid rule.
    pub error: Option<String>,
}

/// What the first word of a rule means.
struct PolicyRuleKind {
    /// `None` for one of [`UNUSED`].
    resource: Option<AclResource>,
    has_names: bool,
    prefix: bool,
}

impl ParsedPolicy {
    /// As in Consul, case matters only in the names that rules apply to.
    pub fn read(document: &HclNode) -> ParsedPolicy {
        let mut policy = ParsedPolicy::default();
        for (word, node) in policy.blocks("rules", document).into_iter().flatten() {
            match PolicyRuleKind::parse(word) {
                Err(reason) => policy.refuse(word, &reason),
                Ok(kind) if kind.has_names => {
                    for (name, bodies) in policy.blocks(word, node).into_iter().flatten() {
                        let context = format!("{word} {name:?}");
                        for body in policy.blocks(&context, bodies) {
                            policy.body(&context, &kind, name, body);
                        }
                    }
                }
                Ok(kind) => policy.rule(word, &kind, "", node),
            }
        }
        policy
    }

    fn body(&mut self, context: &str, kind: &PolicyRuleKind, name: &str, body: &[HclEntry]) {
        if !body.iter().any(|(field, _)| field.eq_ignore_ascii_case("policy")) {
            self.refuse(context, "it has no policy = \"…\"");
        }
        for (field, node) in body {
            match (field.to_ascii_lowercase().as_str(), kind.resource) {
                ("policy", _) => self.rule(context, kind, name, node),
                // Templates write an empty text for the default.
                ("intentions", Some(AclResource::Service) | None) if node.scalar().is_some_and(|level| level == "") => {
                }
                ("intentions", Some(AclResource::Service) | None) => {
                    self.rule(
                        context,
                        &PolicyRuleKind { resource: kind.resource.and(Some(AclResource::Intention)), ..*kind },
                        name,
                        node,
                    );
                }
                _ => self
                    .refuse(context, &format!("{field:?} has no meaning inside this rule: move it out or remove it")),
            }
        }
    }

    fn rule(&mut self, context: &str, kind: &PolicyRuleKind, name: &str, node: &HclNode) {
        match (level(kind.resource, &node.to_value()), kind.resource) {
            (Err(reason), _) => self.refuse(context, &reason),
            (Ok(_), None) => {}
            (Ok(access), Some(resource)) if kind.prefix => {
                self.rules.join(&AclRules::beginning(resource, name, access))
            }
            (Ok(access), Some(resource)) => self.rules.join(&AclRules::one(resource, name, access)),
        }
    }

    /// The entries of a block, or of each block in a list.
    fn blocks<'a>(&mut self, context: &str, node: &'a HclNode) -> Vec<&'a [HclEntry]> {
        if let Some(other) = node.elements().iter().find(|node| node.entries().is_none()) {
            self.refuse(context, &format!("{} is no block", other.to_value()));
        }
        node.elements().iter().filter_map(HclNode::entries).collect()
    }

    fn refuse(&mut self, context: &str, reason: &str) {
        self.error.get_or_insert_with(|| format!("{context}: {reason}"));
    }
}

impl PolicyRuleKind {
    fn parse(word: &str) -> Result<PolicyRuleKind, String> {
        let word = word.to_ascii_lowercase();
        let (stem, prefix) = word.strip_suffix("_prefix").map_or((&*word, false), |stem| (stem, true));
        let later = [AclResource::Mesh, AclResource::EtcdKey, AclResource::Znode, AclResource::Metric];
        let named = AclResource::ALL.into_iter().chain(later);
        let named = named.map(|resource| (resource.name(), resource.has_names(), Some(resource)));
        let mut known = named.chain(UNUSED.map(|(name, has_names)| (name, has_names, None)));
        match known.find(|(name, has_names, _)| *name == stem && (*has_names || !prefix)) {
            Some((_, has_names, resource)) => Ok(PolicyRuleKind { resource, has_names, prefix }),
            None if matches!(stem, "namespace" | "partition") => {
                Err(format!("{stem}s belong to Consul Enterprise: move the rules out of this block"))
            }
            None => Err(unknown(&word)),
        }
    }
}

fn unknown(word: &str) -> String {
    let names = AclResource::ALL.map(AclResource::name);
    let named = AclResource::ALL.into_iter().filter(|resource| resource.has_names());
    let prefixes: Vec<String> = named.map(|resource| format!("{}_prefix", resource.name())).collect();
    match nearest_of(word, prefixes.iter().map(String::as_str).chain(names)) {
        Some(suggestion) => format!("there is no such rule (meant {suggestion:?}?)"),
        None => format!("there is no such rule: rules are about {}", names.join(", ")),
    }
}

/// Parses the level of a rule.
pub(super) fn level(resource: Option<AclResource>, value: &Value) -> Result<AccessLevel, String> {
    let all = [AccessLevel::Deny, AccessLevel::Read, AccessLevel::List, AccessLevel::Write];
    let known = all.into_iter().filter(|access| *access != AccessLevel::List || resource == Some(AclResource::Key));
    let Value::String(text) = value else { return Err(format!("{value} is no level: write it in quotes")) };
    if let Some(access) = known.clone().find(|access| access.name().eq_ignore_ascii_case(text)) {
        return Ok(access);
    }
    let names: Vec<&str> = known.map(AccessLevel::name).collect();
    let suggestion =
        nearest_of(text, names.iter().copied()).map(|name| format!(" (meant {name:?}?)")).unwrap_or_default();
    Err(format!("{text:?} is none of {}{suggestion}", names.join(", ")))
}
