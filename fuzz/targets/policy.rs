//! Policies in HCL or JSON: no text panics, and no accepted text can lose a deny rule that comes before or after it.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::acl::{AccessLevel, AclResource, AclRules};

const HCL: &str = r#"key_prefix "secret/" { policy = "deny" }"#;
const JSON: &str = r#""key_prefix": {"secret/": {"policy": "deny"}}"#;

fuzz_target!(|text: &str| {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(text.len());
    let stored = AclRules::of_stored(text);
    if AclRules::check_storable(text).is_ok() {
        assert_eq!(AclRules::parse(text), Ok(stored));
    }
    for text in [format!("{HCL}\n{text}"), format!("{text}\n{HCL}"), format!("{{{JSON}, {text}}}")] {
        if AclRules::check_storable(&text).is_ok() {
            let stored = AclRules::of_stored(&text);
            let mut denied = stored.clone();
            denied.join(&AclRules::beginning(AclResource::Key, "secret/", AccessLevel::Deny));
            assert_eq!(stored, denied, "{text}");
        }
    }
});
