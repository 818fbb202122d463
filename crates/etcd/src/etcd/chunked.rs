//! Sends a message with long lists in chunks, so that a slow reader holds a few chunks and not a copy of its lists.
//!
//! Neither protobuf nor JSON orders its fields. So a message is encoded without its list, and the list follows as its last
//! field. A [`RepeatedField`] makes each element when its chunk is due. gRPC sends the length of a message first, so
//! there it makes them twice. Start with [`respond`].

use std::collections::VecDeque;
use std::future::ready;
use std::mem::take;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use http::Response;
use prost::Message as _;
use prost::encoding::{self, WireType};

use super::EtcdCall;
use super::auth::messages::{RolesResponse, UsersResponse};
use super::json::GatewayJson;
use super::messages::{
    DeleteRangeResponse, Event, KeyValue, LeaseId, LeaseLeasesResponse, LeaseTimeToLiveResponse, RangeResponse,
    ResponseOp, TxnResponse, WatchResponse,
};
use super::status::GrpcStatus;
use super::transport::{BARE, ChargedResponse, EtcdMessage, LINE, TOO_LONG, WireFormat};
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::limits;
use crate::limits::KIB;
use crate::serve::body::with_permit;
use crate::serve::yield_now;
use crate::state::cursor::TableCursor;

/// Chunks of a revision that is too long for one batch of a watch. They are larger than those of lists, because some
/// clients of the JSON gateway take each chunk of HTTP for a whole message.
const ETCD_WATCH_CHUNK: usize = 512 * KIB;

/// A response without the elements of its long lists.
pub(super) struct ChunkedResponse<M> {
    pub head: M,
    /// In the order of the message. Empty if `head` has all elements.
    pub lists: Vec<RepeatedField>,
    /// The memory reserved for the lists and their chunks. Without it, each chunk waits until the client's budget has
    /// space.
    pub permit: Option<BudgetPermit>,
}

impl<M> ChunkedResponse<M> {
    pub fn new(head: M, list: Option<RepeatedField>) -> ChunkedResponse<M> {
        ChunkedResponse { head, lists: Vec::from_iter(list), permit: None }
    }
}

/// An element of a list. It has at most two values, which it shares with the state.
#[derive(Clone)]
pub(super) enum RepeatedElement {
    Row(KeyValue),
    Event(Event),
    Lease(LeaseId),
    Key(Bytes),
    Name(String),
    Operation(Box<ResponseOp>),
}

impl RepeatedElement {
    /// Its bytes in protobuf, without the number of its field and its length.
    pub fn length(&self) -> usize {
        match self {
            RepeatedElement::Row(row) => row.encoded_len(),
            RepeatedElement::Event(event) => event.encoded_len(),
            RepeatedElement::Lease(lease) => lease.encoded_len(),
            RepeatedElement::Key(key) => key.len(),
            RepeatedElement::Name(name) => name.len(),
            RepeatedElement::Operation(operation) => operation.encoded_len(),
        }
    }

    fn write(&self, format: WireFormat, out: &mut Vec<u8>) {
        match (self, format) {
            (RepeatedElement::Row(row), _) => write(format, row, out),
            (RepeatedElement::Event(event), _) => write(format, event, out),
            (RepeatedElement::Lease(lease), _) => write(format, lease, out),
            (RepeatedElement::Operation(operation), _) => write(format, &**operation, out),
            (RepeatedElement::Key(key), WireFormat::Grpc) => out.extend_from_slice(key),
            (RepeatedElement::Key(key), WireFormat::Json) => key.write_json(out, &[]),
            (RepeatedElement::Name(name), WireFormat::Grpc) => out.extend_from_slice(name.as_bytes()),
            (RepeatedElement::Name(name), WireFormat::Json) => name.write_json(out, &[]),
        }
    }
}

/// An upper bound on the encoded size of an element with this `length` in protobuf, and of what precedes the next
/// element. JSON has bytes in base64, which takes four for three.
fn max_bytes(format: WireFormat, length: usize) -> usize {
    2 * limits::ETCD_ROW_BYTES + if format == WireFormat::Json { length / 3 * 4 } else { length }
}

/// `None` stands for a row that is left out, so that a task can pause between any two rows.
type RepeatedElements = Box<dyn Iterator<Item = Option<RepeatedElement>> + Send>;

/// The elements of a field.
pub(super) struct RepeatedField {
    elements: RepeatedElements,
    /// A second cursor over the same elements, which `measure` consumes.
    unmeasured: RepeatedElements,
    /// Its bytes in protobuf.
    length: usize,
}

impl RepeatedField {
    pub fn new(elements: impl TableCursor<Option<RepeatedElement>>) -> RepeatedField {
        RepeatedField { unmeasured: Box::new(elements.clone()), elements: Box::new(elements), length: 0 }
    }

    /// Finds the length if the format needs it, up to that of the largest message.
    async fn measure(&mut self, format: WireFormat) {
        let elements = std::mem::replace(&mut self.unmeasured, Box::new(std::iter::empty()));
        if format == WireFormat::Json {
            return;
        }
        for (seen, element) in (1_usize..).zip(elements) {
            // An element takes one byte for its field's number, a varint for its length, and then its own bytes.
            let length = element.map(|element| element.length());
            self.length += length.map_or(0, |length| 1 + encoding::encoded_len_varint(length as u64) + length);
            if self.length > limits::ETCD_ANSWER {
                return;
            }
            if seen.is_multiple_of(limits::ETCD_MEASURED_ROWS) {
                yield_now().await;
            }
        }
    }
}

/// The number and the name of a field, as in `messages.rs`.
#[derive(Clone, Copy)]
struct FieldTag(u32, &'static str);

/// A message that can have long lists.
pub(super) trait ChunkedMessage: EtcdMessage {
    /// Takes as many of the measured lists as it has fields for.
    fn into_encoder(self, format: WireFormat, lists: &mut dyn Iterator<Item = RepeatedField>) -> ChunkedMessageEncoder;
}

macro_rules! listings {
    ($($message:ident: $number:literal $name:literal,)*) => {$(
        impl ChunkedMessage for $message {
            fn into_encoder(self, format: WireFormat, lists: &mut dyn Iterator<Item = RepeatedField>) -> ChunkedMessageEncoder {
                ChunkedMessageEncoder::with_list(format, encoded(format, &self), FieldTag($number, $name), lists.next())
            }
        }
    )*};
}

listings! {
    RangeResponse: 2 "kvs",
    DeleteRangeResponse: 3 "prev_kvs",
    WatchResponse: 11 "events",
    LeaseTimeToLiveResponse: 5 "keys",
    LeaseLeasesResponse: 2 "leases",
    UsersResponse: 2 "users",
    RolesResponse: 2 "roles",
}

impl ChunkedMessage for TxnResponse {
    fn into_encoder(
        mut self,
        format: WireFormat,
        lists: &mut dyn Iterator<Item = RepeatedField>,
    ) -> ChunkedMessageEncoder {
        const RESPONSES: FieldTag = FieldTag(3, "responses");
        let mut list = ChunkedMessageEncoder::new(format);
        for response in take(&mut self.responses) {
            list.nest(RESPONSES, response.into_encoder(format, lists));
        }
        ChunkedMessageEncoder::with_field(encoded(format, &self), RESPONSES, ["[", "]"], list)
    }
}

impl ChunkedMessage for ResponseOp {
    fn into_encoder(self, format: WireFormat, lists: &mut dyn Iterator<Item = RepeatedField>) -> ChunkedMessageEncoder {
        let (field, inner) = match self {
            ResponseOp { response_range: Some(it), .. } => {
                (FieldTag(1, "response_range"), it.into_encoder(format, lists))
            }
            ResponseOp { response_delete_range: Some(it), .. } => {
                (FieldTag(3, "response_delete_range"), it.into_encoder(format, lists))
            }
            ResponseOp { response_txn: Some(it), .. } => (FieldTag(4, "response_txn"), it.into_encoder(format, lists)),
            put => {
                let put = Box::new(RepeatedElement::Operation(put.into()));
                return ChunkedMessageEncoder {
                    format,
                    length: put.length(),
                    parts: [MessagePart::Element(put)].into(),
                };
            }
        };
        let mut value = ChunkedMessageEncoder::new(format);
        value.nest(field, inner);
        ChunkedMessageEncoder::with_field(encoded(format, &ResponseOp::default()), field, ["", ""], value)
    }
}

/// Sends a response at once if it is small, and otherwise in chunks.
pub(super) async fn respond<M: ChunkedMessage>(
    format: WireFormat,
    call: &EtcdCall,
    ChunkedResponse { head, mut lists, permit }: ChunkedResponse<M>,
) -> Result<Response<Body>, GrpcStatus> {
    if lists.is_empty() && head.encoded_len() <= limits::ETCD_WHOLE_LIST {
        return format.unary_response(call, ChargedResponse(head, permit)).await;
    }
    for list in &mut lists {
        Box::pin(list.measure(format)).await;
    }
    let encoder = head.into_encoder(format, &mut lists.into_iter()).framed(BARE).ok_or(TOO_LONG)?;
    let size = call.service.world.entropy.portion(limits::LIST_CHUNK);
    Ok(format.respond_in_chunks(call, encoder.into_chunks(call.account.clone(), size, permit).boxed()))
}

/// The chunks of one message of a watch. `None` if no client would accept its length.
pub(super) async fn watch_message(
    format: WireFormat,
    call: &EtcdCall,
    head: WatchResponse,
    mut events: RepeatedField,
) -> Option<BoxStream<'static, Bytes>> {
    events.measure(format).await;
    let encoder = head.into_encoder(format, &mut std::iter::once(events)).framed(LINE)?;
    let size = call.service.world.entropy.portion(ETCD_WATCH_CHUNK);
    Some(encoder.into_chunks(call.account.clone(), size, None).boxed())
}

/// The parts of a message that are not sent yet.
pub(super) struct ChunkedMessageEncoder {
    format: WireFormat,
    parts: VecDeque<MessagePart>,
    /// The bytes of the whole message. Only valid for gRPC.
    length: usize,
}

enum MessagePart {
    Encoded(Vec<u8>),
    Element(Box<RepeatedElement>),
    List {
        field: FieldTag,
        elements: RepeatedElements,
        /// What precedes the first element in JSON, where an empty list is left out. `None` once that has come.
        opening: Option<String>,
    },
}

impl ChunkedMessageEncoder {
    fn new(format: WireFormat) -> ChunkedMessageEncoder {
        ChunkedMessageEncoder { format, parts: VecDeque::new(), length: 0 }
    }

    /// A message with one more field. In JSON, its value stands between `brackets`, and an empty one is left out.
    fn with_field(
        mut head: Vec<u8>,
        field: FieldTag,
        brackets: [&str; 2],
        mut value: ChunkedMessageEncoder,
    ) -> ChunkedMessageEncoder {
        if value.format == WireFormat::Json && !value.parts.is_empty() {
            let opening = reopen(&mut head, field) + brackets[0];
            head.extend(opening.bytes());
            value.parts.push_back(MessagePart::Encoded(format!("{}}}", brackets[1]).into()));
        }
        value.prepend(head);
        value
    }

    /// A message whose last field is `list`. `head` is the encoded message without that field.
    fn with_list(
        format: WireFormat,
        mut head: Vec<u8>,
        field: FieldTag,
        list: Option<RepeatedField>,
    ) -> ChunkedMessageEncoder {
        let mut message = ChunkedMessageEncoder::new(format);
        if let Some(RepeatedField { elements, length, .. }) = list {
            let opening = (format == WireFormat::Json).then(|| reopen(&mut head, field) + "[");
            message.length = length;
            message.parts.push_back(MessagePart::List { field, elements, opening });
            message.parts.extend((format == WireFormat::Json).then(|| MessagePart::Encoded("}".into())));
        }
        message.prepend(head);
        message
    }

    /// Adds a message to the value of a field.
    fn nest(&mut self, field: FieldTag, mut inner: ChunkedMessageEncoder) {
        let mut bytes = Vec::new();
        begin_element(self.format, field, inner.length, if self.parts.is_empty() { "" } else { "," }, &mut bytes);
        inner.prepend(bytes);
        self.length += inner.length;
        self.parts.append(&mut inner.parts);
    }

    fn prepend(&mut self, bytes: Vec<u8>) {
        self.length += bytes.len();
        self.parts.push_front(MessagePart::Encoded(bytes));
    }

    /// Adds the prefix of gRPC, or what stands around a message of the gateway. `None` if the message is too long.
    fn framed(mut self, [before, after]: [&str; 2]) -> Option<ChunkedMessageEncoder> {
        match self.format {
            WireFormat::Grpc if self.length > limits::ETCD_ANSWER => return None,
            // A zero for "not compressed", and the length in four bytes.
            WireFormat::Grpc => self.prepend([&[0][..], &(self.length as u32).to_be_bytes()].concat()),
            WireFormat::Json => {
                self.prepend(before.into());
                self.parts.push_back(MessagePart::Encoded(after.into()));
            }
        }
        Some(self)
    }

    /// The memory to reserve for the next chunk: `size`, a quarter more for the element that crosses `size`, and room
    /// for an element that did not fit into the last chunk. `None` at the end.
    fn next_capacity(&self, size: usize) -> Option<usize> {
        let first = if let MessagePart::Element(element) = self.parts.front()? { element.length() } else { 0 };
        Some(size + size / 4 + max_bytes(self.format, first))
    }

    /// A chunk ends with the element that fills `size`, before one that would exceed its capacity, or after a bounded
    /// number of rows.
    fn next_chunk(&mut self, size: usize, capacity: usize) -> Vec<u8> {
        let (format, mut chunk, mut steps) = (self.format, Vec::with_capacity(capacity), 0);
        let fits = |chunk: &[u8], length| chunk.len() + max_bytes(format, length) <= capacity;
        while let Some(part) =
            self.parts.front_mut().filter(|_| chunk.len() < size && steps < limits::ETCD_MEASURED_ROWS)
        {
            steps += 1;
            match part {
                MessagePart::Encoded(bytes) => chunk.append(bytes),
                MessagePart::Element(element) if fits(&chunk, element.length()) => element.write(format, &mut chunk),
                MessagePart::Element(_) => break,
                MessagePart::List { field, elements, opening } => match elements.next() {
                    Some(Some(element)) => {
                        let length = element.length();
                        begin_element(format, *field, length, opening.take().as_deref().unwrap_or(","), &mut chunk);
                        // An element that does not fit goes before the rest of its list, and so begins the next chunk.
                        match fits(&chunk, length) {
                            true => element.write(format, &mut chunk),
                            false => self.parts.push_front(MessagePart::Element(element.into())),
                        }
                        continue;
                    }
                    Some(None) => continue,
                    // The list has ended. In JSON it needs its closing bracket, unless it was empty and never opened.
                    None => chunk.extend((format == WireFormat::Json && opening.is_none()).then_some(b']')),
                },
            }
            self.parts.pop_front();
        }
        chunk
    }

    /// Each chunk is charged before it is made. `reserved` is [`ChunkedResponse::permit`].
    fn into_chunks(
        self,
        account: BudgetAccount,
        size: usize,
        reserved: Option<BudgetPermit>,
    ) -> impl Stream<Item = Bytes> + Send {
        let chunks = stream::unfold((self, account, reserved), move |(mut encoder, account, reserved)| async move {
            let capacity = encoder.next_capacity(size)?;
            yield_now().await;
            let permit = match reserved {
                // Charge without waiting, because the memory that it would wait for may be its own `reserved`.
                Some(_) => account.charge(BudgetResource::Responses, capacity),
                None => account.acquire_eventually(BudgetResource::Responses, capacity).await,
            };
            let mut chunk = encoder.next_chunk(size, capacity);
            if chunk.len() < capacity / 2 {
                chunk.shrink_to_fit();
            }
            let permit = permit.shrink(chunk.capacity());
            Some((with_permit(chunk.into(), permit), (encoder, account, reserved)))
        });
        chunks.filter(|chunk| ready(!chunk.is_empty()))
    }
}

/// Removes the end of an object of JSON, and returns what begins one more field.
fn reopen(object: &mut Vec<u8>, field: FieldTag) -> String {
    object.pop();
    format!("{}\"{}\":", if object == b"{" { "" } else { "," }, field.1)
}

/// Writes what precedes an element. In JSON, that is the separator.
fn begin_element(format: WireFormat, field: FieldTag, length: usize, separator: &str, out: &mut Vec<u8>) {
    match format {
        WireFormat::Grpc => {
            encoding::encode_key(field.0, WireType::LengthDelimited, out);
            encoding::encode_varint(length as u64, out);
        }
        WireFormat::Json => out.extend_from_slice(separator.as_bytes()),
    }
}

fn encoded(format: WireFormat, message: &impl EtcdMessage) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(format, message, &mut bytes);
    bytes
}

fn write(format: WireFormat, message: &impl EtcdMessage, out: &mut Vec<u8>) {
    match format {
        WireFormat::Grpc => message.encode_raw(out),
        WireFormat::Json => message.write_json(out, &[]),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::etcd::messages::{PutResponse, ResponseHeader};
    use crate::serve::grpc::frame;

    /// Compares the chunks of a head and its lists with the whole message.
    async fn assert_same<M: ChunkedMessage + Clone + Default>(whole: &M, head: &M, lists: &[Vec<RepeatedElement>]) {
        for (format, size) in
            [WireFormat::Grpc, WireFormat::Json].into_iter().flat_map(|it| [1, 3_000, 100_000].map(|size| (it, size)))
        {
            let mut measured = Vec::new();
            for elements in lists {
                let mut list =
                    RepeatedField::new(elements.clone().into_iter().flat_map(|element| [None, Some(element), None]));
                list.measure(format).await;
                measured.push(list);
            }
            let mut encoder = head.clone().into_encoder(format, &mut measured.into_iter()).framed(BARE).unwrap();
            let mut bytes = Vec::new();
            while let Some(capacity) = encoder.next_capacity(size) {
                let chunk = encoder.next_chunk(size, capacity);
                assert!(chunk.capacity() == capacity && capacity < size + size / 4 + 7_000, "it is charged in advance");
                bytes.extend(chunk);
            }
            let parse = |text: &[u8]| serde_json::from_slice::<Value>(text).unwrap();
            match format {
                WireFormat::Json => assert_eq!(parse(&bytes), parse(&encoded(format, whole))),
                WireFormat::Grpc => {
                    assert_eq!(bytes[..5], frame(whole, whole.encoded_len())[..5]);
                    assert!(M::decode(&bytes[5..]).unwrap() == *whole);
                }
            }
        }
    }

    fn row(version: i64) -> KeyValue {
        KeyValue { key: "k".into(), value: vec![7; 2_000].into(), version, ..KeyValue::default() }
    }

    #[tokio::test]
    async fn the_chunks_of_a_transaction_decode_to_the_same_message() {
        let txn = |is_whole: bool| {
            let (none, mut responses, mut lists) = (ResponseOp::default, Vec::new(), Vec::new());
            for count in [0, 1, 3] {
                let rows = Vec::from_iter((0..count).map(row));
                let kvs = if is_whole { rows.clone() } else { Vec::new() };
                let deleted = DeleteRangeResponse { header: None, deleted: count, prev_kvs: kvs.clone() };
                let nested = TxnResponse { responses: responses.clone(), ..TxnResponse::default() };
                responses.extend([
                    ResponseOp {
                        response_put: Some(PutResponse { header: None, prev_kv: rows.first().cloned() }),
                        ..none()
                    },
                    ResponseOp {
                        response_range: Some(RangeResponse { header: None, kvs, more: count > 1, count }),
                        ..none()
                    },
                    ResponseOp { response_delete_range: Some(deleted), ..none() },
                    ResponseOp { response_txn: Some(nested), ..none() },
                ]);
                let elements = Vec::from_iter(rows.into_iter().map(RepeatedElement::Row));
                lists = [lists.clone(), vec![elements; 2], lists].concat();
            }
            (TxnResponse { header: Some(Default::default()), succeeded: true, responses }, lists)
        };
        let ((whole, _), (head, lists)) = (txn(true), txn(false));
        assert_same(&whole, &head, &lists).await;
    }

    #[tokio::test]
    async fn the_chunks_of_every_list_decode_to_the_same_message() {
        macro_rules! check {
            ($($message:ident . $field:ident: $kind:ident = $element:expr;)*) => {$(for count in [0, 1, 9] {
                let head = $message { header: (count > 1).then(ResponseHeader::default), ..Default::default() };
                let whole = $message { $field: vec![$element; count], ..head.clone() };
                assert_same(&whole, &head, &[vec![RepeatedElement::$kind($element); count]]).await;
            })*};
        }
        check! {
            WatchResponse.events: Event = Event { kind: 1, kv: Some(row(1)), prev_kv: Some(row(2)) };
            LeaseTimeToLiveResponse.keys: Key = Bytes::from("key");
            LeaseLeasesResponse.leases: Lease = LeaseId { id: -7 };
            UsersResponse.users: Name = String::from("a \"user\"");
            RolesResponse.roles: Name = String::from("role");
        }
    }
}
