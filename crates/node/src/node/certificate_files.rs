//! Puts certificate files in use when they change on disk, without a reload of the configuration.
//!
//! It compares their content, because tools replace files in many ways: in place, by renaming, or by moving a link.

use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use super::protection::NodeSecurity;
use crate::agent::Agent;
use crate::config::{Certificates, Config};
use crate::context::ProtocolContext;
use crate::error::Result;
use crate::serve::certificates::prepare_reload;
use crate::tls::Acceptor;
use crate::world::ProblemKind;

/// How often certificate files are reread. A change takes effect once two reads agree.
const CERTIFICATE_POLL: Duration = Duration::from_secs(2);

pub(super) struct CertificateFiles {
    pub context: Arc<ProtocolContext>,
    pub protection: NodeSecurity,
    pub agent: Agent,
    /// Those of the protocols with certificates of their own, by their names in `ports`.
    pub acceptors: Vec<(&'static str, Acceptor)>,
    /// The configuration of the last reload. A reload holds the lock, so older files cannot replace its own.
    pub config: Arc<Mutex<Config>>,
}

/// The certificates that protocols have for themselves, by their names in `ports`.
pub(super) fn of_protocols(config: &Config) -> Vec<(&'static str, &Certificates)> {
    let etcd = config.etcd.as_ref().and_then(|etcd| Some(("etcd", etcd.tls.as_ref()?)));
    let zookeeper = config.zookeeper.as_ref().and_then(|zookeeper| Some(("zookeeper", zookeeper.tls.as_ref()?)));
    let grpc = config.grpc.certificates().map(|certificates| ("grpc_tls", certificates));
    etcd.into_iter().chain(zookeeper).chain(grpc).collect()
}

impl CertificateFiles {
    /// Runs until it is dropped.
    pub async fn watch(self) {
        let world = &self.context.world;
        let mut previous = None;
        // The fingerprint of the files in use. Unknown at first, because a file can have changed since the start read
        // it.
        let mut installed = None;
        loop {
            world.sleep(CERTIFICATE_POLL).await;
            let config = self.config.lock().await;
            let current = self.fingerprint(&config).await;
            // Wait until two reads agree, because a tool may be in the middle of its update: half of a chain is valid
            // too, and a key can come after its certificate.
            let has_settled = std::mem::replace(&mut previous, current) == current;
            if current == installed || current.is_none() {
                world.problems().resolve(ProblemKind::CertificateUnusable, "tls");
            } else if has_settled {
                let outcome = Box::pin(self.install(&config)).await;
                world.problems().observe(ProblemKind::CertificateUnusable, "tls", &outcome);
                if outcome.is_ok() && std::mem::replace(&mut installed, current).is_some() {
                    tracing::info!("certificate files have changed, and new connections use them");
                }
            }
        }
    }

    /// A hash of the content of all certificate files. `None` if there are no files.
    async fn fingerprint(&self, config: &Config) -> Option<u64> {
        let mut all = vec![config.tls.internal_rpc.files(), config.tls.https.files()];
        all.extend(of_protocols(config).into_iter().map(|(_, certificates)| certificates.files()));
        all.retain(|files| *files != Default::default());
        all.dedup();
        let mut hasher = None;
        for files in all {
            files.hash_content(&self.context.machine, hasher.get_or_insert_with(DefaultHasher::new)).await;
        }
        hasher.map(|hasher| hasher.finish())
    }

    /// Reads all certificate files, and puts them in use. Changes nothing unless all of them can be used.
    async fn install(&self, config: &Config) -> Result<()> {
        let renewed = self.protection.read(config).await?;
        let for_checks = self.protection.for_checks(config).await?;
        let mut reloads = Vec::new();
        for (port, wanted) in of_protocols(config) {
            if let Some((_, acceptor)) = self.acceptors.iter().find(|(name, _)| *name == port) {
                reloads.push(prepare_reload(&self.context, Some(acceptor), Some(wanted), port).await?);
            }
        }
        self.protection.renew(renewed)?;
        self.agent.set_certificates(for_checks);
        reloads.into_iter().try_for_each(|reload| reload())
    }
}
