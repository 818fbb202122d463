//! Names the commands of the state machine by their variants, from the outside in: `Txn`, `Txn.Kv` and `Txn.Kv.Lock`.
//!
//! `Deserialize` tells which variants there are, and `Serialize` which of them a command has.

use std::collections::BTreeSet;
use std::{fmt, iter};

use quorate_node::state::Command;
use serde::de::value::{MapDeserializer, SeqDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

/// Whether the variants of this enum say what to do. Other enums, such as the status of a check, are data.
fn is_command(name: &str) -> bool {
    ["Command", "Change", "Action", "Stage", "Request", "Operation", "Op", "Verb"].iter().any(|end| name.ends_with(end))
}

pub fn all() -> BTreeSet<String> {
    let (mut names, mut open) = (BTreeSet::new(), vec![(Vec::new(), Vec::new())]);
    while let Some((path, variants)) = open.pop() {
        let Err(Steps { steps, are_variants }) = Command::deserialize(Path(&path)) else { continue };
        for step in steps {
            let mut variants: Vec<&str> = variants.clone();
            if are_variants {
                variants.push(step);
                names.insert(variants.join("."));
            }
            open.push(([&path[..], &[*step]].concat(), variants));
        }
    }
    names
}

pub fn of(command: &Command) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    command.serialize(Variants { outer: String::new(), names: &mut names }).expect("a command can be encoded");
    if let Some(annotated) = command.annotation() {
        names.extend(annotated.command().iter().flat_map(of));
    }
    names
}

/// A document that has only one path of fields and variants. Its error says how the path can go on.
struct Path<'a>(&'a [&'static str]);

#[derive(Debug, Default)]
struct Steps {
    steps: &'static [&'static str],
    are_variants: bool,
}

impl<'de> Deserializer<'de> for Path<'_> {
    type Error = Steps;

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct tuple tuple_struct map
        identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Steps> {
        Err(Steps::default())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Steps> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Steps> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Steps> {
        visitor.visit_seq(SeqDeserializer::new(iter::once(self)))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        steps: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Steps> {
        let (field, rest) = self.0.split_first().ok_or(Steps { steps, are_variants: false })?;
        visitor.visit_map(MapDeserializer::new(iter::once((*field, Path(rest)))))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &str,
        steps: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Steps> {
        match self.0 {
            _ if !is_command(name) => Err(Steps::default()),
            [] => Err(Steps { steps, are_variants: true }),
            _ => visitor.visit_enum(self),
        }
    }
}

impl<'de> de::EnumAccess<'de> for Path<'_> {
    type Error = Steps;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Steps> {
        Ok((seed.deserialize(StrDeserializer::<Steps>::new(self.0[0]))?, Path(&self.0[1..])))
    }
}

impl<'de> de::VariantAccess<'de> for Path<'_> {
    type Error = Steps;

    fn unit_variant(self) -> Result<(), Steps> {
        Err(Steps::default())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Steps> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Steps> {
        self.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Steps> {
        self.deserialize_struct("", fields, visitor)
    }
}

impl IntoDeserializer<'_, Steps> for Path<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl de::Error for Steps {
    fn custom<T: fmt::Display>(_: T) -> Steps {
        Steps::default()
    }
}

impl std::error::Error for Steps {}

impl fmt::Display for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the type expects one of {:?}", self.steps)
    }
}

/// Collects the variants of a value, and ignores all else.
struct Variants<'a> {
    /// Those that contain the value, each followed by a dot.
    outer: String,
    names: &'a mut BTreeSet<String>,
}

impl Variants<'_> {
    fn enter(mut self, name: &str, variant: &str) -> Self {
        if is_command(name) {
            self.outer += variant;
            self.names.insert(self.outer.clone());
            self.outer.push('.');
        }
        self
    }
}

macro_rules! ignore {
    ($($method:ident($($type:ty),*))*) => {$(
        fn $method(self $(, _: $type)*) -> fmt::Result {
            Ok(())
        }
    )*};
}

macro_rules! descend {
    ($($part:ident $method:ident($($type:ty),*))*) => {$(
        type $part = Self;

        fn $method(self $(, _: $type)*) -> Result<Self, fmt::Error> {
            Ok(self)
        }
    )*};
}

impl Serializer for Variants<'_> {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeTupleVariant = Self;
    type SerializeStructVariant = Self;

    ignore! {
        serialize_bool(bool) serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_u8(u8)
        serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128) serialize_f32(f32) serialize_f64(f64)
        serialize_char(char) serialize_str(&str) serialize_bytes(&[u8]) serialize_none() serialize_unit()
        serialize_unit_struct(&str)
    }

    descend! {
        SerializeSeq serialize_seq(Option<usize>)
        SerializeTuple serialize_tuple(usize)
        SerializeTupleStruct serialize_tuple_struct(&str, usize)
        SerializeMap serialize_map(Option<usize>)
        SerializeStruct serialize_struct(&str, usize)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> fmt::Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> fmt::Result {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, name: &str, _: u32, variant: &str) -> fmt::Result {
        self.enter(name, variant).serialize_unit()
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &str,
        _: u32,
        variant: &str,
        value: &T,
    ) -> fmt::Result {
        value.serialize(self.enter(name, variant))
    }

    fn serialize_tuple_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self, fmt::Error> {
        Ok(self.enter(name, variant))
    }

    fn serialize_struct_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self, fmt::Error> {
        Ok(self.enter(name, variant))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! parts {
    ($($part:ident: $($method:ident($($type:ty)?))+;)*) => {$(
        impl ser::$part for Variants<'_> {
            type Ok = ();
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self $(, _: $type)?, value: &T) -> fmt::Result {
                value.serialize(Variants { outer: self.outer.clone(), names: self.names })
            })+

            ignore!(end());
        }
    )*};
}

parts! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(&str);
    SerializeStructVariant: serialize_field(&str);
}
