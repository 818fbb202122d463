//! `-init-file`: whether a server without data creates the cluster of its file, or joins it.
//!
//! A tool gives the same file to every machine that replaces the first server. Such a machine must not create a second
//! cluster with the secrets of the first.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use crate::api::time::date;
use crate::config::Config;
use crate::config::enrollment::init_file::InitFile;
use crate::enrollment::names::server_name;
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::rpc::enrollment::exchange::enroll_host;
use crate::tls::enrollment::host::{HostCertificate, HostKey, Proof};
use crate::world::World;

/// Whether this server creates the cluster: only while the file is recent, and no server responds at any address.
///
/// # Errors
/// [`Error::Operator`] if the clock cannot tell the age of the file.
pub(super) async fn creates_cluster(world: &World, config: &Config, file: &InitFile) -> Result<bool> {
    let (now, window) = (world.clock.wall().0, file.window());
    let [today, prepared, end] = [now, file.prepared, window.end].map(|millis| date(millis / 1000));
    if now < window.start {
        return Err(Error::Operator(format!(
            "init_file was prepared at {prepared}, but it is {today} here: set the clock"
        )));
    }
    if now >= window.end {
        tracing::warn!(
            "init_file could create a cluster only until {end}, so this server waits to join one. For a new cluster, \
             prepare a new file"
        );
        return Ok(false);
    }
    let (token, join) = (&file.for_servers, &config.join);
    let name = server_name(&token.datacenter);
    let presented = HostCertificate::new(&HostKey::generate(world), "", &EndorsementChain::default().encode(), true)?;
    // A finished handshake shows that a server runs, so `check` fails it and no request is sent. Any CA counts, because
    // the cluster may have replaced that of the file.
    let has_responded = AtomicBool::new(false);
    let check = |_: &Proof| {
        has_responded.store(true, Relaxed);
        Err(String::new())
    };
    for text in
        token.addresses.iter().chain(&join.retry_join).chain(&join.start_join).filter(|it| !it.starts_with("exec="))
    {
        // Before the first server runs, its name may not resolve.
        for server in world.addresses(text, limits::SERVER_PORT).await.unwrap_or_default() {
            let _ = enroll_host(world, (&presented, (token.fingerprint, &name)), (server, &check), &[]).await;
            if has_responded.load(Relaxed) {
                tracing::info!(%server, "a cluster runs at an address of init_file, so this server tries to join it");
                return Ok(false);
            }
        }
    }
    Ok(true)
}
