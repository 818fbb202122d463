//! Connections from other services. One lasts only as long as the intentions allow it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::StatusCode;

use super::MeshProxy;
use super::limit::ProxyDestination;
use super::relay::{buffered, relay};
use super::settings::{LocalAppAddress, PublicListener};
use super::watch::{self, WatchedValue, changed, newest};
use crate::api::intention::{ALLOW, DEFAULT_HEADER, Decision, Intention, decide};
use crate::client::http::{Http, Reply};
use crate::client::path::Path;
use crate::error::Result;
use crate::world::{Connection, Listener};

/// Who may connect. The default denies everybody.
#[derive(Default, PartialEq)]
pub(super) struct InboundPolicy {
    intentions: Vec<Intention>,
    allows_by_default: bool,
    /// Whether the agent refuses the proxy's token.
    is_refused: bool,
}

impl InboundPolicy {
    fn read(client: &Http, reply: &Reply) -> Result<Arc<InboundPolicy>> {
        // The token was revoked, so the proxy would never hear of a new denial.
        if reply.status == StatusCode::FORBIDDEN {
            return Ok(Arc::new(InboundPolicy { is_refused: true, ..InboundPolicy::default() }));
        }
        let by_name: BTreeMap<String, Option<Vec<Intention>>> = watch::json(client, reply)?;
        // Consul has only the second header.
        let default = reply.headers.get(DEFAULT_HEADER).or_else(|| reply.headers.get("x-consul-default-acl-policy"));
        let intentions = by_name.into_values().flatten().flatten().collect();
        let allows_by_default = default.is_some_and(|default| default == ALLOW);
        Ok(Arc::new(InboundPolicy { intentions, allows_by_default, is_refused: false }))
    }

    fn decide(&self, client: &str) -> Decision {
        let mut decision = decide(&self.intentions, client, self.allows_by_default);
        if self.is_refused {
            decision.reason = "The agent refuses the token of this proxy, so the intentions are not known".into();
        }
        decision
    }
}

pub(super) fn follow(client: &Http, service: &str) -> WatchedValue<Arc<InboundPolicy>> {
    let path = Path::new("/v1/connect/intentions/match".into()).with("by", Some("destination"));
    watch::follow(client, path.with("name", Some(service)), InboundPolicy::read)
}

/// Serves the port for other services.
pub(super) fn accept<'a>(
    proxy: &'a Arc<MeshProxy>,
    listener: Arc<dyn Listener>,
    public: &PublicListener,
    policy: WatchedValue<Arc<InboundPolicy>>,
) -> BoxFuture<'a, Infallible> {
    tracing::info!(host = public.host, port = public.port, "listening for the mesh");
    let public = Arc::new(public.clone());
    proxy.accept(listener, move |client| serve(proxy.clone(), public.clone(), policy.clone(), client)).boxed()
}

/// Does the TLS handshake with another service, and relays its connection to the local one. That ends as soon as the
/// intentions deny the client, or the roots are revoked.
async fn serve(
    proxy: Arc<MeshProxy>,
    public: Arc<PublicListener>,
    mut policy: WatchedValue<Arc<InboundPolicy>>,
    Connection { stream, control }: Connection,
) -> io::Result<()> {
    let Ok(handshake) = proxy.handshakes.try_acquire() else {
        tracing::warn!("a client is refused: too many others have not finished their handshakes");
        return Ok(());
    };
    let revocation = super::identity::revocation(&proxy.identity);
    let tls = proxy.identity.borrow().tls.clone();
    // Boxed, because this future would otherwise keep the handshake's memory as long as the connection is open.
    let (stream, client) = match Box::pin(proxy.within(public.handshake_timeout, tls.accept(buffered(stream)))).await {
        // Only an error of TLS is worth a warning. A health check connects and leaves, which is another kind.
        Err(error) if error.kind() == io::ErrorKind::InvalidData || error.kind() == io::ErrorKind::Other => {
            tracing::warn!(%error, "a client is refused");
            return Ok(());
        }
        accepted => accepted?,
    };
    drop((tls, handshake));
    // A denial or a failure must reset the connection. A client that only sends would take a clean end for a delivery.
    control.set_reset_on_close(true);
    let denied = async {
        loop {
            match newest(&mut policy).await.decide(&client.name) {
                Decision { authorized: true, .. } => {}
                Decision { reason, .. } => {
                    return tracing::warn!(client = client.name, reason, "a connection is denied");
                }
            }
            changed(&mut policy).await;
        }
    };
    let relayed = async {
        let admitted = proxy.open.admit(ProxyDestination::Service, public.max_connections);
        let _admitted = admitted.inspect_err(|error| tracing::warn!(%error, "a client is refused"))?;
        let connect = async {
            match &public.application {
                LocalAppAddress::Port(host, port) => proxy.dial(host, *port).await,
                LocalAppAddress::Socket(path) => proxy.world.net.connect_path(path).await.map(Connection::from),
            }
        };
        let application = Box::pin(proxy.within(public.connect_timeout, connect)).await;
        let application = application.inspect_err(|error| tracing::warn!(%error, "cannot connect to the service"))?;
        relay(&proxy.world, Connection { stream, control }, application).await
    };
    // The decision comes first, so the service never sees a client that is denied.
    tokio::select! {
        biased;
        () = denied => Ok(()),
        done = revocation => done,
        done = relayed => done,
    }
}
