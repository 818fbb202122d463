//! Turns a tree into a test for rows.
//!
//! A path leads through the types: a struct needs the name of a field, a map needs a key, and a list needs nothing,
//! because any element can match. The type at the end of the path evaluates the condition.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;

use super::grammar::{FieldMatch, FilterExpression, FilterToken, MatchOperator};
use super::mistake::FilterSyntaxError;
use crate::api::weak::parse_bool;
use crate::error::nearest_of;
use crate::steps;

/// Comparing so many bytes takes as long as a step of a pattern.
const STEP_BYTES: usize = 8;

pub type RowPredicate<T> = Box<dyn Fn(&T) -> bool + Send + Sync>;

/// A type that a filter can test, or that a path can lead through.
pub trait Filterable: Sized + 'static {
    /// Builds the test for the rest of a path, from this type on.
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError>;
}

/// Builds the test for a whole tree.
pub fn test<T: Filterable>(expression: FilterExpression) -> Result<RowPredicate<T>, FilterSyntaxError> {
    let tests = |parts: Vec<FilterExpression>| parts.into_iter().map(test).collect::<Result<Vec<RowPredicate<T>>, _>>();
    Ok(match expression {
        FilterExpression::Any(parts) => {
            let parts = tests(parts)?;
            Box::new(move |row| parts.iter().any(|part| steps::spend(1) && part(row)))
        }
        FilterExpression::All(parts) => {
            let parts = tests(parts)?;
            Box::new(move |row| parts.iter().all(|part| steps::spend(1) && part(row)))
        }
        FilterExpression::Not(inner) => {
            let inner = test::<T>(*inner)?;
            Box::new(move |row| !inner(row))
        }
        FilterExpression::Match(condition) => T::test(&condition.path, &condition)?,
    })
}

impl FieldMatch {
    /// The type at the end of the path cannot evaluate the condition.
    fn refused(&self, kind: &str) -> FilterSyntaxError {
        let path: Vec<&str> = self.path.iter().map(|name| name.text.as_str()).collect();
        FilterSyntaxError {
            at: self.path.first().map_or(0, |name| name.at),
            said: format!("{} is {kind}", path.join(".")),
        }
    }

    /// The path needs the name of a field here.
    pub fn no_field(&self, name: Option<&FilterToken>, names: &[&str]) -> FilterSyntaxError {
        let all = names.join(", ");
        let Some(name) = name else { return self.refused(&format!("no value: name a field in it, of {all}")) };
        let hint = match nearest_of(&name.text, names.iter().copied()) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("there are {all}"),
        };
        FilterSyntaxError { at: name.at, said: format!("there is no field {:?}, {hint}", name.text) }
    }

    /// The path continues, but this type has no fields.
    fn ended(&self, next: &FilterToken, kind: &str) -> FilterSyntaxError {
        FilterSyntaxError { at: next.at, said: format!("there is no {:?} in {kind}", next.text) }
    }
}

impl Filterable for String {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        if let [next, ..] = path {
            return Err(condition.ended(next, "a string"));
        }
        let (negated, value) = (condition.negated, condition.value.text.clone());
        Ok(match condition.relation {
            MatchOperator::Equal => Box::new(move |text| (*text == value) != negated),
            MatchOperator::Contains => {
                Box::new(move |text| steps::spend(text.len() / STEP_BYTES) && text.contains(&value) != negated)
            }
            MatchOperator::Matches => {
                let pattern = crate::pattern::Pattern::go(&value).map_err(|error| unfit(&condition.value, &error))?;
                Box::new(move |text| pattern.is_match(text) != negated)
            }
            MatchOperator::Empty => return Err(condition.refused("a string: compare it with \"\"")),
        })
    }
}

fn unfit(pattern: &FilterToken, error: &regex::Error) -> FilterSyntaxError {
    let said = crate::pattern::cause(error);
    FilterSyntaxError { at: pattern.at, said: format!("the pattern cannot be used: {said}") }
}

impl Filterable for IpAddr {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let test = String::test(path, condition)?;
        Ok(Box::new(move |address| test(&address.to_string())))
    }
}

/// For types that can only be equal or different.
fn equal<T: PartialEq + Send + Sync + 'static>(
    path: &[FilterToken],
    condition: &FieldMatch,
    kind: &str,
    read: fn(&str) -> Option<T>,
) -> Result<RowPredicate<T>, FilterSyntaxError> {
    if let [next, ..] = path {
        return Err(condition.ended(next, kind));
    }
    if condition.relation != MatchOperator::Equal {
        return Err(condition.refused(&format!("{kind}: compare it by == or !=")));
    }
    let (negated, value) = (condition.negated, &condition.value);
    let wrong = || FilterSyntaxError { at: value.at, said: format!("expected {kind}") };
    let value = read(&value.text).ok_or_else(wrong)?;
    Ok(Box::new(move |actual| (*actual == value) != negated))
}

impl Filterable for bool {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        equal(path, condition, "true or false", parse_bool)
    }
}

/// For all types of numbers. A number that does not fit into the type equals none.
macro_rules! numbers {
    ($($number:ty)*) => {
        $(impl Filterable for $number {
            fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
                let test = equal(path, condition, "a whole number", |text| text.parse::<i64>().ok())?;
                Ok(Box::new(move |number| test(&i64::from(*number))))
            }
        })*
    };
}

numbers!(u8 u16 u32);

impl<T: Filterable> Filterable for Vec<T> {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let negated = condition.negated;
        if path.is_empty() {
            return match condition.relation {
                MatchOperator::Empty => Ok(Box::new(move |list| list.is_empty() != negated)),
                MatchOperator::Contains => {
                    let equal = FieldMatch { relation: MatchOperator::Equal, negated: false, ..condition.clone() };
                    let test = T::test(&[], &equal)?;
                    Ok(Box::new(move |list| steps::spend(list.len()) && list.iter().any(&test) != negated))
                }
                _ => Err(condition.refused("a list: ask by contains, in or is empty")),
            };
        }
        let test = T::test(path, condition)?;
        Ok(Box::new(move |list| steps::spend(list.len()) && list.iter().any(&test)))
    }
}

impl<T: Filterable> Filterable for BTreeMap<String, T> {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let negated = condition.negated;
        let Some((key, rest)) = path.split_first() else {
            let value = condition.value.text.clone();
            return match condition.relation {
                MatchOperator::Empty => Ok(Box::new(move |map| map.is_empty() != negated)),
                MatchOperator::Contains => Ok(Box::new(move |map| map.contains_key(&value) != negated)),
                _ => Err(condition.refused("a map: name a key in it, or ask by contains, in or is empty")),
            };
        };
        let (key, test) = (key.text.clone(), T::test(rest, condition)?);
        // A missing value differs from every value.
        Ok(Box::new(move |map| map.get(&key).map_or(negated, &test)))
    }
}

/// For rows without a type of their own. A missing field counts as empty, false or 0, because config entries omit those.
impl Filterable for Value {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let (negated, relation, wanted) = (condition.negated, condition.relation, condition.value.text.clone());
        let text: RowPredicate<String> = match relation {
            MatchOperator::Empty => Box::new(String::is_empty),
            _ => String::test(&[], &FieldMatch { negated: false, ..condition.clone() })?,
        };
        let holds = move |value: &Value| match (value, relation) {
            (Value::String(actual), _) => text(actual),
            (Value::Null, MatchOperator::Equal) => wanted.is_empty() || parse_bool(&wanted) == Some(false),
            (Value::Null, _) => text(&String::new()),
            (Value::Bool(actual), MatchOperator::Equal) => parse_bool(&wanted) == Some(*actual),
            (Value::Number(actual), MatchOperator::Equal) => wanted.parse().ok() == actual.as_f64(),
            (Value::Array(list), MatchOperator::Empty) => list.is_empty(),
            (Value::Array(list), MatchOperator::Contains) => {
                steps::spend(list.len()) && list.iter().any(|actual| *actual == wanted)
            }
            (Value::Object(map), MatchOperator::Empty) => map.is_empty(),
            (Value::Object(map), MatchOperator::Contains) => map.contains_key(&wanted),
            _ => false,
        };
        let path = Vec::from_iter(path.iter().map(|name| name.text.clone()));
        Ok(Box::new(move |row| {
            let mut values = vec![row];
            for name in &path {
                let owners = values.into_iter().flat_map(|value| match value {
                    Value::Array(list) => list.as_slice(),
                    one => std::slice::from_ref(one),
                });
                values = owners.map(|owner| &owner[name]).collect();
            }
            steps::spend(values.len()) && values.into_iter().any(|value| holds(value) != negated)
        }))
    }
}

/// Turns the test of a field into a test of the struct that contains it.
pub fn inside<T: 'static, F: Filterable>(
    field: fn(&T) -> &F,
    path: &[FilterToken],
    condition: &FieldMatch,
) -> Result<RowPredicate<T>, FilterSyntaxError> {
    let test = F::test(path, condition)?;
    Ok(Box::new(move |row| test(field(row))))
}
