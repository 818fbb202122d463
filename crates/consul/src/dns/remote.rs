//! A client agent sends DNS questions to a server, and a server to another datacenter. They are answered with the
//! settings of the agent that the client asked. That agent itself asks other name servers, because it can reach other ones than the server.

use std::net::IpAddr;

use bytes::Bytes;
use domain::base::MessageBuilder;
use serde::{Deserialize, Serialize};

use super::answer::{ExternalAliases, LocalReply, UpstreamNeed};
use super::outside::records;
use super::question::{DnsTransport, Question};
use super::resolver::{DnsResolver, HOST_TOKEN, ResolverInput};
use super::settings::{DnsSettings, DnsSettingsCache, DnsSettingsHash};
use super::wire::{DnsRecord, DomainName};
use crate::codec::{Grown, Stored, stored};
use crate::config::Dns;
use crate::error::{Error, Result};
use crate::forward::{Forwarder, RetryPolicy};
use crate::limits;
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::secret::Secret;
use crate::state::State;
use crate::state::enrollment::view::EnrollmentView;

struct DnsCall;

impl TypedCall for DnsCall {
    const TYPE: CallType = CallType::Dns;
    type Request = DnsRequest;
    type Response = DnsResponse;
}

/// A question, with everything but the state that its answer depends on.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename = "Ask")]
struct DnsRequest {
    message: Vec<u8>,
    tcp: bool,
    dns: Dns,
    datacenter: String,
    node: String,
    seed: u64,
    now: u64,
    /// Names, and the answers of other name servers.
    aliases: Vec<(Vec<u8>, Vec<u8>)>,
    /// The client has the permissions of this token.
    #[serde(default)]
    token: Secret,
    /// The address of the client.
    #[serde(default)]
    client: Option<IpAddr>,
    /// `translate_wan_addrs`
    #[serde(default)]
    translate: bool,
    /// [`ResolverInput::query`], as JSON.
    #[serde(default)]
    query: Option<String>,
    /// Stands for the settings. `dns` then lacks its long parts.
    #[serde(default)]
    fingerprint: Option<DnsSettingsHash>,
}

impl Stored for DnsRequest {
    const NAME: &'static str = "question to the DNS of a server";
    const VERSION: u8 = 5;
    // 0.5.0 writes the oldest version from 3 on that holds the value.
    const GROWN: &'static [Grown] =
        &[Grown { name: "Ask", until: 3, fields: 10 }, Grown { name: "Ask", until: 4, fields: 12 }];
}

/// The encoded form of [`LocalReply`].
#[derive(Debug, Serialize, Deserialize)]
struct DnsResponse {
    alone: Vec<u8>,
    /// Whether the name is outside our zones.
    foreign: bool,
    aliases: Vec<Vec<u8>>,
}

stored!(DnsResponse, "answer of the DNS of a server", version 1);

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Request(format!("cannot read a DNS question: {error}"))
}

fn name(bytes: Vec<u8>) -> Result<DomainName> {
    DomainName::from_octets(Bytes::from(bytes)).map_err(unreadable)
}

/// Encodes records as the answer section of a message.
fn written(all: &[DnsRecord]) -> Vec<u8> {
    let mut message = MessageBuilder::new_bytes().answer();
    for record in all {
        // A vector always has room.
        let _ = message.push(record);
    }
    message.finish().to_vec()
}

pub async fn query_remote(forwarder: &Forwarder, request: ResolverInput<'_>) -> Result<LocalReply> {
    let ResolverInput {
        message,
        question,
        settings,
        agent: (node, datacenter),
        client,
        token,
        seed,
        now,
        aliases,
        query,
    } = request;
    let mut dns_request = DnsRequest {
        message: message.into(),
        tcp: question.way == DnsTransport::Tcp,
        dns: settings.sent(),
        fingerprint: settings.fingerprint,
        datacenter: datacenter.into(),
        node: node.into(),
        seed,
        now,
        aliases: aliases.iter().map(|(name, all)| (name.as_slice().to_vec(), written(all))).collect(),
        token: Secret(token.into()),
        client,
        translate: settings.translate,
        query: query.and_then(|query| serde_json::to_string(query).ok()),
    };
    let mut response =
        forwarder.invoke::<DnsCall>(&dns_request, limits::DNS_FORWARD_TIMEOUT, RetryPolicy::EachServerOnce).await;
    // The server does not know the fingerprint yet, so repeat the question with the whole settings.
    if matches!(response, Err(Error::Request(_))) && dns_request.fingerprint.take().is_some() {
        dns_request.dns = settings.dns.clone();
        response =
            forwarder.invoke::<DnsCall>(&dns_request, limits::DNS_FORWARD_TIMEOUT, RetryPolicy::EachServerOnce).await;
    }
    let DnsResponse { alone, foreign, aliases } = response?;
    let better = match foreign {
        true => UpstreamNeed::All,
        false if aliases.is_empty() => UpstreamNeed::Nothing,
        false => UpstreamNeed::Aliases(aliases.into_iter().map(name).collect::<Result<_>>()?),
    };
    Ok(LocalReply { alone, better })
}

impl DnsResolver<'_> {
    /// Answers [`CallType::Dns`], of a client agent or of another datacenter.
    pub async fn handle_call(&self, body: &[u8], cache: &DnsSettingsCache) -> Result<Bytes> {
        let DnsRequest {
            message,
            tcp,
            dns,
            datacenter,
            node,
            seed,
            now,
            aliases,
            token,
            client,
            translate,
            query,
            fingerprint,
        } = DnsCall::decode_request(body)?;
        let settings = &match fingerprint {
            Some(fingerprint) => {
                cache.get(fingerprint, translate).ok_or_else(|| unreadable("its settings are unknown"))?
            }
            None => {
                let settings =
                    DnsSettings { translate, ..DnsSettings::new(dns, &self.store.identity().datacenter)? }.into();
                cache.insert(&settings);
                settings
            }
        };
        let way = if tcp { DnsTransport::Tcp } else { DnsTransport::Udp };
        let question = &Question::read(&message, way, settings).map_err(|_| unreadable("it asks for nothing"))?;
        let aliases = aliases.into_iter().take(limits::DNS_ALIAS_RECORDS);
        let aliases = &aliases
            .map(|(of, all)| Ok((name(of)?, records(&all).unwrap_or_default())))
            .collect::<Result<ExternalAliases>>()?;
        let query = query.map(|query| serde_json::from_str(&query)).transpose().map_err(unreadable)?;
        // `HOST_TOKEN` stands for a host of another datacenter, which gets the permissions of this server's own host
        // token.
        let read_host_token = |state: &State| {
            EnrollmentView::of(state)
                .host_token(self.store.identity().id)
                .filter(|_| EnrollmentView::of(state).is_federated())
                .cloned()
        };
        let token =
            if token.0 == HOST_TOKEN { self.store.read_local(read_host_token).unwrap_or_default() } else { token };
        let (message, agent, token, query) = (&message, (&*node, &*datacenter), &token.0, query.as_ref());
        let request = ResolverInput { message, question, settings, agent, client, token, seed, now, aliases, query };
        let LocalReply { alone, better } = self.resolve(request, &request.caller()).await?;
        let (foreign, aliases) = match better {
            UpstreamNeed::All => (true, Vec::new()),
            UpstreamNeed::Nothing | UpstreamNeed::Failover(_) => (false, Vec::new()),
            UpstreamNeed::Aliases(names) => (false, names.iter().map(|name| name.as_slice().to_vec()).collect()),
        };
        DnsCall::encode_response(&DnsResponse { alone, foreign, aliases })
    }
}
