//! The table of all endpoints. The router, the gate and the OpenAPI document read it.
//!
//! To add an endpoint, write its handler in the file of its family, and add a row to `cluster.rs`, `acl.rs` or
//! `node.rs`. The row declares the parameters, the rights and who may answer. All of that is checked before the handler
//! runs.

mod acl;
mod cluster;
mod node;
mod row;
#[cfg(test)]
mod tests;

use std::future::Future;

use futures_util::TryFutureExt;

use super::Outcome;
use super::server::reply;

pub(super) use row::Answering;
pub use row::{Access, By, Content, Right, Route};

/// The whole table, always in the same order.
pub fn all() -> impl DoubleEndedIterator<Item = &'static Route> {
    [cluster::ROUTES, node::ROUTES, acl::ROUTES].into_iter().flatten()
}

fn answer(handling: impl Future<Output = Outcome> + Send + 'static) -> Answering {
    // An `async` block would hold the future twice.
    Box::pin(handling.unwrap_or_else(reply::Failure::into_response))
}
