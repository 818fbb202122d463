//! What clients have learned about the revisions of etcd's key space, and whether more fits that (E2).

use std::collections::BTreeMap;

use crate::workload::display;

/// A key with its new value, or `None` for a deletion.
pub type Event = (String, Option<String>);

/// The events of each known revision.
#[derive(Debug, Default)]
pub struct RevisionLedger(BTreeMap<u64, Vec<Event>>);

impl RevisionLedger {
    pub fn newest(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(revision, _)| *revision)
    }

    /// Whether a client has heard of events of this revision.
    pub fn knows(&self, revision: u64) -> bool {
        self.0.contains_key(&revision)
    }

    /// Notes all events of a revision, in their order.
    pub fn note(&mut self, revision: u64, events: Vec<Event>) -> Result<(), String> {
        let known = self.0.entry(revision).or_insert_with(|| events.clone());
        if *known == events {
            return Ok(());
        }
        let show =
            |(key, value): &Event| value.as_ref().map_or(format!("DELETE {key}"), |value| format!("PUT {key}={value}"));
        let [events, known] = [&events, &*known].map(|all| display::listed(all.iter().map(show)));
        Err(format!("revision {revision} has the events [{events}], and had [{known}]"))
    }

    /// The first known revision in this span that has changed a key.
    pub fn change_of(&self, key: &str, after: u64, until: u64) -> Option<u64> {
        let mut between = self.0.range(after + 1..).take_while(|(revision, _)| **revision <= until);
        between.find(|(_, events)| events.iter().any(|(changed, _)| changed == key)).map(|(revision, _)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_has_one_content() {
        let mut ledger = RevisionLedger::default();
        let events = [("a".into(), Some("1".into())), ("b".into(), Some("1".into()))];
        ledger.note(2, events.to_vec()).unwrap();
        ledger.note(3, vec![("b".into(), None)]).unwrap();
        assert!(ledger.note(2, events[..1].to_vec()).is_err());
        assert_eq!([ledger.change_of("b", 2, 9), ledger.change_of("a", 2, 9)], [Some(3), None]);
    }
}
