//! The client with a fake agent.

mod fake;
mod locks;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde_json::json;

use super::address::Address;
use super::http::{Http, Request};
use super::kv::{Consistency, Delete, PutOptions, ReadOptions, Under, When};
use crate::error::Error;
pub(crate) use fake::*;

fn client(fake: &Fake) -> Http {
    Http::new(fake.world(), "localhost:8500".parse().unwrap(), Some("secret")).unwrap()
}

#[test]
fn keys_are_written_and_read_with_their_index_headers() {
    block_on(async {
        let fake = Fake::default();
        let client = client(&fake);
        let key = "a b/ü?#";
        let options = PutOptions { flags: 42, ..PutOptions::default() };
        assert!(client.kv_put(key, Bytes::from_static(b"\xff\x00"), &options).await.unwrap());
        let read = client.kv_get(key, &ReadOptions::default()).await.unwrap();
        let pair = read.data.unwrap();
        assert_eq!((pair.key.as_str(), &pair.value[..], pair.flags), (key, &b"\xff\x00"[..], 42));
        assert_eq!((read.index, read.known_leader, read.last_contact.as_millis()), (1, true, 7));
        assert_eq!(
            fake.requests(),
            ["PUT /v1/kv/a%20b/%C3%BC%3F%23?flags=42 token=secret", "GET /v1/kv/a%20b/%C3%BC%3F%23 token=secret"]
        );
        assert_eq!(fake.connections(), 1, "the connection is kept");
        assert_eq!(client.leader().await.unwrap().as_deref(), Some("127.0.0.1:8300"));
        assert_eq!(client.peers().await.unwrap(), ["127.0.0.1:8300"]);
    });
}

#[test]
fn every_option_reaches_the_agent() {
    block_on(async {
        let fake = Fake::default();
        let client = client(&fake);
        let read = ReadOptions {
            consistency: Consistency::Consistent,
            index: 9,
            wait: Some(Duration::from_millis(1500)),
            datacenter: Some("dc 2".into()),
        };
        client.kv_keys("web", "/", &read).await.unwrap();
        client.kv_list("", &ReadOptions { consistency: Consistency::Stale, ..ReadOptions::default() }).await.unwrap();
        for when in [
            When::Unchanged(7),
            When::Acquire("s&1".into()),
            When::Release("s1".into(), None),
            When::Release("s1".into(), Some(7)),
        ] {
            let options = PutOptions { when, ..PutOptions::default() };
            client.kv_put("k", Bytes::new(), &options).await.unwrap();
        }
        client.kv_delete("k", &Delete::Unchanged(3), None, None).await.unwrap();
        client
            .kv_delete("k/", &Delete::Prefix, Some(&Under { lock: "a/b".into(), fence: 7 }), Some("dc2"))
            .await
            .unwrap();
        let requests: Vec<String> = fake.requests().iter().map(|r| r.replace(" token=secret", "")).collect();
        assert_eq!(
            requests,
            [
                "GET /v1/kv/web?keys&separator=%2F&consistent&index=9&wait=1500ms&dc=dc%202",
                "GET /v1/kv/?recurse&stale",
                "PUT /v1/kv/k?cas=7",
                "PUT /v1/kv/k?acquire=s%261",
                "PUT /v1/kv/k?release=s1",
                "PUT /v1/kv/k?release=s1&fence=7",
                "DELETE /v1/kv/k?cas=3",
                "DELETE /v1/kv/k/?recurse&lock=a%2Fb&fence=7&dc=dc2",
            ]
        );
    });
}

#[test]
fn a_lost_answer_is_unknown_for_a_write_and_never_sent_twice() {
    block_on(async {
        for fault in [Fault::Hangup, Fault::Silence] {
            let fake = Fake::default();
            let client = client(&fake);
            client.leader().await.unwrap();
            fake.requests();
            fake.fail_next(fault);
            let error = client.kv_put("k", Bytes::new(), &PutOptions::default()).await.unwrap_err();
            assert!(matches!(&error, Error::Unknown(reason) if reason.contains("may or may not")), "{error}");
            assert_eq!(fake.requests().len(), 1);
            fake.fail_next(fault);
            let error = client.snapshot_restore(Bytes::new(), Some("dc2")).await.unwrap_err();
            assert!(matches!(&error, Error::Unknown(reason) if reason.contains("may or may not")), "{error}");
            assert_eq!(fake.requests(), ["PUT /v1/snapshot?dc=dc2 token=secret"]);
            fake.fail_next(fault);
            let error = client.snapshot_save(true, None).await.unwrap_err();
            assert!(matches!(error, Error::Retry(_)), "{error}");
            assert_eq!(fake.requests(), ["GET /v1/snapshot?stale token=secret"]);
            fake.fail_next(fault);
            let error = client.kv_get("k", &ReadOptions::default()).await.unwrap_err();
            assert!(matches!(error, Error::Retry(_)), "{error}");
            assert!(client.kv_put("k", Bytes::new(), &PutOptions::default()).await.unwrap(), "it connects again");
        }
    });
}

#[test]
fn a_connection_that_was_closed_while_idle_is_made_anew() {
    block_on(async {
        let fake = Fake::default();
        let client = client(&fake);
        client.leader().await.unwrap();
        fake.hang_up();
        // The client needs this time to notice the end of the connection.
        fake.world().sleep(Duration::from_millis(100)).await;
        assert!(client.kv_put("k", Bytes::new(), &PutOptions::default()).await.unwrap());
        assert_eq!((fake.requests().len(), fake.connections()), (2, 2));
    });
}

#[test]
fn statuses_become_errors_by_who_must_act() {
    block_on(async {
        let fake = Fake::default();
        let client = client(&fake);
        for (status, text, expected) in [
            (400, "Missing key name", Error::Request("localhost:8500 answered 400: Missing key name".into())),
            (413, "too big\n", Error::TooLarge("localhost:8500 answered 413: too big".into())),
            (503, "", Error::Retry("localhost:8500 answered 503 Service Unavailable".into())),
            (500, "No cluster leader", Error::Unknown("localhost:8500 answered 500: No cluster leader".into())),
            // A 404 without an index is from a proxy, so it does not mean that the key is missing.
            (404, "no backend", Error::Request("localhost:8500 answered 404: no backend".into())),
        ] {
            fake.fail_next(Fault::Status(status, text));
            assert_eq!(client.kv_get("k", &ReadOptions::default()).await.unwrap_err(), expected);
        }
    });
}

#[test]
fn who_cannot_be_reached_is_named_with_a_cure() {
    block_on(async {
        let world = Fake::default().world();
        let http = |address: &str| Http::new(world.clone(), address.parse::<Address>().unwrap(), None).unwrap();
        let refused = http("127.0.0.1:1").leader().await.unwrap_err();
        assert!(
            matches!(&refused, Error::Retry(reason) if reason.contains("refused at 127.0.0.1:1: is the agent running?"))
        );
        let unknown = http("nowhere:1").leader().await.unwrap_err().to_string();
        assert!(unknown.contains("cannot connect to nowhere:1"), "{unknown}");
        let forbidden = Http::new(world.clone(), "a".parse().unwrap(), Some("line\nbreak"));
        assert!(matches!(forbidden, Err(Error::Request(_))));
    });
}

#[test]
fn an_answer_that_makes_no_sense_is_an_error() {
    block_on(async {
        let fake = Fake::default();
        let client = client(&fake);
        fake.fail_next(Fault::Status(200, "<html>"));
        assert!(matches!(client.kv_get("k", &ReadOptions::default()).await, Err(Error::Retry(_))));
        fake.fail_next(Fault::Status(200, "maybe"));
        let put = client.kv_put("k", Bytes::new(), &PutOptions::default()).await;
        assert!(matches!(put, Err(Error::Unknown(_))));
        fake.fail_next(Fault::Status(204, ""));
        let reply = client.send(Request::new(Method::GET, "/".into())).await.unwrap();
        assert_eq!(reply.status, StatusCode::NO_CONTENT);
    });
}
