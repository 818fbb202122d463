//! The released names of the crate `quorate-api`. `run --release` writes this file.

released! {
    items [quorate_api] { api filter hcl limits pattern text }
    items [quorate_api::api, quorate::api, quorate_client::api, quorate_node::api, quorate::client::api,
        quorate_node::client::api] { NO_LEADER acl agent authority autopilot ca catalog cluster config_entry coordinate
        datacenter decode definition duration etcd event exec folder glob host intention join_token json kv lock login
        metrics operator phrase problem query register rollout rotation session sidecar summary time txn weak zookeeper
        }
    items [quorate_api::api::acl, quorate::api::acl, quorate_client::api::acl, quorate_node::api::acl,
        quorate::client::api::acl, quorate_node::client::api::acl] { AgentToken Bootstrap Copied Expanded Link
        NodeIdentity Policy PolicyHead Replication Role ServiceIdentity Token }
    all_fields [quorate_api::api::acl::AgentToken] { id token }
    all_fields [quorate_api::api::acl::Bootstrap] { bootstrap_secret }
    all_fields [quorate_api::api::acl::Copied] { description }
    all_fields [quorate_api::api::acl::Expanded] { agent_acl_default_policy agent_acl_down_policy expanded_policies
        expanded_roles namespace_default_policy_ids namespace_default_role_ids resolved_by_agent token }
    all_fields [quorate_api::api::acl::Link] { id name }
    all_fields [quorate_api::api::acl::NodeIdentity] { datacenter node_name }
    all_fields [quorate_api::api::acl::Policy] { create_index datacenters description hash id modify_index name rules }
    all_fields [quorate_api::api::acl::PolicyHead] { create_index datacenters description hash id modify_index name }
    all_fields [quorate_api::api::acl::Replication] { enabled last_error last_error_message last_success
        replicated_index replicated_role_index replicated_token_index replication_type running source_datacenter }
    all_fields [quorate_api::api::acl::Role] { create_index description hash id modify_index name node_identities
        policies service_identities }
    all_fields [quorate_api::api::acl::ServiceIdentity] { datacenters service_name }
    all_fields [quorate_api::api::acl::Token] { accessor_id create_index create_time description expiration_time
        expiration_ttl hash id local modify_index node_identities policies roles secret_id service_identities }
    items [quorate_api::api::agent, quorate::api::agent, quorate_client::api::agent, quorate_node::api::agent,
        quorate::client::api::agent, quorate_node::client::api::agent] { AgentCheck AgentConfig AgentSelf AgentService
        BUILD_DATE CONSUL_VERSION CheckUpdate DebugConfig Member Protocol REVISION STATUS ServiceHealth Version
        compatible_version }
    all_fields [quorate_api::api::agent::AgentCheck] { changes check }
    all_fields [quorate_api::api::agent::AgentConfig] { build_date datacenter node_id node_name primary_datacenter
        revision server version }
    all_fields [quorate_api::api::agent::AgentSelf] { config coord debug_config member meta stats }
    all_fields [quorate_api::api::agent::AgentService] { address connect content_hash datacenter enable_tag_override id
        kind locality meta port proxy service socket_path tagged_addresses tags weights }
    all_fields [quorate_api::api::agent::CheckUpdate] { output status }
    all_fields [quorate_api::api::agent::DebugConfig] { acl_default_policy dev_mode dns_domain dns_port
        http_max_conns_per_client kv_max_value_size serf_advertise_addr_lan txn_max_req_len }
    all_fields [quorate_api::api::agent::Member] { addr name port protocol status tags }
    all_fields [quorate_api::api::agent::ServiceHealth] { aggregated_status checks service }
    all_fields [quorate_api::api::agent::Version] { build_date fips human_version sha }
    items [quorate_api::api::authority, quorate::api::authority, quorate_client::api::authority,
        quorate_node::api::authority, quorate::client::api::authority, quorate_node::client::api::authority] { Root
        Roots }
    all_fields [quorate_api::api::authority::Root] { active create_index external_trust_domain id intermediate_certs
        modify_index name not_after not_before private_key_bits private_key_type root_cert serial_number signing_key_id
        }
    all_fields [quorate_api::api::authority::Roots] { active_root_id roots trust_domain }
    items [quorate_api::api::autopilot, quorate::api::autopilot, quorate_client::api::autopilot,
        quorate_node::api::autopilot, quorate::client::api::autopilot, quorate_node::client::api::autopilot] {
        Configuration Health ServerHealth ServerState State time }
    all_fields [quorate_api::api::autopilot::Configuration] { cleanup_dead_servers create_index
        disable_upgrade_migration last_contact_threshold max_trailing_logs min_quorum modify_index redundancy_zone_tag
        server_stabilization_time upgrade_version_tag }
    all_fields [quorate_api::api::autopilot::Health] { failure_tolerance healthy servers }
    all_fields [quorate_api::api::autopilot::ServerHealth] { address healthy id last_contact last_index last_term leader
        name serf_status stable_since version voter }
    all_fields [quorate_api::api::autopilot::ServerState] { address healthy id last_contact last_index last_term meta
        name node_status node_type read_replica stable_since status version }
    all_fields [quorate_api::api::autopilot::State] { failure_tolerance healthy leader optimistic_failure_tolerance
        read_replicas servers voters }
    items [quorate_api::api::ca, quorate::api::ca, quorate_client::api::ca, quorate_node::api::ca,
        quorate::client::api::ca, quorate_node::client::api::ca] { Configuration Leaf PROVIDER Root Roots Settings
        SignRequest SignResponse }
    fields [quorate_api::api::ca::Configuration] { config create_index force_without_cross_signing modify_index provider
        state }
    members [quorate_api::api::ca::Configuration] { defaults of public_fields settings }
    fields [quorate_api::api::ca::Leaf] { cert_pem create_index modify_index private_key_pem serial_number service
        service_uri valid_after valid_before }
    fields [quorate_api::api::ca::Root] { active create_index external_trust_domain id intermediate_certs modify_index
        name not_after not_before private_key_bits private_key_type root_cert serial_number signing_key_id }
    fields [quorate_api::api::ca::Roots] { active_root_id roots trust_domain }
    fields [quorate_api::api::ca::Settings] { cluster_id key_bits leaf_life private_key root_cert root_life }
    all_fields [quorate_api::api::ca::SignRequest] { public_key service }
    all_fields [quorate_api::api::ca::SignResponse] { leaf lifetime root_id roots_index }
    items [quorate_api::api::catalog, quorate::api::catalog, quorate_client::api::catalog, quorate_node::api::catalog,
        quorate::client::api::catalog, quorate_node::client::api::catalog] { CatalogService Check Connect Locality Mesh
        Node NodeServiceList NodeServices Proxy Service ServiceAddress ServiceEntry Weights }
    all_fields [quorate_api::api::catalog::CatalogService] { address create_index datacenter id modify_index node
        node_meta service_address service_connect service_enable_tag_override service_id service_kind service_locality
        service_meta service_name service_port service_proxy service_socket_path service_tagged_addresses service_tags
        service_weights tagged_addresses }
    all_fields [quorate_api::api::catalog::Check] { check_id create_index definition exposed_port interval kind
        modify_index name node notes output service_id service_name service_tags status timeout }
    fields [quorate_api::api::catalog::Connect] { native }
    members [quorate_api::api::catalog::Connect] { is_sidecar shown }
    all_fields [quorate_api::api::catalog::Locality] { region zone }
    all_fields [quorate_api::api::catalog::Mesh] { connect locality proxy socket_path }
    all_fields [quorate_api::api::catalog::Node] { address create_index datacenter id meta modify_index node
        tagged_addresses }
    all_fields [quorate_api::api::catalog::NodeServiceList] { node services }
    all_fields [quorate_api::api::catalog::NodeServices] { node services }
    all_fields [quorate_api::api::catalog::Proxy] { access_logs config destination_service_id destination_service_name
        envoy_extensions expose local_service_address local_service_port local_service_socket_path mesh_gateway mode
        transparent_proxy upstreams }
    members [quorate_api::api::catalog::Proxy] { checked_upstreams }
    all_fields [quorate_api::api::catalog::Service] { address connect create_index enable_tag_override id kind locality
        meta modify_index peer_name port proxy service socket_path tagged_addresses tags weights }
    all_fields [quorate_api::api::catalog::ServiceAddress] { address port }
    all_fields [quorate_api::api::catalog::ServiceEntry] { checks node service }
    all_fields [quorate_api::api::catalog::Weights] { passing warning }
    items [quorate_api::api::cluster, quorate::api::cluster, quorate_client::api::cluster, quorate_node::api::cluster,
        quorate::client::api::cluster, quorate_node::client::api::cluster] { ClusterSettings ClusterStatus ClusterUpdate
        ServerVersion SettingConflict WithAgreement }
    all_fields [quorate_api::api::cluster::ClusterSettings] { enforce_agent_tokens lock_delay quota_bytes }
    all_fields [quorate_api::api::cluster::ClusterStatus] { enforce_agent_tokens lock_delay quota_bytes servers
        stored_bytes version }
    fields [quorate_api::api::cluster::ClusterUpdate] { acl await_restore enforce_agent_tokens lock_delay quota_bytes }
    all_fields [quorate_api::api::cluster::ServerVersion] { id node supported_version }
    fields [quorate_api::api::cluster::SettingConflict] { setting values }
    members [quorate_api::api::cluster::SettingConflict] { new }
    unchecked_fields [quorate_api::api::cluster::WithAgreement] { acl await_restore base setting_conflicts }
    unchecked_members [quorate_api::api::cluster::WithAgreement] { new }
    items [quorate_api::api::config_entry, quorate::api::config_entry, quorate_client::api::config_entry,
        quorate_node::api::config_entry, quorate::client::api::config_entry, quorate_node::client::api::config_entry] {
        ConfigEntry GLOBAL Invalid MESH PROXY_DEFAULTS Requirement SERVICE_DEFAULTS SERVICE_INTENTIONS SERVICE_RESOLVER
        SERVICE_ROUTER SERVICE_SPLITTER check_kind has_field is_http }
    all_fields [quorate_api::api::config_entry::ConfigEntry] { fields kind name }
    members [quorate_api::api::config_entry::ConfigEntry] { has_subset protocol read requirements set_sources
        set_sources_typed shown sources validate }
    all_variants [quorate_api::api::config_entry::Invalid] { Malformed Rejected Unsupported }
    all_variants [quorate_api::api::config_entry::Requirement] { Http Subset }
    unchecked_all_fields [quorate_api::api::config_entry::Requirement::Http] { service }
    unchecked_all_fields [quorate_api::api::config_entry::Requirement::Subset] { service subset }
    items [quorate_api::api::coordinate, quorate::api::coordinate, quorate_client::api::coordinate,
        quorate_node::api::coordinate, quorate::client::api::coordinate, quorate_node::client::api::coordinate] { Coord
        Datacenter Number Place Update }
    all_fields [quorate_api::api::coordinate::Coord] { adjustment error height vec }
    all_fields [quorate_api::api::coordinate::Datacenter] { area_id coordinates datacenter }
    all_fields [quorate_api::api::coordinate::Number] { 0 }
    all_fields [quorate_api::api::coordinate::Place] { coord node segment }
    all_fields [quorate_api::api::coordinate::Update] { coord datacenter node segment }
    items [quorate_api::api::datacenter, quorate::api::datacenter, quorate_client::api::datacenter,
        quorate_node::api::datacenter, quorate::client::api::datacenter, quorate_node::client::api::datacenter] {
        Federation Link NO_PATH Replica }
    fields [quorate_api::api::datacenter::Federation] { datacenter links replicas server }
    fields [quorate_api::api::datacenter::Link] { alive_servers datacenter queued_requests reachable round_trip_seconds
        servers }
    fields [quorate_api::api::datacenter::Replica] { error index kind lag_seconds prefix read_only source_datacenter }
    items [quorate_api::api::decode, quorate::api::decode, quorate_client::api::decode, quorate_node::api::decode,
        quorate::client::api::decode, quorate_node::client::api::decode] { DecodeError Unknown document from_value
        from_value_weakly measure read same_name says_nothing }
    all_variants [quorate_api::api::decode::Unknown] { Ignored Refused }
    items [quorate_api::api::definition, quorate::api::definition, quorate_client::api::definition,
        quorate_node::api::definition, quorate::client::api::definition, quorate_node::client::api::definition] {
        CheckDefinition HttpHandler ServiceDefinition WatchDefinition check_meta_keys written }
    all_fields [quorate_api::api::definition::CheckDefinition] { alias_node alias_service args body
        deregister_critical_service_after disable_redirects docker_container_id failures_before_critical
        failures_before_warning grpc grpc_use_tls h2_ping h2_ping_use_tls header http id interval method name notes
        os_service output_max_size script service_id shell status success_before_passing tcp tcp_use_tls timeout
        tls_server_name tls_skip_verify token ttl udp }
    members [quorate_api::api::definition::CheckDefinition] { is_empty }
    all_fields [quorate_api::api::definition::HttpHandler] { header method path timeout tls_skip_verify }
    all_fields [quorate_api::api::definition::ServiceDefinition] { address check checks connect enable_tag_override id
        kind locality meta name port proxy socket_path tagged_addresses tags token weights }
    members [quorate_api::api::definition::ServiceDefinition] { add_sidecar_checks check_proxy own_id }
    all_fields [quorate_api::api::definition::WatchDefinition] { args datacenter filter handler handler_type http key
        kind name passing_only prefix service stale state tag timeout token }
    items [quorate_api::api::duration, quorate::api::duration, quorate_client::api::duration,
        quorate_node::api::duration, quorate::client::api::duration, quorate_node::client::api::duration] {
        DurationError GoDuration }
    all_variants [quorate_api::api::duration::DurationError] { Malformed NoUnit TooLong UnknownUnit }
    unchecked_all_fields [quorate_api::api::duration::DurationError::UnknownUnit] { text unit }
    all_fields [quorate_api::api::duration::GoDuration] { 0 }
    members [quorate_api::api::duration::GoDuration] { to_std }
    items [quorate_api::api::etcd, quorate::api::etcd, quorate_client::api::etcd, quorate_node::api::etcd,
        quorate::client::api::etcd, quorate_node::client::api::etcd] { Entry Import Keys Lease lease_id lease_text }
    all_fields [quorate_api::api::etcd::Entry] { create_revision key lease mod_revision size value version }
    all_fields [quorate_api::api::etcd::Import] { keys leases revision }
    all_fields [quorate_api::api::etcd::Keys] { compacted count keys revision }
    all_fields [quorate_api::api::etcd::Lease] { id ttl }
    items [quorate_api::api::event, quorate::api::event, quorate_client::api::event, quorate_node::api::event,
        quorate::client::api::event, quorate_node::client::api::event] { UserEvent }
    all_fields [quorate_api::api::event::UserEvent] { id name node_filter payload service_filter tag_filter time version
        }
    items [quorate_api::api::exec, quorate::api::exec, quorate_client::api::exec, quorate_node::api::exec,
        quorate::client::api::exec, quorate_node::client::api::exec] { Call EVENT Job PREFIX Word }
    all_fields [quorate_api::api::exec::Call] { prefix session }
    members [quorate_api::api::exec::Call] { below job key word }
    all_fields [quorate_api::api::exec::Job] { args command script wait }
    members [quorate_api::api::exec::Job] { of_script script }
    all_variants [quorate_api::api::exec::Word] { Begins Ended Prints }
    items [quorate_api::api::folder, quorate::api::folder, quorate_client::api::folder, quorate_node::api::folder,
        quorate::client::api::folder, quorate_node::client::api::folder] { Content Draft Entry Erased ExtendedLogEntry
        ExtendedRule FORMATS FileRule Host HostStatus KeyVersion LogEntry LogKey MESSAGE_HEADER Preview PreviewKey Push
        Report Rule RuleChange Set Status Written applying }
    all_fields [quorate_api::api::folder::Content] { complete deleted draft draft_revision keys revision rule }
    all_fields [quorate_api::api::folder::Draft] { accessor author base canary keys message name prefix revision time }
    all_fields [quorate_api::api::folder::Entry] { flags key modify_index secret value }
    all_fields [quorate_api::api::folder::Erased] { discarded erased }
    fields [quorate_api::api::folder::ExtendedLogEntry] { entry rule }
    fields [quorate_api::api::folder::ExtendedRule] { files format inherit prefix publisher review schema secret
        versions }
    members [quorate_api::api::folder::ExtendedRule] { file }
    fields [quorate_api::api::folder::FileRule] { encoding format pattern schema }
    all_fields [quorate_api::api::folder::Host] { host meta }
    all_fields [quorate_api::api::folder::HostStatus] { draft error host revision time }
    all_fields [quorate_api::api::folder::KeyVersion] { accessor author erased estimated message time version }
    all_fields [quorate_api::api::folder::LogEntry] { accessor author keys message revision time }
    all_fields [quorate_api::api::folder::LogKey] { deleted erased key }
    fields [quorate_api::api::folder::Preview] { author contributed draft_revision keys merge own revision }
    fields [quorate_api::api::folder::PreviewKey] { after before conflict key marked merged }
    all_fields [quorate_api::api::folder::Push] { base canary delete draft dry_run message set }
    all_fields [quorate_api::api::folder::Report] { draft error host revision }
    all_fields [quorate_api::api::folder::Rule] { format prefix review schema secret versions }
    fields [quorate_api::api::folder::RuleChange] { after before prefix }
    all_fields [quorate_api::api::folder::Set] { flags key value }
    all_fields [quorate_api::api::folder::Status] { hosts revision }
    all_fields [quorate_api::api::folder::Written] { revision }
    items [quorate_api::api::glob, quorate::api::glob, quorate_client::api::glob, quorate_node::api::glob,
        quorate::client::api::glob, quorate_node::client::api::glob] { matches }
    items [quorate_api::api::host, quorate::api::host, quorate_client::api::host, quorate_node::api::host,
        quorate::client::api::host, quorate_node::client::api::host] { Cpu Disk Host Memory System }
    all_fields [quorate_api::api::host::Cpu] { core_id cores cpu family flags mhz model model_name physical_id stepping
        vendor_id }
    all_fields [quorate_api::api::host::Disk] { free inodes_free inodes_total inodes_used inodes_used_percent path total
        used used_percent }
    all_fields [quorate_api::api::host::Host] { collection_time cpu disk errors host memory }
    all_fields [quorate_api::api::host::Memory] { active available buffers cached dirty free inactive shared slab
        swap_free swap_total total used used_percent }
    all_fields [quorate_api::api::host::System] { boot_time hostname kernel_arch kernel_version os platform
        platform_version procs uptime }
    items [quorate_api::api::intention, quorate::api::intention, quorate_client::api::intention,
        quorate_node::api::intention, quorate::client::api::intention, quorate_node::client::api::intention] { ALLOW ANY
        AuthorizeRequest DEFAULT_HEADER DENY Decision Intention InvalidName InvalidSources Source complete decide
        service_in }
    all_fields [quorate_api::api::intention::AuthorizeRequest] { client_cert_serial client_cert_uri target }
    all_fields [quorate_api::api::intention::Decision] { authorized reason }
    fields [quorate_api::api::intention::Intention] { action create_index created_at description destination_name
        destination_ns hash id meta modify_index permissions precedence source_name source_ns source_type updated_at }
    members [quorate_api::api::intention::Intention] { into_source new order }
    variants [quorate_api::api::intention::InvalidName] { Character Missing PartialWildcard }
    variants [quorate_api::api::intention::InvalidSources] { Action ActionAndPermissions Description Destination
        Duplicate Empty Name PermissionAction PermissionsForAny Type }
    fields [quorate_api::api::intention::Source] { action description kind legacy_create_time legacy_id legacy_meta
        legacy_update_time name permissions precedence }
    members [quorate_api::api::intention::Source] { towards }
    items [quorate_api::api::join_token, quorate::api::join_token, quorate_client::api::join_token,
        quorate_node::api::join_token, quorate::client::api::join_token, quorate_node::client::api::join_token] {
        CreateJoinTokenRequest EnrolledHost EnrollmentRequest EnrollmentStatus JoinTokenInfo }
    all_fields [quorate_api::api::join_token::CreateJoinTokenRequest] { addresses server ttl uses }
    all_fields [quorate_api::api::join_token::EnrolledHost] { accessor_id join_time node server }
    fields [quorate_api::api::join_token::EnrollmentRequest] { enforce }
    fields [quorate_api::api::join_token::EnrollmentStatus] { enabled enforced missing missing_count }
    all_fields [quorate_api::api::join_token::JoinTokenInfo] { expiration_time id server token uses_left }
    items [quorate_api::api::json, quorate::api::json, quorate_client::api::json, quorate_node::api::json,
        quorate::client::api::json, quorate_node::client::api::json] { Style Writer or_null to_vec }
    all_variants [quorate_api::api::json::Style] { Compact Indented Pretty }
    members [quorate_api::api::json::Writer] { base64 begin between element end field is_empty len new null number
        string take }
    items [quorate_api::api::json::or_null, quorate::api::json::or_null, quorate_client::api::json::or_null,
        quorate_node::api::json::or_null, quorate::client::api::json::or_null, quorate_node::client::api::json::or_null]
        { deserialize serialize }
    items [quorate_api::api::kv, quorate::api::kv, quorate_client::api::kv, quorate_node::api::kv,
        quorate::client::api::kv, quorate_node::client::api::kv] { KvEntry KvEntryRef }
    all_fields [quorate_api::api::kv::KvEntry] { create_index flags key lock_index modify_index session value }
    all_fields [quorate_api::api::kv::KvEntryRef] { create_index fence flags key lock_index modify_index session value }
    members [quorate_api::api::kv::KvEntryRef] { write }
    items [quorate_api::api::lock, quorate::api::lock, quorate_client::api::lock, quorate_node::api::lock,
        quorate::client::api::lock, quorate_node::client::api::lock] { Granted Lock Waiting }
    all_fields [quorate_api::api::lock::Granted] { fence index }
    all_fields [quorate_api::api::lock::Lock] { fence key queue session }
    all_fields [quorate_api::api::lock::Waiting] { place session }
    items [quorate_api::api::login, quorate::api::login, quorate_client::api::login, quorate_node::api::login,
        quorate::client::api::login, quorate_node::client::api::login] { AuthMethod BindingRule Claims Extended
        Extension Login OidcAuthUrlRequest OidcAuthUrlResponse OidcCallbackRequest Template TemplatedPolicy Variables }
    all_fields [quorate_api::api::login::AuthMethod] { config create_index description display_name kind max_token_ttl
        modify_index name token_locality }
    all_fields [quorate_api::api::login::BindingRule] { auth_method bind_name bind_type bind_vars create_index
        description id modify_index selector }
    all_fields [quorate_api::api::login::Claims] { list serviceaccount value }
    unchecked_all_fields [quorate_api::api::login::Extended] { base extension }
    unchecked_members [quorate_api::api::login::Extended] { decode }
    all_fields [quorate_api::api::login::Extension] { auth_method templated_policies }
    members [quorate_api::api::login::Extension] { is_empty }
    all_fields [quorate_api::api::login::Login] { auth_method bearer_token meta }
    all_fields [quorate_api::api::login::OidcAuthUrlRequest] { auth_method client_nonce meta redirect_uri }
    all_fields [quorate_api::api::login::OidcAuthUrlResponse] { auth_url }
    all_fields [quorate_api::api::login::OidcCallbackRequest] { auth_method client_nonce code state }
    all_fields [quorate_api::api::login::Template] { description schema template template_name }
    all_fields [quorate_api::api::login::TemplatedPolicy] { datacenters template_name template_variables }
    all_fields [quorate_api::api::login::Variables] { name }
    items [quorate_api::api::metrics, quorate::api::metrics, quorate_client::api::metrics, quorate_node::api::metrics,
        quorate::client::api::metrics, quorate_node::client::api::metrics] { Family Figure Labels Metrics PROMETHEUS
        prometheus }
    all_fields [quorate_api::api::metrics::Family] { figures help name }
    members [quorate_api::api::metrics::Family] { one }
    all_variants [quorate_api::api::metrics::Figure] { Age Counter Gauge Time }
    members [quorate_api::api::metrics::Metrics] { new }
    items [quorate_api::api::operator, quorate::api::operator, quorate_client::api::operator,
        quorate_node::api::operator, quorate::client::api::operator, quorate_node::client::api::operator] { CONNECT
        Counts Key Keyring PROTOCOL RaftConfiguration RaftServer TransferLeader Usage }
    all_fields [quorate_api::api::operator::Counts] { billable_service_instances connect_service_instances nodes
        service_instances services }
    all_fields [quorate_api::api::operator::Key] { key }
    all_fields [quorate_api::api::operator::Keyring] { datacenter keys num_nodes primary_keys segment wan }
    all_fields [quorate_api::api::operator::RaftConfiguration] { index servers }
    all_fields [quorate_api::api::operator::RaftServer] { address id last_index leader node protocol_version voter }
    all_fields [quorate_api::api::operator::TransferLeader] { success }
    all_fields [quorate_api::api::operator::Usage] { origin usage }
    items [quorate_api::api::phrase, quorate::api::phrase, quorate_client::api::phrase, quorate_node::api::phrase,
        quorate::client::api::phrase, quorate_node::client::api::phrase] { ACL_DISABLED ACL_NOT_FOUND BOOTSTRAP_DONE
        INTENTION_NOT_FOUND INVALID_PATH INVALID_SESSION INVALID_SESSION_TTL LEADS_ALREADY MESH_DISABLED MISSING_SESSION
        NO_LEADER NO_OTHER_PEER NO_PATH NO_SUCH_PEER PERMISSION_DENIED QUERY_NOT_FOUND TOO_LARGE UNKNOWN_CHECK
        UNKNOWN_SERVICE name_taken no_config_entry no_ttl nothing_to_delete }
    items [quorate_api::api::problem, quorate::api::problem, quorate_client::api::problem, quorate_node::api::problem,
        quorate::client::api::problem, quorate_node::client::api::problem] { BackupFile CertificateExpiry Diagnosis
        NodeDetails Problem RunningRotation ScheduledBackups }
    fields [quorate_api::api::problem::BackupFile] { name size time }
    fields [quorate_api::api::problem::CertificateExpiry] { expiration_time name renewed }
    fields [quorate_api::api::problem::Diagnosis] { details nodes omitted problems }
    fields [quorate_api::api::problem::NodeDetails] { backups certificates node rotation }
    fields [quorate_api::api::problem::Problem] { age_seconds cause cure kind node severity subject summary transient }
    fields [quorate_api::api::problem::RunningRotation] { hosts hosts_done waiting_for }
    fields [quorate_api::api::problem::ScheduledBackups] { directory encrypted files interval outdated }
    items [quorate_api::api::query, quorate::api::query, quorate_client::api::query, quorate_node::api::query,
        quorate::client::api::query, quorate_node::client::api::query] { Created Dns Execution Explanation Failover
        NAME_PREFIX Origin Query Service Target Template }
    all_fields [quorate_api::api::query::Created] { id }
    all_fields [quorate_api::api::query::Dns] { ttl }
    all_fields [quorate_api::api::query::Execution] { datacenter dns failovers nodes origin peer_name service }
    all_fields [quorate_api::api::query::Explanation] { origin query }
    all_fields [quorate_api::api::query::Failover] { datacenters nearest_n targets }
    all_fields [quorate_api::api::query::Origin] { backend consistency_level index known_leader last_contact
        not_modified results_filtered_by_acls }
    all_fields [quorate_api::api::query::Query] { create_index dns id modify_index name service session template token }
    all_fields [quorate_api::api::query::Service] { connect failover ignore_check_ids near node_meta only_passing peer
        sameness_group service service_meta tags }
    all_fields [quorate_api::api::query::Target] { datacenter peer }
    all_fields [quorate_api::api::query::Template] { kind regexp remove_empty_tags }
    items [quorate_api::api::register, quorate::api::register, quorate_client::api::register,
        quorate_node::api::register, quorate::client::api::register, quorate_node::client::api::register] {
        Deregistration NewCheck NewNode NewService Registration Status }
    fields [quorate_api::api::register::Deregistration] { check_id datacenter node service_id }
    fields [quorate_api::api::register::NewCheck] { check_id definition interval kind modify_index name node notes
        output service_id status timeout }
    members [quorate_api::api::register::NewCheck] { own_id own_kind }
    fields [quorate_api::api::register::NewNode] { address datacenter id meta modify_index node tagged_addresses }
    fields [quorate_api::api::register::NewService] { address enable_tag_override id kind meta modify_index port service
        tagged_addresses tags weights }
    members [quorate_api::api::register::NewService] { take_mesh }
    fields [quorate_api::api::register::Registration] { address check checks datacenter id node node_meta service
        skip_node_update tagged_addresses }
    members [quorate_api::api::register::Registration] { into_parts }
    all_variants [quorate_api::api::register::Status] { Critical Passing Warning }
    items [quorate_api::api::rollout, quorate::api::rollout, quorate_client::api::rollout, quorate_node::api::rollout,
        quorate::client::api::rollout, quorate_node::client::api::rollout] { EXECUTABLE_FLAGS HostState OPT_IN_FILTER
        OPT_IN_META Rollout RolloutHost }
    variants [quorate_api::api::rollout::HostState] { Applied Behind Canary Failed Lost }
    members [quorate_api::api::rollout::HostState] { name }
    fields [quorate_api::api::rollout::Rollout] { folder_revision hosts revision }
    fields [quorate_api::api::rollout::RolloutHost] { draft error host prefix revision state time }
    items [quorate_api::api::rotation, quorate::api::rotation, quorate_client::api::rotation,
        quorate_node::api::rotation, quorate::client::api::rotation, quorate_node::client::api::rotation] { AdminToken
        FormerCaStatus RotatedSecret RotationRequest RotationStatus RotationStep }
    fields [quorate_api::api::rotation::AdminToken] { accessor_id replaces_caller secret_id }
    fields [quorate_api::api::rotation::FormerCaStatus] { fingerprint name overlap_end rejected_by root_rejected_by }
    variants [quorate_api::api::rotation::RotatedSecret] { Ca Gossip Hosts Mesh }
    fields [quorate_api::api::rotation::RotationRequest] { certificate compromised dry_run key overlap secrets
        self_signed }
    fields [quorate_api::api::rotation::RotationStatus] { admin_tokens ca compromised datacenters former_cas hosts
        hosts_done id leaked locked_out overlap_end primary remaining root_rejected_by secrets step waiting_for }
    variants [quorate_api::api::rotation::RotationStep] { Done Retire Trust Use }
    items [quorate_api::api::session, quorate::api::session, quorate_client::api::session, quorate_node::api::session,
        quorate::client::api::session, quorate_node::client::api::session] { Behavior Created NewSession SERF_HEALTH
        ServiceCheck Session }
    all_variants [quorate_api::api::session::Behavior] { Delete Release }
    all_fields [quorate_api::api::session::Created] { id }
    all_fields [quorate_api::api::session::NewSession] { behavior checks exact lock_delay name node node_checks
        service_checks ttl }
    members [quorate_api::api::session::NewSession] { bound_to parsed_ttl }
    all_fields [quorate_api::api::session::ServiceCheck] { id namespace }
    all_fields [quorate_api::api::session::Session] { behavior create_index exact id lock_delay modify_index name node
        node_checks service_checks ttl }
    items [quorate_api::api::sidecar, quorate::api::sidecar, quorate_client::api::sidecar, quorate_node::api::sidecar,
        quorate::client::api::sidecar, quorate_node::client::api::sidecar] { LOOPBACK PROXY Registration SUFFIX Upstream
        host_and_port whole }
    all_fields [quorate_api::api::sidecar::Registration] { service sidecar }
    members [quorate_api::api::sidecar::Registration] { definitions read read_from_file }
    fields [quorate_api::api::sidecar::Upstream] { config datacenter destination_name destination_type
        local_bind_address local_bind_port local_bind_socket_mode local_bind_socket_path }
    members [quorate_api::api::sidecar::Upstream] { local_address local_host }
    items [quorate_api::api::summary, quorate::api::summary, quorate_client::api::summary, quorate_node::api::summary,
        quorate::client::api::summary, quorate_node::client::api::summary] { Failing Health Key List Lock Moment Node
        Overview Service Session Version }
    all_fields [quorate_api::api::summary::Failing] { check_id modify_index name node output service_id service_name
        status }
    all_fields [quorate_api::api::summary::Health] { critical passing warning }
    all_fields [quorate_api::api::summary::Key] { folder key modify_index session size }
    unchecked_all_fields [quorate_api::api::summary::List] { failing rows total }
    all_fields [quorate_api::api::summary::Lock] { fence holder key queue waiting }
    all_fields [quorate_api::api::summary::Moment] { index reads time writes }
    all_fields [quorate_api::api::summary::Node] { address instances node status }
    all_fields [quorate_api::api::summary::Overview] { checks failing instances keys locks nodes services sessions
        waiting }
    all_fields [quorate_api::api::summary::Service] { instances name status tags }
    all_fields [quorate_api::api::summary::Session] { holds lease_ms locks session }
    all_fields [quorate_api::api::summary::Version] { exists index modify_index session size }
    items [quorate_api::api::time, quorate::api::time, quorate_client::api::time, quorate_node::api::time,
        quorate::client::api::time, quorate_node::client::api::time] { date unix_millis }
    items [quorate_api::api::txn, quorate::api::txn, quorate_client::api::txn, quorate_node::api::txn,
        quorate::client::api::txn, quorate_node::client::api::txn] { CheckOperation KvOperation NodeOperation Operation
        ServiceOperation SessionOperation TxnAnswer TxnError TxnResult }
    all_fields [quorate_api::api::txn::CheckOperation] { check verb }
    all_fields [quorate_api::api::txn::KvOperation] { flags index key session value verb }
    all_fields [quorate_api::api::txn::NodeOperation] { node verb }
    all_variants [quorate_api::api::txn::Operation] { Check Kv Node Service Session }
    all_fields [quorate_api::api::txn::ServiceOperation] { node service verb }
    all_fields [quorate_api::api::txn::SessionOperation] { id verb }
    all_fields [quorate_api::api::txn::TxnAnswer] { errors filtered results }
    all_fields [quorate_api::api::txn::TxnError] { op_index what }
    all_variants [quorate_api::api::txn::TxnResult] { Check Kv Node Service }
    items [quorate_api::api::weak, quorate::api::weak, quorate_client::api::weak, quorate_node::api::weak,
        quorate::client::api::weak, quorate_node::client::api::weak] { make_integers parse_bool }
    items [quorate_api::api::zookeeper, quorate::api::zookeeper, quorate_client::api::zookeeper,
        quorate_node::api::zookeeper, quorate::client::api::zookeeper, quorate_node::client::api::zookeeper] { Grant
        Import Listing Node }
    all_fields [quorate_api::api::zookeeper::Grant] { id permissions scheme }
    all_fields [quorate_api::api::zookeeper::Import] { nodes zxid }
    all_fields [quorate_api::api::zookeeper::Listing] { children has_more node zxid }
    all_fields [quorate_api::api::zookeeper::Node] { acl aversion children ctime cversion czxid is_null kind mtime mzxid
        path pzxid session value version }
    items [quorate_api::filter, quorate_node::filter] { Error Filter Selected implement memory parse_memory paths }
    unchecked_members [quorate_api::filter::Filter] { holding of parse wants wants_all }
    unchecked_members [quorate_api::filter::Selected] { test }
    items [quorate_api::filter::implement, quorate_node::filter::implement] { Match Mistake Test Word inside }
    all_fields [quorate_api::filter::implement::Match] { negated path relation value }
    members [quorate_api::filter::implement::Match] { no_field }
    all_fields [quorate_api::filter::implement::Mistake] { at said }
    members [quorate_api::filter::implement::Mistake] { shown }
    all_fields [quorate_api::filter::implement::Word] { at text }
    items [quorate_api::hcl, quorate_node::hcl] { Entry Node check_encoding document group has_unclosed_comment is_json
        lenient parse }
    all_variants [quorate_api::hcl::Node] { List Object Scalar }
    members [quorate_api::hcl::Node] { combine elements entries scalar to_value }
    items [quorate_api::limits, quorate_agent::limits, quorate_client::limits, quorate_cluster::limits,
        quorate_node::limits, quorate_state::limits, quorate::client::limits, quorate_node::client::limits] {
        FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS FILTER_TEXT LAST_CONTACT_THRESHOLD LEAF_LIFE LEAF_LIVES
        MAX_INTENTION_DESCRIPTION MAX_ROOT_LIFE MAX_TRAILING_LOGS PATTERN_SYNTAX_BYTES ROOT_LIFE SIDECAR_CHECK_INTERVAL
        SIDECAR_PORTS STABILIZATION_TIME }
    items [quorate_api::pattern] { Pattern cause compile }
    members [quorate_api::pattern::Pattern] { ecma ecma_steps is_match memory search }
    items [quorate_api::text] { decode decode_base64 portable strict_json without_line_breaks }
    unchecked_variants [unnamed::Relation] { Contains Empty Equal Matches }
}
