//! Which cluster versions the servers support.

use futures_util::future::join_all;

use super::{Server, Store};

impl Store {
    pub fn activity(&self) -> &crate::raft::Activity {
        self.inner.raft.activity()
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
