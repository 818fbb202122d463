//! Reads the messages of a call, as gRPC or as JSON. A large one is read only if its client has the capacity and some
//! permission, and decoded only after its parts are counted. The same holds for one that is large when it is unpacked.

use std::io::Read;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use flate2::bufread::GzDecoder;
use http::HeaderMap;
use http_body_util::BodyExt;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use serde_json::Value;

use super::EtcdCall;
use super::status::{self, GrpcCode, GrpcStatus};
use super::transport::{EtcdMessage, WireFormat};
use crate::api::decode;
use crate::budget::{BudgetPermit, BudgetResource};
use crate::limits;
use crate::limits::KIB;
use crate::serve::body::refuse as refuse_body;
use crate::serve::grpc::{MessagePrefix, PREFIX, put_prefix};
use crate::world::Instant;

/// Memory charged for each comparison or operation of a transaction, including its copies and its result.
const ETCD_OPERATION_BYTES: usize = KIB;
/// A longer `grpc-timeout` is reduced to this value, so that no clock overflows.
const ETCD_LONGEST_TIMEOUT: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// The memory that decoding a message of gRPC takes, beside copies of its bytes.
pub(super) type DecodedSize = fn(&[u8]) -> Result<usize, GrpcStatus>;

/// The messages that a client sends in one call.
pub(super) struct RequestStream {
    pub format: WireFormat,
    decoded_size: DecodedSize,
    /// Whether the client compresses with gzip. Each message says if it is compressed.
    is_gzip: bool,
    /// `None` after its end.
    body: Option<Body>,
    buffer: BytesMut,
    /// The permit of the large message that is arriving, and its deadline.
    arriving: Option<(BudgetPermit, Instant)>,
    /// The permit of the last message that was decoded.
    decoded: BudgetPermit,
}

/// The bytes to reserve for a message. It gets only one permit, and its unpacked length is at its end. So a large
/// compressed message reserves the most that it may unpack to.
fn buffer_size(prefix: &MessagePrefix) -> usize {
    let framed = PREFIX + prefix.length;
    if prefix.is_compressed && framed > limits::SMALL_REQUEST { framed + limits::MAX_ETCD_REQUEST } else { framed }
}

const TOO_LATE: GrpcStatus = GrpcStatus::fixed(GrpcCode::DeadlineExceeded, "the request has not arrived in time");
const NOT_GZIP: GrpcStatus = GrpcStatus::fixed(
    GrpcCode::Unimplemented,
    "the request is compressed, but its grpc-encoding is not gzip: use that, or none",
);

fn malformed(reason: impl std::fmt::Display) -> GrpcStatus {
    // The path of a nested field can be long, and the cause comes last.
    let reason = reason.to_string();
    let reason = &reason[reason.ceil_char_boundary(reason.len().saturating_sub(200))..];
    GrpcStatus::new(GrpcCode::InvalidArgument, format!("the request is malformed: {reason}"))
}

impl RequestStream {
    pub fn new(format: WireFormat, decoded_size: DecodedSize, headers: &HeaderMap, body: Body) -> RequestStream {
        let is_gzip = headers.get("grpc-encoding").is_some_and(|encoding| encoding == "gzip");
        let (buffer, arriving, decoded) = Default::default();
        RequestStream { format, decoded_size, is_gzip, body: Some(body), buffer, arriving, decoded }
    }

    /// The only message of a call. It is charged until this is dropped.
    pub async fn one<M: EtcdMessage>(&mut self, call: &EtcdCall) -> Result<M, GrpcStatus> {
        let format = self.format;
        let message = call.service.world.timeout(limits::BODY_TIMEOUT, self.next(call)).await;
        // What else the client sends would stay in memory, unread.
        (self.body, self.buffer) = Default::default();
        match message.ok_or(TOO_LATE)? {
            Ok(None) if format == WireFormat::Grpc => Err(malformed("it has no message")),
            message => message.map(Option::unwrap_or_default),
        }
    }

    /// The next message. `None` when the client has closed its side. Dropping the future loses nothing.
    pub async fn next<M: EtcdMessage>(&mut self, call: &EtcdCall) -> Result<Option<M>, GrpcStatus> {
        self.decoded = BudgetPermit::default();
        match self.format {
            WireFormat::Grpc => self.next_frame(call).await?.map(M::decode).transpose().map_err(malformed),
            WireFormat::Json => {
                let Some(document) = self.next_document(call).await? else { return Ok(None) };
                let message = M::from_json(&document, &[]).map_err(malformed)?;
                if message.encoded_len() > limits::MAX_ETCD_REQUEST {
                    Err(status::TOO_LARGE)
                } else {
                    Ok(Some(message))
                }
            }
        }
    }

    /// The bytes of the next gRPC message. `None` when the client has closed its side.
    async fn next_frame(&mut self, call: &EtcdCall) -> Result<Option<Bytes>, GrpcStatus> {
        // Receive until the buffer begins with a whole message, and unpack that.
        let length = loop {
            if let Some(prefix) = self.read_prefix()? {
                self.admit(call, buffer_size(&prefix)).await?;
                if self.buffer.len() >= PREFIX + prefix.length {
                    if prefix.is_compressed {
                        break Box::pin(self.unpack(call, prefix.length)).await?;
                    }
                    break prefix.length;
                }
            }
            if !self.receive(call).await? {
                return if self.buffer.is_empty() { Ok(None) } else { Err(malformed("it ends inside a message")) };
            }
        };

        // Reserve the memory that decoding will take, and only then take the message out of the buffer.
        let size = (self.decoded_size)(&self.buffer[PREFIX..PREFIX + length])?;
        self.decoded = call.account.acquire(BudgetResource::Decoded, size + length * limits::REQUEST_COPIES).await?;
        self.buffer.advance(PREFIX);
        let message = self.buffer.split_to(length).freeze();
        // The rest must not keep the memory of a large message.
        if self.arriving.take().is_some() || self.buffer.is_empty() {
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        Ok(Some(message))
    }

    /// Reads and checks the prefix of the first message in the buffer. `None` if it has not arrived yet.
    fn read_prefix(&self) -> Result<Option<MessagePrefix>, GrpcStatus> {
        let Some(prefix) = MessagePrefix::read(&self.buffer) else { return Ok(None) };
        if prefix.is_compressed && !self.is_gzip {
            return Err(NOT_GZIP);
        }
        if prefix.length > limits::MAX_ETCD_REQUEST {
            return Err(status::TOO_LARGE);
        }
        Ok(Some(prefix))
    }

    /// Replaces the first message of the buffer by what it unpacks to, and returns that length.
    async fn unpack(&mut self, call: &EtcdCall, packed: usize) -> Result<usize, GrpcStatus> {
        let length = unpacked_length(&self.buffer[PREFIX..PREFIX + packed])?;
        self.admit(call, PREFIX + length).await?;
        let (message, rest) = self.buffer[PREFIX..].split_at(packed);
        let mut buffer = BytesMut::with_capacity(PREFIX + length + rest.len());
        // The prefix of an uncompressed message, and then room for its bytes.
        put_prefix(&mut buffer, length);
        buffer.put_bytes(0, length);
        gunzip(message, &mut buffer[PREFIX..])?;
        buffer.put_slice(rest);
        self.buffer = buffer;
        Ok(length)
    }

    /// The next JSON document of a call to the gateway, or `None` after the last. The whole body is received first.
    async fn next_document(&mut self, call: &EtcdCall) -> Result<Option<Value>, GrpcStatus> {
        if let Err(status) = self.receive_all(call).await {
            let Some(body) = self.body.take() else { return Err(status) };
            return Err(refuse_body(&call.service.world, &HeaderMap::new(), body, status).await);
        }
        // Reserve the memory that decoding will take, before it begins.
        let (size, length) = decode::measure(&self.buffer);
        if size > limits::MAX_DECODED_REQUEST {
            return Err(status::TOO_MANY_OPERATIONS);
        }
        self.decoded = call.account.acquire(BudgetResource::Decoded, size + length * limits::REQUEST_COPIES).await?;
        let mut documents = serde_json::Deserializer::from_slice(&self.buffer).into_iter::<Value>();
        let (document, length) = (documents.next().transpose().map_err(malformed)?, documents.byte_offset());
        self.buffer.advance(length);
        if self.buffer.trim_ascii_start().is_empty() {
            (self.buffer, self.arriving) = Default::default();
        }
        Ok(document)
    }

    /// Reads the rest of the body into the buffer, within the size limit and the client's budget.
    async fn receive_all(&mut self, call: &EtcdCall) -> Result<(), GrpcStatus> {
        while let Some(body) = &self.body {
            let rest = body.size_hint().exact().map(|rest| usize::try_from(rest).unwrap_or(usize::MAX));
            let known = self.buffer.len().saturating_add(rest.unwrap_or(0));
            if known > limits::ETCD_JSON_REQUEST {
                return Err(status::TOO_LARGE);
            }
            // A request gets only one permit, so a large body of unknown length reserves the maximum.
            let is_open_ended = rest.is_none() && known > limits::SMALL_REQUEST;
            self.admit(call, if is_open_ended { limits::ETCD_JSON_REQUEST } else { known }).await?;
            self.receive(call).await?;
        }
        Ok(())
    }

    /// Before the buffer grows to a large `length`, checks that the client has some permission, waits for the memory,
    /// and starts the message's deadline. Meanwhile, flow control holds the rest of the message back.
    async fn admit(&mut self, call: &EtcdCall, length: usize) -> Result<(), GrpcStatus> {
        if length > limits::SMALL_REQUEST && self.arriving.is_none() {
            Box::pin(call.demand_any_permission()).await?;
            let permit = Box::pin(call.account.acquire_queued(BudgetResource::Requests, length)).await?;
            self.buffer.reserve(length.saturating_sub(self.buffer.len()));
            self.arriving = Some((permit, call.service.world.clock.now() + limits::BODY_TIMEOUT));
        }
        Ok(())
    }

    /// Adds to the buffer. `false` at the end of the body.
    async fn receive(&mut self, call: &EtcdCall) -> Result<bool, GrpcStatus> {
        let (Some(body), world) = (&mut self.body, &call.service.world) else { return Ok(false) };
        let frame = match &self.arriving {
            Some((_, deadline)) => {
                world.timeout(deadline.since(world.clock.now()), body.frame()).await.ok_or(TOO_LATE)?
            }
            None => body.frame().await,
        };
        match frame {
            Some(frame) => {
                let data = frame.map_err(|_| malformed("it ends early"))?.into_data().unwrap_or_default();
                self.buffer.extend_from_slice(&data);
            }
            None => self.body = None,
        }
        Ok(self.body.is_some())
    }
}

/// The unpacked length that the last four bytes of gzip claim. [`gunzip`] checks it.
fn unpacked_length(packed: &[u8]) -> Result<usize, GrpcStatus> {
    let length = u32::from_le_bytes(*packed.last_chunk().ok_or_else(|| malformed("it is no gzip"))?) as usize;
    if length > limits::MAX_ETCD_REQUEST { Err(status::TOO_LARGE) } else { Ok(length) }
}

/// Fills `plain`, and unpacks no more than that.
fn gunzip(packed: &[u8], plain: &mut [u8]) -> Result<(), GrpcStatus> {
    let mut decoder = GzDecoder::new(packed);
    // Reading one more byte must find the end of the data.
    match decoder.read_exact(plain).and_then(|()| decoder.read(&mut [0])) {
        Ok(0) if decoder.get_ref().is_empty() => Ok(()),
        Ok(_) => Err(malformed("its gzip has more than the length that it names")),
        Err(error) => Err(malformed(format_args!("its gzip is damaged: {error}"))),
    }
}

/// The metadata `grpc-timeout`: a number of up to eight digits, and a letter for its unit.
pub(super) fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, GrpcStatus> {
    let parse = |text: &[u8]| {
        let (unit, digits) = text.split_last().filter(|(_, digits)| digits.len() <= 8)?;
        let unit = match unit {
            b'H' => Duration::from_secs(60 * 60),
            b'M' => Duration::from_secs(60),
            b'S' => Duration::from_secs(1),
            b'm' => Duration::from_millis(1),
            b'u' => Duration::from_micros(1),
            b'n' => Duration::from_nanos(1),
            _ => return None,
        };
        Some((unit * str::from_utf8(digits).ok()?.parse::<u32>().ok()?).min(ETCD_LONGEST_TIMEOUT))
    };
    let wrong = || malformed("grpc-timeout is not like 5S or 250m");
    headers.get("grpc-timeout").map(|text| parse(text.as_bytes()).ok_or_else(wrong)).transpose()
}

/// For a message without lists.
pub(super) const FLAT: DecodedSize = |_| Ok(0);

/// A filter of one byte becomes four, in a vector that doubles.
pub(super) const WATCH: DecodedSize = |message| Ok(message.len() * 8);

/// An empty comparison takes two bytes, and more than a hundred when it is decoded.
pub(super) const TXN: DecodedSize = |message| {
    let mut parts = 0;
    count_parts(message, 0, &mut parts).map(|()| parts * ETCD_OPERATION_BYTES)
};

/// Counts the comparisons and operations of a transaction, and of those in it. At an even depth, `message` is a
/// transaction, and at an odd one an operation.
fn count_parts(mut message: &[u8], depth: usize, parts: &mut usize) -> Result<(), GrpcStatus> {
    /// As deep as prost decodes.
    const DEEPEST: usize = 100;
    while !message.is_empty() {
        let (tag, kind) = decode_key(&mut message).map_err(malformed)?;
        let (is_txn, mut field) = (depth.is_multiple_of(2), message);
        skip_field(kind, tag, &mut message, DecodeContext::default()).map_err(malformed)?;
        // In a transaction, the fields 1 to 3 are `compare`, `success` and `failure`.
        *parts += usize::from(is_txn && tag <= 3);
        if *parts > limits::MAX_ETCD_NESTED_OPERATIONS {
            return Err(status::TOO_MANY_OPERATIONS);
        }
        // Descend into the operations of a transaction, and into field 4 of an operation, a nested transaction.
        if kind == WireType::LengthDelimited && matches!((is_txn, tag), (true, 2 | 3) | (false, 4)) {
            if depth >= DEEPEST {
                return Err(malformed("recursion limit reached"));
            }
            // Skip the field's length. Its content then runs from `field` to where `message` now begins.
            decode_varint(&mut field).map_err(malformed)?;
            count_parts(&field[..field.len() - message.len()], depth + 1, parts)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::etcd::messages::{Compare, PutRequest, RequestOp, TxnRequest};

    #[test]
    fn gzip_is_unpacked_only_to_the_length_that_it_names() {
        let gzip = |length: usize| {
            let mut packed = Vec::new();
            flate2::read::GzEncoder::new(&vec![7; length][..], flate2::Compression::fast())
                .read_to_end(&mut packed)
                .unwrap();
            packed
        };
        let unpack = |packed: &[u8]| {
            let mut plain = vec![0; unpacked_length(packed)?];
            gunzip(packed, &mut plain).map(|()| plain)
        };
        for length in [0, 100, limits::MAX_ETCD_REQUEST] {
            assert!(unpack(&gzip(length)) == Ok(vec![7; length]), "{length}");
        }
        assert_eq!(unpack(&gzip(limits::MAX_ETCD_REQUEST + 1)), Err(status::TOO_LARGE));
        let whole = gzip(100);
        let claiming = |length: u32| [&whole[..whole.len() - 4], &length.to_le_bytes()].concat();
        for wrong in [claiming(0), claiming(99), claiming(101), whole.repeat(2), whole[1..].to_vec(), Vec::new()] {
            assert_eq!(unpack(&wrong).map_err(|status| status.code), Err(GrpcCode::InvalidArgument));
        }
    }

    #[test]
    fn a_timeout_has_a_number_and_a_unit() {
        let read =
            |text: &str| timeout(&HeaderMap::from_iter([("grpc-timeout".parse().unwrap(), text.parse().unwrap())]));
        for text in ["1H", "60M", "3600S", "3600000m"] {
            assert_eq!(read(text), Ok(Some(Duration::from_secs(3600))), "{text}");
        }
        assert_eq!([read("2u"), read("2000n")], [(); 2].map(|()| Ok(Some(Duration::from_micros(2)))));
        assert_eq!(read("99999999H"), Ok(Some(ETCD_LONGEST_TIMEOUT)));
        for text in ["", "S", "5", "5s", "-5S", "1.5S", "123456789n"] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_parts_of_a_transaction_are_counted_at_every_depth_and_its_values_are_not() {
        let compares = |count| TxnRequest { compare: vec![Compare::default(); count], ..TxnRequest::default() };
        let within = |operation| TxnRequest { failure: vec![operation], ..TxnRequest::default() };
        let nested = |txn| within(RequestOp { request_txn: Some(Box::new(txn)), ..RequestOp::default() });
        let parts = |txn: TxnRequest| TXN(&txn.encode_to_vec()).map(|size| size / ETCD_OPERATION_BYTES);
        assert_eq!(parts(nested(nested(compares(4094)))), Ok(4096));
        assert_eq!(parts(nested(nested(compares(4095)))), Err(status::TOO_MANY_OPERATIONS));
        let put = PutRequest { value: compares(5000).encode_to_vec().into(), ..PutRequest::default() };
        assert_eq!(parts(within(RequestOp { request_put: Some(put.into()), ..RequestOp::default() })), Ok(1));
        // prost would decode the whole inner transaction before it noticed that the operation is too short for it.
        assert!(TXN(&[0x12, 2, 0x22, 4, 0x0a, 0, 0x0a, 0]).is_err());
    }
}
