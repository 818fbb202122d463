//! `quorate etcd import`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use clap::{Args, Subcommand};
use http::Method;
use indicatif::ProgressBar;
use prost::Message;

use super::context::Context;
use super::http_flags::HttpFlags;
use super::source::{self, send};
use crate::api::etcd::{self as api, Entry, Keys, Lease, lease_text};
use crate::client::address::Address;
use crate::client::http::{Http, Request};
use crate::limits;
use crate::tls::Files;
use quorate_node::etcd::client::Client;
use quorate_node::etcd::messages::{
    KeyValue, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse,
};

#[derive(Subcommand)]
pub enum Etcd {
    /// Copies all keys of a running etcd into this cluster
    ///
    /// The keys are read at one revision. They keep their revisions, versions and leases, and each lease gets its whole
    /// TTL. The cluster goes on with a revision above that of the source, so clients list again. Stop all clients that
    /// write before you copy.
    Import(Import),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate etcd import http://10.0.0.1:2379\n  \
    quorate etcd import -etcd-ca-file=ca.crt -etcd-cert=client.crt -etcd-key=client.key https://10.0.0.1:2379\n  \
    ETCDCTL_PASSWORD=… quorate etcd import -etcd-user=root http://10.0.0.1:2379")]
pub struct Import {
    /// A file with the authorities of the source [default: those of the machine]
    #[arg(long, value_name = "FILE")]
    etcd_ca_file: Option<PathBuf>,
    /// A certificate for the source
    #[arg(long, value_name = "FILE")]
    etcd_cert: Option<PathBuf>,
    /// The key of -etcd-cert
    #[arg(long, value_name = "FILE")]
    etcd_key: Option<PathBuf>,
    /// A user of the source. The password is in ETCDCTL_PASSWORD
    #[arg(long, value_name = "NAME")]
    etcd_user: Option<String>,
    /// The client URL of the source
    url: String,
    #[command(flatten)]
    http: HttpFlags,
}

const START_AGAIN: &str = "delete the copy with etcdctl del --prefix \"\" at quorate's port, and import again";

pub async fn run(cx: &mut Context, Etcd::Import(import): Etcd) -> anyhow::Result<ExitCode> {
    let target = import.http.client(cx).await?;
    let there: Keys = send(&target, Request::new(Method::GET, "/v1/etcd/keys?limit=1".into())).await?;
    if there.count > 0 {
        bail!(
            "the cluster has {} keys of etcd already. If they are from an earlier attempt, {START_AGAIN}",
            there.count
        );
    }
    let mut source = connect(cx, &import).await?;
    let (revision, count) = status(&mut source).await?;
    let bar = if cx.watched { ProgressBar::new(count) } else { ProgressBar::hidden() };
    let mut copier =
        Copier { source, target, revision, batch: api::Import::default(), bytes: 0, leases: BTreeMap::new() };
    let incomplete = || format!("the copy is not complete. If a part has arrived, {START_AGAIN}");
    let copied = copier.copy(&bar).await.with_context(incomplete)?;
    bar.finish_and_clear();
    // Clients may have seen later revisions of the source.
    copier.revision = status(&mut copier.source).await.with_context(incomplete)?.0;
    let now = copier.flush().await.with_context(incomplete)?;
    let leases = copier.leases.values().flatten().count();
    writeln!(cx.out, "Imported {copied} keys and {leases} leases of revision {revision}. The revision is now {now}")?;
    if copied < count {
        writeln!(cx.err, "{} keys are left out, because their leases have ended meanwhile", count - copied)?;
    }
    if copier.revision > revision {
        let since = copier.revision - revision;
        bail!(
            "the source has had {since} more revisions meanwhile, which the copy lacks. If they matter, stop its clients, {START_AGAIN}"
        );
    }
    Ok(ExitCode::SUCCESS)
}

async fn connect(cx: &Context, import: &Import) -> anyhow::Result<Client> {
    let mut address: Address = import.url.parse().context("the URL of the source")?;
    if !import.url.trim_end_matches('/').ends_with(&format!(":{}", address.port)) {
        bail!("the URL of the source needs its port, as in http://10.0.0.1:2379");
    }
    let (ca_file, cert_file, key_file) =
        (import.etcd_ca_file.clone(), import.etcd_cert.clone(), import.etcd_key.clone());
    let files = Files { ca_file, ca_path: None, cert_file, key_file };
    if address.tls.is_some() {
        address.tls = Some(Arc::new(source::tls(cx, &files).await?));
    } else if files != Files::default() {
        bail!("certificates need a URL that begins with https://");
    }
    let mut source = Client::connect(&cx.world, &address)
        .await
        .context("cannot connect to the source: check its URL, -etcd-ca-file and -etcd-cert")?;
    if let Some(user) = import.etcd_user.clone() {
        let password = (cx.var)("ETCDCTL_PASSWORD").context("-etcd-user needs a password in ETCDCTL_PASSWORD")?;
        source.authenticate(user, password).await?;
    }
    Ok(source)
}

/// A read of all keys from this one on.
fn from(key: Bytes) -> RangeRequest {
    RangeRequest { key, range_end: Bytes::from_static(&[0]), ..RangeRequest::default() }
}

/// The revision of the source, and the number of its keys.
async fn status(source: &mut Client) -> anyhow::Result<(u64, u64)> {
    let request = RangeRequest { count_only: true, ..from(Bytes::from_static(&[0])) };
    let answer: RangeResponse = source.call("KV/Range", &request).await?;
    Ok((
        answer.header.context("the answer of the source has no header")?.revision.try_into()?,
        answer.count.try_into()?,
    ))
}

struct Copier {
    source: Client,
    target: Http,
    revision: u64,
    batch: api::Import,
    /// The size of the batch.
    bytes: usize,
    /// The leases that were asked for, with their TTLs unless they have ended.
    leases: BTreeMap<i64, Option<u64>>,
}

impl Copier {
    /// Returns the number of keys. The last ones stay in the batch.
    ///
    /// A lease begins to run with its first key. So keys with leases come last, those of one lease together, and the
    /// shortest leases at the end.
    async fn copy(&mut self, bar: &ProgressBar) -> anyhow::Result<u64> {
        let (mut next, mut copied) = (Bytes::from_static(&[0]), 0);
        let (least, most, bytes) = limits::ETCD_IMPORT_PAGE;
        let (mut limit, mut leased) = (least, Vec::new());
        loop {
            let request = RangeRequest { limit, revision: self.revision.try_into()?, ..from(next) };
            let page: RangeResponse = self.source.call("KV/Range", &request).await?;
            limit = if page.encoded_len() < bytes { limit * 2 } else { limit / 2 }.clamp(least, most);
            let last = page.kvs.last().filter(|_| page.more).map(|last| [&last.key[..], &[0]].concat());
            for row in page.kvs {
                if row.lease == 0 {
                    copied += u64::from(self.add(row).await?);
                } else {
                    leased.push((Reverse(self.ttl(row.lease).await?), row));
                }
                bar.inc(1);
            }
            let Some(last) = last else { break };
            next = last.into();
        }
        leased.sort_by_key(|(ttl, row)| (*ttl, row.lease));
        for (_, row) in leased {
            copied += u64::from(self.add(row).await?);
        }
        Ok(copied)
    }

    /// `false` if the lease of the key has ended.
    async fn add(&mut self, row: KeyValue) -> anyhow::Result<bool> {
        let size = row.key.len() + row.value.len();
        if self.bytes > 0 && self.bytes + size > limits::ETCD_IMPORT_BYTES
            || self.batch.keys.len() >= limits::ETCD_LISTED_KEYS
        {
            self.flush().await?;
        }
        if row.lease != 0 {
            let Some(ttl) = self.ttl(row.lease).await? else { return Ok(false) };
            // With each batch, because a short lease can end here while the copy runs.
            if self.batch.leases.iter().all(|known| known.id != lease_text(row.lease)) {
                self.batch.leases.push(Lease { id: lease_text(row.lease), ttl });
            }
        }
        self.bytes += size;
        self.batch.keys.push(Entry {
            size: row.value.len(),
            key: row.key.into(),
            value: row.value.into(),
            create_revision: row.create_revision.try_into()?,
            mod_revision: row.mod_revision.try_into()?,
            version: row.version.try_into()?,
            lease: lease_text(row.lease),
        });
        Ok(true)
    }

    async fn ttl(&mut self, id: i64) -> anyhow::Result<Option<u64>> {
        if !self.leases.contains_key(&id) {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            let answer: LeaseTimeToLiveResponse = self.source.call("Lease/LeaseTimeToLive", &request).await?;
            self.leases.insert(id, u64::try_from(answer.granted_ttl).ok().filter(|ttl| *ttl > 0 && answer.ttl >= 0));
        }
        Ok(self.leases[&id])
    }

    /// Sends the batch, and returns the revision of the cluster.
    async fn flush(&mut self) -> anyhow::Result<u64> {
        let batch = api::Import { revision: self.revision, ..std::mem::take(&mut self.batch) };
        self.bytes = 0;
        let request = Request::new(Method::PUT, "/v1/etcd/import".into());
        send(&self.target, Request { body: serde_json::to_vec(&batch)?.into(), ..request }).await
    }
}
