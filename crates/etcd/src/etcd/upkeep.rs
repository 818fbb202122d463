//! What a server does for etcd's API between calls: it notices a lost leader, and keeps its settings in the state.

use std::time::Duration;

use tokio::sync::watch;

use super::{EtcdService, ServingStatus};
use crate::opaque::Opaque;
use crate::state::etcd::EtcdChange;
use crate::state::{Command, State};
use crate::world::retry::Retry;

/// How often a server's etcd service checks the leader, its cache and its stored settings.
const ETCD_UPKEEP: Duration = Duration::from_millis(500);
/// Streams that require a leader are closed after this time without a leader. An ordinary election takes less.
const ETCD_LEADERLESS: Duration = Duration::from_secs(2);
/// How often a server without an etcd port checks whether it must withdraw an etcd URL that it advertised earlier.
const ETCD_WITHDRAW: Duration = Duration::from_secs(30);

pub(super) struct EtcdUpkeepSettings {
    /// It counts while this server leads.
    pub history_bytes: u64,
}

impl EtcdUpkeepSettings {
    /// The change that gives the history its configured size, if it has another.
    fn history_change(&self, state: &State) -> Option<EtcdChange> {
        let bytes = self.history_bytes;
        (state.etcd().history().bounds().bytes != bytes).then_some(EtcdChange::KeepHistory(bytes))
    }
}

/// `settings` is `None` if the port is off. Runs until the server stops.
pub(super) async fn run(
    service: Opaque<EtcdService>,
    settings: Option<EtcdUpkeepSettings>,
    mut stopping: watch::Receiver<bool>,
) {
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stopping| *stopping) => {}
        () = monitor(&service), if settings.is_some() => {}
        () = publish(&service, settings.as_ref()) => {}
    }
    service.health.send_replace(ServingStatus::Stopping);
}

/// Tells the streams when this server has had no leader for a while, and frees old revisions that nobody reads.
async fn monitor(service: &EtcdService) {
    let clock = &service.world.clock;
    let mut heard = clock.now();
    loop {
        service.world.sleep(ETCD_UPKEEP).await;
        service.keys.evict();
        if service.store().knows_leader() {
            heard = clock.now();
            service.counters.note_term(service.store().applied().0);
        }
        let now =
            if clock.now().since(heard) < ETCD_LEADERLESS { ServingStatus::Serving } else { ServingStatus::Leaderless };
        service
            .health
            .send_if_modified(|health| *health != ServingStatus::Stopping && std::mem::replace(health, now) != now);
    }
}

/// Keeps writing to the state what differs from this server's settings: its URL, and on the leader the history's size.
async fn publish(service: &EtcdService, settings: Option<&EtcdUpkeepSettings>) {
    let store = service.store();
    let server = store.identity().id;
    let missing = |state: &State| {
        if !state.is_current() {
            return [None, None];
        }
        let sets_history = store.leads() && !store.raft().is_read_only();
        let history = settings.filter(|_| sets_history).and_then(|configured| configured.history_change(state));
        [history, service.has_moved(state).then(|| EtcdChange::Advertise { server, url: service.url.clone() })]
    };
    let mut retry = Retry::new(&service.world, "update of etcd's settings", ETCD_UPKEEP);
    loop {
        service.world.sleep(if settings.is_some() { ETCD_UPKEEP } else { ETCD_WITHDRAW }).await;
        let mut outcome = Ok(());
        for change in store.read_local(missing).into_iter().flatten().filter(|_| store.knows_leader()) {
            outcome = outcome.and(Box::pin(store.submit(None, Command::Etcd(change.into()))).await.map(drop));
        }
        retry.observe(outcome).await;
    }
}
