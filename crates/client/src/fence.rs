//! A client whose writes of keys, folders and transactions all carry one fence (G3).
//!
//! Such a write is fenced or refused, also by a Consul or an older quorate, which would ignore the parameters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use crate::api::decode::same_name;
use crate::api::fence::{FENCED_OFF, MARKER, NEEDS_UPGRADE, is_marker_refused, old_server};
use crate::api::txn::TxnAnswer;
use crate::error::{Error, Result};
use crate::http::{Http, Reply, Request};
use crate::kv::{self, Under};
use crate::path::Path;

pub(crate) struct WriteFencing {
    under: Under,
    /// Whether the agent is known to be no Consul.
    is_quorate: AtomicBool,
}

/// What a request writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FencedWriteKind {
    Key,
    Folder,
    Transaction,
}

impl FencedWriteKind {
    /// `None` for a request that takes no fence, such as one that acquires or releases a lock, or the report of a host.
    pub(crate) fn of(request: &Request) -> Option<FencedWriteKind> {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let names_lock = |part: &str| ["acquire=", "release=", "lock="].iter().any(|name| part.starts_with(name));
        match path {
            _ if request.method.is_safe() || query.split('&').any(names_lock) => None,
            "/v1/txn" => (!only_reads(&request.body)).then_some(FencedWriteKind::Transaction),
            _ if path.starts_with("/v1/kv/") => Some(FencedWriteKind::Key),
            _ => (path.starts_with("/v1/folder/") && !path.starts_with("/v1/folder/report/"))
                .then_some(FencedWriteKind::Folder),
        }
    }
}

/// Whether a write was refused, because its lock is not held with its fence.
pub fn is_fenced_off(error: &Error) -> bool {
    is_refusal(error, 409, FENCED_OFF)
}

/// Whether a write was refused, because the cluster can only fence it after its upgrade.
pub fn needs_upgrade(error: &Error) -> bool {
    is_refusal(error, 400, NEEDS_UPGRADE)
}

fn is_refusal(error: &Error, status: u16, words: &str) -> bool {
    let (text, before) = (error.to_string(), format!(" answered {status}: "));
    error.http_status() == Some(status) && text.split_once(&before).is_some_and(|(_, body)| body.starts_with(words))
}

impl Http {
    /// Replaces the fence of this client, and of [another](Http::another) one that is made from it.
    #[doc(hidden)]
    pub fn with_fence(mut self, under: Option<Under>) -> Http {
        self.fencing = under.map(|under| Arc::new(WriteFencing { under, is_quorate: AtomicBool::new(false) }));
        self
    }

    pub(crate) async fn send_fenced(
        &self,
        fencing: &WriteFencing,
        write: FencedWriteKind,
        request: Request,
    ) -> Result<Reply> {
        self.require_quorate(fencing).await?;
        let path = kv::under(Path::with_query(request.path.clone()), Some(&fencing.under)).into();
        let mut fenced = Request { path, ..request.clone() };
        if write == FencedWriteKind::Key {
            return self.send_as_is(fenced).await;
        }
        fenced.headers.insert(MARKER.0, HeaderValue::from_static(MARKER.1));
        let mut reply = self.send_as_is(fenced).await?;
        let is_invalid = reply.status == StatusCode::BAD_REQUEST;
        if is_invalid && is_marker_refused(&reply.body) {
            reply.body = old_server().into();
        }
        if write == FencedWriteKind::Transaction && is_invalid && reply.body.starts_with(NEEDS_UPGRADE.as_bytes()) {
            return self.send_with_check(&fencing.under, request).await;
        }
        Ok(reply)
    }

    /// Consul would apply the write without its fence. Only quorate has this path, and it needs neither a token nor a leader.
    async fn require_quorate(&self, fencing: &WriteFencing) -> Result<()> {
        if fencing.is_quorate.load(Ordering::Relaxed) {
            return Ok(());
        }
        let reply = self.send_as_is(Request::new(Method::OPTIONS, "/v1/lock/".into())).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Err(Error::Request(format!(
                "{} is not an agent of quorate, and would ignore the fence of the lock {:?}, so nothing was written: add \
                 -no-fence to write without it",
                self.address(),
                fencing.under.lock
            )));
        }
        fencing.is_quorate.store(reply.status.is_success(), Ordering::Relaxed);
        Ok(())
    }

    /// Fences a transaction by a first operation, which every cluster version has, and takes that out of the response.
    async fn send_with_check(&self, under: &Under, request: Request) -> Result<Reply> {
        let check = json!({"KV": {"Verb": "check-fence", "Key": under.lock, "Index": under.fence}});
        let Some(operations) = request.body.trim_ascii_start().strip_prefix(b"[") else {
            return Err(Error::Request("the operations of a transaction must be a JSON list".into()));
        };
        let body = Bytes::from([format!("[{check},").as_bytes(), operations].concat());
        let mut reply = self.send_as_is(Request { body, ..request }).await?;
        let Ok(mut response) = serde_json::from_slice::<TxnAnswer>(&reply.body) else { return Ok(reply) };
        if let Some(failed) = response.errors.iter().flatten().find(|error| error.op_index == 0) {
            reply.body = format!("{FENCED_OFF}: {}. Nothing was written", failed.what).into();
            return Ok(reply);
        }
        response.errors.iter_mut().flatten().for_each(|error| error.op_index -= 1);
        response.results = response.results.map(|results| results.into_iter().skip(1).collect());
        reply.body =
            serde_json::to_vec(&response).map_err(|e| Error::Bug(format!("an answer is not JSON: {e}")))?.into();
        Ok(reply)
    }
}

/// Whether a transaction certainly writes nothing.
fn only_reads(body: &[u8]) -> bool {
    let Ok(operations) = serde_json::from_slice::<Vec<serde_json::Map<String, Value>>>(body) else { return false };
    let fields = operations.iter().flat_map(|operation| operation.values()).filter_map(Value::as_object).flatten();
    let mut verbs = fields.filter(|(name, _)| same_name(name, "Verb")).map(|(_, verb)| verb.as_str());
    verbs.all(|verb| verb.is_some_and(|verb| verb.starts_with("get") || verb.starts_with("check-")))
}
