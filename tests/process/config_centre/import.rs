//! `quorate kv import` without a rule: few transactions, with the outcome of single writes.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Desk, has};
use crate::support::{stderr, stdout};

fn row(number: usize, bytes: usize) -> Value {
    let flags = u64::MAX - number as u64;
    json!({"key": format!("app/{number:03} ü?"), "flags": flags, "value": STANDARD.encode("v".repeat(bytes))})
}

fn exported(desk: &Desk) -> Vec<Value> {
    serde_json::from_str(&desk.kv("export app/")).unwrap()
}

#[test]
fn many_keys_take_few_writes_and_large_or_repeated_ones_keep_their_last_values() {
    let desk = Desk::new();
    let mut rows = Vec::from_iter((0..200).map(|number| row(number, number)));
    rows.extend([row(199, 1), row(200, 512 * 1024), row(201, 150_000), row(202, 150_000)]);
    desk.write("rows", &json!(rows).to_string());
    let printed = String::from_iter(rows.iter().map(|row| format!("Imported: {}\n", row["key"].as_str().unwrap())));
    assert_eq!(desk.kv("import @rows"), printed);

    rows.remove(199);
    assert!(exported(&desk) == rows);
    let stored = desk.agent.get("/v1/kv/app/?recurse").json();
    let revisions = BTreeSet::from_iter(stored.as_array().unwrap().iter().map(|key| key["ModifyIndex"].as_u64()));
    assert_eq!(revisions.len(), 4 + 4);
}

#[test]
fn a_refused_key_is_named_and_exactly_the_keys_before_it_are_written() {
    for quota in [None, Some("100KiB")] {
        let desk = Desk::new();
        let mut rows = Vec::from_iter((0..100).map(|number| row(number, 1)));
        // The first fills the quota, and the second begins another transaction.
        (rows[69], rows[70]) = (row(69, 150_000), row(70, 150_000));
        match quota {
            Some(limit) => assert!(desk.agent.run(&["quota", "set", "app/", limit]).status.success()),
            None => rows[70]["key"] = format!("app/070{}", "x".repeat(40_000)).into(),
        }
        desk.write("rows", &json!(rows).to_string());
        let output = desk.command("import @rows").output().unwrap();
        has(&stderr(&output), "Failed writing data for key app/070");
        assert_eq!((output.status.code(), stdout(&output).lines().count()), (Some(1), 70));
        assert_eq!(exported(&desk), rows[..70]);
    }
}
