//! The table of all endpoints. The router, the gate and the OpenAPI document read it.
//!
//! To add an endpoint, write its handler in the file of its family in `v1`, and add a row to the `ROUTES` of that file.
//! The row declares the parameters, the permissions and who may respond. All of that is checked before the handler
//! runs.
//!
//! A handler can access the store only if it is declared to run on servers, and a debug build panics if it reads an
//! undeclared parameter. Some parameters choose what a request acts on, as `peer` names another cluster. An endpoint
//! that does not declare such a parameter refuses the request, which would otherwise reach the wrong target.

mod row;
#[cfg(test)]
mod tests;

use std::future::Future;

use super::{HandlerResult, v1};

pub use row::{AccessLevel, HttpRoute, Permission, RequestBodyKind, ServedBy};
pub(super) use row::{Handler, NodeHandler, Owner, ResponseFuture, ServerHandler};

/// The rows of each family. If several paths are equally close to an unknown one, the hint names the first.
static FAMILIES: &[&[HttpRoute]] = &[
    v1::kv::ROUTES,
    v1::folder::ROUTES,
    v1::diff::ROUTES,
    v1::lock::ROUTES,
    v1::job::ROUTES,
    v1::quota::ROUTES,
    v1::stream::ROUTES,
    v1::session::ROUTES,
    v1::txn::ROUTES,
    v1::catalog::ROUTES,
    v1::coordinate::ROUTES,
    v1::health::ROUTES,
    v1::summary::ROUTES,
    v1::query::ROUTES,
    v1::status::ROUTES,
    v1::operator::ROUTES,
    v1::cluster::ROUTES,
    v1::datacenters::ROUTES,
    v1::autopilot::ROUTES,
    v1::keyring::ROUTES,
    v1::enrollment::in_place::ROUTES,
    v1::enrollment::join_token::ROUTES,
    v1::enrollment::rotation::ROUTES,
    v1::successor::ROUTES,
    v1::snapshot::ROUTES,
    v1::agent::ROUTES,
    v1::host::ROUTES,
    v1::problems::ROUTES,
    v1::metrics::ROUTES,
    v1::activity::ROUTES,
    v1::monitor::ROUTES,
    v1::members::ROUTES,
    v1::event::ROUTES,
    v1::local::ROUTES,
    v1::authority::ROUTES,
    v1::leaf::ROUTES,
    v1::intentions::ROUTES,
    v1::config::ROUTES,
    v1::etcd::ROUTES,
    v1::migration::ROUTES,
    v1::zookeeper::ROUTES,
    v1::openapi::ROUTES,
    v1::acl::ROUTES,
    v1::acl::login::ROUTES,
    v1::acl::oidc::ROUTES,
    v1::acl::templates::ROUTES,
];

/// The whole table, always in the same order.
pub fn all() -> impl DoubleEndedIterator<Item = &'static HttpRoute> {
    FAMILIES.iter().copied().flatten()
}

/// Turns the future of a handler into the one type that all rows return.
pub(super) fn boxed(handling: impl Future<Output = HandlerResult> + Send + 'static) -> ResponseFuture {
    Box::pin(handling)
}
