//! Policies, tokens and secrets count as they were written, or are refused.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{DENY, root_as};
use crate::support::records::Records;
use crate::support::{Agent, Cluster, HANG, Response, request, wait_until};

const ROOT: &str = "ABCDEF00-0000-4000-8000-000000000001";

fn start(more: &[&str]) -> Agent {
    let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
    let agent = Agent::start(&[&["-dev", "-node=n1", DENY, &root], more].concat());
    wait_until("the first token", || get(&agent, ROOT, "acl/token/self").status == 200);
    agent
}

fn send(agent: &Agent, token: &str, method: &str, path: &str, body: &Value) -> Response {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    request(agent.http, method, &format!("/v1/{path}"), &[("X-Consul-Token", token)], body.as_bytes()).unwrap()
}

fn get(agent: &Agent, token: &str, path: &str) -> Response {
    send(agent, token, "GET", path, &Value::Null)
}

#[track_caller]
fn put(agent: &Agent, path: &str, body: &Value) -> Value {
    let response = send(agent, ROOT, "PUT", path, body);
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response.json()
}

#[track_caller]
fn assert_refused(response: &Response, reason: &str) {
    assert!(response.status >= 400 && response.text().contains(reason), "{} {}", response.status, response.text());
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// The secret of a new token with a new policy.
fn token(agent: &Agent, name: &str, rules: &str) -> String {
    put(agent, "acl/policy", &json!({"Name": name, "Rules": rules}));
    text(&put(agent, "acl/token", &json!({"Policies": [{"Name": name}]}))["SecretID"]).into()
}

#[test]
fn no_deny_rule_is_dropped() {
    let agent = start(&[]);
    for (name, rules) in [
        ("repeated", r#"{"key_prefix":{"secret/":{"policy":"deny"}},"key_prefix":{"":{"policy":"write"}}}"#),
        ("case", r#"Key_Prefix "secret/" { policy = "deny" } key_prefix "" { policy = "write" }"#),
        ("list", r#"key_prefix "secret/" { policy = "deny" } key_prefix = [{ "" = { policy = "write" } }]"#),
    ] {
        let token = token(&agent, name, rules);
        let statuses = ["kv/a", "kv/secret/a"].map(|path| send(&agent, &token, "PUT", path, &json!(1)).status);
        assert_eq!(statuses, [200, 403], "{rules}");
    }
    for (rules, reason) in [
        (r#"/* key "a" { policy = "deny" }"#, "*/, is missing"),
        (r#"key_prefx "a" { policy = "deny" }"#, r#"meant "key_prefix""#),
        (r#"Key "a" { policy = "read" }"#, "lower case"),
        ("\u{feff}{}", "byte order mark"),
    ] {
        assert_refused(&send(&agent, ROOT, "PUT", "acl/policy", &json!({"Name": "wrong", "Rules": rules})), reason);
    }
}

#[test]
fn a_token_that_is_not_ascii_does_not_get_the_default_rights() {
    let mut cluster = Cluster::dev(&[DENY, &root_as("default"), &root_as("initial_management")]);
    cluster.client().get("/v1/acl/token/self");
    cluster.flags.pop();
    let client = cluster.host("n2", &[]);
    for agent in [&cluster[0], &client] {
        for path in ["/v1/acl/tokens", "/v1/agent/self"] {
            assert_eq!(agent.get(path).status, 200);
            for header in
                [("X-Consul-Token", "\u{feff}a"), ("Authorization", "Bearer “a”"), ("Authorization", "Bearer\u{a0}a")]
            {
                assert_refused(&request(agent.http, "GET", path, &[header], b"").unwrap(), "ACL not found");
            }
        }
    }
}

#[test]
fn a_secret_works_as_it_was_written() {
    let agent = Agent::start(&["-dev", DENY]);
    let body = json!({"BootstrapSecret": ROOT});
    wait_until("the bootstrap", || send(&agent, "", "PUT", "acl/bootstrap", &body).status == 200);
    for secret in ["ABCDEF00-0000-4000-8000-000000000002", "abcdef00000040008000000000000003"] {
        put(&agent, "acl/token", &json!({"SecretID": secret}));
        assert_eq!(get(&agent, secret, "acl/token/self").json()["SecretID"], secret);
    }
}

#[test]
fn only_another_token_deletes_a_token() {
    let agent = start(&[]);
    let path = format!("acl/token/{}", text(&get(&agent, ROOT, "acl/token/self").json()["AccessorID"]));
    assert_refused(&send(&agent, ROOT, "DELETE", &path, &Value::Null), "cannot delete itself");
    let other = token(&agent, "other", r#"acl = "write""#);
    assert_eq!(send(&agent, &other, "DELETE", &path, &Value::Null).status, 200);
}

#[test]
fn an_expiration_is_applied_or_refused() {
    let agent = start(&[]);
    let at = |time: &str| json!({"ExpirationTime": time});
    assert_refused(&send(&agent, ROOT, "PUT", "acl/token", &at("2200-268-01T00:00:00Z")), "ExpirationTime");
    let token = put(&agent, "acl/token", &at("2200-01-01T01:00:00+01:00"));
    assert_eq!(token["ExpirationTime"], "2200-01-01T00:00:00.000Z");
    let path = format!("acl/token/{}", text(&token["AccessorID"]));
    put(&agent, &path, &token);
    assert_refused(&send(&agent, ROOT, "PUT", &path, &at("2100-01-01T00:00:00Z")), "cannot change");
}

#[test]
fn a_hidden_secret_cannot_be_written_back() {
    let agent = start(&[]);
    let query = json!({"Name": "q", "Token": ROOT, "Service": {"Service": "consul"}});
    let path = format!("query/{}", text(&send(&agent, ROOT, "POST", "query", &query).json()["ID"]));
    let editor = token(&agent, "editor", r#"query "q" { policy = "write" }"#);
    let read = get(&agent, &editor, &path).json();
    assert_refused(&send(&agent, &editor, "PUT", &path, &read[0]), "<hidden>");
    assert_eq!(get(&agent, ROOT, &path).json()[0]["Token"], ROOT);
    assert_refused(&send(&agent, ROOT, "PUT", "agent/token/default", &json!({"Token": "<hidden>"})), "<hidden>");
}

#[test]
fn summaries_show_only_what_a_token_may_read_and_list() {
    let agent = start(&["-hcl=acl { enable_key_list_policy = true }"]);
    put(&agent, "catalog/register", &json!({"Node": "db", "Address": "127.0.0.1"}));
    let session = put(&agent, "session/create", &json!({"Name": "backup", "Node": "db", "NodeChecks": []}));
    for key in ["denied/a", "listed/a", "read/a"] {
        put(&agent, &format!("kv/{key}?acquire={}", text(&session["ID"])), &json!(1));
    }
    let rules = r#"key_prefix "listed/" { policy = "list" } key_prefix "read/" { policy = "read" }"#;
    let keys = token(&agent, "keys", rules);
    let both = token(&agent, "both", &format!(r#"{rules} session "db" {{ policy = "read" }}"#));

    let session = &get(&agent, &both, "summary/sessions").json()["Rows"][0];
    assert_eq!((&session["Locks"], &session["Holds"]), (&json!(["listed/a"]), &json!(1)));
    assert_eq!(get(&agent, &both, "summary/locks").json()["Rows"][0]["Holder"], *session);
    assert_eq!(get(&agent, &keys, "summary/locks").json()["Rows"][0].get("Holder"), Some(&Value::Null));
    for (path, field, count) in [
        ("summary", "Keys", 1),
        ("summary", "Locks", 1),
        ("summary/sessions", "Total", 0),
        ("summary/locks", "Total", 1),
        ("summary/locks?contains=backup", "Total", 0),
        ("summary/locks?prefix=read/a", "Total", 1),
        ("summary/keys?prefix=listed/", "Total", 1),
    ] {
        assert_eq!(get(&agent, &keys, path).json()[field], count, "{path}");
    }
    for path in ["summary/keys", "summary/keys?prefix=read/", "watch?prefix=read/"] {
        assert_refused(&get(&agent, &keys, path), "key:list");
    }
}

#[test]
fn metrics_name_only_the_jobs_that_a_token_may_list_and_count_all_overdue_ones() {
    let agent = start(&["-hcl=acl { enable_key_list_policy = true }"]);
    let session = put(&agent, "session/create", &json!({"NodeChecks": []}));
    for (key, period) in [("denied/a", 1), ("listed/a", 86_400_000), ("read/a", 1)] {
        let fence = &put(&agent, &format!("lock/{key}?session={}", text(&session["ID"])), &Value::Null)["Fence"];
        put(&agent, &format!("job/{key}?fence={fence}"), &json!({"Began": 1, "PeriodMs": period}));
    }
    let rules = r#"key_prefix "listed/" { policy = "list" } key_prefix "read/" { policy = "read" }"#;
    let scraper = token(&agent, "scraper", &format!(r#"{rules} agent "n1" {{ policy = "read" }}"#));
    let scrape = |token: &str| get(&agent, token, "agent/metrics?format=prometheus").text().to_string();
    wait_until("two overdue jobs", || scrape(&scraper).contains("\nquorate_jobs_overdue 2\n"));

    let metrics = scrape(&scraper);
    let series: Vec<(&str, f64)> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("quorate_job_")?.split_once(' '))
        .map(|(name, value)| (name, value.parse().unwrap()))
        .collect();
    let ended = get(&agent, &scraper, "job/listed/a").json()["Runs"][0]["Ended"].as_u64().unwrap();
    let expected = [
        (r#"last_success_timestamp_seconds{key="listed/a"}"#, Duration::from_millis(ended).as_secs_f64()),
        (r#"period_seconds{key="listed/a"}"#, 86_400.0),
    ];
    assert_eq!(series, expected);
    let json = get(&agent, &scraper, "agent/metrics").json().to_string();
    assert_eq!(["denied/a", "listed/a", "read/a"].map(|key| json.contains(key)), [false, true, false]);
    assert!(scrape(ROOT).contains(r#"quorate_job_period_seconds{key="denied/a"} 0.001"#));
    assert_refused(&get(&agent, &scraper, "job/read/?recurse"), "key:list");
}

#[test]
fn tokens_are_selected_by_their_service() {
    let agent = start(&[]);
    let create = |name| put(&agent, "acl/token", &json!({"ServiceIdentities": [{"ServiceName": name}]}));
    let [web, _] = ["web", "db"].map(create);
    assert_eq!(get(&agent, ROOT, "acl/tokens?servicename=web").json(), json!([web]));
    assert_eq!(get(&agent, ROOT, "acl/tokens?authmethod=web").json(), json!([]));
}

#[test]
fn only_the_primary_datacenter_bootstraps() {
    for setting in [r#"-hcl=primary_datacenter = "dc2""#, r#"-hcl=acl_datacenter = "dc2""#] {
        assert_refused(&Agent::start(&["-dev", DENY, setting]).put("/v1/acl/bootstrap", ""), "primary datacenter dc2");
    }
    let primary = Agent::start(&["-dev", DENY, r#"-hcl=primary_datacenter = "DC1""#]);
    wait_until("the bootstrap", || primary.put("/v1/acl/bootstrap", "").status == 200);
}

#[test]
fn no_update_takes_the_management_away_or_publishes_a_secret() {
    let agent = start(&["-hcl=acl { down_policy = \"deny\" }"]);
    let path = "acl/policy/00000000-0000-0000-0000-000000000001";
    let mut policy = get(&agent, ROOT, path).json();
    policy["Datacenters"] = json!(["dc2"]);
    assert_refused(&send(&agent, ROOT, "PUT", path, &policy), "Datacenters of the builtin");

    let other = put(&agent, "acl/token", &json!({"ExpirationTime": "0001-01-01T00:00:00Z"}));
    for body in [json!({"AccessorID": other["SecretID"]}), json!({"SecretID": other["AccessorID"]})] {
        assert_refused(&send(&agent, ROOT, "PUT", "acl/token", &body), "is public");
    }
    let far = json!({"ExpirationTime": "9999-12-31T23:59:59-05:00"});
    assert_refused(&send(&agent, ROOT, "PUT", "acl/token", &far), "year 10000");
    let expanded = get(&agent, ROOT, &format!("acl/token/{}?expanded", text(&other["AccessorID"]))).json();
    assert_eq!(expanded["AgentACLDownPolicy"], "deny");
}

#[test]
fn an_expanded_token_shows_the_templated_policies_of_its_roles() {
    let agent = start(&[]);
    put(&agent, "acl/role", &json!({"Name": "team", "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}));
    let token = put(&agent, "acl/token", &json!({"Roles": [{"Name": "team"}]}));
    let expanded = get(&agent, ROOT, &format!("acl/token/{}?expanded", text(&token["AccessorID"]))).json();
    assert_eq!(expanded["ExpandedRoles"][0]["TemplatedPolicies"][0]["TemplateName"], "builtin/dns");
}

#[test]
fn a_stream_gets_bookmarks_beside_hidden_changes_but_not_after_its_token_is_deleted() {
    let agent = start(&[]);
    let [kept, deleted] = ["kept", "deleted"].map(|name| token(&agent, name, r#"key "shown" { policy = "read" }"#));
    let mut idle = Records::open(agent.http, &format!("prefix=idle&token={deleted}"));
    let mut busy = Records::open(agent.http, &format!("token={kept}"));
    assert!(idle.next(HANG).is_some() && busy.next(HANG).is_some());
    let token_self = get(&agent, &deleted, "acl/token/self").json();
    assert_eq!(
        send(&agent, ROOT, "DELETE", &format!("acl/token/{}", text(&token_self["AccessorID"])), &Value::Null).status,
        200
    );
    let mut values = 0..;
    wait_until("a bookmark", || {
        put(&agent, "kv/hidden", &json!(values.next()));
        busy.next(Duration::from_secs(1)).is_some_and(|record| record["Type"] == "bookmark")
    });
    assert_eq!(idle.next(HANG), None);
}

#[test]
fn a_token_is_cloned_without_its_deleted_policy() {
    let agent = start(&[]);
    let token_self = get(&agent, &token(&agent, "gone", r#"acl = "read""#), "acl/token/self").json();
    let policy = format!("acl/policy/{}", text(&token_self["Policies"][0]["ID"]));
    assert_eq!(send(&agent, ROOT, "DELETE", &policy, &Value::Null).status, 200);
    let clone = put(&agent, &format!("acl/token/{}/clone", text(&token_self["AccessorID"])), &json!({}));
    assert_ne!(clone["SecretID"], token_self["SecretID"]);
}
