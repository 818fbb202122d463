//! Refuses requests that a foreign web page makes a browser send. Programs never send such requests.
//!
//! An agent that listens only on loopback trusts all its clients. But a web page can reach it too: with its own host
//! name that points to 127.0.0.1 (DNS rebinding), or with a form that it posts to another site.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, Method};

/// Why a request is forbidden, if it is of a foreign web page. `loopback` says that the request came to a loopback address without TLS.
/// With TLS, the browser has checked the name.
pub fn refused(method: &Method, headers: &HeaderMap, loopback: bool, allowed: &[String]) -> Option<String> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(HOST).unwrap_or_default();
    if loopback && !is_own(host) && !is_listed(host, allowed) {
        return Some(format!(
            "This agent serves only its own machine, which is not called {host:?}: use localhost or 127.0.0.1, or add the name to http_config.allowed_hosts"
        ));
    }
    let origin = text(ORIGIN)?;
    let foreign =
        origin.split_once("://").is_none_or(|(_, from)| !from.eq_ignore_ascii_case(host) && !is_listed(from, allowed));
    (foreign && !method.is_safe()).then(|| format!("A web page of {origin} must not change anything here: if it is yours, add its name to http_config.allowed_hosts"))
}

/// A host without its port.
fn name_of(host: &str) -> &str {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    name.trim_end_matches('.')
}

/// An entry is a name, or `*.` and a domain.
fn is_listed(host: &str, allowed: &[String]) -> bool {
    allowed.iter().any(|entry| {
        let (name, entry) = (name_of(host).to_ascii_lowercase(), name_of(entry).to_ascii_lowercase());
        entry.strip_prefix('*').map_or(name == entry, |domain| domain.starts_with('.') && name.ends_with(domain))
    })
}

/// Whether a host name can only mean this machine. Nobody can register a name without a dot.
fn is_own(host: &str) -> bool {
    let name = name_of(host);
    name.parse::<IpAddr>().is_ok() || !name.contains('.') || name.to_ascii_lowercase().ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn asked(method: Method, host: &'static str, origin: Option<&'static str>, loopback: bool) -> bool {
        let mut headers = HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]);
        headers.extend(origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin))));
        refused(&method, &headers, loopback, &["proxy.example".into(), "*.corp.example".into()]).is_none()
    }

    #[test]
    fn a_name_that_points_here_is_not_ours() {
        for host in ["127.0.0.1:8500", "localhost:8500", "[::1]:8500", "consul:8500", "a.localhost", "", "127.0.0.1"] {
            assert!(asked(Method::GET, host, None, true), "{host}");
        }
        assert!(
            !asked(Method::GET, "evil.example:8500", None, true) && !asked(Method::GET, "xcorp.example", None, true)
        );
        assert!(asked(Method::GET, "Proxy.example:80", None, true) && asked(Method::GET, "a.corp.example", None, true));
        assert!(
            asked(Method::PUT, "127.0.0.1:8500", Some("https://proxy.example"), true),
            "a proxy may change the host"
        );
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
