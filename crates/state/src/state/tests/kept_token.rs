//! A restore that keeps a token keeps its permissions, and changes those of no other token.

use std::collections::BTreeSet;
use std::time::Duration;

use super::lifecycle::{empty, must, run};
use super::*;
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclGrants, AclPolicy, AclRole, AclToken};
use crate::state::restore::{BackupParts, RestorePlan, RestoreStage};

const RESTORE: Uuid = Uuid::max();
const ADMIN: Uuid = Uuid::from_u128(100);
const OTHER: Uuid = Uuid::from_u128(101);
const SHARED: Uuid = Uuid::from_u128(102);
const LATER: Uuid = Uuid::from_u128(103);
const TEAM: Uuid = Uuid::from_u128(104);
const DROPPED: Uuid = Uuid::from_u128(105);

fn change(state: &mut State, change: AclChange) {
    must(state, Command::Acl(change.into()));
}

fn policy(state: &mut State, id: Uuid, name: &str, rules: &str) {
    let policy = AclPolicy { name: name.into(), rules: rules.into(), ..AclPolicy::default() };
    let new = state.acl().policy(id).is_none();
    change(state, AclChange::SetPolicy { id, new, policy });
}

fn token(state: &mut State, accessor: Uuid, secret: &str, policies: &[Uuid]) {
    let grants = AclGrants { policies: policies.into(), roles: vec![TEAM], ..AclGrants::default() };
    let token = AclToken { secret: Secret(secret.into()), grants, ..AclToken::default() };
    change(state, AclChange::SetToken { accessor, new: true, token, life: Some(Duration::from_secs(3600)) });
}

fn with_a_team() -> State {
    let mut state = empty();
    policy(&mut state, SHARED, "shared", "old");
    let grants = AclGrants { policies: vec![SHARED], ..AclGrants::default() };
    let role = AclRole { name: "team".into(), grants, ..AclRole::default() };
    change(&mut state, AclChange::SetRole { id: TEAM, new: true, role });
    token(&mut state, OTHER, "other", &[]);
    state
}

fn keep(restore: Uuid) -> Command {
    Command::Cluster(ClusterChange::KeepToken { restore, accessor: ADMIN })
}

fn step(stage: RestoreStage) -> Command {
    Command::Restore { id: RESTORE, stage }
}

fn stage(state: &mut State, backup: &State) {
    must(state, step(RestoreStage::Begin { foreign: false }));
    must(state, Command::Cluster(ClusterChange::PlanRestore(RestorePlan::new(RESTORE, backup, 9))));
    must(state, keep(RESTORE));
    must(state, step(RestoreStage::Part { number: 0, rows: BackupParts::new(backup.clone()).next().unwrap() }));
    must(state, step(RestoreStage::Seal { parts: 1 }));
}

fn restore(state: &mut State, backup: &State) {
    stage(state, backup);
    must(state, step(RestoreStage::Switch));
}

fn rules_of(state: &State, accessor: Uuid) -> BTreeSet<&str> {
    let policies = state.acl().sources_of(accessor).into_iter().filter_map(|id| state.acl().policy(id));
    policies.map(|row| &*row.policy.rules).collect()
}

#[test]
fn it_gets_copies_of_the_policies_and_roles_that_differ() {
    let mut state = with_a_team();
    policy(&mut state, DROPPED, "reused", "dropped");
    let backup = state.backup();
    policy(&mut state, SHARED, "shared", "new");
    policy(&mut state, DROPPED, "renamed", "dropped");
    policy(&mut state, LATER, "reused", "later");
    token(&mut state, ADMIN, "admin", &[SHARED, LATER, DROPPED]);
    change(&mut state, AclChange::DropPolicy(DROPPED));
    let until = state.acl().token(ADMIN).unwrap().until;
    for _ in 0..2 {
        restore(&mut state, &backup);
        assert_eq!(rules_of(&state, ADMIN), ["later", "new"].into());
        assert_eq!(rules_of(&state, OTHER), ["old"].into());
        let acl = state.acl();
        let named = (acl.policy_named("shared"), acl.policy_named("reused"), acl.role_named("team"));
        assert_eq!(named, (Some(SHARED), Some(DROPPED), Some(TEAM)));
        assert_eq!((acl.all_policies().count(), acl.all_roles().count()), (4, 2));
        assert_eq!(acl.token(ADMIN).unwrap().until, until);
    }
}

#[test]
fn it_shares_what_is_equal_and_replaces_a_token_with_its_secret() {
    let (mut state, mut saved) = (with_a_team(), with_a_team());
    token(&mut saved, LATER, "admin", &[]);
    token(&mut state, ADMIN, "admin", &[SHARED]);
    restore(&mut state, &saved.backup());
    let acl = state.acl();
    assert_eq!(acl.sources_of(ADMIN), [ADMIN, SHARED, TEAM].into());
    assert_eq!((acl.by_secret("admin").unwrap().0, acl.token(LATER)), (ADMIN, None));
}

#[test]
fn a_token_that_is_deleted_during_the_restore_stays_deleted() {
    let mut state = with_a_team();
    let backup = state.backup();
    token(&mut state, ADMIN, "admin", &[]);
    stage(&mut state, &backup);
    change(&mut state, AclChange::DropToken(ADMIN));
    must(&mut state, step(RestoreStage::Switch));
    assert_eq!(state.acl().token(ADMIN), None);
}

#[test]
fn the_command_belongs_to_one_restore_and_keeps_its_format() {
    let mut state = with_a_team();
    assert_eq!(run(&mut state, keep(RESTORE)), Ok(CommandReply::Done(false)));
    let backup = state.backup();
    stage(&mut state, &backup);
    assert_eq!(run(&mut state, keep(Uuid::nil())), Ok(CommandReply::Done(false)));
    let encoded = crate::codec::hex(&table::encode(&entry(keep(RESTORE))));
    assert_eq!(&encoded[10..], format!("0000190710{}10{}00", RESTORE.simple(), ADMIN.simple()));
}
