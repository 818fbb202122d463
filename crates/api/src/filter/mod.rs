//! The filter language of Consul's API: `Service.Port == 80 and "eu" in Service.Tags`.
//!
//! `grammar` turns a text into a tree, and `selected` turns the tree into a test for rows of one type. The test
//! works on the rows themselves, not on JSON. `fields` lists the fields of each type. So an invalid filter is refused
//! before any row is read, with the position of the mistake.
//!
//! This module is pure. `limits` has a bound for the length, the depth and the patterns of a filter.

mod fields;
mod grammar;
mod mistake;
mod selected;
#[cfg(test)]
mod tests;

use crate::limits;
pub use mistake::Error;
pub use selected::Selected;
use selected::Test;

/// What an implementation of [`Selected`] in another crate needs.
pub mod implement {
    pub use super::grammar::{Match, Word};
    pub use super::mistake::Mistake;
    pub use super::selected::{Test, inside};
}

pub struct Filter<T> {
    /// `None` selects all rows.
    test: Option<Test<T>>,
}

/// The fields that a filter names, such as `Meta.zone`. None if it is invalid.
pub fn paths(text: &str) -> Vec<String> {
    let (mut left, mut paths) = (Vec::from_iter(grammar::parse(text)), Vec::new());
    while let Some(expression) = left.pop() {
        match expression {
            grammar::Expression::Any(parts) | grammar::Expression::All(parts) => left.extend(parts),
            grammar::Expression::Not(inner) => left.push(*inner),
            grammar::Expression::Match(question) => {
                paths.push(Vec::from_iter(question.path.into_iter().map(|word| word.text)).join("."));
            }
        }
    }
    paths
}

/// Checks a filter without its fields, for rows of any type.
pub(crate) fn check_syntax(text: &str) -> Result<(), Error> {
    if text.is_empty() { Ok(()) } else { expression(text).map(drop) }
}

fn expression(text: &str) -> Result<grammar::Expression, Error> {
    if text.len() > limits::FILTER_TEXT {
        return Err(Error(format!("Invalid filter: {} bytes, and {} are allowed", text.len(), limits::FILTER_TEXT)));
    }
    grammar::parse(text).map_err(|mistake| mistake.shown(text))
}

impl<T: Selected> Filter<T> {
    /// Reads a filter. An empty text selects all rows.
    ///
    /// # Errors
    /// The text is not a filter, or asks for a field that the rows do not have.
    pub fn parse(text: &str) -> Result<Self, Error> {
        if text.is_empty() {
            return Ok(Filter { test: None });
        }
        let test = selected::test(expression(text)?);
        test.map(|test| Filter { test: Some(test) }).map_err(|mistake| mistake.shown(text))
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
