//! A cluster whose agents share a key: strangers get no access, and the key is replaced while clients work.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use base64::Engine;
use bytes::Bytes;
use quorate::world::{World, real};
use quorate_network::rpc::{OperatorTls, RpcClient, RpcIdentity};
use quorate_world::tls::{Credential, Files};
use uuid::Uuid;

use crate::support::cluster::{Ports, get, local, put};
use crate::support::witness::Witness;
use crate::support::{Agent, Cluster, program, stdout, wait_until};

const KEY: &str = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";
const OTHER: &str = "WbL6oaTPom+7RG7Q/INbJWKy09OLar/Hf2SuOAdoQE4=";

/// What an operator sees of the cluster. A stranger must not change any of it. The digest of the state is no part of it,
/// because the servers themselves write their coordinates.
fn seen(cluster: &Cluster) -> (Vec<String>, usize, Vec<String>) {
    let members = stdout(&cluster[0].run(&["members"]));
    let lists = ["kv/?recurse", "catalog/nodes", "catalog/services", "health/state/any", "session/list", "query"];
    let lists = lists.map(|list| {
        let response = cluster[0].get(&format!("/v1/{list}"));
        assert_eq!(response.status, 200, "{list}");
        format!("{list}: {}", response.text())
    });
    (cluster.peers(), members.lines().count(), lists.into())
}

/// Sends all kinds of calls and streams to each port, with this key or none.
fn say_everything(ports: &[SocketAddr], key: Option<&[u8]>) {
    let talk = |world: World| async move {
        let identity = RpcIdentity::new(Uuid::from_u128(7));
        if let Some(key) = key {
            identity.authenticator.change(&world, |rules| rules.keys = vec![Credential::of_secret(key)]).unwrap();
        }
        for &port in ports {
            for kind in 0..=u8::MAX {
                // After an error, a client pauses before its next attempt. So each call gets a new client.
                let client = RpcClient::new(&world, &identity, port, None);
                let body = Bytes::from(vec![1; usize::from(kind)]);
                let refused = client.call(kind, body, Duration::from_secs(60)).await.unwrap_err();
                assert!(refused.nothing_was_done(), "{port} {kind}: {refused}");
                if kind % 16 == 0 {
                    assert!(RpcClient::new(&world, &identity, port, None).stream(kind).await.is_err(), "{port} {kind}");
                }
            }
        }
    };
    real::block_on(talk).unwrap();
}

#[test]
fn without_the_key_nothing_is_read_written_joined_or_stopped() {
    let mut cluster = Cluster::bootstrap_with(&[&format!("-encrypt={KEY}")]);
    assert!(put(cluster.http(0), "k", "1"));
    // The leader and the server itself both register a server. They have finished when its version is in both rows.
    wait_until("all servers to be in the catalog", || {
        let servers = cluster[0].get("/v1/health/service/consul?passing").json();
        let complete = |row: &&serde_json::Value| {
            row["Node"]["Meta"]["consul-version"].is_string() && row["Service"]["Meta"]["version"].is_string()
        };
        servers.as_array().unwrap().iter().filter(complete).count() == 3
    });
    let before = seen(&cluster);
    let ports: Vec<SocketAddr> = cluster.ports.iter().flat_map(|ports| [ports.server, ports.lan].map(local)).collect();

    say_everything(&ports[..2], None);
    say_everything(&ports[..2], Some(b"another key"));

    // Any bytes: none, the beginning of TLS, HTTP, and an endless stream.
    let endless = vec![0x16; 1 << 20];
    for port in &ports {
        for bytes in [&b""[..], b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", b"GET / HTTP/1.1\r\n\r\n", &endless] {
            let mut stream = TcpStream::connect(port).unwrap();
            stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
            let _ = stream.write_all(bytes);
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let mut said = Vec::new();
            let _ = stream.read_to_end(&mut said);
            assert!(said.len() < 64, "{port} says {} bytes to a stranger", said.len());
        }
    }
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for Ports { lan, .. } in &cluster.ports {
        for len in 0..1400 {
            let datagram: Vec<u8> = (0..len).map(|at| (at * 7 + len) as u8).collect();
            socket.send_to(&datagram, local(*lan)).unwrap();
        }
    }

    // Whole agents: one without a key, and one with another key.
    let strangers = Cluster::new(0, &[&cluster.join(), "-retry-max=2"]);
    for (name, flags) in [("open", &[][..]), ("other", &[&*format!("-encrypt={OTHER}")])] {
        let mut agent = strangers.spawn(name, flags);
        assert_eq!(agent.wait(), Some(1), "it gives up");
        let log = agent.log();
        assert!(log.contains("encrypt"), "it says what it lacks: {log}");
    }
    assert!(cluster[0].log().contains("refused a connection from a node"), "the log mentions strangers");
    assert_eq!(seen(&cluster), before);

    // A member that was away joins again.
    cluster.kill(1);
    cluster.start(1);
    cluster.wait_for_leader();
    assert!(put(cluster.http(1), "k", "2"));
}

#[test]
fn the_key_is_replaced_while_everybody_works() {
    let mut cluster = Cluster::bootstrap_with(&[&format!("-encrypt={KEY}")]);
    let host = cluster.host("web1", &[]);
    // One server is away until the end of the replacement.
    let away = cluster.follower();
    cluster.kill(away);
    wait_until("its absence to be seen", || stdout(&host.run(&["members", "-status=failed"])).lines().count() == 2);
    let mut alive = cluster.all();
    alive.push(host.http);
    let witness = Witness::start(alive, 4);
    witness.wait_for(100);
    let keyring = |agent: &Agent, flag: &str| {
        let done = agent.run(&["keyring", flag]);
        assert!(done.status.success(), "{flag}: {}", String::from_utf8_lossy(&done.stderr));
        stdout(&done)
    };
    keyring(&host, &format!("-install={OTHER}"));
    witness.wait_for(100);
    keyring(&host, &format!("-use={OTHER}"));
    witness.wait_for(100);
    // It knows only the old key, and learns the new one from the others.
    cluster.start(away);
    cluster.wait_for_leader();
    wait_until("the one that was away to have both keys", || {
        let listed = host.run(&["keyring", "-list", "-local-only"]);
        let listed = stdout(&listed);
        listed.contains(&format!("{OTHER} [4/4]")) && listed.contains(&format!("{KEY} [4/4]"))
    });
    keyring(&host, &format!("-remove={KEY}"));
    let listed = keyring(&host, "-list");
    assert!(listed.contains(&format!("{OTHER} [4/4]")) && !listed.contains(KEY), "{listed}");
    // Longer than old connections may continue.
    thread::sleep(quorate_cluster::limits::OLD_KEY_GRACE + Duration::from_secs(2));
    witness.wait_for(200);
    let seen = witness.finish();
    assert!(seen.contains(" 0 of unknown outcome"), "no answer was lost: {seen}");
    cluster.wait_for_one_truth();

    // The stored keys count more than the key in the configuration.
    cluster.kill(away);
    cluster.start(away);
    cluster.wait_for_leader();
    assert!(put(cluster.http(away), "k", "1"));
    let file = std::fs::metadata(cluster.data(away).join("keyring")).unwrap();
    assert_eq!(std::os::unix::fs::PermissionsExt::mode(&file.permissions()) & 0o077, 0, "nobody else reads it");
}

/// Runs `quorate tls …` in a directory.
fn tls(dir: &Path, args: &[&str]) {
    let made = Command::new(program()).current_dir(dir).arg("tls").args(args).output().unwrap();
    assert!(made.status.success(), "{args:?}: {}", String::from_utf8_lossy(&made.stderr));
}

#[test]
fn with_certificates_of_ones_own_only_servers_act_as_servers() {
    let dir = tempfile::tempdir().unwrap();
    for args in [&["ca", "create"][..], &["cert", "create", "-server"], &["cert", "create", "-client"]] {
        tls(dir.path(), args);
    }
    let shows = |kind: &str| {
        let file = |end: &str| dir.path().join(format!("dc1-{kind}-consul-0{end}.pem")).display().to_string();
        format!(r#"-hcl=cert_file = "{}" key_file = "{}""#, file(""), file("-key"))
    };
    let verify = format!(
        r#"-hcl=ca_file = "{}" verify_incoming = true verify_outgoing = true verify_server_hostname = true"#,
        dir.path().join("consul-agent-ca.pem").display()
    );
    let mut cluster = Cluster::bootstrap_with(&[&verify, &shows("server"), &format!("-encrypt={KEY}")]);
    let host = cluster.host("web1", &[&shows("client")]);
    assert!(put(host.http, "k", "1") && put(cluster.http(0), "k", "2"));
    assert_eq!(get(host.http, "k").as_deref(), Some("2"));

    // The datacenter's key gives access to gossip, but not to the servers' port.
    let port = local(cluster.ports[0].server);
    say_everything(&[port], Some(&base64::engine::general_purpose::STANDARD.decode(KEY).unwrap()));

    // A peer with the certificate of a client agent may connect, but not act as a server.
    let files = Files {
        ca_file: Some(dir.path().join("consul-agent-ca.pem")),
        cert_file: Some(dir.path().join("dc1-client-consul-0.pem")),
        key_file: Some(dir.path().join("dc1-client-consul-0-key.pem")),
        ..Files::default()
    };
    let talk = |world: World| async move {
        let identity = RpcIdentity::new(Uuid::from_u128(7));
        let certificates = files.read(&world).await.unwrap();
        let operator_tls = OperatorTls {
            certificates,
            verify_incoming: true,
            verify_outgoing: true,
            server_name: None,
            keyed_clients: false,
        };
        identity.authenticator.change(&world, |rules| rules.operator_tls = Some(operator_tls)).unwrap();
        for kind in 0..64 {
            let client = RpcClient::new(&world, &identity, port, None);
            let refused = client.call(kind, Bytes::new(), Duration::from_secs(60)).await.unwrap_err();
            assert!(refused.to_string().contains("only a peer with the certificate of a server"), "{kind}: {refused}");
        }
    };
    real::block_on(talk).unwrap();

    // The certificates are renewed while clients work.
    let witness = Witness::start(cluster.all(), 2);
    witness.wait_for(50);
    tls(dir.path(), &["cert", "create", "-server"]);
    for end in ["", "-key"] {
        let file = |number| dir.path().join(format!("dc1-server-consul-{number}{end}.pem"));
        std::fs::rename(file(1), file(0)).unwrap();
    }
    for agent in cluster.agents.values() {
        assert!(agent.run(&["reload"]).status.success(), "{}", agent.log());
    }
    witness.wait_for(100);
    witness.finish();
    let killed = cluster.follower();
    cluster.kill(killed);
    cluster.start(killed);
    cluster.wait_for_leader();
    cluster.wait_for_one_truth();
}
