//! Reads the body of a request, within its limits of size and time.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::poll_immediate;
use futures_util::{StreamExt, stream};
use http::header::EXPECT;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Body as HttpBody;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::reply::HttpError;
use crate::api::decode::{self, Unknown, same_name};
use crate::http::HttpCall;
use crate::http::middleware::target;
use crate::limits;
use crate::serve::body::drain;
pub(crate) use crate::serve::body::{discard, refuse};
use crate::world::World;

/// The limits of a body.
pub struct BodyLimit {
    /// What error messages call the body.
    pub name: &'static str,
    /// The largest size in bytes.
    pub bytes: usize,
    /// The configuration key of the limit.
    pub key: &'static str,
}

impl BodyLimit {
    /// The limit of a body that the client sends at once.
    pub fn new(name: &'static str, bytes: usize, key: &'static str) -> BodyLimit {
        BodyLimit { name, bytes, key }
    }
}

/// Reads the whole body into memory of exactly its size.
///
/// # Errors
/// 413 if it is too large: at once if its length is declared, else at the first byte too many. 408 if it takes
/// longer than [`limits::BODY_TIMEOUT`]. 400 if it ends early.
pub async fn read(world: &World, headers: &HeaderMap, body: Body, limit: &BodyLimit) -> Result<Bytes, HttpError> {
    let mut body = pin!(body);
    let declared = body.size_hint().lower();
    let result = if declared > limit.bytes as u64 {
        Err(too_large(limit, &format!("{declared} bytes")))
    } else {
        let mut reading = pin!(collect(body.as_mut(), limit));
        // A small body has usually arrived with the head, and then needs no timer.
        match poll_immediate(&mut reading).await {
            Some(result) => result,
            None => world
                .timeout(limits::BODY_TIMEOUT, reading)
                .await
                .unwrap_or_else(|| Err(too_late(limit, limits::BODY_TIMEOUT))),
        }
    };
    // A client without `Expect` is still sending, and could miss the refusal if the rest were left unread.
    if result.as_ref().is_err_and(|failure| failure.is_too_large()) && !headers.contains_key(EXPECT) {
        drain(world, body).await;
    }
    result
}

/// Reads the beginning of a body without a declared length. If it ends there, the returned body knows its length, and
/// so is not charged as if it had the largest allowed size.
///
/// # Errors
/// 408 if its beginning takes too long.
pub async fn measured(world: &World, body: Body, limit: &BodyLimit) -> Result<Body, HttpError> {
    if body.size_hint().exact().is_some() || limit.bytes <= limits::SMALL_REQUEST {
        return Ok(body);
    }
    let reading = async {
        let (mut rest, mut first) = (body.into_data_stream(), Vec::new());
        while first.len() <= limits::SMALL_REQUEST {
            match rest.next().await {
                None => return Body::from(first),
                Some(Ok(data)) => first.extend_from_slice(&data),
                Some(Err(error)) => return Body::from_stream(stream::iter([Err::<Bytes, _>(error)])),
            }
        }
        Body::from_stream(stream::iter([Ok(first.into())]).chain(rest))
    };
    Box::pin(world.timeout(limits::BODY_TIMEOUT, reading)).await.ok_or_else(|| too_late(limit, limits::BODY_TIMEOUT))
}

/// Parses a JSON body.
///
/// # Errors
/// 400 with the field that is wrong. 500 if the body names another datacenter.
pub fn json<T: DeserializeOwned>(call: &HttpCall, body: &[u8], unknown: Unknown) -> Result<T, HttpError> {
    let wrong = |error| HttpError::bad_request(format!("Request decode failed: {error}"));
    let document = decode::document(body).map_err(wrong)?;
    target::check_body(&document, &call.context.identity.datacenter)?;
    decode::from_value(document, unknown).map_err(wrong)
}

fn too_large(limit: &BodyLimit, size: &str) -> HttpError {
    let BodyLimit { name, bytes, key, .. } = limit;
    let text = format!("{name} too large: {size}, the limit is {bytes} bytes ({key})");
    HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text)
}

fn too_late(limit: &BodyLimit, time: Duration) -> HttpError {
    let text = format!("{} not received in {} s", limit.name, time.as_secs());
    HttpError::new(StatusCode::REQUEST_TIMEOUT, text)
}

async fn collect(mut body: Pin<&mut Body>, limit: &BodyLimit) -> Result<Bytes, HttpError> {
    let mut collected = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| HttpError::bad_request(format!("{} ended early or is malformed", limit.name)))?;
        // Trailers are ignored.
        let Ok(data) = frame.into_data() else { continue };
        if collected.len() + data.len() > limit.bytes {
            return Err(too_large(limit, &format!("more than {} bytes", limit.bytes)));
        }
        // Frames are slices of the connection's read buffer. A stored slice would keep the whole buffer in memory.
        if collected.is_empty() && body.is_end_stream() {
            return Ok(Bytes::copy_from_slice(&data));
        }
        // The vector grows with the received bytes, not with the declared length, which costs the client nothing.
        collected.extend_from_slice(&data);
    }
    Ok(collected.into_boxed_slice().into())
}

/// Whether a JSON object has a field, in any case, and not as null.
pub fn has_field(body: &[u8], name: &str) -> bool {
    let fields: BTreeMap<String, Option<IgnoredAny>> = serde_json::from_slice(body).unwrap_or_default();
    fields.iter().any(|(key, value)| same_name(key, name) && value.is_some())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::FutureExt;

    use super::*;
    use quorate_testkit::clock::test_world;

    const LIMIT: BodyLimit = BodyLimit { name: "Value", bytes: 4, key: "limits.x" };

    fn chunks(chunks: &'static [&'static str]) -> Body {
        Body::from_stream(stream::iter(chunks.iter().copied().map(Ok::<_, Infallible>)))
    }

    fn read_now(body: Body) -> Result<String, String> {
        let (world, _clock) = test_world();
        let result = read(&world, &HeaderMap::new(), body, &LIMIT).now_or_never().expect("the body is all there");
        result.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap()).map_err(|failure| failure.to_string())
    }

    #[test]
    fn the_limit_is_exact_whether_the_length_is_declared_or_not() {
        let declared = "413 Value too large: 5 bytes, the limit is 4 bytes (limits.x)";
        let streamed = "413 Value too large: more than 4 bytes, the limit is 4 bytes (limits.x)";
        assert_eq!(read_now(Body::from("1234")), Ok("1234".into()));
        assert_eq!(read_now(Body::from("12345")), Err(declared.into()));
        assert_eq!(read_now(chunks(&["12", "34"])), Ok("1234".into()));
        assert_eq!(read_now(chunks(&["12", "34", "5"])), Err(streamed.into()));
        assert_eq!(read_now(chunks(&["12345"])), Err(streamed.into()));
        assert_eq!(read_now(Body::empty()), Ok(String::new()));
    }

    #[test]
    fn a_value_keeps_no_more_memory_than_its_own() {
        let (world, _clock) = test_world();
        let shared = Bytes::from(vec![b'x'; 4096]);
        let body = Body::from(shared.slice(..3));
        let value = read(&world, &HeaderMap::new(), body, &LIMIT).now_or_never().unwrap().unwrap();
        assert_eq!(value, "xxx");
        assert!(shared.is_unique(), "the value still refers to the read buffer");
    }

    #[test]
    fn a_body_that_breaks_off_is_refused() {
        let body = Body::from_stream(stream::iter([Ok("1"), Err(std::io::Error::other("cut"))]));
        assert_eq!(read_now(body), Err("400 Value ended early or is malformed".into()));
    }

    #[test]
    fn a_body_that_does_not_come_is_refused_when_its_time_is_up() {
        let (world, clock) = test_world();
        let body = Body::from_stream(stream::iter([Ok::<_, Infallible>("1")]).chain(stream::pending()));
        let (headers, mut reading) = (HeaderMap::new(), None);
        let reading = reading.insert(Box::pin(read(&world, &headers, body, &LIMIT)));
        assert!(reading.now_or_never().is_none());
        clock.advance(limits::BODY_TIMEOUT - std::time::Duration::from_nanos(1));
        assert!(reading.now_or_never().is_none());
        clock.advance(std::time::Duration::from_nanos(1));
        let failure = reading.now_or_never().unwrap().unwrap_err();
        assert_eq!(failure.to_string(), "408 Value not received in 30 s");
    }

    #[test]
    fn a_refused_body_is_drained_within_bounds_unless_the_client_waits_for_our_word() {
        for (expect, min, max) in [(false, limits::DRAIN_BYTES, limits::DRAIN_BYTES + 4096), (true, 0, 4096)] {
            let (world, _clock) = test_world();
            let pulled = Arc::new(AtomicUsize::new(0));
            let counter = pulled.clone();
            let endless = stream::repeat_with(move || {
                counter.fetch_add(1024, Ordering::Relaxed);
                Ok::<_, Infallible>(vec![0; 1024])
            });
            let headers = expect.then(|| (EXPECT, "100-continue".parse().unwrap())).into_iter().collect();
            let result = read(&world, &headers, Body::from_stream(endless), &LIMIT).now_or_never().unwrap();
            assert!(result.is_err());
            let pulled = pulled.load(Ordering::Relaxed);
            assert!((min..=max).contains(&pulled), "{pulled}");
        }
    }
}
