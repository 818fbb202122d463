//! The shares of clients and connections, and waiting for them.

use futures_util::FutureExt;

use super::BudgetResource::{Requests, Responses, Waits};
use super::*;
use crate::limits::MIB;
use crate::world::real::block_on;

fn host(last: u8) -> ClientHost {
    ClientHost::new(Some([10, 0, 0, last].into()), "agent")
}

fn token(number: u128) -> BudgetClient {
    BudgetClient::Token(Uuid::from_u128(number))
}

/// Takes pieces until the share is used up.
fn fill(account: &BudgetAccount, resource: BudgetResource, piece: usize) -> Vec<BudgetPermit> {
    std::iter::from_fn(|| account.try_acquire(resource, piece)).collect()
}

fn with_budgets(test: impl AsyncFnOnce(&Arc<ClientBudgets>) + 'static) {
    block_on(async |world| {
        let budgets = ClientBudgets::new(&world.with_memory_limit(limits::REFERENCE_MEMORY));
        test(&budgets).await;
        for budget in &budgets.budgets {
            let BudgetLedger { used, anonymous, clients, connections, overdrawn, waiters, .. } = &*budget.lock();
            assert_eq!([*used, *anonymous, overdrawn[0].len(), overdrawn[1].len()], [0; 4]);
            assert!(clients.is_empty() && connections.is_empty() && waiters.is_empty());
        }
    })
    .unwrap();
}

#[test]
fn a_connection_leaves_room_for_its_client_and_a_client_for_the_others() {
    with_budgets(async |budgets| {
        let connect = |client| budgets.connection().account(client);
        let first = fill(&connect(token(1)), Responses, MIB);
        assert_eq!(first.len(), 96);
        let more = Vec::from_iter((0..100).flat_map(|_| fill(&connect(token(1)), Responses, MIB)));
        assert_eq!(first.len() + more.len(), 191);
        assert_eq!(fill(&connect(token(2)), Responses, MIB).len(), 24);
        let small = connect(token(1)).try_acquire(Responses, limits::CONNECTION_ALLOWANCE_BYTES);
        assert!(matches!(small, Some(BudgetPermit(Some((_, _, PermitCharge::Allowance(_)))))));
    });
}

#[test]
fn all_clients_without_a_token_together_leave_half() {
    with_budgets(async |budgets| {
        let anonymous = |last| budgets.forwarded().account(BudgetClient::Anonymous(host(last)));
        let taken = Vec::from_iter((0..=255).flat_map(|last| fill(&anonymous(last), Waits, 10)));
        assert!((4_990..=5_000).contains(&taken.len()), "{}", taken.len());
        let owner = budgets.forwarded().account(token(1));
        assert!(owner.available(Waits) >= limits::MAX_WAITS * 3 / 16);
        assert!(anonymous(0).acquire_now(Waits, 10).is_err());
        assert_eq!(budgets.usage(Waits).refusals, 1);
    });
}

#[test]
fn few_amounts_beyond_the_capacity_pass_at_a_time_and_leave_room() {
    with_budgets(async |budgets| {
        let connect = |client| budgets.connection().account(client);
        let huge = 2 * limits::RESPONSE_BYTES;
        let _anonymous = connect(BudgetClient::Anonymous(host(1))).try_acquire(Responses, huge).unwrap();
        let _first = connect(token(1)).try_acquire(Responses, huge).unwrap();
        assert!(connect(token(1)).try_acquire(Responses, huge).is_none());
        let _second = connect(token(2)).try_acquire(Responses, huge).unwrap();
        assert!(connect(token(3)).try_acquire(Responses, huge).is_none());
        assert!(connect(BudgetClient::Anonymous(host(2))).try_acquire(Responses, huge).is_none());
        assert!(connect(token(3)).try_acquire(Responses, 8 * MIB).is_some());
        assert_eq!(budgets.usage(Responses).used, 3 * huge);
    });
}

#[test]
fn an_amount_of_any_size_fits_beside_clients_that_have_used_up_their_shares() {
    with_budgets(async |budgets| {
        let connect = |client| budgets.connection().account(client);
        let mut held = Vec::new();
        for (client, piece) in [(BudgetClient::Anonymous(host(1)), MIB), (token(1), 20 * MIB), (token(1), MIB)] {
            held.extend((0..50).flat_map(|_| fill(&connect(client), Responses, piece)));
        }
        for size in [8, 25, 100, 1_000] {
            assert!(connect(token(2)).try_acquire(Responses, size * MIB).is_some(), "{size} MiB");
        }
    });
}

#[test]
fn a_waiter_gets_what_is_given_back_also_behind_those_of_a_stalled_client() {
    with_budgets(async |budgets| {
        let [stalled, busy] = [1, 2].map(|number| budgets.connection().account(token(number)));
        let (_retained, mut held) = (fill(&stalled, Responses, MIB), fill(&busy, Responses, MIB));
        let mut first = Box::pin(busy.acquire(Responses, MIB));
        assert!((&mut first).now_or_never().is_none());
        held.pop();
        held.push(first.now_or_never().expect("the release has granted it").unwrap());

        let mut ahead = Vec::from_iter((0..2 * limits::BUDGET_SCAN).map(|_| stalled.acquire(Responses, MIB).boxed()));
        let mut second = Box::pin(busy.acquire_eventually(Responses, MIB));
        assert!(ahead.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        assert!((&mut second).now_or_never().is_none());
        held.pop();
        let _granted = second.await;
        assert_eq!(budgets.usage(Responses).waiting, ahead.len());
    });
}

#[test]
fn only_a_few_requests_of_a_connection_wait_unread() {
    with_budgets(async |budgets| {
        let account = budgets.connection().account(BudgetClient::Host(host(1)));
        let _held = fill(&account, Requests, MIB);
        let wait = || account.acquire_queued(Requests, MIB).boxed();
        let mut queued = Vec::from_iter((0..limits::CONNECTION_QUEUE).map(|_| wait()));
        assert!(queued.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        assert!(matches!(wait().now_or_never(), Some(Err(Error::Busy(_)))));
        queued.pop();
        assert!(wait().now_or_never().is_none());
    });
}

#[test]
fn a_connection_beyond_its_share_makes_no_further_piece() {
    with_budgets(async |budgets| {
        let [account, other] = [(); 2].map(|()| budgets.connection().account(token(1)));
        let charged = Vec::from_iter((0..200).map(|_| account.charge(Responses, MIB)));
        let mut waiting = Box::pin(account.wait_for_capacity(Responses));
        assert!((&mut waiting).now_or_never().is_none() && other.has_capacity(Responses));
        drop(charged);
        assert!(waiting.now_or_never().is_some());
    });
}

#[test]
fn the_bounds_follow_the_memory() {
    block_on(async |world| {
        let account = |gib: u64| ClientBudgets::new(&world.with_memory_limit(gib << 30)).forwarded().account(token(1));
        assert_eq!(fill(&account(1), Responses, MIB).len(), 24);
        assert_eq!(account(16).available(Waits), 150_000);
        assert!(account(1).memory().members() > 66_000);
        assert!(account(16).memory().connections() > 2 * 66_000);
        assert!(account(1).refuse(Waits).to_string().contains("limits.memory"));
    })
    .unwrap();
}

#[test]
fn small_events_are_charged_only_while_their_connection_is_behind() {
    with_budgets(async |budgets| {
        let connection = budgets.connection();
        let account = connection.clone().account(token(1));
        let charged = || account.charge(Responses, account.event_charge(10));
        assert!(charged().is_free());
        let queued = Vec::from_iter((0..300).map(|_| backlog::UnsentChunk::new(&connection, "an event".into())));
        assert!(!charged().is_free());
        drop(queued);
        assert!(charged().is_free() && backlog::stalled_for(&connection).is_none());
    });
}

#[test]
fn connections_pause_when_they_find_a_rise_that_the_backstop_has_not_seen() {
    with_budgets(async |budgets| {
        let connection = budgets.connection();
        assert!((0..10_000).all(|_| !pace::must_pause(&connection)), "it pauses without a backstop");
        // This process uses more than such a limit.
        let limit = 100 * MIB as u64;
        let used = budgets.world.spawn.memory_used(limit).map(|used| used.min(limit));
        let Some(limit) = used.map(|used| used / 2) else { return };
        budgets.set_memory_used(0, limit);
        budgets.pace.resume(0, limit);
        let steps = (0..=limit / limits::STEP_MEMORY).position(|_| pace::must_pause(&connection));
        assert!(steps.is_some() && budgets.pace.paused.notified().now_or_never().is_some());

        let work = pin!(std::future::ready(7));
        let mut paced = pin!(pace::paced(&connection, work));
        assert_eq!((&mut paced).now_or_never(), None);
        budgets.pace.resume(0, u64::MAX / 2);
        assert_eq!(paced.now_or_never(), Some(7));
    });
}
