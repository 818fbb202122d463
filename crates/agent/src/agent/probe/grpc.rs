//! Asks a server for its health with the gRPC health protocol (`grpc.health.v1`).
//!
//! The protocol is one call with one field in each direction. So this file writes it by hand on top of `h2`, instead of
//! using a gRPC library.

use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use h2::client;
use hyper::header::{CONTENT_TYPE, TE, USER_AGENT};
use hyper::{HeaderMap, Request, StatusCode};
use percent_encoding::percent_decode;

use super::dial;
use super::ping::closed;
use crate::limits;
use crate::tls;
use crate::world::World;

/// The most bytes of a response. Its only field takes two.
const MAX_MESSAGE_BYTES: usize = 1024;
/// The bytes before a message: a flag for compression, and the length.
const HEAD: usize = 5;
/// The status "serving". Others are unknown (0), not serving (2) and unknown service (3).
const SERVING: u64 = 1;
/// The text for an unknown service, which servers report as the gRPC status 5 or as the health status 3.
const UNKNOWN: &str = "it does not know this service";

/// Asks whether a service is serving. An empty name means the whole server.
///
/// # Errors
/// The service is not serving, or the server gives no valid response.
pub async fn run_probe(
    world: &World,
    address: &str,
    service: &str,
    tls: Option<&tls::Client>,
    timeout: Duration,
) -> io::Result<()> {
    let stream = dial::connect(world, address, tls, Some("h2"), timeout).await?;
    let mut client = client::Builder::new();
    let client = client.max_header_list_size(u32::try_from(limits::MAX_HEAD).unwrap_or(u32::MAX));
    let (sender, connection) = client.handshake::<_, Bytes>(stream).await.map_err(io::Error::other)?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let request = Request::post(format!("{scheme}://{address}/grpc.health.v1.Health/Check"))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .header(USER_AGENT, super::USER_AGENT)
        .body(())
        .map_err(io::Error::other)?;
    tokio::select! {
        response = send_request(sender, request, request_body(service)) => evaluate(response?),
        ended = connection => Err(ended.err().map_or_else(closed, io::Error::other)),
    }
}

/// A message with the name as field 1. An empty name is not written.
fn request_body(service: &str) -> Bytes {
    let mut field = Vec::new();
    if !service.is_empty() {
        // The tag of field 1 with wire type 2 (bytes), and then the length as a varint.
        field.push(0x0a);
        let mut length = service.len();
        while length >= 0x80 {
            field.push((length & 0x7f) as u8 | 0x80);
            length >>= 7;
        }
        field.push(length as u8);
        field.extend_from_slice(service.as_bytes());
    }
    let mut message = Vec::with_capacity(HEAD + field.len());
    message.put_u8(0);
    message.put_u32(u32::try_from(field.len()).unwrap_or(u32::MAX));
    message.extend_from_slice(&field);
    message.into()
}

/// Sends the request, and returns the message of a successful response.
async fn send_request(
    sender: client::SendRequest<Bytes>,
    request: Request<()>,
    request_body: Bytes,
) -> io::Result<Vec<u8>> {
    let mut sender = sender.ready().await.map_err(io::Error::other)?;
    let (response, mut stream) = sender.send_request(request, false).map_err(io::Error::other)?;
    stream.send_data(request_body, true).map_err(io::Error::other)?;
    let (head, mut body) = response.await.map_err(io::Error::other)?.into_parts();
    if head.status != StatusCode::OK {
        return Err(io::Error::other(format!("it answered {}, which is not gRPC", head.status)));
    }
    went_well(&head.headers)?;
    let mut message = Vec::new();
    while let Some(data) = body.data().await {
        message.extend_from_slice(&data.map_err(io::Error::other)?);
        if message.len() > MAX_MESSAGE_BYTES {
            return Err(io::Error::other("its answer is too long for one about health"));
        }
    }
    went_well(&body.trailers().await.map_err(io::Error::other)?.unwrap_or_default())?;
    Ok(message)
}

/// Checks the status of the call. It comes at the end, or at the beginning if there is no message.
fn went_well(headers: &HeaderMap) -> io::Result<()> {
    let text = |name| headers.get(name).map(|value| percent_decode(value.as_bytes()).decode_utf8_lossy());
    let known = match text("grpc-status").as_deref() {
        None | Some("0") => return Ok(()),
        Some("5") => UNKNOWN.to_owned(),
        Some("12") => "it does not offer the health protocol".to_owned(),
        Some(status) => format!("it answered with gRPC status {status}: {}", text("grpc-message").unwrap_or_default()),
    };
    Err(io::Error::other(known))
}

fn evaluate(response: Vec<u8>) -> io::Result<()> {
    let known = match response.get(HEAD..).and_then(status) {
        Some(SERVING) => return Ok(()),
        Some(0) => "its health is unknown",
        Some(2) => "it is not serving",
        Some(3) => UNKNOWN,
        _ => "its answer is none about health",
    };
    Err(io::Error::other(known))
}

/// The number in field 1 of a message, or 0 if it is missing. Skips unknown fields of later versions.
fn status(mut message: &[u8]) -> Option<u64> {
    let mut status = 0;
    while message.has_remaining() {
        let tag = number(&mut message)?;
        // The low three bits are the wire type: 0 a varint, 1 eight bytes, 2 a length and its bytes, 5 four bytes. The
        // other bits are the number of the field.
        let skipped = match tag & 7 {
            0 => {
                let value = number(&mut message)?;
                if tag >> 3 == 1 {
                    status = value;
                }
                0
            }
            1 => 8,
            2 => usize::try_from(number(&mut message)?).ok()?,
            5 => 4,
            _ => return None,
        };
        message = message.get(skipped..)?;
    }
    Some(status)
}

/// Reads a varint: seven bits in each byte, lowest first, and a bit that says whether more bytes follow.
fn number(message: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = message.try_get_u8().ok()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
