//! Tests reports that come late or twice, which a test with nodes meets only by chance.

use super::*;
use crate::secret::Secret;
use crate::state::CommandExecution;
use crate::state::fork::ForkChange;
use crate::state::{CommandEntry, CommandReply, LogTime};

fn datacenter(name: &str, version: u64, server: u8) -> FederatedDatacenter {
    let roll =
        HostRoll { version, servers: [(Uuid::from_u128(server.into()), vec![server])].into(), ..HostRoll::default() };
    FederatedDatacenter { name: name.into(), roll: roll.into(), ..FederatedDatacenter::default() }
}

/// A command that fills the table.
pub(in crate::state) fn command(mark: &str) -> (u8, Command) {
    let report = Report { sender: datacenter(mark, 1, 1), directory: None };
    (table::id::DATACENTERS, DatacenterChange::Hear { report, seen: None, now: 0 }.into())
}

/// The commands that fill the tables of cluster version 12. They come after [`command`].
pub(in crate::state) fn fork_commands(mark: &str) -> [(u8, Command); 4] {
    let label = crate::state::enrollment::EnrollmentBookkeepingChange::LabelJoinToken {
        id: SecretHash(mark.repeat(4).as_bytes().try_into().unwrap()).id(),
        datacenter: mark.into(),
    };
    let report = Report { sender: datacenter(mark, 2, 2), directory: None };
    [
        (table::id::FORK, ForkChange::BeginRebuild(Default::default()).into()),
        (table::id::FORK, ForkChange::DialedBy(mark.into()).into()),
        (table::id::FOLLOWED, ForkChange::Follow { report, seen: 1, now: 0 }.into()),
        (table::id::JOIN_TOKEN_LABELS, label.into()),
    ]
}

fn hear(state: &mut State, seen: Option<u64>, others: &[FederatedDatacenter], tickets: &[JoinTokenRow]) -> bool {
    state.upgrade(11, true);
    let directory = Some(Directory { others: others.into(), tickets: tickets.into(), admins: Vec::new() });
    let command =
        DatacenterChange::Hear { report: Report { sender: datacenter("dc1", 1, 1), directory }, seen, now: 0 };
    let entry = CommandEntry::new(LogTime(0), command.into());
    state.apply(1, &entry, &mut Vec::new()).reply.unwrap() == CommandReply::Done(true)
}

#[test]
fn a_repeated_report_revives_no_ticket() {
    let hash = SecretHash::of(&Secret("ticket".into()));
    let (state, tickets) =
        (&mut State::default(), [JoinTokenRow { hash, server: true, expires: 9, uses_left: Some(1) }]);
    assert!(hear(state, None, &[], &tickets));
    state.use_join_token(&hash, &applicant(&hash, 0)).unwrap();
    assert!(!hear(state, None, &[], &tickets) && hear(state, Some(1), &[], &tickets));
    assert_eq!(state.join_tokens().count(), 0);
}

#[test]
fn a_directory_brings_back_no_server_and_revokes_what_it_omits() {
    let state = &mut State::default();
    let third = |state: &State| state.enrollment().datacenters().all().last().unwrap().clone();
    hear(state, None, &[datacenter("dc3", 5, 2)], &[]);
    hear(state, Some(1), &[datacenter("dc3", 4, 3)], &[]);
    assert_eq!(third(state).datacenter, datacenter("dc3", 5, 2));
    let successor = FederatedDatacenter { first_server: Uuid::max(), ..datacenter("dc3", 0, 4) };
    hear(state, Some(1), std::slice::from_ref(&successor), &[]);
    assert_eq!(third(state).datacenter, successor);
    hear(state, Some(1), &[], &[]);
    assert!(third(state).is_revoked());
    assert_eq!(third(state).former, [2, 4].map(Uuid::from_u128));
}

fn change_fork(state: &mut State, change: &ForkChange) -> bool {
    state.change_fork(change, &mut CommandExecution::new(2, 1, state.log_time, &mut Vec::new())).unwrap()
}

#[test]
fn a_datacenter_goes_back_to_the_cluster_that_it_has_left_unless_that_was_revoked() {
    let state = &mut State::default();
    let servers =
        |state: &State| state.enrollment().datacenters().get("dc1").map(|row| row.datacenter.roll.servers.clone());
    hear(state, None, &[], &[]);
    let report = Report { sender: datacenter("dc1", 7, 2), directory: None };
    let (original, follow) = (servers(state), |seen| ForkChange::Follow { report: report.clone(), seen, now: 0 });
    let unfollow = ForkChange::Unfollow("dc1".into());
    assert_eq!([&unfollow, &follow(0), &follow(1)].map(|change| change_fork(state, change)), [false, false, true]);
    assert_ne!(servers(state), original);
    assert!(change_fork(state, &unfollow) && !change_fork(state, &unfollow));
    assert_eq!(servers(state), original);
    assert_eq!(crate::state::fork::ForkView::of(state).rejected("dc1"), Some(&*report.sender.roll));

    assert!(change_fork(state, &follow(1)));
    state.change_datacenters(&DatacenterChange::Revoke("dc1".into())).unwrap();
    assert!(!change_fork(state, &unfollow));
    assert_eq!(servers(state), None);
}
