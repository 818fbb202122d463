//! The four-letter words, and probes at a full port.

use std::net::{SocketAddr, TcpStream};

use quorate_node::zookeeper::wire::{ConnectHandshake, opcode};
use quorate_state::state::zookeeper::{ZnodeAcl, ZnodeAclEntry};

use super::{ACL, Server};
use crate::support::{Agent, free_port, program_after, request, wait_until};

const EPHEMERAL: i32 = 1;
const ONLY_CREATE: i32 = 4;

#[test]
fn the_words_lead_from_a_lock_to_its_holder() {
    let server = Server::start(&["-hcl=performance { worker_threads = 2 }"]);
    let [mut holder, mut other] = [server.open(), server.open()];
    holder.create("/lock", &ZnodeAcl::default(), EPHEMERAL).unwrap();
    other.create("/hidden", &vec![ZnodeAclEntry::everybody(ONLY_CREATE)].into(), 0).unwrap();
    other.create("/hidden/lock", &ZnodeAcl::default(), EPHEMERAL).unwrap();
    for session in [&mut holder, &mut other] {
        session.read(opcode::EXISTS, "/lock", true).unwrap();
    }
    let id = holder.hello.session;
    let dump = server.word("dump");
    let address = holder.stream.local_addr().unwrap();
    assert!(dump.contains(&format!("Sessions with Ephemerals (1):\n{id:#x}:\n\t/lock\nConnections dump:\n")), "{dump}");
    assert!(dump.contains(&format!("\tip: /{address} sessionId: {id:#x}\n")), "{dump}");
    let (line, cons) = (format!(" /{address}[1](queued=0,recved=3,sent=3"), server.word("cons"));
    assert!(cons.starts_with(&format!("{line},sid={id:#x},lop=EXIS,est=")), "{cons}");
    assert!(cons.contains(&format!(",to=40000,lcxid=0x7,lzxid={:#x},lresp=", holder.zxid)), "{cons}");
    let names = cons.lines().next().unwrap().split(',').skip(9).map(|field| field.split_once('=').unwrap().0);
    assert_eq!(Vec::from_iter(names), ["lresp", "llat", "minlat", "avglat", "maxlat"]);
    assert!(server.word("stat").contains(&format!("Clients:\n{line})\n")));
    assert_eq!(server.word("wchs"), "2 connections watching 1 paths\nTotal watches:2\n");
    let too_long = "/a".repeat(16_000);
    for path in ["/hidden/lock", "/hidden/absent/too", "/absent/too", "/forged\n\t0x1", too_long.as_str()] {
        let _ = other.read(opcode::EXISTS, path, true);
    }
    let second = other.hello.session;
    let (low, high) = (id.min(second), id.max(second));
    assert_eq!(server.word("wchp"), format!("/absent/too\n\t{second:#x}\n/lock\n\t{low:#x}\n\t{high:#x}\n\n"));
    let (wchc, parts) =
        (server.word("wchc"), [format!("{id:#x}\n\t/lock\n"), format!("{second:#x}\n\t/absent/too\n\t/lock\n")]);
    assert!(parts.iter().all(|part| wchc.contains(part)) && !wchc.contains("hidden"), "{wchc}");
    assert!(server.word("conf").contains("secureClientPort=-1\ntickTime=2000\n"));
    assert!(server.word("mntr").contains("zk_quorum_size\t1\n"));
    drop((holder, other));
    wait_until("no connections", || server.word("cons") == "\n");
}

#[test]
fn a_stranger_sees_no_sessions() {
    let server = Server::start(&[ACL]);
    let _session = server.open();
    assert!(["cons", "dump", "wchc", "wchp"].iter().all(|word| server.word(word).contains("needs operator")));
    assert!(server.word("stat").contains("Clients:\n\n"));
    assert_eq!(server.agent.put("/v1/agent/token/default?token=root", r#"{"Token": "root"}"#).status, 200);
    assert!(server.word("cons").contains("sid="));
}

#[test]
fn a_cluster_that_waits_for_its_data_is_alive_but_opens_no_session() {
    let server = Server::start(&["-await-restore"]);
    assert!(server.connect(0, &ConnectHandshake::default()).is_none());
    assert_eq!([server.word("ruok"), server.word("isro")], ["imok", "null"]);
    assert_eq!(server.agent.put("/v1/operator/cluster", r#"{"AwaitRestore": false}"#).status, 200);
    assert_eq!(server.word("isro"), "null", "clients of a former cluster may still hold locks");
    assert_eq!(server.agent.put("/v1/operator/cluster", r#"{"LockDelay": "0s"}"#).status, 200);
    assert_eq!(server.word("isro"), "rw");
    server.open().set("/").unwrap();
}

#[test]
fn full_ports_answer_probes_and_nothing_else() {
    let [etcd, zookeeper] = [(); 2].map(|()| free_port());
    let ports = format!("-hcl=ports {{ etcd = {etcd}, zookeeper = {zookeeper} }}");
    // With `-dev`, the ports do not follow the limit of open files.
    let dir = tempfile::tempdir().unwrap();
    let args = ["-server", "-bootstrap", "-bind=127.0.0.1", "-data-dir", dir.path().to_str().unwrap(), &ports];
    let agent = Agent::spawn_by(program_after("ulimit -n 256"), &args);
    agent.wait_for_leader();
    let server = Server { agent, port: ([127, 0, 0, 1], zookeeper).into() };
    let _first = server.open();
    let hello = ConnectHandshake { timeout: 40_000, ..ConnectHandshake::default() };
    let sessions = Vec::from_iter(std::iter::from_fn(|| server.connect(0, &hello)).take(32));
    assert!((1..32).contains(&sessions.len()));
    assert_eq!([server.word("ruok"), server.word("isro")], ["imok", "rw"]);

    let etcd = SocketAddr::from(([127, 0, 0, 1], etcd));
    let get = |path| request(etcd, "GET", path, &[], b"").unwrap();
    let mut idle = Vec::new();
    wait_until("a full port", || {
        idle.push(TcpStream::connect(etcd).unwrap());
        get("/version").status == 429
    });
    assert_eq!(get("/livez").text(), "ok\n");
}
