//! Decides what the leader does next in a rotation of secrets. Start with [`next_step`].

use std::time::Duration;

use crate::api::rotation::RotationStep;
use crate::gossip::KeyringOperation;
use crate::limits;
use crate::state::enrollment::rotation::{RotationProgress, RotationRow};

/// The pause after each step of a rotation. Hosts reread their certificate files in it, and requests with old tokens end.
const ROTATION_STEP_PAUSE: Duration = Duration::from_secs(5);

/// What this leader has seen of the rotation's present step.
pub(super) struct RotationObservation {
    pub progress: RotationProgress,
    /// Since this leader has begun to wait for the hosts.
    pub waited: Duration,
    /// Since it has stopped waiting. `None` while it waits.
    pub paused: Option<Duration>,
    /// Whether it has just sent the gossip keys, so that `progress` counts them.
    pub has_spread_key: bool,
    pub has_rebuild_key: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum RotationDecision {
    Wait,
    SpreadKey,
    /// Hosts that start later do not prolong the step, because they enroll by themselves.
    StopWaiting,
    /// Stores the progress, for the operator's command.
    Report,
    Advance,
}

/// For a rotation that is under way.
pub(super) fn next_step(rotation: &RotationRow, seen: &RotationObservation) -> RotationDecision {
    debug_assert!(rotation.step != RotationStep::Done, "a finished rotation has no step to wait for");
    match seen.paused {
        // The pause lets requests with the former secrets end.
        Some(paused) if paused >= ROTATION_STEP_PAUSE => return RotationDecision::Advance,
        Some(_) => {}
        None if rotation.plan.gossip_key.is_some() && !seen.has_spread_key => return RotationDecision::SpreadKey,
        None if may_stop_waiting(rotation, seen) => return RotationDecision::StopWaiting,
        None => {}
    }
    if seen.progress == rotation.progress { RotationDecision::Wait } else { RotationDecision::Report }
}

fn may_stop_waiting(rotation: &RotationRow, seen: &RotationObservation) -> bool {
    // The last step has voided the rebuild key, and hosts must learn the next one.
    if !seen.has_rebuild_key {
        return false;
    }
    // A thief's host must not hold up the end of the stolen secrets. Any other rotation cuts no running host off.
    let is_overdue = rotation.plan.compromised && seen.waited >= limits::COMPROMISED_STEP_WAIT;
    seen.progress.waiting_for.is_empty() || is_overdue
}

/// Whether the cluster must forget a former CA at this time, in milliseconds since 1970.
pub(super) fn is_overlap_over(rotation: &RotationRow, now: u64) -> bool {
    rotation.former.iter().any(|former| former.until <= now)
}

/// The changes that a node with the keys `held` still needs for this step. It uses the first of those keys.
pub(super) fn key_changes<'a>(
    step: RotationStep,
    new: &'a [u8],
    held: &'a [Vec<u8>],
) -> Vec<(KeyringOperation, &'a [u8])> {
    let mut changes = Vec::new();
    if !held.iter().any(|key| key == new) {
        // Make room for the new key if the keyring is full.
        changes.extend(held.iter().skip(limits::KEYS - 1).map(|unused| (KeyringOperation::Remove, &unused[..])));
        changes.push((KeyringOperation::Install, new));
    }
    if step >= RotationStep::Use && held.first().is_none_or(|first| first != new) {
        changes.push((KeyringOperation::Use, new));
    }
    if step >= RotationStep::Retire {
        changes.extend(held.iter().filter(|key| *key != new).map(|old| (KeyringOperation::Remove, &old[..])));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_ends_after_all_hosts_have_followed_and_a_pause() {
        const LATE: Duration = limits::COMPROMISED_STEP_WAIT;
        type Case = (&'static str, fn(&mut RotationRow, &mut RotationObservation), RotationDecision);
        let cases: [Case; 11] = [
            ("a host is behind", |_, _| {}, RotationDecision::Wait),
            ("another host has followed", |_, seen| seen.progress.done += 1, RotationDecision::Report),
            ("a host is behind for long", |_, seen| seen.waited = LATE, RotationDecision::Wait),
            ("a theft", |row, _| row.plan.compromised = true, RotationDecision::Wait),
            (
                "a theft, long ago",
                |row, seen| (row.plan.compromised, seen.waited) = (true, LATE),
                RotationDecision::StopWaiting,
            ),
            ("all have followed", |_, seen| seen.progress.waiting_for.clear(), RotationDecision::StopWaiting),
            (
                "the rebuild key is missing",
                |_, seen| (seen.progress.waiting_for, seen.has_rebuild_key) = (vec![], false),
                RotationDecision::Report,
            ),
            (
                "the gossip key comes first",
                |row, seen| (row.plan.gossip_key, seen.progress.waiting_for) = (Some(Default::default()), vec![]),
                RotationDecision::SpreadKey,
            ),
            (
                "the gossip key is sent",
                |row, seen| (row.plan.gossip_key, seen.has_spread_key) = (Some(Default::default()), true),
                RotationDecision::Wait,
            ),
            ("in the pause", |_, seen| seen.paused = Some(Duration::ZERO), RotationDecision::Wait),
            ("after the pause", |_, seen| seen.paused = Some(ROTATION_STEP_PAUSE), RotationDecision::Advance),
        ];
        for (name, change, expected) in cases {
            let progress = RotationProgress { hosts: 3, done: 1, waiting_for: vec!["slow".into()] };
            let mut row = RotationRow::default();
            (row.step, row.progress) = (RotationStep::Trust, progress.clone());
            let mut seen = RotationObservation {
                progress,
                waited: Duration::ZERO,
                paused: None,
                has_spread_key: false,
                has_rebuild_key: true,
            };
            change(&mut row, &mut seen);
            assert_eq!(next_step(&row, &seen), expected, "{name}");
        }
    }

    #[test]
    fn a_full_keyring_makes_room_and_a_late_node_does_all_steps() {
        let full = Vec::from_iter((0..limits::KEYS as u8).map(|number| vec![number]));
        let (new, last) = (&[99][..], &full[limits::KEYS - 1][..]);
        assert_eq!(
            key_changes(RotationStep::Trust, new, &full),
            [(KeyringOperation::Remove, last), (KeyringOperation::Install, new)]
        );
        let all =
            [(KeyringOperation::Install, new), (KeyringOperation::Use, new), (KeyringOperation::Remove, &[0][..])];
        assert_eq!(key_changes(RotationStep::Retire, new, &full[..1]), all);
        assert_eq!(key_changes(RotationStep::Retire, new, &[new.into()]), []);
    }
}
