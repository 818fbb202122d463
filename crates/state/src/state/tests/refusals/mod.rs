//! Pins how refusals are stored. Servers that store a refusal differently get different digests, and the minority stops
//! (R6). So a line of the pinned files never changes, and `UPDATE_GOLDENFILES` does not write them.

mod cases;

use super::*;
use crate::codec;
use crate::state::cluster::CODES_VERSION;
use crate::state::refusal::{EncodedResponse, Entity, FailedOperation};
use crate::state::replica::Dataset;
use cases::{CASES, Case};

fn assert_pinned(pinned: &str, found: &[String]) {
    for (number, (pinned, found)) in pinned.lines().zip(found).enumerate() {
        assert_eq!(found, pinned, "line {}", number + 1);
    }
    assert_eq!(found.len(), pinned.lines().count(), "not pinned: {:#?}", found.get(pinned.lines().count()..));
}

/// Release 1e0523f gives these lines. Each begins with a part of the digest, which covers the remembered row.
#[test]
fn up_to_format_9_sentences_and_digests_are_those_of_the_release() {
    let line = |Case { state, entry }: &Case| {
        let mut state = state.clone();
        let text = match state.apply(1, entry, &mut Vec::new()).reply {
            Reply::Refused(why) => format!("refused: {why}"),
            Reply::RolledBack(failures) => {
                Vec::from_iter(failures.iter().map(|it| format!("operation {}: {}", it.operation, it.why))).join(" | ")
            }
            Reply::Folder(crate::state::folder::Outcome::Conflict(why)) => format!("conflict: {why}"),
            other => format!("accepted: {other:?}"),
        };
        format!("{:08x} {text}", state.digest().0 as u32)
    };
    assert_pinned(include_str!("sentences.txt"), &Vec::from_iter(released().map(line)));
}

fn released() -> impl Iterator<Item = &'static Case> {
    CASES.iter().filter(|case| case.state.cluster_version() <= FACTS_VERSION)
}

/// The cases of cluster version 9, at version 10.
fn upgraded() -> impl Iterator<Item = (State, &'static Entry)> {
    CASES.iter().filter(|case| case.state.cluster_version() == FACTS_VERSION).map(|case| {
        let mut state = case.state.clone();
        state.upgrade(CODES_VERSION, false);
        (state, &case.entry)
    })
}

/// What a server makes of the bytes that its leader sends.
fn forwarded(response: &TypedResponse, version: u8) -> TypedResponse {
    codec::open::<EncodedResponse>(&codec::seal(&response.clone().encode(version)).unwrap()).unwrap().decode()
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
        let response = state.clone().apply_entry(1, entry, None, &mut Vec::new());
        let bytes = codec::seal(&response.clone().encode(CODES_VERSION)).unwrap();
        assert_eq!(codec::version(&bytes), CODES_VERSION, "{response:?}");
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
        let first = state.apply_entry(1, entry, None, &mut Vec::new());
        for (_, row) in state.requests.answers.rows.prefix(b"", None) {
            assert_eq!(**row, first.clone().encode(CODES_VERSION));
        }
        let repeat = state.apply_entry(1, entry, None, &mut Vec::new());
        assert_eq!(forwarded(&first, CODES_VERSION), repeat);
        match &first.reply {
            Err(refusal @ (Refusal::UnreadableBackup { .. } | Refusal::UnreadableCommand { .. })) => {
                assert_eq!(names(refusal), names(&repeat.reply.unwrap_err()));
            }
            _ => assert_eq!(repeat, first),
        }
    }
}

#[test]
fn a_sentence_is_sent_as_by_the_release_and_survives_the_upgrade() {
    for Case { state, entry } in released() {
        let mut state = state.clone();
        let first = state.apply_entry(1, entry, None, &mut Vec::new());
        let released = Response::from(first.clone());
        assert_eq!(codec::seal(&first.encode(FACTS_VERSION)), codec::seal(&released));
        state.upgrade(CODES_VERSION, false);
        let repeat = state.apply_entry(1, entry, None, &mut Vec::new());
        assert!(repeat.reply.is_err(), "{repeat:?}");
        assert_eq!(Response::from(forwarded(&repeat, CODES_VERSION)), released);
    }
}

#[test]
fn rows_of_both_formats_are_loaded_and_outlive_a_restore() {
    let refused = |sequence| {
        let request = Some(RequestId { incarnation: Uuid::max(), born: 0, sequence, acknowledged_below: 1 });
        Entry { request, ..entry(set("", "")) }
    };
    let mut state = State::default();
    for (sequence, version) in [(1, FACTS_VERSION), (2, CODES_VERSION)] {
        state.upgrade(version, false);
        state.apply(1, &refused(sequence), &mut Vec::new());
    }
    state.apply(1, &entry(Command::Restore { id: Uuid::max(), stage: restore::Stage::Again }), &mut Vec::new());
    let mut state = load(rows(&state)).unwrap();
    assert!(state.epoch() > 0);
    for sequence in [1, 2] {
        let repeat = state.apply(1, &refused(sequence), &mut Vec::new());
        assert_eq!(repeat, Response { revision: 0, reply: Reply::Refused("the key is empty".into()) });
    }
}

#[test]
fn a_code_that_is_too_large_for_a_row_is_forgotten() {
    let request = Some(RequestId { incarnation: Uuid::max(), born: 0, sequence: 1, acknowledged_below: 1 });
    for length in [codec::MAX_SEALED - 100, codec::MAX_SEALED] {
        let get = txn::Operation::Kv { key: Key::from(&*"k".repeat(length)), verb: txn::KvVerb::Get };
        let entry = Entry { request, ..entry(Command::Txn(vec![get])) };
        let mut state = State::default();
        state.upgrade(CODES_VERSION, false);
        assert!(state.apply_entry(1, &entry, None, &mut Vec::new()).reply.is_err());
        assert!(state.apply_entry(1, &entry, None, &mut Vec::new()).reply == Ok(Reply::Forgotten));
    }
}

/// The refusals on which a protocol decides.
fn decisive(key: &str) -> Vec<Refusal> {
    vec![
        Refusal::QuotaExceeded { bytes: 7, quota: 5 },
        Refusal::ReviewRequired { prefix: "p/".into(), key: key.into() },
        Refusal::LockWithoutValue { key: key.into(), prefix: "p/".into() },
        Refusal::ReadOnlyCopy { dataset: Dataset::Prefix(key.into()), source: "dc2".into() },
        Refusal::TxnReadsTooMuch { size: 7 },
        Refusal::LockSessionNotFound { key: key.into(), session: Uuid::nil() },
        Refusal::AclNameTaken { name: "role".into(), what: Entity::Policy, owner: Uuid::max() },
        Refusal::AclNameTaken { name: "policy".into(), what: Entity::Role, owner: Uuid::max() },
    ]
}

#[test]
fn the_sentences_of_older_servers_give_their_types_whatever_a_key_says() {
    let read = |refusal: &Refusal| {
        forwarded(&TypedResponse { revision: 1, reply: Err(refusal.clone()) }, FACTS_VERSION).reply.unwrap_err()
    };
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
