//! A fake agent: a few keys in a map, behind a network in memory. The tests of the command line use it, too.

pub(crate) mod scripted;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Poll;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Method, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use serde_json::json;

use crate::world::{
    BoxListener, BoxStream, Clock, Instant, Interface, MemoryDisk, Network, Sleep, Task, WallTime, World, real,
};

/// A fake agent. It knows keys, flags, compare-and-set and locks, and records all requests.
#[derive(Clone, Default)]
pub(crate) struct Fake(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    rows: BTreeMap<String, Row>,
    index: u64,
    requests: Vec<String>,
    connections: usize,
    tasks: Vec<Task<()>>,
    /// The next requests get these faults and not a response.
    faults: Vec<Fault>,
    /// Can respond to any request.
    script: Option<Script>,
}

/// Gets the request line and the body. `None` leaves the response to the fake agent.
type Script = Box<dyn FnMut(&str, &str) -> Option<Said> + Send>;

/// The response of a script.
pub(crate) enum Said {
    /// Status, header, body.
    This(u16, Option<(&'static str, String)>, String),
    /// The same after some milliseconds.
    Late(u64, Box<Said>),
    /// No response, as in a partition.
    Nothing,
    /// The connection breaks.
    Gone,
}

#[derive(Clone)]
struct Row {
    value: Bytes,
    flags: u64,
    create: u64,
    modify: u64,
    /// How often the key was locked.
    locks: u64,
    session: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The connection breaks after the request.
    Hangup,
    /// There is never a response.
    Silence,
    /// A response with this status.
    Status(u16, &'static str),
}

impl Fake {
    /// A world whose network reaches only this agent, at 127.0.0.1:8500.
    pub(crate) fn world(&self) -> World {
        let (net, clock) = (Arc::new(self.clone()), Arc::new(Turns::default()));
        World { net, clock, disk: Arc::new(MemoryDisk::default()), ..real::world() }
    }

    pub(crate) fn script(&self, script: impl FnMut(&str, &str) -> Option<Said> + Send + 'static) {
        self.0.lock().unwrap().script = Some(Box::new(script));
    }

    pub(crate) fn fail_next(&self, fault: Fault) {
        self.0.lock().unwrap().faults.push(fault);
    }

    /// The requests since the last call.
    pub(crate) fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().requests)
    }

    /// Closes all connections, as agents do with idle ones.
    pub(crate) fn hang_up(&self) {
        self.0.lock().unwrap().tasks.drain(..).for_each(|task| task.abort());
    }

    pub(crate) fn connections(&self) -> usize {
        self.0.lock().unwrap().connections
    }

    pub(crate) fn lose(&self, key_part: &str) {
        self.0.lock().unwrap().rows.retain(|key, _| !key.contains(key_part));
    }

    async fn respond(self, request: hyper::Request<Incoming>) -> Result<Response<Full<Bytes>>, io::Error> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let token = head.headers.get("x-consul-token").map(|t| format!(" token={}", t.to_str().unwrap()));
        let line = format!("{} {}{}", head.method, head.uri, token.unwrap_or_default());
        let (fault, said) = {
            let mut inner = self.0.lock().unwrap();
            let mut script = inner.script.take();
            let said = script.as_mut().and_then(|script| script(&line, &String::from_utf8_lossy(&body)));
            inner.script = script;
            inner.requests.push(line);
            (if inner.faults.is_empty() { None } else { Some(inner.faults.remove(0)) }, said)
        };
        let said = match said {
            Some(Said::Late(millis, said)) => {
                Turns::default().sleep_until(Instant(millis * 1_000_000)).await;
                Some(*said)
            }
            said => said,
        };
        let path = percent_decode_str(head.uri.path()).decode_utf8().unwrap().into_owned();
        let query: BTreeMap<String, String> = head
            .uri
            .query()
            .into_iter()
            .flat_map(|q| q.split('&'))
            .map(|part| part.split_once('=').unwrap_or((part, "")))
            .map(|(k, v)| (k.to_owned(), percent_decode_str(v).decode_utf8().unwrap().into_owned()))
            .collect();
        match said {
            Some(Said::This(status, header, text)) => {
                if let Some(key) = path.strip_prefix("/v1/lock/").filter(|_| status == 200) {
                    let holder = query.get("session").filter(|_| head.method == Method::PUT);
                    self.0.lock().unwrap().set_holder(key, holder.cloned());
                }
                let mut reply = plain(status, &text);
                if let Some((name, value)) = header {
                    reply.headers_mut().insert(name, value.parse().unwrap());
                }
                return Ok(reply);
            }
            Some(Said::Nothing | Said::Late(..)) => std::future::pending().await,
            Some(Said::Gone) => return Err(io::ErrorKind::ConnectionReset.into()),
            None => {}
        }
        match fault {
            Some(Fault::Hangup) => return Err(io::ErrorKind::ConnectionReset.into()),
            Some(Fault::Silence) => std::future::pending().await,
            Some(Fault::Status(status, text)) => return Ok(plain(status, text)),
            None => {}
        }
        let mut inner = self.0.lock().unwrap();
        Ok(match path.strip_prefix("/v1/kv/") {
            Some(key) => inner.kv(&head.method, key, &query, body),
            None if head.method == Method::OPTIONS => plain(200, ""),
            None if path == "/v1/status/leader" => plain(200, "\"127.0.0.1:8300\""),
            None if path == "/v1/status/peers" => plain(200, "[\"127.0.0.1:8300\"]"),
            None => plain(404, "no such path"),
        })
    }
}

fn plain(status: u16, text: &str) -> Response<Full<Bytes>> {
    Response::builder().status(status).body(Full::new(Bytes::copy_from_slice(text.as_bytes()))).unwrap()
}

impl Inner {
    fn kv(
        &mut self,
        method: &Method,
        key: &str,
        query: &BTreeMap<String, String>,
        body: Bytes,
    ) -> Response<Full<Bytes>> {
        match *method {
            Method::GET => self.get(key, query),
            Method::PUT => plain(200, &self.put(key, query, body).to_string()),
            Method::DELETE => plain(200, &self.delete(key, query).to_string()),
            _ => plain(405, ""),
        }
    }

    fn get(&self, key: &str, query: &BTreeMap<String, String>) -> Response<Full<Bytes>> {
        let many = query.contains_key("recurse") || query.contains_key("keys");
        let found = self.rows.iter().filter(|(k, _)| if many { k.starts_with(key) } else { *k == key });
        let cut = |k: &String| match query.get("separator").and_then(|s| Some((s, k[key.len()..].find(s.as_str())?))) {
            Some((s, at)) => k[..key.len() + at + s.len()].to_owned(),
            None => k.clone(),
        };
        let body = if query.contains_key("keys") {
            let mut names: Vec<String> = found.map(|(k, _)| cut(k)).collect();
            names.dedup();
            json!(names)
        } else if query.contains_key("raw") {
            let row = found.map(|(_, row)| row).next();
            return row.map_or(plain(404, ""), |row| Response::new(Full::new(row.value.clone())));
        } else {
            let entry = |(k, row): (&String, &Row)| {
                let value = Some(STANDARD.encode(&row.value)).filter(|v| !v.is_empty());
                let mut entry = json!({ "LockIndex": row.locks, "Key": k, "Flags": row.flags, "Value": value,
                    "CreateIndex": row.create, "ModifyIndex": row.modify });
                if let Some(session) = &row.session {
                    entry["Session"] = json!(session);
                }
                entry
            };
            found.map(entry).collect()
        };
        let none = body.as_array().is_some_and(Vec::is_empty);
        Response::builder()
            .status(if none { 404 } else { 200 })
            .header("X-Consul-Index", self.index.max(1))
            .header("X-Consul-KnownLeader", "true")
            .header("X-Consul-LastContact", "7")
            .body(Full::new(if none { Bytes::new() } else { body.to_string().into() }))
            .unwrap()
    }

    fn put(&mut self, key: &str, query: &BTreeMap<String, String>, value: Bytes) -> bool {
        let old = self.rows.get(key).cloned();
        let holder = old.as_ref().and_then(|row| row.session.clone());
        let cas: Option<u64> = query.get("cas").map(|n| n.parse().unwrap());
        let session = match (query.get("acquire"), query.get("release")) {
            (Some(id), _) if holder.as_ref().is_none_or(|h| h == id) => Some(id.clone()),
            (_, Some(id)) if holder.as_ref() == Some(id) => None,
            (Some(_), _) | (_, Some(_)) => return false,
            _ => holder,
        };
        if cas.is_some_and(|cas| cas != old.as_ref().map_or(0, |row| row.modify)) {
            return false;
        }
        self.index += 1;
        let flags = query.get("flags").map_or(0, |n| n.parse().unwrap());
        let before = old.as_ref().and_then(|row| row.session.as_ref());
        let taken = session.is_some() && session.as_ref() != before;
        let locks = old.as_ref().map_or(0, |row| row.locks) + u64::from(taken);
        let create = old.map_or(self.index, |row| row.create);
        self.rows.insert(key.to_owned(), Row { value, flags, create, modify: self.index, locks, session });
        true
    }

    /// Stores a grant or a release that a script has responded.
    fn set_holder(&mut self, key: &str, session: Option<String>) {
        self.index += 1;
        let empty = Row { value: Bytes::new(), flags: 0, create: self.index, modify: 0, locks: 0, session: None };
        let row = self.rows.entry(key.to_owned()).or_insert(empty);
        row.locks += u64::from(session.is_some());
        (row.modify, row.session) = (self.index, session);
    }

    fn delete(&mut self, key: &str, query: &BTreeMap<String, String>) -> bool {
        if query.contains_key("recurse") {
            self.rows.retain(|k, _| !k.starts_with(key));
        } else if let (Some(cas), Some(row)) = (query.get("cas"), self.rows.get(key)) {
            if *cas != row.modify.to_string() {
                return false;
            }
            self.rows.remove(key);
        } else {
            self.rows.remove(key);
        }
        self.index += 1;
        true
    }
}

#[async_trait]
impl Network for Fake {
    async fn listen(&self, _: SocketAddr) -> io::Result<BoxListener> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        if addr != SocketAddr::from((Ipv4Addr::LOCALHOST, 8500)) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        self.0.lock().unwrap().connections += 1;
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        let fake = self.clone();
        let service = service_fn(move |request| fake.clone().respond(request));
        let task = real::world().spawn(async move {
            let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(theirs), service).await;
        });
        self.0.lock().unwrap().tasks.push(task);
        Ok(Box::new(ours))
    }
    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        match host {
            "localhost" => Ok(vec![Ipv4Addr::new(127, 0, 0, 9).into(), Ipv4Addr::LOCALHOST.into()]),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }
    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(Vec::new())
    }
    fn host_name(&self) -> String {
        "fake".into()
    }
}

/// Runs a test without real time and without sockets. Commands that listen for signals need I/O.
pub(crate) fn block_on<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap().block_on(test)
}

/// A clock that advances while somebody waits. A sleep is polled once for each of its milliseconds, and all other tasks
/// run in between. No task here needs as many turns as a time-out has milliseconds. After two minutes, a turn is a
/// second.
#[derive(Default)]
pub(crate) struct Turns(Arc<AtomicU64>);

impl Clock for Turns {
    fn now(&self) -> Instant {
        Instant(self.0.load(Ordering::Relaxed))
    }
    fn wall(&self) -> WallTime {
        WallTime(0)
    }
    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let millis = deadline.since(self.now()).as_millis();
        let mut left = millis.min(120_000) + millis.saturating_sub(120_000) / 1000;
        let now = self.0.clone();
        Box::pin(std::future::poll_fn(move |cx| {
            if left == 0 {
                now.fetch_max(deadline.0, Ordering::Relaxed);
                return Poll::Ready(());
            }
            left -= 1;
            cx.waker().wake_by_ref();
            Poll::Pending
        }))
    }
}
