//! Keeps the catalog equal to the services and checks of the agent. [`sync_changes`] writes the changes of this node.
//! [`watch_catalog`] finds changes that others have made in the catalog. [`commands`] and [`compare`] are the pure
//! functions that they use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future;
use quorate_base::probe;

use super::AgentInner;
use super::local::{Credential, LocalCheck, LocalState, NODE_MAINTENANCE, RegistrationId};
use super::servers::{CatalogSnapshot, NodeView, SyncError};
use crate::backoff::Backoff;
use crate::convert::to_api;
use crate::error::Error;
use crate::limits;
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::state::catalog::{Check, CheckStatus, Node};
use crate::state::session::SERF_HEALTH;
use crate::state::{Catalog, CatalogRegistration, Command};
use crate::world::{FaultPoint, Instant};

/// Changes that an agent writes to the catalog at once. Further ones wait.
const SYNC_CONCURRENCY: usize = 64;
/// Shortest pause between two comparisons of the catalog with an agent's services and checks.
const COMPARISON_PAUSE: Duration = Duration::from_secs(1);

/// The service of the servers, which the leader registers.
pub(super) const CONSUL: &str = "consul";

/// The commands that write these items to the catalog, each with the items that it covers. A command is sent with the
/// token of its least item in the order of `RegistrationId`: that of the service, if it has one.
pub(super) fn commands(
    local: &LocalState,
    node: &Node,
    items: Vec<RegistrationId>,
) -> Vec<(Vec<RegistrationId>, Command)> {
    let synced_services: BTreeSet<RegistrationId> =
        items.iter().filter(|item| matches!(item, RegistrationId::Service(_))).cloned().collect();
    let mut registrations = PendingRegistrations::new();
    let mut deregistrations = Vec::new();
    // An item that the agent still has joins a registration. Any other gets a deregistration of its own.
    for item in items {
        match &item {
            RegistrationId::Node => {
                join_registration(&mut registrations, CommandKey::default(), node, item);
            }
            RegistrationId::Service(id) => {
                let Some(entry) = local.service(id) else {
                    let command =
                        Command::Deregister { node: node.name.clone(), service: Some(id.clone()), check: None };
                    deregistrations.push((vec![item], command));
                    continue;
                };
                let key = CommandKey { service: id.clone(), group: "" };
                let registration = join_registration(&mut registrations, key, node, item);
                registration.service.get_or_insert_with(|| entry.service.clone());
            }
            RegistrationId::Check(id) => {
                let Some(entry) = local.check(id) else {
                    let command =
                        Command::Deregister { node: node.name.clone(), service: None, check: Some(id.clone()) };
                    deregistrations.push((vec![item], command));
                    continue;
                };
                let key = CommandKey::for_check(entry, &synced_services);
                let registration = join_registration(&mut registrations, key, node, item);
                // The catalog copies the tags of the service itself, and many copies would not fit into a command.
                registration.checks.push(Check { service_tags: Vec::new(), ..entry.check.clone() });
            }
        }
    }
    // Registrations come first. Otherwise a service whose only check is replaced would pass for a moment.
    registrations
        .into_values()
        .map(|(covered, registration)| (covered, Command::Register(Box::new(registration))))
        .chain(deregistrations)
        .collect()
}

/// The registrations that are being built, each with the items that it covers.
type PendingRegistrations<'a> = BTreeMap<CommandKey<'a>, (Vec<RegistrationId>, CatalogRegistration)>;

/// Items with the same key share one registration. The node has the default key.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct CommandKey<'a> {
    /// The id of the service in lower case. Empty for the node and its own checks.
    service: String,
    /// Separates checks that may not be allowed or denied together.
    group: &'a str,
}

impl<'a> CommandKey<'a> {
    fn for_check(entry: &'a LocalCheck, synced_services: &BTreeSet<RegistrationId>) -> CommandKey<'a> {
        let service = entry.check.service_id.to_ascii_lowercase();
        let group = if service.is_empty() {
            // A check of the node goes alone.
            entry.check.id.as_str()
        } else if synced_services.contains(&RegistrationId::Service(service.clone())) {
            // A service is registered together with its checks, so that nobody sees it without them.
            ""
        } else {
            // Other checks of one service share a command if they have the same token.
            entry.definition.token.as_str()
        };
        CommandKey { service, group }
    }
}

/// Notes that the registration with this key covers `item`, and returns it. Creates it if it is missing.
fn join_registration<'a, 'key>(
    registrations: &'a mut PendingRegistrations<'key>,
    key: CommandKey<'key>,
    node: &Node,
    item: RegistrationId,
) -> &'a mut CatalogRegistration {
    let (covered, registration) = registrations.entry(key).or_insert_with(|| {
        (Vec::new(), CatalogRegistration { node: node.clone(), skip_node: false, ..CatalogRegistration::default() })
    });
    covered.push(item);
    registration
}

/// What a comparison with the catalog covers.
#[derive(Clone, Copy)]
enum SyncScope<'a> {
    /// The rows that differ from those of the last comparison, and what the agent has sent since.
    ChangedSince(&'a Catalog),
    /// All services and checks of the agent.
    Local,
    /// Also what others have registered on this node, which is removed.
    LocalAndForeign,
}

impl SyncScope<'_> {
    /// The ids of the services and of the checks to compare.
    fn ids(self, local: &mut LocalState, catalog: &Catalog, node: &str) -> [BTreeSet<String>; 2] {
        let unverified = local.take_unverified();
        let SyncScope::ChangedSince(older) = self else {
            let services = local.services().map(|entry| entry.service.id.clone()).collect();
            return [services, local.checks().map(|entry| entry.check.id.clone()).collect()];
        };
        let [mut services, mut checks] = catalog.changed_ids(older, node);
        for item in unverified {
            match item {
                RegistrationId::Node => {}
                RegistrationId::Service(id) => services.push(id),
                RegistrationId::Check(id) => checks.push(id),
            }
        }
        [services, checks].map(BTreeSet::from_iter)
    }
}

/// An item in which the catalog differs from the agent.
struct Difference {
    item: RegistrationId,
    send_at: Instant,
}

/// The tags that others have given to a service with `EnableTagOverride`.
struct OverriddenTags {
    service: String,
    tags: Vec<String>,
}

/// Finds differences between the catalog and the agent, and marks them to be sent.
fn compare(
    local: &mut LocalState,
    node: &Node,
    is_server: bool,
    catalog: &Catalog,
    scope: SyncScope<'_>,
    now: Instant,
) {
    let [service_ids, mut check_ids] = scope.ids(local, catalog, &node.name);
    let mut differences = Vec::new();
    if catalog.node(&node.name).is_none_or(|row| row.node != *node) {
        differences.push(Difference { item: RegistrationId::Node, send_at: now });
    }

    // The agent adopts overridden tags. A check has a copy of its service's tags, which the catalog updates only when it
    // gets the check again, so those checks are compared too.
    let overridden = compare_services(local, &node.name, catalog, &service_ids, now, &mut differences);
    for OverriddenTags { service, tags } in overridden {
        local.retag(&service, &tags);
        for item in local.items_of(&service) {
            if let RegistrationId::Check(id) = item {
                check_ids.insert(id);
            }
        }
    }
    compare_checks(local, &node.name, catalog, &check_ids, now, &mut differences);
    if matches!(scope, SyncScope::LocalAndForeign) {
        find_foreign_items(local, &node.name, is_server, catalog, now, &mut differences);
    }

    for Difference { item, send_at } in differences {
        local.schedule_sync(item, send_at);
    }
    local.send_deferred(now);
}

/// Adds the services that the catalog lacks or has in another form. Returns the tags that the agent must adopt.
fn compare_services(
    local: &LocalState,
    node: &str,
    catalog: &Catalog,
    ids: &BTreeSet<String>,
    now: Instant,
    differences: &mut Vec<Difference>,
) -> Vec<OverriddenTags> {
    let mut overridden = Vec::new();
    for entry in ids.iter().filter_map(|id| local.service(id)) {
        let id = entry.service.id.to_ascii_lowercase();
        let Some(row) = catalog.service(node, &id) else {
            differences.push(Difference { item: RegistrationId::Service(id), send_at: now });
            continue;
        };
        let mut in_catalog = row.service.clone();
        // Overridden tags do not count as a difference.
        if entry.service.enable_tag_override && entry.service.tags != row.service.tags {
            overridden.push(OverriddenTags { service: id.clone(), tags: row.service.tags.clone() });
            in_catalog.tags.clone_from(&entry.service.tags);
        }
        if in_catalog != entry.service {
            differences.push(Difference { item: RegistrationId::Service(id), send_at: now });
        }
    }
    overridden
}

/// Adds the checks that the catalog lacks or has in another form.
fn compare_checks(
    local: &LocalState,
    node: &str,
    catalog: &Catalog,
    ids: &BTreeSet<String>,
    now: Instant,
    differences: &mut Vec<Difference>,
) {
    for entry in ids.iter().filter_map(|id| local.check(id)) {
        let id = entry.check.id.to_ascii_lowercase();
        let row = catalog.check(node, &id).map(|row| &row.check);
        if row == Some(&entry.check) {
            continue;
        }
        // A new output alone can wait.
        let only_output_differs =
            row.is_some_and(|row| Check { output: entry.check.output.clone(), ..row.clone() } == entry.check);
        let send_at = if only_output_differs { now + local.rules().output_interval } else { now };
        differences.push(Difference { item: RegistrationId::Check(id), send_at });
    }
}

/// Adds what the catalog has on this node and the agent does not, except what the leader registers. The leader is the
/// first to know which nodes are servers, and whether a node is alive.
fn find_foreign_items(
    local: &LocalState,
    node: &str,
    is_server: bool,
    catalog: &Catalog,
    now: Instant,
    differences: &mut Vec<Difference>,
) {
    for row in catalog.services_on(node) {
        let id = &row.service.id;
        let is_from_leader = is_server && id == CONSUL;
        if !is_from_leader && local.service(id).is_none() {
            differences.push(Difference { item: RegistrationId::Service(id.to_ascii_lowercase()), send_at: now });
        }
    }
    for row in catalog.checks_on(node) {
        let check = &row.check;
        if check.id != SERF_HEALTH && local.check(&check.id).is_none() {
            differences.push(Difference { item: RegistrationId::Check(check.id.to_ascii_lowercase()), send_at: now });
        }
    }
}

/// The services of these checks that are not among the items, with their other checks.
fn left_out(local: &LocalState, items: &[RegistrationId]) -> BTreeSet<RegistrationId> {
    let checks =
        items.iter().filter_map(|item| if let RegistrationId::Check(id) = item { local.check(id) } else { None });
    let services = checks.filter_map(|entry| local.service(&entry.check.service_id));
    let ids = BTreeSet::from_iter(services.map(|entry| entry.service.id.to_ascii_lowercase()));
    ids.into_iter()
        .filter(|id| !items.contains(&RegistrationId::Service(id.clone())))
        .flat_map(|id| local.items_of(&id))
        .collect()
}

/// A command, with what is needed to send it.
struct SyncBatch {
    items: Vec<RegistrationId>,
    /// The item whose credential counts.
    lead: RegistrationId,
    credential: Credential,
    command: Command,
}

impl SyncBatch {
    fn new(local: &LocalState, (items, command): (Vec<RegistrationId>, Command)) -> SyncBatch {
        let lead = items.iter().min().cloned().unwrap_or(RegistrationId::Node);
        SyncBatch { credential: local.credential(&lead), items, lead, command }
    }

    /// Sends the command with its own token. If that is denied, tries other tokens, and at last sends only the checks.
    async fn send(&self, agent: &AgentInner) -> Result<(), SyncError> {
        let token = self.credential.resolve(&agent.tokens);
        agent.world.fault_point(FaultPoint::SyncWrite).await?;
        let outcome = agent.servers.sync(self.command.clone(), &token).await;
        agent.world.fault_point(FaultPoint::SyncResult).await?;
        if !matches!(outcome, Err(SyncError::Denied(_))) {
            return outcome;
        }
        let agent_token = Credential::AGENT.resolve(&agent.tokens);
        // The token for a second attempt, if one can help.
        let retry = match (&self.command, &self.lead) {
            // The maintenance of the node must outlive the token of the operator who has begun it.
            (Command::Register(_), RegistrationId::Check(id)) if id == NODE_MAINTENANCE => {
                (agent_token != token).then_some(agent_token)
            }
            // The token of a service cannot create the node, and the leader may not have done so yet. So after the
            // first denial, register the node with the agent's token, and repeat the command.
            (Command::Register(_), _) => {
                let node = CatalogRegistration { node: agent.node.clone(), ..CatalogRegistration::default() };
                let first = agent.refused().reason(&self.lead).is_none();
                let command = Command::Register(Box::new(node));
                (first && agent_token != token && agent.servers.sync(command, &agent_token).await.is_ok())
                    .then_some(token)
            }
            // A deregistration was denied to the agent's token. The token that the item had may be allowed.
            _ => {
                let former = agent.local().former_credential(&self.lead);
                former.map(|former| former.resolve(&agent.tokens)).filter(|former| *former != token)
            }
        };
        let outcome = match retry {
            Some(token) => agent.servers.sync(self.command.clone(), &token).await,
            None => outcome,
        };
        if !matches!(outcome, Err(SyncError::Denied(_))) {
            return outcome;
        }
        if self.bring_back(agent).await? {
            return Ok(());
        }
        // The registration stays denied, but the catalog should still learn the status of its checks.
        self.report_health(agent).await?;
        outcome
    }

    /// Sends a denied service with the agent's own token, and returns whether that has worked. The servers accept it if
    /// the service has left the catalog with this node, and has not changed since.
    async fn bring_back(&self, agent: &AgentInner) -> Result<bool, SyncError> {
        let agent_token = Credential::AGENT.resolve(&agent.tokens);
        if !matches!((&self.command, &self.lead), (Command::Register(_), RegistrationId::Service(_))) {
            return Ok(false);
        }
        match agent.servers.sync(self.command.clone(), &agent_token).await {
            Err(failure @ SyncError::Failed(_)) => Err(failure),
            outcome => Ok(outcome.is_ok()),
        }
    }

    /// Sends the checks of a denied registration with the agent's own token, which may update those that the catalog has.
    /// So an instance that fails after the end of its token still leaves DNS. Each check goes alone, because one that the
    /// catalog lacks can be denied.
    async fn report_health(&self, agent: &AgentInner) -> Result<(), SyncError> {
        let Command::Register(denied) = &self.command else { return Ok(()) };
        let agent_token = Credential::AGENT.resolve(&agent.tokens);
        // If the catalog has refused a service, it may have an older address for it, about which a passing check says
        // nothing. So only the critical checks of such a service are reported.
        let is_outdated = |check: &Check| {
            let service = RegistrationId::Service(check.service_id.to_ascii_lowercase());
            denied.service.is_some() || agent.refused().reason(&service).is_some()
        };
        let reported =
            denied.checks.iter().filter(|check| check.status == CheckStatus::Critical || !is_outdated(check));
        let reports = reported.map(|check| {
            let report = CatalogRegistration {
                node: agent.node.clone(),
                checks: vec![check.clone()],
                ..CatalogRegistration::default()
            };
            agent.servers.sync(Command::Register(Box::new(report)), &agent_token)
        });
        let outcomes = future::join_all(reports).await;
        outcomes.into_iter().find(|outcome| matches!(outcome, Err(SyncError::Failed(_)))).unwrap_or(Ok(()))
    }
}

/// What the agent sends at the same time.
struct SyncRound {
    batches: Vec<SyncBatch>,
    /// See [`LocalState::unsent_failures`]. If there are any, the round sends nothing else.
    failures: Vec<RegistrationId>,
    /// The count of local changes that this round covers. `None` if some are due and have to wait for the next round.
    covered_changes: Option<u64>,
}

/// Takes the items that are due, and builds their commands.
fn plan_round(agent: &AgentInner, now: Instant) -> SyncRound {
    let mut local = agent.local();
    let max_items = agent.world.entropy.portion(SYNC_CONCURRENCY);
    let failures = local.unsent_failures(now, max_items);
    let items = if failures.is_empty() { local.unsent(now, max_items) } else { failures.clone() };
    for item in &items {
        local.verify_later(item);
    }
    let more_are_due = local.next_unsent().is_some_and(|next| next <= now);
    let covered_changes = if more_are_due { None } else { Some(local.changes()) };
    let batches: Vec<SyncBatch> =
        commands(&local, &agent.node, items).into_iter().map(|batch| SyncBatch::new(&local, batch)).collect();
    SyncRound { batches, failures, covered_changes }
}

/// Sends all changes to the cluster at once, and repeats what fails.
pub(super) async fn sync_changes(agent: Opaque<AgentInner>) {
    let (mut changes, mut tokens) = (agent.changes.subscribe(), agent.tokens.subscribe());
    // Items that the cluster did not get. Until it has them, callers that wait for their changes keep waiting.
    let mut owed = BTreeSet::new();
    loop {
        changes.borrow_and_update();
        let SyncRound { batches, failures, covered_changes } = plan_round(&agent, agent.world.clock.now());
        debug_assert!(batches.iter().all(|batch| !batch.items.is_empty()), "a command syncs nothing");
        debug_assert!(
            batches.is_sorted_by_key(|batch| matches!(batch.command, Command::Deregister { .. })),
            "a deregistration precedes a registration"
        );

        // Send all batches, and note what the cluster did not get.
        let outcomes = future::join_all(batches.iter().map(|batch| batch.send(&agent))).await;
        for (batch, outcome) in batches.into_iter().zip(outcomes) {
            settle(&agent, batch, outcome, &mut owed);
        }
        owed.retain(|item| agent.local().is_unsent(item));

        // If the cluster did not get a failing check of the node, the services must go on waiting. `Instant(0)` puts
        // those checks at the head of the queue.
        if failures.iter().any(|item| owed.contains(item)) {
            agent.world.sleep(limits::SYNC_RETRY).await;
            for item in failures {
                agent.local().schedule_sync(item, Instant(0));
            }
            continue;
        }
        // If more items are due, the next round follows at once.
        let Some(covered_changes) = covered_changes else { continue };
        if owed.is_empty() {
            agent.synced.send_replace(covered_changes);
        }

        // Wait for a change, for the next item that is due, or for a new token, which may allow what was refused.
        let next_due = agent.local().next_unsent();
        let wait = next_due.map_or(limits::FULL_SYNC_INTERVAL, |due| due.since(agent.world.clock.now()));
        tokio::select! {
            biased;
            Ok(()) = tokens.changed() => {
                let refused = agent.refused().items();
                agent.change(|local, now| refused.into_iter().for_each(|item| local.schedule_sync(item, now)));
            }
            _ = agent.world.timeout(wait, changes.changed()) => {}
        }
    }
}

/// Notes the outcome of a batch, and plans its retry.
fn settle(agent: &AgentInner, batch: SyncBatch, outcome: Result<(), SyncError>, owed: &mut BTreeSet<RegistrationId>) {
    let SyncBatch { mut items, lead, credential, command } = batch;
    let now = agent.world.clock.now();
    let pause = match outcome {
        Ok(()) => {
            log(&command);
            for item in &items {
                owed.remove(item);
                agent.refused().remove(item);
                agent.local().synced(item);
            }
            return;
        }
        Err(SyncError::Failed(error)) => {
            probe!("a sync fails, and the agent repeats it");
            tracing::debug!(%error, "cannot send a change to the cluster: the agent tries again");
            owed.extend(items.iter().cloned());
            limits::SYNC_RETRY
        }
        Err(refusal) => {
            // A refusal ends the wait of the callers, unless it hit checks that were sent without their services.
            let services = left_out(&agent.local(), &items);
            if services.is_empty() {
                owed.retain(|item| !items.contains(item));
                let reason = match refusal {
                    SyncError::Denied(message) => format!("{message}; {}", credential.cure(&agent.tokens)),
                    other => other.to_string(),
                };
                agent.refused().record(&lead, reason)
            } else {
                probe!("a refused check is synced again with its service");
                // A restored backup may lack the services of these checks. Callers wait for the second attempt.
                items.extend(services.into_iter().chain(agent.local().node_failures()));
                owed.extend(items.iter().cloned());
                Duration::ZERO
            }
        }
    };
    let mut local = agent.local();
    items.into_iter().for_each(|item| local.schedule_sync(item, now + pause));
}

/// Logs what the catalog has taken. The output of a check is left out, because it can contain secrets.
fn log(command: &Command) {
    match command {
        Command::Register(registration) => match &registration.service {
            Some(service) => tracing::info!(service = service.id, "synced a service"),
            None => {
                for check in &registration.checks {
                    tracing::info!(check = check.id, status = to_api::status(check.status), "synced a check");
                }
            }
        },
        Command::Deregister { service: Some(service), .. } => tracing::info!(service, "deregistered a service"),
        Command::Deregister { check: Some(check), .. } => tracing::info!(check, "deregistered a check"),
        _ => {}
    }
}

/// Decides when to remove what others have registered on this node: from time to time, and at once after a restored
/// backup, which can bring back old registrations.
#[derive(Default)]
struct CleanupSchedule {
    /// The time and the epoch of the last removal.
    last: Option<(Instant, u64)>,
}

impl CleanupSchedule {
    /// Whether a removal is due. If so, it counts as done now.
    fn is_due(&mut self, node: &Node, catalog: &Catalog, epoch: u64, now: Instant) -> bool {
        // If another node has this name in the catalog now, the registrations belong to that node.
        let ours = catalog.node(&node.name).is_some_and(|row| row.node.id == node.id);
        let again = |(at, then): (Instant, u64)| epoch != then || now.since(at) >= limits::FULL_SYNC_INTERVAL;
        let due = ours && self.last.is_none_or(again);
        if due {
            self.last = Some((now, epoch));
        }
        due
    }
}

/// Waits until the cluster has left `epoch`, or refuses the read. `index` is the newest that the agent has seen.
async fn next_restore(agent: &AgentInner, token: &Secret, mut index: u64, epoch: u64) {
    loop {
        agent.world.sleep(COMPARISON_PAUSE).await;
        match agent.servers.watch_node(&agent.node.name, index, token).await {
            Ok(view) if view.seen.epoch == epoch => index = view.seen.index,
            Err(SyncError::Failed(_)) => {}
            _ => return,
        }
    }
}

/// Keeps a copy of this node's rows in the catalog. Compares each change of them with the agent, and all once a minute.
pub(super) async fn watch_catalog(agent: Opaque<AgentInner>) {
    let mut watcher = CatalogWatcher {
        copy: None,
        cleanup: CleanupSchedule::default(),
        backoff: Backoff::new(COMPARISON_PAUSE, limits::FULL_SYNC_INTERVAL),
    };
    let mut tokens = agent.tokens.subscribe();
    loop {
        let token = Credential::AGENT.resolve(&agent.tokens);
        let token_replaced =
            async { while tokens.changed().await.is_ok() && Credential::AGENT.resolve(&agent.tokens) == token {} };
        // Another token may see other rows, so it ends the round and discards the copy.
        tokio::select! {
            biased;
            () = token_replaced => watcher.copy = None,
            () = watcher.run_round(&agent, &token) => {}
        }
    }
}

/// What [`watch_catalog`] remembers between its rounds.
struct CatalogWatcher {
    /// This node's rows at the last comparison. `None` if the next read must fetch all of them.
    copy: Option<CatalogSnapshot>,
    cleanup: CleanupSchedule,
    /// The pauses after refused reads.
    backoff: Backoff,
}

impl CatalogWatcher {
    /// Reads this node's rows, compares them with the agent, and pauses.
    async fn run_round(&mut self, agent: &AgentInner, token: &Secret) {
        // With a copy, the read waits for a change.
        let view = match &self.copy {
            Some(copy) => agent.servers.refresh_node(&agent.node.name, copy, false, token).await,
            None => agent.servers.watch_node(&agent.node.name, 0, token).await,
        };
        let view = agent.world.fault_point(FaultPoint::SyncComparison).await.map_err(SyncError::from).and(view);
        let pause = match view {
            Ok(view) => {
                self.backoff.reset();
                self.compare_view(agent, token, view).await;
                COMPARISON_PAUSE
            }
            Err(error) => self.handle_failed_read(agent, error),
        };
        agent.world.sleep(pause).await;
    }

    /// Compares the rows with the agent, and keeps them as the copy if they are complete.
    async fn compare_view(&mut self, agent: &AgentInner, token: &Secret, view: NodeView) {
        let NodeView { seen, filtered } = view;
        let (index, epoch) = (seen.index, seen.epoch);
        probe!(self.copy.as_ref().is_some_and(|older| older.epoch != epoch), "anti-entropy finds a restored catalog");
        let is_cleanup_due = self.cleanup.is_due(&agent.node, &seen.catalog, epoch, agent.world.clock.now());
        let scope = match &self.copy {
            _ if is_cleanup_due => SyncScope::LocalAndForeign,
            Some(older) if older.epoch == epoch => SyncScope::ChangedSince(&older.catalog),
            _ => SyncScope::Local,
        };
        agent.change(|local, now| compare(local, &agent.node, agent.server, &seen.catalog, scope, now));
        if !filtered {
            self.copy = Some(seen);
            return;
        }
        // What the token may not read seems to be missing, and is synced again after each comparison. So the next one
        // waits for the full interval, or for a restore.
        drop(seen);
        self.copy = None;
        let _ = agent.world.timeout(limits::FULL_SYNC_INTERVAL, next_restore(agent, token, index, epoch)).await;
    }

    /// Reacts to a read that has failed, and returns the pause before the next one.
    fn handle_failed_read(&mut self, agent: &AgentInner, error: SyncError) -> Duration {
        // These errors may last, so what waits for a comparison is sent without one.
        if matches!(error, SyncError::Denied(_) | SyncError::Refused(_) | SyncError::Failed(Error::Bug(_))) {
            agent.change(LocalState::send_deferred);
        }
        match error {
            SyncError::Denied(_) => {
                // The sync of the node has the same token, and logs the refusal.
                agent.change(|local, now| local.schedule_sync(RegistrationId::Node, now));
                self.copy = None;
                limits::REFUSED_AGAIN
            }
            SyncError::Failed(Error::Bug(bug)) => {
                tracing::error!(%bug, "the agent cannot read the catalog");
                COMPARISON_PAUSE
            }
            SyncError::Refused(reason) => {
                tracing::warn!(why = %reason, "the agent cannot compare its registrations with the catalog");
                self.backoff.advance()
            }
            SyncError::Failed(error) => {
                tracing::debug!(%error, "cannot read this node in the catalog: the agent tries again");
                COMPARISON_PAUSE
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::state::{CommandEntry, LogTime, State};

    #[test]
    fn what_others_registered_is_taken_away_now_and_then_and_after_a_restore() {
        let node =
            |id| Node { id: Some(Uuid::from_u128(id)), name: "n".into(), address: "::1".into(), ..Node::default() };
        let mut state = State::default();
        let command =
            Command::Register(Box::new(CatalogRegistration { node: node(1), ..CatalogRegistration::default() }));
        state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        let (mut own, mut other) = (CleanupSchedule::default(), CleanupSchedule::default());
        let at = |seconds: u64| Instant(seconds * 1_000_000_000);
        let due = [(0, 0), (1, 0), (2, 7), (3, 7), (61, 7), (62, 7)]
            .map(|(seconds, epoch)| own.is_due(&node(1), state.catalog(), epoch, at(seconds)));
        assert_eq!(due, [true, false, true, false, false, true]);
        assert!(!other.is_due(&node(2), state.catalog(), 0, at(0)), "the name is another agent's");
    }

    #[test]
    fn the_catalog_overrides_new_tags_only_after_it_has_taken_them() {
        let (node, now) = (Node { name: "n".into(), address: "::1".into(), ..Node::default() }, Instant(0));
        let (mut local, mut state) = (LocalState::new("n".into(), Default::default()), State::default());
        let define = |local: &mut LocalState, tag: &str| {
            let service = serde_json::json!({"Name": "db", "Tags": [tag], "EnableTagOverride": true});
            let source = crate::agent::local::DefinitionSource::Configuration;
            local.register(serde_json::from_value(service).unwrap(), source, true, now).unwrap();
            local.unsent(now, 9)
        };
        let items = define(&mut local, "old");
        for (_, command) in commands(&local, &node, items) {
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        }
        let sent = define(&mut local, "new");
        for wanted in ["new", "old"] {
            compare(&mut local, &node, false, state.catalog(), SyncScope::Local, now);
            assert_eq!(local.service("db").unwrap().service.tags, [wanted]);
            sent.iter().for_each(|item| local.synced(item));
        }
    }

    #[test]
    fn the_checks_of_a_service_get_its_overridden_tags_at_once() {
        let (node, now) = (Node { name: "n".into(), address: "::1".into(), ..Node::default() }, Instant(0));
        let (mut local, mut state) = (LocalState::new("n".into(), Default::default()), State::default());
        let mut apply = |command| {
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
            state.catalog().clone()
        };
        let service = serde_json::json!({"Name": "db", "EnableTagOverride": true, "Check": {"TTL": "1h"}});
        let source = crate::agent::local::DefinitionSource::Program;
        local.register(serde_json::from_value(service).unwrap(), source, true, now).unwrap();
        let items = local.unsent(now, 9);
        let older = commands(&local, &node, items.clone()).into_iter().map(|(_, it)| apply(it)).last().unwrap();
        items.iter().for_each(|item| local.synced(item));
        local.take_unverified();

        let mut service = local.service("db").unwrap().service.clone();
        service.tags = vec!["other".into()];
        let registration =
            CatalogRegistration { node: node.clone(), service: Some(service), ..CatalogRegistration::default() };
        let catalog = apply(Command::Register(registration.into()));
        compare(&mut local, &node, false, &catalog, SyncScope::ChangedSince(&older), now);
        assert_eq!(local.unsent(now, 9), [RegistrationId::Check("service:db".into())]);
    }

    #[test]
    fn a_service_that_is_removed_before_the_agent_has_seen_its_row_is_sent_again() {
        let node = Node { name: "n".into(), ..Node::default() };
        let now = Instant(0);
        let mut local = LocalState::new("n".into(), Default::default());
        let service = serde_json::from_value(serde_json::json!({"Name": "db"})).unwrap();
        local.register(service, crate::agent::local::DefinitionSource::Program, true, now).unwrap();
        local.unsent(now, 9).iter().for_each(|item| local.synced(item));
        let empty = Catalog::default();
        compare(&mut local, &node, false, &empty, SyncScope::ChangedSince(&empty), now);
        assert_eq!(local.unsent(now, 9), [RegistrationId::Node, RegistrationId::Service("db".into())]);
    }

    /// Found by a recording: an agent removed the check that says whether its node is alive, and so ended its sessions.
    #[test]
    fn what_the_leader_has_registered_stays() {
        let node = Node { name: "n".into(), address: "::1".into(), ..Node::default() };
        let check = |id: &str| Check { id: id.into(), name: id.into(), ..Check::default() };
        let checks = vec![check(SERF_HEALTH), check("foreign")];
        let registration = CatalogRegistration { node: node.clone(), checks, ..CatalogRegistration::default() };
        let command = Command::Register(Box::new(registration));
        let mut state = State::default();
        state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        for server in [true, false] {
            let mut local = LocalState::new("n".into(), Default::default());
            compare(&mut local, &node, server, state.catalog(), SyncScope::LocalAndForeign, Instant(0));
            assert_eq!(local.unsent(Instant(0), 9), [RegistrationId::Check("foreign".into())]);
        }
    }
}
