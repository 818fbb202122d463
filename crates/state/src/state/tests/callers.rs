//! A write depends only on its own token and on the rules of its own keys, and its request id on its own request.

use super::*;
use crate::codec;
use crate::limits::MAX_REVOCATIONS;
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclGrants, AclPolicy, AclRole, AclToken};
use crate::state::folder::{FolderChange, FolderCommit, FolderRule, KeyEdit};

const TOKEN: Uuid = Uuid::from_u128(10);
const POLICY: Uuid = Uuid::from_u128(11);
const ROLE: Uuid = Uuid::from_u128(12);
const POLICY_OF_ROLE: Uuid = Uuid::from_u128(13);
/// A token, a policy and a role that have nothing to do with [`TOKEN`].
const OTHER: Uuid = Uuid::from_u128(20);
const CALLER: EntryCaller = EntryCaller { token: Some(TOKEN), fingerprint: Some(1) };

fn acl(change: AclChange) -> Command {
    Command::Acl(change.into())
}

fn policy(id: Uuid, new: bool) -> Command {
    acl(AclChange::SetPolicy { id, new, policy: AclPolicy { name: id.to_string(), ..AclPolicy::default() } })
}

fn role(id: Uuid, new: bool, policies: &[Uuid]) -> Command {
    let grants = AclGrants { policies: policies.into(), ..AclGrants::default() };
    acl(AclChange::SetRole { id, new, role: AclRole { name: id.to_string(), grants, ..AclRole::default() } })
}

fn token(accessor: Uuid, new: bool, grants: AclGrants) -> Command {
    let token = AclToken { secret: Secret(format!("of {accessor}")), grants, ..AclToken::default() };
    acl(AclChange::SetToken { accessor, new, token, life: None })
}

fn rule(prefix: &str, exists: bool) -> Command {
    FolderChange::SetRule { prefix: prefix.into(), rule: exists.then(FolderRule::default) }.into()
}

fn apply_all(state: &mut State, commands: impl IntoIterator<Item = Command>) {
    for command in commands {
        state.apply(1, &entry(command), &mut Vec::new()).reply.unwrap();
    }
}

fn cluster(version: u8) -> State {
    let mut state = State::default();
    state.upgrade(version, true);
    apply_all(&mut state, [POLICY, POLICY_OF_ROLE, OTHER].map(|id| policy(id, true)));
    apply_all(&mut state, [role(ROLE, true, &[POLICY_OF_ROLE]), role(OTHER, true, &[POLICY])]);
    let grants = AclGrants { policies: vec![POLICY], roles: vec![ROLE], ..AclGrants::default() };
    apply_all(&mut state, [TOKEN, OTHER].map(|id| token(id, true, grants.clone())));
    state
}

/// Whether a write of [`TOKEN`] is refused if these commands overtake it.
fn is_outdated(mut state: State, write: Command, overtaking: impl IntoIterator<Item = Command>) -> bool {
    let write = CommandEntry {
        permissions_index: Some(state.index_of(WatchSubject::Revoked)),
        caller: Some(CALLER),
        ..entry(write)
    };
    apply_all(&mut state, overtaking);
    load(rows(&state)).unwrap().apply(1, &write, &mut Vec::new()).reply == Ok(CommandReply::PermissionsChanged)
}

#[test]
fn a_revocation_refuses_only_the_writes_that_it_concerns() {
    let unrelated =
        [acl(AclChange::DropToken(OTHER)), policy(OTHER, false), acl(AclChange::DropRole(OTHER)), rule("b/", true)];
    assert!(!is_outdated(cluster(STATE_FORMAT), set("a/k", ""), unrelated.clone()));
    for own in [
        acl(AclChange::DropToken(TOKEN)),
        token(TOKEN, false, AclGrants::default()),
        policy(POLICY, false),
        acl(AclChange::DropPolicy(POLICY)),
        role(ROLE, false, &[]),
        acl(AclChange::DropRole(ROLE)),
        policy(POLICY_OF_ROLE, false),
        acl(AclChange::DropPolicy(POLICY_OF_ROLE)),
        rule("a/", true),
        rule("", true),
        Command::Cluster(ClusterChange::RaiseAcl(AclMode::Deny)),
        Command::Restore { id: OTHER, stage: restore::RestoreStage::Again },
    ] {
        for position in [0, 2, 4] {
            let mut overtaking = unrelated.to_vec();
            overtaking.insert(position, own.clone());
            assert!(is_outdated(cluster(STATE_FORMAT), set("a/k", ""), overtaking), "{own:?} at {position}");
        }
    }
}

#[test]
fn a_rule_concerns_the_commands_that_can_change_its_keys_also_after_it_is_removed() {
    let tree = |prefix: &str| Command::KvDeleteTree { prefix: prefix.into() };
    let publish = |prefix: &str| FolderChange::Publish { prefix: prefix.into(), name: "d".into(), revision: 1 }.into();
    let concerned = [set("a/b/k", ""), tree("a/"), tree("a/b/c/"), publish("a/"), publish("a/b/c/")];
    let others = [set("a/", ""), tree("a/c/"), publish("b/"), register("a/b/"), rule("a/b/", true)];
    for (commands, expected) in [(concerned, true), (others, false)] {
        for command in commands {
            for write in [command.clone().annotated(Default::default(), None).unwrap(), command.clone()] {
                let overtaking = [rule("a/b/", true), rule("a/b/", false)];
                assert_eq!(is_outdated(cluster(STATE_FORMAT), write, overtaking), expected, "{command:?}");
            }
        }
    }
}

#[test]
fn a_revocation_that_is_not_remembered_concerns_everybody() {
    let unrelated = |count| vec![policy(OTHER, false); count];
    assert!(!is_outdated(cluster(STATE_FORMAT), set("k", ""), unrelated(MAX_REVOCATIONS)));
    assert!(is_outdated(cluster(STATE_FORMAT), set("k", ""), unrelated(MAX_REVOCATIONS + 1)));
    let upgrade = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: false });
    assert!(is_outdated(cluster(9), set("k", ""), [policy(POLICY, false), upgrade, policy(OTHER, false)]));
}

#[test]
fn a_rule_drops_only_the_uploads_with_its_keys() {
    for (version, prefix, is_lost) in [(STATE_FORMAT, "b/", false), (STATE_FORMAT, "a/", true), (9, "b/", true)] {
        let mut state = cluster(version);
        let edits = vec![KeyEdit { key: "a/k".into(), value: None }];
        apply_all(&mut state, [FolderChange::Stage { upload: OTHER, part: 0, edits }.into(), rule(prefix, true)]);
        let commit =
            FolderCommit { prefix: "".into(), base: None, upload: Some((OTHER, 1)), edits: Vec::new(), draft: None };
        let reply = state.apply(1, &entry(FolderChange::Commit(commit).into()), &mut Vec::new()).reply;
        assert_eq!(reply.err(), is_lost.then_some(Refusal::UploadLost), "{version} {prefix}");
    }
}

#[test]
fn a_request_id_belongs_to_one_request_and_one_token() {
    let request = Some(RequestId { incarnation: OTHER, born: 0, sequence: 1, acknowledged_below: 1 });
    let mut state = cluster(STATE_FORMAT);
    let first = state.apply(1, &CommandEntry { request, caller: Some(CALLER), ..entry(set("a", "")) }, &mut Vec::new());
    let mut state = load(rows(&state)).unwrap();
    for (caller, reply) in [
        (Some(EntryCaller { fingerprint: Some(2), ..CALLER }), Err(Refusal::RequestIdReused)),
        (Some(EntryCaller { token: Some(OTHER), ..CALLER }), Err(Refusal::RequestIdOfAnotherToken)),
        (Some(EntryCaller { token: None, ..CALLER }), first.reply.clone()),
        (Some(CALLER), first.reply.clone()),
        (None, first.reply.clone()),
    ] {
        let second = state.apply(1, &CommandEntry { request, caller, ..entry(set("b", "")) }, &mut Vec::new());
        assert_eq!(second, CommandResponse { revision: first.revision, reply }, "{caller:?}");
    }
    assert!(state.kv().get(b"b").is_none());
}

#[test]
fn a_guard_follows_the_bytes_of_its_entry() {
    let plain = codec::encode(&entry(set("a", "1"))).unwrap();
    let pinned = "0101100000000000000000000000000000000a0101";
    for (caller, version, tail) in [(None, 4, ""), (Some(CALLER), 10, pinned)] {
        let guarded = CommandEntry { caller, ..entry(set("a", "1")) };
        let bytes = codec::encode(&guarded).unwrap();
        assert_eq!((bytes[0], codec::hex(&bytes[5..])), (version, codec::hex(&plain[5..]) + tail));
        assert_eq!(codec::decode(&bytes), Ok(guarded));
    }
}

#[test]
fn a_revocation_and_the_refusals_of_an_id_have_pinned_bytes() {
    let mut state = cluster(STATE_FORMAT);
    apply_all(&mut state, [rule("a", true)]);
    let row = state.revocations.stored_after(None).next().unwrap();
    assert_eq!(codec::hex(&row.key), "00000000000000090000000000000000");
    assert_eq!(&row.row.unwrap()[5..], b"\x00\x06rule:a");
    for (refusal, code) in [(Refusal::RequestIdReused, 142), (Refusal::RequestIdOfAnotherToken, 143)] {
        let bytes = codec::encode(&CommandResponse { revision: 1, reply: Err(refusal) }.encode()).unwrap();
        assert_eq!(bytes.last(), Some(&code));
    }
}
