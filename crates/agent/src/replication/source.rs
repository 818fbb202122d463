//! The source of a replica: any server of the datacenter that has the data.
//!
//! A stream keeps a pointer to what it has sent, and sends what differs. Permissions are checked before each batch. A
//! token that may read only a part of the dataset gets nothing, because the replica could not tell that from a
//! deletion.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::probe;

use super::lineage;
use super::messages::{
    DatasetDescription, SourcePosition, SourcePositionResponse, SubscribeRequest, SubscribeResponse, parts, receive,
    send,
};
use crate::acl::{AccessControl, AccessLevel, AclResource};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::call::TypedCall;
use crate::rpc::{self, StreamReceiver, StreamSender};
use crate::state::acl::ANONYMOUS;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::folder::ReplicatedKeyProtection;
use crate::state::replica::{ReplicaPosition, ReplicaRecord, ReplicaRecordId, ReplicaUpdate, ReplicatedDataset};
use crate::state::{Key, State, StateDigest, WatchSubject};
use crate::store::{KeyStreamEvent, ReadOptions, ReadResult, Store, WatchScope};

/// Serves the replicas of other datacenters.
pub struct ReplicationSource {
    pub store: Store,
    pub access: Arc<AccessControl>,
    /// Has the id of this cluster.
    pub identity: rpc::RpcIdentity,
}

/// Two functions: one selects a table of the state, and one lists the updates since an older version of that table.
type ReplicatedTable<T> = (fn(&State) -> &T, fn(&State, &T) -> Vec<ReplicaUpdate>);

/// The protections that a replica must have in a state: which prefixes are secret, and which keys were erased.
fn protections_for(subscription: &SubscribeRequest, state: &State) -> BTreeSet<ReplicatedKeyProtection> {
    match &subscription.dataset {
        ReplicatedDataset::Prefix(prefix) if subscription.extended => state.rules().exported_protections(prefix),
        _ => BTreeSet::new(),
    }
}

/// The protections that a replica has, and the digest of the rules that they were last compared with.
struct SentProtections {
    protections: BTreeSet<ReplicatedKeyProtection>,
    rules: StateDigest,
}

impl SentProtections {
    /// Whether the replica's protections are still those of `state`. They are compared only if the rules have changed.
    fn is_current(&mut self, subscription: &SubscribeRequest, state: &State) -> bool {
        let rules = state.rules().digest();
        std::mem::replace(&mut self.rules, rules) == rules || self.protections == protections_for(subscription, state)
    }

    /// One batch with all changes of keys after the revision `since`, and with the change of the protections to
    /// `newer`. They go together because protections have no history: one must neither arrive after the keys that it
    /// hides, nor before the write that has replaced an erased value.
    fn catch_up(
        &self,
        newer: &BTreeSet<ReplicatedKeyProtection>,
        state: &State,
        prefix: &Key,
        since: u64,
    ) -> Vec<ReplicaUpdate> {
        let keys = state.kv().history().after(since).map(|change| &change.key);
        let keys = BTreeSet::from_iter(keys.filter(|key| key.as_bytes().starts_with(prefix.as_bytes())));
        let keys =
            keys.into_iter().map(|key| ReplicaUpdate::of_key(key, state.kv().get(key.as_bytes()).map(|row| &**row)));
        let removed =
            self.protections.difference(newer).cloned().map(ReplicaRecordId::Protection).map(ReplicaUpdate::Delete);
        let added = newer.difference(&self.protections).cloned().map(ReplicaRecord::Protection).map(ReplicaUpdate::Put);
        keys.chain(removed).chain(added).collect()
    }
}

impl ReplicationSource {
    /// Handles the call `SourcePosition`.
    pub async fn position(&self, request: &[u8]) -> Result<Bytes> {
        let subscription = SourcePosition::decode_request(request)?;
        let state = match self.newest(&subscription).await {
            Err(Error::Operator(reason)) => {
                return SourcePosition::encode_response(&SourcePositionResponse::Refused(reason));
            }
            state => state?,
        };
        let index = match &subscription.dataset {
            ReplicatedDataset::Acl => state.index_of(WatchSubject::Acl),
            ReplicatedDataset::Config => state.index_of(WatchSubject::Config),
            ReplicatedDataset::Prefix(prefix) => state.kv().prefix_index(prefix.as_bytes()),
        };
        let (position, origin, dataset) = (self.at(index)?, state.acl_origin(), &subscription.dataset);
        let description = DatasetDescription {
            lineage: lineage::of(&state, dataset, (&self.store.identity().datacenter, position.cluster)),
            is_empty: !state.has_own(dataset),
            lacks_secrets: state.acl().has_digests(),
        };
        SourcePosition::encode_response(&SourcePositionResponse::Described { position, origin, description })
    }

    /// Handles the stream `Replica`.
    pub async fn serve(&self, mut incoming: StreamReceiver, outgoing: StreamSender) {
        let served = async {
            let subscription: SubscribeRequest = receive(&mut incoming).await?;
            let sent = async {
                match &subscription.dataset {
                    ReplicatedDataset::Acl => {
                        self.send_table(&subscription, &outgoing, WatchSubject::Acl, (State::acl, State::acl_updates))
                            .await
                    }
                    ReplicatedDataset::Config => {
                        self.send_table(
                            &subscription,
                            &outgoing,
                            WatchSubject::Config,
                            (State::config, State::config_updates),
                        )
                        .await
                    }
                    ReplicatedDataset::Prefix(prefix) => self.send_keys(&subscription, prefix, &outgoing).await,
                }
            };
            tokio::select! {
                biased;
                _ = incoming.receive() => Ok(()),
                failed = sent => failed,
            }
        };
        if let Err(error) = served.await
            && send(&outgoing, &SubscribeResponse::Failed(error.to_string())).await.is_ok()
        {
            let _ = outgoing.end().await;
        }
    }

    fn at(&self, index: u64) -> Result<ReplicaPosition> {
        let cluster = self.identity.cluster().ok_or_else(|| Error::Retry("No cluster leader".into()))?;
        Ok(ReplicaPosition { cluster, index })
    }

    /// A state that has all acknowledged writes, if the subscriber may read it.
    async fn newest(&self, subscription: &SubscribeRequest) -> Result<Box<State>> {
        self.store.require_data().await?;
        let state = self.store.read_once(&ReadOptions::default(), |state| Box::new(state.clone())).await?.value;
        let state = state.ok_or_else(|| Error::Bug("a state is always there".into()))?;
        self.authorize(subscription, &state).map(|()| state)
    }

    /// Checks that this datacenter can be the source of the dataset, and that the subscriber may read all of it.
    fn authorize(
        &self,
        SubscribeRequest { dataset, hashed, token, .. }: &SubscribeRequest,
        state: &State,
    ) -> Result<()> {
        let (access, name) = (&self.access, &self.store.identity().datacenter);
        if *dataset == ReplicatedDataset::Acl {
            if !access.is_on() || access.primary.is_some() {
                return Err(Error::Operator(format!(
                    "{name} is no primary datacenter: it needs acl.enabled, and all datacenters the same primary_datacenter"
                )));
            }
            if state.acl().token(ANONYMOUS).is_none() || state.replicas().acl().is_some() {
                return Err(Error::Retry(format!("{name} has no tokens of its own yet")));
            }
        }
        if *dataset == ReplicatedDataset::Config && state.replicas().get(dataset).is_some() {
            return Err(Error::Retry(format!("{name} has no config entries of its own")));
        }
        // Datacenters that have joined by token need no replication token. The subscriber has proven that it is a
        // server, and a revocation ends its connection, whereas a token would outlive that.
        if EnrollmentView::of(state).is_federated() {
            return Ok(());
        }
        let refused = |reason: String| Error::Operator(format!("{name} refuses acl.tokens.replication: {reason}"));
        let permissions = access.permissions(state, &token.0).map_err(|unknown| refused(unknown.to_string()))?;
        let allowed = match dataset {
            ReplicatedDataset::Acl => {
                permissions.demand(AclResource::Acl, "", if *hashed { AccessLevel::Read } else { AccessLevel::Write })
            }
            // Whoever may write tokens can give itself that permission.
            ReplicatedDataset::Config => {
                permissions.demand(AclResource::Acl, "", AccessLevel::Write).or_else(|_| permissions.demand_config())
            }
            ReplicatedDataset::Prefix(prefix) => {
                let wanted = if access.key_lists { AccessLevel::List } else { AccessLevel::Read };
                permissions.demand_all(AclResource::Key, prefix.as_bytes(), wanted)
            }
        };
        probe!(allowed.is_err(), "a source refuses the replication token");
        allowed.map_err(|denied| refused(denied.to_string()))
    }

    /// Follows the table that `of` selects, and sends what `updates` finds changed in it.
    async fn send_table<T: Clone>(
        &self,
        subscription: &SubscribeRequest,
        stream: &StreamSender,
        subject: WatchSubject,
        (of, updates): ReplicatedTable<T>,
    ) -> Result<()> {
        let (mut sent, mut index): (Option<T>, u64) = (None, 0);
        loop {
            let options = ReadOptions { index, wait: Some(limits::REPLICA_CHECK), ..ReadOptions::default() };
            let evaluate =
                |state: &State| ReadResult { value: Some(Box::new(state.clone())), index: state.index_of(subject) };
            let response = self.store.read(&options, WatchScope::Prefix(subject, "".into()), evaluate).await?;
            let Some(state) = response.value else { continue };
            self.authorize(subscription, &state)?;
            let position = self.at(response.index)?;
            // `sent` is the table as the replica has it. In the first round the replica gets a complete copy, unless it
            // is already at this position. Later it gets the differences, if the index has moved.
            match &sent {
                Some(_) if response.index == index => {}
                Some(older) => self.send_batch(subscription, stream, updates(&state, older), position, false).await?,
                None if subscription.position == Some(position) => {}
                None => self.send_copy(subscription, stream, &state, position).await?,
            }
            (sent, index) = (Some(of(&state).clone()), response.index);
        }
    }

    /// Follows the event stream, and begins with a copy whenever the history does not reach back far enough.
    async fn send_keys(&self, subscription: &SubscribeRequest, prefix: &Key, stream: &StreamSender) -> Result<()> {
        let local_cluster = self.at(0)?.cluster;
        // The revision up to which the replica has all changes. `None` if it needs a complete copy.
        let mut sent =
            subscription.position.filter(|position| position.cluster == local_cluster).map(|position| position.index);
        let mut protected = None::<SentProtections>;
        loop {
            let state = self.newest(subscription).await?;
            let (floor, revision) = (state.kv().history().floor(), state.revision().max(1));
            let protections = protections_for(subscription, &state);
            // In the first round, only a digest of the replica's protections is known. If that differs, copy
            // everything.
            if protected.is_none() && ReplicatedKeyProtection::digest(protections.iter()) != subscription.protections {
                sent = None;
            }
            probe!(sent.is_some_and(|sent| sent < floor), "a replica is behind the history of its source");
            // Bring the replica to a revision from which events can follow. If the history covers its position, it
            // needs a batch only for changed protections. Otherwise it gets a complete copy.
            let since = match sent.filter(|sent| (floor..=revision).contains(sent)) {
                Some(since)
                    if let Some(old) = &protected
                        && old.protections != protections =>
                {
                    let updates = old.catch_up(&protections, &state, prefix, since);
                    self.send_batch(subscription, stream, updates, self.at(revision)?, false)
                        .await
                        .map(|()| revision)?
                }
                Some(since) => since,
                None => self.send_copy(subscription, stream, &state, self.at(revision)?).await.map(|()| revision)?,
            };
            let protected = protected.insert(SentProtections { protections, rules: state.rules().digest() });
            drop(state);
            sent = Some(self.send_events(subscription, prefix, stream, protected, since).await?);
        }
    }

    /// Sends one batch for each revision, until the history has a gap or a protection changes. Returns the last revision
    /// that was sent.
    async fn send_events(
        &self,
        subscription: &SubscribeRequest,
        prefix: &Key,
        stream: &StreamSender,
        protected: &mut SentProtections,
        mut sent: u64,
    ) -> Result<u64> {
        let Ok(mut events) = self.store.stream(&ReadOptions::default(), prefix.clone(), Some(sent)).await? else {
            return Ok(sent);
        };
        let world = self.store.world();
        let mut checked = world.clock.now();
        loop {
            let event = events.ready();
            if !self.store.read_local(|state| protected.is_current(subscription, state)) {
                return Ok(sent);
            }
            let updates = match event {
                Some(KeyStreamEvent::Changes { changes, .. }) => {
                    changes.iter().map(|change| ReplicaUpdate::of_key(&change.key, change.after.as_deref())).collect()
                }
                Some(KeyStreamEvent::Gone { .. } | KeyStreamEvent::Restored { .. }) => return Ok(sent),
                // An empty batch moves the replica's position, which keeps it within the history while other keys
                // change.
                Some(KeyStreamEvent::Bookmark(_)) => Vec::new(),
                // No event is ready. Wait for one, until the next check of the leader is due.
                None if world.clock.now().since(checked) < limits::REPLICA_CHECK => {
                    world.timeout(limits::REPLICA_CHECK, events.changed()).await;
                    continue;
                }
                None => {
                    // A server without a leader ends the stream, so that the replica turns to another one.
                    let newest = self.newest(subscription).await?.kv().prefix_index(prefix.as_bytes());
                    checked = world.clock.now();
                    // The replica confirms its copy against the prefix's index, so an empty batch must bring it there.
                    if newest <= sent {
                        continue;
                    }
                    Vec::new()
                }
            };
            if events.position() > sent {
                self.store.read_local(|state| self.authorize(subscription, state))?;
                sent = events.position();
                self.send_batch(subscription, stream, updates, self.at(sent)?, false).await?;
            }
        }
    }

    async fn send_copy(
        &self,
        subscription: &SubscribeRequest,
        stream: &StreamSender,
        state: &State,
        at: ReplicaPosition,
    ) -> Result<()> {
        let records =
            state.records(&subscription.dataset).filter(|record| !matches!(record, ReplicaRecord::Protection(_)));
        let protections = protections_for(subscription, state).into_iter().map(ReplicaRecord::Protection);
        let updates: Box<dyn Iterator<Item = ReplicaUpdate> + Send> =
            Box::new(records.chain(protections).map(ReplicaUpdate::Put));
        self.send_batch(subscription, stream, updates, at, true).await
    }

    async fn send_batch(
        &self,
        subscription: &SubscribeRequest,
        stream: &StreamSender,
        updates: impl IntoIterator<Item = ReplicaUpdate, IntoIter: Send> + Send,
        position: ReplicaPosition,
        complete: bool,
    ) -> Result<()> {
        let (world, hashed) = (self.store.world(), subscription.hashed);
        // A replica deletes a token when its life is over. So this server's clock shortens that life only for an old
        // replica, which does not end tokens by its own clock. With 0, nothing is shortened.
        let now = if subscription.describe { 0 } else { self.store.raft().time().0 };
        let extended = subscription.extended;
        let readable = updates.into_iter().filter(move |update: &ReplicaUpdate| extended || !update.is_identity());
        let exported = readable.map(move |update: ReplicaUpdate| update.exported(hashed, now));
        for (updates, last) in parts(exported, world.entropy.portion(limits::REPLICA_PART)) {
            send(
                stream,
                &if last {
                    SubscribeResponse::Batch { updates, position, complete }
                } else {
                    SubscribeResponse::Part(updates)
                },
            )
            .await?;
        }
        Ok(())
    }
}
