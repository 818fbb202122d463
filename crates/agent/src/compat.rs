//! The functions of earlier releases, as adapters. The product never calls them.

use std::marker::PhantomData;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use quorate_cluster::internal::{CallType, StreamType, TypedCall};

use crate::acl::Named;
use crate::agent::watches::Watches;
use crate::agent::{Agent, Cluster, Defined, NodeView, Seen, Servers, Setup, SyncError};
use crate::client::address::Address;
use crate::config::Config;
use crate::config::advertise::{AddressChoice, AddressFacts, choose_address};
use crate::coordinate::Coordinate;
use crate::error::Error;
use crate::forward::calls::ForwarderExt;
use crate::forward::{Forwarder, Retry};
use crate::gossip::Gossip;
use crate::limits;
use crate::rpc::{Call, Receiver, Sender, StreamKind};
use crate::secret::Secret;
use crate::state::catalog::Node;
use crate::state::{Command, Reply, RequestId};
use crate::tokens::Tokens;
use crate::world::{Interface, World};

impl Agent {
    /// [`Agent::open`] for a cluster that asks for no tokens. `node` is the node as it should be in the catalog, and
    /// whether it is a server.
    ///
    /// # Errors
    /// Those of [`Agent::open`].
    pub async fn start(
        world: &World,
        cluster: Arc<dyn Cluster>,
        (node, server): (Node, bool),
        gossip: Option<Gossip>,
        dir: Option<PathBuf>,
        defined: Defined,
    ) -> Result<Agent, Error> {
        let (servers, tokens) = (Arc::new(WithoutAcl(cluster)), Tokens::open(world, Named::new(), None).await?);
        let sidecar_ports = limits::SIDECAR_PORTS;
        Agent::open(world, Setup { servers, tokens, node, server, gossip, dir, defined, sidecar_ports }).await
    }
}

impl Config {
    /// The address that a new node advertises: `advertise_addr`, else `bind_addr`, else the only address of the machine.
    /// A node that has run before keeps its address instead.
    ///
    /// # Errors
    /// `Operator` if the machine has several addresses and none is configured. The error lists them.
    pub fn advertise_addr(&self, interfaces: &[Interface]) -> Result<IpAddr, Error> {
        match choose_address(self, AddressFacts { interfaces, previous: None, has_remote_peers: false }) {
            AddressChoice::Use(address) => Ok(address),
            AddressChoice::Wait(why) | AddressChoice::Refuse(why) => Err(Error::Operator(why)),
        }
    }
}

impl Defined {
    /// [`Defined::validate`] with the default ports for sidecars.
    ///
    /// # Errors
    /// A definition is wrong.
    pub fn check(self, node: &str) -> Result<(), Error> {
        self.validate(node, limits::SIDECAR_PORTS)
    }
}

impl Watches {
    /// Starts without watches. `agent` has the HTTP addresses of the agent.
    pub fn new(world: &World, agent: &[SocketAddr]) -> Watches {
        Watches::through(world, agent.first().map(|agent| (world.clone(), Address::of(agent))))
    }
}

impl Forwarder {
    /// Sends a call to a server and returns its response. Each server has `timeout` for it.
    ///
    /// # Errors
    /// [`Error::Unknown`] if a server may have executed it. Otherwise the error of the last server.
    pub async fn request<C: Call>(
        &self,
        request: &C::Request,
        timeout: Duration,
        retry: Retry,
    ) -> Result<C::Response, Error> {
        self.invoke::<Released<C>>(request, timeout, retry).await
    }

    /// Sends a call that may be repeated with a request id. `request` puts the id into it, if there is one. `is_done`
    /// tells success from a refusal, which says nothing about another copy.
    ///
    /// # Errors
    /// As [`Forwarder::request`].
    pub async fn write<C: Call>(
        &self,
        request: impl FnOnce(Option<RequestId>) -> C::Request,
        is_done: fn(&C::Response) -> bool,
        timeout: Duration,
    ) -> Result<C::Response, Error> {
        self.invoke_write::<Released<C>>(request, is_done, timeout).await
    }

    /// Opens a stream to the healthiest server.
    ///
    /// # Errors
    /// [`Error::Retry`] if none can be reached.
    pub async fn stream(&self, kind: StreamKind) -> Result<(Sender, Receiver), Error> {
        self.open_stream(StreamType::from_number(kind.number()).expect("the table keeps its rows")).await
    }
}

/// A call of the released trait.
struct Released<C>(PhantomData<fn() -> C>);

impl<C: Call> TypedCall for Released<C> {
    const TYPE: CallType = CallType::from_number(C::KIND.number()).expect("the table keeps its rows");
    type Request = C::Request;
    type Response = C::Response;

    fn encode_request(request: &C::Request) -> Result<Bytes, Error> {
        C::encode_request(request)
    }

    fn decode_response(body: &[u8]) -> Result<C::Response, Error> {
        C::decode_response(body)
    }
}

/// A cluster that asks for no tokens.
struct WithoutAcl(Arc<dyn Cluster>);

#[async_trait]
impl Servers for WithoutAcl {
    async fn sync(&self, command: Command, _: &Secret) -> Result<(), SyncError> {
        match self.0.write(command).await? {
            Reply::Refused(why) => Err(SyncError::Refused(why)),
            _ => Ok(()),
        }
    }

    async fn watch_node(&self, node: &str, index: u64, _: &Secret) -> Result<NodeView, SyncError> {
        Ok(NodeView { seen: self.0.changed(node, index).await?, filtered: false })
    }

    async fn read_node(&self, node: &str, _: &Secret) -> Result<NodeView, SyncError> {
        Ok(NodeView { seen: Seen { index: 0, epoch: 0, catalog: self.0.known(node).await? }, filtered: false })
    }

    async fn update_coordinate(&self, node: &str, at: Coordinate, _: &Secret) -> Result<(), SyncError> {
        Ok(self.0.place(node, at).await?)
    }
}
