//! The agent as a service of systemd, which these tests play. `tests/run machine` has the real one.

use std::fs::{self, File};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::{Agent, free_port, program, quorate, stderr, wait_until};

const UNIT: &str = include_str!("../../packaging/quorate.service");
const SERVER: &str = "server = true\nbootstrap = true\nbind_addr = \"127.0.0.1\"";

/// The socket for notifications, and the files of one service.
struct Manager {
    socket: UnixDatagram,
    dir: TempDir,
}

impl Manager {
    fn new() -> Manager {
        let dir = tempfile::tempdir().unwrap();
        Manager { socket: UnixDatagram::bind(dir.path().join("notify")).unwrap(), dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn configure(&self, settings: &str) {
        fs::write(self.path("agent.hcl"), format!("data_dir = \"{}\"\n{settings}", self.path("data").display()))
            .unwrap();
    }

    fn start_by(&self, command: Command) -> Agent {
        Agent::spawn_by(command, &[format!("-config-file={}", self.path("agent.hcl").display())])
    }

    fn start(&self, settings: &str) -> Agent {
        self.configure(settings);
        self.start_by(program_with("NOTIFY_SOCKET", self.path("notify").to_str().unwrap()))
    }

    /// Skips the notifications before the one with this beginning.
    fn hear(&self, beginning: &str) -> String {
        self.socket.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        loop {
            let mut message = [0; 4096];
            let length = self.socket.recv(&mut message).unwrap_or_else(|error| panic!("no {beginning}: {error}"));
            let message = String::from_utf8_lossy(&message[..length]);
            if message.starts_with(beginning) {
                return message.trim_end().into();
            }
        }
    }
}

fn program_with(variable: &str, value: &str) -> Command {
    let mut command = Command::new(program());
    command.env_remove("SUDO_UID").env_remove("NOTIFY_SOCKET").env(variable, value);
    command
}

#[test]
fn the_manager_hears_when_the_agent_answers_and_what_it_does() {
    let manager = Manager::new();
    let mut agent = manager.start(SERVER);
    assert_eq!(manager.hear("READY"), "READY=1");
    assert_eq!(agent.get("/v1/agent/self").status, 200);
    manager.hear("STATUS=Server, the leader");

    manager.configure("log_levle = 1");
    agent.signal("HUP");
    let status = manager.hear("STATUS=Server, the leader. Problem: the last reload");
    assert!(status.contains("log_levle"), "{status}");

    agent.signal("TERM");
    manager.hear("STATUS=Has stopped, and stays a member");
    assert_eq!(agent.wait(), Some(1));
}

#[test]
fn the_manager_hears_what_the_agent_waits_for() {
    let manager = Manager::new();
    let _alone = manager.start("server = true\nbootstrap_expect = 3\nbind_addr = \"127.0.0.1\"");
    manager.hear("STATUS=Server, waits for a leader");

    let manager = Manager::new();
    let (secrets, server) = (manager.path("secrets"), format!("127.0.0.1:{}", free_port()));
    assert!(quorate(&["join-token", "prepare", "-address", &server, secrets.to_str().unwrap()]).status.success());
    let token = secrets.join("client-token");
    let _early = manager.start(&format!("bind_addr = \"127.0.0.1\"\njoin_token_file = \"{}\"", token.display()));
    let status = manager.hear("STATUS=Waits for a server that enrolls this host");
    assert!(status.contains(&server), "{status}");
}

#[test]
fn the_socket_of_the_manager_can_be_abstract() {
    let (mut manager, name) = (Manager::new(), format!("manager-{}", free_port()));
    manager.socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    manager.configure(SERVER);
    let _agent = manager.start_by(program_with("NOTIFY_SOCKET", &format!("@{name}")));
    manager.hear("READY=1");
}

#[test]
fn the_exit_code_says_whether_a_restart_can_help() {
    let absent = r#"{{ GetAllInterfaces | include \"network\" \"192.0.2.0/32\" | attr \"address\" }}"#;
    for (settings, code, cause) in [
        ("log_levle = 1", 78, "log_levle"),
        ("join_token = \"CLIENT_TOKEN\"", 78, "join_token"),
        ("require_auth = true\nadvertise_addr = \"127.0.0.1\"", 78, "require_auth"),
        (&format!("{SERVER}\nwatches = [{{ type = \"nothing\" }}]"), 78, "nothing"),
        // The network can be late, and another program can write the file.
        ("bind_addr = \"192.0.2.1\"", 69, "192.0.2.1"),
        (&format!("bind_addr = \"{absent}\""), 69, "finds no address"),
        ("join_token_file = \"/nonexistent/token\"", 69, "cannot read"),
        ("join_token_file = \"/dev/null\"", 69, "is empty"),
    ] {
        let manager = Manager::new();
        let mut agent = manager.start(settings);
        let status = manager.hear("STATUS=Failed: ");
        assert_eq!(agent.wait(), Some(code), "{settings}: {status}");
        assert_eq!(UNIT.contains(&format!("\nRestartPreventExitStatus={code}\n")), code == 78);
        assert!(status.contains(cause) && agent.log().contains("Error! "), "{settings}: {status}");
        assert_eq!(manager.start_by(program_with("NOTIFY_SOCKET", "")).wait(), Some(1), "without systemd: {settings}");
    }
}

#[test]
fn a_wrong_flag_stays_wrong_but_a_missing_file_can_come() {
    let manager = Manager::new();
    for (flag, code) in [("-bootstrapp", 78), ("-config-file=/nonexistent/late.hcl", 69)] {
        let mut command = program_with("NOTIFY_SOCKET", manager.path("notify").to_str().unwrap());
        assert_eq!(command.args(["agent", flag]).output().unwrap().status.code(), Some(code), "{flag}");
        manager.hear("STATUS=Failed: ");
    }
}

#[test]
fn only_the_journal_gets_priorities() {
    let manager = Manager::new();
    let (journal, copy) = (manager.path("journal"), manager.path("copy.log"));
    let stream = File::create(&journal).unwrap().metadata().unwrap();
    let stream = format!("{}:{}", stream.dev(), stream.ino());
    let to_journal = || {
        let mut command = Command::new("sh");
        command.args(["-c", "exec \"$@\" >>\"$0\" 2>&1"]).arg(&journal).arg(program()).env("JOURNAL_STREAM", &stream);
        command
    };
    let has_line = |prefix: &str, part: &str| {
        fs::read_to_string(&journal).unwrap().lines().any(|line| line.starts_with(prefix) && line.contains(part))
    };
    let ignored = "telemetry { statsite_address = \"127.0.0.1:1\" }";
    manager.configure(&format!("{SERVER}\n{ignored}\nlog_file = \"{}\"", copy.display()));
    let mut agent = manager.start_by(to_journal());
    agent.wait_for_leader();
    manager.configure("log_levle = 1");
    agent.signal("HUP");
    wait_until("the error of the reload", || has_line("<3>", "[ERROR]"));
    agent.stop();
    assert!(has_line("<4>", "statsite_address") && has_line("<6>", "[INFO]"));
    assert!(fs::read_to_string(copy).unwrap().lines().all(|line| line.starts_with('2')), "log_file has no priorities");

    manager.start_by(to_journal()).wait();
    assert!(has_line("<3>Error! ", "log_levle"));
    let redirected = program_with("JOURNAL_STREAM", &stream).arg("validate").output().unwrap();
    assert!(stderr(&redirected).starts_with("Error! "));
}

#[test]
fn sudo_leaves_the_data_of_the_service_alone() {
    let manager = Manager::new();
    let data = manager.path("data");
    fs::create_dir(&data).unwrap();
    if chown(&data, Some(65534), None).is_err() {
        return eprintln!("skipped: only root can give a directory to another user");
    }
    manager.configure(SERVER);
    let is_refused = || {
        let mut agent = manager.start_by(program_with("SUDO_UID", "1000"));
        wait_until("the verdict", || ["agent running", "Error! "].iter().any(|part| agent.log().contains(part)));
        agent.log().contains("sudo -u '#65534'") && agent.log().contains("Error! ") && agent.wait() == Some(1)
    };
    assert!(is_refused() && fs::read_dir(&data).unwrap().next().is_none());

    // A container that runs as root on such a volume still starts. The data is root's from then on.
    let container = manager.start_by(program_with("SUDO_UID", ""));
    container.wait_for_leader();
    assert!(container.log().contains("belongs to user 65534"));
    drop(container);
    assert!(!is_refused());

    chown(data.join("node-id"), Some(65534), None).unwrap();
    assert!(is_refused());
}
