//! Semaphores, fences and certificates through restores, rebuilds and rotations.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use serde_json::{Value, json};

use crate::support::cluster::ROOT;
use crate::support::{Client, Cluster, retry, wait_for};

const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;

/// Tries to take a slot of a semaphore for two, as Consul's clients do when no other contender lives.
fn take_slot(client: &Client, prefix: &str, session: &str) -> bool {
    let contends = client.put(&format!("/v1/kv/{prefix}/{session}?acquire={session}&flags={SEMAPHORE_FLAGS}"), "");
    assert_eq!(contends, true, "Consul's clients give up if they cannot contend");
    let path = format!("/v1/kv/{prefix}/.lock");
    let found = client.send("GET", &path, "");
    let index = if found.status == 404 { json!(0) } else { found.json()[0]["ModifyIndex"].take() };
    let holders = json!({"Limit": 2, "Holders": {session: true}});
    client.put(&format!("{path}?cas={index}&flags={SEMAPHORE_FLAGS}"), holders) == true
}

#[test]
fn a_restore_gives_away_no_slot_while_its_holder_may_rely_on_it() {
    let dc = Cluster::primary(1, &[]);
    let client = dc.client();
    let early = client.create_session("");
    assert!(take_slot(&client, "in-backup", &early));
    let backup = client.backup();
    client.put(&format!("/v1/session/destroy/{early}"), "");
    assert!(take_slot(&client, "after-backup", &client.create_session("")));
    let brief = client.put("/v1/session/create?exact", json!({"TTL": "3s", "LockDelay": "0s"}))["ID"].take();
    // Under load this session can end first. Then its semaphore is free at once.
    let brief = brief.as_str().unwrap();
    client.send("PUT", &format!("/v1/kv/brief/{brief}?acquire={brief}&flags={SEMAPHORE_FLAGS}"), "");

    client.restore(&backup);
    let session = client.create_session("");
    let taken = ["in-backup", "after-backup", "unused"].map(|prefix| take_slot(&client, prefix, &session));
    assert_eq!(taken, [false, false, true]);
    let refusal = client.run("lock -n=2 -timeout=1s in-backup echo held").unwrap_err();
    assert!(refusal.contains("Did not get the lock"), "{refusal}");
    assert_eq!(client.run("lock -n=2 -timeout=60s brief echo held").as_deref(), Ok("held\n"), "a delay ends");

    client.run("operator cluster set -lock-delay=10m").unwrap();
    assert!(!take_slot(&client, "another", &session), "the operator's delay is for all semaphores");
    client.run("operator cluster set -lock-delay=0s").unwrap();
    assert!(take_slot(&client, "another", &session));
}

#[test]
fn a_second_rebuild_from_one_backup_repeats_no_fence() {
    let mut dc = Cluster::primary(1, &[]);
    let client = dc.client();
    let backup = client.backup();
    let fences = [20, 0].map(|writes| {
        dc.rebuild();
        client.restore(&backup);
        (0..writes).for_each(|value| assert_eq!(client.put("/v1/kv/k", value), true));
        client.put(&format!("/v1/lock/job?session={}", client.create_session("")), "")["Fence"].as_u64().unwrap()
    });
    assert!(fences[0] < fences[1], "{fences:?}");
    assert!(fences[1] < 1 << 53, "JavaScript would round it");
}

fn active_root(client: &Client) -> Value {
    let roots = client.get("/v1/connect/ca/roots");
    roots["Roots"].as_array().unwrap().iter().find(|root| root["Active"] == true).unwrap().clone()
}

fn certificates(pem: &Value) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_str().unwrap().as_bytes()).map(Result::unwrap).collect()
}

/// Verifies a chain as a peer does that trusts only this root.
fn verify(chain: &[CertificateDer<'_>], root: &Value) -> Result<(), String> {
    let mut roots = RootCertStore::empty();
    roots.add(certificates(&root["RootCert"]).remove(0)).unwrap();
    #[expect(deprecated, reason = "the program uses this provider, too")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
    verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map(drop).map_err(|error| error.to_string())
}

#[test]
fn a_leaf_is_trusted_with_any_root_of_two_rotations_and_follows_a_rebuild() {
    let mut dc = Cluster::primary(1, &[]);
    let agent = dc.host("host", &[]);
    let (server, host) = (dc.client(), agent.client(ROOT));
    let leaf_of = |root: &Value| {
        retry("a leaf of the active root", || {
            let chain = certificates(&host.get("/v1/agent/connect/ca/leaf/web")["CertPEM"]);
            verify(&chain[..1], root).map(|()| chain)
        })
    };
    host.get("/v1/agent/connect/ca/leaf/web");
    let mut roots = vec![active_root(&server)];
    for _ in 0..2 {
        server.run("connect ca rotate").unwrap();
        roots.push(active_root(&server));
    }
    let chain = leaf_of(&roots[2]);
    assert!(verify(&chain[..1], &roots[0]).is_err(), "the root is another one");
    assert_eq!(Vec::from_iter(roots.iter().map(|root| verify(&chain, root))), [Ok(()), Ok(()), Ok(())]);
    let listed = roots[2]["IntermediateCerts"].as_array().unwrap().iter().map(certificates);
    assert_eq!(Vec::from_iter(listed), [[chain[1].clone()], [chain[2].clone()]]);

    dc.rebuild();
    wait_for("a root", 1, || server.get("/v1/connect/ca/roots")["Roots"].as_array().map_or(0, Vec::len));
    assert!(verify(&leaf_of(&active_root(&server)), &roots[2]).is_err(), "the lost root has signed nothing new");
}
