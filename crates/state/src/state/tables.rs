//! The declaration of all tables: where each one is in the state, and its [`TableLifecycle`].
//!
//! Digests, checkpoints, backups, restores, imports, replication and the quota all go through this list.
//! `tests/lifecycle.rs` compares each table with its declaration. `tests/run reference` generates
//! docs/reference/data-lifecycle.md from the declarations, and from the first paragraph of the comment of each
//! condition that is named `keeps_…`.

use super::acl::{IndexedRow, PolicyRow, RoleRow, TokenRow};
use super::catalog::{CheckRow, NodeRow, ServiceRow};
use super::config::ConfigRow;
use super::declared::{DeclaredTable, HistoryDeclaration, TableDeclaration};
use super::enrollment;
use super::folder::tables as folder;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, RestoreRowFn,
    TableLifecycle,
};
use super::users::tables as users;
use super::zookeeper::tables as zookeeper;
use super::{AuthorityRow, AutopilotRow, KvRow, PreparedQueryRow, RootRow, State, restore, sizing};

/// All tables except table 0, in the order of their numbers.
pub(super) static TABLES: &[&dyn DeclaredTable] = &[
    &TableDeclaration {
        name: "keys",
        kind: "KVS",
        of: |state| &state.kv.rows,
        load: |state, key, row| state.kv.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Adopt {
                renew: KvRow::restored,
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: State::adopt_keys,
            },
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::key_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Refused,
        },
    },
    &TableDeclaration {
        name: "deleted keys",
        kind: "Tombstone",
        of: |state| &state.kv.tombstones.rows,
        load: |state, key, row| state.kv.load_tombstone(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.kv = state.kv.without_past()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "writers with request ids",
        kind: "Request",
        of: |state| &state.requests.incarnations,
        load: |state, key, row| state.requests.load_incarnation(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.requests = Default::default()),
            restore: OnRestore::Keep(|state, at| state.requests = at.current.requests.clone()),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "answers to request ids",
        kind: "Request",
        of: |state| &state.requests.responses.rows,
        load: |state, key, row| state.requests.load_response(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.requests = Default::default()),
            restore: OnRestore::Keep(|state, at| state.requests = at.current.requests.clone()),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "sessions",
        kind: "Session",
        of: |state| &state.sessions.rows,
        load: |state, key, row| state.sessions.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "delays of locks and semaphores",
        kind: "LockDelay",
        of: |state| &state.delays.rows,
        load: |state, key, row| state.delays.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Merge(State::delay_held_locks),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "nodes",
        kind: "Node",
        of: |state| &state.catalog.nodes,
        load: |state, key, row| state.catalog.load_node(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Adopt {
                renew: |row, at| Some(NodeRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: RebuiltBy::Agents,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &TableDeclaration {
        name: "services",
        kind: "Service",
        of: |state| &state.catalog.services,
        load: |state, key, row| state.catalog.load_service(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Adopt {
                renew: |row, at| {
                    Some(ServiceRow { create_index: at.revision, modify_index: at.revision, ..row.clone() })
                },
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: RebuiltBy::Agents,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &TableDeclaration {
        name: "checks",
        kind: "Check",
        of: |state| &state.catalog.checks,
        load: |state, key, row| state.catalog.load_check(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Adopt {
                renew: |row, at| Some(CheckRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                stamp: Some(|row, revision| (row.create_index, row.modify_index) = (revision, revision)),
                adopt: adopt_catalog,
            },
            rebuild: RebuiltBy::Agents,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Reserved,
        },
    },
    &TableDeclaration {
        name: "root certificate",
        kind: "ConnectCA",
        of: |state| &state.authority.roots,
        load: |state, key, row| state.authority.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::ReplaceUnless(keeps_root, |row, at| {
                Some(RootRow { create_index: at.revision, ..row.clone() })
            }),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "waiters for locks",
        kind: "LockWaiter",
        of: |state| &state.queues.rows,
        load: |state, key, row| state.queues.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.queues = Default::default()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &HistoryDeclaration {
        name: "history of keys",
        kind: "Change",
        of: |state| &state.kv.history,
        loaded: |loader| &mut loader.history,
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.kv = state.kv.without_past()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "parts of a restore",
        kind: "Restore",
        of: |state| &state.staging.parts,
        load: |state, key, row| state.staging.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.staging = Default::default()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "prepared queries",
        kind: "PreparedQuery",
        of: |state| &state.queries.rows,
        load: |state, key, row| state.queries.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Share {
                keeps_own: None,
                share: |state, source| state.queries = source.queries.without_sessions(),
                renew: PreparedQueryRow::restored,
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &TableDeclaration {
        name: "tokens",
        kind: "ACLToken",
        of: |state| &state.acl.tokens,
        load: |state, key, row| state.acl.load_token(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Share {
                keeps_own: Some(keeps_acl),
                share: |state, source| state.acl = source.acl.clone(),
                renew: TokenRow::restored,
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::token_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "policies",
        kind: "ACLPolicy",
        of: |state| &state.acl.policies,
        load: |state, key, row| state.acl.load_policy(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(PolicyRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::policy_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "roles",
        kind: "ACLRole",
        of: |state| &state.acl.roles,
        load: |state, key, row| state.acl.load_role(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(RoleRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::role_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "settings of autopilot",
        kind: "Autopilot",
        of: |state| &state.autopilot.rows,
        load: |state, key, row| state.autopilot.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::ReplaceUnless(keeps_autopilot, AutopilotRow::restored),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "coordinates",
        kind: "Coordinate",
        of: |state| &state.catalog.coordinates,
        load: |state, key, row| drop(state.catalog.coordinates.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Replace(|row, _| Some(*row)),
            rebuild: RebuiltBy::Agents,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "clients of sessions",
        kind: "SessionOwner",
        of: |state| &state.sessions.owners.rows,
        load: |state, key, row| state.sessions.owners.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.sessions.owners = Default::default()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "replicas",
        kind: "Replica",
        of: |state| &state.replicas.rows,
        load: |state, key, row| drop(state.replicas.rows.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.replicas.rows = Default::default()),
            restore: OnRestore::Keep(|state, at| state.replicas.restart(&at.current.replicas, at.current.entries)),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Removed,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "parts of a replicated batch",
        kind: "Replica",
        of: |state| &state.replicas.parts,
        load: |state, key, row| drop(state.replicas.parts.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.replicas.parts = Default::default()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Removed,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "templated policies, and the logins of tokens",
        kind: "ACLExtension",
        of: |state| &state.acl.extensions,
        load: |state, key, row| state.acl.load_extension(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(|row, _| Some(row.clone()), |_, _| {}),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::extension_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "auth methods",
        kind: "ACLAuthMethod",
        of: |state| &state.acl.auth_methods,
        load: |state, key, row| drop(state.acl.auth_methods.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(IndexedRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "binding rules",
        kind: "ACLBindingRule",
        of: |state| &state.acl.binding_rules,
        load: |state, key, row| state.acl.load_binding_rule(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(
                |row, at| Some(IndexedRow { create_index: at.revision, modify_index: at.revision, ..row.clone() }),
                |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            ),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Imported,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "key of the root",
        kind: "ConnectCA",
        of: |state| &state.authority.keys,
        load: |state, key, row| drop(state.authority.keys.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::ReplaceUnless(keeps_root, |row, _| Some(row.clone())),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "earlier roots, and settings of the authority",
        kind: "ConnectCA",
        of: |state| &state.authority.rows,
        load: |state, key, row| drop(state.authority.rows.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::ReplaceUnless(keeps_root, AuthorityRow::restored),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "config entries",
        kind: "ConfigEntry",
        of: |state| &state.config.rows,
        load: |state, key, row| state.config.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Share {
                keeps_own: None,
                share: |state, source| state.config = source.config.clone(),
                renew: |row, at| {
                    Some(ConfigRow { create_index: at.revision, modify_index: at.revision, ..row.clone() })
                },
                stamp: |row, revision| (row.create_index, row.modify_index) = (revision, revision),
            },
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Imported,
            replication: OnReplication::Copied(State::config_records),
            promotion: OnPromotion::Writable,
            quota: AtQuota::Refused,
        },
    },
    &TableDeclaration {
        name: "etcd's revision",
        kind: "EtcdRevision",
        of: |state| &state.etcd.head,
        load: |state, key, row| drop(state.etcd.head.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Merge(|state, at| state.etcd.restore_head(at)),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "etcd's keys",
        kind: "EtcdKey",
        of: |state| &state.etcd.rows,
        load: |state, key, row| state.etcd.load(key, row),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Adopt {
                renew: |row, _| Some(row.clone()),
                stamp: None,
                adopt: |state, at| state.etcd.adopt_keys(&at.backup.etcd),
            },
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &TableDeclaration {
        name: "etcd's leases",
        kind: "EtcdLease",
        of: |state| &state.etcd.leases,
        load: |state, key, row| drop(state.etcd.leases.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Share {
                keeps_own: None,
                share: |state, source| state.etcd.leases = source.etcd.leases.clone(),
                renew: |lease, at| Some(lease.granted_at(at.revision)),
                stamp: |lease, revision| *lease = lease.granted_at(revision),
            },
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Refused,
        },
    },
    &HistoryDeclaration {
        name: "etcd's history",
        kind: "EtcdChange",
        of: |state| &state.etcd.history,
        loaded: |loader| &mut loader.etcd_history,
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.etcd.forget_history()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "etcd's endpoints",
        kind: "EtcdEndpoint",
        of: |state| &state.etcd.endpoints,
        load: |state, key, row| drop(state.etcd.endpoints.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.etcd.endpoints = Default::default()),
            restore: OnRestore::Keep(|state, at| state.etcd.endpoints = at.current.etcd.endpoints.clone()),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "facts of the cluster",
        kind: "Cluster",
        of: |state| &state.metadata,
        load: |state, key, row| drop(state.metadata.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Merge(State::merge_metadata),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        },
    },
    &TableDeclaration {
        name: "lineages of copies",
        kind: "Lineage",
        of: |state| &state.replicas.lineages,
        load: |state, key, row| drop(state.replicas.lineages.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: OnRestore::Replace(|row, _| Some(row.clone())),
            rebuild: RebuiltBy::Servers,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Extended,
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
    &TableDeclaration {
        name: "recent changes of permissions and rules",
        kind: "Revocation",
        of: |state| &state.revocations,
        load: |state, key, row| drop(state.revocations.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Omitted(|state| state.revocations = Default::default()),
            restore: OnRestore::Clear,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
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
    &TableDeclaration {
        name: "identities of tokens",
        kind: "ACLIdentity",
        of: |state| &state.acl.identities,
        load: |state, key, row| drop(state.acl.identities.insert(key, row)),
        lifecycle: TableLifecycle {
            backup: OnBackup::Saved,
            restore: shared_with_tokens(|row, _| Some(row.clone()), |_, _| {}),
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Copied(State::identity_records),
            promotion: OnPromotion::Writable,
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
    &super::campaign::CANDIDACIES,
    &super::jobs::JOB_RUNS,
    &super::elected::ELECTED_SERVICES,
    &super::prefix_quota::PREFIX_QUOTAS,
    &super::token_share::CHARGES,
];

/// The tables of the catalog share their indexes.
fn adopt_catalog(state: &mut State, at: &RestoreContext<'_>) {
    state.catalog = at.backup.catalog.clone();
}

/// For the tables of access control that follow the tokens, which have taken over all of them.
const fn shared_with_tokens<R>(renew: RestoreRowFn<R>, stamp: fn(&mut R, u64)) -> OnRestore<R> {
    OnRestore::Share { keeps_own: Some(keeps_acl), share: |_, _| {}, renew, stamp }
}

/// ACL data, such as tokens, policies, roles and auth methods, stays if the backup has no tokens at all. So a backup
/// with tokens but no roles deletes the current roles. The cluster's own backup also
/// [keeps them, and all else that grants access](docs/reference/backups.md#tokens-after-a-restore).
///
/// A backup from before access control must not shut everybody out.
pub(super) fn keeps_acl(at: &RestoreContext<'_>) -> bool {
    at.backup.acl.tokens.len() == 0
}

/// Autopilot's settings stay if the backup has none. No restore lowers `MinQuorum`.
fn keeps_autopilot(at: &RestoreContext<'_>) -> bool {
    at.backup.autopilot.config().is_none()
}

/// The service mesh's root certificate, with its key and settings, stays if the backup has no root. It also stays if
/// only the current root has a private key, or if the backup has an earlier root of the same mesh, which may be revoked.
///
/// Agents may have certificates of a root that can sign, so that one is preferred.
fn keeps_root(at: &RestoreContext<'_>) -> bool {
    let (current, backup) = (&at.current.authority, &at.backup.authority);
    backup.root().is_none()
        || (backup.signer().is_none() && current.signer().is_some())
        || enrollment::rotation::would_undo_mesh(at)
        || has_later_root(at)
}

/// Another cluster with the same mesh, such as the original of a rebuild, may have rotated later than this one.
fn has_later_root(at: &RestoreContext<'_>) -> bool {
    let Some(((current, _), saved)) = at.current.authority.signer().zip(at.backup.authority.root()) else {
        return false;
    };
    at.current.semantics().restore_keeps_safeguards()
        && current.trust_domain == saved.root.trust_domain
        && (!at.is_foreign || current.not_before >= saved.root.not_before)
}
