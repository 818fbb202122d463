//! A session at the source, with its login. It pipelines requests, within a bound on the bytes of their replies.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};
use quorate_node::zookeeper::client::{ReplyFrame, sasl_response};
use quorate_node::zookeeper::wire::{JuteReader, JuteWriter, MalformedFrame, opcode};
use quorate_state::state::zookeeper::{ZnodeStat, ZooKeeperErrorCode, ZooKeeperIdentity, path};

use super::connection::{RequestFrame, ZooKeeperSourceConnection};
use super::window::PipelineWindow;
use crate::cli::migration::{SourceLogin, fatal};
use crate::client::address::Address;
use crate::limits;
use crate::limits::KIB;
use crate::world::World;

/// The longest path whose Stat the importer reads in a `multiRead`. It keeps the request below ZooKeeper's limit of 1 MiB.
const ZOOKEEPER_IMPORT_BATCHED_PATH: usize = KIB;
/// The largest node whose Stat the importer reads in a `multiRead`, which also returns the node's data.
const ZOOKEEPER_IMPORT_BATCHED_DATA: usize = 4 * KIB;

pub const LOG_IN: &str = "Set ZOOKEEPER_DIGEST or ZOOKEEPER_SASL to the user:password of its owner or of the superuser";
const PERSISTENT_RECURSIVE: i32 = 1;

pub struct ZooKeeperSourceSession {
    world: World,
    connection: ZooKeeperSourceConnection,
    unsent: Vec<RequestFrame>,
    /// By opcode.
    windows: BTreeMap<i32, PipelineWindow>,
    xid: i32,
    has_multi_read: bool,
    /// The nodes whose Stats have changed, by the events so far.
    pub changed: BTreeSet<String>,
}

impl ZooKeeperSourceSession {
    pub async fn open(
        world: &World,
        address: &Address,
        logins: &[SourceLogin],
    ) -> anyhow::Result<ZooKeeperSourceSession> {
        let mut session = ZooKeeperSourceSession::connect(world, address, logins).await?;
        session.queue_multi_read([path::ROOT]);
        session.has_multi_read = session.next_reply().await.is_ok_and(|reply| reply.error == 0);
        // A server before 3.6 has closed the connection.
        if session.has_multi_read { Ok(session) } else { ZooKeeperSourceSession::connect(world, address, logins).await }
    }

    async fn connect(
        world: &World,
        address: &Address,
        logins: &[SourceLogin],
    ) -> anyhow::Result<ZooKeeperSourceSession> {
        let connecting =
            async { ZooKeeperSourceConnection::open(world, quorate_node::dial(world, address, None).await?).await };
        let connection = connecting.await.with_context(|| {
            format!(
                "cannot connect to {address}: is it the client port of a ZooKeeper with a quorum, and TLS on at both \
                 ends or none?"
            )
        })?;
        let mut session = ZooKeeperSourceSession {
            world: world.clone(),
            connection,
            unsent: Vec::new(),
            windows: BTreeMap::new(),
            xid: 0,
            has_multi_read: false,
            changed: BTreeSet::new(),
        };
        for login in logins {
            match login {
                SourceLogin::Digest(digest) => {
                    session.queue(opcode::AUTH, |out| out.int(0).bytes(ZooKeeperIdentity::DIGEST).bytes(digest));
                    session.receive("ZOOKEEPER_DIGEST").await?;
                }
                SourceLogin::Password { user, password } => {
                    session.log_in(user, password).await.context("the source refuses the login of ZOOKEEPER_SASL")?;
                }
            }
        }
        Ok(session)
    }

    /// Adds a login that nobody else has, and that ends with the connection.
    pub async fn add_random_digest(&mut self, user: &str) -> anyhow::Result<()> {
        let digest = format!("{user}:{}", self.world.entropy.uuid());
        let code = self.call(opcode::AUTH, |out| out.int(0).bytes(ZooKeeperIdentity::DIGEST).bytes(&digest)).await?;
        ensure!(code == 0, "the source refuses a temporary login with error {code}. {LOG_IN}");
        Ok(())
    }

    async fn log_in(&mut self, user: &str, password: &str) -> anyhow::Result<()> {
        let challenge = self.exchange_sasl(b"").await?;
        let response = sasl_response(&challenge, user, password, self.world.entropy.uuid());
        let (response, proof) = response.context("it does not offer DIGEST-MD5")?;
        ensure!(
            self.exchange_sasl(response.as_bytes()).await? == proof.as_bytes(),
            "it does not know this user and password"
        );
        Ok(())
    }

    async fn exchange_sasl(&mut self, token: &[u8]) -> anyhow::Result<Vec<u8>> {
        self.queue(opcode::SASL, |out| out.bytes(token));
        let reply = self.next_reply().await?;
        ensure!(reply.error == 0, "it answers error {}", reply.error);
        Ok(reply.fields().buffer()?.unwrap_or_default().into())
    }

    /// Watches a subtree. `false` for a server before 3.6, which then closes the connection.
    pub async fn watch(&mut self, root: &str) -> bool {
        self.queue(opcode::ADD_WATCH, |out| out.bytes(root).int(PERSISTENT_RECURSIVE));
        self.next_reply().await.is_ok_and(|reply| reply.error == 0)
    }

    /// The newest zxid of the ensemble. All events up to it precede the reply.
    pub async fn sync(&mut self) -> anyhow::Result<u64> {
        self.queue(opcode::SYNC, |out| out.bytes(path::ROOT));
        Ok(self.expect(path::ROOT).await?.zxid)
    }

    /// Sends one kind of read for many nodes, each given by its path and the expected size of its reply. `None` for a
    /// node that does not exist.
    pub async fn read_all(&mut self, code: i32, nodes: &[(&str, usize)]) -> anyhow::Result<Vec<Option<ReplyFrame>>> {
        let mut window = self.windows.remove(&code).unwrap_or_default();
        let mut waiting = nodes.iter().peekable();
        let mut replies = Vec::new();
        for (path, _) in nodes {
            while let Some((next, _)) = waiting.next_if(|(_, expected)| window.admit(*expected)) {
                self.queue(
                    code,
                    |out| if code == opcode::GET_ACL { out.bytes(next) } else { out.bytes(next).flag(false) },
                );
            }
            let reply = self.receive(path).await?;
            window.release(reply.as_ref().map_or(0, |reply| reply.body.len()));
            replies.push(reply);
        }
        self.windows.insert(code, window);
        Ok(replies)
    }

    /// The current Stats of a window of nodes, each given by its path and the last known length of its data.
    ///
    /// A request costs ZooKeeper far more than a lookup, so small nodes share one `multiRead`. That can only return a Stat
    /// together with the data, so each large node gets an `exists`.
    pub async fn stats(&mut self, nodes: &[(&str, usize)]) -> anyhow::Result<Vec<Option<ZnodeStat>>> {
        let (batched, single): (Vec<_>, Vec<_>) = nodes.iter().copied().enumerate().partition(|(_, (path, length))| {
            self.has_multi_read
                && path.len() <= ZOOKEEPER_IMPORT_BATCHED_PATH
                && *length <= ZOOKEEPER_IMPORT_BATCHED_DATA
        });
        let mut stats = vec![None; nodes.len()];
        if let Some((_, (first, _))) = batched.first() {
            self.queue_multi_read(batched.iter().map(|(_, (path, _))| *path));
            let reply = self.expect(first).await?;
            let mut results = reply.fields();
            for (index, (path, _)) in batched {
                stats[index] = if_exists(path, next_result(&mut results)?)?;
            }
        }
        single.iter().for_each(|(_, (path, _))| self.queue(opcode::EXISTS, |out| out.bytes(path).flag(false)));
        for (index, (path, _)) in single {
            stats[index] = self.receive(path).await?.map(|reply| reply.fields().stat()).transpose()?;
        }
        Ok(stats)
    }

    fn queue_multi_read<'a>(&mut self, paths: impl IntoIterator<Item = &'a str>) {
        self.queue(opcode::MULTI_READ, |out| {
            for path in paths {
                out.int(opcode::GET_DATA).flag(false).int(-1).bytes(path).flag(false);
            }
            out.int(-1).flag(true).int(-1)
        });
    }

    pub fn queue(&mut self, opcode: i32, fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) {
        // Wrap around to 1, because negative xids have special meanings.
        self.xid = self.xid % i32::MAX + 1;
        let mut out = JuteWriter::default();
        fields(&mut out);
        self.unsent.push(RequestFrame { xid: self.xid, opcode, fields: out.0 });
    }

    /// Sends one request, and returns its error code.
    pub async fn call(
        &mut self,
        opcode: i32,
        fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter,
    ) -> anyhow::Result<i32> {
        self.queue(opcode, fields);
        self.next_code(opcode).await
    }

    /// The error code of the next reply, whose request had this opcode.
    pub async fn next_code(&mut self, request: i32) -> anyhow::Result<i32> {
        let reply = self.next_reply().await?;
        if request != opcode::MULTI || reply.error != 0 {
            return Ok(reply.error);
        }
        // If a `multi` fails, all its results are errors. Those before the cause have the code 0.
        let mut results = reply.fields();
        while let (opcode::ERROR, false, _) = (results.int()?, results.flag()?, results.int()?) {
            let code = results.int()?;
            if code != 0 {
                return Ok(code);
            }
        }
        Ok(0)
    }

    /// The next reply, which is about `path`. `None` if there is no such node.
    pub async fn receive(&mut self, path: &str) -> anyhow::Result<Option<ReplyFrame>> {
        let reply = self.next_reply().await?;
        if_exists(path, if reply.error == 0 { Ok(reply) } else { Err(reply.error) })
    }

    /// [`ZooKeeperSourceSession::receive`] for a node that must exist.
    pub async fn expect(&mut self, path: &str) -> anyhow::Result<ReplyFrame> {
        let reply = self.next_reply().await?;
        check_code(path, reply.error).map(|()| reply)
    }

    pub async fn close(mut self) {
        self.queue(opcode::CLOSE_SESSION, |out| out);
        let (world, xid) = (self.world.clone(), self.xid);
        // After a failure, other replies can come first.
        let closed = async { while self.next_reply().await.is_ok_and(|reply| reply.xid != xid) {} };
        // Otherwise the session expires.
        let _ = world.timeout(limits::IMPORT_RETRY, closed).await;
    }

    async fn next_reply(&mut self) -> anyhow::Result<ReplyFrame> {
        let exchange = self.connection.exchange(std::mem::take(&mut self.unsent));
        let received = self.world.timeout(limits::IMPORT_TIMEOUT, exchange).await;
        let (reply, changed) =
            received.context("the source does not answer")?.context("the connection to the source has failed")?;
        self.changed.extend(changed);
        Ok(reply)
    }
}

/// The Stat or the error code of the next `getData` in the reply to a `multiRead`.
fn next_result(fields: &mut JuteReader<'_>) -> Result<Result<ZnodeStat, i32>, MalformedFrame> {
    match (fields.int()?, fields.flag()?, fields.int()?) {
        (opcode::GET_DATA, false, _) => fields.buffer().and_then(|_data| fields.stat()).map(Ok),
        (opcode::ERROR, false, _) => fields.int().map(Err),
        _ => Err(MalformedFrame),
    }
}

/// Fails unless an operation has succeeded.
pub fn check_code(path: &str, code: i32) -> anyhow::Result<()> {
    if_exists(path, if code == 0 { Ok(()) } else { Err(code) })?
        .with_context(|| format!("the source lacks {path:?} or its parent"))
}

/// Interprets the error code of an operation. `None` if there is no such node.
fn if_exists<T>(path: &str, result: Result<T, i32>) -> anyhow::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(code) if code == ZooKeeperErrorCode::NoNode as i32 => Ok(None),
        Err(code) if code == ZooKeeperErrorCode::NoAuth as i32 => {
            Err(fatal(format!("the source denies access to {path:?}. {LOG_IN}")))
        }
        Err(code) => bail!("the source answers error {code} for {path:?}"),
    }
}
