//! The released names of the crate `quorate-client`. `run --release` writes this file.

released! {
    items [quorate_client, quorate::client, quorate_node::client] { acl address agent api catalog election error folder
        health hidden http keeper kv limits lock log mesh operator path queue semaphore services session snapshot stream
        tls txn world }
    items [quorate_client::acl, quorate::client::acl, quorate_node::client::acl] { Client Kind OWN }
    members [quorate_client::acl::Client] { bootstrap clone_token expanded extended_token login logout new oidc_auth_url
        oidc_callback preview set_agent_token templates token }
    unchecked_members [quorate_client::acl::Client] { create delete list named read update whole_id }
    unchecked_members [quorate_client::acl::Kind] { ALL Head NAME id }
    items [quorate_client::address, quorate::client::address, quorate_node::client::address] { Address }
    all_fields [quorate_client::address::Address] { host port tls }
    members [quorate_client::address::Address] { of socket variable }
    unchecked_members [quorate_client::address::Address] { open }
    items [quorate_client::agent, quorate::client::agent, quorate_node::client::agent] { Facts Stats }
    all_fields [quorate_client::agent::Facts] { datacenter node version }
    items [quorate_client::catalog, quorate::client::catalog, quorate_node::client::catalog] { CatalogService Check
        Deregister Filter Node NodeServices Registration Service }
    all_variants [quorate_client::catalog::Deregister] { Check Node Service }
    members [quorate_client::catalog::Filter] { expression near node_meta tag }
    all_fields [quorate_client::catalog::Registration] { checks node service skip_node_update }
    items [quorate_client::election, quorate::client::election, quorate_node::client::election] { Election Leader
        Leadership Observer }
    members [quorate_client::election::Election] { new observe ttl }
    unchecked_members [quorate_client::election::Election] { campaign }
    all_fields [quorate_client::election::Leader] { session value }
    members [quorate_client::election::Leadership] { guard resign }
    unchecked_members [quorate_client::election::Leadership] { proclaim }
    members [quorate_client::election::Observer] { next }
    items [quorate_client::folder, quorate::client::folder, quorate_node::client::folder] { Follower Selection }
    members [quorate_client::folder::Follower] { keys new next report revision }
    all_fields [quorate_client::folder::Selection] { at draft host since }
    items [quorate_client::health, quorate::client::health, quorate_node::client::health] { ServiceEntry Status }
    items [quorate_client::hidden, quorate::client::hidden, quorate_node::client::hidden] { ANONYMOUS HiddenResults }
    members [quorate_client::hidden::HiddenResults] { are_certain are_possible note }
    items [quorate_client::http, quorate::client::http, quorate_node::client::http] { Http Reply Request connect }
    members [quorate_client::http::Http] { address another autopilot autopilot_state ca_configuration
        catalog_datacenters catalog_deregister catalog_instances catalog_node catalog_nodes catalog_register
        catalog_services change_keyring checks_in_state cluster_agreement cluster_status config_entries
        config_entries_matching config_entry configure_cluster create_intention delete_config_entry delete_intention
        deregister_check deregister_service facts fire folder_content folder_delete_rule folder_discard
        folder_draft_rollout folder_drafts folder_erase folder_extended_log folder_extended_rules folder_forget
        folder_log folder_preview folder_publish folder_publish_merged folder_push folder_push_cas folder_report
        folder_retire_host folder_rollout folder_rules folder_set_extended_rule folder_set_rule folder_status
        force_leave force_leave_wan health_instances in_datacenter intention intention_by_id intentions is_allowed join
        keyring kv_delete kv_get kv_keys kv_list kv_put kv_put_annotated kv_put_fenced leader leave lock_queue
        lock_release log maintain maintained matching_intentions members new node_checks noting_hidden own_checks
        own_services passing_instances peers raft_configuration raft_remove_peer raft_transfer_leader register_check
        register_service register_with_sidecar reload rotate_root send service_checks session_create session_destroy
        session_info session_renew sessions set_autopilot set_ca_configuration set_config_entry set_intention
        snapshot_download snapshot_restore snapshot_save snapshot_upload stats txn update_cluster update_ttl usage watch
        with_token_file world }
    unchecked_members [quorate_client::http::Http] { read }
    all_fields [quorate_client::http::Reply] { body headers status }
    members [quorate_client::http::Reply] { error number }
    all_fields [quorate_client::http::Request] { body headers method path patience }
    members [quorate_client::http::Request] { new }
    items [quorate_client::keeper, quorate::client::keeper, quorate_node::client::keeper] { Keeper KeeperOptions Loss
        Standing }
    members [quorate_client::keeper::Keeper] { end leased lost session start until watch }
    all_fields [quorate_client::keeper::KeeperOptions] { behavior name ttl }
    all_variants [quorate_client::keeper::Loss] { Ended RanOut Taken }
    all_variants [quorate_client::keeper::Standing] { Held Lost }
    unchecked_all_fields [quorate_client::keeper::Standing::Held] { trouble until }
    items [quorate_client::kv, quorate::client::kv, quorate_node::client::kv] { Annotations Answer Consistency Delete
        Pair PutOptions ReadOptions Under When key_path typed }
    all_fields [quorate_client::kv::Annotations] { expire message }
    unchecked_all_fields [quorate_client::kv::Answer] { data index known_leader last_contact }
    all_variants [quorate_client::kv::Consistency] { Consistent Default Stale }
    all_variants [quorate_client::kv::Delete] { Key Prefix Unchanged }
    all_fields [quorate_client::kv::Pair] { create_index fence flags key lock_index modify_index session value }
    all_fields [quorate_client::kv::PutOptions] { datacenter flags under when }
    all_fields [quorate_client::kv::ReadOptions] { consistency datacenter index wait }
    all_fields [quorate_client::kv::Under] { fence lock }
    all_variants [quorate_client::kv::When] { Acquire Always Release Unchanged }
    items [quorate_client::limits, quorate_agent::limits, quorate_node::limits, quorate::client::limits,
        quorate_node::client::limits] { CLIENT_CAUSE CLIENT_CONNECT CLIENT_PATIENCE CLIENT_REPLY LEASE_PARTS
        LOCK_FAREWELL LOCK_RETRY LOCK_TTL LOCK_TURN SNAPSHOT_TIME STREAM_LINE STREAM_RETRY STREAM_RETRY_CAP
        STREAM_SILENCE }
    items [quorate_client::lock, quorate::client::lock, quorate_node::client::lock] { Guard LOCK_FLAGS Lock
        SEMAPHORE_FLAGS }
    members [quorate_client::lock::Guard] { fence is_held keeper key lost release under until }
    members [quorate_client::lock::Lock] { acquire new remove session }
    unchecked_members [quorate_client::lock::Lock] { acquire_unless value }
    items [quorate_client::log, quorate::client::log, quorate_node::client::log] { Log }
    members [quorate_client::log::Log] { next }
    items [quorate_client::mesh, quorate::client::mesh, quorate_node::client::mesh] { Intention }
    items [quorate_client::operator, quorate::client::operator, quorate_node::client::operator] { Peer }
    all_variants [quorate_client::operator::Peer] { Address Id }
    items [quorate_client::path, quorate::client::path, quorate_node::client::path] { Path }
    members [quorate_client::path::Path] { named new with with_bytes }
    items [quorate_client::queue, quorate::client::queue, quorate_node::client::queue] { Turn }
    all_variants [quorate_client::queue::Turn] { Granted Held NoQueues }
    items [quorate_client::semaphore, quorate::client::semaphore, quorate_node::client::semaphore] { Place Semaphore }
    members [quorate_client::semaphore::Place] { fence is_held keeper key lost release under until }
    members [quorate_client::semaphore::Semaphore] { acquire new remove session }
    unchecked_members [quorate_client::semaphore::Semaphore] { acquire_unless }
    items [quorate_client::services, quorate::client::services, quorate_node::client::services] { CheckDefinition
        ServiceDefinition }
    items [quorate_client::session, quorate::client::session, quorate_node::client::session] { Lease SessionOptions }
    all_fields [quorate_client::session::Lease] { until }
    all_fields [quorate_client::session::SessionOptions] { behavior exact lock_delay name node node_checks ttl }
    items [quorate_client::snapshot, quorate::client::snapshot, quorate_node::client::snapshot] { Download Saved Upload
        }
    members [quorate_client::snapshot::Download] { index next size }
    all_fields [quorate_client::snapshot::Saved] { archive index }
    members [quorate_client::snapshot::Upload] { finish send }
    items [quorate_client::stream, quorate::client::stream, quorate_node::client::stream] { Action Change Event
        EventStream Record WatchOptions follow gone }
    all_variants [quorate_client::stream::Action] { Delete Set }
    all_fields [quorate_client::stream::Change] { action entry key prev }
    all_variants [quorate_client::stream::Event] { Bookmark Changes Epoch Gone }
    unchecked_all_fields [quorate_client::stream::Event::Bookmark] { index }
    unchecked_all_fields [quorate_client::stream::Event::Changes] { changes index }
    unchecked_all_fields [quorate_client::stream::Event::Epoch] { epoch index oldest }
    unchecked_all_fields [quorate_client::stream::Event::Gone] { index oldest }
    members [quorate_client::stream::EventStream] { index next }
    all_fields [quorate_client::stream::Record] { event line }
    all_fields [quorate_client::stream::WatchOptions] { datacenter prefix prev since }
    items [quorate_client::stream::follow, quorate::client::stream::follow, quorate_node::client::stream::follow] {
        Follower Step }
    members [quorate_client::stream::follow::Follower] { index new next }
    all_variants [quorate_client::stream::follow::Step] { Lost Record }
    unchecked_all_fields [quorate_client::stream::follow::Step::Lost] { pause why }
}
