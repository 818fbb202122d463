//! A session of a client, with one connection at a time. It knows until when it cannot expire.

use std::collections::VecDeque;
use std::time::Duration;

use quorate::zookeeper::client::{self, ReplyFrame};
use quorate::zookeeper::wire::{ConnectHandshake, JuteWriter};

use super::{ZooKeeperWorkload, servers};
use crate::trace;
use crate::workload::WorkloadClient;

/// The shortest timeout that a server grants.
pub const TIMEOUT: Duration = Duration::from_secs(4);

/// The connection is of no use any more.
pub struct BrokenConnection;

pub struct Session<'a> {
    pub run: &'a ZooKeeperWorkload,
    hello: ConnectHandshake,
    /// That of the last reply.
    zxid: u64,
    began: Duration,
    /// Until then it cannot expire.
    pub safe_until: Duration,
}

pub struct Connection {
    socket: client::ZooKeeperFrameClient,
    /// When each request without a reply was sent.
    open: VecDeque<Duration>,
}

pub enum Connected {
    Yes(Connection),
    Expired,
}

impl<'a> Session<'a> {
    pub fn new(run: &'a ZooKeeperWorkload) -> Session<'a> {
        let hello = ConnectHandshake {
            timeout: TIMEOUT.as_millis() as i32,
            password: vec![0; 16],
            ..ConnectHandshake::default()
        };
        Session { run, hello, zxid: 0, began: trace::now(), safe_until: Duration::ZERO }
    }

    pub fn id(&self) -> i64 {
        self.hello.session
    }

    /// Opens or resumes the session at any server.
    pub async fn connect(&mut self, client: &mut WorkloadClient) -> Result<Connected, BrokenConnection> {
        let (server, sent) = (*client.rng.pick(&servers(client)), trace::now());
        let connecting = async {
            client::ZooKeeperFrameClient::connect(client.world.net.connect(server).await?, self.zxid, &self.hello).await
        };
        let Some(Ok((socket, hello))) = client.world.timeout(TIMEOUT / 3, connecting).await else {
            client.pause(20, 200).await;
            return Err(BrokenConnection);
        };
        // A timeout of 0 is how ZooKeeper says that the session has expired.
        if hello.timeout == 0 {
            if trace::now() < self.safe_until && !client.shared.restored_since(self.began) {
                report(client, "Z3", format!("its session has expired, and was to live until {:?}", self.safe_until));
            }
            return Ok(Connected::Expired);
        }
        self.hello = hello;
        self.hear(sent);
        Ok(Connected::Yes(Connection { socket, open: VecDeque::new() }))
    }

    /// A session lives for T after a request with a reply was sent, on clocks that can differ by 2 % (Z3). That covers the
    /// 2T/3 for which a client relies on a reply that has taken up to T/7 (Z4).
    fn hear(&mut self, sent: Duration) {
        self.safe_until = self.safe_until.max(sent + TIMEOUT.mul_f64(0.98));
    }

    /// The next reply.
    pub async fn receive(
        &mut self,
        client: &WorkloadClient,
        connection: &mut Connection,
    ) -> Result<ReplyFrame, BrokenConnection> {
        let receiving = async {
            connection.socket.flush().await?;
            connection.socket.receive().await
        };
        let Some(Ok(reply)) = client.world.timeout(TIMEOUT * 2 / 3, receiving).await else {
            return Err(BrokenConnection);
        };
        self.zxid = reply.zxid;
        self.hear(connection.open.pop_front().ok_or(BrokenConnection)?);
        Ok(reply)
    }
}

impl Connection {
    pub fn send(&mut self, opcode: i32, fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) {
        self.open.push_back(trace::now());
        self.socket.queue(1, opcode, fields);
    }
}

pub fn report(client: &WorkloadClient, guarantee: &'static str, sentence: String) {
    client.shared.contradict(guarantee, format!("{}: {sentence}", client.player));
}
