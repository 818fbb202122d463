//! An agent that sends the bytes of a script, and the parts of an event stream for such scripts.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Turns;
use crate::world::{BoxListener, BoxStream, Interface, Network, World, real};

/// An agent that responds to each request with the next part of its script, and records the requests. After the end of
/// the script it is silent.
#[derive(Clone, Default)]
pub(crate) struct Scripted(Arc<Mutex<Play>>);

#[derive(Default)]
struct Play {
    responses: VecDeque<Vec<Act>>,
    requests: Vec<String>,
}

/// A part of a response.
#[derive(Clone)]
pub(crate) enum Act {
    Say(Vec<u8>),
    HangUp,
}

impl Scripted {
    pub(crate) fn world(&self) -> World {
        World { net: Arc::new(self.clone()), clock: Arc::new(Turns::default()), ..real::world() }
    }

    pub(crate) fn then(&self, acts: Vec<Act>) {
        self.0.lock().unwrap().responses.push_back(acts);
    }

    pub(crate) fn then_respond(&self, status: u16, headers: &str, body: &str) {
        let length = body.len();
        let text = format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
        self.then(vec![Act::Say(text.into_bytes())]);
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().requests)
    }

    async fn play(self, mut stream: tokio::io::DuplexStream) -> io::Result<()> {
        loop {
            let request = read_request(&mut stream).await?;
            let acts = {
                let mut play = self.0.lock().unwrap();
                play.requests.push(request);
                play.responses.pop_front()
            };
            let Some(acts) = acts else { return std::future::pending().await };
            for act in acts {
                match act {
                    Act::Say(bytes) => stream.write_all(&bytes).await?,
                    Act::HangUp => return Ok(()),
                }
                // The client must get these bytes before the next part.
                for _ in 0..10 {
                    tokio::task::yield_now().await;
                }
            }
        }
    }
}

/// The request line without the version, the index header, and the body.
async fn read_request(stream: &mut tokio::io::DuplexStream) -> io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head).into_owned();
    let header = |name: &str| {
        let lines = head.lines().filter_map(|line| line.split_once(": "));
        lines.filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned()).next()
    };
    let mut body = vec![0; header("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await?;
    let line = head.lines().next().unwrap_or_default().trim_end_matches(" HTTP/1.1").to_owned();
    let index = header("x-consul-index").map_or(String::new(), |index| format!(" index={index}"));
    let body = if body.is_empty() { String::new() } else { format!(" {}", String::from_utf8_lossy(&body)) };
    Ok(format!("{line}{index}{body}"))
}

#[async_trait]
impl Network for Scripted {
    async fn listen(&self, _: SocketAddr) -> io::Result<BoxListener> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn connect(&self, _: SocketAddr) -> io::Result<BoxStream> {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        drop(real::world().spawn(self.clone().play(theirs)));
        Ok(Box::new(ours))
    }
    async fn resolve(&self, _: &str) -> io::Result<Vec<IpAddr>> {
        Err(io::ErrorKind::NotFound.into())
    }
    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(Vec::new())
    }
    fn host_name(&self) -> String {
        "scripted".into()
    }
}

pub(crate) fn bookmark(index: u64) -> String {
    format!(r#"{{"Type":"bookmark","Index":{index}}}"#)
}

pub(crate) fn changes(index: u64) -> String {
    format!(r#"{{"Type":"changes","Index":{index},"Changes":[{{"Key":"k{index}","Action":"delete","Entry":null}}]}}"#)
}

pub(crate) fn gone(index: u64, oldest: u64) -> String {
    format!(r#"{{"Type":"gone","Index":{index},"Oldest":{oldest}}}"#)
}

/// The head of a stream that starts at this index.
pub(crate) fn head(index: u64) -> Act {
    let head = format!(
        "HTTP/1.1 200 OK\r\nX-Consul-Index: {index}\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n"
    );
    Act::Say(head.into_bytes())
}

pub(crate) fn chunk(bytes: &[u8]) -> Act {
    Act::Say([format!("{:x}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat())
}

/// A record in its own chunk.
pub(crate) fn record(line: &str) -> Act {
    chunk(format!("{line}\n").as_bytes())
}

pub(crate) fn end() -> Act {
    Act::Say(b"0\r\n\r\n".to_vec())
}
