//! Measures round-trip times to other nodes, and computes the coordinate of this node from them.
//!
//! The datagrams are our own. They begin with a zero byte. Datagrams of foca begin with the length of a member's info,
//! which is never zero. A request is as long as its response, so an attacker cannot use nodes to amplify traffic.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::vivaldi::VivaldiState;
use super::{GossipInner, MemberStatus, swim};
use crate::coordinate::Coordinate;
use crate::limits;
use crate::opaque::Opaque;
use crate::world::Instant;

/// How often a node measures a round trip. After a bad prediction, a new node begins again with `PROBE_PERIOD`.
const MEASURE_PERIOD: Duration = Duration::from_secs(10);
/// A node is new for so many measurements. After them, most estimates are off by less than a third.
const MEASURED_OFTEN: u64 = 100;
/// A prediction that is off by less is good, however short the round trip is. Schedulers cause such differences.
const ROUND_TRIP_NOISE: Duration = Duration::from_micros(500);
/// Pings to the same node per measurement. With one ping, the error of the estimates is three times as large.
const MEASURED_IN_A_ROW: usize = 3;

/// The first byte of these datagrams.
pub(super) const MARK: u8 = 0;

/// A request or a response.
#[derive(Debug, Serialize, Deserialize)]
struct PingMessage {
    is_response: bool,
    /// Random for each request, so that nobody else can respond to it.
    number: u64,
    /// The coordinate of the sender.
    at: Coordinate,
    /// The `run_id` of the sender's info, for the encryption of the response.
    run_id: u64,
}

/// The coordinate of this node, and the open request.
pub(super) struct LocalCoordinate {
    vivaldi: VivaldiState,
    /// The number of measurements.
    learned: u64,
    /// Until the next measurement.
    pause: Duration,
    /// Whether this is a server that knows no other node. Then it has nothing to measure, and stays at the origin.
    is_alone: bool,
    /// The number of the request that waits for a response.
    open: Option<(u64, oneshot::Sender<(Instant, Coordinate)>)>,
}

impl LocalCoordinate {
    pub(super) fn new(seed: u64) -> LocalCoordinate {
        LocalCoordinate {
            vivaldi: VivaldiState::new(seed),
            learned: 0,
            pause: limits::PROBE_PERIOD,
            is_alone: false,
            open: None,
        }
    }

    /// The coordinate. `None` before the first measurement, unless the server is alone.
    pub(super) fn known(&self) -> Option<Coordinate> {
        (self.learned > 0 || self.is_alone).then(|| self.vivaldi.coordinate())
    }

    /// Learns from a round trip, and sets the pause until the next measurement. The pause doubles, except that a new
    /// node measures often for as long as its coordinate predicts badly.
    fn learn(&mut self, other: &Coordinate, took: Duration) {
        let error = (self.vivaldi.coordinate().round_trip(other) - took.as_secs_f64()).abs();
        // A prediction is good if it is off by at most a quarter of the round trip, or by no more than noise.
        let is_predicted = error <= (took / 4).max(ROUND_TRIP_NOISE).as_secs_f64();
        self.vivaldi.learn(other, took);
        self.learned += 1;
        self.pause = match is_predicted || self.learned >= MEASURED_OFTEN {
            true => (self.pause * 2).min(MEASURE_PERIOD),
            false => limits::PROBE_PERIOD,
        };
    }
}

/// Measures the distance to a random node, again and again.
pub(super) async fn measure(inner: Opaque<GossipInner>) {
    loop {
        let pause = inner.local_coordinate().pause;
        // Nodes that started together should not measure at the same moment.
        let jitter = Duration::from_nanos(inner.world.entropy.below(pause.as_nanos() as u64 / 4));
        inner.world.sleep(pause - jitter).await;
        let (local_id, members) = (inner.id(), inner.members.borrow().clone());
        inner.local_coordinate().is_alone = inner.server && members.iter().all(|one| one.id == local_id);
        let others: Vec<SocketAddr> = members
            .iter()
            .filter(|one| one.life == MemberStatus::Alive && one.id != local_id)
            .map(|one| one.address)
            .collect();
        let Some(other) = others.get(inner.world.entropy.below(others.len() as u64) as usize) else { continue };
        // The fastest of a few responses has waited least in queues.
        let mut fastest: Option<(Duration, Coordinate)> = None;
        for _ in 0..MEASURED_IN_A_ROW {
            let response = inner.ping(*other).await;
            fastest = fastest.into_iter().chain(response).min_by_key(|(took, _)| *took);
        }
        if let Some((took, at)) = fastest {
            inner.local_coordinate().learn(&at, took);
        }
    }
}

impl GossipInner {
    /// The round-trip time to a node, and its coordinate.
    async fn ping(&self, other: SocketAddr) -> Option<(Duration, Coordinate)> {
        let (number, (sender, response)) = (self.world.entropy.u64(), oneshot::channel());
        let at = {
            let mut local = self.local_coordinate();
            local.open = Some((number, sender));
            local.vivaldi.coordinate()
        };
        let sent_at = self.world.clock.now();
        let run_id = swim::run_id(&self.core().swim, other)?;
        self.say(&PingMessage { is_response: false, number, at, run_id: self.run_id() }, other, run_id).await;
        let (responded_at, at) = self.world.timeout(limits::ROUND_TRIP_WAIT, response).await?.ok()?;
        Some((responded_at.since(sent_at), at))
    }

    /// Handles a datagram that began with [`MARK`].
    pub(super) async fn hear_distance(&self, datagram: &[u8], from: SocketAddr) {
        let now = self.world.clock.now();
        let Ok((PingMessage { is_response, number, at, run_id }, _)) =
            postcard::take_from_bytes::<PingMessage>(datagram)
        else {
            return;
        };
        if is_response {
            let open = self.local_coordinate().open.take_if(|(expected, _)| *expected == number);
            if let Some((_, waiting)) = open {
                // The request may have timed out.
                let _ = waiting.send((now, at));
            }
        } else if self.settings.coordinates {
            let at = self.local_coordinate().vivaldi.coordinate();
            self.say(&PingMessage { is_response: true, number, at, run_id: self.run_id() }, from, run_id).await;
        }
    }

    async fn say(&self, word: &PingMessage, to: SocketAddr, run_id: u64) {
        let mut datagram = vec![MARK];
        postcard::to_extend(word, &mut datagram).expect("numbers can be written");
        self.send_encrypted(&datagram, to, run_id).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds between the measurements of a new node, if they take these times.
    fn pauses(micros: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut local = LocalCoordinate::new(1);
        let measure = |micros| {
            local.learn(&Coordinate::default(), Duration::from_micros(micros));
            local.pause.as_secs()
        };
        micros.into_iter().map(measure).collect()
    }

    #[test]
    fn a_new_node_measures_often_only_while_it_predicts_badly() {
        assert_eq!(pauses([200; 5]), [2, 4, 8, 10, 10], "in one rack");
        assert_eq!(pauses([200, 200, 200, 30_000]), [2, 4, 8, 1], "another site");
        let unpredictable = pauses([1_000, 90_000].into_iter().cycle().take(104));
        assert_eq!(unpredictable[98..], [1, 2, 4, 8, 10, 10]);
    }
}
