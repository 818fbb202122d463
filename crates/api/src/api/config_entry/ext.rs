//! The methods of [`ConfigEntry`] that only quorate's own crates call.

use super::ConfigEntry;
use crate::api::intention::{self, InvalidSources, Source};

pub trait ConfigEntryExt {
    /// Replaces the intentions.
    ///
    /// # Errors
    /// One of them is invalid, or there is none. The state can store this error.
    fn replace_sources(&mut self, sources: Vec<Source>) -> Result<(), InvalidSources>;
}

impl ConfigEntryExt for ConfigEntry {
    fn replace_sources(&mut self, mut sources: Vec<Source>) -> Result<(), InvalidSources> {
        if sources.is_empty() {
            return Err(InvalidSources::Empty);
        }
        intention::normalize(&mut sources, &self.name)?;
        self.fields.insert("Sources".into(), serde_json::json!(sources));
        Ok(())
    }
}
