//! `quorate snapshot open`: serves a backup read-only, and says how to reach it.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use quorate_agent::config::ZooKeeperUser;
use quorate_base::secret::Secret;
use quorate_node::node::{Node, start_read_only};
use serde::Serialize;

use super::BackupFileArgs;
use crate::cli::context::CliContext;
use crate::world::real::Signals;

/// Serves a backup read-only, in the protocols of Consul, etcd and ZooKeeper
///
/// The command prints three addresses and a token, and runs until it is stopped. It shows the data as it was, and
/// lets nothing expire. The file can also be a Consul snapshot.
///
/// This is the safe way to try a backup. The process reads no configuration, contacts nobody, and keeps everything in
/// memory. It listens on random loopback ports, refuses every write, and accepts only the token that it prints.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate snapshot open backup.snap\n  \
    quorate snapshot open -identity=key.txt backup.snap.age\n  \
    quorate snapshot open -format=json backup.snap")]
pub struct SnapshotOpenArgs {
    /// Also show etcd's leased keys and ephemeral znodes. Do not copy them: they would stay for ever, and block their locks
    #[arg(long)]
    ephemeral: bool,
    #[command(flatten)]
    source: BackupFileArgs,
}

/// What a client needs. Each address is `HOST:PORT`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct OpenedBackup {
    http: SocketAddr,
    etcd: SocketAddr,
    zoo_keeper: SocketAddr,
    token: String,
    revision: u64,
}

pub async fn run(cx: &mut CliContext, open: SnapshotOpenArgs) -> anyhow::Result<ExitCode> {
    let mut backup = open.source.load(cx).await?;
    if let Some(report) = &backup.report {
        write!(cx.err, "{report}")?;
    }
    let left_out = if open.ephemeral { 0 } else { backup.archive.state.remove_ephemeral_keys() };
    if left_out > 0 {
        writeln!(cx.err, "Leased keys and ephemeral znodes are left out: {left_out}. -ephemeral shows them.")?;
    }
    let (revision, token) = (backup.archive.meta.quorate.revision, cx.world.entropy.uuid().to_string());
    // Before the addresses are printed, because a script may stop the command right afterwards.
    let mut signals = Signals::new().context("cannot listen for signals")?;
    let mut node = start_read_only(&cx.world, Box::new(backup.archive.state), Secret(token.clone())).await?;
    let outcome = serve(cx, &mut node, &mut signals, (token, revision)).await;
    node.shutdown().await;
    outcome.map(|()| ExitCode::SUCCESS)
}

/// Says how to reach the node, and waits until a signal comes or the node fails.
async fn serve(
    cx: &mut CliContext,
    node: &mut Node,
    signals: &mut Signals,
    (token, revision): (String, u64),
) -> anyhow::Result<()> {
    // ZooKeeper's port turns clients away until the server has elected itself.
    node.store().context("the node is no server")?.raft().linearizable().await?;
    let first = |addrs: &[SocketAddr]| addrs.first().copied().context("a port has not opened");
    let opened = OpenedBackup {
        http: first(node.http_addrs())?,
        etcd: first(node.etcd_addrs())?,
        zoo_keeper: first(node.zookeeper_addrs())?,
        token,
        revision,
    };
    cx.print(&opened, |out| opened.print(out))?;
    cx.out.flush()?;
    tokio::select! {
        _ = signals.next() => Ok(()),
        error = node.stopped() => Err(error).context("the server of the backup has failed"),
    }
}

impl OpenedBackup {
    /// No line passes the token as an argument of a program, where the list of processes would show it.
    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let OpenedBackup { http, etcd, zoo_keeper, token, revision } = self;
        let user = ZooKeeperUser::RESERVED_NAME;
        writeln!(
            out,
            "\
The backup of revision {revision} is open, read-only. Press Ctrl-C to close it.

HTTP       {http}    (web UI: http://{http}/ui/)
etcd       {etcd}
ZooKeeper  {zoo_keeper}
Token      {token}

Paste into another shell, for quorate and consul:
  unset QUORATE_CONTEXT QUORATE_HTTP_ADDR CONSUL_HTTP_TOKEN_FILE CONSUL_HTTP_SSL
  export CONSUL_HTTP_ADDR=http://{http} CONSUL_HTTP_TOKEN={token}
  quorate kv get -keys /

For etcdctl:
  unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_PASSWORD
  export ETCDCTL_ENDPOINTS=http://{etcd} ETCDCTL_USER={user}:{token}
  etcdctl get --prefix --keys-only ''

For ZooKeeper's shell:
  zkCli.sh -server {zoo_keeper}
  addauth digest {user}:{token}
  ls /"
        )
    }
}
