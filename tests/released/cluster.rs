//! The released names of the crate `quorate-cluster`.

released! {
    items [quorate_cluster] { gossip leader limits raft rpc storage store }
    items [quorate_cluster::gossip, quorate::gossip] { Datacenter Dismissals Encrypt Event Gossip GossipLan Heard Held
        KeyStep Keyring LOCATE Life Member Members Recent Secret Settings locate_response locate_wan_response }
    fields [quorate_cluster::gossip::Datacenter] { identity name round_trip servers }
    members [quorate_cluster::gossip::Dismissals] { dismiss }
    fields [quorate_cluster::gossip::Encrypt] { accepts_plain connects_plain key keyring_file }
    fields [quorate_cluster::gossip::Event] { id name node payload service tag time }
    members [quorate_cluster::gossip::Gossip] { address change_keys cluster_changes coordinate coordinate_of datacenter
        datacenters dismiss dismissals events fire follow gave_up has_datacenters is_joining join keys leave members
        shutdown start start_wan start_with }
    fields [quorate_cluster::gossip::GossipLan] { gossip_interval gossip_nodes probe_interval probe_timeout
        retransmit_mult suspicion_mult }
    members [quorate_cluster::gossip::GossipLan] { WAN }
    members [quorate_cluster::gossip::Heard] { follow hear next_time written }
    items [quorate_cluster::gossip::KeyStep] { Install Remove Use }
    members [quorate_cluster::gossip::Keyring] { guard import open }
    items [quorate_cluster::gossip::Life] { Alive Failed Left Unknown }
    fields [quorate_cluster::gossip::Member] { address datacenter id life name server_port version }
    members [quorate_cluster::gossip::Member] { server }
    fields [quorate_cluster::gossip::Recent] { count events }
    fields [quorate_cluster::gossip::Settings] { advertise coordinates from interval join known listen most port reconnect
        rejoin }
    items [quorate_cluster::leader, quorate::leader] { Alive Condition Leader Left News Nodes Noted Question Renewed
        Report Settings ask authority leases versions }
    fields [quorate_cluster::leader::Condition] { healthy last_contact last_term read_replica server since status }
    members [quorate_cluster::leader::Leader] { leases shutdown start }
    members [quorate_cluster::leader::News] { new }
    fields [quorate_cluster::leader::Nodes] { dismissals members }
    items [quorate_cluster::leader::Question] { Alive EtcdLease Health Leases Place Renew RenewEtcd }
    items [quorate_cluster::leader::Renewed] { Alive Gone Refused }
    fields [quorate_cluster::leader::Settings] { autopilot founded history }
    items [quorate_cluster::leader::authority, quorate::leader::authority] { configuration configure rotate settings
        signer }
    items [quorate_cluster::leader::leases, quorate::leader::leases] { Expiry Leases Renewal promised }
    fields [quorate_cluster::leader::leases::Expiry] { session term }
    members [quorate_cluster::leader::leases::Leases] { count decided expire follow learn left next renew term }
    items [quorate_cluster::leader::leases::Renewal] { Elsewhere Endless Gone Granted Refused Undecided }
    items [quorate_cluster::leader::versions, quorate::leader::versions] { version }
    items [quorate_cluster::limits] { ACCEPT_PAUSE ADMISSION_WAIT ADMITTED_COMMANDS ALIVE_ANSWER APPENDS_IN_FLIGHT
        APPEND_BYTES APPEND_ENTRIES APPEND_WAIT BATCH_BYTES BOOKMARK_INTERVAL CALL_BACK CARD_TEXT CHECKPOINT_BLOCK_BYTES
        CHECKPOINT_CACHE_BYTES CHECKPOINT_INTERVAL CHECKPOINT_LOG_BYTES CHECKPOINT_OPEN_FILES CHECKPOINT_POLL
        CHECKPOINT_RETRY CHECKPOINT_SLACK CLOCK_RATE_PPM COMPILED_RULES_BYTES DEFAULT_QUERY_TIME DEFAULT_QUOTA
        DIGEST_COMPLAINT DIGEST_MARKS DIGEST_STRIDE DNS_PORT_TRIES DUE_DELAYS DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS
        ELECTION ETCD_HISTORY_BYTES EVENTS EVENT_BYTES EVENT_JUMP EXCHANGE_PERIOD EXCHANGE_WAIT EXPIRIES_IN_FLIGHT
        EXPIRY_RETRY FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS FILTER_TEXT FIRST_EXCHANGE
        FOREIGN_JUMP FORWARD_RETRY FORWARD_WAIT FULL_DISK_RETRY GOSSIP_DATAGRAM GOSSIP_MEMBERS GOSSIP_PERIOD GOSSIP_PORT
        GREETING_MEMORY GREETING_PAUSE GREETING_WAIT HAND_OVER_WAIT HEALTH_DOUBT HEALTH_GAP HEALTH_POLL HEARTBEAT
        HISTORY_BYTES HISTORY_OVERHEAD HISTORY_REVISIONS JOINED_AT_ONCE KEEP_LOG_BYTES KEYLESS_LOG_PAUSE KEYS
        KEYS_TOLD_AT_ONCE KEY_MARKS KIB KNOWN_PAUSE LAST_CONTACT_THRESHOLD LEADER_RETRY LEADER_WAIT LEAF_LIFE LEAF_LIVES
        LEASE_MARGIN LEAST_HEIGHT LEAST_MOVE LEAVE_REPEATS LEAVE_TRIES LOCK_KILL_MARGIN LOCK_STOP LOCK_TICK
        LOCK_VALUE_ABOVE_QUOTA LOST MAX_ACL_LINKS MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META MAX_CHECKPOINT_KEY
        MAX_CHECK_OUTPUT MAX_CONFIG_ENTRY MAX_CONFIG_FILES MAX_DATAGRAM MAX_ENTRY MAX_ETCD_KEY
        MAX_ETCD_NESTED_OPERATIONS MAX_ETCD_OPERATIONS MAX_ETCD_REQUEST MAX_ETCD_TTL MAX_ETCD_URL MAX_INCARNATIONS
        MAX_INTENTION_DESCRIPTION MAX_KEY MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_LOG_BYTES MAX_MESH MAX_META_KEY
        MAX_META_VALUE MAX_NAME MAX_PAIRS MAX_POLICY MAX_PREPARED_QUERY MAX_QUERY_TIME MAX_REPLICAS MAX_RESTORE
        MAX_RETIRED_ROOTS MAX_REVISION MAX_ROOT MAX_ROOT_LIFE MAX_SECRET MAX_SEGMENT_BYTES MAX_SERVERS
        MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_TAGS MAX_TAG_BYTES MAX_TOMBSTONES MAX_TRAILING_LOGS MAX_TXN_OPERATIONS
        MAX_TXN_RESULTS MAX_VALUE_CEILING MAX_WAITERS MAX_WAITS MEASURED_IN_A_ROW MEASURED_OFTEN MEASURE_PERIOD
        MEMBERSHIP_RETRY MEMBERSHIP_WAIT MEMBERS_WAIT MEMBER_TEXT MIB OLD_KEY_GRACE OPEN_REQUESTS ORPHAN_SWEEP PEM_FILE
        PLACES_AT_ONCE PLACES_PERIOD PLACES_WAITING PREPARE_STEP_BYTES PROBE_PERIOD RAFT_MULTIPLIER READ_QUEUE
        READ_ROUND READ_WAIT RECALL_INTERVAL RECALL_KEEP RECALL_WAIT RECONCILE RECONNECT REQUEST_MEMORY RESOLVE_WAIT
        RESTORE_PART RESTORE_PATIENCE RESTORE_RETRY RIGHTS_KEPT RIGHTS_TRIES ROOT_LEEWAY ROOT_LIFE ROOT_RENEWAL_SHARE
        ROUND_TRIP_WAIT RPC_ACCEPT_PAUSE RPC_BACKOFF_CAP RPC_BACKOFF_FIRST RPC_BODY RPC_CALLS RPC_CALL_BYTES RPC_CONNECT
        RPC_CONNECTIONS RPC_CONNECTIONS_PER_ADDRESS RPC_CONNECTIONS_PER_PEER RPC_COPIED_BODY RPC_ERROR_TEXT RPC_FILES
        RPC_FRAME RPC_HANDSHAKE RPC_HANDSHAKES RPC_IN_FLIGHT RPC_LINGER RPC_PING RPC_POOL RPC_QUEUE_BYTES
        RPC_QUEUE_FRAMES RPC_READ_BUFFER RPC_SILENCE RPC_STALL RPC_STRANGER_BYTES RPC_STRANGER_CALLS SEAL_PATIENCE
        SEGMENT_BYTES SERVER_PORT SESSION_TTL_MIN SIDECAR_CHECK_INTERVAL SIDECAR_PORTS SILENCE SMALL_FILE SNAPSHOT_CHUNK
        SNAPSHOT_INSTALL SNAPSHOT_WAIT SNAPSHOT_WINDOW SPARE_SEGMENTS STABILIZATION_TIME SUSPICION SYNC_WARNING_INTERVAL
        TCP_KEEPALIVE TOMBSTONE_TTL UNKNOWN_NODE_GRACE VERSION_POLL WAIT_JITTER_FRACTION WAN_PORT WATCH_RECENT
        WATCH_SCAN WORST_ESTIMATE WRITE_WAIT admitted_bytes }
    items [quorate_cluster::raft, quorate::raft] { Activity Checkpoints Cluster Contact Discovery Duties Figures Member
        Observer Options Raft Records Roster Server Service View checkpoint_index read_id records recovery write_id }
    fields [quorate_cluster::raft::Activity] { candidacies commits elections_won }
    fields [quorate_cluster::raft::Checkpoints] { interval trailing }
    members [quorate_cluster::raft::Cluster] { id identity leave open supported_version supporting }
    fields [quorate_cluster::raft::Contact] { last_term server silence }
    fields [quorate_cluster::raft::Discovery] { addresses expect interval members most port rejoin }
    fields [quorate_cluster::raft::Figures] { appended_bytes applied checkpoint committed knows_leader last last_contact
        leads log_bytes state syncs term voters }
    fields [quorate_cluster::raft::Member] { address name }
    fields [quorate_cluster::raft::Options] { bootstrap checkpoints cluster copied discovery member multiplier
        read_replica }
    members [quorate_cluster::raft::Raft] { activity alive ask change_votes cluster confirmed failed figures
        go_on_with_copy hand_over heartbeat is_leader is_writable knows_leader last_contact leader leads_in
        leads_no_more_in leave linearizable log_time propose_in remove roles roster serve servers shutdown start stats
        step_down versions view voters }
    fields [quorate_cluster::raft::Records] { refused }
    members [quorate_cluster::raft::Records] { committed }
    fields [quorate_cluster::raft::Roster] { servers }
    fields [quorate_cluster::raft::Server] { id last_index leader member voter }
    members [quorate_cluster::raft::Service] { open }
    fields [quorate_cluster::raft::View] { state }
    members [quorate_cluster::raft::View] { applied_index applied_term }
    items [quorate_cluster::raft::recovery, quorate::raft::recovery] { Election Outcome Peer Peers Survivor enter_cluster
        }
    members [quorate_cluster::raft::recovery::Election] { check_lost listen new outcome }
    items [quorate_cluster::raft::recovery::Outcome] { Chosen Join }
    fields [quorate_cluster::raft::recovery::Peer] { address id non_voter }
    members [quorate_cluster::raft::recovery::Peers] { iter new parse to_json }
    members [quorate_cluster::raft::recovery::Survivor] { last load members recover state }
    items [quorate_cluster::rpc, quorate::rpc] { Admission Call CallKind Client Guard Identity Own Peer Pool Receiver
        Refusal Repeat RpcError Rules Sender Server Service StreamKind enroll serve supersedes }
    fields [quorate_cluster::rpc::Admission] { other_clusters other_datacenters }
    items [quorate_cluster::rpc::CallKind] { Append Ask ClusterVersion Dns ExecuteQuery Greet HandOver Join ListKeys
        Locate LocateWan PreVote Read ReadNode Recall Recovery Remove ResolveToken Rights Role Servers SourcePosition
        SyncCatalog Transfer UpdateCoordinate Version Vote Write }
    members [quorate_cluster::rpc::CallKind] { admit from_number is_for_agents is_refused_as_unknown known_in number
        repeat since }
    members [quorate_cluster::rpc::Client] { call last_failure new stream }
    members [quorate_cluster::rpc::Guard] { admit_agents is_closed shown }
    fields [quorate_cluster::rpc::Identity] { cluster guard node }
    members [quorate_cluster::rpc::Identity] { cluster new with_admission }
    fields [quorate_cluster::rpc::Own] { certificates keyed_clients server_name verify_incoming verify_outgoing }
    fields [quorate_cluster::rpc::Peer] { address cluster node server }
    members [quorate_cluster::rpc::Pool] { get new }
    members [quorate_cluster::rpc::Receiver] { receive }
    items [quorate_cluster::rpc::Refusal] { Open TooManyConnections Version WrongCluster WrongNode }
    items [quorate_cluster::rpc::Repeat] { Always Never WithId }
    items [quorate_cluster::rpc::RpcError] { Answered NotSent Refused TimedOut TooLarge Unknown }
    members [quorate_cluster::rpc::RpcError] { nothing_was_done }
    fields [quorate_cluster::rpc::Rules] { accepts_plain connects_plain keys own }
    members [quorate_cluster::rpc::Sender] { end send }
    fields [quorate_cluster::rpc::Server] { addr }
    members [quorate_cluster::rpc::Server] { close shutdown }
    items [quorate_cluster::rpc::StreamKind] { Append Http Replica Snapshot }
    members [quorate_cluster::rpc::StreamKind] { admit from_number number repeat since }
    items [quorate_cluster::storage, quorate::storage] { CURE CheckpointStore Wal checkpoint lock original small wal }
    items [quorate_cluster::storage::checkpoint, quorate::storage::checkpoint] { CheckpointRow CheckpointStore
        FjallCheckpoint MemoryCheckpoint Rows }
    fields [quorate_cluster::storage::checkpoint::CheckpointRow] { key row table }
    members [quorate_cluster::storage::checkpoint::FjallCheckpoint] { open }
    members [quorate_cluster::storage::checkpoint::MemoryCheckpoint] { new }
    items [quorate_cluster::storage::original, quorate::storage::original] { file is_copy mark }
    items [quorate_cluster::storage::small, quorate::storage::small] { read replace }
    items [quorate_cluster::storage::wal, quorate::storage::wal] { Done Durable EntryKind LogEntry Position Vote Wal }
    fields [quorate_cluster::storage::wal::Durable] { batch last vote }
    items [quorate_cluster::storage::wal::EntryKind] { Blank Command Membership }
    fields [quorate_cluster::storage::wal::LogEntry] { at bytes kind }
    fields [quorate_cluster::storage::wal::Position] { index term }
    fields [quorate_cluster::storage::wal::Vote] { candidate committed term }
    members [quorate_cluster::storage::wal::Wal] { append appended_bytes bytes close committed durable entries exists
        failed failure index_keeping last open purge purged save_committed save_vote segment_bytes syncs truncate_after
        vote writable }
    items [quorate_cluster::store, quorate::store] { AccessError Alive Answer AuthorizedStore AuthorizedStream Backup
        Caller Condition Confirm Consistency Event Figures Forgotten Found ReadOptions Scope Server Settings Store
        Stream WatchIndex etcd }
    items [quorate_cluster::store::AccessError] { Denied Failed UnknownToken }
    fields [quorate_cluster::store::Alive] { id lease row }
    members [quorate_cluster::store::AuthorizedStore] { access authorize authorizer_here catch_up catch_up_with_primary
        create_session has_recovery_token lacks_acl_state lock needs_primary past refused_parts remembering
        renew_session require_acl_state start stream sync unchecked update_coordinate wait_for_acl wait_for_token
        warn_if_read_is_exempt write write_catalog }
    members [quorate_cluster::store::AuthorizedStream] { changed is_over position ready }
    fields [quorate_cluster::store::Backup] { origin state }
    members [quorate_cluster::store::Caller] { address agent client confirming datacenter filtered is_agent needing
        syncing_agent token }
    items [quorate_cluster::store::Confirm] { Always AtStart IfPossible }
    items [quorate_cluster::store::Consistency] { Consistent Default Stale }
    items [quorate_cluster::store::Event] { Bookmark Changes Gone Restored }
    fields [quorate_cluster::store::Figures] { catalog index keys leases lock_waiters raft sessions waiting }
    fields [quorate_cluster::store::Forgotten] { oldest }
    fields [quorate_cluster::store::ReadOptions] { consistency index max_stale wait }
    items [quorate_cluster::store::Scope] { Key Prefix }
    members [quorate_cluster::store::Scope] { subject }
    fields [quorate_cluster::store::Settings] { default_query_time max_query_time session_ttl_min }
    members [quorate_cluster::store::Store] { activity applied backup cluster_id create_session entries figures hand_over
        health identity knows_leader leader leads leases member members new node past peers place remembering
        remove_server renew_session restore servers stats stream supported_versions unchanged_between version world }
    members [quorate_cluster::store::Stream] { changed is_over position ready }
    members [quorate_cluster::store::WatchIndex] { remembering }
    items [quorate_cluster::store::etcd, quorate::store::etcd] { Batch EtcdError EtcdStore LeaseStatus Transacted Watch }
    items [quorate_cluster::store::etcd::Batch] { Compacted Events }
    items [quorate_cluster::store::etcd::EtcdError] { Access Invalid Refused }
    members [quorate_cluster::store::etcd::EtcdStore] { advance authorized evict grant lease leases new renew transact
        watch write }
    fields [quorate_cluster::store::etcd::LeaseStatus] { keys lease left }
    fields [quorate_cluster::store::etcd::Transacted] { results revision }
    members [quorate_cluster::store::etcd::Watch] { is_ahead_of wakes }
}
