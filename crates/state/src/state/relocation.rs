//! Copies keys, values and the catalog into new allocations. Nothing changes that a reader or a digest can see.
//!
//! An allocator returns a page only when all of it is free, so a few kept values among many deleted ones hold most pages. Their
//! copies lie close together.

use std::sync::Arc;

use bytes::Bytes;

use super::etcd::EtcdKeyRow;
use super::table::{Table, TableRow};
use super::{Key, KvRow, State};

/// How far a relocation has come. The default is its start.
#[derive(Debug, Clone, Default)]
pub struct HeapRelocation {
    /// The position in [`TABLES`].
    table: usize,
    after: Option<Key>,
    /// The memory of the rows that it has copied.
    pub moved: u64,
}

/// Continues in one table.
type RelocationStep = fn(&mut State, RelocationPortion<'_>);

/// The tables that hold the values of clients. A row that a history shares stays, because both copies would be kept.
const TABLES: [RelocationStep; 7] = [
    |state, portion| {
        let floor = state.kv.history.floor();
        let copy = |row: &KvRow| (row.modify_index <= floor).then(|| KvRow { value: copy(&row.value), ..*row });
        state.kv.rows.relocate(portion, &copy);
    },
    |state, portion| {
        let floor = state.etcd.history.floor();
        let copy =
            |row: &EtcdKeyRow| (row.mod_revision <= floor).then(|| EtcdKeyRow { value: copy(&row.value), ..*row });
        state.etcd.rows.relocate(portion, &copy);
    },
    |state, portion| Arc::make_mut(&mut state.zookeeper).relocate(portion),
    |state, portion| Arc::make_mut(&mut state.kv.tracking).versions.relocate(portion),
    |state, portion| reload(state.catalog.nodes.clone(), portion, |key, row| state.catalog.load_node(key, row)),
    |state, portion| reload(state.catalog.services.clone(), portion, |key, row| state.catalog.load_service(key, row)),
    |state, portion| reload(state.catalog.checks.clone(), portion, |key, row| state.catalog.load_check(key, row)),
];

/// For a table whose indexes share its rows or copy their texts. Loading a row again renews those too.
fn reload<R: TableRow + Clone>(table: Table<R>, portion: RelocationPortion<'_>, mut load: impl FnMut(Key, R)) {
    table.visit_portion(portion, &mut |key, row| {
        load(key, row.clone());
        true
    });
}

/// The part of a table for one step.
pub(super) struct RelocationPortion<'a> {
    /// The step sets this to the last row that it has visited, or to `None` at the end of the table.
    pub after: &'a mut Option<Key>,
    /// The step ends when it has visited rows with this much memory.
    pub bytes: u64,
    pub moved: &'a mut u64,
}

impl HeapRelocation {
    /// Visits rows with about so many bytes. The state may change between two steps.
    pub fn step(&mut self, state: &mut State, bytes: u64) {
        let Some(step) = TABLES.get(self.table) else { return };
        step(state, RelocationPortion { after: &mut self.after, bytes, moved: &mut self.moved });
        self.table += usize::from(self.after.is_none());
    }

    pub fn is_done(&self) -> bool {
        self.table == TABLES.len()
    }
}

pub(super) fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::catalog::{Node, Service};
    use crate::state::history::HistoryLimits;
    use crate::state::{CatalogRegistration, Command, CommandEntry, LogTime};

    #[test]
    fn values_move_unless_the_history_has_them_and_a_checkpoint_sees_no_change() {
        let mut state = State::default();
        state.kv.history.bind(HistoryLimits { revisions: 3, ..HistoryLimits::default() });
        for number in 0..20 {
            let (key, value) = (format!("k/{number:02}").as_str().into(), vec![number; 1_000].into());
            let command = Command::KvSet { key, value, flags: 0, cas: None };
            state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
        }
        let (before, mut relocation, mut steps) = (state.clone(), HeapRelocation::default(), 0);
        while !relocation.is_done() {
            relocation.step(&mut state, 2_000);
            steps += 1;
        }
        let addresses = |state: &State| Vec::from_iter(state.kv.prefix(b"").map(|(_, row)| row.value.as_ptr()));
        let moved = addresses(&state).into_iter().zip(addresses(&before)).filter(|(new, old)| new != old).count();
        assert_eq!((moved, relocation.moved / 1_000), (17, 20));
        assert!(steps >= 10, "{steps} steps");
        state.changes_since(&before, &mut |row| assert_eq!(row.table, 0, "a row has changed"));
        assert!(state.kv.prefix(b"").eq(before.kv.prefix(b"")));
    }

    #[test]
    fn instances_move_with_their_indexes() {
        let mut state = State::default();
        for id in ["a", "b"] {
            let node = Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() };
            let service =
                Some(Service { id: id.into(), name: "web".into(), tags: vec![id.into()], ..Service::default() });
            let command =
                Command::Register(Box::new(CatalogRegistration { node, service, ..CatalogRegistration::default() }));
            state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
        }
        let (old, mut relocation) =
            (Arc::downgrade(state.catalog.service("n", "a").unwrap()), HeapRelocation::default());
        let before = (state.digest(), state.footprint());
        while !relocation.is_done() {
            relocation.step(&mut state, 1);
        }
        assert_eq!((old.strong_count(), state.catalog.instances("web").count()), (0, 2));
        assert_eq!((state.digest(), state.footprint()), before);
    }
}
