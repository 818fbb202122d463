//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.

pub use crate::world::real::heap::reserve_heap;
pub use crate::world::retry::Retry;

/// TLS between hosts that know each other by their keys.
pub mod host {
    pub use crate::tls::host::{HostCertificate, HostKey, Proof, Verifier, client, enrolling, is_signed_by, server};
}

/// The replacement of a cluster's CA.
pub mod succession {
    pub use crate::tls::succession::{
        accept, certificates, cross_sign, end, have_same_key, is_intermediate, sign_permitted,
    };
}
