//! Makes the copy writable, once no client has written to the source for the quiet period.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_state::state::migration::{MigratedKeyOrZnode, Migration, MigrationAction, MigrationProtocol};
use serde_json::{Value, json};

use super::ImportJob;
use super::source::{ImportSource, RecordsByName};
use super::verify::ImportComparison;
use crate::limits;
use crate::world::Instant;

/// A cutover fails if the importer that follows the source makes no progress for this long.
const IMPORT_FOLLOWER_TIMEOUT: Duration = Duration::from_secs(15);

impl<S: ImportSource> ImportJob<'_, S> {
    /// `-cutover`. The follower's record says whether the scope has changed.
    pub(super) async fn cut_over(&mut self) -> anyhow::Result<()> {
        let before = self.wait_for_follower().await?;
        let quiet_since = self.cx.world.clock.now();
        let copy = if S::REPORTS_ALL_CHANGES { RecordsByName::new() } else { self.read_copy(&before.scope).await? };
        self.wait_for_quiet_period(quiet_since).await?;
        if self.flags.verify {
            // A write meanwhile refuses the cutover below, and the end of a lease does no harm.
            let ImportComparison { lasting, json, .. } = self.compare(&before.scope).await?;
            if lasting > 0 {
                self.cx.print_json(&json)?;
            }
            ensure!(lasting == 0, "no cutover: {lasting} differences. Restart -follow, or -cancel the import");
        }
        // As late as possible, so that it also finds a change within the quiet period.
        let outdated = self.source.find_outdated(&copy).await?;
        let migration = self.wait_for_follower().await?;
        let progress = migration.progress;
        ensure!(
            progress.writes == before.progress.writes,
            "no cutover: the source still changes. Stop the clients that write, and try again"
        );
        if let Some(name) = outdated {
            bail!("no cutover: the follower has not yet found a change of {name:?}. Let it run, and try again");
        }
        let (data, positions) = self.finish(&migration).await?;
        self.cx.print(&data, |out| writeln!(out, "The copy is writable, as of {positions}"))
    }

    /// The import without a flag: copies, and cuts over.
    pub(super) async fn import_once(&mut self) -> anyhow::Result<()> {
        let current = self.migration().await?;
        let (mut migration, plan) = self.acquire(current, self.cx.world.entropy.uuid()).await?;
        self.complete(&mut migration, plan).await?;
        self.wait_for_quiet_period(self.cx.world.clock.now()).await?;
        let (records, imported) = self.summary(&migration).await?;
        if let Some(name) = self.catch_up(&mut migration).await? {
            bail!(
                "{name:?} has changed meanwhile, so the copy stays read-only. Stop the clients of the source and import \
                 again, or delete the copy with -cancel"
            );
        }
        let (mut data, positions) = self.finish(&migration).await?;
        data["Records"] = records.into();
        self.cx.print(&data, |out| writeln!(out, "Imported {imported} of {positions}"))
    }

    /// Waits until the copy has all that the source has acknowledged before the call.
    pub(super) async fn wait_for_follower(&mut self) -> anyhow::Result<Migration> {
        let head = self.source.head().await?;
        let world = self.cx.world.clone();
        let mut seen = None;
        let mut deadline = world.clock.now();
        loop {
            let migration = self.migration().await?;
            let migration =
                migration.context("no import of this prefix or path is under way: begin one with -follow")?;
            // A copy that is ahead dates from before a restore of the source.
            let current = head..=self.source.head().await?;
            if migration.progress.position.is_some_and(|position| current.contains(&position)) {
                return Ok(migration);
            }
            // Each new batch shows that the follower advances, and extends the deadline.
            if seen.replace(migration.batches) != Some(migration.batches) {
                deadline = world.clock.now() + IMPORT_FOLLOWER_TIMEOUT;
            }
            ensure!(
                world.clock.now() < deadline,
                "the copy is not current, and does not advance. Start -follow, and wait until it shows its lag"
            );
            self.pause().await?;
        }
    }

    async fn wait_for_quiet_period(&mut self, began: Instant) -> anyhow::Result<()> {
        while self.cx.world.clock.now().since(began) < self.flags.quiet_period {
            self.pause().await?;
        }
        Ok(())
    }

    /// Sleeps for one poll, and then takes the events that have arrived from the source.
    async fn pause(&mut self) -> anyhow::Result<()> {
        self.cx.world.sleep(limits::IMPORT_POLL).await;
        self.source.head().await.map(drop)
    }

    /// Returns the positions of both sides, as JSON and in words.
    async fn finish(&self, migration: &Migration) -> anyhow::Result<(Value, String)> {
        // Each ephemeral node of the source may be a lock, which the copy would grant a second time.
        ensure!(
            migration.progress.ephemerals == 0,
            "no cutover: the source has {} ephemeral nodes. Stop their clients, wait until the sessions have ended, and \
             try again",
            migration.progress.ephemerals
        );
        self.target.change(migration.importer, MigrationAction::Cutover { writes: migration.progress.writes }).await?;
        let source = migration.progress.position.unwrap_or_default();
        let target_position = self.target.status().await.context("the cutover is done, but then")?.position;
        let text = format!("{0} {1}. The {0} is now {2}", S::POSITION, S::show(source), S::show(target_position));
        Ok((json!({ "SourcePosition": source, "Position": target_position }), text))
    }

    /// Returns the number of records of the copy, and its content in words.
    async fn summary(&mut self, migration: &Migration) -> anyhow::Result<(usize, String)> {
        let copy = self.read_copy(&migration.scope).await?;
        let leases = BTreeSet::from_iter(copy.values().filter_map(MigratedKeyOrZnode::lease)).len();
        Ok(match migration.scope.protocol {
            MigrationProtocol::Etcd => (copy.len(), format!("{} keys and {leases} leases", copy.len())),
            MigrationProtocol::ZooKeeper => {
                let nodes = copy.keys().filter(|path| path.as_bytes() != b"/").count();
                (nodes, format!("{nodes} nodes"))
            }
        })
    }
}
