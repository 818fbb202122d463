//! The released names of the crate `quorate-client`.

released! {
    items [quorate_client, quorate::client] { acl address agent api catalog election error health http keeper kv limits
        lock log mesh operator path queue semaphore services session snapshot stream tls txn world }
    items [quorate_client::acl, quorate::client::acl] { Client Kind OWN }
    members [quorate_client::acl::Client] { bootstrap clone_token expanded extended_token login logout new preview
        set_agent_token templates token }
    items [quorate_client::address, quorate::client::address] { Address }
    fields [quorate_client::address::Address] { host port tls }
    members [quorate_client::address::Address] { of socket variable }
    items [quorate_client::agent, quorate::client::agent] { Facts Stats }
    fields [quorate_client::agent::Facts] { datacenter node version }
    items [quorate_client::catalog, quorate::client::catalog] { CatalogService Check Deregister Filter Node NodeServices
        Registration Service }
    items [quorate_client::catalog::Deregister] { Check Node Service }
    members [quorate_client::catalog::Filter] { expression near node_meta tag }
    fields [quorate_client::catalog::Registration] { checks node service skip_node_update }
    items [quorate_client::election, quorate::client::election] { Election Leader Leadership Observer }
    members [quorate_client::election::Election] { new observe ttl }
    fields [quorate_client::election::Leader] { session value }
    members [quorate_client::election::Leadership] { guard resign }
    members [quorate_client::election::Observer] { next }
    items [quorate_client::health, quorate::client::health] { ServiceEntry Status }
    items [quorate_client::http, quorate::client::http] { Http Reply Request connect }
    members [quorate_client::http::Http] { address another autopilot autopilot_state ca_configuration catalog_datacenters
        catalog_deregister catalog_instances catalog_node catalog_nodes catalog_register catalog_services change_keyring
        checks_in_state cluster_status config_entries config_entry configure_cluster create_intention
        delete_config_entry delete_intention deregister_check deregister_service facts fire force_leave force_leave_wan
        health_instances in_datacenter intention intention_by_id intentions is_allowed join keyring kv_delete kv_get
        kv_keys kv_list kv_put kv_put_fenced leader leave lock_queue lock_release log maintain maintained
        matching_intentions members new node_checks own_checks own_services passing_instances peers raft_configuration
        raft_remove_peer raft_transfer_leader register_check register_service register_with_sidecar reload rotate_root
        send service_checks session_create session_destroy session_info session_renew sessions set_autopilot
        set_ca_configuration set_config_entry set_intention snapshot_restore snapshot_save stats txn update_ttl usage
        watch world }
    fields [quorate_client::http::Reply] { body headers status }
    members [quorate_client::http::Reply] { error number }
    fields [quorate_client::http::Request] { body headers method path patience }
    members [quorate_client::http::Request] { new }
    items [quorate_client::keeper, quorate::client::keeper] { Keeper KeeperOptions Loss Standing }
    members [quorate_client::keeper::Keeper] { end leased lost session start until watch }
    fields [quorate_client::keeper::KeeperOptions] { behavior name ttl }
    items [quorate_client::keeper::Loss] { Ended RanOut Taken }
    items [quorate_client::keeper::Standing] { Held Lost }
    items [quorate_client::kv, quorate::client::kv] { Answer Consistency Delete Pair PutOptions ReadOptions Under When
        key_path typed }
    items [quorate_client::kv::Consistency] { Consistent Default Stale }
    items [quorate_client::kv::Delete] { Key Prefix Unchanged }
    fields [quorate_client::kv::Pair] { create_index fence flags key lock_index modify_index session value }
    fields [quorate_client::kv::PutOptions] { datacenter flags under when }
    fields [quorate_client::kv::ReadOptions] { consistency datacenter index wait }
    fields [quorate_client::kv::Under] { fence lock }
    items [quorate_client::kv::When] { Acquire Always Release Unchanged }
    items [quorate_client::limits, quorate::client::limits] { BOOKMARK_INTERVAL CLIENT_CAUSE CLIENT_CONNECT
        CLIENT_PATIENCE CLIENT_REPLY DEFAULT_QUERY_TIME FARTHEST FILES_KEPT FILTER_DEPTH FILTER_PATTERN FILTER_PATTERNS
        FILTER_TEXT KIB LAST_CONTACT_THRESHOLD LEAF_LIFE LEAF_LIVES LEASE_PARTS LEAST_HEIGHT LEAST_MOVE LOCK_FAREWELL
        LOCK_KILL_MARGIN LOCK_RETRY LOCK_STOP LOCK_TICK LOCK_TTL LOCK_TURN MAX_CONFIG_FILES MAX_DATAGRAM MAX_ENTRY
        MAX_INTENTION_DESCRIPTION MAX_QUERY_TIME MAX_ROOT_LIFE MAX_TRAILING_LOGS MAX_VALUE_CEILING MIB ORPHAN_SWEEP
        PEM_FILE RESOLVE_WAIT ROOT_LEEWAY ROOT_LIFE SIDECAR_CHECK_INTERVAL SIDECAR_PORTS SNAPSHOT_TIME
        STABILIZATION_TIME STREAM_LINE STREAM_RETRY STREAM_RETRY_CAP STREAM_SILENCE TCP_KEEPALIVE WAIT_JITTER_FRACTION
        WORST_ESTIMATE }
    items [quorate_client::lock, quorate::client::lock] { Guard LOCK_FLAGS Lock SEMAPHORE_FLAGS }
    members [quorate_client::lock::Guard] { fence keeper key lost release under until }
    members [quorate_client::lock::Lock] { acquire new remove session }
    items [quorate_client::log, quorate::client::log] { Log }
    members [quorate_client::log::Log] { next }
    items [quorate_client::mesh, quorate::client::mesh] { Intention }
    items [quorate_client::operator, quorate::client::operator] { Peer }
    items [quorate_client::operator::Peer] { Address Id }
    items [quorate_client::path, quorate::client::path] { Path }
    members [quorate_client::path::Path] { named new with with_bytes }
    items [quorate_client::queue, quorate::client::queue] { Turn }
    items [quorate_client::queue::Turn] { Granted Held NoQueues }
    items [quorate_client::semaphore, quorate::client::semaphore] { Place Semaphore }
    members [quorate_client::semaphore::Place] { fence keeper key lost release under until }
    members [quorate_client::semaphore::Semaphore] { acquire new remove session }
    items [quorate_client::services, quorate::client::services] { CheckDefinition ServiceDefinition }
    items [quorate_client::session, quorate::client::session] { Lease SessionOptions }
    fields [quorate_client::session::Lease] { until }
    fields [quorate_client::session::SessionOptions] { behavior exact lock_delay name node node_checks ttl }
    items [quorate_client::snapshot, quorate::client::snapshot] { Saved }
    fields [quorate_client::snapshot::Saved] { archive index }
    items [quorate_client::stream, quorate::client::stream] { Action Change Event EventStream Record WatchOptions follow
        gone }
    items [quorate_client::stream::Action] { Delete Set }
    fields [quorate_client::stream::Change] { action entry key prev }
    items [quorate_client::stream::Event] { Bookmark Changes Epoch Gone }
    members [quorate_client::stream::EventStream] { index next }
    fields [quorate_client::stream::Record] { event line }
    fields [quorate_client::stream::WatchOptions] { datacenter prefix prev since }
    items [quorate_client::stream::follow, quorate::client::stream::follow] { Follower Step }
    members [quorate_client::stream::follow::Follower] { index new next }
    items [quorate_client::stream::follow::Step] { Lost Record }
}
