//! Runs a command inside a container through the Docker daemon, and evaluates its exit code.
//!
//! The daemon has no call that ends a command. If a command takes too long, its check becomes critical, and the command
//! continues in the container.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::{Buf, Bytes};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::tail::OutputTail;
use super::{ProbeResult, command, critical, dial, reason};
use crate::api::duration::GoDuration;
use crate::limits;
use crate::world::{BoxStream, World};

/// The socket of the daemon, if `DOCKER_HOST` is not set.
const SOCKET: &str = "/var/run/docker.sock";

/// Runs a command in a container.
pub async fn run_probe(
    world: &World,
    container: &str,
    words: &[String],
    timeout: Duration,
    output: usize,
) -> ProbeResult {
    let mut said = OutputTail::new(output);
    match world.timeout(timeout, run(world, container, words, timeout, &mut said)).await {
        Some(Ok(code)) => ProbeResult { status: command::to_status(code), output: said.report() },
        Some(Err(error)) => critical(format!("Docker container {container}: {}", reason(&error))),
        None => critical(format!("Timed out ({}) running check", GoDuration::from(timeout))),
    }
}

async fn run(
    world: &World,
    container: &str,
    words: &[String],
    timeout: Duration,
    said: &mut OutputTail,
) -> io::Result<Option<i64>> {
    let container = utf8_percent_encode(container, NON_ALPHANUMERIC);
    let wanted = json!({ "AttachStdout": true, "AttachStderr": true, "Cmd": words });
    let call = async |method, path: String, body| call(world, method, &path, body, timeout, json_of).await;
    // Three calls: create the command, run it and read its output, and then ask for its exit code.
    let made = call(Method::POST, format!("/containers/{container}/exec"), wanted).await?;
    let id = made["Id"].as_str().ok_or_else(|| io::Error::other("the daemon gave the command no id"))?;
    let id = utf8_percent_encode(id, NON_ALPHANUMERIC);
    let start = json!({ "Detach": false, "Tty": false });
    self::call(world, Method::POST, &format!("/exec/{id}/start"), start, timeout, async |body| {
        printed(body, said).await
    })
    .await?;
    let ended = call(Method::GET, format!("/exec/{id}/json"), Value::Null).await?;
    Ok(ended["ExitCode"].as_i64())
}

/// Sends one request on a new connection. `read` gets the body of a successful response.
async fn call<T>(
    world: &World,
    method: Method,
    path: &str,
    body: Value,
    timeout: Duration,
    read: impl AsyncFnOnce(Incoming) -> io::Result<T>,
) -> io::Result<T> {
    let stream = connect(world, timeout).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    let request = Request::builder().method(method).uri(path).header(HOST, "docker");
    let request = request.header(CONTENT_TYPE, "application/json").body(Full::new(body)).map_err(io::Error::other)?;
    let exchange = async {
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        if response.status().is_success() {
            return read(response.into_body()).await;
        }
        Err(refusal(response).await)
    };
    // hyper moves bytes only while the connection is polled. The exchange notices by itself when that ends.
    let drive = async {
        let _ = connection.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! { done = exchange => done, never = drive => match never {} }
}

async fn connect(world: &World, timeout: Duration) -> io::Result<BoxStream> {
    let host = world.spawn.variable("DOCKER_HOST").filter(|host| !host.is_empty());
    let host = host.unwrap_or_else(|| format!("unix://{SOCKET}"));
    let opened = match host.split_once("://") {
        Some(("unix", path)) => world.net.connect_path(Path::new(path)).await,
        Some(("tcp" | "http", address)) => {
            dial::connect(world, address.trim_end_matches('/'), None, None, timeout).await
        }
        _ => return Err(io::Error::other(format!("DOCKER_HOST is {host:?}: only unix:// and tcp:// are known"))),
    };
    opened.map_err(|error| io::Error::other(format!("no daemon at {host}: {}", reason(&error))))
}

/// The error message of the daemon.
async fn refusal(response: Response<Incoming>) -> io::Error {
    let status = response.status();
    match json_of(response.into_body()).await {
        Ok(Value::Object(reply)) if reply.contains_key("message") => {
            io::Error::other(reply["message"].as_str().unwrap_or_default().to_owned())
        }
        _ => io::Error::other(format!("the daemon answered {status}")),
    }
}

async fn json_of(mut body: Incoming) -> io::Result<Value> {
    let mut all = Vec::new();
    while let Some(frame) = body.frame().await {
        all.extend_from_slice(frame.map_err(io::Error::other)?.data_ref().map(Bytes::as_ref).unwrap_or_default());
        if all.len() as u64 > limits::PROBE_RESPONSE_BYTES {
            return Err(io::Error::other("the daemon's answer has no end"));
        }
    }
    serde_json::from_slice(&all).map_err(io::Error::other)
}

/// Reads both outputs from one stream. Each piece begins with eight bytes: the number of the output, three zeros, the
/// length.
async fn printed(mut body: Incoming, said: &mut OutputTail) -> io::Result<()> {
    // `head` collects those eight bytes. `left` counts what the current piece still lacks, and is 0 between pieces.
    let (mut head, mut left) = (Vec::with_capacity(8), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(io::Error::other)?;
        let mut data = frame.data_ref().map(Bytes::as_ref).unwrap_or_default();
        while data.has_remaining() {
            if left == 0 {
                head.push(data.get_u8());
                if let [_, _, _, _, length @ ..] = head.as_slice()
                    && let Ok(length) = <[u8; 4]>::try_from(length)
                {
                    left = u32::from_be_bytes(length) as usize;
                    head.clear();
                }
            } else {
                let (piece, rest) = data.split_at(left.min(data.len()));
                said.push(piece);
                left -= piece.len();
                data = rest;
            }
        }
        if said.total() > limits::COMMAND_PRINTS {
            return Err(io::Error::other(format!("it printed more than {} bytes", limits::COMMAND_PRINTS)));
        }
    }
    Ok(())
}
