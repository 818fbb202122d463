//! Access control: reads policies, finds the rights of a token, and decides what they allow.
//!
//! A read checks the rights in the same state that answers it. A write carries the index of the rights that allowed it
//! ([`Entry::rights`](crate::state::Entry::rights)). So a right that was taken away earlier never counts.
//!
//! Start with [`AccessControl::rights`], then read [`Authorizer`] for reads and [`Permission`] for writes.

mod authorize;
mod authorizer;
mod compiled;
pub mod control;
pub mod etcd;
mod layers;
mod permission;
mod policy;
mod purpose;
mod restrict;
pub(crate) mod rights;
mod rules;
mod secondary;
mod stored;
pub mod templates;
#[cfg(test)]
mod tests;
mod users;
mod visibility;

pub use authorize::{PROXY, guarding, permit, permit_on_node, refused_parts, reserved_for};
pub use authorizer::{Authorizer, Filtered, Right};
pub use control::{AccessControl, ClusterView, DownPolicy, UnknownToken, founded, manager};
pub use permission::Permission;
pub use purpose::{Named, Purpose};
pub use restrict::restricted_reads;
pub use rights::{Access, Bearer, Denied, Resource, Rights};
pub use rules::Rules;
pub use secondary::{Primary, Resolution, TokenResolver};
pub use users::permit_users;
pub use visibility::Visibility;
