//! `ports.etcd` and `etcd { … }`: whether and how a server speaks etcd's protocol.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Certificates;
use super::protocol::{self, ListenerConfig};
use super::rules::SettingReader;
use crate::error::Result;
use crate::limits;
use crate::limits::MIB;
use crate::secret::Secret;
use crate::state::etcd::EtcdKeySpace;

/// Smallest `etcd.history_bytes`. Several of the largest values fit, so that no single put cancels a watch.
const MIN_ETCD_HISTORY_BYTES: i64 = 16 * MIB as i64;

const HISTORY: &str = "etcd.history_bytes";
const URL: &str = "etcd.advertise_url";

#[derive(Debug, Clone)]
pub struct Etcd {
    pub port: u16,
    /// If empty, `client_addr` counts.
    pub addresses: Vec<IpAddr>,
    /// `None` without TLS.
    pub tls: Option<Certificates>,
    /// The token of a client that sends none, by the common name of its certificate.
    pub certificate_tokens: BTreeMap<String, Secret>,
    /// Where clients reach this server, if not at the address that it listens on.
    pub advertise_url: Option<String>,
    /// [`EtcdKeySpace::HISTORY_WITHIN_QUOTA`] if it is not set.
    pub history_bytes: u64,
    /// The most comparisons of a transaction, and the most operations in each of its branches.
    pub max_txn_ops: usize,
}

/// `None` if the port is off.
pub(super) fn read(read: &SettingReader, server: bool, warnings: &mut Vec<String>) -> Result<Option<Etcd>> {
    let Some(ListenerConfig { port, addresses, tls, certificate_tokens }) =
        protocol::read(read, ("etcd", "etcd"), server, warnings)?
    else {
        return Ok(None);
    };
    let max = limits::MAX_HISTORY_BYTES.cast_signed();
    let history_bytes = match read.value(HISTORY) {
        Some(_) => read.number(HISTORY, max, MIN_ETCD_HISTORY_BYTES, max)?.unsigned_abs(),
        None => EtcdKeySpace::HISTORY_WITHIN_QUOTA,
    };
    // The default is also the least, because locks and other recipes of clients need several operations.
    let [fewest_ops, max_ops] = [limits::MAX_ETCD_OPERATIONS, limits::MAX_ETCD_NESTED_OPERATIONS].map(|it| it as i64);
    Ok(Some(Etcd {
        port,
        addresses,
        tls,
        certificate_tokens,
        advertise_url: read.parsed(URL, url)?,
        history_bytes,
        max_txn_ops: read.number("etcd.max_txn_ops", fewest_ops, fewest_ops, max_ops)? as usize,
    }))
}

fn url(text: &str) -> Result<String, String> {
    let is_plain = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.port().is_some()
            && uri.path_and_query().is_some_and(|rest| rest == "/")
    };
    match text.len() <= limits::MAX_ETCD_URL && text.parse().is_ok_and(is_plain) {
        true => Ok(text.trim_end_matches('/').into()),
        false => Err(format!("{text:?} is not like \"https://server1.example:2379\"")),
    }
}
