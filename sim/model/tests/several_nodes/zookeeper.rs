//! Sessions of ZooKeeper's protocol at servers that lag or have no leader (Z1, Z2, Z4).

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join;
use quorate_model::ok;
use quorate_node::zookeeper::client::{ReplyFrame, ZooKeeperFrameClient};
use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT, JuteWriter, opcode};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::restore::interrupt;
use crate::secondary::{REPLICATION, primary, secondary};
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, THREE, Testbed, ip};
use crate::{Checked, ensure};

const PORT: &str = "ports { zookeeper = 2181 }";
const ZNODES: &str = r#"znode_prefix "/" { policy = "write" }"#;
const NO_AUTH: i32 = -102;
const NO_WATCHER: i32 = -121;
pub const EPHEMERAL: i32 = 1;
pub const TIMEOUT: Duration = Duration::from_secs(6);

pub struct Session<'a> {
    testbed: &'a Testbed,
    pub client: ZooKeeperFrameClient,
    pub hello: ConnectHandshake,
    pub events: usize,
}

impl<'a> Session<'a> {
    pub async fn open(testbed: &'a Testbed, server: &str, earlier: Option<&ConnectHandshake>) -> Checked<Session<'a>> {
        let new = ConnectHandshake {
            timeout: TIMEOUT.as_millis() as i32,
            password: vec![0; 16],
            ..ConnectHandshake::default()
        };
        let stream =
            testbed.world.net.connect(SocketAddr::new(ip(server), 2181)).await.map_err(|error| error.to_string())?;
        let (client, hello) = ZooKeeperFrameClient::connect(stream, 0, earlier.unwrap_or(&new))
            .await
            .map_err(|error| error.to_string())?;
        Ok(Session { testbed, client, hello, events: 0 })
    }

    /// `None` if the connection ends.
    async fn next(&mut self) -> Option<ReplyFrame> {
        self.testbed.world.timeout(TIMEOUT * 3, self.client.receive()).await.expect("a connection hangs").ok()
    }

    pub async fn call(
        &mut self,
        opcode: i32,
        fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter,
    ) -> Option<ReplyFrame> {
        self.client.queue(1, opcode, fields);
        self.client.flush().await.ok()?;
        loop {
            match self.next().await? {
                ReplyFrame { xid: EVENT, .. } => self.events += 1,
                reply => return Some(reply),
            }
        }
    }

    pub async fn expect(
        &mut self,
        code: i32,
        opcode: i32,
        fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter,
    ) -> Checked<ReplyFrame> {
        let reply = self.call(opcode, fields).await;
        reply
            .clone()
            .filter(|reply| reply.error == code)
            .ok_or(format!("{opcode} is answered {reply:?}, and not {code}"))
    }

    /// Pings until the connection ends. Responses may come only while the last renewal lasts.
    async fn expect_no_renewal(&mut self) -> Checked {
        let since = self.testbed.now();
        while self.call(opcode::PING, |out| out).await.is_some() {
            let after = self.testbed.now().since(since);
            ensure!(after <= TIMEOUT / 6, "still answers a ping after {after:?}")?;
            self.testbed.sleep(0.25).await;
        }
        Ok(())
    }

    pub async fn log_in(&mut self, token: &str) -> Checked {
        self.expect(0, opcode::AUTH, |out| out.int(0).bytes("digest").bytes(format!("quorate:{token}"))).await.map(drop)
    }

    pub async fn create(&mut self, code: i32, path: &str, flags: i32) -> Checked {
        let open = |out: &mut JuteWriter| _ = out.bytes(path).bytes("").int(1).int(31).bytes("world").bytes("anyone");
        self.expect(code, opcode::CREATE, |out| {
            open(out);
            out.int(flags)
        })
        .await
        .map(drop)
    }
}

pub async fn znodes_at_a_server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN, PORT]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(150)));
    let (admin, mut session) = (t.at(leader), Session::open(t, slow, None).await?);
    let policy = admin.create("/v1/acl/policy", json!({"Name": "changing"})).await?;
    let grant = async |rules: &str| {
        admin.put(&format!("/v1/acl/policy/{policy}"), json!({"Name": "changing", "Rules": rules})).await
    };
    let token = admin.put("/v1/acl/token", json!({"Policies": [{"ID": policy}]})).await?;
    session.log_in(quorate_model::text(&token["SecretID"])).await?;
    for (rules, path, code) in [(ZNODES, "/a", 0), ("", "/b", NO_AUTH), (ZNODES, "/c", 0)] {
        grant(rules).await?;
        session.create(code, path, 0).await?;
        t.sleep(0.5).await;
    }
    grant("").await?;
    t.sleep(0.5).await;
    let before = t.stat(leader, "entries").await?;
    session.create(NO_AUTH, "/d", 0).await?;
    ensure!(t.stat(leader, "entries").await? == before, "a client without rights writes to the log")?;

    // A read shows a write of another server, and only a read that requests a watch sets one.
    grant(ZNODES).await?;
    let mut writer = Session::open(t, leader, None).await?;
    writer.log_in(MANAGEMENT).await?;
    writer.create(0, "/e", 0).await?;
    session.client.queue(1, opcode::GET_DATA, |out| out.bytes("/a").flag(false));
    session.expect(0, opcode::GET_DATA, |out| out.bytes("/e").flag(true)).await?;
    ensure!(session.next().await.is_some_and(|reply| reply.error == 0), "a read lacks an acknowledged write")?;
    for path in ["/a", "/e"] {
        writer.expect(0, opcode::DELETE, |out| out.bytes(path).int(-1)).await?;
    }
    session.expect(0, opcode::SYNC, |out| out.bytes("/")).await?;
    ensure!(session.events == 1, "one watch gives {} events", session.events)?;

    // Whoever may not change an access list does not see its hashes.
    let mut reader = Session::open(t, leader, None).await?;
    reader.log_in(quorate_model::text(&token["SecretID"])).await?;
    writer
        .expect(0, opcode::SET_ACL, |out| {
            out.bytes("/c").int(2).int(1).bytes("world").bytes("anyone").int(31).bytes("digest").bytes("u:hash").int(-1)
        })
        .await?;
    let shown = reader.expect(0, opcode::GET_ACL, |out| out.bytes("/c")).await?.body;
    ensure!(shown.windows(3).any(|text| text == b"u:x"), "an access list is {shown:?}")?;
    session.expect(0, opcode::CLOSE_SESSION, |out| out).await.map(drop)
}

pub async fn sessions_of_zookeeper(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[PORT]).await?;
    let [leader, follower, other] = t.roles().await?;
    let (observer, children) = (t.at(leader), |names: &[&str]| ok(json!({"Children": names})));
    // A session that moves loses its old connection, and keeps its nodes. They are more than one entry removes.
    let mut old = Session::open(t, follower, None).await?;
    old.create(0, "/many", 0).await?;
    for number in 0..1_010 {
        old.client.queue(2, opcode::CREATE, |out| {
            out.bytes(format!("/many/{number}")).bytes("").int(1).int(31).bytes("world").bytes("anyone").int(EPHEMERAL)
        });
    }
    old.client.flush().await.map_err(|error| error.to_string())?;
    for _ in 0..1_010 {
        old.next().await.ok_or("a connection ends")?;
    }
    let (mut session, moved) = (Session::open(t, other, Some(&old.hello)).await?, t.now());
    ensure!(old.next().await.is_none() && t.now().since(moved) < TIMEOUT / 6, "a session has two connections")?;
    for _ in 0..5 {
        t.sleep(2.0).await;
        session.expect(0, opcode::PING, |out| out).await?;
    }

    // A server without a leader responds to no ping, and ends the connection before the session can expire.
    t.cut(&[other], &[leader, follower]);
    let cut = t.now();
    t.sleep(1.5).await;
    let (reply, took) = (session.call(opcode::PING, |out| out).await, t.now().since(cut));
    ensure!(reply.is_none() && took < TIMEOUT * 2 / 3, "without a leader, a ping gets {reply:?} after {took:?}")?;
    observer.stays(2.0, "GET /v1/zookeeper/nodes?path=/many/1009", ok(json!({"Node": {"Kind": "ephemeral"}}))).await?;
    observer.soon(2.0, "GET /v1/zookeeper/nodes?path=/many", children(&[])).await?;
    ensure!(Session::open(t, leader, Some(&old.hello)).await?.hello.timeout == 0, "a session outlives its end")?;

    let (mut silent, opened) = (Session::open(t, leader, None).await?, t.now());
    let (reply, took) = (silent.next().await, t.now().since(opened));
    ensure!(reply.is_none() && (TIMEOUT..TIMEOUT * 7 / 6).contains(&took), "a silent client is dropped after {took:?}")
}

/// Only a client that speaks gets renewals, and a server without a majority stops responding to pings.
pub async fn renewals_of_zookeeper(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[PORT]).await?;
    let [leader, follower, _] = t.roles().await?;
    let (mut silent, mut writer) = (Session::open(t, follower, None).await?, Session::open(t, leader, None).await?);
    silent.create(0, "/own", EPHEMERAL).await?;
    silent.expect(0, opcode::ADD_WATCH, |out| out.bytes("/").int(0)).await?;
    let since = t.now();
    while t.now().since(since) < TIMEOUT * 4 / 3 {
        writer.expect(0, opcode::SET_DATA, |out| out.bytes("/").bytes("").int(-1)).await?;
        t.sleep(0.25).await;
    }
    t.at(leader).soon(0.0, "GET /v1/zookeeper/nodes?path=/own", ok(json!({"Node": null}))).await?;

    // A follower whose connections are reset, and a leader that is cut off.
    for (role, link) in [(1, Link::Reset), (0, Link::Cut)] {
        let server = t.roles().await?[role];
        let mut session = Session::open(t, server, None).await?;
        t.set_links(&[server], &THREE, link);
        t.set_links(&THREE, &[server], link);
        session.expect_no_renewal().await.map_err(|reason| format!("without the others, {server} {reason}"))?;
        t.heal();
        t.sleep(5.0).await;
    }
    Ok(())
}

/// An event does not wait for the next ping.
pub async fn events_between_pings(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[PORT]).await?;
    let mut watcher = Session::open(t, "s1", None).await?;
    t.sleep(2.0).await;
    watcher.expect(0, opcode::GET_DATA, |out| out.bytes("/").flag(true)).await?;
    t.sleep(1.8).await;
    Session::open(t, "s1", None).await?.expect(0, opcode::SET_DATA, |out| out.bytes("/").bytes("").int(-1)).await?;
    let event = t.world.timeout(TIMEOUT / 60, watcher.next()).await.flatten();
    ensure!(event.is_some(), "an event waits")
}

/// kazoo sends no ping while it reads, here for three timeouts.
pub async fn large_reply_on_a_slow_link(t: &Testbed) -> Checked {
    const DATA: usize = 1_000_000;
    t.bootstrap(&["s1"], &[PORT]).await?;
    let mut session = Session::open(t, "s1", None).await?;
    session.expect(0, opcode::SET_DATA, |out| out.bytes("/").bytes("x".repeat(DATA)).int(-1)).await?;
    // The link buffers four such replies.
    t.set_links(&["s1"], &["c1"], Link::Narrow(DATA as u32));
    (0..18).for_each(|xid| session.client.queue(xid, opcode::GET_DATA, |out| out.bytes("/").flag(false)));
    session.client.flush().await.map_err(|error| error.to_string())?;
    for xid in 0..18 {
        ensure!(session.next().await.is_some_and(|reply| reply.error == 0), "reply {xid} is missing")?;
    }
    Ok(())
}

/// A client sets its watches again before its token and its digest. Their nodes change before, between and after these.
pub async fn watches_before_credentials(t: &Testbed) -> Checked {
    const PATHS: [&str; 3] = ["/before", "/between", "/after"];
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, PORT]).await?;
    let (token, _) = t.at("s1").create_token(ZNODES).await?;
    let mut writer = Session::open(t, "s1", None).await?;
    writer.log_in(MANAGEMENT).await?;
    for path in PATHS {
        let digest = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=";
        writer
            .expect(0, opcode::CREATE, |out| {
                out.bytes(path).bytes("").int(1).int(31).bytes("digest").bytes(digest).int(0)
            })
            .await?;
    }
    let mut change =
        async |path: &str| writer.expect(0, opcode::SET_DATA, |out| out.bytes(path).bytes("").int(-1)).await;
    for (secret, events) in [("u:p", 3), ("u:wrong", 0)] {
        let seen = change(PATHS[0]).await?.zxid - 1;
        let mut session = Session::open(t, "s1", None).await?;
        session.expect(0, opcode::SET_WATCHES, |out| out.unsigned(seen).texts(&PATHS).int(0).int(0)).await?;
        session.log_in(&token).await?;
        change(PATHS[1]).await?;
        session.expect(0, opcode::AUTH, |out| out.int(0).bytes("digest").bytes(secret)).await?;
        change(PATHS[2]).await?;
        session.expect(0, opcode::SYNC, |out| out.bytes("/")).await?;
        ensure!(session.events == events, "with {secret}, three watches give {} events", session.events)?;
    }
    Ok(())
}

/// A sealed restore may end all sessions at any moment. So no protocol renews one until the restore is given up (G1.8).
pub async fn renewals_in_a_sealed_restore(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[PORT]).await?;
    let [leader, follower, _] = t.roles().await?;
    let client = t.at(leader);
    let id = client.create("/v1/session/create", json!({"TTL": "60s", "NodeChecks": []})).await?;
    let mut session = Session::open(t, follower, None).await?;
    // The preparation, the beginning, the plan and its access control, one part and the seal.
    interrupt(t, &client.backup().await?, 6).await?;
    let line = format!("PUT /v1/session/renew/{id}");
    let ((response, took), pings) = join(client.timed(&line, Value::Null), session.expect_no_renewal()).await;
    ensure!(response.status == 200 && took > 4.5, "a renewal gets {response:?} after {took} s")?;
    pings.map_err(|reason| format!("{follower} {reason}"))
}

/// A client must learn that it has lost a watch to the down policy.
pub async fn watches_without_the_primary(t: &Testbed) -> Checked {
    let source = primary(t).await?;
    let ((token, _), (reader, _)) = (source.create_token(ZNODES).await?, source.create_token(r#"acl = "read""#).await?);
    secondary(t, &[&REPLICATION.replace(MANAGEMENT, &reader), r#"acl { down_policy = "deny" }"#, PORT]).await?;
    let open = async || {
        let mut session = Session::open(t, "t1", None).await?;
        session.log_in(&token).await.map(|()| session)
    };
    let (mut holder, mut waiter) = (open().await?, open().await?);
    holder.create(0, "/a", EPHEMERAL).await?;
    waiter.expect(0, opcode::GET_DATA, |out| out.bytes("/a").flag(true)).await?;
    t.cut(&["s1"], &["t1"]);
    let cut = t.now();
    while waiter.call(opcode::PING, |out| out).await.is_some() {
        ensure!(t.now().since(cut) < TIMEOUT * 3, "a watch is used up in silence")?;
        t.sleep(1.0).await;
    }
    let reply = open().await?.call(opcode::SET_WATCHES, |out| out.unsigned(0).int(1).bytes("/a").int(0).int(0)).await;
    ensure!(reply.is_none(), "a watch that is not set again gets {reply:?}")
}

/// An open connection follows the default token. A watch that is set again without the permission fires once that is
/// back.
pub async fn rights_of_open_connections(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, PORT]).await?;
    let set_default = async |token: &str| t.at("s1").put("/v1/agent/token/default", json!({"Token": token})).await;
    let (mut session, mut writer) = (Session::open(t, "s1", None).await?, Session::open(t, "s1", None).await?);
    writer.log_in(MANAGEMENT).await?;
    set_default(MANAGEMENT).await?;
    session.create(0, "/a", 0).await?;
    set_default(&t.at("s1").create_token("").await?.0).await?;
    session.create(NO_AUTH, "/b", 0).await?;
    let zxid = writer.expect(0, opcode::SYNC, |out| out.bytes("/")).await?.zxid;
    session.expect(0, opcode::SET_WATCHES, |out| out.unsigned(zxid).int(1).bytes("/a").int(0).int(0)).await?;
    session.expect(NO_WATCHER, opcode::CHECK_WATCHES, |out| out.bytes("/a").int(2)).await?;
    set_default(MANAGEMENT).await?;
    writer.expect(0, opcode::DELETE, |out| out.bytes("/a").int(-1)).await?;
    session.expect(0, opcode::SYNC, |out| out.bytes("/")).await?;
    ensure!(session.events == 1, "a watch gives {} events", session.events)
}

/// An event arrives before the new default token does. The watches of ZooKeeper and of etcd still get it.
pub async fn default_token_at_a_server_that_lags(t: &Testbed) -> Checked {
    let default = |token: &str| format!("acl {{ tokens {{ default = {token:?} }} }}");
    t.bootstrap(&THREE, &[DEFAULT_DENY, PORT, "ports { etcd = 2379 }", &default(MANAGEMENT)]).await?;
    let [leader, _, slow] = t.roles().await?;
    let (mut session, mut writer) = (Session::open(t, slow, None).await?, Session::open(t, leader, None).await?);
    session.expect(0, opcode::GET_DATA, |out| out.bytes("/").flag(true)).await?;
    let (address, body) = (SocketAddr::new(ip(slow), 2379), r#"{"create_request": {"key": "YQ=="}}"#);
    let (mut watch, mut messages) = (t.world.net.connect(address).await.unwrap(), Vec::new());
    let request = format!("POST /v3/watch HTTP/1.1\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    watch.write_all(request.as_bytes()).await.unwrap();
    t.sleep(0.5).await;

    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    writer.expect(0, opcode::SET_DATA, |out| out.bytes("/").bytes("").int(-1)).await?;
    t.at(leader).expect("POST /v3/kv/put", json!({"key": "YQ=="}), ok(json!({}))).await?;
    t.sleep(0.15).await;
    let (token, _) = t.at(leader).create_token(&format!(r#"{ZNODES} etcd_key "a" {{ policy = "read" }}"#)).await?;
    t.reload(slow, &[&default(&token)]).await?;

    t.world.timeout(TIMEOUT / 3, watch.read_to_end(&mut messages)).await;
    session.expect(0, opcode::SYNC, |out| out.bytes("/")).await?;
    let (events, messages) = (session.events, String::from_utf8_lossy(&messages));
    ensure!(events == 1 && messages.contains("events"), "ZooKeeper's watch gets {events} events, and etcd's {messages}")
}
