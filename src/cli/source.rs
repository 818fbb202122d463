//! What the imports from other running stores have in common.

use http::StatusCode;
use serde::de::DeserializeOwned;

use super::context::Context;
use crate::client::http::{Http, Request};
use crate::tls::{self, Certificates, Files, Trust};

/// The TLS settings for a source. Without authorities in the files, those of the machine count.
pub async fn tls(cx: &Context, files: &Files) -> anyhow::Result<tls::Client> {
    let Certificates { authorities, credential } = files.read(&cx.world).await?;
    Ok(tls::Client { trust: authorities.map_or(Trust::Authorities, Trust::These), name: None, shows: credential })
}

/// Sends a request to the cluster that gets the copy.
pub async fn send<T: DeserializeOwned>(target: &Http, request: Request) -> anyhow::Result<T> {
    match target.send(request).await? {
        reply if reply.status == StatusCode::OK => Ok(serde_json::from_slice(&reply.body)?),
        reply => Err(reply.error(target.address()).into()),
    }
}
