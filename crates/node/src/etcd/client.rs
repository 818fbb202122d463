//! A client of etcd's gRPC, for calls with one message in each direction. `quorate etcd import` reads with it.

use std::io;

use bytes::{Buf, Bytes};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode;
use prost::Message;

use super::messages::{AuthenticateRequest, AuthenticateResponse};
use super::transport::{GRPC, GRPC_MESSAGE, GRPC_STATUS, PREFIX, frame};
use crate::client::address::Address;
use crate::error::{Error, Result};
use crate::forward::Tasks;
use crate::limits;
use crate::serve::dial::dial;
use crate::tls;
use crate::world::World;

pub struct Client {
    world: World,
    /// The scheme and the host.
    origin: String,
    sender: SendRequest<Full<Bytes>>,
    token: Option<HeaderValue>,
}

fn failed(origin: &str, why: impl std::fmt::Display) -> Error {
    Error::Operator(format!("{origin}: {why}"))
}

impl Client {
    /// # Errors
    /// The server cannot be reached, or its certificate is not accepted.
    pub async fn connect(world: &World, address: &Address) -> Result<Client> {
        let origin = format!("{}://{address}", if address.tls.is_some() { "https" } else { "http" });
        let open = dial(world, address, Some("h2"));
        let stream =
            world.timeout(limits::ETCD_IMPORT_TIMEOUT, open).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()));
        let stream =
            stream.map_err(|error| failed(&origin, tls::advice(&error).unwrap_or_else(|| error.to_string())))?;
        let (sender, connection) = http2::handshake(Tasks(world.clone()), TokioIo::new(stream))
            .await
            .map_err(|error| failed(&origin, error))?;
        world.spawn(connection);
        Ok(Client { world: world.clone(), origin, sender, token: None })
    }

    /// Logs in for the following calls.
    ///
    /// # Errors
    /// As [`Client::call`].
    pub async fn authenticate(&mut self, name: String, password: String) -> Result<()> {
        let answer: AuthenticateResponse =
            self.call("Auth/Authenticate", &AuthenticateRequest { name, password }).await?;
        self.token = Some(answer.token.try_into().map_err(|_| failed(&self.origin, "its token is malformed"))?);
        Ok(())
    }

    /// # Errors
    /// [`Error::Operator`] with the server's words, or with why it has not answered.
    pub async fn call<A: Message + Default>(&mut self, name: &str, request: &impl Message) -> Result<A> {
        let (world, body) = (self.world.clone(), frame(request, request.encoded_len()));
        let answer = world.timeout(limits::ETCD_IMPORT_TIMEOUT, self.exchange(name, body.into())).await;
        let answer = answer.unwrap_or_else(|| Err("it does not answer".into()));
        answer.and_then(|bytes| Ok(A::decode(bytes)?)).map_err(|why| failed(&self.origin, why))
    }

    async fn exchange(&mut self, name: &str, body: Bytes) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
        let request = Request::post(format!("{}/etcdserverpb.{name}", self.origin));
        let mut request = request.header(CONTENT_TYPE, GRPC).header(TE, "trailers").body(Full::new(body))?;
        request.headers_mut().extend(self.token.clone().map(|token| (http::HeaderName::from_static("token"), token)));
        let hint =
            |error| format!("{error}. Is this the client URL of an etcd, with the right scheme and certificate?");
        let (head, body) = self.sender.send_request(request).await.map_err(hint)?.into_parts();
        if head.status != StatusCode::OK {
            return Err(format!("it answers {}, which is not gRPC", head.status).into());
        }
        let collected = Limited::new(body, limits::ETCD_ANSWER).collect().await?;
        check_status(collected.trailers().unwrap_or(&head.headers))?;
        let mut bytes = collected.to_bytes();
        if bytes.len() < PREFIX {
            return Err("its answer has no message".into());
        }
        bytes.advance(PREFIX);
        Ok(bytes)
    }
}

fn check_status(headers: &HeaderMap) -> Result<(), String> {
    if headers.get(GRPC_STATUS).is_some_and(|status| status == "0") {
        return Ok(());
    }
    let message = headers.get(GRPC_MESSAGE).map(|text| percent_decode(text.as_bytes()).decode_utf8_lossy());
    Err(message.map_or("its answer has no status".into(), |text| text.escape_debug().to_string()))
}
