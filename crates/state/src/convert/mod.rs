//! The mapping between bodies of the API and rows of the state, in both directions.

pub mod acl;
pub mod filter;
pub mod to_api;
pub mod to_state;
