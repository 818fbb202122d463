//! The endpoints with which an operator manages enrollment.

pub(in crate::http) mod in_place;
pub(in crate::http) mod join_token;
pub(in crate::http) mod rotation;
