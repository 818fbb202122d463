//! Which cluster versions the servers support.

use futures_util::future::join_all;

use super::{ReadOptions, Server, Store};
use crate::error::{Error, Result};
use crate::leader::authority::make_root;
use crate::secret::Secret;
use crate::state::{Command, Root, State};

impl Store {
    pub fn activity(&self) -> &crate::raft::Activity {
        self.inner.raft.activity()
    }

    /// The root certificate with its private key. Creates both if the cluster has none that can sign.
    ///
    /// # Errors
    /// As [`Store::write`].
    pub async fn signing_root(&self) -> Result<(Root, Secret)> {
        let find = |state: &State| state.authority().signer().map(|(root, key)| (root.clone(), key.clone()));
        if let Some(found) = self.here(find) {
            return Ok(found);
        }
        let (root, key) = make_root(self.world())?;
        self.write(None, Command::InstallRoot { root: root.into(), key }).await?;
        let found = self.glance(&ReadOptions::default(), find).await?.value.flatten();
        found.ok_or_else(|| Error::Retry("the root certificate is not stored yet".into()))
    }

    /// The servers, ordered by name, each with the newest cluster version that it supports if it answers.
    pub async fn supported_versions(&self) -> Vec<(Server, Option<u8>)> {
        let raft = &self.inner.raft;
        let mut servers = raft.servers(true).await.unwrap_or_default();
        servers.sort_by(|a, b| a.member.name.cmp(&b.member.name));
        let versions = join_all(servers.iter().map(|server| raft.supported_version(server.id, &server.member))).await;
        servers.into_iter().zip(versions.into_iter().map(Result::ok)).collect()
    }
}
