//! The search for a text in the keys and values of a folder, in any case.

use quorate_api::steps;
use regex::bytes::{Regex, RegexBuilder};

use crate::budget::{BudgetPermit, BudgetResource};
use crate::http::HttpCall;
use crate::http::server::reply::HttpError;
use crate::limits::KIB;

/// Memory of a text search in a folder: the automaton's bytes per byte of the search string, and the automaton's cache.
const SEARCH_BYTES: usize = 512;
const SEARCH_CACHE_BYTES: usize = 256 * KIB;
/// The automaton of a search string up to this length fits into its cache, so the search looks at each byte once.
const LINEAR_SEARCH: usize = 128;

/// A search that looks at each byte once gets through so many in one step.
const STEP_BYTES: usize = 8;

pub(super) struct FolderTextSearch {
    /// Up to `LINEAR_SEARCH`.
    beginning: Regex,
    /// A longer text, with its length. The search can take a step for each pair of bytes.
    whole: Option<(Regex, usize)>,
    _permit: BudgetPermit,
}

impl FolderTextSearch {
    /// Compiles the search, and charges it to the client.
    pub(super) async fn new(call: &HttpCall, text: String) -> Result<FolderTextSearch, HttpError> {
        let is_long = text.len() > LINEAR_SEARCH;
        // The library has an automaton for each direction, their caches, and its trees while it builds them.
        let memory = 6 * (size(text.len()) + if is_long { size(LINEAR_SEARCH) } else { 0 });
        let permit = call.account.acquire(BudgetResource::Decoded, memory).await?;
        let search = call.offload().run_if(is_long, move || FolderTextSearch::compile(&text, permit)).await?;
        search.map_err(|_| HttpError::bad_request("Invalid contains: the text is too long"))
    }

    fn compile(text: &str, permit: BudgetPermit) -> Result<FolderTextSearch, regex::Error> {
        let compile = |text: &str| {
            let (mut builder, size) = (RegexBuilder::new(&regex::escape(text)), size(text.len()));
            builder.case_insensitive(true).size_limit(size).dfa_size_limit(size).build()
        };
        let beginning = &text[..text.floor_char_boundary(LINEAR_SEARCH)];
        let whole = if beginning == text { None } else { Some((compile(text)?, text.len())) };
        Ok(FolderTextSearch { beginning: compile(beginning)?, whole, _permit: permit })
    }

    pub(super) fn is_match(&self, bytes: &[u8]) -> bool {
        let has_whole = |(whole, length): &(Regex, usize)| {
            steps::spend(bytes.len().saturating_mul(*length)) && whole.is_match(bytes)
        };
        steps::spend(bytes.len() / STEP_BYTES)
            && self.beginning.is_match(bytes)
            && self.whole.as_ref().is_none_or(has_whole)
    }
}

fn size(length: usize) -> usize {
    length * SEARCH_BYTES + SEARCH_CACHE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_costly_only_where_its_beginning_occurs() {
        let text = "a".repeat(2 * LINEAR_SEARCH) + "b";
        let search = FolderTextSearch::compile(&text, BudgetPermit::default()).unwrap();
        let finds = |value: String| steps::within(100_000, || search.is_match(value.as_bytes()));
        assert_eq!([text.to_uppercase(), text.replace('b', "c")].map(finds), [Some(true), Some(false)]);
        assert_eq!(["c", "a"].map(|letter| finds(letter.repeat(10_000))), [Some(false), None]);
    }
}
