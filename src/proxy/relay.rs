//! Copies bytes between two connections. A connection that carries little needs little memory.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use crate::limits::{PROXY_BUFFER, PROXY_FIRST_BUFFER};
use crate::world::BoxStream;

/// TLS alone would read 4 KiB with each system call.
pub(super) fn buffered(stream: BoxStream) -> BoxStream {
    Box::new(BufReader::with_capacity(PROXY_BUFFER, stream))
}

/// Copies in both directions until both have ended. The end of one direction is passed on.
pub(super) async fn relay(one: BoxStream, other: BoxStream) -> io::Result<()> {
    let ((from_one, to_one), (from_other, to_other)) = (tokio::io::split(one), tokio::io::split(other));
    tokio::try_join!(copy(from_one, to_other), copy(from_other, to_one)).map(drop)
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(PROXY_FIRST_BUFFER);
    while from.read_buf(&mut buffer).await? > 0 {
        to.write_all(&buffer).await?;
        to.flush().await?;
        if buffer.len() == buffer.capacity() && buffer.len() < PROXY_BUFFER {
            buffer = Vec::with_capacity((buffer.len() * 4).min(PROXY_BUFFER));
        }
        buffer.clear();
    }
    to.shutdown().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_to_a_closed_request_arrives_whole() {
        crate::world::real::block_on(async |_| {
            let ((mut client, one), (other, mut server)) = (tokio::io::duplex(50_000), tokio::io::duplex(50_000));
            let sent = Vec::from_iter((0..300_000u32).map(|number| (number % 251) as u8));
            let ask = async {
                client.write_all(&sent).await?;
                client.shutdown().await?;
                let mut answer = Vec::new();
                client.read_to_end(&mut answer).await.map(|_| answer)
            };
            let echo = async {
                let mut request = Vec::new();
                server.read_to_end(&mut request).await?;
                server.write_all(&request).await?;
                server.shutdown().await
            };
            let (answer, (), ()) = tokio::try_join!(ask, echo, relay(Box::new(one), Box::new(other))).unwrap();
            assert!(answer == sent);
        })
        .unwrap();
    }
}
