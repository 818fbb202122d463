//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.
//!
//! A method of a public type would be public too, so such methods are in traits here.

pub use crate::acl::control::shed_compiled_rules;
pub use crate::acl::rights::{DeniedExt, RightsExt};
pub use crate::state::acl::identity::{create_token, spelled_accessor, subject_of};
pub use crate::state::catalog::ext::CatalogExt;
pub use crate::state::cluster::{FORK_VERSION, INSTANCE_VERSION, KEPT_TOKEN_VERSION, ROLL_VERSION, SHARES_VERSION};
pub use crate::state::cursor::{
    Cursor, child_names, ephemerals, etcd_changes, etcd_leases, etcd_timers_after, instances_after, key_count,
    keys_of_lease, role_names, scanned, session_ids_after, user_names, znode_events_after, zookeeper_timers_after,
};
pub use crate::state::etcd::migration::check_lease_not_copied;
pub use crate::state::ext::{StateExt, check_loaded_version};
pub use crate::state::internal_command::InternalCommand;
pub use crate::state::memory_plan::MemoryPlan;
pub use crate::state::obstacles::{Blocked, blocked_locks};
pub use crate::state::refusal::blame::{Blame, blame};
pub use crate::state::relocation::Relocation;

/// The names of all refusals that have a code.
pub const REFUSALS: &[&str] = crate::state::refusal::Refusal::NAMES;

/// The logins of etcd's users.
pub mod logins {
    pub use crate::state::cluster::LOGINS_VERSION;
    pub use crate::state::users::change::NO_PASSWORD;
}

/// The roll of enrolled hosts, the other datacenters, and the rotation of secrets.
pub mod enrollment {
    pub use crate::state::enrollment::datacenters::{
        Datacenter, DatacenterChange, DatacenterRow, Datacenters, Directory, Report,
    };
    pub use crate::state::enrollment::recovery::{LostRoll, Revocations, recover_roll};
    pub use crate::state::enrollment::roll::{
        HostKeyRow, HostKeys, PublicKey, RebuildKey, Revoked, Roll, RollChange, RollRow,
    };
    pub use crate::state::enrollment::rotation::{
        FormerCa, NextCa, OtherCas, RotationAction, RotationPlan, RotationProgress, RotationRow,
    };
    pub use crate::state::enrollment::token_labels::datacenter_of_token;
    pub use crate::state::enrollment::view::EnrollmentView;

    /// See `limits::MAX_FORMER_CAS`.
    pub const MAX_FORMER_CAS: usize = crate::limits::MAX_FORMER_CAS;
    /// See `limits::ROTATION_NAMES`.
    pub const ROTATION_NAMES: usize = crate::limits::ROTATION_NAMES;
}

/// Clusters that have started from a recovery, a copy or a backup.
pub mod fork {
    pub use crate::state::fork::{
        BackupPosition, FollowedRow, ForkChange, ForkRow, ForkView, RememberedAddresses, begin_fork, is_same_cluster,
    };
}
