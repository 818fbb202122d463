//! The released names of the crate `quorate`. `run --release` writes this file.

released! {
    items [quorate] { access agent api archive carry cli client codec config coordinate dns error exec filter gossip hcl
        http identity import leader limits meter node queries raft registration rights rpc seats secret shown state
        storage store sync telemetry tls ui validation watches world }
    items [quorate::access] { AccessControl DownPolicy Named Purpose RESET TOKENS Tokens UnknownToken founded has_reset
        manager permit refused_parts reset }
    items [quorate::agent] { Agent Cluster Defined Distant Events local pattern probe }
    items [quorate::agent::local] { Due Item Kept Local NODE_MAINTENANCE OwnCheck OwnService Refused SERVICE_MAINTENANCE
        Source What }
    items [quorate::agent::probe] { Found Probe Target Tls Unended look run }
    items [quorate::archive] { Archive Capacity Configuration Encoder Meta Origin Own Purpose Server Share Sizer Summary
        read read_meta write }
    items [quorate::carry] { AGENT Age AnswerCache CLIENT Carrier Content Data ELSEWHERE Forwarder ITSELF STREAM
        SharedQueries Streams }
    items [quorate::cli] { agent main }
    items [quorate::cli::agent] { Agent flags run }
    items [quorate::cli::agent::flags] { AgentFlags format }
    all_fields [quorate::cli::agent::flags::AgentFlags] { 0 }
    items [quorate::codec] { CodecError Grown MAX_SEALED Stored decode_body decode_grown hex open seal version }
    items [quorate::config] { Acl Addresses AuditLog Autopilot Certificates CheckRules Checkpoints Config Dns Encrypt
        FlagValue Flags HttpRules Join Limits LogLevel Performance Ports Rates RecursorStrategy Secret Soa Tls Ui keys
        log_level raw services_in sockaddr }
    items [quorate::config::sockaddr] { expand }
    items [quorate::coordinate] { Coordinate DIMENSIONS }
    items [quorate::dns] { CALL Server look serve }
    items [quorate::exec] { Exec serve }
    items [quorate::filter] { Error Filter Selected implement paths }
    items [quorate::filter::implement] { Match Mistake Test Word inside }
    items [quorate::gossip] { Datacenter Dismissals Encrypt Event Gossip GossipLan Heard Held KeyStep Keyring LOCATE
        Life Member Members Recent Secret Settings locate_response locate_wan_response }
    items [quorate::hcl] { Entry Node check_encoding document group is_json lenient parse }
    items [quorate::http] { Ask Carried HttpConfig Rates Secure Served Server parameters remote_rights routes serve }
    items [quorate::http::parameters] { BELOW CACHED COMMON FAILING FILTER FORMAT FRESH IN_MESH Kind MAINTENANCE NEAR
        NODE_META NOTE PART Parameter SEGMENT SESSION TAG UNDER WAIT duration flag number text texts }
    items [quorate::http::remote_rights] { CALL }
    items [quorate::http::routes] { Access By Content Right Route all }
    items [quorate::identity] { Identity VERSION }
    items [quorate::import] { Decoded Decoder Note Report default_port read }
    items [quorate::leader] { Alive Condition Granted Leader Left News Nodes Noted Question Renewed Report Settings ask
        authority leases versions }
    items [quorate::leader::authority] { configuration configure cross_signed rotate settings signer }
    items [quorate::leader::leases] { Expiry Leases Renewal promised }
    items [quorate::leader::versions] { version }
    items [quorate::limits] { ACCEPT_PAUSE ACTIVITY_INTERVAL ACTIVITY_MOMENTS ADMISSION_WAIT ADMITTED_COMMANDS
        AGENT_ITEMS ALIVE_ANSWER ANSWER_BYTES APPENDS_IN_FLIGHT APPEND_BYTES APPEND_ENTRIES APPEND_WAIT AUDIT_BYTES
        AUDIT_FILES AUDIT_LINES BATCH_BYTES BENCH_PATIENCE BENCH_RECONNECT BENCH_VERIFY BODY_TIMEOUT BOOKMARK_INTERVAL
        BUDGET_WAIT CALL_BACK CARD_TEXT CARRIED_AT_ONCE CARRIED_BODY CARRIED_WINDOW CHECKPOINT_BLOCK_BYTES
        CHECKPOINT_CACHE_BYTES CHECKPOINT_INTERVAL CHECKPOINT_LOG_BYTES CHECKPOINT_OPEN_FILES CHECKPOINT_POLL
        CHECKPOINT_RETRY CHECKPOINT_SLACK CHECK_OUTPUT CLIENT_CAUSE CLIENT_CONNECT CLIENT_PATIENCE CLIENT_REPLY
        CLOCK_RATE_PPM COMMANDS COMMAND_KILLED COMMAND_PRINTS COMMAND_TIMEOUT COMPILED_RULES_BYTES
        CONNECTION_ALLOWANCE_BYTES CONNECTION_QUEUE DEFAULT_QUERY_TIME DEFAULT_QUOTA DEREGISTER_MIN DIGEST_COMPLAINT
        DIGEST_MARKS DIGEST_STRIDE DNS_ALIASES DNS_ALIAS_RECORDS DNS_ALIAS_STEPS DNS_CONNECTIONS
        DNS_CONNECTIONS_PER_CLIENT DNS_DATAGRAM DNS_DATAGRAM_RECORDS DNS_FILES DNS_IDLE DNS_LOOK DNS_NAME_SERVERS
        DNS_PENDING DNS_PORT_TRIES DNS_QUESTION DRAIN_BYTES DRAIN_TIME DUE_DELAYS DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS
        ELECTION ETCD_HISTORY_BYTES ETCD_LISTED_KEYS EVENTS EVENT_BYTES EVENT_JUMP EXCHANGE_PERIOD EXCHANGE_WAIT EXECS
        EXEC_CHUNK EXEC_HEARTBEAT_MAX EXEC_HEARTBEAT_MIN EXEC_MOMENT EXEC_OUTPUT EXEC_PATIENCE EXPIRIES_IN_FLIGHT
        EXPIRY_RETRY FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS FILTER_TEXT FIRST_EXCHANGE
        FIRST_PROBE FLAPPING FLAPS FOLLOW_INTERVAL FOREIGN_JUMP FORWARDED_WAIT_WEIGHT FORWARD_RETRY FORWARD_WAIT
        FULL_DISK_RETRY GOSSIP_DATAGRAM GOSSIP_MEMBERS GOSSIP_PERIOD GOSSIP_PORT GREETING_MEMORY GREETING_PAUSE
        GREETING_WAIT GZIP_MIN HANDLER_OUTPUT HANDLER_PATIENCE HAND_OVER_WAIT HEAD_TIMEOUT HEALTH_DOUBT HEALTH_GAP
        HEALTH_POLL HEARTBEAT HELD_ANSWERS HELD_WAIT HISTORY_BYTES HISTORY_OVERHEAD HISTORY_REVISIONS HTTPS_HANDSHAKE
        HTTP_CONNECTIONS HTTP_CONNECTIONS_PER_CLIENT HTTP_FILES IDLE_TIMEOUT JOINED_AT_ONCE KEEP_LOG_BYTES KEPT_AGAIN
        KEPT_ANSWER KEPT_ANSWERS KEPT_ANSWERS_KIB KEPT_LOOK KEPT_UNASKED KEYLESS_LOG_PAUSE KEYS KEYS_TOLD_AT_ONCE
        KEY_MARKS KIB KNOWN_PAUSE LAST_CONTACT_THRESHOLD LATE_MIN LEADER_RETRY LEADER_WAIT LEAF_LIFE LEAF_LIVES
        LEASE_MARGIN LEASE_PARTS LEAST_HEIGHT LEAST_MOVE LEAVE_REPEATS LEAVE_TRIES LEAVE_WAIT LIBRARY_LOG_PAUSE
        LIST_CHUNK LOCK_FAREWELL LOCK_GONE_POLL LOCK_KILL_MARGIN LOCK_RETRY LOCK_STOP LOCK_TICK LOCK_TTL LOCK_TURN
        LOCK_VALUE_ABOVE_QUOTA LOG_READERS LOG_READER_LINES LOG_SILENCE LOOK_INTERVAL LOOK_PAUSE LOST MAX_ACL_LINKS
        MAX_ACL_NAME MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META MAX_BENCH_CLIENTS MAX_BENCH_KEYS MAX_BODY
        MAX_CHECKPOINT_KEY MAX_CHECK_OUTPUT MAX_CONFIG_ENTRY MAX_CONFIG_FILE MAX_CONFIG_FILES MAX_DATAGRAM MAX_ENTRY
        MAX_ETCD_KEY MAX_ETCD_NESTED_OPERATIONS MAX_ETCD_OPERATIONS MAX_ETCD_REQUEST MAX_ETCD_TTL MAX_ETCD_URL MAX_HEAD
        MAX_HISTORY_BYTES MAX_HISTORY_REVISIONS MAX_INCARNATIONS MAX_INPUT MAX_INTENTION_DESCRIPTION MAX_KEY
        MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_LOG_BYTES MAX_MESH MAX_MESSAGE MAX_META_KEY MAX_META_VALUE MAX_NAME
        MAX_NODE_ANSWER MAX_PAGE MAX_PAIRS MAX_PARAMETERS MAX_POLICY MAX_PREPARED_QUERY MAX_QUERY_TIME MAX_REPLICAS
        MAX_REPORT_ERROR MAX_RESTORE MAX_RETIRED_ROOTS MAX_REVISION MAX_ROOT MAX_ROOT_LIFE MAX_SCHEMA MAX_SECRET
        MAX_SEGMENT_BYTES MAX_SERVERS MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_SNAPSHOT_UPLOAD MAX_STORE_WAITS MAX_TAGS
        MAX_TAG_BYTES MAX_TOMBSTONES MAX_TRAILING_LOGS MAX_TXN_ANSWER MAX_TXN_OPERATIONS MAX_TXN_RESULTS MAX_VALUE
        MAX_VALUE_CEILING MAX_WAITERS MAX_WAITS MAX_ZNODE_ACL MAX_ZNODE_GRANTS MAX_ZOOKEEPER_TIMEOUT MEASURED_IN_A_ROW
        MEASURED_OFTEN MEASURE_PERIOD MEMBERSHIP_RETRY MEMBERSHIP_WAIT MEMBERS_WAIT MEMBER_TEXT MIB MIN_SEGMENT_BYTES
        OLD_KEY_GRACE OPEN_REQUESTS ORPHAN_SWEEP OUTPUT_INTERVAL PAGE_FILE PEM_FILE PLACES_AT_ONCE PLACES_PERIOD
        PLACES_TOLD PLACES_WAITING PREPARE_STEP_BYTES PROBES PROBE_ANSWER PROBE_INTERVAL_MIN PROBE_PERIOD
        PROBE_REDIRECTS PROBE_REFUSAL PROBE_TIMEOUT RAFT_MULTIPLIER RATED_CLIENTS READ_QUEUE READ_ROUND READ_WAIT
        REAP_INTERVAL RECALL_INTERVAL RECALL_KEEP RECALL_WAIT RECONCILE RECONNECT RECURSOR_TIMEOUT REFUSAL_TIME
        REFUSED_AGAIN REGISTRATIONS_ROOM RENDERED_BODIES RENDERED_BYTES REQUEST_MEMORY RESOLVE_WAIT RESTORE_PART
        RESTORE_PATIENCE RESTORE_RETRY RIGHTS_KEPT RIGHTS_TRIES ROOT_LEEWAY ROOT_LIFE ROOT_RENEWAL_SHARE ROUND_TRIP_WAIT
        RPC_ACCEPT_PAUSE RPC_BACKOFF_CAP RPC_BACKOFF_FIRST RPC_BODY RPC_CALLS RPC_CALL_BYTES RPC_CONNECT RPC_CONNECTIONS
        RPC_CONNECTIONS_PER_ADDRESS RPC_CONNECTIONS_PER_PEER RPC_COPIED_BODY RPC_ERROR_TEXT RPC_FILES RPC_FRAME
        RPC_HANDSHAKE RPC_HANDSHAKES RPC_IN_FLIGHT RPC_LINGER RPC_PING RPC_POOL RPC_QUEUE_BYTES RPC_QUEUE_FRAMES
        RPC_READ_BUFFER RPC_SILENCE RPC_STALL RPC_STRANGER_BYTES RPC_STRANGER_CALLS SEAL_PATIENCE SEGMENT_BYTES
        SERVER_PORT SESSION_TTL_MIN SHUTDOWN_GRACE SIDECAR_CHECK_INTERVAL SIDECAR_PORTS SILENCE SMALL_FILE SMALL_REQUEST
        SNAPSHOT_CHUNK SNAPSHOT_INSTALL SNAPSHOT_TIME SNAPSHOT_TURN SNAPSHOT_WAIT SNAPSHOT_WINDOW SPARE_SEGMENTS
        STABILIZATION_TIME STATES_INTERVAL STATUS_CHANGES STREAM_LINE STREAM_RETRY STREAM_RETRY_CAP STREAM_SILENCE
        SUMMARY_NAMES SUMMARY_OUTPUT SUMMARY_ROWS SUSPICION SYNC_WARNING_INTERVAL TCP_KEEPALIVE TELL_AGAIN TELL_PLACE
        TELL_PLACE_ANYWAY TOKEN_LIFE_MIN TOLD_AT_ONCE TOLD_WAIT TOMBSTONE_TTL UNCOUNTED_BYTES UNKNOWN_NODE_GRACE
        UPLOAD_RATE VERSION_POLL WAIT_JITTER_FRACTION WAN_FAILOVER WAN_PORT WATCHES WATCH_PROGRAM WATCH_RECENT
        WATCH_RETRY WATCH_RETRY_CAP WATCH_SCAN WATCH_WAIT WORST_ESTIMATE WRITE_WAIT ZOOKEEPER_LISTED_NODES
        ZOOKEEPER_REAP_INTERVAL admitted_bytes }
    items [quorate::meter] { BOUNDS Distribution Measured Meter }
    items [quorate::node] { Ask Event Node OpenCheckpoint check start start_with }
    items [quorate::queries] { checked find id near resolve shown ttl }
    items [quorate::queries::near] { Asking CLIENT sort }
    items [quorate::raft] { Activity Checkpoints Cluster Contact Discovery Duties Figures Member Observer Options Raft
        Records Roster Server Service SharedSettings View checkpoint_index read_id records recovery write_id }
    items [quorate::raft::recovery] { Election Outcome Peer Peers Survivor enter_cluster }
    items [quorate::registration] { check node registration service validated }
    items [quorate::rights] { Access Bearer Denied Resource Rights Rules }
    items [quorate::rpc] { Admission Call CallKind Client Guard Identity Own Peer Pool Receiver Refusal Repeat RpcError
        Rules Sender Server Service StreamKind enroll serve supersedes }
    items [quorate::seats] { Admission Seat Seats affordable }
    items [quorate::secret] { Secret }
    items [quorate::shown] { all answers_for catalog_service check check_on instance is_native node service
        service_entry session status status_named }
    items [quorate::state] { Acl AclMode Authority AuthorityChange AuthorityRow Autopilot AutopilotConfig AutopilotRow
        BASE_VERSION Catalog Change ClusterChange Command Digest Entry FACTS_VERSION GROWN History Holder Key KvRow
        KvTable Loader LogTime Origin QUOTA_EXCEEDED Query QueryRow QueryTable Queues Quota Registration Reply RequestId
        Response RetiredRoot Root RootRow Rotation SETTINGS_VERSION STATE_FORMAT Session SessionRow SessionTable
        Standing State StoredRow Subject Touched Waiter acl catalog config etcd folder history query replica restore
        session txn zookeeper }
    items [quorate::state::acl] { ANONYMOUS Acl AuthMethod BindingRule Change Extension Grants INITIAL_TOKEN Indexed
        MANAGEMENT NodeIdentity Owner Policy PolicyRow READ_ONLY Role RoleRow ServiceIdentity TemplatedPolicy Token
        TokenRow }
    items [quorate::state::catalog] { Catalog Check CheckRow Counts Node NodeRow Service ServiceAddress ServiceRow
        Status Weights first_id in_mesh watch_key watch_node }
    items [quorate::state::config] { ConfigChange ConfigTable Parsed Selector StoredEntry key }
    items [quorate::state::etcd] { Block Change Compare End Event Executed Import Invalid KeyRange KeyRow KeySpace Lease
        Op OpResult Outcome Page Put Query Refusal Relation Snapshot Sort Target Txn }
    items [quorate::state::folder] { Annotated Commit Content Draft Edit Erasure FolderChange Format INVALID_VALUE
        KeyWrite NewDraft Outcome REVIEW_REQUIRED Report ReportRow Rule Rules Stamp Unreachable Value Version Versions }
    items [quorate::state::history] { Bounds Change History net }
    items [quorate::state::query] { Query QueryRow QueryTable }
    items [quorate::state::replica] { Ancestor Cursor Dataset Item Lineage Position READ_ONLY_COPY Record ReplicaChange
        ReplicaRow Replicas Source Staged Update }
    items [quorate::state::restore] { Stage unpack }
    items [quorate::state::session] { Behavior SERF_HEALTH Session SessionRow SessionTable Standing }
    items [quorate::state::txn] { CatalogVerb Failure Given KvVerb Operation READS_TOO_MUCH }
    items [quorate::state::zookeeper] { Acl Applied Batch Change Children Code Counts Credentials Data Event EventKind
        Failure Grant Handshake Identity Import Kind Mode Namespace Op Outcome Permission Request Session Stat Written
        Znode path }
    items [quorate::state::zookeeper::path] { CONFIG QUOTA ROOT SYSTEM is_valid join parent }
    items [quorate::storage] { CURE CheckpointStore Wal checkpoint lock original small wal }
    items [quorate::storage::checkpoint] { CheckpointRow CheckpointStore FjallCheckpoint MemoryCheckpoint Rows }
    items [quorate::storage::original] { file is_copy mark }
    items [quorate::storage::small] { read replace }
    items [quorate::storage::wal] { Done Durable EntryKind LogEntry Position Vote Wal }
    items [quorate::store] { AccessError Alive Answer AuthorizedStore AuthorizedStream Backup Caller Condition Confirm
        Consistency Event Figures Forgotten Found ReadOptions Scope Server Settings Store Stream WatchIndex WriteOptions
        etcd zookeeper }
    items [quorate::store::etcd] { Batch Candidate EtcdError EtcdStore Hashed Leader LeaseStatus Observer Transacted
        Turn Watch }
    items [quorate::store::zookeeper] { Client Ended Found Lease Query Read Resumed Rights Session Watches
        ZooKeeperStore reap }
    items [quorate::sync] { Mutex MutexGuard Notify PoisonError }
    items [quorate::telemetry] { audit log readers }
    items [quorate::telemetry::audit] { Audit Record }
    items [quorate::telemetry::log] { Logs level level_named logger timestamp }
    items [quorate::telemetry::readers] { Reader }
    items [quorate::tls] { Acceptor Certificates Client Credential Files Names Negotiated Served Trust advice
        authorities_in ca certificates connect constraints expiry explain issue key mesh mutual normalize provider }
    items [quorate::tls::ca] { Description RootKey Signer colons }
    items [quorate::tls::constraints] { check_authority without_uris }
    items [quorate::tls::expiry] { Expiries ExpiryMonitor Role }
    items [quorate::tls::issue] { Issued KeyPair Signer Wanted authority certificate parse }
    items [quorate::tls::mesh] { Holder MeshTls ServiceId }
    items [quorate::tls::mutual] { Name Side client client_of is_among is_issued_by is_named server }
    items [quorate::tls::normalize] { Place normalized with_chain }
    items [quorate::ui] { File Ui }
    items [quorate::validation] { check check_schema }
    items [quorate::watches] { Watch Watches plan query read }
    items [quorate::watches::plan] { FLAG KEY Kind Plan Question Target }
    items [quorate::watches::query] { Failed News Query }
    unchecked_fields [unnamed::Context] { colours ended err input out var watched world }
    unchecked_members [unnamed::Context] { data document file real text }
}
