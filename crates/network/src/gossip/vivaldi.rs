//! Computes the coordinate of this node with the Vivaldi algorithm. Every measured round trip pulls or pushes the node,
//! like a spring whose length is the round-trip time.
//!
//! [`VivaldiState`] uses no clock and no network. All factors are Consul's.

use std::collections::VecDeque;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::coordinate::{Coordinate, DIMENSIONS};
use crate::limits;

/// The weight of one measurement.
const BELIEF: f64 = 0.25;
/// The adjustment is an average over this number of measurements.
const ADJUSTED_OVER: usize = 20;
/// Points that are closer count as one point.
const ONE_POINT: f64 = 1e-9;

/// The coordinate of this node, and what is needed to improve it.
pub struct VivaldiState {
    local: Coordinate,
    /// The last measurements, each minus its estimate.
    longer: VecDeque<f64>,
    luck: StdRng,
}

impl VivaldiState {
    /// The coordinate before the first measurement.
    pub fn new(seed: u64) -> VivaldiState {
        let luck = StdRng::seed_from_u64(seed);
        VivaldiState { local: Coordinate::default(), longer: VecDeque::new(), luck }
    }

    pub fn coordinate(&self) -> Coordinate {
        self.local
    }

    /// Learns from one round trip to another node. Ignores impossible values.
    pub fn learn(&mut self, other: &Coordinate, took: Duration) {
        if other.check().is_err() || took > limits::ROUND_TRIP_WAIT {
            return;
        }
        let (took, apart) = (took.as_secs_f64().max(ONE_POINT), self.local.apart(other));
        // The node with the smaller error moves less.
        let share = self.local.error / (self.local.error + other.error).max(f64::EPSILON);
        // This node's error is a moving average of the relative errors of its estimates. `believed` is the new weight.
        let wrong = (apart - took).abs() / took;
        let believed = BELIEF * share;
        let error = wrong * believed + self.local.error * (1.0 - believed);
        // Close that part of the gap: move away if the round trip was longer than the estimate, and else closer.
        let moved = self.moved(other, believed * (took - apart));
        let local = Coordinate { error: error.min(limits::WORST_ESTIMATE), ..moved };

        self.longer.push_back(took - local.apart(other));
        self.longer.drain(..self.longer.len().saturating_sub(ADJUSTED_OVER));
        // An estimate adds the adjustments of both nodes, so each is half of the difference.
        let adjustment = self.longer.iter().sum::<f64>() / (2 * ADJUSTED_OVER) as f64;
        let local = Coordinate { adjustment, ..local };
        // Wrong coordinates of other nodes can push this one out of all bounds. Then it starts again.
        match local.check() {
            Ok(()) => self.local = local,
            Err(_) => (self.local, self.longer) = Default::default(),
        }
    }

    /// This node's coordinate, moved away from another one by `by` seconds, or towards it if `by` is negative.
    fn moved(&mut self, other: &Coordinate, by: f64) -> Coordinate {
        let mut local = self.local;
        let mut away: [f64; DIMENSIONS] = std::array::from_fn(|at| local.point[at] - other.point[at]);
        let mut length = local.apart(other);
        if local.across(other) > ONE_POINT {
            // The height takes the same share of the move that the two heights have of the distance.
            let height = local.height + by * (local.height + other.height) / length;
            local.height = height.max(limits::LEAST_HEIGHT.as_secs_f64());
        } else {
            // The two points coincide. Any direction is right, but the nodes must choose different ones.
            away = std::array::from_fn(|_| self.luck.random_range(-1.0..1.0));
            length = away.iter().map(|step| step * step).sum::<f64>().sqrt().max(ONE_POINT);
        }
        for (component, step) in local.point.iter_mut().zip(away) {
            *component += by * step / length;
        }
        local
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes at three sites, and how long round trips between them take.
    struct Network {
        nodes: Vec<VivaldiState>,
        luck: StdRng,
    }

    /// Milliseconds between the sites, and within each.
    const SITES: [[f64; 3]; 3] = [[0.2, 10.0, 40.0], [10.0, 0.2, 30.0], [40.0, 30.0, 0.2]];

    impl Network {
        fn new(nodes: u64, seed: u64) -> Network {
            Network { nodes: (0..nodes).map(VivaldiState::new).collect(), luck: StdRng::seed_from_u64(seed) }
        }

        /// Seconds without any delay. Each node has its own way to its site.
        fn truth(&self, one: usize, other: usize) -> f64 {
            let height = |node: usize| 0.05 + 0.01 * (node % 7) as f64;
            (SITES[one % 3][other % 3] + height(one) + height(other)) / 1000.0
        }

        /// Each node asks another one, and is sometimes acknowledged late.
        fn round(&mut self) {
            for one in 0..self.nodes.len() {
                let other = (one + self.luck.random_range(1..self.nodes.len())) % self.nodes.len();
                let took = self.truth(one, other) * self.luck.random_range(1.0..1.2);
                let at = self.nodes[other].coordinate();
                self.nodes[one].learn(&at, Duration::from_secs_f64(took));
            }
        }

        /// How far the estimates are off, as parts of the truth, the best first.
        fn errors(&self) -> Vec<f64> {
            let all = 0..self.nodes.len();
            let pairs = all.clone().flat_map(|one| (0..one).map(move |other| (one, other)));
            let error = |(one, other): (usize, usize)| {
                let truth = self.truth(one, other);
                (self.nodes[one].coordinate().round_trip(&self.nodes[other].coordinate()) - truth).abs() / truth
            };
            let mut errors: Vec<f64> = pairs.map(error).collect();
            errors.sort_by(f64::total_cmp);
            errors
        }
    }

    #[test]
    fn estimates_converge_to_the_truth() {
        for seed in 0..5 {
            let mut network = Network::new(36, seed);
            (0..300).for_each(|_| network.round());
            let errors = network.errors();
            let (middle, p70) = (errors[errors.len() / 2], errors[errors.len() * 7 / 10]);
            assert!(middle < 0.15 && p70 < 0.25, "seed {seed}: half within {middle}, most within {p70}");
            // Whatever is at the same site is nearer than anything elsewhere.
            for (one, node) in network.nodes.iter().enumerate() {
                let to = |other: usize| node.coordinate().round_trip(&network.nodes[other].coordinate());
                let others = || (0..network.nodes.len()).filter(|other| *other != one);
                let same_site = others().filter(|other| other % 3 == one % 3).map(to).fold(0.0, f64::max);
                let there = others().filter(|other| other % 3 != one % 3).map(to).fold(f64::MAX, f64::min);
                assert!(same_site < there, "seed {seed}, node {one}: {same_site} {there}");
            }
        }
    }

    #[test]
    fn a_node_that_lies_about_its_place_is_survived() {
        let mut network = Network::new(12, 7);
        (0..100).for_each(|_| network.round());
        let far = Coordinate { point: [3000.0; DIMENSIONS], error: 0.0, ..Coordinate::default() };
        let wrong = Coordinate { point: [f64::NAN; DIMENSIONS], ..Coordinate::default() };
        for _ in 0..1000 {
            network.nodes[0].learn(&far, Duration::ZERO);
            network.nodes[0].learn(&wrong, Duration::from_secs(1));
            assert_eq!(network.nodes[0].coordinate().check(), Ok(()));
        }
        (0..300).for_each(|_| network.round());
        let errors = network.errors();
        assert!(errors[errors.len() / 2] < 0.2, "{}", errors[errors.len() / 2]);
    }
}
