//! A reader of the event stream.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

pub struct Records(BufReader<TcpStream>);

impl Records {
    /// Returns when the response has begun. With HTTP/1.0 it has no chunks.
    pub fn open(http: SocketAddr, query: &str) -> Records {
        let mut stream = TcpStream::connect(http).unwrap();
        stream.write_all(format!("GET /v1/watch?{query} HTTP/1.0\r\nHost: {http}\r\n\r\n").as_bytes()).unwrap();
        stream.set_read_timeout(Some(super::HANG)).unwrap();
        let mut stream = BufReader::new(stream);
        let head = Vec::from_iter(stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()));
        assert!(head[0].contains(" 200 "), "{head:?}");
        Records(stream)
    }

    /// `None` at the end of the stream, or if nothing comes in time.
    pub fn next(&mut self, timeout: Duration) -> Option<Value> {
        self.0.get_ref().set_read_timeout(Some(timeout)).unwrap();
        let mut line = String::new();
        self.0.read_line(&mut line).ok().filter(|length| *length > 0).map(|_| serde_json::from_str(&line).unwrap())
    }
}
