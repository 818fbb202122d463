//! Turns a stream of frames into a stream of bytes, for another protocol inside of it.

use std::borrow::{Borrow, BorrowMut};
use std::io;

use bytes::Bytes;
use futures_util::{sink, stream};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::{CopyToBytes, SinkWriter, StreamReader};

use crate::rpc::{StreamReceiver, StreamSender};

/// Joins both directions to one stream of bytes.
pub fn pipe(
    incoming: impl BorrowMut<StreamReceiver> + Send,
    outgoing: impl Borrow<StreamSender> + Send,
) -> impl AsyncRead + AsyncWrite + Send + Unpin {
    let bodies = stream::unfold(incoming, |mut incoming| async {
        let receiver: &mut StreamReceiver = incoming.borrow_mut();
        let body = receiver.receive().await.map_err(io::Error::other).transpose()?;
        Some((body, incoming))
    });
    let writing = sink::unfold(outgoing, |outgoing, bytes: Bytes| async {
        let sender: &StreamSender = outgoing.borrow();
        sender.send(bytes).await.map_err(io::Error::other)?;
        Ok::<_, io::Error>(outgoing)
    });
    tokio::io::join(StreamReader::new(Box::pin(bodies)), SinkWriter::new(CopyToBytes::new(Box::pin(writing))))
}
