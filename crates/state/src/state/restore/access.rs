//! The restore of a cluster's own backup undoes no revocation: it gives nobody an access that they lack now.
//!
//! A backup cannot tell a revocation from any other change of a permission. So all that grants or withholds access stays as
//! it is. That is right only if the cluster's access control has grown from the backup's: see [`State::descends_from`].

use serde::{Deserialize, Serialize};

use crate::state::fork::BackupPosition;
use crate::state::metadata::ClusterMetadata;
use crate::state::{AclTables, State};

/// The cluster version from which on a restore can do that.
pub const KEEPS_ACCESS_SINCE: u8 = 13;

/// The last restore of a backup from outside the cluster's history. That history begins anew with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Adoption {
    backup: BackupPosition,
    /// That of the restore.
    revision: u64,
}

impl State {
    /// Whether a backup is from the history of this state. `is_same_cluster` says whether this cluster has made it, or
    /// the one that it was recovered from.
    pub fn descends_from(&self, backup: BackupPosition, is_same_cluster: bool) -> bool {
        let Some(Adoption { backup: adopted, revision }) = self.metadata().adoption else { return is_same_cluster };
        // Since an adoption, the history is the adopted cluster's up to its backup, and this cluster's from the restore
        // on.
        (is_same_cluster && backup.revision >= revision)
            || (backup.cluster == adopted.cluster && backup.revision <= adopted.revision)
    }

    /// Records that the restore which has just ended was of a backup from outside the cluster's history.
    pub(super) fn adopt_history(&mut self, backup: BackupPosition) {
        let adoption = Some(Adoption { backup, revision: self.epoch });
        // Only a format without metadata refuses it.
        let _ = self.set_metadata(ClusterMetadata { adoption, ..self.metadata() });
    }

    /// Prepares this backup, so that its restore leaves a cluster its access control, users, intentions and protections.
    pub fn take_access_of(&mut self, cluster: &State) {
        // A restore keeps the cluster's tokens, policies and roles if its backup has no token.
        self.acl = AclTables::default();
        self.users = cluster.users.clone();
        self.config.take_intentions_of(&cluster.config);
        self.add_protections(cluster.rules());
    }

    /// Whether it has data that another cluster's backup would erase, and that no agent would bring back.
    pub fn has_data_to_lose(&self) -> bool {
        // Two policies are built in.
        let has_permissions = self.acl.policies.len() > 2 || self.acl.roles.len() > 0;
        let has_keys = !self.kv.is_empty() || self.etcd.key_count() > 0 || self.zookeeper.has_own_nodes();
        has_keys || has_permissions || !self.config.is_empty() || self.queries.iter().next().is_some()
    }
}
