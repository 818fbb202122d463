//! Sends an HTTP or HTTPS request, and evaluates the status. Each request has its own connection.

use std::convert::Infallible;
use std::io::{self, Write};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::write::GzDecoder;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::ext::ReasonPhrase;
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, COOKIE, HOST, HeaderName,
    HeaderValue, LOCATION, PROXY_AUTHORIZATION, TRAILER, TRANSFER_ENCODING, USER_AGENT, WWW_AUTHENTICATE,
};
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::proxy::HttpProxy;
use super::spelling::HeaderCaseStream;
use super::tail::OutputTail;
use super::{ProbeResult, critical, dial, late, reason};
use crate::limits;
use crate::limits::MIB;
use crate::state::catalog::CheckStatus;
use crate::tls;
use crate::world::{BoxStream, World};

/// Most headers in the response to an HTTP check, and their total size.
const PROBE_HEADERS: usize = 4096;
const PROBE_HEAD: usize = MIB;

/// The request of a check.
pub struct ProbeRequest<'a> {
    pub url: &'a str,
    pub method: &'a str,
    pub headers: &'a [(String, String)],
    pub body: &'a str,
    pub redirects: bool,
    pub tls: &'a tls::Client,
}

/// Headers that a check can override. People read the output, so it requests text.
const DEFAULTS: [(HeaderName, &str); 4] = [
    (USER_AGENT, super::USER_AGENT),
    (ACCEPT, "text/plain, text/*, */*"),
    (ACCEPT_ENCODING, "gzip"),
    (CONNECTION, "close"),
];

/// What is known of a response before its body.
struct HttpResponseHead {
    status: StatusCode,
    phrase: String,
    challenge: String,
}

impl HttpResponseHead {
    fn of(response: &Response<Incoming>) -> HttpResponseHead {
        let challenge = response.headers().get(WWW_AUTHENTICATE).and_then(|value| value.to_str().ok());
        let challenge = challenge.unwrap_or_default().to_owned();
        HttpResponseHead { status: response.status(), phrase: phrase(response), challenge }
    }
}

/// A response with any status.
pub(crate) struct FetchedResponse {
    /// Such as `GET https://example.com: 404 Not Found`.
    pub summary: String,
    pub status: StatusCode,
    /// The header `WWW-Authenticate`, or empty.
    pub challenge: String,
    pub body: Vec<u8>,
}

/// Takes a part of a body, and says whether it wants more.
type BodySink<'a> = &'a mut (dyn FnMut(&[u8]) -> bool + Send);

/// Sends the request and evaluates the status. A body that is cut off or does not end has no influence.
pub async fn run_probe(
    world: &World,
    probe_request: &ProbeRequest<'_>,
    timeout: Duration,
    output: usize,
) -> ProbeResult {
    let what = format!("HTTP {} {}", probe_request.method, without_password(probe_request.url));
    let (mut status, mut body) = (None, OutputTail::new(output));
    let mut keep = |part: &[u8]| {
        body.push(part);
        body.total() < limits::PROBE_RESPONSE_BYTES
    };
    let exchange = world
        .timeout(timeout, send_request(world, probe_request, RedirectPolicy::AnyHost, timeout, &mut status, &mut keep))
        .await;
    let Some(HttpResponseHead { status, phrase, .. }) = status else {
        let error = exchange.unwrap_or_else(|| Err(late(timeout))).err().unwrap_or_else(|| late(timeout));
        return critical(format!("{what}: {}", reason(&error)));
    };
    ProbeResult { status: to_status(status), output: format!("{what}: {phrase} Output: {}", body.text()) }
}

/// Fetches a document of at most `max` bytes. A redirect may leave neither its host nor HTTPS.
///
/// # Errors
/// With the URL. A status other than 2xx is no error.
pub(crate) async fn fetch_response(
    world: &World,
    probe_request: &ProbeRequest<'_>,
    timeout: Duration,
    max_bytes: usize,
) -> Result<FetchedResponse, String> {
    let (mut status, mut body) = (None, Vec::new());
    let mut keep = |part: &[u8]| {
        body.extend(part);
        body.len() <= max_bytes
    };
    let exchange = send_request(world, probe_request, RedirectPolicy::SameHost, timeout, &mut status, &mut keep);
    let exchange = super::within(world, timeout, exchange).await;
    let about = |what: &str| format!("{} {}: {what}", probe_request.method, without_password(probe_request.url));
    exchange.map_err(|error| about(&reason(&error)))?;
    let HttpResponseHead { status, phrase, challenge } = status.ok_or_else(|| about("there is no response"))?;
    if body.len() > max_bytes {
        return Err(about(&format!("the answer has more than {max_bytes} bytes ({phrase})")));
    }
    Ok(FetchedResponse { summary: about(&phrase), status, challenge, body })
}

/// A URL without its password, because everybody who can read the catalog can read the output.
fn without_password(url: &str) -> String {
    let Ok(parsed) = fluent_uri::UriRef::parse(url) else {
        return url.rsplit('@').next().unwrap_or_default().to_owned();
    };
    match parsed.authority().and_then(|authority| authority.userinfo()?.split_once(':')) {
        Some((_, password)) => url.replacen(&format!(":{password}@"), ":@", 1),
        None => url.to_owned(),
    }
}

fn to_status(status: StatusCode) -> CheckStatus {
    match status {
        StatusCode::TOO_MANY_REQUESTS => CheckStatus::Warning,
        status if status.is_success() => CheckStatus::Passing,
        _ => CheckStatus::Critical,
    }
}

/// A request. A redirect changes it.
struct OutgoingRequest {
    uri: Uri,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
}

/// Where redirects may lead.
#[derive(Clone, Copy)]
enum RedirectPolicy {
    AnyHost,
    /// And not from HTTPS to HTTP.
    SameHost,
}

impl RedirectPolicy {
    fn check(self, from: &Uri, to: &Uri) -> io::Result<()> {
        let is_same = from.host().unwrap_or_default().eq_ignore_ascii_case(to.host().unwrap_or_default());
        match self {
            RedirectPolicy::SameHost
                if !is_same || (from.scheme_str() == Some("https") && to.scheme() != from.scheme()) =>
            {
                let to = without_password(&to.to_string());
                Err(io::Error::other(format!(
                    "it redirects to {to}, which leaves its host or HTTPS: configure that URL"
                )))
            }
            _ => Ok(()),
        }
    }
}

/// How one request has ended.
enum ExchangeEnd {
    Responded,
    Redirected,
}

/// Sends requests until the response is not a redirect. Stores its head before it reads the body, so the caller has the
/// head even if it cancels this.
async fn send_request(
    world: &World,
    probe_request: &ProbeRequest<'_>,
    redirect_policy: RedirectPolicy,
    timeout: Duration,
    head: &mut Option<HttpResponseHead>,
    output: BodySink<'_>,
) -> io::Result<()> {
    let mut message = OutgoingRequest::new(probe_request)?;
    for _ in 0..=limits::PROBE_REDIRECTS {
        // Open a connection for this request alone.
        let ProbeConnection { stream, proxy } =
            open_connection(world, &message.uri, probe_request.tls, timeout).await?;
        let request = message.request(proxy)?;
        let stream = HeaderCaseStream::new(stream, probe_request.headers.iter().map(|(name, _)| name.as_str()));
        let client = build_lenient_client();
        let (mut sender, connection) = client.handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;

        // Send the request. A redirect changes `message` for the next round, and any other response is read.
        let exchange = async {
            let response = sender.send_request(request).await.map_err(io::Error::other)?;
            let from = message.uri.clone();
            if probe_request.redirects && message.follow(&response)? {
                return redirect_policy.check(&from, &message.uri).map(|()| ExchangeEnd::Redirected);
            }
            *head = Some(HttpResponseHead::of(&response));
            read(response, output).await;
            Ok(ExchangeEnd::Responded)
        };
        // hyper moves bytes only while the connection is polled. The exchange notices by itself when that ends.
        let drive = async {
            let _ = connection.await;
            std::future::pending::<Infallible>().await
        };
        let end: io::Result<ExchangeEnd> = tokio::select! { end = exchange => end, never = drive => match never {} };
        if matches!(end?, ExchangeEnd::Responded) {
            return Ok(());
        }
    }
    Err(io::Error::other(format!("it redirects more than {} times", limits::PROBE_REDIRECTS)))
}

struct ProbeConnection {
    stream: BoxStream,
    /// The proxy that reads the request. `None` also for a tunnel, whose proxy sees only TLS.
    proxy: Option<HttpProxy>,
}

/// Connects to the host of a URL, or to the proxy for it.
async fn open_connection(
    world: &World,
    uri: &Uri,
    tls_client: &tls::Client,
    timeout: Duration,
) -> io::Result<ProbeConnection> {
    let tls = match uri.scheme_str() {
        Some("http") => None,
        Some("https") => Some(tls_client),
        _ => return Err(io::Error::other(format!("{uri} does not begin with http:// or https://"))),
    };
    let port = port(uri)?;
    let address = format!("{}:{port}", uri.host().unwrap_or_default());
    let proxy = HttpProxy::for_url(world, uri)?;
    let stream = match (&proxy, tls) {
        (None, _) => dial::connect(world, &address, tls, None, timeout).await?,
        (Some(proxy), None) => proxy.connect(world, timeout).await?,
        (Some(proxy), Some(tls)) => proxy.tunnel(world, &address, tls, timeout).await?,
    };
    Ok(ProbeConnection { stream, proxy: if tls.is_none() { proxy } else { None } })
}

/// A client that accepts the malformed headers that Go's client accepts, because some servers send them.
fn build_lenient_client() -> http1::Builder {
    let mut client = http1::Builder::new();
    client.allow_obsolete_multiline_headers_in_responses(true).allow_spaces_after_header_name_in_responses(true);
    client.ignore_invalid_headers_in_responses(true).max_headers(PROBE_HEADERS).title_case_headers(true);
    client.max_buf_size(PROBE_HEAD);
    client
}

/// The status with the server's own text, such as `200 OK`.
fn phrase(response: &Response<Incoming>) -> String {
    let sent = response.extensions().get::<ReasonPhrase>().map(|sent| String::from_utf8_lossy(sent.as_bytes()));
    let usual = response.status().canonical_reason().unwrap_or_default();
    format!("{} {}", response.status().as_u16(), sent.as_deref().unwrap_or(usual)).trim_end().to_owned()
}

/// Reads a body until it ends, fails or is long enough.
async fn read(response: Response<Incoming>, output: BodySink<'_>) {
    let is_packed =
        response.headers().get(CONTENT_ENCODING).is_some_and(|name| name.as_bytes().eq_ignore_ascii_case(b"gzip"));
    let (mut body, mut gzip) = (response.into_body(), is_packed.then(|| GzDecoder::new(Vec::new())));
    while let Some(Ok(frame)) = body.frame().await {
        let data = frame.data_ref().map(Bytes::as_ref).unwrap_or_default();
        let goes_on = match &mut gzip {
            None => output(data),
            // Small parts, because each can grow a thousand times.
            Some(gzip) => data.chunks(limits::KIB).all(|part| {
                let unpacked = gzip.write_all(part).and_then(|()| gzip.flush());
                output(&std::mem::take(gzip.get_mut())) && unpacked.is_ok()
            }),
        };
        if !goes_on {
            break;
        }
    }
}

impl OutgoingRequest {
    fn new(probe_request: &ProbeRequest<'_>) -> io::Result<OutgoingRequest> {
        let uri: Uri = escaped(probe_request.url).parse().map_err(|_| io::Error::other("this is not a URL"))?;
        let method = Method::from_bytes(probe_request.method.as_bytes()).map_err(io::Error::other)?;
        if probe_request.headers.len() > limits::CHECK_HEADERS {
            return Err(io::Error::other(format!("a check has at most {} headers", limits::CHECK_HEADERS)));
        }
        let mut headers = HeaderMap::new();
        for (name, value) in probe_request.headers {
            let wrong = || io::Error::other(format!("the header {name:?} cannot be sent"));
            let name = HeaderName::try_from(name).map_err(|_| wrong())?;
            // The check does not decide how the body is sent.
            if ![CONTENT_LENGTH, TRANSFER_ENCODING, TRAILER].contains(&name) {
                headers.append(name, HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong())?);
            }
        }
        for (name, value) in DEFAULTS {
            headers.entry(name).or_insert(HeaderValue::from_static(value));
        }
        Ok(OutgoingRequest { uri, method, headers, body: Bytes::copy_from_slice(probe_request.body.as_bytes()) })
    }

    /// `proxy` is the one that gets this request, if any.
    fn request(&self, proxy: Option<HttpProxy>) -> io::Result<Request<Full<Bytes>>> {
        // `path_and_query` lacks the slash if the URL does.
        let query = self.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let path = format!("{}{query}", self.uri.path());
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = path.parse().map_err(io::Error::other)?;
        *request.headers_mut() = self.headers.clone();
        let authority = self.uri.authority().map(|authority| authority.as_str()).unwrap_or_default();
        let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        if let Some(proxy) = proxy {
            *request.uri_mut() = format!("http://{host}{path}").parse().map_err(io::Error::other)?;
            request.headers_mut().extend(proxy.authorization.map(|value| (PROXY_AUTHORIZATION, value)));
        }
        if self.body.is_empty() && [Method::POST, Method::PUT, Method::PATCH].contains(&self.method) {
            request.headers_mut().insert(CONTENT_LENGTH, 0.into());
        }
        let host = HeaderValue::from_bytes(host.as_bytes()).map_err(io::Error::other)?;
        request.headers_mut().entry(HOST).or_insert(host);
        if let Some(user) = user {
            request.headers_mut().entry(AUTHORIZATION).or_insert(basic(user)?);
        }
        Ok(request)
    }

    /// Changes the request as a redirect requests. Returns false if the response is not a redirect or has no location.
    fn follow(&mut self, response: &Response<Incoming>) -> io::Result<bool> {
        // Whether the next request keeps its method and its body.
        let again = match response.status().as_u16() {
            301..=303 => false,
            307 | 308 => true,
            _ => return Ok(false),
        };
        let Some(location) = response.headers().get(LOCATION) else { return Ok(false) };
        let location = String::from_utf8_lossy(location.as_bytes());
        let next = resolve(&self.uri, &escaped(&location))
            .ok_or_else(|| io::Error::other(format!("it redirects to {location:?}, which is not a URL")))?;
        if next.authority() != self.uri.authority() {
            // Secrets must not go to another host.
            for name in [AUTHORIZATION, COOKIE, HOST] {
                self.headers.remove(name);
            }
        }
        if !again {
            self.body = Bytes::new();
            if self.method != Method::HEAD {
                self.method = Method::GET;
            }
        }
        self.uri = next;
        Ok(true)
    }
}

/// The port of a URL, or that of its scheme.
///
/// # Errors
/// It is no number up to 65535. The library would take that for none.
pub fn port(url: &Uri) -> io::Result<u16> {
    // Skip the user and an IPv6 address, whose colons do not begin the port.
    let host = url.authority().and_then(|authority| authority.as_str().rsplit(['@', ']']).next());
    match host.and_then(|host| host.split_once(':')).map(|(_, port)| port) {
        None | Some("") => Ok(if url.scheme_str() == Some("https") { 443 } else { 80 }),
        Some(text) => text.parse().map_err(|_| io::Error::other(format!("invalid port {text:?}: use 1 to 65535"))),
    }
}

/// The authorization for the `user:password` or the `user` of a URL.
///
/// # Errors
/// The text cannot be the value of a header.
pub fn basic(user: &str) -> io::Result<HeaderValue> {
    let separator = (!user.contains(':')).then_some(b':');
    let user: Vec<u8> = percent_decode_str(user).chain(separator).collect();
    HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(user))).map_err(io::Error::other)
}

/// Escapes what people and servers write in a URL, and a request may not have.
fn escaped(url: &str) -> String {
    const UNSAFE: &AsciiSet =
        &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`').add(b'{').add(b'}').add(b'|').add(b'^');
    utf8_percent_encode(url, UNSAFE).to_string()
}

/// The target of a redirect.
fn resolve(from: &Uri, location: &str) -> Option<Uri> {
    // Brackets belong only around an IPv6 address, but people write them in queries.
    let strict = |url: &str| {
        // Where the path or the query begins, after the host.
        let path = url.find("//").map_or(0, |at| url[at + 2..].find(['/', '?']).map_or(url.len(), |end| at + 2 + end));
        format!("{}{}", &url[..path], url[path..].replace('[', "%5B").replace(']', "%5D"))
    };
    let (from, location) = (strict(&from.to_string()), strict(location));
    let base = fluent_uri::Uri::parse(from.as_str()).ok()?;
    let next = fluent_uri::UriRef::parse(location.as_str()).ok()?.resolve_against(&base).ok()?;
    next.as_str().parse().ok()
}
