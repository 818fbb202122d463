//! Tests the entries that race with each other, which no single server's check can decide, and pins the formats.

use super::recovery::{HostRevocations, recover_roll};
use super::roll::{RebuildKey, RollChange};
use super::*;
use crate::state::{Command, CommandEntry, CommandResponse, LogTime};

fn hash(secret: &str) -> SecretHash {
    SecretHash::of(&Secret(secret.into()))
}

fn host(name: &str, secret: &str, server: bool) -> NewHost {
    let hash = hash(secret);
    let accessor = Uuid::from_slice(&hash.0[..16]).unwrap();
    let row = HostRow { name: name.into(), id: accessor, server, hash, accessor, joined: 5 };
    NewHost { row, datacenter: "dc1".into(), agent_token: Secret(hash.id()) }
}

fn create(secret: &str, expires: u64, uses_left: Option<u32>) -> EnrollmentChange {
    EnrollmentChange::CreateToken {
        token: JoinTokenRow { hash: hash(secret), server: false, expires, uses_left },
        now: 0,
    }
}

fn join(token: &str, host: NewHost) -> EnrollmentChange {
    EnrollmentChange::Join { token: hash(token), host, replaces: None }
}

/// Commands that fill the tables. The hosts lack the mark, because a restore carries their ACL tokens over.
pub(in crate::state) fn commands(mark: &str) -> [(u8, Command); 3] {
    let ca = CaRow { certificate: mark.into(), key: Secret::default(), admin: Uuid::nil() };
    let marked = SecretHash(mark.repeat(4).as_bytes().try_into().unwrap());
    let token = JoinTokenRow { hash: marked, server: false, expires: 9, uses_left: None };
    [
        (table::id::CLUSTER_CA, EnrollmentChange::Init(ca, host("first", "first", true))),
        (table::id::JOIN_TOKENS, EnrollmentChange::CreateToken { token, now: 0 }),
        (
            table::id::HOSTS,
            EnrollmentChange::Join { token: marked, host: host(&hash(mark).id(), mark, false), replaces: None },
        ),
    ]
    .map(|(table, change)| (table, Command::Enrollment(change.into())))
}

/// The same for the tables of cluster version 11.
pub(in crate::state) fn roll_commands(mark: &str) -> [(u8, Command); 2] {
    let HostRow { name, hash, id, .. } = host("first", "first", true).row;
    [
        (table::id::HOST_KEYS, RollChange::Identify { name, hash, id, key: Some(mark.into()) }.into()),
        (table::id::ROLL, RollChange::Start(RebuildKey { public: mark.into(), private: Secret::default() }).into()),
    ]
}

fn apply(state: &mut State, change: EnrollmentChange) -> Result<CommandReply> {
    let entry = CommandEntry::new(LogTime(0), Command::Enrollment(change.into()));
    state.apply(1, &entry, &mut Vec::new()).reply
}

#[test]
fn a_name_and_a_use_go_to_one_host_and_a_repetition_is_free() {
    let state = &mut State::default();
    state.upgrade(10, true);
    let done = |changed| Ok(CommandReply::Done(changed));
    for (change, expected) in [
        (create("twice", 6, Some(2)), done(true)),
        (create("expired", 5, None), done(true)),
        (join("expired", host("a", "1", false)), Err(Refusal::InvalidJoinToken)),
        (join("twice", host("a", "1", false)), done(true)),
        (join("twice", host("a", "1", false)), done(false)),
        (join("twice", host("a", "1", true)), Err(Refusal::JoinTokenForClients)),
        (join("twice", host("A", "2", false)), Err(Refusal::HostNameTaken { name: "A".into() })),
        (join("twice", host("b", "2", false)), done(true)),
        (join("twice", host("c", "3", false)), Err(Refusal::InvalidJoinToken)),
        (join("twice", host("b", "2", false)), done(false)),
    ] {
        assert_eq!(apply(state, change.clone()), expected, "{change:?}");
    }
    assert_eq!(state.acl.all_tokens().count(), 2);
}

#[test]
fn expired_join_tokens_make_room() {
    let state = &mut State::default();
    let token =
        |number: usize| JoinTokenRow { hash: hash(&number.to_string()), server: false, expires: 9, uses_left: None };
    for token in (1..=MAX_JOIN_TOKENS).map(token) {
        tables(state).tokens.insert(Key::from(&*token.hash.id()), token);
    }
    assert_eq!(
        apply(state, EnrollmentChange::CreateToken { token: token(0), now: 8 }),
        Err(Refusal::TooManyJoinTokens)
    );
    apply(state, EnrollmentChange::CreateToken { token: token(0), now: 9 }).unwrap();
    assert_eq!(state.join_tokens().count(), 1);
}

#[test]
fn commands_rows_and_refusals_keep_their_bytes() {
    let mut bytes = Sha256::new();
    for (_, command) in commands("12345678") {
        bytes.update(codec::encode(&CommandEntry::new(LogTime(0), command)).unwrap());
    }
    let taken = Refusal::HostNameTaken { name: "a".into() };
    for refusal in [Refusal::InvalidJoinToken, Refusal::JoinTokenForClients, taken, Refusal::TooManyJoinTokens] {
        bytes.update(codec::encode(&CommandResponse { revision: 1, reply: Err(refusal) }.encode()).unwrap());
    }
    assert_eq!(codec::hex(&bytes.finalize()[..8]), "df8159307e22b3e9");
}

#[test]
fn a_recovered_cluster_repeats_each_missed_revocation_once() {
    let state = &mut State::default();
    state.upgrade(11, true);
    let run = |state: &mut State, command: Command| {
        let entry = CommandEntry::new(LogTime(0), command);
        state.apply(1, &entry, &mut Vec::new()).reply.unwrap() == CommandReply::Done(true)
    };
    commands("12345678").into_iter().chain(roll_commands("key")).for_each(|(_, command)| assert!(run(state, command)));
    let (server, client) = (host("first", "first", true).row.id, host("a", "1", false));
    apply(state, create("token", 9, None)).unwrap();
    apply(state, join("token", client.clone())).unwrap();
    // A crash can repeat the recovery.
    (0..2).for_each(|_| recover_roll(state, &[server], 0).unwrap());
    let repeat =
        |version| RollChange::Repeat(HostRevocations { version, ids: vec![client.row.id, server, Uuid::max()] }).into();
    let recovered = state.enrollment().roll().unwrap().roll.version;
    assert!(!run(state, repeat(1)) && !run(state, repeat(recovered)), "the survivor has these versions");
    assert!(run(state, repeat(2)) && state.enrolled_host("a").is_none() && state.enrolled_host("first").is_some());
    assert!(
        state.enrollment().roll().unwrap().roll.revocation(Uuid::max()).is_some(),
        "the survivor has missed its join too"
    );
    apply(state, join("token", client.clone())).unwrap();
    assert!(run(state, repeat(3)) && state.enrolled_host("a").is_some(), "the readmission stays");
}
