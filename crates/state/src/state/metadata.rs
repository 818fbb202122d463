//! Metadata of the cluster that no configuration file can change by being forgotten, and that a backup carries.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::lifecycle::RestoreContext;
use super::recovery::RestoreDelay;
use super::refusal::{Refusal, Result};
use super::restore::Adoption;
use super::table::{self, TableRow};
use super::{CommandExecution, Key, State, WatchSubject};

/// Whether there is access control, and its default policy. The strictest is the greatest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AclMode {
    #[default]
    Off,
    Allow,
    Deny,
}

impl AclMode {
    pub fn name(self) -> &'static str {
        match self {
            AclMode::Off => "off",
            AclMode::Allow => "allow",
            AclMode::Deny => "deny",
        }
    }
}

impl fmt::Display for AclMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for AclMode {
    type Err = String;

    fn from_str(text: &str) -> Result<AclMode, String> {
        let parsed = [AclMode::Off, AclMode::Allow, AclMode::Deny].into_iter().find(|mode| mode.name() == text);
        parsed.ok_or_else(|| format!("{text:?} is none of \"off\", \"allow\" and \"deny\""))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Facts")]
pub(super) struct ClusterMetadata {
    pub acl: AclMode,
    /// The cluster in which the data began, if they came from a backup.
    pub first_cluster: Option<Uuid>,
    /// The time that the revision already accounts for ([`RevisionJump`](super::restore::RevisionJump)).
    pub jumped_at: u64,
    /// That of the next restore.
    pub restore: Option<RestoreOrigin>,
    /// The delay of all locks that an operator has set while the cluster waits for its data. No restore passes it on.
    #[serde(default)]
    pub chosen_delay: Option<Duration>,
    /// That of the last restore, if its backup was of another cluster.
    #[serde(default)]
    pub restore_delay: Option<RestoreDelay>,
    #[serde(default)]
    pub adoption: Option<Adoption>,
}

/// What a restore needs to know besides the rows of its backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RestoreOrigin {
    pub id: Uuid,
    /// In milliseconds since 1970.
    pub time: u64,
    /// The cluster that has made the backup.
    pub cluster: Option<Uuid>,
}

impl TableRow for ClusterMetadata {
    const TABLE: u8 = table::id::CLUSTER_METADATA;
}

impl State {
    pub(super) fn metadata(&self) -> ClusterMetadata {
        self.metadata.get(b"").map_or_else(ClusterMetadata::default, |metadata| **metadata)
    }

    /// The access control that every server enforces at least.
    pub fn acl_mode(&self) -> AclMode {
        self.metadata.get(b"").map_or(AclMode::Off, |metadata| metadata.acl)
    }

    /// The cluster in which the data began, if they came from a backup.
    pub fn first_cluster(&self) -> Option<Uuid> {
        self.metadata().first_cluster
    }

    pub(super) fn set_metadata(&mut self, metadata: ClusterMetadata) -> Result<()> {
        if !self.semantics().stores_facts() {
            return Err(Refusal::FactsNeedUpgrade);
        }
        self.metadata.insert(Key::from(""), metadata);
        Ok(())
    }

    pub(super) fn set_acl_mode(&mut self, acl: AclMode, step: &mut CommandExecution<'_>) -> Result<()> {
        if acl != self.acl_mode() {
            self.set_metadata(ClusterMetadata { acl, ..self.metadata() })?;
            step.touch(WatchSubject::Acl, Key::from(""));
            step.touch(WatchSubject::Revoked, Key::from(""));
            // As after a change of a rule, clients that follow a folder must read all of it again.
            step.touch(WatchSubject::Folder, Key::from(""));
        }
        Ok(())
    }

    /// A restore never weakens access control, and never opens the data of a backup that had it.
    pub(super) fn merge_metadata(&mut self, at: &RestoreContext<'_>) {
        let (current, backup) = (at.current.metadata(), at.backup.metadata());
        let first_cluster =
            backup.first_cluster.or(at.origin.and_then(|origin| origin.cluster)).or(current.first_cluster);
        let jumped_at = current.jumped_at.max(backup.jumped_at).max(at.jump.time);
        let (acl, restore_delay) = (current.acl.max(backup.acl), at.delay);
        let metadata = ClusterMetadata {
            acl,
            first_cluster,
            jumped_at,
            restore: None,
            chosen_delay: None,
            restore_delay,
            ..current
        };
        // Only a format without metadata refuses it.
        let _ = self.set_metadata(metadata);
    }
}
