//! Tests reports that come late or twice, which a test with nodes meets only by chance.

use super::*;
use crate::secret::Secret;
use crate::state::ext::StateExt;
use crate::state::{Entry, LogTime, Reply};

fn datacenter(name: &str, version: u64, server: u8) -> Datacenter {
    let roll = Roll { version, servers: [(Uuid::from_u128(server.into()), vec![server])].into(), ..Roll::default() };
    Datacenter { name: name.into(), roll: roll.into(), ..Datacenter::default() }
}

/// A command that fills the table.
pub(in crate::state) fn command(mark: &str) -> (u8, Command) {
    let report = Report { sender: datacenter(mark, 1, 1), directory: None };
    (table::id::DATACENTERS, DatacenterChange::Hear { report, seen: None, now: 0 }.into())
}

fn hear(state: &mut State, seen: Option<u64>, others: &[Datacenter], tickets: &[JoinTokenRow]) -> bool {
    state.upgrade(ROLL_VERSION, true);
    let directory = Some(Directory { others: others.into(), tickets: tickets.into(), admins: Vec::new() });
    let command =
        DatacenterChange::Hear { report: Report { sender: datacenter("dc1", 1, 1), directory }, seen, now: 0 };
    let entry = Entry { time: LogTime(0), request: None, command: command.into(), rights: None };
    state.apply_entry(1, &entry, None, &mut Vec::new()).reply.unwrap() == Reply::Done(true)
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
    let successor = Datacenter { founder: Uuid::max(), ..datacenter("dc3", 0, 4) };
    hear(state, Some(1), std::slice::from_ref(&successor), &[]);
    assert_eq!(third(state).datacenter, successor);
    hear(state, Some(1), &[], &[]);
    assert!(third(state).is_revoked());
    assert_eq!(third(state).former, [2, 4].map(Uuid::from_u128));
}
