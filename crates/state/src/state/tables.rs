//! The declaration of all tables: where each one is in the state, and its [`Lifecycle`].
//!
//! Digests, checkpoints, backups, restores, imports, replication and the quota all go through this list.
//! `tests/lifecycle.rs` compares each table with its declaration. `tests/run reference` generates
//! docs/reference/data-lifecycle.md from the declarations, and from the first paragraph of the comment of each
//! condition that is named `keeps_…`.

use super::acl::{Indexed, PolicyRow, RoleRow, TokenRow};
use super::catalog::{CheckRow, NodeRow, ServiceRow};
use super::config::ConfigRow;
use super::declared::{Changes, Declared, Rows};
use super::enrollment;
use super::folder::tables as folder;
use super::lifecycle::{
    AtQuota, Backup, Import, Lifecycle, Promotion, Rebuild, Renew, Replication, Restore, Restoring,
};
use super::users::tables as users;
use super::zookeeper::tables as zookeeper;
use super::{AuthorityRow, AutopilotRow, KvRow, QueryRow, RootRow, State, restore, sizing};

/// All tables except table 0, in the order of their numbers.
pub(super) static TABLES: &[&dyn Declared] = &[
    &Rows {
        name: "keys",
        kind: "KVS",
        of: |state| &state.kv.rows,
        load: |state, key, row| state.kv.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Adopt {
                renew: KvRow::restored,
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: State::adopt_keys,
            },
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Copied(State::key_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Refused,
        },
    },
    &Rows {
        name: "deleted keys",
        kind: "Tombstone",
        of: |state| &state.kv.tombstones.rows,
        load: |state, key, row| state.kv.load_tombstone(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.kv = state.kv.without_past()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "writers with request ids",
        kind: "Request",
        of: |state| &state.requests.incarnations,
        load: |state, key, row| state.requests.load_incarnation(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.requests = Default::default()),
            restore: Restore::Keep(|state, at| state.requests = at.own.requests.clone()),
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "answers to request ids",
        kind: "Request",
        of: |state| &state.requests.responses.rows,
        load: |state, key, row| state.requests.load_response(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.requests = Default::default()),
            restore: Restore::Keep(|state, at| state.requests = at.own.requests.clone()),
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "sessions",
        kind: "Session",
        of: |state| &state.sessions.rows,
        load: |state, key, row| state.sessions.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "delays of locks and semaphores",
        kind: "LockDelay",
        of: |state| &state.delays.rows,
        load: |state, key, row| state.delays.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Merge(State::delay_held_locks),
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "nodes",
        kind: "Node",
        of: |state| &state.catalog.nodes,
        load: |state, key, row| state.catalog.load_node(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Adopt {
                renew: |row, at| Some(NodeRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: Rebuild::Agents,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &Rows {
        name: "services",
        kind: "Service",
        of: |state| &state.catalog.services,
        load: |state, key, row| state.catalog.load_service(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Adopt {
                renew: |row, at| {
                    Some(ServiceRow { create_index: at.revision, modify_index: at.revision, ..row.clone() })
                },
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: Rebuild::Agents,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &Rows {
        name: "checks",
        kind: "Check",
        of: |state| &state.catalog.checks,
        load: |state, key, row| state.catalog.load_check(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Adopt {
                renew: |row, at| Some(CheckRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: Rebuild::Agents,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &Rows {
        name: "root certificate",
        kind: "ConnectCA",
        of: |state| &state.authority.roots,
        load: |state, key, row| state.authority.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::ReplaceUnless(keeps_root, |row, at| {
                Some(RootRow { create_index: at.revision, ..row.clone() })
            }),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "waiters for locks",
        kind: "LockWaiter",
        of: |state| &state.queues.rows,
        load: |state, key, row| state.queues.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.queues = Default::default()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Changes {
        name: "history of keys",
        kind: "Change",
        of: |state| &state.kv.history,
        loaded: |loader| &mut loader.history,
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.kv = state.kv.without_past()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "parts of a restore",
        kind: "Restore",
        of: |state| &state.staging.parts,
        load: |state, key, row| state.staging.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.staging = Default::default()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "prepared queries",
        kind: "PreparedQuery",
        of: |state| &state.queries.rows,
        load: |state, key, row| state.queries.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Share {
                keeps_own: None,
                share: |state, source| state.queries = source.queries.without_sessions(),
                renew: QueryRow::restored,
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &Rows {
        name: "tokens",
        kind: "ACLToken",
        of: |state| &state.acl.tokens,
        load: |state, key, row| state.acl.load_token(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Share {
                keeps_own: Some(keeps_acl),
                share: |state, source| state.acl = source.acl.clone(),
                renew: TokenRow::restored,
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: Rebuild::Servers,
            import: Import::Imported,
            replication: Replication::Copied(State::token_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "policies",
        kind: "ACLPolicy",
        of: |state| &state.acl.policies,
        load: |state, key, row| state.acl.load_policy(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(PolicyRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: Rebuild::Servers,
            import: Import::Imported,
            replication: Replication::Copied(State::policy_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "roles",
        kind: "ACLRole",
        of: |state| &state.acl.roles,
        load: |state, key, row| state.acl.load_role(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(RoleRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Copied(State::role_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "settings of autopilot",
        kind: "Autopilot",
        of: |state| &state.autopilot.rows,
        load: |state, key, row| state.autopilot.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::ReplaceUnless(keeps_autopilot, AutopilotRow::restored),
            rebuild: Rebuild::Servers,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "coordinates",
        kind: "Coordinate",
        of: |state| &state.catalog.coordinates,
        load: |state, key, row| drop(state.catalog.coordinates.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Replace(|row, _| Some(*row)),
            rebuild: Rebuild::Agents,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "clients of sessions",
        kind: "SessionOwner",
        of: |state| &state.sessions.owners.rows,
        load: |state, key, row| state.sessions.owners.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.sessions.owners = Default::default()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "replicas",
        kind: "Replica",
        of: |state| &state.replicas.rows,
        load: |state, key, row| drop(state.replicas.rows.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.replicas.rows = Default::default()),
            restore: Restore::Keep(|state, at| state.replicas.restart(&at.own.replicas, at.own.entries)),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Removed,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "parts of a replicated batch",
        kind: "Replica",
        of: |state| &state.replicas.parts,
        load: |state, key, row| drop(state.replicas.parts.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.replicas.parts = Default::default()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Removed,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "templated policies, and the logins of tokens",
        kind: "ACLExtension",
        of: |state| &state.acl.extensions,
        load: |state, key, row| state.acl.load_extension(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(|row, _| Some(row.clone()), |_, _| {}),
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Copied(State::extension_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "auth methods",
        kind: "ACLAuthMethod",
        of: |state| &state.acl.auth_methods,
        load: |state, key, row| drop(state.acl.auth_methods.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(Indexed { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "binding rules",
        kind: "ACLBindingRule",
        of: |state| &state.acl.binding_rules,
        load: |state, key, row| state.acl.load_binding_rule(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(Indexed { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: Rebuild::Nobody,
            import: Import::Imported,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "key of the root",
        kind: "ConnectCA",
        of: |state| &state.authority.keys,
        load: |state, key, row| drop(state.authority.keys.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::ReplaceUnless(keeps_root, |row, _| Some(row.clone())),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "earlier roots, and settings of the authority",
        kind: "ConnectCA",
        of: |state| &state.authority.rows,
        load: |state, key, row| drop(state.authority.rows.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::ReplaceUnless(keeps_root, AuthorityRow::restored),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "config entries",
        kind: "ConfigEntry",
        of: |state| &state.config.rows,
        load: |state, key, row| state.config.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Share {
                keeps_own: None,
                share: |state, source| state.config = source.config.clone(),
                renew: |row, at| {
                    Some(ConfigRow { create_index: at.revision, modify_index: at.revision, ..row.clone() })
                },
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: Rebuild::Servers,
            import: Import::Imported,
            replication: Replication::Copied(State::config_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Refused,
        },
    },
    &Rows {
        name: "etcd's revision",
        kind: "EtcdRevision",
        of: |state| &state.etcd.head,
        load: |state, key, row| drop(state.etcd.head.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Merge(|state, at| state.etcd.restore_head(at)),
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "etcd's keys",
        kind: "EtcdKey",
        of: |state| &state.etcd.rows,
        load: |state, key, row| state.etcd.load(key, row),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Adopt {
                renew: |row, _| Some(row.clone()),
                stamp: None,
                adopt: |state, at| state.etcd.adopt_keys(&at.backup.etcd),
            },
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &Rows {
        name: "etcd's leases",
        kind: "EtcdLease",
        of: |state| &state.etcd.leases,
        load: |state, key, row| drop(state.etcd.leases.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Share {
                keeps_own: None,
                share: |state, source| state.etcd.leases = source.etcd.leases.clone(),
                renew: |lease, at| Some(lease.granted_at(at.revision)),
                stamp: |lease, revision| *lease = lease.granted_at(revision),
            },
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &Changes {
        name: "etcd's history",
        kind: "EtcdChange",
        of: |state| &state.etcd.history,
        loaded: |loader| &mut loader.etcd_history,
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.etcd.forget_history()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "etcd's endpoints",
        kind: "EtcdEndpoint",
        of: |state| &state.etcd.endpoints,
        load: |state, key, row| drop(state.etcd.endpoints.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.etcd.endpoints = Default::default()),
            restore: Restore::Keep(|state, at| state.etcd.endpoints = at.own.etcd.endpoints.clone()),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "facts of the cluster",
        kind: "Cluster",
        of: |state| &state.metadata,
        load: |state, key, row| drop(state.metadata.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Merge(State::merge_metadata),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &Rows {
        name: "lineages of copies",
        kind: "Lineage",
        of: |state| &state.replicas.lineages,
        load: |state, key, row| drop(state.replicas.lineages.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: Restore::Replace(|row, _| Some(row.clone())),
            rebuild: Rebuild::Servers,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Extended,
            quota: AtQuota::Accepted,
        },
    },
    &folder::RULES,
    &folder::VERSIONS,
    &folder::STAMPS,
    &folder::EXPIRIES,
    &folder::DRAFTS,
    &folder::DRAFT_KEYS,
    &folder::UPLOADS,
    &folder::REPORTS,
    &zookeeper::NODES,
    &zookeeper::SESSIONS,
    &zookeeper::ZXID,
    &Rows {
        name: "recent changes of permissions and rules",
        kind: "Revocation",
        of: |state| &state.revocations,
        load: |state, key, row| drop(state.revocations.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Omitted(|state| state.revocations = Default::default()),
            restore: Restore::Clear,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &folder::TRIMS,
    &restore::StagedRows,
    &restore::PLAN,
    &sizing::SIZING,
    &enrollment::CLUSTER_CA,
    &enrollment::JOIN_TOKENS,
    &enrollment::HOSTS,
    &folder::INCIDENTS,
    &folder::RULE_CHANGES,
    &folder::DRAFT_BASES,
    &folder::PROTECTIONS,
    &Rows {
        name: "identities of tokens",
        kind: "ACLIdentity",
        of: |state| &state.acl.identities,
        load: |state, key, row| drop(state.acl.identities.insert(key, row)),
        lifecycle: Lifecycle {
            backup: Backup::Saved,
            restore: shared_with_tokens(|row, _| Some(row.clone()), |_, _| {}),
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Copied(State::identity_records),
            promotion: Promotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &super::migration::MIGRATIONS,
    &users::USERS,
    &users::ROLES,
    &users::AUTHENTICATION,
    &super::requests::EVICTED_IDS,
    &enrollment::roll::HOST_KEYS,
    &enrollment::roll::ROLL,
    &enrollment::rotation::ROTATION,
    &enrollment::datacenters::DATACENTERS,
    &super::migration::ORIGINALS,
    &super::fork::FORK,
    &super::fork::FOLLOWED,
    &enrollment::token_labels::JOIN_TOKEN_LABELS,
    &super::revoked::REVOKED_HOLDS,
    &super::timeline::TIMELINES,
    &super::rivalry::RIVALRY,
    &super::departed::DEPARTED_SERVICES,
];

/// The tables of the catalog share their indexes.
fn adopt_catalog(state: &mut State, at: &Restoring<'_>) {
    state.catalog = at.backup.catalog.clone();
}

/// For the tables of access control that follow the tokens, which have taken over all of them.
const fn shared_with_tokens<R>(renew: Renew<R>, stamp: fn(&mut R, u64)) -> Restore<R> {
    Restore::Share { keeps_own: Some(keeps_acl), share: |_, _| {}, renew, stamp }
}

/// ACL data, such as tokens, policies, roles and auth methods, stays if the backup has no tokens at all. So a backup
/// with tokens but no roles deletes the current roles. The cluster's own backup also
/// [keeps them, and all else that grants access](docs/reference/backups.md#tokens-after-a-restore).
///
/// A backup from before access control must not shut everybody out.
pub(super) fn keeps_acl(at: &Restoring<'_>) -> bool {
    at.backup.acl.tokens.len() == 0
}

/// Autopilot's settings stay if the backup has none. No restore lowers `MinQuorum`.
fn keeps_autopilot(at: &Restoring<'_>) -> bool {
    at.backup.autopilot.config().is_none()
}

/// The service mesh's root certificate, with its key and settings, stays if the backup has no root. It also stays if
/// only the current root has a private key, or if the backup has an earlier root of the same mesh, which may be revoked.
///
/// Agents may have certificates of a root that can sign, so that one is preferred.
fn keeps_root(at: &Restoring<'_>) -> bool {
    let (own, backup) = (&at.own.authority, &at.backup.authority);
    backup.root().is_none()
        || (backup.signer().is_none() && own.signer().is_some())
        || enrollment::rotation::would_undo_mesh(at)
        || has_later_root(at)
}

/// Another cluster with the same mesh, such as the original of a rebuild, may have rotated later than this one.
fn has_later_root(at: &Restoring<'_>) -> bool {
    let Some(((own, _), saved)) = at.own.authority.signer().zip(at.backup.authority.root()) else { return false };
    at.own.semantics().restore_keeps_safeguards()
        && own.trust_domain == saved.root.trust_domain
        && (!at.is_foreign || own.not_before >= saved.root.not_before)
}
