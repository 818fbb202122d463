//! `quorate zookeeper import`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use quorate_state::state::migration::MigrationProtocol;
use quorate_state::state::zookeeper::path;
use quorate_world::tls::Files;

use super::context::CliContext;
use super::migration::{self, ImportFlags, SourceEndpoint, SourceLogin, ZooKeeperSource};
use crate::client::address::Address;

#[derive(Subcommand)]
pub enum ZooKeeperSubcommand {
    /// Copies the znodes of a running ZooKeeper into this cluster
    ///
    /// The znodes keep their Stats, ACLs and sequence numbers, and this cluster continues at a higher zxid than
    /// ZooKeeper's. Ephemeral znodes are skipped. Container and TTL znodes become persistent. With -follow, ZooKeeper's
    /// clients can keep running until -cutover. Without -follow, stop the clients first.
    Import(ZooKeeperImportArgs),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate zookeeper import 10.0.0.1:2181\n  \
    quorate zookeeper import -follow zk1,zk2,zk3/kafka\n  \
    quorate zookeeper import -cutover zk1,zk2,zk3/kafka\n  \
    ZOOKEEPER_DIGEST=super:… quorate zookeeper import 10.0.0.1:2181\n  \
    quorate zookeeper import -zookeeper-ca-file=ca.crt -zookeeper-cert=client.crt -zookeeper-key=client.key zk1:2281\n\n\
    Set ZOOKEEPER_DIGEST or ZOOKEEPER_SASL to the USER:PASSWORD of a user who may read all znodes and their ACLs.")]
pub struct ZooKeeperImportArgs {
    /// A file with the CA certificates that verify ZooKeeper; enables TLS
    #[arg(long, value_name = "FILE")]
    zookeeper_ca_file: Option<PathBuf>,
    /// A client certificate for connecting to the source cluster
    #[arg(long, value_name = "FILE")]
    zookeeper_cert: Option<PathBuf>,
    /// The private key of -zookeeper-cert
    #[arg(long, value_name = "FILE")]
    zookeeper_key: Option<PathBuf>,
    /// ZooKeeper's connect string, as HOST[:PORT],…[/PATH]. With a path, only that subtree is copied
    host: String,
    #[command(flatten)]
    flags: ImportFlags,
}

pub async fn run(
    cx: &mut CliContext,
    ZooKeeperSubcommand::Import(import): ZooKeeperSubcommand,
) -> anyhow::Result<ExitCode> {
    let files = Files {
        ca_file: import.zookeeper_ca_file,
        ca_path: None,
        cert_file: import.zookeeper_cert,
        key_file: import.zookeeper_key,
    };
    let tls = if files == Files::default() { None } else { Some(migration::tls(cx, &files).await?) };
    let (hosts, root) = import.host.find('/').map_or((&*import.host, path::ROOT), |slash| import.host.split_at(slash));
    let scope = import.flags.scope(MigrationProtocol::ZooKeeper, root)?;
    let mut addresses = Vec::new();
    for host in hosts.split(',') {
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let address: Address =
            format!("{host}{}", if has_port { "" } else { ":2181" }).parse().context("the source")?;
        addresses.push(Address { tls: tls.clone(), ..address });
    }
    let mut logins = Vec::new();
    if let Some(login) = (cx.var)("ZOOKEEPER_SASL") {
        let (user, password) = login.split_once(':').context("ZOOKEEPER_SASL must be USER:PASSWORD")?;
        logins.push(SourceLogin::Password { user: user.into(), password: password.into() });
    }
    logins.extend((cx.var)("ZOOKEEPER_DIGEST").map(SourceLogin::Digest));
    let endpoint = SourceEndpoint { addresses, has_certificate: files.cert_file.is_some(), logins, scope };
    migration::run::<ZooKeeperSource>(cx, &import.flags, &endpoint).await
}
