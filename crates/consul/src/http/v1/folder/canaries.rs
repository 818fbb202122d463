//! Caches the compiled canary filters of drafts. After each change of a folder, every host that follows it is tested
//! against the filters of all its drafts.

use std::sync::Arc;

use quorate_api::steps;

use crate::api::folder::Host;
use crate::api::rollout::{OPT_IN_FILTER, OPT_IN_META};
use crate::filter::{self, Filter};
use crate::http::server::take_all;
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt};

/// What the cache takes for an entry beside its text and its filter.
const ENTRY_BYTES: usize = 256;

/// `None` if the text is no valid filter, which only a restored backup can have.
type CompiledCanaryFilter = Option<Arc<Filter<Host>>>;

/// By their texts, so a change of a draft needs no invalidation.
pub(crate) struct CanaryFilterCache(Mutex<LruCache<String, CompiledCanaryFilter>>);

impl CanaryFilterCache {
    pub fn new(capacity: usize) -> CanaryFilterCache {
        CanaryFilterCache(Mutex::new(LruCache::new(usize::MAX, capacity)))
    }

    pub fn clear(&self) {
        let evicted = take_all(&mut self.0.locked());
        drop(evicted);
    }

    /// An empty filter selects no host.
    pub(super) fn selects(&self, text: &str, host: &Host) -> bool {
        let (name, value) = OPT_IN_META;
        // A filter that begins with the opt-in selects only hosts that have opted in. That is checked apart, because an
        // `or` later in the filter could select others.
        let is_allowed = !text.starts_with(OPT_IN_FILTER) || host.meta.get(name).is_some_and(|actual| actual == value);
        is_allowed && !text.is_empty() && self.compiled(text.to_owned()).is_some_and(|filter| filter.wants(host))
    }

    /// Returns a test of whether a filter selects the host with a name. Reports have no metadata, so a filter that uses
    /// metadata selects none.
    pub(super) fn by_name(&self, text: &str) -> impl Fn(&str) -> bool + use<> {
        let text = text.strip_prefix(OPT_IN_FILTER).unwrap_or(text);
        let uses_names = !text.is_empty() && filter::paths(text).iter().all(|path| path == "Host");
        let filter = uses_names.then(|| self.compiled(text.to_owned())).flatten();
        move |name| filter.as_ref().is_some_and(|filter| filter.wants(&Host { host: name.into(), ..Host::default() }))
    }

    fn compiled(&self, text: String) -> CompiledCanaryFilter {
        if let Some(cached) = self.0.locked().get(&text) {
            return cached.clone();
        }
        let compiled = Filter::parse(&text).ok().map(Arc::new);
        let weight = ENTRY_BYTES + text.len() + filter::memory(&text);
        // Compiling was cut off, so the filter may be valid.
        if !steps::is_exhausted() {
            let _evicted = self.0.locked().insert(text, compiled.clone(), weight);
        }
        compiled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits;

    #[test]
    fn a_filter_whose_compiling_was_cut_off_is_not_remembered_as_invalid() {
        let (canaries, host) =
            (CanaryFilterCache::new(limits::CANARY_CACHE_BYTES), Host { host: "web".into(), ..Host::default() });
        assert_eq!(steps::within(1, || canaries.selects("Host matches web", &host)), None);
        assert!(canaries.selects("Host matches web", &host));
    }

    #[test]
    fn a_filter_is_compiled_once_until_others_need_its_memory() {
        let canaries = CanaryFilterCache::new(limits::CANARY_CACHE_BYTES);
        let compiled = |number: usize| canaries.compiled(format!("Host matches `{number}(.{{100}}){{200}}`")).unwrap();
        let first = compiled(0);
        assert!(Arc::ptr_eq(&first, &compiled(0)));
        (1..2 * limits::CANARY_CACHE_BYTES / limits::FILTER_PATTERN).for_each(|number| drop(compiled(number)));
        assert!(!Arc::ptr_eq(&first, &compiled(0)));
    }
}
