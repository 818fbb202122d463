//! Turns the catalog and the config entries into the resources of xDS.
//!
//! It reads nothing itself, and keeps nothing between calls. Start with [`build`]: the caller reads the inputs that the
//! result names, and calls it again whenever one of them arrives or changes.

mod balancing;
mod chain;
mod endpoints;
mod grpc;
mod input;
mod matching;
mod reader;
mod routes;
mod sidecar;
mod target;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub(super) use self::grpc::is_empty;
pub use self::input::{Input, Inputs, Known};
use self::reader::InputReader;
use super::messages::Any;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    /// A gRPC library. All of them get the same resource for the same name and inputs.
    Grpc,
    /// Java's library, which differs only for a cluster without instances.
    GrpcJava,
    /// Envoy, as the proxy that the agent has registered under this id.
    Sidecar(String),
}

/// In the order in which a client must get changes, so that nothing names what it does not have yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceType {
    Secret,
    Cluster,
    /// Envoy uses a changed cluster only after it has received its endpoints again, even if they are the same.
    Endpoints,
    Listener,
    Routes,
}

impl ResourceType {
    pub const ALL: [ResourceType; 5] = [Self::Secret, Self::Cluster, Self::Endpoints, Self::Listener, Self::Routes];

    pub fn type_url(self) -> &'static str {
        match self {
            Self::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoints => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Routes => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        }
    }

    pub fn from_type_url(type_url: &str) -> Option<ResourceType> {
        Self::ALL.into_iter().find(|kind| kind.type_url() == type_url)
    }

    /// Whether each response must have all resources, because the client deletes those that it lacks. Only these types
    /// have wildcard subscriptions.
    pub fn is_complete(self) -> bool {
        matches!(self, Self::Cluster | Self::Listener)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Built<T> {
    pub outcome: Outcome<T>,
    /// The inputs that the outcome depends on, also those that are not known yet. Even a ready outcome can name unknown
    /// ones, such as the instances of a failover.
    pub used: BTreeSet<Input>,
    /// What is left out or fails closed, and why, for the operator.
    pub warnings: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Outcome<T> {
    Ready(T),
    /// It does not exist for this client.
    Absent,
    /// Some of the used inputs are not known yet. The client must keep what it has.
    Pending,
}

/// One resource, encoded. The same arguments give the same bytes.
pub fn build(client: &Client, kind: ResourceType, name: &str, inputs: &Inputs) -> Built<Any> {
    let mut reader = InputReader::new(inputs);
    let built = match client {
        Client::Grpc | Client::GrpcJava => grpc::resource(&mut reader, client, kind, name),
        Client::Sidecar(id) => sidecar::resource(&mut reader, id, kind, name),
    };
    let built = built.inspect_err(|reason| reader.warn(format!("{name} is left out: {reason}")));
    reader.finish(built.unwrap_or_default())
}

/// The names that a wildcard subscription stands for. It is never [`Outcome::Absent`], and a gRPC client has none.
pub fn wildcard(client: &Client, kind: ResourceType, inputs: &Inputs) -> Built<Vec<String>> {
    let mut reader = InputReader::new(inputs);
    let names = match client {
        Client::Sidecar(id) if kind.is_complete() => sidecar::names(&mut reader, id, kind),
        _ => Ok(Vec::new()),
    };
    let names = names.inspect_err(|reason| reader.warn(reason.clone()));
    reader.finish(Some(names.unwrap_or_default()))
}

/// The responses that make a sidecar deny all. Without listeners it accepts no connection, and without clusters it
/// forwards no further request of an open one.
pub fn deny_all() -> [(ResourceType, Vec<Any>); 2] {
    [(ResourceType::Listener, Vec::new()), (ResourceType::Cluster, Vec::new())]
}
