//! Serves the files of the web page.
//!
//! A path below the page that is not a file is redirected to a place inside the page, behind a `#`. So links to
//! Consul's page, such as `/ui/dc1/services/web`, lead to the service.

use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, LOCATION};
use http::header::{REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode};

use crate::http::extract;
use crate::http::server::reply::{self, Response};
use crate::http::ui::{UiAssets, UiFile};

/// The page runs only its own scripts, connects only to this agent, and never makes HTML from text.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

pub const OFF: &str = "The web page is off: start the agent with -ui, or set ui_config.enabled";

/// Handles a request for the page, or returns `None` if the path is outside of it.
pub async fn get(ui: &UiAssets, head: &Parts) -> Option<Response> {
    if ![Method::GET, Method::HEAD].contains(&head.method) {
        return None;
    }
    let path = head.uri.path();
    if ui.path().strip_suffix('/') == Some(path) {
        return Some(to(ui.path()));
    }
    let name = path.strip_prefix(ui.path())?;
    match ui.file(if name.is_empty() { "index.html" } else { name }).await {
        Some(file) => Some(sent(&head.headers, file)),
        None if name.is_empty() => Some(reply::text(
            StatusCode::NOT_FOUND,
            "ui_config.dir has no readable index.html: correct it, or replace it by ui_config.enabled for the built-in page",
        )),
        None if name == "oidc/callback" => {
            Some(to(&format!("{}#/{name}?{}", ui.path(), head.uri.query().unwrap_or_default())))
        }
        None => Some(to(&format!("{}#/{name}", ui.path()))),
    }
}

/// Redirects to another place. The redirect is temporary, because a browser remembers a permanent one, and another
/// agent may have this address later.
pub fn to(target: &str) -> Response {
    let location = HeaderValue::from_bytes(target.as_bytes()).into_iter().map(|target| (LOCATION, target));
    reply::empty(StatusCode::TEMPORARY_REDIRECT, location.collect())
}

fn sent(request: &HeaderMap, file: UiFile) -> Response {
    let tag = format!("W/\"{:x}\"", twox_hash::XxHash3_128::oneshot(&file.content));
    let mut headers = HeaderMap::from_iter([
        (CONTENT_TYPE, HeaderValue::from_static(file.kind)),
        // The browser requests each file again, so that all files have the same version.
        (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY)),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    ]);
    headers.extend(HeaderValue::try_from(&tag).into_iter().map(|tag| (ETAG, tag)));
    if extract::listed(request, IF_NONE_MATCH).any(|known| known.trim() == tag) {
        return reply::empty(StatusCode::NOT_MODIFIED, headers);
    }
    reply::whole(request, headers, file.content)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn a_file_that_the_browser_has_is_not_sent_again() {
        let file = |content: &'static str| UiFile { kind: "text/css", content: Bytes::from(content) };
        let first = sent(&HeaderMap::new(), file("a"));
        assert_eq!(first.status(), StatusCode::OK);
        let known = HeaderMap::from_iter([(IF_NONE_MATCH, first.headers()[ETAG].clone())]);
        assert_eq!(sent(&known, file("a")).status(), StatusCode::NOT_MODIFIED);
        assert_eq!(sent(&known, file("b")).status(), StatusCode::OK);
    }
}
