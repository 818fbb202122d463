//! The methods of [`Catalog`] that only quorate's own crates call.

use super::Catalog;
use crate::state::Key;

pub trait CatalogExt {
    /// What [`Catalog::services`] copies: the name of each service, and after it `NAME\0TAG` for each of its tags.
    fn offers(&self) -> impl Iterator<Item = &Key>;
}

impl CatalogExt for Catalog {
    fn offers(&self) -> impl Iterator<Item = &Key> {
        self.offered.keys()
    }
}
