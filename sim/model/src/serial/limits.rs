//! These limits are exact: a request at it succeeds, and one just beyond it is refused.

use serde_json::json;

use self::Size::{Base64, List, Number, Text};
use super::{Checked, Serial, all};
use crate::generator::{PUBLIC_KEY, base64};

/// What stands for `@`.
#[derive(Clone, Copy)]
enum Size {
    Text,
    Base64,
    Number,
    /// Of such items. `#` is the number of each.
    List(&'static str),
}

const KIB: usize = 1 << 10;
const NAME: usize = 512;
const DESCRIPTION: usize = 16 * KIB;
const NAMES: Size = List(r#""n#""#);
const PAIRS: Size = List(r#""k#": "v""#);

/// A request, and the bodies for it with their limits. `*` stands for the fields of a row, and `$` for a new number.
type Group = (&'static str, &'static str, &'static [(&'static str, Size, usize)]);

const LIMITS: &[Group] = &[
    ("PUT /v1/kv/@", "*", &[("", Text, 8 * KIB)]),
    ("DELETE /v1/kv/@?recurse", "*", &[("", Text, 8 * KIB)]),
    ("PUT /v1/kv/limit?expire=@h", "*", &[("", Number, 87_600)]),
    ("PUT /v1/kv/limit", "*", &[("@", Text, 512 * KIB)]),
    (
        "PUT /v1/txn",
        r#"[{"KV": {"Verb": "set", "Key": "limit-t"}}, *]"#,
        &[
            ("@", List(r#"{"KV": {"Verb": "get", "Key": "limit"}}"#), 3),
            ("@", List(r#"{"KV": {"Verb": "delete", "Key": "limit-#"}}"#), 127),
            (r#"{"KV": {"Verb": "set", "Key": "@"}}"#, Text, 8 * KIB),
            (r#"{"Node": {"Verb": "set", "Node": {"Node": "limit", "Address": "a", "Meta": {@}}}}"#, PAIRS, 64),
            (
                r#"{"Service": {"Verb": "set", "Node": "limit", "Service": {"ID": "s", "Service": "s", "Meta": {@}}}}"#,
                PAIRS,
                64,
            ),
            (
                r#"{"Check": {"Verb": "set", "Check": {"Node": "limit", "CheckID": "c", "Output": "@"}}}"#,
                Text,
                64 * KIB,
            ),
        ],
    ),
    (
        "PUT /v1/catalog/register",
        r#"{"Address": "10.8.0.5", *}"#,
        &[
            (r#""Node": "@""#, Text, NAME),
            (r#""Node": "limit", "NodeMeta": {"@": "v"}"#, Text, 128),
            (r#""Node": "limit", "NodeMeta": {"k": "@"}"#, Text, 512),
            (r#""Node": "limit", "TaggedAddresses": {@}"#, PAIRS, 64),
            (r#""Node": "limit", "Check": {"CheckID": "@", "Name": "c"}"#, Text, NAME),
            (r#""Node": "limit", "Check": {"CheckID": "c", "Name": "@"}"#, Text, NAME),
            (r#""Node": "limit", "Check": {"Name": "c", "Notes": "@"}"#, Text, 64 * KIB),
        ],
    ),
    (
        "PUT /v1/catalog/register",
        r#"{"Node": "limit", "Address": "10.8.0.5", "Service": {*}}"#,
        &[
            (r#""ID": "@", "Service": "s""#, Text, NAME),
            (r#""ID": "s", "Service": "@""#, Text, NAME),
            (r#""Service": "s", "Tags": [@]"#, NAMES, 4_096),
            (r#""Service": "s", "Tags": ["@"]"#, Text, 256 * KIB),
            (r#""Service": "s", "TaggedAddresses": {@}"#, List(r#""k#": {"Address": "a"}"#), 64),
            (r#""Service": "s", "Meta": {"k": "@"}"#, Text, 512),
        ],
    ),
    (
        "PUT /v1/session/create",
        r#"{"Node": "limit", *}"#,
        &[
            (r#""NodeChecks": [], "Name": "@""#, Text, NAME),
            (r#""NodeChecks": [], "TTL": "@s""#, Number, 86_400),
            (r#""NodeChecks": [@]"#, NAMES, 64),
        ],
    ),
    (
        "PUT /v1/acl/policy",
        "{*}",
        &[
            (r#""Name": "@""#, Text, 128),
            (r#""Name": "p$", "Description": "@""#, Text, DESCRIPTION),
            (r##""Name": "p$", "Rules": "#@""##, Text, 128 * KIB - 1),
            (r#""Name": "p$", "Datacenters": [@]"#, NAMES, 256),
        ],
    ),
    (
        "PUT /v1/acl/token",
        "{*}",
        &[
            (r#""Description": "@""#, Text, DESCRIPTION),
            (r#""ServiceIdentities": [@]"#, List(r#"{"ServiceName": "n#"}"#), 256),
            (r#""ServiceIdentities": [{"ServiceName": "@"}]"#, Text, NAME),
            (r#""NodeIdentities": [{"NodeName": "@", "Datacenter": "dc1"}]"#, Text, NAME),
            (
                r#""TemplatedPolicies": [@]"#,
                List(r#"{"TemplateName": "builtin/node", "TemplateVariables": {"Name": "n#"}}"#),
                256,
            ),
            (r#""TemplatedPolicies": [{"TemplateName": "builtin/dns", "Datacenters": [@]}]"#, NAMES, 256),
        ],
    ),
    (
        "PUT /v1/acl/role",
        r#"{"Name": "r$", *}"#,
        &[
            (r#""Description": "@""#, Text, DESCRIPTION),
            (r#""NodeIdentities": [@]"#, List(r#"{"NodeName": "n#", "Datacenter": "dc1"}"#), 256),
            (
                r#""TemplatedPolicies": [{"TemplateName": "builtin/node", "TemplateVariables": {"Name": "@"}}]"#,
                Text,
                NAME,
            ),
        ],
    ),
    (
        "PUT /v1/acl/auth-method",
        r#"{"Name": "limit", "Type": "jwt", "Config": {"JWTValidationPubKeys": [KEY], "ClaimMappings": {"a": "a"}}, *}"#,
        &[(r#""DisplayName": "@""#, Text, NAME), (r#""Description": "@""#, Text, DESCRIPTION)],
    ),
    (
        "PUT /v1/acl/binding-rule",
        r#"{"AuthMethod": "limit", "BindType": "service", *}"#,
        &[
            (r#""BindName": "@""#, Text, NAME),
            (r#""BindName": "s", "Selector": "value.a == @""#, Text, 4 * KIB - 11),
            (r#""BindName": "s", "Description": "@""#, Text, DESCRIPTION),
        ],
    ),
    ("POST /v1/query", r#"{"Service": {"Service": "s"}, *}"#, &[(r#""Name": "@""#, Text, NAME)]),
    ("PUT /v1/config", r#"{"Kind": "service-defaults", *}"#, &[(r#""Name": "@""#, Text, NAME)]),
    ("PUT /v1/folder/rule/@", "*", &[("{}", Text, 8 * KIB)]),
    (
        "PUT /v1/folder/rule/limited/",
        "{*}",
        &[(r#""Versions": @"#, Number, 10_000), (r#""Schema": "{\"title\":\"@\"}""#, Text, 1_024 * KIB - 12)],
    ),
    (
        "PUT /v1/folder/content/limit/",
        "{*}",
        &[
            (r#""Set": [{"Key": "limit/@"}]"#, Text, 8 * KIB - 6),
            (r#""Set": [{"Key": "limit/$"}], "Message": "@""#, Text, 16 * KIB),
            (r#""Set": [{"Key": "limit/a"}], "Draft": "@""#, Text, NAME),
            (r#""Set": [{"Key": "limit/a"}], "Draft": "d", "Canary": "Host == @""#, Text, 4 * KIB - 8),
        ],
    ),
    (
        "PUT /v1/folder/report/limit/",
        "{*}",
        &[(r#""Host": "@""#, Text, NAME), (r#""Host": "h", "Draft": "@""#, Text, NAME)],
    ),
    ("POST /v3/kv/put", "{*}", &[(r#""key": "@""#, Base64, 16 * KIB)]),
    ("POST /v3/lease/grant", "{*}", &[(r#""TTL": @"#, Number, 9_000_000_000)]),
    (
        "POST /v3/kv/txn",
        "{*}",
        &[
            (r#""success": [@]"#, List(r#"{"request_delete_range": {"key": "eA=="}}"#), 128),
            (r#""failure": [{"request_txn": {"compare": [@]}}]"#, List(r#"{"key": "eA=="}"#), 127),
        ],
    ),
    (
        "PUT /v1/etcd/import",
        r#"{"Revision": 5, "Keys": [{"Key": *}]}"#,
        &[
            (r#""@", "CreateRevision": 2, "ModRevision": 2, "Version": 1"#, Base64, 16 * KIB),
            (r#""eA==", "CreateRevision": @, "ModRevision": 4, "Version": 1"#, Number, 4),
            (r#""eA==", "CreateRevision": 2, "ModRevision": @, "Version": 1"#, Number, 5),
            (r#""eA==", "CreateRevision": 2, "ModRevision": 2, "Version": @"#, Number, (1 << 53) - 1),
        ],
    ),
    (
        "PUT /v1/etcd/import",
        r#"{"Revision": 5, "Leases": [*}]}"#,
        &[
            (r#"{"ID": "5", "TTL": @"#, Number, 9_000_000_000),
            (
                r#"{"ID": "6", "TTL": 60}], "Keys": [{"Key": "eA==", "CreateRevision": 2, "ModRevision": 2, "Version": 1, "Lease": "@""#,
                Number,
                6,
            ),
        ],
    ),
    (
        "PUT /v1/zookeeper/import",
        r#"{"Zxid": 5, "Nodes": [*]}"#,
        &[
            (r#"{"Path": "/@"}"#, Text, 31 * KIB - 1),
            (r#"{"Path": "/n$", "Czxid": @}"#, Number, 5),
            (r#"{"Path": "/n$", "Pzxid": @}"#, Number, 5),
            (r#"{"Path": "/n$", "ACL": [@]}"#, List(r#"{"Scheme": "digest", "ID": "u#:x", "Permissions": 1}"#), 256),
            (r#"{"Path": "/n$", "ACL": [{"Scheme": "x509", "ID": "@", "Permissions": 1}]}"#, Text, 64 * KIB - 16),
            // The second one exists.
            ("@", List(r#"{"Path": "/n$"}"#), 1),
        ],
    ),
];

impl Size {
    fn of(self, size: usize) -> String {
        match self {
            Text => "x".repeat(size),
            Base64 => base64(&"x".repeat(size)),
            Number => size.to_string(),
            List(item) => Vec::from_iter((0..size).map(|number| item.replace('#', &number.to_string()))).join(", "),
        }
    }
}

pub async fn run(s: &mut Serial) -> Checked {
    let checks = Vec::from_iter((0..=64).map(|number| json!({"Name": format!("n{number}"), "Status": "passing"})));
    s.call("PUT /v1/catalog/register", json!({"Node": "limit", "Address": "10.8.0.5", "Checks": checks})).await?;
    let (mut wrong, mut sent, has_access) = (Vec::new(), 0, s.setup.management.is_some());
    for (line, frame, rows) in LIMITS.iter().filter(|(line, ..)| has_access || !line.contains("/acl/")) {
        for ((fields, kind, limit), beyond) in rows.iter().flat_map(|row| [(row, 1), (row, 0)]) {
            sent += 1;
            let (body, value) =
                (frame.replace("KEY", &json!(PUBLIC_KEY).to_string()).replace('*', fields), kind.of(limit + beyond));
            let [filled, body] = [line, &*body].map(|text| text.replace('@', &value).replace('$', &sent.to_string()));
            let response = s.send(&s.request(&filled, body.into())).await;
            if !(if beyond > 0 { 400..501 } else { 200..201 }).contains(&response.status) {
                wrong.push(format!(
                    "R1: {line} {fields} with {} is answered {:.300}",
                    limit + beyond,
                    response.to_string()
                ));
            }
        }
    }
    all(wrong)
}
