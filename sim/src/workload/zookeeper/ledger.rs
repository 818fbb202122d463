//! What each zxid has done, as far as its writer has learned, and what readers and watches claim about that.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use quorate::state::zookeeper::EventKind;

use crate::workload::display;

/// The parent of the nodes that are watched.
pub const DIRECTORY: &str = "/t";

pub type Event = (EventKind, &'static str);

/// What a watch or a read is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Node(&'static str),
    /// Those of [`DIRECTORY`].
    Children,
}

#[derive(Debug)]
pub enum Claim {
    /// Nothing has happened to it. That is what a watch says by its silence, and a Stat by its zxid.
    Unchanged(Subject),
    /// A recursive watch has got these events.
    Events(Vec<Event>),
}

#[derive(Debug, Default)]
pub struct Ledger {
    newest: u64,
    writes: BTreeMap<u64, Event>,
    /// The writes that were sent, and whose result nobody has learned.
    pub in_doubt: usize,
    /// Each is about the zxids after one and up to another.
    claims: Vec<(String, u64, u64, Claim)>,
}

fn show(events: &[Event]) -> String {
    display::listed(events.iter().map(|(kind, path)| format!("{kind:?} {path}")))
}

impl Subject {
    pub fn is_changed_by(self, (kind, path): Event) -> bool {
        match self {
            Subject::Node(own) => own == path,
            Subject::Children => kind != EventKind::Changed && path.starts_with("/t/"),
        }
    }
}

impl Ledger {
    /// The highest zxid of any reply.
    pub fn newest(&self) -> u64 {
        self.newest
    }

    pub fn see(&mut self, zxid: u64) {
        self.newest = self.newest.max(zxid);
    }

    pub fn writes(&self) -> u64 {
        self.writes.len() as u64
    }

    pub fn note(&mut self, zxid: u64, event: Event) -> Result<(), String> {
        self.writes
            .insert(zxid, event)
            .map_or(Ok(()), |other| Err(format!("two writes have zxid {zxid}: {}", show(&[event, other]))))
    }

    pub fn claim(&mut self, who: String, after: u64, until: u64, claim: Claim) {
        if after < until {
            self.claims.push((who, after, until, claim));
        }
    }

    /// The first claim that is wrong.
    pub fn verify(&self) -> Option<String> {
        self.claims.iter().find_map(|(who, after, until, claim)| {
            let mut writes = self.writes.range((Excluded(after), Included(until)));
            let wrong = match claim {
                Claim::Unchanged(subject) => writes.find(|(_, event)| subject.is_changed_by(**event)),
                Claim::Events(events) => {
                    let mut writes = writes.filter(|(_, (_, path))| path.starts_with(DIRECTORY));
                    if events.len() > writes.clone().count() + self.in_doubt {
                        return Some(format!("{who} has more events than there were writes: {}", show(events)));
                    }
                    let mut events = events.iter();
                    writes.find(|(_, written)| !events.any(|event| event == *written))
                }
            };
            wrong.map(|(zxid, event)| {
                let seen = if let Claim::Events(events) = claim { show(events) } else { "no change".into() };
                format!(
                    "{who} sees {seen} between zxids {after} and {until}, and misses {} of zxid {zxid}",
                    show(&[*event])
                )
            })
        })
    }
}
