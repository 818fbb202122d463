//! The released names of all other modules.

released! {
    items quorate { access agent api archive carry cli client codec config coordinate dns error exec filter gossip hcl
        http identity leader limits meter node queries raft registration rights rpc seats secret shown state storage
        store sync telemetry tls ui watches world }
    items quorate::access { AccessControl DownPolicy Named Purpose RESET TOKENS Tokens UnknownToken founded has_reset
        manager permit refused_parts reset }
    items quorate::agent { Agent Cluster Defined Distant Events local pattern probe }
    items quorate::agent::local { Due Item Kept Local NODE_MAINTENANCE OwnCheck OwnService Refused SERVICE_MAINTENANCE
        Source What }
    items quorate::agent::probe { Found Probe Target Tls Unended look run }
    items quorate::archive { Archive Configuration Meta Origin Own Server Share read write }
    items quorate::carry { AGENT Age AnswerCache CLIENT Carrier Content Data ELSEWHERE ITSELF STREAM SharedQueries
        Streams }
    items quorate::cli { agent main }
    items quorate::cli::agent { Agent flags run }
    items quorate::cli::agent::flags { AgentFlags format }
    items quorate::codec { CodecError Grown MAX_SEALED Stored decode_body open seal }
    items quorate::config { Acl Addresses AuditLog Autopilot Certificates CheckRules Checkpoints Config Dns Encrypt
        FlagValue Flags HttpRules Join Limits LogLevel Performance Ports Rates RecursorStrategy Secret Soa Tls Ui keys
        log_level raw services_in }
    items quorate::config::keys { Fate Key Kind all asks_for_nothing find nearest }
    items quorate::config::raw { Format Layer parts }
    items quorate::coordinate { Coordinate DIMENSIONS }
    items quorate::dns { CALL Server look serve }
    items quorate::error { Error Result nearest_of }
    items quorate::exec { Exec serve }
    items quorate::filter { Error Filter Selected }
    items quorate::hcl { parse }
    items quorate::http { Ask Carried HttpConfig Rates Secure Served Server parameters remote_rights routes serve }
    items quorate::http::parameters { BELOW CACHED COMMON FAILING FILTER FORMAT FRESH Kind MAINTENANCE NEAR NODE_META
        NOTE PART Parameter SEGMENT SESSION TAG UNDER WAIT duration flag number text texts }
    items quorate::http::remote_rights { CALL }
    items quorate::http::routes { Access By Content Right Route all }
    items quorate::identity { Identity VERSION }
    items quorate::limits { ACCEPT_PAUSE ACTIVITY_INTERVAL ACTIVITY_MOMENTS ADMISSION_WAIT ADMITTED_COMMANDS AGENT_ITEMS
        ALIVE_ANSWER APPENDS_IN_FLIGHT APPEND_BYTES APPEND_ENTRIES APPEND_WAIT AUDIT_BYTES AUDIT_FILES AUDIT_LINES
        BATCH_BYTES BENCH_PATIENCE BENCH_RECONNECT BENCH_VERIFY BODY_TIMEOUT BOOKMARK_INTERVAL CALL_BACK CARD_TEXT
        CARRIED_AT_ONCE CARRIED_BODY CARRIED_WINDOW CHECKPOINT_BLOCK_BYTES CHECKPOINT_CACHE_BYTES CHECKPOINT_INTERVAL
        CHECKPOINT_LOG_BYTES CHECKPOINT_OPEN_FILES CHECKPOINT_POLL CHECKPOINT_RETRY CHECK_OUTPUT CLIENT_CAUSE
        CLIENT_CONNECT CLIENT_PATIENCE CLIENT_REPLY CLOCK_RATE_PPM COMMANDS COMMAND_KILLED COMMAND_PRINTS
        COMMAND_TIMEOUT DEFAULT_QUERY_TIME DEREGISTER_MIN DIGEST_COMPLAINT DIGEST_MARKS DIGEST_STRIDE DNS_ALIASES
        DNS_ALIAS_RECORDS DNS_ALIAS_STEPS DNS_CONNECTIONS DNS_CONNECTIONS_PER_CLIENT DNS_DATAGRAM DNS_DATAGRAM_RECORDS
        DNS_FILES DNS_IDLE DNS_LOOK DNS_NAME_SERVERS DNS_PENDING DNS_PORT_TRIES DNS_QUESTION DRAIN_BYTES DRAIN_TIME
        DUE_DELAYS DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS ELECTION EVENTS EVENT_BYTES EVENT_JUMP EXCHANGE_PERIOD
        EXCHANGE_WAIT EXECS EXEC_CHUNK EXEC_HEARTBEAT_MAX EXEC_HEARTBEAT_MIN EXEC_MOMENT EXEC_OUTPUT EXEC_PATIENCE
        EXPIRIES_IN_FLIGHT EXPIRY_RETRY FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS FILTER_TEXT
        FIRST_EXCHANGE FIRST_PROBE FLAPPING FLAPS FOLLOW_INTERVAL FOREIGN_JUMP FORWARD_RETRY FORWARD_WAIT
        FULL_DISK_RETRY GOSSIP_DATAGRAM GOSSIP_MEMBERS GOSSIP_PERIOD GOSSIP_PORT GREETING_MEMORY GREETING_PAUSE
        GREETING_WAIT GZIP_MIN HANDLER_OUTPUT HANDLER_PATIENCE HAND_OVER_WAIT HEAD_TIMEOUT HEALTH_DOUBT HEALTH_GAP
        HEALTH_POLL HEARTBEAT HELD_ANSWERS HELD_WAIT HISTORY_BYTES HISTORY_OVERHEAD HISTORY_REVISIONS HTTPS_HANDSHAKE
        HTTP_CONNECTIONS HTTP_CONNECTIONS_PER_CLIENT HTTP_FILES IDLE_TIMEOUT JOINED_AT_ONCE KEEP_LOG_BYTES KEPT_AGAIN
        KEPT_ANSWER KEPT_ANSWERS KEPT_ANSWERS_KIB KEPT_LOOK KEPT_UNASKED KEYLESS_LOG_PAUSE KEYS KEYS_TOLD_AT_ONCE
        KEY_MARKS KIB KNOWN_PAUSE LAST_CONTACT_THRESHOLD LATE_MIN LEADER_RETRY LEADER_WAIT LEASE_MARGIN LEASE_PARTS
        LEAST_HEIGHT LEAST_MOVE LEAVE_REPEATS LEAVE_TRIES LEAVE_WAIT LIBRARY_LOG_PAUSE LIST_CHUNK LOCK_FAREWELL
        LOCK_GONE_POLL LOCK_KILL_MARGIN LOCK_RETRY LOCK_STOP LOCK_TTL LOCK_TURN LOG_READERS LOG_READER_LINES LOG_SILENCE
        LOOK_INTERVAL LOOK_PAUSE LOST MAX_ACL_LINKS MAX_ACL_NAME MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META
        MAX_BENCH_CLIENTS MAX_BENCH_KEYS MAX_BODY MAX_CHECKPOINT_KEY MAX_CHECK_OUTPUT MAX_CONFIG_FILE MAX_CONFIG_FILES
        MAX_DATAGRAM MAX_ENTRY MAX_HEAD MAX_HISTORY_BYTES MAX_HISTORY_REVISIONS MAX_INCARNATIONS MAX_INPUT MAX_KEY
        MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_LOG_BYTES MAX_MESH MAX_META_KEY MAX_META_VALUE MAX_NAME MAX_NODE_ANSWER
        MAX_PAGE MAX_PAIRS MAX_PARAMETERS MAX_POLICY MAX_PREPARED_QUERY MAX_QUERY_TIME MAX_RESTORE MAX_REVISION MAX_ROOT
        MAX_SECRET MAX_SEGMENT_BYTES MAX_SERVERS MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_SNAPSHOT_UPLOAD MAX_TOMBSTONES
        MAX_TRAILING_LOGS MAX_TXN_ANSWER MAX_TXN_OPERATIONS MAX_TXN_RESULTS MAX_VALUE MAX_VALUE_CEILING MAX_WAITERS
        MAX_WAITS MEASURED_IN_A_ROW MEASURED_OFTEN MEASURE_PERIOD MEMBERSHIP_RETRY MEMBERSHIP_WAIT MEMBERS_WAIT
        MEMBER_TEXT MIB MIN_SEGMENT_BYTES OLD_KEY_GRACE OPEN_REQUESTS OUTPUT_INTERVAL PAGE_FILE PEM_FILE PLACES_AT_ONCE
        PLACES_PERIOD PLACES_TOLD PLACES_WAITING PREPARE_STEP_BYTES PROBES PROBE_ANSWER PROBE_INTERVAL_MIN PROBE_PERIOD
        PROBE_REDIRECTS PROBE_REFUSAL PROBE_TIMEOUT RAFT_MULTIPLIER RATED_CLIENTS READ_QUEUE READ_ROUND READ_WAIT
        REAP_INTERVAL RECALL_INTERVAL RECALL_KEEP RECALL_WAIT RECONCILE RECONNECT RECURSOR_TIMEOUT REFUSAL_TIME
        REFUSED_AGAIN REGISTRATIONS_ROOM RENDERED_BODIES RENDERED_BYTES REQUEST_MEMORY RESOLVE_WAIT RESTORE_PART
        RESTORE_PATIENCE RESTORE_RETRY RIGHTS_KEPT RIGHTS_TRIES ROOT_LEEWAY ROOT_LIFE ROUND_TRIP_WAIT RPC_ACCEPT_PAUSE
        RPC_BACKOFF_CAP RPC_BACKOFF_FIRST RPC_BODY RPC_CALLS RPC_CALL_BYTES RPC_CONNECT RPC_CONNECTIONS
        RPC_CONNECTIONS_PER_ADDRESS RPC_CONNECTIONS_PER_PEER RPC_COPIED_BODY RPC_ERROR_TEXT RPC_FILES RPC_FRAME
        RPC_HANDSHAKE RPC_HANDSHAKES RPC_IN_FLIGHT RPC_LINGER RPC_PING RPC_POOL RPC_QUEUE_BYTES RPC_QUEUE_FRAMES
        RPC_READ_BUFFER RPC_SILENCE RPC_STALL RPC_STRANGER_BYTES RPC_STRANGER_CALLS SEAL_PATIENCE SEGMENT_BYTES
        SESSION_TTL_MIN SHUTDOWN_GRACE SILENCE SMALL_FILE SNAPSHOT_CHUNK SNAPSHOT_INSTALL SNAPSHOT_TIME SNAPSHOT_TURN
        SNAPSHOT_WAIT SNAPSHOT_WINDOW SPARE_SEGMENTS STABILIZATION_TIME STATES_INTERVAL STATUS_CHANGES STREAM_LINE
        STREAM_RETRY STREAM_RETRY_CAP STREAM_SILENCE SUMMARY_NAMES SUMMARY_OUTPUT SUMMARY_ROWS SUSPICION TELL_AGAIN
        TELL_PLACE TELL_PLACE_ANYWAY TOKEN_LIFE_MIN TOLD_AT_ONCE TOLD_WAIT TOMBSTONE_TTL UNKNOWN_NODE_GRACE UPLOAD_RATE
        VERSION_POLL WAIT_JITTER_FRACTION WATCHES WATCH_PROGRAM WATCH_RECENT WATCH_RETRY WATCH_RETRY_CAP WATCH_WAIT
        WORST_ESTIMATE WRITE_WAIT admitted_bytes }
    items quorate::meter { Measured Meter }
    items quorate::node { Ask Event Node OpenCheckpoint check start start_with }
    items quorate::queries { checked find id near resolve shown ttl }
    items quorate::queries::near { Asking CLIENT sort }
    items quorate::registration { check node registration service }
    items quorate::rights { Access Bearer Denied Resource Rights Rules }
    items quorate::seats { Admission Seat Seats affordable }
    items quorate::secret { Secret }
    items quorate::shown { all answers_for catalog_service check check_on instance is_native node service service_entry
        session status status_named }
    items quorate::sync { Mutex MutexGuard Notify PoisonError }
    items quorate::telemetry { audit log readers }
    items quorate::telemetry::audit { Audit Record }
    items quorate::telemetry::log { Logs level level_named logger timestamp }
    items quorate::telemetry::readers { Reader }
    items quorate::ui { File Ui }
    items quorate::watches { Watch Watches plan query read }
    items quorate::watches::plan { FLAG KEY Kind Plan Question Target }
    items quorate::watches::query { Failed News Query }
    items quorate::access::Purpose { Default Agent Recovery Registration Dns Replication }
    members quorate::access::Purpose { named }
    members quorate::access::Tokens { open get for_names configure give }
    items quorate::access::DownPolicy { Allow Deny Extend }
    fields quorate::access::AccessControl { key_lists }
    members quorate::access::AccessControl { new off is_on rights }
    items quorate::agent::local::Refused { Invalid Missing Denied }
    members quorate::agent::local::Refused { text }
    items quorate::agent::local::Source { Program Configuration }
    items quorate::agent::local::Item { Node Service Check }
    items quorate::agent::local::Kept { Service Check }
    members quorate::agent::local::Kept { item }
    fields quorate::agent::local::OwnService { service definition source }
    fields quorate::agent::local::OwnCheck { check definition source }
    fields quorate::agent::local::Due { id run what }
    items quorate::agent::local::What { Probe Follow }
    members quorate::agent::local::Local { unkept kept all_kept tell is_unsent next_unsent unsent new rules services
        service checks check changes checks_of register register_check deregister deregister_check report maintain
        reload next_due due found reap turns flaps states remember retag }
    items quorate::agent::probe::Unended { Late Failed }
    fields quorate::agent::probe::Found { status output }
    fields quorate::agent::probe::Probe { target interval timeout output }
    items quorate::agent::probe::Target { Http Tcp Udp Grpc H2Ping Command Docker OsService }
    members quorate::agent::probe::Target { kind runs_program }
    fields quorate::agent::probe::Tls { server_name skip_verify }
    members quorate::agent::Distant { new }
    fields quorate::agent::Defined { rules services checks certificates }
    members quorate::agent::Defined { check }
    members quorate::agent::Agent { start register register_check deregister deregister_check report maintain reload
        changed events shutdown }
    fields quorate::archive::Origin { cluster index term servers }
    fields quorate::archive::Meta { version id index term peers configuration configuration_index size own }
    fields quorate::archive::Configuration { servers }
    fields quorate::archive::Server { suffrage id address }
    fields quorate::archive::Own { format cluster revision epoch }
    fields quorate::archive::Archive { meta chunks state }
    members quorate::archive::Archive { kinds keys }
    fields quorate::archive::Share { name count size }
    members quorate::carry::Age { asked }
    members quorate::carry::AnswerCache { new ask }
    members quorate::carry::SharedQueries { ask }
    members quorate::carry::Streams { finish }
    members quorate::carry::Carrier { new send servers call }
    items quorate::carry::Data { Here Elsewhere }
    items quorate::carry::Content { Whole Once }
    members quorate::carry::Content { nothing }
    fields quorate::codec::Grown { name until fields }
    items quorate::codec::CodecError { Version Checksum Decode Unknown TooLarge }
    fields quorate::config::keys::Key { path kind fate }
    items quorate::config::keys::Kind { Bool Number Text Duration Texts Labels Durations Services Checks Watches Section
        Any }
    members quorate::config::keys::Kind { fits wanted }
    items quorate::config::keys::Fate { Used Moot Idle Also Old }
    items quorate::config::raw::Format { Json Hcl }
    members quorate::config::raw::Format { of_name }
    fields quorate::config::raw::Layer { source tree }
    members quorate::config::raw::Layer { of_flag parse check }
    fields quorate::config::Acl { enabled default_policy down_policy key_lists persist token_ttl initial_management
        tokens }
    fields quorate::config::AuditLog { path bytes age files }
    fields quorate::config::Certificates { ca_file ca_path cert_file key_file verify_incoming verify_outgoing
        verify_server_hostname newest }
    fields quorate::config::Tls { https internal_rpc keyed_clients for_checks }
    fields quorate::config::Dns { domain alt_domain recursors recursor_strategy recursor_timeout allow_stale max_stale
        node_ttl service_ttls only_passing enable_truncate udp_answer_limit a_record_limit disable_compression
        node_meta_txt soa }
    members quorate::config::Dns { service_ttl }
    items quorate::config::RecursorStrategy { Sequential Random }
    fields quorate::config::Soa { refresh retry expire min_ttl }
    fields quorate::config::Addresses { http https dns }
    fields quorate::config::Autopilot { cleanup_dead_servers last_contact_threshold max_trailing_logs min_quorum
        server_stabilization_time }
    fields quorate::config::CheckRules { local_scripts remote_scripts output discard_output output_interval }
    fields quorate::config::Checkpoints { interval trailing }
    fields quorate::config::Config { dev node_name node_id node_meta datacenter data_dir server bootstrap
        bootstrap_expect read_replica autopilot bind_addr client_addr addresses ports acl audit tls dns limits http
        default_query_time max_query_time discovery_max_stale session_ttl_min log_level log_json enable_debug
        performance checkpoints log_segment_bytes history pretty_json ui pid_file join encrypt require_auth
        leave_on_terminate skip_leave_on_interrupt coordinates remote_exec services checks watches check_rules warnings
        }
    members quorate::config::Config { http_addrs https_addrs dns_addrs advertise_addr is_live take_over changed_keys
        load }
    fields quorate::config::Encrypt { key accepts_plain connects_plain keyring_file }
    fields quorate::config::HttpRules { closed writers headers cached }
    fields quorate::config::Join { retry_join retry_interval retry_max start_join rejoin_after_leave reconnect from }
    fields quorate::config::Limits { http_max_conns_per_client sessions_per_client kv_max_value_size txn_max_req_len
        https_handshake_timeout requests }
    items quorate::config::LogLevel { Trace Debug Info Warn Error }
    fields quorate::config::Performance { raft_multiplier }
    fields quorate::config::Ports { http https dns grpc grpc_tls serf_lan serf_wan server }
    fields quorate::config::Rates { read write permissive }
    fields quorate::config::Ui { content_path dir }
    fields quorate::config::Flags { dev paths format lists scalars hcl }
    fields quorate::config::FlagValue { flag key value }
    fields quorate::coordinate::Coordinate { point height adjustment error }
    members quorate::coordinate::Coordinate { check round_trip apart across has_moved }
    members quorate::dns::Server { addrs configure shutdown }
    items quorate::error::Error { Request TooLarge Retry Busy Unknown Operator Bug }
    members quorate::error::Error { is_deterministic may_pass }
    fields quorate::http::parameters::Parameter { name kind docs }
    items quorate::http::parameters::Kind { Flag Number Text Texts Duration }
    items quorate::http::routes::Access { Deny Read List Write }
    members quorate::http::routes::Access { name }
    items quorate::http::routes::By { Node Server Leader }
    items quorate::http::routes::Content { Nothing Json Bytes }
    items quorate::http::routes::Right { Key Session Node Service Query Agent Event Operator Acl Keyring EachOperation
        Everything }
    fields quorate::http::routes::Route { method path docs parameters body needs by }
    members quorate::http::routes::Route { declares shown }
    fields quorate::http::Rates { read write permissive }
    members quorate::http::Carried { answer rights }
    members quorate::http::Server { addrs secure_addrs rename shutdown }
    fields quorate::http::HttpConfig { listen secure handshake max_value max_body connections_per_client
        sessions_per_client discovery_max_stale pretty data_dir default_acl_policy tokens closed rates writers headers
        cached ui domain dns_port coordinates }
    fields quorate::http::Secure { listen acceptor }
    items quorate::http::Ask { Reload Leave Logs }
    fields quorate::http::Served { world identity data gossip agent access tokens asks dns audit }
    fields quorate::identity::Identity { id name datacenter server advertise server_port version }
    members quorate::meter::Meter { add read }
    fields quorate::meter::Measured { times took }
    members quorate::node::Node { node_id http_addrs https_addrs dns_addrs rpc_addr gossip_addr store next stopped
        reload leave shutdown }
    items quorate::node::Event { Failed Asked }
    fields quorate::queries::near::Asking { agent client }
    members quorate::rights::Rules { parse one beginning join about least_below }
    items quorate::rights::Resource { Acl Agent Event Key Keyring Node Operator Query Service Session }
    members quorate::rights::Resource { ALL name has_names }
    items quorate::rights::Bearer { Anonymous Token Recovery Agent }
    members quorate::rights::Rights { new everything bearer }
    members quorate::seats::Seats { new admit }
    items quorate::seats::Admission { Granted ClientFull Full }
    fields quorate::telemetry::audit::Record { time accessor client agent method path status took_ms }
    members quorate::telemetry::audit::Audit { start note }
    members quorate::telemetry::log::Logs { set_level read }
    members quorate::telemetry::readers::Reader { next silence }
    members quorate::ui::Ui { new path file }
    fields quorate::ui::File { kind content }
    items quorate::watches::plan::Kind { Key KeyPrefix Services Nodes Service Checks Events Event }
    members quorate::watches::plan::Target { plan }
    items quorate::watches::plan::Plan { Query Events }
    fields quorate::watches::plan::Question { path kind }
    members quorate::watches::query::Query { new next }
    fields quorate::watches::query::News { index result json }
    fields quorate::watches::query::Failed { error pause hopeless }
    members quorate::watches::Watches { new run }
}
