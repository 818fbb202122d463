//! A client that pipelines generated requests, moves its session between servers, and records all that it gets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::world::World;
use quorate_node::zookeeper::client::ZooKeeperFrameClient;
use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT};

use super::{Login, Request, SessionConnection, TIMEOUT, wire};
use crate::choose::Choose;
use crate::generator::RequestGenerator;
use crate::history::ModelHistory;

/// Long enough to show that events do not wait for a request, and too short for a server to hold them back.
const LONG_PAUSE: Duration = Duration::from_millis(650);

/// It then resumes its session at another server, while its writes can still be under way.
const REPLY_TIMEOUT: Duration = Duration::from_millis(1_200);

pub struct ZooKeeperClient {
    world: World,
    generator: Arc<RequestGenerator>,
    history: Arc<ModelHistory>,
    session: Option<Session>,
}

#[derive(Clone)]
struct Session {
    hello: ConnectHandshake,
    login: Login,
    /// See [`SessionConnection::generation`].
    generation: u64,
    /// The newest one of a reply.
    zxid: u64,
}

struct Connection {
    socket: ZooKeeperFrameClient,
    session: Session,
    /// Its number in the history.
    visit: usize,
    sent: i32,
    completed: i32,
}

impl Choose for ZooKeeperClient {
    fn below(&self, bound: u64) -> u64 {
        self.world.entropy.below(bound)
    }
}

impl ZooKeeperClient {
    pub fn new(world: World, generator: Arc<RequestGenerator>, history: Arc<ModelHistory>) -> ZooKeeperClient {
        ZooKeeperClient { world, generator, history, session: None }
    }

    /// Uses one connection to one of these servers, for a while or as long as it `goes_on`. Between its requests it
    /// listens for up to `pause`.
    pub async fn visit(&mut self, servers: &[SocketAddr], pause: Duration, mut goes_on: impl FnMut() -> bool) {
        let known = self.session.take().filter(|_| self.chance(85));
        if let Some(session) = known.clone().filter(|_| self.chance(15)) {
            self.intrude(session, servers).await;
        }
        // A handshake without a response may have counted, so the client gives up its session then.
        let session = known.unwrap_or_else(|| self.new_session());
        let Some(mut connection) =
            self.connect(Session { generation: session.generation + 1, ..session }, servers).await
        else {
            return self.world.sleep(LONG_PAUSE).await;
        };
        let mut requests = self.initial_requests(&connection.session);
        let is_open = loop {
            let is_last = !goes_on() || self.chance(3);
            let closes = is_last && self.chance(25);
            requests.extend(closes.then_some(Request::Close));
            // Some clients leave without their replies.
            let awaits = !is_last || self.chance(60);
            if self.exchange(&mut connection, requests, awaits).await.is_none() {
                self.history.broken(connection.visit);
                break self.chance(90);
            } else if is_last {
                break !closes;
            }
            let pause = if self.chance(2) { LONG_PAUSE } else { pause.mul_f64(self.below(100) as f64 / 100.0) };
            self.world.timeout(pause, self.listen(&mut connection, |_| false)).await;
            // A long burst exhausts the budgets of a run with small limits.
            let count = if self.below(300) == 0 { 200 } else { self.pick(&[1, 1, 1, 2, 3, 8]) };
            requests = (0..count).map(|_| self.generator.draw_zookeeper(&*self.world.entropy)).collect();
        };
        self.session = is_open.then_some(connection.session);
    }

    fn new_session(&self) -> Session {
        let hello = ConnectHandshake {
            timeout: TIMEOUT.as_millis() as i32,
            password: vec![0; 16],
            ..ConnectHandshake::default()
        };
        Session { hello, login: self.generator.draw_login(&*self.world.entropy), generation: 0, zxid: 0 }
    }

    /// Nobody gets a session with a wrong password, or with a zxid that no server has.
    async fn intrude(&self, mut stranger: Session, servers: &[SocketAddr]) {
        match self.below(4) {
            0 => stranger.hello.password[0] ^= 1,
            1 => stranger.zxid = 1 << 62,
            2 => (stranger.hello.session, stranger.zxid) = (0, 1 << 62),
            _ => stranger.hello.session ^= 1 << 40,
        }
        self.connect(Session { generation: 0, ..stranger }, servers).await;
    }

    /// `None` if it gets no session.
    async fn connect(&self, mut session: Session, servers: &[SocketAddr]) -> Option<Connection> {
        let (began, server) = (self.history.instant(), self.pick(servers));
        let connecting = async {
            ZooKeeperFrameClient::connect(self.world.net.connect(server).await?, session.zxid, &session.hello).await
        };
        let (socket, hello) = self.world.timeout(TIMEOUT, connecting).await?.ok()?;
        let is_expired = hello.timeout == 0;
        let visit = self.history.visited(SessionConnection {
            session: if is_expired { session.hello.session } else { hello.session },
            generation: session.generation,
            login: session.login.clone(),
            is_expired,
            began,
            connected: self.history.instant(),
            requests: Vec::new(),
            frames: Vec::new(),
            broken: None,
        })?;
        session.hello = hello;
        (!is_expired).then_some(Connection { socket, session, visit, sent: 0, completed: 0 })
    }

    /// Some clients repeat their credentials before their watches, and others after them.
    fn initial_requests(&self, session: &Session) -> Vec<Request> {
        let mut requests = Vec::from_iter(session.login.secrets().map(|(secret, _)| Request::Auth(secret)));
        if session.generation > 1 {
            let watches = self.generator.draw_resumed_watches(&*self.world.entropy);
            let position = self.pick(&[0, requests.len()]);
            requests.insert(position, Request::SetWatches { seen: session.zxid.cast_signed(), watches });
        }
        requests.push(Request::Sync);
        requests
    }

    /// Sends all requests at once. `None` if the connection breaks.
    async fn exchange(&self, connection: &mut Connection, requests: Vec<Request>, awaits: bool) -> Option<()> {
        for request in requests {
            let (opcode, fields) = request.encode();
            connection.socket.queue(connection.sent, opcode, |out| fields.iter().fold(out, wire::write));
            connection.sent += 1;
            self.history.requested(connection.visit, request);
        }
        let exchanging = async {
            connection.socket.flush().await.ok()?;
            self.listen(connection, |connection| !awaits || connection.completed == connection.sent).await
        };
        self.world.timeout(REPLY_TIMEOUT, exchanging).await.flatten()
    }

    /// Records replies and events. `None` if the connection breaks first.
    async fn listen(&self, connection: &mut Connection, is_done: impl Fn(&Connection) -> bool) -> Option<()> {
        while !is_done(connection) {
            let frame = connection.socket.receive().await.ok()?;
            if frame.xid != EVENT {
                connection.completed += 1;
                connection.session.zxid = connection.session.zxid.max(frame.zxid);
            }
            self.history.heard(connection.visit, frame);
        }
        Some(())
    }
}
