//! The primary datacenter's answer to a server with the join token of another datacenter.
//!
//! Each server uses the token once, however often it asks: the first is known by its key, and the others by their tickets.

use quorate_cluster::internal::StoreExt;
use quorate_state::internal::datacenters::{Datacenter, DatacenterChange, Datacenters, DatacentersExt};
use quorate_state::internal::roll::Roll;
use quorate_world::internal::host::Proof;

use super::{Application, Federator, Response};
use crate::node::managed::messages::{Compact, EnrollError};
use crate::state::Command;
use crate::state::enrollment::SecretHash;

impl Federator {
    pub(super) async fn admit(&self, proof: &Proof, application: Application) -> Result<Response, EnrollError> {
        let Application { datacenter: name, id, join_secret, ticket } = application;
        let token = SecretHash::of(&join_secret);
        let is_other = quorate_agent::internal::datacenter_name(&name).as_ref() == Ok(&name)
            && name != self.store.identity().datacenter;
        if self.primary.is_some() || !is_other {
            return Err(EnrollError::Rejected("these servers are not the primary datacenter of this one".into()));
        }
        // A write can lose against that of another first server, and the last look finds all done.
        for _ in 0..3 {
            let (state, now) = (self.newest_state().await?, self.now());
            let known = Datacenters::of(&state);
            let change = match known.get(&name).map(|row| (&row.datacenter, &row.issued)) {
                Some((new, _)) if new.roll.version == 0 && new.roll.servers.get(&id) == Some(&proof.key) => {
                    self.wan.open().await?;
                    let report = self.report_to(&state, &name, self.describe(&state).await?);
                    return Ok(Response::Found(Compact((report, self.keyring.export()?))));
                }
                Some((it, issued)) if issued.iter().any(|issued| issued.hash == ticket && now < issued.expires) => {
                    return Ok(Response::Referred { servers: it.servers.clone(), ca: it.ca });
                }
                _ if let Err(refusal) = state.authorize_server(&token, now) => return Err(refusal.into()),
                Some((new, _)) if new.roll.version == 0 => {
                    return Err(EnrollError::Unavailable(format!(
                        "the first server of {name} has not reported yet. It must run, and reach the WAN ports of the \
                         primary datacenter. If it is lost, revoke {name} with the flag -whole-datacenter of \
                         join-token revoke"
                    )));
                }
                Some(_) => DatacenterChange::Admit { token, now, name: name.clone(), ticket },
                None if known.is_full() => {
                    return Err(EnrollError::Rejected("there are too many datacenters: revoke one first".into()));
                }
                None => {
                    self.wan.open().await?;
                    let roll = Roll { servers: [(id, proof.key.clone())].into(), ..Roll::default() }.into();
                    let datacenter = Datacenter { name: name.clone(), founder: id, roll, ..Datacenter::default() };
                    DatacenterChange::Found { token, now, datacenter }
                }
            };
            self.store.submit(None, Command::from(change)).await?.reply?;
            tracing::info!(datacenter = name, %id, "a server of another datacenter has applied with a join token");
        }
        Err(EnrollError::Unavailable(format!("the row of {name} keeps changing")))
    }
}
