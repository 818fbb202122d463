//! Campaigns: sessions that wait for a lock with a value to publish, or on behalf of a service instance (G7).
//!
//! A campaign is no second kind of lock. Its session waits in the lock's queue like any other, and its [`Candidacy`]
//! only says what else follows from a grant. Start with `State::campaign`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::{CheckRow, CheckStatus, ServiceRow, node_key};
use super::declared::TableDeclaration;
use super::footprint::CollectionFootprint;
use super::index::OrdSet;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::session::{SERF_HEALTH, key_of};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, State, WatchSubject};
use crate::codec::stored;
use crate::limits::MAX_CAMPAIGN_VALUE;

/// The cluster version of campaigns, and of the records of jobs.
pub const FIRST_VERSION: u8 = 13;

/// The tag that selects the instance of a lock's holder.
pub const LEADER_TAG: &str = "leader";

/// The service instance for which a session campaigns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignInstance {
    pub node: String,
    pub id: String,
    /// The name of its service, for which the client had the permission.
    pub service: String,
}

impl CampaignInstance {
    pub fn of(row: &ServiceRow) -> CampaignInstance {
        CampaignInstance { node: row.node_name.clone(), id: row.service.id.clone(), service: row.service.name.clone() }
    }

    /// Whether it has this node and this id. The catalog compares both without regard to case.
    pub fn is(&self, node: &str, id: &str) -> bool {
        self.node.eq_ignore_ascii_case(node) && self.id.eq_ignore_ascii_case(id)
    }
}

/// What a session campaigns for. It cannot change during the campaign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignTerms {
    pub lock: Key,
    /// The value that the grant writes. Without one, the key keeps its value.
    pub value: Option<Bytes>,
    pub instance: Option<CampaignInstance>,
}

/// The content of [`Command::Campaign`](super::Command::Campaign).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Campaign {
    pub session: Uuid,
    pub terms: CampaignTerms,
    /// The longest wait of an ordinary session. `None` makes the session a *candidate*, which waits for as long as it
    /// lives, and ends with its hold.
    pub wait: Option<Duration>,
}

/// The campaign of a session. The key of the row is the session's id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidacy {
    pub terms: CampaignTerms,
    /// See [`Campaign::wait`].
    is_candidate: bool,
    /// Whether a rule of the key has changed since a server validated the value.
    pub needs_validation: bool,
}

stored!(Candidacy, "candidacy", version 13);

impl TableRow for Candidacy {
    const TABLE: u8 = table::id::CANDIDACIES;

    fn overhead(&self) -> u64 {
        self.terms.overhead()
    }
}

pub(super) static CANDIDACIES: TableDeclaration<Candidacy> = TableDeclaration {
    name: "campaigns of sessions",
    kind: "Candidacy",
    of: |state| &state.candidacies.rows,
    load: |state, key, row| Arc::make_mut(&mut state.candidacies).insert(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Clear,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct CandidacyTable {
    pub rows: Table<Candidacy>,
    // Derived from the rows, not stored.
    /// The sessions with a value, by their lock.
    publishers: OrdSet<(Key, Uuid)>,
    /// The sessions with an instance, by the name of its service in lower case.
    by_service: OrdSet<(Key, Uuid)>,
}

impl CandidacyTable {
    pub fn is_empty(&self) -> bool {
        self.rows.len() == 0
    }

    fn insert(&mut self, key: Key, row: Candidacy) {
        let session = session_of(&key);
        self.publishers.extend(publisher_entry(session, &row));
        self.by_service.extend(service_entry(session, &row));
        self.rows.insert(key, row);
    }

    fn remove(&mut self, session: Uuid) -> Option<Arc<Candidacy>> {
        let row = self.rows.remove(session.as_bytes())?;
        if let Some(entry) = publisher_entry(session, &row) {
            self.publishers.remove(&entry);
        }
        if let Some(entry) = service_entry(session, &row) {
            self.by_service.remove(&entry);
        }
        Some(row)
    }

    pub fn assert_consistent(&self, state: &State) {
        let rows = || self.rows.prefix(b"", None).map(|(key, row)| (session_of(key), row));
        self.publishers.assert_entries(rows().filter_map(|(session, row)| publisher_entry(session, row)));
        self.by_service.assert_entries(rows().filter_map(|(session, row)| service_entry(session, row)));
        for (session, row) in rows() {
            debug_assert!(state.sessions.get(session).is_some(), "G7: a campaign outlives its session");
            let elected_by = row.terms.instance.as_ref().and_then(|it| state.lock_of_service(&it.service));
            debug_assert!(elected_by.is_none_or(|lock| *lock == row.terms.lock), "G7: a service has two locks");
        }
    }
}

/// # Errors
/// The value is too large for a campaign.
pub fn check_value(value: &[u8]) -> Result<()> {
    if value.len() > MAX_CAMPAIGN_VALUE {
        return Err(Refusal::CampaignValueTooLarge { len: value.len() });
    }
    Ok(())
}

fn session_of(key: &Key) -> Uuid {
    Uuid::from_slice(key.as_bytes()).unwrap_or_default()
}

fn publisher_entry(session: Uuid, row: &Candidacy) -> Option<(Key, Uuid)> {
    row.terms.value.as_ref().map(|_| (row.terms.lock.clone(), session))
}

fn service_entry(session: Uuid, row: &Candidacy) -> Option<(Key, Uuid)> {
    row.terms.instance.as_ref().map(|instance| (node_key(&instance.service), session))
}

/// Reads.
impl State {
    pub fn candidacy(&self, session: Uuid) -> Option<&Candidacy> {
        self.candidacies.rows.get(session.as_bytes()).map(|row| &**row)
    }

    /// Whether a session is a candidate, which depends on no node. See [`Campaign::wait`].
    pub(super) fn is_candidate(&self, session: Uuid) -> bool {
        self.candidacy(session).is_some_and(|row| row.is_candidate)
    }

    pub(super) fn campaign_instance(&self, session: Uuid) -> Option<&CampaignInstance> {
        self.candidacy(session)?.terms.instance.as_ref()
    }

    /// The lock that elects the leader of a service, if sessions campaign for its instances.
    pub(super) fn lock_of_service(&self, service: &str) -> Option<&Key> {
        let session = self.candidacies.by_service.group(node_key(service)).next()?;
        self.candidacy(*session).map(|row| &row.terms.lock)
    }

    /// The healthy instance for which the holder of a service's lock has campaigned.
    pub fn leader_of(&self, service: &str) -> Option<&Arc<ServiceRow>> {
        let lock = self.lock_of_service(service)?;
        let CampaignTerms { lock: awaited, instance, .. } = &self.candidacy(self.kv.holder(lock)?.session)?.terms;
        let instance = instance.as_ref()?;
        let row = self.catalog.service(&instance.node, &instance.id)?;
        // Several services can share a lock, and the instance may have been registered again for another one.
        let is_of_service = [&instance.service, &row.service.name].iter().all(|it| it.eq_ignore_ascii_case(service));
        let is_healthy = self.critical_checks(instance).next().is_none();
        (awaited == lock && is_of_service && is_healthy).then_some(row)
    }

    /// Whether a tag selects this instance because it leads its service.
    pub fn is_leader_tag_of(&self, row: &ServiceRow, tag: &str) -> bool {
        tag.eq_ignore_ascii_case(LEADER_TAG)
            && self
                .leader_of(&row.service.name)
                .is_some_and(|leader| leader.node_name == row.node_name && leader.service.id == row.service.id)
    }

    fn critical_checks<'a>(&'a self, instance: &'a CampaignInstance) -> impl Iterator<Item = &'a Arc<CheckRow>> {
        self.catalog.checks_of(&instance.node, &instance.id).filter(|row| row.check.status == CheckStatus::Critical)
    }

    /// Whether an instance may get or keep a lock. As for any session, `serfHealth` does not count (G1.7).
    pub fn is_fit_to_lead(&self, instance: &CampaignInstance) -> bool {
        self.catalog.service(&instance.node, &instance.id).is_some_and(|row| row.service.name == instance.service)
            && self.critical_checks(instance).all(|row| row.check.id == SERF_HEALTH)
    }

    /// Whether the first waiter may get its lock now. Only a campaign can make it unfit.
    pub(super) fn may_be_granted(&self, lock: &Key, session: Uuid) -> bool {
        let Some(row) = self.candidacy(session).filter(|row| row.terms.lock == *lock) else { return true };
        !row.needs_validation && row.terms.instance.as_ref().is_none_or(|instance| self.is_fit_to_lead(instance))
    }

    /// The value that the grant of this lock to this session writes.
    pub(super) fn published_value(&self, lock: &Key, session: Uuid) -> Option<&Bytes> {
        self.candidacy(session).filter(|row| row.terms.lock == *lock && !row.needs_validation)?.terms.value.as_ref()
    }
}

/// Writes.
impl State {
    /// Records what a session campaigns for, and gives it the lock or a position in the queue. A repetition keeps both.
    pub(super) fn campaign(&mut self, campaign: &Campaign, step: &mut CommandExecution<'_>) -> Result<CommandReply> {
        let Campaign { session, terms, wait } = campaign;
        self.check_campaign(*session, terms)?;
        let row = Candidacy { terms: terms.clone(), is_candidate: wait.is_none(), needs_validation: false };
        self.all_or_nothing(step, |state, step| {
            if let Some(instance) = &terms.instance {
                state.elect_by(&instance.service, &terms.lock)?;
            }
            // The row comes first, because the queue may grant the lock at once.
            if state.candidacy(*session) != Some(&row) {
                Arc::make_mut(&mut state.candidacies).insert(key_of(*session), row);
                step.touch(WatchSubject::Lock, terms.lock.clone());
                // The session may hold the lock already.
                step.holder_changes.push(*session);
            }
            let reply = state.queue_for(&terms.lock, *session, *wait, step)?;
            state.end_idle_campaign(*session, step);
            Ok(reply)
        })
    }

    fn check_campaign(&self, session: Uuid, terms: &CampaignTerms) -> Result<()> {
        self.existing(session)?;
        // Only such a session keeps its successor waiting when its instance fails.
        if !self.is_revocable(session) {
            return Err(Refusal::CampaignNeedsExactSession);
        }
        if self.candidacy(session).is_some_and(|row| row.terms != *terms) {
            return Err(Refusal::CampaignChanged);
        }
        if let Some(value) = &terms.value {
            check_value(value)?;
            // A later entry writes the value, and cannot be refused.
            self.check_unreviewed(&terms.lock)?;
        }
        match &terms.instance {
            Some(instance) if !self.is_fit_to_lead(instance) => {
                Err(Refusal::InstanceCannotLead { id: instance.id.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Ends a candidate for good, and passes its lock on at once, also if its hold was revoked.
    pub(super) fn resign(&mut self, lock: &Key, session: Uuid, step: &mut CommandExecution<'_>) -> Result<bool> {
        self.kv.free(lock, (session, None), step)?;
        self.release_revoked(lock, (session, None), step);
        self.destroy_session(session, step)
    }

    /// Ends the candidates whose lock this command has released in their name. So a candidate has at most one term, and
    /// a late copy of that release frees no later one.
    pub(super) fn end_released_candidates(&mut self, step: &mut CommandExecution<'_>) {
        if self.candidacies.is_empty() {
            return;
        }
        for session in step.holder_changes.clone() {
            if self.is_candidate(session) && self.is_idle(session) {
                probe!("a release in its name ends a candidate");
                self.revoke_session(session, step);
            }
            self.end_idle_campaign(session, step);
        }
    }

    /// Whether a session has a campaign, but neither holds nor awaits its lock.
    fn is_idle(&self, session: Uuid) -> bool {
        self.candidacy(session).is_some_and(|Candidacy { terms: CampaignTerms { lock, .. }, .. }| {
            let holds = self.kv.holder(lock).is_some_and(|holder| holder.session == session);
            !holds && self.queues.position_of(lock, session).is_none()
        })
    }

    /// Ends the campaign of an ordinary session with its hold or its wait. The session may have other locks, which do not
    /// depend on the instance.
    pub(super) fn end_idle_campaign(&mut self, session: Uuid, step: &mut CommandExecution<'_>) {
        if !self.is_candidate(session) && self.is_idle(session) {
            self.end_campaign(session, step);
        }
    }

    /// Wakes the reads of the instances whose sessions have gained or lost a lock.
    pub(super) fn touch_leaders(&self, step: &mut CommandExecution<'_>) {
        for session in std::mem::take(&mut step.holder_changes) {
            if let Some(instance) = self.campaign_instance(session) {
                self.touch_service(&instance.node, &instance.id, step);
            }
        }
    }

    /// Forgets the campaign of a session.
    pub(super) fn end_campaign(&mut self, session: Uuid, step: &mut CommandExecution<'_>) {
        if self.candidacy(session).is_none() {
            return;
        }
        let Some(row) = Arc::make_mut(&mut self.candidacies).remove(session) else { return };
        // Only a waiter is certain not to have had the name.
        let was_waiting = self.queues.position_of(&row.terms.lock, session).is_some();
        if let Some(instance) = &row.terms.instance
            && !was_waiting
        {
            self.touch_service(&instance.node, &instance.id, step);
        }
    }

    /// Notes that the rule with this prefix has changed, so that no grant writes a value that it has not checked (C3).
    pub(in crate::state) fn invalidate_campaign_values(&mut self, prefix: &Key) {
        let publishers = self.candidacies.publishers.range((prefix.clone(), Uuid::nil())..);
        let inside = publishers.take_while(|(lock, _)| lock.as_bytes().starts_with(prefix.as_bytes()));
        for session in Vec::from_iter(inside.map(|(_, session)| *session)) {
            let Some(row) = self.candidacy(session).filter(|row| !row.needs_validation).cloned() else { continue };
            Arc::make_mut(&mut self.candidacies).insert(key_of(session), Candidacy { needs_validation: true, ..row });
        }
    }
}
