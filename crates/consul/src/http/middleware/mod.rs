//! What every request passes before its handler: the operator's rules, and the checks of its route.

pub(super) mod datacenter;
pub(super) mod fence;
pub(super) mod forwarded;
pub(super) mod gate;
pub(super) mod rates;
pub(super) mod rules;
pub(super) mod target;
pub(super) mod traffic;
pub(super) mod translate;
pub mod unknown;
