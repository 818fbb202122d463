//! The keys of the agents of other datacenters.
//!
//! All datacenters share one ring of keys, which spreads with gossip. Asking an agent for its keys also tells it the
//! newest ones. So a change reaches everybody by asking the WAN pool, and then one server of each datacenter for all its
//! agents.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::Wan;
use crate::codec::stored;
use crate::error::{Error, Result};
use crate::forward::RetryPolicy;
use crate::gossip::{Gossip, GossipMember, MemberGossipKeys};
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;

/// Timeout for another datacenter to collect the gossip encryption keys of all its agents.
const WAN_KEYRING: Duration = Duration::from_secs(30);

struct ListKeys;

impl TypedCall for ListKeys {
    const TYPE: CallType = CallType::ListKeys;
    type Request = ListKeysRequest;
    type Response = ListKeysResponse;
}

#[derive(Serialize, Deserialize)]
struct ListKeysRequest;

stored!(ListKeysRequest, "request for the keys of a datacenter", version 1);

/// For each live member of a pool: its keys, the one in use first.
#[derive(Serialize, Deserialize)]
pub struct ListKeysResponse(pub Vec<Vec<Vec<u8>>>);

stored!(ListKeysResponse, "keys of a datacenter", version 1);

impl ListKeysResponse {
    /// # Errors
    /// [`Error::Operator`] with the first member that has not responded.
    pub fn of(held: impl IntoIterator<Item = (GossipMember, MemberGossipKeys)>) -> Result<ListKeysResponse> {
        let keys = held.into_iter().map(|(member, held)| {
            held.map_err(|error| Error::Operator(format!("{} does not list its keys: {error}", member.name)))
        });
        keys.collect::<Result<_>>().map(ListKeysResponse)
    }
}

/// Handles [`CallType::ListKeys`].
pub async fn handle(lan: &Gossip) -> Result<Bytes> {
    ListKeys::encode_response(&ListKeysResponse::of(lan.keys().await)?)
}

impl Wan {
    /// The keys in the WAN pool, and those in each other datacenter. `None` if there is no other one.
    ///
    /// # Errors
    /// A live member or a whole datacenter has not responded.
    pub async fn keys(&self) -> Result<Option<(ListKeysResponse, Vec<(String, ListKeysResponse)>)>> {
        let Some(pool) = self.pool().filter(Gossip::has_datacenters) else { return Ok(None) };
        let servers = ListKeysResponse::of(pool.keys().await)?;
        let list_keys = async |name: String| {
            let link = self.link(&name).await?;
            let keys = link.invoke::<ListKeys>(&ListKeysRequest, WAN_KEYRING, RetryPolicy::EachServerOnce).await;
            keys.map(|keys| (name.clone(), keys))
                .map_err(|error| Error::Operator(format!("datacenter {name}: {error}")))
        };
        let pending: Vec<_> = pool.datacenters().into_iter().map(|datacenter| list_keys(datacenter.name)).collect();
        Ok(Some((servers, join_all(pending).await.into_iter().collect::<Result<_>>()?)))
    }
}
