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
    let response = cluster[0].put(&format!("/v1/snapshot?token={admin}"), backup);
    assert_eq!((response.status, response.text().as_str()), (200, ""));
    assert!(is_admin(&cluster, &admin) && !is_admin(&cluster, &other));
}

#[test]
fn another_cluster_keeps_it_only_on_request() {
    let cluster = plain();
    let client = cluster.client();
    let backup = client.backup();
    let admin = new_admin(&client);
    assert_eq!(restore(&cluster, &backup, &["-token", &admin, "-keep-token"]), "");
    assert!(is_admin(&cluster, &admin));
    let warnings = restore(&cluster, &backup, &["-token", &admin]);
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
    let warnings = restore(&cluster, &backup, &["-token", ROOT]);
    assert!(warnings.contains(&format!("  {}  \"leaked\\n{}\"\n", leaked.accessor, "x".repeat(193))), "{warnings}");
    assert!(!warnings.contains(&alive) && !warnings.contains(&leaked.secret), "{warnings}");

    client.delete_token(&leaked);
    assert_eq!(client.must("PUT", "/v1/snapshot", &backup).text(), "", "Consul's clients get no report");
    let warnings = restore(&plain(), &backup, &["-token", ROOT]);
    assert!(warnings.contains("of another cluster"), "{warnings}");
    assert_eq!(warnings.matches("Warning").count(), 1, "a new cluster has deleted none: {warnings}");
}
