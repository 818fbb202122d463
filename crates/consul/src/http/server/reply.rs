//! Writes responses: Consul's headers, JSON, errors as text, gzip.

use std::borrow::Cow;
use std::fmt;
use std::io::Write;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, VARY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use super::offload::BackgroundRunner;
use crate::acl::{PermissionDenied, UnknownToken};
use crate::api::fence::FENCED_OFF;
use crate::api::phrase::NO_LEADER;
use crate::budget::BudgetAccount;
use crate::budget::admission::MemoryNearlyFull;
use crate::error::Error;
use crate::forward::ELSEWHERE;
use crate::http::extract;
use crate::store::{AccessError, HistoryCompacted, ReadConsistency, ReadResponse};

pub use crate::serve::Response;

/// Shortest JSON body that is compressed for clients that accept gzip. As in Consul.
const GZIP_MIN: usize = 1_400;

/// The index of the response, for `?index=`. Never 0.
pub const INDEX: HeaderName = HeaderName::from_static("x-consul-index");
/// Whether this server knows a leader.
pub const KNOWN_LEADER: HeaderName = HeaderName::from_static("x-consul-knownleader");
/// Milliseconds since this server heard from the leader.
pub const LAST_CONTACT: HeaderName = HeaderName::from_static("x-consul-lastcontact");
/// How fresh the response is: see [`freshness`].
pub const EFFECTIVE_CONSISTENCY: HeaderName = HeaderName::from_static("x-consul-effective-consistency");
/// Always `blocking-query`.
pub const QUERY_BACKEND: HeaderName = HeaderName::from_static("x-consul-query-backend");
/// What happens to a request that no policy covers. Every response has this header.
pub const DEFAULT_ACL_POLICY: HeaderName = HeaderName::from_static("x-consul-default-acl-policy");
/// Whether something was left out because the client may not see it.
pub const FILTERED: HeaderName = HeaderName::from_static("x-consul-results-filtered-by-acls");
/// The value for `?start_after=` of the next page, percent-encoded. Missing on the last page.
pub const NEXT: HeaderName = HeaderName::from_static("x-quorate-next");
/// The fence of a locked key (G2).
pub const FENCE: HeaderName = HeaderName::from_static("x-quorate-fence");
/// How many milliseconds the client may rely on its session, counted from before its request (G1).
pub const LEASE: HeaderName = HeaderName::from_static("x-quorate-lease-ms");

/// The index at which a backup was last restored. What a client read under another epoch may be missing now (R4).
/// Missing if no backup was restored.
pub const EPOCH: HeaderName = HeaderName::from_static("x-quorate-epoch");
/// The oldest index that a client can request, after it has requested an older one (R5).
pub const OLDEST: HeaderName = HeaderName::from_static("x-quorate-oldest");
/// See [`crate::state::etag`].
const ETAG: HeaderName = HeaderName::from_static("x-quorate-etag");

/// The headers with the ETag of an object, if it has one.
pub(crate) fn with_etag(mut headers: HeaderMap, etag: Option<&str>) -> HeaderMap {
    headers.extend(etag.and_then(|etag| HeaderValue::from_str(etag).ok()).map(|etag| (ETAG, etag)));
    headers
}

const JSON: HeaderValue = HeaderValue::from_static("application/json");
const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const NOSNIFF: HeaderValue = HeaderValue::from_static("nosniff");

/// Stands for "never heard from a leader", in milliseconds. It is the longest duration that Go's clients can hold,
/// because they count in nanoseconds.
const FOREVER_MS: u64 = i64::MAX as u64 / 1_000_000;

/// The number of headers of the largest response, so that the map is allocated only once.
const HEADERS: usize = 11;

/// A failed request, as the client sees it.
#[derive(Debug)]
pub struct HttpError {
    status: StatusCode,
    text: Cow<'static, str>,
    /// The value of [`OLDEST`].
    oldest: Option<u64>,
    /// Whether another server may be able to respond. Nothing was done here.
    try_another: bool,
    /// Why access control has refused the request, if it has.
    pub(in crate::http) denial: Option<Box<AccessError>>,
}

impl HttpError {
    /// 409: nothing was written, because the lock is not held with the given fence (G3). It has no header with the current
    /// fence, which a script could take for its own.
    pub fn fenced_off(current: Option<u64>) -> Self {
        let held = current.map_or("not held".into(), |current| format!("held under fence {current}"));
        HttpError::new(StatusCode::CONFLICT, format!("{FENCED_OFF}: the lock is {held}. Nothing was written"))
    }

    /// A failure with the status that Consul's clients expect.
    pub fn new(status: StatusCode, text: impl Into<Cow<'static, str>>) -> Self {
        HttpError { status, text: text.into(), oldest: None, try_another: false, denial: None }
    }

    /// 503, whatever status the error usually has.
    pub(in crate::http) fn unavailable(error: Error) -> Self {
        HttpError { status: StatusCode::SERVICE_UNAVAILABLE, ..error.into() }
    }

    /// The same text with another status.
    pub(in crate::http) fn with_status(self, status: StatusCode) -> Self {
        HttpError::new(status, self.text)
    }

    /// 400: the request can never succeed.
    pub fn bad_request(text: impl Into<Cow<'static, str>>) -> Self {
        HttpError::new(StatusCode::BAD_REQUEST, text)
    }

    /// 500. Also where 400 would be right, but Consul responds with 500.
    pub fn internal(text: impl Into<Cow<'static, str>>) -> Self {
        HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    }

    /// 410: the requested changes are not stored any more.
    pub fn gone(HistoryCompacted { oldest }: HistoryCompacted) -> Self {
        let text = format!(
            "Gone: the changes since that index are not stored any more, the oldest index is {oldest}. Read the data again, and \
             continue from its index"
        );
        HttpError { oldest: Some(oldest), ..HttpError::new(StatusCode::GONE, text) }
    }

    /// Whether the client lacks a permission, or its token is unknown.
    pub fn is_forbidden(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    pub fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }

    /// Whether the body was too large. Then a part of it is still on its way.
    pub fn is_too_large(&self) -> bool {
        self.status == StatusCode::PAYLOAD_TOO_LARGE
    }

    pub fn into_response(self) -> Response {
        let mut response = text(self.status, self.text);
        response.headers_mut().extend(self.oldest.map(|oldest| (OLDEST, oldest.into())));
        response.headers_mut().extend(self.try_another.then_some((ELSEWHERE, HeaderValue::from_static("true"))));
        response
    }
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.status.as_u16(), self.text)
    }
}

/// The client lacks a permission.
impl From<PermissionDenied> for HttpError {
    fn from(denied: PermissionDenied) -> Self {
        AccessError::from(denied).into()
    }
}

/// The client's token does not exist.
impl From<UnknownToken> for HttpError {
    fn from(unknown: UnknownToken) -> Self {
        AccessError::from(unknown).into()
    }
}

impl From<AccessError> for HttpError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Denied(_) | AccessError::UnknownToken(_) => {
                let failure = HttpError::new(StatusCode::FORBIDDEN, error.to_string());
                HttpError { denial: Some(error.into()), ..failure }
            }
            AccessError::Failed(error) => error.into(),
        }
    }
}

/// An agent tries another server.
impl From<MemoryNearlyFull> for HttpError {
    fn from(full: MemoryNearlyFull) -> Self {
        HttpError { try_another: true, ..Error::from(full).into() }
    }
}

/// The status follows from who must act.
impl From<Error> for HttpError {
    fn from(error: Error) -> Self {
        let status = match &error {
            Error::Request(_) => StatusCode::BAD_REQUEST,
            Error::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            // Consul's clients repeat a request after a 500, and only then.
            Error::Retry(_) => StatusCode::INTERNAL_SERVER_ERROR,
            // Not 500, because clients would repeat the request at once and make the overload worse.
            Error::Busy(_) => StatusCode::SERVICE_UNAVAILABLE,
            // Not 500, because clients would repeat a write that may have been applied (R3).
            Error::Unknown(_) => StatusCode::GATEWAY_TIMEOUT,
            Error::Operator(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Error::Bug(text) => {
                tracing::error!(bug = %text, "a request failed because of a bug");
                StatusCode::INTERNAL_SERVER_ERROR
            }
        };
        let mut text = error.to_string();
        // Servers compare the bare words among themselves.
        if text == NO_LEADER {
            text += ": this server reaches no leader with a majority, so nothing was done. Check that most servers \
                     run and reach each other";
        }
        HttpError { try_another: matches!(error, Error::Retry(_)), ..HttpError::new(status, text) }
    }
}

/// The headers of a read.
pub fn indexed<T>(response: &ReadResponse<T>) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(HEADERS);
    headers.insert(INDEX, HeaderValue::from(response.index.max(1)));
    headers.insert(KNOWN_LEADER, HeaderValue::from_static(if response.known_leader { "true" } else { "false" }));
    let last_contact = u64::try_from(response.last_contact.as_millis()).unwrap_or(u64::MAX).min(FOREVER_MS);
    // Most responses have 0, and a constant needs no allocation.
    headers.insert(LAST_CONTACT, if last_contact == 0 { HeaderValue::from_static("0") } else { last_contact.into() });
    headers.insert(QUERY_BACKEND, HeaderValue::from_static("blocking-query"));
    if response.epoch > 0 {
        headers.insert(EPOCH, response.epoch.into());
    }
    headers
}

/// The same for nodes, services and checks. These responses also say how fresh they are.
pub fn discovered<T>(response: &ReadResponse<T>) -> HeaderMap {
    let mut headers = indexed(response);
    headers.insert(EFFECTIVE_CONSISTENCY, HeaderValue::from_static(freshness(response.consistency)));
    headers
}

/// How fresh a response is, in Consul's terms.
pub fn freshness(consistency: ReadConsistency) -> &'static str {
    match consistency {
        ReadConsistency::Default => "leader",
        ReadConsistency::Consistent => "consistent",
        ReadConsistency::Stale => "stale",
    }
}

/// A response without a body.
pub fn empty(status: StatusCode, headers: HeaderMap) -> Response {
    finish(status, headers, Body::empty())
}

/// A sentence as plain text.
pub fn text(status: StatusCode, text: impl Into<Cow<'static, str>>) -> Response {
    let mut headers = HeaderMap::with_capacity(HEADERS);
    headers.insert(CONTENT_TYPE, TEXT);
    headers.insert(X_CONTENT_TYPE_OPTIONS, NOSNIFF);
    let body = match text.into() {
        Cow::Borrowed(text) => Body::from(text),
        Cow::Owned(text) => Body::from(text),
    };
    finish(status, headers, body)
}

/// The result of a write: `true` or `false`.
pub fn done(done: bool) -> Response {
    let mut headers = HeaderMap::with_capacity(HEADERS);
    headers.insert(CONTENT_TYPE, JSON);
    finish(StatusCode::OK, headers, Body::from(if done { "true" } else { "false" }))
}

/// Adds the fence of the acquired lock.
pub fn fenced(mut response: Response, fence: u64) -> Response {
    response.headers_mut().insert(FENCE, fence.into());
    response
}

/// The headers of a response about an existing session.
pub fn leased(lease: Option<Duration>) -> HeaderMap {
    let millis = |lease: Duration| HeaderValue::from(u64::try_from(lease.as_millis()).unwrap_or(u64::MAX));
    let mut headers = HeaderMap::with_capacity(HEADERS);
    headers.extend(lease.map(|lease| (LEASE, millis(lease))));
    headers
}

pub fn json(request: &HeaderMap, headers: HeaderMap, body: Vec<u8>) -> Response {
    EncodedBody::new(request, body.into()).json(headers)
}

/// A JSON document whose chunks are made as the client reads them.
pub fn json_chunks(
    (offload, account): (&BackgroundRunner, &BudgetAccount),
    gzip: bool,
    headers: HeaderMap,
    chunks: impl Iterator<Item = Vec<u8>> + Send + 'static,
) -> Response {
    if !gzip {
        return json_stream(false, headers, offload.body(account, chunks));
    }
    let mut compressor = GzipCompressor::new();
    let chunks = chunks.map(Some).chain([None]).map(move |chunk| compressor.push(chunk.as_deref()));
    // An empty piece would cost a system call.
    json_stream(true, headers, offload.body(account, chunks.filter(|piece| !piece.is_empty())))
}

/// A JSON document of unknown length, which is compressed already if it is `gzip`.
pub fn json_stream(gzip: bool, mut headers: HeaderMap, body: Body) -> Response {
    headers.insert(CONTENT_TYPE, JSON);
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    headers.extend(gzip.then_some((CONTENT_ENCODING, HeaderValue::from_static("gzip"))));
    finish(StatusCode::OK, headers, body)
}

/// A response that does not end by itself.
pub(in crate::http) fn endless(mut headers: HeaderMap, body: Body) -> Response {
    crate::serve::forbid_buffering(&mut headers);
    streamed(headers, body)
}

/// A response that is sent as it is made.
pub fn streamed(headers: HeaderMap, body: Body) -> Response {
    finish(StatusCode::OK, headers, body)
}

/// A value as it is stored (`?raw`). The headers forbid a browser to run it, because it can contain anything.
pub fn raw(request: &HeaderMap, mut headers: HeaderMap, value: Bytes) -> Response {
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, NOSNIFF);
    headers.insert(http::header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    whole(request, headers, value)
}

/// Compresses the body if it is long enough and the client accepts gzip.
pub fn whole(request: &HeaderMap, headers: HeaderMap, body: Bytes) -> Response {
    EncodedBody::new(request, body).respond(headers)
}

/// A whole body as it is sent.
#[derive(Clone)]
pub struct EncodedBody {
    pub bytes: Bytes,
    pub gzip: bool,
}

impl EncodedBody {
    pub fn new(request: &HeaderMap, body: Bytes) -> EncodedBody {
        EncodedBody::accepting(body.len() >= GZIP_MIN && accepts_gzip(request), body)
    }

    /// The same for a client that accepts gzip, or does not.
    pub fn accepting(gzip: bool, body: Bytes) -> EncodedBody {
        let gzip = gzip && body.len() >= GZIP_MIN;
        if !gzip {
            return EncodedBody { bytes: body, gzip };
        }
        let mut compressor = GzipCompressor::new();
        EncodedBody { bytes: [compressor.push(Some(&body)), compressor.push(None)].concat().into(), gzip }
    }

    /// The response, if the body is JSON.
    pub fn json(self, mut headers: HeaderMap) -> Response {
        headers.insert(CONTENT_TYPE, JSON);
        self.respond(headers)
    }

    fn respond(self, mut headers: HeaderMap) -> Response {
        if self.gzip || self.bytes.len() >= GZIP_MIN {
            headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
        }
        if self.gzip {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        finish(StatusCode::OK, headers, Body::from(self.bytes))
    }
}

fn finish(status: StatusCode, headers: HeaderMap, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response
}

/// Whether `Accept-Encoding` names gzip with a weight above zero.
pub fn accepts_gzip(request: &HeaderMap) -> bool {
    extract::listed(request, ACCEPT_ENCODING).any(|coding| {
        let (name, parameters) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = parameters.trim().strip_prefix("q=").map_or(Ok(1.0), |weight| weight.trim().parse::<f32>());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_ok_and(|weight| weight > 0.0)
    })
}

/// Compresses chunks as they come. It uses the fastest level, because this thread has other work too.
pub struct GzipCompressor(GzEncoder<Vec<u8>>);

impl GzipCompressor {
    pub fn new() -> GzipCompressor {
        GzipCompressor(GzEncoder::new(Vec::new(), Compression::fast()))
    }

    /// Takes the next chunk, or `None` at the end. It may hold back bytes, and then returns nothing.
    pub fn push(&mut self, chunk: Option<&[u8]>) -> Vec<u8> {
        match chunk {
            Some(chunk) => self.0.write_all(chunk),
            None => self.0.try_finish(),
        }
        .expect("a Vec takes every byte");
        std::mem::take(self.0.get_mut())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::time::Duration;

    use http::header::CONTENT_LENGTH;
    use http_body_util::BodyExt;

    use super::*;
    use crate::http::server::testing::test_account;
    use quorate_testkit::clock::test_world;

    fn request(accept: &'static str) -> HeaderMap {
        [(ACCEPT_ENCODING, HeaderValue::from_static(accept))].into_iter().collect()
    }

    fn bytes(response: Response) -> Vec<u8> {
        let collected = futures_util::FutureExt::now_or_never(response.into_body().collect());
        collected.expect("bodies are made of what is there").unwrap().to_bytes().to_vec()
    }

    fn unzip(bytes: &[u8]) -> Vec<u8> {
        let mut plain = Vec::new();
        flate2::read::GzDecoder::new(bytes).read_to_end(&mut plain).unwrap();
        plain
    }

    #[test]
    fn gzip_is_used_only_where_the_client_takes_it_and_the_body_is_long_enough() {
        let long = vec![b'a'; GZIP_MIN];
        for (accept, len, compressed) in [
            ("gzip", GZIP_MIN, true),
            ("br, GZIP ; q=0.5", GZIP_MIN, true),
            ("gzip", GZIP_MIN - 1, false),
            ("gzip;q=0", GZIP_MIN, false),
            ("gzip;q=x", GZIP_MIN, false),
            ("identity", GZIP_MIN, false),
        ] {
            let response = json(&request(accept), HeaderMap::new(), long[..len].to_vec());
            let case = format!("{accept} {len}");
            assert_eq!(response.headers().contains_key(CONTENT_ENCODING), compressed, "{case}");
            assert_eq!(response.headers().contains_key(VARY), len == GZIP_MIN, "{case}");
            let body = bytes(response);
            assert_eq!(if compressed { unzip(&body) } else { body }, long[..len], "{case}");
        }
    }

    #[tokio::test]
    async fn chunks_make_the_same_document_compressed_or_not() {
        let (world, _clock) = test_world();
        let offload = BackgroundRunner::new(&world);
        for count in [0, 1, 2, 5] {
            let chunks = move || (0..count).map(|n| vec![b'0' + n; 1000]);
            let whole = chunks().flatten().collect::<Vec<u8>>();
            for accept in ["", "gzip"] {
                let response =
                    json_chunks((&offload, &test_account(&world)), accept == "gzip", HeaderMap::new(), chunks());
                let zipped = response.headers().contains_key(CONTENT_ENCODING);
                assert_eq!(zipped, accept == "gzip");
                let body = response.into_body().collect().await.unwrap().to_bytes().to_vec();
                assert_eq!(if zipped { unzip(&body) } else { body }, whole);
            }
        }
    }

    #[test]
    fn the_index_header_is_never_zero() {
        let response = ReadResponse {
            value: Some(()),
            index: 0,
            known_leader: false,
            last_contact: Duration::from_micros(12_345_678),
            consistency: ReadConsistency::Default,
            epoch: 0,
        };
        let headers = indexed(&response);
        let shown: Vec<(&str, &str)> =
            headers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        let expected = [
            ("x-consul-index", "1"),
            ("x-consul-knownleader", "false"),
            ("x-consul-lastcontact", "12345"),
            ("x-consul-query-backend", "blocking-query"),
        ];
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_server_that_never_heard_a_leader_says_a_time_that_clients_can_hold() {
        let response = ReadResponse {
            value: Some(()),
            index: 7,
            known_leader: false,
            last_contact: Duration::MAX,
            consistency: ReadConsistency::Stale,
            epoch: 0,
        };
        let shown = indexed(&response)[LAST_CONTACT].to_str().unwrap().parse::<i64>().unwrap();
        assert!(shown.checked_mul(1_000_000).is_some() && shown > 1000 * 60 * 60 * 24 * 365 * 100, "{shown}");
    }

    #[test]
    fn who_must_act_decides_the_status() {
        for (error, expected) in [
            (Error::Request("no".into()), "400 no"),
            (Error::TooLarge("big".into()), "413 big"),
            (Error::Retry("later".into()), "500 later"),
            (Error::Busy("too many blocking queries".into()), "503 too many blocking queries"),
            (Error::Unknown("may have been applied".into()), "504 may have been applied"),
            (Error::Operator("full".into()), "500 full"),
            (Error::Bug("oh".into()), "500 bug: oh"),
        ] {
            assert_eq!(HttpError::from(error).to_string(), expected);
        }
    }

    #[test]
    fn a_sentence_is_text_that_no_browser_may_take_for_anything_else() {
        let response = text(StatusCode::NOT_FOUND, "gone");
        assert_eq!(response.headers()[CONTENT_TYPE], "text/plain; charset=utf-8");
        assert_eq!(response.headers()[X_CONTENT_TYPE_OPTIONS], "nosniff");
        assert!(!response.headers().contains_key(CONTENT_LENGTH), "hyper writes it from the body");
        assert_eq!(bytes(response), b"gone");
    }
}
