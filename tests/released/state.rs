//! The released names of the state.

released! {
    items quorate::state { Acl Authority Autopilot AutopilotConfig AutopilotRow Catalog Change Command Digest Entry
        GROWN History Holder Key KvRow KvTable Loader LogTime Origin Query QueryRow QueryTable Queues Quota Registration
        Reply RequestId Response Root RootRow STATE_FORMAT Session SessionRow SessionTable Standing State StoredRow
        Subject Touched Waiter acl catalog history query restore session txn }
    items quorate::state::acl { ANONYMOUS Acl Change Grants MANAGEMENT NodeIdentity Policy PolicyRow READ_ONLY Role
        RoleRow ServiceIdentity Token TokenRow }
    items quorate::state::catalog { Catalog Check CheckRow Counts Node NodeRow Service ServiceAddress ServiceRow Status
        Weights first_id watch_key watch_node }
    items quorate::state::history { Bounds Change History net }
    items quorate::state::query { Query QueryRow QueryTable }
    items quorate::state::restore { Stage unpack }
    items quorate::state::session { Behavior SERF_HEALTH Session SessionRow SessionTable Standing }
    items quorate::state::txn { CatalogVerb Failure Given KvVerb Operation }
    fields quorate::state::acl::Grants { policies roles services nodes }
    fields quorate::state::acl::ServiceIdentity { name datacenters }
    fields quorate::state::acl::NodeIdentity { name datacenter }
    fields quorate::state::acl::Token { secret description grants local created ends }
    fields quorate::state::acl::Policy { name description rules datacenters }
    fields quorate::state::acl::Role { name description grants }
    fields quorate::state::acl::TokenRow { token until create_index modify_index }
    fields quorate::state::acl::PolicyRow { policy create_index modify_index }
    fields quorate::state::acl::RoleRow { role create_index modify_index }
    items quorate::state::acl::Change { Found Bootstrap SetToken SetPolicy SetRole DropToken DropPolicy DropRole }
    members quorate::state::acl::Change { is_missing }
    members quorate::state::acl::Acl { token borne policy role policy_named role_named all_tokens all_policies all_roles
        }
    items quorate::state::catalog::Status { Passing Warning Critical }
    fields quorate::state::catalog::Node { id name address datacenter tagged_addresses meta }
    members quorate::state::catalog::Node { with_agent }
    fields quorate::state::catalog::ServiceAddress { address port }
    fields quorate::state::catalog::Weights { passing warning }
    fields quorate::state::catalog::Service { id name tags address tagged_addresses meta port weights
        enable_tag_override kind mesh }
    members quorate::state::catalog::Service { fits }
    fields quorate::state::catalog::Check { id name status notes output service_id service_name service_tags kind
        definition interval timeout }
    members quorate::state::catalog::Check { fits }
    fields quorate::state::catalog::NodeRow { node node_name create_index modify_index }
    fields quorate::state::catalog::ServiceRow { service node_name create_index modify_index }
    fields quorate::state::catalog::CheckRow { check node_name create_index modify_index }
    members quorate::state::catalog::Catalog { place places counts node node_by_id node_called nodes services_on service
        instances services all_services check checks_on checks_of checks }
    fields quorate::state::catalog::Counts { nodes instances checks }
    fields quorate::state::history::Change { revision key before after }
    fields quorate::state::history::Bounds { revisions bytes }
    members quorate::state::history::History { floor bounds bytes len is_empty after }
    fields quorate::state::query::Query { name template session definition }
    fields quorate::state::query::QueryRow { query create_index modify_index }
    members quorate::state::query::QueryTable { get named iter }
    items quorate::state::restore::Stage { Begin Part Seal Switch Abandon Again }
    items quorate::state::session::Behavior { Release Delete }
    fields quorate::state::session::Session { name node lock_delay behavior ttl node_checks service_checks exact }
    members quorate::state::session::Session { life }
    fields quorate::state::session::SessionRow { session create_index }
    items quorate::state::session::Standing { Gone Endless Renewable Condemned }
    members quorate::state::session::SessionTable { get iter on_node len is_empty }
    items quorate::state::txn::Operation { Kv SessionDelete Node Service Check }
    members quorate::state::txn::Operation { only_reads }
    items quorate::state::txn::KvVerb { Set Cas Lock Unlock Get GetOrEmpty GetTree Delete DeleteCas DeleteTree
        CheckSession CheckIndex CheckNotExists CheckFence }
    items quorate::state::txn::CatalogVerb { Set Cas Get Delete DeleteCas DeleteAt }
    items quorate::state::txn::Given { Kv Node Service Check }
    fields quorate::state::txn::Failure { operation why }
    members quorate::state::Authority { root }
    fields quorate::state::Root { id name serial signing_key_id trust_domain not_before not_after certificate }
    fields quorate::state::RootRow { root create_index }
    members quorate::state::Autopilot { config }
    fields quorate::state::AutopilotConfig { cleanup_dead_servers last_contact_threshold max_trailing_logs min_quorum
        server_stabilization_time }
    fields quorate::state::AutopilotRow { config create_index modify_index }
    items quorate::state::Command { KvSet KvDelete KvDeleteTree KvAcquire KvRelease SessionCreate SessionDestroy
        SessionExpire Txn Register Deregister KeepRoot KvFenced LockQueue LockCallOff LockRelease LockPass KeepHistory
        Restore QuerySet QueryDelete Acl AutopilotSet Places SessionCreateWithin }
    fields quorate::state::Entry { time request command rights }
    fields quorate::state::Origin { request rights }
    fields quorate::state::Registration { node skip_node service checks }
    items quorate::state::Reply { Done Forgotten Refused Granted Session Committed RolledBack FencedOff Queued Query
        RightsChanged }
    fields quorate::state::RequestId { incarnation born sequence acknowledged_below }
    fields quorate::state::Response { revision reply }
    members quorate::state::Key { as_bytes }
    fields quorate::state::Holder { session fence }
    fields quorate::state::KvRow { value flags lock_index holder create_index modify_index }
    members quorate::state::KvTable { get prefix prefix_after index key_index prefix_index history as_of len is_empty
        holds held_by }
    members quorate::state::Queues { of place_of waited_for locks len is_empty }
    fields quorate::state::Waiter { session until asked }
    fields quorate::state::Quota { client sessions }
    members quorate::state::Loader { row finish }
    fields quorate::state::StoredRow { table key row }
    members quorate::state::StoredRow { kind }
    items quorate::state::Subject { Kv Session Node NodeServices Service Check Root Lock Query Acl Bootstrap Autopilot
        Place Revoked }
    members quorate::state::State { acl bootstrapped next_due queues pack epoch is_sealed standing digest rows
        changes_since backup loader read_transaction returned_bytes apply revision entries log_time kv sessions catalog
        authority queries autopilot index_of }
    fields quorate::state::Touched { revision subject key }
    members quorate::state::Touched { session }
}
