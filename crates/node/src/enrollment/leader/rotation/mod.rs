//! Drives a rotation of secrets on the leader: waits until the running hosts have followed a step, and begins the next.
//!
//! All that it needs is in the state, and each step can be repeated. So a new leader only begins the step's wait again.
//! Hosts get the gossip keys from here, and all else when a notice makes them enroll. This file gathers and acts, and
//! `plan.rs` decides.

mod plan;

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::probe;
use quorate_state::limits::ROTATION_NAMES;
use uuid::Uuid;

use self::plan::{RotationDecision, RotationObservation, is_overlap_over, key_changes, next_step};
use super::LeaderDuty;
use super::notices::RollAcknowledgements;
use crate::api::rotation::RotationStep;
use crate::enrollment::datacenters::OtherDatacenters;
use crate::error::{Error, Result};
use crate::gossip::{Gossip, KeyringOperation, MemberStatus};
use crate::limits;
use crate::state::State;
use crate::state::enrollment::roll::HostRoll;
use crate::state::enrollment::rotation::{RotationAction, RotationProgress, RotationRow};
use crate::state::enrollment::view::EnrollmentView;
use crate::store::{ReadOptions, Store};
use crate::world::Instant;

/// How often the leader looks at a rotation of secrets, and records its progress.
const ROTATION_POLL: Duration = Duration::from_secs(1);

/// This leader's wait for the hosts in one step.
struct StepWait {
    /// The leader's term, and the rotation's id and step.
    position: (u64, (Uuid, RotationStep)),
    began: Instant,
    /// The members whose gossip keys are not yet those of the step. `None` before the first poll.
    without_keys: Option<BTreeSet<Uuid>>,
    /// The other datacenters that may have such members.
    datacenters: Option<Vec<String>>,
    /// When the wait has ended, and the pause before the next step has begun.
    ended: Option<Instant>,
}

pub(super) struct RotationDriver<'a> {
    store: &'a Store,
    gossip: &'a Gossip,
    notices: &'a RollAcknowledgements,
    datacenters: &'a OtherDatacenters,
    wait: Option<StepWait>,
}

#[async_trait]
impl LeaderDuty for RotationDriver<'_> {
    const NAME: &'static str = "rotation of secrets";
    const PERIOD: Duration = ROTATION_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        let applied = self.store.read_local(|state| EnrollmentView::of(state).rotation());
        if applied.step == RotationStep::Done {
            if is_overlap_over(&applied, self.cluster_time()) {
                probe!("the overlap of two CAs ends");
                self.propose(term, RotationAction::EndOverlap { now: self.cluster_time() }).await?;
            }
            return Ok(());
        }
        // A deposed leader must not bring back the gossip keys of an earlier step, so a quorum confirms this state.
        let Some(state) = self.store.read_once(&ReadOptions::default(), State::clone).await?.value else {
            return Ok(());
        };
        let view = EnrollmentView::of(&state);
        let (row, Some(roll)) = (view.rotation(), view.roll()) else { return Ok(()) };
        // The rotation has moved on since the local read. The next poll begins anew.
        if row.position() != applied.position() {
            return Ok(());
        }
        // Continue the wait of the last poll, unless the term or the step has changed.
        let (position, began) = ((term, row.position()), self.store.world().clock.now());
        let mut wait = match self.wait.take() {
            Some(wait) if wait.position == position => wait,
            _ => StepWait { position, began, without_keys: None, datacenters: None, ended: None },
        };
        let outcome = self.drive(term, &row, (&state, &roll.roll), &mut wait).await;
        self.wait = Some(wait);
        outcome
    }
}

impl<'a> RotationDriver<'a> {
    pub fn new(
        store: &'a Store,
        gossip: &'a Gossip,
        notices: &'a RollAcknowledgements,
        datacenters: &'a OtherDatacenters,
    ) -> Self {
        RotationDriver { store, gossip, notices, datacenters, wait: None }
    }

    /// Takes the steps that are due, until one of them changes the state or waits.
    async fn drive(
        &self,
        term: u64,
        row: &RotationRow,
        (state, roll): (&State, &HostRoll),
        wait: &mut StepWait,
    ) -> Result<()> {
        let (clock, mut has_spread_key) = (&self.store.world().clock, false);
        loop {
            let seen = RotationObservation {
                progress: self.progress(state, roll.version, wait),
                waited: clock.now().since(wait.began),
                paused: wait.ended.map(|ended| clock.now().since(ended)),
                has_spread_key,
                has_rebuild_key: roll.rebuild_key.is_some(),
            };
            match next_step(row, &seen) {
                RotationDecision::Wait => return Ok(()),
                RotationDecision::SpreadKey => {
                    self.spread_where_missing(row, wait).await?;
                    has_spread_key = true;
                }
                RotationDecision::StopWaiting => {
                    probe!(
                        !seen.progress.waiting_for.is_empty(),
                        "a rotation of stolen secrets stops waiting for a host"
                    );
                    wait.ended = Some(clock.now());
                }
                RotationDecision::Report => {
                    return self
                        .propose(term, RotationAction::Report { seen: row.position(), progress: seen.progress })
                        .await;
                }
                RotationDecision::Advance => {
                    tracing::info!(step = ?row.step, hosts = seen.progress.done, "a step of the rotation of secrets is complete");
                    probe!(row.step == RotationStep::Trust, "the hosts trust the new secrets of a rotation");
                    probe!(row.step == RotationStep::Use, "the hosts use the new secrets of a rotation");
                    probe!(row.step == RotationStep::Retire, "the hosts have retired the old secrets of a rotation");
                    let (progress, now) = (seen.progress, self.cluster_time());
                    return self.propose(term, RotationAction::Advance { seen: row.position(), progress, now }).await;
                }
            }
        }
    }

    async fn propose(&self, term: u64, action: RotationAction) -> Result<()> {
        self.store.raft().propose_in(term, action.into()).await.map(drop)
    }

    fn cluster_time(&self) -> u64 {
        self.store.raft().world_with_cluster_time().clock.wall().0
    }

    /// Sends the gossip keys of the step to the members and to the other datacenters, unless all have confirmed them.
    async fn spread_where_missing(&self, row: &RotationRow, wait: &mut StepWait) -> Result<()> {
        let Some(key) = &row.plan.gossip_key else { return Ok(()) };
        let key = quorate_api::text::decode_base64(&key.0).map_err(|_| Error::Bug("a gossip key is damaged".into()))?;
        if wait.without_keys.as_ref().is_none_or(|members| !members.is_empty()) {
            wait.without_keys = Some(self.spread_key(row.step, &key).await?);
        }
        if wait.datacenters.as_ref().is_none_or(|names| !names.is_empty()) {
            let is_complete = |held: &Vec<Vec<u8>>| key_changes(row.step, &key, held).is_empty();
            wait.datacenters = Some(self.datacenters.without_keys(is_complete).await);
        }
        Ok(())
    }

    /// Counts the enrolled hosts that are alive and have both this `version` of the roll and the step's gossip keys.
    /// Names the live ones that lack either, and the datacenters that lack the keys.
    fn progress(&self, state: &State, version: u64, wait: &StepWait) -> RotationProgress {
        let members = self.gossip.members();
        let alive = BTreeSet::from_iter(members.iter().filter(|it| it.life == MemberStatus::Alive).map(|it| it.id));
        let mut behind = BTreeSet::from_iter(self.notices.waiting_for(&members, version).iter().map(|it| it.id));
        behind.extend(wait.without_keys.iter().flatten());
        let mut progress = RotationProgress::default();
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
        let local = all.iter().find(|(member, _)| member.id == self.store.identity().id).map(|(_, held)| held);
        let Some(Ok(local)) = local else { return Err(Error::Retry("this server is no member of gossip yet".into())) };
        let is_complete = |held: &Vec<Vec<u8>>| key_changes(step, key, held).is_empty();
        // `keys` has just sent this server's keys to all. A member that still differs has changes that no server knows,
        // as after a recovery, so overrule those.
        let differing =
            Vec::from_iter(all.iter().filter_map(|(_, held)| held.as_ref().ok()).filter(|it| !is_complete(it)));
        if step >= RotationStep::Use && is_complete(local) && !differing.is_empty() {
            let others = differing.into_iter().flatten().filter(|other| step >= RotationStep::Retire && *other != key);
            let others = BTreeSet::from_iter(others).into_iter().take(limits::KEYS);
            self.gossip.insist_on_key(key, &Vec::from_iter(others.cloned())).await?;
        }
        for (change, key) in key_changes(step, key, local) {
            probe!(matches!(change, KeyringOperation::Install), "a rotation installs a gossip key");
            probe!(matches!(change, KeyringOperation::Use), "a rotation switches to its gossip key");
            probe!(matches!(change, KeyringOperation::Remove), "a rotation removes an old gossip key");
            match self.gossip.change_keys(change, key).await {
                // `Retry` means that the change is made, but some members have not responded.
                Ok(()) | Err(Error::Retry(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all.iter().filter(|(_, held)| !held.as_ref().is_ok_and(is_complete)).map(|(member, _)| member.id).collect())
    }
}
