//! A session without watches.

use std::net::SocketAddr;

use quorate_node::zookeeper::client::{ReplyFrame, ZooKeeperFrameClient};
use quorate_node::zookeeper::wire::ConnectHandshake;

use crate::serial::Serial;
use crate::zookeeper::wire::{self, Field};
use crate::zookeeper::{Request, TIMEOUT};

pub struct Session {
    pub hello: ConnectHandshake,
    /// `None` while it is away.
    pub connection: Option<ZooKeeperFrameClient>,
}

impl Session {
    pub fn new() -> Session {
        let hello = ConnectHandshake {
            timeout: TIMEOUT.as_millis() as i32,
            password: vec![0; 16],
            ..ConnectHandshake::default()
        };
        Session { hello, connection: None }
    }

    /// Logs in with all permissions. Returns whether the server knows the session, or `None` if the connection breaks.
    pub async fn connect(&mut self, s: &Serial, server: SocketAddr) -> Option<bool> {
        let connecting =
            async { ZooKeeperFrameClient::connect(s.world.net.connect(server).await?, 0, &self.hello).await };
        let (connection, hello) = s.world.timeout(TIMEOUT, connecting).await?.ok()?;
        if hello.timeout == 0 {
            return Some(false);
        }
        (self.hello, self.connection) = (hello, Some(connection));
        let Some(secret) = &s.setup.management else { return Some(true) };
        let reply = self.call(s, Request::Auth(format!("quorate:{secret}")).encode()).await?;
        (reply.error == 0).then_some(true)
    }

    pub async fn call(&mut self, s: &Serial, (opcode, fields): (i32, Vec<Field>)) -> Option<ReplyFrame> {
        let connection = self.connection.as_mut()?;
        connection.queue(1, opcode, |out| fields.iter().fold(out, wire::write));
        let exchanging = async {
            connection.flush().await?;
            connection.receive().await
        };
        s.world.timeout(TIMEOUT, exchanging).await?.ok()
    }
}
