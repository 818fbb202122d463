//! The fields of the API's request types, also nested ones, as their `Deserialize` declares them.
//!
//! So the generator, its test and the tampering of the catalog learn of a new field without a change.

use std::{fmt, iter};

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde_json::{Value, json};

use crate::expected::is_blank;
use crate::request::number;

/// The steps of a path into any item of a list, and into any value of a map.
const ITEM: &str = "[]";
const ENTRY: &str = "{}";
const TEXTS: &[&str] = &["gen-1", "gen-2"];

/// A field that has no fields itself.
#[derive(Debug, Clone)]
pub struct Field {
    /// Such as `["Checks", "[]", "Status"]`.
    pub path: Vec<&'static str>,
    shape: Shape,
}

/// What a type expects at the end of a path. A [`Probe`] returns it as its error.
#[derive(Debug, Clone, Copy)]
enum Shape {
    Struct(&'static [&'static str]),
    List,
    Map,
    /// A text or an enum, with some valid values.
    Text(&'static [&'static str]),
    Number,
    Flag,
    Any,
    /// It refuses every value.
    Never,
}

impl Field {
    /// All fields of a type that does not contain itself.
    pub fn all<T: DeserializeOwned>() -> Vec<Field> {
        Field::below::<T>(Vec::new())
    }

    /// The same without those whose path has one of these names.
    pub fn except<T: DeserializeOwned>(names: &[&str]) -> Vec<Field> {
        Field::all::<T>().into_iter().filter(|field| !field.path.iter().any(|step| names.contains(step))).collect()
    }

    fn below<T: DeserializeOwned>(path: Vec<&'static str>) -> Vec<Field> {
        let steps: &[&'static str] = match T::deserialize(Probe(&path)).err() {
            Some(Shape::Struct(names)) => names,
            Some(Shape::List) => &[ITEM],
            Some(Shape::Map) => &[ENTRY],
            Some(Shape::Never) | None => &[],
            Some(shape) => return vec![Field { path, shape }],
        };
        steps.iter().flat_map(|step| Field::below::<T>([&path[..], &[*step]].concat())).collect()
    }

    /// Gives this field another value of its type. It creates what leads to the field.
    pub fn change(&self, mut value: &mut Value) {
        for step in &self.path {
            if *step == ITEM && value.get(0).is_none() {
                *value = json!([null]);
            }
            value = match *step {
                ITEM => &mut value[0],
                ENTRY => &mut value[TEXTS[0]],
                name => &mut value[name],
            };
        }
        *value = match self.shape {
            Shape::Text(among) => json!(among.iter().find(|text| !text.is_empty() && value.as_str() != Some(**text))),
            Shape::Number => json!(number(value) % 2 + 1),
            Shape::Flag => json!(*value != true),
            _ => json!({"gen-any": number(&value["gen-any"]) % 2 + 1}),
        };
    }

    /// Whether a body has a value other than the default at a path.
    pub fn is_set(path: &[&str], body: &Value) -> bool {
        match (path, body) {
            ([], _) => !is_blank(body),
            ([ITEM, rest @ ..], Value::Array(items)) => items.iter().any(|item| Field::is_set(rest, item)),
            ([step, rest @ ..], Value::Object(fields)) => fields
                .iter()
                .any(|(name, field)| (*step == ENTRY || name.eq_ignore_ascii_case(step)) && Field::is_set(rest, field)),
            _ => false,
        }
    }
}

/// A document that has only this path.
struct Probe<'a>(&'a [&'static str]);

/// The methods for the types without fields.
macro_rules! leaves {
    ($($shape:expr => $($method:ident)*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Shape> {
            Err($shape)
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Shape;

    leaves! {
        Shape::Any => deserialize_any;
        Shape::Flag => deserialize_bool;
        Shape::Text(TEXTS) => deserialize_str deserialize_string;
        Shape::Number => deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_i32 deserialize_i64;
    }

    serde::forward_to_deserialize_any! {
        i8 i16 f32 f64 char bytes byte_buf unit unit_struct newtype_struct tuple tuple_struct identifier ignored_any
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        let (_, rest) = self.0.split_first().ok_or(Shape::List)?;
        visitor.visit_seq(SeqDeserializer::new(iter::once(Probe(rest))))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Shape> {
        let (name, rest) = self.0.split_first().ok_or(Shape::Map)?;
        visitor.visit_map(MapDeserializer::new(iter::once((*name, Probe(rest)))))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Shape> {
        if self.0.is_empty() { Err(Shape::Struct(names)) } else { self.deserialize_map(visitor) }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Shape> {
        Err(Shape::Text(variants))
    }
}

impl IntoDeserializer<'_, Shape> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl de::Error for Shape {
    fn custom<T: fmt::Display>(_: T) -> Shape {
        Shape::Never
    }
}

impl std::error::Error for Shape {}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the type expects {self:?}")
    }
}
