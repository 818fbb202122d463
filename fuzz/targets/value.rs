//! Values under a rule, in every format, with and without a schema.

#![no_main]

use std::sync::LazyLock;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use quorate::state::folder::{FileRule, FolderChange, FolderRule, RuleExtension, ValueFormat};
use quorate::state::{ClusterChange, Command, Key, STATE_FORMAT, State};

static STATE: LazyLock<State> = LazyLock::new(|| {
    let rule = |prefix: &str, schema: &str| {
        let rule = FolderRule { format: Some(ValueFormat::Auto), schema: schema.into(), ..FolderRule::default() };
        let files = vec![FileRule { pattern: "*.yml".into(), format: "yaml-1.1".into(), ..FileRule::default() }];
        let extension = RuleExtension { files, ..RuleExtension::default() };
        Command::from(FolderChange::SetExtendedRule { prefix: prefix.into(), rule, extension })
    };
    let schema = r##"{"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}, "maximum": 1, "maxLength": 1}"##;
    let upgrade = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true });
    quorate_fuzz::state([upgrade, rule("plain", ""), rule("schema", schema)].into_iter())
});

fuzz_target!(|value: &[u8]| {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(value.len());
    let endings = ["json", "jsonc", "yaml", "yml", "toml", "properties", "csv", "xml"];
    for (prefix, ending) in ["plain", "schema"].into_iter().flat_map(|prefix| endings.map(|it| (prefix, it))) {
        let key = Key::from(format!("{prefix}.{ending}").as_str());
        let _ = quorate_store::validation::check(STATE.rules(), &[(key, Bytes::copy_from_slice(value))]);
    }
});
