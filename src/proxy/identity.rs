//! The certificate of the proxy's service, and the roots that it trusts. New connections use the newest of both,
//! and open ones end when the roots are revoked.

use std::io;

use quorate_world::tls::mesh::{MeshTls, ServiceId};
use tokio::sync::watch::{Receiver, Sender};

use super::watch::{self, changed, newest};
use crate::api::ca::{Leaf, Roots};
use crate::client::http::Http;
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::world::World;

#[derive(Clone)]
pub(super) struct MeshIdentity {
    pub tls: MeshTls,
    pub datacenter: String,
    /// The ids of the trusted roots.
    roots: Vec<String>,
    revocations: u64,
}

impl MeshIdentity {
    fn new(world: &World, roots: &Roots, leaf: &Leaf) -> Result<MeshIdentity> {
        let id = ServiceId::parse(&leaf.service_uri);
        let id = id.ok_or_else(|| Error::Operator(format!("{:?} is not the name of a service", leaf.service_uri)))?;
        let trusted = Vec::from_iter(roots.roots.iter().map(|root| &*root.root_cert));
        let tls = MeshTls::new(world, &roots.trust_domain, &trusted, (&leaf.cert_pem, &leaf.private_key_pem.0))?;
        let ids = roots.roots.iter().map(|root| root.id.clone()).collect();
        Ok(MeshIdentity { tls, datacenter: id.datacenter, roots: ids, revocations: roots.revocations })
    }
}

/// Ends when roots are revoked, or when all trusted ones have gone at once, as after the restore of another cluster's
/// backup. An ordinary rotation keeps the old root for a while.
pub(super) fn revocation(identity: &Receiver<MeshIdentity>) -> impl Future<Output = io::Result<()>> + use<> {
    let mut identity = identity.clone();
    let mut trusted = identity.borrow_and_update().roots.clone();
    let revocations = identity.borrow().revocations;
    async move {
        while identity.changed().await.is_ok() {
            let former = std::mem::replace(&mut trusted, identity.borrow_and_update().roots.clone());
            if identity.borrow().revocations != revocations || !former.iter().any(|root| trusted.contains(root)) {
                tracing::warn!("a connection is closed, because its root certificate is revoked");
                return Ok(());
            }
        }
        std::future::pending().await
    }
}

/// Returns as soon as the agent has given a certificate.
///
/// # Errors
/// The agent refuses the request, so that waiting is of no use.
pub(super) async fn follow(client: &Http, service: &str) -> Result<Receiver<MeshIdentity>> {
    let (world, path) = (client.world().clone(), Path::named("/v1/agent/connect/ca/leaf/", service));
    if let Err(error @ Error::Request(_)) = watch::get::<Leaf>(client, path.clone()).await {
        return Err(error);
    }
    let mut leaf = watch::follow(client, path, watch::json::<Leaf>);
    let first_leaf = newest(&mut leaf).await;
    // After the certificate, so that the roots have the one that has signed it.
    let mut roots = watch::follow(client, Path::new("/v1/agent/connect/ca/roots".into()), watch::json::<Roots>);
    let sender = Sender::new(MeshIdentity::new(&world, &newest(&mut roots).await, &first_leaf)?);
    let receiver = sender.subscribe();
    world.clone().spawn(async move {
        loop {
            tokio::select! {
                () = sender.closed() => return,
                () = changed(&mut roots) => {}
                () = changed(&mut leaf) => {}
            }
            let (roots, leaf) = (newest(&mut roots).await, newest(&mut leaf).await);
            match MeshIdentity::new(&world, &roots, &leaf) {
                Ok(identity) => {
                    tracing::info!(
                        serial = leaf.serial_number,
                        root = roots.active_root_id,
                        "the certificates have changed"
                    );
                    sender.send_replace(identity);
                }
                Err(error) => tracing::error!(%error, "the proxy keeps its old certificates"),
            }
        }
    });
    Ok(receiver)
}
