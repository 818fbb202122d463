//! The responses to which etcd 3.6 has added fields. The public types of the same names are released without them.

use bytes::Bytes;
use serde_json::Value;

use crate::etcd::json::{self, Json, Sink};
use crate::etcd::messages::{Empty, ResponseHeader, messages};

messages! {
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
    SnapshotResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 remaining_bytes: u64 = (uint64),
        3 blob: Bytes = (bytes = "bytes"),
        4 version: String = (string),
    }
}
