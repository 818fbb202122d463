//! Pins how refusals are stored. Servers that store a refusal differently get different digests, and the minority stops
//! (R6). So a line of the pinned files never changes, and `UPDATE_GOLDENFILES` does not write them.

mod cases;

use super::*;
use crate::codec;
use crate::state::formats::Semantics;
use crate::state::refusal::{Entity, FailedOperation};
use crate::state::replica::ReplicatedDataset;

use cases::{CASES, Case};

fn assert_pinned(pinned: &str, found: &[String]) {
    for (number, (pinned, found)) in pinned.lines().zip(found).enumerate() {
        assert_eq!(found, pinned, "line {}", number + 1);
    }
    assert_eq!(found.len(), pinned.lines().count(), "not pinned: {:#?}", found.get(pinned.lines().count()..));
}

fn sentence(response: &CommandResponse) -> String {
    match &response.reply {
        Err(Refusal::RolledBack(failed)) => {
            Vec::from_iter(failed.iter().map(|it| format!("operation {}: {}", it.operation, it.refusal))).join(" | ")
        }
        Err(refusal) if refusal.is_conflict() => format!("conflict: {refusal}"),
        Err(refusal) => format!("refused: {refusal}"),
        Ok(reply) => format!("accepted: {reply:?}"),
    }
}

/// Release 1e0523f gives these lines. Each begins with a part of the digest, which covers the remembered row.
#[test]
fn up_to_format_9_sentences_and_digests_are_those_of_the_release() {
    let line = |Case { state, entry }: &Case| {
        let mut state = state.clone();
        let text = sentence(&state.apply(1, entry, &mut Vec::new()));
        format!("{:08x} {text}", state.digest().0 as u32)
    };
    assert_pinned(include_str!("sentences.txt"), &Vec::from_iter(up_to_format_9().map(line)));
}

fn up_to_format_9() -> impl Iterator<Item = &'static Case> {
    CASES.iter().filter(|case| case.state.cluster_version() <= 9)
}

/// The cases of cluster version 9, at version 10.
fn upgraded() -> impl Iterator<Item = (State, &'static CommandEntry)> {
    CASES.iter().filter(|case| case.state.cluster_version() == 9).map(|case| {
        let mut state = case.state.clone();
        state.upgrade(10, false);
        (state, &case.entry)
    })
}

/// What a server reads from the bytes that a cluster of this version stores.
fn stored(response: &CommandResponse, version: u8) -> CommandResponse {
    codec::decode::<EncodedResponse>(&codec::encode(&response.clone().encode_under(Semantics::of(version))).unwrap())
        .unwrap()
        .decode()
}

fn names(refusal: &Refusal) -> String {
    match refusal {
        Refusal::RolledBack(failed) => Vec::from_iter(failed.iter().map(|it| names(&it.refusal))).join(" "),
        _ => format!("{refusal:?}").split(' ').next().unwrap().into(),
    }
}

#[test]
fn from_format_10_on_each_refusal_has_pinned_bytes() {
    let line = |Case { state, entry }: &Case| {
        let response = state.clone().apply(1, entry, &mut Vec::new());
        let bytes = codec::encode(&response.clone().encode()).unwrap();
        assert_eq!(codec::version(&bytes), 10, "{response:?}");
        format!("{} {}", codec::hex(&bytes), names(&response.reply.unwrap_err()))
    };
    let lines = Vec::from_iter(CASES.iter().map(line));
    assert_pinned(include_str!("codes.txt"), &lines);
    let covered = BTreeSet::from_iter(lines.iter().flat_map(|line| line.split(' ')));
    let without_case = Vec::from_iter(Refusal::NAMES.iter().copied().filter(|name| !covered.contains(name)));
    // No entry of a cluster of version 9 gets these. The tests of their modules pin those that can be stored.
    let later = [
        "RequestIdReused",
        "RequestIdOfAnotherToken",
        "TokenShareExceeded",
        "ClusterYields",
        "LockHasTwin",
        "PartlyApplied",
        "SessionEnded",
        "CopiesTooMuch",
        "BackupExceedsMemory",
        "InvalidJoinToken",
        "JoinTokenForClients",
        "HostNameTaken",
        "TooManyJoinTokens",
        "EtcdClaimDelayed",
        "ReservedLock",
        "InvalidUserChange",
        "UserTooLarge",
        "RoleTooLarge",
        "AuthenticationRequired",
        "ReadOnlyImport",
        "TooManyImports",
        "ImportsOverlap",
        "ImportConflict",
        "ImportedLeaseInUse",
        "ImportedLeaseExists",
    ];
    assert_eq!(without_case, later);
}

#[test]
fn from_format_10_on_the_row_has_the_code_and_a_repeat_gets_the_same_refusal() {
    for (mut state, entry) in upgraded() {
        let first = state.apply(1, entry, &mut Vec::new());
        for (_, row) in state.requests.responses.rows.prefix(b"", None) {
            assert_eq!(**row, first.clone().encode());
        }
        let repeat = state.apply(1, entry, &mut Vec::new());
        assert_eq!(stored(&first, 10), repeat);
        match &first.reply {
            Err(refusal @ (Refusal::UnreadableBackup { .. } | Refusal::UnreadableCommand { .. })) => {
                assert_eq!(names(refusal), names(&repeat.reply.unwrap_err()));
            }
            _ => assert_eq!(repeat, first),
        }
    }
}

#[test]
fn a_remembered_sentence_survives_the_upgrade() {
    for Case { state, entry } in up_to_format_9() {
        let mut state = state.clone();
        let first = state.apply(1, entry, &mut Vec::new());
        state.upgrade(10, false);
        let repeat = state.apply(1, entry, &mut Vec::new());
        assert!(repeat.reply.is_err(), "{repeat:?}");
        let sent = stored(&repeat, STATE_FORMAT);
        assert_eq!((sent.revision, sentence(&sent)), (first.revision, sentence(&first)));
    }
}

#[test]
fn rows_of_both_formats_are_loaded_and_outlive_a_restore() {
    let refused = |sequence| {
        let request = Some(RequestId { incarnation: Uuid::max(), born: 0, sequence, acknowledged_below: 1 });
        CommandEntry { request, ..entry(set("", "")) }
    };
    let mut state = State::default();
    for (sequence, version) in [(1, 9), (2, 10)] {
        state.upgrade(version, false);
        state.apply(1, &refused(sequence), &mut Vec::new());
    }
    state.apply(1, &entry(Command::Restore { id: Uuid::max(), stage: restore::RestoreStage::Again }), &mut Vec::new());
    let mut state = load(rows(&state)).unwrap();
    assert!(state.epoch() > 0);
    for sequence in [1, 2] {
        let repeat = state.apply(1, &refused(sequence), &mut Vec::new());
        assert_eq!((repeat.revision, &*sentence(&repeat)), (0, "refused: the key is empty"));
    }
}

#[test]
fn a_code_that_is_too_large_for_a_row_is_forgotten() {
    let request = Some(RequestId { incarnation: Uuid::max(), born: 0, sequence: 1, acknowledged_below: 1 });
    for length in [codec::MAX_ENCODED - 100, codec::MAX_ENCODED] {
        let get = txn::TxnOperation::Kv { key: Key::from(&*"k".repeat(length)), verb: txn::KvVerb::Get };
        let entry = CommandEntry { request, ..entry(Command::Txn(vec![get])) };
        let mut state = State::default();
        state.upgrade(10, false);
        assert!(state.apply(1, &entry, &mut Vec::new()).reply.is_err());
        assert!(state.apply(1, &entry, &mut Vec::new()).reply == Ok(CommandReply::Forgotten));
    }
}

/// The refusals on which a protocol decides.
fn decisive(key: &str) -> Vec<Refusal> {
    vec![
        Refusal::QuotaExceeded { bytes: 7, quota: 5 },
        Refusal::ReviewRequired { prefix: "p/".into(), key: key.into() },
        Refusal::LockWithoutValue { key: key.into(), prefix: "p/".into() },
        Refusal::ReadOnlyCopy { dataset: ReplicatedDataset::Prefix(key.into()), source: "dc2".into() },
        Refusal::TxnReadsTooMuch { size: 7 },
        Refusal::LockSessionNotFound { key: key.into(), session: Uuid::nil() },
        Refusal::AclNameTaken { name: "role".into(), what: Entity::Policy, owner: Uuid::max() },
        Refusal::AclNameTaken { name: "policy".into(), what: Entity::Role, owner: Uuid::max() },
    ]
}

#[test]
fn remembered_sentences_give_their_types_whatever_a_key_says() {
    let read =
        |refusal: &Refusal| stored(&CommandResponse { revision: 1, reply: Err(refusal.clone()) }, 9).reply.unwrap_err();
    for refusal in decisive("p/k") {
        assert_eq!(read(&refusal), refusal);
        let sentence = refusal.to_string();
        let rolled_back = Refusal::RolledBack(vec![FailedOperation { operation: 3, refusal }]);
        assert_eq!(read(&rolled_back), rolled_back);
        for outer in decisive(&sentence) {
            assert_eq!(names(&read(&outer)), names(&outer), "{outer}");
        }
        let other = Refusal::EditTooLarge { key: Key::from(&*sentence) };
        assert_eq!(read(&other), Refusal::Legacy(other.to_string()));
    }
}
