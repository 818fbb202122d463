//! The messages of Envoy's protocol xDS, with their field numbers.
//!
//! A choice between fields is written as several optional fields, because its bytes are the same. An enum is its number.
//! An optional number or boolean of the kind `message` is a wrapper such as `UInt32Value`.
//! Fields that nothing here reads or writes are left out. Start with [`DiscoveryRequest`].

/// A field is `NUMBER name: Type = (its kind for prost)`. A message that travels in an [`Any`] has its full name after `=`.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident $(= $full_name:literal)? {
        $($(#[$field_doc:meta])* $number:literal $field:ident: $type:ty = ($($kind:tt)*),)*
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $name {
            $($(#[$field_doc])* #[prost($($kind)*, tag = $number)] pub $field: $type,)*
        }

        $(impl $name {
            pub const TYPE_URL: &str = concat!("type.googleapis.com/", $full_name);

            pub fn to_any(&self) -> super::Any {
                super::Any { type_url: Self::TYPE_URL.into(), value: prost::Message::encode_to_vec(self).into() }
            }
        })?

        #[cfg(test)]
        impl super::show::Show for $name {
            fn show(&self) -> serde_json::Value {
                super::show::object(&[$((stringify!($field), &self.$field),)*])
            }
        }
    )*};
}

mod cluster;
mod common;
mod discovery;
mod listener;
mod route;
#[cfg(test)]
pub(super) mod show;
mod tls;

pub use self::cluster::*;
pub use self::common::*;
pub use self::discovery::*;
pub use self::listener::*;
pub use self::route::*;
pub use self::tls::*;
