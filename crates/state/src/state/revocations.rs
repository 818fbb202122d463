//! The newest changes of permissions and of folder rules, and whom each one concerns (A1, C3).
//!
//! A server authorizes and validates a write in its own state, and the entry carries the index of that state's newest
//! revocation. The entry is refused if a later revocation concerns its token or its keys. The server then checks the write
//! again. Once an entry is refused, so is every later copy of it, also if the change is undone.
//!
//! Each row names the index before it. So a gap shows, whether it comes from the bound of the table, from a restore or from
//! an upgrade. A gap concerns everybody.

use std::cell::LazyCell;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::table::{self, TableRow};
use super::{CommandEntry, Key, State, TouchedRow, WatchSubject};
use crate::codec::stored;
use crate::limits::MAX_REVOCATIONS;

/// Bytes of a folder rule's prefix that a revocation records. A truncated prefix only matches more keys.
const MAX_REVOKED_PREFIX: usize = 256;

/// The beginning of a [`rule_key`].
const RULE: &[u8] = b"rule:";

/// Its key is the revision, and its number within the revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PermissionRevocation {
    /// The revision of the revocation before this one.
    previous: u64,
    /// A key of [`WatchSubject::Revoked`].
    scope: Key,
}

stored!(PermissionRevocation, "revocation", version 10);

impl TableRow for PermissionRevocation {
    const TABLE: u8 = table::id::REVOCATIONS;
}

/// The key of [`WatchSubject::Revoked`] for the rule of a folder. A shortened prefix only concerns more keys.
pub(super) fn rule_key(prefix: &[u8]) -> Key {
    Key::from(&[RULE, &prefix[..prefix.len().min(MAX_REVOKED_PREFIX)]].concat()[..])
}

impl State {
    /// Records the revocations among the changes of one command. `previous` is their index before the command.
    pub(super) fn record_revocations(&mut self, mut previous: u64, changes: &[TouchedRow]) {
        if self.indexes.of(WatchSubject::Revoked) == previous || !self.semantics().records_revocations() {
            return;
        }
        for (number, change) in (0_u64..).zip(changes.iter().filter(|change| change.subject == WatchSubject::Revoked)) {
            let key = Key::from([change.revision, number].map(u64::to_be_bytes).as_flattened());
            self.revocations.insert(key, PermissionRevocation { previous, scope: change.key.clone() });
            previous = change.revision;
            let oldest = self.revocations.prefix(b"", None).next().map(|(key, _)| key.clone());
            if let Some(oldest) = oldest.filter(|_| self.revocations.len() > MAX_REVOCATIONS) {
                self.revocations.remove(oldest.as_bytes());
            }
        }
    }

    /// Whether an entry was checked against permissions or rules that have changed since, or is a conditional write
    /// whose objects may have changed. If the entry names no caller, any revocation outdates it.
    pub(super) fn is_outdated(&self, entry: &CommandEntry) -> bool {
        if self.fails_condition(&entry.command) {
            return true;
        }
        let Some(seen) = entry.permissions_index.filter(|seen| *seen < self.indexes.of(WatchSubject::Revoked)) else {
            return false;
        };
        let command = LazyCell::new(|| entry.command.without_annotation());
        entry
            .caller
            .is_none_or(|caller| self.is_revoked_since(seen, caller.token, &|rule| command.depends_on_rule(rule)))
    }

    /// Whether a change after `revision` can concern the permissions of a token, or a folder's rule whose prefix
    /// `matters` accepts. The cost depends on the number of revocations since then.
    pub fn is_revoked_since(&self, revision: u64, token: Option<Uuid>, matters: &dyn Fn(&[u8]) -> bool) -> bool {
        if revision >= self.indexes.of(WatchSubject::Revoked) {
            return false;
        }
        let mut later = self.revocations.starting_at(&(revision + 1).to_be_bytes()).map(|(_, row)| row).peekable();
        // Some revocations since `revision` are missing from the table, and they may have concerned anybody.
        if later.peek().is_none_or(|first| first.previous > revision) {
            return true;
        }
        // The ids of the token and of its roles and policies. The current ones are enough, because a change of those
        // links is itself a revocation of the token or the role.
        let sources = token.map(|accessor| self.acl.sources_of(accessor)).unwrap_or_default();
        // A scope is empty for everybody, or else an id, or the prefix of a rule.
        later.map(|row| row.scope.as_bytes()).any(|scope| {
            scope.is_empty()
                || Uuid::from_slice(scope).is_ok_and(|id| sources.contains(&id))
                || scope.strip_prefix(RULE).is_some_and(matters)
        })
    }
}
