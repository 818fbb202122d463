//! Runs the scripts in `tests/api` against a node in `-dev` mode. `sim/model/src/script/http.rs` describes their commands.
//!
//! Every response is checked against the OpenAPI document, and so is the body of every accepted request. The argument
//! `loose` exempts a request body whose spelling the server only tolerates. `unexercised` prints the operations that
//! have not succeeded in this script.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::any::Any;
use std::collections::BTreeSet;
use std::io::{self, Read, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use goldenscript::Command;
use quorate::config::Config;
use quorate::world::real;
use quorate_model::script::{HttpRunner, Request, Response, Result, ScriptTarget};
use tokio::sync::oneshot;

use crate::openapi::Document;
use crate::support::{Agent, dev_flags};

/// A request that takes longer hangs.
const GUARD: Duration = Duration::from_secs(60);

/// The statuses for a path that is not normalized, and for a request head that is too large. No route sends them.
const BEFORE_ROUTING: [&str; 3] = ["301", "414", "431"];

macro_rules! scripts {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            goldenscript::run(&mut Runner::start(), concat!("tests/api/", stringify!($name))).unwrap();
        })*

        #[test]
        fn every_script_is_run() {
            let files = std::fs::read_dir("tests/api").unwrap();
            let mut found: Vec<_> = files.map(|file| file.unwrap().file_name()).collect();
            found.sort();
            assert_eq!(found, [$(stringify!($name)),*]);
        }
    };
}

scripts! { agent any_key bad_parameters blocking campaigns catalog consistency coordinate delete encoding fences filters folder get habits jobs keys lists locks methods page paging past put query quota recurse request_id session sizes snapshot summary txn watch }

#[test]
fn a_token_sees_only_the_quotas_and_the_usage_of_its_keys() {
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" default = "root" } }"#;
    let agent = Agent::start(&["-dev", acl]);
    let mut runner = Runner::connect(agent.http, Box::new(agent));
    goldenscript::run(&mut runner, "tests/api_with_acl/quota").unwrap();
}

/// Uses a real process, because only that can reload its configuration, stream its log and leave.
#[test]
fn the_operations_respond_as_the_openapi_document_says() {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "allow" }"#;
    let agent = Agent::start(&["-dev", "-node=one", acl, "-encrypt=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="]);
    let mut runner = Runner::connect(agent.http, Box::new(agent));
    runner.0.only_status = true;
    goldenscript::run(&mut runner, "tests/openapi/tour").unwrap();
}

pub static DOCUMENT: LazyLock<Document> = LazyLock::new(|| {
    let response = Runner::start().get("/v1/openapi.json");
    Document::new(&serde_json::from_slice(&response.body).unwrap())
});

/// Starts a node in `-dev` mode: one server in memory, with indented JSON.
/// The node stops when the sender is dropped.
fn start_dev_node() -> (SocketAddr, oneshot::Sender<()>) {
    let ((send, addr), (stop, stopped)) = (mpsc::channel(), oneshot::channel());
    #[expect(clippy::disallowed_methods, reason = "the node runs beside the test")]
    std::thread::spawn(move || {
        real::block_on(|world| async move {
            let config = Config::load(&world, &dev_flags()).await.unwrap();
            let mut node = quorate::node::start(world, config).await.unwrap();
            send.send(node.http_addrs()[0]).unwrap();
            tokio::select! {
                error = node.stopped() => panic!("the node has failed: {error}"),
                _ = stopped => {}
            }
            node.shutdown().await;
        })
    });
    (addr.recv_timeout(GUARD).unwrap(), stop)
}

/// A real node, whose requests and responses must match the OpenAPI document.
struct Node {
    addr: SocketAddr,
    /// Stops the node when it is dropped.
    _guard: Box<dyn Any>,
    /// The operations that have succeeded.
    exercised: BTreeSet<&'static str>,
}

impl ScriptTarget for Node {
    fn send(&self, request: &[u8]) -> io::Result<Box<dyn Read>> {
        let mut stream = TcpStream::connect(self.addr)?;
        stream.set_read_timeout(Some(GUARD))?;
        stream.write_all(request)?;
        Ok(Box::new(stream))
    }

    fn check(&mut self, request: &Request, response: &Response) -> Result<()> {
        let is_routed = !BEFORE_ROUTING.contains(&response.status.as_str());
        let Some(operation) = DOCUMENT.find(&request.method, &request.target).filter(|_| is_routed) else {
            return Ok(());
        };
        DOCUMENT.check_response(operation, &response.status, &response.headers, &response.body)?;
        if response.is_success() {
            self.exercised.insert(operation);
            request.body.iter().try_for_each(|body| DOCUMENT.check_request(operation, body))?;
        }
        Ok(())
    }
}

struct Runner(HttpRunner<Node>);

impl Runner {
    fn start() -> Self {
        let (addr, stop) = start_dev_node();
        Runner::connect(addr, Box::new(stop))
    }

    fn connect(addr: SocketAddr, guard: Box<dyn Any>) -> Self {
        let mut runner = Runner(HttpRunner::new(Node { addr, _guard: guard, exercised: BTreeSet::new() }));
        // The node first registers itself and creates the root certificate, which changes the index.
        while !String::from_utf8_lossy(&runner.get("/v1/agent/connect/ca/roots").body).contains("BEGIN CERTIFICATE") {}
        runner.0.count_indexes_from_here(&[]).unwrap();
        runner
    }

    fn get(&self, path: &str) -> Response {
        self.0.exchange("GET", path, &[]).unwrap()
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &goldenscript::Context) -> Result {
        if command.name != "unexercised" {
            return goldenscript::Runner::run(&mut self.0, command, context);
        }
        let names = DOCUMENT.operations.keys().map(String::as_str);
        Ok(names.filter(|name| !self.0.target.exercised.contains(*name)).collect::<Vec<_>>().join("\n"))
    }
}

#[test]
fn the_node_describes_itself_by_consuls_names() {
    let runner = Runner::start();
    let get = |path: &str| -> serde_json::Value {
        let response = runner.get(path);
        serde_json::from_slice(&response.body).unwrap()
    };
    let names = |value: &serde_json::Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ");
    let agent_self = get("/v1/agent/self");
    assert_eq!(names(&agent_self), "Config DebugConfig Coord Member Stats Meta");
    let config = "Datacenter PrimaryDatacenter NodeName NodeID Revision Server Version BuildDate";
    assert_eq!(names(&agent_self["Config"]), config);
    let protocol = "ProtocolMin ProtocolMax ProtocolCur DelegateMin DelegateMax DelegateCur";
    assert_eq!(names(&agent_self["Member"]), format!("Name Addr Port Tags Status {protocol}"));
    assert_eq!(agent_self["Member"]["Name"], agent_self["Config"]["NodeName"]);
    assert_eq!(agent_self["Member"]["Tags"]["id"], agent_self["Config"]["NodeID"]);
    assert_eq!(agent_self["Config"]["Version"], concat!("1.17.0+quorate.", env!("CARGO_PKG_VERSION")));
    assert_eq!(agent_self["DebugConfig"]["DevMode"], true);
    let gossip = format!("tcp://127.0.0.1:{}", agent_self["Member"]["Port"]);
    assert_eq!(agent_self["DebugConfig"]["SerfAdvertiseAddrLAN"], gossip.as_str());
    let host = get("/v1/agent/host");
    assert_eq!(names(&host), "Memory CPU Host Disk CollectionTime Errors");
    let sizes = [&host["Memory"]["total"], &host["Disk"]["total"], &host["Host"]["bootTime"], &host["CPU"][0]["cores"]];
    assert!(sizes.iter().all(|size| size.as_u64() > Some(0)), "{host}");
    assert_eq!(host["Host"]["os"], "linux");
    let version = get("/v1/agent/version");
    assert_eq!(names(&version), "SHA BuildDate HumanVersion FIPS");
    assert_eq!(version["HumanVersion"], env!("CARGO_PKG_VERSION"));
}

#[test]
fn the_root_certificate_is_there_when_the_server_has_registered_itself() {
    let runner = Runner::start();
    let response = runner.get("/v1/agent/connect/ca/roots?index=1&wait=60s");
    let shown: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    let root = &shown["Roots"][0];
    assert_eq!((&shown["ActiveRootID"], &root["Active"]), (&root["ID"], &serde_json::Value::from(true)));
    assert!(shown["TrustDomain"].as_str().unwrap().ends_with(".consul"));
    assert!(root["RootCert"].as_str().unwrap().starts_with("-----BEGIN CERTIFICATE-----"));
    assert!(root["CreateIndex"].as_u64() >= Some(2), "{shown}");
}
