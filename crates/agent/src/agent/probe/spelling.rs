//! Sends the names of headers as the user wrote them. Some servers compare their case, and hyper keeps it only for
//! messages that it has read itself. Also drops further spaces before the status of the response, which hyper refuses.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::world::BoxStream;

/// The stream of one request. Its first write has the whole head.
pub struct HeaderCaseStream {
    stream: BoxStream,
    /// Empty after the first write.
    names: Vec<String>,
    /// What is left of the first write.
    unsent: Vec<u8>,
    status_line: StatusLineProgress,
}

/// How far the response has been read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StatusLineProgress {
    Version,
    Spaces,
    Done,
}

impl HeaderCaseStream {
    pub fn new<'a>(stream: BoxStream, names: impl Iterator<Item = &'a str>) -> HeaderCaseStream {
        HeaderCaseStream {
            stream,
            names: names.map(String::from).collect(),
            unsent: Vec::new(),
            status_line: StatusLineProgress::Version,
        }
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.unsent.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl StatusLineProgress {
    /// Takes the next byte of the response. Returns false for a further space between the version and the status.
    fn keeps(&mut self, byte: u8) -> bool {
        match (*self, byte) {
            (StatusLineProgress::Version, b' ') => *self = StatusLineProgress::Spaces,
            (StatusLineProgress::Spaces, b' ') => return false,
            (StatusLineProgress::Spaces, _) => *self = StatusLineProgress::Done,
            _ => {}
        }
        true
    }
}

/// Gives the headers in the head of a request the spelling that they have in `names`.
fn respell(message: &mut [u8], names: &[String]) {
    for line in message.split_mut(|byte| *byte == b'\n').skip(1).take_while(|line| **line != *b"\r") {
        let name = line.split_mut(|byte| *byte == b':').next().unwrap_or_default();
        if let Some(spelling) = names.iter().find(|spelling| name.eq_ignore_ascii_case(spelling.as_bytes())) {
            name.copy_from_slice(spelling.as_bytes());
        }
    }
}

impl AsyncWrite for HeaderCaseStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.names.is_empty() {
            ready!(self.poll_drain(cx))?;
            return Pin::new(&mut self.stream).poll_write(cx, bytes);
        }
        let names = std::mem::take(&mut self.names);
        self.unsent = bytes.to_vec();
        respell(&mut self.unsent, &names);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl AsyncRead for HeaderCaseStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        if self.status_line == StatusLineProgress::Done || buffer.filled().len() == start {
            return Poll::Ready(Ok(()));
        }
        let mut read = buffer.filled()[start..].to_vec();
        read.retain(|byte| self.status_line.keeps(*byte));
        buffer.set_filled(start);
        buffer.put_slice(&read);
        if read.is_empty() {
            // No bytes would mean the end of the stream. The timeout of the check must get its turn, too.
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}
