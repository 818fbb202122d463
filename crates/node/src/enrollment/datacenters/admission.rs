//! The primary datacenter's response to a server with the join token of another datacenter.
//!
//! Each server uses the token once, however often it asks: the first is known by its key, and the others by their tickets.
//! [`next_step`] decides.

use super::OtherDatacenters;
use super::messages::{Application, DatacenterResponse};
use crate::enrollment::messages::{Base64Encoded, EnrollError};
use crate::state::Command;
use crate::state::enrollment::SecretHash;
use crate::state::enrollment::datacenters::{DatacenterChange, DatacenterRow, FederatedDatacenter};
use crate::state::enrollment::roll::{HostRoll, PublicKey};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::refusal::Refusal;
use crate::tls::enrollment::host::Proof;

/// What the primary datacenter knows of an application.
struct DatacenterApplication<'a> {
    /// The row of the applicant's datacenter, unless that is new or revoked.
    row: Option<&'a DatacenterRow>,
    /// Why the join token admits no server now.
    token_refusal: Option<Refusal>,
    has_capacity: bool,
    now: u64,
}

#[derive(Debug, PartialEq, Eq)]
enum DatacenterAdmissionStep {
    /// Uses the join token, and records the applicant as the first server of a new datacenter.
    Bootstrap,
    /// Gives that server its first report and the gossip keys.
    Welcome,
    /// Uses the join token, and records the ticket of a further server.
    IssueTicket,
    /// Sends that server to its own datacenter.
    Refer { servers: Vec<String>, ca: [u8; 32] },
}

/// The next step for an applicant that has proven this key.
fn next_step(
    application: &Application,
    key: &PublicKey,
    seen: DatacenterApplication<'_>,
) -> Result<DatacenterAdmissionStep, EnrollError> {
    // An applicant that has used the join token before may have spent it, so its key or its ticket counts instead.
    if let Some(DatacenterRow { datacenter, issued, .. }) = seen.row {
        if !has_reported(datacenter) && datacenter.roll.servers.get(&application.id) == Some(key) {
            return Ok(DatacenterAdmissionStep::Welcome);
        }
        if issued.iter().any(|ticket| ticket.hash == application.ticket && seen.now < ticket.expires) {
            return Ok(DatacenterAdmissionStep::Refer { servers: datacenter.servers.clone(), ca: datacenter.ca });
        }
    }
    // Any other needs a valid join token, and without one it learns nothing of the datacenters.
    if let Some(refusal) = seen.token_refusal {
        return Err(refusal.into());
    }
    let name = &application.datacenter;
    match seen.row {
        Some(row) if has_reported(&row.datacenter) => Ok(DatacenterAdmissionStep::IssueTicket),
        Some(_) => Err(EnrollError::Unavailable(format!(
            "the first server of {name} has not reported yet. It must run, and reach the WAN ports of the primary \
             datacenter. If it is lost, revoke {name} with the flag -whole-datacenter of join-token revoke, and \
             create a new join token"
        ))),
        None if seen.has_capacity => Ok(DatacenterAdmissionStep::Bootstrap),
        None => Err(EnrollError::Rejected("there are too many datacenters: revoke one first".into())),
    }
}

/// Whether the first server has sent a report. Until then, the row has the roll of version 0 that `admit` has made.
fn has_reported(datacenter: &FederatedDatacenter) -> bool {
    datacenter.roll.version > 0
}

impl OtherDatacenters {
    /// Handles an application: takes the steps of `next_step` until one of them is a response.
    pub(super) async fn admit(
        &self,
        proof: &Proof,
        application: Application,
    ) -> Result<DatacenterResponse, EnrollError> {
        let Application { datacenter: ref name, id, ticket, .. } = application;
        let token = SecretHash::of(&application.join_secret);
        let is_other = crate::config::rules::datacenter_name(name).as_ref() == Ok(name)
            && *name != self.store.identity().datacenter;
        if self.primary.is_some() || !is_other {
            return Err(EnrollError::Rejected("these servers are not the primary datacenter of this one".into()));
        }
        // Three passes: a write that can lose against that of another first server, a second write, and the response.
        for _ in 0..3 {
            let (state, now) = (self.newest_state().await?, self.now());
            let view = EnrollmentView::of(&state);
            let (known, token_refusal) = (view.datacenters(), view.authorize_server(&token, now).err());
            let seen =
                DatacenterApplication { row: known.get(name), token_refusal, has_capacity: !known.is_full(), now };
            let change = match next_step(&application, &proof.key, seen)? {
                DatacenterAdmissionStep::Bootstrap => {
                    self.wan.open().await?;
                    let roll = HostRoll { servers: [(id, proof.key.clone())].into(), ..HostRoll::default() }.into();
                    let datacenter = FederatedDatacenter {
                        name: name.clone(),
                        first_server: id,
                        roll,
                        ..FederatedDatacenter::default()
                    };
                    DatacenterChange::Bootstrap { token, now, datacenter }
                }
                DatacenterAdmissionStep::Welcome => {
                    self.wan.open().await?;
                    let report = self.report_to(&state, name, self.describe(&state).await?);
                    return Ok(DatacenterResponse::Bootstrap(Base64Encoded((report, self.keyring.export()?))));
                }
                DatacenterAdmissionStep::IssueTicket => {
                    DatacenterChange::Admit { token, now, name: name.clone(), ticket }
                }
                DatacenterAdmissionStep::Refer { servers, ca } => {
                    return Ok(DatacenterResponse::Referred { servers, ca });
                }
            };
            self.store.submit(None, Command::from(change)).await?.reply?;
            tracing::info!(datacenter = name, %id, "a server of another datacenter has applied with a join token");
        }
        Err(EnrollError::Unavailable(format!("the row of {name} keeps changing")))
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::secret::Secret;
    use crate::state::enrollment::JoinTokenRow;

    #[test]
    fn each_server_needs_the_join_token_once() {
        let (id, key, ticket) = (Uuid::max(), vec![1], SecretHash::of(&Secret("ticket".into())));
        let application = Application { datacenter: "dc2".into(), id, join_secret: Secret::default(), ticket };
        // By the version of its roll, the key of its first server, and the end of the applicant's ticket.
        let row = |version, key: u8, expires| {
            let mut row = DatacenterRow::default();
            row.datacenter.roll = HostRoll { version, servers: [(id, vec![key])].into(), ..HostRoll::default() }.into();
            row.issued = vec![JoinTokenRow { hash: ticket, server: true, expires, uses_left: Some(1) }];
            Some(row)
        };
        let invalid = Refusal::InvalidJoinToken.to_string();
        let cases = [
            ("a new datacenter", None, true, true, "Bootstrap"),
            ("a full table", None, true, false, "there are too many datacenters"),
            ("a stranger", None, false, false, &invalid),
            ("the first server again", row(0, 1, 0), false, true, "Welcome"),
            ("its id with another key", row(0, 2, 0), false, true, &invalid),
            ("its key, after the first report", row(1, 1, 0), false, true, &invalid),
            ("an early second server", row(0, 2, 0), true, true, "the first server of dc2 has not reported"),
            ("a further server", row(1, 2, 0), true, false, "IssueTicket"),
            ("that server again", row(1, 2, 11), false, true, "Refer"),
            ("its ticket has expired", row(1, 2, 10), false, true, &invalid),
        ];
        for (name, row, has_token, has_capacity, expected) in cases {
            let token_refusal = (!has_token).then_some(Refusal::InvalidJoinToken);
            let step = next_step(
                &application,
                &key,
                DatacenterApplication { row: row.as_ref(), token_refusal, has_capacity, now: 10 },
            );
            let outcome = step.map_or_else(|error| error.to_string(), |step| format!("{step:?}"));
            assert!(outcome.starts_with(expected), "{name}: {outcome}");
        }
    }
}
