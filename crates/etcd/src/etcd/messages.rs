//! The messages of etcd's protocol, with their field numbers.
//!
//! Messages with the same fields share a type. A choice between fields is written as several fields, because its bytes
//! are the same. Fields that nothing here reads or writes are left out.

use bytes::Bytes;
use serde_json::Value;

use super::json::{self, GatewayJson, JsonSink};

/// A field is `NUMBER name as "name in JSON": Type = (its kind for prost) [the names of an enum]`.
macro_rules! messages {
    ($($name:ident { $($number:tt $field:ident $(as $json:literal)?: $type:ty = ($($kind:tt)*) $([$($variant:ident)*])?,)* })*) => {$(
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $name {
            $(#[prost($($kind)*, tag = $number)] pub $field: $type,)*
        }

        #[allow(unused_mut, unused_variables, reason = "one message has no fields")]
        impl GatewayJson for $name {
            fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
                let mut separator = "";
                sink.text("{");
                $(json::write(sink, &mut separator, [$($json,)? stringify!($field)][0], &self.$field, &[$($(stringify!($variant)),*)?]);)*
                sink.text("}");
            }

            fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
                Ok($name { $($field: json::read(value, [$($json,)? stringify!($field)][0], &[$($(stringify!($variant)),*)?])?,)* })
            }
        }
    )*};
}

pub(super) use messages;

messages! {
    Empty {}
    HeaderOnly {
        1 header: Option<ResponseHeader> = (message, optional),
    }
    ResponseHeader {
        1 cluster_id: u64 = (uint64),
        2 member_id: u64 = (uint64),
        3 revision: i64 = (int64),
        4 raft_term: u64 = (uint64),
    }
    KeyValue {
        1 key: Bytes = (bytes = "bytes"),
        2 create_revision: i64 = (int64),
        3 mod_revision: i64 = (int64),
        4 version: i64 = (int64),
        5 value: Bytes = (bytes = "bytes"),
        6 lease: i64 = (int64),
    }

    RangeRequest {
        1 key: Bytes = (bytes = "bytes"),
        2 range_end: Bytes = (bytes = "bytes"),
        3 limit: i64 = (int64),
        4 revision: i64 = (int64),
        5 sort_order: i32 = (int32) [NONE ASCEND DESCEND],
        6 sort_target: i32 = (int32) [KEY VERSION CREATE MOD VALUE],
        7 serializable: bool = (bool),
        8 keys_only: bool = (bool),
        9 count_only: bool = (bool),
        10 min_mod_revision: i64 = (int64),
        11 max_mod_revision: i64 = (int64),
        12 min_create_revision: i64 = (int64),
        13 max_create_revision: i64 = (int64),
    }
    RangeResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 kvs: Vec<KeyValue> = (message, repeated),
        3 more: bool = (bool),
        4 count: i64 = (int64),
    }
    PutRequest {
        1 key: Bytes = (bytes = "bytes"),
        2 value: Bytes = (bytes = "bytes"),
        3 lease: i64 = (int64),
        4 prev_kv: bool = (bool),
        5 ignore_value: bool = (bool),
        6 ignore_lease: bool = (bool),
    }
    PutResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 prev_kv: Option<KeyValue> = (message, optional),
    }
    DeleteRangeRequest {
        1 key: Bytes = (bytes = "bytes"),
        2 range_end: Bytes = (bytes = "bytes"),
        3 prev_kv: bool = (bool),
    }
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 deleted: i64 = (int64),
        3 prev_kvs: Vec<KeyValue> = (message, repeated),
    }
    // Boxed, because an empty one takes only two bytes of a request.
    RequestOp {
        1 request_range: Option<Box<RangeRequest>> = (message, optional),
        2 request_put: Option<Box<PutRequest>> = (message, optional),
        3 request_delete_range: Option<Box<DeleteRangeRequest>> = (message, optional),
        4 request_txn: Option<Box<TxnRequest>> = (message, optional),
    }
    ResponseOp {
        1 response_range: Option<RangeResponse> = (message, optional),
        2 response_put: Option<PutResponse> = (message, optional),
        3 response_delete_range: Option<DeleteRangeResponse> = (message, optional),
        4 response_txn: Option<TxnResponse> = (message, optional),
    }
    Compare {
        1 result: i32 = (int32) [EQUAL GREATER LESS NOT_EQUAL],
        2 target: i32 = (int32) [VERSION CREATE MOD VALUE LEASE],
        3 key: Bytes = (bytes = "bytes"),
        4 version: i64 = (int64),
        5 create_revision: i64 = (int64),
        6 mod_revision: i64 = (int64),
        7 value: Bytes = (bytes = "bytes"),
        8 lease: i64 = (int64),
        64 range_end: Bytes = (bytes = "bytes"),
    }
    TxnRequest {
        1 compare: Vec<Compare> = (message, repeated),
        2 success: Vec<RequestOp> = (message, repeated),
        3 failure: Vec<RequestOp> = (message, repeated),
    }
    TxnResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 succeeded: bool = (bool),
        3 responses: Vec<ResponseOp> = (message, repeated),
    }
    CompactionRequest {
        1 revision: i64 = (int64),
    }

    WatchRequest {
        1 create_request: Option<WatchCreateRequest> = (message, optional),
        2 cancel_request: Option<WatchCancelRequest> = (message, optional),
        3 progress_request: Option<Empty> = (message, optional),
    }
    WatchCreateRequest {
        1 key: Bytes = (bytes = "bytes"),
        2 range_end: Bytes = (bytes = "bytes"),
        3 start_revision: i64 = (int64),
        4 progress_notify: bool = (bool),
        5 filters: Vec<i32> = (int32, repeated) [NOPUT NODELETE],
        6 prev_kv: bool = (bool),
        7 watch_id: i64 = (int64),
        8 fragment: bool = (bool),
    }
    WatchCancelRequest {
        1 watch_id: i64 = (int64),
    }
    WatchResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 watch_id: i64 = (int64),
        3 created: bool = (bool),
        4 canceled: bool = (bool),
        5 compact_revision: i64 = (int64),
        6 cancel_reason: String = (string),
        7 fragment: bool = (bool),
        11 events: Vec<Event> = (message, repeated),
    }
    Event {
        1 kind as "type": i32 = (int32) [PUT DELETE],
        2 kv: Option<KeyValue> = (message, optional),
        3 prev_kv: Option<KeyValue> = (message, optional),
    }

    LeaseId {
        1 id as "ID": i64 = (int64),
    }
    LeaseGrantRequest {
        1 ttl as "TTL": i64 = (int64),
        2 id as "ID": i64 = (int64),
    }
    LeaseResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id as "ID": i64 = (int64),
        3 ttl as "TTL": i64 = (int64),
    }
    LeaseTimeToLiveRequest {
        1 id as "ID": i64 = (int64),
        2 keys: bool = (bool),
    }
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id as "ID": i64 = (int64),
        3 ttl as "TTL": i64 = (int64),
        4 granted_ttl as "grantedTTL": i64 = (int64),
        5 keys: Vec<Bytes> = (bytes = "bytes", repeated),
    }
    LeaseLeasesResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 leases: Vec<LeaseId> = (message, repeated),
    }

    Member {
        1 id as "ID": u64 = (uint64),
        2 name: String = (string),
        3 peer_urls as "peerURLs": Vec<String> = (string, repeated),
        4 client_urls as "clientURLs": Vec<String> = (string, repeated),
        5 is_learner as "isLearner": bool = (bool),
    }
    MemberListRequest {
        1 linearizable: bool = (bool),
    }
    MemberListResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 members: Vec<Member> = (message, repeated),
    }
    StatusResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 version: String = (string),
        3 db_size as "dbSize": i64 = (int64),
        4 leader: u64 = (uint64),
        5 raft_index as "raftIndex": u64 = (uint64),
        6 raft_term as "raftTerm": u64 = (uint64),
        7 raft_applied_index as "raftAppliedIndex": u64 = (uint64),
        8 errors: Vec<String> = (string, repeated),
        9 db_size_in_use as "dbSizeInUse": i64 = (int64),
        10 is_learner as "isLearner": bool = (bool),
        11 storage_version as "storageVersion": String = (string),
        12 db_size_quota as "dbSizeQuota": i64 = (int64),
        13 downgrade_info as "downgradeInfo": Option<Empty> = (message, optional),
    }
    AlarmRequest {
        1 action: i32 = (int32) [GET ACTIVATE DEACTIVATE],
    }
    AlarmMember {
        1 member_id as "memberID": u64 = (uint64),
        2 alarm: i32 = (int32) [NONE NOSPACE CORRUPT],
    }
    AlarmResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 alarms: Vec<AlarmMember> = (message, repeated),
    }
    HashRequest {
        1 revision: i64 = (int64),
    }
    HashResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 hash: u32 = (uint32),
        3 compact_revision: i64 = (int64),
        4 hash_revision: i64 = (int64),
    }
    SnapshotResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 remaining_bytes: u64 = (uint64),
        3 blob: Bytes = (bytes = "bytes"),
        4 version: String = (string),
    }
    MoveLeaderRequest {
        1 target_id as "targetID": u64 = (uint64),
    }
    AuthStatusResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 enabled: bool = (bool),
        3 auth_revision as "authRevision": u64 = (uint64),
    }
    AuthenticateRequest {
        1 name: String = (string),
        2 password: String = (string),
    }
    AuthenticateResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 token: String = (string),
    }

    LockRequest {
        1 name: Bytes = (bytes = "bytes"),
        2 lease: i64 = (int64),
    }
    LockResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 key: Bytes = (bytes = "bytes"),
    }
    UnlockRequest {
        1 key: Bytes = (bytes = "bytes"),
    }
    CampaignRequest {
        1 name: Bytes = (bytes = "bytes"),
        2 lease: i64 = (int64),
        3 value: Bytes = (bytes = "bytes"),
    }
    CampaignResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 leader: Option<LeaderKey> = (message, optional),
    }
    LeaderKey {
        1 name: Bytes = (bytes = "bytes"),
        2 key: Bytes = (bytes = "bytes"),
        3 rev: i64 = (int64),
        4 lease: i64 = (int64),
    }
    LeaderRequest {
        1 name: Bytes = (bytes = "bytes"),
    }
    LeaderResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 kv: Option<KeyValue> = (message, optional),
    }
    ProclaimRequest {
        1 leader: Option<LeaderKey> = (message, optional),
        2 value: Bytes = (bytes = "bytes"),
    }
    ResignRequest {
        1 leader: Option<LeaderKey> = (message, optional),
    }

    HealthCheckRequest {
        1 service: String = (string),
    }
    HealthCheckResponse {
        1 status: i32 = (int32) [UNKNOWN SERVING NOT_SERVING SERVICE_UNKNOWN],
    }
}
