//! `ports.zookeeper` and `zookeeper { … }`: whether and how a server speaks ZooKeeper's protocol.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::Certificates;
use super::protocol::{self, Listener};
use super::rules::Read;
use crate::error::Result;
use crate::limits;
use crate::secret::Secret;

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
}

/// `None` if the port is off.
pub(super) fn read(read: &Read, server: bool, warnings: &mut Vec<String>) -> Result<Option<ZooKeeper>> {
    let Some(Listener { port, addresses, tls, certificate_tokens }) =
        protocol::read(read, ("zookeeper", "ZooKeeper"), server, warnings)?
    else {
        return Ok(None);
    };
    let duration = |key: &str, default: Duration| {
        let (least, most) = (limits::MIN_ZOOKEEPER_TIME, limits::MAX_ZOOKEEPER_TIMEOUT);
        let time = Some(read.duration(key, default)?).filter(|time| (least..=most).contains(time));
        time.ok_or_else(|| read.wrong(key, format!("must be between {least:?} and {most:?}")))
    };
    let (shortest, longest) = limits::ZOOKEEPER_TIMEOUTS;
    let (min_session_timeout, max_session_timeout) =
        (duration(MIN_TIMEOUT, shortest)?, duration(MAX_TIMEOUT, longest)?);
    if min_session_timeout > max_session_timeout {
        let key = if read.value(MAX_TIMEOUT).is_some() { MAX_TIMEOUT } else { MIN_TIMEOUT };
        return Err(read.wrong(key, format!("{MIN_TIMEOUT} is above {MAX_TIMEOUT}: set both")));
    }
    let [default, most] = [limits::ZOOKEEPER_REQUEST, limits::MAX_ZNODE_DATA].map(|bytes| bytes as i64);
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
        max_request_bytes: read.number("zookeeper.max_request_bytes", default, 1024, most)? as usize,
        reads_locally: reads_locally.unwrap_or(false),
        reap_interval: duration("zookeeper.reap_interval", limits::ZOOKEEPER_REAP_INTERVAL)?,
    }))
}
