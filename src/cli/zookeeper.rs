//! `quorate zookeeper import`.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use http::Method;
use indicatif::ProgressBar;

use super::context::Context;
use super::http_flags::HttpFlags;
use super::source::{self, send};
use crate::api::zookeeper::{self as api, Listing, Node};
use crate::client::address::Address;
use crate::client::http::{Http, Request};
use crate::limits;
use crate::state::zookeeper::{Code, Identity, Stat, path};
use crate::tls::Files;
use crate::world::World;
use quorate_node::zookeeper::client::{Client, Reply};
use quorate_node::zookeeper::wire::{Hello, Reader, Writer, opcode};

#[derive(Subcommand)]
pub enum ZooKeeper {
    /// Copies all nodes of a running ZooKeeper into this cluster
    ///
    /// The nodes keep their Stats, access lists and sequence numbers, and the zxid goes on above that of the source.
    /// Ephemeral nodes are left out. Containers and nodes with a TTL become persistent. Stop all clients of the source
    /// first: nothing is copied if a node changes meanwhile. This cluster must have no nodes yet.
    Import(Import),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate zookeeper import 10.0.0.1:2181\n  \
    ZOOKEEPER_DIGEST=super:… quorate zookeeper import 10.0.0.1:2181\n  \
    quorate zookeeper import -zookeeper-ca-file=ca.crt -zookeeper-cert=client.crt -zookeeper-key=client.key zk1:2281\n\n\
    ZOOKEEPER_DIGEST has the user and the password of the source's superuser.")]
pub struct Import {
    /// A file with the authorities of the source. It turns TLS on
    #[arg(long, value_name = "FILE")]
    zookeeper_ca_file: Option<PathBuf>,
    /// A certificate for the source
    #[arg(long, value_name = "FILE")]
    zookeeper_cert: Option<PathBuf>,
    /// The key of -zookeeper-cert
    #[arg(long, value_name = "FILE")]
    zookeeper_key: Option<PathBuf>,
    /// One server of the source, as HOST or HOST:PORT
    host: String,
    #[command(flatten)]
    http: HttpFlags,
}

const START_AGAIN: &str = "delete the copy with deleteall of zkCli at quorate's port, and import again";
const CHANGED: &str = "has changed meanwhile. Nothing was copied: stop the clients of the source, wait until their \
                       sessions have ended, and import again";

pub async fn run(cx: &mut Context, ZooKeeper::Import(import): ZooKeeper) -> anyhow::Result<ExitCode> {
    let target = import.http.client(cx).await?;
    let root: Listing = send(&target, Request::new(Method::GET, "/v1/zookeeper/nodes?limit=2".into())).await?;
    if root.children.iter().any(|name| name != "zookeeper") {
        bail!("the cluster has nodes of ZooKeeper already. If they are from an earlier attempt, {START_AGAIN}");
    }
    let mut source = Source::connect(cx, &import).await?;
    let bar = if cx.watched { ProgressBar::no_length() } else { ProgressBar::hidden() };
    let all = source.read_all(&bar).await?;
    source.verify(&all, &bar).await?;
    let zxid = source.close().await;

    let (lasting, ephemeral): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, stat)| stat.ephemeral_owner == 0);
    let (system, own): (Vec<_>, Vec<_>) =
        lasting.into_iter().map(|(node, _)| node).partition(|node| path::SYSTEM[1..].contains(&&*node.path));
    let is_open = |node: &Node| node.acl.iter().any(|grant| grant.scheme == "world" && grant.permissions == 31);
    for node in system.iter().filter(|node| node.path != path::CONFIG && !is_open(node)) {
        writeln!(cx.err, "Warning: the access list of {} is left out. Set it again with setAcl", node.path)?;
    }
    let (quotas, nodes): (Vec<_>, Vec<_>) =
        own.into_iter().partition(|node| node.path.starts_with(&path::join(path::QUOTA, "")));
    if !quotas.is_empty() {
        writeln!(
            cx.err,
            "Warning: the quotas below {} are left out. Only the whole cluster has one here",
            path::QUOTA
        )?;
    }
    let unusable = |node: &&Node| {
        node.acl
            .iter()
            .any(|grant| !["world", Identity::IP, Identity::DIGEST, Identity::X509].contains(&&*grant.scheme))
    };
    if let Some(first) = nodes.iter().find(unusable) {
        let count = nodes.iter().filter(unusable).count();
        writeln!(
            cx.err,
            "Warning: {count} nodes, such as {:?}, have an access list with sasl or another scheme that no client can use \
             here. Change them with setAcl, with a token that has acl = \"write\"",
            first.path
        )?;
    }
    let count = nodes.len() - 1;
    let now = upload(&target, zxid, nodes, &bar)
        .await
        .with_context(|| format!("the copy is not complete. If a part has arrived, {START_AGAIN}"))?;
    bar.finish_and_clear();
    writeln!(cx.out, "Imported {count} nodes of zxid {zxid:#x}. The zxid is now {now:#x}")?;
    if !ephemeral.is_empty() {
        writeln!(cx.err, "{} ephemeral nodes are left out. The source still has clients", ephemeral.len())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the zxid of the cluster.
async fn upload(target: &Http, zxid: u64, nodes: Vec<Node>, bar: &ProgressBar) -> anyhow::Result<u64> {
    let size = |node: &Node| {
        node.path.len() + node.value.len() + node.acl.iter().map(|grant| 64 + grant.id.len()).sum::<usize>()
    };
    bar.reset();
    bar.set_length(nodes.len() as u64);
    let (mut nodes, mut now) = (nodes.into_iter().peekable(), 0);
    while let Some(first) = nodes.next() {
        let (mut bytes, mut batch) = (size(&first), api::Import { zxid, nodes: vec![first] });
        while batch.nodes.len() < limits::ZOOKEEPER_LISTED_NODES
            && let Some(node) = nodes.next_if(|node| bytes + size(node) <= limits::ETCD_IMPORT_BYTES)
        {
            bytes += size(&node);
            batch.nodes.push(node);
        }
        let request = Request::new(Method::PUT, "/v1/zookeeper/import".into());
        now = send(target, Request { body: serde_json::to_vec(&batch)?.into(), ..request }).await?;
        bar.inc(batch.nodes.len() as u64);
    }
    Ok(now)
}

/// The ZooKeeper that is copied.
struct Source {
    world: World,
    client: Client,
    xid: i32,
    /// The newest one in its replies.
    zxid: u64,
}

impl Source {
    async fn connect(cx: &Context, import: &Import) -> anyhow::Result<Source> {
        let (ca_file, cert_file, key_file) =
            (import.zookeeper_ca_file.clone(), import.zookeeper_cert.clone(), import.zookeeper_key.clone());
        let (files, host) = (Files { ca_file, ca_path: None, cert_file, key_file }, &import.host);
        if host.contains([',', '/']) {
            bail!("name one server of the source, without a path, as in 10.0.0.1:2181");
        }
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let mut address: Address =
            format!("{host}{}", if has_port { "" } else { ":2181" }).parse().context("the source")?;
        if files != Files::default() {
            address.tls = Some(Arc::new(source::tls(cx, &files).await?));
        }
        let hello = Hello { timeout: 30_000, password: vec![0; 16], has_read_only: true, ..Hello::default() };
        let connecting =
            async { Client::connect(quorate_node::dial(&cx.world, &address, None).await?, 0, &hello).await };
        let connected = cx.world.timeout(limits::ZOOKEEPER_IMPORT_TIMEOUT, connecting).await;
        let (client, _) = connected
            .unwrap_or_else(|| Err(std::io::ErrorKind::TimedOut.into()))
            .with_context(|| format!("cannot connect to {address}: is it the client port of a ZooKeeper with a quorum, and TLS on at both ends or none?"))?;
        let mut source = Source { world: cx.world.clone(), client, xid: 0, zxid: 0 };
        if let Some(digest) = (cx.var)("ZOOKEEPER_DIGEST") {
            source.queue(opcode::AUTH, |out| out.int(0).bytes(Identity::DIGEST).bytes(digest));
            source.receive("ZOOKEEPER_DIGEST").await?;
        }
        source.sync().await?;
        Ok(source)
    }

    fn queue(&mut self, opcode: i32, fields: impl FnOnce(&mut Writer) -> &mut Writer) {
        self.xid += 1;
        self.client.queue(self.xid, opcode, fields);
    }

    /// The next reply, which is about `path`.
    async fn receive(&mut self, path: &str) -> anyhow::Result<Reply> {
        let exchange = async {
            self.client.flush().await?;
            self.client.receive().await
        };
        let reply = self.world.timeout(limits::ZOOKEEPER_IMPORT_TIMEOUT, exchange).await;
        let reply = reply.context("the source does not answer")?.context("the connection to the source has failed")?;
        self.zxid = self.zxid.max(reply.zxid);
        match reply.error {
            0 => Ok(reply),
            code if code == Code::NoNode as i32 => bail!("{path:?} {CHANGED}"),
            code if code == Code::NoAuth as i32 => {
                bail!("the source refuses to show {path:?}. Set ZOOKEEPER_DIGEST to the user:password of its superuser")
            }
            code => bail!("the source answers error {code} for {path:?}"),
        }
    }

    /// A follower can be behind.
    async fn sync(&mut self) -> anyhow::Result<()> {
        self.queue(opcode::SYNC, |out| out.bytes(path::ROOT));
        self.receive(path::ROOT).await.map(drop)
    }

    /// All nodes, each after its parent.
    async fn read_all(&mut self, bar: &ProgressBar) -> anyhow::Result<Vec<(Node, Stat)>> {
        let (mut all, mut unread) = (Vec::new(), VecDeque::from([path::ROOT.to_owned()]));
        while !unread.is_empty() {
            let paths = Vec::from_iter(unread.drain(..unread.len().min(limits::ZOOKEEPER_IMPORT_WINDOW)));
            for path in &paths {
                self.queue(opcode::GET_DATA, |out| out.bytes(path).flag(false));
                self.queue(opcode::GET_ACL, |out| out.bytes(path));
                self.queue(opcode::GET_CHILDREN, |out| out.bytes(path).flag(false));
            }
            for path in paths {
                let (data, acl, children) =
                    (self.receive(&path).await?, self.receive(&path).await?, self.receive(&path).await?);
                let mut fields = data.fields();
                let (data, stat) = (fields.buffer()?, fields.stat()?);
                let (acl, names) = (acl.fields().acl()?, children.fields().list(Reader::text)?);
                if acl
                    .grants()
                    .iter()
                    .any(|grant| grant.identity.scheme == Identity::DIGEST && grant.identity.id.ends_with(":x"))
                {
                    bail!(
                        "the source hides the access list of {path:?}. Set ZOOKEEPER_DIGEST to the user:password of its superuser"
                    );
                }
                if !path::is_valid(&path) || data.is_some_and(|data| data.len() > limits::ZOOKEEPER_IMPORT_DATA) {
                    bail!("the path or the data of {path:.200?} is too large. Nothing was copied");
                }
                unread.extend(names.iter().map(|name| path::join(&path, name)));
                all.push((stat.describe(&path, data, &acl), stat));
            }
            bar.set_length((all.len() + unread.len()) as u64);
            bar.set_position(all.len() as u64);
        }
        Ok(all)
    }

    /// If each Stat is still the same, the nodes are those of one moment.
    async fn verify(&mut self, all: &[(Node, Stat)], bar: &ProgressBar) -> anyhow::Result<()> {
        self.sync().await?;
        bar.reset();
        for window in all.chunks(limits::ZOOKEEPER_IMPORT_WINDOW) {
            window.iter().for_each(|(node, _)| self.queue(opcode::EXISTS, |out| out.bytes(&node.path).flag(false)));
            for (node, stat) in window {
                if self.receive(&node.path).await?.fields().stat() != Ok(*stat) {
                    bail!("{:?} {CHANGED}", node.path);
                }
            }
            bar.inc(window.len() as u64);
        }
        Ok(())
    }

    /// Returns the newest zxid.
    async fn close(mut self) -> u64 {
        self.queue(opcode::CLOSE_SESSION, |out| out);
        // Otherwise the session expires.
        let _ = self.receive(path::ROOT).await;
        self.zxid
    }
}
