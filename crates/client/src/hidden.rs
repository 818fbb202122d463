//! Notices when permissions have hidden results from a client.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use hyper::{HeaderMap, StatusCode};

/// In a request, it asks whether the agent serves it without a token, and with too few permissions for a whole list. In
/// the response, it says so.
pub const ANONYMOUS: &str = "x-quorate-anonymous";
const FILTERED: &str = "x-consul-results-filtered-by-acls";

/// What the responses so far have said. See [`Http::noting_hidden`](crate::http::Http::noting_hidden).
#[derive(Debug, Default)]
pub struct HiddenResults {
    filtered: AtomicBool,
    anonymous: AtomicBool,
}

impl HiddenResults {
    /// Whether a response lacks results that its token may not read.
    pub fn are_certain(&self) -> bool {
        self.filtered.load(Relaxed)
    }

    /// Whether a response may lack results because its request had no token. Such a client is not told if any exist.
    pub fn are_possible(&self) -> bool {
        self.anonymous.load(Relaxed)
    }

    /// The error for a caller that needs all keys, if some are hidden or may be. It forgets the responses so far.
    pub fn take(&self) -> Option<&'static str> {
        match (self.filtered.swap(false, Relaxed), self.anonymous.swap(false, Relaxed)) {
            (true, _) => {
                Some("the token may not read all of these keys: use one that may, or accept a part with -partial")
            }
            (_, true) => {
                Some("without a token, some of these keys may be hidden: use a token, or accept a part with -partial")
            }
            _ => None,
        }
    }

    /// Notes hidden results that a body has announced, as that of a transaction does.
    pub fn note(&self) {
        self.filtered.store(true, Relaxed);
    }

    pub(crate) fn observe(&self, status: StatusCode, headers: &HeaderMap) {
        if status.is_success() || status == StatusCode::NOT_FOUND {
            self.filtered.fetch_or(headers.contains_key(FILTERED), Relaxed);
            self.anonymous.fetch_or(headers.contains_key(ANONYMOUS), Relaxed);
        }
    }
}
