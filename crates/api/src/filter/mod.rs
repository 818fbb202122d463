//! The filter language of Consul's API: `Service.Port == 80 and "eu" in Service.Tags`.
//!
//! `grammar` turns a text into a tree, and `selected` turns the tree into a test for rows of one type. The test
//! works on the rows themselves, not on JSON. `fields` lists the fields of each type. So an invalid filter is refused
//! before any row is read, with the position of the mistake.
//!
//! This module does no I/O. `limits` has a bound for the length, the depth and the patterns of a filter, and a server
//! bounds its work with the meter of `steps`.

mod fields;
mod grammar;
mod mistake;
mod selected;
#[cfg(test)]
mod step_tests;
#[cfg(test)]
mod tests;

use crate::limits;
use crate::pattern::Pattern;
pub use mistake::Error;
pub use selected::Filterable;
use selected::RowPredicate;

/// What an implementation of [`Filterable`] in another crate needs.
pub mod implement {
    pub use super::grammar::{FieldMatch, FilterToken};
    pub use super::mistake::FilterSyntaxError;
    pub use super::selected::{RowPredicate, inside};
}

/// What parsing takes for each byte of a filter, beside its patterns.
const PARSE_BYTES: usize = 256;
/// What a parsed filter takes for each of its names, values and operators, beside their texts.
const WORD_BYTES: usize = 64;

pub struct Filter<T> {
    /// `None` selects all rows.
    test: Option<RowPredicate<T>>,
}

/// The fields that a filter names, such as `Meta.zone`. None if it is invalid.
pub fn paths(text: &str) -> Vec<String> {
    let path =
        |comparison: grammar::FieldMatch| Vec::from_iter(comparison.path.into_iter().map(|word| word.text)).join(".");
    comparisons(grammar::parse(text).ok()).into_iter().map(path).collect()
}

/// An upper bound on the memory that [`Filter::parse`] or [`memory`] takes, with the result. It compiles no pattern.
pub fn parse_memory(text: &str) -> usize {
    let comparisons = comparisons(text.contains("matches").then(|| expression(text).ok()).flatten());
    text.len().min(limits::FILTER_TEXT) * PARSE_BYTES + patterns(&comparisons).map(Pattern::go_memory).sum::<usize>()
}

/// An upper bound on the memory of a parsed filter while it tests a row.
pub fn memory(text: &str) -> usize {
    let comparisons = comparisons(expression(text).ok());
    let words = comparisons.iter().map(|it| it.path.len() + 2).sum::<usize>() + text.matches("not").count();
    let patterns = patterns(&comparisons).flat_map(Pattern::go).map(|pattern| pattern.memory());
    words * WORD_BYTES + 2 * text.len() + patterns.sum::<usize>()
}

fn comparisons(root: Option<grammar::FilterExpression>) -> Vec<grammar::FieldMatch> {
    let mut left = Vec::from_iter(root);
    let mut comparisons = Vec::new();
    while let Some(expression) = left.pop() {
        match expression {
            grammar::FilterExpression::Any(parts) | grammar::FilterExpression::All(parts) => left.extend(parts),
            grammar::FilterExpression::Not(inner) => left.push(*inner),
            grammar::FilterExpression::Match(comparison) => comparisons.push(comparison),
        }
    }
    comparisons
}

fn patterns(comparisons: &[grammar::FieldMatch]) -> impl Iterator<Item = &str> {
    comparisons.iter().filter(|it| it.relation == grammar::MatchOperator::Matches).map(|it| it.value.text.as_str())
}

fn expression(text: &str) -> Result<grammar::FilterExpression, Error> {
    if text.len() > limits::FILTER_TEXT {
        return Err(Error(format!("Invalid filter: {} bytes, and {} are allowed", text.len(), limits::FILTER_TEXT)));
    }
    grammar::parse(text).map_err(|mistake| mistake.to_error(text))
}

impl<T: Filterable> Filter<T> {
    /// Reads a filter. An empty text selects all rows.
    ///
    /// # Errors
    /// The text is not a filter, or requests a field that the rows do not have.
    pub fn parse(text: &str) -> Result<Self, Error> {
        if text.is_empty() {
            return Ok(Filter { test: None });
        }
        let test = selected::test(expression(text)?);
        test.map(|test| Filter { test: Some(test) }).map_err(|mistake| mistake.to_error(text))
    }

    /// Drops `guard` together with the filter, such as the permit for its memory.
    pub fn holding(self, guard: impl Send + Sync + 'static) -> Self {
        let hold = |test: RowPredicate<T>| -> RowPredicate<T> {
            Box::new(move |row| {
                let _held = &guard;
                test(row)
            })
        };
        Filter { test: self.test.map(hold) }
    }

    /// Whether all rows are selected. Then the caller does not have to build a row to test it.
    pub fn wants_all(&self) -> bool {
        self.test.is_none()
    }

    pub fn wants(&self, row: &T) -> bool {
        self.test.as_ref().is_none_or(|test| test(row))
    }

    /// Returns the selected rows.
    pub fn of(&self, mut rows: Vec<T>) -> Vec<T> {
        rows.retain(|row| self.wants(row));
        rows
    }
}
