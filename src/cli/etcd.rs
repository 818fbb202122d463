//! `quorate etcd import`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use quorate_state::state::migration::MigrationProtocol;
use quorate_world::tls::Files;

use super::context::CliContext;
use super::migration::{self, EtcdSource, ImportFlags, SourceEndpoint, SourceLogin};
use crate::client::address::Address;

#[derive(Subcommand)]
pub enum EtcdSubcommand {
    /// Copies the keys of a running etcd into this cluster
    ///
    /// The keys keep their revisions, versions and leases. With -follow, etcd's clients can keep running until
    /// -cutover. Without -follow, first stop all clients that write. After the import, each lease restarts with its
    /// full TTL, and this cluster continues at a higher revision than etcd's, so clients list their keys again.
    Import(EtcdImportArgs),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate etcd import http://10.0.0.1:2379\n  \
    quorate etcd import -follow -prefix=/registry/ http://10.0.0.1:2379,http://10.0.0.2:2379\n  \
    quorate etcd import -cutover -prefix=/registry/ http://10.0.0.1:2379\n  \
    quorate etcd import -etcd-ca-file=ca.crt -etcd-cert=c.crt -etcd-key=c.key https://10.0.0.1:2379\n  \
    ETCDCTL_PASSWORD=… quorate etcd import -etcd-user=root http://10.0.0.1:2379")]
pub struct EtcdImportArgs {
    /// A file with the CA certificates that verify etcd [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    etcd_ca_file: Option<PathBuf>,
    /// A client certificate for connecting to the source cluster
    #[arg(long, value_name = "FILE")]
    etcd_cert: Option<PathBuf>,
    /// The private key of -etcd-cert
    #[arg(long, value_name = "FILE")]
    etcd_key: Option<PathBuf>,
    /// The etcd user to log in as. Set the password in ETCDCTL_PASSWORD
    #[arg(long, value_name = "NAME")]
    etcd_user: Option<String>,
    /// Only the keys with this prefix
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    /// The client URLs of the source etcd cluster, separated by commas
    url: String,
    #[command(flatten)]
    flags: ImportFlags,
}

pub async fn run(cx: &mut CliContext, EtcdSubcommand::Import(import): EtcdSubcommand) -> anyhow::Result<ExitCode> {
    let files =
        Files { ca_file: import.etcd_ca_file, ca_path: None, cert_file: import.etcd_cert, key_file: import.etcd_key };
    let mut addresses = Vec::new();
    for url in import.url.split(',') {
        let mut address: Address = url.parse().context("the URL of the source")?;
        if !url.trim_end_matches('/').ends_with(&format!(":{}", address.port)) {
            bail!("the URL of the source needs its port, as in http://10.0.0.1:2379");
        }
        if address.tls.is_some() {
            address.tls = Some(migration::tls(cx, &files).await?);
        } else if files != Files::default() {
            bail!("certificates need a URL that begins with https://");
        }
        addresses.push(address);
    }
    let mut logins = Vec::new();
    if let Some(user) = import.etcd_user {
        let password = (cx.var)("ETCDCTL_PASSWORD").context("-etcd-user needs a password in ETCDCTL_PASSWORD")?;
        logins.push(SourceLogin::Password { user, password });
    }
    let scope = import.flags.scope(MigrationProtocol::Etcd, &import.prefix.unwrap_or_default())?;
    let endpoint = SourceEndpoint { addresses, has_certificate: files.cert_file.is_some(), logins, scope };
    migration::run::<EtcdSource>(cx, &import.flags, &endpoint).await
}
