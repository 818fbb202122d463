//! What a restore does to semaphores, fences, tokens and access control.

use std::time::Duration;

use super::*;
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclExtension, AclExtensionOwner, AclToken, TemplatedPolicy};
use crate::state::restore::RestoreStage;

const NOW: u64 = 1_800_000_000_000;

fn run_at(state: &mut State, seconds: u64, command: Command) -> Result<CommandReply, Refusal> {
    state.apply(1, &CommandEntry { time: LogTime(seconds * 1000), ..entry(command) }, &mut Vec::new()).reply
}

fn cluster(version: u8) -> State {
    let mut state = State::default();
    state.upgrade(version, true);
    run_at(&mut state, 0, register("n")).unwrap();
    state
}

fn restore(mut state: State, backup: &State, time: u64) -> State {
    let (id, mut parts) = (Uuid::max(), Vec::new());
    backup.backup().pack(&mut |part| parts.push(part));
    // Format 8 refuses this.
    let _ = run_at(&mut state, 0, Command::Cluster(ClusterChange::PrepareRestore { id, time, cluster: None }));
    let part = RestoreStage::Part { number: 0, rows: parts.remove(0) };
    for stage in [RestoreStage::Begin { foreign: true }, part, RestoreStage::Seal { parts: 1 }, RestoreStage::Switch] {
        assert_eq!(run_at(&mut state, 0, Command::Restore { id, stage }), Ok(CommandReply::Done(true)));
    }
    state
}

/// Creates a session that lives for 20 s, and locks its own key as Consul's clients do.
fn contend(state: &mut State, number: u128) -> Uuid {
    let (id, session) =
        (Uuid::from_u128(number), Session { node: "n".into(), ttl: Duration::from_secs(10), ..Session::default() });
    run_at(state, 0, Command::SessionCreate { id, session }).unwrap();
    let (key, flags) = (format!("pool/{id}").as_str().into(), 0xe0f6_9a2b_aa41_4de0);
    let reply = run_at(state, 0, Command::KvAcquire { key, value: "".into(), flags, session: id });
    assert!(matches!(reply, Ok(CommandReply::Granted { .. })), "{reply:?}");
    id
}

fn list(state: &mut State, seconds: u64, holders: &[Uuid]) -> bool {
    let cas = Some(state.kv().get(b"pool/.lock").map_or(0, |row| row.modify_index));
    let value = serde_json::json!({"Limit": 2, "Holders": holders}).to_string().into();
    run_at(state, seconds, Command::KvSet { key: "pool/.lock".into(), value, flags: 0, cas })
        == Ok(CommandReply::Done(true))
}

#[test]
fn a_restore_delays_the_slots_of_a_semaphore_that_the_cluster_or_the_backup_knows() {
    let [held, held_12] = [STATE_FORMAT, 12].map(|version| {
        let mut state = cluster(version);
        let old = contend(&mut state, 1);
        assert!(list(&mut state, 0, &[old]));
        state
    });
    let free = cluster(STATE_FORMAT);
    let mut current = restore(held.clone(), &free, NOW);
    run_at(&mut current, 0, delay_all(0)).unwrap();
    for (mut state, end) in
        [(current, 20), (restore(free.clone(), &held, NOW), 60), (restore(cluster(12), &held_12, NOW), 20)]
    {
        let new = contend(&mut state, 2);
        assert!(!list(&mut state, 0, &[Uuid::from_u128(3)]), "a waiter whose session the restore has ended");
        assert_eq!([end - 1, end].map(|seconds| list(&mut state, seconds, &[new])), [false, true]);
    }
}

fn delay_all(seconds: u64) -> Command {
    let lock_delay = Some(Duration::from_secs(seconds));
    Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay, quota: None })
}

#[test]
fn from_version_13_another_clusters_backup_delays_all_locks_for_as_long_as_its_sessions_live() {
    let mut backup = cluster(12);
    let delays = |backup: &State| [12, 13].map(|version| restore(cluster(version), backup, NOW).lock_delay().as_secs());
    assert_eq!(delays(&backup), [0, 60]);
    let session = Session { node: "n".into(), ttl: Duration::from_secs(300), ..Session::default() };
    run_at(&mut backup, 0, Command::SessionCreate { id: Uuid::max(), session }).unwrap();
    assert_eq!(delays(&backup), [0, 600]);
}

#[test]
fn only_the_first_restore_keeps_a_chosen_delay() {
    let mut backup = cluster(STATE_FORMAT);
    let holder = contend(&mut backup, 1);
    assert!(list(&mut backup, 0, &[holder]));
    let choose = |seconds| Command::Cluster(ClusterChange::ChooseLockDelay(Duration::from_secs(seconds)));
    let delay_after = |mut state: State, command: Command| {
        run_at(&mut state, 0, command).unwrap();
        restore(state, &backup, NOW).lock_delay().as_secs()
    };
    assert_eq!([0, 5, 600].map(|seconds| delay_after(cluster(STATE_FORMAT), choose(seconds))), [0, 5, 600]);
    assert_eq!([0, 5, 600].map(|seconds| delay_after(cluster(STATE_FORMAT), delay_all(seconds))), [60, 60, 600]);

    let mut chosen = cluster(STATE_FORMAT);
    run_at(&mut chosen, 0, choose(0)).unwrap();
    assert_eq!(restore(cluster(STATE_FORMAT), &chosen, NOW).lock_delay().as_secs(), 60, "the choice of a backup");
    let mut rebuilt = restore(chosen, &backup, NOW);
    assert_eq!(restore(rebuilt.clone(), &backup, NOW).lock_delay().as_secs(), 60);
    assert_eq!(delay_after(rebuilt.clone(), choose(0)), 60, "a choice that the first restore has overtaken");
    let new = contend(&mut rebuilt, 2);
    assert!(list(&mut rebuilt, 0, &[new]), "the choice also frees what was held in the backup");
}

#[test]
fn servers_of_version_8_get_the_same_state_so_no_semaphore_is_delayed() {
    let mut state = cluster(8);
    contend(&mut state, 1);
    let mut state = restore(state.clone(), &state, NOW);
    let new = contend(&mut state, 2);
    assert!(list(&mut state, 0, &[new]));
    assert!(rows(&state).iter().all(|row| row.table < table::id::CLUSTER_METADATA));
}

#[test]
fn while_all_locks_are_delayed_a_holder_can_leave_and_nobody_enters() {
    let mut state = cluster(STATE_FORMAT);
    let holders = [1, 2].map(|number| contend(&mut state, number));
    assert!(list(&mut state, 0, &holders));
    let lock_delay = Some(Duration::from_secs(60));
    run_at(
        &mut state,
        0,
        Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay, quota: Some(1) }),
    )
    .unwrap();
    let new = contend(&mut state, 3);
    assert!(list(&mut state, 1, &holders[..1]));
    assert_eq!(
        [59, 60].map(|seconds| list(&mut state, seconds, &[holders[0], new])),
        [false, true],
        "also at the quota"
    );
}

#[test]
fn at_the_quota_a_key_is_no_semaphore_by_its_name_alone() {
    let mut state = cluster(STATE_FORMAT);
    let holder = contend(&mut state, 1);
    let full = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(1) };
    run_at(&mut state, 0, Command::Cluster(full)).unwrap();
    let write = Command::KvSet { key: "Cargo.lock".into(), value: holder.to_string().into(), flags: 0, cas: Some(0) };
    assert!(run_at(&mut state, 0, write).is_err());
    assert_eq!([&[][..], &[holder]].map(|holders| list(&mut state, 0, holders)), [false, true]);
}

#[test]
fn each_rebuild_from_one_backup_continues_above_the_one_before() {
    let backup = cluster(STATE_FORMAT);
    let [first, second] = [NOW, NOW + 1000].map(|time| restore(cluster(STATE_FORMAT), &backup, time));
    assert_eq!(second.revision() - first.revision(), 256_000);

    // Neither a repeated restore nor the way through another cluster gets ahead of a later rebuild.
    assert_eq!(restore(first, &backup, NOW + 1000).revision(), second.revision());
    let third = restore(cluster(STATE_FORMAT), &second, NOW + 2000);
    assert_eq!(third.revision() - second.revision(), 1 + 256_000);
    assert!(restore(cluster(STATE_FORMAT), &backup, NOW + 2001).revision() > third.revision());

    let with_old_clock = restore(cluster(STATE_FORMAT), &third, NOW);
    assert_eq!(with_old_clock.revision() - third.revision(), 1 + crate::limits::FOREIGN_JUMP);
}

#[test]
fn a_token_ends_by_the_clock_or_by_log_time() {
    let mut state = cluster(STATE_FORMAT);
    let token = AclToken { secret: Secret("s".into()), ends: Some(NOW + 60_000), ..AclToken::default() };
    let change = AclChange::SetToken { accessor: Uuid::max(), new: true, token, life: Some(Duration::from_secs(60)) };
    run_at(&mut state, 0, Command::Acl(change.into())).unwrap();
    let mut state = restore(cluster(STATE_FORMAT), &state, NOW);
    let expired = |state: &State, now| state.acl().token(Uuid::max()).unwrap().has_expired(state, || now);
    assert_eq!([NOW + 59_999, NOW + 60_000].map(|now| expired(&state, now)), [false, true]);
    run_at(&mut state, 60, set("k", "v")).unwrap();
    assert!(expired(&state, 0));
}

#[test]
fn a_token_that_is_deleted_or_expires_leaves_no_extension() {
    let (mut state, accessor) = (cluster(STATE_FORMAT), Uuid::max());
    let token = AclToken { secret: Secret("s".into()), ..AclToken::default() };
    let templates = vec![TemplatedPolicy { template: "builtin/dns".into(), ..TemplatedPolicy::default() }];
    let change = AclChange::SetToken { accessor, new: true, token, life: Some(Duration::from_secs(60)) };
    run_at(&mut state, 0, Command::Acl(change.extended(AclExtension { auth_method: None, templates }).into())).unwrap();
    let (mut deleted, mut expired) = (state.clone(), state.clone());
    run_at(&mut deleted, 0, Command::Acl(AclChange::DropToken(accessor).into())).unwrap();
    run_at(&mut expired, 60, Command::LockPass).unwrap();
    let is_extended = |state: State| state.acl().extension(AclExtensionOwner::Token(accessor)).is_some();
    assert_eq!([state, deleted, expired].map(is_extended), [true, false, false]);
}

#[test]
fn after_a_restore_only_a_cluster_that_never_had_a_first_token_gives_one() {
    let bootstrap = |state: &mut State, number: u128| {
        let token = AclToken { secret: Secret(number.to_string()), ..AclToken::default() };
        let change = AclChange::Bootstrap { accessor: Uuid::from_u128(number), token, reset: None };
        run_at(state, 0, Command::Acl(change.into())) == Ok(CommandReply::Done(true))
    };
    let (open, mut closed) = (cluster(STATE_FORMAT), cluster(STATE_FORMAT));
    assert!(bootstrap(&mut closed, 10));
    let pairs = [(&open, &open), (&open, &closed), (&closed, &open), (&closed, &closed)];
    let granted = pairs.map(|(current, backup)| bootstrap(&mut restore(current.clone(), backup, NOW), 11));
    assert_eq!(granted, [true, false, false, false]);
}

#[test]
fn only_an_operator_weakens_access_control() {
    let mut closed = cluster(STATE_FORMAT);
    for mode in [AclMode::Deny, AclMode::Allow] {
        run_at(&mut closed, 0, Command::Cluster(ClusterChange::RaiseAcl(mode))).unwrap();
    }
    let open = cluster(STATE_FORMAT);
    for mut state in [closed.clone(), restore(closed.clone(), &open, NOW), restore(open.clone(), &closed, NOW)] {
        assert_eq!(state.acl_mode(), AclMode::Deny);
        run_at(&mut state, 0, Command::Cluster(ClusterChange::LowerAcl(AclMode::Off))).unwrap();
        assert_eq!(state.acl_mode(), AclMode::Off);
    }
}
