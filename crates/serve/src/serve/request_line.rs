//! Escapes quotes and angle brackets in the target of a request. People type them in `?filter=`, curl sends them as they
//! are, and Go accepts them. hyper does not.
//!
//! Only hyper knows where a body ends, and a changed body could be read as a request. So nothing is changed on a
//! connection until its bodies have been read to their ends.

use bytes::{Buf, Bytes};
use tokio::io::ReadBuf;

#[derive(Default)]
pub struct RequestLine {
    /// Whether the next bytes belong to the first line of a request.
    is_open: bool,
    /// Escaped bytes that the reader has not taken yet.
    pending: Bytes,
}

impl RequestLine {
    /// Gives the reader what is left. Returns false if there is nothing.
    pub fn drain(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        let len = self.pending.len().min(buffer.remaining());
        buffer.put_slice(&self.pending[..len]);
        self.pending.advance(len);
        len > 0
    }

    /// Percent-encodes the characters that hyper refuses in a request line, in the bytes of `buffer` from `from` on.
    /// `begins` says that those bytes begin a request. What no longer fits into the buffer waits for `drain`.
    pub fn escape(&mut self, buffer: &mut ReadBuf<'_>, from: usize, begins: bool) {
        let read = &buffer.filled()[from..];
        if !(self.is_open
            || (begins && (read.starts_with(b"GET /") || read.starts_with(b"DELETE /") || read.starts_with(b"PUT /"))))
        {
            return;
        }
        let end = read.iter().position(|byte| *byte == b'\n');
        let (line, rest) = read.split_at(end.unwrap_or(read.len()));
        let is_refused = |byte: &u8| matches!(byte, b'"' | b'<' | b'>' | b'`');
        self.is_open = end.is_none();
        if line.iter().any(is_refused) {
            let escaped = line
                .iter()
                .flat_map(|byte| if is_refused(byte) { format!("%{byte:02X}").into_bytes() } else { vec![*byte] });
            self.pending = escaped.chain(rest.iter().copied()).collect();
            buffer.set_filled(from);
            self.drain(buffer);
        }
    }
}
