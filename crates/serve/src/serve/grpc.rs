//! How gRPC travels over HTTP/2: five bytes before each message, and the status in trailers.

use bytes::BufMut;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

pub const GRPC: &str = "application/grpc";
pub const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
pub const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// A flag for compression, and the length.
pub const PREFIX: usize = 5;

/// The codes of gRPC that are used here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrpcCode {
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

/// What gRPC sends before each message.
pub struct MessagePrefix {
    pub is_compressed: bool,
    pub length: usize,
}

impl MessagePrefix {
    /// The prefix of the first message in a buffer. `None` if it has not arrived yet.
    pub fn read(buffer: &[u8]) -> Option<MessagePrefix> {
        let &[compression, a, b, c, d] = buffer.first_chunk()?;
        Some(MessagePrefix { is_compressed: compression != 0, length: u32::from_be_bytes([a, b, c, d]) as usize })
    }
}

/// Writes the prefix of an uncompressed message.
pub fn put_prefix(buffer: &mut impl BufMut, length: usize) {
    buffer.put_u8(0);
    buffer.put_u32(length as u32);
}

/// A message as gRPC sends it.
pub fn frame(message: &impl prost::Message, length: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(PREFIX + length);
    put_prefix(&mut bytes, length);
    message.encode_raw(&mut bytes);
    bytes
}

/// Whether these are the headers of a call of gRPC.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()))
}

/// The end of a call. `None` is success.
pub fn trailers(failure: Option<(GrpcCode, &str)>) -> HeaderMap {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    let mut trailers = HeaderMap::with_capacity(1);
    let Some((code, message)) = failure else {
        trailers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
        return trailers;
    };
    trailers.insert(GRPC_STATUS, (code as u16).into());
    let message = HeaderValue::try_from(utf8_percent_encode(message, ESCAPED).to_string());
    trailers.extend(message.ok().map(|message| (GRPC_MESSAGE, message)));
    trailers
}
