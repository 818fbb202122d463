//! The types of the fields of refusals. Add new variants at the end, because their numbers are stored.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::limits::{MAX_ETCD_KEY, MAX_ETCD_REQUEST};

/// Declares enums with the words that stand for each variant in a sentence.
macro_rules! worded {
    ($($(#[$doc:meta])* $enum:ident { $($name:ident $({ $($field:ident: $type:ty),+ })? => $words:literal,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $enum {
            $($name $({ $($field: $type),+ })?,)+
        }

        impl fmt::Display for $enum {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $($enum::$name $({ $($field),+ })? => write!(f, $words),)+
                }
            }
        }
    )+};
}

worded! {
    /// What has the name or the id that is refused.
    #[derive(Copy)]
    Entity {
        Node => "node",
        Service => "service",
        ServiceId => "service id",
        Check => "check",
        CheckId => "check id",
        Token => "token",
        Policy => "policy",
        Role => "role",
        ServiceIdentity => "service identity",
        NodeIdentity => "node identity",
        TemplatedPolicy => "templated policy",
        AuthMethod => "auth method",
        BindingRule => "binding rule",
        Draft => "draft",
        Host => "host",
    }

    /// The field that is too large.
    #[derive(Copy)]
    Field {
        Meta => "meta",
        TaggedAddresses => "tagged addresses",
        Name => "the name",
        Description => "the description",
        Rules => "the rules",
        Configuration => "the configuration",
        Selector => "the selector",
        AuthMethodText => "a text of the auth method",
        BindingRuleText => "a text of the binding rule",
    }

    /// What a config entry requires of another one, and does not get.
    Unmet {
        Http { service: String, protocol: String } =>
            "service {service:?} has the protocol {protocol:?}: set an HTTP Protocol in its service-defaults",
        Subset { service: String, subset: String } => "service {service:?} does not have a subset named {subset:?}",
    }

    /// Why a key of etcd cannot be imported.
    InvalidEtcdKey {
        Length => "a key has 1 to {MAX_ETCD_KEY} bytes",
        ValueTooLarge => "a value has at most {MAX_ETCD_REQUEST} bytes",
        Revisions => "its revisions are out of order",
        NoLease => "its lease does not exist",
    }

    /// Why a node of ZooKeeper cannot be imported.
    InvalidZnode {
        Path => "its path is invalid or too long",
        NoParent => "its parent does not exist",
        TooLarge => "its data or its access list is too large",
        NewerThanZxid => "its Stat is newer than the zxid",
        Exists => "it exists",
        EphemeralParent => "its parent is ephemeral",
    }
}

/// What a decoder says about damaged bytes. Its words depend on a library and on the release, so they are not stored
/// with a code, and a repeated or forwarded write gets a general reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecodeDiagnostic {
    #[serde(skip)]
    message: Option<String>,
}

impl DecodeDiagnostic {
    pub(in crate::state) fn of(error: &Error) -> DecodeDiagnostic {
        DecodeDiagnostic { message: Some(error.to_string()) }
    }
}

impl fmt::Display for DecodeDiagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message.as_deref().unwrap_or("the data is damaged, or from a newer version"))
    }
}
