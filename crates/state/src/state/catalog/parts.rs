//! Parts of the [`Catalog`] that are read without a copy of their rows.

use super::{Catalog, inner_key, node_key};
use crate::state::Key;

impl Catalog {
    /// What [`Catalog::services`] copies: the name of each service, and after it `NAME\0TAG` for each of its tags.
    pub fn offers(&self) -> impl Iterator<Item = &Key> {
        self.offered.keys()
    }

    /// Shares the rows of one node, at a cost that does not depend on their number. The result has no indexes: it finds rows
    /// only by the node and their ids, and must never be changed.
    pub fn rows_on(&self, node: &str) -> Catalog {
        let (prefix, mut part) = (inner_key(node, ""), Catalog::default());
        if let Some(row) = self.node(node) {
            part.nodes.insert(node_key(node), row.clone());
        }
        (part.services, part.checks) = (self.services.part(prefix.as_bytes()), self.checks.part(prefix.as_bytes()));
        part
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::state::catalog::{Node, Service};
    use crate::state::{CatalogRegistration, Command, CommandEntry, LogTime, State};

    #[test]
    fn the_rows_on_a_node_are_shared_and_show_what_has_changed() {
        let mut state = State::default();
        let mut register = |node: &str, id: &str| {
            let node = Node { name: node.into(), address: "10.0.0.1".into(), ..Node::default() };
            let service = Some(Service { id: id.into(), name: id.into(), ..Service::default() });
            let command =
                Command::Register(Box::new(CatalogRegistration { node, service, ..CatalogRegistration::default() }));
            state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
            state.catalog().clone()
        };
        let [older, _, newer] = [("n", "web"), ("n2", "other"), ("n", "db")].map(|(node, id)| register(node, id));
        let part = newer.rows_on("N");
        assert!(Arc::ptr_eq(part.service("n", "web").unwrap(), newer.service("n", "web").unwrap()));
        assert_eq!((part.counts().nodes, part.counts().instances), (1, 2));
        assert_eq!(part.changed_ids(&older.rows_on("n"), "n")[0], ["db"]);
    }
}
