//! An operation costs what it changes or returns, and not what is stored.
//!
//! Two clusters run the same operations. One has ten times as many rows and watchers of every kind, which no operation
//! concerns. The test compares the rows that each operation visits, the tasks that it wakes and the bytes that it sends.
//! It measures the simulator's random requests, every `GET` route, the watches of all three protocols, and the
//! background work of one idle second.
//!
//! Run it with `cargo test --test several_nodes growth::`. If it reports your operation:
//!
//! - If the operation visits more rows, add an index. Use the types in `state/index.rs`, which count their visits for
//!   the test, as tables and histories do.
//! - If it wakes more tasks, make those tasks wait for a narrower kind of change, as `Subject::FailingCheck` does.
//! - If its cost has to grow, list it in `allowed.rs` with the reason. The test also fails if the cost of a listed
//!   operation does not grow.

mod allowed;
mod lists;
mod operations;
mod rows;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_node::visits;

use self::allowed::{MAY_GROW, matches};
use crate::testbed::Testbed;
use crate::{Checked, ensure};

/// The rows of each kind in the two clusters.
const SIZES: [u64; 2] = [15, 150];
/// A cluster has one watcher of each kind for so many rows.
const ROWS_PER_WATCHER: u64 = 3;
const MORE_ROWS: u64 = SIZES[1] - SIZES[0];
/// Less than one visit or one name for each further row, and less than one wake for each further watcher.
const TOLERANCE: Cost =
    Cost { visits: MORE_ROWS / 2, wakes: MORE_ROWS / ROWS_PER_WATCHER * 3 / 4, bytes: 6 * MORE_ROWS };
/// An operation that takes longer overlaps with timers, whose wakes and bytes are not its own.
const INSTANT: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy)]
struct Cost {
    visits: u64,
    wakes: u64,
    bytes: u64,
}

impl Cost {
    /// What all nodes do during `work` and because of it, until all their tasks wait.
    async fn of<T>(t: &Testbed, work: impl Future<Output = T>) -> (Cost, T) {
        let total = || Cost { visits: visits::total(), wakes: t.site.wakes(), bytes: t.site.network.bytes() };
        let before = total();
        let result = work.await;
        t.world.sleep(Duration::from_nanos(10)).await;
        (total().combine(before, u64::saturating_sub), result)
    }

    fn combine(self, other: Cost, with: fn(u64, u64) -> u64) -> Cost {
        Cost {
            visits: with(self.visits, other.visits),
            wakes: with(self.wakes, other.wakes),
            bytes: with(self.bytes, other.bytes),
        }
    }

    fn has_grown_from(self, small: Cost) -> bool {
        let more = self.combine(small, u64::saturating_sub);
        more.visits > TOLERANCE.visits || more.wakes > TOLERANCE.wakes || more.bytes > TOLERANCE.bytes
    }
}

struct Sample {
    operation: String,
    /// Two samples are compared if they have the same kind, such as a route with a status.
    kind: String,
    cost: Cost,
}

/// The samples of one cluster.
struct Run<'a> {
    t: &'a Testbed,
    samples: Vec<Sample>,
}

impl Run<'_> {
    async fn cost<T>(&self, work: impl Future<Output = T>) -> (Cost, T) {
        let start = self.t.now();
        let (cost, result) = Cost::of(self.t, Box::pin(work)).await;
        (if self.t.now().since(start) > INSTANT { Cost { wakes: 0, bytes: 0, ..cost } } else { cost }, result)
    }

    fn record(&mut self, operation: &str, cost: Cost) {
        self.samples.push(Sample { operation: operation.into(), kind: operation.into(), cost });
    }

    async fn measure<T>(&mut self, operation: &str, work: impl Future<Output = T>) -> T {
        let (cost, result) = self.cost(work).await;
        self.record(operation, cost);
        result
    }
}

fn compare(small: &[Sample], large: &[Sample]) -> Checked {
    let pairs = Vec::from_iter(small.iter().zip(large).filter(|(small, large)| small.kind == large.kind));
    // Ids and indexes differ between the clusters, so a few generated requests do, too.
    ensure!(pairs.len() * 10 >= small.len() * 9, "only {} of {} samples are comparable", pairs.len(), small.len())?;
    let mut unused = BTreeSet::from_iter(MAY_GROW.iter().flat_map(|(_, patterns)| *patterns));
    let mut unlisted = BTreeMap::new();
    for (small, large) in pairs.into_iter().filter(|(small, large)| large.cost.has_grown_from(small.cost)) {
        let mut patterns = MAY_GROW.iter().flat_map(|(_, patterns)| *patterns);
        if let Some(pattern) = patterns.find(|pattern| matches(pattern, &large.operation)) {
            unused.remove(pattern);
        } else {
            unlisted.insert(
                &large.kind,
                format!("{:.250} grows from {:?} to {:?}", large.operation, small.cost, large.cost),
            );
        }
    }
    let unused = unused.into_iter().map(|pattern| format!("{pattern} is in MAY_GROW, but does not grow"));
    let errors = Vec::from_iter(unlisted.into_values().chain(unused));
    ensure!(errors.is_empty(), "at ten times the rows and watchers:\n{}", errors.join("\n"))
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
fn no_operation_costs_more_beside_unrelated_rows() {
    crate::run(async |t| {
        let small = Box::pin(operations::run(t, SIZES[0])).await?;
        let large = Box::pin(operations::run(t, SIZES[1])).await?;
        compare(&small, &large)
    });
}
