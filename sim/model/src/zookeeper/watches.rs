//! The watches of one connection, and the events that they give it (Z2).

use std::collections::BTreeSet;

use super::tree::{CHANGED, CHILDREN, CREATED, DELETED, Event, ZnodeTree, open};

/// The kinds of watches, as a request that removes one names them.
pub const ON_CHILDREN: i32 = 1;
pub const ON_DATA: i32 = 2;
pub const ANY: i32 = 3;
pub const PERSISTENT: i32 = 4;
pub const RECURSIVE: i32 = 5;

/// That of an event which a client has missed while it was away. The client reads −1 as 0.
const NO_ZXID: i64 = 0;

/// A path and a kind.
pub type Watch = (String, i32);

/// The lists of the request that sets watches again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resumed {
    Data,
    /// The node did not exist.
    Missing,
    Children,
    Persistent,
    Recursive,
}

impl Resumed {
    pub const ALL: [Resumed; 5] =
        [Resumed::Data, Resumed::Missing, Resumed::Children, Resumed::Persistent, Resumed::Recursive];

    pub fn kind(self) -> i32 {
        [ON_DATA, ON_DATA, ON_CHILDREN, PERSISTENT, RECURSIVE][self as usize]
    }

    /// The event that such a watch has missed, if its client has seen the changes up to a zxid.
    pub fn missed(self, path: &str, seen: i64, tree: &ZnodeTree) -> Option<Event> {
        let node = tree.nodes.get(path);
        let kind = match (self, node) {
            (Resumed::Persistent | Resumed::Recursive, _) => None,
            (Resumed::Missing, node) => node.map(|_| CREATED),
            (_, None) => Some(DELETED),
            (Resumed::Data, Some(node)) => (node.mzxid > seen).then_some(CHANGED),
            (Resumed::Children, Some(node)) => (node.pzxid > seen).then_some(CHILDREN),
        }?;
        Some(Event { kind, path: path.into(), acl: node.map_or_else(open, |it| it.content.acl.clone()), zxid: NO_ZXID })
    }
}

#[derive(Default)]
pub struct Watches(pub BTreeSet<Watch>);

impl Watches {
    /// One event serves all watches. Those that fire once are used up, also if the client may not hear of it.
    pub fn fire(&mut self, Event { kind, path, .. }: &Event) -> bool {
        let mut is_fired = false;
        self.0.retain(|(watched, watch)| {
            let fires = match *watch {
                ON_DATA => watched == path && *kind != CHILDREN,
                ON_CHILDREN => watched == path && [CHILDREN, DELETED].contains(kind),
                PERSISTENT => watched == path,
                _ => *kind != CHILDREN && (watched == path || path.starts_with(&format!("{watched}/"))),
            };
            is_fired |= fires;
            !fires || *watch >= PERSISTENT
        });
        is_fired
    }

    /// Whether it has had such a watch.
    pub fn find(&mut self, (path, kind): &Watch, removes: bool) -> bool {
        let is_named = |(watched, watch): &Watch| watched == path && [ANY, *watch].contains(kind);
        let is_found = self.0.iter().any(is_named);
        self.0.retain(|watch| !removes || !is_named(watch));
        is_found
    }
}
