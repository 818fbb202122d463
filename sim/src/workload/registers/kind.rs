//! Registers: what clients read and write as one value each, whatever it is made of in the store.
//!
//! | name | in the store | written by | read by |
//! |---|---|---|---|
//! | `k…` | a key | PUT and DELETE | GET |
//! | `p…` | two keys that always have the same value | transactions, or a DELETE of both | a list, or a transaction |
//! | `m…` | a machine in the catalog with a service | register, deregister | `catalog/node` |
//!
//! All of them are linearizable registers, so the same checkers check them. A pair or a machine of which only a part
//! was written is a contradiction in itself.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::api::kv::KvEntry;
use quorate::state::State;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::record::history::{ObservedRow, Outcome};
use crate::record::register::RegisterKind;
use crate::workload::http::Reply;

/// A request in the making.
#[derive(Debug, Clone)]
pub struct RequestDraft {
    /// The method.
    pub method: Method,
    /// Path and parameters, which always end with one.
    pub path: String,
    /// The body.
    pub body: String,
}

/// How a put is to go.
#[derive(Debug, Clone, Copy, Default)]
pub struct Put {
    /// What is written.
    pub value: u64,
    /// Bytes that it is padded to.
    pub padding: usize,
    /// Its condition.
    pub cas: Option<u64>,
    /// For a pair, whether the operation with the condition comes last in the transaction, and not first.
    pub late: bool,
    /// A last part of the transaction cannot be done, so none may be.
    pub doomed: bool,
}

impl RegisterKind {
    /// Whether its writes may have conditions.
    pub fn compares(self) -> bool {
        self != RegisterKind::Machine
    }

    /// Writes it.
    pub fn put(self, name: &str, put: Put) -> RequestDraft {
        let text = put.value.to_string() + &" ".repeat(put.padding);
        match self {
            RegisterKind::Key => {
                RequestDraft { method: Method::PUT, path: with_cas(format!("/v1/kv/{name}?"), put.cas), body: text }
            }
            RegisterKind::Pair => {
                let value = STANDARD.encode(text);
                let set = |part| json!({"Verb": "set", "Key": format!("{name}/{part}"), "Value": value});
                let mut first = set('a');
                if let Some(index) = put.cas {
                    first["Verb"] = "cas".into();
                    first["Index"] = index.into();
                }
                let doom = json!({"Verb": "check-index", "Key": format!("{name}/none"), "Index": 7});
                let mut parts = vec![first, set('b')];
                if put.late {
                    parts.reverse();
                }
                parts.extend(put.doomed.then_some(doom));
                transaction(parts)
            }
            RegisterKind::Machine => {
                let body = json!({
                    "Node": name, "Address": "10.9.8.7", "NodeMeta": {"value": put.value.to_string()},
                    "Service": {"ID": "s", "Service": "storm", "Port": port(put.value)},
                });
                RequestDraft { method: Method::PUT, path: "/v1/catalog/register?".into(), body: body.to_string() }
            }
        }
    }

    /// Deletes it; `late` as in [`Put`].
    pub fn delete(self, name: &str, cas: Option<u64>, late: bool) -> RequestDraft {
        match self {
            RegisterKind::Key => {
                let path = with_cas(format!("/v1/kv/{name}?"), cas);
                RequestDraft { method: Method::DELETE, path, body: String::new() }
            }
            RegisterKind::Pair if cas.is_none() && late => {
                RequestDraft { method: Method::DELETE, path: format!("/v1/kv/{name}/?recurse"), body: String::new() }
            }
            RegisterKind::Pair => {
                let mut first = json!({"Verb": "delete", "Key": format!("{name}/a")});
                if let Some(index) = cas {
                    first["Verb"] = "delete-cas".into();
                    first["Index"] = index.into();
                }
                let mut parts = vec![first, json!({"Verb": "delete", "Key": format!("{name}/b")})];
                if late {
                    parts.reverse();
                }
                transaction(parts)
            }
            RegisterKind::Machine => {
                let body = json!({"Node": name}).to_string();
                RequestDraft { method: Method::PUT, path: "/v1/catalog/deregister?".into(), body }
            }
        }
    }

    /// Reads it; a wait can be added.
    pub fn get(self, name: &str) -> RequestDraft {
        let path = match self {
            RegisterKind::Key => format!("/v1/kv/{name}?"),
            RegisterKind::Pair => format!("/v1/kv/{name}/?recurse"),
            // `discovery_max_stale` may be set.
            RegisterKind::Machine => format!("/v1/catalog/node/{name}?leader"),
        };
        RequestDraft { method: Method::GET, path, body: String::new() }
    }

    /// Reads a pair by a transaction, which responds only if it is there.
    pub fn get_in_transaction(name: &str) -> RequestDraft {
        transaction(['a', 'b'].map(|part| json!({"Verb": "get", "Key": format!("{name}/{part}")})).to_vec())
    }

    /// What the response to a read shows. A read changes nothing, so one without a response says nothing.
    ///
    /// # Errors
    /// A sentence, if only a part of it was found.
    pub fn read(self, reply: &Reply) -> Result<Outcome, String> {
        let Reply::Response { status, index, body, .. } = reply else { return Ok(Outcome::Failed) };
        let found = match (self, status) {
            (RegisterKind::Key | RegisterKind::Pair, 404) => None,
            (RegisterKind::Key, 200) => Some(entry(entries(body).as_slice().first())?),
            (RegisterKind::Pair, 200) => {
                let entries = entries(body);
                let [a, b] = &entries[..] else { return Err(format!("half a pair was found: {reply}")) };
                let (a, b) = (entry(Some(a))?, entry(Some(b))?);
                if a != b {
                    return Err(format!("two halves of different transactions were found: {a} and {b}"));
                }
                Some(a)
            }
            (RegisterKind::Machine, 200) => machine(body)?,
            _ => return Ok(Outcome::Failed),
        };
        // A transaction has no index.
        let index = if *index == 0 { found.map_or(0, |found| found.modify_index) } else { *index };
        Ok(Outcome::Read { found, index })
    }

    /// What a backup holds.
    ///
    /// # Errors
    /// As [`RegisterKind::read`].
    pub fn in_backup(self, name: &str, state: &State) -> Result<Option<ObservedRow>, String> {
        let row = match self {
            RegisterKind::Key => key_in_backup(name, state),
            RegisterKind::Pair => pair_in_backup(name, state)?,
            RegisterKind::Machine => machine_in_backup(name, state)?,
        };
        let Some(BackupRow { value, modify_index, create_index }) = row else { return Ok(None) };
        let value = value.ok_or_else(|| format!("{name} holds nothing that anybody wrote"))?;
        Ok(Some(ObservedRow { value, modify_index, create_index }))
    }

    /// What the response to a write proves about its effect. In doubt, the outcome is unknown.
    pub fn written(self, reply: &Reply) -> Outcome {
        let Reply::Response { status, body, .. } = reply else {
            return if matches!(reply, Reply::NotSent) { Outcome::Failed } else { Outcome::Unknown };
        };
        match (status, &body[..]) {
            (200, b"true") => Outcome::Written { applied: true },
            (200, b"false") => Outcome::Written { applied: false },
            (200, text) if self == RegisterKind::Pair && text.starts_with(b"{") => Outcome::Written { applied: true },
            (409, text) if self == RegisterKind::Pair && text.starts_with(b"{") => Outcome::Written { applied: false },
            (400 | 409 | 413 | 429 | 503, _) => Outcome::Failed,
            // Clients of Consul repeat a write after a 500, so it must mean that nothing was written (R3).
            (500, text) if !text.starts_with(b"Unknown outcome") => Outcome::Failed,
            _ => Outcome::Unknown,
        }
    }
}

fn with_cas(path: String, cas: Option<u64>) -> String {
    cas.map_or(path.clone(), |index| format!("{path}cas={index}"))
}

fn transaction(parts: Vec<Value>) -> RequestDraft {
    let parts: Vec<Value> = parts.into_iter().map(|part| json!({"KV": part})).collect();
    RequestDraft { method: Method::PUT, path: "/v1/txn?".into(), body: Value::from(parts).to_string() }
}

/// The entries of a list, or of a transaction's results.
fn entries(body: &[u8]) -> Vec<KvEntry> {
    let of_transaction =
        |_| Ok(serde_json::from_slice::<Done>(body)?.results.into_iter().map(|part| part.kv).collect());
    let entries: serde_json::Result<_> = serde_json::from_slice(body).or_else(of_transaction);
    entries.unwrap_or_default()
}

/// What a transaction returns.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Done {
    results: Vec<Part>,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
struct Part {
    kv: KvEntry,
}

fn entry(entry: Option<&KvEntry>) -> Result<ObservedRow, String> {
    let found = entry.and_then(|entry| {
        let value = std::str::from_utf8(&entry.value).ok()?.trim_end().parse().ok()?;
        Some(ObservedRow { value, modify_index: entry.modify_index, create_index: entry.create_index })
    });
    found.ok_or_else(|| format!("what was read is nothing that anybody wrote: {}", serde_json::json!(entry)))
}

fn machine(body: &[u8]) -> Result<Option<ObservedRow>, String> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    if body.is_null() {
        return Ok(None);
    }
    let number = |path: &str| body.pointer(path).and_then(Value::as_u64);
    let value = body.pointer("/Node/Meta/value").and_then(|value| value.as_str()?.parse::<u64>().ok());
    let found = || {
        let value = value.filter(|value| number("/Services/s/Port") == Some(port(*value)))?;
        let (modify_index, create_index) = (number("/Node/ModifyIndex")?, number("/Node/CreateIndex")?);
        Some(ObservedRow { value, modify_index, create_index })
    };
    found().map(Some).ok_or_else(|| format!("a machine and its service are of different registrations: {body}"))
}

/// A register as a backup has it.
#[derive(PartialEq, Eq)]
struct BackupRow {
    /// `None` if no client can have written what it holds.
    value: Option<u64>,
    modify_index: u64,
    create_index: u64,
}

fn key_in_backup(key: &str, state: &State) -> Option<BackupRow> {
    let row = state.kv().get(key.as_bytes())?;
    let value = std::str::from_utf8(&row.value).ok().and_then(|value| value.trim_end().parse().ok());
    Some(BackupRow { value, modify_index: row.modify_index, create_index: row.create_index })
}

/// One transaction writes both keys of a pair, so they must be equal.
fn pair_in_backup(name: &str, state: &State) -> Result<Option<BackupRow>, String> {
    let first = key_in_backup(&format!("{name}/a"), state);
    let second = key_in_backup(&format!("{name}/b"), state);
    if first != second {
        return Err(format!("a backup has {name}/a and {name}/b from different transactions"));
    }
    Ok(first)
}

/// One registration writes a node and its service, so the value in the node must match the service's port.
fn machine_in_backup(name: &str, state: &State) -> Result<Option<BackupRow>, String> {
    let service = state.catalog().service(name, "s");
    let Some(row) = state.catalog().node(name) else {
        if service.is_some() {
            return Err(format!("a service without its node {name} is in a backup"));
        }
        return Ok(None);
    };
    let service_port = service.map(|row| u64::from(row.service.port));
    let node_value = row.node.meta.get("value").and_then(|value| value.parse::<u64>().ok());
    let value = node_value.filter(|value| service_port == Some(port(*value)));
    Ok(Some(BackupRow { value, modify_index: row.modify_index, create_index: row.create_index }))
}

/// The service's port says which registration it came with.
fn port(value: u64) -> u64 {
    value % 60_000 + 1
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn response(status: u16, index: u64, body: &str) -> Reply {
        let contact = Duration::ZERO;
        Reply::Response {
            status,
            index,
            fence: None,
            lease: None,
            epoch: 0,
            contact,
            age: None,
            body: body.to_owned().into(),
        }
    }

    fn row(key: &str, value: &str, modify: u64) -> String {
        let value = STANDARD.encode(value);
        format!(r#"{{"LockIndex":0,"Key":"{key}","Flags":0,"Value":"{value}","CreateIndex":2,"ModifyIndex":{modify}}}"#)
    }

    #[test]
    fn halves_of_pairs_and_machines_are_contradictions() {
        let pair = |rows: &[String]| RegisterKind::Pair.read(&response(200, 9, &format!("[{}]", rows.join(","))));
        let (a, b, other) = (row("p0/a", "7  ", 5), row("p0/b", "7", 5), row("p0/b", "8", 6));
        let whole = ObservedRow { value: 7, modify_index: 5, create_index: 2 };
        assert_eq!(pair(&[a.clone(), b.clone()]), Ok(Outcome::Read { found: Some(whole), index: 9 }));
        assert!(pair(std::slice::from_ref(&a)).is_err());
        assert!(pair(&[a.clone(), other]).is_err());
        assert_eq!(RegisterKind::Pair.read(&response(404, 9, "")), Ok(Outcome::Read { found: None, index: 9 }));
        let transaction = format!(r#"{{"Results":[{{"KV":{a}}},{{"KV":{b}}}],"Errors":null}}"#);
        let read = RegisterKind::Pair.read(&response(200, 0, &transaction));
        assert_eq!(read, Ok(Outcome::Read { found: Some(whole), index: 5 }));

        let machine = |port: u64| {
            let node = r#"{"Meta":{"value":"7"},"CreateIndex":2,"ModifyIndex":5}"#;
            RegisterKind::Machine.read(&response(
                200,
                9,
                &format!(r#"{{"Node":{node},"Services":{{"s":{{"Port":{port}}}}}}}"#),
            ))
        };
        assert_eq!(machine(8), Ok(Outcome::Read { found: Some(whole), index: 9 }));
        assert!(machine(9).is_err());
        assert_eq!(RegisterKind::Machine.read(&response(200, 9, "null")), Ok(Outcome::Read { found: None, index: 9 }));
    }
}
