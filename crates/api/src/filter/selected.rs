//! Turns a tree into a test for rows.
//!
//! A path leads through the types: a struct needs the name of a field, a map needs a key, and a list needs nothing,
//! because any element can match. The type at the end of the path answers the question.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;

use super::grammar::{Expression, Match, Relation, Word};
use super::mistake::Mistake;
use crate::api::weak::parse_bool;
use crate::error::nearest_of;
use crate::steps;

/// Comparing so many bytes takes as long as a step of a pattern.
const STEP_BYTES: usize = 8;

pub type Test<T> = Box<dyn Fn(&T) -> bool + Send + Sync>;

/// A type that a filter can test, or that a path can lead through.
pub trait Selected: Sized + 'static {
    /// Builds the test for the rest of a path, from this type on.
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake>;
}

/// Builds the test for a whole tree.
pub fn test<T: Selected>(expression: Expression) -> Result<Test<T>, Mistake> {
    let tests = |parts: Vec<Expression>| parts.into_iter().map(test).collect::<Result<Vec<Test<T>>, _>>();
    Ok(match expression {
        Expression::Any(parts) => {
            let parts = tests(parts)?;
            Box::new(move |row| parts.iter().any(|part| steps::spend(1) && part(row)))
        }
        Expression::All(parts) => {
            let parts = tests(parts)?;
            Box::new(move |row| parts.iter().all(|part| steps::spend(1) && part(row)))
        }
        Expression::Not(inner) => {
            let inner = test::<T>(*inner)?;
            Box::new(move |row| !inner(row))
        }
        Expression::Match(question) => T::test(&question.path, &question)?,
    })
}

impl Match {
    /// The type at the end of the path cannot answer the question.
    fn refused(&self, kind: &str) -> Mistake {
        let path: Vec<&str> = self.path.iter().map(|name| name.text.as_str()).collect();
        Mistake { at: self.path.first().map_or(0, |name| name.at), said: format!("{} is {kind}", path.join(".")) }
    }

    /// The path needs the name of a field here.
    pub fn no_field(&self, name: Option<&Word>, names: &[&str]) -> Mistake {
        let all = names.join(", ");
        let Some(name) = name else { return self.refused(&format!("no value: name a field in it, of {all}")) };
        let hint = match nearest_of(&name.text, names.iter().copied()) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("there are {all}"),
        };
        Mistake { at: name.at, said: format!("there is no field {:?}, {hint}", name.text) }
    }

    /// The path continues, but this type has no fields.
    fn ended(&self, next: &Word, kind: &str) -> Mistake {
        Mistake { at: next.at, said: format!("there is no {:?} in {kind}", next.text) }
    }
}

impl Selected for String {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        if let [next, ..] = path {
            return Err(question.ended(next, "a string"));
        }
        let (negated, value) = (question.negated, question.value.text.clone());
        Ok(match question.relation {
            Relation::Equal => Box::new(move |text| (*text == value) != negated),
            Relation::Contains => {
                Box::new(move |text| steps::spend(text.len() / STEP_BYTES) && text.contains(&value) != negated)
            }
            Relation::Matches => {
                let pattern = crate::pattern::Pattern::go(&value).map_err(|error| unfit(&question.value, &error))?;
                Box::new(move |text| pattern.is_match(text) != negated)
            }
            Relation::Empty => return Err(question.refused("a string: compare it with \"\"")),
        })
    }
}

fn unfit(pattern: &Word, error: &regex::Error) -> Mistake {
    let said = crate::pattern::cause(error);
    Mistake { at: pattern.at, said: format!("the pattern cannot be used: {said}") }
}

impl Selected for IpAddr {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        let test = String::test(path, question)?;
        Ok(Box::new(move |address| test(&address.to_string())))
    }
}

/// For types that can only be equal or different.
fn equal<T: PartialEq + Send + Sync + 'static>(
    path: &[Word],
    question: &Match,
    kind: &str,
    read: fn(&str) -> Option<T>,
) -> Result<Test<T>, Mistake> {
    if let [next, ..] = path {
        return Err(question.ended(next, kind));
    }
    if question.relation != Relation::Equal {
        return Err(question.refused(&format!("{kind}: compare it by == or !=")));
    }
    let (negated, value) = (question.negated, &question.value);
    let wrong = || Mistake { at: value.at, said: format!("expected {kind}") };
    let value = read(&value.text).ok_or_else(wrong)?;
    Ok(Box::new(move |own| (*own == value) != negated))
}

impl Selected for bool {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        equal(path, question, "true or false", parse_bool)
    }
}

/// For all types of numbers. A number that does not fit into the type equals none.
macro_rules! numbers {
    ($($number:ty)*) => {
        $(impl Selected for $number {
            fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
                let test = equal(path, question, "a whole number", |text| text.parse::<i64>().ok())?;
                Ok(Box::new(move |number| test(&i64::from(*number))))
            }
        })*
    };
}

numbers!(u8 u16 u32);

impl<T: Selected> Selected for Vec<T> {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        let negated = question.negated;
        if path.is_empty() {
            return match question.relation {
                Relation::Empty => Ok(Box::new(move |list| list.is_empty() != negated)),
                Relation::Contains => {
                    let equal = Match { relation: Relation::Equal, negated: false, ..question.clone() };
                    let test = T::test(&[], &equal)?;
                    Ok(Box::new(move |list| steps::spend(list.len()) && list.iter().any(&test) != negated))
                }
                _ => Err(question.refused("a list: ask by contains, in or is empty")),
            };
        }
        let test = T::test(path, question)?;
        Ok(Box::new(move |list| steps::spend(list.len()) && list.iter().any(&test)))
    }
}

impl<T: Selected> Selected for BTreeMap<String, T> {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        let negated = question.negated;
        let Some((key, rest)) = path.split_first() else {
            let value = question.value.text.clone();
            return match question.relation {
                Relation::Empty => Ok(Box::new(move |map| map.is_empty() != negated)),
                Relation::Contains => Ok(Box::new(move |map| map.contains_key(&value) != negated)),
                _ => Err(question.refused("a map: name a key in it, or ask by contains, in or is empty")),
            };
        };
        let (key, test) = (key.text.clone(), T::test(rest, question)?);
        // A missing value differs from every value.
        Ok(Box::new(move |map| map.get(&key).map_or(negated, &test)))
    }
}

/// For rows without a type of their own. A missing field counts as empty, false or 0, because config entries omit those.
impl Selected for Value {
    fn test(path: &[Word], question: &Match) -> Result<Test<Self>, Mistake> {
        let (negated, relation, wanted) = (question.negated, question.relation, question.value.text.clone());
        let text: Test<String> = match relation {
            Relation::Empty => Box::new(String::is_empty),
            _ => String::test(&[], &Match { negated: false, ..question.clone() })?,
        };
        let holds = move |value: &Value| match (value, relation) {
            (Value::String(own), _) => text(own),
            (Value::Null, Relation::Equal) => wanted.is_empty() || parse_bool(&wanted) == Some(false),
            (Value::Null, _) => text(&String::new()),
            (Value::Bool(own), Relation::Equal) => parse_bool(&wanted) == Some(*own),
            (Value::Number(own), Relation::Equal) => wanted.parse().ok() == own.as_f64(),
            (Value::Array(list), Relation::Empty) => list.is_empty(),
            (Value::Array(list), Relation::Contains) => {
                steps::spend(list.len()) && list.iter().any(|own| *own == wanted)
            }
            (Value::Object(map), Relation::Empty) => map.is_empty(),
            (Value::Object(map), Relation::Contains) => map.contains_key(&wanted),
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
pub fn inside<T: 'static, F: Selected>(
    field: fn(&T) -> &F,
    path: &[Word],
    question: &Match,
) -> Result<Test<T>, Mistake> {
    let test = F::test(path, question)?;
    Ok(Box::new(move |row| test(field(row))))
}
