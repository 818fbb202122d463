//! Refuses requests that a foreign web page makes a browser send. Programs never send such requests.
//!
//! An agent that listens only on loopback trusts all its clients. But a web page can reach it too: with its own host
//! name that points to 127.0.0.1 (DNS rebinding), or with a form that it posts to another site.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, Method, StatusCode};

use crate::http::server::reply::Failure;

/// Refuses a request of a foreign web page. `loopback` says that the request came to a loopback address.
pub fn refused(method: &Method, headers: &HeaderMap, loopback: bool) -> Option<Failure> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(HOST).unwrap_or_default();
    if loopback && !is_own(host) {
        return Some(Failure::new(
            StatusCode::FORBIDDEN,
            format!("This agent serves only its own machine, which is not called {host:?}: use localhost or 127.0.0.1"),
        ));
    }
    let origin = text(ORIGIN)?;
    let foreign = origin.split_once("://").is_none_or(|(_, from)| !from.eq_ignore_ascii_case(host));
    (foreign && !method.is_safe())
        .then(|| Failure::new(StatusCode::FORBIDDEN, format!("A web page of {origin} must not change anything here")))
}

/// Whether a host name can only mean this machine. Nobody can register a name without a dot.
fn is_own(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    let name = name.trim_end_matches('.');
    name.parse::<IpAddr>().is_ok() || !name.contains('.') || name.to_ascii_lowercase().ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn asked(method: Method, host: &'static str, origin: Option<&'static str>, loopback: bool) -> bool {
        let mut headers = HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]);
        headers.extend(origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin))));
        refused(&method, &headers, loopback).is_none()
    }

    #[test]
    fn a_name_that_points_here_is_not_ours() {
        for host in ["127.0.0.1:8500", "localhost:8500", "[::1]:8500", "consul:8500", "a.localhost", "", "127.0.0.1"] {
            assert!(asked(Method::GET, host, None, true), "{host}");
        }
        assert!(!asked(Method::GET, "evil.example:8500", None, true));
        assert!(asked(Method::GET, "consul.example:8500", None, false), "others reach this agent by its name");
    }

    #[test]
    fn a_foreign_page_changes_nothing() {
        assert!(!asked(Method::PUT, "127.0.0.1:8500", Some("https://evil.example"), true));
        assert!(!asked(Method::POST, "10.0.0.1:8500", Some("null"), false));
        assert!(asked(Method::PUT, "127.0.0.1:8500", Some("http://127.0.0.1:8500"), true), "this agent's own page may");
        assert!(
            asked(Method::GET, "10.0.0.1:8500", Some("https://evil.example"), false),
            "the browser keeps the answer from it"
        );
    }
}
