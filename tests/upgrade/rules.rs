//! Nested rules of the last release keep their meaning, until somebody sets one of them again.

use quorate_state::state::STATE_FORMAT;

use crate::support::{Cluster, program, stdout, wait_for, wait_until};
use crate::{release, version};

#[test]
fn an_old_rule_still_ends_the_protections_around_it_and_doctor_names_it() {
    let mut cluster = Cluster::bootstrap_by(release(), &[]);
    let client = cluster.client();
    client.put("/v1/folder/rule/app/", r#"{"Secret": true, "Review": true}"#);
    client.put("/v1/folder/rule/app/scratch/", r#"{"Versions": 3}"#);
    let servers = [0, 1, 2].map(|number| {
        let mut server = cluster.stop(number);
        server.restart_as(program());
        wait_until("the new server", || server.get("/v1/folder/rules").status == 200);
        server
    });
    let server = &servers[0];
    wait_for("the new cluster version", u64::from(STATE_FORMAT), || version(&server.client("")));
    let is_secret = || server.get("/v1/folder/content/app/scratch/").json()["Rule"]["Secret"] == true;
    let has_gap = || stdout(&server.run(&["doctor"])).contains("app/scratch/: its own rule ends the secrecy");

    assert_eq!(["app/a", "app/scratch/a"].map(|key| server.put(&format!("/v1/kv/{key}"), "").status), [400, 200]);
    assert!(!is_secret());
    wait_until("the problem", has_gap);

    assert!(server.run(&["kv", "rule", "set", "app/scratch/"]).status.success());
    assert!(server.put("/v1/kv/app/scratch/b", "").status == 400 && is_secret());
    wait_until("the end of the problem", || !has_gap());
}
