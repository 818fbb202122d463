//! A holder without a deadline learns of its successor within a bound (R8), in true time.

use std::time::Duration;

use super::verdict::Verdict;
use crate::record::book::LockBelief;

/// Checks the claims on one lock. Their fences order them, because the response that grants a lock can be late.
pub fn check(claims: &[LockBelief], bound: Duration) -> Verdict {
    for old in claims {
        if let Some(new) = claims.iter().find(|new| old.fence < new.fence && old.until > old.from.max(new.from) + bound)
        {
            return Verdict::violation("R8", format!("a blocking query hides a loss: {old}, although {new}"), []);
        }
    }
    Verdict::Ok
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::player::RecordedClient;

    /// The holders come in the order of their fences.
    fn outlasts(times: &[(u64, u64)]) -> bool {
        let claim = |((from, until), number): (&(u64, u64), u32)| LockBelief {
            client: RecordedClient::client(number),
            lock: "l".into(),
            fence: number.into(),
            from: Duration::from_secs(*from),
            until: Duration::from_secs(*until),
        };
        check(&Vec::from_iter(times.iter().zip(1..).map(claim)), Duration::from_secs(10)).is_violation()
    }

    #[test]
    fn the_bound_begins_when_both_believe() {
        assert!(!outlasts(&[(0, 15), (5, 60)]));
        assert!(outlasts(&[(0, 16), (5, 6)]));
        assert!(!outlasts(&[(20, 30), (5, 60)]));
    }
}
