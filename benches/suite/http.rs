//! Measures single requests to a whole node: HTTP, raft, the state, and the log on a real disk.
//!
//! This is the latency for one client. `quorate bench` measures many clients.

#![allow(clippy::unwrap_used, reason = "a benchmark drives the node from outside")]

use std::io::{Read, Write};
use std::net::TcpStream;

use criterion::{Criterion, criterion_group};

use crate::cluster::Cluster;

/// A connection without a runtime, which adds almost nothing to the latency.
struct Server {
    stream: TcpStream,
    _cluster: Cluster,
}

impl Server {
    fn start() -> Server {
        let cluster = Cluster::start(1);
        let stream = TcpStream::connect(cluster.leader).unwrap();
        stream.set_nodelay(true).unwrap();
        Server { stream, _cluster: cluster }
    }

    fn request(&mut self, method: &str, path: &str, body: &[u8]) -> String {
        let head = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
        self.stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        let mut response = Vec::new();
        let mut buffer = [0; 4096];
        loop {
            let n = self.stream.read(&mut buffer).unwrap();
            assert!(n > 0, "the server hung up");
            response.extend_from_slice(&buffer[..n]);
            let text = String::from_utf8_lossy(&response);
            let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
            let length = head
                .to_lowercase()
                .split("content-length: ")
                .nth(1)
                .map_or(0, |rest| rest.split("\r\n").next().unwrap().parse().unwrap());
            if body.len() >= length {
                return body.to_string();
            }
        }
    }
}

fn requests(c: &mut Criterion) {
    let mut server = Server::start();
    let values = [[1; 256], [2; 256]];
    let mut turn = 0;
    c.bench_function("http/put", |b| {
        b.iter(|| {
            turn += 1;
            server.request("PUT", "/v1/kv/bench/key", &values[turn % 2])
        });
    });
    c.bench_function("http/get", |b| b.iter(|| server.request("GET", "/v1/kv/bench/key", b"")));
    c.bench_function("http/get_stale", |b| b.iter(|| server.request("GET", "/v1/kv/bench/key?stale", b"")));
}

criterion_group!(benches, requests);
