//! Another program's HTTP server at 10.0.9.9, with the responses that a script gives it. Health checks, watches and auth
//! methods call it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use quorate_node::world::BoxStream;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::Result;
use super::nodes::Nodes;
use crate::hold;

/// What precedes the seed of an Ed25519 key in PKCS #8.
const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

#[derive(Clone, Default)]
pub struct Provider {
    /// By their paths.
    responses: Arc<Mutex<BTreeMap<String, String>>>,
    requests: Arc<Mutex<BTreeSet<String>>>,
}

impl Provider {
    pub fn serve(&self, nodes: &Nodes, path: &str, status: &str, body: &str) -> Result<()> {
        if hold(&self.responses).is_empty() {
            let (listener, provider) = (nodes.wait(nodes.world.net.listen(([0; 4], 80).into()))??, self.clone());
            let accept = async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let _ = provider.respond(BufReader::new(stream)).await;
                }
            };
            nodes.wait(async { drop(nodes.world.spawn(accept)) })?;
        }
        let response =
            format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        hold(&self.responses).insert(path.into(), response);
        Ok(())
    }

    /// The different requests since the last call.
    pub fn take_requests(&self) -> String {
        std::mem::take(&mut *hold(&self.requests)).into_iter().collect()
    }

    async fn respond(&self, mut stream: BufReader<BoxStream>) -> io::Result<()> {
        let (mut head, mut body) = (String::new(), String::new());
        while stream.read_line(&mut head).await? > 2 {}
        let Some(path) = head.split([' ', '?']).nth(1) else { return Ok(()) };
        let length = head.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut body).await?;
        let request = format!("{}\n{body}", head.trim_end().replace("\r\n", "; "));
        hold(&self.requests).insert(format!("{}\n", request.trim_end()));
        let response = hold(&self.responses).get(path).cloned().unwrap_or_default();
        stream.write_all(response.as_bytes()).await
    }
}

/// A JWT with these claims, for the key [`crate::PUBLIC_KEY`].
pub fn sign(claims: &str) -> Result {
    let key = EncodingKey::from_ed_der(&[PKCS8, &[1; 32]].concat());
    Ok(jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &serde_json::from_str::<serde_json::Value>(claims)?, &key)?)
}
