//! The released names of the crate `quorate`.

released! {
    items [quorate] { access agent api archive carry cli client codec config coordinate dns error exec filter gossip hcl
        http identity import leader limits meter node queries raft registration rights rpc seats secret shown state
        storage store sync telemetry tls ui watches world }
    items [quorate::access] { AccessControl DownPolicy Named Purpose RESET TOKENS Tokens UnknownToken founded has_reset
        manager permit refused_parts reset }
    members [quorate::access::Tokens] { configure for_names get give open }
    items [quorate::agent] { Agent Cluster Defined Distant Events local pattern probe }
    members [quorate::agent::Agent] { changed deregister deregister_check events maintain register register_check reload
        report shutdown start }
    fields [quorate::agent::Defined] { certificates checks rules services }
    members [quorate::agent::Defined] { check }
    members [quorate::agent::Distant] { new }
    items [quorate::agent::local] { Due Item Kept Local NODE_MAINTENANCE OwnCheck OwnService Refused SERVICE_MAINTENANCE
        Source What }
    fields [quorate::agent::local::Due] { id run what }
    items [quorate::agent::local::Item] { Check Node Service }
    items [quorate::agent::local::Kept] { Check Service }
    members [quorate::agent::local::Kept] { item }
    members [quorate::agent::local::Local] { all_kept changes check checks checks_of deregister deregister_check due flaps
        found is_unsent kept maintain new next_due next_unsent reap register register_check reload remember report retag
        rules service services states tell turns unkept unsent }
    fields [quorate::agent::local::OwnCheck] { check definition source }
    fields [quorate::agent::local::OwnService] { definition service source }
    items [quorate::agent::local::Refused] { Denied Invalid Missing }
    members [quorate::agent::local::Refused] { text }
    items [quorate::agent::local::Source] { Configuration Program }
    items [quorate::agent::local::What] { Follow Probe }
    items [quorate::agent::probe] { Found Probe Target Tls Unended look run }
    fields [quorate::agent::probe::Found] { output status }
    fields [quorate::agent::probe::Probe] { interval output target timeout }
    items [quorate::agent::probe::Target] { Command Docker Grpc H2Ping Http OsService Tcp Udp }
    members [quorate::agent::probe::Target] { kind runs_program }
    fields [quorate::agent::probe::Tls] { server_name skip_verify }
    items [quorate::agent::probe::Unended] { Failed Late }
    items [quorate::carry] { AGENT Age AnswerCache CLIENT Carrier Content Data ELSEWHERE Forwarder ITSELF STREAM
        SharedQueries Streams }
    members [quorate::carry::Age] { asked }
    members [quorate::carry::AnswerCache] { ask new }
    members [quorate::carry::Carrier] { call new send servers }
    items [quorate::carry::Content] { Once Whole }
    members [quorate::carry::Content] { nothing }
    items [quorate::carry::Data] { Elsewhere Here }
    members [quorate::carry::SharedQueries] { ask }
    members [quorate::carry::Streams] { finish }
    items [quorate::cli] { agent main }
    items [quorate::cli::agent] { Agent flags run }
    items [quorate::cli::agent::flags] { AgentFlags format }
    items [quorate::config] { Acl Addresses AuditLog Autopilot Certificates CheckRules Checkpoints Config Dns Encrypt
        FlagValue Flags HttpRules Join Limits LogLevel Performance Ports Rates RecursorStrategy Secret Soa Tls Ui keys
        log_level raw services_in sockaddr }
    fields [quorate::config::Acl] { default_policy down_policy enabled initial_management key_lists persist token_ttl
        tokens }
    fields [quorate::config::Addresses] { dns http https }
    fields [quorate::config::AuditLog] { age bytes files path }
    fields [quorate::config::Autopilot] { cleanup_dead_servers last_contact_threshold max_trailing_logs min_quorum
        server_stabilization_time }
    fields [quorate::config::Certificates] { ca_file ca_path cert_file key_file newest verify_incoming verify_outgoing
        verify_server_hostname }
    fields [quorate::config::CheckRules] { discard_output local_scripts output output_interval remote_scripts }
    fields [quorate::config::Checkpoints] { interval trailing }
    fields [quorate::config::Config] { acl addresses audit autopilot bind_addr bootstrap bootstrap_expect check_rules
        checkpoints checks client_addr coordinates data_dir datacenter default_query_time dev discovery_max_stale dns
        enable_debug encrypt history http join leave_on_terminate limits log_json log_level log_segment_bytes
        max_query_time node_id node_meta node_name performance pid_file ports pretty_json read_replica remote_exec
        require_auth server services session_ttl_min skip_leave_on_interrupt supported_version tls ui warnings watches }
    members [quorate::config::Config] { advertise_addr changed_keys dns_addrs http_addrs https_addrs is_live load
        take_over }
    fields [quorate::config::Dns] { a_record_limit allow_stale alt_domain disable_compression domain enable_truncate
        max_stale node_meta_txt node_ttl only_passing recursor_strategy recursor_timeout recursors service_ttls soa
        udp_answer_limit }
    members [quorate::config::Dns] { service_ttl }
    fields [quorate::config::FlagValue] { flag key value }
    fields [quorate::config::Flags] { dev format hcl lists paths scalars }
    fields [quorate::config::HttpRules] { cached closed headers writers }
    fields [quorate::config::Join] { from reconnect rejoin_after_leave retry_interval retry_join retry_max start_join }
    fields [quorate::config::Limits] { http_max_conns_per_client https_handshake_timeout kv_max_value_size requests
        sessions_per_client txn_max_req_len }
    items [quorate::config::LogLevel] { Debug Error Info Trace Warn }
    fields [quorate::config::Performance] { raft_multiplier }
    fields [quorate::config::Ports] { dns grpc grpc_tls http https serf_lan serf_wan server }
    fields [quorate::config::Rates] { permissive read write }
    items [quorate::config::RecursorStrategy] { Random Sequential }
    fields [quorate::config::Soa] { expire min_ttl refresh retry }
    fields [quorate::config::Tls] { for_checks https internal_rpc keyed_clients }
    fields [quorate::config::Ui] { content_path dir }
    items [quorate::config::keys] { Fate Key Kind all asks_for_nothing find nearest }
    items [quorate::config::keys::Fate] { Also Idle Moot Old Used }
    fields [quorate::config::keys::Key] { fate kind path }
    items [quorate::config::keys::Kind] { Any Bool Checks Duration Durations Labels Number Section Services Text Texts
        Watches }
    members [quorate::config::keys::Kind] { fits wanted }
    items [quorate::config::raw] { Format Layer parts }
    items [quorate::config::raw::Format] { Hcl Json }
    members [quorate::config::raw::Format] { of_name }
    fields [quorate::config::raw::Layer] { source tree }
    members [quorate::config::raw::Layer] { check of_flag parse }
    items [quorate::config::sockaddr] { expand }
    items [quorate::dns] { CALL Server look serve }
    members [quorate::dns::Server] { addrs configure shutdown }
    items [quorate::exec] { Exec serve }
    items [quorate::http] { Ask Carried HttpConfig Rates Secure Served Server parameters remote_rights routes serve }
    items [quorate::http::Ask] { Leave Logs Reload }
    members [quorate::http::Carried] { answer rights }
    fields [quorate::http::HttpConfig] { cached closed connections_per_client coordinates data_dir default_acl_policy
        discovery_max_stale dns_port domain handshake headers listen max_body max_value pretty rates secure
        sessions_per_client tokens ui writers }
    fields [quorate::http::Rates] { permissive read write }
    fields [quorate::http::Secure] { acceptor listen }
    fields [quorate::http::Served] { access agent asks audit data dns gossip identity tokens world }
    members [quorate::http::Server] { addrs rename secure_addrs shutdown }
    items [quorate::http::parameters] { BELOW CACHED COMMON FAILING FILTER FORMAT FRESH IN_MESH Kind MAINTENANCE NEAR
        NODE_META NOTE PART Parameter SEGMENT SESSION TAG UNDER WAIT duration flag number text texts }
    items [quorate::http::parameters::Kind] { Duration Flag Number Text Texts }
    fields [quorate::http::parameters::Parameter] { docs kind name }
    items [quorate::http::remote_rights] { CALL }
    items [quorate::http::routes] { Access By Content Right Route all }
    items [quorate::http::routes::By] { Leader Node Server }
    items [quorate::http::routes::Content] { Bytes Json Nothing }
    fields [quorate::http::routes::Route] { body by docs method needs parameters path }
    members [quorate::http::routes::Route] { declares shown }
    items [quorate::limits] { ACCEPT_PAUSE ACTIVITY_INTERVAL ACTIVITY_MOMENTS ADMISSION_WAIT ADMITTED_COMMANDS AGENT_ITEMS
        ALIVE_ANSWER APPENDS_IN_FLIGHT APPEND_BYTES APPEND_ENTRIES APPEND_WAIT AUDIT_BYTES AUDIT_FILES AUDIT_LINES
        BATCH_BYTES BENCH_PATIENCE BENCH_RECONNECT BENCH_VERIFY BODY_TIMEOUT BOOKMARK_INTERVAL CALL_BACK CARD_TEXT
        CARRIED_AT_ONCE CARRIED_BODY CARRIED_WINDOW CHECKPOINT_BLOCK_BYTES CHECKPOINT_CACHE_BYTES CHECKPOINT_INTERVAL
        CHECKPOINT_LOG_BYTES CHECKPOINT_OPEN_FILES CHECKPOINT_POLL CHECKPOINT_RETRY CHECKPOINT_SLACK CHECK_OUTPUT
        CLIENT_CAUSE CLIENT_CONNECT CLIENT_PATIENCE CLIENT_REPLY CLOCK_RATE_PPM COMMANDS COMMAND_KILLED COMMAND_PRINTS
        COMMAND_TIMEOUT COMPILED_RULES_BYTES DEFAULT_QUERY_TIME DEFAULT_QUOTA DEREGISTER_MIN DIGEST_COMPLAINT
        DIGEST_MARKS DIGEST_STRIDE DNS_ALIASES DNS_ALIAS_RECORDS DNS_ALIAS_STEPS DNS_CONNECTIONS
        DNS_CONNECTIONS_PER_CLIENT DNS_DATAGRAM DNS_DATAGRAM_RECORDS DNS_FILES DNS_IDLE DNS_LOOK DNS_NAME_SERVERS
        DNS_PENDING DNS_PORT_TRIES DNS_QUESTION DRAIN_BYTES DRAIN_TIME DUE_DELAYS DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS
        ELECTION ETCD_HISTORY_BYTES EVENTS EVENT_BYTES EVENT_JUMP EXCHANGE_PERIOD EXCHANGE_WAIT EXECS EXEC_CHUNK
        EXEC_HEARTBEAT_MAX EXEC_HEARTBEAT_MIN EXEC_MOMENT EXEC_OUTPUT EXEC_PATIENCE EXPIRIES_IN_FLIGHT EXPIRY_RETRY
        FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS FILTER_TEXT FIRST_EXCHANGE FIRST_PROBE FLAPPING
        FLAPS FOLLOW_INTERVAL FOREIGN_JUMP FORWARD_RETRY FORWARD_WAIT FULL_DISK_RETRY GOSSIP_DATAGRAM GOSSIP_MEMBERS
        GOSSIP_PERIOD GOSSIP_PORT GREETING_MEMORY GREETING_PAUSE GREETING_WAIT GZIP_MIN HANDLER_OUTPUT HANDLER_PATIENCE
        HAND_OVER_WAIT HEAD_TIMEOUT HEALTH_DOUBT HEALTH_GAP HEALTH_POLL HEARTBEAT HELD_ANSWERS HELD_WAIT HISTORY_BYTES
        HISTORY_OVERHEAD HISTORY_REVISIONS HTTPS_HANDSHAKE HTTP_CONNECTIONS HTTP_CONNECTIONS_PER_CLIENT HTTP_FILES
        IDLE_TIMEOUT JOINED_AT_ONCE KEEP_LOG_BYTES KEPT_AGAIN KEPT_ANSWER KEPT_ANSWERS KEPT_ANSWERS_KIB KEPT_LOOK
        KEPT_UNASKED KEYLESS_LOG_PAUSE KEYS KEYS_TOLD_AT_ONCE KEY_MARKS KIB KNOWN_PAUSE LAST_CONTACT_THRESHOLD LATE_MIN
        LEADER_RETRY LEADER_WAIT LEAF_LIFE LEAF_LIVES LEASE_MARGIN LEASE_PARTS LEAST_HEIGHT LEAST_MOVE LEAVE_REPEATS
        LEAVE_TRIES LEAVE_WAIT LIBRARY_LOG_PAUSE LIST_CHUNK LOCK_FAREWELL LOCK_GONE_POLL LOCK_KILL_MARGIN LOCK_RETRY
        LOCK_STOP LOCK_TICK LOCK_TTL LOCK_TURN LOCK_VALUE_ABOVE_QUOTA LOG_READERS LOG_READER_LINES LOG_SILENCE
        LOOK_INTERVAL LOOK_PAUSE LOST MAX_ACL_LINKS MAX_ACL_NAME MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META
        MAX_BENCH_CLIENTS MAX_BENCH_KEYS MAX_BODY MAX_CHECKPOINT_KEY MAX_CHECK_OUTPUT MAX_CONFIG_ENTRY MAX_CONFIG_FILE
        MAX_CONFIG_FILES MAX_DATAGRAM MAX_ENTRY MAX_ETCD_KEY MAX_ETCD_NESTED_OPERATIONS MAX_ETCD_OPERATIONS
        MAX_ETCD_REQUEST MAX_ETCD_TTL MAX_ETCD_URL MAX_HEAD MAX_HISTORY_BYTES MAX_HISTORY_REVISIONS MAX_INCARNATIONS
        MAX_INPUT MAX_INTENTION_DESCRIPTION MAX_KEY MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_LOG_BYTES MAX_MESH MAX_META_KEY
        MAX_META_VALUE MAX_NAME MAX_NODE_ANSWER MAX_PAGE MAX_PAIRS MAX_PARAMETERS MAX_POLICY MAX_PREPARED_QUERY
        MAX_QUERY_TIME MAX_REPLICAS MAX_RESTORE MAX_RETIRED_ROOTS MAX_REVISION MAX_ROOT MAX_ROOT_LIFE MAX_SECRET
        MAX_SEGMENT_BYTES MAX_SERVERS MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_SNAPSHOT_UPLOAD MAX_TAGS MAX_TAG_BYTES
        MAX_TOMBSTONES MAX_TRAILING_LOGS MAX_TXN_ANSWER MAX_TXN_OPERATIONS MAX_TXN_RESULTS MAX_VALUE MAX_VALUE_CEILING
        MAX_WAITERS MAX_WAITS MEASURED_IN_A_ROW MEASURED_OFTEN MEASURE_PERIOD MEMBERSHIP_RETRY MEMBERSHIP_WAIT
        MEMBERS_WAIT MEMBER_TEXT MIB MIN_SEGMENT_BYTES OLD_KEY_GRACE OPEN_REQUESTS ORPHAN_SWEEP OUTPUT_INTERVAL
        PAGE_FILE PEM_FILE PLACES_AT_ONCE PLACES_PERIOD PLACES_TOLD PLACES_WAITING PREPARE_STEP_BYTES PROBES
        PROBE_ANSWER PROBE_INTERVAL_MIN PROBE_PERIOD PROBE_REDIRECTS PROBE_REFUSAL PROBE_TIMEOUT RAFT_MULTIPLIER
        RATED_CLIENTS READ_QUEUE READ_ROUND READ_WAIT REAP_INTERVAL RECALL_INTERVAL RECALL_KEEP RECALL_WAIT RECONCILE
        RECONNECT RECURSOR_TIMEOUT REFUSAL_TIME REFUSED_AGAIN REGISTRATIONS_ROOM RENDERED_BODIES RENDERED_BYTES
        REQUEST_MEMORY RESOLVE_WAIT RESTORE_PART RESTORE_PATIENCE RESTORE_RETRY RIGHTS_KEPT RIGHTS_TRIES ROOT_LEEWAY
        ROOT_LIFE ROOT_RENEWAL_SHARE ROUND_TRIP_WAIT RPC_ACCEPT_PAUSE RPC_BACKOFF_CAP RPC_BACKOFF_FIRST RPC_BODY
        RPC_CALLS RPC_CALL_BYTES RPC_CONNECT RPC_CONNECTIONS RPC_CONNECTIONS_PER_ADDRESS RPC_CONNECTIONS_PER_PEER
        RPC_COPIED_BODY RPC_ERROR_TEXT RPC_FILES RPC_FRAME RPC_HANDSHAKE RPC_HANDSHAKES RPC_IN_FLIGHT RPC_LINGER
        RPC_PING RPC_POOL RPC_QUEUE_BYTES RPC_QUEUE_FRAMES RPC_READ_BUFFER RPC_SILENCE RPC_STALL RPC_STRANGER_BYTES
        RPC_STRANGER_CALLS SEAL_PATIENCE SEGMENT_BYTES SERVER_PORT SESSION_TTL_MIN SHUTDOWN_GRACE SIDECAR_CHECK_INTERVAL
        SIDECAR_PORTS SILENCE SMALL_FILE SNAPSHOT_CHUNK SNAPSHOT_INSTALL SNAPSHOT_TIME SNAPSHOT_TURN SNAPSHOT_WAIT
        SNAPSHOT_WINDOW SPARE_SEGMENTS STABILIZATION_TIME STATES_INTERVAL STATUS_CHANGES STREAM_LINE STREAM_RETRY
        STREAM_RETRY_CAP STREAM_SILENCE SUMMARY_NAMES SUMMARY_OUTPUT SUMMARY_ROWS SUSPICION SYNC_WARNING_INTERVAL
        TCP_KEEPALIVE TELL_AGAIN TELL_PLACE TELL_PLACE_ANYWAY TOKEN_LIFE_MIN TOLD_AT_ONCE TOLD_WAIT TOMBSTONE_TTL
        UNKNOWN_NODE_GRACE UPLOAD_RATE VERSION_POLL WAIT_JITTER_FRACTION WAN_PORT WATCHES WATCH_PROGRAM WATCH_RECENT
        WATCH_RETRY WATCH_RETRY_CAP WATCH_SCAN WATCH_WAIT WORST_ESTIMATE WRITE_WAIT admitted_bytes }
    items [quorate::node] { Ask Event Node OpenCheckpoint check start start_with }
    items [quorate::node::Event] { Asked Failed }
    members [quorate::node::Node] { dns_addrs etcd_addrs gossip_addr http_addrs https_addrs leave next node_id reload
        rpc_addr shutdown stopped store wan_addr }
    items [quorate::queries] { checked find id near resolve shown ttl }
    items [quorate::registration] { check node registration service validated }
    items [quorate::rights] { Access Bearer Denied Resource Rights Rules }
    items [quorate::shown] { all answers_for catalog_service check check_on instance is_native node service service_entry
        session status status_named }
    fields [quorate::state::history::Change] { after before key revision }
    members [quorate::state::history::History] { after bounds bytes floor is_empty len }
    items [quorate::telemetry] { audit log readers }
    items [quorate::telemetry::audit] { Audit Record }
    members [quorate::telemetry::audit::Audit] { note start }
    fields [quorate::telemetry::audit::Record] { accessor agent client method path status time took_ms }
    items [quorate::telemetry::log] { Logs level level_named logger timestamp }
    members [quorate::telemetry::log::Logs] { read set_level }
    items [quorate::telemetry::readers] { Reader }
    members [quorate::telemetry::readers::Reader] { next silence }
    items [quorate::ui] { File Ui }
    fields [quorate::ui::File] { content kind }
    members [quorate::ui::Ui] { file new path }
    items [quorate::watches] { Watch Watches plan query read }
    members [quorate::watches::Watches] { new run }
    items [quorate::watches::plan] { FLAG KEY Kind Plan Question Target }
    items [quorate::watches::plan::Kind] { Checks Event Events Key KeyPrefix Nodes Service Services }
    items [quorate::watches::plan::Plan] { Events Query }
    fields [quorate::watches::plan::Question] { kind path }
    members [quorate::watches::plan::Target] { plan }
    items [quorate::watches::query] { Failed News Query }
    fields [quorate::watches::query::Failed] { error hopeless pause }
    fields [quorate::watches::query::News] { index json result }
    members [quorate::watches::query::Query] { new next }
}
