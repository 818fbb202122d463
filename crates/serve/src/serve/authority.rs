//! Replaces the `:authority` of HTTP/2 requests before h2 reads it.
//!
//! h2 resets a request whose authority is not that of a URI, and has no setting for it. Clients of gRPC send the name of
//! their channel there, such as `#initially=[10.0.0.1:2379]` or a list of addresses.
//!
//! Nothing is decompressed. HPACK (RFC 7541) sends a value once as a literal, and later only its index in a table.
//! Indexes count from the newest entry, and the replacement is never longer than the value, so an empty one stays. So
//! the server's table keeps every entry that the client's has, under the same index. Whatever is malformed passes
//! unchanged, and h2 refuses it.

use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, ReadBuf};

use crate::limits;

/// What a client sends before its first frame.
const PREFACE: u64 = 24;
/// The length, type, flags and stream of a frame.
const FRAME_HEADER: usize = 9;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The name in HPACK's static table, and as a literal without and with Huffman's code.
const NAME_INDEX: usize = 1;
const NAMES: [&[u8]; 2] = [b"\x0a:authority", b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f"];
/// A literal of one byte.
const REPLACEMENT: &[u8] = b"\x01-";

/// The bytes of a client, from the start of its connection.
pub(super) struct AuthorityRewriter<R> {
    inner: R,
    /// The next bytes that pass unchanged.
    passing: u64,
    /// What has arrived of a frame's header, or of a frame with headers.
    frame: Vec<u8>,
    /// What the reader has not taken yet.
    pending: BytesMut,
}

impl<R> AuthorityRewriter<R> {
    /// Unless `is_on`, it changes nothing.
    pub fn new(inner: R, is_on: bool) -> Self {
        let passing = if is_on { PREFACE } else { u64::MAX };
        AuthorityRewriter { inner, passing, frame: Vec::new(), pending: BytesMut::new() }
    }

    /// Appends the client's bytes to `pending`, with the authority of each complete HEADERS frame replaced.
    fn push(&mut self, mut input: &[u8]) {
        self.pending.reserve(input.len());
        while !input.is_empty() {
            // Copy the bytes that need no look: the preface, or the payload of a frame that was not collected.
            let (passed, rest) = input.split_at(self.passing.min(input.len() as u64) as usize);
            self.pending.extend_from_slice(passed);
            self.passing -= passed.len() as u64;
            // Collect the header of the next frame, and for a HEADERS frame its payload too.
            let (taken, rest) = rest.split_at(rest.len().min(self.missing()));
            self.frame.extend_from_slice(taken);
            input = rest;
            if self.missing() == 0 {
                // The part of the frame that was not collected passes unchanged.
                self.passing = (FRAME_HEADER + payload_length(&self.frame) - self.frame.len()) as u64;
                replace_authority(&mut self.frame);
                self.pending.extend_from_slice(&self.frame);
                self.frame.clear();
                self.frame.shrink_to(limits::KIB);
            }
        }
    }

    /// The bytes that must be added to the frame before it can be passed on.
    fn missing(&self) -> usize {
        let Some(&[_, _, _, kind, ..]) = self.frame.first_chunk::<FRAME_HEADER>() else {
            return FRAME_HEADER - self.frame.len();
        };
        let length = payload_length(&self.frame);
        if kind == HEADERS && length <= limits::HTTP2_FRAME { FRAME_HEADER + length - self.frame.len() } else { 0 }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for AuthorityRewriter<R> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, from) = (self.get_mut(), buffer.filled().len());
        while this.pending.is_empty() {
            ready!(Pin::new(&mut this.inner).poll_read(cx, buffer))?;
            let read = &buffer.filled()[from..];
            // A read that lies wholly in the bytes that pass unchanged, or is empty, needs no copy.
            if let Some(passing) = this.passing.checked_sub(read.len() as u64) {
                this.passing = passing;
                return Poll::Ready(Ok(()));
            }
            // Take the bytes back out of the caller's buffer. They return through `pending`.
            this.push(read);
            buffer.set_filled(from);
        }
        let length = this.pending.len().min(buffer.remaining());
        buffer.put_slice(&this.pending[..length]);
        this.pending.advance(length);
        if this.pending.is_empty() {
            // An idle connection keeps no buffer.
            this.pending = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

/// The first three bytes of a frame, in big-endian order.
fn payload_length(frame: &[u8]) -> usize {
    frame.iter().take(3).fold(0, |length, byte| (length << 8) | usize::from(*byte))
}

/// Replaces the authority in a frame, and corrects the frame's length. Any frame but HEADERS comes without its payload,
/// and so stays unchanged. A client may split its headers anywhere (RFC 9113, 4.3). An authority that does not end in
/// this first frame is not replaced.
fn replace_authority(frame: &mut Vec<u8>) {
    if let Some(value) = find_authority(frame).filter(|value| value.len() >= REPLACEMENT.len()) {
        frame.splice(value, REPLACEMENT.iter().copied());
        let length = ((frame.len() - FRAME_HEADER) as u32).to_be_bytes();
        frame[..3].copy_from_slice(&length[1..]);
    }
}

/// The bytes of a frame that hold the authority as a literal, including the length before it.
fn find_authority(frame: &[u8]) -> Option<Range<usize>> {
    let (&[_, _, _, _, flags, ..], mut block) = frame.split_first_chunk::<FRAME_HEADER>()?;
    // The fields follow an optional byte with the padding's length, and five optional bytes of priority.
    let padding = if flags & PADDED == 0 { 0 } else { usize::from(*block.split_off_first()?) };
    block = block.get(if flags & PRIORITY == 0 { 0 } else { 5 }..block.len().checked_sub(padding)?)?;
    let position = |rest: &[u8]| frame.len() - padding - rest.len();
    loop {
        // The leading bits tell the kind of field: 1 is an index, 01 a literal that enters the table, 001 a new size of
        // the table, and 000 any other literal. `prefix` is the number of bits left for the integer that follows.
        let (prefix, is_literal) = match block.first()?.leading_zeros() {
            0 => (7, false),
            1 => (6, true),
            2 => (5, false),
            _ => (4, true),
        };
        let index = integer(&mut block, prefix)?;
        if is_literal {
            // Index 0 means that the field's name follows as a literal.
            let is_authority = if index == 0 { NAMES.contains(&literal(&mut block)?) } else { index == NAME_INDEX };
            let start = position(block);
            literal(&mut block)?;
            if is_authority {
                return Some(start..position(block));
            }
        }
    }
}

/// Takes a number that begins in the last `prefix` bits of a byte.
fn integer(block: &mut &[u8], prefix: u32) -> Option<usize> {
    let max = (1 << prefix) - 1;
    let mut number = usize::from(*block.split_off_first()?) & max;
    if number < max {
        return Some(number);
    }
    // A prefix of all ones continues with seven bits in each byte, until a byte without its top bit.
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Takes a text, and returns it as it is encoded.
fn literal<'a>(block: &mut &'a [u8]) -> Option<&'a [u8]> {
    let whole = *block;
    let length = integer(block, 7)?;
    *block = block.get(length..)?;
    Some(&whole[..whole.len() - block.len()])
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use tokio::io::AsyncReadExt;

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// What h2 gets of these frames if it reads `size` bytes at a time.
    fn filtered(frames: &[u8], size: usize) -> Vec<u8> {
        let input = [&[b'P'; PREFACE as usize], frames].concat();
        let (mut reader, mut piece, mut output) = (AuthorityRewriter::new(&input[..], true), vec![0; size], Vec::new());
        while let length @ 1.. = reader.read(&mut piece).now_or_never().unwrap().unwrap() {
            output.extend_from_slice(&piece[..length]);
        }
        output.split_off(PREFACE as usize)
    }

    #[test]
    fn every_encoding_of_the_authority_is_replaced_and_nothing_else() {
        let long = [&b"\x7f\x49"[..], &[b'#'; 200]].concat();
        let (plain, compressed) = ([b"\x00", NAMES[0]].concat(), [b"\x40", NAMES[1]].concat());
        for name in [&b"\x41"[..], b"\x01", b"\x11", &plain, &compressed] {
            for value in [&b"\x03#=["[..], b"\x82\xff\xaf", b"\x01a", &long] {
                let frames = |value: &[u8]| {
                    // A new size of the table, an index, and a path that looks like the field.
                    let block = [b"\x3f\xe1\x1f\x83\x44\x03\x41\x01a", name, value, b"\xbe"].concat();
                    let padded = [&b"\x02\x41\x01\x41\x01\x41"[..], &block, b"\0\0"].concat();
                    let others = [frame(0, 0, b"\x41\x03abc"), frame(4, 1, b"")].concat();
                    [frame(HEADERS, 4, &block), others, frame(HEADERS, PADDED | PRIORITY, &padded)].concat()
                };
                for size in [1, 2, 10, 1_000] {
                    assert_eq!(filtered(&frames(value), size), frames(REPLACEMENT), "{name:?} {value:?} {size}");
                }
            }
        }
    }

    #[test]
    fn an_empty_authority_and_one_that_is_continued_stay() {
        const CONTINUATION: u8 = 9;
        let split = [frame(HEADERS, 0, b"\x41\x03#="), frame(CONTINUATION, 4, b"[")].concat();
        for frames in [frame(HEADERS, 4, b"\x41\x00"), frame(HEADERS, 4, b"\x41\x80"), split] {
            assert_eq!(filtered(&frames, 10), frames);
        }
    }

    #[test]
    fn a_frame_that_is_too_large_is_not_collected() {
        let beginning = &frame(HEADERS, 4, &[0x41; limits::HTTP2_FRAME + 1])[..100];
        assert_eq!(filtered(beginning, 50), beginning);
    }

    proptest! {
        #[test]
        fn any_headers_leave_the_next_frame_in_its_place(flags: u8, block in vec(any::<u8>(), 0..40), size in 1..80_usize) {
            let next = frame(0, 1, b"data");
            let output = filtered(&[frame(HEADERS, flags, &block), next.clone()].concat(), size);
            prop_assert_eq!(&output[FRAME_HEADER + payload_length(&output)..], &next[..]);
        }
    }
}
