//! Coordinates of nodes, and sorting by distance.

use std::sync::Arc;

use super::super::table::{TableRow, id};
use super::super::{CommandExecution, State, WatchSubject};
use super::{Catalog, node_key};
use crate::coordinate::Coordinate;

impl TableRow for Coordinate {
    const TABLE: u8 = id::COORDINATES;
}

impl Catalog {
    /// The coordinate of a node.
    pub fn coordinate(&self, node: &str) -> Option<&Arc<Coordinate>> {
        self.coordinates.get(node_key(node).as_bytes())
    }

    /// All nodes that have a coordinate, sorted by name.
    pub fn coordinates(&self) -> impl Iterator<Item = (&str, &Arc<Coordinate>)> {
        let named = |key: &super::Key| self.nodes.get(key.as_bytes()).map(|row| row.node.name.as_str());
        self.coordinates.prefix(b"", None).filter_map(move |(key, at)| Some((named(key)?, at)))
    }

    /// Sorts elements by the distance between their node and another one. The node itself comes first. Nodes without a
    /// coordinate come last. Elements with the same distance keep their order.
    pub fn sort_by_distance<T>(&self, from: &str, all: &mut [T], node: impl Fn(&T) -> &str) {
        let origin = self.coordinate(from);
        all.sort_by_cached_key(|one| {
            let node = node(one);
            if node.eq_ignore_ascii_case(from) {
                return 0;
            }
            let seconds = origin.zip(self.coordinate(node)).map(|(origin, other)| origin.round_trip(other));
            // Nanoseconds.
            seconds.map_or(u64::MAX, |seconds| 1 + (seconds * 1e9) as u64)
        });
    }
}

impl State {
    /// Stores coordinates. Ignores nodes that are not registered, and invalid coordinates.
    pub(in crate::state) fn update_coordinates(
        &mut self,
        coordinates: &[(String, Coordinate)],
        step: &mut CommandExecution<'_>,
    ) -> bool {
        for (node, at) in coordinates {
            let has_moved = self.catalog.coordinate(node).is_none_or(|old| **old != *at);
            if has_moved && at.check().is_ok() && self.catalog.node(node).is_some() {
                self.catalog.coordinates.insert(node_key(node), *at);
                step.touch(WatchSubject::Coordinate, node_key(node));
            }
        }
        true
    }
}
