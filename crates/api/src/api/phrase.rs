//! The words of errors that programs look for. They are Consul's, and a part of the protocol: never change one.
//!
//! Most programs search the text, so a cause and a cure can follow. Those that say "the whole text" get nothing more.
//! `tests/process/phrases.rs` provokes each of them.

pub use super::NO_LEADER;
pub use super::datacenter::NO_PATH;

/// The whole text. Installers then skip access control.
pub const ACL_DISABLED: &str = "ACL support disabled";
/// The whole text if a token is unknown. Programs log in again, or wait until a new token has been replicated.
pub const ACL_NOT_FOUND: &str = "ACL not found";
/// Programs do not repeat the request.
pub const PERMISSION_DENIED: &str = "Permission denied";
/// Installers then use the token that they have stored.
pub const BOOTSTRAP_DONE: &str = "ACL bootstrap no longer allowed";
/// Programs register again.
pub const UNKNOWN_CHECK: &str = "Unknown check ID";
/// A deregistration counts as done.
pub const UNKNOWN_SERVICE: &str = "Unknown service ID";
/// Programs create a new session.
pub const INVALID_SESSION: &str = "invalid session";
/// Patroni chooses another TTL.
pub const INVALID_SESSION_TTL: &str = "Invalid Session TTL";
/// The whole text of a failed operation in a transaction.
pub const MISSING_SESSION: &str = "missing session";
/// OpenTofu and Terraform split the value.
pub const TOO_LARGE: &str = "too large";
/// consul-template tells a missing feature from a missing item.
pub const INVALID_PATH: &str = "Invalid URL path";
pub const QUERY_NOT_FOUND: &str = "Query not found";
pub const INTENTION_NOT_FOUND: &str = "Intention not found";
pub const MESH_DISABLED: &str = "Connect must be enabled in order to use this endpoint";
/// Follows the id or the address of a server. Its removal counts as done.
pub const NO_SUCH_PEER: &str = "was not found in the Raft configuration";
pub const NO_OTHER_PEER: &str = "cannot find peer";
pub const LEADS_ALREADY: &str = "cannot transfer leadership to itself";

/// The whole text. Programs register the check again.
pub fn no_ttl(check: &str) -> String {
    format!("CheckID {check:?} does not have associated TTL")
}

/// The whole text, for a `token`, `policy` or `role`. Nomad repeats the deletion after any other.
pub fn nothing_to_delete(what: &str) -> String {
    format!("Cannot find {what} to delete")
}

/// The whole text, for a `Policy` or a `Role`. Installers then update it.
pub fn name_taken(what: &str, name: &str) -> String {
    format!("Invalid {what}: A {what} with Name {name:?} already exists")
}

/// The whole text. Controllers then create the entry.
pub fn no_config_entry(kind: &str, name: &str) -> String {
    format!("Config entry not found for {kind:?} / {name:?}")
}
