//! Bounds the bytes of the replies that are under way. ZooKeeper holds each in its heap until the client has read it.

use std::collections::VecDeque;

use crate::limits::IMPORT_IN_FLIGHT;

/// The outstanding requests of one kind.
pub struct PipelineWindow {
    /// The expected sizes of their replies, and the sum.
    expected: VecDeque<usize>,
    bytes: usize,
    /// What recent replies had beyond their expected sizes, which each request reserves too. No Stat tells the size of
    /// an access list, or of the names of children.
    excess: usize,
}

impl Default for PipelineWindow {
    /// It begins with few requests, because it knows nothing yet.
    fn default() -> PipelineWindow {
        PipelineWindow { expected: VecDeque::new(), bytes: 0, excess: IMPORT_IN_FLIGHT / 4 }
    }
}

impl PipelineWindow {
    /// Counts a request if its reply fits. A single one always does.
    pub fn admit(&mut self, expected: usize) -> bool {
        let reserved = self.excess.saturating_mul(self.expected.len() + 1);
        let fits = self.expected.is_empty()
            || self.bytes.saturating_add(expected).saturating_add(reserved) <= IMPORT_IN_FLIGHT;
        if fits {
            self.expected.push_back(expected);
            self.bytes += expected;
        }
        fits
    }

    /// The reply to the oldest request has come, with this size.
    pub fn release(&mut self, actual: usize) {
        let expected = self.expected.pop_front().unwrap_or_default();
        self.bytes -= expected;
        // The estimate rises at once with a large reply, and otherwise falls by an eighth with each reply.
        self.excess = actual.saturating_sub(expected).max(self.excess - self.excess / 8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The most requests and bytes that are ever under way, for replies with these expected and actual sizes.
    fn peak(replies: &[(usize, usize)]) -> (usize, usize) {
        let (mut window, mut sent, mut requests, mut bytes) = (PipelineWindow::default(), 0, 0, 0);
        for (index, (_, actual)) in replies.iter().enumerate() {
            while replies.get(sent).is_some_and(|(expected, _)| window.admit(*expected)) {
                sent += 1;
            }
            requests = requests.max(sent - index);
            bytes = bytes.max(replies[index..sent].iter().map(|(_, actual)| actual).sum());
            window.release(*actual);
        }
        (requests, bytes)
    }

    #[test]
    fn small_replies_are_requested_together_and_large_ones_stay_within_the_bound() {
        let (requests, bytes) = peak(&[[(10, 80); 500], [(500_000, 500_000); 500]].concat());
        assert!(requests > 400 && bytes <= IMPORT_IN_FLIGHT, "{requests} {bytes}");
    }

    #[test]
    fn replies_of_unknown_size_stay_within_the_bound() {
        assert!(peak(&[(0, 500_000); 500]).1 <= IMPORT_IN_FLIGHT);
    }

    #[test]
    fn a_reply_above_the_bound_is_requested_alone() {
        let size = IMPORT_IN_FLIGHT + 1;
        assert_eq!(peak(&[(size, size); 3]), (1, size));
    }
}
