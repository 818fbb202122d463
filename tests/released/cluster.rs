//! The released names of the crate `quorate-cluster`. `run --release` writes this file.

released! {
    items [quorate_cluster] { budget gossip leader limits raft rpc storage store validation }
    items [quorate_cluster::budget] { Account Budgets Client Connection Host Memory Permit Resource Usage }
    members [quorate_cluster::budget::Account] { acquire acquire_eventually acquire_now acquire_queued available charge
        has_room memory refuse room try_acquire }
    members [quorate_cluster::budget::Budgets] { connection forwarded memory new usage }
    all_variants [quorate_cluster::budget::Client] { Anonymous Host Token }
    members [quorate_cluster::budget::Connection] { account }
    members [quorate_cluster::budget::Host] { new }
    members [quorate_cluster::budget::Memory] { bytes capacity connections of }
    members [quorate_cluster::budget::Permit] { shrink }
    all_variants [quorate_cluster::budget::Resource] { Answers Decoded Requests Streams Waits Watches }
    members [quorate_cluster::budget::Resource] { ALL capacity name }
    fields [quorate_cluster::budget::Usage] { refusals used waiting }
    items [quorate_cluster::gossip, quorate_node::gossip] { Datacenter Dismissals Encrypt Event Gossip GossipLan Heard
        Held KeyStep Keyring LOCATE Life Member Members Recent Secret Settings local_diagnosis locate_response
        locate_wan_response }
    all_fields [quorate_cluster::gossip::Datacenter] { identity name round_trip servers }
    members [quorate_cluster::gossip::Dismissals] { dismiss }
    all_fields [quorate_cluster::gossip::Encrypt] { accepts_plain connects_plain key keyring_file }
    all_fields [quorate_cluster::gossip::Event] { id name node payload service tag time }
    members [quorate_cluster::gossip::Gossip] { address change_keys cluster_changes coordinate coordinate_of datacenter
        datacenters diagnose dismiss dismissals events fire follow gave_up has_datacenters is_joining join keys leave
        members shutdown start start_wan start_with }
    all_fields [quorate_cluster::gossip::GossipLan] { gossip_interval gossip_nodes probe_interval probe_timeout
        retransmit_mult suspicion_mult }
    members [quorate_cluster::gossip::GossipLan] { WAN }
    members [quorate_cluster::gossip::Heard] { follow hear next_time written }
    all_variants [quorate_cluster::gossip::KeyStep] { Install Remove Use }
    members [quorate_cluster::gossip::Keyring] { export forget_unproven guard import merge open }
    all_variants [quorate_cluster::gossip::Life] { Alive Failed Left Unknown }
    all_fields [quorate_cluster::gossip::Member] { address datacenter id life name server_port version }
    members [quorate_cluster::gossip::Member] { server }
    fields [quorate_cluster::gossip::Recent] { count events }
    all_fields [quorate_cluster::gossip::Secret] { 0 }
    all_fields [quorate_cluster::gossip::Settings] { advertise coordinates from interval join known listen most port
        reconnect rejoin }
    items [quorate_cluster::leader] { Alive Condition Granted Leader Left News Nodes Noted Question Renewed Report
        Settings ask authority leases versions }
    all_fields [quorate_cluster::leader::Alive] { 0 }
    all_fields [quorate_cluster::leader::Condition] { healthy last_contact last_term read_replica server since status }
    all_fields [quorate_cluster::leader::Granted] { 0 }
    members [quorate_cluster::leader::Leader] { leases shutdown start start_in_trust_domain }
    all_fields [quorate_cluster::leader::Left] { 0 }
    members [quorate_cluster::leader::News] { new }
    all_fields [quorate_cluster::leader::Nodes] { dismissals members }
    all_fields [quorate_cluster::leader::Noted] { }
    all_variants [quorate_cluster::leader::Question] { Alive EtcdLease Health Leases Place Renew RenewEtcd
        RenewZooKeeper }
    all_variants [quorate_cluster::leader::Renewed] { Alive Gone Refused }
    all_fields [quorate_cluster::leader::Report] { 0 }
    all_fields [quorate_cluster::leader::Settings] { autopilot founded history }
    items [quorate_cluster::leader::authority] { configuration configure cross_signed rotate settings signer }
    items [quorate_cluster::leader::leases] { Expiry Leases Renewal promised }
    all_fields [quorate_cluster::leader::leases::Expiry] { session term }
    members [quorate_cluster::leader::leases::Leases] { count decided expire follow learn left next renew term }
    unchecked_members [quorate_cluster::leader::leases::Leases] { lead }
    all_variants [quorate_cluster::leader::leases::Renewal] { Elsewhere Endless Gone Granted Refused Undecided }
    items [quorate_cluster::leader::versions] { version }
    items [quorate_cluster::limits, quorate_agent::limits, quorate_node::limits] { ACCEPT_PAUSE ADMISSION_WAIT
        ADMITTED_COMMANDS ALIVE_ANSWER ANSWER_BYTES APPENDS_IN_FLIGHT APPEND_BYTES APPEND_ENTRIES APPEND_WAIT
        BATCH_BYTES BUDGET_WAIT CALL_BACK CARD_TEXT CHECKPOINT_BLOCK_BYTES CHECKPOINT_CACHE_BYTES CHECKPOINT_INTERVAL
        CHECKPOINT_LOG_BYTES CHECKPOINT_OPEN_FILES CHECKPOINT_POLL CHECKPOINT_RETRY CHECKPOINT_SLACK CLOCK_RATE_PPM
        CLOCK_WARNING CONNECTION_ALLOWANCE_BYTES CONNECTION_QUEUE DIGEST_COMPLAINT DIGEST_MARKS DIGEST_STRIDE
        DNS_PORT_TRIES ELECTION EVENTS EVENT_BYTES EVENT_JUMP EXCHANGE_PERIOD EXCHANGE_WAIT EXPIRIES_IN_FLIGHT
        EXPIRY_RETRY FIRST_EXCHANGE FORWARD_RETRY FORWARD_WAIT FULL_DISK_RETRY GOSSIP_DATAGRAM GOSSIP_MEMBERS
        GOSSIP_PERIOD GOSSIP_PORT GREETING_MEMORY GREETING_PAUSE GREETING_WAIT HAND_OVER_WAIT HEALTH_DOUBT HEALTH_GAP
        HEALTH_POLL HEARTBEAT JOINED_AT_ONCE KEEP_LOG_BYTES KEYLESS_LOG_PAUSE KEYS KEYS_TOLD_AT_ONCE KEY_MARKS
        KNOWN_PAUSE LEADER_RETRY LEADER_WAIT LEASE_MARGIN LEAVE_REPEATS LEAVE_TRIES LOST MAX_LOG_BYTES MAX_SEGMENT_BYTES
        MAX_SERVERS MAX_STORE_WAITS MAX_WAITS MEASURED_IN_A_ROW MEASURED_OFTEN MEASURE_PERIOD MEMBERSHIP_RETRY
        MEMBERSHIP_WAIT MEMBERS_WAIT MEMBER_TEXT MIN_MEMORY OLD_KEY_GRACE PLACES_AT_ONCE PLACES_PERIOD PLACES_WAITING
        PREPARE_STEP_BYTES PROBE_PERIOD RAFT_MULTIPLIER READ_QUEUE READ_ROUND READ_WAIT RECALL_INTERVAL RECALL_KEEP
        RECALL_WAIT RECONCILE RECONNECT RESTORE_RETRY RIGHTS_TRIES ROOT_RENEWAL_SHARE ROUND_TRIP_WAIT RPC_ACCEPT_PAUSE
        RPC_BACKOFF_CAP RPC_BACKOFF_FIRST RPC_BODY RPC_CALLS RPC_CALL_BYTES RPC_CONNECT RPC_CONNECTIONS
        RPC_CONNECTIONS_PER_ADDRESS RPC_CONNECTIONS_PER_PEER RPC_COPIED_BODY RPC_ERROR_TEXT RPC_FILES RPC_FRAME
        RPC_HANDSHAKE RPC_HANDSHAKES RPC_IN_FLIGHT RPC_LINGER RPC_PING RPC_POOL RPC_QUEUE_BYTES RPC_QUEUE_FRAMES
        RPC_READ_BUFFER RPC_SILENCE RPC_STALL RPC_STRANGER_BYTES RPC_STRANGER_CALLS SEGMENT_BYTES SERVER_PORT
        SESSION_TTL_MIN SILENCE SMALL_FILE SMALL_REQUEST SNAPSHOT_CHUNK SNAPSHOT_INSTALL SNAPSHOT_WAIT SNAPSHOT_WINDOW
        SPARE_SEGMENTS SUSPICION SYNC_WARNING_INTERVAL UNCOUNTED_BYTES UNKNOWN_NODE_GRACE VERSION_POLL WAN_PORT
        WATCH_RECENT WATCH_SCAN WRITE_WAIT admitted_bytes }
    items [quorate_cluster::raft, quorate_node::raft] { Activity Checkpoints Cluster Contact Diagnostics Discovery
        Duties Figures Lag Member Observer Options Raft Records RetentionStats Roster Server Service SharedSettings View
        checkpoint_index read_id records recovery write_id }
    all_fields [quorate_cluster::raft::Activity] { candidacies commits elections_won }
    all_fields [quorate_cluster::raft::Checkpoints] { interval trailing }
    members [quorate_cluster::raft::Cluster] { expecting_restore id identity leave open supported_version supporting }
    all_fields [quorate_cluster::raft::Contact] { last_term server silence }
    fields [quorate_cluster::raft::Diagnostics] { checkpoints failed_calls failed_proposals log_syncs round_trips }
    all_fields [quorate_cluster::raft::Discovery] { addresses expect interval members most port rejoin }
    unchecked_members [quorate_cluster::raft::Duties] { answer }
    all_fields [quorate_cluster::raft::Figures] { appended_bytes applied checkpoint committed knows_leader last
        last_contact leads log_bytes state syncs term voters }
    variants [quorate_cluster::raft::Lag] { Behind Disk NoLeader SlowWrites }
    members [quorate_cluster::raft::Lag] { ALL is_stale label }
    all_fields [quorate_cluster::raft::Member] { address name }
    unchecked_members [quorate_cluster::raft::Observer] { applied concluded published }
    all_fields [quorate_cluster::raft::Options] { bootstrap checkpoints cluster copied discovery member multiplier
        read_replica }
    members [quorate_cluster::raft::Raft] { activity alive allow_rejoin ask change_votes cluster confirmed diagnostics
        enable_lease_reads failed figures go_on_with_copy hand_over has_stalled_writes heartbeat is_leader is_writable
        knows_leader lag lags last_contact leader leads_in leads_no_more_in leave linearizable log_time other_servers
        propose_in remove resignations retention_stats roles roster rpc_identity serve servers share_settings shutdown
        start stats step_down time versions view voters world_with_cluster_time }
    unchecked_members [quorate_cluster::raft::Raft] { propose wait_for_lag }
    fields [quorate_cluster::raft::Records] { refused }
    members [quorate_cluster::raft::Records] { committed }
    fields [quorate_cluster::raft::RetentionStats] { disk_bytes read_failures snapshots_sent }
    fields [quorate_cluster::raft::Roster] { servers }
    all_fields [quorate_cluster::raft::Server] { id last_index leader member voter }
    members [quorate_cluster::raft::Service] { open }
    fields [quorate_cluster::raft::View] { state }
    members [quorate_cluster::raft::View] { applied_index applied_term }
    items [quorate_cluster::raft::recovery, quorate_node::raft::recovery] { Election Outcome Peer Peers Survivor
        enter_cluster }
    members [quorate_cluster::raft::recovery::Election] { check_lost listen new outcome }
    all_variants [quorate_cluster::raft::recovery::Outcome] { Chosen Join }
    all_fields [quorate_cluster::raft::recovery::Peer] { address id non_voter }
    members [quorate_cluster::raft::recovery::Peers] { iter new parse to_json }
    members [quorate_cluster::raft::recovery::Survivor] { last load members recover state }
    items [quorate_cluster::rpc, quorate_node::rpc] { Admission Call CallKind Client Guard Identity Own Peer Pool
        Receiver Refusal Repeat RpcError Rules Sender Server Service StreamKind enroll enroll_pinned serve supersedes }
    all_fields [quorate_cluster::rpc::Admission] { other_clusters other_datacenters }
    unchecked_members [quorate_cluster::rpc::Call] { KIND Request Response decode_request decode_response encode_request
        encode_response }
    all_variants [quorate_cluster::rpc::CallKind] { Append Ask ClusterVersion Dns ExecuteQuery Greet HandOver Join
        ListKeys Locate LocateWan MemoryLimit PreVote Read ReadNode ReadNodeDelta Recall Recovery Remove ResolveToken
        Rights Role Servers SourcePosition SyncCatalog Transfer UpdateCoordinate Version Vote Write }
    members [quorate_cluster::rpc::CallKind] { admit from_number is_for_agents is_refused_as_unknown known_in number
        repeat since }
    members [quorate_cluster::rpc::Client] { call last_failure new stream }
    members [quorate_cluster::rpc::Guard] { admit_agents is_closed shown }
    unchecked_members [quorate_cluster::rpc::Guard] { change }
    all_fields [quorate_cluster::rpc::Identity] { cluster guard node }
    members [quorate_cluster::rpc::Identity] { cluster new with_admission }
    all_fields [quorate_cluster::rpc::Own] { certificates keyed_clients server_name verify_incoming verify_outgoing }
    all_fields [quorate_cluster::rpc::Peer] { address cluster node server }
    members [quorate_cluster::rpc::Pool] { clear get new }
    members [quorate_cluster::rpc::Receiver] { receive }
    all_variants [quorate_cluster::rpc::Refusal] { Open TooManyConnections Version WrongCluster WrongNode }
    unchecked_all_fields [quorate_cluster::rpc::Refusal::Version] { client server }
    unchecked_all_fields [quorate_cluster::rpc::Refusal::WrongCluster] { client server }
    unchecked_all_fields [quorate_cluster::rpc::Refusal::WrongNode] { is wanted }
    all_variants [quorate_cluster::rpc::Repeat] { Always Never WithId }
    all_variants [quorate_cluster::rpc::RpcError] { Answered NotSent Refused TimedOut TooLarge Unknown }
    members [quorate_cluster::rpc::RpcError] { nothing_was_done }
    unchecked_all_fields [quorate_cluster::rpc::RpcError::NotSent] { peer reason }
    unchecked_all_fields [quorate_cluster::rpc::RpcError::Refused] { peer reason }
    unchecked_all_fields [quorate_cluster::rpc::RpcError::TimedOut] { after peer sent }
    unchecked_all_fields [quorate_cluster::rpc::RpcError::Unknown] { peer reason }
    all_fields [quorate_cluster::rpc::Rules] { accepts_plain connects_plain keys own }
    members [quorate_cluster::rpc::Sender] { end send }
    fields [quorate_cluster::rpc::Server] { addr }
    members [quorate_cluster::rpc::Server] { close shutdown }
    unchecked_members [quorate_cluster::rpc::Service] { call call_world disconnected enroll enroll_from is_member stream
        stream_world superseded }
    all_variants [quorate_cluster::rpc::StreamKind] { Append Http Replica Snapshot }
    members [quorate_cluster::rpc::StreamKind] { admit from_number number repeat since }
    items [quorate_cluster::storage, quorate_node::storage] { CURE CheckpointStore Wal checkpoint lock original small
        wal }
    unchecked_members [quorate_cluster::storage::CheckpointStore] { compact disk_bytes failures install load meta space
        write }
    members [quorate_cluster::storage::Wal] { append appended_bytes bytes close committed durable entries exists failed
        failure index_keeping last open purge purged save_committed save_vote segment_bytes syncs truncate_after vote
        writable }
    items [quorate_cluster::storage::checkpoint, quorate_node::storage::checkpoint] { CheckpointRow CheckpointStore
        FjallCheckpoint MemoryCheckpoint Rows }
    all_fields [quorate_cluster::storage::checkpoint::CheckpointRow] { key row table }
    members [quorate_cluster::storage::checkpoint::FjallCheckpoint] { open }
    members [quorate_cluster::storage::checkpoint::MemoryCheckpoint] { new }
    unchecked_members [quorate_cluster::storage::checkpoint::Rows] { each }
    items [quorate_cluster::storage::original, quorate_node::storage::original] { file is_copy mark }
    items [quorate_cluster::storage::small, quorate_node::storage::small] { read replace }
    items [quorate_cluster::storage::wal, quorate_node::storage::wal] { Done Durable EntryKind LogEntry Position Vote
        Wal }
    all_fields [quorate_cluster::storage::wal::Durable] { batch last vote }
    all_variants [quorate_cluster::storage::wal::EntryKind] { Blank Command Membership }
    all_fields [quorate_cluster::storage::wal::LogEntry] { at bytes kind }
    all_fields [quorate_cluster::storage::wal::Position] { index term }
    all_fields [quorate_cluster::storage::wal::Vote] { candidate committed term }
    items [quorate_cluster::store, quorate_node::store] { AccessError Alive Answer AuthorizedStore AuthorizedStream
        Backup Caller CallerGroup Condition Confirm Consistency Event Figures Forgotten Found ReadOptions Scope Server
        Settings Store Stream WatchIndex WriteError WriteOptions etcd zookeeper }
    all_variants [quorate_cluster::store::AccessError] { Denied Failed UnknownToken }
    all_fields [quorate_cluster::store::Alive] { id lease row }
    unchecked_all_fields [quorate_cluster::store::Answer] { consistency epoch index known_leader last_contact value }
    unchecked_members [quorate_cluster::store::Answer] { map }
    members [quorate_cluster::store::AuthorizedStore] { access authorize authorizer_here catch_up catch_up_with_primary
        client commit commit_typed create_session create_session_typed dry_run dry_run_typed enforces has_recovery_token
        is_authorized_since knows_token lacks_acl_state lock lock_typed may_enforce needs_primary past read_users
        refused_parts remembering renew_session require_acl_state resolve_in_primary stamp start stream sync sync_typed
        unchecked update_coordinate user wait_for_acl wait_for_token warn_if_read_is_exempt write write_catalog
        write_catalog_typed write_staged write_typed write_with write_with_typed }
    unchecked_members [quorate_cluster::store::AuthorizedStore] { glance read run_parser }
    members [quorate_cluster::store::AuthorizedStream] { changed is_over position ready }
    all_fields [quorate_cluster::store::Backup] { origin state }
    members [quorate_cluster::store::Caller] { address agent client confirming datacenter filtered is_agent needing
        syncing_agent token unknown_token_reporter with_users }
    members [quorate_cluster::store::CallerGroup] { changes join leave new outdated }
    all_variants [quorate_cluster::store::Confirm] { Always AtStart IfPossible }
    all_variants [quorate_cluster::store::Consistency] { Consistent Default Stale }
    all_variants [quorate_cluster::store::Event] { Bookmark Changes Gone Restored }
    unchecked_all_fields [quorate_cluster::store::Event::Changes] { changes revision }
    unchecked_all_fields [quorate_cluster::store::Event::Gone] { after forgotten }
    unchecked_all_fields [quorate_cluster::store::Event::Restored] { after epoch forgotten }
    all_fields [quorate_cluster::store::Figures] { catalog index keys leases lock_waiters raft sessions waiting }
    all_fields [quorate_cluster::store::Forgotten] { oldest }
    unchecked_all_fields [quorate_cluster::store::Found] { index value }
    all_fields [quorate_cluster::store::ReadOptions] { consistency index max_stale wait }
    all_variants [quorate_cluster::store::Scope] { Key Prefix }
    members [quorate_cluster::store::Scope] { subject }
    all_fields [quorate_cluster::store::Settings] { default_query_time max_query_time session_ttl_min }
    members [quorate_cluster::store::Store] { activity applied awaits_restore backup changes_between cluster_id
        create_session entries figures hand_over health identity knows_leader last_change leader leads leases member
        members new node past peers place query_time raft remembering remove_server renew_session report_restore_wait
        require_data restore restore_capacity servers servers_stricter_than setting_conflicts skip_restore stats stream
        supported_versions throttle_bulk_write unchanged_between version world write_if_effective }
    unchecked_members [quorate_cluster::store::Store] { glance glance_as here lock read write write_typed }
    members [quorate_cluster::store::Stream] { changed is_over position ready }
    members [quorate_cluster::store::WatchIndex] { remembering }
    all_variants [quorate_cluster::store::WriteError] { Failed Refused RightsChanged }
    unchecked_members [quorate_cluster::store::WriteError] { untyped }
    all_fields [quorate_cluster::store::WriteOptions] { expire message }
    items [quorate_cluster::store::etcd, quorate_node::store::etcd] { Batch Candidate EtcdError EtcdStore Hashed Leader
        LeaseStatus Observer Transacted Turn Watch }
    all_variants [quorate_cluster::store::etcd::Batch] { Compacted Events }
    unchecked_all_fields [quorate_cluster::store::etcd::Batch::Events] { events is_complete }
    fields [quorate_cluster::store::etcd::Candidate] { created key }
    all_variants [quorate_cluster::store::etcd::EtcdError] { Access Invalid Refused }
    members [quorate_cluster::store::etcd::EtcdStore] { advance authorized change_users enqueue enqueue_typed evict
        grant grant_typed hash lease leases max_operations new next_leader observe renew resign resign_typed scan
        transact transact_charged transact_charged_typed update update_typed wait_for_turn wait_for_turn_typed watch
        with_max_operations withdraw write write_typed }
    fields [quorate_cluster::store::etcd::Hashed] { compacted hash revision }
    fields [quorate_cluster::store::etcd::Leader] { key revision row }
    all_fields [quorate_cluster::store::etcd::LeaseStatus] { keys lease left }
    all_fields [quorate_cluster::store::etcd::Transacted] { results revision }
    all_variants [quorate_cluster::store::etcd::Turn] { Deleted Granted Lost }
    members [quorate_cluster::store::etcd::Watch] { is_ahead_of wakes }
    items [quorate_cluster::store::zookeeper, quorate_node::store::zookeeper] { Client Ended Found Lease Query Read
        Resumed Rights Session Watches ZooKeeperStore reap }
    all_fields [quorate_cluster::store::zookeeper::Client] { account caller credentials }
    all_variants [quorate_cluster::store::zookeeper::Ended] { NoLeader Session Silent }
    all_variants [quorate_cluster::store::zookeeper::Found] { Acl Children Count Data Paths Stat }
    members [quorate_cluster::store::zookeeper::Lease] { authorize_or_condemn hear is_valid keep release set_caller
        timeout valid }
    all_variants [quorate_cluster::store::zookeeper::Query] { Acl Children Data Descendants Ephemerals Exists }
    all_fields [quorate_cluster::store::zookeeper::Read] { path query watch }
    all_fields [quorate_cluster::store::zookeeper::Resumed] { children data missing persistent recursive zxid }
    members [quorate_cluster::store::zookeeper::Rights] { is_listed is_superuser of }
    fields [quorate_cluster::store::zookeeper::Session] { client }
    members [quorate_cluster::store::zookeeper::Session] { add_watch events find_watch has_events is_provisional
        knows_token read refresh resume_watches retry_watches settle_watches write }
    members [quorate_cluster::store::zookeeper::Watches] { ANY CHILDREN DATA PERSISTENT RECURSIVE }
    members [quorate_cluster::store::zookeeper::ZooKeeperStore] { authorized connect may_inspect new visible_ephemerals
        watched_paths watches watching_connections }
    items [quorate_cluster::validation] { check check_schema decode_text }
}
