//! ZooKeeper's protocol on a real agent. `tests/run programs zookeeper` compares it with a real ZooKeeper.

mod imports;
mod monitoring;
mod opened_backup;
mod users;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT, JuteReader, JuteWriter, opcode};
use quorate_state::state::zookeeper::{ZnodeAcl, ZnodeAclEntry, ZnodeEventKind, ZooKeeperErrorCode, ZooKeeperIdentity};
use serde_json::json;

use super::etcd::ACL;
use crate::support::{Agent, HANG, free_port, request, stderr, wait_until};

struct Server {
    agent: Agent,
    port: SocketAddr,
}

struct Session {
    stream: TcpStream,
    hello: ConnectHandshake,
    zxid: u64,
    /// Those that came before the replies so far.
    events: Vec<(i32, String)>,
}

impl Server {
    fn start(more: &[&str]) -> Server {
        let port = free_port();
        let agent = Agent::start(&[&["-dev", &format!("-hcl=ports {{ zookeeper = {port} }}")], more].concat());
        Server { agent, port: ([127, 0, 0, 1], port).into() }
    }

    fn dial(&self) -> TcpStream {
        let stream = TcpStream::connect(self.port).unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        stream
    }

    /// `None` if the server only closes the connection.
    fn connect(&self, zxid: u64, hello: &ConnectHandshake) -> Option<Session> {
        let mut session = Session { stream: self.dial(), hello: hello.clone(), zxid, events: Vec::new() };
        session.stream.write_all(&JuteWriter::default().frame(|out| hello.write(out.int(0).unsigned(zxid))).0).unwrap();
        session.hello = ConnectHandshake::read(&mut JuteReader(&session.frame()?[4..])).unwrap();
        Some(session)
    }

    fn open(&self) -> Session {
        let mut session = None;
        wait_until("a session", || {
            session = self.connect(0, &ConnectHandshake { timeout: 40_000, ..ConnectHandshake::default() });
            session.is_some()
        });
        session.unwrap()
    }

    fn word(&self, word: &str) -> String {
        let (mut stream, mut response) = (self.dial(), String::new());
        stream.write_all(word.as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    fn manage(&self, method: &str, path: &str, body: serde_json::Value) -> serde_json::Value {
        request(self.agent.http, method, path, &[("X-Consul-Token", "root")], body.to_string().as_bytes())
            .unwrap()
            .json()
    }
}

impl Session {
    /// `None` at the end of the connection.
    fn frame(&mut self) -> Option<Vec<u8>> {
        let mut length = [0; 4];
        if let Err(error) = self.stream.read_exact(&mut length) {
            assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "the server neither answers nor closes");
            return None;
        }
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame).ok().map(|()| frame)
    }

    fn send(&mut self, opcode: i32, fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) {
        self.stream.write_all(&JuteWriter::default().frame(|out| _ = fields(out.int(7).int(opcode))).0).unwrap();
    }

    fn reply(&mut self) -> Result<Vec<u8>, i32> {
        loop {
            let frame = self.frame().expect("a reply");
            let fields = &mut JuteReader(&frame);
            let (xid, zxid, error) = (fields.int().unwrap(), fields.unsigned().unwrap(), fields.int().unwrap());
            if xid != EVENT {
                self.zxid = zxid;
                return if error == 0 { Ok(fields.0.into()) } else { Err(error) };
            }
            let (kind, _state) = (fields.int().unwrap(), fields.int());
            self.events.push((kind, fields.text().unwrap()));
        }
    }

    fn call(&mut self, opcode: i32, fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) -> Result<Vec<u8>, i32> {
        self.send(opcode, fields);
        self.reply()
    }

    fn create(&mut self, path: &str, acl: &ZnodeAcl, flags: i32) -> Result<(), i32> {
        self.call(opcode::CREATE, |out| out.bytes(path).bytes("v").acl(acl).int(flags)).map(drop)
    }

    fn set(&mut self, path: &str) -> Result<(), i32> {
        self.call(opcode::SET_DATA, |out| out.bytes(path).bytes("w").int(-1)).map(drop)
    }

    fn read(&mut self, opcode: i32, path: &str, watch: bool) -> Result<(), i32> {
        self.call(opcode, |out| out.bytes(path).flag(watch)).map(drop)
    }

    fn log_in(&mut self, secret: &str) -> Result<(), i32> {
        self.call(opcode::AUTH, |out| out.int(0).bytes("digest").bytes(secret)).map(drop)
    }

    /// All events so far.
    fn events(&mut self) -> Vec<(i32, String)> {
        self.call(opcode::SYNC, |out| out.bytes("/")).unwrap();
        std::mem::take(&mut self.events)
    }
}

fn refused(code: ZooKeeperErrorCode) -> Result<(), i32> {
    Err(code as i32)
}

fn event(kind: ZnodeEventKind, path: &str) -> (i32, String) {
    (kind as i32, path.into())
}

#[test]
fn the_largest_request_passes_the_smallest_log_and_a_backup() {
    let server = Server::start(&[
        "-hcl=zookeeper { max_request_bytes = 10485760 }",
        "-hcl=raft_logstore { wal { segment_size_mb = 8 } }",
    ]);
    let mut session = server.open();
    let data = vec![7; (10 << 20) - 21];
    session.call(opcode::SET_DATA, |out| out.bytes("/").bytes(&data).int(-1)).unwrap();
    session.call(opcode::CLOSE_SESSION, |out| out).unwrap();
    let backup = server.agent.get("/v1/snapshot").body;
    let mut session = server.open();
    session.set("/").unwrap();
    session.call(opcode::CLOSE_SESSION, |out| out).unwrap();
    assert_eq!(server.agent.put("/v1/snapshot", backup).status, 200);
    assert!(server.open().call(opcode::GET_DATA, |out| out.bytes("/").flag(false)).unwrap()[4..].starts_with(&data));
}

#[test]
fn a_streamed_list_of_children_is_one_exact_frame() {
    let server = Server::start(&[]);
    let mut session = server.open();
    let acl = ZnodeAcl::from(vec![ZnodeAclEntry::everybody(31)]);
    session.create("/p", &acl, 0).unwrap();
    let names = Vec::from_iter((0..2_100).map(|number| format!("{number:040}")));
    for batch in names.chunks(300) {
        for name in batch {
            session.send(opcode::CREATE, |out| out.bytes(format!("/p/{name}")).bytes("").acl(&acl).int(0));
        }
        assert!(batch.iter().all(|_| session.reply().is_ok()));
    }
    let list = JuteWriter::default().texts(&names).0.clone();
    let [plain, with_stat, stat] = [opcode::GET_CHILDREN, opcode::GET_CHILDREN_WITH_STAT, opcode::EXISTS]
        .map(|opcode| session.call(opcode, |out| out.bytes("/p").flag(false)).unwrap());
    assert!(plain == list && with_stat == [list, stat].concat());
}

#[test]
fn a_streamed_multi_read_and_a_list_of_ephemerals_are_exact_frames() {
    let server = Server::start(&[]);
    let mut session = server.open();
    let acl = ZnodeAcl::from(vec![ZnodeAclEntry::everybody(31)]);
    let paths = Vec::from_iter((100..170).map(|number| format!("/{number}")));
    paths.iter().for_each(|path| session.create(path, &acl, 1).unwrap());
    for (prefix, expected) in [("/", &paths[..]), ("/16", &paths[60..]), ("/2", &[])] {
        assert_eq!(
            session.call(opcode::GET_EPHEMERALS, |out| out.bytes(prefix)).unwrap(),
            JuteWriter::default().texts(expected).0
        );
    }
    session.call(opcode::SET_DATA, |out| out.bytes("/100").bytes(vec![7; 600_000]).int(-1)).unwrap();
    session.call(opcode::SET_DATA, |out| out.bytes("/101").data(None).int(-1)).unwrap();
    let mut multi_read = |times: usize| {
        let reads = [
            (opcode::GET_DATA, "/100"),
            (opcode::GET_DATA, "/101"),
            (opcode::GET_DATA, "/none"),
            (opcode::GET_CHILDREN, "/"),
        ];
        session.call(opcode::MULTI_READ, |out| {
            for (opcode, path) in reads.repeat(times) {
                out.int(opcode).flag(false).int(-1).bytes(path).flag(false);
            }
            out.int(-1).flag(true).int(-1)
        })
    };
    let whole = multi_read(1).unwrap();
    let (parts, end) = whole.split_at(whole.len() - 9);
    assert!(multi_read(5).unwrap() == [&parts.repeat(5), end].concat());
    assert_eq!(multi_read(300).map(drop), refused(ZooKeeperErrorCode::Marshalling));
}

#[test]
fn pipelined_creates_succeed_however_much_their_access_lists_grow() {
    const CREATES: usize = 100;
    let server = Server::start(&[]);
    let mut session = server.open();
    session.log_in(&format!("{}:password", "u".repeat(900))).unwrap();
    let grant = |permissions| ZnodeAclEntry {
        permissions,
        identity: ZooKeeperIdentity { scheme: "auth".into(), id: String::new() },
    };
    let (acl, mut frames) = (ZnodeAcl::from(Vec::from_iter((1..32).map(grant))), JuteWriter::default());
    for number in 0..CREATES {
        frames.frame(|out| _ = out.int(7).int(opcode::CREATE).bytes(format!("/{number}")).bytes("").acl(&acl).int(0));
    }
    session.stream.write_all(&frames.0).unwrap();
    assert_eq!([(); CREATES].map(|()| session.reply().map(drop)), [Ok(()); CREATES]);
}

#[test]
fn a_frame_that_is_malformed_or_too_large_closes_its_connection_at_once() {
    let server = Server::start(&[]);
    let truncated = JuteWriter::default().frame(|out| _ = out.int(1).int(opcode::GET_DATA).int(i32::MAX)).0.clone();
    let endless =
        JuteWriter::default().frame(|out| _ = out.int(1).int(opcode::SET_WATCHES).long(0).int(i32::MAX)).0.clone();
    for bytes in [&(1_i32 << 20).to_be_bytes()[..], &(-5_i32).to_be_bytes(), &[0; 4], &truncated, &endless] {
        let mut session = server.open();
        session.stream.write_all(bytes).unwrap();
        assert_eq!(session.frame(), None);
    }
    assert_eq!(server.word("GET "), "");
    assert!(server.agent.log().contains("zookeeper.max_request_bytes"));

    let mut session = server.open();
    assert_eq!(session.call(999, |out| out).map(drop), refused(ZooKeeperErrorCode::Unimplemented));
    let largest = vec![b'x'; (1 << 20) - 1 - 21];
    session.call(opcode::SET_DATA, |out| out.bytes("/").bytes(&largest).int(-1)).unwrap();
    let parts = |out: &mut JuteWriter| {
        (0..200).for_each(|_| _ = out.int(opcode::GET_DATA).flag(false).int(-1).bytes("/").flag(false))
    };
    let too_much = session.call(opcode::MULTI_READ, |out| (parts(out), out.int(-1).flag(true).int(-1)).1);
    assert_eq!(too_much.map(drop), refused(ZooKeeperErrorCode::Marshalling));
}

#[test]
fn a_session_moves_with_its_nodes_and_learns_what_its_watches_have_missed() {
    let server = Server::start(&[]);
    let (mut old, mut other) = (server.open(), server.open());
    for (path, flags) in [("/own", 1), ("/changed", 0), ("/quiet", 0), ("/deleted", 0)] {
        old.create(path, &ZnodeAcl::default(), flags).unwrap();
    }
    let wrong = server.connect(0, &ConnectHandshake { password: vec![0; 16], ..old.hello.clone() }).unwrap();
    let ahead = server.connect(old.zxid + 1, &old.hello).unwrap();
    assert_eq!([wrong.hello.timeout, ahead.hello.timeout], [0, 0]);
    old.set("/own").unwrap();

    other.set("/changed").and(other.create("/new", &ZnodeAcl::default(), 0)).unwrap();
    other.call(opcode::DELETE, |out| out.bytes("/deleted").int(-1)).unwrap();
    let (seen, mut new) = (old.zxid, server.connect(old.zxid, &old.hello).unwrap());
    assert_eq!(old.frame(), None);
    let data = ["/changed", "/quiet", "/deleted"];
    new.call(opcode::SET_WATCHES, |out| out.unsigned(seen).texts(&data).texts(&["/new"]).texts(&["/", "/quiet"]))
        .unwrap();
    assert_eq!(new.zxid, seen, "another part of the watches can follow");
    use ZnodeEventKind::{Changed, Children, Created, Deleted};
    assert_eq!(
        new.events(),
        [event(Changed, "/changed"), event(Deleted, "/deleted"), event(Created, "/new"), event(Children, "/")]
    );
    other.set("/quiet").and(other.set("/quiet")).and(other.read(opcode::EXISTS, "/own", true)).unwrap();
    assert_eq!(new.events(), [event(Changed, "/quiet")]);

    new.call(opcode::CLOSE_SESSION, |out| out).unwrap();
    assert_eq!(other.events(), [event(Deleted, "/own")]);
    wait_until("the end of the watches", || server.word("mntr").contains("zk_watch_count\t0\n"));
}

#[test]
fn a_silent_session_expires_and_then_its_container_is_reaped() {
    let server = Server::start(&[r#"-hcl=zookeeper { min_session_timeout = "2s", reap_interval = "100ms" }"#]);
    let mut other = server.open();
    other.create("/locks", &ZnodeAcl::default(), 4).unwrap();
    let mut silent = server
        .connect(0, &ConnectHandshake { timeout: 1, has_read_only: true, ..ConnectHandshake::default() })
        .unwrap();
    assert_eq!((silent.hello.timeout, silent.hello.has_read_only, other.hello.has_read_only), (2_000, true, false));
    silent.create("/locks/own", &ZnodeAcl::default(), 1).unwrap();
    wait_until("the container's end", || other.read(opcode::EXISTS, "/locks", false).is_err());
    assert_eq!(silent.frame(), None);
    assert_eq!(server.connect(0, &silent.hello).unwrap().hello.timeout, 0);
}

#[test]
fn the_token_and_the_access_list_must_both_allow_a_request_or_an_event() {
    let server = Server::start(&[ACL]);
    wait_until("the first token", || {
        request(server.agent.http, "GET", "/v1/acl/tokens?token=root", &[], b"").unwrap().status == 200
    });
    let rules = r#"znode_prefix "/app" { policy = "write" } znode "/app/hidden" { policy = "deny" }"#;
    server.manage("PUT", "/v1/acl/policy", json!({"Name": "app", "Rules": rules}));
    let token = server.manage("PUT", "/v1/acl/token", json!({"Policies": [{"Name": "app"}]}));

    let mut app = server.open();
    let entries = || {
        server.manage("GET", "/v1/agent/self", json!({}))["Stats"]["state"]["entries"]
            .as_str()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let before = entries();
    assert!((0..50).all(|_| app.create("/app", &ZnodeAcl::default(), 0) == refused(ZooKeeperErrorCode::NoAuth)));
    app.call(opcode::SET_WATCHES, |out| out.long(0).count(0).texts(&["/app"]).count(0)).unwrap();
    assert!(entries() < before + 50 && server.word("mntr").contains("zk_watch_count\t0\n"), "no right, no cost");
    assert_eq!(app.read(opcode::GET_DATA, "/zookeeper/config", true), Ok(()));
    app.log_in(&format!("quorate:{}", token["SecretID"].as_str().unwrap())).unwrap();
    app.create("/app", &ZnodeAcl::default(), 0).unwrap();
    assert_eq!(
        [app.create("/other", &ZnodeAcl::default(), 0), app.read(opcode::EXISTS, "/", false)],
        [refused(ZooKeeperErrorCode::NoAuth); 2]
    );
    app.call(opcode::ADD_WATCH, |out| out.bytes("/app").int(1)).unwrap();

    let mut root = server.open();
    root.log_in("quorate:root").unwrap();
    let identity = ZooKeeperIdentity { scheme: "digest".into(), id: "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=".into() };
    let private = ZnodeAcl::from(vec![ZnodeAclEntry { permissions: 31, identity }]);
    for (path, acl) in
        [("/app/hidden", &ZnodeAcl::default()), ("/app/private", &private), ("/app/open", &ZnodeAcl::default())]
    {
        root.create(path, acl, 0).unwrap();
    }
    assert_eq!(app.events(), [event(ZnodeEventKind::Created, "/app/open")]);
    assert_eq!([app.set("/app/private"), root.set("/app/private")], [refused(ZooKeeperErrorCode::NoAuth), Ok(())]);
    let secret = token["SecretID"].as_str().unwrap();
    let shown = |path| {
        request(
            server.agent.http,
            "GET",
            &format!("/v1/zookeeper/nodes?path={path}"),
            &[("X-Consul-Token", secret)],
            b"",
        )
    };
    assert_eq!(["/app/open", "/app/private", "/app/hidden"].map(|path| shown(path).unwrap().status), [200, 403, 403]);
    app.log_in("u:p").and(app.set("/app/private")).unwrap();

    server.manage("DELETE", &format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap()), json!({}));
    app.events();
    root.set("/app/open").unwrap();
    assert_eq!((app.events(), app.set("/app/open")), (Vec::new(), refused(ZooKeeperErrorCode::NoAuth)));
    assert_eq!((app.log_in("quorate:unknown"), app.frame()), (refused(ZooKeeperErrorCode::AuthFailed), None));
    assert!(!server.agent.log().contains(secret));
}

/// Logs in with a new token that has these rules, and also returns its accessor.
fn log_in_with_rules(server: &Server, name: &str, rules: &str) -> (Session, String) {
    wait_until("the first token", || server.agent.get("/v1/acl/tokens?token=root").status == 200);
    server.manage("PUT", "/v1/acl/policy", json!({"Name": name, "Rules": rules}));
    let token = server.manage("PUT", "/v1/acl/token", json!({"Policies": [{"Name": name}]}));
    let mut session = server.open();
    session.log_in(&format!("quorate:{}", token["SecretID"].as_str().unwrap())).unwrap();
    (session, token["AccessorID"].as_str().unwrap().into())
}

#[test]
fn a_client_learns_that_a_forbidden_node_is_missing_only_if_a_list_would_tell_it() {
    let server = Server::start(&[ACL]);
    let (mut admin, _) = log_in_with_rules(&server, "admin", r#"acl = "write""#);
    let (mut app, _) =
        log_in_with_rules(&server, "app", r#"znode "/" { policy = "read" } znode "/locked" { policy = "read" }"#);
    let identity = ZooKeeperIdentity { scheme: "ip".into(), id: "192.0.2.1".into() };
    admin.create("/other", &ZnodeAcl::default(), 0).unwrap();
    admin.create("/locked", &ZnodeAcl::from(vec![ZnodeAclEntry { permissions: 31, identity }]), 0).unwrap();
    for (opcode, path, watch, code) in [
        (opcode::GET_DATA, "/keeper/feature_flags", false, ZooKeeperErrorCode::NoNode),
        (opcode::GET_DATA, "/keeper", true, ZooKeeperErrorCode::NoNode),
        (opcode::EXISTS, "/keeper", false, ZooKeeperErrorCode::NoNode),
        (opcode::EXISTS, "/keeper", true, ZooKeeperErrorCode::NoAuth),
        (opcode::GET_DATA, "/other", false, ZooKeeperErrorCode::NoAuth),
        (opcode::GET_DATA, "/other/missing", false, ZooKeeperErrorCode::NoAuth),
        (opcode::GET_DATA, "/locked/missing", false, ZooKeeperErrorCode::NoAuth),
    ] {
        assert_eq!(app.read(opcode, path, watch), refused(code), "{path} {watch}");
    }
    assert_eq!(server.open().read(opcode::GET_DATA, "/keeper", false), refused(ZooKeeperErrorCode::NoAuth));
}

#[test]
fn the_log_says_whether_the_token_or_the_access_list_has_refused_a_request() {
    let server = Server::start(&[ACL]);
    let rules = r#"znode_prefix "/app" { policy = "write" }"#;
    let [(mut reader, first), (mut writer, second), (mut creator, third)] =
        ["reader", "writer", "creator"].map(|name| log_in_with_rules(&server, name, rules));
    let identity = ZooKeeperIdentity { scheme: "world".into(), id: "anyone".into() };
    creator.create("/app", &ZnodeAcl::from(vec![ZnodeAclEntry { permissions: 1, identity }]), 0).unwrap();
    for (result, accessor, reason) in [
        (reader.read(opcode::EXISTS, "/", false), first, r#"lacks the right znode:read on "/""#),
        (writer.set("/other"), second, r#"lacks the right znode:write on "/other""#),
        (
            creator.create("/app/a", &ZnodeAcl::default(), 0),
            third,
            r#"znode "/app" does not give it the permission Create"#,
        ),
    ] {
        assert_eq!(result, refused(ZooKeeperErrorCode::NoAuth));
        wait_until(reason, || server.agent.log().lines().any(|line| line.contains(&accessor) && line.contains(reason)));
    }
}

#[test]
fn a_restore_closes_connections_and_the_zxid_goes_on() {
    let server = Server::start(&[r#"-hcl=zookeeper { min_session_timeout = "2s", max_session_timeout = "2s" }"#]);
    let mut before = server.open();
    before.create("/kept", &ZnodeAcl::default(), 0).and(before.create("/ephemeral", &ZnodeAcl::default(), 1)).unwrap();
    let (later, file) = (before.zxid, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, server.agent.get("/v1/snapshot").body).unwrap();
    server.open().create("/lost", &ZnodeAcl::default(), 0).unwrap();
    let restored = server.agent.run(&["snapshot", "restore", file.path().to_str().unwrap()]);
    assert!(restored.status.success(), "{}", stderr(&restored));
    assert_eq!(before.frame(), None);

    let mut after = server.open();
    let children = after.call(opcode::GET_CHILDREN, |out| out.bytes("/").flag(false)).unwrap();
    assert_eq!(JuteReader(&children).list(JuteReader::text).unwrap(), ["kept", "zookeeper"]);
    assert!(after.zxid > later + 1);
}

#[test]
fn a_client_that_does_not_read_delays_nobody_else_and_loses_nothing() {
    let server = Server::start(&[]);
    let (mut greedy, mut other) = (server.open(), server.open());
    other.call(opcode::SET_DATA, |out| out.bytes("/").bytes(vec![0; 500_000]).int(-1)).unwrap();
    (0..100).for_each(|_| greedy.send(opcode::GET_DATA, |out| out.bytes("/").flag(false)));
    for number in 0..2_100 {
        other.send(opcode::CREATE, |out| out.bytes(format!("/{number}")).data(None).acl(&ZnodeAcl::default()).int(0));
    }
    (0..2_100).for_each(|_| drop(other.reply().unwrap()));
    let children = other.call(opcode::GET_CHILDREN, |out| out.bytes("/").flag(false)).unwrap();
    assert_eq!(JuteReader(&children).list(JuteReader::text).unwrap().len(), 2_101);
    assert!(!server.word("srvr").contains("Outstanding: 0\n"), "its replies wait as requests");
    assert!((0..100).all(|_| greedy.reply().unwrap().len() > 500_000));
}

#[test]
fn the_unread_replies_of_syncs_and_writes_count_in_the_share_of_their_client() {
    for is_sync in [true, false] {
        let server = Server::start(&[]);
        let mut greedy = server.open();
        let mut request = JuteWriter::default();
        request.frame(|out| match is_sync {
            true => _ = out.int(7).int(opcode::SYNC).bytes("/".repeat(500_000)),
            false => {
                out.int(7).int(opcode::MULTI);
                for _ in 0..1_000 {
                    out.int(opcode::SET_DATA).flag(false).int(-1).bytes("/").bytes("").int(-1);
                }
                out.int(-1).flag(true).int(-1);
            }
        });
        // It ends with the server.
        std::thread::spawn(move || while greedy.stream.write_all(&request.0).is_ok() {});
        wait_until("the replies to be counted", || server.agent.client("").budget_used("answer_bytes") > 70_000);
    }
}
