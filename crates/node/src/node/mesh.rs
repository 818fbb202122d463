//! Writes what a server's configuration says about the service mesh, each time that the server becomes the leader.
//!
//! It only creates what is missing. So a later change by an operator stays.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::api::config_entry::{ConfigEntry, SERVICE_INTENTIONS};
use crate::api::intention::DENY;
use crate::config::{Config, Mesh};
use crate::error::{Error, Result};
use crate::leader::authority;
use crate::state::config::ConfigChange;
use crate::state::replica::ReplicatedDataset;
use crate::state::{Command, State};
use crate::store::{ReadOptions, Store};
use crate::world::retry::Retry;

/// How often a server checks whether it has become the leader, and must store the mesh settings from its configuration.
const MESH_BOOTSTRAP: Duration = Duration::from_millis(250);

/// A task that runs until it is dropped. `None` if the configuration has nothing to write.
pub(super) fn task(store: &Store, config: &Config) -> Option<BoxFuture<'static, ()>> {
    let mut mesh = config.mesh.clone();
    // A secondary datacenter gets its entries from the primary one.
    mesh.bootstrap.retain(|_| config.other_primary.is_none());
    (mesh.authority.is_some() || !mesh.bootstrap.is_empty()).then(|| bootstrap(store.clone(), mesh).boxed())
}

async fn bootstrap(store: Store, mesh: Mesh) {
    let mut is_done = false;
    let mut retry = Retry::new(store.world(), "bootstrap of the mesh", MESH_BOOTSTRAP);
    loop {
        // Config entries cannot be written while they are a replica. A promotion ends that a moment after the election.
        let is_writable = |state: &State| {
            state.is_current()
                && (mesh.bootstrap.is_empty() || state.replicas().get(&ReplicatedDataset::Config).is_none())
        };
        let leads = store.metrics().raft.leads && store.read_local(is_writable);
        let outcome = if leads && !is_done { write_missing(&store, &mesh).await } else { Ok(()) };
        is_done = leads && outcome.is_ok();
        retry.observe(outcome).await;
        store.world().sleep(MESH_BOOTSTRAP).await;
    }
}

/// Creates the entries of `config_entries.bootstrap` and the CA's configuration, unless they exist.
async fn write_missing(store: &Store, mesh: &Mesh) -> Result<()> {
    let mut entries = Vec::from_iter(&mesh.bootstrap);
    // An entry that needs others comes after them. Apart from that, intentions come first.
    entries.sort_by_key(|entry| (!entry.requirements().is_empty(), entry.kind != SERVICE_INTENTIONS));
    for entry in entries {
        let create =
            |entry: &ConfigEntry| Command::Config(ConfigChange::Set { entry: entry.into(), cas: Some(0) }.into());
        let Err(reason) = store.submit(None, create(entry)).await?.reply else { continue };
        tracing::error!(kind = entry.kind, name = entry.name, why = %reason, "an entry of config_entries.bootstrap is refused");
        // The entry's denials must hold all the same. So try a plain version, in which each source with permissions in
        // place of an action is denied.
        let (mut plain, mut sources) = (entry.clone(), entry.sources());
        for source in sources.iter_mut().filter(|source| source.action.is_empty()) {
            (source.action, source.permissions) = (DENY.into(), Vec::new());
        }
        if plain.set_sources(sources).is_ok() {
            store.submit(None, create(&plain)).await?;
        }
    }
    let current =
        store.read_once(&ReadOptions::default(), |state| state.authority().clone()).await?.value.unwrap_or_default();
    // `indexes.1` is the revision that has last set the CA's configuration, or 0 if none has.
    let Some(wanted) = mesh.authority.as_ref().filter(|_| current.row().indexes.1 == 0) else { return Ok(()) };
    match authority::configure(&store.raft().world_with_cluster_time(), &current, wanted) {
        Err(Error::Request(reason)) => tracing::error!(why = reason, "connect.ca_config is refused"),
        command => drop(store.submit(None, command?).await?),
    }
    Ok(())
}
