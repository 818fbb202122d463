//! The one request that an agent can send before it has a certificate. It has its own connection, which carries nothing
//! else: a length and the request, then a length and the response.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{Guard, Service};
use crate::limits;
use crate::tls::explain;
use crate::world::{BoxStream, World};

/// Sends the request to the port for servers, and returns the response of [`Service::enroll`].
///
/// # Errors
/// Why there is none.
pub async fn enroll(world: &World, guard: &Guard, server: SocketAddr, request: &[u8]) -> Result<Vec<u8>, String> {
    let exchange = async {
        let mut stream = guard.connect_to_enroll(world.net.connect(server).await?).await?;
        send(&mut stream, request).await?;
        receive(&mut stream).await
    };
    world.timeout(limits::RPC_CONNECT, exchange).await.ok_or("it does not answer")?.map_err(|error| explain(&error))
}

/// The caller limits the time.
pub(super) async fn serve(service: &dyn Service, mut stream: BoxStream) -> io::Result<()> {
    let request = receive(&mut stream).await?;
    send(&mut stream, &service.enroll(&request).await).await?;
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
