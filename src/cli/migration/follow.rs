//! `-follow`: keeps the copy current. After any failure it starts again from the cluster's record of the migration.

use anyhow::ensure;
use serde_json::json;
use uuid::Uuid;

use super::source::ImportSource;
use super::{ImportJob, fatal, is_fatal};
use crate::limits;

/// Each attempt has a new importer id, so that the cluster refuses a delayed batch of the attempt before.
struct ImportAttempts {
    /// The first half of their ids.
    process: u64,
    count: u64,
    /// Whether the migration has been this process's.
    has_owned: bool,
}

impl ImportAttempts {
    fn owns(&self, importer: Uuid) -> bool {
        importer.as_u64_pair().0 == self.process
    }
}

impl<S: ImportSource> ImportJob<'_, S> {
    pub(super) async fn follow(&mut self) -> anyhow::Result<()> {
        let mut attempts = ImportAttempts { process: self.cx.world.entropy.u64(), count: 0, has_owned: false };
        loop {
            let failure = Box::pin(self.attempt(&mut attempts)).await.err();
            if attempts.has_owned
                && let Ok(status) = self.target.status().await
            {
                if status.cutovers.iter().any(|importer| attempts.owns(*importer)) {
                    let done = json!({ "Cutover": true });
                    return Ok(self.cx.print_line(&done, |out| writeln!(out, "The cutover is done"))?);
                }
                ensure!(
                    status.imports.iter().any(|migration| migration.scope.root == self.endpoint.scope.root),
                    "this import has ended without a cutover: it was cancelled or taken over, or the cluster was \
                     restored from a backup. To begin again, run -follow"
                );
            }
            match failure {
                Some(error) if is_fatal(&error) => return Err(error),
                Some(error) => writeln!(self.cx.err, "Warning: {error:#}. Trying again")?,
                None => {}
            }
            self.cx.world.sleep(limits::IMPORT_RETRY).await;
        }
    }

    /// Follows until something fails, or the migration is no longer that of this attempt.
    async fn attempt(&mut self, attempts: &mut ImportAttempts) -> anyhow::Result<()> {
        attempts.count += 1;
        if attempts.count > 1 {
            let source = self.endpoint.connect(&self.cx.world, true).await?;
            std::mem::replace(&mut self.source, source).close().await;
        }
        let current = self.migration().await?;
        match &current {
            None if attempts.has_owned => return Ok(()),
            Some(other) if attempts.has_owned && !attempts.owns(other.importer) && !other.importer.is_nil() => {
                return Err(fatal("another importer or -cancel has taken over"));
            }
            _ => {}
        }
        let (mut migration, plan) =
            self.acquire(current, Uuid::from_u64_pair(attempts.process, attempts.count)).await?;
        attempts.has_owned = true;
        self.complete(&mut migration, plan).await?;

        let clock = self.cx.world.clock.clone();
        let mut next_report = clock.now();
        while self.target.migration().await?.is_some_and(|current| current.importer == migration.importer) {
            let began = clock.now();
            self.advance(&mut migration).await?;
            if clock.now() >= next_report {
                next_report = clock.now() + limits::IMPORT_REPORT;
                self.heartbeat(&mut migration).await?;
                self.report(migration.progress.position.unwrap_or_default()).await?;
            }
            clock.sleep_until(began + limits::IMPORT_POLL).await;
        }
        Ok(())
    }

    async fn report(&mut self, position: u64) -> anyhow::Result<()> {
        let lag = self.source.head().await?.saturating_sub(position);
        let text = format!("Following at {0} {1}, lag {lag} {0}s", S::POSITION, S::show(position));
        Ok(self.cx.print_line(&json!({ "SourcePosition": position, "Lag": lag }), |out| writeln!(out, "{text}"))?)
    }
}
