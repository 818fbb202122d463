//! Sends a response with many keys in chunks, so that a slow reader holds a few chunks and not a copy of its list.
//!
//! Neither protobuf nor JSON orders its fields. So a message is encoded without its list, and the list follows as its last
//! field. Start with [`Encoder::with_field`].

use std::collections::VecDeque;
use std::mem::take;
use std::vec;

use axum::body::Body;
use futures_util::{StreamExt, stream};
use http::Response;
use hyper::body::Frame;
use prost::encoding::{self, WireType};

use super::Call;
use super::kv::{key_size, listed, value_size};
use super::messages::{DeleteRangeResponse, KeyValue, RangeResponse, ResponseOp, TxnResponse};
use super::status::Status;
use super::transport::{Answer, Format, Message, TOO_LONG};
use crate::budget::{Permit, Resource};
use crate::limits;
use crate::serve::body::with_permit;
use crate::serve::yield_now;
use crate::state::etcd::Scan;

/// The number and the name of a field, as in `messages.rs`.
#[derive(Clone, Copy)]
struct Field(u32, &'static str);

const KVS: Field = Field(2, "kvs");

/// A message that can have a long list.
pub(super) trait Listing: Message {
    fn into_encoder(self, format: Format) -> Encoder;
}

impl Listing for RangeResponse {
    fn into_encoder(mut self, format: Format) -> Encoder {
        let rows = take(&mut self.kvs);
        Encoder::with_rows(format, &self, KVS, rows)
    }
}

impl Listing for DeleteRangeResponse {
    fn into_encoder(mut self, format: Format) -> Encoder {
        let rows = take(&mut self.prev_kvs);
        Encoder::with_rows(format, &self, Field(3, "prev_kvs"), rows)
    }
}

impl Listing for TxnResponse {
    fn into_encoder(mut self, format: Format) -> Encoder {
        const RESPONSES: Field = Field(3, "responses");
        let mut list = Encoder::new(format);
        for response in take(&mut self.responses) {
            list.nest(RESPONSES, response.into_encoder(format));
        }
        Encoder::with_field(&self, RESPONSES, ["[", "]"], list)
    }
}

impl Listing for ResponseOp {
    fn into_encoder(self, format: Format) -> Encoder {
        let (field, inner) = match self {
            ResponseOp { response_range: Some(it), .. } => (Field(1, "response_range"), it.into_encoder(format)),
            ResponseOp { response_delete_range: Some(it), .. } => {
                (Field(3, "response_delete_range"), it.into_encoder(format))
            }
            ResponseOp { response_txn: Some(it), .. } => (Field(4, "response_txn"), it.into_encoder(format)),
            put => {
                let length = prost::Message::encoded_len(&put);
                return Encoder { format, parts: [Part::Operation(put.into())].into(), length };
            }
        };
        let mut value = Encoder::new(format);
        value.nest(field, inner);
        Encoder::with_field(&ResponseOp::default(), field, ["", ""], value)
    }
}

/// Sends a response at once if it is small, and otherwise in chunks.
pub(super) async fn respond<M: Listing>(
    format: Format,
    call: &Call,
    answer: Answer<M>,
) -> Result<Response<Body>, Status> {
    if answer.0.encoded_len() <= limits::ETCD_WHOLE_LIST {
        return format.answer(call, answer).await;
    }
    answer.0.into_encoder(format).send(call, answer.1)
}

/// Sends `head` with the rows of a scan, which are read from its view as the client takes them.
pub(super) async fn respond_with_scan(
    call: &Call,
    format: Format,
    head: RangeResponse,
    scan: Scan,
    keys_only: bool,
) -> Result<Response<Body>, Status> {
    let length = if format == Format::Grpc { measure(scan.clone(), keys_only).await } else { 0 };
    let rows = Part::Rows { field: KVS, rows: Rows::Scanned { scan, keys_only }, has_begun: false };
    Encoder::with_field(&head, KVS, ["[", "]"], Encoder { format, parts: [rows].into(), length }).send(call, None)
}

/// gRPC sends the length of a message first.
async fn measure(mut scan: Scan, keys_only: bool) -> usize {
    let mut length = 0;
    loop {
        let mut rows = 0;
        scan.advance(&mut |key, row| {
            length += encoding::message::encoded_len(KVS.0, &listed(key, row, keys_only));
            rows += 1;
            rows < limits::ETCD_MEASURED_ROWS
        });
        if scan.is_finished() || length > limits::ETCD_ANSWER {
            return length;
        }
        yield_now().await;
    }
}

/// The parts of a message that are not sent yet. They share their values with the state.
pub(super) struct Encoder {
    format: Format,
    parts: VecDeque<Part>,
    /// The bytes of the whole message. Only valid for gRPC.
    length: usize,
}

enum Part {
    Encoded(Vec<u8>),
    /// It has at most one value.
    Operation(Box<ResponseOp>),
    Rows {
        field: Field,
        rows: Rows,
        has_begun: bool,
    },
}

enum Rows {
    Collected(vec::IntoIter<KeyValue>),
    Scanned { scan: Scan, keys_only: bool },
}

impl Rows {
    /// As [`Scan::advance`]. Returns whether rows are left.
    fn advance(&mut self, mut wants_more: impl FnMut(KeyValue) -> bool) -> bool {
        match self {
            Rows::Collected(rows) => !rows.all(wants_more) && !rows.as_slice().is_empty(),
            Rows::Scanned { scan, keys_only } => {
                scan.advance(&mut |key, row| wants_more(listed(key, row, *keys_only)));
                !scan.is_finished()
            }
        }
    }
}

impl Encoder {
    fn new(format: Format) -> Encoder {
        Encoder { format, parts: VecDeque::new(), length: 0 }
    }

    /// A message with one more field. In JSON, its value stands between `brackets`, and an empty one is left out.
    fn with_field(head: &impl Message, field: Field, brackets: [&str; 2], mut value: Encoder) -> Encoder {
        let mut bytes = Vec::new();
        write(value.format, head, &mut bytes);
        if value.format == Format::Json && !value.parts.is_empty() {
            let separator = if bytes == b"{}" { "" } else { "," };
            bytes.pop();
            bytes.extend(format!("{separator}\"{}\":{}", field.1, brackets[0]).bytes());
            value.parts.push_back(Part::Encoded(format!("{}}}", brackets[1]).into()));
        }
        value.prepend(bytes);
        value
    }

    fn with_rows(format: Format, head: &impl Message, field: Field, rows: Vec<KeyValue>) -> Encoder {
        let mut list = Encoder::new(format);
        if !rows.is_empty() {
            list.length = encoding::message::encoded_len_repeated(field.0, &rows);
            list.parts.push_back(Part::Rows { field, rows: Rows::Collected(rows.into_iter()), has_begun: false });
        }
        Encoder::with_field(head, field, ["[", "]"], list)
    }

    /// Adds a message to the value of a field.
    fn nest(&mut self, field: Field, mut inner: Encoder) {
        let mut bytes = Vec::new();
        begin_element(self.format, field, inner.length, !self.parts.is_empty(), &mut bytes);
        inner.prepend(bytes);
        self.length += inner.length;
        self.parts.append(&mut inner.parts);
    }

    fn prepend(&mut self, bytes: Vec<u8>) {
        self.length += bytes.len();
        self.parts.push_front(Part::Encoded(bytes));
    }

    /// The most bytes of the next chunk of a scan.
    fn scanned_chunk_bytes(&self, size: usize) -> usize {
        let mut largest = 0_usize;
        for part in &self.parts {
            let Part::Rows { rows: Rows::Scanned { scan, keys_only }, .. } = part else { continue };
            let mut filled = 0;
            for (key, row) in scan.rows() {
                largest = largest.max(key_size(key) + if *keys_only { 0 } else { value_size(row) });
                filled += key.as_bytes().len() + if *keys_only { 0 } else { row.value.len() };
                if filled >= size {
                    break;
                }
            }
        }
        size + largest
    }

    /// A chunk ends with the row that fills it.
    fn next_chunk(&mut self, size: usize) -> Option<Vec<u8>> {
        self.parts.front()?;
        let format = self.format;
        let mut chunk = Vec::with_capacity(size + size / 4);
        while let Some(part) = self.parts.front_mut().filter(|_| chunk.len() < size) {
            match part {
                Part::Encoded(bytes) => chunk.append(bytes),
                Part::Operation(operation) => write(format, &**operation, &mut chunk),
                Part::Rows { field, rows, has_begun } => {
                    let has_more = rows.advance(|row| {
                        let length = prost::Message::encoded_len(&row);
                        // A large row must not double the capacity for its last bytes.
                        chunk.reserve(length + length / 3 + limits::ETCD_ROW_BYTES);
                        begin_element(format, *field, length, std::mem::replace(has_begun, true), &mut chunk);
                        write(format, &row, &mut chunk);
                        chunk.len() < size
                    });
                    if has_more {
                        break;
                    }
                }
            }
            self.parts.pop_front();
        }
        Some(chunk)
    }

    /// `reserved` covers collected rows and their chunks. Without it, each chunk waits until the client's share has space.
    fn send(mut self, call: &Call, reserved: Option<Permit>) -> Result<Response<Body>, Status> {
        let format = self.format;
        if format == Format::Grpc {
            if self.length > limits::ETCD_ANSWER {
                return Err(TOO_LONG);
            }
            self.prepend([&[0][..], &(self.length as u32).to_be_bytes()].concat());
        }
        let size = call.service.world.entropy.portion(limits::LIST_CHUNK);
        let chunks = stream::unfold(
            (self, call.account.clone(), reserved),
            move |(mut encoder, account, reserved)| async move {
                encoder.parts.front()?;
                yield_now().await;
                let acquired = match reserved {
                    // A holder that waited for more could wait for itself.
                    Some(_) => None,
                    None => {
                        Some(account.acquire_eventually(Resource::Answers, encoder.scanned_chunk_bytes(size)).await)
                    }
                };
                let chunk = encoder.next_chunk(size)?;
                let permit = acquired.unwrap_or_else(|| account.charge(Resource::Answers, chunk.len()));
                Some((Frame::data(with_permit(chunk.into(), permit)), (encoder, account, reserved)))
            },
        );
        Ok(format.respond_in_chunks(call, chunks.boxed()))
    }
}

/// Writes what precedes a message in a field.
fn begin_element(format: Format, field: Field, length: usize, follows_another: bool, out: &mut Vec<u8>) {
    match format {
        Format::Grpc => {
            encoding::encode_key(field.0, WireType::LengthDelimited, out);
            encoding::encode_varint(length as u64, out);
        }
        Format::Json => out.extend(follows_another.then_some(b',')),
    }
}

fn write(format: Format, message: &impl Message, out: &mut Vec<u8>) {
    match format {
        Format::Grpc => message.encode_raw(out),
        Format::Json => {
            let mut text = String::new();
            message.write_json(&mut text, &[]);
            out.extend_from_slice(text.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use serde_json::Value;

    use super::*;
    use crate::etcd::messages::PutResponse;

    #[test]
    fn chunks_of_any_size_decode_to_the_same_message() {
        let row = |version| KeyValue { key: "k".into(), value: vec![7; 200].into(), version, ..KeyValue::default() };
        let none = ResponseOp::default;
        let mut responses = Vec::new();
        for count in [0, 1, 3] {
            let kvs = Vec::from_iter((0..count).map(row));
            let deleted = DeleteRangeResponse { header: None, deleted: count, prev_kvs: kvs.clone() };
            let nested = TxnResponse { responses: responses.clone(), ..TxnResponse::default() };
            responses.extend([
                ResponseOp {
                    response_put: Some(PutResponse { header: None, prev_kv: kvs.first().cloned() }),
                    ..none()
                },
                ResponseOp {
                    response_range: Some(RangeResponse { header: None, kvs, more: count > 1, count }),
                    ..none()
                },
                ResponseOp { response_delete_range: Some(deleted), ..none() },
                ResponseOp { response_txn: Some(nested), ..none() },
            ]);
        }
        let message = TxnResponse { header: Some(Default::default()), succeeded: true, responses };
        let mut whole = Vec::new();
        write(Format::Json, &message, &mut whole);
        assert_eq!(message.clone().into_encoder(Format::Grpc).length, message.encoded_len());
        for size in [1, 300, 100_000] {
            let encoded = |format| {
                let mut encoder = message.clone().into_encoder(format);
                let chunks = Vec::from_iter(std::iter::from_fn(|| encoder.next_chunk(size)));
                assert!(chunks.iter().all(|chunk| chunk.len() < size + 400));
                chunks.concat()
            };
            assert_eq!(TxnResponse::decode(&encoded(Format::Grpc)[..]).unwrap(), message);
            let parse = |text: &[u8]| serde_json::from_slice::<Value>(text).unwrap();
            assert_eq!(parse(&encoded(Format::Json)), parse(&whole));
        }
    }
}
