//! Applies the settings of a client agent to a request that a server will serve.
//!
//! `config/server_only.rs` warns about the settings that only count on servers.

use http::StatusCode;

use crate::forward;
use crate::http::server::reply::HttpError;
use crate::http::{HttpSettings, RoutedRequest};
use crate::store::ReadConsistency;

/// Changes the head of a request as the settings say.
///
/// # Errors
/// The settings forbid the request, or it is malformed.
pub(super) fn apply_settings(config: &HttpSettings, incoming: &mut RoutedRequest) -> Result<(), HttpError> {
    let RoutedRequest { route, head, query, .. } = incoming;
    if !config.coordinates && route.path.starts_with("/v1/coordinate/") {
        let text = "Coordinates are turned off on this agent (disable_coordinates)";
        return Err(HttpError::new(StatusCode::UNAUTHORIZED, text));
    }
    // A read of the catalog or of health that names no consistency gets this agent's `discovery_max_stale`.
    if let Some(max_stale) = config.discovery_max_stale
        && ["/v1/catalog/", "/v1/health/"].iter().any(|discovery| route.path.starts_with(discovery))
        && route.declares("max_stale")
        && query.freshness()?.consistency == ReadConsistency::Default
        && !query.has("leader")
        && let Some(stale) = forward::with_parameters(head, &format!("max_stale={}ns", max_stale.as_nanos()))
    {
        *head = stale;
    }
    Ok(())
}
