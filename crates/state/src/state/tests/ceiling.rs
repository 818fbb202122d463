//! The plan of the memory adds up, and the state stays within its part.

use bytes::Bytes;
use quorate_testkit::memory::Measurement;

use super::lifecycle::{commands, empty, must};
use super::*;
use crate::limits::{KIB, MAX_CHECK_OUTPUT, MIB, MIN_RESERVE, MIN_SERVER_MEMORY, REGISTRATION_WORK};
use crate::state::acl::{AclChange, AclPolicy};
use crate::state::catalog::{Check, CheckStatus, Node, Service};
use crate::state::memory_plan::MemoryPlan;
use crate::state::txn::{CatalogVerb, TxnOperation};

const SESSION: Uuid = Uuid::from_u128(0xa);

fn apply(state: &mut State, command: Command) -> Result<CommandReply, Refusal> {
    state.apply(1, &entry(command), &mut Vec::new()).reply
}

fn with_quota(state: &State, quota: u64) -> State {
    let (mut state, quota) = (state.clone(), Some(quota));
    must(
        &mut state,
        Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota }),
    );
    state
}

fn with_memory(mut state: State, memory: u64) -> State {
    must(&mut state, Command::Cluster(ClusterChange::ServerMemory(memory)));
    state
}

fn on_node(service: Option<Service>, checks: Vec<Check>) -> Command {
    let node = Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() };
    Command::Register(CatalogRegistration { node, skip_node: false, service, checks }.into())
}

fn check(id: &str, output: usize) -> Command {
    let check = Check { id: id.into(), output: "o".repeat(output), status: CheckStatus::Passing, ..Check::default() };
    on_node(None, vec![check])
}

fn policy(number: u128) -> Command {
    let policy = AclPolicy { name: format!("p{number}"), rules: "#".repeat(128 * KIB), ..AclPolicy::default() };
    Command::Acl(AclChange::SetPolicy { id: Uuid::from_u128(1000 + number), new: true, policy }.into())
}

fn session(id: Uuid) -> Command {
    Command::SessionCreate { id, session: Session { node: "n".into(), ..Session::default() } }
}

fn lock(number: u128) -> Command {
    let key = format!("{number:08}").repeat(1000).as_str().into();
    Command::KvAcquire { key, value: vec![0; 4 * KIB].into(), flags: 0, session: SESSION }
}

/// Applies commands until the first is refused, and checks the ceiling after each.
fn flood(state: &mut State, command: impl Fn(u128) -> Command) {
    for number in 0.. {
        let reply = apply(state, command(number));
        assert!(state.footprint() <= state.occupancy().unwrap().ceiling);
        if let Err(refusal) = reply {
            return assert!(matches!(refusal, Refusal::QuotaExceeded { .. }) && number > 0, "{refusal:?}");
        }
    }
}

#[test]
fn the_parts_add_up_and_a_full_cluster_has_room_for_its_own_backup() {
    for memory in [1, 2, 12, 48, 512].map(|size| size * MIN_SERVER_MEMORY) {
        let plan @ MemoryPlan { state, second_state, log, clients, process } = MemoryPlan::of(memory);
        assert_eq!(state + second_state + log + clients + process, memory);
        let cluster = with_memory(empty(), memory);
        assert_eq!(cluster.occupancy().unwrap().ceiling, state, "the default quota and its reserve fit: {plan:?}");
        assert_eq!(cluster.two_states(memory), 2 * state);
        let copies = |bytes| cluster.check_copied_bytes(bytes).is_ok();
        assert!(copies(*REGISTRATION_WORK.start()) && !copies(clients / 2), "one entry fits beside the clients");
    }
}

#[test]
fn floods_of_all_kinds_stay_below_the_ceiling_and_leave_room_for_the_others() {
    let mut state = empty();
    [check("old", 3), session(SESSION)].into_iter().for_each(|command| must(&mut state, command));
    let mut state = with_quota(&state, 1);
    flood(&mut state, |number| check(&format!("_service_maintenance:{number}"), MAX_CHECK_OUTPUT));
    flood(&mut state, lock);
    let failed =
        Check { id: "old".into(), output: "timeout".into(), status: CheckStatus::Critical, ..Check::default() };
    must(&mut state, on_node(None, vec![failed]));
    let stored = &state.catalog.check("n", "old").unwrap().check;
    assert_eq!((stored.status, stored.output.as_str()), (CheckStatus::Critical, "tim"));
    flood(&mut state, policy);
    must(&mut state, session(Uuid::max()));
    assert!(state.stored_bytes() > MIN_RESERVE / 2);

    must(&mut state, Command::KvDeleteTree { prefix: "".into() });
    must(&mut state, lock(0));
}

#[test]
fn no_command_adds_to_a_state_at_its_ceiling_and_each_that_adds_says_so() {
    let mut state = with_quota(&empty(), 0);
    (0..MIN_RESERVE / (128 * KIB) as u64).for_each(|number| must(&mut state, policy(number.into())));
    let retained = |state: &State| with_quota(state, 1).occupancy().unwrap().retained;
    for (_, command) in commands("mark-own") {
        let command = super::lifecycle::with_current_fence(&state, command);
        let (before, mut full) = (retained(&state), with_quota(&state, 1));
        let _ = apply(&mut full, command.clone());
        let (is_exempt, may_grow) = (!state.meets_ceiling(&command), state.may_grow(&command));
        assert!(retained(&full) <= before || is_exempt, "{command:?}");
        must(&mut state, command.clone());
        assert!(retained(&state) <= before + 2 * KIB as u64 || may_grow, "{command:?}");
    }
}

#[test]
fn the_histories_yield_to_the_data_and_to_a_restore() {
    let value = Bytes::from(vec![7; MIB]);
    let write = |state: &mut State, key: &str| {
        let flags = state.revision();
        must(state, Command::KvSet { key: key.into(), value: value.clone(), flags, cas: None });
    };
    let mut state = with_quota(&empty(), 20 * MIB as u64);
    (0..64).for_each(|_| write(&mut state, "k"));
    let before = state.kv.history.bytes();
    (0..18).for_each(|number| write(&mut state, &number.to_string()));
    let occupancy = state.occupancy().unwrap();
    assert!(state.kv.history.bytes() < before && state.footprint() <= occupancy.ceiling);
    assert!(load(rows(&state)).unwrap() == state);

    let mut small = with_memory(state.clone(), MIN_SERVER_MEMORY / 4);
    write(&mut small, "k");
    assert!(small.footprint() <= MemoryPlan::of(MIN_SERVER_MEMORY / 4).state - MIN_RESERVE, "the reserve stays free");

    let beside = state.two_states(MIN_SERVER_MEMORY) - state.restore_capacity(Some(MIN_SERVER_MEMORY));
    assert!(occupancy.evictable > 50 * MIB as u64 && beside < 40 * MIB as u64, "{beside}");
}

#[test]
fn a_write_that_multiplies_tags_by_checks_is_refused_before_it_copies_them() {
    let service = Service { id: "s".into(), name: "s".into(), tags: vec!["t".repeat(250 * KIB)], ..Service::default() };
    let check = |number: usize| Check { id: number.to_string(), service_id: "s".into(), ..Check::default() };
    let verb = CatalogVerb::Set;
    let set_service = TxnOperation::Service { node: "n".into(), service: service.clone(), verb };
    let set_checks = (0..127).map(|number| TxnOperation::Check { node: "n".into(), check: check(number), verb });
    let mut state = with_memory(empty(), MIN_SERVER_MEMORY);
    must(&mut state, on_node(None, Vec::new()));
    for command in [
        on_node(Some(service.clone()), (0..200).map(check).collect()),
        Command::Txn([set_service].into_iter().chain(set_checks).collect()),
    ] {
        let (entry, memory) = (entry(command), Measurement::start());
        let reply = state.apply(1, &entry, &mut Vec::new()).reply;
        assert_eq!(reply, Err(Refusal::CopiesTooMuch { limit: 32 << 20 }));
        assert!(memory.peak() < 64 * KIB, "{}", memory.peak());
    }
    must(&mut state, on_node(Some(service), (0..20).map(check).collect()));
}

#[test]
fn the_upgrade_changes_no_quota_and_a_cluster_above_the_ceiling_keeps_its_sessions() {
    let mut old = State::default();
    old.upgrade(10, true);
    must(&mut old, on_node(None, Vec::new()));
    for number in 0..MIN_RESERVE / MIB as u64 {
        old.kv.load(number.to_string().as_str().into(), KvRow { value: vec![7; MIB].into(), ..KvRow::default() });
    }
    for quota in [old.stored_bytes() + 1, 1] {
        let mut state = with_quota(&old, quota);
        state.upgrade(11, false);
        assert_eq!(state.storage_quota(), Some(quota));
        assert_eq!(apply(&mut state, set("k", "v")).is_ok(), quota > 1);
        must(&mut state, session(SESSION));
    }
}

#[test]
fn checks_of_a_node_touch_each_of_its_instances_once() {
    let mut state = empty();
    for number in 0..50 {
        let service = Service { id: number.to_string(), name: "s".into(), ..Service::default() };
        must(&mut state, on_node(Some(service), Vec::new()));
    }
    let checks = Vec::from_iter((0..50).map(|number| Check { id: number.to_string(), ..Check::default() }));
    let delete =
        |check: &Check| TxnOperation::Check { node: "n".into(), check: check.clone(), verb: CatalogVerb::Delete };
    for command in [on_node(None, checks.clone()), Command::Txn(checks.iter().map(delete).collect())] {
        let mut touched = Vec::new();
        state.apply(1, &entry(command), &mut touched).reply.unwrap();
        assert_eq!(touched.iter().filter(|change| change.subject == WatchSubject::Service).count(), 50);
    }
}

#[test]
fn the_quota_counts_the_name_that_each_tag_copies() {
    let tags = Vec::from_iter((0..2_000).map(|number| number.to_string()));
    let service = Service { id: "s".into(), name: "s".repeat(500), tags, ..Service::default() };
    let (mut state, command) = (empty(), on_node(Some(service), Vec::new()));
    let (before, memory) = (state.stored_bytes(), Measurement::start());
    must(&mut state, command.clone());
    assert!(memory.retained() as u64 <= state.stored_bytes() * 11 / 10, "{}", memory.retained());
    assert_eq!(load(rows(&state)).unwrap().stored_bytes(), state.stored_bytes());
    must(&mut state, Command::Deregister { node: "n".into(), service: None, check: None });
    assert_eq!(state.stored_bytes(), before);
}
