//! Compares the edit of one intention with the rewrite of its whole entry.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use quorate_testkit::memory::Measurement;
use serde_json::{Value, json};

use super::*;
use crate::state::LogTime;

fn source() -> impl Strategy<Value = Value> {
    let names = select(&["a", "b", "c", "d", "e", "f", "g", "h", "*", "*", "no name"][..]);
    let ids = select(&["", "", "", "", "1", "2", "3", "4", "5", "6", "7", "8"][..]);
    let descriptions = select(&["", "ü", "\"},{\"Name\":[", "]}\n"][..]);
    (names, ids, descriptions, 0..12).prop_map(|(name, id, description, kind)| {
        let mut source = json!({"Description": description, "LegacyID": id, "Name": name});
        match kind {
            0 => {}
            1 | 2 => source["Permissions"] = json!([{"Action": "allow", "HTTP": {"PathExact": "/"}}]),
            _ => source["Action"] = json!(if kind % 2 == 0 { "allow" } else { "deny" }),
        }
        source
    })
}

fn intentions_entry(destination: &str, fields: &Value) -> StoredConfigEntry {
    StoredConfigEntry { kind: SERVICE_INTENTIONS.into(), name: destination.into(), fields: fields.to_string() }
}

fn normalized(stored: &StoredConfigEntry) -> StoredConfigEntry {
    let mut entry = ParsedConfigEntry::new(stored, (0, 0)).entry().into_owned();
    let _ = entry.replace_sources(entry.sources());
    (&entry).into()
}

fn change() -> impl Strategy<Value = ConfigChange> {
    let destination = select(&["db", "db", "db", "web", "*"][..]);
    let by_source = select(&["a", "b", "c", "d", "*"][..]).prop_map(|name| IntentionSelector::Source(name.into()));
    let by_id = select(&["", "1", "2", "3"][..]).prop_map(|id| IntentionSelector::Id(id.into()));
    let edit = (destination.clone(), option::of(prop_oneof![by_source, by_id]), option::weighted(0.8, source()));
    let edit = edit.prop_map(|(destination, old, new)| ConfigChange::Intention {
        destination: destination.into(),
        old,
        new: new.map(|new| new.to_string()),
    });
    let set = (destination, vec(source(), 0..4), prop::bool::weighted(0.8)).prop_map(|(name, sources, is_normal)| {
        let entry = intentions_entry(name, &json!({"Meta": {"Sources": "["}, "Sources": sources, "JWT": {}}));
        ConfigChange::Set { entry: if is_normal { normalized(&entry) } else { entry }, cas: None }
    });
    prop_oneof![9 => edit, 1 => set]
}

/// Stores an entry without the checks of a change, as a copy from another datacenter does.
fn put(table: &mut ConfigTable, entry: &StoredConfigEntry) {
    table.put(entry, &mut CommandExecution::new(1, 1, LogTime(0), &mut Vec::new())).unwrap();
}

/// Applies a change with and without the edit in place, and compares all that follows from it.
fn assert_same_outcome(table: &mut ConfigTable, change: &ConfigChange, revision: u64) {
    let (mut edited, mut edit_touched) = (table.clone(), Vec::new());
    let (mut rewritten, mut rewrite_touched) = (table.clone(), Vec::new());
    let reply = edited.change(change, &mut CommandExecution::new(revision, 1, LogTime(0), &mut edit_touched));
    let mut step = CommandExecution::new(revision, 1, LogTime(0), &mut rewrite_touched);
    assert_eq!(reply, rewritten.change_whole_entry(change, &mut step));
    if reply.is_ok() {
        assert_eq!((&edited, edit_touched), (&rewritten, rewrite_touched));
        *table = edited;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_edit_gives_what_a_rewrite_of_the_entry_gives(changes in vec(change(), 1..40)) {
        let mut table = ConfigTable::default();
        let fields = r#"{"Protocol":"http"}"#.into();
        put(&mut table, &StoredConfigEntry { kind: SERVICE_DEFAULTS.into(), name: "db".into(), fields });
        for (revision, change) in (2..).zip(&changes) {
            match change {
                ConfigChange::Set { entry, .. } => put(&mut table, entry),
                _ => assert_same_outcome(&mut table, change, revision),
            }
        }

        // A restart derives the same from the rows, and reads show what the rows have.
        let mut loaded = ConfigTable::default();
        for (key, row) in table.rows.prefix(b"", None) {
            loaded.load(key.clone(), ConfigRow::clone(row));
            let StoredConfigEntry { kind, name, fields } = row.entry.clone();
            let entry = ConfigEntry { kind, name, fields: serde_json::from_str(&fields).unwrap() };
            let (parsed, indexes) = (table.get(&entry.kind, &entry.name).unwrap(), (row.create_index, row.modify_index));
            prop_assert_eq!(parsed.shown().to_string(), entry.shown(indexes).to_string());
            prop_assert_eq!(parsed.requirements(), entry.requirements());
            let intentions = Vec::from_iter(entry.sources().iter().map(|source| source.towards(&entry.name, indexes)));
            prop_assert_eq!(Vec::from_iter(parsed.intentions().map(IntentionRef::with_indexes)), intentions);
        }
        prop_assert_eq!(loaded, table);
    }
}

fn numbered_source(number: usize) -> Value {
    json!({"Name": format!("from-{number}"), "Action": "allow", "LegacyID": format!("id-{number}")})
}

fn edit(old: Option<IntentionSelector>, new: Option<Value>) -> ConfigChange {
    ConfigChange::Intention { destination: "db".into(), old, new: new.map(|new| new.to_string()) }
}

#[test]
fn an_edit_copies_the_text_and_parses_no_other_intention() {
    let sources = Vec::from_iter((0..1000).map(numbered_source));
    let entry = normalized(&intentions_entry("db", &json!({"Sources": sources})));
    let mut table = ConfigTable::default();
    put(&mut table, &entry);
    let added = edit(None, Some(numbered_source(1000)));
    let replaced = edit(Some(IntentionSelector::Id("id-7".into())), Some(numbered_source(1001)));
    let deleted = edit(Some(IntentionSelector::Source("from-9".into())), None);
    for change in [added, replaced, deleted] {
        // A reader keeps the former version.
        let _view = table.clone();
        let measurement = Measurement::start();
        assert_eq!(table.change(&change, &mut CommandExecution::new(2, 1, LogTime(0), &mut Vec::new())), Ok(true));
        let peak = measurement.peak();
        assert!(peak < 6 * entry.fields.len(), "{peak} bytes for a text of {}", entry.fields.len());
    }
}

#[test]
fn an_edit_cannot_exceed_the_largest_entry() {
    let fields = json!({"Meta": {"a": "a".repeat(MAX_CONFIG_ENTRY - 300)}, "Sources": [numbered_source(0)]});
    let mut table = ConfigTable::default();
    put(&mut table, &normalized(&intentions_entry("db", &fields)));
    for number in 1..5 {
        assert_same_outcome(&mut table, &edit(None, Some(numbered_source(number))), 2);
    }
    assert_eq!(table.intentions().count(), 3);
}

#[test]
fn an_overhead_counts_objects_lists_and_elements_also_inside_strings() {
    for fields in ["", "{", r#"{"a":[{"b":"{\",[ü"},{}],"c":"{"}"#].map(|text| text.repeat(300)) {
        let count = |part: &str| fields.matches(part).count();
        let expected = 2 * fields.len() + count("{\"") * 800 + count("[") * 300 + count(",") * 150;
        assert_eq!(StoredConfigEntry { kind: String::new(), name: String::new(), fields }.overhead(), expected as u64);
    }
}
