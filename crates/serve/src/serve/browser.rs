//! Refuses requests that a foreign web page makes a browser send. Programs never send such requests.
//!
//! An agent may trust all clients that reach it, on loopback or in a private network. But a web page can reach it too:
//! with its own host name that points to the agent (DNS rebinding), or with a form that it posts to another site.

use std::net::{IpAddr, SocketAddr};

use http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN, USER_AGENT};
use http::{HeaderMap, Method};

/// Whose requests must have a `Host` that no stranger can register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostCheck {
    /// On loopback, where no client needs a public name.
    AllClients,
    /// On any other address, which programs may know by a public name. A container's published port is one.
    Browsers,
    /// With TLS, the browser has checked the name. It cannot reach a Unix socket.
    Nobody,
}

impl HostCheck {
    /// For a listener. A Unix socket has no address.
    pub fn of(addr: Option<SocketAddr>, has_tls: bool) -> HostCheck {
        match addr.filter(|_| !has_tls) {
            Some(addr) if addr.ip().to_canonical().is_loopback() => HostCheck::AllClients,
            Some(_) => HostCheck::Browsers,
            None => HostCheck::Nobody,
        }
    }
}

/// Returns the reason to refuse a request that a foreign web page has sent, or `None` to let it pass. `is_open` tells
/// whether a request without a token gets more than the anonymous token allows. If not, the page is not refused for its
/// `Host` here: see [`foreign_page`].
pub fn refused(
    method: &Method,
    headers: &HeaderMap,
    check: HostCheck,
    is_open: impl FnOnce() -> bool,
    allowed: &[String],
) -> Option<String> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(HOST).unwrap_or_default();
    match check {
        // Both arms stop DNS rebinding, in which `Host` is a name that a stranger owns.
        HostCheck::AllClients if is_foreign(host, allowed) => {
            return Some(format!(
                "This agent serves only its own machine, which is not called {host:?}: use localhost or 127.0.0.1, or add the name to http_config.allowed_hosts"
            ));
        }
        HostCheck::Browsers
            if let Some(reason) = foreign_page(headers, check, allowed)
                && is_open() =>
        {
            return Some(reason);
        }
        _ => {}
    }
    // Stop a page of another site from writing. Its `Origin` is neither this host nor an allowed one.
    let origin = text(ORIGIN)?;
    let foreign =
        origin.split_once("://").is_none_or(|(_, from)| !from.eq_ignore_ascii_case(host) && !is_listed(from, allowed));
    (foreign && !method.is_safe()).then(|| format!("A web page of {origin} must not change anything here: if it is yours, add its name to http_config.allowed_hosts"))
}

/// Why a request may get nothing without a token, if a browser has sent it to a name that a stranger may own.
pub fn foreign_page(headers: &HeaderMap, check: HostCheck, allowed: &[String]) -> Option<String> {
    let host = headers.get(HOST).filter(|_| check == HostCheck::Browsers)?.to_str().unwrap_or("?");
    (is_foreign(host, allowed) && is_from_plain_page(headers)).then(|| {
        format!(
            "A browser gets nothing without a token at {host:?}, which may be a stranger's name: use the agent's IP address, or add the name to http_config.allowed_hosts"
        )
    })
}

/// Whether a browser has sent a request over plain HTTP.
///
/// A page cannot remove `Accept-Language`, or the `Origin` of a write. Node and Deno send that language too, as `*`. A page that
/// poses as one of them is known by `Priority`, where its browser adds that. Browsers send `Sec-Fetch-Mode` to a public name only with TLS,
/// which a proxy has then ended, and no page can add that header.
fn is_from_plain_page(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    let is_runtime = (agent == "node" || agent.starts_with("Deno/")) && !headers.contains_key("priority");
    let has_language = headers.get(ACCEPT_LANGUAGE).is_some_and(|language| !(is_runtime && language == "*"));
    (agent.contains("Gecko") || has_language || headers.contains_key(ORIGIN)) && !headers.contains_key("sec-fetch-mode")
}

fn is_foreign(host: &str, allowed: &[String]) -> bool {
    !is_own(host) && !is_listed(host, allowed)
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

/// Whether no stranger can register a host name: it has no dot, or its top-level domain is not public.
fn is_own(host: &str) -> bool {
    let name = name_of(host);
    let is_private =
        |domain: &str| ["localhost", "internal", "consul"].iter().any(|it| domain.eq_ignore_ascii_case(it));
    name.parse::<IpAddr>().is_ok() || name.rsplit_once('.').is_none_or(|(_, domain)| is_private(domain))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn asked(method: Method, host: &'static str, origin: Option<&'static str>, loopback: bool) -> bool {
        let mut headers = HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]);
        headers.extend(origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin))));
        let check = if loopback { HostCheck::AllClients } else { HostCheck::Browsers };
        refused(&method, &headers, check, || true, &["proxy.example".into(), "*.corp.example".into()]).is_none()
    }

    #[test]
    fn an_open_port_refuses_a_public_name_only_to_browsers() {
        let is_served = |host, more: &[(&'static str, &'static str)], is_open| {
            let all = [("host", host)].into_iter().chain(more.iter().copied());
            let headers = all.map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value))).collect();
            refused(&Method::GET, &headers, HostCheck::Browsers, || is_open, &["ui.example".into()]).is_none()
        };
        let (language, any, node) = (("accept-language", "en"), ("accept-language", "*"), ("user-agent", "node"));
        let chrome = ("user-agent", "Mozilla/5.0 (X11) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0");
        for page in [
            &[language, ("user-agent", "curl/8")][..],
            &[any, node, ("priority", "u=4")],
            &[chrome],
            &[("origin", "http://evil.example")],
        ] {
            assert!(!is_served("evil.example", page, true), "{page:?}");
            assert!(is_served("evil.example", page, false), "a page can log in");
            for private in ["10.0.0.1:8500", "ui.example", "consul.service.consul:8500", "host.docker.internal"] {
                assert!(is_served(private, page, true), "{private}");
            }
        }
        let powershell = ("user-agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4");
        for program in [&[][..], &[powershell], &[any, node], &[language, ("sec-fetch-mode", "cors")]] {
            assert!(is_served("consul.example", program, true), "{program:?}");
        }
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
