//! What etcd's users need of the log and of restores. `tests/run programs logins` compares their behaviour with etcd.

use super::lifecycle::{empty, must, restored};
use super::*;
use crate::codec;
use crate::limits::{MAX_NAME, MAX_ROLE_BYTES};
use crate::secret::Secret;
use crate::state::etcd::KeyRange;
use crate::state::users::{EtcdAuthChange, EtcdPassword, KeyRangePermission, ROOT};

const SHOP: Uuid = Uuid::from_u128(10);
const ADMIN: Uuid = Uuid::from_u128(11);

fn changed(mut state: State, changes: impl IntoIterator<Item = EtcdAuthChange>) -> State {
    changes.into_iter().for_each(|change| must(&mut state, Command::Users(change.into())));
    state
}

fn grant(role: &str, prefix: &[u8]) -> EtcdAuthChange {
    let permission = KeyRangePermission { range: KeyRange::prefix(prefix), reads: false, writes: true };
    EtcdAuthChange::GrantPermission { role: role.into(), permission }
}

/// Adds a user with a role of the same name.
fn add(name: &str, id: Uuid) -> [EtcdAuthChange; 4] {
    let password = Some(EtcdPassword { hash: Secret("h".into()), secret: Secret("s".into()) });
    [
        EtcdAuthChange::AddUser { user: name.into(), id, password },
        EtcdAuthChange::AddRole { role: name.into() },
        EtcdAuthChange::GrantRole { user: name.into(), role: name.into() },
        grant(name, b"k"),
    ]
}

fn revocations(name: &str) -> [EtcdAuthChange; 5] {
    [
        EtcdAuthChange::SetPassword { user: name.into(), password: None },
        EtcdAuthChange::DeleteUser { user: name.into() },
        EtcdAuthChange::RevokeRole { user: name.into(), role: name.into() },
        EtcdAuthChange::DeleteRole { role: name.into() },
        EtcdAuthChange::RevokePermission { role: name.into(), range: KeyRange::prefix(b"k") },
    ]
}

#[test]
fn a_change_refuses_the_writes_under_way_of_the_users_that_it_concerns() {
    let state = changed(empty(), [add("shop", SHOP), add(ROOT, ADMIN)].concat());
    let write = CommandEntry { permissions_index: Some(state.index_of(WatchSubject::Revoked)), ..entry(set("k", "")) };
    let is_outdated = |change: &EtcdAuthChange, token| {
        let mut state = changed(state.clone(), [change.clone()]);
        assert!(state == load(rows(&state)).unwrap(), "{change:?}");
        let caller = Some(EntryCaller { token, fingerprint: None });
        state.apply(1, &CommandEntry { caller, ..write.clone() }, &mut Vec::new()).reply
            == Ok(CommandReply::PermissionsChanged)
    };
    for change in revocations("shop") {
        assert!(is_outdated(&change, Some(SHOP)) && !is_outdated(&change, Some(ADMIN)), "{change:?}");
    }
    assert!(is_outdated(&EtcdAuthChange::Enable, None));
}

#[test]
fn disabling_replaces_the_tokens_only_if_authentication_was_on() {
    let token = |state: &State| state.users().user(ROOT).unwrap().token().unwrap();
    let (state, disable) = (changed(empty(), add(ROOT, ADMIN)), EtcdAuthChange::DisableAndLogOut(SHOP));
    assert_eq!(token(&changed(state.clone(), [disable.clone()])), token(&state));
    let after = changed(state.clone(), [EtcdAuthChange::Enable, disable.clone(), EtcdAuthChange::Enable]);
    assert!(after.users().by_token(&token(&state).0).is_none() && after.users().by_token(&token(&after).0).is_some());
    assert!(after == load(rows(&after)).unwrap());
    let encoded = codec::hex(&codec::encode(&entry(Command::Users(disable.into()))).unwrap());
    assert_eq!(encoded[10..], *"0000230b100000000000000000000000000000000a00");
}

#[test]
fn a_restore_neither_disables_authentication_nor_leaves_it_without_root() {
    let current = changed(changed(empty(), add(ROOT, ADMIN)), [EtcdAuthChange::Enable]);
    let state = restored(current.clone(), &changed(empty(), add("shop", SHOP)));
    assert_eq!(state.users(), current.users());
}

#[test]
fn changes_rows_and_refusals_keep_their_format() {
    let mut state = changed(changed(empty(), add(ROOT, ADMIN)), [EtcdAuthChange::Enable]);
    must(&mut state, Command::Cluster(ClusterChange::RaiseAcl(AclMode::Deny)));
    let changes =
        add("a", SHOP).into_iter().chain(revocations("a")).chain([EtcdAuthChange::Enable, EtcdAuthChange::Disable]);
    let entries = changes.map(|change| codec::encode(&entry(Command::Users(change.into()))).unwrap());
    let is_own = |row: &StoredRow| (table::id::USERS..=table::id::AUTHENTICATION).contains(&row.table);
    let stored = rows(&state).into_iter().filter(is_own).map(|row| row.row.unwrap());
    let refused = [
        EtcdAuthChange::DeleteUser { user: ROOT.into() },
        EtcdAuthChange::AddUser { user: "u".repeat(MAX_NAME + 1), id: SHOP, password: None },
        grant(ROOT, &vec![1; MAX_ROLE_BYTES]),
        EtcdAuthChange::Disable,
    ];
    let refusals = refused.map(|change| {
        let response = state.apply(1, &entry(Command::Users(change.into())), &mut Vec::new());
        assert!(response.reply.is_err());
        codec::encode(&response.encode()).unwrap()
    });
    let lines = String::from_iter(entries.chain(stored).chain(refusals).map(|bytes| codec::hex(&bytes) + "\n"));
    assert_eq!(lines, include_str!("users.txt"));
}
