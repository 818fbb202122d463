//! Receives questions in datagrams and on connections, and sends the answers.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use async_trait::async_trait;
use domain::base::iana::OptRcode;
use futures_util::future::join_all;
use quorate_base::probe;
use tokio::sync::{Semaphore, watch};

use super::answer::{ExternalAliases, LocalReply, UpstreamNeed, foreign, reverse_lookup};
use super::cache::{CachedDnsAnswer, DnsAnswerCache, DnsCacheKey};
use super::question::{DnsTransport, Question};
use super::resolver::{DnsResolver, ResolverInput};
use super::settings::DnsSettings;
use super::wire::{Answer, encode};
use super::{outside, remote};
use crate::config::{Config, Dns, DnsCache};
use crate::context::{DataBackend, ProtocolContext};
use crate::error::{Error, Result};
use crate::identity::LocalNodeInfo;
use crate::limits;
use crate::limits::{DNS_PENDING, KIB};
use crate::meter::LatencyMeter;
use crate::secret::Secret;
use crate::serve::{IncomingConnection, PortCapacity, PortPlanner, PreparedReload, ProtocolPort, ProtocolServer};
use crate::wan::Wan;
use crate::world::retry::Retry;
use crate::world::{BoxListener, BoxStream, FaultPoint, Requester, Socket, World};

/// Largest DNS query. Its name has at most 255 bytes; the rest is for options.
const DNS_QUESTION: usize = 4 * KIB;
/// How long a lagging server waits for another server's DNS response before it uses its own data. Half of
/// `DNS_FORWARD_TIMEOUT`.
const DNS_RELAY_TIMEOUT: Duration = Duration::from_secs(1);
/// Queries that can wait for a recursor. Further queries fail at once, which leaves capacity for quorate's own zones.
const DNS_RECURSIONS: usize = DNS_PENDING * 3 / 4;
/// How long a thread serves UDP queries before it yields to other clients. About twenty usual responses, or one large
/// response.
const DNS_TIME_SLICE: Duration = Duration::from_micros(100);
/// Idle timeout of a DNS connection over TCP, and the timeout for sending a response.
const DNS_IDLE: Duration = Duration::from_secs(10);

/// A running DNS server.
pub struct DnsServer {
    addrs: Vec<SocketAddr>,
    context: Arc<DnsContext>,
    port: ProtocolPort,
}

/// What the DNS server is started with.
pub struct DnsServerSetup {
    pub listen: Vec<SocketAddr>,
    pub dns: Dns,
    pub cache: Option<DnsCache>,
    /// `translate_wan_addrs`
    pub translate: bool,
    /// `None` on a client agent.
    pub wan: Option<Wan>,
    /// Counts the answers.
    pub answered: Arc<LatencyMeter>,
}

impl DnsServerSetup {
    pub fn of(config: &Config, wan: Option<Wan>, answered: Arc<LatencyMeter>) -> DnsServerSetup {
        let (listen, dns) = (config.dns_addrs(), config.dns.clone());
        DnsServerSetup { listen, dns, cache: config.dns_cache, translate: config.wan.translate, wan, answered }
    }
}

/// Listens for datagrams and connections on all addresses.
///
/// # Errors
/// [`Error::Operator`] if one of the addresses cannot be used. Then the server uses none.
pub async fn start(ports: &mut PortPlanner, setup: DnsServerSetup) -> Result<DnsServer> {
    let (DnsServerSetup { listen, dns, cache, translate, wan, answered }, common) = (setup, ports.context.clone());
    let mut open = Vec::new();
    for addr in listen {
        let cure = "choose another port with ports.dns (-dns-port), or -1 for no DNS";
        let both = both(&common.world, addr).await;
        open.push(both.map_err(|error| Error::Operator(format!("cannot listen on {addr} for DNS: {error}; {cure}")))?);
    }
    let addrs: Vec<SocketAddr> = open.iter().map(|(addr, ..)| *addr).collect();
    let context = Arc::new(DnsContext {
        settings: ArcSwap::from_pointee(DnsSettings { translate, ..settings(&common.identity, &addrs, dns)? }),
        cache: ArcSwapOption::empty(),
        pending: Arc::new(Semaphore::new(limits::DNS_PENDING)),
        recursions: Semaphore::new(DNS_RECURSIONS),
        common,
        wan,
        answered,
    });
    context.configure_cache(cache);
    let (connections, per_client) = (limits::DNS_CONNECTIONS, limits::DNS_CONNECTIONS_PER_CLIENT);
    let port = ports.open(
        "DNS",
        PortCapacity { port: "dns", per_client_setting: None, connections, per_client, files: limits::DNS_FILES },
    );
    for (_, socket, listener) in open {
        context.world.spawn(datagrams(context.clone(), socket, port.stopping()));
        // DNS has no way to refuse a client but to close its connection.
        let context = context.clone();
        port.accept(listener, None, move |accepted| connection(context.clone(), accepted));
    }
    Ok(DnsServer { addrs, context, port })
}

/// Opens a TCP listener and a UDP socket on one port. If the system chooses the port, it can be free for TCP and used
/// for UDP, so this tries several.
async fn both(world: &World, addr: SocketAddr) -> io::Result<(SocketAddr, Arc<dyn Socket>, BoxListener)> {
    let mut tries = if addr.port() == 0 { limits::DNS_PORT_TRIES } else { 1 };
    loop {
        let listener = world.net.listen(addr).await?;
        let addr = listener.local_addr()?;
        tries -= 1;
        match world.net.bind(addr).await {
            Ok(socket) => return Ok((addr, socket, listener)),
            Err(error) if tries == 0 || error.kind() != io::ErrorKind::AddrInUse => return Err(error),
            Err(_) => {}
        }
    }
}

fn settings(identity: &LocalNodeInfo, local_addresses: &[SocketAddr], dns: Dns) -> Result<DnsSettings> {
    if let Some(addr) = dns.recursors.iter().find(|addr| local_addresses.contains(addr)) {
        return Err(Error::Operator(format!(
            "recursors: {addr} is this agent itself, which would ask itself for ever"
        )));
    }
    DnsSettings::new(dns, &identity.datacenter)
}

impl DnsServer {
    /// Checks new settings.
    ///
    /// # Errors
    /// [`Error::Operator`] if they are invalid.
    pub fn prepare(&self, dns: Dns, cache: Option<DnsCache>) -> Result<PreparedReload<'_>> {
        let context = &self.context;
        let settings = DnsSettings {
            translate: context.settings.load().translate,
            ..settings(&context.identity, &self.addrs, dns)?
        };
        Ok(Box::new(move || {
            context.settings.store(Arc::new(settings));
            context.configure_cache(cache);
            Ok(())
        }))
    }
}

#[async_trait]
impl ProtocolServer for DnsServer {
    fn addrs(&self, port: &str) -> &[SocketAddr] {
        if port == "dns" { &self.addrs } else { &[] }
    }

    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>> {
        self.prepare(config.dns.clone(), config.dns_cache)
    }

    /// The programs of a host have no other name server for our zones.
    fn stops_last(&self) -> bool {
        true
    }

    async fn shutdown(self: Box<Self>) {
        self.port.shutdown().await;
    }
}

struct DnsContext {
    common: Arc<ProtocolContext>,
    wan: Option<Wan>,
    settings: ArcSwap<DnsSettings>,
    cache: ArcSwapOption<DnsAnswerCache>,
    /// Limits the number of answers that wait for other name servers or the leader.
    pending: Arc<Semaphore>,
    recursions: Semaphore,
    answered: Arc<LatencyMeter>,
}

impl std::ops::Deref for DnsContext {
    type Target = ProtocolContext;

    fn deref(&self) -> &ProtocolContext {
        &self.common
    }
}

/// A question, with all that is known about it.
#[derive(Clone, Copy)]
struct DnsLookup<'a> {
    message: &'a [u8],
    question: &'a Question,
    client: IpAddr,
    token: &'a str,
    settings: &'a DnsSettings,
    seed: u64,
}

impl DnsContext {
    /// Switches the cache of a client agent on or off. Its answers stay if no setting has changed, because a reload can
    /// happen during an outage.
    fn configure_cache(&self, cache: Option<DnsCache>) {
        let cache = cache.filter(|_| matches!(self.backend, DataBackend::Client(_)));
        let config = cache.map(|cache| (cache, self.settings.load().dns.clone()));
        if self.cache.load().as_ref().map(|cache| &cache.config) != config.as_ref() {
            self.cache.store(config.map(|config| Arc::new(DnsAnswerCache::new(config))));
        }
    }

    /// Answers a message. `None` sends nothing.
    async fn reply(self: Arc<Self>, message: Vec<u8>, way: DnsTransport, client: IpAddr) -> Option<Vec<u8>> {
        let begun = self.world.clock.now();
        let reply = self.answer(message, way, client).await;
        if reply.is_some() {
            self.answered.add(self.world.clock.now().since(begun));
        }
        reply
    }

    /// Answers from the state if the name is in our zones or is a reverse lookup, and otherwise from the recursors.
    async fn answer(&self, message: Vec<u8>, way: DnsTransport, client: IpAddr) -> Option<Vec<u8>> {
        let (cache, settings) = (self.cache.load_full(), self.settings.load_full());
        let question = match Question::read(&message, way, &settings) {
            Ok(question) => question,
            Err(reply) => return reply,
        };
        let (question, settings) = (&question, &*settings);
        let in_zone = settings.zone_of(&question.name).is_some();
        let mut reply = None;
        if in_zone || reverse_lookup(&question.name, question.kind).is_some() {
            // A question has no token, so its client has the permissions of the agent's.
            let (token, seed) = (&self.tokens.for_names(), self.world.entropy.u64());
            let lookup = DnsLookup { message: &message, question, client, token, settings, seed };
            let recursive = !in_zone && !settings.dns.recursors.is_empty();
            reply = match cache {
                Some(cache) => Box::pin(self.resolve_cached(&cache, lookup, recursive)).await,
                None => self.resolve(lookup, recursive).await,
            };
        }
        let reply = match reply {
            Some(reply) => reply,
            None if in_zone => {
                return Some(encode(
                    question,
                    &Answer { authoritative: true, ..Answer::only(OptRcode::SERVFAIL) },
                    settings,
                ));
            }
            None => foreign(question, settings),
        };
        match reply.better {
            UpstreamNeed::All => {
                let Ok(_permit) = self.recursions.try_acquire() else { return Some(reply.alone) };
                outside::forward(&self.world, &settings.dns, question, &message).await.or(Some(reply.alone))
            }
            UpstreamNeed::Nothing | UpstreamNeed::Aliases(_) | UpstreamNeed::Failover(_) => Some(reply.alone),
        }
    }

    /// Like [`DnsContext::resolve`], with a cache.
    async fn resolve_cached(
        &self,
        cache: &DnsAnswerCache,
        lookup: DnsLookup<'_>,
        has_fallback: bool,
    ) -> Option<LocalReply> {
        let generation = self.backend.generation();
        let key = DnsCacheKey::new(lookup.question, lookup.settings, lookup.client, lookup.token, generation);
        let (now, complete) = (self.world.clock.now(), |alone| LocalReply { alone, better: UpstreamNeed::Nothing });
        let stale = match cache.get(&key, lookup.question, now) {
            Some(CachedDnsAnswer::Fresh(answer)) => return Some(complete(answer)),
            Some(CachedDnsAnswer::Stale(answer)) => Some(complete(answer)),
            None => None,
        };
        let Some(reply) = self.resolve(lookup, has_fallback || stale.is_some()).await else {
            probe!(stale.is_some(), "the DNS cache answers without a server");
            return stale;
        };
        cache.set(key, (reply.better != UpstreamNeed::All).then_some(&reply.alone), now);
        Some(reply)
    }

    /// The reply from the state, with the records of its aliases. `None` if no state can be read. With `has_fallback`,
    /// it gives up early, so that the caller can use its cache or a recursor before the client times out.
    async fn resolve(&self, lookup: DnsLookup<'_>, has_fallback: bool) -> Option<LocalReply> {
        let (DnsLookup { question, settings, .. }, mut aliases) = (lookup, ExternalAliases::new());
        let reply = match &self.backend {
            _ if !has_fallback => self.resolve_lookup(lookup, &aliases).await?,
            DataBackend::Client(carrier) if carrier.is_cut_off() => return None,
            _ => self.world.timeout(limits::DNS_FORWARD_TIMEOUT, self.resolve_lookup(lookup, &aliases)).await??,
        };
        // Ask the recursors about aliases outside our zones, and then answer again with their records.
        match reply.better {
            UpstreamNeed::Aliases(names)
                if !settings.dns.recursors.is_empty()
                    && let Ok(_permit) = self.recursions.try_acquire() =>
            {
                let known =
                    join_all(names.iter().map(|name| outside::resolve(&self.world, settings, name, question.kind)));
                let known = known.await;
                aliases.extend(names.into_iter().zip(known));
                self.resolve_lookup(lookup, &aliases).await
            }
            _ => Some(reply),
        }
    }

    /// Finds the answer on this node or on a server, with a state that is fresh enough.
    async fn resolve_lookup(&self, lookup: DnsLookup<'_>, aliases: &ExternalAliases) -> Option<LocalReply> {
        let DnsLookup { message, question, client, token, settings, seed } = lookup;
        let now = self.world.clock.wall().0 / 1000;
        let (client, agent) = (Some(client), (&*self.identity.name, &*self.identity.datacenter));
        let request =
            ResolverInput { message, question, settings, agent, client, token, seed, now, aliases, query: None };
        // A server that lags asks a current one first. If that fails, its own stale data may still be good enough.
        if let Some(forwarder) = self.diversion()
            && let Some(Ok(reply)) =
                self.world.timeout(DNS_RELAY_TIMEOUT, Box::pin(remote::query_remote(forwarder, request))).await
        {
            return Some(reply);
        }
        let resolved = match &self.backend {
            DataBackend::Server(store) => {
                let caller = self.caller(Secret(token.into()), client);
                DnsResolver::new(store, self.wan.as_ref()).resolve(request, &caller).await
            }
            DataBackend::Client(carrier) => {
                let reply = remote::query_remote(carrier, request).await;
                self.world.fault_point(FaultPoint::DnsResponse).await.and(reply)
            }
        };
        resolved.inspect_err(|error| tracing::debug!(%error, "no state to answer DNS from")).ok()
    }
}

/// Answers datagrams. An answer that has to wait gets its own task.
async fn datagrams(context: Arc<DnsContext>, socket: Arc<dyn Socket>, mut stopping: watch::Receiver<bool>) {
    // One more byte than allowed shows that a question is too long.
    let mut buffer = vec![0; DNS_QUESTION + 1];
    let mut busy = Duration::ZERO;
    let mut retry = Retry::new(&context.world, "reception of DNS questions", limits::ACCEPT_PAUSE);
    loop {
        if busy >= DNS_TIME_SLICE {
            // The runtime then looks at the other sockets of this thread, which a task that only wakes itself prevents.
            tokio::task::yield_now().await;
            busy = Duration::ZERO;
        }
        let received = tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return,
            received = poll_fn(|cx| socket.poll_request(cx, &mut buffer)) => received,
        };
        let (len, from) = match received {
            Ok((len, _)) if len > DNS_QUESTION => continue,
            Ok(received) => received,
            Err(error) => {
                retry.fail(error).await;
                continue;
            }
        };
        retry.succeed();
        let mut reply = Box::pin(context.clone().reply(buffer[..len].to_vec(), DnsTransport::Udp, from.address.ip()));
        let begun = context.world.clock.now();
        // Poll the answer once. If it is ready at once, it needs no task.
        let polled = poll_fn(|cx| Poll::Ready(reply.as_mut().poll(cx))).await;
        busy += context.world.clock.now().since(begun);
        match polled {
            Poll::Ready(reply) => send(&socket, reply, from).await,
            Poll::Pending => {
                // If too many answers are waiting, the question counts as lost, and the client asks again.
                let Ok(permit) = context.pending.clone().try_acquire_owned() else { continue };
                let (socket, mut stopping) = (socket.clone(), stopping.clone());
                context.world.spawn(async move {
                    let answered = async { send(&socket, reply.await, from).await };
                    tokio::select! {
                        _ = stopping.wait_for(|stopping| *stopping) => {}
                        () = answered => {}
                    }
                    drop(permit);
                });
            }
        }
    }
}

async fn send(socket: &Arc<dyn Socket>, reply: Option<Vec<u8>>, to: Requester) {
    let Some(reply) = reply else { return };
    if let Err(error) = socket.reply(&reply, to).await {
        tracing::debug!(%error, to = %to.address, "cannot send a DNS answer");
    }
}

async fn connection(context: Arc<DnsContext>, accepted: IncomingConnection) {
    let IncomingConnection { stream, client, mut stopping, permit, late, connection, .. } = accepted;
    tokio::select! {
        _ = stopping.wait_for(|stopping| *stopping) => {}
        () = crate::budget::eviction::evicted(&connection) => {}
        // An error on a connection concerns only its client.
        _ = converse(context, stream, client) => {}
    }
    drop((permit, late));
}

/// Answers the questions on a connection, until there is none for a while.
async fn converse(context: Arc<DnsContext>, mut stream: BoxStream, client: IpAddr) -> io::Result<()> {
    loop {
        let message = context.world.timeout(DNS_IDLE, outside::receive(&mut stream, DNS_QUESTION)).await;
        let Some(Some(message)) = message.transpose()? else { return Ok(()) };
        let Some(reply) = context.clone().reply(message, DnsTransport::Tcp, client).await else { return Ok(()) };
        if context.world.timeout(DNS_IDLE, outside::send(&mut stream, &reply)).await.transpose()?.is_none() {
            return Ok(());
        }
    }
}
