//! `/v1/acl/oidc`: login in a browser. The two requests of a login may reach different servers.

use axum::body::Body;
use http::Method;
use serde_json::json;

use super::login::{attempt, issue_token, method_changed, usable_method};
use super::{is_on, read, read_route, respond, stored};
use crate::api::login::{OidcAuthUrlRequest, OidcAuthUrlResponse, OidcCallbackRequest};
use crate::http::routes::{Handler, HttpRoute, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::HttpError;
use crate::http::{HandlerResult, ServerCall};
use crate::state::AclTables;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::POST,
        path: "/v1/acl/oidc/auth-url",
        docs: "Begins a login with OIDC, and returns the provider's URL for a browser.",
        parameters: &[],
        body: RequestBodyKind::Json("The name of an `AuthMethod`, the `RedirectURI`, and a random `ClientNonce`."),
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(auth_url(call, body))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/acl/oidc/callback",
        docs: "Exchanges the code of an OIDC provider for a token.",
        parameters: &[],
        body: RequestBodyKind::Json(
            "The login's `AuthMethod` and `ClientNonce`, and the provider's `State` and `Code`.",
        ),
        needs: &[],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(callback(call, body))),
    },
    read_route(
        "/v1/internal/ui/oidc-auth-methods",
        "Lists the names of the auth methods for a login in a browser.",
        &[],
        &[],
        |call, _| boxed(methods(call)),
    ),
];

async fn auth_url(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let request: OidcAuthUrlRequest = read(&call, body).await?;
    let method = usable_method(&call, &request.auth_method).await?;
    let auth_url = attempt(&call).oidc_auth_url(&method, &request).await;
    respond(&call, &OidcAuthUrlResponse { auth_url: auth_url.map_err(HttpError::internal)? })
}

async fn callback(call: ServerCall, body: Body) -> HandlerResult {
    is_on(&call)?;
    let request: OidcCallbackRequest = read(&call, body).await?;
    let method = usable_method(&call, &request.auth_method).await?;
    let exchanged = attempt(&call).oidc_callback(&method, &request).await;
    let (verified, meta) = exchanged.map_err(HttpError::internal)?;
    // The provider accepts a code only once, so this login cannot be verified again.
    issue_token(&call, &method, verified, &meta).await?.ok_or_else(|| method_changed(&call, &request.auth_method))
}

async fn methods(call: ServerCall) -> HandlerResult {
    is_on(&call)?;
    let names = |acl: &AclTables| {
        let methods = acl.all_auth_methods().map(|row| &row.value).filter(|method| method.kind == "oidc");
        Vec::from_iter(methods.map(|method| json!({"Name": method.name, "DisplayName": method.display_name})))
    };
    respond(&call, &stored(&call, names).await?)
}
