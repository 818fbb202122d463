//! The released names of the crate `quorate-node`. `run --release` writes this file.

released! {
    items [quorate_node] { acl api archive client codec compat config dial dns error etcd filter gossip hcl http
        identity import limits node raft rpc state storage store tls visits world zookeeper }
    items [quorate_node::compat] { dns http }
    items [quorate_node::compat::dns] { Server look serve }
    members [quorate_node::compat::dns::Server] { addrs configure shutdown }
    items [quorate_node::compat::http] { Carried HttpConfig Served Server serve }
    members [quorate_node::compat::http::Carried] { answer rights }
    all_fields [quorate_node::compat::http::HttpConfig] { cached closed connections_per_client coordinates data_dir
        default_acl_policy discovery_max_stale dns_port domain handshake headers listen max_body max_value pretty rates
        secure sessions_per_client tokens ui writers }
    all_fields [quorate_node::compat::http::Served] { access agent asks audit data dns gossip identity tokens world }
    members [quorate_node::compat::http::Server] { addrs rename secure_addrs shutdown }
    items [quorate_node::dns] { CALL }
    items [quorate_node::etcd] { client messages }
    items [quorate_node::etcd::client] { Client Watch }
    members [quorate_node::etcd::client::Client] { authenticate connect watch }
    unchecked_members [quorate_node::etcd::client::Client] { call }
    members [quorate_node::etcd::client::Watch] { receive request_progress }
    items [quorate_node::etcd::messages] { AlarmMember AlarmRequest AlarmResponse AuthStatusResponse AuthenticateRequest
        AuthenticateResponse CampaignRequest CampaignResponse CompactionRequest Compare DeleteRangeRequest
        DeleteRangeResponse Empty Event HashRequest HashResponse HeaderOnly HealthCheckRequest HealthCheckResponse
        KeyValue LeaderKey LeaderRequest LeaderResponse LeaseGrantRequest LeaseId LeaseLeasesResponse LeaseResponse
        LeaseTimeToLiveRequest LeaseTimeToLiveResponse LockRequest LockResponse Member MemberListRequest
        MemberListResponse MoveLeaderRequest ProclaimRequest PutRequest PutResponse RangeRequest RangeResponse RequestOp
        ResignRequest ResponseHeader ResponseOp SnapshotResponse StatusResponse TxnRequest TxnResponse UnlockRequest
        WatchCancelRequest WatchCreateRequest WatchRequest WatchResponse }
    all_fields [quorate_node::etcd::messages::AlarmMember] { alarm member_id }
    all_fields [quorate_node::etcd::messages::AlarmRequest] { action }
    all_fields [quorate_node::etcd::messages::AlarmResponse] { alarms header }
    all_fields [quorate_node::etcd::messages::AuthStatusResponse] { auth_revision enabled header }
    all_fields [quorate_node::etcd::messages::AuthenticateRequest] { name password }
    all_fields [quorate_node::etcd::messages::AuthenticateResponse] { header token }
    all_fields [quorate_node::etcd::messages::CampaignRequest] { lease name value }
    all_fields [quorate_node::etcd::messages::CampaignResponse] { header leader }
    all_fields [quorate_node::etcd::messages::CompactionRequest] { revision }
    all_fields [quorate_node::etcd::messages::Compare] { create_revision key lease mod_revision range_end result target
        value version }
    all_fields [quorate_node::etcd::messages::DeleteRangeRequest] { key prev_kv range_end }
    all_fields [quorate_node::etcd::messages::DeleteRangeResponse] { deleted header prev_kvs }
    all_fields [quorate_node::etcd::messages::Empty] { }
    all_fields [quorate_node::etcd::messages::Event] { kind kv prev_kv }
    all_fields [quorate_node::etcd::messages::HashRequest] { revision }
    all_fields [quorate_node::etcd::messages::HashResponse] { compact_revision hash hash_revision header }
    all_fields [quorate_node::etcd::messages::HeaderOnly] { header }
    all_fields [quorate_node::etcd::messages::HealthCheckRequest] { service }
    all_fields [quorate_node::etcd::messages::HealthCheckResponse] { status }
    all_fields [quorate_node::etcd::messages::KeyValue] { create_revision key lease mod_revision value version }
    all_fields [quorate_node::etcd::messages::LeaderKey] { key lease name rev }
    all_fields [quorate_node::etcd::messages::LeaderRequest] { name }
    all_fields [quorate_node::etcd::messages::LeaderResponse] { header kv }
    all_fields [quorate_node::etcd::messages::LeaseGrantRequest] { id ttl }
    all_fields [quorate_node::etcd::messages::LeaseId] { id }
    all_fields [quorate_node::etcd::messages::LeaseLeasesResponse] { header leases }
    all_fields [quorate_node::etcd::messages::LeaseResponse] { header id ttl }
    all_fields [quorate_node::etcd::messages::LeaseTimeToLiveRequest] { id keys }
    all_fields [quorate_node::etcd::messages::LeaseTimeToLiveResponse] { granted_ttl header id keys ttl }
    all_fields [quorate_node::etcd::messages::LockRequest] { lease name }
    all_fields [quorate_node::etcd::messages::LockResponse] { header key }
    all_fields [quorate_node::etcd::messages::Member] { client_urls id is_learner name peer_urls }
    all_fields [quorate_node::etcd::messages::MemberListRequest] { linearizable }
    all_fields [quorate_node::etcd::messages::MemberListResponse] { header members }
    all_fields [quorate_node::etcd::messages::MoveLeaderRequest] { target_id }
    all_fields [quorate_node::etcd::messages::ProclaimRequest] { leader value }
    all_fields [quorate_node::etcd::messages::PutRequest] { ignore_lease ignore_value key lease prev_kv value }
    all_fields [quorate_node::etcd::messages::PutResponse] { header prev_kv }
    all_fields [quorate_node::etcd::messages::RangeRequest] { count_only key keys_only limit max_create_revision
        max_mod_revision min_create_revision min_mod_revision range_end revision serializable sort_order sort_target }
    all_fields [quorate_node::etcd::messages::RangeResponse] { count header kvs more }
    all_fields [quorate_node::etcd::messages::RequestOp] { request_delete_range request_put request_range request_txn }
    all_fields [quorate_node::etcd::messages::ResignRequest] { leader }
    all_fields [quorate_node::etcd::messages::ResponseHeader] { cluster_id member_id raft_term revision }
    all_fields [quorate_node::etcd::messages::ResponseOp] { response_delete_range response_put response_range
        response_txn }
    all_fields [quorate_node::etcd::messages::SnapshotResponse] { blob header remaining_bytes }
    all_fields [quorate_node::etcd::messages::StatusResponse] { db_size db_size_in_use db_size_quota errors header
        is_learner leader raft_applied_index raft_index raft_term version }
    all_fields [quorate_node::etcd::messages::TxnRequest] { compare failure success }
    all_fields [quorate_node::etcd::messages::TxnResponse] { header responses succeeded }
    all_fields [quorate_node::etcd::messages::UnlockRequest] { key }
    all_fields [quorate_node::etcd::messages::WatchCancelRequest] { watch_id }
    all_fields [quorate_node::etcd::messages::WatchCreateRequest] { filters fragment key prev_kv progress_notify
        range_end start_revision watch_id }
    all_fields [quorate_node::etcd::messages::WatchRequest] { cancel_request create_request progress_request }
    all_fields [quorate_node::etcd::messages::WatchResponse] { cancel_reason canceled compact_revision created events
        fragment header watch_id }
    items [quorate_node::http] { Ask Rates Secure parameters routes ui }
    all_variants [quorate_node::http::Ask] { Leave Logs Reload }
    all_fields [quorate_node::http::Rates] { permissive read write }
    all_fields [quorate_node::http::Secure] { acceptor listen }
    items [quorate_node::http::parameters] { BELOW CACHED COMMON FAILING FILTER FORMAT FRESH IN_MESH Kind MAINTENANCE
        NEAR NODE_META NOTE PART Parameter SEGMENT SESSION TAG UNDER WAIT duration flag number text texts }
    all_variants [quorate_node::http::parameters::Kind] { Duration Flag Number Text Texts }
    all_fields [quorate_node::http::parameters::Parameter] { docs kind name }
    items [quorate_node::http::routes] { Access By Content Right Route all }
    all_variants [quorate_node::http::routes::By] { Leader Node Server }
    all_variants [quorate_node::http::routes::Content] { Bytes Json Nothing }
    fields [quorate_node::http::routes::Route] { body by docs method needs parameters path }
    members [quorate_node::http::routes::Route] { declares shown }
    items [quorate_node::http::ui] { File Ui }
    all_fields [quorate_node::http::ui::File] { content kind }
    members [quorate_node::http::ui::Ui] { file new path }
    items [quorate_node::limits] { ACTIVITY_INTERVAL ACTIVITY_MOMENTS BODY_TIMEOUT CARRIED_BODY DNS_ALIASES
        DNS_ALIAS_RECORDS DNS_ALIAS_STEPS DNS_CONNECTIONS_PER_CLIENT DNS_DATAGRAM DNS_DATAGRAM_RECORDS DNS_FILES
        DNS_IDLE DNS_NAME_SERVERS DNS_PENDING DNS_QUESTION DRAIN_BYTES DRAIN_TIME ETCD_LISTED_KEYS GZIP_MIN HEAD_TIMEOUT
        HELD_ANSWERS HELD_WAIT HTTP_FILES IDLE_TIMEOUT LEAVE_WAIT LOG_SILENCE MAX_ACL_NAME MAX_PAGE MAX_PARAMETERS
        MAX_TXN_ANSWER PAGE_FILE RATED_CLIENTS REFUSAL_TIME RENDERED_BODIES RENDERED_BYTES SNAPSHOT_TURN SUMMARY_NAMES
        SUMMARY_OUTPUT SUMMARY_ROWS TOKEN_LIFE_MIN UPLOAD_RATE ZOOKEEPER_LISTED_NODES }
    items [quorate_node::node] { Ask Event Node Offline OpenCheckpoint check preflight start start_observed start_with }
    all_variants [quorate_node::node::Event] { Asked Failed }
    members [quorate_node::node::Node] { dns_addrs etcd_addrs gossip_addr http_addrs https_addrs is_enrolling is_joining
        leave next node_id reload rpc_addr shutdown stopped store wan_addr zookeeper_addrs }
    fields [quorate_node::node::Offline] { id is_copy records survivor }
    members [quorate_node::node::Offline] { open write_peers }
    items [quorate_node::zookeeper] { client wire }
    items [quorate_node::zookeeper::client] { Client Reply sasl_response }
    members [quorate_node::zookeeper::client::Client] { connect flush receive }
    unchecked_members [quorate_node::zookeeper::client::Client] { queue }
    all_fields [quorate_node::zookeeper::client::Reply] { body error xid zxid }
    members [quorate_node::zookeeper::client::Reply] { fields }
    items [quorate_node::zookeeper::wire] { EVENT Frames Hello Malformed Reader Writer opcode }
    members [quorate_node::zookeeper::wire::Frames] { buffered head length take }
    unchecked_members [quorate_node::zookeeper::wire::Frames] { fill }
    all_fields [quorate_node::zookeeper::wire::Hello] { has_read_only password session timeout }
    members [quorate_node::zookeeper::wire::Hello] { read write }
    all_fields [quorate_node::zookeeper::wire::Malformed] { }
    all_fields [quorate_node::zookeeper::wire::Reader] { 0 }
    members [quorate_node::zookeeper::wire::Reader] { acl buffer data flag int long stat text unsigned }
    unchecked_members [quorate_node::zookeeper::wire::Reader] { list }
    all_fields [quorate_node::zookeeper::wire::Writer] { 0 }
    members [quorate_node::zookeeper::wire::Writer] { acl count data flag int long stat unsigned }
    unchecked_members [quorate_node::zookeeper::wire::Writer] { bytes frame texts }
    items [quorate_node::zookeeper::wire::opcode] { ADD_WATCH AUTH CHECK CHECK_WATCHES CLOSE_SESSION COUNT_DESCENDANTS
        CREATE CREATE_CONTAINER CREATE_WITH_STAT CREATE_WITH_TTL DELETE ERROR EXISTS GET_ACL GET_CHILDREN
        GET_CHILDREN_WITH_STAT GET_DATA GET_EPHEMERALS MULTI MULTI_READ PING RECONFIG REMOVE_WATCHES SASL SET_ACL
        SET_ALL_WATCHES SET_DATA SET_WATCHES SYNC WHO_AM_I }
}
