//! What folders add to the usage of a prefix: rules, versions and drafts.

use super::routes::edits;
use crate::model::quotas::{StoredRows, decoded_length};
use crate::model::{Model, under};
use crate::request::{Request, text};

impl Model {
    pub(in crate::model) fn add_folder_rows(&self, prefix: &str, rows: &mut StoredRows) {
        let folders = &self.tables.folders;
        for (ruled, rule) in under(&folders.rules, prefix) {
            rows.add(format!("rule {rule} {}", folders.old_rules.contains(ruled)), ruled, 0);
        }
        for (key, versions) in folders.versions.iter().filter(|(key, _)| key.starts_with(prefix)) {
            for version in versions {
                rows.add(format!("version {key} {}", version.revision), key, decoded_length(&version.row["Value"]));
            }
        }
        for (name, draft) in &folders.drafts {
            let id = format!("draft {name} {}", draft["Revision"]);
            if text(&draft["Prefix"]).starts_with(prefix) {
                rows.add(id.clone(), "", 0);
            }
            for (key, row) in edits(draft).filter(|(key, _)| key.starts_with(prefix)) {
                rows.add(format!("{id} {key}"), key, decoded_length(&row["Value"]));
            }
        }
    }

    /// The keys and prefixes under which a PUT to `/v1/folder` stores data.
    pub(in crate::model) fn names_written_by_folder<'a>(&'a self, request: &'a Request) -> Vec<&'a str> {
        let set_by = |change| Vec::from_iter(edits(change).filter(|(_, row)| !row.is_null()).map(|(key, _)| key));
        let (prefix, body) = (&*request.name, &request.body);
        match request.route {
            // The keys below a rule get their first versions.
            "/v1/folder/rule/{*prefix}" => {
                let below = self.quotas.keys().map(|scope| &*scope.prefix).filter(|inner| inner.starts_with(prefix));
                below.chain([prefix]).collect()
            }
            // A draft stores its deletions too, but one that only deletes always passes.
            "/v1/folder/content/{*prefix}" if body["Draft"] != "" && !set_by(body).is_empty() => {
                edits(body).map(|(key, _)| key).chain([prefix]).collect()
            }
            "/v1/folder/content/{*prefix}" => set_by(body),
            "/v1/folder/draft/{*prefix}" => set_by(self.draft(request)),
            _ => Vec::new(),
        }
    }
}
