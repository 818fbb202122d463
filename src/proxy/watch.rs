//! Follows a response of the agent with blocking queries.

use std::time::Duration;

use http::{Method, StatusCode};
use tokio::sync::watch::{Receiver, Sender};

use crate::client::http::{Http, Reply, Request};
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::limits;

/// Timeout of a proxy's blocking queries. The proxy notices an unresponsive agent after this time.
const PROXY_WAIT: Duration = Duration::from_secs(60);

/// `None` until the first response.
pub(super) type WatchedValue<T> = Receiver<Option<T>>;

/// Reads a response with the status 200.
pub(super) fn json<T: serde::de::DeserializeOwned>(client: &Http, reply: &Reply) -> Result<T> {
    if reply.status != StatusCode::OK {
        return Err(reply.error(client.address()));
    }
    serde_json::from_slice(&reply.body)
        .map_err(|error| Error::Retry(format!("cannot read the agent's answer: {error}")))
}

pub(super) async fn get<T: serde::de::DeserializeOwned>(client: &Http, path: Path) -> Result<T> {
    json(client, &client.send(Request::new(Method::GET, path.into())).await?)
}

/// Follows a path until all receivers are dropped. While `read` or the agent fails, the last value stays.
pub(super) fn follow<T>(
    client: &Http,
    path: Path,
    read: impl Fn(&Http, &Reply) -> Result<T> + Send + Sync + 'static,
) -> WatchedValue<T>
where
    T: PartialEq + Send + Sync + 'static,
{
    let (sender, client) = (Sender::new(None), client.another());
    let receiver = sender.subscribe();
    client.world().clone().spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            () = poll(&client, &path, &read, &sender) => {}
        }
    });
    receiver
}

/// Repeats a blocking query forever, and sends each value that differs from the last.
async fn poll<T: PartialEq>(
    client: &Http,
    path: &Path,
    read: &impl Fn(&Http, &Reply) -> Result<T>,
    sender: &Sender<Option<T>>,
) {
    // `seen` is the parameter that makes the next query wait for a change. `failure` is the last error logged.
    let (mut seen, mut failure): (Option<(&str, String)>, _) = (None, None);
    loop {
        let mut asked = path.clone().with("wait", Some(&format!("{}s", PROXY_WAIT.as_secs())));
        if let Some((parameter, value)) = &seen {
            asked = asked.with(parameter, Some(value));
        }
        let mut request = Request::new(Method::GET, asked.into());
        request.patience += PROXY_WAIT;
        let response = client.send(request).await.and_then(|reply| Ok((read(client, &reply)?, version(&reply))));
        let before = seen.take();
        match response {
            Ok((value, version)) => {
                if sender.borrow().as_ref() != Some(&value) {
                    sender.send_replace(Some(value));
                }
                if failure.take().is_some() {
                    tracing::info!(path = String::from(path.clone()), "the agent answers again");
                }
                seen = version;
            }
            Err(error) if failure.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!(path = String::from(path.clone()), %error, "cannot follow the agent; trying again");
                failure = Some(error);
            }
        }
        // After an error or a response without a new version, pause, so that this never becomes a busy loop.
        if seen.is_none() || seen == before {
            client.world().sleep(limits::PROXY_RETRY).await;
        }
    }
}

/// The parameter that waits for the response after this one.
fn version(reply: &Reply) -> Option<(&'static str, String)> {
    let header = |name| Some(reply.headers.get(name)?.to_str().ok()?.to_owned());
    let index = || header("x-consul-index").map(|index| ("index", index));
    header("x-consul-contenthash").map(|hash| ("hash", hash)).or_else(index)
}

/// The newest value, as soon as there is one.
pub(super) async fn newest<T: Clone>(followed: &mut WatchedValue<T>) -> T {
    loop {
        if let Some(value) = followed.borrow_and_update().clone() {
            return value;
        }
        changed(followed).await;
    }
}

/// Waits for the next value. Without a sender there is none.
pub(super) async fn changed<T>(receiver: &mut Receiver<T>) {
    if receiver.changed().await.is_err() {
        std::future::pending().await
    }
}
