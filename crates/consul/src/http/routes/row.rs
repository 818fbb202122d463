//! The type of a row in the table of endpoints.

use std::future::Future;
use std::pin::Pin;

use axum::body::Body;
use http::Method;

use super::super::parameters::QueryParameterSpec;
use super::super::{HttpCall, ServerCall};
pub use crate::acl::{AccessLevel, Permission};
use crate::http::middleware::datacenter::SecondaryDatacenterRequest;
use crate::http::server::reply::{HttpError, Response};

/// The future of a handler's response.
pub(in crate::http) type ResponseFuture = Pin<Box<dyn Future<Output = Result<Response, HttpError>> + Send>>;

/// Starts the work of an endpoint.
#[derive(Clone, Copy)]
pub(in crate::http) enum Handler {
    /// For [`ServedBy::Node`]. It runs on client agents too, so it has no store.
    Node(NodeHandler),
    /// For [`ServedBy::Server`] and [`ServedBy::Leader`].
    Server(ServerHandler),
    /// The same. In a secondary datacenter, the rule decides first whether the primary one responds.
    Primary(PrimaryRule, ServerHandler),
}

pub(in crate::http) type PrimaryRule = fn(&SecondaryDatacenterRequest<'_>) -> Result<Owner, HttpError>;

/// The datacenter that serves a request which names none.
pub(in crate::http) enum Owner {
    Local,
    /// With `awaits_copy`, the response waits briefly for this datacenter to replicate the write, so that the client
    /// can use its new tokens and permissions here at once.
    Primary {
        awaits_copy: bool,
    },
}

pub(in crate::http) type NodeHandler = fn(HttpCall, Body) -> ResponseFuture;
pub(in crate::http) type ServerHandler = fn(ServerCall, Body) -> ResponseFuture;

/// An endpoint: one method on one path.
pub struct HttpRoute {
    /// The method. `OPTIONS` works on every path.
    pub method: Method,
    /// The path. `{*key}` stands for the rest of the path, slashes included.
    pub path: &'static str,
    /// What the endpoint does, in one sentence.
    pub docs: &'static str,
    /// The parameters, besides [`COMMON`](super::super::parameters::COMMON). A write refuses others. A read
    /// ignores them, as in Consul, unless they select a target.
    pub parameters: &'static [&'static [QueryParameterSpec]],
    pub body: RequestBodyKind,
    /// The permissions that a client needs, all of them. If there are none, everybody may ask.
    pub needs: &'static [Permission],
    /// Who may respond.
    pub by: ServedBy,
    pub(in crate::http) handler: Handler,
}

impl HttpRoute {
    /// A list for people, which any server can serve.
    pub(in crate::http) const fn summary(
        path: &'static str,
        docs: &'static str,
        parameters: &'static [&'static [QueryParameterSpec]],
        needs: &'static [Permission],
        handler: ServerHandler,
    ) -> HttpRoute {
        let handler = Handler::Server(handler);
        HttpRoute {
            method: Method::GET,
            path,
            docs,
            parameters,
            body: RequestBodyKind::Nothing,
            needs,
            by: ServedBy::Server,
            handler,
        }
    }

    /// The same endpoint for servers, with a rule for secondary datacenters. The rows are statics, so the panic can only
    /// happen at compile time.
    pub(in crate::http) const fn in_primary(mut self, rule: PrimaryRule) -> HttpRoute {
        let Handler::Server(handler) = self.handler else { panic!("only a server asks the primary datacenter") };
        self.handler = Handler::Primary(rule, handler);
        self
    }

    /// Whether it is refused while the cluster waits for a restore. The others are about a node or the servers, or the
    /// restore needs them.
    pub(in crate::http) fn needs_data(&self) -> bool {
        match self.path {
            "/v1/acl/bootstrap" | "/v1/acl/replication" => false,
            "/v1/snapshot" => self.method == Method::GET,
            "/v1/operator/usage" | "/v1/operator/autopilot/configuration" => true,
            path => self.by != ServedBy::Node && !path.starts_with("/v1/status/") && !path.starts_with("/v1/operator/"),
        }
    }

    /// Whether it reads or replaces etcd's keys, so that `auth enable` protects it like etcd's port.
    pub(in crate::http) fn has_etcd_keys(&self) -> bool {
        self.path == "/v1/snapshot" || matches!(self.needs, [Permission::EtcdKey(_)])
    }

    /// Whether the endpoint has this parameter.
    pub fn declares(&self, name: &str) -> bool {
        self.parameters.iter().copied().flatten().any(|parameter| parameter.name == name)
    }

    /// The path as the documentation writes it: `/v1/kv/:key`.
    pub fn documented_path(&self) -> String {
        self.path.replace("{*", ":").replace('{', ":").replace('}', "")
    }
}

/// The body of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestBodyKind {
    /// No body. If the client sends one, it is not read.
    Nothing,
    /// A JSON document, and its description.
    Json(&'static str),
    /// Any bytes, and their description.
    Bytes(&'static str),
}

/// Who may serve a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServedBy {
    /// Only the node that the client asks, because the response is about this node.
    Node,
    /// Any server of the datacenter.
    Server,
    /// The leader, because only it knows the response. A server asks it.
    Leader,
}
