//! Writes structs with the fields that they had in an older version: the counterpart of `grown.rs`.
//!
//! This serializer wraps that of bincode. It passes everything on, but leaves out newer fields. It fails if such a field
//! is not empty, so it never loses data.

use serde::ser::{self, Error as _, Serialize, Serializer};

use super::grown::OlderVersion;

/// A value that is written as an older version wrote it.
pub(super) fn to<T: Serialize + ?Sized>(older: OlderVersion, value: &T) -> impl Serialize {
    DowngradeSerializer { inner: value, older }
}

/// Wraps values, serializers and their compounds, and adds the version.
struct DowngradeSerializer<T> {
    inner: T,
    older: OlderVersion,
}

impl<T: Serialize + ?Sized> Serialize for DowngradeSerializer<&T> {
    fn serialize<S: Serializer>(&self, inner: S) -> Result<S::Ok, S::Error> {
        self.inner.serialize(DowngradeSerializer { inner, older: self.older })
    }
}

/// Methods for values without parts.
macro_rules! scalars {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )*};
}

/// Methods for values with one part.
macro_rules! wrappers {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {$(
        fn $method<T: Serialize + ?Sized>(self, $($argument: $type,)* value: &T) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument,)* &to(self.older, value))
        }
    )*};
}

/// Methods that begin a value with several parts.
macro_rules! compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $compound:ident)*) => {$(
        type $compound = DowngradeSerializer<S::$compound>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$compound, S::Error> {
            Ok(DowngradeSerializer { inner: self.inner.$method($($argument),*)?, older: self.older })
        }
    )*};
}

type StaticName = &'static str;

impl<S: Serializer> Serializer for DowngradeSerializer<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeStruct = StructFieldSerializer<S::SerializeStruct>;

    scalars! {
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64) serialize_i128(v: i128)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64) serialize_u128(v: u128)
        serialize_f32(v: f32) serialize_f64(v: f64) serialize_bool(v: bool) serialize_char(v: char)
        serialize_str(v: &str) serialize_bytes(v: &[u8]) serialize_none() serialize_unit()
        serialize_unit_struct(name: StaticName) serialize_unit_variant(name: StaticName, index: u32, variant: StaticName)
    }

    wrappers! {
        serialize_some()
        serialize_newtype_struct(name: StaticName)
        serialize_newtype_variant(name: StaticName, index: u32, variant: StaticName)
    }

    compounds! {
        serialize_seq(len: Option<usize>) -> SerializeSeq
        serialize_map(len: Option<usize>) -> SerializeMap
        serialize_tuple(len: usize) -> SerializeTuple
        serialize_tuple_struct(name: StaticName, len: usize) -> SerializeTupleStruct
        serialize_tuple_variant(name: StaticName, index: u32, variant: StaticName, len: usize) -> SerializeTupleVariant
        serialize_struct_variant(name: StaticName, index: u32, variant: StaticName, len: usize) -> SerializeStructVariant
    }

    fn serialize_struct(self, name: StaticName, len: usize) -> Result<Self::SerializeStruct, S::Error> {
        let remaining = self.older.fields(name, len);
        Ok(StructFieldSerializer { inner: self.inner.serialize_struct(name, remaining)?, older: self.older, remaining })
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

/// Passes on the parts of compounds.
macro_rules! parts {
    ($($compound:ident { $($method:ident($($key:ident)?))* })*) => {$(
        impl<S: ser::$compound> ser::$compound for DowngradeSerializer<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: StaticName,)? value: &T) -> Result<(), S::Error> {
                self.inner.$method($($key,)? &to(self.older, value))
            })*

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )*};
}

parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeStructVariant { serialize_field(key) }
}

/// The fields of a struct.
struct StructFieldSerializer<S> {
    inner: S,
    older: OlderVersion,
    /// How many more fields the older version has.
    remaining: usize,
}

impl<S: ser::SerializeStruct> ser::SerializeStruct for StructFieldSerializer<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: StaticName, value: &T) -> Result<(), S::Error> {
        match self.remaining {
            0 if super::is_empty(value) => Ok(()),
            0 => Err(S::Error::custom(format_args!("version {} has no field {key}", self.older.version))),
            _ => {
                self.remaining -= 1;
                self.inner.serialize_field(key, &to(self.older, value))
            }
        }
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}
