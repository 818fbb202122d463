//! Drives a rotation of secrets on the leader: waits until the running hosts have followed a step, and begins the next.
//!
//! All that it needs is in the state, and each step can be repeated. So a new leader only begins the step's wait again.
//! Hosts get the gossip keys from here, and all else when a notice makes them enroll.

use std::collections::BTreeSet;

use quorate_base::internal::probe;
use quorate_cluster::internal::hosts::GossipExt;
use quorate_state::internal::roll::RollExt;
use quorate_state::internal::rotation::{Action, Progress, ROTATION_NAMES, RotationRow};
use quorate_world::internal::Retry;
use uuid::Uuid;

use super::federation::Federator;
use super::notices::Notices;
use crate::api::rotation::RotationStep;
use crate::error::{Error, Result};
use crate::gossip::{Gossip, KeyStep, Life};
use crate::limits;
use crate::state::State;
use crate::store::{ReadOptions, Store};
use crate::world::Instant;

/// The step that this leader waits for.
struct Wait {
    /// The leader's term, and the rotation's id and step.
    position: (u64, (Uuid, RotationStep)),
    began: Instant,
    /// The members whose gossip keys are not yet those of the step. `None` before the first look.
    without_keys: Option<BTreeSet<Uuid>>,
    /// The other datacenters that may have such members.
    datacenters: Option<Vec<String>>,
    /// When the wait for the hosts has ended. Hosts that start later do not prolong it, because they enroll by themselves.
    ended: Option<Instant>,
}

struct Driver<'a> {
    store: &'a Store,
    gossip: &'a Gossip,
    notices: &'a Notices,
    federator: &'a Federator,
}

/// Runs until it is dropped.
pub(super) async fn run(store: &Store, gossip: &Gossip, notices: &Notices, federator: &Federator) {
    let (driver, mut wait) = (Driver { store, gossip, notices, federator }, None);
    let mut retry = Retry::new(store.world(), "rotation of secrets", limits::ROTATION_POLL);
    loop {
        store.world().sleep(limits::ROTATION_POLL).await;
        let Some(term) = store.raft().leads_in() else {
            retry.succeed();
            continue;
        };
        retry.observe(Box::pin(driver.poll(term, &mut wait)).await).await;
    }
}

impl Driver<'_> {
    async fn poll(&self, term: u64, wait: &mut Option<Wait>) -> Result<()> {
        let (raft, clock) = (self.store.raft(), &self.store.world().clock);
        let now = || raft.world_with_cluster_time().clock.wall().0;
        let known = self.store.here(RotationRow::of);
        if known.step == RotationStep::Done {
            if known.former.iter().any(|former| former.until <= now()) {
                probe!("the overlap of two CAs ends");
                raft.propose_in(term, Action::EndOverlap { now: now() }.into()).await?;
            }
            return Ok(());
        }
        // A deposed leader must not bring back the gossip keys of an earlier step.
        let Some(state) = self.store.glance(&ReadOptions::default(), State::clone).await?.value else { return Ok(()) };
        let (row, Some(roll)) = (RotationRow::of(&state), state.roll().map(|row| row.roll.clone())) else {
            return Ok(());
        };
        let (seen, position) = (row.position(), (term, row.position()));
        if seen != known.position() {
            return Ok(());
        }
        debug_assert!(row.step != RotationStep::Done, "a finished rotation has no step to wait for");
        wait.take_if(|wait| wait.position != position);
        let wait = wait.get_or_insert_with(|| Wait {
            position,
            began: clock.now(),
            without_keys: None,
            datacenters: None,
            ended: None,
        });
        if let Some(key) = row.plan.gossip_key.as_ref().filter(|_| wait.ended.is_none()) {
            let key =
                quorate_api::text::decode_base64(&key.0).map_err(|_| Error::Bug("a gossip key is damaged".into()))?;
            if wait.without_keys.as_ref().is_none_or(|members| !members.is_empty()) {
                wait.without_keys = Some(self.spread_key(row.step, &key).await?);
            }
            if wait.datacenters.as_ref().is_none_or(|names| !names.is_empty()) {
                let is_complete = |held: &Vec<Vec<u8>>| key_changes(row.step, &key, held).is_empty();
                wait.datacenters = Some(self.federator.datacenters_without_keys(is_complete).await);
            }
        }

        let progress = self.progress(&state, roll.version, wait);
        let is_overdue = row.plan.compromised && clock.now().since(wait.began) >= limits::COMPROMISED_STEP_WAIT;
        // The last step has voided the rebuild key, and hosts must learn the next one.
        if (progress.waiting_for.is_empty() || is_overdue) && roll.rebuild_key.is_some() {
            probe!(!progress.waiting_for.is_empty(), "a rotation of stolen secrets stops waiting for a host");
            wait.ended.get_or_insert(clock.now());
        }
        if wait.ended.is_some_and(|ended| clock.now().since(ended) >= limits::ROTATION_STEP_PAUSE) {
            tracing::info!(step = ?row.step, hosts = progress.done, "a step of the rotation of secrets is complete");
            probe!(row.step == RotationStep::Trust, "the hosts trust the new secrets of a rotation");
            probe!(row.step == RotationStep::Use, "the hosts use the new secrets of a rotation");
            probe!(row.step == RotationStep::Retire, "the hosts have retired the old secrets of a rotation");
            raft.propose_in(term, Action::Advance { seen, progress, now: now() }.into()).await?;
        } else if progress != row.progress {
            raft.propose_in(term, Action::Report { seen, progress }.into()).await?;
        }
        Ok(())
    }

    fn progress(&self, state: &State, version: u64, wait: &Wait) -> Progress {
        let members = self.gossip.members();
        let alive = BTreeSet::from_iter(members.iter().filter(|it| it.life == Life::Alive).map(|it| it.id));
        let mut behind = BTreeSet::from_iter(self.notices.waiting_for(&members, version).iter().map(|it| it.id));
        behind.extend(wait.without_keys.iter().flatten());
        let mut progress = Progress::default();
        progress.waiting_for.extend(wait.datacenters.iter().flatten().map(|name| format!("datacenter {name}")));
        for host in state.enrolled_hosts() {
            progress.hosts += 1;
            if alive.contains(&host.id) && !behind.contains(&host.id) {
                progress.done += 1;
            } else if alive.contains(&host.id) && progress.waiting_for.len() < ROTATION_NAMES {
                progress.waiting_for.push(host.name.clone());
            }
        }
        progress
    }

    /// Gives this server the keys of a step, and sends them to all members. Returns those that did not have them yet.
    async fn spread_key(&self, step: RotationStep, key: &[u8]) -> Result<BTreeSet<Uuid>> {
        let all = self.gossip.keys().await;
        let own = all.iter().find(|(member, _)| member.id == self.store.identity().id).map(|(_, held)| held);
        let Some(Ok(own)) = own else { return Err(Error::Retry("this server is no member of gossip yet".into())) };
        let is_complete = |held: &Vec<Vec<u8>>| key_changes(step, key, held).is_empty();
        // Whoever differs although it has just heard this server has keys that no server knows, as after a recovery.
        let differing =
            Vec::from_iter(all.iter().filter_map(|(_, held)| held.as_ref().ok()).filter(|it| !is_complete(it)));
        if step >= RotationStep::Use && is_complete(own) && !differing.is_empty() {
            let others = differing.into_iter().flatten().filter(|other| step >= RotationStep::Retire && *other != key);
            let others = BTreeSet::from_iter(others).into_iter().take(limits::KEYS);
            self.gossip.insist_on_key(key, &Vec::from_iter(others.cloned())).await?;
        }
        for (change, key) in key_changes(step, key, own) {
            probe!(matches!(change, KeyStep::Install), "a rotation installs a gossip key");
            probe!(matches!(change, KeyStep::Use), "a rotation switches to its gossip key");
            probe!(matches!(change, KeyStep::Remove), "a rotation removes an old gossip key");
            match self.gossip.change_keys(change, key).await {
                // Some members have not answered.
                Ok(()) | Err(Error::Retry(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all.iter().filter(|(_, held)| !held.as_ref().is_ok_and(is_complete)).map(|(member, _)| member.id).collect())
    }
}

/// What a node with these keys lacks in a step. It uses the first of them.
fn key_changes<'a>(step: RotationStep, new: &'a [u8], held: &'a [Vec<u8>]) -> Vec<(KeyStep, &'a [u8])> {
    let mut changes = Vec::new();
    if !held.iter().any(|key| key == new) {
        changes.extend(held.iter().skip(limits::KEYS - 1).map(|unused| (KeyStep::Remove, &unused[..])));
        changes.push((KeyStep::Install, new));
    }
    if step >= RotationStep::Use && held.first().is_none_or(|first| first != new) {
        changes.push((KeyStep::Use, new));
    }
    if step >= RotationStep::Retire {
        changes.extend(held.iter().filter(|key| *key != new).map(|old| (KeyStep::Remove, &old[..])));
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_keyring_makes_room_and_a_late_node_does_all_steps() {
        let full = Vec::from_iter((0..limits::KEYS as u8).map(|number| vec![number]));
        let (new, last) = (&[99][..], &full[limits::KEYS - 1][..]);
        assert_eq!(key_changes(RotationStep::Trust, new, &full), [(KeyStep::Remove, last), (KeyStep::Install, new)]);
        let all = [(KeyStep::Install, new), (KeyStep::Use, new), (KeyStep::Remove, &[0][..])];
        assert_eq!(key_changes(RotationStep::Retire, new, &full[..1]), all);
        assert_eq!(key_changes(RotationStep::Retire, new, &[new.into()]), []);
    }
}
