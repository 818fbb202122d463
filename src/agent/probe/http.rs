//! Sends an HTTP or HTTPS request, and judges the status. Each request has its own connection.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::ext::ReasonPhrase;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, HOST, HeaderName, HeaderValue, LOCATION, TRAILER,
    TRANSFER_ENCODING, USER_AGENT,
};
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use iri_string::format::ToDedicatedString;
use iri_string::types::{UriAbsoluteStr, UriReferenceStr};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::tail::Tail;
use super::{Found, critical, dial, late, reason};
use crate::limits;
use crate::state::catalog::Status;
use crate::tls;
use crate::world::World;

/// The request of a check.
pub struct Question<'a> {
    pub url: &'a str,
    pub method: &'a str,
    pub headers: &'a [(String, String)],
    pub body: &'a str,
    pub redirects: bool,
    pub tls: &'a tls::Client,
}

/// Headers that a check can override. People read the output, so it asks for text.
const DEFAULTS: [(HeaderName, &str); 3] =
    [(USER_AGENT, "quorate health check"), (ACCEPT, "text/plain, text/*, */*"), (CONNECTION, "close")];

/// Sends the request and judges the status. A body that is cut off or does not end has no influence.
pub async fn look(world: &World, question: &Question<'_>, timeout: Duration, output: usize) -> Found {
    let what = format!("HTTP {} {}", question.method, shown(question.url));
    let (mut status, mut body) = (None, Tail::new(output));
    let asked = world.timeout(timeout, ask(world, question, timeout, &mut status, &mut body)).await;
    let Some((status, phrase)) = status else {
        let error = asked.unwrap_or_else(|| Err(late(timeout))).err().unwrap_or_else(|| late(timeout));
        return critical(format!("{what}: {}", reason(&error)));
    };
    Found { status: judge(status), output: format!("{what}: {phrase} Output: {}", body.text()) }
}

/// A URL without its password, because everybody who can read the catalog can read the output.
fn shown(url: &str) -> String {
    match UriReferenceStr::new(url) {
        Ok(url) => url.mask_password().to_dedicated_string().to_string(),
        Err(_) => url.rsplit('@').next().unwrap_or_default().to_owned(),
    }
}

fn judge(status: StatusCode) -> Status {
    match status {
        StatusCode::TOO_MANY_REQUESTS => Status::Warning,
        status if status.is_success() => Status::Passing,
        _ => Status::Critical,
    }
}

/// A request. A redirect changes it.
struct Message {
    uri: Uri,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
}

/// Sends requests until the answer is not a redirect. Stores its status before it reads the body.
async fn ask(
    world: &World,
    question: &Question<'_>,
    patience: Duration,
    status: &mut Option<(StatusCode, String)>,
    output: &mut Tail,
) -> io::Result<()> {
    let mut message = Message::new(question)?;
    for _ in 0..=limits::PROBE_REDIRECTS {
        let tls = match message.uri.scheme_str() {
            Some("http") => None,
            Some("https") => Some(question.tls),
            _ => return Err(io::Error::other(format!("{} does not begin with http:// or https://", message.uri))),
        };
        let port = message.uri.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
        let address = format!("{}:{port}", message.uri.host().unwrap_or_default());
        let stream = dial::connect(world, &address, tls, None, patience).await?;
        let mut client = http1::Builder::new();
        let opened = client.max_buf_size(limits::MAX_HEAD).handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = opened.map_err(io::Error::other)?;
        let exchange = async {
            let response = sender.send_request(message.request()?).await.map_err(io::Error::other)?;
            if question.redirects && message.follow(&response)? {
                return Ok(false);
            }
            *status = Some((response.status(), phrase(&response)));
            read(response.into_body(), output).await;
            Ok(true)
        };
        // The exchange notices by itself when the connection ends.
        let drive = async {
            let _ = connection.await;
            std::future::pending::<Infallible>().await
        };
        let done: io::Result<bool> = tokio::select! { done = exchange => done, never = drive => match never {} };
        if done? {
            return Ok(());
        }
    }
    Err(io::Error::other(format!("it redirects more than {} times", limits::PROBE_REDIRECTS)))
}

/// The status with the server's own text, such as `200 OK`.
fn phrase(response: &Response<Incoming>) -> String {
    let own = response.extensions().get::<ReasonPhrase>().map(|own| String::from_utf8_lossy(own.as_bytes()));
    let usual = response.status().canonical_reason().unwrap_or_default();
    format!("{} {}", response.status().as_u16(), own.as_deref().unwrap_or(usual)).trim_end().to_owned()
}

/// Reads a body until it ends, fails or is long enough.
async fn read(mut body: Incoming, output: &mut Tail) {
    while let Some(Ok(frame)) = body.frame().await {
        output.push(frame.data_ref().map(Bytes::as_ref).unwrap_or_default());
        if output.total() >= limits::PROBE_ANSWER {
            break;
        }
    }
}

impl Message {
    fn new(question: &Question<'_>) -> io::Result<Message> {
        let uri: Uri = escaped(question.url).parse().map_err(|_| io::Error::other("this is not a URL"))?;
        let method = Method::from_bytes(question.method.as_bytes()).map_err(io::Error::other)?;
        let mut headers = HeaderMap::new();
        for (name, value) in question.headers {
            let wrong = || io::Error::other(format!("the header {name:?} cannot be sent"));
            let name = HeaderName::try_from(name).map_err(|_| wrong())?;
            // The check does not decide how the body is sent.
            if ![CONTENT_LENGTH, TRANSFER_ENCODING, TRAILER].contains(&name) {
                headers.append(name, HeaderValue::try_from(value).map_err(|_| wrong())?);
            }
        }
        for (name, value) in DEFAULTS {
            headers.entry(name).or_insert(HeaderValue::from_static(value));
        }
        Ok(Message { uri, method, headers, body: Bytes::copy_from_slice(question.body.as_bytes()) })
    }

    fn request(&self) -> io::Result<Request<Full<Bytes>>> {
        let path = self.uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = path.parse().map_err(io::Error::other)?;
        *request.headers_mut() = self.headers.clone();
        let authority = self.uri.authority().map(|authority| authority.as_str()).unwrap_or_default();
        let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        let host = HeaderValue::from_str(host).map_err(io::Error::other)?;
        request.headers_mut().entry(HOST).or_insert(host);
        if let Some(user) = user {
            let user: Vec<u8> = percent_decode_str(user).collect();
            let basic = HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(user))).map_err(io::Error::other)?;
            request.headers_mut().entry(AUTHORIZATION).or_insert(basic);
        }
        Ok(request)
    }

    /// Changes the request as a redirect asks for. Returns false if the answer is not a redirect or has no location.
    fn follow(&mut self, response: &Response<Incoming>) -> io::Result<bool> {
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

/// Escapes what people and servers write in a URL, and a request may not have.
fn escaped(url: &str) -> String {
    const UNSAFE: &AsciiSet =
        &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`').add(b'{').add(b'}').add(b'|').add(b'^');
    utf8_percent_encode(url, UNSAFE).to_string()
}

/// The target of a redirect.
fn resolve(from: &Uri, location: &str) -> Option<Uri> {
    let from = from.to_string();
    let next = UriReferenceStr::new(location).ok()?.resolve_against(UriAbsoluteStr::new(&from).ok()?);
    next.to_dedicated_string().as_str().parse().ok()
}
