//! The commands with which an operator adds and revokes hosts, and replaces the secrets that the cluster has issued.

pub(super) mod join_token;
pub(super) mod rotate;
