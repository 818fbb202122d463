//! `--history`: the operations on registers, for checkers that other people wrote. Each event has a line, as in
//! Jepsen's histories. The lines are EDN if the name of the file ends in `.edn`, and JSON otherwise.
//!
//! | `f` | `value` | |
//! |---|---|---|
//! | `read` | `[register, value]` | nil if there is none |
//! | `write` | `[register, value]` | nil deletes |
//! | `cas` | `[register, [old, new]]` | nil as the old value: only if there is none |
//! | `delete-if` | `[register, old]` | also done if there is nothing to delete |
//!
//! Clients compare revisions, and the history names values. No two writes have the same value, so a read shows which
//! value belongs to a revision.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::record::evidence::HistoryRecorder;
use crate::record::history::{Call, Operation, Outcome};
use crate::record::register::LIST;

/// The events of all registers, for a file of this name.
pub fn history(recorder: &HistoryRecorder, file: &Path) -> String {
    let line = if file.extension().is_some_and(|extension| extension == "edn") { edn } else { json };
    let (mut text, mut time) = (String::new(), Duration::ZERO);
    for (index, event) in events(recorder).into_iter().enumerate() {
        let Event { at, process, outcome, f, value } = event;
        time = if at == NEVER { time } else { recorder.time_of(at) };
        let fields = [
            ("index", json!(index)),
            ("time", json!(time.as_nanos() as u64)),
            ("process", json!(process)),
            ("type", json!(outcome)),
            ("f", json!(f)),
            ("value", value),
        ];
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{}", line(&fields));
    }
    text
}

/// The position of an end that nobody has seen. It comes after all others.
const NEVER: u64 = u64::MAX;

struct Event {
    /// Its position in the order of all events.
    at: u64,
    process: usize,
    outcome: &'static str,
    f: &'static str,
    value: Value,
}

fn events(recorder: &HistoryRecorder) -> Vec<Event> {
    let all = recorder.history().operations();
    let operations: Vec<&Operation> = all.iter().filter(|operation| operation.key != LIST).collect();
    let read = operations
        .iter()
        .filter_map(|read| Some(((read.key.as_str(), read.found()?.modify_index), read.found()?.value)));
    let values: BTreeMap<(&str, u64), u64> = read.collect();
    let mut events = Vec::new();
    for operation in operations {
        let Some((f, asked)) = asked(operation, &values) else { continue };
        let (outcome, told) = match operation.outcome {
            Outcome::Read { found, .. } => ("ok", json!(found.map(|found| found.value))),
            Outcome::Written { applied: true } => ("ok", asked.clone()),
            Outcome::Written { applied: false } | Outcome::Failed => ("fail", asked.clone()),
            Outcome::Unknown => ("info", asked.clone()),
        };
        let event = |at, outcome, value| Event { at, process: 0, outcome, f, value: json!([operation.key, value]) };
        events.push(event(operation.start, "invoke", asked));
        events.push(event(operation.end.unwrap_or(NEVER), outcome, told));
    }
    number(events)
}

/// The operation and its value. `None` if it compares with a revision that nobody has read, and did nothing.
fn asked(operation: &Operation, values: &BTreeMap<(&str, u64), u64>) -> Option<(&'static str, Value)> {
    let write = match operation.call {
        Call::Get => return Some(("read", Value::Null)),
        Call::Put { value, .. } => json!(value),
        Call::Delete { .. } => Value::Null,
    };
    let old = match operation.cas() {
        None => return Some(("write", write)),
        Some(0) => Some(Value::Null),
        Some(revision) => values.get(&(operation.key.as_str(), revision)).map(|value| json!(value)),
    };
    match (old, operation.written_value()) {
        (Some(old), Some(_)) => Some(("cas", json!([old, write]))),
        (Some(old), None) => Some(("delete-if", old)),
        // If it did something, then it was a write, whatever it compared with.
        (None, _) => operation.may_be_applied().then_some(("write", write)),
    }
}

/// Sorts events, and gives each operation a process that does nothing else at the same time. In Jepsen's histories, a
/// process never does anything after an operation with an unknown outcome.
fn number(events: Vec<Event>) -> Vec<Event> {
    let mut order: Vec<(u64, usize)> = events.iter().zip(0..).map(|(event, position)| (event.at, position)).collect();
    order.sort_unstable();
    let (mut free, mut new) = (BTreeSet::new(), 0..);
    let mut busy: BTreeMap<usize, usize> = BTreeMap::new();
    let mut events: Vec<Option<Event>> = events.into_iter().map(Some).collect();
    let next = |(_, position): (u64, usize)| {
        let mut event = events[position].take()?;
        // Beginning and end of an operation are neighbours.
        let operation = position / 2;
        event.process = if event.outcome == "invoke" {
            let process = free.pop_first().or_else(|| new.next())?;
            busy.insert(operation, process);
            process
        } else {
            let process = busy.remove(&operation)?;
            if event.outcome != "info" {
                free.insert(process);
            }
            process
        };
        Some(event)
    };
    order.into_iter().filter_map(next).collect()
}

fn json(fields: &[(&str, Value)]) -> String {
    let fields: Vec<String> = fields.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", fields.join(","))
}

fn edn(fields: &[(&str, Value)]) -> String {
    let field = |(name, value): &(&str, Value)| match value {
        Value::String(word) => format!(":{name} :{word}"),
        value => format!(":{name} {}", edn_value(value)),
    };
    format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
}

fn edn_value(value: &Value) -> String {
    match value {
        Value::Null => "nil".into(),
        Value::Array(values) => format!("[{}]", values.iter().map(edn_value).collect::<Vec<_>>().join(" ")),
        value => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::history::ObservedRow;
    use crate::record::player::RecordedClient;

    #[test]
    fn a_history_has_a_line_for_each_event_in_order() {
        let mut recorder = HistoryRecorder::default();
        let client = RecordedClient::client(1);
        let put = recorder.begin(client, "k0", Call::Put { value: 7, cas: None });
        let lost = recorder.begin(client, "k0", Call::Delete { cas: Some(5) });
        recorder.end(put, Outcome::Written { applied: true });
        let list = recorder.begin(client, LIST, Call::Get);
        recorder.end(list, Outcome::Read { found: None, index: 5 });
        let read = recorder.begin(client, "k0", Call::Get);
        let found = Some(ObservedRow { value: 7, modify_index: 5, create_index: 5 });
        recorder.end(read, Outcome::Read { found, index: 5 });
        let compare = recorder.begin(client, "k0", Call::Put { value: 8, cas: Some(5) });
        recorder.end(compare, Outcome::Written { applied: false });
        recorder.end(lost, Outcome::Unknown);

        let text = |file: &str| history(&recorder, Path::new(file));
        let edn: Vec<String> = text("a.edn").lines().map(|line| line.replace(":time 0, ", "")).collect();
        assert_eq!(
            edn,
            [
                r#"{:index 0, :process 0, :type :invoke, :f :write, :value ["k0" 7]}"#,
                r#"{:index 1, :process 1, :type :invoke, :f :delete-if, :value ["k0" 7]}"#,
                r#"{:index 2, :process 0, :type :ok, :f :write, :value ["k0" 7]}"#,
                r#"{:index 3, :process 0, :type :invoke, :f :read, :value ["k0" nil]}"#,
                r#"{:index 4, :process 0, :type :ok, :f :read, :value ["k0" 7]}"#,
                r#"{:index 5, :process 0, :type :invoke, :f :cas, :value ["k0" [7 8]]}"#,
                r#"{:index 6, :process 0, :type :fail, :f :cas, :value ["k0" [7 8]]}"#,
                r#"{:index 7, :process 1, :type :info, :f :delete-if, :value ["k0" 7]}"#,
            ]
        );
        let json = text("a.json");
        let first = json.lines().next();
        assert_eq!(first, Some(r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":["k0",7]}"#));
    }
}
