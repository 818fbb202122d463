//! The type of a row in the table of endpoints.

use std::future::Future;
use std::pin::Pin;

use axum::body::Body;
use http::Method;

use super::super::Call;
use super::super::parameters::Parameter;
pub use crate::acl::Access;
use crate::http::server::reply::Response;

/// The future of a handler's answer.
pub(in crate::http) type Answering = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Starts the work of an endpoint.
pub(in crate::http) type Handler = fn(Call, Body) -> Answering;

/// An endpoint: one method on one path.
pub struct Route {
    /// The method. `OPTIONS` works on every path.
    pub method: Method,
    /// The path. `{*key}` stands for the rest of the path, slashes included.
    pub path: &'static str,
    /// What the endpoint does, in one sentence.
    pub docs: &'static str,
    /// The parameters, besides [`COMMON`](super::super::parameters::COMMON). All others are ignored, as in Consul,
    /// except that those which select a target are refused.
    pub parameters: &'static [&'static [Parameter]],
    pub body: Content,
    /// The rights that a client needs, all of them. If there are none, everybody may ask.
    pub needs: &'static [Right],
    /// Who may answer.
    pub by: By,
    pub(in crate::http) handler: Handler,
}

impl Route {
    /// A list for people, which any server can answer.
    pub(in crate::http) const fn summary(
        path: &'static str,
        docs: &'static str,
        parameters: &'static [&'static [Parameter]],
        needs: &'static [Right],
        handler: Handler,
    ) -> Route {
        Route { method: Method::GET, path, docs, parameters, body: Content::Nothing, needs, by: By::Server, handler }
    }

    /// Whether the endpoint has this parameter.
    pub fn declares(&self, name: &str) -> bool {
        self.parameters.iter().copied().flatten().any(|own| own.name == name)
    }

    /// The path as the documentation writes it: `/v1/kv/:key`.
    pub fn shown(&self) -> String {
        self.path.replace("{*", ":").replace('{', ":").replace('}', "")
    }
}

/// The body of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// No body. If the client sends one, it is not read.
    Nothing,
    /// A JSON document, and its description.
    Json(&'static str),
    /// Any bytes, and their description.
    Bytes(&'static str),
}

/// A right, by its kind. The name of the key or the node is in the path or in the body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Right {
    Key(Access),
    Session(Access),
    Node(Access),
    Service(Access),
    Query(Access),
    Agent(Access),
    Event(Access),
    Operator(Access),
    Acl(Access),
    Keyring(Access),
    /// Each operation of a transaction needs its own right.
    EachOperation,
    /// Everything, secrets included.
    Everything,
}

/// Who may answer a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By {
    /// Only the node that the client asks, because the answer is about this node.
    Node,
    /// Any server of the datacenter.
    Server,
    /// The leader, because only it knows the answer. A server asks it.
    Leader,
}
