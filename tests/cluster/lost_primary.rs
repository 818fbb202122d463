//! The manual's steps for a lost primary datacenter, with three servers in each datacenter. The commands and the
//! settings come from the pages. Only their example address, their word TOKEN and one server's name are replaced.

use std::collections::VecDeque;
use std::path::Path;
use std::process::Command;

use crate::support::cluster::{ROOT, TOKEN_REPLICATION, root_as};
use crate::support::{Client, Cluster, Token, program, retry, stderr, wait_for};

const PAGES: &str =
    concat!(include_str!("../../docs/operate/recovery.md"), include_str!("../../docs/operate/without-join-tokens.md"));

/// The numbered steps of a section. A test must take each of them, in their order.
struct Steps<'a> {
    left: VecDeque<String>,
    /// Where the commands run, and what they find on their path.
    dir: &'a Path,
    /// The address of a server of dc2.
    address: String,
}

impl<'a> Steps<'a> {
    fn of(heading: &str, dir: &'a Path, two: &Cluster) -> Steps<'a> {
        let section = PAGES.split_once(&format!("\n### {heading}\n")).unwrap().1.split("\n#").next().unwrap();
        let mut left = VecDeque::<String>::new();
        for line in section.lines() {
            if let Some(text) = line.strip_prefix(&format!("{}. ", left.len() + 1)) {
                left.push_back(text.into());
            } else if let Some(text) = line.strip_prefix("   ") {
                *left.back_mut().unwrap() += &format!("\n{text}");
            } else {
                assert!(!line.starts_with("```"), "{heading} has a block outside its steps");
            }
        }
        Steps { left, dir, address: two.wan_address() }
    }

    /// Takes the next step, which must say `words`. Returns its block, which must be in this language.
    #[track_caller]
    fn next(&mut self, words: &str, language: Option<&str>) -> String {
        let step = self.left.pop_front().unwrap();
        assert!(step.replace('\n', " ").contains(words), "the next step does not say {words:?}: {step}");
        let blocks = Vec::from_iter(step.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap()));
        assert_eq!(Vec::from_iter(blocks.iter().map(|block| block.0)), Vec::from_iter(language), "{step}");
        let block = blocks.first().map_or("", |block| block.1);
        let block = block.replace("198.51.100.7", &self.address).replace("TOKEN", ROOT);
        // The pages number their servers from 1, and a cluster from 0.
        let block = block.replace("s3.dc1", "s0.dc1");
        let is_foreign = |word: &str| word.parse::<std::net::Ipv4Addr>().is_ok_and(|address| !address.is_loopback());
        assert!(!block.split(|c: char| !c.is_ascii_digit() && c != '.').any(is_foreign), "another address: {block}");
        block
    }

    /// A step without a block. The caller does what it says.
    #[track_caller]
    fn by_hand(&mut self, words: &str) {
        self.next(words, None);
    }

    /// A step whose condition does not hold.
    #[track_caller]
    fn skip(&mut self, condition: &str) {
        self.next(condition, Some("sh"));
    }

    #[track_caller]
    fn configure(&mut self, words: &str, datacenter: &mut Cluster) {
        datacenter.flags.push(format!("-hcl={}", self.next(words, Some("hcl"))));
    }

    #[track_caller]
    fn run(&mut self, words: &str, client: &Client) {
        for line in self.next(words, Some("sh")).lines() {
            // On a busy machine a command can meet an election. No other error is a reason to repeat it.
            let output = retry(line, || {
                let mut shell = Command::new("/bin/sh");
                let output = client.output_of(shell.args(["-c", line]).current_dir(self.dir).env("PATH", self.dir));
                if stderr(&output).contains("No cluster leader") { Err(stderr(&output)) } else { Ok(output) }
            });
            assert!(output.status.success(), "{line}: {}", stderr(&output));
        }
    }

    #[track_caller]
    fn finish(self) {
        assert!(self.left.is_empty(), "steps are left: {:#?}", self.left);
    }
}

#[track_caller]
fn wait_for_failed_servers(two: &Cluster) {
    let failed = |line: &&str| line.contains(".dc1 ") && line.contains(" failed ");
    wait_for("three failed servers", 3, || {
        two.client().run("members -wan").unwrap_or_default().lines().filter(failed).count()
    });
}

/// Changes tokens and intentions through each datacenter, and the keys of which it is the source. Every server must
/// follow. Each of the `old` tokens must work everywhere until it is deleted.
#[track_caller]
fn check(round: &str, sources: &[(&Cluster, &[&str])], old: &mut Vec<Token>) {
    let all = Vec::from_iter(sources.iter().flat_map(|(datacenter, _)| datacenter.clients()));
    for (datacenter, prefixes) in sources {
        let client = datacenter.client();
        let name = client.get("/v1/agent/self")["Config"]["Datacenter"].as_str().unwrap().to_owned();
        let what = format!("{round}, through {name}");
        let (new, old, service) = (client.create_token(), old.pop().unwrap(), format!("{round}-{name}"));
        let write_all = |gone: Option<&str>| {
            for prefix in *prefixes {
                client.put(&format!("/v1/kv/{prefix}kept"), &what);
                client.must(gone.map_or("DELETE", |_| "PUT"), &format!("/v1/kv/{prefix}gone"), gone.unwrap_or(""));
            }
        };
        let wait_for_all = |status: u16, allowed: bool, gone: Option<&str>| {
            // Stale reads show the server's own state, and need no round of the leader.
            for server in &all {
                let read = |token: &Token| server.with(&token.secret).send("GET", "/v1/kv/probe?stale", "").status;
                wait_for(&format!("the tokens ({what})"), [status; 2], || [&new, &old].map(read));
                let path = format!("/v1/connect/intentions/check?source=web&destination={service}&stale");
                wait_for(&format!("the intention ({what})"), allowed, || server.get(&path)["Allowed"].take());
                for prefix in *prefixes {
                    let value = |key| server.send("GET", &format!("/v1/kv/{prefix}{key}?raw&stale"), "");
                    let values = || ["kept", "gone"].map(value).map(|response| (response.status, response.text()));
                    let expected = [(200, what.clone()), gone.map_or((404, String::new()), |text| (200, text.into()))];
                    wait_for(&format!("the keys under {prefix} ({what})"), expected, values);
                }
            }
        };
        client.intend(&service, "allow");
        write_all(Some("here"));
        wait_for_all(200, true, Some("here"));

        client.delete_token(&new);
        client.delete_token(&old);
        client.intend(&service, "deny");
        write_all(None);
        wait_for_all(403, false, None);
    }
}

/// dc1 is the primary and the source of `global/`. dc2 is the source of `west/`.
struct Federation {
    one: Cluster,
    two: Cluster,
    /// Tokens from before the loss.
    old: Vec<Token>,
    /// Has the program, and `backup.snap` of dc1.
    dir: tempfile::TempDir,
}

fn federation() -> Federation {
    let prefixes = r#"-hcl=replication { prefixes = { "global/" = "dc1", "west/" = "dc2" } }"#;
    let replication = root_as("replication");
    let one = Cluster::primary(3, &[prefixes, &replication]);
    let two = one.secondary(3, &[prefixes, &replication, TOKEN_REPLICATION]);
    let mut old = Vec::from_iter((0..10).map(|_| one.client().create_token()));
    one.client().put("/v1/kv/own", "of dc1");
    one.client().intend("db", "allow");
    check("before", &[(&one, &["global/"]), (&two, &["west/"])], &mut old);
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(program(), dir.path().join("quorate")).unwrap();
    std::fs::write(dir.path().join("backup.snap"), one.client().backup()).unwrap();
    Federation { one, two, old, dir }
}

/// One test, because six servers are the largest part of its cost.
#[test]
fn a_lost_primary_is_rebuilt_and_then_replaced_and_comes_back_with_its_data_and_empty() {
    let mut federation = federation();
    rebuild(&mut federation);
    promote(&mut federation);
    bring_back(&mut federation);
}

fn rebuild(Federation { one, two, old, dir }: &mut Federation) {
    let late = one.client().create_token();
    one.client().put("/v1/kv/global/late", "in no backup");
    wait_for("the copy", "in no backup", || two.client().value("global/late"));
    wait_for("the copy", 200, || two.client().write_status(&late.secret));
    one.lose_servers();

    let mut steps = Steps::of("Rebuild the primary", dir.path(), two);
    wait_for_failed_servers(two);
    steps.run("In dc2, wait until `quorate members -wan` shows the lost servers as failed", &two.client());
    steps.by_hand("Start the new servers of dc1 with the old configuration and empty data directories");
    one.start_servers();
    one.wait_until_ready();
    steps.run("In dc1, restore the backup", &one.client());
    steps.finish();

    check("rebuilt", &[(one, &["global/"]), (two, &["west/"])], old);
    wait_for("its own key", "of dc1", || one.client().value("own"));
    for server in two.clients() {
        wait_for("the end of the late token", 403, || server.write_status(&late.secret));
        wait_for("the end of the late key", "status 404", || server.value("global/late"));
        assert!(server.allows("db"));
    }
}

fn promote(Federation { one, two, old, dir }: &mut Federation) {
    let mut steps = Steps::of("Promote a secondary", dir.path(), two);
    steps.by_hand("Make sure that the servers of dc1 are down");
    one.kill_all();
    steps.run("In dc2, save a backup", &two.client());
    steps.configure("On all servers of dc2", two);
    steps.by_hand("Restart these servers one at a time");
    two.restart_servers();
    steps.finish();

    check("promoted", &[(two, &["global/", "west/"])], old);
}

fn bring_back(Federation { one, two, old, dir }: &mut Federation) {
    // dc1 still has this token and allows this connection, in its data and in its backup.
    let deleted = old.pop().unwrap();
    two.client().delete_token(&deleted);
    two.client().intend("db", "deny");

    let flags = one.flags.clone();
    for (round, has_data) in [("with-data", true), ("empty", false)] {
        let mut steps = Steps::of("Bring the former primary back", dir.path(), two);
        if has_data {
            steps.skip("If dc1 has lost its data");
        } else {
            one.lose_servers();
            wait_for_failed_servers(two);
            steps.run("remove its old servers in dc2", &two.client());
        }
        one.flags = flags.clone();
        steps.configure("On all servers of dc1", one);
        steps.by_hand("Start the servers of dc1");
        one.start_servers();
        one.wait_until_ready();
        if has_data {
            steps.skip("If dc1 has lost its data");
        } else {
            wait_for("the copy in the empty dc1", 200, || one.client().write_status(&old[0].secret));
            wait_for("its own key to be lost", "status 404", || one.client().value("own"));
            steps.run("restore its own keys and services in dc1", &one.client());
        }
        steps.finish();

        check(round, &[(two, &["global/", "west/"]), (one, &[])], old);
        wait_for("its own key", "of dc1", || one.client().value("own"));
        for server in one.clients().into_iter().chain(two.clients()) {
            wait_for(round, (403, false), || (server.write_status(&deleted.secret), server.allows("db")));
        }
    }
}
