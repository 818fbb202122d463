//! What a stored policy grants, and which texts may be stored.
//!
//! The state has the text of a policy, which is read in a fixed way that can skip parts of it (`state/formats/policies.rs`).
//! A stored text has the rules of that reading, plus all its deny rules. Only a deny rule is safe to add: even a `read` can
//! override the `deny` of a shorter prefix in another policy.
//!
//! A new text is stored only if this gives exactly what it says. So it does not matter when a row was written, or whether it
//! comes from a backup.
//!
//! Start with [`AclRules::of_stored`].

use quorate_api::text::portable;

use super::AclRules;
use super::policy::ParsedPolicy;
use crate::hcl;
use crate::state::formats::policies::StoredText;

const CURE: &str = "write keywords and levels in lower case, each key once in a JSON object, and each HCL rule as a \
                    block of its own with one level";

impl AclRules {
    /// The rules that a stored policy has.
    pub fn of_stored(text: &str) -> AclRules {
        let Some(StoredText { found, written, swallowed }) = StoredText::read(text) else { return AclRules::default() };
        let written = ParsedPolicy::read(&written).rules;
        let mut rules = AclRules::default();
        if let Some(found) = found {
            rules = ParsedPolicy::read(&found).rules;
            // The reading does not know the other resources, so their rules count as they are written.
            rules.join(&written.clone().split_mesh().1);
        }
        rules.join(&written.denials());
        rules.join(&ParsedPolicy::read(&swallowed).rules.denials());
        rules
    }

    /// The text to store for a new policy. It differs only if the policy has trailing commas in JSON or rare escapes,
    /// which Consul reads and [`AclRules::of_stored`] does not.
    pub fn storable(text: String) -> String {
        if hcl::has_unclosed_comment(&text).is_ok() { text } else { portable(&text) }
    }

    /// Checks that a policy will have all its rules, and no others, when it is stored.
    ///
    /// # Errors
    /// The part that would not be applied, and the cure.
    pub fn check_storable(text: &str) -> Result<(), String> {
        let written = AclRules::parse(text)?;
        if hcl::has_unclosed_comment(text) == Ok(true) {
            return Err("in a stored policy, /*/ is a whole comment: begin none with it".into());
        }
        let stored = AclRules::of_stored(text);
        match written.first_not_in(&stored).or_else(|| stored.first_not_in(&written)) {
            Some(rule) => Err(format!("{rule}: this rule is not applied as it is written: {CURE}")),
            None => Ok(()),
        }
    }
}
