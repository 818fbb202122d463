//! A semaphore never has more believers than its limit (L1), in true time.

use super::verdict::Verdict;
use crate::record::book::LockBelief;

/// Checks the claims on one semaphore. Their number can only rise when one begins.
pub fn check(claims: &[LockBelief], limit: usize) -> Verdict {
    for last in claims {
        let at_once = claims.iter().filter(|claim| claim.from <= last.from && last.from < claim.until);
        let at_once: Vec<String> = at_once.map(LockBelief::to_string).collect();
        if at_once.len() > limit {
            let sentence = format!("more than {limit} believe at once: {}", at_once.join(", and "));
            return Verdict::violation("L1", sentence, []);
        }
    }
    Verdict::Ok
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::record::player::RecordedClient;

    fn exceeds(times: &[(u64, u64)], limit: usize) -> bool {
        let claim = |((from, until), number): (&(u64, u64), u32)| LockBelief {
            client: RecordedClient::client(number),
            lock: "s".into(),
            fence: number.into(),
            from: Duration::from_millis(*from),
            until: Duration::from_millis(*until),
        };
        check(&times.iter().zip(1..).map(claim).collect::<Vec<_>>(), limit).is_violation()
    }

    #[test]
    fn only_claims_at_one_moment_count() {
        assert!(!exceeds(&[(0, 30), (0, 10), (10, 20), (20, 40)], 2));
        assert!(exceeds(&[(0, 30), (0, 11), (10, 20), (20, 40)], 2));
        assert!(exceeds(&[(5, 6), (5, 6)], 1));
    }
}
