//! What a restore does to the token of whoever runs it, and to tokens that were deleted.

use std::fs;

use serde_json::json;

use crate::support::cluster::{DENY, ROOT, root_as};
use crate::support::{Client, Cluster, diagnostics, stderr, stdout, wait_until};

fn plain() -> Cluster {
    let cluster = Cluster::dev(&[DENY, &root_as("initial_management")]);
    wait_until("the first token", || is_admin(&cluster, ROOT));
    cluster
}

/// Its policy is new too.
fn new_admin(client: &Client) -> String {
    client.put("/v1/acl/policy", json!({"Name": "restorer", "Rules": r#"acl = "write""#}));
    client.create_token_with(json!({"Policies": [{"Name": "restorer"}]})).secret
}

fn is_admin(cluster: &Cluster, secret: &str) -> bool {
    cluster[0].get(&format!("/v1/acl/tokens?token={secret}")).status == 200
}

/// Returns the warnings.
fn restore(cluster: &Cluster, backup: &[u8], flags: &[&str]) -> String {
    let file = cluster.dir().join("backup.snap");
    fs::write(&file, backup).unwrap();
    let output = cluster[0].run(&[&["snapshot", "restore"], flags, &[file.to_str().unwrap()]].concat());
    assert_eq!(stdout(&output), "Restored snapshot\n", "{}", stderr(&output));
    diagnostics(&output)
}

#[test]
fn a_cluster_of_init_keeps_the_token_that_restores_and_no_other_new_one() {
    let cluster = Cluster::init(&[]);
    let client = cluster.client();
    let backup = client.backup();
    let admin = new_admin(&client);
    let other = client.create_token_with(json!({"Policies": [{"Name": "restorer"}]})).secret;
    let response = cluster[0].put(&format!("/v1/snapshot?token={admin}&undo-revocations"), backup);
    assert_eq!((response.status, response.text().as_str()), (200, ""));
    assert!(is_admin(&cluster, &admin) && !is_admin(&cluster, &other));
}

#[test]
fn another_cluster_that_undoes_revocations_keeps_it_only_on_request() {
    let cluster = plain();
    let client = cluster.client();
    let backup = client.backup();
    let admin = new_admin(&client);
    assert_eq!(restore(&cluster, &backup, &["-token", &admin, "-undo-revocations", "-keep-token"]), "");
    assert!(is_admin(&cluster, &admin));
    let warnings = restore(&cluster, &backup, &["-token", &admin, "-undo-revocations"]);
    assert!(warnings.contains("your token is not in the backup"), "{warnings}");
    assert!(!is_admin(&cluster, &admin));
}

#[test]
fn the_deleted_tokens_that_return_are_named() {
    let cluster = plain();
    let client = cluster.client();
    let leaked = client.create_token_with(json!({"Description": format!("leaked\n{}", "x".repeat(300))}));
    let alive = client.create_token_with(json!({})).accessor;
    let backup = client.backup();
    client.delete_token(&leaked);
    let warnings = restore(&cluster, &backup, &["-token", ROOT, "-undo-revocations"]);
    assert!(warnings.contains(&format!("  {}  \"leaked\\n{}\"\n", leaked.accessor, "x".repeat(193))), "{warnings}");
    assert!(!warnings.contains(&alive) && !warnings.contains(&leaked.secret), "{warnings}");

    client.delete_token(&leaked);
    assert_eq!(client.must("PUT", "/v1/snapshot", &backup).text(), "", "Consul's clients get no report");
    let warnings = restore(&plain(), &backup, &["-token", ROOT]);
    assert!(warnings.contains("of another cluster"), "{warnings}");
    assert_eq!(warnings.matches("Warning").count(), 1, "a new cluster has deleted none: {warnings}");
}

#[test]
fn the_own_backup_undoes_no_revocation() {
    let cluster = plain();
    let client = cluster.client();
    let (deleted, demoted) = (client.create_token(), new_admin(&client));
    client.intend("db", "allow");
    client.put("/v1/kv/k", "1");
    let backup = client.backup();
    client.put("/v1/kv/k", "2");
    client.delete_token(&deleted);
    client.must_run("acl policy update -name=restorer -rules=#");
    client.intend("db", "deny");
    let [caller, newer] =
        [(); 2].map(|()| client.create_token_with(json!({"Policies": [{"Name": "global-management"}]})).secret);
    let is_valid = || client.with(&deleted.secret).send("GET", "/v1/acl/token/self", "").status == 200;
    let allowed = || [is_valid(), is_admin(&cluster, &demoted), client.allows("db")];

    assert!(restore(&cluster, &backup, &["-token", &caller]).contains("-undo-revocations"));
    assert_eq!((client.get("/v1/kv/k?raw"), allowed()), (json!(1), [false; 3]));
    assert!(is_admin(&cluster, &caller) && is_admin(&cluster, &newer));
    restore(&cluster, &backup, &["-token", &caller, "-undo-revocations"]);
    assert_eq!(allowed(), [true; 3]);
}

#[test]
fn no_restore_brings_back_a_revoked_root() {
    let cluster = plain();
    let client = cluster.client();
    let roots = || {
        client.get("/v1/connect/ca/roots")["Roots"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["ID"].clone())
            .collect::<Vec<_>>()
    };
    wait_until("the first root", || !roots().is_empty());
    let (stolen, backup) = (roots(), client.backup());
    client.must_run("connect ca rotate -revoke");
    let current = roots();
    assert_ne!(current, stolen);
    for query in ["", "?undo-revocations"] {
        client.must("PUT", &format!("/v1/snapshot{query}"), &backup);
        assert_eq!(roots(), current);
    }
}

#[test]
fn the_backup_of_another_cluster_erases_data_only_on_request() {
    let (cluster, backup) = (plain(), plain().client().backup());
    let client = cluster.client();
    client.put("/v1/kv/k", "1");
    let refusal = client.send("PUT", "/v1/snapshot", &backup);
    assert!(refusal.status == 400 && refusal.text().contains("-overwrite"), "{}", refusal.text());
    assert_eq!(client.get("/v1/kv/k?raw"), 1);
    restore(&cluster, &backup, &["-token", ROOT, "-overwrite"]);
    assert_eq!(client.send("GET", "/v1/kv/k", "").status, 404);
}

#[test]
fn a_backup_is_the_clusters_own_only_if_its_access_control_has_grown_from_it() {
    let (production, staging) = (plain(), plain());
    let (client, other) = (production.client(), staging.client());
    let status = |backup: &[u8], query: &str| client.send("PUT", &format!("/v1/snapshot{query}"), backup).status;
    client.put("/v1/kv/k", "1");
    other.put("/v1/kv/k", "2");
    let (token, visitor) = (client.create_token(), other.create_token());
    let (own, foreign) = (client.backup(), other.backup());
    other.put("/v1/kv/k", "3");
    let is_valid = |secret: &str| client.with(secret).send("GET", "/v1/acl/token/self", "").status == 200;

    // The adopted backup is the cluster's own from now on, but no later one of its source is.
    assert_eq!(status(&foreign, "?overwrite"), 200);
    client.delete_token(&visitor);
    assert_eq!((status(&foreign, ""), is_valid(&visitor.secret)), (200, false));
    assert_eq!(status(&other.backup(), ""), 400);
    // The way back must not leave production under the access control of staging.
    assert_eq!((status(&own, ""), is_valid(&token.secret)), (400, false));
    assert_eq!((status(&own, "?overwrite"), is_valid(&token.secret)), (200, true));
}

#[test]
fn an_intention_that_stays_keeps_the_protocol_that_it_needs() {
    let cluster = plain();
    let client = cluster.client();
    let backup = client.backup();
    client.put("/v1/config", json!({"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "http"}}));
    let source = json!({"Name": "web", "Permissions": [{"Action": "allow", "HTTP": {"PathPrefix": "/"}}]});
    client.put("/v1/config", json!({"Kind": "service-intentions", "Name": "db", "Sources": [source]}));
    client.restore(&backup);
    client.run("intention create -deny evil db").unwrap();
}
