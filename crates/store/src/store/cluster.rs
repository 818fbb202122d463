//! Which cluster versions the servers support, and where their settings differ.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use super::{RaftServerInfo, Store};
use crate::api::cluster::SettingConflict;
use crate::limits;
use crate::state::{AclMode, State};

/// Stands among the names of servers for what the cluster has stored.
const CLUSTER: &str = "(cluster)";

impl Store {
    pub fn activity(&self) -> &crate::raft::RaftActivityCounters {
        self.inner.raft.activity()
    }

    /// The settings in which the servers differ from each other, or from a fact of the cluster, and clocks that are wrong.
    pub fn setting_conflicts(&self) -> Vec<SettingConflict> {
        let (time, profiles) = (self.inner.raft.time().0, self.inner.raft.profiles());
        // By setting, and then by the name of the server.
        let mut values: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
        let mut note = |setting: &str, server: &str, value: String| {
            values.entry(setting.into()).or_default().insert(server.into(), value);
        };
        for (server, clock, settings) in profiles {
            let offset = Duration::from_millis(clock.0.abs_diff(time));
            // Rounded to whole minutes, so that the text stays the same from one call to the next.
            let minutes = (offset + Duration::from_secs(30)).as_secs() / 60;
            let direction = if clock.0 > time { "ahead" } else { "behind" };
            note(
                "clock",
                &server,
                if offset < limits::CLOCK_WARNING { "right".into() } else { format!("{minutes}m {direction}") },
            );
            settings.into_iter().for_each(|(setting, value)| note(&setting, &server, value));
        }
        if let mode @ (AclMode::Allow | AclMode::Deny) = self.read_local(State::acl_mode) {
            note("acl.enabled", CLUSTER, true.to_string());
            note("acl.default_policy", CLUSTER, mode.to_string());
        }
        // Keep the settings that have at least two different values.
        values.retain(|_, values| values.values().min() != values.values().max());
        values.into_iter().map(|(setting, values)| SettingConflict::new(setting, values)).collect()
    }

    /// The servers that have responded lately, and whose configuration requests stricter access control than this.
    pub async fn servers_stricter_than(&self, mode: AclMode) -> Vec<String> {
        self.inner.raft.compare_servers().await;
        let profiles = self.inner.raft.profiles().into_iter();
        let stricter = profiles.filter(|(_, _, settings)| crate::raft::acl_mode(settings) > Some(mode));
        stricter.map(|(name, ..)| name).collect()
    }

    /// The servers, ordered by name, each with the newest cluster version that it supports if it responds.
    pub async fn supported_versions(&self) -> Vec<(RaftServerInfo, Option<u8>)> {
        let raft = &self.inner.raft;
        let mut servers = raft.servers(true).await.unwrap_or_default();
        servers.sort_by(|a, b| a.member.name.cmp(&b.member.name));
        let versions = join_all(servers.iter().map(|server| raft.supported_version(server.id, &server.member))).await;
        servers.into_iter().zip(versions.into_iter().map(Result::ok)).collect()
    }
}
