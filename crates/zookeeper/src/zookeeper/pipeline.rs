//! Executes the requests of one connection in their order, and sends replies and events (Z1, Z2).
//!
//! Consecutive writes share an entry, and the reads that wait share a round. Nothing else writes to the connection. So
//! events wait while a request is under way, and each reply follows the events up to its zxid.

mod login;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use futures_util::StreamExt;
use tokio::io::{AsyncWrite, AsyncWriteExt, WriteHalf};
use tokio::sync::{mpsc, watch};

use super::ZooKeeperService;
use super::chunked::LongReply;
use super::metrics::{ConnectionEndReason, OutstandingRequest};
use super::registry::ConnectionStats;
use super::replies::{self, ReplyTo};
use super::requests::{ZooKeeperRequest, ZooKeeperRequestBody};
use super::sasl::SaslChallenge;
use super::wire::{JuteWriter, opcode};
use crate::budget::{self, BudgetAccount, BudgetPermit, BudgetResource};
use crate::config::ZooKeeperUser;
use crate::context::AuditedRequest;
use crate::error::Error;
use crate::limits;
use crate::serve::{ImplicitToken, view};
use crate::state::zookeeper::{self, ZnodeOp, ZooKeeperErrorCode, ZooKeeperIdentity};
use crate::store::Caller;
use crate::store::zookeeper::{ConnectionLease, ResumedWatches, ZnodeRead, ZnodeReadKind, ZooKeeperSession};
use crate::world::{BoxStream, Instant, World};

/// Watches of an earlier connection that are set again before other tasks run.
const ZOOKEEPER_RESUMED_AT_ONCE: usize = 500;

/// A request that waits for its turn.
pub(super) struct QueuedRequest {
    request: ZooKeeperRequest,
    /// The length of its frame.
    pub bytes: usize,
    /// The last request of those that arrived together holds the memory of all.
    pub permit: BudgetPermit,
    outstanding: OutstandingRequest,
}

impl QueuedRequest {
    pub fn new(service: &ZooKeeperService, request: ZooKeeperRequest, bytes: usize, arrived: Instant) -> QueuedRequest {
        QueuedRequest {
            request,
            bytes,
            permit: BudgetPermit::default(),
            outstanding: service.counters.receive(arrived),
        }
    }
}

/// A request under way. If the connection ends first, the audit log says that its outcome is unknown.
struct InFlightRequest {
    xid: i32,
    opcode: i32,
    audited: Option<AuditedRequest>,
    outstanding: OutstandingRequest,
    _permit: BudgetPermit,
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        self.audited.take().into_iter().for_each(|audited| audited.end(500));
    }
}

/// The frames that are not sent yet.
pub(super) struct FrameOutput<'a> {
    world: &'a World,
    socket: WriteHalf<BoxStream>,
    lease: &'a ConnectionLease,
    stats: &'a ConnectionStats,
    pub frames: JuteWriter,
    permits: Vec<BudgetPermit>,
    /// Whether the client has closed its end.
    is_closed: bool,
}

impl<'a> FrameOutput<'a> {
    pub fn new(
        world: &'a World,
        socket: WriteHalf<BoxStream>,
        lease: &'a ConnectionLease,
        stats: &'a ConnectionStats,
    ) -> FrameOutput<'a> {
        FrameOutput {
            world,
            socket,
            lease,
            stats,
            frames: JuteWriter::default(),
            permits: Vec::new(),
            is_closed: false,
        }
    }

    /// Drops the frames for a client that has left. Its remaining requests, such as closeSession, are still executed.
    async fn flush(&mut self) -> Result<(), ConnectionEndReason> {
        if !self.is_closed {
            match self.send().await {
                Err(ConnectionEndReason::ByClient) => self.is_closed = true,
                sent => sent?,
            }
        }
        self.frames.0.clear();
        self.frames.0.shrink_to(limits::ZOOKEEPER_READ);
        self.permits.clear();
        Ok(())
    }

    /// Writes the frames, but hands no byte to the socket without a valid lease (Z4). The lease is this server's
    /// assurance that the session is still alive.
    async fn send(&mut self) -> Result<(), ConnectionEndReason> {
        let mut unsent = &self.frames.0[..];
        while !unsent.is_empty() {
            self.lease.valid().await;
            let mut was_full = false;
            // The lease can end while the socket is full, so each poll checks it. `None` makes the loop wait for it.
            let write = poll_fn(|cx| match self.lease.is_valid() {
                true => {
                    let written = Pin::new(&mut self.socket).poll_write(cx, unsent);
                    was_full |= written.is_pending();
                    written.map(Some)
                }
                false => Poll::Ready(None),
            });
            match self
                .world
                .timeout(limits::IDLE_TIMEOUT, write)
                .await
                .ok_or(ConnectionEndReason::Silent)?
                .transpose()?
            {
                Some(0) => return Err(ConnectionEndReason::ByClient),
                Some(written) => {
                    unsent = &unsent[written..];
                    // A client that makes room in a full socket is alive, although kazoo sends no ping while it reads.
                    if was_full {
                        self.lease.hear(self.world.clock.now());
                    }
                }
                None => {}
            }
        }
        if !self.frames.0.is_empty() {
            self.world
                .timeout(limits::IDLE_TIMEOUT, self.socket.flush())
                .await
                .ok_or(ConnectionEndReason::Silent)??;
        }
        Ok(())
    }

    async fn flush_if_full(&mut self) -> Result<(), ConnectionEndReason> {
        if self.frames.0.len() < limits::ZOOKEEPER_WRITE { Ok(()) } else { self.flush().await }
    }

    /// Charges the memory for a reply. Before it waits for that, it sends the earlier replies, which frees theirs.
    async fn reserve(&mut self, account: &BudgetAccount, size: usize) -> Result<(), ConnectionEndReason> {
        let permit = match account.try_acquire(BudgetResource::Responses, size) {
            Some(permit) => permit,
            None => {
                self.flush().await?;
                account.acquire(BudgetResource::Responses, size).await?
            }
        };
        self.permits.push(permit);
        self.frames.0.reserve(size);
        Ok(())
    }
}

pub(super) struct RequestPipeline<'a> {
    service: &'a ZooKeeperService,
    session: ZooKeeperSession,
    output: FrameOutput<'a>,
    queue: VecDeque<QueuedRequest>,
    /// The number of requests at the head of the queue that had arrived when the last write or round began. A *round*
    /// brings this server up to date with the leader, as a write does. So these requests need no other round.
    confirmed: usize,
    /// The client has got all events up to this zxid. It resumes its watches after the zxid of its last reply.
    promised: u64,
    budget: budget::BudgetConnection,
    /// Tells the code that receives requests which account to charge. That changes with the token.
    account: watch::Sender<BudgetAccount>,
    /// `None` once the client has sent a token.
    implicit_token: Option<ImplicitToken>,
    /// The users that the client has logged in as, with their settings at that time.
    users: BTreeMap<String, ZooKeeperUser>,
    challenge: Option<SaslChallenge>,
    is_over: bool,
}

impl<'a> RequestPipeline<'a> {
    /// `promised` is the zxid of the client's handshake.
    pub fn new(
        service: &'a ZooKeeperService,
        session: ZooKeeperSession,
        output: FrameOutput<'a>,
        promised: u64,
        (budget, account): (budget::BudgetConnection, watch::Sender<BudgetAccount>),
        implicit_token: ImplicitToken,
    ) -> RequestPipeline<'a> {
        RequestPipeline {
            service,
            session,
            output,
            queue: VecDeque::new(),
            confirmed: 0,
            promised,
            budget,
            account,
            implicit_token: Some(implicit_token),
            users: BTreeMap::new(),
            challenge: None,
            is_over: false,
        }
    }

    /// Executes the requests from `inbox` in order, until the session is closed, a login fails or the server stops.
    pub async fn run(
        mut self,
        mut inbox: mpsc::Receiver<Vec<QueuedRequest>>,
        mut stopping: watch::Receiver<bool>,
    ) -> Result<(), ConnectionEndReason> {
        while !self.is_over {
            while self.queue.len() < limits::ZOOKEEPER_BATCH
                && let Ok(piece) = inbox.try_recv()
            {
                self.queue.extend(piece);
            }
            self.check_users()?;
            self.refresh_token().await?;
            let next = self.queue.front().map(|queued| &queued.request.body);
            // Resumed watches can wait for credentials that the client sends after them. Any other request shows that
            // the client has sent them all, so set those watches before its reply.
            if !matches!(
                next,
                None | Some(
                    ZooKeeperRequestBody::Auth { .. }
                        | ZooKeeperRequestBody::Sasl(_)
                        | ZooKeeperRequestBody::ResumeWatches(_)
                )
            ) {
                self.session.settle_watches()?;
            }
            match next {
                Some(ZooKeeperRequestBody::Write(_)) => self.write().await?,
                // One round serves all requests that are queued now. The next iteration responds to the first.
                Some(body) if self.confirmed == 0 && self.needs_round(body) => {
                    self.output.flush().await?;
                    self.confirmed = self.queue.len();
                    self.session.refresh().await?;
                }
                Some(_) => self.respond().await?,
                None => {
                    // No request is queued: send all events, and wait for more work.
                    self.send_events(u64::MAX).await?;
                    self.output.flush().await?;
                    tokio::select! {
                        biased;
                        piece = inbox.recv() => self.queue.extend(piece.ok_or(ConnectionEndReason::ByClient)?),
                        () = self.session.has_events() => {}
                        _ = stopping.changed() => self.is_over = true,
                    }
                }
            }
            self.output.flush_if_full().await?;
        }
        self.output.flush().await?;
        Ok(self.output.socket.shutdown().await?)
    }

    async fn refresh_token(&mut self) -> Result<(), ConnectionEndReason> {
        let ZooKeeperService { context, certificate_tokens, .. } = self.service;
        if let Some(implicit) = &self.implicit_token
            && let Some(caller) = implicit.replacement(context, certificate_tokens, &self.session.client.caller)
        {
            // A server that is behind would take a new token for an unknown one, and drop its events.
            self.session.knows_token(&caller).await?;
            self.set_caller(caller);
        }
        Ok(())
    }

    fn set_caller(&mut self, caller: Caller) {
        let client = &mut self.session.client;
        client.account = self.budget.clone().account(self.service.context.client(&caller));
        self.output.lease.set_caller(caller.clone());
        client.caller = caller;
        self.account.send_replace(client.account.clone());
    }

    /// Whether this server must have all acknowledged writes before it responds to the request.
    fn needs_round(&self, body: &ZooKeeperRequestBody) -> bool {
        matches!(body, ZooKeeperRequestBody::Sync(_))
            || (matches!(body, ZooKeeperRequestBody::Reads(_) | ZooKeeperRequestBody::AddWatch(..))
                && !self.service.settings.reads_locally)
    }

    /// Takes the next request from the queue, and begins its record in the audit log.
    fn begin(&mut self) -> Option<(ReplyTo, ZooKeeperRequestBody, InFlightRequest)> {
        let QueuedRequest { request, permit, outstanding, .. } = self.queue.pop_front()?;
        self.confirmed = self.confirmed.saturating_sub(1);
        let (context, caller) = (&self.service.context, &self.session.client.caller);
        let audited = request.audited().and_then(|(name, paths)| context.audit(caller, name, paths));
        let ZooKeeperRequest { xid, opcode, parts, body } = request;
        Some((
            ReplyTo { xid, opcode, parts },
            body,
            InFlightRequest { xid, opcode, audited, outstanding, _permit: permit },
        ))
    }

    /// Records a request's latency and outcome. The audit log has HTTP's status codes for all protocols.
    fn end(&self, mut begun: InFlightRequest, status: Result<(), ZooKeeperErrorCode>) {
        let now = self.service.world.clock.now();
        let latency = self.service.counters.reply(&begun.outstanding, now);
        self.output.stats.reply(begun.xid, begun.opcode, now, latency);
        if let Some(audited) = begun.audited.take() {
            audited.end(match status {
                Ok(()) => 200,
                Err(ZooKeeperErrorCode::NoAuth | ZooKeeperErrorCode::AuthFailed) => 403,
                Err(ZooKeeperErrorCode::NoNode) => 404,
                Err(ZooKeeperErrorCode::NodeExists | ZooKeeperErrorCode::BadVersion | ZooKeeperErrorCode::NotEmpty) => {
                    409
                }
                Err(_) => 400,
            });
        }
    }

    async fn send_events(&mut self, zxid: u64) -> Result<(), ConnectionEndReason> {
        while let Some(events) = self.session.events(zxid)? {
            if events.is_empty() {
                tokio::task::yield_now().await;
            }
            events.iter().for_each(|event| replies::event(&mut self.output.frames, event));
            self.output.stats.send_events(events.len());
            self.service.counters.send_events(events.len());
            self.output.flush_if_full().await?;
        }
        Ok(())
    }

    /// Sends the events that precede a reply with this zxid.
    async fn promise(&mut self, zxid: u64) -> Result<(), ConnectionEndReason> {
        self.promised = zxid;
        self.output.stats.set_zxid(zxid);
        self.send_events(zxid).await
    }

    /// Executes the consecutive writes at the head of the queue in one log entry, up to the limits of a batch.
    async fn write(&mut self) -> Result<(), ConnectionEndReason> {
        self.output.flush().await?;
        let (mut requests, mut pending, mut bytes) = (Vec::new(), Vec::new(), 0);
        // A grant to the scheme `auth` is expanded to all identities of the client, so their size counts for each.
        let identities: usize = self.session.client.credentials.identities.iter().map(ZooKeeperIdentity::bytes).sum();
        let max = self.service.world.entropy.portion(limits::ZOOKEEPER_BATCH);
        while let Some(next) =
            self.queue.front().filter(|next| matches!(next.request.body, ZooKeeperRequestBody::Write(_)))
        {
            bytes += next.bytes + identities * auth_grants(&next.request.body);
            if self.is_over || requests.len() == max || (bytes > limits::ZOOKEEPER_BATCH_BYTES && !requests.is_empty())
            {
                break;
            }
            let Some((to, ZooKeeperRequestBody::Write(request), begun)) = self.begin() else { break };
            self.is_over = request == zookeeper::ZnodeWriteRequest::Close;
            requests.push(request);
            pending.push((to, begun));
        }
        let size = requests.iter().map(replies::written_size).sum();
        let permit = self.session.client.account.acquire(BudgetResource::Responses, size).await?;
        if self.is_over {
            // The batch closes the session, so its replies cannot wait for a renewal.
            self.output.lease.release();
        }
        self.confirmed = self.queue.len();
        // Each reply follows the events up to its zxid.
        for ((to, begun), written) in pending.into_iter().zip(self.session.write(requests).await?) {
            self.end(begun, written.result.as_ref().map(drop).map_err(|failure| failure.code));
            self.promise(written.zxid).await?;
            to.written(&mut self.output.frames, &written);
        }
        self.output.permits.push(permit);
        Ok(())
    }

    /// Handles the request at the head of the queue, which is no write.
    async fn respond(&mut self) -> Result<(), ConnectionEndReason> {
        let Some((to, body, begun)) = self.begin() else { return Ok(()) };
        if changes_watches(&body) {
            self.session.catch_up().await;
        }
        let status = match body {
            ZooKeeperRequestBody::Reads(reads) => self.read(to, &reads).await?,
            ZooKeeperRequestBody::Sync(path) => {
                let (zxid, _) = self.session.read(&[])?;
                self.promise(zxid).await?;
                self.output.reserve(&self.session.client.account, path.len()).await?;
                to.with(&mut self.output.frames, zxid, |out| out.bytes(path));
                Ok(())
            }
            ZooKeeperRequestBody::WhoAmI => {
                to.identities(&mut self.output.frames, self.promised, &self.session.client.credentials);
                Ok(())
            }
            ZooKeeperRequestBody::AddWatch(path, watches) => {
                let (zxid, status) = self.session.add_watch(&path, watches)?;
                self.promise(zxid).await?;
                match status {
                    // Clients expect a body with an error code even after a success.
                    Ok(()) => to.with(&mut self.output.frames, zxid, |out| out.int(0)),
                    refused => to.status(&mut self.output.frames, zxid, refused),
                }
                status
            }
            ZooKeeperRequestBody::FindWatch(path, watches) => {
                let (zxid, status) = self.session.find_watch(&path, watches, to.opcode == opcode::REMOVE_WATCHES)?;
                self.promise(zxid).await?;
                self.reply(&to, status)
            }
            ZooKeeperRequestBody::ResumeWatches(resumed) => {
                // More parts can follow, whose events are not sent yet. So the reply promises nothing new.
                let zxid = Box::pin(self.resume_watches(*resumed)).await?;
                self.send_events(zxid).await?;
                self.reply(&to, Ok(()))
            }
            ZooKeeperRequestBody::Auth { scheme, secret } => {
                let is_accepted = Box::pin(self.authenticate(&scheme, &secret)).await?;
                self.reply(&to, if is_accepted { Ok(()) } else { Err(ZooKeeperErrorCode::AuthFailed) })
            }
            ZooKeeperRequestBody::Sasl(message) => {
                let next = Box::pin(self.sasl(&message)).await?;
                to.sasl(&mut self.output.frames, self.promised, next.as_deref());
                next.map(drop).ok_or(ZooKeeperErrorCode::AuthFailed)
            }
            ZooKeeperRequestBody::Ping => self.reply(&to, Ok(())),
            ZooKeeperRequestBody::Refused(code) => self.reply(&to, Err(code)),
            ZooKeeperRequestBody::Write(_) => return Err(Error::Bug("a write has left the pipeline".into()).into()),
        };
        self.is_over = status == Err(ZooKeeperErrorCode::AuthFailed);
        self.end(begun, status);
        if self.is_over {
            Box::pin(self.end_after_refused_login()).await?;
        }
        Ok(())
    }

    /// Sets the watches of an earlier connection in parts, so that other tasks run in between. Returns the zxid at
    /// which the last part was set.
    async fn resume_watches(&mut self, mut rest: ResumedWatches) -> Result<u64, ConnectionEndReason> {
        loop {
            let mut remaining = self.service.world.entropy.portion(ZOOKEEPER_RESUMED_AT_ONCE);
            let ResumedWatches { zxid, data, missing, children, persistent, recursive } = &mut rest;
            let lists = [data, children, missing, persistent, recursive];
            let is_last = lists.iter().map(|paths| paths.len()).sum::<usize>() <= remaining;
            // Take at most `remaining` paths from all lists together.
            let [data, children, missing, persistent, recursive] = lists.map(|paths| {
                let part = Vec::from_iter(paths.drain(..remaining.min(paths.len())));
                remaining -= part.len();
                part
            });
            let part = ResumedWatches { zxid: *zxid, data, missing, children, persistent, recursive };
            let zxid = self.session.resume_watches(&part)?;
            if is_last {
                return Ok(zxid);
            }
            tokio::task::yield_now().await;
            self.session.catch_up().await;
        }
    }

    fn reply(&mut self, to: &ReplyTo, status: Result<(), ZooKeeperErrorCode>) -> Result<(), ZooKeeperErrorCode> {
        to.status(&mut self.output.frames, self.promised, status);
        status
    }

    /// Executes reads and replies to them. The inner result is the client's status, and an outer error ends the
    /// connection.
    async fn read(
        &mut self,
        to: ReplyTo,
        reads: &[ZnodeRead],
    ) -> Result<Result<(), ZooKeeperErrorCode>, ConnectionEndReason> {
        if let [ZnodeRead { query: ZnodeReadKind::Ephemerals, path, .. }] = reads {
            let (zxid, paths) = self.session.ephemerals()?;
            let reply = Box::pin(LongReply::to_paths(&to, zxid, paths, path.trim())).await;
            return Box::pin(self.send_long(&to, zxid, reply)).await;
        }
        let (zxid, results) = self.session.read(reads)?;
        let status = results.iter().try_for_each(|result| result.as_ref().map(drop).map_err(|code| *code));
        let Some(size) = replies::size(&results) else {
            let reply = Box::pin(LongReply::to_reads(&to, zxid, results)).await;
            return Ok(Box::pin(self.send_long(&to, zxid, reply)).await?.and(status));
        };
        self.promise(zxid).await?;
        self.output.reserve(&self.session.client.account, size).await?;
        to.read(&mut self.output.frames, zxid, &results);
        Ok(status)
    }

    /// Sends a reply as the client reads it, so it needs no more than a chunk and the buffer of the connection.
    async fn send_long(
        &mut self,
        to: &ReplyTo,
        zxid: u64,
        reply: Option<LongReply>,
    ) -> Result<Result<(), ZooKeeperErrorCode>, ConnectionEndReason> {
        let account = self.session.client.account.clone();
        let size = self.service.world.entropy.portion(limits::ZOOKEEPER_WRITE);
        let chunks = reply.map(|reply| view::evictable(&account, reply.into_chunks(size).map(Ok).boxed()).boxed());
        self.promise(zxid).await?;
        let Some(mut chunks) = chunks else { return Ok(self.reply(to, Err(ZooKeeperErrorCode::Marshalling))) };
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk?;
            self.output.reserve(&account, chunk.0.len()).await?;
            self.output.frames.0.extend(chunk.0);
            self.output.flush_if_full().await?;
        }
        Ok(Ok(()))
    }
}

fn changes_watches(body: &ZooKeeperRequestBody) -> bool {
    match body {
        ZooKeeperRequestBody::Reads(reads) => reads.iter().any(|read| read.watch),
        other => matches!(
            other,
            ZooKeeperRequestBody::AddWatch(..)
                | ZooKeeperRequestBody::FindWatch(..)
                | ZooKeeperRequestBody::ResumeWatches(_)
        ),
    }
}

/// The number of grants to the sender's identities in a write.
fn auth_grants(body: &ZooKeeperRequestBody) -> usize {
    let ZooKeeperRequestBody::Write(zookeeper::ZnodeWriteRequest::Ops(ops)) = body else { return 0 };
    let count = |op: &ZnodeOp| match op {
        ZnodeOp::Create { acl, .. } | ZnodeOp::SetAcl { acl, .. } => {
            acl.grants().iter().filter(|grant| grant.identity.scheme == "auth").count()
        }
        _ => 0,
    };
    ops.iter().map(count).sum()
}
