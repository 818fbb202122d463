//! For which other datacenter a join token was created, so that an operator can tell which one to revoke.
//!
//! A label grants nothing.

use serde::{Deserialize, Serialize};

use super::{JoinTokenRow, tables};
use crate::codec::stored;
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{OnRestore, TableLifecycle};
use crate::state::table::{self, Table, TableRow};
use crate::state::{Key, State};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct LabelRow {
    datacenter: String,
}

/// The datacenter for whose servers the join token with this id was created, if it is another one.
pub fn datacenter_of_token<'a>(state: &'a State, id: &str) -> Option<&'a str> {
    state.enrollment.token_labels.get(id.as_bytes()).map(|row| &*row.datacenter)
}

impl State {
    /// Deletes the join tokens that a revoked server of this datacenter, or of the named one, may still have. With an empty
    /// disk, it would use one to join again. A token for one host is unused, or else gone.
    pub(super) fn end_join_tokens_of(&mut self, datacenter: Option<&str>) {
        let is_ended = |token: &&JoinTokenRow| {
            token.server
                && datacenter_of_token(self, &token.hash.id()) == datacenter
                && (datacenter.is_some() || token.uses_left != Some(1))
                && self.semantics().revocation_ends_join_tokens()
        };
        for id in Vec::from_iter(self.join_tokens().filter(is_ended).map(|token| token.hash.id())) {
            tables(self).tokens.remove(id.as_bytes());
        }
    }

    /// Also deletes the labels of join tokens that are gone, which bounds the table.
    pub(in crate::state) fn label_join_token(&mut self, id: &str, datacenter: &str) -> bool {
        if self.enrollment.tokens.get(id.as_bytes()).is_none() {
            return false;
        }
        for (id, _) in self.enrollment.token_labels.clone().prefix(b"", None) {
            if self.enrollment.tokens.get(id.as_bytes()).is_none() {
                tables(self).token_labels.remove(id.as_bytes());
            }
        }
        tables(self).token_labels.insert(Key::from(id), LabelRow { datacenter: datacenter.into() });
        true
    }
}

stored!(LabelRow, "label of a join token", version 12);

impl TableRow for LabelRow {
    const TABLE: u8 = table::id::JOIN_TOKEN_LABELS;
}

pub(in crate::state) static JOIN_TOKEN_LABELS: TableDeclaration<LabelRow> = TableDeclaration {
    name: "datacenters of join tokens",
    kind: "JoinTokenLabel",
    of: |state| &state.enrollment.token_labels,
    load: |state, key, row| drop(tables(state).token_labels.insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| tables(state).token_labels = Table::default(),
        OnRestore::Keep(|state, at| tables(state).token_labels = at.current.enrollment.token_labels.clone()),
    ),
};
