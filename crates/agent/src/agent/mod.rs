//! The local agent: the services and checks of this node.
//!
//! Programs register with the agent of their own machine. The agent runs their checks, stores the registrations on
//! disk, and writes them to the cluster's catalog. This module does not know HTTP.
//!
//! [`local`] holds the services and checks, and decides what to do next. `anti_entropy.rs` updates the catalog,
//! `run.rs` runs the checks, `files.rs` stores the registrations. Start with [`Agent`].

mod aliased_nodes;
mod anti_entropy;
mod calls;
mod check_method;
mod convert;
mod coordinate;
mod events;
pub mod exec;
mod files;
pub mod local;
pub mod probe;
mod refusals;
mod remote;
mod resync;
mod run;
mod servers;
mod status;
mod sync_service;
pub mod watches;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::{Mutex as AsyncMutex, watch};

use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::api::sidecar::Registration;
use crate::backoff::Backoff;
use crate::budget::NodeMemory;
use crate::config::CheckRules;
use crate::error::{Error, Result};
use crate::gossip::Gossip;
use crate::limits;
use crate::opaque::Opaque;
use crate::state::catalog::{CheckStatus, Node};
use crate::sync::{Mutex, MutexExt, MutexGuard, Notify};
use crate::tls::Certificates;
use crate::tokens::AgentTokenStore;
use crate::world::{Instant, ProblemKind, Task, World};

use files::RegistrationFiles;
use local::{DefinitionSource, LocalState, PersistedDefinition, RegistrationError, RegistrationId};
use refusals::SyncRefusals;

pub use events::{UserEvents, pattern};
pub use files::{CheckStates, import};
pub use remote::RemoteCatalog;
pub use servers::{CatalogClient, CatalogSnapshot, NodeView, SyncError};
pub use sync_service::SyncService;

/// How long an agent that replaces a Consul agent waits for its checks' first results before it syncs to the catalog.
/// Longer than the default timeout of an HTTP check.
const FIRST_RESULTS_TIMEOUT: Duration = Duration::from_secs(12);
/// Shortest time between two writes of the checks' status to the agent's files.
const STATES_INTERVAL: Duration = Duration::from_secs(1);
/// The services and checks that programs register take at most `limits.memory` divided by the first number on a server,
/// and by the second on a client agent.
const REGISTRATION_MEMORY_DIVISORS: [u64; 2] = [16, 4];
/// How long a registration request waits for the catalog to be updated. After that, the agent responds and continues in
/// the background.
const SYNC_WAIT: Duration = Duration::from_secs(2);

/// The services and checks of the configuration.
#[derive(Debug, Clone, Default)]
pub struct ConfiguredDefinitions {
    /// What is allowed, and the default values.
    pub rules: CheckRules,
    pub services: Vec<ServiceDefinition>,
    pub checks: Vec<CheckDefinition>,
    /// What checks with TLS trust and show (`enable_agent_tls_for_checks`).
    pub certificates: Certificates,
}

impl ConfiguredDefinitions {
    /// Checks all definitions, as if the agent of this node loaded them.
    ///
    /// # Errors
    /// A definition is wrong.
    pub fn validate(self, node: &str, sidecar_ports: RangeInclusive<u16>) -> Result<()> {
        let ConfiguredDefinitions { rules, services, checks, .. } = self;
        let done = LocalState::new(node.into(), rules).with_sidecar_ports(sidecar_ports).reload(
            rules,
            services,
            checks,
            Instant::default(),
        );
        done.map_err(|refused| Error::Operator(refused.text().into()))
    }

    /// Leaves out a service with a reserved id, and its checks. 0.5.0 starts with such a configuration, so it is no error.
    fn without_reserved(mut self, server: bool) -> ConfiguredDefinitions {
        self.services.retain(|service| !is_left_out(server, service));
        self.checks.retain(|check| check_service_id(server, &check.service_id).is_ok());
        self
    }
}

/// Refuses the id under which the leader registers a server. Both would overwrite each other's service without end.
fn check_service_id(server: bool, id: &str) -> Result<(), RegistrationError> {
    if server && id.eq_ignore_ascii_case(anti_entropy::CONSUL) {
        return Err(RegistrationError::Invalid(format!(
            "on a server, the service id {id:?} belongs to the server itself: give the service another ID; \
             its Name can stay"
        )));
    }
    Ok(())
}

/// Whether a service of the configuration or of the data directory has a reserved id. Logs the cure.
fn is_left_out(server: bool, service: &ServiceDefinition) -> bool {
    let checked = check_service_id(server, service.own_id());
    checked
        .inspect_err(|refused| tracing::warn!(why = refused.text(), "a service is left out, with its checks"))
        .is_err()
}

/// Starts syncing to the catalog once every probe has a first result, or after `timeout`.
async fn sync_after_first_results(agent: Opaque<AgentInner>, timeout: Duration) {
    let deadline = agent.world.clock.now() + timeout;
    while agent.world.clock.now() < deadline && agent.local().awaits_first_results() {
        agent.world.sleep(limits::FIRST_PROBE).await;
    }
    anti_entropy::sync_changes(agent).await;
}

/// The agent of this node. Cloning it returns another handle.
#[derive(Clone)]
pub struct Agent {
    inner: Opaque<AgentInner>,
    tasks: Arc<Vec<Task<()>>>,
    precondition: Option<Arc<ChangePrecondition>>,
}

/// Says whether a change is allowed.
type ChangePrecondition = dyn Fn(&LocalState) -> Result<(), RegistrationError> + Send + Sync;

struct AgentInner {
    world: World,
    servers: Arc<dyn CatalogClient>,
    tokens: Arc<AgentTokenStore>,
    /// This node, as it should be in the catalog.
    node: Node,
    server: bool,
    local: Mutex<LocalState>,
    aliased_nodes: aliased_nodes::AliasedNodes,
    /// See [`ConfiguredDefinitions::certificates`].
    certificates: ArcSwap<Certificates>,
    /// `None` if the agent stores nothing. The lock allows one writer at a time.
    files: Option<AsyncMutex<RegistrationFiles>>,
    /// Wakes the task that runs the checks, because one is due earlier than planned.
    planned: Notify,
    /// The number of changes so far.
    changes: watch::Sender<u64>,
    /// By the id of a service in lower case. Its next change closes the channel.
    service_watches: Mutex<BTreeMap<String, watch::Sender<()>>>,
    /// The services and checks that the cluster has refused, with the reasons.
    refused: Mutex<SyncRefusals>,
    /// The number of changes that the cluster has received, or that the agent has failed to send.
    synced: watch::Sender<u64>,
    /// The user events that are meant for this node.
    events: watch::Sender<UserEvents>,
}

/// What an [`Agent`] is started with.
pub struct AgentSetup {
    pub servers: Arc<dyn CatalogClient>,
    pub tokens: Arc<AgentTokenStore>,
    /// This node, as it should be in the catalog.
    pub node: Node,
    pub server: bool,
    /// Whether this server shows a backup, in whose catalog it must not register.
    pub is_read_only: bool,
    pub gossip: Option<Gossip>,
    /// Where registrations are stored.
    pub dir: Option<PathBuf>,
    pub defined: ConfiguredDefinitions,
    pub sidecar_ports: RangeInclusive<u16>,
}

impl Agent {
    /// Starts the agent with the stored registrations and the configuration.
    ///
    /// # Errors
    /// [`Error::Operator`] if a definition of the configuration is wrong, or the files cannot be read.
    pub async fn open(world: &World, setup: AgentSetup) -> Result<Agent> {
        Agent::launch(world, setup, Duration::ZERO).await
    }

    /// Like `open`, but in place of a Consul agent, which stores no results of probes. The first sync waits for them.
    /// Otherwise it would make all healthy services of the catalog critical for a moment.
    ///
    /// # Errors
    /// As [`Agent::open`].
    pub async fn take_over(world: &World, setup: AgentSetup) -> Result<Agent> {
        Agent::launch(world, setup, FIRST_RESULTS_TIMEOUT).await
    }

    async fn launch(world: &World, setup: AgentSetup, results_timeout: Duration) -> Result<Agent> {
        let AgentSetup { servers, tokens, node, server, is_read_only, gossip, dir, defined, sidecar_ports } = setup;
        let now = world.clock.now();
        let mut local = LocalState::new(node.name.clone(), defined.rules).with_sidecar_ports(sidecar_ports);
        let [on_server, on_client] = REGISTRATION_MEMORY_DIVISORS;
        local.limit_memory(NodeMemory::of(world).bytes() / if server { on_server } else { on_client });
        // Load the stored registrations and the configuration, and give the checks their status from the last run.
        let (mut stored, mut states) = (Vec::new(), files::CheckStates::new());
        let files = match dir {
            None => None,
            Some(dir) => {
                let mut files = RegistrationFiles::open(world, dir).await?;
                (stored, states) = files.load().await?;
                Some(AsyncMutex::new(files))
            }
        };
        stored.retain(
            |persisted| !matches!(persisted, PersistedDefinition::Service(service) if is_left_out(server, service)),
        );
        let ConfiguredDefinitions { services, checks, certificates, .. } = defined.without_reserved(server);
        local.load(stored, services, checks, now).map_err(|refused| Error::Operator(refused.text().into()))?;
        local.remember(states, now);
        local.defer_overridden();
        let inner = Opaque::new(AgentInner {
            world: world.clone(),
            servers,
            tokens,
            node,
            server,
            local: Mutex::new(local),
            aliased_nodes: Default::default(),
            certificates: ArcSwap::from_pointee(certificates),
            files,
            planned: Notify::new(),
            changes: watch::Sender::new(0),
            service_watches: Mutex::default(),
            refused: Mutex::new(SyncRefusals::new(world.problems())),
            synced: watch::Sender::new(0),
            events: watch::Sender::new(UserEvents::default()),
        });
        let mut tasks = Vec::new();
        if !is_read_only {
            tasks.push(world.spawn(sync_after_first_results(inner.clone(), results_timeout)));
            tasks.push(world.spawn(resync::run(inner.clone(), gossip.as_ref().map(Gossip::cluster_changes))));
        }
        tasks.extend([
            world.spawn(run::run(inner.clone())),
            world.spawn(run::reap(inner.clone())),
            world.spawn(files_follow(inner.clone())),
        ]);
        if let Some(gossip) = gossip {
            tasks.push(world.spawn(events::hear(inner.clone(), gossip.events().follow())));
            tasks.push(world.spawn(coordinate::send_updates(inner.clone(), gossip)));
        }
        Ok(Agent { inner, tasks: Arc::new(tasks), precondition: None })
    }

    /// A handle whose changes first ask `precondition`, with no other change in between.
    pub fn with_precondition(
        &self,
        precondition: impl Fn(&LocalState) -> Result<(), RegistrationError> + Send + Sync + 'static,
    ) -> Agent {
        Agent { precondition: Some(Arc::new(precondition)), ..self.clone() }
    }

    /// Reads the services and checks.
    pub fn read_local<T>(&self, read: impl FnOnce(&LocalState) -> T) -> T {
        read(&self.inner.local())
    }

    /// Registers a service with its checks. When this returns, the catalog has the service. If the cluster has no
    /// leader, the catalog gets it as soon as there is one.
    ///
    /// # Errors
    /// The definition is wrong, or the cluster refuses it.
    pub async fn register(&self, service: ServiceDefinition, replace_checks: bool) -> Result<(), RegistrationError> {
        self.register_all(Registration { service, sidecar: None }, replace_checks).await
    }

    /// Like `register`, for a service that can have a sidecar.
    pub async fn register_all(&self, all: Registration, replace_checks: bool) -> Result<(), RegistrationError> {
        let item = RegistrationId::Service(all.service.own_id().to_ascii_lowercase());
        self.register_item(item, |local, now| {
            check_service_id(self.inner.server, all.service.own_id())?;
            all.sidecar.iter().try_for_each(|sidecar| check_service_id(self.inner.server, sidecar.own_id()))?;
            local.register_all(all, replace_checks, now)
        })
        .await
    }

    /// Makes a registration, and reports if the cluster refuses it. An earlier refusal does not count for it.
    async fn register_item(
        &self,
        item: RegistrationId,
        register: impl FnOnce(&mut LocalState, Instant) -> Result<(), RegistrationError>,
    ) -> Result<(), RegistrationError> {
        // An item that the cluster has refused is sent again at once, even if its definition has not changed.
        let retry = self.inner.refused().remove(&item);
        self.change(|local, now| {
            if retry {
                local.schedule_sync(item.clone(), now);
            }
            register(local, now)
        })
        .await?;
        match self.inner.refused().reason(&item) {
            None => Ok(()),
            Some(reason) => Err(RegistrationError::Denied(format!(
                "The agent has registered it, but the cluster refuses it: {reason}. The agent tries again"
            ))),
        }
    }

    /// Registers a check, like [`Agent::register`].
    ///
    /// # Errors
    /// The definition is wrong, or this agent does not have its service.
    pub async fn register_check(&self, check: CheckDefinition) -> Result<(), RegistrationError> {
        let item = RegistrationId::Check(local::own_id(&check));
        self.register_item(item, |local, now| local.register_check(check, DefinitionSource::Program, now)).await
    }

    /// Removes a service and its checks.
    ///
    /// # Errors
    /// No service has this id.
    pub async fn deregister(&self, id: &str) -> Result<(), RegistrationError> {
        self.change(|local, now| local.deregister(id, now)).await
    }

    /// Removes a check.
    ///
    /// # Errors
    /// No check has this id.
    pub async fn deregister_check(&self, id: &str) -> Result<(), RegistrationError> {
        self.change(|local, now| local.deregister_check(id, now)).await
    }

    /// Takes the report of a program about its check.
    ///
    /// # Errors
    /// No check has this id, or programs cannot report this check.
    pub async fn report(&self, id: &str, status: CheckStatus, output: &str) -> Result<(), RegistrationError> {
        let upto = self.apply(|local, now| {
            let before = local.changes();
            local.report(id, status, output, now)?;
            // The number of the change to wait for. A report that only renews the TTL waits just for this check's last
            // change, and not for other items, which can be stuck without a leader.
            Ok(local.check(id).map(|check| check.last_change).filter(|last| *last <= before).unwrap_or(local.changes()))
        })?;
        self.commit((), upto).await
    }

    /// Starts maintenance of the node or of a service, or ends it if there is no reason.
    ///
    /// # Errors
    /// No service has this id.
    pub async fn maintain(&self, service: Option<&str>, reason: Option<&str>) -> Result<(), RegistrationError> {
        self.change(|local, now| local.maintain(service, reason, now)).await
    }

    /// Like [`Agent::maintain`], with the token that syncs the check.
    pub async fn maintain_with(
        &self,
        service: Option<&str>,
        reason: Option<&str>,
        token: String,
    ) -> Result<(), RegistrationError> {
        self.change(|local, now| local.maintain_with(service, reason, token, now)).await
    }

    /// Replaces the definitions of the configuration. What has not changed keeps running undisturbed.
    ///
    /// # Errors
    /// A definition is wrong. Then nothing changes.
    pub async fn reload(&self, defined: ConfiguredDefinitions) -> Result<(), RegistrationError> {
        let ConfiguredDefinitions { rules, services, checks, certificates } =
            defined.without_reserved(self.inner.server);
        self.change(|local, now| {
            local.reload(rules, services, checks, now)?;
            self.inner.certificates.store(Arc::new(certificates));
            Ok(())
        })
        .await
    }

    /// Replaces the certificates of health checks.
    pub fn set_certificates(&self, certificates: Certificates) {
        self.inner.certificates.store(Arc::new(certificates));
    }

    /// Waits for a change after `seen`, but not longer than `wait`.
    pub async fn changed(&self, seen: u64, wait: std::time::Duration) {
        let mut changes = self.inner.changes.subscribe();
        let _ = self.inner.world.timeout(wait, changes.wait_for(|changes| *changes > seen)).await;
    }

    /// Like [`Agent::changed`], but once it waits, only a change of this service wakes it.
    pub async fn service_changed(&self, id: &str, seen: u64, wait: std::time::Duration) {
        let subscribe = || {
            let mut watches = self.inner.service_watches.locked();
            watches.entry(id.to_ascii_lowercase()).or_insert_with(|| watch::Sender::new(())).subscribe()
        };
        let watch = self.read_local(|local| (local.changes() == seen && local.service(id).is_some()).then(subscribe));
        if let Some(mut watch) = watch {
            let _ = self.inner.world.timeout(wait, watch.changed()).await;
        }
    }

    /// The user events for this node.
    pub fn events(&self) -> watch::Receiver<UserEvents> {
        self.inner.events.subscribe()
    }

    /// Stops the checks and the updates of the catalog. The services stay in the catalog.
    pub async fn shutdown(&self) {
        self.tasks.iter().for_each(Task::abort);
        self.inner.persist_states().await;
    }

    /// Makes a change, stores it, and waits until the cluster has received it.
    async fn change<T>(
        &self,
        change: impl FnOnce(&mut LocalState, Instant) -> Result<T, RegistrationError>,
    ) -> Result<T, RegistrationError> {
        let (done, upto) = self.apply(|local, now| Ok((change(local, now)?, local.changes())))?;
        self.commit(done, upto).await
    }

    /// Makes a change in memory, if the precondition of this handle allows it.
    fn apply<T>(
        &self,
        change: impl FnOnce(&mut LocalState, Instant) -> Result<T, RegistrationError>,
    ) -> Result<T, RegistrationError> {
        self.inner.change(|local, now| {
            self.precondition.iter().try_for_each(|precondition| precondition(local))?;
            change(local, now)
        })
    }

    /// Stores all changes, and returns `done` when the cluster has received those up to the number `upto`, or after
    /// `SYNC_WAIT`.
    async fn commit<T>(&self, done: T, upto: u64) -> Result<T, RegistrationError> {
        // A task of its own stores them, so that a client that disconnects does not cancel the write.
        let agent = self.inner.clone();
        if let Ok(Err(error)) = self.inner.world.spawn(async move { agent.persist().await }).await {
            return Err(RegistrationError::Denied(format!(
                "The agent has done it, but cannot store it: {error}. It tries again. A restart before that undoes the change"
            )));
        }
        let mut synced = self.inner.synced.subscribe();
        let _ = self.inner.world.timeout(SYNC_WAIT, synced.wait_for(|synced| *synced >= upto)).await;
        Ok(done)
    }
}

impl AgentInner {
    fn local(&self) -> MutexGuard<'_, LocalState> {
        // A change that panicked may be incomplete. The catalog is compared with it, so both stay equal.
        self.local.locked()
    }

    fn refused(&self) -> MutexGuard<'_, SyncRefusals> {
        self.refused.locked()
    }

    /// Makes a change, and wakes the tasks that wait for changes.
    fn change<T>(&self, change: impl FnOnce(&mut LocalState, Instant) -> T) -> T {
        let mut local = self.local();
        let next = local.next_due();
        let done = change(&mut local, self.world.clock.now());
        // Wake the task that runs the checks, if one is now due earlier than it has planned.
        if local.next_due().is_some_and(|due| next.is_none_or(|next| due < next)) {
            self.planned.notify_one();
        }
        // Dropping the sender closes the channel, which wakes those who wait for this service.
        for id in std::mem::take(&mut local.changed_services) {
            self.service_watches.locked().remove(&id);
        }
        let changes = local.changes();
        drop(local);
        // Publish the number only if it is higher, because another thread can have sent a later one.
        self.changes.send_if_modified(|seen| std::mem::replace(seen, changes.max(*seen)) < changes);
        done
    }

    /// Stores the changed definitions. If that fails or is cancelled, the next call stores them.
    ///
    /// # Errors
    /// The disk refuses.
    async fn persist(&self) -> io::Result<()> {
        let files = match &self.files {
            Some(files) => Some(files.lock().await),
            None => None,
        };
        // If several callers wait here, the first one stores the changes of all.
        let unpersisted = self.local().unpersisted();
        let (changes, numbers): (Vec<(RegistrationId, Option<PersistedDefinition>)>, Vec<u64>) =
            unpersisted.into_iter().map(|(item, persisted, number)| ((item, persisted), number)).unzip();
        if let Some(mut files) = files {
            let stored = files.persist(&changes, || self.local().persisted_definitions()).await;
            self.world.problems().observe(ProblemKind::WriteFailed, "registrations", &stored);
            stored?;
        }
        let mut local = self.local();
        changes.iter().zip(numbers).for_each(|((item, _), number)| local.mark_persisted(item, number));
        Ok(())
    }

    /// Stores the status of the checks. Returns what it has stored, or `None` after an error, which is in the log.
    async fn persist_states(&self) -> Option<files::CheckStates> {
        // Store the definitions first. That of a TTL check has its status too, and wins at a start if both differ.
        let persisted = self.persist().await;
        let Some(files) = &self.files else { return Some(self.local().states_to_persist()) };
        let files = files.lock().await;
        let states = self.local().states_to_persist();
        let stored = files.persist_states(&states).await;
        self.world.problems().observe(ProblemKind::WriteFailed, "status of checks", &stored);
        persisted.and(stored).ok().map(|()| states)
    }
}

/// Stores the status of the checks shortly after each change.
async fn files_follow(agent: Opaque<AgentInner>) {
    let mut changes = agent.changes.subscribe();
    let mut persisted = files::CheckStates::new();
    while changes.changed().await.is_ok() {
        agent.world.sleep(STATES_INTERVAL).await;
        changes.borrow_and_update();
        if agent.local().states_to_persist() == persisted {
            continue;
        }
        let mut backoff = Backoff::new(STATES_INTERVAL, limits::REFUSED_AGAIN);
        persisted = loop {
            match agent.persist_states().await {
                Some(states) => break states,
                None => agent.world.sleep(backoff.advance()).await,
            }
        };
    }
}
