//! A connection to etcd's port that does only what a test tells it. It grants no window by itself, so it can stall.

#![allow(dead_code, reason = "each test program uses a part")]

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use super::HANG;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW: u8 = 8;
const MAX_CONCURRENT_STREAMS: [u8; 2] = [0, 3];

/// A field of protobuf with bytes or a message.
pub fn field(number: u8, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number.into(), &value.to_vec(), &mut bytes);
    bytes
}

/// A message with the prefix of gRPC.
pub fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

pub struct Grpc {
    socket: BufReader<TcpStream>,
    token: String,
    pub authority: &'static str,
    /// The frames that leave before the next read, in one write.
    unsent: Vec<u8>,
    /// What may still be sent on each stream. 0 is the connection.
    windows: BTreeMap<u32, usize>,
    received: BTreeMap<u32, Vec<u8>>,
    ended: BTreeSet<u32>,
}

impl Grpc {
    pub fn open(to: SocketAddr, token: &str) -> Grpc {
        let socket = TcpStream::connect(to).unwrap();
        socket.set_read_timeout(Some(HANG)).unwrap();
        socket.set_nodelay(true).unwrap();
        let (unsent, windows) = (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), BTreeMap::from([(0, 65_535)]));
        let (socket, (received, ended)) = (BufReader::new(socket), Default::default());
        let mut this = Grpc { socket, token: token.into(), authority: "localhost", unsent, windows, received, ended };
        this.frame(SETTINGS, 0, 0, &[]);
        this.flush();
        this
    }

    /// The limit in the settings of the server. Call it before any read.
    pub fn max_streams(mut self) -> u32 {
        let (.., settings) = self.read_frame();
        let value = settings.chunks(6).find_map(|setting| setting.strip_prefix(&MAX_CONCURRENT_STREAMS));
        u32::from_be_bytes(value.unwrap().try_into().unwrap())
    }

    /// Lets the server send all that it has on a stream.
    pub fn allow(&mut self, stream: u32) {
        for window_id in [0, stream] {
            self.frame(WINDOW, 0, window_id, &(64_u32 << 20).to_be_bytes());
        }
    }

    /// Begins a call, and returns its stream. `name` is a whole path, or a call of the package `etcdserverpb`.
    pub fn begin(&mut self, name: &str) -> u32 {
        let package = if name.starts_with('/') { "" } else { "/etcdserverpb." };
        let (stream, path) = (self.windows.len() as u32 * 2 - 1, format!("{package}{name}"));
        let fields = [(":method", "POST"), (":scheme", "http"), (":path", &path), (":authority", self.authority)];
        let fields = fields.into_iter().chain([("content-type", "application/grpc"), ("token", &self.token)]);
        let literal = |(name, value): (&str, &str)| {
            [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
        };
        let block = Vec::from_iter(fields.flat_map(literal));
        self.frame(HEADERS, 4, stream, &block);
        self.windows.insert(stream, 65_535);
        stream
    }

    /// Sends bytes as flow control allows, unless the server ends the stream first.
    pub fn send(&mut self, stream: u32, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.ended.contains(&stream) {
            let window = self.windows[&0].min(self.windows[&stream]);
            let Some(piece) = bytes.get(..bytes.len().min(16_384)).filter(|piece| piece.len() <= window) else {
                self.read();
                continue;
            };
            self.frame(DATA, 0, stream, piece);
            [0, stream].iter().for_each(|window_id| *self.windows.get_mut(window_id).unwrap() -= piece.len());
            bytes = &bytes[piece.len()..];
        }
    }

    /// The next message of a stream. `None` if it has ended.
    pub fn message(&mut self, stream: u32) -> Option<Vec<u8>> {
        loop {
            let bytes = self.received.entry(stream).or_default();
            let end = bytes.get(1..5).map(|length| 5 + u32::from_be_bytes(length.try_into().unwrap()) as usize);
            match end.filter(|end| *end <= bytes.len()) {
                Some(end) => return Some(bytes.drain(..end).skip(5).collect()),
                None if self.ended.contains(&stream) => return None,
                None => self.read(),
            }
        }
    }

    /// Waits for the beginning of a response.
    pub fn wait_for_data(&mut self, stream: u32) {
        while !self.received.contains_key(&stream) {
            assert!(!self.ended.contains(&stream), "the call has failed");
            self.read();
        }
    }

    /// The first response to one message.
    pub fn call(&mut self, name: &str, message: &[u8]) -> Option<Vec<u8>> {
        let stream = self.begin(name);
        self.allow(stream);
        self.send(stream, &framed(message));
        self.message(stream)
    }

    pub fn flush(&mut self) {
        self.socket.get_mut().write_all(&std::mem::take(&mut self.unsent)).unwrap();
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = (payload.len() as u32).to_be_bytes();
        self.unsent.extend([&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat());
    }

    /// The kind, the flags, the stream and the payload.
    fn read_frame(&mut self) -> (u8, u8, u32, Vec<u8>) {
        self.flush();
        let mut head = [0; 9];
        self.socket.read_exact(&mut head).unwrap();
        let [a, b, c, kind, flags, stream @ ..] = head;
        let (stream, mut payload) = (u32::from_be_bytes(stream), vec![0; u32::from_be_bytes([0, a, b, c]) as usize]);
        self.socket.read_exact(&mut payload).unwrap();
        (kind, flags, stream, payload)
    }

    fn read(&mut self) {
        let (kind, flags, stream, payload) = self.read_frame();
        if kind == RESET || (matches!(kind, DATA | HEADERS) && flags & 1 == 1) {
            self.ended.insert(stream);
        }
        match kind {
            DATA => self.received.entry(stream).or_default().extend(payload),
            SETTINGS if flags == 0 => self.frame(SETTINGS, 1, 0, &[]),
            WINDOW => {
                *self.windows.get_mut(&stream).unwrap() += u32::from_be_bytes(payload.try_into().unwrap()) as usize
            }
            GOAWAY => panic!("the server ends the connection: {}", String::from_utf8_lossy(&payload[8..])),
            _ => {}
        }
    }
}
