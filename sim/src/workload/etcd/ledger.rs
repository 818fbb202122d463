//! What clients have learned about the revisions of etcd's key space, and whether more fits that (E1).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::trace;

/// A key with its new value, or `None` for a deletion.
pub type Event = (String, Option<String>);

/// A broken guarantee, unless a backup was restored since a moment.
#[derive(Debug)]
pub struct Wrong {
    pub guarantee: &'static str,
    pub since: Duration,
    pub sentence: String,
}

/// The events of each known revision, and when the request began that first told of it.
#[derive(Debug, Default)]
pub struct Ledger(BTreeMap<u64, (Vec<Event>, Duration)>);

/// The newest revision that was known at some moment.
#[derive(Debug, Clone, Copy)]
pub struct Seen {
    pub revision: u64,
    since: Duration,
}

impl Seen {
    /// Judges the revision of a request that began afterwards.
    pub fn precedes(self, revision: u64, is_change: bool) -> Result<(), Wrong> {
        if revision >= self.revision + u64::from(is_change) {
            return Ok(());
        }
        let sentence = format!("a request has revision {revision}, and began after {} was known", self.revision);
        Err(Wrong { guarantee: "E1", since: self.since, sentence })
    }
}

impl Ledger {
    pub fn newest(&self) -> u64 {
        self.last_seen().revision
    }

    /// Whether a client has heard of events of this revision.
    pub fn knows(&self, revision: u64) -> bool {
        self.0.contains_key(&revision)
    }

    pub fn last_seen(&self) -> Seen {
        let (revision, since) =
            self.0.last_key_value().map_or((0, trace::now()), |(revision, (_, since))| (*revision, *since));
        Seen { revision, since }
    }

    /// Notes all events of a revision, in their order.
    pub fn note(&mut self, revision: u64, events: Vec<Event>, began: Duration) -> Result<(), Wrong> {
        let (known, since) = self.0.entry(revision).or_insert_with(|| (events.clone(), began));
        if *known == events {
            return Ok(());
        }
        let sentence = format!("revision {revision} has the events {events:?}, and had {known:?}");
        Err(Wrong { guarantee: "E2", since: began.min(*since), sentence })
    }

    /// Judges the keys at a revision, each with its mod revision and its value. It goes back as far as no revision is
    /// unknown.
    pub fn judge_read(&self, at: u64, rows: &BTreeMap<String, (u64, String)>, began: Duration) -> Result<(), Wrong> {
        let (mut judged, mut since) = (Vec::new(), began);
        for (revision, (events, noted)) in (0..=at).rev().take(20).map_while(|revision| self.0.get_key_value(&revision))
        {
            since = since.min(*noted);
            for (key, value) in events {
                let (due, found) = (value.clone().map(|value| (*revision, value)), rows.get(key));
                if !judged.contains(&key) && due.as_ref() != found {
                    let sentence = format!("at revision {at}, {key} is {found:?} and not {due:?}");
                    return Err(Wrong { guarantee: "E1", since, sentence });
                }
                judged.push(key);
            }
        }
        Ok(())
    }

    /// The first known revision in this span that has changed a key.
    pub fn change_of(&self, key: &str, after: u64, until: u64) -> Option<u64> {
        let mut between = self.0.range(after + 1..).take_while(|(revision, _)| **revision <= until);
        between.find(|(_, (events, _))| events.iter().any(|(own, _)| own == key)).map(|(revision, _)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_has_one_content_and_reads_show_it() {
        let (mut ledger, now) = (Ledger::default(), Duration::ZERO);
        let events = [("a".into(), Some("1".into())), ("b".into(), Some("1".into()))];
        ledger.note(2, events.to_vec(), now).unwrap();
        ledger.note(3, vec![("b".into(), None)], now).unwrap();
        assert!(ledger.note(2, events[..1].to_vec(), now).is_err());
        let only_a = BTreeMap::from([("a".into(), (2, "1".into()))]);
        assert_eq!([2, 3].map(|at| ledger.judge_read(at, &only_a, now).is_ok()), [false, true]);
        assert_eq!([ledger.change_of("b", 2, 9), ledger.change_of("a", 2, 9)], [Some(3), None]);
        let seen = Seen { revision: 3, since: now };
        assert_eq!([true, false].map(|is_change| seen.precedes(3, is_change).is_ok()), [false, true]);
    }
}
