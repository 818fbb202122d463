//! Finds an answer on a server: in its own state, in the datacenter that the name has, or where a prepared query fails
//! over to.

use std::net::IpAddr;

use domain::base::Header;
use domain::base::header::HeaderCounts;
use domain::base::iana::Rcode;

use super::answer::{AnswerContext, ExternalAliases, LocalReply, UpstreamNeed, answer};
use super::question::Question;
use super::settings::DnsSettings;
use super::{names, remote};
use crate::acl::{AccessControl, Authorizer};
use crate::api::query::Query;
use crate::error::Result;
use crate::forward::Forwarder;
use crate::secret::Secret;
use crate::state::State;
use crate::state::enrollment::view::EnrollmentView;
use crate::store::{AuthorizedStore, Caller, ReadConsistency, ReadOptions, Store};
use crate::wan::Wan;
use crate::wan::query::resolve_token;
use crate::world::ProblemKind;
use crate::{limits, prepared_query};

/// Stands for the token of an enrolled host, which is valid only in its own datacenter. The server that answers uses its own.
pub(super) const HOST_TOKEN: &str = "\0host";

/// The length of the header of a DNS message.
const HEADER_BYTES: usize = 12;

/// A question, with everything but the state that its answer depends on.
#[derive(Clone, Copy)]
pub struct ResolverInput<'a> {
    pub message: &'a [u8],
    pub question: &'a Question,
    /// Those of the agent that the client asked, with the datacenter that answers.
    pub settings: &'a DnsSettings,
    /// The name and the datacenter of that agent.
    pub agent: (&'a str, &'a str),
    pub client: Option<IpAddr>,
    pub token: &'a str,
    pub seed: u64,
    pub now: u64,
    pub aliases: &'a ExternalAliases,
    /// The prepared query, if it fails over from another datacenter.
    pub query: Option<&'a Query>,
}

pub struct DnsResolver<'a> {
    pub store: &'a Store,
    pub access: &'a AccessControl,
    pub wan: Option<&'a Wan>,
}

impl<'a> DnsResolver<'a> {
    pub fn new(store: &'a AuthorizedStore, wan: Option<&'a Wan>) -> Self {
        DnsResolver { store: store.unchecked(), access: store.access(), wan }
    }

    /// Answers a question from the state of this server, or gets the answer from another datacenter.
    pub(super) async fn resolve(&self, request: ResolverInput<'_>, caller: &Caller) -> Result<LocalReply> {
        let ResolverInput { question, settings, agent: (node, origin), client, seed, now, aliases, query, .. } =
            request;
        let is_from_this_datacenter = origin == settings.datacenter;

        // A name in another datacenter is answered there. A question that was forwarded once goes no further.
        if is_from_this_datacenter
            && query.is_none()
            && let Some(wan) = self.wan
            && wan.has_others()
            && let Some(link) = names::datacenter(question, settings).and_then(|name| wan.known_link(&name))
        {
            return Box::pin(self.query_remote(wan, &link, request)).await;
        }

        // A prepared query can have its own token, which only the primary datacenter may know.
        self.store.require_data().await?;
        let access = self.access;
        resolve_token((self.store, access), &|state: &State| find_query_token(state, &request)).await?;

        // Answer from the state. An agent of another datacenter is no node here, and may want WAN addresses.
        let node = if is_from_this_datacenter { node } else { "" };
        let translate = !is_from_this_datacenter && settings.translate;
        let read = |state: &State, authorizer: &Authorizer| {
            let context = AnswerContext {
                settings,
                state,
                node,
                client,
                seed,
                now,
                aliases,
                authorizer,
                access,
                translate,
                query,
            };
            answer(question, &context)
        };
        match self.store.read_once_as(access, caller, &freshness(settings), read).await? {
            // The prepared query has no instance here. If no other datacenter has one, the local answer stands.
            LocalReply { alone, better: UpstreamNeed::Failover(query) } => {
                let remote = Box::pin(self.fail_over(*query, request)).await;
                Ok(remote.unwrap_or(LocalReply { alone, better: UpstreamNeed::Nothing }))
            }
            reply => {
                self.report_hidden_records(question, caller, &reply);
                Ok(reply)
            }
        }
    }

    /// Tells the operator if an answer is empty and the token has hidden records. DNS cannot tell that to the client.
    fn report_hidden_records(&self, question: &Question, caller: &Caller, reply: &LocalReply) {
        if !caller.filtered().get() {
            return;
        }
        if reply.alone.len() < HEADER_BYTES || HeaderCounts::for_message_slice(&reply.alone).ancount() > 0 {
            return;
        }
        let token = if caller.token().is_empty() { "the anonymous token" } else { "its token" };
        let cause = format!("{token} may not read {}", question.name);
        self.store.world().problems().report(ProblemKind::DnsDenied, format!("agent {}", caller.agent()), cause);
    }

    /// Asks another datacenter, without sending it a secret that is valid only here.
    async fn query_remote(&self, wan: &Wan, link: &Forwarder, request: ResolverInput<'_>) -> Result<LocalReply> {
        let token = match request.token {
            token
                if self.store.read_local(|state| {
                    EnrollmentView::of(state).is_federated() && EnrollmentView::of(state).is_host_token(token)
                }) =>
            {
                HOST_TOKEN
            }
            token if wan.is_local_token(self.access, token) => "",
            token => token,
        };
        remote::query_remote(link, ResolverInput { token, ..request }).await
    }

    /// The answer of the first datacenter that has an instance.
    async fn fail_over(&self, mut query: Query, request: ResolverInput<'_>) -> Option<LocalReply> {
        let wan = self.wan?;
        if wan.is_local_token(self.access, &query.token) {
            query.token.clear();
        }
        for (_, link) in wan.failover(&query.service.failover) {
            let pending = self.query_remote(wan, &link, ResolverInput { query: Some(&query), ..request });
            let is_found = |reply: &LocalReply| {
                reply.alone.len() >= HEADER_BYTES && Header::for_message_slice(&reply.alone).rcode() == Rcode::NOERROR
            };
            match self.store.world().timeout(limits::WAN_FAILOVER, pending).await {
                Some(Ok(reply)) if is_found(&reply) => return Some(reply),
                _ => {}
            }
        }
        None
    }
}

impl ResolverInput<'_> {
    pub(super) fn caller(&self) -> Caller {
        Caller::client(Secret(self.token.into()), self.client, self.agent.0.into(), self.agent.1.into())
    }
}

/// The token of the prepared query that a question executes. `None` if it executes none.
fn find_query_token(state: &State, request: &ResolverInput<'_>) -> Option<String> {
    if let Some(query) = request.query {
        return Some(query.token.clone());
    }
    let name = names::query(request.question, request.settings)?;
    let query = prepared_query::resolve(state, &name).ok().flatten()?;
    Some(query.token)
}

/// The freshness that the operator has configured.
fn freshness(DnsSettings { dns, .. }: &DnsSettings) -> ReadOptions {
    match dns.allow_stale {
        true => ReadOptions { consistency: ReadConsistency::Stale, max_stale: dns.max_stale, ..Default::default() },
        false => ReadOptions::default(),
    }
}
