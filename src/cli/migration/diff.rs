//! The differences between a source and its copy. They name fields and never show values, which can be secrets.

use std::fmt;

use quorate_state::state::Key;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationScope, MigrationTransaction};
use serde_json::{Value, json};

use super::source::RecordsByName;

pub struct RecordDiff<'a> {
    pub name: &'a Key,
    pub source: Option<&'a MigratedKeyOrZnode>,
    pub copy: Option<&'a MigratedKeyOrZnode>,
    /// If both sides have the name.
    fields: Vec<&'static str>,
}

impl RecordDiff<'_> {
    pub fn json(&self) -> Value {
        json!({
            "Name": self.name.to_string(),
            "InSource": self.source.is_some(),
            "InCopy": self.copy.is_some(),
            "Fields": self.fields,
        })
    }
}

impl fmt::Display for RecordDiff<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.source, self.copy) {
            (_, None) => write!(f, "{:?}: only in the source", self.name),
            (None, _) => write!(f, "{:?}: only in this cluster", self.name),
            _ => write!(f, "{:?}: differs in {}", self.name, self.fields.join(", ")),
        }
    }
}

/// In the order of the names.
pub fn compare<'a>(scope: &MigrationScope, source: &'a RecordsByName, copy: &'a RecordsByName) -> Vec<RecordDiff<'a>> {
    let names = source.keys().chain(copy.keys().filter(|name| !source.contains_key(*name)));
    let difference = |name: &'a Key| {
        let source = source.get(name);
        let copy = copy.get(name);
        let fields = source.zip(copy).map(|(source, copy)| fields(source, copy, scope.shares(name.as_bytes())));
        let differs = fields.as_ref().is_none_or(|fields| !fields.is_empty());
        differs.then(|| RecordDiff { name, source, copy, fields: fields.unwrap_or_default() })
    };
    let mut all = Vec::from_iter(names.filter(|name| !scope.is_below(name.as_bytes())).filter_map(difference));
    all.sort_by_key(|difference| difference.name);
    all
}

/// The names of the fields that differ. Counters that this cluster's own writes can raise may be higher in the copy.
fn fields(source: &MigratedKeyOrZnode, copy: &MigratedKeyOrZnode, is_shared: bool) -> Vec<&'static str> {
    let counts_alike = |source: u64, copy: u64| source == copy || (is_shared && source < copy);
    let equal: &[(&str, bool)] = match (source, copy) {
        (MigratedKeyOrZnode::Key { row: source, ttl }, MigratedKeyOrZnode::Key { row: copy, ttl: copied_ttl }) => &[
            ("value", source.value == copy.value),
            ("version", source.version == copy.version),
            ("create revision", source.create_revision == copy.create_revision),
            ("mod revision", source.mod_revision <= copy.mod_revision),
            ("lease", source.lease == copy.lease && (*ttl == 0 || ttl == copied_ttl)),
        ],
        (MigratedKeyOrZnode::Node(source), MigratedKeyOrZnode::Node(copy)) => &[
            ("data", source.data == copy.data),
            ("access list", source.acl == copy.acl),
            ("version", source.version == copy.version),
            ("aversion", source.aversion == copy.aversion),
            ("czxid", source.czxid == copy.czxid),
            ("mzxid", source.mzxid == copy.mzxid),
            ("ctime", source.ctime == copy.ctime),
            ("mtime", source.mtime == copy.mtime),
            ("pzxid", counts_alike(source.pzxid, copy.pzxid)),
            ("sequence number", counts_alike(source.created, copy.created)),
        ],
        _ => &[("protocol", false)],
    };
    equal.iter().filter(|(_, is_equal)| !is_equal).map(|(field, _)| *field).collect()
}

/// What makes the copy equal to the source.
pub fn repair(scope: &MigrationScope, source: &RecordsByName, copy: &RecordsByName) -> MigrationTransaction {
    let differences = compare(scope, source, copy);
    let ancestors = source.iter().take_while(|(name, _)| scope.is_below(name.as_bytes()));
    let mut puts = Vec::from_iter(ancestors.chain(differences.iter().filter_map(|it| Some((it.name, it.source?)))));
    // Each batch takes a revision. In this order it finds one that the source has used, so the copy does not run ahead.
    puts.sort_by_key(|(_, record)| if let MigratedKeyOrZnode::Key { row, .. } = record { row.mod_revision } else { 0 });
    let deletions = differences.iter().rev().filter(|it| it.source.is_none()).map(|it| (it.name.clone(), None));
    let puts = puts.into_iter().map(|(name, record)| (name.clone(), Some(record.clone())));
    MigrationTransaction { revision: None, updates: deletions.chain(puts).collect() }
}
