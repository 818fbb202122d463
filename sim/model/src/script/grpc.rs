//! Calls etcd's API by gRPC. It has no schema, so that it shows the numbers of the fields as they are on the wire.

use std::time::Duration;

use bytes::Bytes;
use h2::client::ResponseFuture;
use h2::{RecvStream, SendStream};
use hyper::HeaderMap;

use super::Result;
use super::nodes::Nodes;
use super::notation::protobuf;
use crate::host::Host;
use crate::obligations;

pub const PORT: u16 = 2379;
/// A call that is silent for this time has sent all that it has.
const SILENCE: Duration = Duration::from_millis(200);
/// Larger numbers are random, unless they are small negative ones.
const LARGEST: u64 = 1 << 32;

pub struct Call {
    path: String,
    requests: SendStream<Bytes>,
    head: ResponseFuture,
    body: Option<RecvStream>,
}

impl Call {
    pub fn open(nodes: &Nodes, host: &Host, path: &str, token: &str) -> Result<Call> {
        let stream = nodes.connect(host, PORT)?;
        let request = hyper::Request::post(format!("http://{}{path}", host.machine.ip));
        let request = request.header("content-type", "application/grpc").header("token", token).body(())?;
        let (head, requests) = nodes.wait(async {
            let (sender, connection) = h2::client::handshake(stream).await?;
            nodes.world.spawn(connection);
            sender.ready().await?.send_request(request, false)
        })??;
        Ok(Call { path: path.into(), requests, head, body: None })
    }

    /// Sends messages, and shows those that have arrived.
    pub fn exchange(&mut self, nodes: &Nodes, messages: &[&str], are_last: bool) -> Result {
        for (position, message) in messages.iter().enumerate() {
            let message = protobuf(&serde_json::from_str(message)?);
            let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
            self.requests.send_data(frame.into(), are_last && position + 1 == messages.len())?;
        }
        let (mut bytes, mut output) = (Vec::new(), String::new());
        let end = nodes.within(SILENCE, self.receive(&mut bytes)).transpose()?;
        let mut rest = &bytes[..];
        while let Some(([_, length @ ..], after)) = rest.split_first_chunk::<5>() {
            let (message, after) =
                after.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or("a short message")?;
            output += &(show(message).ok_or("a malformed message")? + "\n");
            obligations::count_request(obligations::Origin::Fixed, "POST", &self.path, 200);
            rest = after;
        }
        for (name, value) in end.iter().flatten().filter(|(name, _)| name.as_str().starts_with("grpc-")) {
            output += &format!("{name}: {}\n", value.to_str()?);
        }
        Ok(output)
    }

    /// Returns the headers with the status.
    async fn receive(&mut self, bytes: &mut Vec<u8>) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        let body = match &mut self.body {
            Some(body) => body,
            body => {
                let (head, new) = (&mut self.head).await?.into_parts();
                headers = head.headers;
                body.insert(new)
            }
        };
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            bytes.extend_from_slice(&data);
        }
        Ok(body.trailers().await?.unwrap_or(headers))
    }
}

/// `None` if the bytes are no message.
fn show(mut bytes: &[u8]) -> Option<String> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let (tag, number) = (varint(&mut bytes)?, varint(&mut bytes)?);
        let value = match tag & 7 {
            0 if number.cast_signed().unsigned_abs() > LARGEST => "id".into(),
            0 => number.cast_signed().to_string(),
            2 => match bytes.split_off(..number as usize)? {
                text if text.iter().all(|byte| (b' '..=b'~').contains(byte)) => format!("\"{}\"", text.escape_ascii()),
                other => show(other).unwrap_or_else(|| "bytes".into()),
            },
            _ => return None,
        };
        fields.push(format!("{}:{value}", tag >> 3));
    }
    Some(format!("{{{}}}", fields.join(" ")))
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes.iter().position(|byte| *byte < 0x80)?;
    Some(bytes.split_off(..=last)?.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}
