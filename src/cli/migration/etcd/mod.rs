//! An etcd as a source: pages at one revision, and a watch from that revision on.
//!
//! The watch is read during the copy too. Otherwise a source that compacts more often than a copy takes would never be reached.

mod connection;
mod pages;

use std::collections::{BTreeMap, VecDeque};

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use futures_util::FutureExt;
use indicatif::ProgressBar;
use prost::Message;
use quorate_node::etcd::client::EtcdClientWatch;
use quorate_node::etcd::messages::{
    DeleteRangeRequest, Empty, Event, KeyValue, LeaseGrantRequest, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    PutRequest, RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse,
};
use quorate_state::state::Key;
use quorate_state::state::etcd::EtcdKeyRow;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationScope, MigrationTransaction};

use self::connection::EtcdSourceConnection;
use self::pages::{RangePaginator, range};
use super::diff::RecordDiff;
use super::fatal;
use super::source::{ImportSource, RecordsByName, SourceChanges, SourceEndpoint, SourceSnapshot};
use crate::client::address::Address;
use crate::limits;
use crate::limits::MIB;
use crate::world::World;

/// An importer that is catching up writes its buffered events when they reach this size.
const ETCD_IMPORT_EVENTS: usize = 8 * MIB;
/// The bytes of events that an importer holds while it copies. Further ones wait in the history of the source.
const ETCD_IMPORT_BACKLOG: usize = 512 * MIB;

const DELETE: i32 = 1;

pub struct EtcdSource {
    world: World,
    connection: EtcdSourceConnection,
    scope: MigrationScope,
    cluster: u64,
    follows: bool,
    /// `None` before the first read, and if the user may not watch. Then each change takes another snapshot.
    watch: Option<EtcdClientWatch>,
    /// Its responses that no poll has taken yet, and their size.
    backlog: VecDeque<WatchResponse>,
    backlog_bytes: usize,
    /// Whether its progress notifications never overtake events. Otherwise all keys are watched, so that each revision
    /// has an event.
    has_ordered_progress: bool,
    /// The TTLs of the leases of one snapshot or poll. 0 for a lease that has ended.
    ttls: BTreeMap<i64, u64>,
}

impl ImportSource for EtcdSource {
    const RECORDS: &str = "keys";
    const POSITION: &str = "revision";
    const REPORTS_ALL_CHANGES: bool = true;

    fn show(position: u64) -> String {
        position.to_string()
    }

    async fn connect(
        world: &World,
        address: &Address,
        endpoint: &SourceEndpoint,
        follows: bool,
    ) -> anyhow::Result<Self> {
        let mut connection = EtcdSourceConnection::open(world, address, &endpoint.logins).await?;
        let has_ordered_progress = connection.orders_progress().await;
        let mut source = EtcdSource {
            world: world.clone(),
            connection,
            scope: endpoint.scope.clone(),
            cluster: 0,
            follows,
            watch: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            has_ordered_progress,
            ttls: BTreeMap::new(),
        };
        source.head().await?;
        Ok(source)
    }

    fn identity(&self) -> String {
        format!("the etcd cluster {:x}", self.cluster)
    }

    fn demands_password(&self) -> bool {
        self.connection.has_token()
    }

    async fn head(&mut self) -> anyhow::Result<u64> {
        let request =
            RangeRequest { key: range(self.scope.root.as_bytes()).0, count_only: true, ..RangeRequest::default() };
        let response: RangeResponse = self.connection.call("KV/Range", &request).await?;
        let header = response.header.context("the response of the source has no header")?;
        self.cluster = header.cluster_id;
        self.fill_backlog()?;
        Ok(header.revision.try_into()?)
    }

    async fn snapshot(&mut self, bar: &ProgressBar) -> anyhow::Result<SourceSnapshot> {
        self.watch = None;
        let position = self.head().await?;
        let records = self.read(position, bar).await?;
        let mut warnings = Vec::new();
        if records.is_empty() {
            warnings.push(format!("the source has no keys under {:?}", self.scope.root));
        }
        Ok(SourceSnapshot { position, records, warnings })
    }

    async fn records_at(&mut self, position: u64, bar: &ProgressBar) -> Option<RecordsByName> {
        // The revision is compacted or in the future. Any other error also fails the snapshot that follows.
        self.read(position, bar).await.ok()
    }

    async fn poll(&mut self, after: u64) -> anyhow::Result<Option<SourceChanges>> {
        let head = self.head().await?;
        // The source was restored from a backup.
        if head < after {
            return Ok(None);
        }
        // Without a watch, only a new snapshot can tell what has changed.
        if head > after && self.watch.is_none() {
            return Ok(None);
        }
        let mut changes = SourceChanges { position: after, ..SourceChanges::default() };
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut is_partial = false;
        // Collect events until the head is reached or they are large enough, but never stop between two fragments.
        while is_partial || (changes.position < head && bytes < ETCD_IMPORT_EVENTS) {
            let response = self.receive().await?;
            if response.compact_revision > 0 {
                return Ok(None);
            }
            ensure!(!response.canceled, "the source has cancelled the watch: {}", response.cancel_reason);
            // The newest revision that is complete with this response, if it tells one.
            let reached = match response.events.last() {
                // The next fragment can have more of the same revision.
                _ if response.fragment => None,
                Some(last) => last.kv.as_ref().map(|row| row.mod_revision),
                None if !self.has_ordered_progress => None,
                None => response.header.as_ref().map(|header| header.revision),
            };
            changes.position = changes.position.max(reached.unwrap_or_default().try_into()?);
            is_partial = response.fragment;
            bytes += response.encoded_len();
            events.extend(response.events);
        }
        self.ttls.clear();
        for event in events {
            self.add(event, after, &mut changes).await?;
        }
        Ok(Some(changes))
    }

    async fn write_back(&mut self, difference: &RecordDiff<'_>) -> anyhow::Result<()> {
        let key = Bytes::copy_from_slice(difference.name.as_bytes());
        let Some(MigratedKeyOrZnode::Key { row, ttl }) = difference.copy else {
            let request = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
            return self.connection.call::<Empty>("KV/DeleteRange", &request).await.map(drop);
        };
        self.ttls.clear();
        if row.lease != 0 && self.ttl(row.lease).await? == 0 {
            let request = LeaseGrantRequest { id: row.lease, ttl: ttl.cast_signed() };
            self.connection.call::<Empty>("Lease/LeaseGrant", &request).await?;
        }
        let request = PutRequest { key, value: row.value.clone(), lease: row.lease, ..PutRequest::default() };
        self.connection.call::<Empty>("KV/Put", &request).await.map(drop)
    }
}

impl EtcdSource {
    /// Reads all keys at a revision, and watches from there.
    async fn read(&mut self, position: u64, bar: &ProgressBar) -> anyhow::Result<RecordsByName> {
        self.backlog.clear();
        self.backlog_bytes = 0;
        self.ttls.clear();
        self.watch = self.open_watch(position).await?;
        let mut pages = RangePaginator::new(&self.scope.root, position.try_into()?);
        let mut rows = Vec::new();
        loop {
            let page: RangeResponse = self.connection.call("KV/Range", pages.request()).await?;
            if pages.reaches_end() {
                bar.set_length(bar.position() + page.count.unsigned_abs());
            }
            bar.inc(page.kvs.len() as u64);
            self.fill_backlog()?;
            let has_more = pages.advance(&page);
            rows.extend(page.kvs.into_iter().filter(|row| self.scope.covers(&row.key)));
            if !has_more {
                break;
            }
        }
        // Ask for the leases' TTLs only after all pages. A compaction can take the revision away, so the pages hurry.
        let mut records = RecordsByName::new();
        for row in rows {
            records.insert(Key::from(&row.key[..]), self.record(row).await?);
        }
        Ok(records)
    }

    async fn open_watch(&mut self, after: u64) -> anyhow::Result<Option<EtcdClientWatch>> {
        let prefix = if self.has_ordered_progress { self.scope.root.as_str() } else { "" };
        let (key, range_end) = range(prefix.as_bytes());
        // One revision early, because etcd can lose the deletions of the revision at which it has compacted.
        let start_revision = after.try_into()?;
        // Without fragments, one message has up to 1,000 revisions, whatever their size.
        let create =
            WatchCreateRequest { key, range_end, start_revision, prev_kv: true, fragment: true, ..Default::default() };
        let watch = self.connection.watch(create).await?;
        if watch.is_none() && self.follows {
            return Err(fatal(if prefix == self.scope.root {
                "the source denies the watch. Give the user of -etcd-user or -etcd-cert a role that may read all \
                 keys of -prefix"
            } else {
                "the source denies a watch of all keys, which -follow needs with etcd before 3.4.31 or 3.5.13. Let the \
                 user read all keys, or stop the clients and import in one step, without -check and -follow"
            }));
        }
        Ok(watch)
    }

    /// Takes the responses that have arrived, so that the watch does not fall behind in the source.
    fn fill_backlog(&mut self) -> anyhow::Result<()> {
        while self.backlog_bytes < ETCD_IMPORT_BACKLOG {
            let Some(response) = self.watch.as_mut().and_then(|watch| watch.receive().now_or_never()) else { break };
            let response = response?;
            self.backlog_bytes += response.encoded_len();
            self.backlog.push_back(response);
        }
        Ok(())
    }

    /// The next response of the watch, which is behind the source.
    async fn receive(&mut self) -> anyhow::Result<WatchResponse> {
        if let Some(response) = self.backlog.pop_front() {
            self.backlog_bytes -= response.encoded_len();
            return Ok(response);
        }
        let watch = self.watch.as_mut().context("bug: a poll without a watch")?;
        let deadline = self.world.clock.now() + limits::IMPORT_TIMEOUT;
        while self.world.clock.now() < deadline {
            match self.world.timeout(limits::IMPORT_POLL, watch.receive()).await {
                Some(response) => return Ok(response?),
                None if self.has_ordered_progress => watch.request_progress(),
                None => {}
            }
        }
        bail!("the watch of the source does not advance")
    }

    async fn add(&mut self, event: Event, after: u64, changes: &mut SourceChanges) -> anyhow::Result<()> {
        let row = event.kv.context("an event of the source has no key")?;
        let revision = Some(row.mod_revision.try_into()?);
        if revision <= Some(after) || !self.scope.covers(&row.key) {
            return Ok(());
        }
        let key = Key::from(&row.key[..]);
        let old_lease = event.prev_kv.map_or(0, |old| old.lease);
        // A key that is deleted with its lease does not count as a client's write.
        let is_end_of_lease = event.kind == DELETE && old_lease != 0 && self.ttl(old_lease).await? == 0;
        if !is_end_of_lease {
            changes.written = Some(key.clone());
        }
        let update = (key, if event.kind == DELETE { None } else { Some(self.record(row).await?) });
        match changes.transactions.last_mut().filter(|last| last.revision == revision) {
            Some(last) => last.updates.push(update),
            None => changes.transactions.push(MigrationTransaction { revision, updates: vec![update] }),
        }
        Ok(())
    }

    async fn record(&mut self, row: KeyValue) -> anyhow::Result<MigratedKeyOrZnode> {
        let ttl = if row.lease == 0 { 0 } else { self.ttl(row.lease).await? };
        let row = EtcdKeyRow {
            value: row.value,
            create_revision: row.create_revision.try_into()?,
            mod_revision: row.mod_revision.try_into()?,
            version: row.version.try_into()?,
            lease: row.lease,
        };
        Ok(MigratedKeyOrZnode::Key { row, ttl })
    }

    async fn ttl(&mut self, id: i64) -> anyhow::Result<u64> {
        if let Some(ttl) = self.ttls.get(&id) {
            return Ok(*ttl);
        }
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let response: LeaseTimeToLiveResponse = self.connection.call("Lease/LeaseTimeToLive", &request).await?;
        Ok(*self.ttls.entry(id).or_insert(response.granted_ttl.try_into().unwrap_or_default()))
    }
}
