//! Keys and values, with all options of Consul's API.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::http::{Http, Reply, Request};
use super::path::Path;
use crate::api::duration::GoDuration;
use crate::api::folder::MESSAGE_HEADER;
use crate::error::{Error, Result};
use crate::limits;

/// A key with its value and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Pair {
    /// The key.
    pub key: String,
    /// The value.
    #[serde(deserialize_with = "base64_or_null")]
    pub value: Bytes,
    /// A number that only the client understands.
    pub flags: u64,
    /// The revision that created the key.
    pub create_index: u64,
    /// The revision of the last change. Use it for compare-and-set.
    pub modify_index: u64,
    /// How often the key got a new holder.
    pub lock_index: u64,
    /// The session that holds the key as a lock.
    #[serde(default)]
    pub session: Option<String>,
    /// The fence of the lock. Only quorate returns it.
    #[serde(default)]
    pub fence: Option<u64>,
}

fn base64_or_null<'de, D: serde::Deserializer<'de>>(input: D) -> std::result::Result<Bytes, D::Error> {
    let text = Option::<String>::deserialize(input)?.unwrap_or_default();
    STANDARD.decode(text).map(Bytes::from).map_err(serde::de::Error::custom)
}

/// The response to a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer<T> {
    /// The data.
    pub data: T,
    /// Pass it as [`ReadOptions::index`] to wait for the next change.
    pub index: u64,
    /// Whether the server knew a leader.
    pub known_leader: bool,
    /// How long ago the server heard from its leader.
    pub last_contact: Duration,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// The default of the server.
    #[default]
    Default,
    /// The read sees every write that was acknowledged before.
    Consistent,
    /// The state of any server, however old it is.
    Stale,
}

/// The options of a read.
#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    /// How fresh the response must be.
    pub consistency: Consistency,
    /// Waits until the index is above this one. 0 does not wait.
    pub index: u64,
    /// The longest wait. `None` is the server's default.
    pub wait: Option<Duration>,
    /// The datacenter. `None` is the agent's own.
    pub datacenter: Option<String>,
}

/// A lock that must be held for a write.
///
/// If another session holds the lock, the server refuses the write (G3).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Under {
    /// The key of the lock.
    pub lock: String,
    /// The fence, which [`When::Acquire`] returned.
    pub fence: u64,
}

/// The options of a write.
#[derive(Debug, Clone, Default)]
pub struct PutOptions {
    /// A number to store with the value.
    pub flags: u64,
    /// The condition of the write.
    pub when: When,
    /// The lock that must be held. Cannot be combined with [`When::Acquire`] or [`When::Release`].
    pub under: Option<Under>,
    /// The datacenter. `None` is the agent's own.
    pub datacenter: Option<String>,
}

/// What a write says besides its value.
#[derive(Debug, Clone, Default)]
pub struct Annotations {
    /// Why it was made. It stays with the version, if a rule keeps versions.
    pub message: String,
    /// The key is deleted after this time, unless it is written again.
    pub expire: Option<Duration>,
}

/// The condition of a write.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum When {
    /// No condition.
    #[default]
    Always,
    /// This must be the key's ModifyIndex. 0 writes only a new key.
    Unchanged(u64),
    /// Locks the key for this session, which must hold it already or be able to get it.
    Acquire(String),
    /// Releases the key, which this session must hold. If there is a fence, it must be the current one.
    Release(String, Option<u64>),
}

/// What to delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Delete {
    /// The key.
    Key,
    /// The key, if this is its ModifyIndex.
    Unchanged(u64),
    /// All keys with this prefix.
    Prefix,
}

impl Http {
    /// Reads a key. `None` if it does not exist.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server.
    pub async fn kv_get(&self, key: &str, options: &ReadOptions) -> Result<Answer<Option<Pair>>> {
        let response: Answer<Vec<Pair>> = self.read(path(key), options).await?;
        Ok(Answer {
            data: response.data.into_iter().next(),
            index: response.index,
            known_leader: response.known_leader,
            last_contact: response.last_contact,
        })
    }

    /// Reads all keys with a prefix, in ascending order.
    ///
    /// # Errors
    /// As [`Http::kv_get`]. `TooLarge` above [`limits::CLIENT_REPLY`].
    pub async fn kv_list(&self, prefix: &str, options: &ReadOptions) -> Result<Answer<Vec<Pair>>> {
        self.read(path(prefix).with("recurse", None), options).await
    }

    /// Lists the keys with a prefix. Each key is cut after the first `separator` behind the prefix, and comes once.
    ///
    /// # Errors
    /// As [`Http::kv_list`].
    pub async fn kv_keys(&self, prefix: &str, separator: &str, options: &ReadOptions) -> Result<Answer<Vec<String>>> {
        let separator = Some(separator).filter(|s| !s.is_empty());
        let path = path(prefix).with("keys", None);
        let path = if separator.is_some() { path.with("separator", separator) } else { path };
        self.read(path, options).await
    }

    /// Writes a value. Returns `false` if the condition was not true.
    ///
    /// # Errors
    /// As [`Http::kv_get`]. `Unknown` if the write may have been applied. `Request` if the lock is not held with this
    /// fence.
    pub async fn kv_put(&self, key: &str, value: Bytes, options: &PutOptions) -> Result<bool> {
        self.kv_put_fenced(key, value, options).await.map(|(done, _)| done)
    }

    /// As [`Http::kv_put`], and also returns the fence of [`When::Acquire`]. Consul returns none.
    ///
    /// # Errors
    /// As [`Http::kv_put`].
    pub async fn kv_put_fenced(&self, key: &str, value: Bytes, options: &PutOptions) -> Result<(bool, Option<u64>)> {
        self.kv_put_annotated(key, value, options, &Annotations::default()).await
    }

    /// As [`Http::kv_put_fenced`], with a message or an expiry. Consul ignores both.
    ///
    /// # Errors
    /// As [`Http::kv_put`].
    pub async fn kv_put_annotated(
        &self,
        key: &str,
        value: Bytes,
        options: &PutOptions,
        annotations: &Annotations,
    ) -> Result<(bool, Option<u64>)> {
        let mut path = path(key);
        if let Some(expire) = annotations.expire {
            path = path.with("expire", Some(&GoDuration::from(expire).to_string()));
        }
        if options.flags != 0 {
            path = path.with("flags", Some(&options.flags.to_string()));
        }
        path = match &options.when {
            When::Always => path,
            When::Unchanged(index) => path.with("cas", Some(&index.to_string())),
            When::Acquire(session) => path.with("acquire", Some(session)),
            When::Release(session, None) => path.with("release", Some(session)),
            When::Release(session, Some(fence)) => {
                path.with("release", Some(session)).with("fence", Some(&fence.to_string()))
            }
        };
        let path = self::under(path, options.under.as_ref());
        self.write(Method::PUT, path, value, &annotations.message, options.datacenter.as_deref()).await
    }

    /// Deletes keys. Returns `false` if the condition was not true.
    ///
    /// # Errors
    /// As [`Http::kv_put`].
    pub async fn kv_delete(
        &self,
        key: &str,
        what: &Delete,
        under: Option<&Under>,
        datacenter: Option<&str>,
    ) -> Result<bool> {
        let path = match what {
            Delete::Key => path(key),
            Delete::Unchanged(index) => path(key).with("cas", Some(&index.to_string())),
            Delete::Prefix => path(key).with("recurse", None),
        };
        let path = self::under(path, under);
        self.write(Method::DELETE, path, Bytes::new(), "", datacenter).await.map(|(done, _)| done)
    }

    /// Sends any read. A 404 with an index returns the default of `T`.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn read<T: serde::de::DeserializeOwned + Default>(
        &self,
        path: Path,
        options: &ReadOptions,
    ) -> Result<Answer<T>> {
        let mut path = match options.consistency {
            Consistency::Default => path,
            Consistency::Consistent => path.with("consistent", None),
            Consistency::Stale => path.with("stale", None),
        };
        let mut timeout = limits::CLIENT_PATIENCE;
        if options.index > 0 {
            path = path.with("index", Some(&options.index.to_string()));
            let wait = options.wait.unwrap_or(limits::DEFAULT_QUERY_TIME).min(limits::MAX_QUERY_TIME);
            // The server can extend a wait a little.
            timeout += wait + wait / limits::WAIT_JITTER_FRACTION;
            path = path.with("wait", Some(&format!("{}ms", wait.as_millis())));
        }
        if let Some(datacenter) = &options.datacenter {
            path = path.with("dc", Some(datacenter));
        }
        let request = Request { patience: timeout, ..Request::new(Method::GET, path.into()) };
        let reply = self.send(request).await?;
        let data = match reply.status {
            StatusCode::OK => serde_json::from_slice(&reply.body)
                .map_err(|e| Error::Retry(format!("{} sent an unexpected answer: {e}", self.address())))?,
            // The key does not exist, or the list is empty. A 404 without an index is from another server, such as a
            // proxy.
            StatusCode::NOT_FOUND if reply.number(INDEX).is_some() => T::default(),
            _ => return Err(reply.error(self.address())),
        };
        Ok(answer(data, &reply))
    }

    async fn write(
        &self,
        method: Method,
        mut path: Path,
        body: Bytes,
        message: &str,
        datacenter: Option<&str>,
    ) -> Result<(bool, Option<u64>)> {
        if datacenter.is_some() {
            path = path.with("dc", datacenter);
        }
        let mut request = Request { body, ..Request::new(method, path.into()) };
        if !message.is_empty() {
            let encoded = HeaderValue::try_from(utf8_percent_encode(message, KEY).to_string());
            request.headers.insert(MESSAGE_HEADER, encoded.map_err(|e| Error::Bug(format!("a message: {e}")))?);
        }
        let reply = self.send(request).await?;
        match (reply.status, reply.body.trim_ascii()) {
            (StatusCode::OK, b"true") => Ok((true, reply.number(FENCE))),
            (StatusCode::OK, b"false") => Ok((false, None)),
            (StatusCode::OK, _) => {
                Err(Error::Unknown(format!("{} answered a write with neither true nor false", self.address())))
            }
            _ => Err(reply.error(self.address())),
        }
    }
}

const INDEX: &str = "x-consul-index";
const FENCE: &str = "x-quorate-fence";

fn answer<T>(data: T, reply: &Reply) -> Answer<T> {
    Answer {
        data,
        index: reply.number(INDEX).unwrap_or(0),
        known_leader: reply.headers.get("x-consul-knownleader").is_some_and(|v| v == "true"),
        last_contact: Duration::from_millis(reply.number("x-consul-lastcontact").unwrap_or(0)),
    }
}

/// The characters that need no encoding: RFC 3986's unreserved characters, and `/`.
const KEY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');

/// Removes the leading slash that people type. Keys do not have one.
pub fn typed(key: &str) -> &str {
    key.strip_prefix('/').unwrap_or(key)
}

/// The path of a key, percent-encoded.
pub fn key_path(key: &str) -> String {
    key_after("/v1/kv/", key)
}

/// The path of a key behind a route, percent-encoded.
pub(super) fn key_after(route: &str, key: &str) -> String {
    format!("{route}{}", utf8_percent_encode(key, KEY))
}

fn path(key: &str) -> Path {
    Path::new(key_path(key))
}

pub(super) fn under(path: Path, under: Option<&Under>) -> Path {
    let Some(under) = under else { return path };
    path.with("lock", Some(&under.lock)).with("fence", Some(&under.fence.to_string()))
}
