//! Limits the requests of each client address (`limits.request_limits`).
//!
//! Each address has two token buckets, for reads and for writes. They fill at the configured rate and hold the requests
//! of one second.

use std::collections::BTreeMap;
use std::net::IpAddr;

use http::{Method, StatusCode};

use crate::http::server::reply::HttpError;
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// Clients that the rate limiter tracks. At the limit it forgets idle clients, or all clients if most are active.
const RATED_CLIENTS: usize = 16_384;

/// The allowed requests per second. `None` means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RateLimits {
    /// For requests that change nothing.
    pub read: Option<f64>,
    /// For all other requests.
    pub write: Option<f64>,
    /// Writes a warning to the log instead of refusing the request.
    pub permissive: bool,
}

/// The buckets of the recent clients, by their address and by whether the bucket is for writes.
#[derive(Default)]
pub(crate) struct ClientRateLimiter(Mutex<BTreeMap<(IpAddr, bool), TokenBucket>>);

#[derive(Clone, Copy)]
struct TokenBucket {
    left: f64,
    at: Instant,
}

impl ClientRateLimiter {
    /// Takes a token from the client's bucket, or returns the refusal if there is none. With
    /// [`RateLimits::permissive`], the caller only reports that refusal.
    pub fn refused(
        &self,
        rates: &RateLimits,
        method: &Method,
        client: IpAddr,
        now: impl FnOnce() -> Instant,
    ) -> Option<HttpError> {
        let writes = !method.is_safe();
        let rate = if writes { rates.write } else { rates.read }?;
        let now = now();
        let mut clients = self.0.locked();
        if clients.len() >= RATED_CLIENTS {
            // Forget the clients that have been idle for a second, which is the time in which a bucket fills.
            clients.retain(|_, bucket| now.since(bucket.at).as_secs_f64() < 1.0);
            // With this many active clients, a search for full buckets at every request would be too slow.
            if clients.len() > RATED_CLIENTS / 2 {
                clients.clear();
            }
        }
        // A bucket holds the requests of one second, and at least one. Refill it for the time since its last use.
        let full = rate.max(1.0);
        let bucket = clients.entry((client.to_canonical(), writes)).or_insert(TokenBucket { left: full, at: now });
        let filled = (bucket.left + now.since(bucket.at).as_secs_f64() * rate).min(full);
        let admitted = filled >= 1.0;
        *bucket = TokenBucket { left: if admitted { filled - 1.0 } else { filled }, at: now };
        if admitted {
            return None;
        }
        let what = if writes { "write" } else { "read" };
        let text =
            format!("Too many requests from this address: {rate} in a second may {what} (limits.request_limits)");
        Some(HttpError::new(StatusCode::TOO_MANY_REQUESTS, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_sends_too_many_waits_and_others_do_not() {
        let clients = ClientRateLimiter::default();
        let rates = RateLimits { read: Some(2.0), write: None, permissive: false };
        let is_admitted = |client: &str, method: Method, millis: u64| {
            clients.refused(&rates, &method, client.parse().unwrap(), || Instant(millis * 1_000_000)).is_none()
        };
        assert_eq!([0, 0, 0].map(|at| is_admitted("10.0.0.1", Method::GET, at)), [true, true, false]);
        assert!(
            is_admitted("10.0.0.2", Method::GET, 0) && is_admitted("10.0.0.1", Method::PUT, 0),
            "another client, another limit"
        );
        assert_eq!([400, 500, 500].map(|at| is_admitted("::ffff:10.0.0.1", Method::GET, at)), [false, true, false]);
        assert_eq!(
            [9000, 9000, 9000].map(|at| is_admitted("10.0.0.1", Method::GET, at)),
            [true, true, false],
            "it holds a second's"
        );
    }
    #[test]
    fn many_clients_at_once_take_no_more_room() {
        let clients = ClientRateLimiter::default();
        let rates = RateLimits { read: Some(2.0), write: None, permissive: false };
        for client in 0..2 * u32::try_from(RATED_CLIENTS).unwrap() {
            assert!(clients.refused(&rates, &Method::GET, IpAddr::V4(client.into()), || Instant(0)).is_none());
        }
        assert!(clients.0.lock().unwrap().len() <= RATED_CLIENTS);
    }
}
