//! Permissions are exact: a request succeeds with the rules of its row, and is refused if any one of them is weaker.
//!
//! These are the requests that need several permissions, or that are not generated.

use serde_json::Value;

use super::{Checked, Serial, all};
use crate::request::Request;

/// A request, its body, and its rules. `*` ends a prefix. A row without rules prepares the next ones.
const NEEDS: &[(&str, &str, &str)] = &[
    ("GET /v1/agent/self", "", "agent * read"),
    ("GET /v1/operator/raft/configuration", "", "operator read"),
    ("GET /v1/snapshot", "", "acl write"),
    ("PUT /v1/operator/cluster", r#"{"QuotaBytes": 0}"#, "operator write"),
    ("PUT /v1/operator/cluster", r#"{"EnforceAgentTokens": true}"#, "operator write, acl write"),
    ("PUT /v1/zookeeper/import", r#"{"Nodes": [{"Path": "/rights"}]}"#, "acl write"),
    (REGISTER, r#"{"Node": "r", "Address": "a", "Service": {"Service": "r-web"}}"#, ""),
    (REGISTER, r#"{@, "Service": {"Service": "r-DB"}, "Check": {"Name": "c", "ServiceID": "r-DB"}}"#, ""),
    (REGISTER, r#"{@, "Service": {"ID": "r-2", "Service": "r-db"}}"#, "service r-db write, service r-DB write"),
    (REGISTER, r#"{@, "Service": {"ID": "r-3", "Service": "r-db"}}"#, "service r-db write"),
    (REGISTER, r#"{@, "Check": {"Name": "c", "ServiceID": "r-web"}}"#, "service r-web write, service r-DB write"),
    (
        REGISTER,
        r#"{@, "Check": {"Name": "_node_maintenance", "ServiceID": "r-web"}}"#,
        "service r-web write, node r write",
    ),
    (REGISTER, r#"{@, "Check": {"Name": "_service_maintenance:r-web"}}"#, "service r-web write, node r write"),
    (REGISTER, r#"{@, "Check": {"Name": "other:r-web"}}"#, "node r write"),
    (
        REGISTER,
        r#"{@, "Service": {"Service": "r-p", "Port": 1, "Kind": "connect-proxy", "Proxy": {"DestinationServiceName": "r-web"}}}"#,
        "service r-p write, service r-web write",
    ),
    (REGISTER, r#"{@, "Service": {"Service": "r-web", "Meta": {"raft_version": "3"}}}"#, "service r-web write"),
    (REGISTER, r#"{@, "Service": {"Service": "consul"}}"#, "service consul write"),
    (
        REGISTER,
        r#"{@, "Service": {"Service": "consul", "Meta": {"raft_version": "3"}}}"#,
        "service consul write, node r write",
    ),
    (REGISTER, r#"{"Node": "r", "Address": "a", "TaggedAddresses": {"wan": "b"}}"#, "node r write"),
    ("PUT /v1/catalog/deregister", r#"{"Node": "R"}"#, "node R write, node r write"),
    ("PUT /v1/folder/rule/r/", r#"{"Versions": 5, "Review": true}"#, "operator write, key r/* write"),
    ("PUT /v1/folder/content/r/", r#"{"Draft": "d", "Set": [{"Key": "r/a"}]}"#, "key r/a write"),
    ("PUT /v1/folder/content/r/", r#"{"Draft": "d", "Set": [{"Key": "r/b"}]}"#, "key r/a write, key r/b write"),
    (
        "PUT /v1/folder/content/r/",
        r#"{"Draft": "e", "Canary": "Host == h", "Set": [{"Key": "r/a"}]}"#,
        "key r/a write, operator write",
    ),
    ("PUT /v1/folder/erase/r/a", "leak", "operator write, key r/a write"),
    ("PUT /v1/folder/erase/r/?recurse", "leak", "operator write, key r/* write"),
    ("POST /v3/lease/grant", r#"{"ID": 9, "TTL": 600}"#, "etcd_key a write"),
    ("POST /v3/kv/put", r#"{"key": "YQ==", "lease": 9}"#, "etcd_key a write"),
    ("POST /v3/kv/put", r#"{"key": "Yg==", "lease": 9}"#, "etcd_key a write, etcd_key b write"),
    ("POST /v3/lease/timetolive", r#"{"ID": 9, "keys": true}"#, "etcd_key a read, etcd_key b read"),
    ("POST /v3/lease/revoke", r#"{"ID": 9}"#, "etcd_key a write, etcd_key b write"),
    ("POST /v3/maintenance/hashkv", "{}", "etcd_key * read"),
    ("POST /v3/lock/lock", r#"{"name": "cg=="}"#, "etcd_key r/* write"),
    ("POST /v3/election/leader", r#"{"name": "cg=="}"#, "etcd_key r/* read"),
];
const REGISTER: &str = "PUT /v1/catalog/register";

fn rule(words: &str, is_weaker: bool) -> String {
    let (subject, level) = words.rsplit_once(' ').expect("a rule has a level");
    let level = if is_weaker { if level == "write" { "read" } else { "deny" } } else { level };
    match subject.split_once(' ').map(|(resource, name)| (resource, name, name.strip_suffix('*'))) {
        None => format!("{subject} = \"{level}\"\n"),
        Some((resource, _, Some(prefix))) => format!("{resource}_prefix \"{prefix}\" {{ policy = \"{level}\" }}\n"),
        Some((resource, name, None)) => format!("{resource} \"{name}\" {{ policy = \"{level}\" }}\n"),
    }
}

pub async fn run(s: &mut Serial) -> Checked {
    let mut wrong = Vec::new();
    for (line, body, needs) in NEEDS {
        let (body, needs) =
            (body.replace('@', r#""Node": "r", "SkipNodeUpdate": true"#), Vec::from_iter(needs.split_terminator(", ")));
        for weaker in 0..=needs.len() {
            let rules =
                String::from_iter(needs.iter().enumerate().map(|(position, own)| rule(own, position == weaker)));
            let mut request: Request = s.request(line, Value::from(&*body));
            if !rules.is_empty() {
                request.token = s.create_token(rules.clone()).await?;
            }
            let status = s.send(&request).await.status;
            if status != if weaker < needs.len() { 403 } else { 200 } {
                wrong.push(format!("A1: {line} {body} is answered {status} with {rules:?}"));
            }
        }
    }
    all(wrong)
}
