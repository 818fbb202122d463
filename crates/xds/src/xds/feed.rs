//! A *feed* follows one input with blocking queries to the agent's HTTP API, as the client that needs it.

use std::collections::BTreeMap;
use std::time::Duration;

use http::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::XdsService;
use super::access::ClientIdentity;
use super::instances::InstanceParser;
use super::resources::{Input, Known};
use crate::api::catalog::ServiceEntry;
use crate::api::config_entry::ConfigEntry;
use crate::api::intention::{ALLOW, DEFAULT_HEADER, Intention};
use crate::backoff::Backoff;
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::client::http::{Http, Reply, Request};
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::opaque::Opaque;

/// The wait of a blocking query.
const FEED_WAIT: Duration = Duration::from_secs(60);
/// The time between reads that cannot wait for a change: of a prepared query, or after a denial.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The first pause after a failure. It doubles up to [`POLL_INTERVAL`].
const FIRST_RETRY: Duration = Duration::from_millis(100);
/// A feed counts as this many waits, because it has both ends of a connection.
const FEED_WAITS: usize = 4;

/// The result of a read, with the charge for its memory.
pub(super) type FeedUpdate = Result<(Known, BudgetPermit)>;

/// The parameter with which the next read waits for a change.
type SeenVersion = Option<(&'static str, String)>;

pub(super) struct Feed {
    pub service: Opaque<XdsService>,
    pub identity: ClientIdentity,
    pub account: BudgetAccount,
    pub input: Input,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PreparedQueryResult {
    nodes: Option<Vec<ServiceEntry>>,
}

impl Feed {
    /// Delivers every result until it is dropped.
    pub async fn run(self, deliver: impl Fn(FeedUpdate)) {
        let (world, mut backoff) = (&self.identity.context.world, Backoff::new(FIRST_RETRY, POLL_INTERVAL));
        loop {
            let failure = match self.connect() {
                Ok((http, _permit)) => Box::pin(self.follow(&http, &deliver, &mut backoff)).await,
                Err(error) => error,
            };
            deliver(Err(failure));
            world.sleep(backoff.advance()).await;
        }
    }

    /// The HTTP API does not count the first waits of a connection, and each feed has its own. So they are counted here.
    fn connect(&self) -> Result<(Box<Http>, BudgetPermit)> {
        self.account.admit_wait()?;
        if !self.account.has_capacity(BudgetResource::Watches) {
            return Err(self.account.refuse(BudgetResource::Watches));
        }
        let permit = self.account.acquire_now(BudgetResource::Waits, FEED_WAITS)?;
        let (world, address) = (self.service.connector)(self.identity.address);
        let token = Some(self.identity.token.0.as_str()).filter(|token| !token.is_empty());
        Ok((Http::new(world, address, token)?.into(), permit))
    }

    /// Returns the first failure.
    async fn follow(&self, http: &Http, deliver: &impl Fn(FeedUpdate), backoff: &mut Backoff) -> Error {
        let (world, mut seen, mut parser) = (http.world(), None, InstanceParser::default());
        loop {
            let began = world.clock.now();
            let (update, version) = match self.read(http, &seen, &mut parser).await {
                Ok(read) => read,
                Err(error) => return error,
            };
            deliver(Ok(update));
            backoff.reset();
            // A response without a new version must not cause a busy loop.
            if version.is_none() || version == seen {
                world.sleep(POLL_INTERVAL.saturating_sub(world.clock.now().since(began))).await;
            }
            seen = version;
        }
    }

    async fn read(
        &self,
        http: &Http,
        seen: &SeenVersion,
        parser: &mut InstanceParser,
    ) -> Result<((Known, BudgetPermit), SeenVersion)> {
        let mut request = Request::new(Method::GET, path(&self.input).into());
        if let Some((parameter, value)) = seen {
            let wait = format!("{}s", FEED_WAIT.as_secs());
            request.path = path(&self.input).with(parameter, Some(value)).with("wait", Some(&wait)).into();
            request.patience += FEED_WAIT;
        }
        let reply = http.send(request).await?;
        let may_be_missing =
            matches!(self.input, Input::ConfigEntry { .. } | Input::Proxy(_) | Input::PreparedQuery(_));
        let known = match reply.status {
            StatusCode::OK if self.hides_all(&reply).await? => Known::Denied,
            StatusCode::OK => parse(&self.input, &reply, parser)?,
            StatusCode::FORBIDDEN => Known::Denied,
            StatusCode::NOT_FOUND if may_be_missing => Known::NotFound,
            _ => return Err(reply.error(http.address())),
        };
        // A new permission changes no index, and a prepared query is no blocking query.
        let can_wait = known != Known::Denied && !matches!(self.input, Input::PreparedQuery(_));
        let version = if can_wait { version(&reply) } else { None };
        let bytes = reply.body.len() + parser.bytes();
        Ok(((known, self.account.charge(BudgetResource::Watches, bytes)), version))
    }

    /// Whether a list of instances is empty, and the token's permissions may be the reason.
    async fn hides_all(&self, reply: &Reply) -> Result<bool> {
        match &self.input {
            Input::Instances { service, connect, .. } if reply.body.trim_ascii() == b"[]" => {
                Ok(is_filtered(reply) || self.identity.may_miss_instances(service, *connect).await?)
            }
            _ => Ok(false),
        }
    }
}

fn path(input: &Input) -> Path {
    match input {
        Input::Instances { service, connect: true, .. } => Path::named("/v1/health/connect/", service),
        Input::Instances { service, datacenter, .. } => {
            let path = Path::named("/v1/health/service/", service);
            if datacenter.is_empty() { path } else { path.with("dc", Some(datacenter)) }
        }
        Input::PreparedQuery(name) => Path::new(format!("{}/execute", String::from(Path::named("/v1/query/", name))))
            .with("connect", Some("true")),
        Input::ConfigEntry { kind, name } => Path::named(&format!("/v1/config/{kind}/"), name),
        Input::Proxy(id) => Path::named("/v1/agent/service/", id),
        Input::Roots => Path::new("/v1/agent/connect/ca/roots".into()),
        Input::Leaf(service) => Path::named("/v1/agent/connect/ca/leaf/", service),
        Input::Intentions(service) => {
            Path::new("/v1/connect/intentions/match".into()).with("by", Some("destination")).with("name", Some(service))
        }
    }
}

/// The input's path, for an operator.
pub(super) fn describe(input: &Input) -> String {
    String::from(path(input)).replace("%2D", "-")
}

fn parse(input: &Input, reply: &Reply, parser: &mut InstanceParser) -> Result<Known> {
    Ok(match input {
        Input::Instances { .. } => Known::Instances(parser.parse(&reply.body).map_err(unreadable)?),
        Input::PreparedQuery(_) => match json::<PreparedQueryResult>(reply)?.nodes.unwrap_or_default() {
            nodes if nodes.is_empty() && is_filtered(reply) => Known::Denied,
            nodes => Known::Instances(nodes.into_iter().collect()),
        },
        // It is not validated again: what is stored applies, even if a new write could not have it.
        Input::ConfigEntry { kind, name } => {
            let mut fields: Map<String, Value> = json(reply)?;
            fields.retain(|field, _| !["Kind", "Name", "CreateIndex", "ModifyIndex"].contains(&field.as_str()));
            Known::ConfigEntry(ConfigEntry { kind: (*kind).into(), name: name.clone(), fields })
        }
        Input::Proxy(_) => Known::Proxy(json(reply)?),
        Input::Roots => Known::Roots(json(reply)?),
        Input::Leaf(_) => Known::Leaf(json(reply)?),
        Input::Intentions(_) => {
            let by_name: BTreeMap<String, Option<Vec<Intention>>> = json(reply)?;
            let default = header(reply, DEFAULT_HEADER).or_else(|| header(reply, "x-consul-default-acl-policy"));
            let intentions = by_name.into_values().flatten().flatten().collect();
            Known::Intentions { intentions, allows_by_default: default == Some(ALLOW) }
        }
    })
}

fn json<T: DeserializeOwned>(reply: &Reply) -> Result<T> {
    serde_json::from_slice(&reply.body).map_err(unreadable)
}

fn unreadable(error: serde_json::Error) -> Error {
    Error::Bug(format!("cannot read the agent's response: {error}"))
}

fn header<'a>(reply: &'a Reply, name: &str) -> Option<&'a str> {
    reply.headers.get(name)?.to_str().ok()
}

fn is_filtered(reply: &Reply) -> bool {
    header(reply, "x-consul-results-filtered-by-acls").is_some()
}

fn version(reply: &Reply) -> SeenVersion {
    let hash = header(reply, "x-consul-contenthash").map(|hash| ("hash", hash.into()));
    hash.or_else(|| Some(("index", header(reply, "x-consul-index")?.into())))
}
