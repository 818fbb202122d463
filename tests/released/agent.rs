//! The released names of the crate `quorate-agent`. `run --release` writes this file.

released! {
    items [quorate_agent] { agent backup config context forward limits login replication telemetry tokens wan }
    items [quorate_agent::agent] { Agent Cluster Defined Distant Events NodeView Seen Servers Setup States SyncError
        SyncService exec import local pattern probe watches }
    members [quorate_agent::agent::Agent] { changed deregister deregister_check events maintain maintain_with open
        register register_all register_check reload report service_changed set_certificates shutdown start take_over }
    unchecked_members [quorate_agent::agent::Agent] { guarded look }
    unchecked_members [quorate_agent::agent::Cluster] { changed known place write }
    all_fields [quorate_agent::agent::Defined] { certificates checks rules services }
    members [quorate_agent::agent::Defined] { check validate }
    members [quorate_agent::agent::Distant] { new }
    all_fields [quorate_agent::agent::NodeView] { filtered seen }
    all_fields [quorate_agent::agent::Seen] { catalog epoch index }
    unchecked_members [quorate_agent::agent::Servers] { read_node refresh_node sync update_coordinate watch_node }
    all_fields [quorate_agent::agent::Setup] { defined dir gossip node server servers sidecar_ports tokens }
    all_variants [quorate_agent::agent::SyncError] { Denied Failed Refused }
    members [quorate_agent::agent::SyncService] { answer_coordinate answer_delta answer_read answer_sync new }
    items [quorate_agent::agent::exec] { Exec serve }
    items [quorate_agent::agent::local] { Due Item Kept Local NODE_MAINTENANCE OwnCheck OwnService Refused
        SERVICE_MAINTENANCE Source What own_id take_checks }
    all_fields [quorate_agent::agent::local::Due] { id run what }
    all_variants [quorate_agent::agent::local::Item] { Check Node Service }
    all_variants [quorate_agent::agent::local::Kept] { Check Service }
    members [quorate_agent::agent::local::Kept] { item }
    members [quorate_agent::agent::local::Local] { all_kept changes check checks checks_of deregister deregister_check
        due flaps found is_unsent kept maintain new next_due next_unsent reap register register_all register_check
        reload remember report retag rules service services services_named states tell turns unkept unsent }
    fields [quorate_agent::agent::local::OwnCheck] { check definition source }
    all_fields [quorate_agent::agent::local::OwnService] { definition service source }
    all_variants [quorate_agent::agent::local::Refused] { Denied Invalid Missing }
    members [quorate_agent::agent::local::Refused] { text }
    all_variants [quorate_agent::agent::local::Source] { Configuration Program }
    all_variants [quorate_agent::agent::local::What] { Follow Probe }
    unchecked_all_fields [quorate_agent::agent::local::What::Follow] { node service }
    items [quorate_agent::agent::probe] { Found Probe Question Target Tls Unended basic fetch look port run }
    all_fields [quorate_agent::agent::probe::Found] { output status }
    all_fields [quorate_agent::agent::probe::Probe] { interval output target timeout }
    all_fields [quorate_agent::agent::probe::Question] { body headers method redirects tls url }
    all_variants [quorate_agent::agent::probe::Target] { Command Docker Grpc H2Ping Http OsService Tcp Udp }
    members [quorate_agent::agent::probe::Target] { kind runs_program }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Command] { words }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Docker] { container words }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Grpc] { address service tls }
    unchecked_all_fields [quorate_agent::agent::probe::Target::H2Ping] { address tls }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Http] { body headers method redirects tls url }
    unchecked_all_fields [quorate_agent::agent::probe::Target::OsService] { name }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Tcp] { address tls }
    unchecked_all_fields [quorate_agent::agent::probe::Target::Udp] { address }
    all_fields [quorate_agent::agent::probe::Tls] { server_name skip_verify }
    all_variants [quorate_agent::agent::probe::Unended] { Failed Late }
    items [quorate_agent::agent::watches] { Watch Watches plan query read }
    members [quorate_agent::agent::watches::Watches] { new run through }
    items [quorate_agent::agent::watches::plan] { FLAG KEY Kind Plan Question Target }
    all_variants [quorate_agent::agent::watches::plan::Kind] { Checks Event Events Key KeyPrefix Nodes Service Services
        }
    all_variants [quorate_agent::agent::watches::plan::Plan] { Events Query }
    all_fields [quorate_agent::agent::watches::plan::Question] { kind path }
    members [quorate_agent::agent::watches::plan::Target] { plan }
    items [quorate_agent::agent::watches::query] { Failed News Query }
    all_fields [quorate_agent::agent::watches::query::Failed] { error hopeless pause }
    all_fields [quorate_agent::agent::watches::query::News] { index json result }
    members [quorate_agent::agent::watches::query::Query] { new next }
    items [quorate_agent::backup] { Backups Decoder Encoder Reader start }
    members [quorate_agent::backup::Backups] { metrics }
    members [quorate_agent::backup::Decoder] { feed finish new }
    fields [quorate_agent::backup::Encoder] { size }
    members [quorate_agent::backup::Encoder] { next }
    unchecked_members [quorate_agent::backup::Encoder] { new }
    fields [quorate_agent::backup::Reader] { size }
    members [quorate_agent::backup::Reader] { next open rewind }
    items [quorate_agent::config, quorate_node::config] { Acl Addresses AuditLog AutoEncrypt Autopilot Certificates
        CheckRules Checkpoints Config Dns DnsCache Encrypt Etcd FlagValue Flags HostIdentity HttpRules Join JoinToken
        Limits LogLevel LogTargets Managed Mesh Performance Ports Rates RecursorStrategy Replication Secret Soa Sockets
        Telemetry Tls Ui ZooKeeper ZooKeeperUser keys log_level raw services_in sockaddr }
    all_fields [quorate_agent::config::Acl] { default_policy down_policy enabled initial_management key_lists persist
        token_ttl tokens }
    all_fields [quorate_agent::config::Addresses] { dns http https }
    all_fields [quorate_agent::config::AuditLog] { age bytes files path }
    all_fields [quorate_agent::config::AutoEncrypt] { addresses names }
    all_fields [quorate_agent::config::Autopilot] { cleanup_dead_servers last_contact_threshold max_trailing_logs
        min_quorum server_stabilization_time }
    all_fields [quorate_agent::config::Certificates] { ca_file ca_path cert_file key_file newest verify_incoming
        verify_outgoing verify_server_hostname }
    members [quorate_agent::config::Certificates] { files }
    all_fields [quorate_agent::config::CheckRules] { discard_output local_scripts output output_interval remote_scripts
        }
    all_fields [quorate_agent::config::Checkpoints] { interval trailing }
    fields [quorate_agent::config::Config] { acl addresses allowed_hosts async_token_cache audit auto_encrypt autopilot
        await_restore backup bind_addr bootstrap bootstrap_expect check_rules checkpoints checks client_addr coordinates
        data_dir datacenter default_query_time dev discovery_max_stale dns dns_cache enable_debug encrypt etcd
        gossip_lan history http join lease_reads leave_on_terminate limits log_json log_level log_segment_bytes
        log_targets managed max_query_time memory mesh node_id node_meta node_name other_primary performance pid_file
        ports pretty_json read_replica remote_exec replication require_auth server services session_ttl_min
        skip_leave_on_interrupt sockets supported_version telemetry tls ui wan warnings watches worker_threads zookeeper
        }
    members [quorate_agent::config::Config] { advertise_addr changed_keys check_ports dns_addrs etcd_addrs http_addrs
        https_addrs is_live load take_over zookeeper_addrs zookeeper_tls_addrs }
    all_fields [quorate_agent::config::Dns] { a_record_limit allow_stale alt_domain disable_compression domain
        enable_truncate max_stale node_meta_txt node_ttl only_passing recursor_strategy recursor_timeout recursors
        service_ttls soa udp_answer_limit }
    members [quorate_agent::config::Dns] { service_ttl }
    all_fields [quorate_agent::config::DnsCache] { max_age }
    all_fields [quorate_agent::config::Etcd] { addresses advertise_url certificate_tokens history_bytes max_txn_ops port
        tls }
    all_fields [quorate_agent::config::FlagValue] { flag key value }
    all_fields [quorate_agent::config::Flags] { dev format hcl lists paths scalars }
    all_fields [quorate_agent::config::HostIdentity] { datacenter fingerprint name server }
    all_fields [quorate_agent::config::HttpRules] { cached closed headers writers }
    all_fields [quorate_agent::config::Join] { from reconnect rejoin_after_leave retry_interval retry_join retry_max
        start_join }
    all_fields [quorate_agent::config::JoinToken] { addresses datacenter fingerprint secret server }
    members [quorate_agent::config::JoinToken] { encode }
    all_fields [quorate_agent::config::Limits] { http_max_conns_per_client https_handshake_timeout kv_max_value_size
        requests sessions_per_client txn_max_req_len }
    all_variants [quorate_agent::config::LogLevel] { Debug Error Info Trace Warn }
    all_fields [quorate_agent::config::LogTargets] { file syslog }
    fields [quorate_agent::config::Managed] { absent_host_ttl dir extra_names init init_from init_identity join_token }
    members [quorate_agent::config::Managed] { BACKUPS CA CERTIFICATE CREDENTIALS }
    all_fields [quorate_agent::config::Mesh] { allows_by_default authority bootstrap enabled sidecar_ports }
    members [quorate_agent::config::Mesh] { overrides_default }
    all_fields [quorate_agent::config::Performance] { raft_multiplier }
    all_fields [quorate_agent::config::Ports] { dns grpc grpc_tls http https serf_lan serf_wan server }
    all_fields [quorate_agent::config::Rates] { permissive read write }
    all_variants [quorate_agent::config::RecursorStrategy] { Random Sequential }
    all_fields [quorate_agent::config::Replication] { is_primary overwrite prefixes tokens }
    all_fields [quorate_agent::config::Soa] { expire min_ttl refresh retry }
    all_fields [quorate_agent::config::Sockets] { http https owner }
    fields [quorate_agent::config::Telemetry] { disable_hostname dogstatsd_addr dogstatsd_tags metrics_prefix
        statsd_address }
    members [quorate_agent::config::Telemetry] { allows }
    all_fields [quorate_agent::config::Tls] { for_checks https internal_rpc keyed_clients }
    all_fields [quorate_agent::config::Ui] { content_path dir }
    fields [quorate_agent::config::ZooKeeper] { addresses certificate_tokens max_request_bytes max_session_timeout
        min_session_timeout port reads_locally reap_interval tls tls_port users }
    fields [quorate_agent::config::ZooKeeperUser] { is_superuser password token }
    members [quorate_agent::config::ZooKeeperUser] { RESERVED_NAME }
    items [quorate_agent::config::keys, quorate::config::keys, quorate_node::config::keys] { Fate Key Kind all
        asks_for_nothing find nearest }
    all_variants [quorate_agent::config::keys::Fate] { Also Idle Moot Old Used }
    all_fields [quorate_agent::config::keys::Key] { fate kind path }
    all_variants [quorate_agent::config::keys::Kind] { Any Bool Checks Duration Durations Labels Number Section Services
        Text Texts Watches }
    members [quorate_agent::config::keys::Kind] { fits wanted }
    items [quorate_agent::config::raw, quorate::config::raw, quorate_node::config::raw] { Format Layer parts }
    all_variants [quorate_agent::config::raw::Format] { Hcl Json }
    members [quorate_agent::config::raw::Format] { of_name }
    all_fields [quorate_agent::config::raw::Layer] { source tree }
    members [quorate_agent::config::raw::Layer] { check of_flag parse }
    unchecked_members [quorate_agent::config::raw::Layer] { new }
    items [quorate_agent::config::sockaddr, quorate_node::config::sockaddr] { expand }
    items [quorate_agent::context] { Audited Backend Context Setup Stop not_serving remote_rights }
    members [quorate_agent::context::Audited] { end }
    all_variants [quorate_agent::context::Backend] { Client Server }
    members [quorate_agent::context::Backend] { generation store }
    fields [quorate_agent::context::Context] { access backend budgets identity machine metrics names relay tokens world
        }
    members [quorate_agent::context::Context] { authorize caller checks_tokens client diversion diverted down_policy
        enforces_tokens has_audit_log identify is_recovery_token is_stopping serving_store start stopped }
    unchecked_members [quorate_agent::context::Context] { audit }
    all_fields [quorate_agent::context::Setup] { access audit data data_dir down_policy identity machine token_ttl
        tokens wan world }
    items [quorate_agent::context::remote_rights] { CALL answer resolve resolve_here }
    items [quorate_agent::forward] { AGENT Age AnswerCache CLIENT Content Data ELSEWHERE Forwarder ITSELF ONCE ORIGIN
        OtherDatacenter RELAYED Relay Retry STREAM SharedQueries Streams Tasks probe_response with_parameters }
    members [quorate_agent::forward::Age] { asked }
    members [quorate_agent::forward::AnswerCache] { ask new }
    all_variants [quorate_agent::forward::Content] { Once Whole }
    members [quorate_agent::forward::Content] { nothing }
    all_variants [quorate_agent::forward::Data] { Elsewhere Here }
    members [quorate_agent::forward::Forwarder] { call counts generation generation_ended is_cut_off name new queued
        send servers stream }
    unchecked_members [quorate_agent::forward::Forwarder] { request write }
    all_fields [quorate_agent::forward::OtherDatacenter] { }
    members [quorate_agent::forward::Relay] { new requests route take_over }
    all_variants [quorate_agent::forward::Retry] { EachServerOnce UntilLeaderWait }
    members [quorate_agent::forward::SharedQueries] { ask }
    members [quorate_agent::forward::Streams] { finish }
    unchecked_members [quorate_agent::forward::Streams] { serve }
    all_fields [quorate_agent::forward::Tasks] { 0 }
    items [quorate_agent::limits, quorate_node::limits] { AGENT_ITEMS AUDIT_BYTES AUDIT_FILES AUDIT_LINES
        CARRIED_AT_ONCE CARRIED_WINDOW CHECK_OUTPUT COMMANDS COMMAND_KILLED COMMAND_PRINTS COMMAND_TIMEOUT
        DEREGISTER_MIN DNS_CONNECTIONS DNS_LOOK EXECS EXEC_CHUNK EXEC_HEARTBEAT_MAX EXEC_HEARTBEAT_MIN EXEC_MOMENT
        EXEC_OUTPUT EXEC_PATIENCE FIRST_PROBE FLAPPING FLAPS FOLLOW_INTERVAL FORWARDED_WAIT_WEIGHT HANDLER_OUTPUT
        HANDLER_PATIENCE HTTPS_HANDSHAKE HTTP_CONNECTIONS HTTP_CONNECTIONS_PER_CLIENT KEPT_AGAIN KEPT_ANSWER
        KEPT_ANSWERS KEPT_ANSWERS_KIB KEPT_LOOK KEPT_UNASKED LATE_MIN LIBRARY_LOG_PAUSE LIST_CHUNK LOG_READERS
        LOG_READER_LINES LOOK_INTERVAL LOOK_PAUSE MAX_BODY MAX_CONFIG_FILE MAX_HEAD MAX_HISTORY_BYTES
        MAX_HISTORY_REVISIONS MAX_NODE_ANSWER MAX_VALUE MIN_SEGMENT_BYTES OUTPUT_INTERVAL PLACES_TOLD PROBES
        PROBE_ANSWER PROBE_INTERVAL_MIN PROBE_REDIRECTS PROBE_REFUSAL PROBE_TIMEOUT REAP_INTERVAL RECURSOR_TIMEOUT
        REFUSED_AGAIN REGISTRATIONS_ROOM SHUTDOWN_GRACE STATES_INTERVAL STATUS_CHANGES TELL_AGAIN TELL_PLACE
        TELL_PLACE_ANYWAY TOLD_AT_ONCE TOLD_WAIT WAN_FAILOVER WATCHES WATCH_PROGRAM WATCH_RETRY WATCH_RETRY_CAP
        WATCH_WAIT ZOOKEEPER_REAP_INTERVAL }
    items [quorate_agent::login] { Verified Verifiers binding check variables }
    fields [quorate_agent::login::Verified] { claims identity }
    members [quorate_agent::login::Verifiers] { authenticate oidc_auth_url oidc_callback verify }
    items [quorate_agent::login::binding] { Bound bind check }
    all_fields [quorate_agent::login::binding::Bound] { grants templates }
    items [quorate_agent::replication] { Health ReplicaStatus Replication Source }
    fields [quorate_agent::replication::Health] { failing last_error last_success }
    all_fields [quorate_agent::replication::ReplicaStatus] { dataset health index lag running source }
    members [quorate_agent::replication::Replication] { start status }
    all_fields [quorate_agent::replication::Source] { access identity store }
    members [quorate_agent::replication::Source] { position serve }
    items [quorate_agent::telemetry] { audit file log metrics problems readers }
    items [quorate_agent::telemetry::audit] { Audit Record }
    members [quorate_agent::telemetry::audit::Audit] { note reserve start }
    all_fields [quorate_agent::telemetry::audit::Record] { accessor agent client method path status time took_ms }
    items [quorate_agent::telemetry::file] { Kind LogFile }
    all_variants [quorate_agent::telemetry::file::Kind] { Audit Log }
    members [quorate_agent::telemetry::file::LogFile] { append flush start }
    items [quorate_agent::telemetry::log] { Logs level level_named logger timestamp }
    members [quorate_agent::telemetry::log::Logs] { read set_level }
    items [quorate_agent::telemetry::metrics] { Latency Metric Registry Value certificates consul process server statsd
        }
    members [quorate_agent::telemetry::metrics::Latency] { observe times total }
    all_fields [quorate_agent::telemetry::metrics::Metric] { help name samples }
    members [quorate_agent::telemetry::metrics::Metric] { one }
    members [quorate_agent::telemetry::metrics::Registry] { collect families prometheus }
    unchecked_members [quorate_agent::telemetry::metrics::Registry] { register }
    all_variants [quorate_agent::telemetry::metrics::Value] { Counter Elapsed Gauge Histogram Seconds Timer Times }
    members [quorate_agent::telemetry::metrics::Value] { times }
    items [quorate_agent::telemetry::metrics::certificates] { collect }
    items [quorate_agent::telemetry::metrics::consul] { Reading Renamed extend_json extend_prometheus millis prefixed
        prometheus renamed }
    all_variants [quorate_agent::telemetry::metrics::consul::Reading] { Counter Gauge Timer }
    fields [quorate_agent::telemetry::metrics::consul::Renamed] { name reading }
    items [quorate_agent::telemetry::metrics::process] { collect }
    items [quorate_agent::telemetry::metrics::server] { activity catch_up checkpoint collect fitness storage }
    items [quorate_agent::telemetry::metrics::statsd] { Sink }
    members [quorate_agent::telemetry::metrics::statsd::Sink] { all send }
    items [quorate_agent::telemetry::problems] { check_clock metric }
    items [quorate_agent::telemetry::readers] { Reader }
    members [quorate_agent::telemetry::readers::Reader] { next silence }
    items [quorate_agent::tokens] { RESET TOKENS Tokens has_reset reset }
    members [quorate_agent::tokens::Tokens] { configure for_names get give import open or_default set_issued subscribe }
    items [quorate_agent::wan] { LinkStatus NO_PATH Setup Wan WeakWan keyring query }
    all_fields [quorate_agent::wan::LinkStatus] { alive datacenter queued reachable round_trip servers }
    all_fields [quorate_agent::wan::Setup] { identity keyring service settings timing }
    members [quorate_agent::wan::Wan] { datacenters downgrade failover gave_up has_others is_joining is_local_token keys
        known_link link new open pool shutdown status }
    members [quorate_agent::wan::WeakWan] { upgrade }
    items [quorate_agent::wan::keyring] { PoolKeys answer }
    all_fields [quorate_agent::wan::keyring::PoolKeys] { 0 }
    unchecked_members [quorate_agent::wan::keyring::PoolKeys] { of }
    items [quorate_agent::wan::query] { answer fail_over instances resolve_token }
    unchecked_fields [unnamed::BackupSchedule] { dir interval retain }
    unchecked_fields [unnamed::History] { bytes revisions }
    unchecked_fields [unnamed::Wan] { advertise allowed bind join open reconnect retry_interval retry_max timing
        translate }
}
