//! Tests whole command lines with a fake agent: what they print, and their exit codes.

mod scripted;

use std::error::Error;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use super::context::{CliContext, SharedWriter};
use super::run;
use crate::cli::fake::{Fake, Fault, block_on};
use crate::world::{OpenMode, World};
use quorate_testkit::script::split;

#[derive(Clone, Default)]
pub(super) struct Page(Arc<Mutex<Vec<u8>>>);

impl Write for Page {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Page {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap()).into_owned()
    }
}

/// All commands that are no groups, each with its words.
pub(super) fn commands(root: &clap::Command) -> Vec<(String, clap::Command)> {
    let mut all = Vec::new();
    for command in root.get_subcommands() {
        let name = command.get_name();
        all.extend(commands(command).into_iter().map(|(path, inner)| (format!("{name} {path}"), inner)));
        all.extend((!command.has_subcommands()).then(|| (name.to_owned(), command.clone())));
    }
    all
}

/// Runs command lines.
pub(super) struct Terminal {
    fake: Fake,
    world: World,
    input: Vec<u8>,
    pub(super) vars: Vec<(String, String)>,
}

impl Terminal {
    fn new() -> Terminal {
        let fake = Fake::default();
        Terminal { world: fake.world(), fake, input: Vec::new(), vars: Vec::new() }
    }

    /// With another world than that of the fake agent.
    pub(super) fn at(world: World) -> Terminal {
        Terminal { world, ..Terminal::new() }
    }

    /// Returns standard output, standard error and the exit code.
    pub(super) fn run(&mut self, args: &[&str]) -> (String, String, ExitCode) {
        let (out, err) = (Page::default(), Page::default());
        let vars = self.vars.clone();
        let mut cx = CliContext {
            world: self.world.clone(),
            out: Box::new(out.clone()),
            err: SharedWriter::new(err.clone()),
            input: Box::new(io::Cursor::new(std::mem::take(&mut self.input))),
            watched: false,
            colours: false,
            is_terminal: false,
            is_interactive: false,
            hide_arguments: |_| {},
            hidden: Some(Default::default()),
            json: None,
            target: Default::default(),
            var: Box::new(move |name| vars.iter().find(|(n, _)| n == name).map(|(_, value)| value.clone())),
            ended: Box::new(|| Box::pin(std::future::pending())),
        };
        let args: Vec<OsString> = ["quorate"].iter().chain(args).map(OsString::from).collect();
        let code = block_on(run(&mut cx, args));
        (out.text(), err.text(), code)
    }
}

impl goldenscript::Runner for Terminal {
    type Command = goldenscript::Command;

    /// `kv …` and other names run commands. `input`, `file`, `env`, `fail` and `requests` prepare their surroundings.
    fn run(&mut self, command: &goldenscript::Command, _: &goldenscript::Context) -> Result<String, Box<dyn Error>> {
        let typed = |arg: &goldenscript::Argument| match split(arg) {
            (Some(key), value) => format!("{key}={value}"),
            (None, word) => word.to_owned(),
        };
        let args: Vec<String> = command.args.iter().map(typed).collect();
        match command.name.as_str() {
            "input" => self.input = args.join(" ").into_bytes(),
            "file" => block_on(async {
                let file = self.world.disk.open(Path::new(&args[0]), OpenMode::Create).await?;
                file.write_at(0, args[1].clone().into_bytes()).await
            })?,
            "env" => {
                let split = |arg: &String| arg.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
                self.vars = args.iter().filter_map(split).collect();
            }
            "fail" => self.fake.fail_next(Fault::Status(args[0].parse()?, "made to fail")),
            "requests" => return Ok(self.fake.requests().join("\n")),
            name => {
                let args: Vec<&str> = std::iter::once(name).chain(args.iter().map(String::as_str)).collect();
                let (out, err, code) = Terminal::run(self, &args);
                let err: String =
                    err.lines().map(|line| format!("stderr: {line}").trim_end().to_owned() + "\n").collect();
                let known = [1, 2, 127].into_iter().find(|number| code == ExitCode::from(*number));
                let code = known.map_or(String::new(), |number| format!("exit {number}\n"));
                return Ok(format!("$ quorate {}\n{out}{err}{code}", args.join(" ")));
            }
        }
        Ok(String::new())
    }
}

#[test]
fn kv_commands_answer_as_consuls_do() {
    goldenscript::run(&mut Terminal::new(), "src/cli/testscripts/kv").unwrap();
}

#[test]
fn flags_and_environment_say_whom_to_ask() {
    goldenscript::run(&mut Terminal::new(), "src/cli/testscripts/environment").unwrap();
}

#[test]
fn a_watch_without_a_command_prints_what_is_there() {
    goldenscript::run(&mut Terminal::new(), "src/cli/testscripts/watch").unwrap();
}

#[test]
fn a_configuration_is_valid_if_an_agent_could_start_with_it() {
    goldenscript::run(&mut Terminal::new(), "src/cli/testscripts/validate").unwrap();
}

#[test]
fn usage_errors_exit_with_1_and_help_with_0() {
    goldenscript::run(&mut Terminal::new(), "src/cli/testscripts/usage").unwrap();
}

#[test]
fn help_of_every_command_has_examples() {
    for command in [
        "acl",
        "acl bootstrap",
        "acl policy",
        "acl policy create",
        "acl policy delete",
        "acl policy list",
        "acl policy read",
        "acl policy update",
        "acl role",
        "acl role create",
        "acl role delete",
        "acl role list",
        "acl role read",
        "acl role update",
        "acl set-agent-token",
        "acl token",
        "acl token clone",
        "acl token create",
        "acl token delete",
        "acl token list",
        "acl token read",
        "acl token update",
        "agent",
        "bench",
        "catalog",
        "catalog datacenters",
        "catalog nodes",
        "catalog services",
        "completion",
        "connect envoy",
        "event",
        "force-leave",
        "join",
        "keygen",
        "leave",
        "kv",
        "kv get",
        "kv put",
        "kv delete",
        "kv export",
        "kv import",
        "kv diff",
        "kv draft",
        "kv draft discard",
        "kv draft list",
        "kv draft publish",
        "kv erase",
        "kv log",
        "kv promote",
        "kv push",
        "kv restore",
        "kv rollback",
        "kv rule",
        "kv rule delete",
        "kv rule list",
        "kv rule set",
        "kv status",
        "kv sync",
        "info",
        "lock",
        "members",
        "operator autopilot",
        "operator autopilot get-config",
        "operator autopilot set-config",
        "operator autopilot state",
        "operator raft",
        "quota",
        "quota delete",
        "quota list",
        "quota set",
        "snapshot",
        "snapshot save",
        "snapshot inspect",
        "snapshot open",
        "snapshot restore",
        "txn",
        "usage",
        "validate",
        "version",
        "watch",
        "xds",
        "xds bootstrap",
        "xds clients",
    ] {
        let words: Vec<&str> = command.split(' ').chain(["-help"]).collect();
        let (out, err, code) = Terminal::new().run(&words);
        assert!(out.contains("Examples:\n  quorate "), "{command}: {out}");
        assert_eq!((err.as_str(), code), ("", ExitCode::SUCCESS), "{command}");
    }
}

/// `quorate lock` is not here, because it needs the signals of a real process.
#[test]
fn every_command_sends_the_token() {
    let mut terminal = Terminal::new();
    terminal.vars = vec![("CONSUL_HTTP_TOKEN".into(), "t1".into())];
    for command in [
        "acl bootstrap",
        "acl policy list",
        "acl role list",
        "acl set-agent-token agent t2",
        "acl token list",
        "bench -clients=1 -count=1",
        "catalog datacenters",
        "catalog nodes",
        "catalog services",
        "connect envoy -sidecar-for=web -bootstrap",
        "event -name=e",
        "force-leave n2",
        "info",
        "join 10.0.0.2",
        "kv delete k",
        "kv export",
        "kv get k",
        "kv put k v",
        "leave",
        "maint",
        "members",
        "monitor",
        "operator raft list-peers",
        "operator usage instances",
        "reload",
        "services deregister -id=web",
        "services list",
        "services register -name=web",
        "session create",
        "session list",
        "snapshot save backup.snap",
        "txn []",
        "watch -type=key -key=k",
        "xds bootstrap",
        "xds clients",
    ] {
        let _ = terminal.run(&command.split(' ').collect::<Vec<_>>());
        let requests = terminal.fake.requests();
        let without = requests.iter().filter(|request| !request.ends_with(" token=t1")).count();
        assert!(without == 0 && !requests.is_empty(), "{command}: {requests:?}");
    }
}

#[test]
fn a_backup_is_asked_for_as_the_flags_say_and_kept_only_if_it_is_one() {
    let mut terminal = Terminal::new();
    let (out, err, code) = terminal.run(&["snapshot", "save", "-stale", "-datacenter=dc2", "backup.snap"]);
    assert_eq!((out.as_str(), code), ("", ExitCode::FAILURE), "the made-up agent gives none");
    assert!(err.starts_with("Error! "), "{err}");
    let requests = terminal.fake.requests();
    assert!(requests[0].starts_with("GET /v1/snapshot?dc=dc2&stale"), "{requests:?}");
    let kept = block_on(terminal.world.disk.list(Path::new(""))).unwrap();
    assert!(kept.is_empty(), "{kept:?}");

    block_on(async {
        let file = terminal.world.disk.open(Path::new("backup.snap"), OpenMode::Create).await.unwrap();
        file.write_at(0, b"no backup".to_vec()).await.unwrap();
    });
    let (_, err, code) = terminal.run(&["snapshot", "restore", "backup.snap"]);
    assert_eq!(code, ExitCode::FAILURE);
    assert!(err.contains("backup.snap: this is not a whole backup of quorate"), "{err}");
    assert!(terminal.fake.requests().is_empty(), "nothing is sent that is not right here");
}

#[test]
fn json_has_binary_values_in_base64_and_an_empty_list_for_no_result() {
    let mut terminal = Terminal::new();
    let mut printed = |typed: &str| {
        let (out, err, code) = terminal.run(&Vec::from_iter(typed.split(' ')));
        assert_eq!((err.as_str(), code), ("", ExitCode::SUCCESS), "{typed}");
        serde_json::from_str::<serde_json::Value>(&out).unwrap()
    };
    assert_eq!(printed("kv get -format=json -recurse web/"), serde_json::json!([]));
    assert_eq!(printed("kv put -format=json -base64 web/logo /wA=")["Key"], "web/logo");
    assert_eq!(printed("kv get -format=json web/logo")["Value"], "/wA=");
    assert_eq!(printed("kv get -format=json -keys web/"), serde_json::json!(["web/logo"]));
    assert_eq!(terminal.run(&["kv", "export", "-format=json"]), terminal.run(&["kv", "export"]));
    let (out, err, code) = terminal.run(&["kv", "get", "-format=json", "missing"]);
    assert_eq!((out.as_str(), err.as_str(), code), ("", "Error! No key exists at: missing\n", ExitCode::FAILURE));
}

#[test]
fn a_closed_pipe_is_no_news() {
    struct Closed;
    impl Write for Closed {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let err = Page::default();
    let mut cx = CliContext {
        out: Box::new(Closed),
        err: SharedWriter::new(err.clone()),
        ..CliContext::real(Fake::default().world())
    };
    let _ = block_on(run(&mut cx, vec!["quorate".into(), "version".into()]));
    assert_eq!(err.text(), "");
}

#[test]
fn bench_measures_and_cleans_up() {
    let mut terminal = Terminal::new();
    let args = ["bench", "-clients=3", "-count=50", "-keys=10", "-reads=50", "-seed=7", "-format=json"];
    let (out, err, code) = terminal.run(&args);
    assert_eq!((err.as_str(), code), ("", ExitCode::SUCCESS));
    let report: serde_json::Value = serde_json::from_str(&out).unwrap();
    let count = |kind: &str| report[kind]["count"].as_u64().unwrap();
    assert_eq!(count("read") + count("write"), 50);
    assert_eq!(report["errors"], serde_json::json!({}));
    let requests = terminal.fake.requests();
    assert_eq!(requests.len(), 1 + 10 + 50 + 1, "a removal, ten keys to read, fifty operations, a removal");
    assert_eq!(requests.last().unwrap(), "DELETE /v1/kv/bench/0000000000000007/?recurse");
}

#[test]
fn bench_counts_errors_by_kind_and_goes_on() {
    let mut terminal = Terminal::new();
    terminal.fake.fail_next(Fault::Status(500, "No cluster leader\nmore"));
    terminal.fake.fail_next(Fault::Hangup);
    terminal.fake.fail_next(Fault::Silence);
    let (out, _, code) = terminal.run(&["bench", "-clients=1", "-count=10", "-format=json"]);
    assert_eq!(code, ExitCode::SUCCESS);
    let report: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(report["write"]["count"], 7);
    let errors =
        serde_json::json!({ "answered 500 No cluster leader": 1, "lost the connection": 1, "no answer within 15s": 1 });
    assert_eq!(report["errors"], errors);
}

#[test]
fn bench_check_goes_on_through_failures_and_finds_nothing_lost() {
    let mut terminal = Terminal::new();
    for fault in [Fault::Status(500, "Unknown"), Fault::Hangup] {
        terminal.fake.fail_next(fault);
    }
    let (out, err, code) = terminal.run(&["bench", "-check", "-clients=2", "-count=40", "-keys=4"]);
    assert_eq!((err.as_str(), code), ("", ExitCode::SUCCESS));
    assert!(
        out.starts_with("127.0.0.1:8500: acknowledged 38, lost 0\n6 keys read back, 2 writes of unknown outcome"),
        "{out}"
    );
}

#[test]
fn bench_check_notices_a_lost_write() {
    let terminal = Terminal::new();
    let plan = ["bench", "-check", "-clients=1", "-count=4", "-keys=4", "-seed=1"];
    let fake = terminal.fake.clone();
    // The agent loses an acknowledged write, after the fourth write and before the keys are read at the end.
    let mut thief = Terminal { world: World { net: Arc::new(Forgetful(fake)), ..terminal.world.clone() }, ..terminal };
    let (out, _, code) = thief.run(&plan);
    assert_eq!(code, ExitCode::FAILURE);
    assert!(out.starts_with("127.0.0.1:8500: acknowledged 4, lost 1\n"), "{out}");
    assert!(out.contains("/v1/kv/bench/0000000000000001/0/2.2: acknowledged 2 but found nothing"), "{out}");
    let requests = thief.fake.requests();
    let removals: Vec<usize> = (0..requests.len()).filter(|&i| requests[i].starts_with("DELETE")).collect();
    assert_eq!(removals, [0], "what an earlier run left is removed; what was lost stays, as evidence");
}

/// Loses a key at each new connection. The benchmark opens one to read the keys at the end.
struct Forgetful(Fake);

#[async_trait::async_trait]
impl crate::world::Network for Forgetful {
    async fn listen(&self, addr: std::net::SocketAddr) -> io::Result<crate::world::BoxListener> {
        self.0.listen(addr).await
    }
    async fn connect(&self, addr: std::net::SocketAddr) -> io::Result<crate::world::BoxStream> {
        self.0.lose("/2.2");
        self.0.connect(addr).await
    }
    async fn resolve(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>> {
        self.0.resolve(host).await
    }
    fn interfaces(&self) -> io::Result<Vec<crate::world::Interface>> {
        self.0.interfaces()
    }
    fn host_name(&self) -> String {
        self.0.host_name()
    }
}
