//! Warns about settings of a client agent that do not apply to the requests that it forwards to a server.

use super::rules::SettingReader;

const KEYS: [&str; 12] = [
    "acl.enable_key_list_policy",
    "audit",
    "await_restore",
    "default_query_time",
    "history.bytes",
    "history.revisions",
    "limits.kv_max_value_size",
    "limits.txn_max_req_len",
    "max_query_time",
    "performance.lease_reads",
    "replication.prefixes",
    "session_ttl_min",
];

/// They are not errors, because servers and client agents often share a file.
pub(super) fn warnings(read: &SettingReader) -> Vec<String> {
    let warning = |key| {
        format!("{}: the servers' value counts for the requests that they answer: set it there", read.source_of(key))
    };
    KEYS.into_iter().filter(|key| read.value(key).is_some()).map(warning).collect()
}
