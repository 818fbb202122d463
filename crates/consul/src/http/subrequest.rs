//! A request that a handler of this node sends on behalf of its client, with that client's token.
//!
//! It takes the way of any request: a server serves it, and a client agent forwards it or responds from its cache. So a
//! handler that needs the servers has one implementation for both.

use http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use serde::de::DeserializeOwned;

use super::middleware::datacenter;
use super::middleware::gate::TOKEN;
use super::server::reply::HttpError;
use super::{HttpCall, RequestOrigin, RoutedRequest, router, routes};
use crate::limits;

impl HttpCall {
    /// Sends a request with the client's token, and parses the JSON of its response. `target` is a path and its query.
    ///
    /// # Errors
    /// The status and the text of any response but 200.
    pub(super) async fn subrequest<T: DeserializeOwned>(
        &self,
        method: Method,
        target: &str,
        body: Vec<u8>,
    ) -> Result<(HeaderMap, T), HttpError> {
        let path = target.split_once('?').map_or(target, |(path, _)| path);
        let is_for =
            |pattern: &str| pattern.split_once("{*").map_or(pattern == path, |(start, _)| path.starts_with(start));
        let route = routes::all().enumerate().find(|(_, route)| is_for(route.path) && route.method == method);
        let (route_index, route) = route.ok_or_else(|| HttpError::internal("bug: a subrequest has no route"))?;
        let request = Request::builder().method(method).uri(target).body(());
        let (mut head, ()) = request.map_err(|_| HttpError::bad_request("The name is too long"))?.into_parts();
        let token = HeaderValue::from_bytes(self.caller.token().as_bytes());
        head.headers.insert(TOKEN, token.map_err(|_| HttpError::new(StatusCode::FORBIDDEN, "ACL not found"))?);
        let source = RequestOrigin { peer: self.peer, connection: self.context.budgets.forwarded(), is_charged: true };
        let incoming = RoutedRequest::parse(route, head, source)?;
        let serve_local = Box::new(|incoming, body| router::serve_locally(&self.context, route_index, incoming, body));
        let response = match datacenter::may_leave(&self.context, &incoming) {
            true => Box::pin(datacenter::serve(&self.context, incoming, body.into(), serve_local)).await?,
            false => serve_local(incoming, body.into()).await,
        };
        let (head, body) = response.into_parts();
        let unreadable =
            |reason: &dyn std::fmt::Display| HttpError::internal(format!("Cannot read the servers' answer: {reason}"));
        let body = axum::body::to_bytes(body, limits::SUBREQUEST_BODY).await.map_err(|error| unreadable(&error))?;
        if head.status != StatusCode::OK {
            return Err(HttpError::new(head.status, String::from_utf8_lossy(&body).into_owned()));
        }
        Ok((head.headers, serde_json::from_slice(&body).map_err(|error| unreadable(&error))?))
    }
}
