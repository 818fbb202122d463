//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.

/// TLS between hosts that know each other by their keys.
pub mod host {
    pub use crate::tls::host::{HostCertificate, HostKey, Proof, Verifier, client, enrolling, is_signed_by, server};
}
