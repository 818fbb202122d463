//! All refusals: the code, the fields and the sentence of each.
//!
//! Codes and fields are stored, so they never change, and a new refusal takes the next free code. The sentences that
//! `tests/refusals/sentences.txt` lists are stored too (`formats/responses.rs`).

use std::time::Duration;

use uuid::Uuid;

use super::declare::refusals;
use super::{DecodeDiagnostic, Entity, FailedOperation, Field, InvalidEtcdKey, InvalidZnode, Unmet};
use crate::api::intention::InvalidSources;
use crate::limits::{
    DRAFTS_PER_CLIENT, FILTER_TEXT, MAX_ACL_LINKS, MAX_CAMPAIGN_VALUE, MAX_CHECK_OUTPUT, MAX_CONFIG_ENTRY, MAX_DRAFTS,
    MAX_ETCD_TTL, MAX_ETCD_URL, MAX_EXPIRY, MAX_IMPORTED_ZXID, MAX_KEY, MAX_LOCK_DELAY, MAX_LOCK_WAIT, MAX_MESH,
    MAX_MESSAGE, MAX_META_KEY, MAX_META_VALUE, MAX_MIGRATION_BYTES, MAX_MIGRATIONS, MAX_NAME, MAX_PAIRS,
    MAX_PREPARED_QUERY, MAX_RECOVERY_DELAY, MAX_REPLICAS, MAX_REPORT_ERROR, MAX_REPORTS, MAX_RESTORE,
    MAX_RETIRED_ROOTS, MAX_REVISION, MAX_ROLE_BYTES, MAX_ROLE_PERMISSIONS, MAX_ROOT, MAX_RULES, MAX_SCHEMA, MAX_SECRET,
    MAX_SESSION_CHECKS, MAX_SESSION_TTL, MAX_TAG_BYTES, MAX_TAGS, MAX_TXN_OPERATIONS, MAX_TXN_RESULTS,
    MAX_VALUE_CEILING, MAX_VERSIONS, MAX_WAITERS, MAX_ZOOKEEPER_TIMEOUT, OPEN_REQUESTS, REPORTS_PER_CLIENT,
    VERSIONS_AT_ONCE,
};
use crate::state::etcd::InvalidTxn;
use crate::state::folder::{INVALID_VALUE, REVIEW_REQUIRED};
use crate::state::prefix_quota::KeySpace;
use crate::state::replica::{READ_ONLY_COPY, ReplicatedDataset};
use crate::state::txn::READS_TOO_MUCH;
use crate::state::{Key, QUOTA_EXCEEDED};

refusals! {
    // Request ids, and the cluster as a whole.
    1 SequenceZero => "request id: sequences count from 1";
    2 IncarnationFromFuture => "request id: its incarnation was born in the future";
    3 TooManyOpenRequests => "request id: more than {OPEN_REQUESTS} requests are open";
    142 RequestIdReused =>
        "request id: it belongs to another request, so this request was not applied: give each write a new sequence";
    143 RequestIdOfAnotherToken =>
        "Unknown outcome: this request has already been executed with another token, which alone gets its result. This \
         copy was not applied: read the data to learn the outcome";
    4 RevisionsExhausted => "the store has used up its indexes: {MAX_REVISION} is the last";
    5 QuotaExceeded { bytes: u64, quota: u64 } =>
        "{QUOTA_EXCEEDED}: the cluster stores {bytes} bytes, and its quota is {quota}. Delete data, or raise the \
         quota with quorate operator cluster set -quota-bytes";
    260 PrefixQuotaExceeded { space: KeySpace, prefix: Key, bytes: u64, quota: u64 } =>
        "{QUOTA_EXCEEDED}: the prefix {prefix:?} of the key space {space} would store {bytes} bytes, and its quota is \
         {quota}. Delete data under it, or have an operator raise the quota with quorate quota set";
    261 InvalidQuotaPrefix { space: KeySpace } =>
        "the prefix of a quota is text of at most {} bytes{}", crate::limits::MAX_QUOTA_PREFIX, prefix_form(*space);
    262 TooManyPrefixQuotas =>
        "a cluster has at most {} quotas of prefixes: delete some, or give a shorter prefix one quota for several",
        crate::limits::MAX_PREFIX_QUOTAS;
    263 TokenShareExceeded { bytes: u64, share: u64 } =>
        "{QUOTA_EXCEEDED}: the sessions, candidates and leases of this token take {bytes} bytes, and one token's share is \
         {share}. End some of them, or have an operator raise the quota with quorate operator cluster set -quota-bytes";
    6 SettingsNeedUpgrade => "these settings need cluster version 8";
    7 ClusterLockDelayTooLong => "locks can be delayed by at most {MAX_RECOVERY_DELAY:?}";
    8 FactsNeedUpgrade => "this needs cluster version 9";
    253 ClusterYields =>
        "this cluster withholds its locks, because it has met its successor or its original. To keep this cluster, stop \
         the other one, and run quorate operator declare-successor here";

    // Keys and locks.
    9 EmptyKey => "the key is empty";
    10 KeyTooLong { len: usize } => "the key has {len} bytes, the limit is {MAX_KEY}";
    11 ValueTooLarge { len: usize } => "the value has {len} bytes, the limit is {MAX_VALUE_CEILING}";
    12 VerbNotFenceable => "only writes and deletions can be fenced";
    13 LockedTwice { key: Key } => "key \"{key}\" cannot be locked twice in one transaction: its fence would not rise";
    14 LockWaitTooLong { wait: Duration } => "the wait of {wait:?} is above {MAX_LOCK_WAIT:?}";
    15 TooManyWaiters => "{MAX_WAITERS} sessions wait for locks already: try again later";
    254 CampaignChanged =>
        "this candidate campaigns with another TTL, value or service: send the same in every request, or resign first";
    255 CampaignNeedsExactSession => "only a session with a TTL and ?exact can campaign: create such a session";
    256 CampaignValueTooLarge { len: usize } =>
        "the value of a campaign has {len} bytes, and may have {MAX_CAMPAIGN_VALUE}: write it with the fence instead";
    257 InstanceCannotLead { id: String } =>
        "the instance {id:?} is unhealthy, or not registered at this agent: it can campaign when it passes its checks";
    258 ServiceHasOtherLock { service: String } =>
        "another lock elects the leader of the service {service:?}: use its key, or end its candidates first";
    259 LeaderTagConflict { service: String } =>
        "the service {service:?} cannot have both an elected leader and instances with their own tag \"leader\": remove \
         that tag from its registrations. To end its election instead, stop its candidates and delete their lock's key";
    252 LockHasTwin { key: Key, twin: Key } =>
        "others use the lock \"{twin}\", which \"{key}\" would not exclude: all must lock the same key. The command \
         quorate lock NAME locks the key NAME/.lock";
    150 NoSpaceForLongName =>
        "the waits for locks or the reports of hosts take too much memory: use a key of at most {MAX_NAME} bytes, or try \
         again later";
    151 PartlyApplied =>
        "bug: the write has failed after a part of it was applied. Read what it has changed, and report this";

    // Sessions.
    16 SessionNotFound { session: Uuid } => "invalid session \"{session}\": it does not exist, or not any more";
    17 SessionEnded { session: Uuid } => "invalid session \"{session}\": it has ended";
    18 SessionIdTaken { id: Uuid } => "the id {id} cannot be a new session's";
    19 NodeNotFound { node: String } => "no node {node:?} is registered";
    20 SessionCheckNotFound { check: String, node: String } => "no check {check:?} is registered on node {node:?}";
    21 SessionCheckCritical { check: String } => "check {check:?} is critical";
    22 SessionTtlTooLong { ttl: Duration } => "the TTL {ttl:?} is above {MAX_SESSION_TTL:?}";
    23 SessionLockDelayTooLong { delay: Duration } => "the lock-delay {delay:?} is above {MAX_LOCK_DELAY:?}";
    24 TooManySessionChecks => "a session is bound to at most {MAX_SESSION_CHECKS} checks";
    25 SessionNameTooLong => "a name in the session is longer than {MAX_NAME} bytes";
    26 ClientNameTooLong => "the name of the client is longer than {MAX_NAME} bytes";

    // Transactions and their operations.
    27 TooManyOperations { found: usize } =>
        "the transaction has {found} operations, the limit is {MAX_TXN_OPERATIONS}";
    28 TxnReadsTooMuch { size: usize } =>
        "{READS_TOO_MUCH} {MAX_TXN_RESULTS} bytes, this one read {size}: read in one of its own";
    29 StaleSet { key: Key } => "failed to set key \"{key}\", index is stale";
    30 StaleDelete { key: Key } => "failed to delete key \"{key}\", index is stale";
    31 LockSessionNotFound { key: Key, session: Uuid } => "failed to lock key \"{key}\", invalid session \"{session}\"";
    32 LockDelayed { key: Key } => "failed to lock key \"{key}\" due to lock delay";
    33 LockHeld { key: Key } => "failed to lock key \"{key}\", lock is already held";
    34 LockNotHeld { key: Key } => "failed to unlock key \"{key}\", lock isn't held, or is held by another session";
    35 KeyNotFound { key: Key } => "key \"{key}\" doesn't exist";
    36 KeyExists { key: Key } => "key \"{key}\" exists";
    37 FenceCheckNotHeld { key: Key, fence: u64 } =>
        "failed fence check for key \"{key}\", it is not held, not even under fence {fence}";
    38 FenceCheckFailed { key: Key, current: u64, expected: u64 } =>
        "failed fence check for key \"{key}\", current fence {current} != {expected}";
    39 SessionCheckKeyNotFound { key: Key } => "failed session check for key \"{key}\", key doesn't exist";
    40 SessionCheckFailed { key: Key, current: Option<Uuid>, expected: Option<Uuid> } =>
        "failed session check for key \"{key}\", current session \"{}\" != \"{}\"",
        or_empty(*current), or_empty(*expected);
    41 IndexCheckKeyNotFound { key: Key } => "failed index check for key \"{key}\", key doesn't exist";
    42 IndexCheckFailed { key: Key, current: u64, expected: u64 } =>
        "failed index check for key \"{key}\", current modify index {current} != {expected}";
    43 StaleCatalogSet { kind: Entity, name: String } => "failed to set {kind} \"{name}\", index is stale";
    44 StaleCatalogDelete { kind: Entity, name: String } => "failed to delete {kind} \"{name}\", index is stale";
    45 CatalogRowNotFound { kind: Entity, name: String } => "{kind} \"{name}\" doesn't exist";

    // The catalog.
    46 NodeWithoutAddress => "a node needs an address";
    47 NodeNameTaken { name: String, other: Uuid } => "the node name {name} is taken by the node with id {other}";
    48 ServiceNotFound { id: String, node: String } => "no service {id:?} is registered on node {node:?}";
    49 TagsNeedUpgrade => "a service has at most {MAX_PAIRS} tags of {MAX_NAME} bytes";
    50 TooManyTags => "a service has at most {MAX_TAGS} tags, of {MAX_TAG_BYTES} bytes in all";
    51 TooManyTaggedAddresses => "a service has at most {MAX_PAIRS} tagged addresses";
    52 MeshSettingsTooLarge => "the service mesh settings of a service have at most {MAX_MESH} bytes";
    53 CheckTooLarge => "a check's texts have at most {MAX_CHECK_OUTPUT} bytes each";
    250 CopiesTooMuch { limit: u64 } =>
        "the write has too many checks or services: with the copies of their tags, and the instances of their node, they \
         need more than {limit} bytes: register them in parts";
    54 EmptyCatalogName { what: Entity } => "the {what} has no name";
    55 InvalidCatalogName { what: Entity } =>
        "the name of the {what} is longer than {MAX_NAME} bytes, or has a zero byte";
    56 PairsTooLarge { what: Field } =>
        "{what}: at most {MAX_PAIRS} pairs, with keys of {MAX_META_KEY} and values of {MAX_META_VALUE} bytes";

    // Access control.
    57 TooManyAclLinks => "more than {MAX_ACL_LINKS} links of a kind: put several policies into one";
    58 PolicyNotFound { id: Uuid } => "there is no policy {id}";
    59 RoleNotFound { id: Uuid } => "there is no role {id}";
    60 AnonymousTokenDeleted => "the anonymous token cannot be deleted";
    61 BuiltInPolicyDeleted => "this policy is built in and cannot be deleted";
    62 BuiltInPolicyChanged => "the rules of this policy are built in and cannot change";
    63 InvalidSecretLength => "the secret of a token has 1 to {MAX_SECRET} bytes";
    64 SecretTaken => "the secret belongs to another token";
    65 SecretChanged => "the secret of a token cannot change: make a new token";
    66 TokenLocalityChanged => "whether a token is local cannot change: make a new token";
    67 TooManyPolicyDatacenters => "a policy names at most {MAX_ACL_LINKS} datacenters";
    68 RoleWithRoles => "a role cannot have roles";
    69 AclIdTaken { id: Uuid, what: Entity } => "the id {id} belongs to another {what}";
    70 AclRowNotFound { what: Entity, id: Uuid } => "there is no {what} {id} to change";
    71 EmptyAclName { what: Entity } => "a {what} needs a name";
    72 AclFieldTooLong { what: Field, limit: usize } => "{what} is longer than {limit} bytes";
    73 AclNameTaken { name: String, what: Entity, owner: Uuid } => "the name {name:?} belongs to the {what} {owner}";
    74 TooManyTemplatedPolicies => "more than {MAX_ACL_LINKS} templated policies, or datacenters of one";
    75 AuthMethodTypeChanged => "the type of an auth method cannot change: make a new one";
    76 BindingRuleMethodChanged => "the auth method of a binding rule cannot change: make a new rule";
    77 AuthMethodNotFound { name: String } => "cannot find auth method with name {name:?}";

    // The certificate authority.
    78 TooManyRetiredRoots =>
        "{MAX_RETIRED_ROOTS} earlier roots are still in use: wait until their certificates have expired, or revoke \
         them with quorate connect ca rotate -revoke";
    79 RootTooLarge { len: usize } => "the root certificate has {len} bytes, the limit is {MAX_ROOT}";
    80 AuthorityTooLarge => "a root, its key and its configuration have at most {MAX_ROOT} bytes each";

    // Prepared queries.
    81 QueryNameTooLong => "the name of the query is longer than {MAX_NAME} bytes";
    82 QueryTooLong => "the query is longer than {MAX_PREPARED_QUERY} bytes";
    83 QueryIdTaken { id: Uuid } => "the id {id} cannot be a new query's";
    84 QueryNotFound { id: Uuid } => "there is no query {id} to change";
    85 QueryNameTaken { name: String, owner: Uuid } => "the name {name:?} belongs to the query {owner}";
    86 QueryNameIsId { name: String } => "the name {name:?} is the id of another query";

    // Config entries and intentions.
    87 ConfigEntryTooLarge => "a config entry has at most {MAX_CONFIG_ENTRY} bytes, and its name {MAX_NAME}";
    88 MalformedConfigEntry => "a config entry must be a JSON object";
    89 UnmetRequirement { entry: Key, reason: Unmet } =>
        "{} would be invalid: {reason}", entry.to_string().replace('\0', "/");
    90 MalformedIntention => "an intention must be a JSON object";
    91 IntentionIdTaken => "a LegacyID belongs to another intention: leave it out";
    92 InvalidIntentions { reason: InvalidSources } => "{reason}";

    // Restores.
    93 BackupPartOutOfOrder { number: u32, staged: u64 } => "part {number} of a backup came after {staged} parts";
    94 BackupTooLarge => "a backup of more than {MAX_RESTORE} bytes";
    191 BackupExceedsMemory { capacity: u64 } => "the backup needs more than the {capacity} bytes that the smallest server \
        has beside the current data: raise limits.memory, free memory in its container, delete data first, \
        or restore into an empty cluster";
    95 BackupIncomplete { parts: u32, staged: u64 } => "a backup of {parts} parts has {staged}";
    96 BackupNotSealed => "a backup is restored only once it is sealed";
    97 BackupExhaustsRevisions => "the backup's indexes leave none below {MAX_REVISION}";
    98 UnreadableBackup { cause: DecodeDiagnostic } => "the backup cannot be restored: {cause}";

    // Replicas.
    99 ReadOnlyCopy { dataset: ReplicatedDataset, source: String } =>
        "{dataset} {READ_ONLY_COPY} {source}: write them in {source}, or {} on the servers", dataset.how_to_end();
    100 TooManyReplicas { dataset: ReplicatedDataset } =>
        "{dataset} are not replicated: a datacenter has at most {MAX_REPLICAS} replicas";
    101 ReplicaOverlaps { dataset: ReplicatedDataset, other: ReplicatedDataset } =>
        "{dataset} are not replicated: they overlap with {other}";
    102 ReplicaCoversLock { dataset: ReplicatedDataset, lock: Key } =>
        "{dataset} are not replicated: \"{lock}\" is in use as a lock";
    103 ReplicaCoversOwnData { dataset: ReplicatedDataset } =>
        "{dataset} are not replicated: this datacenter has its own. Save a backup, and restart with \
         replication.overwrite";
    104 UpdateOutsideDataset { dataset: ReplicatedDataset } => "a batch for {dataset} has other data";
    105 DatacenterNameTooLong => "the name of a datacenter has at most {MAX_NAME} bytes";

    // Folders.
    106 FoldersNeedUpgrade => "folders need cluster version 9: upgrade all servers";
    107 InvalidName { what: Entity } => "the name of a {what} needs 1 to {MAX_NAME} bytes, and no control characters";
    108 TooManyRules => "there are {MAX_RULES} rules already: use fewer, with shorter prefixes";
    109 RuleTooLarge =>
        "a rule keeps at most {MAX_VERSIONS} versions of a key, and its schema has at most {MAX_SCHEMA} bytes";
    110 TooManyFirstVersions { prefix: Key } =>
        "more than {VERSIONS_AT_ONCE} keys under \"{prefix}\" would get their first version at once, which would \
         stall the servers. Set rules on longer prefixes first, or keep 0 versions";
    111 TooManyTrimmedVersions { prefix: Key } =>
        "more than {VERSIONS_AT_ONCE} keys or versions under \"{prefix}\" would be trimmed at once, which would stall \
         the servers. Lower the versions in steps, or first in rules on longer prefixes";
    152 VersionsBeingTrimmed { prefix: Key } =>
        "the versions of an earlier rule under \"{prefix}\" are still being removed: repeat this in a moment";
    112 LockWithoutValue { key: Key, prefix: Key } =>
        "{INVALID_VALUE}: the lock would create \"{key}\" without a value, against the rule of \"{prefix}\". Write \
         the key first";
    113 ReviewRequired { prefix: Key, key: Key } =>
        "{REVIEW_REQUIRED}: the rule of \"{prefix}\" allows no direct change of \"{key}\". Store the change as a \
         draft with quorate kv push -draft=NAME, and let somebody else publish it";
    220 InvalidFileRules =>
        "a rule has at most {} file patterns, each of 1 to {MAX_NAME} bytes", crate::limits::MAX_FILE_RULES;
    221 PublisherWithoutReview => "without a review, writers need no publisher: let the rule demand a review, too";
    222 UnknownPublisher { role: String } =>
        "there is no role {role:?} that could publish: create it with quorate acl role create";
    223 NotPublisher { prefix: Key, role: String } =>
        "Permission denied: by the rule of \"{prefix}\", only a token with the role {role:?} may publish this draft";
    224 DraftNotMerged { name: String, key: Key } =>
        "\"{key}\" has changed since draft {name:?} was reviewed. Nothing was written: review it again";
    114 TooManyUploads => "too many large pushes are under way: repeat this one when they are done";
    115 KeyOutsideFolder { key: Key, prefix: Key } =>
        "\"{key}\" is not under \"{prefix}\": give the full name of each key";
    116 EditTooLarge { key: Key } => "\"{key}\" has more than {MAX_VALUE_CEILING} bytes";
    117 LossyKey { key: Key } =>
        "\"{key}\" has U+FFFD, which stands for bytes that are not UTF-8: change that key through /v1/kv";
    118 CanaryFilterTooLong => "the filter of a canary has at most {FILTER_TEXT} bytes";
    119 TooManyDrafts =>
        "too many drafts: a token or an address has at most {DRAFTS_PER_CLIENT}, and the cluster {MAX_DRAFTS}. \
         Publish or discard some";
    120 UploadLost => "a rule has changed during the push, or it took too long. Nothing was written: repeat it";
    121 FolderChanged { prefix: Key, base: u64, current: u64 } =>
        "\"{prefix}\" has changed since revision {base}, and is at {current} now. Nothing was written: compare again, \
         and repeat the change";
    122 DraftChanged { name: String } =>
        "draft {name:?} has changed meanwhile. Nothing was written: read it again, and repeat the change";
    123 DraftNotAsReviewed { name: String, current: u64, revision: u64 } =>
        "draft {name:?} has revision {current}, not {revision}. Nothing was written: review it again";
    124 ReportFromFuture { revision: u64, newest: u64 } =>
        "there is no revision {revision}, the newest is {newest}: report the one that the host has read";
    125 ReportTooLarge =>
        "a report has at most {MAX_REPORT_ERROR} bytes of error, and {MAX_NAME} in the name of its draft";
    126 TooManyReports =>
        "too many reports: a token or an address has at most {REPORTS_PER_CLIENT}, and the cluster {MAX_REPORTS}. \
         Sync fewer folders on each host, or use more tokens";
    127 AnnotationNotAllowed => "a write has one author, and only from cluster version 9 on";
    128 UnreadableCommand { cause: DecodeDiagnostic } => "{cause}";
    129 MessageTooLong => "a message has at most {MAX_MESSAGE} bytes: shorten it";
    130 ExpiryNotAllowed => "only the write of one key can expire";
    131 InvalidExpiry => "a key expires after more than 0s and at most {}h", MAX_EXPIRY.as_secs() / 3600;

    // Join tokens.
    204 InvalidJoinToken =>
        "the join token has expired, is used up, or was revoked: create another with quorate join-token create";
    205 JoinTokenForClients =>
        "a join token for client agents can neither add a server nor take the name of one: choose another node_name \
         (-node), or use quorate join-token create -server";
    206 HostNameTaken { name: String } =>
        "a living node is named {name:?}: choose another node_name (-node), or stop that node and wait until it has failed";
    207 TooManyJoinTokens => "a cluster has at most {} valid join tokens: revoke some", crate::limits::MAX_JOIN_TOKENS;

    // etcd's key space. What its clients meet in normal use is an `etcd::Outcome`.
    132 InvalidEtcdTxn { reason: InvalidTxn } => "the transaction is invalid: {reason:?}";
    133 EtcdUrlTooLong => "a URL has at most {MAX_ETCD_URL} bytes";
    134 InvalidEtcdLease => "a lease has an id other than 0, and a TTL of 1 to {MAX_ETCD_TTL} s";
    135 EtcdRevisionTooHigh => "the revision must be below {MAX_REVISION}";
    136 EtcdImport { key: Key, reason: InvalidEtcdKey } => "cannot import the key {key:?}: {reason}";
    170 EtcdClaimDelayed => "the lock is delayed after a restore or a recovery: try again later";
    179 ReservedLock => "a key that begins with %00etcd%00 cannot be locked: choose another key";

    // etcd's users and roles.
    242 InvalidUserChange { reason: crate::state::users::InvalidAuthChange } => "cannot change the users or roles: {reason:?}";
    243 UserTooLarge => "a user has a name of at most {MAX_NAME} bytes, and at most {MAX_ACL_LINKS} roles";
    244 RoleTooLarge =>
        "a role has a name of at most {MAX_NAME} bytes, and at most {MAX_ROLE_PERMISSIONS} permissions with \
         {MAX_ROLE_BYTES} bytes of keys: grant prefixes, or split the role";
    245 AuthenticationRequired =>
        "authentication stays enabled, because acl.default_policy is \"deny\": to open etcd's keys, change that policy";

    // ZooKeeper's key space. What its clients meet in normal use is a `zookeeper::Code`.
    137 InvalidHandshake => "a session needs an id, and a timeout of up to {MAX_ZOOKEEPER_TIMEOUT:?}";
    138 InvalidZooKeeperSession => "the name of the client is too long, or the id of the session is in use";
    139 MultiResultsTooLarge => "the results of these operations would be too large: split the multi";
    140 ZxidTooHigh => "the zxid must be below {MAX_IMPORTED_ZXID}";
    141 ZnodeImport { path: String, reason: InvalidZnode } => "cannot import the node {path:.200?}: {reason}";

    // Imports from etcd and ZooKeeper.
    234 ReadOnlyImport { root: String } =>
        "the data under {root:?} are a read-only copy until the cutover of their import: write to its source";
    235 TooManyImports =>
        "at most {MAX_MIGRATIONS} imports can be under way, each with {MAX_MIGRATION_BYTES} bytes in the names that it \
         leaves out: end an import, or import a longer prefix or path";
    236 ImportsOverlap { root: String } =>
        "the import of {root:?} is under way, and overlaps this one: end it, or leave it out with -exclude";
    237 ImportConflict { name: Key } =>
        "{name:?} conflicts with this cluster's own data: delete it on one side, or import again with -exclude";
    238 ImportedLeaseInUse { lease: i64, key: Key } =>
        "the lease {lease:x} has the key {key:?} in this cluster: wait until it has ended on one side, or revoke it";
    251 ImportedLeaseExists { lease: i64 } =>
        "the lease {lease:x} exists in this cluster too: wait until it has ended on one side, or revoke it";
}

/// What else the prefix of a quota must look like.
fn prefix_form(space: KeySpace) -> &'static str {
    match space {
        KeySpace::Consul => ", and in Consul's key space it begins with no slash, such as team/",
        KeySpace::Etcd => ", such as /team/",
        KeySpace::ZooKeeper => ", and in ZooKeeper's key space it is a valid path, such as /team",
    }
}

fn or_empty(session: Option<Uuid>) -> String {
    session.map_or(String::new(), |id| id.to_string())
}
