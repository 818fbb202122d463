//! A login with OIDC: opens the provider's page in a browser, and listens for its redirect (RFC 8252).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

use crate::api::acl::Token;
use crate::api::login::{OidcAuthUrlRequest, OidcCallbackRequest};
use crate::cli::context::CliContext;
use crate::client::acl::Client;
use crate::world::{BoxStream, Given, Listener, World};

/// How long `quorate login` waits for a browser to start, and to return from the provider.
const BROWSER_START: Duration = Duration::from_secs(10);
const BROWSER_LOGIN: Duration = Duration::from_secs(10 * 60);
/// Concurrent connections to the callback port of `quorate login`.
const BROWSER_CONNECTIONS: usize = 64;

const CALLBACK_PATH: &str = "/oidc/callback";

type RedirectParameters = BTreeMap<String, String>;

/// Returns the new token. `listen` is the host and the port of the redirect.
pub async fn login(
    cx: &mut CliContext,
    acl: &Client,
    auth_method: &str,
    meta: BTreeMap<String, String>,
    listen: &str,
) -> anyhow::Result<Token> {
    let world = cx.world.clone();
    let unusable = || format!("cannot listen on {listen}: set -oidc-callback-listen-addr to localhost:PORT or IP:PORT");
    let address: SocketAddr = listen.replace("localhost", "127.0.0.1").parse().with_context(unusable)?;
    let listener = world.net.listen(address).await.with_context(unusable)?;
    let host = listen.rsplit_once(':').map_or(listen, |(host, _)| host);
    let request = OidcAuthUrlRequest {
        auth_method: auth_method.into(),
        redirect_uri: format!("http://{host}:{}{CALLBACK_PATH}", listener.local_addr()?.port()),
        client_nonce: world.entropy.uuid().to_string(),
        meta,
    };
    let url = acl.oidc_auth_url(&request).await?.auth_url;
    // The system's opener would also start programs.
    if !url.starts_with("https://") && !url.starts_with("http://") {
        bail!("the agent has returned {url:?}, which is no address of a web page");
    }
    let state = parameters(&url).remove("state").context("the provider's URL has no state")?;
    writeln!(cx.err, "Sign in at your provider. If no browser opens, open this address:\n\n    {url}\n")?;
    open(&world, (cx.var)("BROWSER"), url).await;
    let redirect = world.timeout(BROWSER_LOGIN, wait_for_redirect(&*listener, &state)).await;
    let mut redirect = redirect.context("the browser has not returned from the provider in time: log in again")??;
    let Some(code) = redirect.remove("code") else {
        let cause = redirect.get("error_description").or(redirect.get("error"));
        bail!("the provider has refused the login: {}", cause.map_or("it sent no code", String::as_str).escape_debug());
    };
    let OidcAuthUrlRequest { auth_method, client_nonce, .. } = request;
    Ok(acl.oidc_callback(&OidcCallbackRequest { auth_method, state, code, client_nonce }).await?.base)
}

/// A failure does not matter, because the user has the address.
async fn open(world: &World, browser: Option<String>, url: String) {
    // A program ends with its handle, and the browser must outlive this command. So a shell leaves it in the background.
    let detached = |opener| vec!["/bin/sh", "-c", r#""$@" >/dev/null 2>&1 &"#, "sh", opener];
    let words = match (std::env::consts::OS, browser.as_deref()) {
        ("windows", _) => vec!["rundll32", "url.dll,FileProtocolHandler"],
        (_, Some(browser)) => detached(browser),
        ("macos", None) => detached("open"),
        (_, None) => detached("xdg-open"),
    };
    let words = Vec::from_iter(words.into_iter().map(String::from).chain([url]));
    if let Ok(mut program) = world.spawn.program(&words, &Given::default()).await {
        let _ = world.timeout(BROWSER_START, program.end()).await;
    }
}

/// Browsers open connections that they never use, so this serves several at once.
async fn wait_for_redirect(listener: &dyn Listener, state: &str) -> anyhow::Result<RedirectParameters> {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < BROWSER_CONNECTIONS => {
                connections.push(serve(accepted.context("cannot accept the browser's connection")?.0, state));
            }
            Some(served) = connections.next() => {
                if let Some(redirect) = served {
                    return Ok(redirect);
                }
            }
        }
    }
}

/// Handles one request. Returns its parameters if it is the redirect of this login.
async fn serve(stream: BoxStream, state: &str) -> Option<RedirectParameters> {
    let redirect = OnceLock::new();
    let respond = |request: Request<Incoming>| {
        let parameters = parameters(&request.uri().to_string());
        let is_own =
            request.uri().path() == CALLBACK_PATH && parameters.get("state").is_some_and(|returned| returned == state);
        let (status, text) = match is_own && redirect.set(parameters).is_ok() {
            true => (StatusCode::OK, "You can close this tab. The terminal has the result of the login.\n"),
            false => (StatusCode::NOT_FOUND, "`quorate login` waits for another login.\n"),
        };
        let mut response = Response::new(String::from(text));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
        std::future::ready(Ok::<_, Infallible>(response))
    };
    // The code counts even if the browser misses the response.
    let _ = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service_fn(respond)).await;
    redirect.into_inner()
}

fn parameters(url: &str) -> RedirectParameters {
    let query = url.split_once('?').map_or("", |(_, query)| query);
    url::form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}
