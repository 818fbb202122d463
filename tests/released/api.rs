//! The released names of the bodies of the HTTP API.

released! {
    items quorate::api { NO_LEADER acl agent authority autopilot catalog coordinate decode definition duration event
        exec host json kv lock metrics operator query register session summary time txn }
    items quorate::api::acl { AgentToken Bootstrap Copied Expanded Link NodeIdentity Policy PolicyHead Replication Role
        ServiceIdentity Token }
    items quorate::api::agent { AgentCheck AgentConfig AgentSelf AgentService BUILD_DATE CONSUL_VERSION CheckUpdate
        DebugConfig Member Protocol REVISION STATUS ServiceHealth Version }
    items quorate::api::authority { Root Roots }
    items quorate::api::autopilot { Configuration Health ServerHealth ServerState State time }
    items quorate::api::catalog { CatalogService Check Connect Locality Mesh Node NodeServiceList NodeServices Proxy
        Service ServiceAddress ServiceEntry Weights }
    items quorate::api::coordinate { Coord Datacenter Number Place Update }
    items quorate::api::decode { DecodeError Unknown from_value read same_name says_nothing }
    items quorate::api::definition { CheckDefinition HttpHandler ServiceDefinition WatchDefinition written }
    items quorate::api::duration { DurationError GoDuration }
    items quorate::api::event { UserEvent }
    items quorate::api::exec { Call EVENT Job PREFIX Word }
    items quorate::api::host { Cpu Disk Host Memory System }
    items quorate::api::json { Style Writer or_null to_vec }
    items quorate::api::json::or_null { deserialize serialize }
    items quorate::api::kv { KvEntry KvEntryRef }
    items quorate::api::lock { Granted Lock Waiting }
    items quorate::api::metrics { Family Figure Labels Metrics PROMETHEUS prometheus }
    items quorate::api::operator { CONNECT Counts Key Keyring PROTOCOL RaftConfiguration RaftServer TransferLeader Usage
        }
    items quorate::api::query { Created Dns Execution Explanation Failover NAME_PREFIX Origin Query Service Target
        Template }
    items quorate::api::register { Deregistration NewCheck NewNode NewService Registration Status }
    items quorate::api::session { Behavior Created NewSession SERF_HEALTH ServiceCheck Session }
    items quorate::api::summary { Failing Health Key List Lock Moment Node Overview Service Session Version }
    items quorate::api::time { unix_millis }
    items quorate::api::txn { CheckOperation KvOperation NodeOperation Operation ServiceOperation SessionOperation
        TxnAnswer TxnError TxnResult }
    fields quorate::api::acl::Link { id name }
    fields quorate::api::acl::ServiceIdentity { service_name datacenters }
    fields quorate::api::acl::NodeIdentity { node_name datacenter }
    fields quorate::api::acl::Token { id accessor_id secret_id description policies roles service_identities
        node_identities local expiration_time expiration_ttl create_time hash create_index modify_index }
    fields quorate::api::acl::Expanded { token expanded_policies expanded_roles agent_acl_default_policy
        agent_acl_down_policy resolved_by_agent namespace_default_policy_ids namespace_default_role_ids }
    fields quorate::api::acl::Policy { id name description rules datacenters hash create_index modify_index }
    fields quorate::api::acl::PolicyHead { id name description datacenters hash create_index modify_index }
    fields quorate::api::acl::Role { id name description policies service_identities node_identities hash create_index
        modify_index }
    fields quorate::api::acl::Copied { description }
    fields quorate::api::acl::Bootstrap { bootstrap_secret }
    fields quorate::api::acl::AgentToken { token id }
    fields quorate::api::acl::Replication { enabled running source_datacenter replication_type replicated_index
        replicated_role_index replicated_token_index last_success last_error last_error_message }
    fields quorate::api::agent::AgentSelf { config debug_config coord member stats meta }
    fields quorate::api::agent::AgentConfig { datacenter primary_datacenter node_name node_id revision server version
        build_date }
    fields quorate::api::agent::DebugConfig { dev_mode kv_max_value_size txn_max_req_len http_max_conns_per_client
        acl_default_policy serf_advertise_addr_lan dns_domain dns_port }
    fields quorate::api::agent::Member { name addr port tags status protocol }
    fields quorate::api::agent::Version { sha build_date human_version fips }
    fields quorate::api::agent::AgentService { kind id service tags meta port address socket_path tagged_addresses
        weights enable_tag_override proxy connect locality datacenter content_hash }
    fields quorate::api::agent::AgentCheck { check changes }
    fields quorate::api::agent::ServiceHealth { aggregated_status checks service }
    fields quorate::api::agent::CheckUpdate { status output }
    fields quorate::api::authority::Roots { active_root_id trust_domain roots }
    fields quorate::api::authority::Root { id name serial_number signing_key_id external_trust_domain not_before
        not_after root_cert intermediate_certs active private_key_type private_key_bits create_index modify_index }
    fields quorate::api::autopilot::Configuration { cleanup_dead_servers last_contact_threshold max_trailing_logs
        min_quorum server_stabilization_time redundancy_zone_tag disable_upgrade_migration upgrade_version_tag
        create_index modify_index }
    fields quorate::api::autopilot::Health { healthy failure_tolerance servers }
    fields quorate::api::autopilot::ServerHealth { id name address serf_status version leader last_contact last_term
        last_index healthy voter stable_since }
    fields quorate::api::autopilot::State { healthy failure_tolerance optimistic_failure_tolerance servers leader voters
        read_replicas }
    fields quorate::api::autopilot::ServerState { id name address node_status version last_contact last_term last_index
        healthy stable_since read_replica status meta node_type }
    fields quorate::api::catalog::Node { id node address datacenter tagged_addresses meta create_index modify_index }
    fields quorate::api::catalog::ServiceAddress { address port }
    fields quorate::api::catalog::Weights { passing warning }
    fields quorate::api::catalog::Proxy { destination_service_name destination_service_id local_service_address
        local_service_port local_service_socket_path mode transparent_proxy config upstreams mesh_gateway expose
        access_logs envoy_extensions }
    fields quorate::api::catalog::Connect { native }
    fields quorate::api::catalog::Locality { region zone }
    fields quorate::api::catalog::Mesh { proxy connect locality socket_path }
    fields quorate::api::catalog::Service { kind id service tags address tagged_addresses meta port weights socket_path
        enable_tag_override proxy connect locality peer_name create_index modify_index }
    fields quorate::api::catalog::CatalogService { id node address datacenter tagged_addresses node_meta service_kind
        service_id service_name service_tags service_address service_tagged_addresses service_weights service_meta
        service_port service_socket_path service_enable_tag_override service_proxy service_connect service_locality
        create_index modify_index }
    fields quorate::api::catalog::Check { node check_id name status notes output service_id service_name service_tags
        kind interval timeout exposed_port definition create_index modify_index }
    fields quorate::api::catalog::ServiceEntry { node service checks }
    fields quorate::api::catalog::NodeServices { node services }
    fields quorate::api::catalog::NodeServiceList { node services }
    fields quorate::api::coordinate::Place { node segment coord }
    fields quorate::api::coordinate::Coord { vec error adjustment height }
    fields quorate::api::coordinate::Update { datacenter node segment coord }
    fields quorate::api::coordinate::Datacenter { datacenter area_id coordinates }
    items quorate::api::decode::Unknown { Refused Ignored }
    fields quorate::api::definition::ServiceDefinition { id name tags address tagged_addresses meta port socket_path
        weights enable_tag_override check checks token kind proxy connect locality }
    members quorate::api::definition::ServiceDefinition { own_id }
    fields quorate::api::definition::CheckDefinition { id name notes status service_id token ttl interval timeout args
        script docker_container_id shell http method header body disable_redirects tcp tcp_use_tls udp grpc grpc_use_tls
        h2_ping h2_ping_use_tls tls_server_name tls_skip_verify os_service alias_node alias_service
        success_before_passing failures_before_warning failures_before_critical output_max_size
        deregister_critical_service_after }
    members quorate::api::definition::CheckDefinition { is_empty }
    fields quorate::api::definition::WatchDefinition { kind key prefix service tag passing_only state name filter
        datacenter token stale handler_type args handler http timeout }
    fields quorate::api::definition::HttpHandler { path method header timeout tls_skip_verify }
    members quorate::api::duration::GoDuration { to_std }
    items quorate::api::duration::DurationError { Malformed NoUnit UnknownUnit TooLong }
    fields quorate::api::event::UserEvent { id name payload node_filter service_filter tag_filter version time }
    fields quorate::api::exec::Call { prefix session }
    members quorate::api::exec::Call { job below key word }
    fields quorate::api::exec::Job { command args script wait }
    members quorate::api::exec::Job { of_script script }
    items quorate::api::exec::Word { Begins Prints Ended }
    fields quorate::api::host::Host { memory cpu host disk collection_time errors }
    fields quorate::api::host::Memory { total available used used_percent free active inactive buffers cached dirty
        shared slab swap_total swap_free }
    fields quorate::api::host::Cpu { cpu vendor_id family model stepping physical_id core_id cores model_name mhz flags
        }
    fields quorate::api::host::System { hostname uptime boot_time procs os platform platform_version kernel_version
        kernel_arch }
    fields quorate::api::host::Disk { path total free used used_percent inodes_total inodes_used inodes_free
        inodes_used_percent }
    items quorate::api::json::Style { Compact Indented Pretty }
    members quorate::api::json::Writer { new len is_empty take begin end element field number null between string base64
        }
    fields quorate::api::kv::KvEntry { lock_index key flags value session create_index modify_index }
    fields quorate::api::kv::KvEntryRef { lock_index key flags value session fence create_index modify_index }
    members quorate::api::kv::KvEntryRef { write }
    fields quorate::api::lock::Granted { fence index }
    fields quorate::api::lock::Lock { key session fence queue }
    fields quorate::api::lock::Waiting { session place }
    fields quorate::api::metrics::Family { name help figures }
    members quorate::api::metrics::Family { one }
    items quorate::api::metrics::Figure { Gauge Age Counter Time }
    members quorate::api::metrics::Metrics { new }
    fields quorate::api::operator::RaftConfiguration { servers index }
    fields quorate::api::operator::RaftServer { id node address leader protocol_version voter last_index }
    fields quorate::api::operator::TransferLeader { success }
    fields quorate::api::operator::Usage { usage origin }
    fields quorate::api::operator::Counts { nodes services service_instances connect_service_instances
        billable_service_instances }
    fields quorate::api::operator::Keyring { wan datacenter segment keys primary_keys num_nodes }
    fields quorate::api::operator::Key { key }
    fields quorate::api::query::Query { id name session token template service dns create_index modify_index }
    fields quorate::api::query::Template { kind regexp remove_empty_tags }
    fields quorate::api::query::Service { service sameness_group failover only_passing ignore_check_ids near tags
        node_meta service_meta connect peer }
    fields quorate::api::query::Failover { nearest_n datacenters targets }
    fields quorate::api::query::Target { peer datacenter }
    fields quorate::api::query::Dns { ttl }
    fields quorate::api::query::Created { id }
    fields quorate::api::query::Origin { backend consistency_level index known_leader last_contact not_modified
        results_filtered_by_acls }
    fields quorate::api::query::Execution { service nodes dns datacenter peer_name failovers origin }
    fields quorate::api::query::Explanation { query origin }
    fields quorate::api::register::Registration { id node address datacenter tagged_addresses node_meta skip_node_update
        service check checks }
    members quorate::api::register::Registration { into_parts }
    fields quorate::api::register::Deregistration { node service_id check_id datacenter }
    fields quorate::api::register::NewNode { id node address datacenter tagged_addresses meta modify_index }
    fields quorate::api::register::NewService { id service tags address tagged_addresses meta port weights
        enable_tag_override modify_index kind }
    members quorate::api::register::NewService { take_mesh }
    fields quorate::api::register::NewCheck { node check_id name status notes output service_id kind interval timeout
        definition modify_index }
    members quorate::api::register::NewCheck { own_id own_kind }
    items quorate::api::register::Status { Passing Warning Critical }
    items quorate::api::session::Behavior { Release Delete }
    fields quorate::api::session::Session { id name node lock_delay behavior ttl exact node_checks service_checks
        create_index modify_index }
    fields quorate::api::session::ServiceCheck { id namespace }
    fields quorate::api::session::Created { id }
    fields quorate::api::session::NewSession { name node lock_delay behavior ttl node_checks checks service_checks exact
        }
    members quorate::api::session::NewSession { bound_to parsed_ttl }
    fields quorate::api::summary::Health { passing warning critical }
    fields quorate::api::summary::Overview { services instances nodes checks keys sessions locks waiting failing }
    fields quorate::api::summary::Failing { node check_id name status output service_id service_name modify_index }
    fields quorate::api::summary::Service { name status instances tags }
    fields quorate::api::summary::Node { node address status instances }
    fields quorate::api::summary::Key { key folder size session modify_index }
    fields quorate::api::summary::Version { index modify_index exists size session }
    fields quorate::api::summary::Lock { key fence holder waiting queue }
    fields quorate::api::summary::Session { session lease_ms holds locks }
    fields quorate::api::summary::Moment { time index writes reads }
    items quorate::api::txn::Operation { Kv Session Node Service Check }
    fields quorate::api::txn::KvOperation { verb key value flags index session }
    fields quorate::api::txn::SessionOperation { verb id }
    fields quorate::api::txn::NodeOperation { verb node }
    fields quorate::api::txn::ServiceOperation { verb node service }
    fields quorate::api::txn::CheckOperation { verb check }
    fields quorate::api::txn::TxnAnswer { results errors filtered }
    items quorate::api::txn::TxnResult { Kv Node Service Check }
    fields quorate::api::txn::TxnError { op_index what }
}
