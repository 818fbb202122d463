//! Refuses what the operator has forbidden (`http_config`), before anything else is checked.

use std::net::IpAddr;

use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;

use crate::http::HttpSettings;
use crate::http::server::reply::HttpError;
use crate::http::v1::diff;

/// Refuses blocked paths, and writes from networks that may only read.
pub fn refused(config: &HttpSettings, method: &Method, path: &str, client: IpAddr) -> Option<HttpError> {
    let forbidden = |reason| Some(HttpError::new(StatusCode::FORBIDDEN, reason));
    if !config.closed.is_empty() {
        // Escaped letters must not help a client to reach a blocked path.
        let path: Vec<u8> = percent_decode_str(path).collect();
        if config.closed.iter().any(|closed| path.starts_with(closed.as_bytes())) {
            return forbidden("The configuration of this agent blocks this path (http_config.block_endpoints)");
        }
    }
    let client = client.to_canonical();
    let writes = !method.is_safe() && path != diff::PATH;
    if !config.writers.is_empty() && writes && !config.writers.iter().any(|net| net.contains(&client)) {
        return forbidden("Clients in your network may only read (http_config.allow_write_http_from)");
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(config: &HttpSettings, method: Method, path: &str, client: &str) -> bool {
        refused(config, &method, path, client.parse().unwrap()).is_none()
    }

    #[test]
    fn a_closed_path_is_closed_however_it_is_written() {
        let config =
            HttpSettings { closed: vec!["/v1/kv/secret".into(), "/v1/event/".into()], ..HttpSettings::default() };
        for closed in ["/v1/kv/secret", "/v1/kv/secrets/a", "/v1/kv/%73ecret", "/v1/event/fire/x"] {
            assert!(!asked(&config, Method::GET, closed, "127.0.0.1"), "{closed}");
        }
        for open in ["/v1/kv/", "/v1/kv/a/secret", "/v1/event"] {
            assert!(asked(&config, Method::GET, open, "127.0.0.1"), "{open}");
        }
    }

    #[test]
    fn only_some_networks_may_write() {
        let writers = ["10.0.0.0/8", "127.0.0.1/32", "fd00::/8"].map(|net| net.parse().unwrap()).into();
        let config = HttpSettings { writers, ..HttpSettings::default() };
        for (client, may) in [
            ("10.1.2.3", true),
            ("::ffff:10.1.2.3", true),
            ("127.0.0.1", true),
            ("fd00::1", true),
            ("11.0.0.1", false),
            ("127.0.0.2", false),
            ("::1", false),
        ] {
            assert_eq!(asked(&config, Method::PUT, "/v1/kv/a", client), may, "{client}");
            assert_eq!(asked(&config, Method::DELETE, "/v1/kv/a", client), may, "{client}");
            assert!(asked(&config, Method::GET, "/v1/kv/a", client), "everybody may read");
        }
        assert!(asked(&HttpSettings::default(), Method::PUT, "/v1/kv/a", "203.0.113.1"));
    }
}
