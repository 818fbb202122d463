//! Admission without a server and without a clock.

use super::*;

const GREEDY: ProposalClient = ProposalClient::Host(1);
const OTHER: ProposalClient = ProposalClient::Host(2);

struct Write {
    _permit: AdmissionPermit,
    wait: AdmissionReceiver,
}

impl Write {
    fn is_admitted(&mut self) -> bool {
        self.wait.take_if(|wait| wait.try_recv().is_ok());
        self.wait.is_none()
    }
}

fn admission() -> TwoLaneProposalGate {
    TwoLaneProposalGate::new(limits::ADMITTED_COMMANDS, limits::admitted_bytes(limits::SEGMENT_BYTES))
}

fn write_at(
    admission: &TwoLaneProposalGate,
    client: ProposalClient,
    cost: ProposalCost,
    now: Instant,
) -> Option<Write> {
    admission.join(client, cost, || now).map(|(permit, wait)| Write { _permit: permit, wait })
}

fn writes(admission: &TwoLaneProposalGate, client: ProposalClient, cost: ProposalCost, count: usize) -> Vec<Write> {
    Vec::from_iter((0..count).map(|_| write_at(admission, client, cost, Instant(0)).unwrap()))
}

fn admitted(writes: &mut [Write]) -> usize {
    writes.iter_mut().map(Write::is_admitted).filter(|is_admitted| *is_admitted).count()
}

fn heavy() -> ProposalCost {
    ProposalCost::new(12_000, 500_000)
}

#[test]
fn ordinary_writes_of_one_client_do_not_wait() {
    for cost in [
        ProposalCost::new(100, 1),
        ProposalCost::new(4_000, 64),
        ProposalCost::new(100_000, 1),
        ProposalCost::new(10_000, 128),
    ] {
        assert!(writes(&admission(), GREEDY, cost, 64).iter().all(|write| write.wait.is_none()), "{cost:?}");
    }
}

#[test]
fn a_client_has_one_heavy_entry_at_a_time_and_its_small_writes_pass() {
    let admission = admission();
    let mut queue = writes(&admission, GREEDY, heavy(), 150);
    assert_eq!(admitted(&mut queue), 1);
    assert_eq!(admitted(&mut writes(&admission, GREEDY, ProposalCost::new(100, 1), 64)), 64);
    assert_eq!(admitted(&mut writes(&admission, OTHER, heavy(), 2)), 1);
    queue.remove(0);
    assert!(queue[0].is_admitted() && admitted(&mut queue) == 1);
}

#[test]
fn many_clients_together_have_few_heavy_entries() {
    let admission = admission();
    let mut all = Vec::from_iter((0..100).flat_map(|host| writes(&admission, ProposalClient::Host(host), heavy(), 2)));
    assert_eq!(admitted(&mut all), limits::HEAVY_ENTRIES);
}

#[test]
fn a_standing_queue_refuses_only_its_own_client_and_delays_another_by_one_turn() {
    for (cost, count) in
        [(ProposalCost::new(500_000, 1), 150), (ProposalCost::new(100, 1), 2 * limits::ADMITTED_COMMANDS)]
    {
        let (admission, later) = (admission(), Instant(0) + limits::BACKLOG_AGE);
        let mut queue = writes(&admission, GREEDY, cost, count);
        assert!(write_at(&admission, GREEDY, cost, later).is_none());
        let mut other = write_at(&admission, OTHER, cost, later).unwrap();
        queue.drain(..2);
        assert!(other.is_admitted());
    }
}

#[test]
fn small_writes_do_not_wait_behind_bulky_ones() {
    let admission = admission();
    let _queue = writes(&admission, GREEDY, ProposalCost::new(500_000, 1), 150);
    assert_eq!(admitted(&mut writes(&admission, OTHER, ProposalCost::new(4_000, 1), 20)), 20);
}

#[test]
fn a_large_deletion_passes_writes_that_wait_only_for_bytes() {
    let admission = admission();
    let _queue = writes(&admission, GREEDY, ProposalCost::new(500_000, 1), 150);
    assert_eq!(admitted(&mut writes(&admission, OTHER, ProposalCost::new(50, 100_000), 1)), 1);
}

#[test]
fn an_entry_that_is_larger_than_its_lane_gets_it_alone_and_is_not_passed() {
    let admission = TwoLaneProposalGate::new(64, limits::MIB);
    let first = writes(&admission, GREEDY, ProposalCost::new(100_000, 1), 1);
    let mut huge = writes(&admission, OTHER, ProposalCost::new(10 * limits::MIB, 1), 1);
    let mut later = writes(&admission, GREEDY, ProposalCost::new(100_000, 1), 1);
    assert_eq!(admitted(&mut huge) + admitted(&mut later), 0);
    drop(first);
    assert_eq!([admitted(&mut huge), admitted(&mut later)], [1, 0]);
}

#[test]
fn writes_that_leave_in_any_order_leave_nothing_behind() {
    let admission = admission();
    let costs = [heavy(), ProposalCost::new(500_000, 1), ProposalCost::new(100, 1), ProposalCost::new(100, 3_000)];
    let write = |number: usize| writes(&admission, ProposalClient::Host(number as u64 % 7), costs[number % 4], 1);
    let mut all = Vec::from_iter((0..500).flat_map(write));
    while !all.is_empty() {
        assert!(admitted(&mut all) > 0, "all writes wait");
        all.remove(7_919 % all.len());
    }
    for lane in [&admission.small, &admission.large] {
        let ledger = lane.ledger.locked();
        assert!(ledger.used == ProposalCost::default() && ledger.shares.is_empty() && ledger.round_robin.is_empty());
    }
}

#[test]
fn a_client_is_its_token_or_else_its_host_or_else_its_server() {
    let (token, follower) = (Uuid::from_u128(77), Some(Uuid::from_u128(78)));
    let caller = |token| Some(EntryCaller { token, fingerprint: None });
    assert_eq!(ProposalClient::of(caller(Some(token)), Some(1), follower), ProposalClient::Token(token));
    assert_eq!(ProposalClient::of(caller(Some(ANONYMOUS)), Some(1), follower), ProposalClient::Host(1));
    assert_eq!(ProposalClient::of(caller(None), None, follower), ProposalClient::Server(follower));
}
