//! Compares a state with a backup, as `quorate snapshot verify` does.
//!
//! Each row is compared as a restore would write it. So indexes, sessions and locks make no difference, and a new table
//! needs no code here.

use serde_json::Value;
use uuid::Uuid;

use super::acl::{ANONYMOUS, MANAGEMENT, READ_ONLY};
use super::catalog::Service;
use super::lifecycle::RestoreContext;
use super::restore::RevisionJump;
use super::table::id;
use super::tables::TABLES;
use super::{LogTime, State};

/// How a row differs from the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowMismatch {
    Missing,
    Changed,
    Added,
}

/// A row that differs. It has no value, because values can be secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowDifference {
    pub mismatch: RowMismatch,
    /// As in [`StoredRow::kind`](super::StoredRow::kind).
    pub kind: &'static str,
    /// The key of the row, as one line for people.
    pub name: String,
}

impl State {
    /// Visits each difference from a backup, and returns how many rows of the backup were compared.
    pub fn compare_with(&self, backup: &State, visit: &mut dyn FnMut(RowDifference)) -> u64 {
        // At the end of time, no TTL has anything left that could differ.
        let states = [backup, self].map(|state| State { log_time: LogTime(u64::MAX), ..state.clone() });
        let [expected, actual] = states.each_ref().map(|backup| RestoreContext {
            current: self,
            backup,
            revision: 1,
            is_stamped: false,
            now: LogTime(0),
            jump: RevisionJump::default(),
            origin: None,
            delay: None,
            is_foreign: true,
        });
        let mut count = 0;
        for table in TABLES.iter().filter(|table| ![id::COORDINATES, id::LINEAGES].contains(&table.id())) {
            count += table.compare(&expected, &actual, &mut |key, mismatch| {
                if !self.is_upkeep(backup, table.id(), key.as_bytes(), mismatch) {
                    visit(RowDifference { mismatch, kind: table.kind(), name: name(key.as_bytes()) });
                }
            });
        }
        count
    }

    /// Whether a running cluster makes this change by itself.
    fn is_upkeep(&self, backup: &State, table: u8, key: &[u8], mismatch: RowMismatch) -> bool {
        let address = |state: &State| state.catalog.nodes.get(key).map(|row| row.node.address.clone());
        let service = |state: &State| state.catalog.services.get(key).map(|row| normalized(&row.service));
        match (table, mismatch) {
            (id::CHECKS, RowMismatch::Changed) => true,
            // The metadata of a node and of a server's own service have the version of the program.
            (id::NODES, RowMismatch::Changed) => address(self) == address(backup),
            (id::SERVICES, RowMismatch::Changed) => key.ends_with(b"\0consul") || service(self) == service(backup),
            (id::POLICIES, RowMismatch::Added) => key == MANAGEMENT.as_bytes() || key == READ_ONLY.as_bytes(),
            (id::TOKENS, RowMismatch::Added) => key == ANONYMOUS.as_bytes(),
            _ => false,
        }
    }
}

/// A snapshot of Consul has the empty fields of a proxy, and an agent leaves them out.
fn normalized(service: &Service) -> (Service, Option<Value>) {
    let mesh = serde_json::from_str(&service.mesh).ok().and_then(without_defaults);
    (Service { mesh: String::new(), ..service.clone() }, mesh)
}

/// `None` if nothing is left.
fn without_defaults(value: Value) -> Option<Value> {
    let value: Value = match value {
        Value::Object(fields) => {
            fields.into_iter().filter_map(|(name, it)| Some((name, without_defaults(it)?))).collect()
        }
        Value::Array(items) => items.into_iter().filter_map(without_defaults).collect(),
        other => other,
    };
    let is_default = match &value {
        Value::Null => true,
        Value::Bool(flag) => !*flag,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    };
    (!is_default).then_some(value)
}

/// A key is text, whose parts a zero byte separates, or an id, which a letter for its kind may precede.
fn name(key: &[u8]) -> String {
    let text = str::from_utf8(key).map(|text| text.replace('\0', "/"));
    match (text, key.split_last_chunk()) {
        (Ok(text), _) if !text.contains(char::is_control) => text,
        (_, Some(([] | [b'a'..=b'z'], id))) => Uuid::from_bytes(*id).to_string(),
        _ => key.escape_ascii().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_named_as_the_api_shows_it() {
        let id = Uuid::from_u128(0xb5);
        assert_eq!(name(id.as_bytes()), id.to_string());
        assert_eq!(name(&[b"t", &id.as_bytes()[..]].concat()), id.to_string());
        assert_eq!(name(b"node\0sixteen-long"), "node/sixteen-long");
    }
}
