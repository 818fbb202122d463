//! The fields that the generator takes from the API's types. Any value of its type is valid in each of them.
//!
//! `bodies.rs` draws the exceptions, which name a row or have a grammar. A new field of a type is generated at once.

use std::sync::LazyLock;

use quorate_node::api::acl::{Policy, Role, Token};
use quorate_node::api::intention::Intention;
use quorate_node::api::login::{AuthMethod, BindingRule};
use quorate_node::api::query::Query;
use quorate_node::api::register::{Deregistration, NewCheck, NewNode, NewService, Registration};
use serde_json::Value;

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::fields::Field;

macro_rules! types {
    ($($name:ident: $type:ty, except $($field:ident)*;)*) => {$(
        pub static $name: LazyLock<Vec<Field>> = LazyLock::new(|| Field::except::<$type>(&[$(stringify!($field)),*]));
    )*};
}

types! {
    NODE: NewNode, except ID Node Datacenter;
    SERVICE: NewService, except ID Service Kind DestinationServiceName Native;
    CHECK: NewCheck, except Node CheckID ServiceID;
    REGISTRATION: Registration, except ID Node Datacenter Service Check Checks;
    DEREGISTRATION: Deregistration, except Node Datacenter ServiceID CheckID;
    POLICY: Policy, except ID Name Rules Datacenters;
    ROLE: Role, except ID Name ServiceIdentities NodeIdentities;
    TOKEN: Token, except AccessorID SecretID Policies Roles ServiceIdentities NodeIdentities ExpirationTime ExpirationTTL;
    AUTH_METHOD: AuthMethod, except Name Type MaxTokenTTL TokenLocality Config;
    BINDING_RULE: BindingRule, except ID AuthMethod Selector BindType BindName BindVars;
    INTENTION: Intention, except SourceNS DestinationNS SourceType Action Permissions;
    QUERY: Query, except ID Name Session Token Template TTL Peer SamenessGroup;
}

impl RandomDraw<'_> {
    /// Changes some fields of a body. Most bodies stay as they are, so that writes often repeat a row.
    pub fn vary(&self, fields: &[Field], mut body: Value) -> Value {
        if self.chance(25) {
            fields.iter().filter(|_| self.chance(30)).for_each(|field| field.change(&mut body));
        }
        body
    }

    /// The last successful registration with one other field. A comparison that forgets this field loses the write.
    pub fn amended_registration(&self) -> Option<Value> {
        let mut body = self.memory.registration.clone()?;
        let (pointer, fields) = self.pick(&[("", &REGISTRATION), ("/Service", &SERVICE), ("/Checks/0", &CHECK)]);
        let row = body.pointer_mut(pointer).filter(|row| row.is_object())?;
        fields[self.below(fields.len() as u64) as usize].change(row);
        Some(body)
    }
}
