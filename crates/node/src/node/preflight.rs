//! Runs those checks of the start that depend on the host. It changes no file, and opens none of the node's ports.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::SocketAddr;

use futures_util::future::BoxFuture;

use super::{address, certificate_files, data, protection, require_gossip, server};
use crate::config::Config;
use crate::config::enrollment::in_place::is_in_place;
use crate::error::Error;
use crate::world::World;

/// What would stop a node with this configuration from starting on this host.
pub fn preflight<'a>(world: &'a World, config: &'a Config) -> BoxFuture<'a, Vec<Error>> {
    Box::pin(async move {
        let mut errors = Vec::from_iter(require_gossip(config).err());
        errors.extend(address::check(world, config).await.err());
        errors.extend(foreign_addresses(world, config).await);
        errors.extend(data::check(world, config).await.err());
        // A managed host gets its certificates at the start.
        if config.managed.as_deref().is_none_or(is_in_place) {
            errors.extend(unusable_certificates(world, config).await);
        }
        errors
    })
}

/// Whether a start has failed with an error that only another configuration cures. A port, a disk, a file or a server can
/// come back by itself, so their errors do not count.
pub fn is_mistake<'a>(world: &'a World, config: &'a Config, error: &'a Error) -> BoxFuture<'a, bool> {
    Box::pin(async move {
        let checks = [
            super::check(config),
            require_gossip(config),
            address::check_first_choice(world, config).await,
            protection::check_exposure(world, config).await.unwrap_or(Ok(())),
        ];
        checks.iter().any(|check| check.as_ref().err() == Some(error))
    })
}

async fn unusable_certificates(world: &World, config: &Config) -> Vec<Error> {
    let mut errors = Vec::from_iter(protection::check(world, config).await.err());
    let mut all = vec![config.tls.internal_rpc.files(), config.tls.https.files()];
    // An agent starts without the certificates of its port for gRPC.
    let needed = certificate_files::of_protocols(config).into_iter().filter(|(port, _)| *port != "grpc_tls");
    all.extend(needed.map(|(_, certificates)| certificates.files()));
    for files in all {
        let error = files.read(world).await.err().filter(|error| !errors.contains(error));
        errors.extend(error);
    }
    errors
}

/// An error for each configured IP address that this machine does not have. It tries a free port of each, because the
/// running agent has the configured ones.
async fn foreign_addresses(world: &World, config: &Config) -> Vec<Error> {
    let addrs =
        [config.http_addrs(), config.https_addrs(), config.dns_addrs(), config.etcd_addrs(), config.zookeeper_addrs()];
    let ips = BTreeSet::from_iter(addrs.concat().iter().map(SocketAddr::ip).chain([server::listen(config)]));
    let mut errors = Vec::new();
    for ip in ips {
        if let Err(error) = world.net.bind(SocketAddr::new(ip, 0)).await
            && error.kind() == ErrorKind::AddrNotAvailable
        {
            errors.push(Error::io(format!("cannot listen on {ip}"), &error));
        }
    }
    errors
}
