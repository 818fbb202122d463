//! Released functions that the product does not call.

use crate::api::config_entry::ConfigEntry;
use crate::api::intention::{InvalidSources, Source};
use crate::internal::ConfigEntryExt;

impl ConfigEntry {
    #[doc(hidden)]
    pub fn set_sources_typed(&mut self, sources: Vec<Source>) -> Result<(), InvalidSources> {
        self.replace_sources(sources)
    }
}
