//! Shows a message as JSON for tests, without the fields that are not sent.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use serde_json::{Value, json};

use super::*;

pub trait Show {
    fn show(&self) -> Value;

    fn is_sent(&self) -> bool {
        ![json!(""), json!(0), json!(false), json!([]), json!({})].contains(&self.show())
    }
}

pub fn object(fields: &[(&str, &dyn Show)]) -> Value {
    match fields {
        [("type_url", type_url), ("value", value)] => {
            let bytes: Vec<u8> = serde_json::from_value(value.show()).unwrap();
            unpacked(type_url.show().as_str().unwrap(), &bytes)
        }
        _ => fields.iter().filter(|(_, value)| value.is_sent()).map(|(name, value)| (*name, value.show())).collect(),
    }
}

/// The message in an [`Any`], under the name of its type.
fn unpacked(type_url: &str, bytes: &[u8]) -> Value {
    macro_rules! try_each {
        ($($name:ident)*) => {$(
            if type_url == $name::TYPE_URL {
                return json!({stringify!($name): $name::decode(bytes).unwrap().show()});
            }
        )*};
    }
    try_each!(Listener RouteConfiguration Cluster ClusterLoadAssignment Secret HttpConnectionManager TcpProxy Router);
    try_each!(ConnectionLimit NetworkRbac HttpRbac UpstreamTlsContext DownstreamTlsContext HttpProtocolOptions);
    try_each!(LeastRequest RoundRobin WrrLocality PreviousHostsPredicate);
    panic!("unknown type {type_url}")
}

macro_rules! scalars {
    ($($type:ty)*) => {$(
        impl Show for $type {
            fn show(&self) -> Value {
                json!(self)
            }
        }
    )*};
}

scalars!(String bool i32 i64 u32 u64);

impl Show for Bytes {
    fn show(&self) -> Value {
        json!(self.to_vec())
    }
}

impl<T: Show> Show for Option<T> {
    fn show(&self) -> Value {
        self.as_ref().map_or(Value::Null, Show::show)
    }

    fn is_sent(&self) -> bool {
        self.is_some()
    }
}

impl<T: Show> Show for Vec<T> {
    fn show(&self) -> Value {
        self.iter().map(Show::show).collect()
    }
}

impl<T: Show> Show for BTreeMap<String, T> {
    fn show(&self) -> Value {
        self.iter().map(|(name, value)| (name.as_str(), value.show())).collect()
    }
}
