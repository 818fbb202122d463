//! Tests the entries of proposers that race with each other, and the hosts that no test with nodes can have.

use super::*;
use crate::state::{CommandEntry, CommandReply, LogTime, enrollment};

fn begin(id: Uuid, compromised: bool) -> RotationAction {
    let plan = RotationPlan { id, secrets: vec![RotatedSecret::Hosts], compromised, ..RotationPlan::default() };
    RotationAction::Begin { seen: RotationRow::default().position(), plan, mesh: None }
}

/// A command that fills the table.
pub(in crate::state) fn command(mark: &str) -> (u8, Command) {
    let plan = RotationPlan { gossip_key: Some(Secret(mark.into())), ..RotationPlan::default() };
    (table::id::ROTATION, RotationAction::Begin { seen: RotationRow::default().position(), plan, mesh: None }.into())
}

fn apply(state: &mut State, command: impl Into<Command>) -> bool {
    let entry = CommandEntry::new(LogTime(0), command.into());
    state.apply(1, &entry, &mut Vec::new()).reply.unwrap() == CommandReply::Done(true)
}

/// It has a server with a key, and a client agent without one.
fn cluster() -> State {
    let mut state = State::default();
    state.upgrade(11, true);
    let commands = enrollment::tests::commands("12345678").into_iter().chain(enrollment::tests::roll_commands("key"));
    commands.for_each(|(_, command)| assert!(apply(&mut state, command)));
    state
}

#[test]
fn a_repeated_entry_begins_no_rotation_and_skips_no_step() {
    let (state, id) = (&mut cluster(), Uuid::max());
    assert!(apply(state, begin(id, false)) && !apply(state, begin(id, false)));
    for step in [RotationStep::Trust, RotationStep::Use, RotationStep::Retire] {
        let advance = RotationAction::Advance { seen: (id, step), progress: RotationProgress::default(), now: 0 };
        assert!(apply(state, advance.clone()) && !apply(state, advance), "{step:?}");
    }
    assert_eq!(state.enrollment().rotation().step, RotationStep::Done);
    assert_eq!(state.acl.all_tokens().count(), 0, "no host has fetched a new token");
}

#[test]
fn a_theft_locks_out_the_hosts_without_a_key() {
    let state = &mut cluster();
    let keyless = Vec::from_iter(state.enrollment().keyless_hosts().map(String::from));
    assert!(apply(state, begin(Uuid::max(), true)));
    assert_eq!((keyless.len(), state.enrollment().rotation().locked_out), (1, keyless));
    assert_eq!(Vec::from_iter(state.enrolled_hosts().map(|host| &*host.name)), ["first"]);
    assert_eq!((state.join_tokens().count(), state.acl.all_tokens().count()), (0, 1));
}

#[test]
fn a_backup_lacks_the_next_gossip_key() {
    let state = &mut cluster();
    assert!(apply(state, command("next key").1) && state.enrollment().rotation().plan.gossip_key.is_some());
    assert_eq!(state.backup().enrollment().rotation().plan.gossip_key, None);
}
