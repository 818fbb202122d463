//! `-verify` and `-copy-back`, which both begin with a comparison of everything.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use quorate_state::state::Key;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationScope};
use quorate_state::state::zookeeper::ZnodeKind;
use serde_json::{Value, json};

use super::source::{ImportSource, RecordsByName};
use super::{ImportJob, diff};

pub struct ImportComparison {
    /// The number of differences.
    all: usize,
    /// The same without the names that the source has changed during the comparison.
    pub lasting: usize,
    /// For `-format=json`.
    pub json: Value,
}

impl<S: ImportSource> ImportJob<'_, S> {
    pub(super) async fn verify(&mut self) -> anyhow::Result<()> {
        let scope = self.migration().await?.map_or_else(|| self.endpoint.scope.clone(), |migration| migration.scope);
        let ImportComparison { all, lasting, json } = self.compare(&scope).await?;
        self.cx.print_json(&json)?;
        ensure!(all == 0, "{all} differences, of which {} come from changes during the comparison", all - lasting);
        Ok(())
    }

    /// Prints each difference as text.
    pub(super) async fn compare(&mut self, scope: &MigrationScope) -> anyhow::Result<ImportComparison> {
        let snapshot = self.read_source().await?;
        for warning in &snapshot.warnings {
            writeln!(self.cx.err, "Warning: {warning}")?;
        }
        if self.migration().await?.is_some()
            && let Err(error) = self.wait_for_follower().await
        {
            writeln!(self.cx.err, "Warning: {error:#}")?;
        }
        let copy = self.read_lasting(scope).await?;
        ensure!(
            !(snapshot.records.is_empty() && copy.is_empty()),
            "nothing to verify: neither side has {} under {:?}. Check the address of the source, -prefix and -exclude",
            S::RECORDS,
            scope.root
        );
        let differences = diff::compare(scope, &snapshot.records, &copy);
        if differences.is_empty() {
            writeln!(self.cx.text_out(), "No difference in {} {}", copy.len(), S::RECORDS)?;
            return Ok(ImportComparison {
                all: 0,
                lasting: 0,
                json: json!({ "Records": copy.len(), "Differences": [] }),
            });
        }
        let changed = self.changed_since(snapshot.position).await?;
        let mut listed = Vec::new();
        for difference in &differences {
            let has_changed = changed.contains(difference.name);
            if self.cx.is_json() {
                let mut fields = difference.json();
                fields["ChangedMeanwhile"] = has_changed.into();
                listed.push(fields);
            }
            let note = if has_changed { " (changed during the comparison)" } else { "" };
            writeln!(self.cx.text_out(), "{difference}{note}")?;
        }
        self.cx.text_out().flush()?;
        let lasting = differences.iter().filter(|difference| !changed.contains(difference.name)).count();
        Ok(ImportComparison {
            all: differences.len(),
            lasting,
            json: json!({ "Records": copy.len(), "Differences": listed }),
        })
    }

    pub(super) async fn copy_back(&mut self) -> anyhow::Result<()> {
        let scope = &self.endpoint.scope;
        let imports = self.target.status().await?.imports;
        let unfinished = imports.iter().find(|migration| migration.scope.overlaps(scope));
        ensure!(unfinished.is_none(), "the import has had no cutover, so the source is current. End it with -cancel");
        let source = self.read_source().await?.records;
        let copy = self.read_lasting(scope).await?;
        ensure!(
            copy.keys().any(|name| !scope.shares(name.as_bytes())),
            "this cluster has no {} under {:?}, so the source would lose all. Check the address of the cluster",
            S::RECORDS,
            scope.root
        );
        let differences = diff::compare(scope, &source, &copy);
        differences.iter().try_for_each(|difference| writeln!(self.cx.text_out(), "{difference}"))?;
        self.cx.text_out().flush()?;
        let document = |written: bool| {
            let listed = Vec::from_iter(differences.iter().map(diff::RecordDiff::json));
            json!({ "Differences": listed, "Written": written })
        };
        if self.cx.is_json() && !self.flags.overwrite_source {
            self.cx.print_json(&document(false))?;
        }
        ensure!(
            self.flags.overwrite_source,
            "nothing was written. To give the source these data, add -overwrite-source"
        );
        ensure!(self.source.ephemerals() == 0, "the source has ephemeral nodes: stop their clients first");

        // Delete in reverse order, so that children go before their parents. Then write, with parents first.
        let deletions = differences.iter().rev().filter(|difference| difference.copy.is_none());
        for difference in deletions.chain(differences.iter().filter(|difference| difference.copy.is_some())) {
            let written = self.source.write_back(difference).await;
            written.with_context(|| format!("cannot copy {:?} back. The command can be repeated", difference.name))?;
        }
        let completed = self.source.complete_write_back(&source, &copy).await;
        completed.context("cannot complete the copy back. The command can be repeated")?;
        ensure!(
            self.read_lasting(scope).await? == copy,
            "this cluster has changed meanwhile. Stop the clients that write, and repeat the command"
        );
        if self.cx.is_json() {
            return self.cx.print_json(&document(true));
        }
        Ok(writeln!(self.cx.text_out(), "Copied {} {} back", differences.len(), S::RECORDS)?)
    }

    /// The copy without its ephemeral nodes.
    async fn read_lasting(&mut self, scope: &MigrationScope) -> anyhow::Result<RecordsByName> {
        let mut copy = self.read_copy(scope).await?;
        copy.retain(|_, record| match record {
            MigratedKeyOrZnode::Node(node) => !matches!(node.kind, ZnodeKind::Ephemeral(_)),
            MigratedKeyOrZnode::Key { .. } => true,
        });
        Ok(copy)
    }

    async fn changed_since(&mut self, mut position: u64) -> anyhow::Result<BTreeSet<Key>> {
        let head = self.source.head().await?;
        let mut names = BTreeSet::new();
        while position < head
            && let Some(changes) = self.source.poll(position).await?
        {
            position = changes.position;
            names.extend(changes.transactions.into_iter().flat_map(|it| it.updates).map(|(name, _)| name));
        }
        Ok(names)
    }
}
