//! Turns the rows of `table.rs` into the enum, its sentences and its encoding.
//!
//! A refusal is encoded as a sequence of its code and its fields. serde's `derive` would take the code from the position
//! of the variant, and would compile a visitor for each variant.

use serde::de::{Deserialize, Error, SeqAccess};

pub(super) fn next_element<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(elements: &mut A) -> Result<T, A::Error> {
    elements.next_element()?.ok_or_else(|| A::Error::custom("a refusal lacks a field"))
}

macro_rules! refusals {
    ($($code:literal $name:ident $({ $($field:ident: $type:ty),+ })? => $sentence:literal $(, $argument:expr)*;)+) => {
        /// Why the state has refused a command. The command has written nothing.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Refusal {
            $(#[doc = $sentence] $name $({ $($field: $type),+ })?,)+
            /// These operations of a transaction have failed. Only their refusals have codes, so no encoding is nested.
            RolledBack(Vec<FailedOperation>),
            /// A remembered response that has only its sentence (`formats/responses.rs`). No command is refused with it.
            Legacy(String),
            /// The same for a [conflict](Refusal::is_conflict).
            LegacyConflict(String),
        }

        impl Refusal {
            pub const NAMES: &[&str] = &[$(stringify!($name)),+];
        }

        impl std::fmt::Display for Refusal {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Refusal::$name $({ $($field),+ })? => write!(f, $sentence $(, $argument)*),)+
                    Refusal::RolledBack(_) => f.write_str("an operation of the transaction has failed"),
                    Refusal::Legacy(sentence) | Refusal::LegacyConflict(sentence) => f.write_str(sentence),
                }
            }
        }

        impl serde::Serialize for Refusal {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                use serde::ser::{Error, SerializeSeq};
                let (code, fields): (u16, &[&str]) = match self {
                    $(Refusal::$name { .. } => ($code, &[$($(stringify!($field)),+)?]),)+
                    _ => return Err(S::Error::custom("this refusal has no code")),
                };
                let mut elements = serializer.serialize_seq(Some(1 + fields.len()))?;
                elements.serialize_element(&code)?;
                match self {
                    $($(Refusal::$name { $($field),+ } => { $(elements.serialize_element($field)?;)+ })?)+
                    _ => {}
                }
                elements.end()
            }
        }

        impl<'de> serde::Deserialize<'de> for Refusal {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Refusal, D::Error> {
                use serde::de::{Error, SeqAccess, Visitor};
                use super::declare::next_element;

                struct ByCode;

                impl<'de> Visitor<'de> for ByCode {
                    type Value = Refusal;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str("the code and the fields of a refusal")
                    }

                    #[deny(unreachable_patterns, reason = "two refusals must not have the same code")]
                    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Refusal, A::Error> {
                        Ok(match next_element::<u16, A>(&mut elements)? {
                            $($code => Refusal::$name $({ $($field: next_element(&mut elements)?),+ })?,)+
                            code => return Err(A::Error::custom(format_args!("no refusal has the code {code}"))),
                        })
                    }
                }

                deserializer.deserialize_seq(ByCode)
            }
        }
    };
}

pub(super) use refusals;
