//! Reads structs that had fewer fields when they were written.
//!
//! bincode writes only the values of the fields, so the reader must know how many there are. If a sequence ends early,
//! serde fills the missing fields with their defaults. This deserializer wraps that of bincode. It passes everything
//! on, but ends a struct after the number of fields that it had in the older version.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

/// A struct that has gained fields. Each new field needs `#[serde(default)]`.
#[derive(Debug, Clone, Copy)]
pub struct Grown {
    /// The name of the struct in Rust.
    pub name: &'static str,
    /// The last version of the stored type in which the struct had fewer fields.
    pub until: u8,
    /// The number of fields that it had.
    pub fields: usize,
}

/// An older version of a stored type.
#[derive(Clone, Copy)]
pub(super) struct OlderVersion {
    pub version: u8,
    pub grown: &'static [Grown],
}

impl OlderVersion {
    /// The number of fields that a struct had.
    pub(super) fn fields(self, name: &str, now: usize) -> usize {
        let then = self.grown.iter().filter(|grown| grown.name == name && grown.until >= self.version);
        then.min_by_key(|grown| grown.until).map_or(now, |grown| grown.fields.min(now))
    }

    pub(super) fn of<T>(self) -> impl for<'de> DeserializeSeed<'de, Value = T>
    where
        T: DeserializeOwned,
    {
        VersionedDeserializer { inner: PhantomData, older: self }
    }
}

/// Wraps deserializers, visitors and accesses of serde, and adds the version.
struct VersionedDeserializer<T> {
    inner: T,
    older: OlderVersion,
}

macro_rules! pass_on {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            let older = self.older;
            self.inner.$method(VersionedDeserializer { inner: visitor, older })
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for VersionedDeserializer<D> {
    type Error = D::Error;

    pass_on! {
        deserialize_any deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64
        deserialize_char deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option
        deserialize_unit deserialize_seq deserialize_map deserialize_identifier deserialize_ignored_any
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        let then = older.fields(name, fields.len());
        inner.deserialize_struct(name, &fields[..then], VersionedDeserializer { inner: visitor, older })
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        inner.deserialize_tuple(len, VersionedDeserializer { inner: visitor, older })
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        inner.deserialize_unit_struct(name, VersionedDeserializer { inner: visitor, older })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        inner.deserialize_newtype_struct(name, VersionedDeserializer { inner: visitor, older })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        inner.deserialize_tuple_struct(name, len, VersionedDeserializer { inner: visitor, older })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let VersionedDeserializer { inner, older } = self;
        inner.deserialize_enum(name, variants, VersionedDeserializer { inner: visitor, older })
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! take {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E: serde::de::Error>(self, value: $type) -> Result<V::Value, E> {
            self.inner.$method(value)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for VersionedDeserializer<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    take! {
        visit_bool: bool, visit_i8: i8, visit_i16: i16, visit_i32: i32, visit_i64: i64, visit_i128: i128,
        visit_u8: u8, visit_u16: u16, visit_u32: u32, visit_u64: u64, visit_u128: u128, visit_f32: f32, visit_f64: f64,
        visit_char: char, visit_str: &str, visit_borrowed_str: &'de str, visit_string: String, visit_bytes: &[u8],
        visit_borrowed_bytes: &'de [u8], visit_byte_buf: Vec<u8>
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(VersionedDeserializer { inner, older: self.older })
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(VersionedDeserializer { inner, older: self.older })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(VersionedDeserializer { inner, older: self.older })
    }

    fn visit_map<A: MapAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(VersionedDeserializer { inner, older: self.older })
    }

    fn visit_enum<A: EnumAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(VersionedDeserializer { inner, older: self.older })
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for VersionedDeserializer<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, inner: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(VersionedDeserializer { inner, older: self.older })
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for VersionedDeserializer<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_element_seed(VersionedDeserializer { inner: seed, older: self.older })
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for VersionedDeserializer<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_key_seed(VersionedDeserializer { inner: seed, older: self.older })
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(VersionedDeserializer { inner: seed, older: self.older })
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for VersionedDeserializer<A> {
    type Error = A::Error;
    type Variant = VersionedDeserializer<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (value, inner) = self.inner.variant_seed(seed)?;
        Ok((value, VersionedDeserializer { inner, older: self.older }))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for VersionedDeserializer<A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(VersionedDeserializer { inner: seed, older: self.older })
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.inner.tuple_variant(len, VersionedDeserializer { inner: visitor, older: self.older })
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.inner.struct_variant(fields, VersionedDeserializer { inner: visitor, older: self.older })
    }
}
