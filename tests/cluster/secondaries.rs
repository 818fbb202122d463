//! A secondary datacenter through restores, cuts and a promotion. `lost_primary` has the documented steps.

use std::time::{SystemTime, UNIX_EPOCH};

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::json;

use crate::support::cluster::{ROOT, TOKEN_REPLICATION, root_as};
use crate::support::{Client, Cluster, Token, retry, wait_for};

const GLOBAL: &str = r#"-hcl=replication { prefixes = { "global/" = "dc1" } }"#;

/// dc2 has a copy of a token, of the key `global/a`, and of a denial. The mesh allows by default.
fn federation() -> (Cluster, Cluster, Token) {
    let allow = r#"-hcl=default_intention_policy = "allow""#;
    let one = Cluster::primary(1, &[allow]);
    let two = one.secondary(1, &[allow, GLOBAL, TOKEN_REPLICATION, &root_as("replication")]);
    let token = one.client().create_token();
    one.client().put("/v1/kv/global/a", "kept");
    one.client().intend("db", "deny");
    wait_for("the copy", true, || has_copy(&two.client(), &token) == [true; 4]);
    (one, two, token)
}

/// Whether each part of [`federation`]'s data has its effect.
fn has_copy(client: &Client, token: &Token) -> [bool; 4] {
    let has_token = client.write_status(&token.secret) == 200;
    [has_token, client.value("global/a") == "kept", !client.allows("db"), client.allows("cache")]
}

#[test]
fn a_restore_beside_an_empty_source_erases_nothing_until_the_operator_says_so() {
    let (mut one, mut two, token) = federation();
    let (client, backup) = (two.client(), two.client().backup());
    one.lose_servers();
    wait_for("the failure", true, || client.run("members -wan").unwrap().contains(" failed "));
    client.run("force-leave -wan s0.dc1").unwrap();
    one.start_servers();
    one.wait_until_ready();
    client.must_run(&format!("join -wan {}", one.wan_address()));
    client.put("/v1/kv/probe?dc=dc1", "");

    client.restore(&backup);
    // After a restart, each refusal is one of the restored data.
    two.restart_servers();
    retry("three refusals", || {
        assert_eq!(has_copy(&client, &token), [true; 4]);
        let replicas = client.get("/v1/operator/datacenters")["Replicas"].take();
        let errors = replicas.as_array().unwrap().iter().map(|replica| replica["Error"].as_str().unwrap());
        let refusals = errors.filter(|error| error.contains("replication.overwrite")).count();
        (refusals == 3).then_some(()).ok_or(replicas.to_string())
    });
    assert_eq!(has_copy(&client, &token), [true; 4]);

    two.flags.push("-hcl=replication { overwrite = true }".into());
    two.restart_servers();
    wait_for("the empty copy", [false, false, false, true], || has_copy(&client, &token));
}

#[test]
fn a_secondary_that_is_restored_or_rebuilt_in_a_cut_decides_as_before_and_follows_afterwards() {
    let (mut one, mut two, token) = federation();
    let (primary, client, backup) = (one.client(), two.client(), two.client().backup());
    one.kill_all();
    client.restore(&backup);
    assert_eq!(has_copy(&client, &token), [true; 4], "restored");

    two.flags.push(root_as("initial_management"));
    two.rebuild();
    client.restore(&backup);
    assert_eq!(has_copy(&client, &token), [true; 4], "rebuilt");

    one.start_servers();
    primary.delete_token(&token);
    primary.put("/v1/kv/global/a", "changed");
    primary.intend("db", "allow");
    primary.intend("cache", "deny");
    wait_for("the changes", [false; 4], || has_copy(&client, &token));
    assert_eq!(client.value("global/a"), "changed");
    wait_for("the metric", true, || client.metric("quorate_replication_lag_seconds{").is_some());
}

#[test]
fn the_command_line_changes_and_deletes_a_local_token_of_a_secondary() {
    let (_one, two, _) = federation();
    let client = two.client();
    let run = |command: &str| {
        serde_json::from_str::<serde_json::Value>(&client.run(&format!("acl token {command} -format=json")).unwrap())
            .unwrap()
    };
    let token = run("create -local -policy-name=global-management");
    let [accessor, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap());
    assert_eq!(run(&format!("update -accessor-id={accessor} -description=changed"))["Description"], "changed");
    assert_eq!(run(&format!("clone -accessor-id={accessor}"))["Local"], true);
    assert_eq!(client.write_status(secret), 200);
    client.run(&format!("acl token delete -accessor-id={accessor}")).unwrap();
    assert_eq!(client.write_status(secret), 403);
}

#[test]
fn commands_for_the_agent_refuse_a_reachable_datacenter_without_agent_read() {
    let (_one, two, _) = federation();
    let client = two.client();
    let token = client.run("acl token create -service-identity=web -format=json").unwrap();
    let token: serde_json::Value = serde_json::from_str(&token).unwrap();
    let run = |command: &str| client.run(&format!("{command} -token={}", token["SecretID"].as_str().unwrap()));
    run("services register -name=web -datacenter=dc2").unwrap();
    for command in ["services deregister -id=web", "maint -enable -service=web", "members", "watch -type=event"] {
        let error = run(&format!("{command} -datacenter=dc1")).expect_err(command);
        assert!(error.contains("this agent is in dc2"), "{command}: {error}");
    }
    run("services deregister -id=web -datacenter=dc2").unwrap();
}

#[test]
fn the_usage_of_all_datacenters_counts_each_or_fails() {
    let (mut one, two, _) = federation();
    let client = two.client();
    let service =
        json!({"Node": "n", "Address": "127.0.0.1", "Service": {"Service": "web", "Connect": {"Native": true}}});
    for datacenter in ["dc1", "dc2"] {
        client.put(&format!("/v1/catalog/register?dc={datacenter}"), service.to_string());
    }
    for (flags, count) in [("-connect", "1"), ("-all-datacenters", "2"), ("-all-datacenters -datacenter=dc1", "2")] {
        let page = client.run(&format!("operator usage instances {flags}")).unwrap();
        let counts = page.lines().filter_map(|line| line.strip_prefix("connect-native")).map(str::trim);
        assert_eq!(Vec::from_iter(counts), [count], "{flags}: {page}");
    }
    one.lose_servers();
    let error = client.run("operator usage instances -all-datacenters").unwrap_err();
    assert!(error.contains("cannot count dc1"), "{error}");
}

/// Creates the auth method `ci` with global tokens, and returns the secret of a login.
fn log_in(client: &Client) -> String {
    // The key whose Ed25519 seed consists of ones.
    let public = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAiojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w=\n-----END PUBLIC KEY-----";
    let private = [&b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &[1; 32]].concat();
    let config = json!({"JWTValidationPubKeys": [public], "JWTSupportedAlgs": ["EdDSA"]});
    client
        .put("/v1/acl/auth-method", json!({"Name": "ci", "Type": "jwt", "TokenLocality": "global", "Config": config}));
    client.put("/v1/acl/binding-rule", json!({"AuthMethod": "ci", "BindType": "service", "BindName": "web"}));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let (claims, key) = (json!({"sub": "job-1", "iat": now, "exp": now + 600}), EncodingKey::from_ed_der(&private));
    let jwt = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap();
    let login = json!({"AuthMethod": "ci", "BearerToken": jwt}).to_string();
    client.with("").must("POST", "/v1/acl/login", login).json()["SecretID"].as_str().unwrap().to_owned()
}

#[test]
fn a_promotion_of_a_secondary_with_digests_loses_no_secret_and_no_login_outlives_its_method() {
    let mut one = Cluster::primary(1, &[]);
    let mut two = one.secondary(1, &[&root_as("replication")]);
    let (former, promoted) = (one.client(), two.client());
    let (token, login) = (former.create_token(), log_in(&former));
    let logged_in =
        || [&former, &promoted].map(|client| client.with(&login).send("GET", "/v1/acl/token/self", "").status);
    wait_for("the login", [200; 2], logged_in);

    for datacenter in [&mut two, &mut one] {
        datacenter.flags.extend([
            r#"-hcl=primary_datacenter = "dc2""#.into(),
            TOKEN_REPLICATION.into(),
            root_as("replication"),
        ]);
        datacenter.restart_servers();
    }
    let new = promoted.create_token();
    let secret = |token: &Token| former.get(&format!("/v1/acl/token/{}?stale", token.accessor))["SecretID"].take();
    wait_for("dc1 to follow", 200, || former.write_status(&new.secret));
    assert_eq!([secret(&token), secret(&new)], [&*token.secret, &*new.secret]);
    assert_eq!([&former, &promoted].map(|client| client.write_status(&token.secret)), [200; 2]);

    assert_eq!(logged_in(), [200; 2]);
    assert_eq!(promoted.with(&login).get("/v1/acl/token/self?subject")["Subject"], "job-1");
    former.must("DELETE", "/v1/acl/auth-method/ci", "");
    wait_for("the end of the login", [403; 2], logged_in);
}

#[test]
fn a_secondary_without_a_replication_token_asks_the_primary() {
    let one = Cluster::primary(1, &[]);
    let two = one.secondary(1, &[r#"-hcl=acl { token_ttl = "1s" }"#]);
    let (primary, client) = (one.client(), two.client());
    primary.put("/v1/acl/policy", json!({"Name": "web", "Rules": r#"key_prefix "web/" { policy = "write" }"#}));
    let token = primary.put("/v1/acl/token", json!({"Policies": [{"Name": "web"}]}));
    let write = |secret: &str, key: &str| client.with(secret).send("PUT", &format!("/v1/kv/{key}"), "").status;
    let (secret, unknown) = (token["SecretID"].as_str().unwrap(), "40000000-0000-4000-8000-000000000004");
    let statuses = [(ROOT, "db/a"), (secret, "web/a"), (secret, "db/a"), (unknown, "web/a"), ("", "web/a")];
    assert_eq!(statuses.map(|(secret, key)| write(secret, key)), [200, 200, 403, 403, 403]);

    primary.must("DELETE", &format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap()), "");
    wait_for("the deletion", 403, || write(secret, "web/a"));
}

#[test]
fn a_lock_from_another_datacenter_survives_the_server_that_answered() {
    let mut one = Cluster::primary(1, &[]);
    let two = one.secondary(1, &[&root_as("replication")]);
    let holder = two.client();
    let session = holder.create_session("?dc=dc1");
    assert_eq!(holder.put(&format!("/v1/kv/job?dc=dc1&acquire={session}"), ""), true);

    one.start_another(&[]);
    let new = one.at(1);
    wait_for("its vote", 2, || one.client().get("/v1/status/peers").as_array().unwrap().len());
    wait_for("dc2 to know it", true, || holder.run("members -wan").unwrap().contains("s1.dc1"));
    one.client().run("leave").unwrap();
    wait_for("s0 to leave the catalog", true, || new.get("/v1/catalog/node/s0").is_null());

    assert_eq!(new.get("/v1/kv/job")[0]["Session"], session);
    assert_eq!(holder.put(&format!("/v1/session/renew/{session}?dc=dc1"), "")[0]["ID"], session);
    assert_eq!(new.put(&format!("/v1/kv/job?acquire={}", new.create_session("")), ""), false);
}
