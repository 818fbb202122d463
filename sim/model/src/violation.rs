//! What the model cannot explain, as a user reads it: the guarantee, the request, and both responses.

use std::fmt::{self, Display};
use std::time::Duration;

use crate::expected::ExpectedResponse;
use crate::readable::readable;
use crate::request::{HttpResponse, Request};

/// A longer request or response is cut after so many characters.
const MAX_DETAIL: usize = 2_000;

/// Something that the model cannot explain.
#[derive(Debug, Clone)]
pub struct Violation {
    pub at: Duration,
    /// Its name in docs/reference/guarantees.md.
    pub guarantee: &'static str,
    /// A sentence, and then a line for each detail.
    pub text: String,
}

impl Violation {
    pub(crate) fn new(guarantee: &'static str, sentence: impl Into<String>) -> Violation {
        Violation { at: Duration::ZERO, guarantee, text: sentence.into() }
    }

    pub(crate) fn at(self, at: Duration) -> Violation {
        Violation { at, ..self }
    }

    /// Adds a line.
    pub(crate) fn with(mut self, label: &str, detail: impl Display) -> Violation {
        let detail = readable(&detail.to_string());
        let ellipsis = if detail.chars().count() > MAX_DETAIL { "…" } else { "" };
        self.text += &format!("\n  {label:<10}{detail:.MAX_DETAIL$}{ellipsis}");
        self
    }

    pub(crate) fn exchange(self, request: impl Display, expected: impl Display, actual: impl Display) -> Violation {
        self.with("request", request).with("expected", expected).with("actual", actual)
    }

    /// A response that differs from the model's.
    pub(crate) fn mismatch(
        sentence: &str,
        request: &Request,
        expected: &ExpectedResponse,
        actual: &HttpResponse,
    ) -> Violation {
        let violation = Violation::new(guarantee(request, expected, actual), sentence);
        let violation = violation.exchange(request, expected, actual);
        match expected.first_difference(actual) {
            Some(difference) => violation.with("differs", difference),
            None => violation,
        }
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.guarantee, self.text)
    }
}

/// The most specific guarantee that promises the expected response.
fn guarantee(request: &Request, expected: &ExpectedResponse, actual: &HttpResponse) -> &'static str {
    let path = request.path();
    let is_under = |prefix| path.starts_with(prefix);
    let is_denied = |status| [401, 403].contains(&status);
    let permissions_differ = is_denied(expected.status) != is_denied(actual.status);
    let fences_differ = expected.fence.zip(actual.fence).is_some_and(|(expected, actual)| expected != actual);
    let candidates = [
        ("A2", permissions_differ && request.has("index")),
        ("A1", permissions_differ || expected.filtered && !actual.filtered),
        ("G2", fences_differ),
        ("G3", request.has("lock")),
        ("G5", request.has("release") || is_under("/v1/lock/") && request.method == "DELETE"),
        ("G6", is_under("/v1/lock/")),
        ("R7", ["stale", "max_stale", "cached"].iter().any(|mode| request.has(mode))),
        ("G1", request.has("acquire") || is_under("/v1/session/")),
        ("S2", request.has("passing")),
        ("E4", is_under("/v3/lease/")),
        ("E5", is_under("/v3/lock/") || is_under("/v3/election/")),
        ("E1", request.is_etcd()),
        ("C1", is_under("/v1/folder/log/") || is_under("/v1/folder/erase/")),
        ("C2", is_under("/v1/folder/content/") || is_under("/v1/folder/draft/")),
        ("M1", is_under("/v1/connect/intentions")),
        ("M3", is_under("/v1/connect/ca/")),
    ];
    candidates.into_iter().find_map(|(name, applies)| applies.then_some(name)).unwrap_or("R1")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::expected::{at_least, exact, ok};

    #[test]
    fn a_mismatch_shows_the_guarantee_the_request_both_responses_and_their_first_difference() {
        let request = Request { method: "GET", route: "/v1/lock/{*key}", name: "a".into(), ..Request::default() };
        let expected = ok(json!({"Fence": at_least(3), "Queue": [exact(&json!({"Session": "s1"}))]}));
        let body = json!({"Fence": 4, "Queue": [{"Session": "s2"}]});
        let actual = HttpResponse { status: 200, body, index: Some(9), ..HttpResponse::default() };
        assert_eq!(
            Violation::mismatch("no state explains this read", &request, &expected, &actual).to_string(),
            r#"G6: no state explains this read
  request   GET /v1/lock/a
  expected  200 {"Fence":"at least 3","Queue":[{"Session":"s1"}]}
  actual    200 (X-Consul-Index: 9) {"Fence":4,"Queue":[{"Session":"s2"}]}
  differs   body.Queue[0].Session is "s2", and not "s1""#
        );
    }
}
