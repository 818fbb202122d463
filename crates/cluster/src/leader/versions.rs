//! The version of quorate that each server runs.
//!
//! The leader asks the servers from time to time, and registers the responses in the catalog. So every server knows
//! them, also those of a server that is down.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::registrar::SERVICE;
use super::server_responses::ServerResponses;
use crate::raft::{Raft, RaftServerInfo};
use crate::state::Catalog;
use crate::world::Instant;

/// The responses of the servers.
#[derive(Debug, Default)]
pub(super) struct ServerVersions(ServerResponses<Option<String>>);

impl ServerVersions {
    /// Asks the servers that are due.
    pub(super) async fn poll(&mut self, raft: &Raft, servers: &[RaftServerInfo], alive: &BTreeSet<Uuid>, now: Instant) {
        let due = self.0.due(servers.iter().filter(|server| !server.leader), alive, now);
        let responses = if due.is_empty() { Vec::new() } else { raft.versions(&due).await };
        self.0.learn(responses, |id| servers.iter().any(|server| server.id == *id));
    }

    /// The version of a server: its response, or else the one in the catalog.
    pub(super) fn of(&self, server: &RaftServerInfo, catalog: &Catalog) -> Option<String> {
        self.0.of(server.id).cloned().flatten().or_else(|| version(server, catalog).map(String::from))
    }
}

/// The version in the catalog.
pub fn version<'a>(server: &RaftServerInfo, catalog: &'a Catalog) -> Option<&'a str> {
    let name = &server.member.name;
    // If two servers have the same name, only one of them is registered.
    catalog.node(name).filter(|row| row.node.id == Some(server.id))?;
    catalog.service(name, SERVICE)?.service.meta.get("version").map(String::as_str)
}
