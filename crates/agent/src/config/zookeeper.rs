//! `ports.zookeeper` and `zookeeper { … }`: whether and how a server speaks ZooKeeper's protocol.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;

use super::Certificates;
use super::protocol::{self, ListenerConfig};
use super::rules::SettingReader;
use crate::error::Result;
use crate::limits;
use crate::secret::Secret;

/// Smallest configurable session timeout, and interval for deleting containers. A renewal must take less than a sixth
/// of a timeout.
const MIN_ZOOKEEPER_TIME: Duration = Duration::from_millis(100);

pub(super) const USERS: &str = "zookeeper.users";
const TLS_PORT: &str = "ports.zookeeper_tls";
const MIN_TIMEOUT: &str = "zookeeper.min_session_timeout";
const MAX_TIMEOUT: &str = "zookeeper.max_session_timeout";

#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ZooKeeper {
    pub port: u16,
    /// If empty, `client_addr` counts.
    pub addresses: Vec<IpAddr>,
    /// `None` without TLS.
    pub tls: Option<Certificates>,
    /// The token of a client that sends none, by the common name of its certificate.
    pub certificate_tokens: BTreeMap<String, Secret>,
    pub min_session_timeout: Duration,
    pub max_session_timeout: Duration,
    pub max_request_bytes: usize,
    /// Whether reads ask no other server, as in ZooKeeper.
    pub reads_locally: bool,
    /// How often the leader deletes empty containers, and nodes whose TTL is over.
    pub reap_interval: Duration,
    /// If it is set, TLS is on this port, and plain connections are on the other. Both can be the same.
    pub tls_port: Option<u16>,
    /// By name.
    pub users: BTreeMap<String, ZooKeeperUser>,
}

/// One of `zookeeper.users`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ZooKeeperUser {
    /// DIGEST-MD5 cannot work with a hash that is safer than the password itself.
    pub password: Secret,
    pub token: Option<Secret>,
    /// Whether access lists do not apply.
    pub is_superuser: bool,
}

impl ZooKeeperUser {
    /// With this name, the password of a digest is a token.
    pub const RESERVED_NAME: &str = "quorate";
}

/// `None` if the port is off.
pub(super) fn read(read: &SettingReader, server: bool, warnings: &mut Vec<String>) -> Result<Option<ZooKeeper>> {
    let tls_port = read.port(TLS_PORT, None)?;
    let Some(ListenerConfig { port, addresses, tls, certificate_tokens }) =
        protocol::read(read, ("zookeeper", "ZooKeeper"), server, warnings)?
    else {
        let alone = "is for TLS beside plain connections: set ports.zookeeper too, or only that for TLS alone";
        return tls_port.map_or(Ok(None), |_| Err(read.wrong(TLS_PORT, alone)));
    };
    if tls_port.is_some() && tls.is_none() {
        return Err(read.wrong(TLS_PORT, "TLS is off: set tls.zookeeper.cert_file and tls.zookeeper.key_file"));
    }
    let duration = |key: &str, default: Duration| {
        let (min, max) = (MIN_ZOOKEEPER_TIME, limits::MAX_ZOOKEEPER_TIMEOUT);
        let time = Some(read.duration(key, default)?).filter(|time| (min..=max).contains(time));
        time.ok_or_else(|| read.wrong(key, format!("must be between {min:?} and {max:?}")))
    };
    let (shortest, longest) = limits::ZOOKEEPER_TIMEOUTS;
    let (min_session_timeout, max_session_timeout) =
        (duration(MIN_TIMEOUT, shortest)?, duration(MAX_TIMEOUT, longest)?);
    if min_session_timeout > max_session_timeout {
        let key = if read.value(MAX_TIMEOUT).is_some() { MAX_TIMEOUT } else { MIN_TIMEOUT };
        return Err(read.wrong(key, format!("{MIN_TIMEOUT} is above {MAX_TIMEOUT}: set both")));
    }
    let [default, max] = [limits::ZOOKEEPER_REQUEST, limits::MAX_ZNODE_DATA].map(|bytes| bytes as i64);
    let reads_locally = read.parsed("zookeeper.reads", |text| match text {
        "linearizable" | "local" => Ok(text == "local"),
        _ => Err(format!("{text:?} is neither \"linearizable\" nor \"local\"")),
    })?;
    Ok(Some(ZooKeeper {
        port,
        addresses,
        tls,
        certificate_tokens,
        min_session_timeout,
        max_session_timeout,
        max_request_bytes: read.number("zookeeper.max_request_bytes", default, 1024, max)? as usize,
        reads_locally: reads_locally.unwrap_or(false),
        reap_interval: duration("zookeeper.reap_interval", limits::ZOOKEEPER_REAP_INTERVAL)?,
        tls_port,
        users: users(read)?,
    }))
}

fn users(read: &SettingReader) -> Result<BTreeMap<String, ZooKeeperUser>> {
    let mut users = BTreeMap::new();
    let Some(written) = read.value(USERS) else { return Ok(users) };
    for (number, fields) in (1..).zip(written.as_array().map_or(std::slice::from_ref(written), Vec::as_slice)) {
        let wrong = |reason: &str| read.wrong(USERS, format!("user {number}: {reason}"));
        let (name, user) = user(fields).map_err(|reason| wrong(&reason))?;
        if user.token.is_some() && !read.flag("acl.enabled", false) {
            return Err(wrong("without access control a token restricts nothing: set acl.enabled"));
        }
        if users.insert(name, user).is_some() {
            return Err(wrong("an earlier user has the same name: remove one"));
        }
    }
    Ok(users)
}

/// Not derived, because serde's errors would repeat a password of the wrong type.
fn user(fields: &Value) -> Result<(String, ZooKeeperUser), String> {
    let mut name = String::new();
    let mut user = ZooKeeperUser::default();
    for (key, value) in fields.as_object().into_iter().flatten() {
        match (key.as_str(), value) {
            ("name", Value::String(text)) => name.clone_from(text),
            ("password", Value::String(text)) => user.password = Secret(text.clone()),
            ("token", Value::String(text)) => user.token = (!text.is_empty()).then(|| Secret(text.clone())),
            ("super", Value::Bool(flag)) => user.is_superuser = *flag,
            _ => return Err(format!("{key}: a user has the strings name, password and token, and the bool super")),
        }
    }
    if [&name, &user.password.0].iter().any(|text| !(1..limits::MAX_NAME).contains(&text.len())) {
        return Err(format!("needs a name and a password, each shorter than {} bytes", limits::MAX_NAME));
    }
    if name == ZooKeeperUser::RESERVED_NAME {
        return Err(format!("the name {name:?} is for clients that present a token: choose another"));
    }
    Ok((name, user))
}
