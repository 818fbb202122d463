//! Small histories that the checker must accept, and the same with one wrong decision. Times are in milliseconds.

use serde_json::{Value, json};

use super::*;
use crate::history::{Renewal, RenewalTarget};
use crate::log::Lease;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn request(route: &'static str, name: &str, query: &[(&'static str, &str)], body: Value) -> Request {
    let query = query.iter().map(|(name, value)| (*name, value.to_string())).collect();
    Request { method: "PUT", route, name: name.into(), query, body, ..Request::default() }
}

impl Record {
    fn append(&mut self, at: u64, event: Event) -> &mut ModelLogEntry {
        let revision = self.log.len() as u64 + 2;
        self.log.push(ModelLogEntry { at: ms(at), time: at, term: 1, revision, event, ..ModelLogEntry::default() });
        self.end = ms(at);
        self.log.last_mut().expect("it was just added")
    }

    fn send(&mut self, at: u64, request: Request) {
        let sent = Instant { at: ms(at), entries: self.log.len() };
        self.exchanges.push(RecordedExchange { request, sent, received: None, ended: Some(ms(at)), undisturbed: true });
    }

    /// Handles the last request.
    fn respond(&mut self, status: u16, body: Value) {
        let exchange = self.exchanges.last_mut().expect("a request was sent");
        let received = Instant { entries: self.log.len(), ..exchange.sent };
        exchange.received = Some((received, HttpResponse { status, body, ..HttpResponse::default() }));
    }

    fn write(&mut self, at: u64, id: &str, request: Request) {
        let tag = format!("#{}#", self.log.len());
        let resolved = json!((request.route == "/v1/catalog/register").then_some(false));
        self.send(at, Request { tag: Some(tag.clone()), ..request });
        self.append(at, Event::Write(Write { tag, id: id.into(), resolved, ..Write::default() }));
    }

    fn with_sessions(ttl: &str, ids: &[&str]) -> Record {
        let mut record = Record::default();
        record.write(0, "", request("/v1/catalog/register", "", &[], json!({"Node": "n"})));
        for id in ids {
            record.write(0, id, request("/v1/session/create", "", &[], json!({"Node": "n", "TTL": ttl})));
        }
        record
    }

    /// A lease of 4 s, which is granted at 0 and renewed at 1,000.
    fn with_lease(lease: &Lease) -> Record {
        let mut record = Record::default();
        match lease {
            Lease::Consul(id) => record = Record::with_sessions("2s", &[id]),
            Lease::Etcd(id) => record.write(0, "", request("/v3/lease/grant", "", &[], json!({"ID": id, "TTL": 4}))),
            Lease::ZooKeeper(id) => record.append(0, Event::Other).zookeeper_sessions.push(*id),
        }
        record.renew(lease, 1_000, RenewalTarget::Granted(ms(4_000)));
        record
    }

    fn renew(&mut self, lease: &Lease, at: u64, outcome: RenewalTarget) {
        self.renewals.push(Renewal { lease: lease.clone(), request: String::new(), time: ms(at)..ms(at), outcome });
    }

    /// The session `b` waits for a lock from 2,000 to 7,000.
    fn with_waiter() -> Record {
        let mut record = Record::with_sessions("", &["a", "b"]);
        for session in ["a", "b"] {
            let query = [("session", session), ("wait", "5s")];
            record.write(2_000, "", request("/v1/lock/{*key}", "k", &query, Value::Null));
        }
        record
    }

    /// The guarantees that are violated in a run without faults.
    fn violated(&self) -> String {
        let setup =
            ModelSetup { alone: true, unaffected_until: [("n1".into(), ms(5_000))].into(), ..ModelSetup::default() };
        check(&setup, self).violations.iter().map(|violation| violation.guarantee).collect()
    }
}

/// Each with the guarantees of an early and of a late end.
fn leases() -> [(Lease, &'static str, &'static str); 3] {
    [(Lease::Consul("s".into()), "G1", "G4"), (Lease::Etcd(1), "E4", "E4"), (Lease::ZooKeeper(1), "Z3", "Z3")]
}

#[test]
fn a_lease_expires_neither_early_nor_late() {
    for (lease, early, late) in leases() {
        for (at, violated) in [(4_800, early), (5_000, ""), (8_000, late)] {
            let mut record = Record::with_lease(&lease);
            record.append(at, Event::Expired { lease: lease.clone(), term: 1 });
            assert_eq!(record.violated(), violated, "{lease} at {at}");
        }
    }
}

#[test]
fn only_a_fault_or_a_renewal_that_can_have_succeeded_excuses_a_lease_that_lives_on() {
    for (lease, _, late) in leases() {
        for (outcome, violated) in [(RenewalTarget::Refused, late), (RenewalTarget::Unknown, "")] {
            let mut record = Record::with_lease(&lease);
            record.renew(&lease, 4_000, outcome);
            record.end = ms(8_000);
            assert_eq!(record.violated(), violated, "{lease}");
            record.calm.push(ms(5_000)..record.end);
            assert!(check(&ModelSetup::default(), &record).violations.is_empty(), "{lease}");
        }
    }
}

#[test]
fn a_new_leader_gives_a_lease_its_whole_time_and_decides_for_itself() {
    for (lease, early, _) in leases() {
        for (at, term, violated) in [(5_000, 2, early), (7_000, 2, ""), (7_000, 1, early)] {
            let mut record = Record::with_lease(&lease);
            record.append(3_000, Event::Other).zookeeper_sessions.push(1);
            record.append(at, Event::Expired { lease: lease.clone(), term }).term = 2;
            assert_eq!(record.violated(), violated, "{lease} at {at}");
        }
    }
}

#[test]
fn an_acknowledged_keep_alive_is_a_renewal() {
    let mut record = Record::with_lease(&Lease::Etcd(1));
    record.send(3_000, request("/v3/lease/keepalive", "", &[], json!({"ID": 1})));
    record.respond(200, json!({"result": {"ID": "1", "TTL": "4"}}));
    assert_eq!(record.violated(), "");
    record.append(5_000, Event::Expired { lease: Lease::Etcd(1), term: 1 });
    assert_eq!(record.violated(), "E4");
}

#[test]
fn a_session_without_a_ttl_never_expires() {
    let mut record = Record::with_sessions("", &["s"]);
    record.append(9_000, Event::Expired { lease: Lease::Consul("s".into()), term: 1 });
    assert_eq!(record.violated(), "G1");
}

#[test]
fn a_key_expires_by_true_time() {
    for (at, log_time, violated) in [(2_000, 3_000, "C5"), (3_000, 3_000, ""), (5_000, 3_000, "C5")] {
        let mut record = Record::default();
        record.write(0, "", request("/v1/kv/{*key}", "k", &[("expire", "3s")], "v".into()));
        record.append(at, Event::TimePassed).time = log_time;
        assert_eq!(record.violated(), violated, "at {at}");
    }
}

#[test]
fn a_wait_is_cancelled_only_after_its_client_has_given_up() {
    for (ended, violated) in [(Some(ms(2_900)), ""), (None, "G6")] {
        let mut record = Record::with_waiter();
        record.exchanges[4].ended = ended;
        record.append(3_000, Event::WaitCancelled { lock: "k".into(), session: "b".into(), request_revision: 6 });
        assert_eq!(record.violated(), violated);
    }
}

#[test]
fn a_response_to_a_session_that_still_waits_violates_the_order_of_the_queue() {
    let mut record = Record::with_waiter();
    record.respond(200, json!({"Fence": 6}));
    assert_eq!(record.violated(), "G6");
}

#[test]
fn a_node_fails_only_after_a_fault_has_affected_it() {
    for (at, violated) in [(4_000, "N5"), (9_000, "")] {
        let mut record = Record::default();
        record.append(at, Event::NodeFailed("n1".into()));
        assert_eq!(record.violated(), violated);
    }
}
