//! The settings that all servers must agree on.
//!
//! Access control is a fact of the cluster: each server raises it to what its configuration says, and none falls below
//! it. The other settings stay with each server, so that they can change in a rolling restart. Differences are reported.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::acl::{AccessControl, AgentTokenPurpose, ClusterView};
use crate::api::duration::GoDuration;
use crate::backup::details::is_encrypted;
use crate::config::Config;
use crate::error::Result;
use crate::raft::SharedSettings;
use crate::state::acl::{ANONYMOUS, AclChange};
use crate::state::{AclMode, ClusterChange, Command, State};
use crate::store::{ReadOptions, Store};
use crate::tokens::AgentTokenStore;
use crate::world::ProblemKind;
use crate::world::retry::Retry;

/// How often a server compares its configuration with the cluster's stored settings, and with the other servers.
const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// How often a misconfigured leader tries to transfer leadership.
const SETTINGS_HANDOVER: Duration = Duration::from_secs(5);

/// The settings with which a request can get another response at another server, or from another leader.
pub(super) fn shared(config: &Config) -> SharedSettings {
    let (acl, limits, replication) = (&config.acl, &config.limits, &config.replication);
    let duration = |duration| GoDuration::from(duration).to_string();
    let text = |text: Option<&str>| text.unwrap_or("unset").to_owned();
    let prefixes =
        replication.prefixes.iter().filter_map(|(prefix, source)| Some(format!("{prefix:?} = {}", source.as_ref()?)));
    let primary = config.other_primary.as_deref().or(replication.is_primary.then_some(&config.datacenter));
    let mut settings = vec![
        ("acl.enabled", acl.enabled.to_string()),
        ("audit", config.audit.is_some().to_string()),
        ("connect.enabled", config.mesh.enabled.to_string()),
        (
            "default_intention_policy",
            text(config.mesh.allows_by_default.map(|allows| if allows { "allow" } else { "deny" })),
        ),
        ("default_query_time", duration(config.default_query_time)),
        ("history.bytes", config.history.bytes.to_string()),
        ("history.revisions", config.history.revisions.to_string()),
        ("limits.kv_max_value_size", limits.kv_max_value_size.to_string()),
        ("limits.sessions_per_client", text(limits.sessions_per_client.map(|max| max.to_string()).as_deref())),
        ("limits.txn_max_req_len", limits.txn_max_req_len.to_string()),
        ("max_query_time", duration(config.max_query_time)),
        ("performance.raft_multiplier", config.performance.raft_multiplier.to_string()),
        ("primary_datacenter", text(primary)),
        ("replication.overwrite", replication.overwrite.to_string()),
        ("replication.prefixes", format!("{{{}}}", Vec::from_iter(prefixes).join(", "))),
        ("session_ttl_min", duration(config.session_ttl_min)),
    ];
    if acl.enabled {
        settings.extend([
            ("acl.default_policy", super::access_control(config).configured_mode().to_string()),
            ("acl.down_policy", format!("{:?}", acl.down_policy).to_lowercase()),
            ("acl.enable_key_list_policy", acl.key_lists.to_string()),
            ("acl.enable_token_replication", replication.tokens.to_string()),
            ("acl.token_ttl", duration(acl.token_ttl)),
            ("acl.tokens.replication", text(acl.tokens.contains_key(&AgentTokenPurpose::Replication).then_some("set"))),
        ]);
    }
    // One plain backup gives away what the others encrypt. The keys themselves may differ.
    if let Some(schedule) = &config.backup {
        settings.push(("backup.recipients", text(is_encrypted(schedule).then_some("set"))));
    }
    settings.into_iter().map(|(key, value)| (key.into(), value)).collect()
}

struct ClusterSettingsCheck {
    store: Store,
    has_caught_up: Arc<AtomicBool>,
    secondary: Option<Arc<AgentTokenStore>>,
}

impl fmt::Debug for ClusterSettingsCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("has_caught_up", &self.has_caught_up).finish_non_exhaustive()
    }
}

impl ClusterView for ClusterSettingsCheck {
    fn acl_mode(&self) -> AclMode {
        self.store.read_local(State::acl_mode)
    }

    fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    fn time(&self) -> u64 {
        // No token of a backup expires while it is shown.
        if self.store.raft().is_read_only() { 0 } else { self.store.raft().time().0 }
    }

    /// Whether this datacenter copies its ACL data from the primary one, or has a replication token to do so. Without
    /// that token, a server would refuse everybody once its datacenter has a copy of digests.
    fn expects_copy(&self) -> bool {
        self.secondary.as_ref().is_some_and(|tokens| !tokens.get(AgentTokenPurpose::Replication).is_empty())
            || self.store.read_local(|state| state.replicas().acl().is_some())
    }
}

/// Lets access control follow the cluster. Returns the task that tells the cluster of this server's configuration, and
/// reports differences. `initial_acl` has the first tokens and policies. `secondary` has the agent's tokens if another
/// datacenter is the primary one.
pub(super) fn follow(
    store: &Store,
    access: Arc<AccessControl>,
    initial_acl: Option<AclChange>,
    secondary: Option<Arc<AgentTokenStore>>,
) -> impl Future<Output = ()> + use<> {
    let (store, configured, has_caught_up) = (store.clone(), access.configured_mode(), Arc::<AtomicBool>::default());
    access.join(Box::new(ClusterSettingsCheck {
        store: store.clone(),
        has_caught_up: has_caught_up.clone(),
        secondary,
    }));
    async move {
        // A linearizable read succeeds once this server has caught up with the leader.
        while store.read_once(&ReadOptions::default(), |_| ()).await.is_err() {
            store.world().sleep(SETTINGS_POLL).await;
        }
        has_caught_up.store(true, Ordering::Release);
        let mut retry = Retry::new(store.world(), "update of the access control", SETTINGS_POLL);
        let mut next_handover = store.world().clock.now();
        loop {
            retry.note(raise_acl(&store, configured, initial_acl.as_ref()).await);
            if configured == AclMode::Off
                && store.world().clock.now() >= next_handover
                && hand_over(&store, &access).await
            {
                next_handover = store.world().clock.now() + SETTINGS_HANDOVER;
            }
            // The server with the wrong clock reports that itself.
            let conflicts = store.setting_conflicts().into_iter().filter(|conflict| conflict.setting != "clock");
            let conflicts = conflicts.map(|conflict| (conflict.setting.clone(), conflict.to_string()));
            store.world().problems().replace(ProblemKind::SettingConflict, conflicts);
            store.world().sleep(SETTINGS_POLL).await;
        }
    }
}

/// Makes a leader without the block `acl` hand over to a server that has it, if the datacenter copies its ACL data.
/// Such a leader has no replication token, so its datacenter would not hear of new or deleted tokens. Returns whether
/// it has looked for a successor.
async fn hand_over(store: &Store, access: &AccessControl) -> bool {
    let needs_copy = |state: &State| state.replicas().acl().is_some() || access.is_secondary();
    if !store.read_local(needs_copy) || !store.metrics().raft.leads {
        return false;
    }
    let (configured, alive) = (store.servers_stricter_than(AclMode::Off).await, store.raft().alive());
    let mut servers = store.servers(true).await.unwrap_or_default().into_iter();
    if let Some(next) = servers.find(|it| it.voter && alive.contains(&it.id) && configured.contains(&it.member.name)) {
        tracing::warn!(
            to = next.member.name,
            "this leader cannot copy the tokens without the block acl, and hands over"
        );
        if let Err(error) = store.hand_over(Some(next.id)).await {
            tracing::warn!(%error, "cannot hand over");
        }
    }
    true
}

/// Raises the cluster's ACL mode to the `configured` one, or else lets a follower write the missing first tokens and
/// policies. The leader does both for a new cluster, unless its own configuration lacks access control.
async fn raise_acl(store: &Store, configured: AclMode, initial_acl: Option<&AclChange>) -> Result<()> {
    let (is_current, mode) = store.read_local(|state| (state.is_current(), state.acl_mode()));
    if !is_current {
        return Ok(());
    }
    let is_due = |initial_acl: &&AclChange| {
        store.read_local(|state| state.acl().token(ANONYMOUS).is_none() && initial_acl.is_missing(state))
            && !store.metrics().raft.leads
    };
    if mode < configured {
        store.submit(None, Command::Cluster(ClusterChange::RaiseAcl(configured))).await?;
    } else if let Some(initial_acl) = initial_acl.filter(is_due) {
        store.submit(None, Command::Acl(initial_acl.clone().into())).await?;
    }
    Ok(())
}
