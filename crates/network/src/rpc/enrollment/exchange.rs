//! The one request that an agent can send before it has a certificate. It has its own connection, which carries nothing
//! else: a length and the request, then a length and the response.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;

use super::endorsements::{is_rebuilt_from, server_in};
use super::hosts::HostTrustStore;
use crate::limits;
use crate::rpc::authenticator::{ENROLLMENT, PendingProof};
use crate::rpc::{PeerAuthenticator, RpcService};
use crate::tls::cluster_ca::Fingerprint;
use crate::tls::enrollment::host;
use crate::tls::enrollment::host::{HostCertificate, Proof};
use crate::tls::explain;
use crate::world::{BoxStream, World};

/// Accepts a server by what it has proven, or says why not.
pub type ServerCheck<'a> = dyn Fn(&Proof) -> Result<(), String> + Sync + 'a;

/// Sends the request to the port for servers, and returns the response of [`RpcService::enroll`].
///
/// # Errors
/// Why there is no response.
pub async fn enroll(
    world: &World,
    authenticator: &PeerAuthenticator,
    server: SocketAddr,
    request: &[u8],
) -> Result<Vec<u8>, String> {
    let connect = async { authenticator.connect_to_enroll(world.net.connect(server).await?).await };
    exchange(world, Box::pin(connect), request).await
}

/// [`enroll`] for a host that proves its key. Only a server whose certificate has this name, from the CA with this
/// fingerprint, and whose proof passes `check` gets the request.
///
/// # Errors
/// Why there is no response.
pub async fn enroll_host(
    world: &World,
    (certificate, pin): (&HostCertificate, (Fingerprint, &str)),
    (server, check): (SocketAddr, &ServerCheck<'_>),
    request: &[u8],
) -> Result<Vec<u8>, String> {
    let (mut config, verifier) = host::enrolling(world, certificate, pin).map_err(|error| error.to_string())?;
    config.alpn_protocols.push(ENROLLMENT.into());
    let connect = async {
        let name = ServerName::try_from("quorate").map_err(io::Error::other)?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, world.net.connect(server).await?).await?;
        check(&verifier.proof(stream.get_ref().1.peer_certificates())).map_err(io::Error::other)?;
        Ok(Box::new(stream) as BoxStream)
    };
    exchange(world, Box::pin(connect), request).await
}

/// Tells a client agent at its gossip port where the servers of this fork are. The agent decides whether it follows them.
///
/// # Errors
/// Why it has not got the invitation.
pub async fn invite_host(
    world: &World,
    certificate: &HostCertificate,
    host: SocketAddr,
    servers: &[SocketAddr],
) -> Result<(), String> {
    let invitation = postcard::to_vec(servers).map_err(|error| error.to_string())?;
    // An invitation has no secret, so anybody may get it.
    enroll_host(world, (certificate, (Fingerprint::default(), "quorate")), (host, &|_| Ok(())), &invitation)
        .await
        .map(drop)
}

/// A client agent takes an invitation only from a server of its roll, or from one that was rebuilt from a backup of it.
fn take_invitation(hosts: &HostTrustStore, proof: &Proof, invitation: &[u8]) {
    let Some(roll) = hosts.roll() else { return };
    if (server_in(&roll, proof).is_some() || is_rebuilt_from(&roll, proof))
        && let Ok(servers) = postcard::from_bytes(invitation)
    {
        hosts.invite(servers, false);
    }
}

/// Connects, sends the request and reads the response, all within `RPC_CONNECT`.
async fn exchange(
    world: &World,
    connect: BoxFuture<'_, io::Result<BoxStream>>,
    request: &[u8],
) -> Result<Vec<u8>, String> {
    let exchange = async {
        let mut stream = connect.await?;
        send(&mut stream, request).await?;
        receive(&mut stream).await
    };
    world.timeout(limits::RPC_CONNECT, exchange).await.ok_or("it does not answer")?.map_err(|error| explain(&error))
}

/// The receiving side of an enrollment connection: reads its one request, and responds. The caller limits the time.
pub(in crate::rpc) async fn serve(
    service: &dyn RpcService,
    source: SocketAddr,
    pending_proof: PendingProof,
    mut stream: BoxStream,
) -> io::Result<()> {
    let request = receive(&mut stream).await?;
    // A client agent enrolls nobody. The only request that it takes is the invitation of a fork.
    if let Some((hosts, proof)) = &pending_proof
        && hosts.is_of_client()
    {
        take_invitation(hosts, proof, &request);
        send(&mut stream, &[]).await?;
        return stream.shutdown().await;
    }
    // Only a peer with a host key sends an attachment. Its request may be from a server of another cluster.
    let of_host = pending_proof.filter(|(_, proof)| proof.attachment.is_some());
    let federation =
        of_host.as_ref().and_then(|(hosts, proof)| Some((hosts.shared().federation.get()?.upgrade()?, proof)));
    let result = match federation {
        Some((federation, proof)) => federation.handle(proof, &request).await,
        None => None,
    };
    // Otherwise such a peer wants to enroll, which the WAN port does not offer.
    let of_host = of_host.filter(|(hosts, _)| !hosts.is_for_wan());
    let registrar = of_host.and_then(|(hosts, proof)| Some((hosts.shared().registrar.get()?.upgrade()?, proof.key)));
    let response = match (result, registrar) {
        (Some(response), _) => response,
        (None, Some((registrar, key))) => registrar.enroll(source.ip(), key, &request).await,
        // What remains is `auto_encrypt`.
        (None, None) => service.enroll(&request).await,
    };
    send(&mut stream, &response).await?;
    stream.shutdown().await
}

async fn send(stream: &mut BoxStream, message: &[u8]) -> io::Result<()> {
    let len = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&len.to_be_bytes(), message].concat()).await?;
    stream.flush().await
}

async fn receive(stream: &mut BoxStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}
