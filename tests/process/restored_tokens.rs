//! What a restore does to the token of whoever runs it, and to tokens that were deleted.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Agent, Response, diagnostics, stderr, stdout, wait_until};

const ACL: &str = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;

struct Site {
    agent: Agent,
    dir: TempDir,
    root: String,
}

impl Site {
    fn plain() -> Site {
        let site = Site { agent: Agent::start(&["-dev", ACL]), dir: tempfile::tempdir().unwrap(), root: "root".into() };
        wait_until("the first token", || site.is_admin("root"));
        site
    }

    fn managed() -> Site {
        let dir = tempfile::tempdir().unwrap();
        let data = format!("-data-dir={}", dir.path().display());
        let ports = "-hcl=ports { https = -1, etcd = -1, zookeeper = -1, serf_wan = -1 }";
        let agent = Agent::start(&["-init", "-bind=127.0.0.1", ports, &data]);
        let env = || fs::read_to_string(dir.path().join("admin.env")).unwrap_or_default();
        wait_until("admin.env", || !env().is_empty());
        let root = env().split("CONSUL_HTTP_TOKEN='").nth(1).unwrap().split('\'').next().unwrap().into();
        Site { agent, dir, root }
    }

    fn send(&self, method: &str, path: &str, body: &[u8]) -> Response {
        let response = self.agent.request(method, &format!("{path}?token={}", self.root), body);
        assert_eq!(response.status, 200, "{}", response.text());
        response
    }

    /// Returns the accessor id and the secret.
    fn create(&self, token: Value) -> [String; 2] {
        let token = self.send("PUT", "/v1/acl/token", token.to_string().as_bytes()).json();
        ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().into())
    }

    /// Its policy is new too.
    fn new_admin(&self) -> String {
        self.send("PUT", "/v1/acl/policy", br#"{"Name": "restorer", "Rules": "acl = \"write\""}"#);
        self.create(json!({"Policies": [{"Name": "restorer"}]}))[1].clone()
    }

    fn is_admin(&self, secret: &str) -> bool {
        self.agent.get(&format!("/v1/acl/tokens?token={secret}")).status == 200
    }

    fn backup(&self) -> Vec<u8> {
        self.send("GET", "/v1/snapshot", b"").body
    }

    /// Returns the warnings.
    fn restore(&self, backup: &[u8], flags: &[&str]) -> String {
        let file = self.dir.path().join("backup.snap");
        fs::write(&file, backup).unwrap();
        let output = self.agent.run(&[&["snapshot", "restore"], flags, &[file.to_str().unwrap()]].concat());
        assert_eq!(stdout(&output), "Restored snapshot\n", "{}", stderr(&output));
        diagnostics(&output)
    }
}

#[test]
fn a_cluster_of_init_keeps_the_token_that_restores_and_no_other_new_one() {
    let site = Site::managed();
    let backup = site.backup();
    let admin = site.new_admin();
    let [_, other] = site.create(json!({"Policies": [{"Name": "restorer"}]}));
    let response = site.agent.put(&format!("/v1/snapshot?token={admin}"), backup);
    assert_eq!((response.status, response.text().as_str()), (200, ""));
    assert!(site.is_admin(&admin) && !site.is_admin(&other));
}

#[test]
fn another_cluster_keeps_it_only_on_request() {
    let site = Site::plain();
    let backup = site.backup();
    let admin = site.new_admin();
    assert_eq!(site.restore(&backup, &["-token", &admin, "-keep-token"]), "");
    assert!(site.is_admin(&admin));
    let warnings = site.restore(&backup, &["-token", &admin]);
    assert!(warnings.contains("your token is not in the backup"), "{warnings}");
    assert!(!site.is_admin(&admin));
}

#[test]
fn the_deleted_tokens_that_return_are_named() {
    let site = Site::plain();
    let [deleted, secret] = site.create(json!({"Description": format!("leaked\n{}", "x".repeat(300))}));
    let [alive, _] = site.create(json!({}));
    let backup = site.backup();
    site.send("DELETE", &format!("/v1/acl/token/{deleted}"), b"");
    let warnings = site.restore(&backup, &["-token=root"]);
    assert!(warnings.contains(&format!("  {deleted}  \"leaked\\n{}\"\n", "x".repeat(193))), "{warnings}");
    assert!(!warnings.contains(&alive) && !warnings.contains(&secret), "{warnings}");

    site.send("DELETE", &format!("/v1/acl/token/{deleted}"), b"");
    assert_eq!(site.send("PUT", "/v1/snapshot", &backup).text(), "", "Consul's clients get no report");
    let warnings = Site::plain().restore(&backup, &["-token=root"]);
    assert!(warnings.contains("of another cluster"), "{warnings}");
    assert_eq!(warnings.lines().count(), 1, "a new cluster has deleted none: {warnings}");
}
