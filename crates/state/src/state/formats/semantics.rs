//! How each format applies an entry: the rules that have changed, each with a name, and what it was before.
//!
//! Replaying a log must give the state that its writers have got, to the last byte of the digest. So a row here never changes.

use super::STATE_FORMAT;
use crate::limits::{
    KIB, MAX_DESCRIPTION, MAX_ETCD_NESTED_OPERATIONS, MAX_ETCD_OPERATIONS, MAX_KEY, MAX_NAME, MAX_PORTABLE_ENCODING,
    MAX_VALUE_CEILING, MAX_ZNODE_DATA, MAX_ZNODE_PATH,
};
use crate::state::{State, WatchSubject};

/// The rules of one cluster version.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) struct Semantics {
    version: u8,
}

impl State {
    /// The rules by which this state applies the next entry.
    pub(in crate::state) fn semantics(&self) -> Semantics {
        Semantics::of(self.cluster_version())
    }
}

/// Declares, for each rule, a method that says whether it holds.
macro_rules! rules {
    ($($(#[$doc:meta])+ $rule:ident since $format:literal;)+) => {
        impl Semantics {
            $($(#[$doc])+
            pub fn $rule(self) -> bool {
                self.version >= $format
            })+
        }
    };
}

rules! {
    /// Before, a registration needed the address of its node.
    registers_nodes_without_address since 8;
    /// Before, a service had at most `MAX_PAIRS` tags of `MAX_NAME` bytes.
    takes_many_tags since 8;

    /// Before, a cluster stored neither its mode of access control, nor where its data came from.
    stores_facts since 9;
    /// Before, changes of folders and annotated commands were refused.
    has_folders since 9;
    /// Before, the keys of a semaphore were like all others, for restores and for the quota.
    knows_semaphores since 9;
    /// Before, the services and checks of a node kept its old name when it registered in another case.
    respells_nodes since 9;
    /// Before, a transaction passed on a free lock after each operation, also ahead of a deletion.
    hands_over_after_deletions since 9;
    /// Before, the delay of a lock stayed for as long as the lock had any waiter.
    grant_ends_lock_delay since 9;
    /// Before, an imported lease of etcd that an earlier attempt had left without keys did not begin again.
    import_restarts_idle_leases since 9;
    /// Before, a copied token inherited the extension of the local token that it replaced.
    copy_drops_local_extensions since 9;
    /// Before, a copied role deleted the extension of the role whose name it took.
    copy_keeps_role_extensions since 9;
    /// Before, a copied extension left the ModifyIndex of its token or role as it was.
    copied_extension_modifies_owner since 9;
    /// Before, a full cluster refused a counted command if the sum of all tables grew.
    quota_decides_by_table since 9;
    /// Before, a full cluster refused to begin a maintenance.
    quota_spares_maintenance since 9;
    /// Before, the quota counted fenced deletions, and all writes of a transaction but those of locks.
    quota_spares_deletions since 9;
    /// Before, the quota counted the value that the holder of a lock wrote under its fence, however short.
    quota_spares_lock_values since 9;

    /// Before, a remembered response had the sentence of its refusal.
    stores_refusal_codes since 10;
    /// Before, the quota counted only keys and fields.
    quota_counts_memory since 10;
    /// Before, a cluster stored neither the memory of its servers, nor who has chosen its quota.
    stores_sizing since 10;
    /// Before, what the quota did not refuse or did not count had no bound in bytes.
    bounds_table_bytes since 10;
    /// Before, remembered responses were bounded only in number.
    bounds_response_bytes since 10;
    /// Before, the history of etcd's keys always had a fixed size.
    quota_bounds_etcd_history since 10;
    /// Before, a change of permissions or of a rule concerned every write under way.
    records_revocations since 10;
    /// Before, restores and recoveries neither condemned the leases of etcd, nor delayed its claims.
    protects_etcd_holders since 10;
    /// Before, a client was taken to rely on a session of ZooKeeper only for its timeout.
    relies_on_zookeeper_session_life since 10;
    /// Before, a draft did not store the values from which it began.
    stores_draft_bases since 10;
    /// Before, changes of rules were not logged.
    logs_rules since 10;
    /// Before, the format `auto` of a new rule knew neither XML nor JSON with comments.
    rules_know_all_endings since 10;
    /// Before, a change of a rule dropped the staged pushes to all folders.
    rule_change_spares_other_uploads since 10;
    /// Before, a change of a rule was refused if it had too many versions to trim at once.
    trims_versions_in_steps since 10;
    /// Before, a host that failed or dropped out left no trace.
    records_incidents since 10;

    /// Before, the tables had no common ceiling, and a restore could take a fixed part of the memory.
    has_shared_ceiling since 11;
    /// Before, the footprint of services left out the index of their names and tags.
    counts_service_index since 11;
    /// Before, the idlest writer and the largest response were forgotten, whichever token they belonged to.
    evicts_requests_by_token since 11;
    /// Before, a restore staged the rows of shared tables without its revision.
    stamps_staged_shared_rows since 11;
    /// Before, a conditional put of etcd that was no claim never waited for the holder of a lock.
    knows_all_lock_recipes since 11;
    /// Before, an import adopted a lease that a client had granted and not used yet.
    import_spares_idle_leases since 11;
    /// Before, a cancelled import from ZooKeeper did not put back the nodes that it had replaced.
    import_saves_originals since 11;
    /// Before, every user of etcd could get a password.
    bars_passwords since 11;
    /// Before, a cluster with a CA took the hosts of a backup that had none.
    restore_needs_ca_for_hosts since 11;

    /// Before, a join token outlived the overlap of the CA whose fingerprint it has.
    rotation_ends_join_tokens since 12;
    /// Before, a rebuild forgot that its backup had replaced the root of the mesh.
    rebuild_keeps_mesh_rotation since 12;

    /// Before, anybody who destroyed a session or deleted its key passed its lock on at once.
    revokes_holds since 13;
    /// Before, the queues of `K` and `K/.lock` knew nothing of each other.
    refuses_twin_locks since 13;
    /// Before, a folder took the keys of locks for files: its changes wrote them, and they had versions.
    folders_spare_locks since 13;
    /// Before, the restore of another cluster's backup delayed only the locks that it knew.
    foreign_restore_delays_all_locks since 13;
    /// Before, the servers of a rebuild's backup stayed enrolled until an operator revoked them by name.
    declaration_revokes_lost_servers since 13;
    /// Before, the servers forgot the services of a node that was removed.
    remembers_departed_services since 13;
    /// Before, the rule of a subfolder ended the review and the secrecy of a rule that was not inherited.
    protections_add_up since 13;
    /// Before, a restore brought back an earlier root of the mesh and a lower minimum of voters, and recorded no adoption.
    restore_keeps_safeguards since 13;
    /// Before, the join tokens with which a server or a datacenter may have joined outlived its revocation.
    revocation_ends_join_tokens since 13;
    /// Before, the footprint of a large value was its size, although an allocator takes up to a quarter more.
    counts_size_classes since 13;
    /// Before, only the node id of a revoked host was kept.
    names_revoked_hosts since 13;
    /// Before, no prefix had a quota, so a backup says nothing about them.
    has_prefix_quotas since 13;
    /// Before, a revocation of the mesh's roots left no trace.
    counts_root_revocations since 13;
    /// Before, a restore forgot the erasures that its backup lacked.
    restore_keeps_erasures since 13;
}

impl Semantics {
    pub const NEWEST: Semantics = Semantics::of(STATE_FORMAT);

    pub const fn of(version: u8) -> Semantics {
        Semantics { version }
    }

    /// The longest description of a token, a policy or a role. Before format 9, it was as short as a name.
    pub fn max_description(self) -> usize {
        if self.version >= 9 { MAX_DESCRIPTION } else { MAX_NAME }
    }

    /// The most operations in a transaction of etcd. Before format 9, that was etcd's default.
    pub fn max_etcd_operations(self) -> usize {
        if self.version >= 9 { MAX_ETCD_NESTED_OPERATIONS } else { MAX_ETCD_OPERATIONS }
    }

    /// The largest remembered response. Before format 9, it left no room for the head of a part of a snapshot.
    pub fn max_response(self) -> usize {
        if self.version >= 9 { MAX_PORTABLE_ENCODING - KIB } else { MAX_PORTABLE_ENCODING }
    }

    /// The most data of a node of ZooKeeper. Before format 10, it had the limit of a value.
    pub fn max_znode_data(self) -> usize {
        if self.version >= 10 { MAX_ZNODE_DATA } else { MAX_VALUE_CEILING }
    }

    /// The longest path of a node of ZooKeeper. Before format 13, it had the limit of a key.
    pub fn max_znode_path(self) -> usize {
        if self.version >= 13 { MAX_ZNODE_PATH } else { MAX_KEY }
    }

    /// The newest format of a backup that a restore accepts: that of the cluster. Before format 9, it was 9.
    pub fn newest_backup(self) -> u8 {
        self.version.max(9)
    }

    /// The subjects that did not exist yet, so that a restore gave them no index.
    pub fn unknown_subjects(self) -> impl Iterator<Item = WatchSubject> {
        let added = [
            (8, WatchSubject::Config),
            (8, WatchSubject::Etcd),
            (8, WatchSubject::EtcdLease),
            (9, WatchSubject::Folder),
            (9, WatchSubject::Report),
            (9, WatchSubject::Znode),
            (9, WatchSubject::ZooKeeperSession),
        ];
        added.into_iter().filter(move |(format, _)| self.version < *format).map(|(_, subject)| subject)
    }
}
