//! `-rollback-on-failure`: gives the keys of one change their former values. It never undoes another change.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};

use super::RolloutTarget;
use crate::api::folder::{Push, Set};
use crate::cli::context::CliContext;
use crate::cli::kv::locks::SkippedLockKeys;
use crate::client::fence::is_fenced_off;
use crate::client::folder::Selection;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;

/// Attempts of `-rollback-on-failure`, if other keys of the folder keep changing.
const ROLLBACK_ATTEMPTS: usize = 10;

pub struct RolloutRollback<'a> {
    http: &'a Http,
    prefix: &'a str,
    target: &'a RolloutTarget,
    /// The change that restores the former values. Empty for a draft, which is discarded instead.
    inverse: Push,
}

impl<'a> RolloutRollback<'a> {
    pub async fn prepare(
        http: &'a Http,
        prefix: &'a str,
        target: &'a RolloutTarget,
    ) -> anyhow::Result<RolloutRollback<'a>> {
        let message = format!("Roll back the failed rollout of revision {}", target.revision);
        let mut inverse = Push { message, ..Push::default() };
        if target.change.draft.is_empty() {
            let before = Selection { at: Some(target.revision.saturating_sub(1)), ..Selection::default() };
            let keys = http.folder_content(prefix, &before, &ReadOptions::default()).await?.data.keys;
            let mut keys = BTreeMap::from_iter(keys.into_iter().map(|entry| (entry.key.clone(), entry)));
            for (key, _) in target.edits() {
                match keys.remove(key) {
                    Some(old) => inverse.set.push(Set { key: old.key, value: old.value, flags: old.flags }),
                    None => inverse.delete.push(key.clone()),
                }
            }
        }
        Ok(RolloutRollback { http, prefix, target, inverse })
    }

    /// Discards the draft, or publishes the inverse change and returns its revision.
    pub async fn run(mut self, cx: &mut CliContext) -> anyhow::Result<Option<RolloutTarget>> {
        let RolloutRollback { http, prefix, target, .. } = self;
        let name = &target.change.draft;
        if !name.is_empty() {
            let drafts = http.folder_drafts(prefix, &ReadOptions::default()).await?.data;
            ensure!(drafts.iter().any(|draft| draft.revision == target.revision), "somebody has changed the draft");
            http.folder_discard(prefix, name).await?;
            writeln!(cx.out, "Discarded the draft {name:?} of {prefix}")?;
            return Ok(None);
        }
        for _ in 0..ROLLBACK_ATTEMPTS {
            let now = http.folder_content(prefix, &Selection::default(), &ReadOptions::default()).await?.data;
            target.check_intact(&now)?;
            self.inverse.base = Some(now.revision);
            match http.folder_extended_push(prefix, &self.inverse, None, true).await {
                Ok(written) => {
                    let revision = written.revision;
                    let mut skipped = SkippedLockKeys::default();
                    skipped.add_written(cx, &written)?;
                    skipped.remove_from(&mut self.inverse);
                    let has_undone = !self.inverse.set.is_empty() || !self.inverse.delete.is_empty();
                    ensure!(has_undone, "locks use all its keys: run kv rollback when they are free");
                    writeln!(cx.out, "Rolled back: revision {revision} of {prefix} undoes {}", target.revision)?;
                    return Ok(Some(RolloutTarget { revision, change: self.inverse }));
                }
                // Another key of the folder has changed.
                Err(error) if error.http_status() == Some(409) && !is_fenced_off(&error) => {}
                // The folder may demand a review, so store the rollback as a draft. If the 400 had another cause, the
                // draft is refused too.
                Err(error) if error.http_status() == Some(400) => {
                    self.inverse.draft = format!("rollback-{}", target.revision);
                    http.folder_push(prefix, &self.inverse).await?;
                    bail!("it needs a review: ask a colleague to run kv draft publish {prefix} {}", self.inverse.draft);
                }
                Err(error) => return Err(error.into()),
            }
        }
        bail!("the folder changes too often: use kv rollback")
    }
}
