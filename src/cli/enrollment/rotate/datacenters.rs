//! What a rotation needs to know of the other datacenters, which may be out of reach.

use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use uuid::Uuid;

use super::{ROTATION, send_once};
use crate::api::rotation::RotationStatus;
use crate::client::http::Http;
use crate::limits;

/// How long `quorate rotate` waits for another datacenter, before it goes on and names that datacenter.
const ROTATE_DATACENTER_WAIT: Duration = Duration::from_secs(10);

/// Whether the datacenter responds soon.
pub(super) async fn is_reachable(client: &Http, datacenter: &str) -> bool {
    soon_shows(client, datacenter, |_| true).await
}

/// The datacenters that do not confirm that this is the administrator's only token.
pub(super) async fn with_former_admin(client: &Http, datacenters: &[String], admin: Uuid) -> Vec<String> {
    let is_only_token =
        |status: &RotationStatus| status.admin_tokens.as_ref().is_some_and(|all| all.iter().all(|it| *it == admin));
    let checks = Vec::from_iter(datacenters.iter().map(|name| soon_shows(client, name, is_only_token)));
    let confirmed = join_all(checks).await;
    datacenters
        .iter()
        .zip(confirmed)
        .filter(|(_, has_confirmed)| !has_confirmed)
        .map(|(name, _)| name.clone())
        .collect()
}

async fn soon_shows(client: &Http, datacenter: &str, is_wanted: impl Fn(&RotationStatus) -> bool) -> bool {
    // A connection of its own, so that a silent datacenter holds up no other request.
    let (client, path) = (client.another().in_datacenter(None), format!("{ROTATION}?dc={datacenter}"));
    let wait = async {
        while !send_once::<RotationStatus>(&client, Method::GET, &path, Vec::new())
            .await
            .is_ok_and(|status| is_wanted(&status))
        {
            client.world().sleep(limits::ROTATE_POLL).await;
        }
    };
    client.world().timeout(ROTATE_DATACENTER_WAIT, Box::pin(wait)).await.is_some()
}
