//! Each token's share of the storage quota: what it stops, what it spares, and that it survives every procedure.

use std::time::Duration;

use crate::codec;
use crate::limits::{MAX_WAITERS, MIB, MIN_SERVER_MEMORY, MIN_TOKEN_SHARE, MODEST_TOKEN_BYTES, SPARE_WAITERS};
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclToken, IdentityChange, TokenPrincipal};
use crate::state::campaign::{Campaign, CampaignTerms};
use crate::state::etcd::EtcdChange;
use crate::state::memory_plan::default_quota;
use crate::state::tests::lifecycle::{empty, must, restored};
use crate::state::tests::*;
use crate::state::token_share::TokenCharge;

const SHOP: Uuid = Uuid::from_u128(0x5);
const BANK: Uuid = Uuid::from_u128(0xb);
/// With this storage quota, a token has the smallest share.
const QUOTA: u64 = 4 * MIN_TOKEN_SHARE;
/// More rows than that share has room for.
const FLOOD: u32 = 5_000;

pub fn run_as(state: &mut State, token: Option<Uuid>, command: Command) -> Result<CommandReply, Refusal> {
    let caller = Some(EntryCaller { token, fingerprint: None });
    state.apply(1, &CommandEntry { caller, ..entry(command) }, &mut Vec::new()).reply
}

/// Whether its share refuses a token's command. Panics at any other refusal.
fn is_refused(state: &mut State, token: Uuid, command: Command) -> bool {
    match run_as(state, Some(token), command) {
        Ok(_) => false,
        Err(Refusal::TokenShareExceeded { .. }) => true,
        Err(other) => panic!("{other}"),
    }
}

fn storage_quota(bytes: u64) -> Command {
    Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(bytes) })
}

fn prefix_quota(bytes: Option<u64>) -> Command {
    Command::SetPrefixQuota { space: Default::default(), prefix: "shop/".into(), bytes }
}

pub fn shared_cluster(quota: u64) -> State {
    let mut state = empty();
    for command in [register("n"), storage_quota(quota), prefix_quota(Some(MIB as u64))] {
        must(&mut state, command);
    }
    state
}

pub fn grant(lease: i64) -> Command {
    Command::Etcd(EtcdChange::Grant { lease, ttl: 3_600 }.into())
}

fn id(number: u32) -> Uuid {
    Uuid::from_u128(number.into())
}

fn create(number: u32) -> Command {
    let (name, ttl) = ("candidate".into(), Duration::from_secs(15));
    let session = Session { name, node: "n".into(), ttl, exact: true, ..Session::default() };
    Command::SessionCreate { id: id(number), session }
}

fn campaign(number: u32, lock: &str) -> Command {
    let terms = CampaignTerms { lock: lock.into(), value: None, instance: None };
    Command::Campaign(Campaign { session: id(number), terms, wait: None }.into())
}

/// Sends the commands of each round as `SHOP`, from round 10 on, and returns the round in which one is refused.
fn flood(state: &mut State, round: fn(u32) -> Vec<Command>) -> u32 {
    let mut rounds = 10..FLOOD;
    rounds.find(|number| round(*number).into_iter().any(|it| is_refused(state, SHOP, it))).expect("nothing stops it")
}

fn charged(state: &State, token: Uuid) -> u64 {
    state.charged_bytes().find(|(principal, _)| *principal == token).map_or(0, |(_, bytes)| bytes)
}

#[test]
fn no_flood_of_rows_without_a_prefix_takes_more_than_the_share_or_stops_another_token() {
    let floods: [fn(u32) -> Vec<Command>; 4] = [
        |number| vec![grant(number.into())],
        |number| vec![create(number)],
        |number| vec![create(number), campaign(number, "shop/lock")],
        // Each round leaves only a revoked hold.
        |number| {
            let lock = format!("shop/{number:01000}");
            vec![create(number), campaign(number, &lock), Command::KvDelete { key: lock.as_str().into(), cas: None }]
        },
    ];
    for round in floods {
        let mut state = shared_cluster(QUOTA);
        let before = state.stored_bytes();
        flood(&mut state, round);
        assert!(state.stored_bytes() - before < MIN_TOKEN_SHARE + 4_096, "{}", state.stored_bytes());
        for command in [grant(1), create(1), campaign(1, "bank/lock"), set("bank/k", "v")] {
            assert!(!is_refused(&mut state, BANK, command));
        }
        state.charges.assert_consistent(&state);
    }
}

#[test]
fn the_spare_places_in_the_queues_are_for_tokens_with_few_sessions() {
    let mut state = shared_cluster(1_024 * MIB as u64);
    must(&mut state, create(1));
    assert!(!is_refused(&mut state, BANK, create(2)));
    let mut last = 2;
    while charged(&state, SHOP) <= MODEST_TOKEN_BYTES {
        last += 1;
        assert!(!is_refused(&mut state, SHOP, create(last)));
    }
    let places = [1, 2, last].map(|number| state.max_waiters_for(id(number)));
    assert_eq!(places, [MAX_WAITERS, MAX_WAITERS + SPARE_WAITERS, MAX_WAITERS]);
}

#[test]
fn a_token_at_its_share_keeps_its_locks_and_gets_room_from_each_end() {
    let mut state = shared_cluster(QUOTA);
    for command in [create(1), campaign(1, "shop/lock"), create(2), campaign(2, "shop/lock"), create(3)] {
        assert!(!is_refused(&mut state, SHOP, command));
    }
    flood(&mut state, |number| vec![grant(number.into())]);
    for command in [grant(1), create(4), campaign(3, "shop/lock")] {
        assert!(is_refused(&mut state, SHOP, command));
    }
    for command in [campaign(1, "shop/lock"), campaign(2, "shop/lock"), set("shop/k", "v")] {
        assert!(!is_refused(&mut state, SHOP, command));
    }

    let timer = state.etcd.lease(11).unwrap().timer();
    let ends = [
        Command::Resign { lock: "shop/lock".into(), session: id(1) },
        Command::SessionExpire { id: id(3), term: 1 },
        Command::Etcd(EtcdChange::Revoke(10).into()),
        Command::Etcd(EtcdChange::Expire { timer, term: 1 }.into()),
    ];
    for end in ends {
        let before = charged(&state, SHOP);
        must(&mut state, end);
        assert!(charged(&state, SHOP) < before);
    }
    assert_eq!(state.kv.holder(&"shop/lock".into()).map(|holder| holder.session), Some(id(2)));
    assert!(!is_refused(&mut state, SHOP, grant(1)));
}

#[test]
fn a_charge_ends_with_the_revoked_hold_and_never_moves_to_another_token() {
    let mut state = shared_cluster(QUOTA);
    for (token, command) in [(SHOP, grant(1)), (BANK, grant(1)), (SHOP, create(1)), (BANK, campaign(1, "shop/lock"))] {
        assert!(!is_refused(&mut state, token, command));
    }
    assert_eq!(charged(&state, BANK), 0);
    must(&mut state, Command::Etcd(EtcdChange::Revoke(1).into()));
    must(&mut state, Command::SessionDestroy { id: id(1) });
    assert!(charged(&state, SHOP) > 0);
    must(&mut state, Command::SessionExpire { id: id(1), term: 1 });
    assert_eq!(state.charges, Default::default());
}

#[test]
fn another_login_brings_no_other_share() {
    let mut state = shared_cluster(QUOTA);
    flood(&mut state, |number| vec![create(number)]);
    let login = IdentityChange::CreateToken {
        accessor: Uuid::max(),
        token: AclToken { secret: Secret(BANK.to_string()), ..AclToken::default() },
        life: None,
        extension: Default::default(),
        identity: TokenPrincipal::new(SHOP, "shop".into()),
    };
    must(&mut state, Command::Acl(AclChange::Identity(login).into()));
    assert!(is_refused(&mut state, Uuid::max(), grant(1)));
    assert_eq!(state.acl.token_of_principal(SHOP), Some(Uuid::max()));
}

#[test]
fn nothing_is_charged_without_a_token_or_without_a_quota_of_a_prefix() {
    let mut unshared = shared_cluster(QUOTA);
    must(&mut unshared, prefix_quota(None));
    let mut old = State::default();
    old.upgrade(12, true);
    must(&mut old, storage_quota(QUOTA));
    for (mut state, token) in [(shared_cluster(QUOTA), None), (unshared, Some(SHOP)), (old, Some(SHOP))] {
        (1..=FLOOD).for_each(|lease| drop(run_as(&mut state, token, grant(lease.into())).unwrap()));
        assert_eq!(state.charges, Default::default());
    }
}

#[test]
fn checkpoints_keep_all_charges_and_restores_those_of_leases() {
    let mut state = shared_cluster(QUOTA);
    assert!(!is_refused(&mut state, BANK, create(1)));
    flood(&mut state, |number| vec![grant(number.into())]);
    assert_eq!(load(rows(&state)).unwrap().charges, state.charges);

    let mut recovered = state.clone();
    recovered.recover().unwrap();
    for mut after in [restored(state.clone(), &state), recovered] {
        assert_eq!(Vec::from_iter(after.charged_bytes()), [(SHOP, charged(&state, SHOP))]);
        assert!(is_refused(&mut after, SHOP, grant(1)));
        after.charges.assert_consistent(&after);
    }
}

/// The manual has these figures.
#[test]
fn the_smallest_default_share_has_room_for_75_000_candidates_or_200_000_leases() {
    let mut state = shared_cluster(default_quota(MIN_SERVER_MEMORY));
    let lock = "shop/locks/a-name-of-40-bytes-0123456789";
    for (token, command) in [(SHOP, create(1)), (SHOP, campaign(1, lock)), (BANK, grant(i64::MAX))] {
        assert!(!is_refused(&mut state, token, command));
    }
    let share = state.token_share().unwrap();
    assert!(share / charged(&state, SHOP) >= 75_000 && share / charged(&state, BANK) >= 200_000, "{:?}", state.charges);
    let shares = [1, 2, 4, 16].map(|it| shared_cluster(default_quota(it << 30)).token_share().unwrap() / MIB as u64);
    assert_eq!(shares, [85, 128, 136, 546]);
}

#[test]
fn the_row_and_the_refusal_have_pinned_bytes() {
    let row = codec::hex(&codec::encode(&TokenCharge { principal: SHOP, bytes: 300, is_lease: true }).unwrap());
    assert!(row.starts_with("0d") && row.ends_with("1000000000000000000000000000000005fb2c0101"), "{row}");
    let response = CommandResponse { revision: 1, reply: Err(Refusal::TokenShareExceeded { bytes: 2, share: 1 }) };
    let refusal = codec::hex(&codec::encode(&response.encode()).unwrap());
    assert!(refusal.ends_with("fb07010201"), "{refusal}");
}
