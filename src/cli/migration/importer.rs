//! Writes the copy: first the differences to a snapshot, and then the changes of the source.

use anyhow::Context as _;
use quorate_state::limits::{MIGRATION_BATCH, MIGRATION_BATCH_BYTES};
use quorate_state::state::Key;
use quorate_state::state::migration::{
    MigratedKeyOrZnode, Migration, MigrationAction, MigrationProgress, MigrationTransaction,
};
use serde_json::json;
use uuid::Uuid;

use super::check::ImportPlan;
use super::source::{ImportSource, RecordsByName, SourceChanges};
use super::target::ImportTarget;
use super::{ImportJob, diff};
use crate::cli::context::CliContext;

impl<S: ImportSource> ImportJob<'_, S> {
    /// Takes over the current migration, or begins one with a plan. [`ImportJob::complete`] follows.
    pub(super) async fn acquire(
        &mut self,
        current: Option<Migration>,
        importer: Uuid,
    ) -> anyhow::Result<(Migration, Option<ImportPlan>)> {
        if let Some(current) = current {
            return Ok((self.target.take_over(&current, importer).await?, None));
        }
        let plan = Box::pin(self.plan(None)).await?;
        let scope = plan.scope.clone();
        let source = self.source.identity();
        self.target.change(importer, plan.begin(source.clone())).await?;
        Ok((Migration { scope, source, importer, batches: 0, progress: MigrationProgress::default() }, Some(plan)))
    }

    /// Makes the copy complete.
    pub(super) async fn complete(&mut self, migration: &mut Migration, plan: Option<ImportPlan>) -> anyhow::Result<()> {
        if let Some(plan) = plan {
            return self.load(migration, plan).await.map(drop);
        }
        if !Box::pin(self.can_resume(migration)).await? {
            migration.progress.position = None;
        }
        self.catch_up(migration).await.map(drop)
    }

    /// Whether the copy is what the source had at its position. A source that was restored from a backup keeps its identity,
    /// and uses the same positions for other writes.
    async fn can_resume(&mut self, migration: &Migration) -> anyhow::Result<bool> {
        let Some(position) = migration.progress.position else { return Ok(false) };
        let bar = self.progress_bar();
        let Some(source) = self.source.records_at(position, &bar).await else { return Ok(false) };
        let copy = self.read_copy(&migration.scope).await?;
        Ok(diff::compare(&migration.scope, &source, &copy).is_empty())
    }

    /// Copies all that the source has acknowledged before the call. Returns a name that a client has written, if any.
    pub(super) async fn catch_up(&mut self, migration: &mut Migration) -> anyhow::Result<Option<Key>> {
        let head = self.source.head().await?;
        let mut written = self.advance(migration).await?;
        while migration.progress.position < Some(head) {
            written = self.advance(migration).await?.or(written);
        }
        Ok(written)
    }

    /// Copies the next changes, and returns as [`ImportJob::catch_up`] does.
    pub(super) async fn advance(&mut self, migration: &mut Migration) -> anyhow::Result<Option<Key>> {
        let changes = match migration.progress.position {
            Some(position) => Box::pin(self.source.poll(position)).await?,
            None => None,
        };
        let Some(SourceChanges { position, transactions, written }) = changes else {
            let plan = Box::pin(self.plan(Some(migration.scope.clone()))).await?;
            return self.load(migration, plan).await;
        };
        migration.progress.writes += u64::from(written.is_some());
        if migration.progress.position != Some(position) || !transactions.is_empty() {
            self.upload(migration, transactions, position).await?;
        }
        Ok(written)
    }

    /// Tells the cluster if the copy is current. Without batches, it reports the import as stalled. A copy that is not
    /// current gets no empty batch, which a cutover would take for progress.
    pub(super) async fn heartbeat(&mut self, migration: &mut Migration) -> anyhow::Result<()> {
        if migration.progress.position == Some(self.source.head().await?) {
            apply(self.target, migration, Vec::new()).await?;
        }
        Ok(())
    }

    /// Makes the copy equal to the plan's snapshot. Returns one of the names that this has changed, if any.
    async fn load(&mut self, migration: &mut Migration, plan: ImportPlan) -> anyhow::Result<Option<Key>> {
        let repair = diff::repair(&plan.scope, &plan.snapshot.records, &plan.copy);
        let written = repair.updates.last().map(|(name, _)| name.clone());
        migration.progress = MigrationProgress { position: None, writes: migration.progress.writes + 1, ephemerals: 0 };
        self.upload(migration, vec![repair], plan.snapshot.position)
            .await
            .context("the copy is not complete. Run the import again to resume it, or delete the copy with -cancel")?;
        Ok(written)
    }

    /// Sends transactions in batches. Each batch records how far the copy is complete, and the last one `position`.
    async fn upload(
        &mut self,
        migration: &mut Migration,
        all: Vec<MigrationTransaction>,
        position: u64,
    ) -> anyhow::Result<()> {
        let mut batches = batches(all).into_iter().peekable();
        let bar = self.progress_bar();
        migration.progress.ephemerals = self.source.ephemerals();
        while let Some(batch) = batches.next() {
            let Some(next) = batches.peek() else {
                migration.progress.position = Some(position);
                return apply(self.target, migration, batch).await;
            };
            // All revisions before the next batch are complete.
            let complete = next.first().and_then(|transaction| transaction.revision?.checked_sub(1));
            migration.progress.position = complete.or(migration.progress.position);
            apply(self.target, migration, batch).await?;
            self.source.head().await?;
            bar.inc(1);
            bar.set_length(bar.position() + batches.len() as u64);
        }
        Ok(())
    }
}

/// `-cancel`. It works without the source.
pub async fn cancel(cx: &mut CliContext, target: &ImportTarget) -> anyhow::Result<()> {
    let current = target.migration().await?.context("no import of this prefix or path is under way")?;
    let mut migration = target.take_over(&current, cx.world.entropy.uuid()).await?;
    let copy = target.records(&migration.scope, async || Ok(())).await?;
    migration.progress.position = None;
    for batch in batches(vec![diff::repair(&migration.scope, &RecordsByName::new(), &copy)]) {
        apply(target, &mut migration, batch).await?;
    }
    target.change(migration.importer, MigrationAction::Cancel).await?;
    cx.print(&json!({ "Cancelled": true }), |out| writeln!(out, "The import is cancelled, and its copy is deleted"))
}

async fn apply(
    target: &ImportTarget,
    migration: &mut Migration,
    transactions: Vec<MigrationTransaction>,
) -> anyhow::Result<()> {
    let action = MigrationAction::Apply { batch: migration.batches, transactions, progress: migration.progress };
    target.change(migration.importer, action).await?;
    migration.batches += 1;
    Ok(())
}

/// At least one batch. A transaction is split only if it does not fit into a batch of its own.
fn batches(transactions: Vec<MigrationTransaction>) -> Vec<Vec<MigrationTransaction>> {
    // With this least weight, the bound on bytes also bounds the number of updates.
    let weight = |(name, record): &(Key, Option<MigratedKeyOrZnode>)| {
        (name.as_bytes().len() + record.as_ref().map_or(0, MigratedKeyOrZnode::bytes))
            .max(MIGRATION_BATCH_BYTES / MIGRATION_BATCH)
    };
    let parts = transactions.into_iter().flat_map(|MigrationTransaction { revision, updates }| {
        pack(updates, weight).into_iter().map(move |updates| MigrationTransaction { revision, updates })
    });
    pack(parts, |part| part.updates.iter().map(weight).sum())
}

/// Divides items in their order into groups that weigh at most one batch. A heavier item gets a group of its own.
fn pack<T>(items: impl IntoIterator<Item = T>, weight: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut packed = Vec::new();
    let mut last = Vec::new();
    let mut total = 0;
    for item in items {
        total += weight(&item);
        if total > MIGRATION_BATCH_BYTES && !last.is_empty() {
            packed.push(std::mem::take(&mut last));
            total = weight(&item);
        }
        last.push(item);
    }
    packed.push(last);
    packed
}
