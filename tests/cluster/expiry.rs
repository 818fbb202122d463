//! A token never works after its `ExpirationTime`, although log time stands still in a backup and in an outage.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_state::archive;
use quorate_state::archive::{BackupArchive, BackupOrigin};
use quorate_state::state::acl::{AclChange, AclToken};
use quorate_state::state::{Command, CommandEntry};
use uuid::Uuid;

use crate::support::cluster::ROOT;
use crate::support::{Cluster, wait_for};

const SHORT: &str = "20000000-0000-4000-8000-000000000002";
const LONG: &str = "30000000-0000-4000-8000-000000000003";

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
}

/// Adds two management tokens to a backup, and returns when the short one ends. The API would let it live for a minute.
fn with_tokens(backup: &[u8]) -> (Vec<u8>, u64) {
    let BackupArchive { meta, mut state, .. } = archive::read(&mut &backup[..]).unwrap();
    let (root, created, short) = (state.acl().by_secret(ROOT).unwrap().1.token.clone(), now(), 5_000);
    for (number, secret, millis) in [(1 << 100, SHORT, short), (1 << 101, LONG, 3_600_000)] {
        let mut token = AclToken { created, ends: Some(created + millis), ..root.clone() };
        token.secret.0 = secret.into();
        let life = Some(Duration::from_millis(millis));
        let change = AclChange::SetToken { accessor: Uuid::from_u128(number), new: true, token, life };
        let command = Command::Acl(Box::new(change));
        state.apply(meta.term, &CommandEntry::new(state.log_time(), command), &mut Vec::new());
        assert!(state.acl().by_secret(secret).is_some());
    }
    let origin =
        BackupOrigin { cluster: meta.quorate.cluster, index: meta.index, term: meta.term, servers: Vec::new() };
    let mut file = Vec::new();
    archive::write(&state, &origin, &mut file).unwrap();
    (file, created + short)
}

#[test]
fn an_expired_token_stays_refused_in_an_outage_after_it_and_after_a_restore() {
    let mut dc = Cluster::primary(1, &[r#"-hcl=acl { token_ttl = "1h" }"#]);
    let agent = dc.host("host", &[]);
    let (server, host) = (dc.client(), agent.client(ROOT));
    host.put("/v1/kv/probe", "");
    let (backup, ends) = with_tokens(&server.backup());
    // The client agent serves this from the permissions that it has cached.
    let own_endpoint = |secret| host.with(secret).send("GET", "/v1/agent/self", "").status;
    let statuses = |secret| [server.write_status(secret), host.write_status(secret), own_endpoint(secret)];

    server.must("PUT", "/v1/snapshot?undo-revocations", &backup);
    wait_for("the token to work while it lives", true, || statuses(SHORT) == [200; 3] || now() >= ends);
    dc.stop(0);
    wait_for("its end", true, || now() > ends);
    let works_in_outage = own_endpoint(SHORT) == 200;

    dc.start(0);
    wait_for("the other token", [200; 3], || statuses(LONG));
    let after_restart = statuses(SHORT);

    server.must("PUT", "/v1/snapshot?undo-revocations", &backup);
    let after_restore = statuses(SHORT);
    assert_eq!((works_in_outage, after_restart, after_restore), (false, [403; 3], [403; 3]));
    assert_eq!(statuses(LONG), [200; 3]);
}
