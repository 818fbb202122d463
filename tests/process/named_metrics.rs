//! The series of services, locks and quotas: their values, who gets them, and their bound.

use std::thread;

use serde_json::{Value, json};

use crate::support::cluster::{DENY, ROOT, root_as};
use crate::support::{Client, Cluster, wait_for};

const MANUAL: &str = include_str!("../../docs/operate/monitoring.md");
const HELM_TOKENS: &str = include_str!("../../deploy/helm/quorate/files/tokens.sh");
const AGENTS: &str = r#"agent_prefix "" { policy = "read" }"#;
/// `MAX_SERVICES_IN_METRICS`, and the same for locks and quotas.
const LIMIT: usize = 1_000;

fn start(more: &[&str]) -> (Cluster, Client) {
    let cluster = Cluster::dev(&[&[DENY, &root_as("initial_management"), &root_as("agent")], more].concat());
    let root = cluster[0].client(ROOT);
    wait_for("the server to be in the catalog", 1, || root.get("/v1/catalog/nodes").as_array().unwrap().len());
    (cluster, root)
}

fn with_rules(root: &Client, name: &str, rules: &str) -> Client {
    root.put("/v1/acl/policy", json!({"Name": name, "Rules": rules}));
    root.with(&root.create_token_with(json!({"Policies": [{"Name": name}]})).secret)
}

/// The series whose names begin with `quorate_` and this text, without that beginning. Those that are 0 count too.
fn series(client: &Client, start: &str) -> Vec<String> {
    let (text, start) =
        (client.must("GET", "/v1/agent/metrics?format=prometheus", "").text(), format!("quorate_{start}"));
    text.lines().filter_map(|line| line.strip_prefix(&start)).map(String::from).collect()
}

fn nonzero(client: &Client, start: &str) -> Vec<String> {
    series(client, start).into_iter().filter(|line| !line.ends_with(" 0")).collect()
}

/// Registers an instance with one check. A status of `maintenance` stands for the check of a maintenance.
fn register(root: &Client, node: &str, service: &str, status: &str) {
    let (id, status) = match status {
        "maintenance" => (format!("_service_maintenance:{service}"), "critical"),
        _ => (service.into(), status),
    };
    let check = json!({"CheckID": id, "Name": "check", "ServiceID": service, "Status": status});
    let body = json!({"Node": node, "Address": "127.0.0.1", "Service": {"Service": service}, "Check": check});
    root.put("/v1/catalog/register", body);
}

fn session(root: &Client) -> String {
    root.put("/v1/session/create", json!({"NodeChecks": [], "LockDelay": "60s"}))["ID"].as_str().unwrap().into()
}

fn acquire(root: &Client, key: &str, session: &str) {
    assert_eq!(root.put(&format!("/v1/kv/{key}?acquire={session}"), ""), true);
}

/// Lets a new session wait for a lock, until the agent stops.
fn enqueue(root: &Client, key: &str) {
    let (waiter, path) = (root.clone(), format!("/v1/lock/{key}?session={}&wait=5m", session(root)));
    thread::spawn(move || waiter.send("PUT", &path, ""));
    wait_for("a waiter", Some(1), || root.get(&format!("/v1/lock/{key}"))["Queue"].as_array().map(Vec::len));
}

/// Leaves a lock in its lock-delay, with a waiter.
fn abandon(root: &Client, key: &str) {
    let holder = session(root);
    acquire(root, key, &holder);
    enqueue(root, key);
    root.put(&format!("/v1/session/destroy/{holder}"), "");
}

fn set_quota(root: &Client, space: &str, prefix: &str, bytes: u64) {
    root.put(&format!("/v1/quota?space={space}&prefix={prefix}&bytes={bytes}"), "");
}

/// Gives a prefix of Consul's key space a quota, and fills it.
fn fill_quota(root: &Client, prefix: &str) {
    root.put(&format!("/v1/kv/{prefix}large"), "x".repeat(9_000));
    set_quota(root, "consul", prefix, 10_000);
}

#[test]
fn the_scrapers_of_the_manual_and_the_chart_see_services_locks_and_quotas() {
    let (_cluster, root) = start(&[]);
    let rules = MANUAL.split_once("-name metrics -rules '").unwrap().1.split_once('\'').unwrap().0;
    let scraper = with_rules(&root, "metrics", rules);

    for (node, status) in
        [("a", "passing"), ("b", "passing"), ("c", "warning"), ("d", "critical"), ("e", "maintenance")]
    {
        register(&root, node, "web", status);
    }
    // The check of a node counts for its instances.
    root.put("/v1/catalog/register", json!({"Node": "b", "Address": "127.0.0.1", "Check": {"Name": "disk"}}));
    let expected = [("passing", 1), ("warning", 1), ("critical", 2), ("maintenance", 1)];
    let expected = expected.map(|(status, count)| format!(r#"status="{status}"}} {count}"#));
    assert_eq!(series(&scraper, r#"service_instances{service_name="web","#), expected);

    acquire(&root, "locks/a%22b%0Ac", &session(&root));
    abandon(&root, "locks/lost");
    let contenders = [session(&root), session(&root), session(&root)];
    for contender in &contenders {
        acquire(&root, &format!("locks/slots/{contender}"), contender);
    }
    root.put("/v1/kv/locks/slots/.lock", json!({"Limit": 2, "Holders": contenders[..2]}));
    let keys = ["locks/lost", "locks/slots/.lock", r#"locks/a\"b\nc"#];
    for (name, counts) in [("lock_holders", [0, 2, 1]), ("lock_queue_length", [1, 1, 0])] {
        let expected =
            Vec::from_iter(keys.iter().zip(counts).map(|(key, count)| format!(r#"{{key="{key}"}} {count}"#)));
        assert_eq!(series(&scraper, name), expected);
    }

    fill_quota(&root, "shop/");
    set_quota(&root, "etcd", "/shop/", 5_000);
    let quotas = root.get("/v1/quotas");
    let used = &quotas.as_array().unwrap().iter().find(|quota| quota["Prefix"] == "shop/").unwrap()["Bytes"];
    assert!(used.as_u64().unwrap() >= 9_000, "{quotas}");
    let (consul, etcd) = (r#"{prefix="shop/",space="consul"}"#, r#"{prefix="/shop/",space="etcd"}"#);
    assert_eq!(series(&scraper, "prefix_quota_used_bytes"), [format!("{consul} {used}"), format!("{etcd} 0")]);
    assert_eq!(series(&scraper, "prefix_quota_limit_bytes"), [format!("{consul} 10000"), format!("{etcd} 5000")]);

    assert_eq!((series(&scraper, "series_left_out").len(), nonzero(&scraper, "series_left_out")), (12, vec![]));

    let rules = HELM_TOKENS.lines().find_map(|line| line.strip_prefix("create_token metrics ")).unwrap();
    let rules: String = serde_json::from_str(rules).unwrap();
    let helm = with_rules(&root, "helm", &rules.replace("$RELEASE-", ""));
    for name in ["service_instances", "lock_holders", "prefix_quota_limit_bytes"] {
        assert_eq!(series(&helm, name), series(&scraper, name));
    }

    // The policy gives nothing but the series.
    for key in ["shop/large", "locks/slots/.lock"] {
        assert_eq!(scraper.send("GET", &format!("/v1/kv/{key}"), "").status, 403);
    }
    for path in ["/v1/health/service/web", "/v1/quotas"] {
        assert_eq!(scraper.get(path), json!([]), "{path}");
    }
}

#[test]
fn a_metric_rule_gives_only_its_names_even_if_all_is_allowed_by_default() {
    let acl = r#"-hcl=acl { enabled = true default_policy = "allow" }"#;
    let cluster = Cluster::dev(&[acl, &root_as("initial_management")]);
    let root = cluster[0].client(ROOT);
    wait_for("the server to be in the catalog", 1, || root.get("/v1/catalog/nodes").as_array().unwrap().len());
    for team in ["shop", "secret"] {
        register(&root, "node", team, "passing");
        acquire(&root, &format!("{team}/leader"), &session(&root));
        set_quota(&root, "consul", &format!("{team}/"), 10_000);
    }
    let rules = r#"
        key_prefix "" { policy = "deny" }
        service_prefix "" { policy = "deny" }
        metric_prefix "shop" { policy = "read" }"#;
    let team = with_rules(&root, "team", rules);
    assert_eq!(nonzero(&team, "service_instances"), [r#"{service_name="shop",status="passing"} 1"#]);
    assert_eq!(series(&team, "lock_holders"), [r#"{key="shop/leader"} 1"#]);
    assert_eq!(series(&team, "prefix_quota_limit_bytes"), [r#"{prefix="shop/",space="consul"} 10000"#]);
}

#[test]
fn what_a_token_may_not_read_is_only_counted() {
    let (_cluster, root) = start(&["-hcl=acl { enable_key_list_policy = true }"]);
    register(&root, "ours", "ours-web", "passing");
    register(&root, "ours", "secret-db", "critical");
    register(&root, "ours", "secret-planned", "maintenance");
    // The instance that the token may read has failed, but the service works.
    register(&root, "ours", "ours-spread", "critical");
    register(&root, "secret-node", "ours-spread", "passing");
    acquire(&root, "ours/leader", &session(&root));
    acquire(&root, "secret-unlisted/leader", &session(&root));
    abandon(&root, "secret/leader");
    set_quota(&root, "consul", "ours/", 10_000);
    fill_quota(&root, "secret/");

    let rules = r#"
        node "ours" { policy = "read" }
        service_prefix "ours-" { policy = "read" }
        key_prefix "ours/" { policy = "list" }
        key_prefix "secret-unlisted/" { policy = "read" }"#;
    let team = with_rules(&root, "team", &format!("{AGENTS} {rules}"));
    assert_eq!(nonzero(&team, "service_instances"), [r#"{service_name="ours-web",status="passing"} 1"#]);
    assert_eq!(series(&team, "lock_holders"), [r#"{key="ours/leader"} 1"#]);
    assert_eq!(series(&team, "prefix_quota_limit_bytes"), [r#"{prefix="ours/",space="consul"} 10000"#]);
    let left_out = [
        // The fourth is `consul`.
        r#"{cause="permission",kind="service"} 4"#,
        r#"{cause="permission",kind="lock"} 2"#,
        r#"{cause="permission",kind="quota"} 1"#,
        r#"_failing{kind="service"} 1"#,
        r#"_failing{kind="lock"} 1"#,
        r#"_failing{kind="quota"} 1"#,
    ];
    assert_eq!(nonzero(&team, "series_left_out"), left_out);

    for path in ["/v1/agent/metrics", "/v1/agent/metrics?format=prometheus"] {
        for (client, is_named) in [(&team, false), (&root, true)] {
            let text = client.must("GET", path, "").text();
            let names = ["secret-db", "ours-spread", "secret/leader", "secret-unlisted/", "\"secret/\""];
            assert_eq!(names.map(|name| text.contains(name)), [is_named; 5], "{path}");
        }
    }
}

#[test]
fn the_bound_keeps_what_fails() {
    let (_cluster, root) = start(&[]);
    let holder = session(&root);
    for batch in Vec::from_iter(0..LIMIT).chunks(50) {
        let lock = |number| json!({"KV": {"Verb": "lock", "Key": format!("a{number}"), "Session": holder}});
        root.put("/v1/txn", Value::from_iter(batch.iter().map(lock)));
    }
    for number in 0..LIMIT {
        register(&root, "node", &format!("a{number}"), "passing");
        set_quota(&root, "consul", &format!("a{number}/"), 10_000);
    }
    // By their names, these come last.
    register(&root, "node", "y", "warning");
    register(&root, "node", "z", "critical");
    abandon(&root, "z");
    root.put("/v1/kv/y/small", "x".repeat(1_000));
    set_quota(&root, "consul", "y/", 10_000);
    fill_quota(&root, "z/");

    let services = nonzero(&root, "service_instances");
    assert_eq!(
        services[..2],
        [r#"{service_name="z",status="critical"} 1"#, r#"{service_name="y",status="warning"} 1"#]
    );
    let (locks, quotas) = (series(&root, "lock_holders"), series(&root, "prefix_quota_limit_bytes"));
    assert_eq!(locks[0], r#"{key="z"} 0"#);
    assert_eq!(quotas[..2], [r#"{prefix="z/",space="consul"} 10000"#, r#"{prefix="y/",space="consul"} 10000"#]);
    assert_eq!([services.len(), locks.len(), quotas.len()], [LIMIT; 3]);
    let left_out = [("service", 3), ("lock", 1), ("quota", 2)];
    let left_out = left_out.map(|(kind, count)| format!(r#"{{cause="limit",kind="{kind}"}} {count}"#));
    assert_eq!(nonzero(&root, "series_left_out"), left_out);
}

#[test]
fn only_the_leader_has_the_series_and_its_successor_takes_over() {
    let mut cluster = Cluster::bootstrap();
    register(&cluster.client(), "node", "web", "critical");
    let exporters = |cluster: &Cluster| {
        let is_exporter = |client: &Client| !series(client, "series_left_out").is_empty();
        Vec::from_iter(cluster.clients().into_iter().filter(is_exporter).map(|client| client.http))
    };
    for is_first in [true, false] {
        wait_for("only the leader to export", true, || exporters(&cluster) == [cluster.http(cluster.leader())]);
        let web = r#"service_instances{service_name="web","#;
        assert_eq!(nonzero(&cluster.at(cluster.leader()), web), [r#"status="critical"} 1"#]);
        assert_eq!(series(&cluster.at(cluster.follower()), "service_instances"), [""; 0]);
        if is_first {
            cluster.kill(cluster.leader());
        }
    }
}

#[test]
fn the_spellings_of_a_service_have_one_series() {
    let (_cluster, root) = start(&[]);
    register(&root, "a", "Redis", "critical");
    register(&root, "b", "redis", "passing");
    let mut counts = nonzero(&root, "service_instances{service_name=");
    counts.retain(|line| line.contains("edis"));
    assert_eq!(counts, [r#""redis",status="passing"} 1"#, r#""redis",status="critical"} 1"#]);
}
