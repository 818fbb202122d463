//! The config entries `proxy-defaults` and `service-defaults`, as they change.

use http::{Method, StatusCode};
use serde_json::Value;
use tokio::sync::watch::Sender;

use super::watch::{self, WatchedValue, changed, newest};
use crate::api::config_entry::{GLOBAL, PROXY_DEFAULTS, SERVICE_DEFAULTS};
use crate::api::proxy_config::DefaultsEntries;
use crate::client::http::{Http, Reply, Request};
use crate::client::path::Path;
use crate::error::{Error, Result};

/// The entries of one service.
pub(super) struct FollowedDefaults {
    proxy: WatchedValue<Value>,
    service: WatchedValue<Value>,
}

impl FollowedDefaults {
    /// Only a proxy that `is_registered` has `proxy-defaults`, which would otherwise override the flags.
    ///
    /// # Errors
    /// The agent refuses the request, so that waiting is of no use.
    pub async fn start(client: &Http, service: &str, is_registered: bool) -> Result<FollowedDefaults> {
        let path = |kind: &str, name: &str| Path::named(&format!("/v1/config/{kind}/"), name);
        let first = client.send(Request::new(Method::GET, path(SERVICE_DEFAULTS, service).into())).await;
        if let Err(error @ Error::Request(_)) = first.and_then(|reply| entry(client, &reply)) {
            return Err(error);
        }
        let proxy = match is_registered {
            true => watch::follow(client, path(PROXY_DEFAULTS, GLOBAL), entry),
            false => Sender::new(Some(Value::Null)).subscribe(),
        };
        Ok(FollowedDefaults { proxy, service: watch::follow(client, path(SERVICE_DEFAULTS, service), entry) })
    }

    pub async fn newest(&mut self) -> DefaultsEntries {
        DefaultsEntries { proxy: newest(&mut self.proxy).await, service: newest(&mut self.service).await }
    }

    pub async fn changed(&mut self) {
        tokio::select! {
            () = changed(&mut self.proxy) => {}
            () = changed(&mut self.service) => {}
        }
    }
}

fn entry(client: &Http, reply: &Reply) -> Result<Value> {
    if reply.status == StatusCode::NOT_FOUND { Ok(Value::Null) } else { watch::json(client, reply) }
}
