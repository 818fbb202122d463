//! Access control: reads policies, finds the permissions of a token, and decides what they allow.
//!
//! A read checks the permissions in the same state that serves it. A write carries the index of the permissions that
//! allowed it ([`CommandEntry::permissions_index`](crate::state::CommandEntry::permissions_index)). So a permission
//! that was taken away earlier never counts.
//!
//! Start with [`AccessControl::permissions`], then read [`Authorizer`] for reads and [`CommandAuthorization`] for
//! writes.

mod authorization;
mod authorize;
mod authorizer;
mod compiled;
pub mod control;
pub mod etcd;
mod layers;
pub(crate) mod permissions;
mod policy;
mod purpose;
mod restrict;
mod rules;
mod secondary;
mod stored;
pub mod templates;
#[cfg(test)]
mod tests;
mod users;
mod visibility;

pub use authorization::CommandAuthorization;
pub use authorize::{PROXY, guarding, permit, permit_on_node, refused_parts, reserved_for};
pub use authorizer::{Authorizer, FilteredByAclFlag, Permission};
pub use control::{AccessControl, ClusterView, DownPolicy, UnknownToken, initial_acl, manager};
pub use permissions::{AccessLevel, AclResource, PermissionDenied, Permissions, TokenBearer};
pub use purpose::{AgentTokenPurpose, TokensByPurpose};
pub use restrict::restricted_reads;
pub use rules::AclRules;
pub use secondary::{PrimaryDatacenter, TokenResolution, TokenResolver};
pub use users::permit_users;
pub use visibility::CatalogVisibility;
