//! The services of a real agent: registrations, checks, lookups, and a restart.

use std::fs;
use std::net::TcpListener;
use std::thread;

use crate::support::{Agent, Connection, quorate, stderr, stdout, wait_until};

fn start(dir: &std::path::Path) -> Agent {
    let (data, conf) = (dir.join("data"), dir.join("conf"));
    let conf = format!("-config-dir={}", conf.display());
    Agent::start(&["-server", "-bootstrap", "-node=n1", &format!("-data-dir={}", data.display()), &conf])
}

#[test]
fn a_service_is_found_as_soon_as_it_is_registered_and_well() {
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let agent = Agent::start(&["-dev", "-node=n1"]);
    let check = format!(r#"{{"TCP": "{}", "Interval": "1s"}}"#, target.local_addr().unwrap());
    for id in 0..20 {
        let body = format!(r#"{{"ID": "web-{id}", "Name": "web", "Port": {id}, "Check": {check}}}"#);
        assert_eq!(agent.put("/v1/agent/service/register", body).status, 200);
        let found = agent.get(&format!("/v1/catalog/service/web?filter=ServiceID==\"web-{id}\"").replace('"', "%22"));
        assert!(found.text().contains(&format!("web-{id}")), "registered, then looked up: {}", found.text());
    }
    let well = || {
        let found = agent.get("/v1/health/service/web?passing").text();
        serde_json::from_str::<Vec<serde_json::Value>>(&found).unwrap().len()
    };
    wait_until("every instance to pass", || well() == 20);
    drop(target);
    wait_until("no instance to pass", || well() == 0);
}

#[test]
fn what_was_registered_is_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    fs::write(dir.path().join("conf/db.json"), r#"{"service": {"name": "db", "port": 5432}}"#).unwrap();
    let mut agent = start(dir.path());
    let http = format!("-http-addr={}", agent.http);
    let registered = quorate(&["services", "register", &http, "-name=web", "-port=80"]);
    assert_eq!(stdout(&registered), "Registered service: web\n", "{}", stderr(&registered));
    let beat = r#"{"Name": "beat", "ServiceID": "web", "TTL": "10m"}"#.to_string();
    assert_eq!(agent.put("/v1/agent/check/register", beat).status, 200);
    assert_eq!(agent.put("/v1/agent/check/pass/beat?note=fine", "").status, 200);
    // The agent stores the status of its checks a moment later.
    wait_until("the states to be kept", || {
        fs::read_to_string(dir.path().join("data/agent/states.json")).is_ok_and(|text| text.contains("fine"))
    });
    agent.kill();

    let agent = start(dir.path());
    assert!(agent.get("/v1/agent/checks").text().contains("fine"));
    wait_until("the cluster to have both services", || {
        let services = agent.get("/v1/catalog/services").text();
        services.contains("web") && services.contains("db")
    });

    fs::write(dir.path().join("conf/db.json"), r#"{"service": {"name": "db", "port": 1, "prot": 2}}"#).unwrap();
    let http = format!("-http-addr={}", agent.http);
    let refused = quorate(&["reload", &http]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("db.json") && stderr(&refused).contains("Port"), "{}", stderr(&refused));
    fs::write(dir.path().join("conf/db.json"), "{}").unwrap();
    assert_eq!(quorate(&["reload", &http]).status.code(), Some(0));
    let services = agent.get("/v1/agent/services").text();
    assert!(services.contains("web") && !services.contains("db"), "{services}");
}

#[test]
fn the_log_says_what_the_catalog_has_taken() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    let file = dir.path().join("conf/web.json");
    fs::write(&file, r#"{"service": {"name": "web", "port": 80, "check": {"ttl": "10m"}}}"#).unwrap();
    let agent = start(dir.path());
    let logs = |line: &str| wait_until(line, || agent.log().contains(line));
    logs("synced a service: service=web");
    assert!(agent.get("/v1/catalog/services").text().contains("web"));

    assert_eq!(agent.put("/v1/agent/check/warn/service:web?note=hunter2", "").status, 200);
    logs("synced a check: check=service:web status=warning");
    fs::remove_file(file).unwrap();
    agent.signal("HUP");
    logs("deregistered a service: service=web");
    assert!(!agent.log().contains("hunter2"));
}

#[test]
fn a_service_under_maintenance_is_not_found() {
    let agent = Agent::start(&["-dev", "-node=n1"]);
    let http = format!("-http-addr={}", agent.http);
    let run = |args: &[&str]| {
        let done = quorate(&[&["maint", &http], args].concat());
        assert_eq!(done.status.code(), Some(0), "{}", stderr(&done));
        stdout(&done)
    };
    agent.put("/v1/agent/service/register", r#"{"Name": "web"}"#);
    let found = || agent.get("/v1/health/service/web?passing").text().contains("web");
    assert!(found());
    run(&["-enable", "-service=web", "-reason=new disk"]);
    assert!(run(&[]).contains("new disk") && !found());
    run(&["-disable", "-service=web"]);
    assert!(run(&[]).is_empty() && found());
}

#[test]
fn what_many_programs_register_at_the_same_time_outlives_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    let mut agent = start(dir.path());
    let (http, programs, each) = (agent.http, 8, 40);
    let register = move |program: usize| {
        let mut connection = Connection::open(http).unwrap();
        for number in 0..each {
            let body = format!(r#"{{"ID": "{program}-{number}", "Name": "web", "Check": {{"TTL": "10m"}}}}"#);
            let response = connection.request("PUT", "/v1/agent/service/register", body.as_bytes()).unwrap();
            assert_eq!(response.status, 200, "{}", response.text());
            if number % 4 == 3 {
                let path = format!("/v1/agent/service/deregister/{program}-{}", number - 1);
                assert_eq!(connection.request("PUT", &path, b"").unwrap().status, 200);
            }
        }
    };
    let running: Vec<_> = (0..programs).map(|program| thread::spawn(move || register(program))).collect();
    running.into_iter().for_each(|program| program.join().unwrap());
    let services = |agent: &Agent| agent.get("/v1/agent/services").json();
    let before = services(&agent);
    assert_eq!(before.as_object().unwrap().len(), programs * each * 3 / 4);
    agent.kill();
    assert_eq!(services(&start(dir.path())), before);
}

#[test]
fn a_reload_keeps_overridden_tags_unless_the_file_changes_them() {
    let dir = tempfile::TempDir::new().unwrap();
    fs::create_dir(dir.path().join("conf")).unwrap();
    let define = |tag: &str, port: u16| {
        let text = format!(r#"service {{ name = "db" tags = ["{tag}"] port = {port} enable_tag_override = true }}"#);
        fs::write(dir.path().join("conf/db.hcl"), text).unwrap();
    };
    define("replica", 1);
    let agent = start(dir.path());
    let instance = || agent.get("/v1/catalog/service/db").json().get(0).cloned().unwrap_or_default();
    wait_until("the service", || instance()["ServicePort"] == 1);
    let row = r#"{"Service": "db", "Port": 1, "Tags": ["primary"], "EnableTagOverride": true}"#;
    wait_until("the agent to take the tag", || {
        agent.put("/v1/catalog/register", format!(r#"{{"Node": "n1", "SkipNodeUpdate": true, "Service": {row}}}"#));
        agent.get("/v1/agent/service/db").json()["Tags"][0] == "primary"
    });
    for (defined, port, wanted) in [("replica", 2, "primary"), ("spare", 3, "spare")] {
        define(defined, port);
        assert_eq!(agent.put("/v1/agent/reload", "").status, 200);
        wait_until("the new port", || instance()["ServicePort"] == port);
        assert_eq!(instance()["ServiceTags"][0], wanted);
    }
}
