//! A list is encoded once for all its watchers, and row by row only if it is requested again. The blocking queries come
//! from the table of routes.

use quorate_node::http::routes;
use serde_json::{Value, json};

use super::rows::{self, FULL_LEASE, FULL_NODE, post, registration};
use super::{Cost, watches};
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, Testbed};
use crate::{Checked, ensure};

/// More than a read counts to decide whether it is long.
const ROWS: u64 = 130;
const SERVER: &str = r#"
    disable_coordinates = false
    ports { etcd = 2379, zookeeper = 2181 }
    zookeeper { max_session_timeout = "1h" }"#;

/// The lists that each watcher encodes, with the reason. The test fails for one that is shared.
const NOT_SHARED: &[(&str, &str)] = &[
    ("/v1/acl/tokens?", "a token expires by the clock, without a change"),
    ("/v1/operator/usage?", "it is a rare report of counts, and no list"),
    ("/v1/summary/locks?", "it has the leases, which the leader measures"),
    ("/v1/summary/sessions?", "it has the leases, too"),
    ("/v1/versions/full?", "it estimates times by the clock"),
];

/// The lists that a route has only with a certain name or parameter.
const MORE: &[&str] = &[
    "/v1/health/state/any?",
    "/v1/health/state/passing?",
    "/v1/health/state/any?near=_agent",
    "/v1/health/state/any?node-meta=of:full",
    "/v1/health/state/any?filter=Name!=x&pretty",
    "/v1/catalog/nodes?near=row-000",
    "/v1/config/service-defaults?",
    "/v1/kv/row?recurse",
    "/v1/kv/row?keys",
];

async fn visits(t: &Testbed, token: &str, target: &str) -> (u64, u16) {
    let (cost, response) = Cost::of(t, t.at("s1").with(token).send(&format!("GET {target}"), Value::Null)).await;
    (cost.visits, response.status)
}

async fn watchers_share(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, SERVER]).await?;
    let server = t.at("s1");
    post(&server, "/v3/lease/grant", json!({"ID": FULL_LEASE, "TTL": 3600})).await?;
    let mut zookeeper = watches::session(t).await?;
    for number in 0..ROWS {
        rows::create(t, &mut zookeeper, &format!("row-{number:03}")).await?;
    }
    let mut tokens = Vec::new();
    for _ in 0..2 {
        let token = server.put("/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]})).await?;
        tokens.push(quorate_model::text(&token["SecretID"]).to_owned());
    }
    let blocking = routes::all().filter(|route| route.method == "GET" && route.declares("index"));
    let blocking = blocking.filter(|route| route.path != "/v1/watch" && !route.path.contains("/leaf/"));
    let targets = blocking.map(|route| watches::path(route.path, FULL_NODE) + "?");
    let mut unshared = Vec::new();
    for target in targets.chain(MORE.iter().map(|target| (*target).to_owned())) {
        // To a server, these are two watchers that have not seen the last change.
        let query = format!("{target}&index=1&wait=1ms");
        let (first, status) = visits(t, &tokens[0], &query).await;
        let (second, _) = visits(t, &tokens[1], &query).await;
        ensure!(!MORE.contains(&&*target) || (status == 200 && first >= ROWS), "{target} is no long list")?;
        // Deciding whether a list is long can visit an index and a table.
        unshared.extend((second >= ROWS && 5 * second > 3 * first).then_some(target));
    }
    unshared.sort();
    let expected = Vec::from_iter(NOT_SHARED.iter().map(|(target, _)| *target));
    ensure!(unshared == expected, "each watcher encodes {unshared:?}, and NOT_SHARED has {expected:?}")
}

async fn rows_are_kept(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let server = t.at("s1");
    for number in 0..ROWS {
        server.put("/v1/catalog/register", registration(&format!("n{number}"), "web", "passing")).await?;
    }
    let target = "/v1/health/service/web?filter=Service.Port==1";
    let mut costs = Vec::new();
    for status in ["critical", "warning", "passing"] {
        costs.push(visits(t, "", target).await.0);
        server.put("/v1/catalog/register", registration("n0", "web", status)).await?;
    }
    // The second query finds no rows, so it visits all instances. The third visits only the changed one.
    ensure!(costs[1] >= ROWS && costs[2] < ROWS / 2, "three queries with changes between them take {costs:?} visits")
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
fn watchers_of_any_list_share_its_encoding() {
    crate::run(async |t| Box::pin(watchers_share(t)).await);
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
fn rows_are_kept_only_for_a_list_that_is_asked_for_again() {
    crate::run(async |t| Box::pin(rows_are_kept(t)).await);
}
