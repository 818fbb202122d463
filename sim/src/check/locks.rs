//! Locks and fences (sim/reference.md L1, L2, L4, L11): what clients believed, in true time, never contradicts itself.
//!
//! | invariant | what is looked at |
//! |---|---|
//! | L1 | the claims on a lock do not overlap |
//! | L2 | a claim that begins after another has ended has a larger fence |
//! | L4 | in the order of their revisions, the fences of the writes beside a lock do not fall |
//! | L11 | who was seen in the queue is granted the lock before who asked after that |

use super::verdict::{Verdict, Violation};
use crate::record::book::{LockBelief, LockGrant, LockHistory, QueueObservation};
use crate::record::restores::RestoreHistory;

/// Checks a history of locks. Writes that a restore may have brought back are exempt from L4, because they are older
/// than their revision.
pub fn check(book: &LockHistory, restores: &RestoreHistory) -> Verdict {
    if let Some((one, other)) = conflict(book) {
        let (invariant, what) =
            if other.from < one.until { ("L1", "two clients rely on one lock") } else { ("L2", "a fence fell") };
        let sentence = format!("{what}\n  {one}\n  {other}");
        return Verdict::Violation(Violation { at: Some(other.from), ..Violation::new(invariant, sentence) });
    }
    if let Some((one, other)) = stale_write(book, restores) {
        return Verdict::violation("L4", format!("written under {one}, and later under {other}"), []);
    }
    overtaking(book).map_or(Verdict::Ok, |sentence| Verdict::violation("L11", sentence, []))
}

/// Two claims that overlap, or else two whose fence does not rise.
pub fn conflict(book: &LockHistory) -> Option<(LockBelief, LockBelief)> {
    overlap(book).or_else(|| falling(book))
}

/// Every pair of claims on the same lock, with the one that began earlier first.
fn pairs(book: &LockHistory) -> impl Iterator<Item = (LockBelief, LockBelief)> {
    let mut claims = book.claims.clone();
    claims.sort_by(|a, b| (&a.lock, a.from, a.fence).cmp(&(&b.lock, b.from, b.fence)));
    let rest = claims.clone();
    claims.into_iter().enumerate().flat_map(move |(position, one)| {
        let later = rest[position + 1..].to_vec();
        let lock = one.lock.clone();
        later.into_iter().take_while(move |other| other.lock == lock).map(move |other| (one.clone(), other))
    })
}

fn overlap(book: &LockHistory) -> Option<(LockBelief, LockBelief)> {
    pairs(book).find(|(one, other)| other.from < one.until)
}

fn falling(book: &LockHistory) -> Option<(LockBelief, LockBelief)> {
    pairs(book).find(|(one, other)| other.fence <= one.fence)
}

type Write = crate::record::book::FencedWrite;

/// Two writes beside one lock, adjacent by revision, of which the later has the lower fence.
fn stale_write(book: &LockHistory, restores: &RestoreHistory) -> Option<(Write, Write)> {
    let mut writes = book.writes.clone();
    writes.retain(|write| !restores.may_be(write.revision));
    writes.sort_by(|a, b| (&a.lock, a.revision).cmp(&(&b.lock, b.revision)));
    let falls = |two: &&[Write]| two[0].lock == two[1].lock && two[1].fence < two[0].fence;
    writes.windows(2).find(falls).map(|two| (two[0].clone(), two[1].clone()))
}

/// Describes a request that was granted before another which was already in the queue when it was sent (L11).
fn overtaking(book: &LockHistory) -> Option<String> {
    book.grants
        .iter()
        .find_map(|late| Some((late, overtaker(book, late)?)))
        .map(|(late, early)| format!("{early} was sent after {late} was seen in the queue, and granted before it"))
}

/// A request that was sent after `late` was seen in the queue, and still got a lower fence.
fn overtaker<'a>(book: &'a LockHistory, late: &LockGrant) -> Option<&'a LockGrant> {
    let sees = |glimpse: &&QueueObservation| glimpse.lock == late.lock && glimpse.queue.contains(&late.session);
    // Only a look that lies within the request `late` counts, or it may have seen another request of that session.
    let seen = book
        .glimpses
        .iter()
        .filter(sees)
        .filter(|glimpse| late.sent < glimpse.seen.0 && glimpse.seen.1 < late.completed);
    let seen = seen.map(|glimpse| glimpse.seen.1).min()?;
    book.grants.iter().find(|early| {
        // A repeated grant of the same fence is no new grant.
        let first = || !book.grants.iter().any(|other| other.fence == early.fence && other.sent < early.sent);
        early.lock == late.lock && early.fence < late.fence && early.sent > seen && first()
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::record::book::FencedWrite;
    use crate::record::player::RecordedClient;

    fn claim(number: u32, fence: u64, from: u64, until: u64) -> LockBelief {
        let (from, until) = (Duration::from_millis(from), Duration::from_millis(until));
        LockBelief { client: RecordedClient::client(number), lock: "l".into(), fence, from, until }
    }

    fn write(fence: u64, revision: u64) -> FencedWrite {
        FencedWrite { lock: "l".into(), fence, revision }
    }

    fn invariant(book: &LockHistory) -> Option<&'static str> {
        match check(book, &RestoreHistory::default()) {
            Verdict::Violation(violation) => Some(violation.invariant),
            _ => None,
        }
    }

    #[test]
    fn holds_one_after_another_are_good() {
        let claims = vec![claim(1, 5, 0, 10), claim(2, 7, 10, 30), claim(1, 9, 30, 40)];
        let writes = vec![write(9, 12), write(5, 6), write(7, 8), write(5, 6)];
        assert_eq!(invariant(&LockHistory { claims, writes, ..LockHistory::default() }), None);
    }

    #[test]
    fn each_contradiction_is_found() {
        let of_claims =
            |claims: &[LockBelief]| invariant(&LockHistory { claims: claims.to_vec(), ..LockHistory::default() });
        assert_eq!(of_claims(&[claim(1, 5, 0, 11), claim(2, 7, 10, 20)]), Some("L1"));
        assert_eq!(of_claims(&[claim(1, 5, 0, 30), claim(2, 7, 40, 50), claim(3, 8, 20, 35)]), Some("L1"));
        assert_eq!(of_claims(&[claim(1, 7, 0, 10), claim(2, 5, 10, 20)]), Some("L2"));
        assert_eq!(of_claims(&[claim(1, 7, 0, 10), claim(2, 7, 10, 20)]), Some("L2"));
        let writes = vec![write(5, 6), write(7, 8), write(5, 9)];
        assert_eq!(invariant(&LockHistory { writes, ..LockHistory::default() }), Some("L4"));
    }

    #[test]
    fn who_is_seen_in_the_queue_must_not_be_overtaken() {
        let at = Duration::from_millis;
        let grant = |session: &str, sent, completed, fence| LockGrant {
            lock: "l".into(),
            session: session.into(),
            sent: at(sent),
            completed: at(completed),
            fence,
        };
        let seen =
            |from, until| QueueObservation { lock: "l".into(), seen: (at(from), at(until)), queue: vec!["a".into()] };
        let of = |grants: &[LockGrant], glimpse: QueueObservation| {
            invariant(&LockHistory { grants: grants.to_vec(), glimpses: vec![glimpse], ..LockHistory::default() })
        };
        let waits = grant("a", 10, 90, 9);
        assert_eq!(of(&[waits.clone(), grant("b", 40, 50, 7)], seen(20, 30)), Some("L11"));
        assert_eq!(of(&[waits.clone(), grant("b", 29, 50, 7)], seen(20, 30)), None, "asked before the look ended");
        assert_eq!(of(&[waits.clone(), grant("b", 40, 95, 11)], seen(20, 30)), None, "granted after it");
        assert_eq!(of(&[waits.clone(), grant("b", 40, 50, 7)], seen(5, 30)), None, "seen before it asked");
        assert_eq!(of(&[waits.clone(), grant("b", 92, 95, 7)], seen(91, 91)), None, "seen after its answer");
        let again = [grant("b", 1, 2, 7), waits, grant("b", 40, 50, 7)];
        assert_eq!(of(&again, seen(20, 30)), None, "held before, and asked for again");
    }
}
