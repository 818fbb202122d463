//! The cluster version, and other settings that all servers must agree on.
//!
//! The cluster version is the newest state format that all servers support. Until the leader raises it, the state keeps
//! its older format and digest, and no server proposes a command that an older server cannot apply
//! ([`Command::first_version`](super::Command::first_version)).

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::digest::RowHash;
use super::formats::UNSTORED_FORMAT;
use super::metadata::{ClusterMetadata, RestoreOrigin};
use super::recovery::check_lock_delay;
use super::refusal::{Refusal, Result};
use super::restore::RestorePlan;
use super::timeline::TimelineCause;
use super::{AclMode, CommandExecution, Key, STATE_FORMAT, State, WatchSubject};
use crate::error::Error;

/// A change of the cluster as a whole. Add new changes at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterChange {
    /// Raises the cluster version. The leader proposes this when all servers support the version.
    Upgrade {
        version: u8,
        /// The cluster was created with this version, so nobody relies on older defaults.
        new: bool,
    },
    /// Changes the settings that are given.
    Configure {
        enforce_agent_tokens: Option<bool>,
        /// No lock is granted for this long. It replaces the delay of a recovery or a restore.
        lock_delay: Option<Duration>,
        /// The storage quota in bytes. 0 for none.
        quota: Option<u64>,
    },
    /// Makes access control at least this strict. A server proposes what its configuration says.
    RaiseAcl(AclMode),
    /// Makes access control at most this strict. Only an operator does that.
    LowerAcl(AclMode),
    /// Precedes the steps of a restore.
    PrepareRestore {
        id: Uuid,
        /// In milliseconds since 1970.
        time: u64,
        /// The cluster that has made the backup.
        cluster: Option<Uuid>,
    },
    /// Stores the smallest `limits.memory` among the servers.
    ServerMemory(u64),
    /// Comes between the beginning of a restore and its first part.
    PlanRestore(RestorePlan),
    /// Follows the plan of a restore, which then keeps this token and its permissions.
    KeepToken { restore: Uuid, accessor: Uuid },
    /// Follows the `lock_delay` of [`ClusterChange::Configure`] in a cluster that waits for its data, which the state
    /// does not know. The first restore then adds no delay of its own.
    ChooseLockDelay(Duration),
    /// Begins a [timeline](super::timeline).
    BeginTimeline {
        id: u64,
        /// In milliseconds since 1970.
        time: u64,
        cause: TimelineCause,
    },
    /// Makes the revisions jump beyond one that a host has seen in another history.
    LiftFences {
        seen: u64,
        /// In milliseconds since 1970.
        time: u64,
    },
    /// Follows the plan of a restore, which then undoes no revocation.
    KeepAccess { restore: Uuid },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterSettings {
    pub version: u8,
    pub enforce_agent_tokens: bool,
    /// 0 for none.
    pub quota: u64,
}

impl ClusterSettings {
    pub fn fields(&self, hash: &mut RowHash) {
        hash.number(self.version.into());
        hash.number(self.enforce_agent_tokens.into());
        hash.number(self.quota);
    }
}

impl State {
    /// Whether this state follows today's rules. An empty state does not, nor does old data until a leader has raised
    /// its version.
    pub fn is_current(&self) -> bool {
        self.cluster_version() >= super::OLDEST_RUNNING_FORMAT
    }

    /// The format of this state, which all servers of the cluster support.
    pub fn cluster_version(&self) -> u8 {
        self.cluster.map_or(UNSTORED_FORMAT, |cluster| cluster.version)
    }

    /// Refuses a state whose cluster is newer than this program, which would apply entries by outdated rules.
    pub fn check_version(&self) -> Result<(), Error> {
        self.check_version_up_to(STATE_FORMAT)
    }

    pub(super) fn check_version_up_to(&self, format: u8) -> Result<(), Error> {
        match self.cluster_version() {
            version if version <= format => Ok(()),
            version => Err(Error::Operator(format!(
                "the cluster has version {version}, and this quorate supports up to {format}: start a newer one"
            ))),
        }
    }

    /// Whether an agent needs tokens to sync its node with the catalog.
    pub fn enforces_agent_tokens(&self) -> bool {
        // A new cluster stores its settings before its first token.
        self.cluster.map_or(self.acl.tokens.len() == 0, |cluster| cluster.enforce_agent_tokens)
    }

    pub(super) fn change_cluster(&mut self, change: ClusterChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        match change {
            ClusterChange::Upgrade { version, new } => self.upgrade(version, new),
            ClusterChange::ServerMemory(bytes) => self.set_server_memory(bytes),
            ClusterChange::PlanRestore(plan) => return Ok(self.plan_restore(plan, step)),
            ClusterChange::KeepToken { restore, accessor } => {
                return Ok(self.amend_plan(restore, |plan| plan.kept_token = Some(accessor)));
            }
            ClusterChange::KeepAccess { restore } => {
                return Ok(self.amend_plan(restore, |plan| plan.keeps_access = true));
            }
            ClusterChange::ChooseLockDelay(delay) => self.choose_lock_delay(delay, step)?,
            ClusterChange::BeginTimeline { id, time, cause } => self.begin_timeline(id, time, cause, step.time),
            ClusterChange::LiftFences { seen, time } => return self.lift_fences(seen, time, step),
            ClusterChange::RaiseAcl(mode) => self.set_acl_mode(mode.max(self.acl_mode()), step)?,
            ClusterChange::LowerAcl(mode) => self.set_acl_mode(mode.min(self.acl_mode()), step)?,
            ClusterChange::PrepareRestore { id, time, cluster } => {
                self.set_metadata(ClusterMetadata {
                    restore: Some(RestoreOrigin { id, time, cluster }),
                    ..self.metadata()
                })?;
            }
            ClusterChange::Configure { enforce_agent_tokens, lock_delay, quota } => {
                if lock_delay.is_some() && self.rival().is_some() {
                    return Err(Refusal::ClusterYields);
                }
                let Some(cluster) = &mut self.cluster else {
                    return Err(Refusal::SettingsNeedUpgrade);
                };
                lock_delay.map_or(Ok(()), check_lock_delay)?;
                if let Some(enforce) = enforce_agent_tokens.filter(|enforce| *enforce != cluster.enforce_agent_tokens) {
                    cluster.enforce_agent_tokens = enforce;
                    step.touch(WatchSubject::Acl, Key::from(""));
                    step.touch(WatchSubject::Revoked, Key::from(""));
                }
                if let Some(quota) = quota {
                    self.set_quota(quota);
                }
                if let Some(delay) = lock_delay {
                    self.delay_all_locks(delay, step);
                }
            }
        }
        Ok(true)
    }

    /// Raises the cluster version. `new` says that the cluster was just created, so it gets today's defaults. It takes
    /// no revision, because no response to a client changes.
    pub(super) fn upgrade(&mut self, version: u8, new: bool) {
        // The new version may count the same data as larger, and the quota then grows with it.
        let counted = self.stored_bytes();
        let quota = if new { crate::limits::DEFAULT_QUOTA } else { 0 };
        let cluster = self.cluster.get_or_insert(ClusterSettings { version, enforce_agent_tokens: new, quota });
        cluster.version = cluster.version.max(version);
        self.convert_quota(counted);
    }

    /// Takes `enforce_agent_tokens` from a backup whose tokens have replaced the cluster's, because the agents of that
    /// backup may have none. The cluster version belongs to the servers, and stays.
    pub(super) fn restore_settings(&mut self, backup: &State) {
        // Enrolled hosts keep their tokens, so their cluster needs no exemption.
        let follows_backup = backup.acl.tokens.len() > 0 && self.cluster_ca().is_none();
        if let Some(cluster) = self.cluster.as_mut().filter(|_| follows_backup) {
            cluster.enforce_agent_tokens = backup.enforces_agent_tokens();
        }
    }
}
