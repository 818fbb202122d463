//! A restore with a plan gives the same state as one without, with less memory and a short last entry.

use bytes::Bytes;
use quorate_testkit::memory::Measurement;

use super::lifecycle::{commands, empty, filled, must, run};
use super::*;
use crate::limits::{KIB, MIB};
use crate::state::restore::{BackupParts, RestorePlan, RestoreStage};

const ID: Uuid = Uuid::max();
const HEADROOM: u64 = 500;

fn step(stage: RestoreStage) -> Command {
    Command::Restore { id: ID, stage }
}

/// All commands before the switch.
fn steps(backup: &State, parts: Vec<Bytes>, foreign: bool) -> Vec<Command> {
    let plan = Command::Cluster(ClusterChange::PlanRestore(RestorePlan::new(ID, backup, HEADROOM)));
    let seal = step(RestoreStage::Seal { parts: parts.len() as u32 });
    let parts = (0..).zip(parts).map(|(number, rows)| step(RestoreStage::Part { number, rows }));
    [step(RestoreStage::Begin { foreign }), plan].into_iter().chain(parts).chain([seal]).collect()
}

fn last_to_first(backup: &State) -> Vec<Bytes> {
    let mut parts = Vec::from_iter(BackupParts::new(backup.clone()));
    parts.reverse();
    parts
}

/// Has rows in every table, current and outdated drafts, and several parts.
fn mixed_backup() -> State {
    let mut state = filled("mark-bak");
    commands("mark-old").into_iter().for_each(|(_, command)| drop(run(&mut state, command)));
    must(&mut state, set("mark-old/ruled/key", "newer than its drafts"));
    for key in ["z/1", "z/2"] {
        must(&mut state, set(key, &"v".repeat(600 * KIB)));
    }
    state.backup()
}

fn small_keys() -> State {
    let mut state = empty();
    for number in 0..10_000 {
        state.kv.load(format!("k/{number}").as_str().into(), KvRow { value: vec![7; 200].into(), ..KvRow::default() });
    }
    state
}

fn first_refusal(state: &mut State, commands: Vec<Command>) -> Option<Refusal> {
    let mut commands = commands.into_iter().chain([step(RestoreStage::Switch)]);
    commands.find_map(|command| state.apply(1, &entry(command), &mut Vec::new()).reply.err())
}

#[test]
fn the_result_is_that_of_a_restore_without_a_plan_also_if_writes_overtake_it() {
    let backup = mixed_backup();
    for (foreign, writes) in [(false, 3), (true, 3), (false, HEADROOM + 1)] {
        let mut commands = steps(&backup, last_to_first(&backup), foreign);
        let restored = |commands: &[Command], writes| {
            let mut state = filled("mark-own");
            commands.iter().for_each(|command| must(&mut state, command.clone()));
            state.revision += writes;
            must(&mut state, step(RestoreStage::Switch));
            state
        };
        let planned = restored(&commands, writes);
        // An entry that changes nothing replaces the plan. The seal takes one revision of the headroom.
        commands[1] = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: false });
        let unplanned = restored(&commands, writes.max(HEADROOM - 1));
        let mut different = Vec::new();
        planned.changes_since(&unplanned, &mut |row| different.push(row.kind()));
        assert_eq!((planned.epoch(), different), (unplanned.epoch(), vec!["Index"]), "{foreign} {writes}");
        assert!(planned == unplanned, "{foreign} {writes}");
    }
}

#[test]
fn checkpoints_and_snapshots_work_after_every_step() {
    let backup = mixed_backup();
    let mut state = empty();
    let mut disk = BTreeMap::new();
    for command in steps(&backup, last_to_first(&backup), false).into_iter().chain([step(RestoreStage::Switch)]) {
        let older = state.clone();
        must(&mut state, command);
        let mut changes = Vec::new();
        state.changes_since(&older, &mut |row| changes.push(((row.table, row.key.clone()), row)));
        assert!(changes.is_sorted_by_key(|(key, _)| key));
        disk.extend(changes);
        disk.retain(|_, row| row.row.is_some());

        let next = |row: &StoredRow| state.rows_after(Some((row.table, &row.key))).next();
        assert!(std::iter::successors(state.rows_after(None).next(), next).eq(disk.values().cloned()));
        let restarted = load(disk.values().cloned()).unwrap();
        assert!(restarted == state);
        state = restarted;
    }
    assert_eq!(state.kv.len(), backup.kv.len());
}

#[test]
fn the_backup_is_in_memory_once_and_the_switch_copies_no_key() {
    let backup = small_keys();
    let commands = steps(&backup, last_to_first(&backup), false);
    let mut state = empty();
    let staging = Measurement::start();
    commands.iter().for_each(|command| must(&mut state, command.clone()));
    assert!(staging.retained() as u64 <= backup.footprint());
    assert!(state.staging.bytes < 200, "only the header is left of the parts");

    must(&mut state, set("bystander", "v"));
    let switch = Measurement::start();
    must(&mut state, step(RestoreStage::Switch));
    assert!(switch.peak() < 64 * KIB, "{}", switch.peak());
    assert_eq!(state.kv.prefix(b"").filter(|(_, row)| row.modify_index == state.epoch()).count(), 10_000);
}

#[test]
fn the_switch_copies_no_policy_and_no_lease() {
    let mut backup = empty();
    for number in 1..=1_000 {
        let policy = acl::AclPolicy { name: format!("p{number}"), description: "d".repeat(KIB), ..Default::default() };
        must(
            &mut backup,
            Command::Acl(acl::AclChange::SetPolicy { id: Uuid::from_u128(100 + number), new: true, policy }.into()),
        );
        must(&mut backup, Command::Etcd(etcd::EtcdChange::Grant { lease: number as i64, ttl: 60 }.into()));
    }
    let token = acl::AclToken { secret: crate::secret::Secret("secret".into()), ..Default::default() };
    must(&mut backup, Command::Acl(acl::AclChange::SetToken { accessor: ID, new: true, token, life: None }.into()));
    let (mut state, backup) = (backup.clone(), backup.backup());
    steps(&backup, last_to_first(&backup), false).into_iter().for_each(|command| must(&mut state, command));
    let (_published, switch) = (state.clone(), Measurement::start());
    must(&mut state, step(RestoreStage::Switch));
    assert!(switch.peak() < 64 * KIB, "{}", switch.peak());
    assert_eq!(state.acl().all_policies().filter(|(_, row)| row.modify_index == state.epoch()).count(), 1_000);
}

#[test]
fn a_backup_that_does_not_fit_beside_the_data_is_refused_and_dropped() {
    let backup = small_keys();
    for (mut state, fits) in [(empty(), true), (backup.clone(), false)] {
        must(&mut state, Command::Cluster(ClusterChange::ServerMemory(14 * MIB as u64)));
        let refusal = first_refusal(&mut state, steps(&backup, last_to_first(&backup), false));
        assert_eq!(matches!(refusal, Some(Refusal::BackupExceedsMemory { .. })), !fits, "{refusal:?}");
        assert_eq!(state.epoch() > 0, fits);
        assert!(state.staging == Default::default());
    }
}

#[test]
fn missing_damaged_and_misordered_parts_are_refused() {
    let backup = mixed_backup();
    let [last, first] = last_to_first(&backup).try_into().unwrap();
    let refusal = |parts| first_refusal(&mut empty(), steps(&backup, parts, false)).unwrap();
    assert!(matches!(refusal(vec![first.clone()]), Refusal::UnreadableBackup { .. }));
    assert!(matches!(refusal(vec![last.clone(), first.slice(1..)]), Refusal::UnreadableBackup { .. }));
    assert!(matches!(refusal(vec![first, last]), Refusal::BackupPartOutOfOrder { .. }));
}

#[test]
fn the_commands_the_rows_and_the_refusal_keep_their_format() {
    let mut state = empty();
    must(&mut state, step(RestoreStage::Begin { foreign: false }));
    let mut encoded = Vec::new();
    for change in [ClusterChange::PlanRestore(RestorePlan::new(ID, &state, 7)), ClusterChange::ServerMemory(9)] {
        must(&mut state, Command::Cluster(change));
        encoded.push(table::encode(&entry(Command::Cluster(change))));
    }
    encoded.extend(rows(&state).into_iter().skip(1).filter_map(|row| row.row));
    let refused = CommandResponse { revision: 1, reply: Err(Refusal::BackupExceedsMemory { capacity: 5 }) };
    encoded.push(table::encode(&refused.encode()));
    assert_eq!(
        Vec::from_iter(encoded.iter().map(|bytes| crate::codec::hex(bytes))),
        [
            "04488e2e760000190610ffffffffffffffffffffffffffffffff02000700",
            "0474ba9269000019050900",
            "0a68677a760a0000",
            "0a1241d8d8010901",
            "0a16008972010109010fbd095b0002bf05"
        ]
    );
}
