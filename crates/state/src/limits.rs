//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_api::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Longest key, in bytes after percent-decoding. Consul has no limit. hyper's default for all headers is close to this.
pub const MAX_KEY: usize = 8 * KIB;

// --- The catalog -----------------------------------------------------------------------------------------------------

/// Largest config entry, in bytes of JSON. It is enough for 4,000 intentions of one destination.
pub const MAX_CONFIG_ENTRY: usize = 512 * KIB;
/// Earlier roots whose certificates can still be valid. Every proxy gets them all.
pub const MAX_RETIRED_ROOTS: usize = 32;
/// Longest root certificate, in bytes of PEM. Ours have about 700.
pub const MAX_ROOT: usize = 16 * KIB;

// --- The state -------------------------------------------------------------------------------------------------------

/// All indexes are below this, so that every JSON parser can represent them exactly.
pub const MAX_REVISION: u64 = 1 << 53;
/// A value up to this size is copied into its row. Sharing it with its command would allocate a counter of 32 bytes, which
/// lives as long as the row.
pub(crate) const COPIED_VALUE: usize = KIB;
/// How long a tombstone is kept, in log time. Consul's number.
pub const TOMBSTONE_TTL: Duration = Duration::from_secs(15 * 60);
/// Most tombstones. If there are more, the oldest is removed early, which raises the smallest index of every list (R4).
pub const MAX_TOMBSTONES: usize = 100_000;
/// Revisions of keys with a history. Slow readers of the event stream and reads of the past use it. `history.revisions`
/// changes it. This covers a few seconds of the fastest writers.
pub const HISTORY_REVISIONS: u64 = 100_000;
/// Bytes of the history, in memory and in each checkpoint. `history.bytes` changes it.
pub const HISTORY_BYTES: u64 = 64 * MIB as u64;
/// Bytes of a change beside its key and value. Measured: 100,000 overwritten values of 256 bytes take 103 MB.
pub const HISTORY_OVERHEAD: usize = 768;
/// Dropping a revision with more changes from a history is heavy work. A small write drops fewer changes before it.
pub(crate) const LARGE_REVISION: usize = 4096;
/// The deletion of more keys under a prefix is reported as one change. It also wakes the reads of missing keys there.
pub(crate) const TOUCHED_KEYS: usize = 256;
/// Bytes of one part of a backup in the log. Less than the smallest log admits at once.
pub const RESTORE_PART: usize = MIB;
/// No part has more rows, because the version and the checksum of a row take five bytes.
pub(crate) const RESTORE_PART_ROWS: usize = RESTORE_PART / 5;
/// Most bytes of the parts of a restore that are not decoded yet. Below cluster version 10, that is the whole backup.
pub const MAX_RESTORE: u64 = 4096 * MIB as u64;
/// A restore is cancelled after this time without progress, in log time.
pub const RESTORE_PATIENCE: Duration = Duration::from_secs(60);
/// The same for a sealed restore, which stops all leases. It needs only one more entry, so this is shorter.
pub const SEAL_PATIENCE: Duration = Duration::from_secs(5);
/// A restored backup of another cluster raises the revision by this much. So new fences are larger than all that the
/// other cluster can have given since the backup, at one fence for each revision.
pub const FOREIGN_JUMP: u64 = 1 << 40;
/// It also rises by this much for each millisecond. No cluster keeps up 256,000 writes a second.
pub const JUMP_PER_MILLISECOND: u64 = 256;
/// The times that count for this: from 2020 to 2220. So a wrong clock cannot use up the revisions.
pub(crate) const JUMP_TIMES: std::ops::RangeInclusive<u64> = 1_577_836_800_000..=7_889_184_000_000;
/// Lock-delays that one entry ends. The others end with the next entries, and delay nothing.
pub const DUE_DELAYS: usize = 256;
/// Sessions that wait for locks, over all locks. Each is a row.
pub const MAX_WAITERS: usize = 100_000;
/// Longest wait of one request for a lock. The client can repeat the request, and keeps its place.
pub const MAX_LOCK_WAIT: Duration = MAX_QUERY_TIME;
/// Waits that one entry ends, and locks that it hands over.
pub const DUE_WAITERS: usize = 256;
/// Longest TTL of a session. Consul's number.
pub const MAX_SESSION_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Longest lock-delay. Consul's number.
pub const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);
/// Checks of one session.
pub const MAX_SESSION_CHECKS: usize = 64;
/// Expired tokens that one entry deletes.
pub const DUE_TOKENS: usize = 256;
/// Policies, roles or identities of one token or role.
pub const MAX_ACL_LINKS: usize = 256;
/// The permissions of one of etcd's roles, and the bytes of their keys. Each request of its users goes through them.
pub(crate) const MAX_ROLE_PERMISSIONS: usize = 4_096;
pub(crate) const MAX_ROLE_BYTES: usize = 512 * KIB;
/// Longest description of a token, policy, role, auth method or binding rule, in bytes. Consul has no limit. Before
/// cluster version 9 it is [`MAX_NAME`].
pub(crate) const MAX_DESCRIPTION: usize = 16 * KIB;
/// Longest text of a policy's rules, in bytes.
pub const MAX_POLICY: usize = 128 * KIB;
/// The compiled rules that a server remembers, by the length of their policies.
pub const COMPILED_RULES_BYTES: usize = 128 * MIB;
/// Tokens whose rights a node remembers if it gets them from another one.
pub const RIGHTS_KEPT: usize = 4096;
/// Longest secret of a token, in bytes. Usually it is an id, which is several times shorter.
pub const MAX_SECRET: usize = 128;
/// Longest prepared query, in bytes of JSON. Far more than real queries need.
pub const MAX_PREPARED_QUERY: usize = 16 * KIB;
/// The bytes that a name can add to a template. Any template can take a name of [`MAX_NAME`].
pub(crate) const MAX_FILLED_TEMPLATE: usize = MIB;
/// Longest name of a node, service, check, session or query, in bytes. Far more than DNS allows.
pub const MAX_NAME: usize = 512;
/// Pairs of metadata or tagged addresses of one node or service. Consul's number for metadata.
pub const MAX_PAIRS: usize = 64;
/// Tags of one service. Traefik and Fabio take their routes from tags.
pub const MAX_TAGS: usize = 4096;
/// All tags of one service together.
pub const MAX_TAG_BYTES: usize = 256 * KIB;
/// Longest key of metadata, in bytes. Consul's number.
pub const MAX_META_KEY: usize = 128;
/// Longest value of metadata, in bytes. Consul's number.
pub const MAX_META_VALUE: usize = 512;
/// Longest output or notes of a check, in bytes. Consul cuts the output of its own checks at 4 KiB.
pub const MAX_CHECK_OUTPUT: usize = 64 * KIB;
/// Longest settings of a service instance for a service mesh, in bytes.
pub const MAX_MESH: usize = 64 * KIB;
/// Operations of one transaction. Consul's number.
pub const MAX_TXN_OPERATIONS: usize = 128;
/// Bytes of keys and values that a transaction with writes may read. The answer is remembered, and sent in one frame.
pub const MAX_TXN_RESULTS: usize = 2 * MIB;
/// Tombstones that one entry removes. An entry creates fewer, so the removal keeps up.
pub const DUE_TOMBSTONES: usize = 128;
/// Open request ids that are remembered for each incarnation (R3).
pub const OPEN_REQUESTS: usize = 4_096;
/// Incarnations whose request ids are remembered. The least recently used one is forgotten first.
pub const MAX_INCARNATIONS: usize = 16_384;
/// Answers that are remembered for all incarnations, about 40 MiB. The least recently used incarnation is forgotten
/// first. This is many times [`OPEN_REQUESTS`], so an incarnation in use is not forgotten.
pub const MAX_ANSWERS: usize = 262_144;
/// A remembered answer of this size, with its key, is never forgotten for lack of bytes.
pub(crate) const SMALL_ANSWER: u64 = 128;
/// The bytes of all remembered answers. The largest one is forgotten first. The small ones fill at most half.
pub(crate) const MAX_ANSWER_BYTES: u64 = 2 * SMALL_ANSWER * MAX_ANSWERS as u64;
/// Revocations that the state remembers. A write that more of them overtake is authorized again.
pub(crate) const MAX_REVOCATIONS: usize = 8_192;
/// The bytes of a rule's prefix that a revocation keeps.
pub(crate) const MAX_REVOKED_PREFIX: usize = 256;
/// An incarnation is forgotten after this idle time, in log time (W of R3). An agent stops repeating after half of it.
pub const REQUEST_MEMORY: Duration = Duration::from_secs(10 * 60);

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Rules of folders. Enough for one for each service and stage.
pub(crate) const MAX_RULES: usize = 10_000;
/// Removed rules below a rule, whose keys have their versions from a later revision on than the others.
pub(crate) const MAX_VERSION_GAPS: usize = 16;
/// File patterns of one rule. A write under the rule tries each.
pub(crate) const MAX_FILE_RULES: usize = 64;
/// The logged changes of one rule, and of all. The oldest one makes room.
pub(crate) const CHANGES_PER_RULE: usize = 100;
pub(crate) const MAX_RULE_CHANGES: usize = 100_000;
/// The erased keys that are remembered for copies in other datacenters. The oldest ones make room.
pub(crate) const MAX_ERASURES: usize = 50_000;
/// Versions of one key.
pub(crate) const MAX_VERSIONS: u32 = 10_000;
/// Versions that the change of a rule makes or drops. It is one entry, and the servers apply no other meanwhile.
pub(crate) const VERSIONS_AT_ONCE: usize = 50_000;
/// If it drops more, each of the following entries visits this many.
pub(crate) const DUE_VERSIONS: usize = 2_000;
/// Longest JSON Schema of a rule, in bytes.
pub const MAX_SCHEMA: usize = MIB;
/// Longest message of a write, in bytes. The long message of a commit in git fits.
pub const MAX_MESSAGE: usize = 16 * KIB;
/// Drafts of all folders, and of one token or address.
pub(crate) const MAX_DRAFTS: usize = 10_000;
pub(crate) const DRAFTS_PER_CLIENT: usize = 1_000;
/// At the quota, a draft that only deletes is stored while all drafts have fewer bytes. A folder with review needs one.
pub(crate) const DRAFTS_BEYOND_QUOTA: u64 = 8 * MIB as u64;
/// Removed instances and checks that a server remembers. An agent that has missed an earlier one reads its whole node.
pub(crate) const CATALOG_REMOVALS: usize = 4096;
/// The bytes that the checks of one registration may copy and visit.
pub(crate) const REGISTRATION_WORK: usize = 256 * MIB;
/// What an instance of the node counts for each of them.
pub(crate) const REGISTRATION_VISIT: usize = 64;
/// Staged bytes of all pushes, and of those of one token or address. They are outside of the quota.
pub(crate) const MAX_UPLOADS: u64 = 256 * MIB as u64;
pub(crate) const UPLOADS_PER_CLIENT: u64 = 64 * MIB as u64;
/// A staged part of a push is dropped after this time, in log time.
pub(crate) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// Reports of all hosts, and of one token or address. A whole fleet can share a token.
pub(crate) const MAX_REPORTS: usize = 100_000;
pub(crate) const REPORTS_PER_CLIENT: usize = 25_000;
/// The failures and dropouts that rollouts remember, of all hosts and of one token or address. The oldest go first.
pub(crate) const MAX_INCIDENTS: usize = 50_000;
pub(crate) const INCIDENTS_PER_CLIENT: usize = 12_500;
/// Longest error in a report, in bytes.
pub const MAX_REPORT_ERROR: usize = 4 * KIB;
/// A report ends after this time, in log time. `quorate kv sync` repeats its report every minute.
pub(crate) const REPORT_TTL: Duration = Duration::from_secs(5 * 60);
/// Longest life of a key that expires: ten years.
pub(crate) const MAX_EXPIRY: Duration = Duration::from_secs(87_600 * 3600);
/// While a key waits for its expiry, the leader writes an entry at least this often.
pub(crate) const EXPIRY_TICK: Duration = Duration::from_secs(30);
/// Expired keys, and ended reports, that one entry removes.
pub(crate) const DUE_KEYS: usize = 128;

// --- etcd's key space ------------------------------------------------------------------------------------------------

/// Longest key. etcd has only the limit of a request, but a checkpoint must hold the key.
pub const MAX_ETCD_KEY: usize = 16 * KIB;
/// Largest request, and so the largest value. etcd's default.
pub const MAX_ETCD_REQUEST: usize = 3 * MIB / 2;
/// Comparisons, or operations of one branch, in a transaction, unless `etcd.max_txn_ops` says otherwise. etcd's default.
pub const MAX_ETCD_OPERATIONS: usize = 128;
/// The same for a transaction with all that is nested in it.
pub const MAX_ETCD_NESTED_OPERATIONS: usize = 4096;
/// Levels of nested transactions. The code that executes them recurses.
pub(crate) const MAX_ETCD_DEPTH: usize = 128;
/// Longest TTL of a lease, in seconds. etcd's number.
pub const MAX_ETCD_TTL: u64 = 9_000_000_000;
/// A lease with a longer TTL delays only the locks beside its own keys. Kubernetes' events have leases of an hour.
pub(crate) const ETCD_LOCK_LIFE: Duration = Duration::from_secs(600);
/// Longest URL of a server.
pub const MAX_ETCD_URL: usize = 512;
/// Bytes of the history before cluster version 10, counted like [`HISTORY_BYTES`]. `etcd.history_bytes` changes it.
pub const ETCD_HISTORY_BYTES: u64 = 256 * MIB as u64;
/// The history fills no more of the quota than this fraction of the smallest server's memory. A quota can exceed the memory.
pub(crate) const ETCD_HISTORY_MEMORY_DIVISOR: u64 = 2;
/// In a full cluster, the history still has this fraction of the quota, within these sizes. Watches read from it.
pub(crate) const ETCD_HISTORY_RESERVE_DIVISOR: u64 = 8;
pub(crate) const ETCD_HISTORY_RESERVE: std::ops::RangeInclusive<u64> = 16 * MIB as u64..=ETCD_HISTORY_BYTES;
/// Changes that one entry drops to make space for data. Each put adds one, and the deletion of its key another.
pub(crate) const EVICTED_ETCD_CHANGES: usize = 2 * MAX_ETCD_NESTED_OPERATIONS;
/// Revisions before a compaction that the history keeps, for watches and answers that are under way.
pub(crate) const ETCD_COMPACTION_GRACE: u64 = 1_000;
/// Compacted changes that one entry drops. The others go with the next entries.
pub(crate) const DUE_ETCD_CHANGES: usize = 4096;
/// Bytes that a transaction may read beyond the size of all keys.
pub(crate) const ETCD_REPEATED_READS: usize = 32 * MIB;
/// How often the comparisons of a transaction may visit all keys, and how many keys they may visit beyond that.
pub(crate) const ETCD_COMPARE_PASSES: usize = 4;
pub(crate) const ETCD_COMPARED_KEYS: usize = 500_000;
/// What it costs to visit a row, beside its key and value, in the bytes of [`MAX_TXN_RESULTS`].
pub(crate) const ETCD_ROW_OVERHEAD: usize = 64;

// --- The checkpoint --------------------------------------------------------------------------------------------------

/// Longest key of a row, in bytes. fjall accepts 64 KiB, and the checkpoint needs a few bytes for itself.
pub const MAX_CHECKPOINT_KEY: usize = 32 * KIB;

// --- Backups ---------------------------------------------------------------------------------------------------------

/// Largest backup before compression that a restore accepts.
pub const MAX_ARCHIVE: u64 = 32 * 1024 * MIB as u64;
/// How much of a server's memory the state may take during a restore. The rest is for the log, for clients, and for what
/// the allocator loses.
pub(crate) fn state_memory(memory: u64) -> u64 {
    memory - (memory / 4).max(384 * MIB as u64).min(memory / 2)
}
/// Below cluster version 10 a server has a backup this many times: as parts, decoded, and with its new revision.
pub(crate) const UNPLANNED_RESTORE_COPIES: u64 = 3;
/// Join tokens that have neither expired nor been used up.
pub(crate) const MAX_JOIN_TOKENS: usize = 2_000;
/// Largest of the small files in a backup. The description of `MAX_SERVERS` servers takes some tens of KiB.
pub const MAX_ARCHIVE_META: u64 = MIB as u64;
/// The same as a quota counts it. That counts up to three times as much for a small row.
pub(crate) const MAX_ARCHIVE_DATA: u64 = 4 * MAX_ARCHIVE;
/// What a restore accepts beside twice the quota, so that a small quota leaves room for tokens and the catalog.
pub(crate) const RESTORE_MARGIN: u64 = 64 * MIB as u64;
/// Bytes that one step of reading a backup unpacks.
pub(crate) const ARCHIVE_STEP: usize = MIB;
/// A part of a backup is compressed if this much of it shrinks. Deflate looks no further back.
pub(crate) const COMPRESSION_SAMPLE: usize = 32 * KIB;

// --- Recovery from a lost majority -----------------------------------------------------------------------------------

/// A recovery delays all locks by at least this. It covers unknown sessions with a TTL of up to 30 s, and gives the
/// holders of sessions without a TTL the time to notice.
pub(crate) const MIN_RECOVERY_DELAY: Duration = Duration::from_secs(60);
/// The longest delay of all locks: the life of the longest session, and its lock-delay.
pub(crate) const MAX_RECOVERY_DELAY: Duration = MAX_SESSION_TTL.saturating_mul(2).saturating_add(MAX_LOCK_DELAY);
/// How often the leader writes an entry while all locks are delayed.
pub(crate) const RECOVERY_TICK: Duration = Duration::from_secs(1);

/// Copies of data of other datacenters. Each has a connection to its source, and every write is compared with all.
pub const MAX_REPLICAS: usize = 24;
/// Datasets whose lineage is remembered, with those that are no copies any more.
pub(crate) const MAX_LINEAGES: usize = 4 * MAX_REPLICAS;
/// The owners in a lineage. A datacenter that has missed more promotions needs `replication.overwrite`.
pub(crate) const MAX_ANCESTORS: usize = 16;

/// The largest record of a snapshot of Consul: four times the largest value.
pub(crate) const IMPORT_RECORD: u64 = 4 * MAX_VALUE_CEILING as u64;
/// The values in it, with the names of fields. The 4,000 intentions of a full config entry have half as many.
pub(crate) const IMPORT_VALUES: u64 = 1 << 18;
/// The values of all config entries, which stay in memory as JSON. Enough for 200,000 intentions.
pub(crate) const IMPORT_CONFIG_VALUES: u64 = 1 << 22;
/// A snapshot can be this many times larger than its data, because each record names all fields.
pub(crate) const IMPORT_VERBOSITY: u64 = 16;
/// How deep its values may be nested.
pub(crate) const IMPORT_DEPTH: usize = 128;
/// The report of an import names this many kinds of problems, and for each this many examples.
pub(crate) const IMPORT_NOTES: usize = 100;
pub(crate) const IMPORT_EXAMPLES: usize = 5;
/// The default quota is this fraction of the smallest server's memory, so that a restore fits beside the data.
pub(crate) const QUOTA_MEMORY_DIVISOR: u64 = 3;
/// The largest default quota. A backup of this much data can still be restored.
pub(crate) const MAX_DEFAULT_QUOTA: u64 = MAX_ARCHIVE / 2;
/// The storage quota of a new cluster, until it knows the memory of its servers.
pub const DEFAULT_QUOTA: u64 = 2048 * MIB as u64;
/// At the quota, a table may still grow by this fraction of it, and at least by so many bytes.
pub(crate) const QUOTA_MARGIN_DIVISOR: u64 = 4;
pub(crate) const MIN_QUOTA_MARGIN: u64 = 64 * MIB as u64;
/// The bytes of tombstones, and those of waiters or reports from which on only short rows are added. With keys of 250
/// bytes, the limits on their numbers come first.
pub(crate) const TRANSIENT_TABLE_BYTES: u64 = 32 * MIB as u64;
/// The largest value with which a lock can be taken or released when the quota is reached.
pub const LOCK_VALUE_ABOVE_QUOTA: usize = 4 * KIB;
/// The list of a semaphore may be larger by this much for each holder.
pub(crate) const SEMAPHORE_SLOT_BYTES: usize = 64;

// --- ZooKeeper's key space -------------------------------------------------------------------------------------------

/// Longest timeout of a session. A restore opens no session for that long.
pub const MAX_ZOOKEEPER_TIMEOUT: Duration = MAX_SESSION_TTL;
/// Largest access list of a node, in bytes and in grants. Each operation on the node goes through them.
pub const MAX_ZNODE_ACL: usize = 64 * KIB;
pub const MAX_ZNODE_GRANTS: usize = 256;
/// The memory of the events that watches may not have seen yet, and what each takes beside its texts.
pub(crate) const ZNODE_EVENT_BYTES: usize = 16 * MIB;
pub(crate) const ZNODE_EVENT_OVERHEAD: usize = 80;
/// Events that are younger than this may take more, so that a burst of one client costs no other its watches.
pub(crate) const ZNODE_EVENT_GRACE: Duration = Duration::from_secs(2);
pub(crate) const RECENT_ZNODE_EVENT_BYTES: usize = 256 * MIB;
/// Containers and nodes with a TTL that one entry deletes.
pub(crate) const DUE_ZNODES: usize = 1_000;
/// Bytes above the quota in which containers can still be created.
pub(crate) const CONTAINER_RESERVE: u64 = 16 * MIB as u64;
/// Above the quota, a session with this many ephemeral nodes gets no more.
pub(crate) const EPHEMERALS_ABOVE_QUOTA: usize = 1_000;
/// A zxid is a signed number. An imported one leaves room for all writes and restores to come.
pub(crate) const MAX_ZXID: u64 = 1 << 62;
pub(crate) const MAX_IMPORTED_ZXID: u64 = MAX_ZXID / 2;

// --- Imports from etcd and ZooKeeper ---------------------------------------------------------------------------------

/// The imports under way, and the bytes of the names in the row of one. Each write to their key space goes through them.
pub(crate) const MAX_MIGRATIONS: usize = 64;
pub(crate) const MAX_MIGRATION_BYTES: usize = 32 * KIB;
/// The records in a batch or a page, and their bytes unless there is only one.
pub const MIGRATION_BATCH: usize = 2_000;
pub const MIGRATION_BATCH_BYTES: usize = MIB;
/// The largest data of a node that fits into a forwarded request, beside its path and its access list.
pub(crate) const MAX_MIGRATED_ZNODE: usize = MAX_VALUE_CEILING - 96 * KIB;
