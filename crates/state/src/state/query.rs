//! Prepared queries: queries about a service that are stored under a name.
//!
//! The state needs only a query's name, its session, and whether it is a template. The query itself is a text here,
//! and `crate::prepared_query` reads it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::node_key;
use super::index::{OrdMap, OrdSet};
use super::lifecycle::RestoreContext;
use super::refusal::{Refusal, Result};
use super::session::key_of;
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, State, WatchSubject};
use crate::codec::stored;
use crate::limits::{MAX_NAME, MAX_PREPARED_QUERY};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PreparedQuery {
    /// Unique in upper and lower case. A query without a name has only its id.
    pub name: String,
    /// A template responds for every name that begins with its own, unless a longer template matches.
    pub template: bool,
    /// The query is deleted when this session ends.
    pub session: Option<Uuid>,
    /// The whole query: a JSON object with Consul's names.
    pub definition: String,
}

impl PreparedQuery {
    /// The name to look the query up by, if there is one.
    fn label(&self) -> Option<Key> {
        (self.template || !self.name.is_empty()).then(|| node_key(&self.name))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedQueryRow {
    pub query: PreparedQuery,
    pub create_index: u64,
    pub modify_index: u64,
}

stored!(PreparedQueryRow, "prepared query row", version 1);

impl TableRow for PreparedQueryRow {
    const TABLE: u8 = table::id::QUERIES;
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct PreparedQueryTable {
    pub(super) rows: Table<PreparedQueryRow>,
    /// Queries by lower-case name. Derived from the rows like `by_session`, not stored.
    by_name: OrdMap<Key, Uuid>,
    /// The queries of each session.
    by_session: OrdSet<(Uuid, Uuid)>,
}

impl PreparedQueryTable {
    pub fn get(&self, id: Uuid) -> Option<&Arc<PreparedQueryRow>> {
        self.rows.get(id.as_bytes())
    }

    /// The query for a name: the one with exactly this name, or else the template with the longest match.
    pub fn named(&self, name: &str) -> Option<(Uuid, &Arc<PreparedQueryRow>)> {
        let name = node_key(Some(name).filter(|name| name.len() <= MAX_NAME)?);
        let name = name.as_bytes();
        (0..=name.len()).rev().find_map(|end| {
            let id = *self.by_name.get(&name[..end])?;
            let row = self.get(id)?;
            (row.query.template || end == name.len()).then_some((id, row))
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = (Uuid, &Arc<PreparedQueryRow>)> {
        self.rows.prefix(b"", None).map(|(key, row)| (Uuid::from_slice(key.as_bytes()).unwrap_or_default(), row))
    }

    pub(super) fn load(&mut self, key: Key, row: PreparedQueryRow) {
        let id = Uuid::from_slice(key.as_bytes()).unwrap_or_default();
        self.remove(id);
        if let Some(label) = row.query.label() {
            self.by_name.insert(label, id);
        }
        if let Some(session) = row.query.session {
            self.by_session.insert((session, id));
        }
        self.rows.insert(key, row);
    }

    /// The queries that no session ends.
    pub(super) fn without_sessions(&self) -> PreparedQueryTable {
        let mut rest = self.clone();
        self.by_session.iter().for_each(|(_, id)| drop(rest.remove(*id)));
        rest
    }

    fn remove(&mut self, id: Uuid) -> Option<Arc<PreparedQueryRow>> {
        let old = self.rows.remove(id.as_bytes())?;
        if let Some(label) = old.query.label() {
            self.by_name.remove(&label);
        }
        if let Some(session) = old.query.session {
            self.by_session.remove(&(session, id));
        }
        Some(old)
    }
}

impl PreparedQueryRow {
    /// A query that depends on a session ends with it.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<PreparedQueryRow> {
        let row = || PreparedQueryRow { create_index: at.revision, modify_index: at.revision, ..self.clone() };
        self.query.session.is_none().then(row)
    }
}

impl State {
    /// Creates a query with an id that the proposer drew, or changes an existing one.
    pub(super) fn store_query(
        &mut self,
        id: Uuid,
        new: bool,
        query: &PreparedQuery,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if query.name.len() > MAX_NAME {
            return Err(Refusal::QueryNameTooLong);
        }
        if query.definition.len() > MAX_PREPARED_QUERY {
            return Err(Refusal::QueryTooLong);
        }
        let old = self.queries.get(id);
        if new && (id.is_nil() || old.is_some()) {
            return Err(Refusal::QueryIdTaken { id });
        }
        if !new && old.is_none() {
            return Err(Refusal::QueryNotFound { id });
        }
        if let Some(session) = query.session {
            self.existing(session)?;
        }
        let owner = query.label().and_then(|label| self.queries.by_name.get(&label));
        if let Some(owner) = owner.filter(|owner| **owner != id) {
            return Err(Refusal::QueryNameTaken { name: query.name.clone(), owner: *owner });
        }
        // Otherwise a request for an id could find a query with this name.
        if Uuid::try_parse(&query.name).is_ok_and(|named| self.queries.get(named).is_some()) {
            return Err(Refusal::QueryNameIsId { name: query.name.clone() });
        }
        let create_index = old.map_or(step.revision, |old| old.create_index);
        if old.is_none_or(|old| old.query != *query) {
            let row = PreparedQueryRow { query: query.clone(), create_index, modify_index: step.revision };
            self.queries.load(key_of(id), row);
            step.touch(WatchSubject::Query, key_of(id));
        }
        Ok(CommandReply::Query(id))
    }

    pub(super) fn delete_query(&mut self, id: Uuid, step: &mut CommandExecution<'_>) -> bool {
        let there = self.queries.remove(id).is_some();
        if there {
            step.touch(WatchSubject::Query, key_of(id));
        }
        there
    }

    /// Deletes the queries of an ended session.
    pub(super) fn end_queries(&mut self, session: Uuid, step: &mut CommandExecution<'_>) {
        let of_it = self.queries.by_session.range((session, Uuid::nil())..).take_while(|(owner, _)| *owner == session);
        let ids: Vec<Uuid> = of_it.map(|(_, id)| *id).collect();
        ids.into_iter().for_each(|id| {
            self.delete_query(id, step);
        });
    }
}
