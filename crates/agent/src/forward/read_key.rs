//! Identifies reads that have the same response, and changes how long they wait.

use std::time::Duration;

use http::header::{CACHE_CONTROL, CONTENT_LENGTH, HOST, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderName, Uri};

/// The path, the parameters and the headers of a read. At any moment, reads with the same key have the same
/// response.
pub type ReadKey = Vec<u8>;

/// Headers that do not change the response. All others count, even if no handler reads them today. One of them is the
/// client's token.
const ASIDE: [HeaderName; 4] = [CACHE_CONTROL, CONTENT_LENGTH, HOST, USER_AGENT];

/// The key of a read, without the given parameters.
pub fn read_key(head: &Parts, without: &[&str]) -> ReadKey {
    let counts = |part: &&str| !without.contains(&part.split('=').next().unwrap_or_default());
    let mut key = head.uri.path().as_bytes().to_vec();
    for part in head.uri.query().unwrap_or_default().split('&').filter(counts) {
        key.push(b'&');
        key.extend_from_slice(part.as_bytes());
    }
    let headers = head.headers.iter().filter(|(name, _)| !ASIDE.contains(name));
    let mut headers: Vec<_> = headers.map(|(name, value)| (name.as_str(), value.as_bytes())).collect();
    // The order matters only for headers with the same name.
    headers.sort_by_key(|(name, _)| *name);
    for (name, value) in headers {
        // Paths and headers never contain a line break.
        key.push(b'\n');
        key.extend_from_slice(name.as_bytes());
        key.push(b':');
        key.extend_from_slice(value);
    }
    key
}

/// Adds parameters to a read. They come first, because the first value of a name counts. `None` if the URL gets too
/// long.
pub fn with(head: &Parts, parameters: &str) -> Option<Parts> {
    let mut head = head.clone();
    let text = format!("{}?{parameters}&{}", head.uri.path(), head.uri.query().unwrap_or_default());
    head.uri = text.parse::<Uri>().ok()?;
    Some(head)
}

/// A blocking query with another wait. If no time is left, it does not wait.
pub fn with_wait(head: &Parts, wait: Duration) -> Parts {
    let parameters = match wait.as_millis() {
        0 => "index=0".to_string(),
        left => format!("wait={left}ms"),
    };
    // If the parameter does not fit, the query waits for its full time.
    with(head, &parameters).unwrap_or_else(|| head.clone())
}

/// The index of a response.
pub fn index_of(headers: &HeaderMap) -> Option<u64> {
    headers.get("x-consul-index")?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn head(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let request = headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn whatever_decides_the_answer_makes_another_question() {
        let plain = read_key(&head("/v1/kv/a?index=5&wait=1m", &[("x-consul-token", "t")]), &[]);
        for (uri, headers) in [
            ("/v1/kv/b?index=5&wait=1m", vec![("x-consul-token", "t")]),
            ("/v1/kv/a?index=6&wait=1m", vec![("x-consul-token", "t")]),
            ("/v1/kv/a?index=5&wait=1m&token=u", vec![("x-consul-token", "t")]),
            ("/v1/kv/a?index=5&wait=1m", vec![("x-consul-token", "u")]),
            ("/v1/kv/a?index=5&wait=1m", vec![]),
            ("/v1/kv/a?index=5&wait=1m", vec![("authorization", "Bearer t")]),
            ("/v1/kv/a?index=5&wait=1m", vec![("x-consul-token", "t"), ("accept-encoding", "gzip")]),
            ("/v1/kv/a?index=5&wait=1m", vec![("x-consul-token", "t"), ("x-of-tomorrow", "1")]),
        ] {
            assert_ne!(read_key(&head(uri, &headers), &[]), plain, "{uri} {headers:?}");
        }
        let same = [("user-agent", "other"), ("x-consul-token", "t"), ("host", "here")];
        assert_eq!(read_key(&head("/v1/kv/a?index=5&wait=1m", &same), &[]), plain);
    }

    #[test]
    fn the_order_of_headers_is_nobodys_choice() {
        let (one, two) = (("accept", "a"), ("x-consul-token", "t"));
        assert_eq!(read_key(&head("/", &[one, two]), &[]), read_key(&head("/", &[two, one]), &[]));
        assert_ne!(read_key(&head("/", &[two, ("x-consul-token", "u")]), &[]), read_key(&head("/", &[two]), &[]));
    }

    #[test]
    fn parameters_can_be_left_out_and_put_in_front() {
        let read = head("/v1/catalog/services?cached&index=7&filter=a%3Db&wait=10s", &[]);
        assert_eq!(read_key(&read, &["cached", "index", "wait"]), b"/v1/catalog/services&filter=a%3Db");
        let with = with(&read, "index=9").unwrap();
        assert_eq!(with.uri, "/v1/catalog/services?index=9&cached&index=7&filter=a%3Db&wait=10s");
    }
}
