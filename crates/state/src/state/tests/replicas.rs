//! Replicas: a copy follows random commands of its source, takes only batches in their order, and is read-only.

use proptest::prelude::*;

use super::folder::upgraded;
use super::model::{self, Draw};
use super::*;
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclExtension, AclExtensionOwner, AclPolicy, AclRole, AclToken, TemplatedPolicy};
use crate::state::replica::{
    ReplicaChange, ReplicaPosition, ReplicaSource, ReplicaUpdate, ReplicatedDataset, StagedReplicaBatch,
};
use crate::state::restore::RestoreStage;
use crate::state::txn::{KvVerb, TxnOperation};

fn apply(state: &mut State, command: Command) -> Result<CommandReply, Refusal> {
    state.apply(model::TERM, &entry(command), &mut Vec::new()).reply
}

fn change(state: &mut State, dataset: &ReplicatedDataset, change: ReplicaChange) -> Result<CommandReply, Refusal> {
    apply(state, Command::Replica { dataset: dataset.clone(), change: change.into() })
}

fn start(hashed: bool, overwrite: bool) -> ReplicaChange {
    ReplicaChange::Start { source: ReplicaSource { datacenter: "dc1".into(), hashed }, overwrite }
}

fn started(dataset: &ReplicatedDataset, hashed: bool) -> State {
    let mut state = State::default();
    assert_eq!(change(&mut state, dataset, start(hashed, false)), Ok(CommandReply::Done(true)));
    state
}

fn batch(
    state: &State,
    dataset: &ReplicatedDataset,
    staged: Option<StagedReplicaBatch>,
    updates: Vec<ReplicaUpdate>,
) -> ReplicaChange {
    let after = state.replicas().get(dataset).unwrap().cursor;
    let position =
        ReplicaPosition { cluster: Uuid::nil(), index: after.position.map_or(1, |position| position.index + 1) };
    ReplicaChange::Apply { after, position, staged, updates }
}

fn follow(copy: &mut State, dataset: &ReplicatedDataset, updates: Vec<ReplicaUpdate>) {
    let batch = batch(copy, dataset, None, updates);
    assert_eq!(change(copy, dataset, batch), Ok(CommandReply::Done(true)));
}

fn put(key: &str) -> ReplicaUpdate {
    ReplicaUpdate::of_key(&key.into(), Some(&KvRow::default()))
}

/// Of three tokens and three roles, which compete for as many secrets and names.
fn acl_change() -> impl Strategy<Value = AclChange> {
    (0..7, 10..13u128, "[abc]", any::<[bool; 3]>()).prop_map(|(kind, id, name, [new, local, is_extended])| {
        let (id, template) =
            (Uuid::from_u128(id), TemplatedPolicy { template: "builtin/dns".into(), ..Default::default() });
        let change = match kind {
            0 => AclChange::DropToken(id),
            1 => AclChange::DropRole(id),
            2 | 3 => {
                let token = AclToken { secret: Secret(name), local, ..AclToken::default() };
                AclChange::SetToken { accessor: id, new, token, life: None }
            }
            _ => AclChange::SetRole { id, new, role: AclRole { name, ..AclRole::default() } },
        };
        change.extended(AclExtension { templates: Vec::from_iter(is_extended.then_some(template)), auth_method: None })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(39), ..Default::default() })]

    #[test]
    fn a_complete_copy_changes_only_what_differs(rounds in prop::collection::vec(prop::collection::vec(model::draw(), 0..20), 1..5)) {
        let dataset = ReplicatedDataset::Prefix("a".into());
        let (mut source, mut copy) = (State::default(), started(&dataset, false));
        for draws in rounds {
            draws.into_iter().for_each(|Draw { command, .. }| drop(apply(&mut source, command)));
            let whole = || source.records(&dataset).map(ReplicaUpdate::Put).collect();
            let updates = copy.updates_to(&dataset, whole());
            follow(&mut copy, &dataset, updates);
            prop_assert!(copy.records(&dataset).eq(source.records(&dataset)));
            prop_assert_eq!((copy.updates_to(&dataset, whole()), copy.kv().holds().count()), (Vec::new(), 0));
            prop_assert_eq!(load(rows(&copy)).unwrap().digest(), copy.digest());
        }
    }

    #[test]
    fn a_copy_of_rights_equals_its_source_whatever_a_batch_displaces(
        rounds in prop::collection::vec((prop::collection::vec((acl_change(), 0..4), 0..40), any::<bool>()), 1..12),
    ) {
        let (mut source, mut copy, dataset) = (upgraded(), upgraded(), ReplicatedDataset::Acl);
        change(&mut copy, &dataset, start(false, false)).unwrap();
        for (changes, is_complete) in rounds {
            let older = source.acl().clone();
            // The copy takes only those of local tokens.
            for (change, target) in changes {
                let _ = apply(if target == 0 { &mut copy } else { &mut source }, Command::Acl(change.into()));
            }
            let (whole, before) = (source.records(&dataset).map(ReplicaUpdate::Put).collect(), copy.acl().clone());
            let updates = if is_complete { copy.updates_to(&dataset, whole) } else { source.acl_updates(&older) };
            follow(&mut copy, &dataset, updates);
            prop_assert_eq!(Vec::from_iter(copy.records(&dataset)), Vec::from_iter(source.records(&dataset)));
            let acl = copy.acl();
            let tokens = acl.all_tokens().map(|(id, row)| (AclExtensionOwner::Token(id), row.modify_index));
            for (owner, index) in tokens.chain(acl.all_roles().map(|(id, row)| (AclExtensionOwner::Role(id), row.modify_index))) {
                prop_assert!(acl.extension(owner) == before.extension(owner) || index == copy.revision(), "{owner:?}");
            }
        }
    }
}

#[test]
fn a_staged_batch_appears_in_one_revision_and_only_once() {
    let dataset = ReplicatedDataset::Prefix("g/".into());
    let mut state = started(&dataset, false);
    let (old, new) = (Uuid::from_u128(1), Uuid::from_u128(2));
    let stage = |batch, parts, key| ReplicaChange::Stage {
        staged: StagedReplicaBatch { batch, parts },
        updates: vec![put(key)],
    };
    for (part, done) in [
        (stage(old, 0, "g/old"), true),
        (stage(old, 1, "g/old"), true),
        (stage(old, 2, "g/old"), true),
        (stage(new, 0, "g/a"), true),
        (stage(old, 1, "g/old"), false),
        (stage(new, 1, "g/b"), true),
        (stage(new, 1, "g/b"), false),
        (batch(&state, &dataset, Some(StagedReplicaBatch { batch: old, parts: 2 }), Vec::new()), false),
    ] {
        assert_eq!((change(&mut state, &dataset, part), state.kv().len()), (Ok(CommandReply::Done(done)), 0));
    }
    let mut state = load(rows(&state)).unwrap();
    let last = batch(&state, &dataset, Some(StagedReplicaBatch { batch: new, parts: 2 }), vec![put("g/c")]);
    assert_eq!(
        [(); 2].map(|()| change(&mut state, &dataset, last.clone())),
        [true, false].map(|done| Ok(CommandReply::Done(done)))
    );
    let keys: Vec<String> = state.kv().prefix(b"").map(|(key, row)| format!("{key}@{}", row.modify_index)).collect();
    assert_eq!(keys, ["g/a@2", "g/b@2", "g/c@2"]);

    let stray = batch(&state, &dataset, None, vec![put("g/d"), put("other")]);
    assert!(change(&mut state, &dataset, stray).is_err() && state.kv().len() == 3);
    let late = batch(&state, &dataset, None, vec![put("g/d")]);
    apply(&mut state, Command::Restore { id: old, stage: RestoreStage::Again }).unwrap();
    assert_eq!(change(&mut state, &dataset, late), Ok(CommandReply::Done(false)), "a restore asks for a complete copy");
}

#[test]
fn a_copy_is_read_only_until_it_is_stopped_and_replaces_nothing_unasked() {
    let dataset = ReplicatedDataset::Prefix("g/".into());
    let mut state = started(&dataset, false);
    let in_txn = |key: &str, verb| Command::Txn(vec![TxnOperation::Kv { key: key.into(), verb }]);
    let refuses = |state: &State, command| matches!(apply(&mut state.clone(), command), Err(reason) if reason.to_string().contains("read-only"));
    for (command, refused) in [
        (set("g/a", "1"), true),
        (set("g", "1"), false),
        (Command::KvDeleteTree { prefix: "".into() }, true),
        (Command::KvDeleteTree { prefix: "h".into() }, false),
        (Command::LockQueue { lock: "g/a".into(), session: Uuid::nil(), wait: Default::default() }, true),
        (in_txn("g", KvVerb::DeleteTree), true),
        (in_txn("g/a", KvVerb::GetOrEmpty), false),
    ] {
        assert_eq!(refuses(&state, command.clone()), refused, "{command:?}");
    }
    assert!(change(&mut state, &ReplicatedDataset::Prefix("g".into()), start(false, true)).is_err());
    change(&mut state, &dataset, ReplicaChange::Stop).unwrap();
    assert_eq!(apply(&mut state, set("g/a", "1")), Ok(CommandReply::Done(true)));
    assert!(
        matches!(change(&mut state, &dataset, start(false, false)), Err(reason) if reason.to_string().contains("overwrite"))
    );
    assert_eq!(change(&mut state, &dataset, start(false, true)), Ok(CommandReply::Done(true)));
}

#[test]
fn a_copy_of_tokens_follows_each_change_and_a_digest_is_no_secret() {
    let id = Uuid::from_u128;
    let token = |number, secret: &str, local| AclChange::SetToken {
        accessor: id(number),
        new: true,
        token: AclToken { secret: Secret(secret.into()), local, ..AclToken::default() },
        life: None,
    };
    let policy = |number, new, name: &str| AclChange::SetPolicy {
        id: id(number),
        new,
        policy: AclPolicy { name: name.into(), ..AclPolicy::default() },
    };
    let (mut source, mut copy) = (State::default(), started(&ReplicatedDataset::Acl, true));
    for (changes, sent) in [
        (vec![token(10, "one", false), token(11, "two", false), policy(20, true, "a"), policy(21, true, "b")], 4),
        (vec![policy(20, false, "c"), policy(21, false, "a"), policy(20, false, "b")], 2),
        (vec![AclChange::DropToken(id(11)), token(9, "two", false), token(12, "local", true)], 3),
    ] {
        let older = source.acl().clone();
        changes.into_iter().for_each(|change| {
            assert_eq!(apply(&mut source, Command::Acl(change.into())), Ok(CommandReply::Done(true)))
        });
        let updates: Vec<ReplicaUpdate> =
            source.acl_updates(&older).into_iter().map(|update| update.exported(true, 0)).collect();
        assert_eq!(updates.len(), sent);
        follow(&mut copy, &ReplicatedDataset::Acl, updates);
    }
    let acl = copy.acl();
    assert_eq!(["a", "b", "c"].map(|name| acl.policy_named(name)), [Some(id(21)), Some(id(20)), None]);
    let stored = &acl.token(id(10)).unwrap().token.secret.0;
    let accessors = ["one", "two", "local", stored].map(|secret| acl.by_secret(secret).map(|(accessor, _)| accessor));
    assert_eq!((accessors, stored.contains("one")), ([Some(id(10)), Some(id(9)), None, None], false));
    assert!(copy.bootstrapped() > 0, "nobody may create a first token after a promotion");
    assert!(apply(&mut copy, Command::Acl(AclChange::DropToken(id(10)).into())).is_err());
}
