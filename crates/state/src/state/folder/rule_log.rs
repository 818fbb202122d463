//! Who has changed which rule, and how. The log outlives the rule, so that removing a rule leaves a trace.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{AppliedRule, AuthorStamp, escaped, row_key, split};
use crate::codec::{self, stored};
use crate::limits::{CHANGES_PER_RULE, MAX_RULE_CHANGES};
use crate::state::index::OrdSet;
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, State};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleChange {
    pub revision: u64,
    pub stamp: AuthorStamp,
    /// The settings of the rule. Empty for no rule.
    pub before: Vec<String>,
    pub after: Vec<String>,
}

stored!(RuleChange, "change of a rule", version 10);

impl TableRow for RuleChange {
    const TABLE: u8 = id::RULE_CHANGES;
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RuleLog {
    /// By prefix and revision.
    pub rows: Table<RuleChange>,
    /// The keys of the rows. Not stored.
    by_revision: OrdSet<(u64, Key)>,
}

impl RuleLog {
    pub fn load(&mut self, key: Key, change: RuleChange) {
        self.by_revision.insert((change.revision, key.clone()));
        self.rows.insert(key, change);
    }

    fn append(&mut self, prefix: &Key, change: RuleChange) {
        let start = row_key(prefix.as_bytes(), b"");
        let evicted = if self.rows.count(start.as_bytes()) >= CHANGES_PER_RULE {
            self.rows.under(start).next().map(|(key, oldest)| (oldest.revision, key.clone()))
        } else {
            self.by_revision.get_min().filter(|_| self.rows.len() >= MAX_RULE_CHANGES).cloned()
        };
        if let Some(evicted) = evicted {
            self.rows.remove(evicted.1.as_bytes());
            self.by_revision.remove(&evicted);
        }
        self.load(row_key(prefix.as_bytes(), &change.revision.to_be_bytes()), change);
    }
}

/// The settings of a rule, with digests for the large ones. They are stored, so their spelling is a format.
pub(super) fn settings(AppliedRule { rule, extension, .. }: AppliedRule<'_>) -> Vec<String> {
    let files = extension.files.iter().flat_map(|file| [&file.pattern, &file.format, &file.encoding, &file.schema]);
    let settings = [
        Some(format!("versions={}", rule.versions)),
        rule.format.map(|format| format!("format={}", format.name())),
        (!rule.schema.is_empty()).then(|| format!("schema={}", digest([&rule.schema]))),
        (!extension.files.is_empty()).then(|| format!("files={}", digest(files))),
        rule.secret.then(|| "secret".into()),
        rule.review.then(|| "review".into()),
        (!extension.publisher.is_empty()).then(|| format!("publisher={}", extension.publisher)),
        extension.inherit.then(|| "inherit".into()),
    ];
    settings.into_iter().flatten().collect()
}

fn digest<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let hash = texts.into_iter().fold(Sha256::new(), |hash, text| hash.chain_update(text).chain_update([0xff]));
    codec::hex(&hash.finalize()[..6])
}

impl State {
    /// The changes of the rules above, at and below a prefix, each with the prefix of its rule.
    pub fn rule_changes<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (Key, &'a RuleChange)> {
        let rows = &self.folders.rule_log.rows;
        let has_rows = move |length: &usize| rows.count(&escaped(&prefix[..*length])) > 0;
        let above =
            (0..prefix.len()).take_while(has_rows).flat_map(move |length| rows.under(row_key(&prefix[..length], b"")));
        above.chain(rows.prefix(&escaped(prefix), None)).map(|(key, change)| (split(key).0, &**change))
    }

    /// Logs that the rule of a prefix had these [`settings`] until now.
    pub(super) fn log_rule(&mut self, prefix: &Key, before: Vec<String>, step: &CommandExecution<'_>) {
        if self.semantics().logs_rules() {
            let after = self.rules().at(prefix).map(settings).unwrap_or_default();
            let stamp = step.stamp.as_deref().cloned().unwrap_or_default();
            self.folders_mut().rule_log.append(prefix, RuleChange { revision: step.revision, stamp, before, after });
        }
    }
}
