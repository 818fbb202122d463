//! The released names of the crate `quorate-state`.

released! {
    items [quorate_state] { acl archive convert import limits prepared_query state }
    items [quorate_state::acl] { Access AccessControl Authorizer Bearer Denied DownPolicy Filtered Named PROXY Primary
        Purpose Resource Right Rights Rules UnknownToken etcd founded guarding manager permit permit_on_node
        refused_parts reserved_for templates }
    items [quorate_state::acl::Access] { Deny List Read Write }
    members [quorate_state::acl::Access] { name }
    fields [quorate_state::acl::AccessControl] { async_cache key_lists primary }
    members [quorate_state::acl::AccessControl] { authorize_listing authorizer authorizer_or_deny follow followed is_on
        needs_primary new off primary_refuses rights secondary_to }
    members [quorate_state::acl::Authorizer] { authorize_endpoint check config_entry event given instance intention
        is_open key new node open query rights service session }
    items [quorate_state::acl::Bearer] { Agent Anonymous Recovery Token }
    members [quorate_state::acl::Denied] { is_anonymous }
    items [quorate_state::acl::DownPolicy] { Allow Deny Extend }
    members [quorate_state::acl::Filtered] { get set }
    items [quorate_state::acl::Purpose] { Agent Default Dns Recovery Registration Replication }
    members [quorate_state::acl::Purpose] { named }
    items [quorate_state::acl::Resource] { Acl Agent EtcdKey Event Intention Key Keyring Mesh Node Operator Query Service
        Session }
    members [quorate_state::acl::Resource] { ALL has_names name }
    items [quorate_state::acl::Right] { Acl Agent EachOperation EtcdKey Event Everything Intention Key Keyring Node
        Operator Query Service Session }
    members [quorate_state::acl::Right] { fixed }
    members [quorate_state::acl::Rights] { bearer demand_any demand_config demand_range everything new recovery
        without_mesh }
    members [quorate_state::acl::Rules] { about beginning check_storable join least_below of_stored one parse }
    items [quorate_state::acl::etcd] { permit_lease permit_txn }
    items [quorate_state::acl::templates] { TEMPLATES Template is_identity_name }
    fields [quorate_state::acl::templates::Template] { description name }
    members [quorate_state::acl::templates::Template] { find render takes_name text }
    items [quorate_state::archive, quorate::archive] { Archive Configuration Meta Origin Own Server Share read write }
    fields [quorate_state::archive::Archive] { chunks meta state }
    members [quorate_state::archive::Archive] { keys kinds }
    fields [quorate_state::archive::Configuration] { servers }
    fields [quorate_state::archive::Meta] { configuration configuration_index id index own peers size term version }
    fields [quorate_state::archive::Origin] { cluster index servers term }
    fields [quorate_state::archive::Own] { cluster epoch format revision }
    fields [quorate_state::archive::Server] { address id suffrage }
    fields [quorate_state::archive::Share] { count name size }
    items [quorate_state::convert] { acl filter to_api to_state }
    items [quorate_state::convert::acl] { auth_method binding_rule }
    items [quorate_state::convert::filter] { CatalogInstance HealthInstance Instance selector }
    items [quorate_state::convert::to_api] { all answers_for catalog_service check check_on instance is_native node
        service service_entry session status status_named }
    items [quorate_state::convert::to_state] { check node registration service validated }
    items [quorate_state::import, quorate::import] { Note Report read }
    fields [quorate_state::import::Note] { count examples }
    fields [quorate_state::import::Report] { imported longest_lock notes }
    items [quorate_state::limits] { BOOKMARK_INTERVAL COMPILED_RULES_BYTES DEFAULT_QUERY_TIME DEFAULT_QUOTA DUE_DELAYS
        DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS ETCD_HISTORY_BYTES FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN
        FILTER_PATTERNS FILTER_TEXT FOREIGN_JUMP HISTORY_BYTES HISTORY_OVERHEAD HISTORY_REVISIONS KIB
        LAST_CONTACT_THRESHOLD LEAF_LIFE LEAF_LIVES LEAST_HEIGHT LEAST_MOVE LOCK_VALUE_ABOVE_QUOTA MAX_ACL_LINKS
        MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META MAX_CHECKPOINT_KEY MAX_CHECK_OUTPUT MAX_CONFIG_ENTRY MAX_ENTRY
        MAX_ETCD_KEY MAX_ETCD_NESTED_OPERATIONS MAX_ETCD_OPERATIONS MAX_ETCD_REQUEST MAX_ETCD_TTL MAX_ETCD_URL
        MAX_INCARNATIONS MAX_INTENTION_DESCRIPTION MAX_KEY MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_MESH MAX_META_KEY
        MAX_META_VALUE MAX_NAME MAX_PAIRS MAX_POLICY MAX_PREPARED_QUERY MAX_QUERY_TIME MAX_REPLICAS MAX_RESTORE
        MAX_RETIRED_ROOTS MAX_REVISION MAX_ROOT MAX_ROOT_LIFE MAX_SECRET MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_TAGS
        MAX_TAG_BYTES MAX_TOMBSTONES MAX_TRAILING_LOGS MAX_TXN_OPERATIONS MAX_TXN_RESULTS MAX_VALUE_CEILING MAX_WAITERS
        MIB OPEN_REQUESTS REQUEST_MEMORY RESTORE_PART RESTORE_PATIENCE RIGHTS_KEPT ROOT_LIFE SEAL_PATIENCE
        SIDECAR_CHECK_INTERVAL SIDECAR_PORTS STABILIZATION_TIME TOMBSTONE_TTL WAIT_JITTER_FRACTION WORST_ESTIMATE }
    items [quorate_state::prepared_query] { checked find id near resolve shown ttl }
    items [quorate_state::prepared_query::near, quorate::queries::near] { Asking CLIENT sort }
    fields [quorate_state::prepared_query::near::Asking] { agent client }
    items [quorate_state::state, quorate::state] { Acl Authority AuthorityChange AuthorityRow Autopilot AutopilotConfig
        AutopilotRow BASE_VERSION Catalog Change ClusterChange Command Digest Entry GROWN History Holder Key KvRow
        KvTable Loader LogTime Origin QUOTA_EXCEEDED Query QueryRow QueryTable Queues Quota Registration Reply RequestId
        Response RetiredRoot Root RootRow Rotation SETTINGS_VERSION STATE_FORMAT Session SessionRow SessionTable
        Standing State StoredRow Subject Touched Waiter acl catalog config etcd history query replica restore session
        txn }
    members [quorate_state::state::Authority] { root row signer }
    items [quorate_state::state::AuthorityChange] { Prune Set }
    fields [quorate_state::state::AuthorityRow] { configuration cross_signed indexes longest_life retired }
    members [quorate_state::state::Autopilot] { config }
    fields [quorate_state::state::AutopilotConfig] { cleanup_dead_servers last_contact_threshold max_trailing_logs
        min_quorum server_stabilization_time }
    fields [quorate_state::state::AutopilotRow] { config create_index modify_index }
    items [quorate_state::state::ClusterChange] { Configure Upgrade }
    items [quorate_state::state::Command] { Acl Authority AutopilotSet Cluster Config Deregister Etcd InstallRoot
        KeepHistory KeepRoot KvAcquire KvDelete KvDeleteTree KvFenced KvRelease KvSet LockCallOff LockPass LockQueue
        LockRelease Places QueryDelete QuerySet Register Replica Restore SessionCreate SessionCreateWithin
        SessionDestroy SessionExpire Txn }
    members [quorate_state::state::Command] { first_version }
    fields [quorate_state::state::Entry] { command request rights time }
    fields [quorate_state::state::Holder] { fence session }
    members [quorate_state::state::Key] { as_bytes }
    fields [quorate_state::state::KvRow] { create_index flags holder lock_index modify_index value }
    members [quorate_state::state::KvTable] { as_of as_of_between get held_by history holds index is_empty key_index len
        prefix prefix_after prefix_index }
    members [quorate_state::state::Loader] { finish row }
    fields [quorate_state::state::Origin] { request rights }
    members [quorate_state::state::Queues] { is_empty len locks of place_of waited_for }
    fields [quorate_state::state::Quota] { client sessions }
    fields [quorate_state::state::Registration] { checks node service skip_node }
    items [quorate_state::state::Reply] { Committed Done Etcd FencedOff Forgotten Granted Query Queued Refused
        RightsChanged RolledBack Session }
    fields [quorate_state::state::RequestId] { acknowledged_below born incarnation sequence }
    fields [quorate_state::state::Response] { reply revision }
    fields [quorate_state::state::RetiredRoot] { row until }
    fields [quorate_state::state::Root] { certificate id name not_after not_before serial signing_key_id trust_domain }
    fields [quorate_state::state::RootRow] { create_index root }
    fields [quorate_state::state::Rotation] { cross_signed key retire_until root }
    members [quorate_state::state::State] { acl acl_origin acl_updates apply authority autopilot backup bootstrapped
        catalog changes_since check_replica check_version cluster_version config config_updates digest
        enforces_agent_tokens entries epoch etcd has_own index_of is_sealed kv loader lock_delay log_time next_due pack
        queries queues read_transaction records recover recovery_delay replicas returned_bytes revision rows rows_after
        sessions standing storage_quota stored_bytes total_bytes updates_to }
    fields [quorate_state::state::StoredRow] { key row table }
    members [quorate_state::state::StoredRow] { kind }
    items [quorate_state::state::Subject] { Acl Autopilot Bootstrap Check Config Etcd EtcdLease Kv Lock Node NodeServices
        Place Query Revoked Root Service Session }
    fields [quorate_state::state::Touched] { key revision subject }
    members [quorate_state::state::Touched] { session }
    fields [quorate_state::state::Waiter] { asked session until }
    items [quorate_state::state::acl, quorate::state::acl] { ANONYMOUS Acl AuthMethod BindingRule Change Extension Grants
        INITIAL_TOKEN Indexed MANAGEMENT NodeIdentity Owner Policy PolicyRow READ_ONLY Role RoleRow ServiceIdentity
        TemplatedPolicy Token TokenRow }
    members [quorate_state::state::acl::Acl] { all_auth_methods all_policies all_roles all_tokens auth_method
        auth_method_of binding_rule binding_rules_of borne extension policy policy_named role role_named token }
    fields [quorate_state::state::acl::AuthMethod] { config description display_name kind max_token_ttl name
        token_locality }
    fields [quorate_state::state::acl::BindingRule] { auth_method bind_name bind_type bind_variable description selector }
    items [quorate_state::state::acl::Change] { Bootstrap DropAuthMethod DropBindingRule DropPolicy DropRole DropToken
        Found SetAuthMethod SetBindingRule SetExtendedRole SetExtendedToken SetPolicy SetRole SetToken }
    members [quorate_state::state::acl::Change] { extended is_missing }
    fields [quorate_state::state::acl::Extension] { auth_method templates }
    members [quorate_state::state::acl::Extension] { is_empty }
    fields [quorate_state::state::acl::Grants] { nodes policies roles services }
    fields [quorate_state::state::acl::NodeIdentity] { datacenter name }
    items [quorate_state::state::acl::Owner] { Role Token }
    fields [quorate_state::state::acl::Policy] { datacenters description name rules }
    fields [quorate_state::state::acl::PolicyRow] { create_index modify_index policy }
    fields [quorate_state::state::acl::Role] { description grants name }
    fields [quorate_state::state::acl::RoleRow] { create_index modify_index role }
    fields [quorate_state::state::acl::ServiceIdentity] { datacenters name }
    fields [quorate_state::state::acl::TemplatedPolicy] { datacenters name template }
    members [quorate_state::state::acl::TemplatedPolicy] { rules }
    fields [quorate_state::state::acl::Token] { created description ends grants local secret }
    members [quorate_state::state::acl::Token] { is_hashed }
    fields [quorate_state::state::acl::TokenRow] { create_index modify_index token until }
    items [quorate_state::state::catalog, quorate::state::catalog] { Catalog Check CheckRow Counts Node NodeRow Service
        ServiceAddress ServiceRow Status Weights first_id in_mesh watch_key watch_node }
    members [quorate_state::state::catalog::Catalog] { all_services check checks checks_of checks_on counts instance_count
        instances names_and_tags node node_by_id node_called nodes nodes_at of_node place places service services
        services_at services_on }
    fields [quorate_state::state::catalog::Check] { definition id interval kind name notes output service_id service_name
        service_tags status timeout }
    members [quorate_state::state::catalog::Check] { fits }
    fields [quorate_state::state::catalog::CheckRow] { check create_index modify_index node_name }
    fields [quorate_state::state::catalog::Counts] { checks instances nodes }
    fields [quorate_state::state::catalog::Node] { address datacenter id meta name tagged_addresses }
    members [quorate_state::state::catalog::Node] { with_agent }
    fields [quorate_state::state::catalog::NodeRow] { create_index modify_index node node_name }
    fields [quorate_state::state::catalog::Service] { address enable_tag_override id kind mesh meta name port
        tagged_addresses tags weights }
    members [quorate_state::state::catalog::Service] { fits mesh_destination }
    fields [quorate_state::state::catalog::ServiceAddress] { address port }
    fields [quorate_state::state::catalog::ServiceRow] { create_index modify_index node_name service }
    items [quorate_state::state::catalog::Status] { Critical Passing Warning }
    fields [quorate_state::state::catalog::Weights] { passing warning }
    items [quorate_state::state::config, quorate::state::config] { ConfigChange ConfigTable Parsed Selector StoredEntry
        key }
    items [quorate_state::state::config::ConfigChange] { Delete Intention Set }
    members [quorate_state::state::config::ConfigChange] { target }
    members [quorate_state::state::config::ConfigTable] { get intentions intentions_to is_empty of_kind }
    fields [quorate_state::state::config::Parsed] { entry indexes intentions }
    items [quorate_state::state::config::Selector] { Id Source }
    fields [quorate_state::state::config::StoredEntry] { fields kind name }
    items [quorate_state::state::etcd, quorate::state::etcd] { Block Change Compare End Event Executed Import Invalid
        KeyRange KeyRow KeySpace Lease Op OpResult Outcome Page Put Query Refusal Relation Snapshot Sort Target Txn }
    fields [quorate_state::state::etcd::Block] { compare failure success }
    items [quorate_state::state::etcd::Change] { Advertise Compact Expire Grant Import KeepHistory Revoke Txn }
    fields [quorate_state::state::etcd::Compare] { range relation target }
    items [quorate_state::state::etcd::End] { Before Open Single }
    fields [quorate_state::state::etcd::Executed] { has_changed results revision }
    fields [quorate_state::state::etcd::Import] { leases revision rows }
    items [quorate_state::state::etcd::Invalid] { DuplicateKey EmptyKey KeyTooLong Malformed TooLarge TooManyOperations }
    fields [quorate_state::state::etcd::KeyRange] { end from }
    members [quorate_state::state::etcd::KeyRange] { common_prefix contains new prefix }
    fields [quorate_state::state::etcd::KeyRow] { create_revision lease mod_revision value version }
    members [quorate_state::state::etcd::KeySpace] { bytes compacted endpoint evaluate history key_count keys_of lease
        lease_count lease_of leases read revision snapshot snapshot_at }
    fields [quorate_state::state::etcd::Lease] { id ttl }
    members [quorate_state::state::etcd::Lease] { life timer }
    items [quorate_state::state::etcd::Op] { Delete Put Range Txn }
    items [quorate_state::state::etcd::OpResult] { Delete Put Range Txn }
    fields [quorate_state::state::etcd::Page] { count more rows }
    fields [quorate_state::state::etcd::Put] { key lease returns_old value }
    fields [quorate_state::state::etcd::Query] { count_only created descending limit modified range revision sort }
    members [quorate_state::state::etcd::Query] { all }
    items [quorate_state::state::etcd::Refusal] { Compacted FutureRevision KeyNotFound LeaseExists LeaseNotFound }
    items [quorate_state::state::etcd::Relation] { Equal Greater Less NotEqual }
    members [quorate_state::state::etcd::Snapshot] { read }
    items [quorate_state::state::etcd::Sort] { Created Key Modified Value Version }
    items [quorate_state::state::etcd::Target] { Created Lease Modified Value Version }
    members [quorate_state::state::etcd::Txn] { check comparisons of only_reads operations }
    items [quorate_state::state::history, quorate::state::history] { Bounds Change History net }
    fields [quorate_state::state::history::Bounds] { bytes revisions }
    items [quorate_state::state::query, quorate::state::query] { Query QueryRow QueryTable }
    fields [quorate_state::state::query::Query] { definition name session template }
    fields [quorate_state::state::query::QueryRow] { create_index modify_index query }
    members [quorate_state::state::query::QueryTable] { get iter named }
    items [quorate_state::state::replica, quorate::state::replica] { Cursor Dataset Item Position READ_ONLY_COPY Record
        ReplicaChange ReplicaRow Replicas Source Staged Update }
    fields [quorate_state::state::replica::Cursor] { generation position }
    items [quorate_state::state::replica::Dataset] { Acl Config Prefix }
    members [quorate_state::state::replica::Dataset] { how_to_end }
    items [quorate_state::state::replica::Item] { Config Extension Key Policy Role Token }
    fields [quorate_state::state::replica::Position] { cluster index }
    members [quorate_state::state::replica::Position] { includes }
    items [quorate_state::state::replica::Record] { Config Extension Key Policy Role Token }
    members [quorate_state::state::replica::Record] { item }
    items [quorate_state::state::replica::ReplicaChange] { Apply Stage Start Stop }
    fields [quorate_state::state::replica::ReplicaRow] { cursor dataset source }
    members [quorate_state::state::replica::Replicas] { acl get iter }
    fields [quorate_state::state::replica::Source] { datacenter hashed }
    fields [quorate_state::state::replica::Staged] { batch parts }
    items [quorate_state::state::replica::Update] { Delete Put }
    members [quorate_state::state::replica::Update] { exported of_key size }
    items [quorate_state::state::restore, quorate::state::restore] { Stage unpack }
    items [quorate_state::state::restore::Stage] { Abandon Again Begin Part Seal Switch }
    items [quorate_state::state::session, quorate::state::session] { Behavior SERF_HEALTH Session SessionRow SessionTable
        Standing }
    items [quorate_state::state::session::Behavior] { Delete Release }
    fields [quorate_state::state::session::Session] { behavior exact lock_delay name node node_checks service_checks ttl }
    members [quorate_state::state::session::Session] { life }
    fields [quorate_state::state::session::SessionRow] { create_index session }
    members [quorate_state::state::session::SessionTable] { get is_empty iter len on_node }
    items [quorate_state::state::session::Standing] { Condemned Endless Gone Renewable }
    items [quorate_state::state::txn, quorate::state::txn] { CatalogVerb Failure Given KvVerb Operation }
    items [quorate_state::state::txn::CatalogVerb] { Cas Delete DeleteAt DeleteCas Get Set }
    fields [quorate_state::state::txn::Failure] { operation why }
    items [quorate_state::state::txn::Given] { Check Kv Node Service }
    items [quorate_state::state::txn::KvVerb] { Cas CheckFence CheckIndex CheckNotExists CheckSession Delete DeleteCas
        DeleteTree Get GetOrEmpty GetTree Lock Set Unlock }
    items [quorate_state::state::txn::Operation] { Check Kv Node Service SessionDelete }
    members [quorate_state::state::txn::Operation] { only_reads }
}
