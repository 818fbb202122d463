//! Values under a rule, in every format, with and without a schema.

#![no_main]

use std::sync::LazyLock;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use quorate::state::folder::{FolderChange, Format, Rule};
use quorate::state::{ClusterChange, Command, Key, STATE_FORMAT, State};

static STATE: LazyLock<State> = LazyLock::new(|| {
    let rule = |prefix: &str, schema: &str| {
        let rule = Rule { format: Some(Format::Auto), schema: schema.into(), ..Rule::default() };
        Command::from(FolderChange::SetRule { prefix: prefix.into(), rule: Some(rule) })
    };
    let schema = r##"{"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}, "maximum": 1, "maxLength": 1}"##;
    let upgrade = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true });
    quorate_fuzz::state([upgrade, rule("plain", ""), rule("schema", schema)].into_iter())
});

fuzz_target!(|value: &[u8]| {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(value.len());
    for (prefix, format) in ["plain", "schema"].into_iter().flat_map(|prefix| Format::ALL.map(|it| (prefix, it))) {
        let key = Key::from(format!("{prefix}.{}", format.name()).as_str());
        let _ = quorate_cluster::validation::check(STATE.rules(), &[(key, Bytes::copy_from_slice(value))]);
    }
});
