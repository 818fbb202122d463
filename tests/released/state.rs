//! The released names of the crate `quorate-state`. `run --release` writes this file.

released! {
    items [quorate_state] { acl archive convert import limits prepared_query state }
    items [quorate_state::acl, quorate_node::acl] { Access AccessControl Authorizer Bearer ClusterView Denied DownPolicy
        Filtered Named PROXY Permission Primary Purpose Resolution Resource Right Rights Rules TokenResolver
        UnknownToken Visibility etcd founded guarding manager permit permit_on_node permit_users refused_parts
        reserved_for templates }
    all_variants [quorate_state::acl::Access] { Deny List Read Write }
    members [quorate_state::acl::Access] { name }
    fields [quorate_state::acl::AccessControl] { async_cache key_lists primary }
    members [quorate_state::acl::AccessControl] { authorize_listing authorizer authorizer_or_deny awaits_confirmation
        configured_mode follow followed is_on is_on_in is_secondary join life may_be_on mode needs_primary new off
        off_in primary_refuses resolve_with resolver_for rights rights_beside_users rights_in secondary_to time
        user_rights }
    members [quorate_state::acl::Authorizer] { accessor authorize_endpoint check config_entry event given instance
        intention is_open key may_filter new node open query returned_bytes rights service session }
    unchecked_members [quorate_state::acl::Authorizer] { demand }
    all_variants [quorate_state::acl::Bearer] { Agent Anonymous Recovery Token }
    unchecked_members [quorate_state::acl::ClusterView] { acl_mode expects_copy has_caught_up time }
    members [quorate_state::acl::Denied] { is_anonymous }
    all_variants [quorate_state::acl::DownPolicy] { Allow Deny Extend }
    members [quorate_state::acl::Filtered] { get set }
    fields [quorate_state::acl::Permission] { may_propose restricted }
    members [quorate_state::acl::Permission] { of restricted_reads }
    unchecked_members [quorate_state::acl::Primary] { catch_up is_down is_pending refuses }
    all_variants [quorate_state::acl::Purpose] { Agent Default Dns Recovery Registration Replication }
    members [quorate_state::acl::Purpose] { named }
    all_fields [quorate_state::acl::Resolution] { life rights }
    all_variants [quorate_state::acl::Resource] { Acl Agent EtcdKey Event Intention Key Keyring Mesh Node Operator Query
        Service Session Znode }
    members [quorate_state::acl::Resource] { ALL has_names name }
    all_variants [quorate_state::acl::Right] { Acl Agent EachOperation EtcdKey Event Everything Intention Key Keyring
        Node Operator Query Service Session Znode }
    members [quorate_state::acl::Right] { fixed }
    members [quorate_state::acl::Rights] { bearer demand_any demand_config demand_range everything is_unconfirmed new
        recovery without_mesh without_znodes }
    unchecked_members [quorate_state::acl::Rights] { access allows allows_all allows_some demand demand_all }
    members [quorate_state::acl::Rules] { about beginning check_storable join least_below of_stored one parse storable }
    unchecked_members [quorate_state::acl::TokenResolver] { cached resolve }
    all_fields [quorate_state::acl::UnknownToken] { }
    members [quorate_state::acl::Visibility] { bytes new }
    items [quorate_state::acl::etcd, quorate_node::acl::etcd] { permit_lease permit_txn }
    items [quorate_state::acl::templates, quorate_node::acl::templates] { TEMPLATES Template is_identity_name }
    fields [quorate_state::acl::templates::Template] { description name }
    members [quorate_state::acl::templates::Template] { find render takes_name text }
    items [quorate_state::archive, quorate_node::archive] { Archive Capacity Configuration Encoder Meta Origin Own
        Purpose Server Share Sizer Summary read read_meta write }
    all_fields [quorate_state::archive::Archive] { chunks meta state }
    members [quorate_state::archive::Archive] { keys kinds }
    members [quorate_state::archive::Capacity] { check_file of with_memory }
    all_fields [quorate_state::archive::Configuration] { servers }
    members [quorate_state::archive::Encoder] { plain_size size }
    all_fields [quorate_state::archive::Meta] { configuration configuration_index id index own peers size term version }
    all_fields [quorate_state::archive::Origin] { cluster index servers term }
    all_fields [quorate_state::archive::Own] { cluster epoch format revision }
    variants [quorate_state::archive::Purpose] { Inspect Load Restore Verify }
    all_fields [quorate_state::archive::Server] { address id suffrage }
    all_fields [quorate_state::archive::Share] { count name size }
    members [quorate_state::archive::Sizer] { finish new step }
    members [quorate_state::archive::Summary] { into_shares with_keys }
    items [quorate_state::convert] { acl filter to_api to_state }
    items [quorate_state::convert::acl] { auth_method binding_rule }
    items [quorate_state::convert::filter] { CatalogInstance HealthInstance Instance selector }
    items [quorate_state::convert::to_api] { all answers_for catalog_service check check_on instance is_native node
        service service_entry session status status_named }
    items [quorate_state::convert::to_state] { check node registration service validated }
    items [quorate_state::import, quorate_node::import] { Decoded Decoder Note Report default_port read }
    fields [quorate_state::import::Decoded] { archive report summary }
    members [quorate_state::import::Decoder] { feed finish new }
    all_fields [quorate_state::import::Note] { count examples }
    all_fields [quorate_state::import::Report] { imported longest_lock notes }
    members [quorate_state::import::Report] { note }
    items [quorate_state::limits, quorate_agent::limits, quorate_cluster::limits, quorate_node::limits] {
        COMPILED_RULES_BYTES DEFAULT_QUOTA DUE_DELAYS DUE_TOKENS DUE_TOMBSTONES DUE_WAITERS ETCD_HISTORY_BYTES
        FOREIGN_JUMP HISTORY_BYTES HISTORY_OVERHEAD HISTORY_REVISIONS JUMP_PER_MILLISECOND LOCK_VALUE_ABOVE_QUOTA
        MAX_ACL_LINKS MAX_ANSWERS MAX_ARCHIVE MAX_ARCHIVE_META MAX_CHECKPOINT_KEY MAX_CHECK_OUTPUT MAX_CONFIG_ENTRY
        MAX_ETCD_KEY MAX_ETCD_NESTED_OPERATIONS MAX_ETCD_OPERATIONS MAX_ETCD_REQUEST MAX_ETCD_TTL MAX_ETCD_URL
        MAX_INCARNATIONS MAX_KEY MAX_LOCK_DELAY MAX_LOCK_WAIT MAX_MESH MAX_MESSAGE MAX_META_KEY MAX_META_VALUE MAX_NAME
        MAX_PAIRS MAX_POLICY MAX_PREPARED_QUERY MAX_REPLICAS MAX_REPORT_ERROR MAX_RESTORE MAX_RETIRED_ROOTS MAX_REVISION
        MAX_ROOT MAX_SCHEMA MAX_SECRET MAX_SESSION_CHECKS MAX_SESSION_TTL MAX_TAGS MAX_TAG_BYTES MAX_TOMBSTONES
        MAX_TXN_OPERATIONS MAX_TXN_RESULTS MAX_WAITERS MAX_ZNODE_ACL MAX_ZNODE_GRANTS MAX_ZOOKEEPER_TIMEOUT
        MIGRATION_BATCH MIGRATION_BATCH_BYTES OPEN_REQUESTS REQUEST_MEMORY RESTORE_PART RESTORE_PATIENCE RIGHTS_KEPT
        SEAL_PATIENCE TOMBSTONE_TTL }
    items [quorate_state::prepared_query] { checked find id near resolve shown ttl }
    items [quorate_state::prepared_query::near] { Asking CLIENT sort }
    all_fields [quorate_state::prepared_query::near::Asking] { agent client }
    items [quorate_state::state, quorate_node::state] { Acl AclMode Authority AuthorityChange AuthorityRow Autopilot
        AutopilotConfig AutopilotRow BASE_VERSION Catalog Change ClusterChange Command Difference Digest Entry
        FACTS_VERSION FOOTPRINT_VERSION GROWN Guard GuardedEntry GuardedOrigin History Holder ISOLATION_VERSION
        IdempotencyKey Key KvRow KvTable LeaseEnds Loader LogTime MERGE_VERSION Mismatch Origin QUOTA_EXCEEDED Query
        QueryRow QueryTable Queues Quota Registration Reply RequestId Response RetiredRoot Root RootRow Rotation
        SETTINGS_VERSION STATE_FORMAT Session SessionRow SessionTable Standing State StoredRow Subject Touched Waiter
        acl catalog config enrollment etcd folder history index migration query refusal replica restore session txn
        users zookeeper }
    members [quorate_state::state::Acl] { all_auth_methods all_policies all_roles all_tokens auth_method auth_method_of
        author binding_rule binding_rules_of borne changed_at extension has_digests identity policy policy_named
        principal role role_named roles_with sources_of token tokens_with }
    all_variants [quorate_state::state::AclMode] { Allow Deny Off }
    members [quorate_state::state::AclMode] { name }
    members [quorate_state::state::Authority] { root row signer }
    variants [quorate_state::state::AuthorityChange] { Prune Set }
    unchecked_all_fields [quorate_state::state::AuthorityChange::Prune] { now }
    unchecked_all_fields [quorate_state::state::AuthorityChange::Set] { configuration rotation seen }
    fields [quorate_state::state::AuthorityRow] { configuration cross_signed indexes longest_life retired }
    members [quorate_state::state::Autopilot] { config }
    all_fields [quorate_state::state::AutopilotConfig] { cleanup_dead_servers last_contact_threshold max_trailing_logs
        min_quorum server_stabilization_time }
    all_fields [quorate_state::state::AutopilotRow] { config create_index modify_index }
    members [quorate_state::state::Catalog] { all_services changed_ids check checks checks_of checks_on
        checks_with_status counts failing_count instance_count instances names_and_tags node node_by_id node_called
        node_delta nodes nodes_after nodes_at nodes_with_meta of_node own_checks place places service services
        services_at services_on with_node_delta }
    unchecked_members [quorate_state::state::Catalog] { shuffled_instances sort_by_distance }
    fields [quorate_state::state::Change] { after before key revision }
    unchecked_members [quorate_state::state::Change] { without_before }
    variants [quorate_state::state::ClusterChange] { Configure KeepToken LowerAcl PlanRestore PrepareRestore RaiseAcl
        ServerMemory Upgrade }
    unchecked_all_fields [quorate_state::state::ClusterChange::Configure] { enforce_agent_tokens lock_delay quota }
    unchecked_all_fields [quorate_state::state::ClusterChange::KeepToken] { accessor restore }
    unchecked_all_fields [quorate_state::state::ClusterChange::PrepareRestore] { cluster id time }
    unchecked_all_fields [quorate_state::state::ClusterChange::Upgrade] { new version }
    all_variants [quorate_state::state::Command] { Acl Annotated Authority AutopilotSet Cluster Config Deregister
        Enrollment Etcd Folder InstallRoot KeepHistory KeepRoot KvAcquire KvDelete KvDeleteTree KvFenced KvRelease KvSet
        LockCallOff LockPass LockQueue LockRelease Migration Places QueryDelete QuerySet Register Replica Restore
        SessionCreate SessionCreateWithin SessionDestroy SessionExpire Txn Users ZooKeeper }
    members [quorate_state::state::Command] { annotated first_version folder_change has_rule key_writes
        without_annotation }
    unchecked_all_fields [quorate_state::state::Command::AutopilotSet] { cas config }
    unchecked_all_fields [quorate_state::state::Command::Deregister] { check node service }
    unchecked_all_fields [quorate_state::state::Command::InstallRoot] { key root }
    unchecked_all_fields [quorate_state::state::Command::KvAcquire] { flags key session value }
    unchecked_all_fields [quorate_state::state::Command::KvDelete] { cas key }
    unchecked_all_fields [quorate_state::state::Command::KvDeleteTree] { prefix }
    unchecked_all_fields [quorate_state::state::Command::KvFenced] { fence key lock verb }
    unchecked_all_fields [quorate_state::state::Command::KvRelease] { fence flags key session value }
    unchecked_all_fields [quorate_state::state::Command::KvSet] { cas flags key value }
    unchecked_all_fields [quorate_state::state::Command::LockCallOff] { asked lock session }
    unchecked_all_fields [quorate_state::state::Command::LockQueue] { lock session wait }
    unchecked_all_fields [quorate_state::state::Command::LockRelease] { fence lock session }
    unchecked_all_fields [quorate_state::state::Command::QueryDelete] { id }
    unchecked_all_fields [quorate_state::state::Command::QuerySet] { id new query }
    unchecked_all_fields [quorate_state::state::Command::Replica] { change dataset }
    unchecked_all_fields [quorate_state::state::Command::Restore] { id stage }
    unchecked_all_fields [quorate_state::state::Command::SessionCreate] { id session }
    unchecked_all_fields [quorate_state::state::Command::SessionCreateWithin] { id quota session }
    unchecked_all_fields [quorate_state::state::Command::SessionDestroy] { id }
    unchecked_all_fields [quorate_state::state::Command::SessionExpire] { id term }
    fields [quorate_state::state::Difference] { kind mismatch name }
    all_fields [quorate_state::state::Digest] { 0 }
    all_fields [quorate_state::state::Entry] { command request rights time }
    all_fields [quorate_state::state::Guard] { fingerprint token }
    all_fields [quorate_state::state::GuardedEntry] { entry guard }
    all_fields [quorate_state::state::GuardedOrigin] { guard request rights }
    members [quorate_state::state::GuardedOrigin] { new }
    unchecked_members [quorate_state::state::History] { after bounds bytes floor is_empty len }
    all_fields [quorate_state::state::Holder] { fence session }
    all_fields [quorate_state::state::IdempotencyKey] { fingerprint id }
    members [quorate_state::state::Key] { as_bytes }
    all_fields [quorate_state::state::KvRow] { create_index flags holder lock_index modify_index value }
    members [quorate_state::state::KvTable] { as_of as_of_between get held_by history holds index is_empty key_index len
        prefix prefix_after prefix_index written_since }
    members [quorate_state::state::LeaseEnds] { add spares }
    members [quorate_state::state::Loader] { finish row }
    all_fields [quorate_state::state::LogTime] { 0 }
    all_variants [quorate_state::state::Mismatch] { Added Changed Missing }
    all_fields [quorate_state::state::Origin] { request rights }
    all_fields [quorate_state::state::Query] { definition name session template }
    all_fields [quorate_state::state::QueryRow] { create_index modify_index query }
    members [quorate_state::state::QueryTable] { get iter named }
    members [quorate_state::state::Queues] { is_empty len locks of place_of waited_for }
    all_fields [quorate_state::state::Quota] { client sessions }
    members [quorate_state::state::Quota] { remote }
    all_fields [quorate_state::state::Registration] { checks node service skip_node }
    all_variants [quorate_state::state::Reply] { Committed Done Etcd FencedOff Folder Forgotten Granted Query Queued
        Refused RightsChanged RolledBack Session ZooKeeper }
    unchecked_all_fields [quorate_state::state::Reply::FencedOff] { current }
    unchecked_all_fields [quorate_state::state::Reply::Granted] { fence }
    unchecked_all_fields [quorate_state::state::Reply::Queued] { place }
    all_fields [quorate_state::state::RequestId] { acknowledged_below born incarnation sequence }
    all_fields [quorate_state::state::Response] { reply revision }
    all_fields [quorate_state::state::RetiredRoot] { row until }
    all_fields [quorate_state::state::Root] { certificate id name not_after not_before serial signing_key_id
        trust_domain }
    all_fields [quorate_state::state::RootRow] { create_index root }
    all_fields [quorate_state::state::Rotation] { cross_signed key retire_until root }
    all_fields [quorate_state::state::Session] { behavior exact lock_delay name node node_checks service_checks ttl }
    members [quorate_state::state::Session] { life }
    all_fields [quorate_state::state::SessionRow] { create_index session }
    members [quorate_state::state::SessionTable] { get is_empty iter len on_node }
    all_variants [quorate_state::state::Standing] { Condemned Endless Gone Renewable }
    members [quorate_state::state::State] { acl acl_mode acl_origin acl_updates apply apply_guarded apply_typed
        author_position authority authorize_join autopilot backup base_of bootstrapped catalog changes_since
        check_replica check_version check_work cluster_ca cluster_version compare_with config config_updates
        delays_zookeeper deleted_since deleted_within digest draft draft_affects draft_rollout drafts drafts_around
        edits_of enforces_agent_tokens enrolled_host enrolled_hosts entries epoch etcd etcd_standing failed_rollouts
        first_cluster folder_revision has_diverged has_own index_of is_delayed_semaphore is_enrolled is_revoked_since
        is_sealed is_unchanged join_tokens keep_secret keys_at kv loader lock_delay log_time migration_page
        migration_status needs_time next_due pack published queries queues read_transaction records recover recover_at
        recovery_delay remembers replicas reports returned_bytes revision rollout rows rows_after rule_changes rules
        server_memory sessions standing storage_quota stored_bytes total_bytes updates_to users versions work zookeeper
        }
    all_fields [quorate_state::state::StoredRow] { key row table }
    members [quorate_state::state::StoredRow] { kind }
    all_variants [quorate_state::state::Subject] { Acl Autopilot Bootstrap Check Config Etcd EtcdLease FailingCheck
        Folder Intention Kv KvTree Lock Node NodeServices NodeSessions Place Query Report Revoked Root Service
        ServiceNames Session Znode ZooKeeperSession }
    members [quorate_state::state::Subject] { parent watched }
    all_fields [quorate_state::state::Touched] { key revision subject }
    members [quorate_state::state::Touched] { session }
    all_fields [quorate_state::state::Waiter] { asked session until }
    items [quorate_state::state::acl, quorate_node::state::acl] { ANONYMOUS Acl AuthMethod BindingRule Change Extension
        Grants IDENTITY_VERSION INITIAL_TOKEN Identity IdentityChange Indexed Link MANAGEMENT NodeIdentity Owner Policy
        PolicyRow READ_ONLY Role RoleRow ServiceIdentity TemplatedPolicy Token TokenRow }
    all_fields [quorate_state::state::acl::AuthMethod] { config description display_name kind max_token_ttl name
        token_locality }
    all_fields [quorate_state::state::acl::BindingRule] { auth_method bind_name bind_type bind_variable description
        selector }
    all_variants [quorate_state::state::acl::Change] { Bootstrap DropAuthMethod DropBindingRule DropPolicy DropRole
        DropToken Found Identity SetAuthMethod SetBindingRule SetExtendedRole SetExtendedToken SetPolicy SetRole
        SetToken }
    members [quorate_state::state::acl::Change] { extended is_missing }
    unchecked_all_fields [quorate_state::state::acl::Change::Bootstrap] { accessor reset token }
    unchecked_all_fields [quorate_state::state::acl::Change::Found] { policies tokens }
    unchecked_all_fields [quorate_state::state::acl::Change::SetBindingRule] { id new rule }
    unchecked_all_fields [quorate_state::state::acl::Change::SetExtendedRole] { id new role templates }
    unchecked_all_fields [quorate_state::state::acl::Change::SetExtendedToken] { accessor extension life new token }
    unchecked_all_fields [quorate_state::state::acl::Change::SetPolicy] { id new policy }
    unchecked_all_fields [quorate_state::state::acl::Change::SetRole] { id new role }
    unchecked_all_fields [quorate_state::state::acl::Change::SetToken] { accessor life new token }
    all_fields [quorate_state::state::acl::Extension] { auth_method templates }
    members [quorate_state::state::acl::Extension] { is_empty }
    all_fields [quorate_state::state::acl::Grants] { nodes policies roles services }
    fields [quorate_state::state::acl::Identity] { name principal }
    members [quorate_state::state::acl::Identity] { new }
    variants [quorate_state::state::acl::IdentityChange] { CreateToken }
    members [quorate_state::state::acl::IdentityChange] { for_version }
    unchecked_all_fields [quorate_state::state::acl::IdentityChange::CreateToken] { accessor extension identity life
        token }
    unchecked_all_fields [quorate_state::state::acl::Indexed] { create_index modify_index value }
    all_variants [quorate_state::state::acl::Link] { AuthMethod Policy Role Service }
    all_fields [quorate_state::state::acl::NodeIdentity] { datacenter name }
    all_variants [quorate_state::state::acl::Owner] { Role Token }
    all_fields [quorate_state::state::acl::Policy] { datacenters description name rules }
    all_fields [quorate_state::state::acl::PolicyRow] { create_index modify_index policy }
    all_fields [quorate_state::state::acl::Role] { description grants name }
    all_fields [quorate_state::state::acl::RoleRow] { create_index modify_index role }
    all_fields [quorate_state::state::acl::ServiceIdentity] { datacenters name }
    all_fields [quorate_state::state::acl::TemplatedPolicy] { datacenters name template }
    members [quorate_state::state::acl::TemplatedPolicy] { rules }
    all_fields [quorate_state::state::acl::Token] { created description ends grants local secret }
    members [quorate_state::state::acl::Token] { is_hashed }
    all_fields [quorate_state::state::acl::TokenRow] { create_index modify_index token until }
    unchecked_members [quorate_state::state::acl::TokenRow] { has_expired life }
    items [quorate_state::state::catalog, quorate_node::state::catalog] { Catalog Check CheckRow Counts Node NodeDelta
        NodeRow Service ServiceAddress ServiceRow Status Weights first_id in_mesh watch_key watch_node }
    all_fields [quorate_state::state::catalog::Check] { definition id interval kind name notes output service_id
        service_name service_tags status timeout }
    members [quorate_state::state::catalog::Check] { fits }
    all_fields [quorate_state::state::catalog::CheckRow] { check create_index modify_index node_name }
    all_fields [quorate_state::state::catalog::Counts] { checks instances nodes }
    all_fields [quorate_state::state::catalog::Node] { address datacenter id meta name tagged_addresses }
    members [quorate_state::state::catalog::Node] { with_agent }
    all_fields [quorate_state::state::catalog::NodeRow] { create_index modify_index node node_name }
    all_fields [quorate_state::state::catalog::Service] { address enable_tag_override id kind mesh meta name port
        tagged_addresses tags weights }
    members [quorate_state::state::catalog::Service] { fits mesh_destination }
    all_fields [quorate_state::state::catalog::ServiceAddress] { address port }
    all_fields [quorate_state::state::catalog::ServiceRow] { create_index modify_index node_name service }
    all_variants [quorate_state::state::catalog::Status] { Critical Passing Warning }
    members [quorate_state::state::catalog::Status] { watch_key }
    all_fields [quorate_state::state::catalog::Weights] { passing warning }
    items [quorate_state::state::config, quorate_node::state::config] { ConfigChange ConfigTable Parsed Selector
        StoredEntry key }
    variants [quorate_state::state::config::ConfigChange] { Delete Intention Set }
    members [quorate_state::state::config::ConfigChange] { target }
    unchecked_all_fields [quorate_state::state::config::ConfigChange::Delete] { cas kind name }
    unchecked_all_fields [quorate_state::state::config::ConfigChange::Intention] { destination new old }
    unchecked_all_fields [quorate_state::state::config::ConfigChange::Set] { cas entry }
    members [quorate_state::state::config::ConfigTable] { get intention_by_id intentions intentions_from intentions_to
        is_empty of_kind }
    all_fields [quorate_state::state::config::Parsed] { entry indexes intentions }
    all_variants [quorate_state::state::config::Selector] { Id Source }
    all_fields [quorate_state::state::config::StoredEntry] { fields kind name }
    items [quorate_state::state::enrollment, quorate_node::state::enrollment] { CaRow Change HostRow JoinTokenRow
        NewHost SecretHash }
    all_fields [quorate_state::state::enrollment::CaRow] { admin certificate key }
    variants [quorate_state::state::enrollment::Change] { CreateToken ExpireHost Init Internal Join RevokeHost
        RevokeToken Roll Rotate }
    unchecked_all_fields [quorate_state::state::enrollment::Change::CreateToken] { now token }
    unchecked_all_fields [quorate_state::state::enrollment::Change::ExpireHost] { accessor name }
    unchecked_all_fields [quorate_state::state::enrollment::Change::Join] { host replaces token }
    all_fields [quorate_state::state::enrollment::HostRow] { accessor hash id joined name server }
    all_fields [quorate_state::state::enrollment::JoinTokenRow] { expires hash server uses_left }
    all_fields [quorate_state::state::enrollment::NewHost] { agent_token datacenter row }
    members [quorate_state::state::enrollment::SecretHash] { id of }
    items [quorate_state::state::etcd, quorate_node::state::etcd] { Block Change Compare End Event Executed Import
        Invalid KeyRange KeyRow KeySpace Lease Op OpResult Outcome Page Put Query Refusal Relation Scan Snapshot Sort
        Target Txn }
    all_fields [quorate_state::state::etcd::Block] { compare failure success }
    all_variants [quorate_state::state::etcd::Change] { Advertise Compact Expire Grant Import KeepHistory Revoke Txn }
    unchecked_all_fields [quorate_state::state::etcd::Change::Advertise] { server url }
    unchecked_all_fields [quorate_state::state::etcd::Change::Expire] { term timer }
    unchecked_all_fields [quorate_state::state::etcd::Change::Grant] { lease ttl }
    all_fields [quorate_state::state::etcd::Compare] { range relation target }
    all_variants [quorate_state::state::etcd::End] { Before Open Single }
    all_fields [quorate_state::state::etcd::Executed] { has_changed results revision }
    all_fields [quorate_state::state::etcd::Import] { leases revision rows }
    all_variants [quorate_state::state::etcd::Invalid] { DuplicateKey EmptyKey KeyTooLong Malformed TooLarge
        TooManyOperations }
    all_fields [quorate_state::state::etcd::KeyRange] { end from }
    members [quorate_state::state::etcd::KeyRange] { common_prefix contains new prefix }
    all_fields [quorate_state::state::etcd::KeyRow] { create_revision lease mod_revision value version }
    members [quorate_state::state::etcd::KeySpace] { HISTORY_WITHIN_QUOTA bytes check_readable compacted
        compares_too_much endpoint evaluate get history key_count keys_of lease lease_count lease_of leases read
        read_budget revision snapshot snapshot_at snapshot_from }
    fields [quorate_state::state::etcd::Lease] { id ttl }
    members [quorate_state::state::etcd::Lease] { life timer }
    all_variants [quorate_state::state::etcd::Op] { Delete Put Range Txn }
    unchecked_all_fields [quorate_state::state::etcd::Op::Delete] { range returns_old }
    all_variants [quorate_state::state::etcd::OpResult] { Delete Put Range Txn }
    unchecked_all_fields [quorate_state::state::etcd::OpResult::Delete] { count old revision }
    unchecked_all_fields [quorate_state::state::etcd::OpResult::Put] { old revision }
    unchecked_all_fields [quorate_state::state::etcd::OpResult::Range] { page revision }
    unchecked_all_fields [quorate_state::state::etcd::OpResult::Txn] { succeeded }
    all_fields [quorate_state::state::etcd::Page] { count more rows }
    all_fields [quorate_state::state::etcd::Put] { key lease returns_old value }
    all_fields [quorate_state::state::etcd::Query] { count_only created descending limit modified range revision sort }
    members [quorate_state::state::etcd::Query] { all }
    all_variants [quorate_state::state::etcd::Refusal] { Compacted FutureRevision KeyNotFound LeaseExists LeaseNotFound
        }
    all_variants [quorate_state::state::etcd::Relation] { Equal Greater Less NotEqual }
    fields [quorate_state::state::etcd::Scan] { count more }
    members [quorate_state::state::etcd::Scan] { advance is_finished new rows supports }
    members [quorate_state::state::etcd::Snapshot] { digest read }
    all_variants [quorate_state::state::etcd::Sort] { Created Key Modified Value Version }
    all_variants [quorate_state::state::etcd::Target] { Created Lease Modified Value Version }
    all_fields [quorate_state::state::etcd::Txn] { 0 }
    members [quorate_state::state::etcd::Txn] { check check_within comparisons of only_reads operations }
    items [quorate_state::state::folder, quorate_node::state::folder] { Annotated AppliedRule Commit Content Draft Edit
        Erasure ExpectedHost FileRule FolderChange Format INVALID_VALUE KeyWrite NewDraft Outcome Protection
        REVIEW_REQUIRED Report ReportRow Rule RuleChange RuleExtension Rules Stamp Unreachable Value Version Versions }
    members [quorate_state::state::folder::Annotated] { command stamp }
    fields [quorate_state::state::folder::AppliedRule] { extension knows_all_endings prefix rule }
    members [quorate_state::state::folder::AppliedRule] { file }
    all_fields [quorate_state::state::folder::Commit] { base draft edits prefix upload }
    all_variants [quorate_state::state::folder::Content] { Deleted Erased Value }
    fields [quorate_state::state::folder::Draft] { base canary id name prefix revision stamp }
    all_fields [quorate_state::state::folder::Edit] { key value }
    members [quorate_state::state::folder::Edit] { size }
    all_fields [quorate_state::state::folder::Erasure] { drafts history versions }
    fields [quorate_state::state::folder::ExpectedHost] { host prefix row state }
    all_fields [quorate_state::state::folder::FileRule] { encoding format pattern schema }
    variants [quorate_state::state::folder::FolderChange] { Abandon Commit Discard Erase EraseCopies InstanceReport
        Merge Publish Report RetireHost SetExtendedRule SetRule Stage }
    members [quorate_state::state::folder::FolderChange] { new_rule }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Abandon] { upload }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Discard] { name prefix }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Erase] { erasure prefix recurse }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::EraseCopies] { bases keys }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::InstanceReport] { host instance prefix previous
        report }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Merge] { merged name revision }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Publish] { name prefix revision }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Report] { host prefix report }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::RetireHost] { host prefix }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::SetExtendedRule] { extension prefix rule }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::SetRule] { prefix rule }
    unchecked_all_fields [quorate_state::state::folder::FolderChange::Stage] { edits part upload }
    all_variants [quorate_state::state::folder::Format] { Auto Csv Json Properties Toml Yaml }
    members [quorate_state::state::folder::Format] { ALL name }
    all_variants [quorate_state::state::folder::KeyWrite] { Delete DeleteTree Lock Set }
    members [quorate_state::state::folder::KeyWrite] { has_rule }
    all_fields [quorate_state::state::folder::NewDraft] { canary cas name }
    all_variants [quorate_state::state::folder::Outcome] { Conflict NoDraft OwnDraft Written }
    variants [quorate_state::state::folder::Protection] { Erasure Secrecy }
    unchecked_members [quorate_state::state::folder::Protection] { digest }
    unchecked_all_fields [quorate_state::state::folder::Protection::Erasure] { key revision }
    unchecked_all_fields [quorate_state::state::folder::Protection::Secrecy] { is_secret prefix }
    all_fields [quorate_state::state::folder::Report] { draft error revision }
    fields [quorate_state::state::folder::ReportRow] { report time }
    all_fields [quorate_state::state::folder::Rule] { format review schema secret versions }
    members [quorate_state::state::folder::Rule] { format_of }
    fields [quorate_state::state::folder::RuleChange] { after before revision stamp }
    all_fields [quorate_state::state::folder::RuleExtension] { files inherit publisher }
    members [quorate_state::state::folder::Rules] { applying at copied_secrecy digest exported_protections is_empty
        is_secret of review_of stored_protections under versions_of }
    all_fields [quorate_state::state::folder::Stamp] { accessor author message time }
    all_variants [quorate_state::state::folder::Unreachable] { Dropped Erased Unversioned }
    all_fields [quorate_state::state::folder::Value] { bytes flags }
    fields [quorate_state::state::folder::Version] { content revision }
    members [quorate_state::state::folder::Version] { value }
    members [quorate_state::state::folder::Versions] { between get newest_under of stamp under }
    items [quorate_state::state::history, quorate_node::state::history] { Bounds Change History net }
    all_fields [quorate_state::state::history::Bounds] { bytes revisions }
    items [quorate_state::state::index, quorate_node::state::index] { Counted OrdMap OrdSet }
    unchecked_members [quorate_state::state::index::OrdMap] { decrement iter keys range values }
    unchecked_members [quorate_state::state::index::OrdSet] { group iter range }
    items [quorate_state::state::migration, quorate_node::state::migration] { Action Change Migration Page Progress
        Protocol Record Scope Status Transaction }
    variants [quorate_state::state::migration::Action] { Apply Begin Cancel Cutover TakeOver }
    unchecked_all_fields [quorate_state::state::migration::Action::Apply] { batch progress transactions }
    unchecked_all_fields [quorate_state::state::migration::Action::Begin] { excluded leases local source }
    unchecked_all_fields [quorate_state::state::migration::Action::Cutover] { writes }
    all_fields [quorate_state::state::migration::Change] { action importer protocol root }
    all_fields [quorate_state::state::migration::Migration] { batches importer progress scope source }
    all_fields [quorate_state::state::migration::Page] { 0 }
    all_fields [quorate_state::state::migration::Progress] { ephemerals position writes }
    all_variants [quorate_state::state::migration::Protocol] { Etcd ZooKeeper }
    members [quorate_state::state::migration::Protocol] { contains }
    all_variants [quorate_state::state::migration::Record] { Key Node }
    members [quorate_state::state::migration::Record] { bytes check footprint lease }
    unchecked_all_fields [quorate_state::state::migration::Record::Key] { row ttl }
    all_fields [quorate_state::state::migration::Scope] { excluded local protocol root }
    members [quorate_state::state::migration::Scope] { contains covers is_below new overlaps shares }
    all_fields [quorate_state::state::migration::Status] { cutovers datacenter free_bytes imports position }
    all_fields [quorate_state::state::migration::Transaction] { revision updates }
    items [quorate_state::state::query, quorate_node::state::query] { Query QueryRow QueryTable }
    items [quorate_state::state::refusal, quorate_node::state::refusal] { Diagnostic EncodedResponse Entity
        FailedOperation Field InvalidEtcdKey InvalidZnode Refusal TypedResponse Unmet }
    members [quorate_state::state::refusal::EncodedResponse] { decode }
    variants [quorate_state::state::refusal::Entity] { AuthMethod BindingRule Check CheckId Draft Host Node NodeIdentity
        Policy Role Service ServiceId ServiceIdentity TemplatedPolicy Token }
    all_fields [quorate_state::state::refusal::FailedOperation] { operation refusal }
    variants [quorate_state::state::refusal::Field] { AuthMethodText BindingRuleText Configuration Description Meta Name
        Rules Selector TaggedAddresses }
    variants [quorate_state::state::refusal::InvalidEtcdKey] { Length NoLease Revisions ValueTooLarge }
    variants [quorate_state::state::refusal::InvalidZnode] { EphemeralParent Exists NewerThanZxid NoParent Path TooLarge
        }
    variants [quorate_state::state::refusal::Refusal] { AclFieldTooLong AclIdTaken AclNameTaken AclRowNotFound
        AnnotationNotAllowed AnonymousTokenDeleted AuthMethodNotFound AuthMethodTypeChanged AuthenticationRequired
        AuthorityTooLarge BackupExceedsMemory BackupExhaustsRevisions BackupIncomplete BackupNotSealed
        BackupPartOutOfOrder BackupTooLarge BindingRuleMethodChanged BuiltInPolicyChanged BuiltInPolicyDeleted
        CanaryFilterTooLong CatalogRowNotFound CheckTooLarge ClientNameTooLong ClusterLockDelayTooLong
        ConfigEntryTooLarge CopiesTooMuch DatacenterNameTooLong DraftChanged DraftNotAsReviewed DraftNotMerged
        EditTooLarge EmptyAclName EmptyCatalogName EmptyKey EtcdClaimDelayed EtcdImport EtcdRevisionTooHigh
        EtcdUrlTooLong ExpiryNotAllowed FactsNeedUpgrade FenceCheckFailed FenceCheckNotHeld FolderChanged
        FoldersNeedUpgrade HostNameTaken ImportConflict ImportedLeaseExists ImportedLeaseInUse ImportsOverlap
        IncarnationFromFuture IndexCheckFailed IndexCheckKeyNotFound IntentionIdTaken InvalidCatalogName
        InvalidEtcdLease InvalidEtcdTxn InvalidExpiry InvalidFileRules InvalidHandshake InvalidIntentions
        InvalidJoinToken InvalidName InvalidSecretLength InvalidUserChange InvalidZooKeeperSession JoinTokenForClients
        KeyExists KeyNotFound KeyOutsideFolder KeyTooLong Legacy LegacyConflict LockDelayed LockHeld LockNotHeld
        LockSessionNotFound LockWaitTooLong LockWithoutValue LockedTwice LossyKey MalformedConfigEntry
        MalformedIntention MeshSettingsTooLarge MessageTooLong MultiResultsTooLarge NoSpaceForLongName NodeNameTaken
        NodeNotFound NodeWithoutAddress NotPublisher PairsTooLarge PartlyApplied PolicyNotFound PublisherWithoutReview
        QueryIdTaken QueryNameIsId QueryNameTaken QueryNameTooLong QueryNotFound QueryTooLong QuotaExceeded ReadOnlyCopy
        ReadOnlyImport ReplicaCoversLock ReplicaCoversOwnData ReplicaOverlaps ReportFromFuture ReportTooLarge
        RequestIdOfAnotherToken RequestIdReused ReservedLock ReviewRequired RevisionsExhausted RoleNotFound RoleTooLarge
        RoleWithRoles RolledBack RootTooLarge RuleTooLarge SecretChanged SecretTaken SequenceZero ServiceNotFound
        SessionCheckCritical SessionCheckFailed SessionCheckKeyNotFound SessionCheckNotFound SessionEnded SessionIdTaken
        SessionLockDelayTooLong SessionNameTooLong SessionNotFound SessionTtlTooLong SettingsNeedUpgrade
        StaleCatalogDelete StaleCatalogSet StaleDelete StaleSet TagsNeedUpgrade TokenLocalityChanged TooManyAclLinks
        TooManyDrafts TooManyFirstVersions TooManyImports TooManyJoinTokens TooManyOpenRequests TooManyOperations
        TooManyPolicyDatacenters TooManyReplicas TooManyReports TooManyRetiredRoots TooManyRules TooManySessionChecks
        TooManyTaggedAddresses TooManyTags TooManyTemplatedPolicies TooManyTrimmedVersions TooManyUploads TooManyWaiters
        TxnReadsTooMuch UnknownPublisher UnmetRequirement UnreadableBackup UnreadableCommand UpdateOutsideDataset
        UploadLost UserTooLarge ValueTooLarge VerbNotFenceable VersionsBeingTrimmed ZnodeImport ZxidTooHigh }
    members [quorate_state::state::refusal::Refusal] { is_conflict }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::AclFieldTooLong] { limit what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::AclIdTaken] { id what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::AclNameTaken] { name owner what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::AclRowNotFound] { id what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::AuthMethodNotFound] { name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::BackupExceedsMemory] { capacity }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::BackupIncomplete] { parts staged }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::BackupPartOutOfOrder] { number staged }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::CatalogRowNotFound] { kind name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::CopiesTooMuch] { limit }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::DraftChanged] { name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::DraftNotAsReviewed] { current name revision }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::DraftNotMerged] { key name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::EditTooLarge] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::EmptyAclName] { what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::EmptyCatalogName] { what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::EtcdImport] { key why }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::FenceCheckFailed] { current expected key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::FenceCheckNotHeld] { fence key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::FolderChanged] { base current prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::HostNameTaken] { name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ImportConflict] { name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ImportedLeaseExists] { lease }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ImportedLeaseInUse] { key lease }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ImportsOverlap] { root }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::IndexCheckFailed] { current expected key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::IndexCheckKeyNotFound] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::InvalidCatalogName] { what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::InvalidEtcdTxn] { why }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::InvalidIntentions] { why }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::InvalidName] { what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::InvalidUserChange] { why }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::KeyExists] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::KeyNotFound] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::KeyOutsideFolder] { key prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::KeyTooLong] { len }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockDelayed] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockHeld] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockNotHeld] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockSessionNotFound] { key session }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockWaitTooLong] { wait }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockWithoutValue] { key prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LockedTwice] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::LossyKey] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::NodeNameTaken] { name other }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::NodeNotFound] { node }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::NotPublisher] { prefix role }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::PairsTooLarge] { what }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::PolicyNotFound] { id }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::QueryIdTaken] { id }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::QueryNameIsId] { name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::QueryNameTaken] { name owner }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::QueryNotFound] { id }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::QuotaExceeded] { bytes quota }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReadOnlyCopy] { dataset source }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReadOnlyImport] { root }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReplicaCoversLock] { dataset lock }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReplicaCoversOwnData] { dataset }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReplicaOverlaps] { dataset other }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReportFromFuture] { newest revision }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ReviewRequired] { key prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::RoleNotFound] { id }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::RootTooLarge] { len }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ServiceNotFound] { id node }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionCheckCritical] { check }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionCheckFailed] { current expected key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionCheckKeyNotFound] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionCheckNotFound] { check node }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionEnded] { session }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionIdTaken] { id }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionLockDelayTooLong] { delay }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionNotFound] { session }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::SessionTtlTooLong] { ttl }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::StaleCatalogDelete] { kind name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::StaleCatalogSet] { kind name }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::StaleDelete] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::StaleSet] { key }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::TooManyFirstVersions] { prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::TooManyOperations] { found }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::TooManyReplicas] { dataset }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::TooManyTrimmedVersions] { prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::TxnReadsTooMuch] { size }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::UnknownPublisher] { role }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::UnmetRequirement] { entry why }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::UnreadableBackup] { cause }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::UnreadableCommand] { cause }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::UpdateOutsideDataset] { dataset }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ValueTooLarge] { len }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::VersionsBeingTrimmed] { prefix }
    unchecked_all_fields [quorate_state::state::refusal::Refusal::ZnodeImport] { path why }
    all_fields [quorate_state::state::refusal::TypedResponse] { reply revision }
    members [quorate_state::state::refusal::TypedResponse] { encode }
    unchecked_members [quorate_state::state::refusal::TypedResponse] { inspect_untyped }
    variants [quorate_state::state::refusal::Unmet] { Http Subset }
    unchecked_all_fields [quorate_state::state::refusal::Unmet::Http] { protocol service }
    unchecked_all_fields [quorate_state::state::refusal::Unmet::Subset] { service subset }
    items [quorate_state::state::replica, quorate_node::state::replica] { Ancestor Cursor Dataset Item Lineage Position
        READ_ONLY_COPY Record ReplicaChange ReplicaRow Replicas Source Staged Update }
    all_fields [quorate_state::state::replica::Ancestor] { datacenter id }
    all_fields [quorate_state::state::replica::Cursor] { generation position }
    all_variants [quorate_state::state::replica::Dataset] { Acl Config Prefix }
    members [quorate_state::state::replica::Dataset] { how_to_end }
    all_variants [quorate_state::state::replica::Item] { Config Extension Identity Key Policy Protection Role Token }
    all_fields [quorate_state::state::replica::Lineage] { 0 }
    all_fields [quorate_state::state::replica::Position] { cluster index }
    members [quorate_state::state::replica::Position] { includes }
    all_variants [quorate_state::state::replica::Record] { Config Extension Identity Key Policy Protection Role Token }
    members [quorate_state::state::replica::Record] { item }
    unchecked_all_fields [quorate_state::state::replica::Record::Key] { flags key value }
    unchecked_all_fields [quorate_state::state::replica::Record::Token] { accessor life token }
    variants [quorate_state::state::replica::ReplicaChange] { Apply Promote SetLineage Stage Start Stop }
    unchecked_all_fields [quorate_state::state::replica::ReplicaChange::Apply] { after position staged updates }
    unchecked_all_fields [quorate_state::state::replica::ReplicaChange::SetLineage] { cluster lineage }
    unchecked_all_fields [quorate_state::state::replica::ReplicaChange::Stage] { staged updates }
    unchecked_all_fields [quorate_state::state::replica::ReplicaChange::Start] { overwrite source }
    fields [quorate_state::state::replica::ReplicaRow] { cursor dataset source }
    members [quorate_state::state::replica::Replicas] { acl get inherited_lineage iter lineage }
    all_fields [quorate_state::state::replica::Source] { datacenter hashed }
    all_fields [quorate_state::state::replica::Staged] { batch parts }
    all_variants [quorate_state::state::replica::Update] { Delete Put }
    members [quorate_state::state::replica::Update] { exported is_identity of_key size }
    items [quorate_state::state::restore, quorate_node::state::restore] { RestorePlan Stage unpack }
    members [quorate_state::state::restore::RestorePlan] { new }
    all_variants [quorate_state::state::restore::Stage] { Abandon Again Begin Part Seal Switch }
    unchecked_all_fields [quorate_state::state::restore::Stage::Begin] { foreign }
    unchecked_all_fields [quorate_state::state::restore::Stage::Part] { number rows }
    unchecked_all_fields [quorate_state::state::restore::Stage::Seal] { parts }
    items [quorate_state::state::session, quorate_node::state::session] { Behavior SERF_HEALTH Session SessionRow
        SessionTable Standing }
    all_variants [quorate_state::state::session::Behavior] { Delete Release }
    items [quorate_state::state::txn, quorate_node::state::txn] { CatalogVerb Failure Given KvVerb Operation
        READS_TOO_MUCH }
    all_variants [quorate_state::state::txn::CatalogVerb] { Cas Delete DeleteAt DeleteCas Get Set }
    all_fields [quorate_state::state::txn::Failure] { operation why }
    all_variants [quorate_state::state::txn::Given] { Check Kv Node Service }
    all_variants [quorate_state::state::txn::KvVerb] { Cas CheckFence CheckIndex CheckNotExists CheckSession Delete
        DeleteCas DeleteTree Get GetOrEmpty GetTree Lock Set Unlock }
    unchecked_all_fields [quorate_state::state::txn::KvVerb::Cas] { flags index value }
    unchecked_all_fields [quorate_state::state::txn::KvVerb::Lock] { flags session value }
    unchecked_all_fields [quorate_state::state::txn::KvVerb::Set] { flags value }
    unchecked_all_fields [quorate_state::state::txn::KvVerb::Unlock] { fence flags session value }
    all_variants [quorate_state::state::txn::Operation] { Check GetRanges Kv Node Service SessionDelete }
    members [quorate_state::state::txn::Operation] { only_reads }
    unchecked_all_fields [quorate_state::state::txn::Operation::Check] { check node verb }
    unchecked_all_fields [quorate_state::state::txn::Operation::Kv] { key verb }
    unchecked_all_fields [quorate_state::state::txn::Operation::Node] { node verb }
    unchecked_all_fields [quorate_state::state::txn::Operation::Service] { node service verb }
    items [quorate_state::state::users, quorate_node::state::users] { Change Invalid Password Permission ROOT Role User
        Users }
    variants [quorate_state::state::users::Change] { AddRole AddUser DeleteRole DeleteUser Disable DisableAndLogOut
        Enable GrantPermission GrantRole RevokePermission RevokeRole SetPassword }
    unchecked_all_fields [quorate_state::state::users::Change::AddRole] { role }
    unchecked_all_fields [quorate_state::state::users::Change::AddUser] { id password user }
    unchecked_all_fields [quorate_state::state::users::Change::DeleteRole] { role }
    unchecked_all_fields [quorate_state::state::users::Change::DeleteUser] { user }
    unchecked_all_fields [quorate_state::state::users::Change::GrantPermission] { permission role }
    unchecked_all_fields [quorate_state::state::users::Change::GrantRole] { role user }
    unchecked_all_fields [quorate_state::state::users::Change::RevokePermission] { range role }
    unchecked_all_fields [quorate_state::state::users::Change::RevokeRole] { role user }
    unchecked_all_fields [quorate_state::state::users::Change::SetPassword] { password user }
    variants [quorate_state::state::users::Invalid] { EmptyRange EmptyRoleName EmptyUserName NoRootRole NoRootUser
        PasswordBarred PermissionNotGranted RoleExists RoleNotFound RoleNotGranted RootRequired UserExists UserNotFound
        }
    all_fields [quorate_state::state::users::Password] { hash secret }
    all_fields [quorate_state::state::users::Permission] { range reads writes }
    fields [quorate_state::state::users::Role] { permissions }
    fields [quorate_state::state::users::User] { id password roles }
    members [quorate_state::state::users::User] { has_role token }
    members [quorate_state::state::users::Users] { by_id by_token is_enabled role role_names user user_names }
    items [quorate_state::state::zookeeper, quorate_node::state::zookeeper] { Acl Applied Batch Change Children Code
        Counts Credentials Data Event EventKind Failure Grant Handshake Identity Import Kind Mode Namespace Op Outcome
        Permission Request Session Stat Written Znode path }
    members [quorate_state::state::zookeeper::Acl] { allows bytes grants is_open redacted resolve }
    all_variants [quorate_state::state::zookeeper::Applied] { Changed Created Done }
    all_fields [quorate_state::state::zookeeper::Batch] { credentials requests time timer }
    all_variants [quorate_state::state::zookeeper::Change] { Condemn Expire Import Open Reap Resume Write }
    unchecked_all_fields [quorate_state::state::zookeeper::Change::Expire] { term timer }
    members [quorate_state::state::zookeeper::Children] { after }
    all_variants [quorate_state::state::zookeeper::Code] { AuthFailed BadArguments BadVersion InvalidAcl Marshalling
        NoAuth NoChildrenForEphemerals NoNode NoWatcher NodeExists NotEmpty QuotaExceeded ReconfigDisabled Unimplemented
        }
    fields [quorate_state::state::zookeeper::Counts] { bytes ephemeral nodes sessions }
    all_fields [quorate_state::state::zookeeper::Credentials] { address identities is_superuser }
    all_fields [quorate_state::state::zookeeper::Event] { acl kind path zxid }
    members [quorate_state::state::zookeeper::Event] { bytes }
    all_variants [quorate_state::state::zookeeper::EventKind] { Changed Children Created Deleted }
    all_fields [quorate_state::state::zookeeper::Failure] { code operation }
    all_fields [quorate_state::state::zookeeper::Grant] { identity permissions }
    members [quorate_state::state::zookeeper::Grant] { everybody }
    all_fields [quorate_state::state::zookeeper::Handshake] { password session timeout zxid }
    all_fields [quorate_state::state::zookeeper::Identity] { id scheme }
    members [quorate_state::state::zookeeper::Identity] { DIGEST IP SASL X509 bytes }
    all_fields [quorate_state::state::zookeeper::Import] { nodes zxid }
    all_variants [quorate_state::state::zookeeper::Kind] { Container Ephemeral Persistent Ttl }
    unchecked_all_fields [quorate_state::state::zookeeper::Kind::Ttl] { millis until }
    all_variants [quorate_state::state::zookeeper::Mode] { Container Ephemeral Persistent Ttl }
    members [quorate_state::state::zookeeper::Namespace] { children counts descendants ephemerals events_after get
        is_reapable session sessions zxid }
    all_variants [quorate_state::state::zookeeper::Op] { Check Create Delete Refused SetAcl SetData }
    members [quorate_state::state::zookeeper::Op] { path }
    unchecked_all_fields [quorate_state::state::zookeeper::Op::Check] { path version }
    unchecked_all_fields [quorate_state::state::zookeeper::Op::Create] { acl data is_sequential mode path }
    unchecked_all_fields [quorate_state::state::zookeeper::Op::Delete] { path version }
    unchecked_all_fields [quorate_state::state::zookeeper::Op::SetAcl] { acl path version }
    unchecked_all_fields [quorate_state::state::zookeeper::Op::SetData] { data path version }
    all_variants [quorate_state::state::zookeeper::Outcome] { Connected Delayed Done Expired TooManySessions Written }
    unchecked_all_fields [quorate_state::state::zookeeper::Outcome::Done] { has_more zxid }
    all_variants [quorate_state::state::zookeeper::Permission] { Admin Create Delete Read Write }
    all_variants [quorate_state::state::zookeeper::Request] { Close Ops }
    fields [quorate_state::state::zookeeper::Session] { id timeout }
    members [quorate_state::state::zookeeper::Session] { life timer }
    all_fields [quorate_state::state::zookeeper::Stat] { aversion children ctime cversion czxid data_length
        ephemeral_owner mtime mzxid pzxid version }
    members [quorate_state::state::zookeeper::Stat] { describe }
    all_fields [quorate_state::state::zookeeper::Written] { result zxid }
    all_fields [quorate_state::state::zookeeper::Znode] { acl aversion children created ctime czxid data kind mtime
        mzxid pzxid version }
    members [quorate_state::state::zookeeper::Znode] { data_length stat }
    items [quorate_state::state::zookeeper::path, quorate_node::state::zookeeper::path] { CONFIG QUOTA ROOT SYSTEM
        is_valid join parent }
    unchecked_members [unnamed::Iter] { skip_alike }
}
