//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_api::limits::*;

// --- Keys and transactions -------------------------------------------------------------------------------------------

/// User-facing: Longest key, after percent-decoding. A longer key gets status 414. Consul has no limit. hyper's default
/// for all headers is close to this.
pub const MAX_KEY: usize = 8 * KIB;
/// User-facing: Longest path of a znode. Dubbo names a provider by a URL with all its methods, about 100 bytes for each.
pub const MAX_ZNODE_PATH: usize = 31 * KIB;
const _: () = assert!(MAX_ZNODE_PATH + KIB <= MAX_CHECKPOINT_KEY);
/// User-facing: All indexes are below this, so that every JSON parser can represent them exactly.
pub const MAX_REVISION: u64 = 1 << 53;
/// How long a tombstone, the record of a deleted key, is kept, in log time. As in Consul.
pub const TOMBSTONE_TTL: Duration = Duration::from_secs(15 * 60);
/// User-facing: Revisions in the history of keys, which serves slow readers of the event stream and reads of the past.
/// Older revisions are dropped. `history.revisions` changes it. This covers a few seconds of the fastest writers.
pub const HISTORY_REVISIONS: u64 = 100_000;
/// User-facing: Bytes of the history, in memory and in each checkpoint. `history.bytes` changes it.
pub const HISTORY_BYTES: u64 = 64 * MIB as u64;
/// Rows that a cursor takes from its table at once, so that it searches for its position only once for all of them.
pub(crate) const CURSOR_PAGE: usize = 32;
/// Bytes charged for each change in the history, in addition to its key and value. Measured: 100,000 overwritten values
/// of 256 bytes take 103 MB.
pub const HISTORY_OVERHEAD: usize = 768;
/// A log entry that may drop a revision with more changes than this from the history is applied on another thread. A
/// small write drops fewer changes before it reaches that revision.
pub(crate) const LARGE_REVISION: usize = 4096;
/// Deleting more keys under a prefix counts as one change of the whole prefix, which also wakes blocking queries for
/// missing keys under that prefix.
pub(crate) const TOUCHED_KEYS: usize = 256;
/// User-facing: Operations of one transaction. A transaction with more gets status 413. As in Consul.
pub const MAX_TXN_OPERATIONS: usize = 128;
/// User-facing: Bytes of keys and values that a transaction with writes may read. More gets status 413, because the
/// response is stored for retries and sent in one frame.
pub const MAX_TXN_RESULTS: usize = 2 * MIB;
/// User-facing: Largest `?expire` of a key: ten years.
pub(crate) const MAX_EXPIRY: Duration = Duration::from_secs(87_600 * 3600);
/// Expired keys, and expired reports of hosts, that one log entry removes.
pub(crate) const DUE_KEYS: usize = 128;

// --- The service mesh ------------------------------------------------------------------------------------------------

/// User-facing: Largest config entry, in bytes of JSON. It is enough for 4,000 intentions of one destination.
pub const MAX_CONFIG_ENTRY: usize = 512 * KIB;
/// User-facing: Retired root certificates that are still trusted. Every proxy receives them all. At the limit, a
/// rotation is refused.
pub const MAX_RETIRED_ROOTS: usize = 32;
/// User-facing: Longest root certificate, in bytes of PEM. A generated root has about 700 bytes.
pub const MAX_ROOT: usize = 16 * KIB;
/// User-facing: Longest settings of a service instance for a service mesh, in bytes.
pub const MAX_MESH: usize = 64 * KIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// A restore writes the backup to the Raft log in parts of this size. Less than the smallest log admits at once.
pub const RESTORE_PART: usize = MIB;
/// Most bytes of the parts of a restore that are not decoded yet.
pub const MAX_RESTORE: u64 = 4096 * MIB as u64;
/// User-facing: A restore is cancelled after this time without progress, in log time.
pub const RESTORE_PATIENCE: Duration = Duration::from_secs(60);
/// Restoring another cluster's backup raises the revision by this much. New fencing tokens are then larger than any
/// that the other cluster can have issued since the backup, at one fencing token per revision.
pub const FOREIGN_JUMP: u64 = 1 << 40;
/// User-facing: How many services the servers remember after their nodes have left. An older one needs a valid token to return.
pub const MAX_DEPARTED_SERVICES: usize = 50_000;
/// How many timelines a cluster remembers. Each leader begins one, and a host that has missed more can witness nothing.
pub(crate) const MAX_TIMELINES: usize = 1024;
/// Restoring another cluster's backup also raises the revision by this much per millisecond since the last such
/// restore, or else since 2020. No cluster sustains 256,000 writes a second.
pub const JUMP_PER_MILLISECOND: u64 = 256;
/// The clock times that [`JUMP_PER_MILLISECOND`] applies to, in Unix milliseconds: from 2020 to 2220. So a wrong clock
/// cannot use up the revisions.
pub(crate) const JUMP_TIMES: std::ops::RangeInclusive<u64> = 1_577_836_800_000..=7_889_184_000_000;
/// User-facing: Largest backup before compression that a restore accepts.
pub const MAX_ARCHIVE: u64 = 32 * 1024 * MIB as u64;
/// How much of a server's memory the state may take during a restore at least, also on a server with less than
/// [`MIN_SERVER_MEMORY`].
pub(crate) fn state_memory(memory: u64) -> u64 {
    memory - (memory / 4).max(384 * MIB as u64).min(memory / 2)
}
/// Largest metadata file in a backup. The description of `MAX_SERVERS` servers takes some tens of KiB.
pub const MAX_ARCHIVE_META: u64 = MIB as u64;
/// [`MAX_ARCHIVE`] as the storage quota measures it. The quota charges a small row up to three times its size.
pub(crate) const MAX_ARCHIVE_DATA: u64 = 4 * MAX_ARCHIVE;
/// A restore accepts twice the storage quota plus this margin, so that a small quota leaves room for tokens and the
/// catalog.
pub(crate) const RESTORE_MARGIN: u64 = 64 * MIB as u64;
/// Bytes that one step of reading a backup unpacks.
pub(crate) const ARCHIVE_STEP: usize = MIB;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Sessions in the queues of all locks together. Each waiter is a stored row. Further waiters are refused.
pub const MAX_WAITERS: usize = 100_000;
/// User-facing: Longest wait of one request for a lock. The client can retry, and keeps its position in the queue.
pub const MAX_LOCK_WAIT: Duration = MAX_QUERY_TIME;
/// User-facing: Longest TTL of a session. As in Consul.
pub const MAX_SESSION_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// User-facing: Longest lock-delay: the time for which a lock cannot be acquired after its holder's session is
/// invalidated. As in Consul.
pub const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);
/// User-facing: Health checks that one session can depend on.
pub const MAX_SESSION_CHECKS: usize = 64;

// --- Access control --------------------------------------------------------------------------------------------------

/// User-facing: Policies, roles or identities of one token or role.
pub const MAX_ACL_LINKS: usize = 256;
/// User-facing: Permissions of one etcd role, and the total size of their keys. Each request of the role's users scans
/// them.
pub(crate) const MAX_ROLE_PERMISSIONS: usize = 4_096;
pub(crate) const MAX_ROLE_BYTES: usize = 512 * KIB;
/// User-facing: Longest description of a token, policy, role, auth method or binding rule, in bytes. Consul has no
/// limit.
pub(crate) const MAX_DESCRIPTION: usize = 16 * KIB;
/// User-facing: Longest text of a policy's rules, in bytes.
pub const MAX_POLICY: usize = 128 * KIB;
/// Tokens whose permissions a node caches after another node has resolved them, and the most tokens being resolved at
/// once.
pub const CACHED_PERMISSIONS: usize = 4096;
/// User-facing: Longest secret of a token, in bytes. The usual secret is a UUID, which is several times shorter.
pub const MAX_SECRET: usize = 128;
/// Recent revocations of permissions that the servers remember. If more occur between a write's authorization and its
/// commit, the write is authorized again.
pub(crate) const MAX_REVOCATIONS: usize = 8_192;

// --- The catalog -----------------------------------------------------------------------------------------------------

/// User-facing: Longest prepared query, in bytes of JSON. Far more than real queries need.
pub const MAX_PREPARED_QUERY: usize = 16 * KIB;
/// The estimate of a write counts at most this many keys of a session or a lease. A write with more is admitted alone.
pub(crate) const COUNTED_ROWS: usize = 2_000;
/// User-facing: Longest name of a node, service, check, session or query, in bytes. Far more than DNS allows.
pub const MAX_NAME: usize = 512;
/// User-facing: Pairs of metadata or tagged addresses of one node or service. Consul's number for metadata.
pub const MAX_PAIRS: usize = 64;
/// User-facing: Tags of one service. Traefik and Fabio take their routes from tags.
pub const MAX_TAGS: usize = 4096;
/// User-facing: Total size of one service's tags.
pub const MAX_TAG_BYTES: usize = 256 * KIB;
/// User-facing: Longest key of metadata, in bytes. As in Consul.
pub const MAX_META_KEY: usize = 128;
/// User-facing: Longest value of metadata, in bytes. As in Consul.
pub const MAX_META_VALUE: usize = 512;
/// User-facing: Longest output or notes of a check, in bytes. Consul cuts the output of its own checks at 4 KiB.
pub const MAX_CHECK_OUTPUT: usize = 64 * KIB;
/// User-facing: Bytes that one write of the catalog may copy or visit: the smallest server's memory divided by the
/// first value, clamped to the given range. Each check copies the tags of its service. A write that needs more gets
/// status 413.
pub(crate) const REGISTRATION_MEMORY_DIVISOR: u64 = 32;
pub(crate) const REGISTRATION_WORK: std::ops::RangeInclusive<u64> = 32 * MIB as u64..=256 * MIB as u64;

// --- Request ids -----------------------------------------------------------------------------------------------------

/// User-facing: Unacknowledged request ids per incarnation, which is one run of a writing process. The servers store
/// their responses, so that a retried write is applied only once (guarantee R3).
pub const OPEN_REQUESTS: usize = 4_096;
/// User-facing: Incarnations whose request ids are remembered. The token that has the most loses its idlest one first.
pub const MAX_INCARNATIONS: usize = 16_384;
/// Responses that are stored for the retries of all incarnations, about 40 MiB. The token that has the most loses
/// its idlest incarnation first. This is many times [`OPEN_REQUESTS`], so an incarnation in use is not forgotten.
pub const MAX_RESPONSES: usize = 262_144;
/// A stored response of up to this many bytes, including its key, is never evicted to meet [`MAX_RESPONSE_BYTES`].
pub(crate) const SMALL_RESPONSE: u64 = 128;
/// Total size of the responses stored for retries. The token that has the most loses its largest one first.
/// Small responses fill at most half.
pub(crate) const MAX_RESPONSE_BYTES: u64 = 2 * SMALL_RESPONSE * MAX_RESPONSES as u64;
/// Total size of the hashes of evicted request ids. Each takes four bytes for up to twice [`REQUEST_MEMORY`], so this is enough
/// for 1,700 evictions a second.
pub(crate) const EVICTED_ID_BYTES: u64 = 8 * MIB as u64;
/// Size of one row of those hashes. Each eviction copies its row.
pub(crate) const EVICTED_ID_ROW_BYTES: usize = 64 * KIB;
/// User-facing: An incarnation's request ids are forgotten after this idle time, in log time (the window of guarantee
/// R3). An agent stops retrying after half of this time.
pub const REQUEST_MEMORY: Duration = Duration::from_secs(10 * 60);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// User-facing: Folder rules in a cluster. Further rules are refused. Enough for one rule per service and stage.
pub(crate) const MAX_RULES: usize = 10_000;
/// Subfolders whose own rule was removed, and whose versions therefore begin later than those of the enclosing folder.
/// With more, the whole folder's versions count as beginning later.
pub(crate) const MAX_VERSION_GAPS: usize = 16;
/// User-facing: File patterns of one rule. A write under the rule tries each.
pub(crate) const MAX_FILE_RULES: usize = 64;
/// User-facing: Recorded changes of one folder rule, and of all rules. The oldest change is dropped first.
pub(crate) const CHANGES_PER_RULE: usize = 100;
pub(crate) const MAX_RULE_CHANGES: usize = 100_000;
/// Erased keys that are remembered for restores, and for replicas in other datacenters. The oldest record is dropped first.
pub(crate) const MAX_ERASURES: usize = 50_000;
/// User-facing: Most versions per key that a folder rule can retain.
pub(crate) const MAX_VERSIONS: u32 = 10_000;
/// User-facing: Versions that a change of a folder rule creates or drops in one log entry, during which the servers
/// apply no other entry. A change that would create more is refused.
pub(crate) const VERSIONS_AT_ONCE: usize = 50_000;
/// User-facing: Longest JSON Schema of a rule, in bytes.
pub const MAX_SCHEMA: usize = MIB;
/// User-facing: Longest message that describes a change to a folder. A long git commit message fits.
pub const MAX_MESSAGE: usize = 16 * KIB;
/// User-facing: Drafts in all folders, and drafts per token or address. Further drafts are refused.
pub(crate) const MAX_DRAFTS: usize = 10_000;
pub(crate) const DRAFTS_PER_CLIENT: usize = 1_000;
/// User-facing: Staged bytes of unfinished folder pushes: in total, and per token or address. The storage quota does
/// not count them.
pub(crate) const MAX_UPLOADS: u64 = 256 * MIB as u64;
pub(crate) const UPLOADS_PER_CLIENT: u64 = 64 * MIB as u64;
/// User-facing: Stored reports of which folder revision a host has applied: in total, and per token or address. Further
/// reports are refused. A whole fleet can share a token.
pub(crate) const MAX_REPORTS: usize = 100_000;
pub(crate) const REPORTS_PER_CLIENT: usize = 25_000;
/// Records of hosts that have failed or dropped out of a rollout: in total, and per token or address. The oldest record
/// is dropped first.
pub(crate) const MAX_INCIDENTS: usize = 50_000;
pub(crate) const INCIDENTS_PER_CLIENT: usize = 12_500;
/// Longest error message in a host's report.
pub const MAX_REPORT_ERROR: usize = 4 * KIB;
/// A host's report expires after this time, in log time. `quorate kv sync` repeats its report every minute.
pub(crate) const REPORT_TTL: Duration = Duration::from_secs(5 * 60);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// User-facing: Longest etcd key. etcd itself limits only the request size, but here the key must fit into a
/// checkpoint.
pub const MAX_ETCD_KEY: usize = 16 * KIB;
/// User-facing: Largest request, and so the largest value. etcd's default.
pub const MAX_ETCD_REQUEST: usize = 3 * MIB / 2;
/// User-facing: Comparisons, or operations of one branch, in a transaction, unless `etcd.max_txn_ops` says otherwise.
/// etcd's default.
pub const MAX_ETCD_OPERATIONS: usize = 128;
/// User-facing: Comparisons and operations of a transaction, including all nested transactions.
pub const MAX_ETCD_NESTED_OPERATIONS: usize = 4096;
/// User-facing: Levels of nested transactions. The code that executes them recurses.
pub(crate) const MAX_ETCD_DEPTH: usize = 128;
/// User-facing: Longest TTL of a lease, in seconds. As in etcd.
pub const MAX_ETCD_TTL: u64 = 9_000_000_000;
/// Longest etcd URL that a server advertises, in bytes.
pub const MAX_ETCD_URL: usize = 512;
/// Bytes of the history until a leader has stored its size, counted like [`HISTORY_BYTES`].
pub const ETCD_HISTORY_BYTES: u64 = 256 * MIB as u64;
/// Changes that one log entry evicts from the history to make space for data. Each put adds one change, and deleting
/// its key adds another.
pub(crate) const EVICTED_ETCD_CHANGES: usize = 2 * MAX_ETCD_NESTED_OPERATIONS;
/// Revisions before a compaction that the history keeps, for watches and responses that are in flight.
pub(crate) const ETCD_COMPACTION_GRACE: u64 = 1_000;
/// Bytes charged against [`MAX_TXN_RESULTS`] for each visited row, in addition to its key and value.
pub(crate) const ETCD_ROW_OVERHEAD: usize = 64;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// User-facing: Join tokens that have neither expired nor been used up.
pub(crate) const MAX_JOIN_TOKENS: usize = 2_000;
/// The revoked hosts that all hosts know by their ids, and keep out of gossip. An older one is listed again if it returns.
pub(crate) const MAX_REVOKED_HOSTS: usize = 256;
/// User-facing: The other datacenters that have joined with a token. A report about all of them must fit into 64 KiB.
pub(crate) const MAX_DATACENTERS: usize = 24;
/// The present and former tokens of `admin.env` that a cluster remembers, so that no restore changes them.
pub(crate) const MAX_ADMIN_TOKENS: usize = 256;
/// User-facing: Former CAs whose clients still work. Hosts send all of them in each handshake.
pub const MAX_FORMER_CAS: usize = 3;
/// Hosts that a rotation names as slow, or as locked out.
pub const ROTATION_NAMES: usize = 50;

// --- Recovery from a lost quorum -------------------------------------------------------------------------------------

/// User-facing: A recovery, or a restore of another cluster's backup, delays all locks by at least this. It covers
/// unknown sessions with a TTL of up to 30 s, and gives the holders of sessions without a TTL the time to
/// notice.
pub(crate) const MIN_RECOVERY_DELAY: Duration = Duration::from_secs(60);
/// User-facing: Longest time for which a recovery delays all locks: the lifetime of the longest session, plus its
/// lock-delay.
pub(crate) const MAX_RECOVERY_DELAY: Duration = MAX_SESSION_TTL.saturating_mul(2).saturating_add(MAX_LOCK_DELAY);

// --- Datacenters -----------------------------------------------------------------------------------------------------

/// User-facing: Datasets that a datacenter replicates from other datacenters. Each replica has a connection to its
/// source, and every write is compared with all replicas.
pub const MAX_REPLICAS: usize = 24;
/// Datasets whose lineage, the sequence of datacenters that have owned them, is remembered. At the limit, a dataset
/// that is no longer replicated is forgotten.
pub(crate) const MAX_LINEAGES: usize = 4 * MAX_REPLICAS;

// --- Imports from Consul ---------------------------------------------------------------------------------------------

/// User-facing: The largest record of a Consul snapshot: four times the largest value.
pub(crate) const IMPORT_RECORD: u64 = 4 * MAX_VALUE_CEILING as u64;
/// The values of all config entries, which stay in memory as JSON. Enough for 200,000 intentions.
pub(crate) const IMPORT_CONFIG_VALUES: u64 = 1 << 22;

// --- The plan of the memory ------------------------------------------------------------------------------------------

/// The least memory of a server for which the plan holds.
pub(crate) const MIN_SERVER_MEMORY: u64 = 1024 * MIB as u64;
/// The plan divides `limits.memory` into this many parts.
pub(crate) const MEMORY_PARTS: u64 = 64;
/// The state may exceed the quota by a reserve: this many of the quota's [`MEMORY_PARTS`], and at least the second value.
/// With the default quota, that fills the state's parts of the memory.
pub(crate) const RESERVE_PARTS: u64 = 11;
pub(crate) const MIN_RESERVE: u64 = 56 * MIB as u64;

// --- The storage quota -----------------------------------------------------------------------------------------------

/// User-facing: The largest default quota. A backup of this much data can still be restored.
pub(crate) const MAX_DEFAULT_QUOTA: u64 = MAX_ARCHIVE / 2;
/// The storage quota of a new cluster, until it knows the memory of its servers.
pub const DEFAULT_QUOTA: u64 = 2048 * MIB as u64;
/// A table that still accepts writes at the quota has a margin: the quota divided by the first value, and at least the
/// second value.
pub(crate) const QUOTA_MARGIN_DIVISOR: u64 = 4;
pub(crate) const MIN_QUOTA_MARGIN: u64 = 64 * MIB as u64;
/// Size limit for each of tombstones, lock waiters and hosts' reports. Beyond it, the oldest tombstones are dropped,
/// and only short waiters and reports are accepted. With keys of 250 bytes, the limits on their numbers apply first.
pub(crate) const TRANSIENT_TABLE_BYTES: u64 = 32 * MIB as u64;
/// User-facing: The largest value with which a lock can be taken or released when the quota is reached.
pub const LOCK_VALUE_ABOVE_QUOTA: usize = 4 * KIB;
/// User-facing: The most quotas of prefixes in a cluster, and the longest prefix that can have one.
pub const MAX_PREFIX_QUOTAS: usize = 20_000;
pub const MAX_QUOTA_PREFIX: usize = 512;
/// User-facing: The reserve for locks above the quota of a prefix: that quota divided by the first value, and at least the
/// second value.
pub const PREFIX_RESERVE_DIVISOR: u64 = 8;
pub const MIN_PREFIX_RESERVE: u64 = 4 * MIB as u64;
/// User-facing: How far above its quota a transaction, a push or a batch of an import may leave a prefix.
pub const PREFIX_OVERSHOOT: u64 = MIB as u64;
/// User-facing: A token's share for sessions and leases is the storage quota divided by the first value, and at least the
/// second value.
pub const TOKEN_SHARE_DIVISOR: u64 = 10;
pub const MIN_TOKEN_SHARE: u64 = MIB as u64;
/// User-facing: In a small cluster, that share is raised to the storage quota divided by the first value, up to the second
/// value.
pub const RAISED_TOKEN_SHARE_DIVISOR: u64 = 4;
pub const RAISED_TOKEN_SHARE: u64 = 128 * MIB as u64;
/// User-facing: When the queues of locks are full, the first value is the number of further places. They are for the tokens
/// whose sessions and leases take at most the second value.
pub const SPARE_WAITERS: usize = 20_000;
pub const MODEST_TOKEN_BYTES: u64 = 4 * MIB as u64;
/// User-facing: The largest value that a campaign can publish. Each waiting candidate keeps its own in memory.
pub const MAX_CAMPAIGN_VALUE: usize = KIB;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// User-facing: Longest session timeout. After a restore, new sessions can be refused for up to this time.
pub const MAX_ZOOKEEPER_TIMEOUT: Duration = MAX_SESSION_TTL;
/// User-facing: Largest ACL of a znode, in bytes and in grants. Each operation on the znode scans the ACL.
pub const MAX_ZNODE_ACL: usize = 64 * KIB;
pub const MAX_ZNODE_GRANTS: usize = 256;
/// Memory for events that watches may not have seen yet, and the bytes charged per event in addition to its strings.
pub(crate) const ZNODE_EVENT_BYTES: usize = 16 * MIB;
pub(crate) const ZNODE_EVENT_OVERHEAD: usize = 80;
/// Events younger than the first value may take memory up to the second value, so that one client's burst does not make
/// other clients lose their watches. On small servers, they may take half of the memory that is planned for clients.
pub(crate) const ZNODE_EVENT_GRACE: Duration = Duration::from_secs(2);
pub(crate) const RECENT_ZNODE_EVENT_BYTES: usize = 256 * MIB;
/// Container znodes and TTL znodes that one log entry deletes.
pub(crate) const DUE_ZNODES: usize = 1_000;
/// User-facing: Above the storage quota, a session with this many ephemeral znodes cannot create more.
pub(crate) const EPHEMERALS_ABOVE_QUOTA: usize = 1_000;
/// Largest zxid, which must fit into a signed number, and largest imported zxid, which leaves room for all later writes
/// and restores.
pub(crate) const MAX_ZXID: u64 = 1 << 62;
pub(crate) const MAX_IMPORTED_ZXID: u64 = MAX_ZXID / 2;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// User-facing: Concurrent imports, and the total size of the names that one import stores. Each write to the key space
/// is checked against all imports.
pub(crate) const MAX_MIGRATIONS: usize = 64;
pub(crate) const MAX_MIGRATION_BYTES: usize = 32 * KIB;
/// Records in one batch or page of an import, and their total size. A single record may be larger.
pub const MIGRATION_BATCH: usize = 2_000;
pub const MIGRATION_BATCH_BYTES: usize = MIB;
/// User-facing: Most data in an imported znode. With its path and ACL, the znode must fit into a forwarded request.
pub(crate) const MAX_MIGRATED_ZNODE: usize = MAX_VALUE_CEILING - 96 * KIB;
