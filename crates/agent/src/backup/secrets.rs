//! Tells which backups have the present secrets of a cluster with join tokens.
//!
//! No host follows a cluster that is rebuilt from a backup with an older rebuild key, and an older token of the administrator
//! may be stolen. Nor does a datacenter follow that the backup lacks.
//! A server cannot read its encrypted backups, so a small file in its data directory remembers their secrets.

use std::path::Path;

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use crate::codec;
use crate::state::State;
use crate::state::enrollment::view::EnrollmentView;
use crate::storage::small;
use crate::world::World;

/// A hash of the public names of the secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SecretsFingerprint {
    /// The rebuild key is gone, and the leader is about to make the next one.
    Changing,
    Settled(String),
}

impl SecretsFingerprint {
    /// `None` without join tokens.
    pub fn of(state: &State) -> Option<SecretsFingerprint> {
        let row = EnrollmentView::of(state).roll()?;
        let Some(rebuild_key) = &row.roll.rebuild_key else { return Some(SecretsFingerprint::Changing) };
        let mut hash = Context::new(&SHA256);
        hash.update(rebuild_key);
        for accessor in row.admins.iter().filter(|accessor| state.acl().token(**accessor).is_some()) {
            hash.update(accessor.as_bytes());
        }
        for row in
            EnrollmentView::of(state).datacenters().admitted().filter(|row| !row.datacenter.roll.servers.is_empty())
        {
            hash.update(row.datacenter.name.as_bytes());
            hash.update(row.datacenter.first_server.as_bytes());
        }
        Some(SecretsFingerprint::Settled(codec::hex(hash.finish().as_ref())))
    }
}

/// The secrets of this server's last backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SavedSecrets {
    pub secrets: SecretsFingerprint,
    /// The revision of its first backup with them.
    pub since: u64,
}

impl SavedSecrets {
    /// `None` if the file is missing or unreadable, which costs one more backup.
    pub async fn load(world: &World, path: &Path) -> Option<SavedSecrets> {
        serde_json::from_slice(&small::read(world, path).await.ok()??).ok()
    }

    pub async fn store(&self, world: &World, path: &Path) {
        let bytes = serde_json::to_vec(self).expect("a text and a number are JSON");
        if let Err(error) = small::replace(world, path, |_| bytes).await {
            tracing::warn!(%error, file = %path.display(), "cannot note the secrets of the backup");
        }
    }
}
