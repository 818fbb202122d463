//! The bodies of `POST /v1/diff`.

use serde::{Deserialize, Serialize};

/// Two texts to compare.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DiffRequest {
    /// The old text.
    pub before: String,
    /// The new text.
    pub after: String,
}

/// Lines that follow each other, with their line breaks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct DiffRun {
    /// The lines that both texts have. A run has either these or the others.
    pub equal: Vec<String>,
    /// The lines that only the old text has.
    pub deleted: Vec<String>,
    /// The lines that the new text has in their place.
    pub inserted: Vec<String>,
}
