//! Anti-entropy through the HTTP API, for servers of release 6d5a829.
//!
//! A client agent uses it only after a server has refused a call as unknown. It can go when that release is no longer
//! supported.

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::cluster::Seen;
use super::servers::{NodeView, SyncError};
use crate::api::coordinate::Place;
use crate::api::decode::{self, Unknown};
use crate::api::register::{NewCheck, NewNode, NewService};
use crate::busy;
use crate::convert::{to_api, to_state};
use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::forward::{Content, ELSEWHERE, Forwarder, ITSELF};
use crate::limits;
use crate::secret::Secret;
use crate::state::{Catalog, Command, Entry, LogTime, Registration, State};

pub(super) struct HttpFallback {
    forwarder: Forwarder,
    datacenter: String,
}

/// The answer of `/v1/catalog/node-services`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct OnNode {
    node: Option<NewNode>,
    services: Vec<NewService>,
}

impl HttpFallback {
    pub fn new(forwarder: Forwarder, datacenter: &str) -> HttpFallback {
        HttpFallback { forwarder, datacenter: datacenter.into() }
    }

    pub async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError> {
        let (path, body) =
            request(command).ok_or_else(|| Error::Bug("an agent changes nothing but the catalog".into()))?;
        self.ask(Method::PUT, path, body.to_string().into_bytes(), token).await.map(drop)
    }

    /// Without an index, the read is stale.
    pub async fn read_node(&self, node: &str, index: Option<u64>, token: &Secret) -> Result<NodeView, SyncError> {
        let wait = limits::LOOK_INTERVAL.as_secs();
        self.look(node, &index.map_or("stale".into(), |index| format!("index={index}&wait={wait}s")), token).await
    }

    pub async fn update_coordinate(&self, node: &str, at: Coordinate, token: &Secret) -> Result<(), SyncError> {
        let place = Place { node: node.into(), segment: String::new(), coord: (&at).into() };
        let body = serde_json::to_vec(&place).map_err(|error| Error::Bug(error.to_string()))?;
        self.ask(Method::PUT, "/v1/coordinate/update", body, token).await.map(drop)
    }

    async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        token: &Secret,
    ) -> Result<Response<Bytes>, SyncError> {
        let mut token = HeaderValue::from_bytes(token.0.as_bytes())
            .map_err(|_| SyncError::Denied("ACL not found: the token has a control character".into()))?;
        token.set_sensitive(true);
        let request =
            Request::builder().method(method).uri(path).header(ITSELF, "true").header("x-consul-token", token);
        let (head, ()) = request.body(()).map_err(|error| Error::Bug(format!("{path}: {error}")))?.into_parts();
        let response = self.forwarder.send(head, Content::Whole(body.into())).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, limits::MAX_NODE_ANSWER).collect().await;
        let body = body.map_err(|error| Error::Retry(format!("the answer of a server was cut off: {error}")))?;
        let answer = Response::from_parts(head, body.to_bytes());
        match answer.status() {
            status if status.is_success() => Ok(answer),
            _ if answer.headers().contains_key(ELSEWHERE) => Err(Error::Retry(text(&answer)).into()),
            StatusCode::GATEWAY_TIMEOUT => Err(Error::Unknown(text(&answer)).into()),
            StatusCode::SERVICE_UNAVAILABLE => Err(busy::relayed(text(&answer)).into()),
            StatusCode::FORBIDDEN => Err(SyncError::Denied(text(&answer))),
            _ => Err(SyncError::Refused(text(&answer))),
        }
    }

    /// Reads a node with its services and checks. With an index, it waits until a check has changed after this index.
    async fn look(&self, node: &str, query: &str, token: &Secret) -> Result<NodeView, SyncError> {
        let node = utf8_percent_encode(node, NON_ALPHANUMERIC);
        let checks = self.ask(Method::GET, &format!("/v1/health/node/{node}?{query}"), Vec::new(), token).await?;
        let number = |name: &str| checks.headers().get(name).and_then(|number| number.to_str().ok()?.parse().ok());
        let (index, epoch) = (number("x-consul-index"), number("x-quorate-epoch"));
        let mode = if query == "stale" { "?stale" } else { "" };
        let services =
            self.ask(Method::GET, &format!("/v1/catalog/node-services/{node}{mode}"), Vec::new(), token).await?;
        let filtered = services.headers().contains_key("x-consul-results-filtered-by-acls");
        let catalog = self.catalog(read(&services)?, read(&checks)?)?;
        Ok(NodeView { seen: Seen { index: index.unwrap_or(0), epoch: epoch.unwrap_or(0), catalog }, filtered })
    }

    /// Makes a catalog from the answers, which has only this node.
    fn catalog(&self, OnNode { node, services }: OnNode, checks: Vec<NewCheck>) -> Result<Catalog> {
        let Some(node) = node else { return Ok(Catalog::default()) };
        let node = to_state::node(node, &self.datacenter).map_err(Error::Bug)?;
        let all = services.into_iter().map(|service| to_state::service(service).map(Some));
        let mut state = State::default();
        let mut register = |service, checks| {
            let registration = Registration { node: node.clone(), skip_node: false, service, checks };
            let command = Command::Register(Box::new(registration));
            let entry = Entry { time: LogTime(0), request: None, command, rights: None };
            state.apply(1, &entry, &mut Vec::new());
        };
        for service in all.chain([Ok(None)]) {
            register(service.map_err(Error::Bug)?, Vec::new());
        }
        // Registered one by one, so that one refused check does not hide the others.
        checks.into_iter().for_each(|check| register(None, vec![to_state::check(check)]));
        Ok(state.catalog().clone())
    }
}

fn text(answer: &Response<Bytes>) -> String {
    String::from_utf8_lossy(answer.body()).trim().chars().take(limits::RPC_ERROR_TEXT).collect()
}

fn read<T: DeserializeOwned>(answer: &Response<Bytes>) -> Result<T> {
    decode::read(answer.body(), Unknown::Ignored)
        .map_err(|error| Error::Bug(format!("cannot read the catalog: {error}")))
}

/// Converts a command to the path and the body of a request.
fn request(command: Command) -> Option<(&'static str, serde_json::Value)> {
    match command {
        Command::Register(registration) => {
            let Registration { node, skip_node, service, checks } = *registration;
            let checks: Vec<_> = checks.iter().map(|check| to_api::check_on(&node.name, check)).collect();
            let body = json!({
                "ID": node.id.map(|id| id.to_string()), "Node": node.name, "Address": node.address, "Datacenter": node.datacenter,
                "TaggedAddresses": node.tagged_addresses, "NodeMeta": node.meta, "SkipNodeUpdate": skip_node,
                "Service": service.map(|service| to_api::instance(&service)), "Checks": checks,
            });
            Some(("/v1/catalog/register", body))
        }
        Command::Deregister { node, service, check } => {
            Some(("/v1/catalog/deregister", json!({"Node": node, "ServiceID": service, "CheckID": check})))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::definition::{CheckDefinition, ServiceDefinition};
    use crate::api::register;

    /// A server must return what the agent has registered. Otherwise the agent would write it again and again.
    #[test]
    fn what_is_registered_by_http_comes_back_as_it_was() {
        let definition: ServiceDefinition = decode::read(
            br#"{"Name": "web", "ID": "w1", "Port": 80, "Tags": ["b", "a"], "Meta": {"a": "b"}, "Weights": {"Passing": 3, "Warning": 2},
                "TaggedAddresses": {"lan": {"Address": "10.0.0.1", "Port": 81}}, "Connect": {"Native": true},
                "Check": {"HTTP": "http://10.0.0.1", "Interval": "10s", "Status": "passing"}}"#,
            Unknown::Refused,
        )
        .unwrap();
        let check: CheckDefinition =
            decode::read(br#"{"Name": "disk", "TTL": "1m", "Notes": "x"}"#, Unknown::Refused).unwrap();
        let now = crate::world::Instant(0);
        let mut local = super::super::local::Local::new("n".into(), Default::default());
        local.register(definition, super::super::local::Source::Program, false, now).unwrap();
        local.register_check(check, super::super::local::Source::Program, now).unwrap();
        let node = crate::state::catalog::Node {
            name: "n".into(),
            address: "10.0.0.9".into(),
            datacenter: "dc1".into(),
            ..Default::default()
        };

        let mut state = State::default();
        let items = local.unsent(now, 100);
        for (_, command) in super::super::tell::commands(&local, &node, items) {
            let (_, body) = request(command).unwrap();
            let read: register::Registration = decode::read(body.to_string().as_bytes(), Unknown::Refused).unwrap();
            let command = Command::Register(Box::new(to_state::registration(read, "dc1").unwrap()));
            state.apply(1, &Entry { time: LogTime(0), request: None, command, rights: None }, &mut Vec::new());
        }
        let catalog = state.catalog();
        assert_eq!(catalog.node("n").unwrap().node, node);
        for own in local.services() {
            assert_eq!(catalog.service("n", &own.service.id).unwrap().service, own.service);
        }
        assert_eq!(local.checks().count(), 2);
        for own in local.checks() {
            assert_eq!(catalog.check("n", &own.check.id).unwrap().check, own.check);
        }
    }
}
