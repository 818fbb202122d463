//! Rollouts never report a false success: lost hosts, canaries, overlapping folders, rollbacks and imports.

use serde_json::json;

use super::{Desk, has};
use crate::support::{Agent, wait_until};

#[test]
fn a_host_that_drops_out_is_expected_until_it_returns_or_is_forgotten() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    for host in ["stays", "returns", "gone"] {
        desk.kv(&format!("sync -once -host={host} app {host}"));
    }
    desk.kv("put app/a 2");
    desk.kv("sync -once -host=stays app stays");
    for host in ["returns", "gone"] {
        desk.agent.request("DELETE", &format!("/v1/folder/report/app/?host={host}"), b"");
    }
    has(&desk.exits(1, "status -wait -timeout=1ms app"), "missing: gone, returns");
    desk.kv("sync -once -host=returns app returns");
    has(&desk.exits(2, "status app"), &format!("2 of 3 hosts have {}; gone has dropped out", desk.revision()));
    let is_problem = || desk.agent.get("/v1/operator/problems").text().contains("rollout_failed");
    wait_until("the problem", is_problem);
    has(&desk.kv("status -forget=gone app"), "2 of 2 hosts");
    wait_until("the end of the problem", || !is_problem());
}

#[test]
fn a_wait_counts_the_hosts_above_and_those_below_whose_files_change() {
    let desk = Desk::new();
    desk.kv("put app/db/a 1");
    desk.kv("put app/web/a 1");
    desk.exits(1, "sync -once -host=web app/web web false");
    desk.kv("sync -once -host=db app/db db");
    desk.kv("sync -once -host=all -all-keys / all");
    desk.write("in/db/a", "2");
    has(&desk.exits(1, "push -wait -timeout=1ms in app"), "missing: all, db\n");
    has(&desk.exits(2, "status app"), "web failed");

    desk.write("in/db/a", "3");
    desk.kv("push -draft=d -canary=Host_!=_none in app");
    has(&desk.kv("sync -once -host=db app/db db"), "the draft");
    has(&desk.kv("sync -once -host=all -all-keys / all"), "the draft");
    has(&desk.kv("sync -once -host=web app/web web"), "Applied revision");
    assert_eq!([desk.read("db/a").unwrap(), desk.read("all/app/db/a").unwrap()], ["3", "3"]);
    has(&desk.kv("status -wait -draft=d app"), "2 of 2 canaries");
    has(&desk.kv("status -wait app"), "Warning: the canary db runs the draft \"d\"");
    has(&desk.exits(1, "status -wait -all-hosts -timeout=1ms app"), "missing: all, db\n");
    desk.write("in/db/a", "hotfix");
    has(&desk.kv("push in app"), "Warning: the canary db runs the draft");
}

#[test]
fn a_failed_draft_needs_force_also_after_its_canary_has_taken_another() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push -draft=bad -canary=Host_==_h in app");
    desk.exits(1, "sync -once -host=h app out false");
    desk.kv("push -draft=other -canary=Host_==_h in app");
    desk.kv("sync -once -host=h app out");
    has(&desk.exits(1, "draft publish app bad"), "has failed on \"h\"");
    desk.exits(1, "get app/a");
    desk.kv("draft publish -force app bad");
}

#[test]
fn a_failed_rollout_is_undone_and_the_change_of_a_colleague_stays() {
    let desk = Desk::new();
    let report = |error: &str| {
        let report = json!({"Host": "h", "Revision": desk.revision(), "Error": error});
        assert_eq!(desk.agent.put("/v1/folder/report/app/", report.to_string()).status, 200);
    };
    desk.kv("put app/a good");
    desk.kv("put app/deleted good");
    desk.write("in/a", "bad");
    desk.write("in/added", "bad");
    let mut push = desk.spawn("push -prune -wait -rollback-on-failure in app");
    wait_until("the push", || desk.read("log").unwrap().contains("Waiting"));
    desk.kv("put app/other 1");
    let failed = desk.revision();
    report("why");
    wait_until("the rollback", || desk.read("log").unwrap().contains("Rolled back"));
    report("");
    assert_eq!(push.wait(), Some(2));
    has(&desk.exits(2, &format!("status -revision={failed} app")), "h failed: why");
    desk.kv("status app");

    let flags = "-wait -timeout=1ms -rollback-on-failure";
    has(&desk.exits(1, &format!("push {flags} in app")), "Rolled back");
    has(&desk.exits(1, &format!("push -draft=d -canary=Host_==_h {flags} in app")), "Discarded the draft");
    desk.write("same/a", "good");
    has(&desk.exits(1, &format!("push {flags} same app")), "stays, but");
    assert_eq!(desk.kv("get -recurse app"), "app/a:good\napp/deleted:good\napp/other:1\n");
}

#[test]
fn under_review_a_developer_reaches_only_hosts_that_opt_in_and_a_rollback_is_a_draft() {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
    let desk = Desk { agent: Agent::start(&["-dev", acl]), dir: tempfile::tempdir().unwrap() };
    let policy = json!({"Name": "app", "Rules": r#"key_prefix "app/" { policy = "write" }"#});
    desk.agent.put("/v1/acl/policy?token=root", policy.to_string());
    let token = desk.agent.put("/v1/acl/token?token=root", json!({"Policies": [{"Name": "app"}]}).to_string()).json();
    desk.write("token", token["SecretID"].as_str().unwrap());
    desk.kv("put -token=root app/a 1");
    desk.kv("rule set -token=root -review app/");
    desk.write("in/a", "2");
    for filter in ["Host_!=_none", "Meta.QuorateCanary_==_yes_and_Host_==_x_or_Host_!=_x"] {
        desk.kv(&format!("push -token-file=token -draft=d -canary={filter} in app"));
        has(&desk.kv("sync -once -token-file=token -host=a -canary app a"), "the draft");
        has(&desk.kv("sync -once -token-file=token -host=b app b"), "Applied revision");
    }
    desk.exits(1, "sync -once -token=root -host=all -all-keys / all echo_quoted;_false");
    has(&desk.exits(2, "status -token-file=token app"), "all failed: (the token may not read");

    let revision = &desk.agent.get("/v1/folder/draft/app/?name=d&token=root").json()["DraftRevision"];
    let publish =
        format!("draft publish -token=root -revision={revision} -wait -timeout=1ms -rollback-on-failure app d");
    has(&desk.exits(1, &publish), "it needs a review");
    has(&desk.kv("draft list -token=root"), "rollback-");
    assert_eq!(desk.kv("get -token=root app/a"), "2\n");
}

#[test]
fn an_import_under_a_rule_is_one_revision_or_nothing() {
    let desk = Desk::new();
    desk.kv("rule set -format=json app/");
    let rows = |last| json!([{"key": "free", "value": "MQ=="}, {"key": "app/a", "value": "MQ=="}, {"key": "app/b", "value": last}]);
    desk.write("bad", &rows("ew==").to_string());
    desk.write("good", &rows("Mg==").to_string());
    for flags in ["-no-fence", "-lock=l -fence=1"] {
        has(&desk.exits(1, &format!("import {flags} @bad")), "\"app/b\"");
        assert_eq!(desk.agent.get("/v1/kv/?keys").text().trim_matches(['[', ']']), "");
    }
    assert_eq!(desk.kv("import @good"), "Imported: free\nImported: app/a\nImported: app/b\n");
    assert_eq!(desk.agent.get("/v1/kv/free").json()[0]["ModifyIndex"], desk.revision());
}

#[test]
fn a_report_counts_only_for_its_own_draft_among_those_of_one_name() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push -draft=release -canary=Host_==_h in app/broken");
    desk.exits(1, "sync -once -host=h app out false");
    desk.kv("push -draft=release -canary=Host_==_h in app/untested");
    desk.kv("push -draft=release -canary=Host_==_h in app/good");
    desk.exits(1, "sync -once -host=h app out false");
    desk.kv("sync -once -host=h app out");
    has(&desk.exits(1, "draft publish app/broken release"), "has failed on \"h\"");
    has(&desk.exits(1, "status -wait -timeout=1ms -draft=release app/untested"), "0 of 1 canaries");
    has(&desk.kv("status -wait -draft=release app/good"), "1 of 1 canaries");
    desk.kv("push -draft=release -canary=Host_==_other in app/elsewhere");
    desk.kv("sync -once -host=other app other");
    has(&desk.kv("status -draft=release app/elsewhere"), "1 of 1 canaries");
}

#[test]
fn an_atomic_import_never_writes_its_keys_one_by_one() {
    let desk = Desk::new();
    for count in [2, 10_001] {
        let rows = Vec::from_iter((0..count).map(|number| json!({"key": format!("app/{number}"), "value": "MQ=="})));
        desk.write(&count.to_string(), &json!(rows).to_string());
    }
    has(&desk.exits(1, "import -atomic @10001"), "too large for one revision, so nothing");
    has(&desk.exits(1, "import -atomic -lock=l -fence=1 @2"), "Fenced off: the lock is not held");
    desk.exits(1, "get app/0");
    desk.kv("import -atomic @2");
    assert_eq!(desk.agent.get("/v1/kv/app/0").json()[0]["ModifyIndex"], desk.revision());
}

#[test]
fn the_success_of_a_host_does_not_hide_the_failure_of_another_with_its_name() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    for dir in ["one", "one", "two"] {
        desk.kv(&format!("sync -once -host=vm app {dir}"));
        has(&desk.kv("status app"), "1 of 1 hosts");
    }
    desk.kv("put app/a 2");
    desk.exits(1, "sync -once -host=vm app one false");
    desk.kv("sync -once -host=vm app two");
    let status = desk.exits(2, "status app");
    has(&status, &format!("1 of 2 hosts have {}; vm#", desk.revision()));
    has(&status, "several hosts have the same name (vm)");
    desk.kv("sync -once -host=vm app one");
    has(&desk.kv("status app"), "2 of 2 hosts");
    desk.write("in/a", "3");
    has(&desk.exits(1, "push -draft=d -canary=Host_==_vm -wait -timeout=1ms in app"), "0 of 2 canaries");
}
