//! The commands that the product suggests. Each `quorate …` in a message needs a row in [`ROWS`], which runs it. The
//! examples of the help pages name other machines, so they are only compared with the commands and flags that exist.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use quorate::world::{ProblemKind, real};
use quorate_world::world::problems::Cures;
use regex::Regex;

use super::encrypted_backups::{RECIPIENTS, SECRETS};
use crate::support::cluster::{ROOT, local};
use crate::support::{Cluster, free_port, program, quorate, retry, stderr, stdout, wait_for};

/// What a message says, a line for the shell that adds real arguments, and a part of its output. They run in this order.
const ROWS: &[(&str, &str, &str)] = &[
    ("acl policy update", "acl policy update -name=etcd -rules='etcd_key \"k\" { policy = \"write\" }'", "write"),
    ("acl role create", "acl role create -name=release -policy-name=etcd", "release"),
    ("acl {0} list", "acl policy list && quorate acl role list && quorate acl token list", "global-management"),
    ("acl token create -service-identity", "acl token create -service-identity=web", "web"),
    ("acl token list", "acl token list", "Anonymous Token"),
    (
        "acl token delete -accessor-id",
        "acl token delete -accessor-id $(quorate acl token create -policy-name=etcd | sed -n 's/^AccessorID: *//p')",
        "deleted",
    ),
    ("acl bootstrap", "acl bootstrap 2>&1 | grep allowed", "no longer allowed"),
    ("acl auth-method list", "acl auth-method list -format=json", "[]"),
    ("acl binding-rule list", "acl binding-rule list -format=json", "[]"),
    ("acl templated-policy list", "acl templated-policy list", "builtin/service"),
    ("acl set-agent-token", "acl set-agent-token agent $CONSUL_HTTP_TOKEN", "agent"),
    ("config write", "config write - <<END\nkind = \"service-defaults\"\nname = \"db\"\nEND", "service-defaults"),
    ("config read", "config read -kind=service-defaults -name=db", "service-defaults"),
    // `tests/run xds` runs Envoy.
    ("connect envoy", "connect envoy -sidecar-for=web -bootstrap 2>&1 | cat", "no sidecar"),
    ("connect ca rotate -revoke", "connect ca rotate -revoke", ""),
    (
        "connect proxy",
        "connect proxy -service=web -upstream=db:$PORT >log 2>&1 & until_log 'the proxy is ready'",
        "ready",
    ),
    ("join", "join $S1_GOSSIP", "Successfully joined"),
    ("join-token prepare", "join-token prepare -address=127.0.0.1 secrets", "hosts can join until"),
    ("join-token disable", "join-token disable", "has no join tokens"),
    ("keygen", "keygen", "="),
    ("kv rule set", "kv rule set app/ && mkdir app && echo 1 >app/a", "Set the rule"),
    ("kv push -draft", "kv push -draft=d app app/", "Stored"),
    ("kv status", "kv status old/", "No host reports"),
    ("kv rollback", "kv rollback -to=$REVISION old/ && quorate kv get old/a", "first"),
    ("kv get -keys", "kv get -keys old/", "old/a"),
    ("quota set", "quota set app/ 1MiB", "app/"),
    ("quota list", "quota list", "app/"),
    ("quota delete", "quota delete app/", "app/"),
    ("usage", "usage", "old/"),
    ("lock", "lock job echo held", "held"),
    (
        "session release",
        "session release $(S=$(quorate session create -exact -ttl=1h) && quorate kv put -acquire -session=$S held >log \
         && quorate kv delete held >log && echo $S) held && quorate lock -timeout=5s held echo passed on",
        "passed on",
    ),
    ("members", "members", "s1"),
    ("members -status=failed", "members -status=failed; echo exit $?", "exit 2"),
    ("reload", "reload", "reload"),
    ("catalog services", "catalog services", "consul"),
    ("services health", "services health", "passing"),
    ("services health -stale", "services health -stale", "passing"),
    ("operator autopilot state", "operator autopilot state", "Healthy"),
    ("members -wan", "members -wan", "s0.dc1"),
    ("operator cluster set -await-restore=false", "operator cluster set -await-restore=false", "updated"),
    ("operator cluster set -enforce-agent-tokens=true", "operator cluster set -enforce-agent-tokens=true", "updated"),
    ("operator cluster set -lock-delay", "operator cluster set -lock-delay=2m", "updated"),
    ("operator cluster set -lock-delay=0s", "operator cluster set -lock-delay=0s", "updated"),
    ("operator cluster set -quota-bytes", "operator cluster set -quota-bytes=4000000000", "updated"),
    ("operator unfollow", "operator unfollow dc9 2>&1 | cat", "answered 4"),
    ("operator declare-successor", "operator declare-successor -dry-run 2>&1 | cat", "has no original"),
    ("operator unfollow -data-dir", "operator unfollow -data-dir=$S2_DATA 2>&1 | cat", "Error"),
    ("operator cluster status", "operator cluster status", "QuotaBytes = 4000000000"),
    ("snapshot save", "snapshot save backup.snap", "Saved"),
    ("snapshot restore", "snapshot restore backup.snap", "Restored"),
    ("snapshot restore -overwrite", "snapshot restore -overwrite backup.snap", "Restored"),
    ("snapshot restore -undo-erasures", "snapshot restore -undo-erasures backup.snap", "Restored"),
    (
        "snapshot restore -identity",
        "snapshot restore -identity identity $(quorate snapshot save -recipient $RECIPIENT b.age >log && echo b.age)",
        "Restored",
    ),
    ("tls ca create", "tls ca create", "consul-agent-ca.pem"),
    ("tls cert create -server", "tls cert create -server", "dc1-server-consul-0.pem"),
    ("txn -help", "txn -help", "Verb"),
    ("watch", "watch -type=key -key=probe", "probe"),
    ("operator raft list-peers", "operator raft list-peers", "s2"),
    ("operator raft remove-peer", "operator raft remove-peer -id=$(cat $S2_DATA/node-id)", "Removed peer"),
    // `cures.rs` removes a server with it.
    ("operator raft remove-peer -address", "operator raft remove-peer -address=127.0.0.1:1 2>&1 | cat", "127.0.0.1:1"),
    ("force-leave", "force-leave s2", ""),
    ("operator raft recover", "operator raft recover -data-dir=$S2_DATA", "Held locks"),
];

/// The same for a cluster of `-init`.
const INIT_ROWS: &[(&str, &str, &str)] = &[
    ("join-token create", "join-token create", "quorate-join-"),
    ("join-token create -server", "join-token create -server", "quorate-join-"),
    ("join-token enable", "join-token enable", "admits only hosts"),
    ("join-token enforce", "join-token enforce", "admits only hosts"),
    ("join-token hosts", "join-token hosts", "founder"),
    ("join-token list", "join-token list", "unlimited"),
    // `cures.rs` revokes a server, and `tests/cluster/federation.rs` a datacenter.
    ("join-token revoke -host", "join-token revoke -host gone 2>&1 | cat", "no such host"),
    ("join-token revoke -whole-datacenter", "join-token revoke -whole-datacenter=gone 2>&1 | cat", "404"),
    ("reload", "reload", "reload"),
    ("members -wan", "members -wan", "founder.dc1"),
    ("operator cluster set -await-restore=false", "operator cluster set -await-restore=false", "updated"),
    (
        "kv rollback",
        "kv rollback -to=$(\"$0\" kv put a/k 1 >log && \"$0\" kv get -detailed a/k | sed -n 's/^ModifyIndex *//p' && \"$0\" kv put a/k 2 >log) a/ && \"$0\" kv get a/k",
        "\n1\n",
    ),
    ("operator unfollow", "operator unfollow dc9 2>&1 | cat", "answered 4"),
    ("operator declare-successor", "operator declare-successor -dry-run 2>&1 | cat", "has no original"),
    ("operator unfollow -data-dir", "operator unfollow -data-dir=missing 2>&1 | cat", "check -data-dir"),
    ("snapshot save", "snapshot save backup.snap", "Saved"),
    ("snapshot restore", "snapshot restore backup.snap", "Restored"),
    ("kv rule set", "kv rule set app/", "Set the rule"),
    ("quota set", "quota set app/ 1MiB", "app/"),
    ("quota list", "quota list", "app/"),
    ("config write", "config write - <<END\nkind = \"service-defaults\"\nname = \"db\"\nEND", "service-defaults"),
    ("config read", "config read -kind=service-defaults -name=db", "service-defaults"),
    ("context add", "context add prod", "prod"),
    ("context add -ca-file", "context add -ca-file=tls/ca.pem prod", "prod"),
    ("context add -token-file", "context add -token-file=/dev/stdin prod <<END\n$CONSUL_HTTP_TOKEN\nEND", "prod"),
    ("context use", "context use prod", "Commands now use the context prod"),
    ("context list", "context list", "prod"),
    ("context remove", "context remove prod", "Removed the context prod"),
    ("rotate gossip", "rotate gossip", "Replaced the gossip key."),
    ("rotate ca", "rotate ca", "older join tokens, work until"),
    // The next row needs the new token in admin.env.
    ("rotate all", "rotate all -compromised", "Replaced"),
    ("rotate all -compromised", "rotate all -compromised", "These servers have the new secrets: founder."),
    // The result depends on the disk and the limits of the machine.
    ("doctor", "doctor | grep problem", "problem"),
];

/// Waits until the command in the background has logged a text or has ended, and then ends it.
const UNTIL_LOG: &str = r#"until_log() {
    for _ in $(seq 600); do grep -s "$1" log && break; kill -0 $! || break; sleep 0.1; done
    kill $!; cat log
}"#;

/// Texts in which the program and a command are only a name.
const NAMES: &[&str] = &[
    "==> quorate agent running",
    "==> Starting quorate agent",
    "quorate agent: the HTTP API",
    "quorate exec",
    r"quorate agent token\0",
    "`quorate login` waits",
    "Only a cluster that was created with quorate agent -init",
];

/// The texts of the string literals of a Rust file.
fn literals(source: &str) -> Vec<String> {
    // Comments and characters match, too, so that a quote in them begins no literal.
    let tokens =
        r####"(?s)//[^\n]*|'(?:\\.|[^\\'])'|\bb?r##"(.*?)"##|\bb?r#"(.*?)"#|\bb?r"([^"]*)"|"((?:\\.|[^\\"])*)""####;
    static PATTERNS: std::sync::OnceLock<[Regex; 2]> = std::sync::OnceLock::new();
    let [tokens, continued] = PATTERNS.get_or_init(|| [tokens, r"\\\n\s*"].map(|pattern| Regex::new(pattern).unwrap()));
    let texts = tokens.captures_iter(source).filter_map(|token| token.iter().skip(1).flatten().next());
    texts.map(|text| continued.replace_all(text.as_str(), "").replace("\\n", "\n")).collect()
}

/// The literals of the product below a path that name the program, each with its file.
fn product_literals(path: &Path) -> Vec<(String, String)> {
    if ["tests", "tests.rs", "examples", "target"].iter().any(|name| path.ends_with(name)) {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| product_literals(&entry.unwrap().path())).collect();
    }
    let is_rust = path.extension().is_some_and(|extension| extension == "rs");
    let source = if is_rust { fs::read_to_string(path).unwrap() } else { String::new() };
    let product = source.split("#[cfg(test)]\nmod tests {").next().filter(|product| product.contains("quorate "));
    let texts = literals(product.unwrap_or_default()).into_iter().filter(|text| text.contains("quorate "));
    texts.map(|text| (path.display().to_string(), text)).collect()
}

/// The help pages of the program, by the words of their commands.
#[derive(Default)]
struct Help(BTreeMap<Vec<String>, String>);

impl Help {
    /// Empty for an unknown command.
    fn page(&mut self, command: &[String]) -> &str {
        let words = Vec::from_iter(command.iter().map(String::as_str).chain(["-help"]));
        self.0.entry(command.to_vec()).or_insert_with(|| stdout(&quorate(&words)))
    }

    fn subcommands(&mut self, command: &[String]) -> Vec<String> {
        crate::support::subcommands(self.page(command))
    }

    /// The commands in a text: the words that name each, and its flags up to the first other argument.
    fn commands_in(&mut self, text: &str) -> Vec<(Vec<String>, Vec<String>)> {
        static QUOTED_VALUE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"='[^'\n]*'").unwrap());
        let text = QUOTED_VALUE.replace_all(text, "=VALUE");
        let mut found = Vec::new();
        for (at, program) in text.match_indices("quorate ") {
            let line = text[at + program.len()..].split(['\n', '`', ',', ';', ')']).next().unwrap();
            let line = [". ", ": ", "  "].iter().fold(line, |line, end| line.split(end).next().unwrap());
            let mut words = line.trim_end_matches('.').split_whitespace().map(String::from).peekable();
            // A word that is no command is prose, as in "quorate lacks", unless the text marks it as a command.
            let is_marked = ["`", " run ", " use ", " see "].iter().any(|mark| text[..at].ends_with(mark));
            let Some(first) = words.next_if(|word| is_marked || self.subcommands(&[]).contains(word)) else { continue };
            let mut command = vec![first];
            while command.last().unwrap().starts_with('{') || !self.subcommands(&command).is_empty() {
                let Some(word) = words.next() else { break };
                command.push(word);
            }
            let is_flag = |word: &String| word.starts_with('-') && !["-", "--"].contains(&word.as_str());
            found.push((command, words.take_while(is_flag).collect()));
        }
        found
    }
}

/// A command with its flags, without their placeholders.
fn row_name(command: &[String], flags: &[String]) -> String {
    static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"=(\{.*|[A-Z]+(:\d+)?)$").unwrap());
    Vec::from_iter(command.iter().chain(flags).map(|word| PLACEHOLDER.replace(word, ""))).join(" ")
}

#[test]
fn each_cure_names_only_what_its_cluster_has() {
    let only_with_join_tokens = [ProblemKind::HostMissing, ProblemKind::MoveUnfinished, ProblemKind::SecretsLost];
    let [without, with] = real::block_on(async |world| [(); 2].map(|()| world.with_problems().problems())).unwrap();
    with.note_join_tokens();
    let mut help = Help::default();
    for &kind in ProblemKind::ALL {
        let mut clusters = vec![(with.cure(kind), INIT_ROWS, ["encrypt", "retry_join", "retry-join"])];
        if !only_with_join_tokens.contains(&kind) {
            clusters.push((without.cure(kind), ROWS, ["join token", "join-token", "-init"]));
        }
        for (cure, rows, foreign) in clusters {
            assert!(!foreign.iter().any(|word| cure.contains(word)), "{}: {cure}", kind.name());
            for said in help.commands_in(cure).iter().map(|(command, flags)| row_name(command, flags)) {
                assert!(rows.iter().any(|row| row.0 == said), "{}: no row runs `{said}` in its cluster", kind.name());
            }
        }
    }
}

#[test]
fn each_command_of_a_message_has_a_row_and_each_example_names_real_flags() {
    let (mut help, mut wrong, mut suggested, mut examples) = (Help::default(), Vec::new(), BTreeSet::new(), 0);
    for (file, text) in ["src", "crates"].into_iter().flat_map(|dir| product_literals(Path::new(dir))) {
        if NAMES.iter().any(|name| text.starts_with(name)) {
            continue;
        }
        for (command, flags) in help.commands_in(&text) {
            let said = row_name(&command, &flags);
            if !text.contains("Examples:") && !text.contains("Try it:") {
                if !ROWS.iter().chain(INIT_ROWS).any(|row| row.0 == said) {
                    wrong.push(format!("{file}: `quorate {said}` has no row"));
                }
                suggested.insert(said);
                continue;
            }
            examples += 1;
            let page = help.page(&command);
            let options =
                BTreeSet::from_iter(page.split([' ', '[', ']', ',', '=', '\n']).filter_map(|w| w.strip_prefix('-')));
            if page.is_empty() || !flags.iter().all(|flag| options.contains(flag.split('=').next().unwrap())) {
                wrong.push(format!("{file}: the example `quorate {said}` has an unknown command or flag"));
            }
        }
    }
    for (said, line, _) in ROWS.iter().chain(INIT_ROWS) {
        if !suggested.contains(*said) {
            wrong.push(format!("no message says `quorate {said}`: remove its row"));
        }
        assert!(line.starts_with(said.split('{').next().unwrap()), "the row of `{said}` runs another command");
    }
    assert!(wrong.is_empty() && examples > 100, "{examples} examples\n{}", wrong.join("\n"));
}

#[test]
fn each_suggested_command_works() {
    let mut dc = Cluster::primary(3, &["-hcl=autopilot { cleanup_dead_servers = false }"]);
    let (client, dir) = (dc.client(), tempfile::tempdir().unwrap());
    std::os::unix::fs::symlink(program(), dir.path().join("quorate")).unwrap();
    fs::write(dir.path().join("identity"), SECRETS[0]).unwrap();
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());
    let (gossip, data, port) = (local(dc.ports[1].lan).to_string(), dc.data(2), free_port().to_string());
    wait_for("a root", true, || client.get("/v1/connect/ca/roots")["Roots"][0].is_object());
    client.put("/v1/acl/policy", r#"{"Name": "etcd"}"#);
    client.must("PUT", "/v1/kv/old/a", "first");
    let revision = client.get("/v1/kv/old/a")[0]["ModifyIndex"].to_string();
    client.must("PUT", "/v1/kv/old/a", "second");
    for (said, line, expected) in ROWS {
        if *said == "operator raft remove-peer" {
            dc.stop(2);
            wait_for("a leader", 200, || client.write_status(ROOT));
        }
        // Some commands wait for the cluster version, or for healthy followers.
        let output = retry(&format!("quorate {line}"), || {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &format!("{UNTIL_LOG}\nquorate {line}")]).current_dir(&dir).env("PATH", &path);
            shell.env("REVISION", &revision).env("RECIPIENT", RECIPIENTS[0]);
            let output = client.output_of(shell.env("S1_GOSSIP", &gossip).env("S2_DATA", &data).env("PORT", &port));
            if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
        });
        assert!(output.contains(expected), "quorate {line}: {output}");
    }
}

#[test]
fn each_suggested_command_works_in_a_cluster_of_init() {
    let cluster = Cluster::init(&["-node=founder"]);
    let dir = cluster.data(0);
    for rows in INIT_ROWS.chunk_by(|a, b| a.1 == b.1) {
        let line = rows[0].1;
        let script = format!(r#". ./admin.env && export QUORATE_CONTEXTS="$PWD/contexts.json" && "$0" {line}"#);
        let output = Command::new("/bin/sh").args(["-c", &script]).arg(program()).current_dir(&dir).output().unwrap();
        let is_expected = rows.iter().all(|(_, _, expected)| stdout(&output).contains(expected));
        assert!(output.status.success() && is_expected, "quorate {line}: {output:?}");
    }
}
