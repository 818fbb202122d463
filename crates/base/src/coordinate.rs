//! The position of a node in the network. The distance between two coordinates estimates the round-trip time between
//! the nodes.
//!
//! All numbers are seconds. `gossip/vivaldi.rs` computes the coordinate of this node.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::codec::stored;
use crate::limits;

/// Largest component of a coordinate. No round trip on Earth takes nearly as long.
const FARTHEST: Duration = Duration::from_secs(3600);
/// A coordinate that has moved by less need not be sent again. Round trips within a rack take this long.
const LEAST_MOVE: Duration = Duration::from_micros(100);

/// Dimensions of a point. Consul's figure.
pub const DIMENSIONS: usize = 8;

/// See the module.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Coordinate {
    /// A point in a space without a meaning of its own: only distances matter.
    pub point: [f64; DIMENSIONS],
    /// The time between the node and the network, which is part of every round trip.
    pub height: f64,
    /// Corrects estimates of this node that are too small or too large on average.
    pub adjustment: f64,
    /// The relative error of its estimates.
    pub error: f64,
}

impl Default for Coordinate {
    /// A node that has measured nothing yet.
    fn default() -> Self {
        let height = limits::LEAST_HEIGHT.as_secs_f64();
        Coordinate { point: [0.0; DIMENSIONS], height, adjustment: 0.0, error: limits::WORST_ESTIMATE }
    }
}

// Compares bits, so that every coordinate equals itself, even with a NaN.
impl PartialEq for Coordinate {
    fn eq(&self, other: &Self) -> bool {
        self.numbers().map(f64::to_bits).eq(other.numbers().map(f64::to_bits))
    }
}

impl Eq for Coordinate {}

stored!(Coordinate, "coordinate row", version 1);

impl Coordinate {
    fn numbers(&self) -> impl Iterator<Item = f64> {
        self.point.into_iter().chain([self.height, self.adjustment, self.error])
    }

    /// Refuses what no node can have. Call it for every coordinate that comes from outside.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self) -> Result<(), String> {
        let max = FARTHEST.as_secs_f64();
        if !self.numbers().all(|number| number.is_finite() && number.abs() <= max) {
            return Err(format!("a coordinate is made of seconds, and each of them is at most {max}"));
        }
        if self.height < 0.0 || self.error < 0.0 {
            return Err("neither the height nor the error of a coordinate can be below 0".into());
        }
        Ok(())
    }

    /// The estimated round-trip time to another node.
    pub fn round_trip(&self, other: &Coordinate) -> f64 {
        let apart = self.apart(other);
        let adjusted = apart + self.adjustment + other.adjustment;
        if adjusted > 0.0 { adjusted } else { apart }
    }

    /// The same without the adjustments.
    pub fn apart(&self, other: &Coordinate) -> f64 {
        self.across(other) + self.height + other.height
    }

    /// The distance between the points.
    pub fn across(&self, other: &Coordinate) -> f64 {
        let steps = self.point.iter().zip(other.point).map(|(ours, other)| ours - other);
        steps.map(|step| step * step).sum::<f64>().sqrt()
    }

    /// Whether it differs so much from an older coordinate that the cluster should know.
    pub fn has_moved(&self, from: &Coordinate) -> bool {
        let moved = self.across(from) + (self.height - from.height).abs() + (self.adjustment - from.adjustment).abs();
        let reach = self.across(&Coordinate::default()) + self.height;
        moved > LEAST_MOVE.as_secs_f64().max(reach / 10.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(first: f64, height: f64) -> Coordinate {
        let mut at = Coordinate { height, ..Coordinate::default() };
        at.point[0] = first;
        at
    }

    #[test]
    fn a_round_trip_is_the_way_between_the_points_and_into_the_network_on_both_sides() {
        let (one, other) = (at(0.0, 0.001), at(0.02, 0.002));
        assert_eq!(one.round_trip(&other), 0.023);
        assert_eq!(other.round_trip(&one), 0.023);
        let faster = Coordinate { adjustment: -0.01, ..other };
        assert!((one.round_trip(&faster) - 0.013).abs() < 1e-12);
        let absurd = Coordinate { adjustment: -1.0, ..other };
        assert_eq!(one.round_trip(&absurd), 0.023, "no round trip takes less than nothing");
    }

    #[test]
    fn what_no_node_can_say_is_refused() {
        assert_eq!(Coordinate::default().check(), Ok(()));
        for bad in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 1e9, -1e9] {
            assert!(at(bad, 0.0).check().is_err() && at(0.0, bad).check().is_err(), "{bad}");
            assert!(Coordinate { adjustment: bad, ..at(0.0, 0.0) }.check().is_err(), "{bad}");
            assert!(Coordinate { error: bad, ..at(0.0, 0.0) }.check().is_err(), "{bad}");
        }
        assert!(at(0.0, -0.1).check().is_err());
        assert_eq!(at(f64::NAN, 0.0), at(f64::NAN, 0.0));
    }

    #[test]
    fn a_move_matters_by_how_far_everything_is() {
        assert!(!at(0.0, 0.001).has_moved(&at(0.000_09, 0.001)));
        assert!(at(0.0, 0.001).has_moved(&at(0.000_2, 0.001)));
        assert!(!at(0.1, 0.001).has_moved(&at(0.101, 0.001)));
        assert!(at(0.1, 0.001).has_moved(&at(0.12, 0.001)));
    }
}
