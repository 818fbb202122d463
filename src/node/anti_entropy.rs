//! Connects the agent of this node to the servers that it syncs with.

use std::sync::Arc;

use tokio::sync::watch;

use crate::agent::{Distant, Loopback, Servers, WithoutAcl};
use crate::config::Config;
use crate::forward::Data;
use crate::http::Carried;

/// The agent's way to the servers. If requests are authorized or audited, the agent of a server uses the HTTP API like
/// any other. The API starts after the agent, so requests wait until it is sent to the returned channel.
pub(super) fn connect(config: &Config, data: &Data) -> (Arc<dyn Servers>, watch::Sender<Carried>) {
    let (started, api) = watch::channel(Carried::default());
    let servers: Arc<dyn Servers> = match data {
        Data::Elsewhere(carrier) => Arc::new(Distant::new(carrier.clone(), &config.datacenter)),
        Data::Here(store) if config.acl.enabled || config.audit.is_some() => {
            Arc::new(Distant::local(store.clone(), loopback(api)))
        }
        Data::Here(store) => Arc::new(WithoutAcl(Arc::new(store.clone()))),
    };
    (servers, started)
}

fn loopback(api: watch::Receiver<Carried>) -> Loopback {
    Box::new(move |request| {
        let mut api = api.clone();
        Box::pin(async move {
            // If the node fails to start, the default refuses the request.
            let _ = api.changed().await;
            let api = api.borrow().clone();
            api.answer(request).await
        })
    })
}
