//! Contexts: where their secrets go, and what wins over them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::support::{Cluster, free_port, program, stderr, stdout, wait_until, web_server};

/// Runs the program for a user with this home directory, and only these other variables.
pub fn run_at(home: &Path, variables: &[(&str, &str)], args: &[&str]) -> Output {
    Command::new(program()).args(args).env_clear().env("HOME", home).envs(variables.iter().copied()).output().unwrap()
}

#[test]
fn a_context_reaches_a_cluster_with_its_ca_and_its_token() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let run = |args: &[&str]| run_at(dir.path(), &[], args);
    let port = free_port();
    let cluster = Cluster::init(&[&format!("-https-port={port}")]);
    let (data, token) = (cluster.data(0), cluster.token.as_str());

    let address = format!("-http-addr=https://127.0.0.1:{port}");
    let variables = [("CONSUL_HTTP_TOKEN", token), ("CONSUL_CACERT", "tests/process/certificates/ca.crt")];
    assert!(run_at(dir.path(), &variables, &["context", "add", &address, "prod"]).status.success());
    let modes =
        [".config/quorate", ".config/quorate/contexts.json"].map(|name| fs::metadata(path(name)).unwrap().mode());
    assert_eq!(modes.map(|mode| mode & 0o777), [0o700, 0o600]);
    let untrusted = stderr(&run(&["status", "-context=prod"]));
    assert!(untrusted.ends_with("run: quorate context add -ca-file=FILE prod\n"), "{untrusted}");
    fs::copy(data.join("tls/ca.pem"), path("copy.pem")).unwrap();
    assert!(run(&["context", "add", "-ca-file", &path("copy.pem"), "prod"]).status.success());
    fs::remove_file(path("copy.pem")).unwrap();

    let mut status = Value::Null;
    wait_until("a healthy cluster with a backup", || {
        let output = run(&["status", "-context=prod", "-format=json"]);
        status = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        output.status.success()
    });
    assert_eq!(status["Certificates"]["Name"], "host certificate");
    let backup = data.join("backups").join(status["Backup"]["Name"].as_str().unwrap());
    assert_eq!(status["Backup"]["Size"], fs::metadata(backup).unwrap().len());

    let program = program().display().to_string();
    let of_other = [("CONSUL_HTTP_ADDR", "127.0.0.1:1"), ("CONSUL_HTTP_TOKEN", "other"), ("CONSUL_CACERT", "/missing")];
    let lock = ["lock", "-context=prod", "-shell=false", "job", &program, "kv", "put", "from", "child"];
    let locked = run_at(dir.path(), &of_other, &lock);
    assert_eq!(stderr(&locked), "");
    assert!(run(&["context", "use", "prod"]).status.success());
    assert_eq!(stdout(&run(&["kv", "get", "from"])), "child\n");
    let listed = [run(&["context", "list"]), run(&["context", "list", "-format=json"])].map(|output| stdout(&output));
    assert!(listed.iter().all(|text| text.contains("prod") && !text.contains(token)), "{listed:?}");

    // A cluster that was restored from a backup of this one has the same token.
    assert!(run(&["context", "add", "-http-addr=https://127.0.0.1:1", "-token", token, "copy"]).status.success());
    assert!(run(&["snapshot", "save", &path("old.snap")]).status.success());
    let rotated = stderr(&run(&["rotate", "admin"]));
    assert!(rotated.contains("prod has the new token") && rotated.contains("copy still has the old"), "{rotated}");
    let file: Value = serde_json::from_slice(&fs::read(path(".config/quorate/contexts.json")).unwrap()).unwrap();
    assert_eq!(file["Contexts"]["copy"]["Token"], token);

    // A restore keeps the administrator's new token, and does not bring back the old one.
    let output = run(&["snapshot", "restore", "-dry-run", "-format=json", &path("old.snap")]);
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let tokens = plan["Data"].as_array().unwrap().iter().find(|kind| kind["Name"] == "tokens").unwrap();
    assert_eq!([&tokens["Deleted"], &tokens["Added"]].map(Value::as_u64), [Some(0); 2], "{plan}");
}

#[test]
fn a_link_to_a_missing_file_gets_the_first_context() {
    let home = tempfile::tempdir().unwrap();
    let link = home.path().join("link");
    std::os::unix::fs::symlink("dotfiles/contexts.json", &link).unwrap();
    let run = |args: &[&str]| run_at(home.path(), &[("QUORATE_CONTEXTS", link.to_str().unwrap())], args);
    assert!(stderr(&run(&["context", "list"])).contains("cannot read the contexts"), "its disk may not be mounted");
    fs::create_dir(home.path().join("dotfiles")).unwrap();
    assert_eq!(stderr(&run(&["context", "add", "prod"])), "");
    assert!(link.is_symlink() && fs::read_to_string(&link).unwrap().contains("prod"));
}

#[test]
fn the_token_of_a_context_goes_to_no_other_address() {
    let (home, heads) = (tempfile::tempdir().unwrap(), Arc::new(Mutex::new(Vec::<String>::new())));
    let [own, other] = ["own", "other"].map(|name| {
        let heads = heads.clone();
        let server = web_server(move |head| {
            let token = head.lines().find_map(|line| line.strip_prefix("x-consul-token: ")).unwrap_or("none");
            heads.lock().unwrap().push(format!("{name} {token}"));
            b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntrue".to_vec()
        });
        server.to_string()
    });
    let run = |args: &[&str]| run_at(home.path(), &[], args);
    assert!(run(&["context", "add", "-http-addr", &own, "-token=saved", "prod"]).status.success());
    assert!(stderr(&run(&["context", "add", "-http-addr", &other, "prod"])).contains("quorate context remove prod"));
    assert!(run(&["context", "use", "prod"]).status.success());
    // Who has got which token, and the warnings.
    let put = |variables: &[(&str, &str)], flags: &[&str]| {
        let output = run_at(home.path(), variables, &[&["kv", "put"][..], flags, &["k", "v"]].concat());
        format!("{}; {}", std::mem::take(&mut *heads.lock().unwrap()).join(","), stderr(&output))
    };
    let (elsewhere, given) = ([("CONSUL_HTTP_ADDR", other.as_str())], [("CONSUL_HTTP_TOKEN", "given")]);
    // None of these changes the context.
    let repeated = run_at(home.path(), &[elsewhere[0], given[0]], &["context", "add", "prod"]);
    assert!(repeated.status.success() && stderr(&repeated).ends_with("ignored: CONSUL_HTTP_TOKEN\n"), "{repeated:?}");
    assert!(stderr(&run(&["context", "add", "-token-file=/dev/null", "prod"])).contains("the token file is empty"));
    let plain = run(&["context", "add", "-http-addr", &own, "-ca-file=tests/process/certificates/ca.crt", "prod"]);
    assert!(stderr(&plain).contains("would get the token without TLS"), "{plain:?}");
    assert_eq!(put(&[], &[]), "own saved; ");
    assert_eq!(put(&given, &[]), "own given; ");
    assert_eq!(put(&elsewhere, &[]), "other none; ");
    assert_eq!(put(&[], &["-context=prod", "-http-addr", &own]), "own saved; ");
    assert_eq!(put(&[given[0], elsewhere[0]], &["-context=prod"]), "own saved; ");
    assert_eq!(put(&[], &["-context=prod", "-token=given"]), "own given; ");
    assert!(
        put(&[], &["-context=prod", "-http-addr", &other]).starts_with("; Error! the context prod has the address")
    );
    let both = [elsewhere[0], ("QUORATE_CONTEXT", "prod")];
    assert!(put(&both, &[]).starts_with("other none; Warning: the context prod is NOT used"));
    assert!(stderr(&run_at(home.path(), &both, &["kv", "delete", "k"])).contains("give either -context or -http-addr"));
    assert!(put(&[("QUORATE_CONTEXT", "typo")], &[]).starts_with("; Error! there is no context \"typo\""));

    let file = home.path().join(".config/quorate/contexts.json");
    let text = fs::read_to_string(&file).unwrap();
    assert!(run(&["context", "remove", "prod"]).status.success());
    assert!(!fs::read_to_string(&file).unwrap().contains("prod"));
    fs::write(&file, text.replace("\"Token\":", "\"saved\":")).unwrap();
    let damaged = put(&[], &[]);
    assert!(
        damaged.starts_with("; Error! ") && damaged.contains("is damaged") && !damaged.contains("saved"),
        "{damaged}"
    );
    assert_eq!(put(&elsewhere, &[]), "other none; ");
}
