//! The screen for clusters that are too large or too broken for a test with real agents.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use super::fetch::{StatusReading, StatusReadings};
use super::text::HealthLevel;
use super::{parts, screen, verdict};
use crate::error::{Error, Result};
use crate::world::WallTime;

const DAY: u64 = 24 * 60 * 60 * 1000;

fn read<T: DeserializeOwned>(body: Value) -> Result<StatusReading<T>> {
    Ok(StatusReading { data: serde_json::from_value(body).unwrap(), doubt: None })
}

fn member(number: usize, is_server: bool, is_alive: bool) -> Value {
    let mut tags = json!({"build": "1.17.0+quorate.0.3.0:"});
    if is_server {
        tags["port"] = json!("8300");
    }
    let status = if is_alive { 1 } else { 4 };
    json!({
        "Name": format!("h{number}"), "Addr": format!("10.0.{}.{}", number / 256, number % 256), "Port": 8301,
        "Tags": tags, "Status": status,
        "ProtocolMin": 1, "ProtocolMax": 5, "ProtocolCur": 2, "DelegateMin": 2, "DelegateMax": 5, "DelegateCur": 4,
    })
}

fn server(number: u64, lag: u64) -> Value {
    json!({
        "ID": Uuid::nil(), "Name": format!("h{number}"), "Address": "", "SerfStatus": "alive",
        "Version": "1.17.0+quorate.0.3.0", "Leader": number == 1, "LastContact": "20ms", "LastTerm": 1,
        "LastIndex": 1000 - lag, "Healthy": lag < 250, "Voter": true, "StableSince": "",
    })
}

fn details() -> Value {
    json!([{
        "Node": "h1",
        "Certificates": [
            {"Name": "host certificate", "ExpirationTime": "1970-03-03T00:00:00Z", "Renewed": true},
            {"Name": "CA", "ExpirationTime": "1971-01-02T00:00:00Z"},
        ],
        "Backups": {"Interval": "1h0m0s", "Files": [{"Time": "1970-01-01T23:48:00Z", "Size": 2048}]},
    }])
}

fn healthy() -> StatusReadings {
    let servers = [server(1, 0), server(2, 3), server(3, 0)];
    StatusReadings {
        leader: read(json!("10.0.0.1:8300")),
        voters: read(json!(["10.0.0.1:8300", "10.0.0.2:8300", "10.0.0.3:8300"])),
        servers: read(json!({"Healthy": true, "FailureTolerance": 1, "Servers": servers})),
        read_replicas: 0,
        members: read((1..=3).map(|number| member(number, true, true)).collect()),
        services: read(json!({"Total": 4, "Failing": 0, "Rows": []})),
        cluster: read(json!({
            "Version": 11, "EnforceAgentTokens": true, "LockDelay": "0s", "StoredBytes": 1024, "QuotaBytes": 4096,
            "Servers": [],
        })),
        diagnosis: read(json!({"Nodes": 1, "Details": details()})),
        federation: read(json!({})),
    }
}

/// At the beginning of the second day of 1970.
fn rendered(readings: &StatusReadings, has_colours: bool) -> (HealthLevel, String) {
    let parts = parts::evaluate(readings, WallTime(DAY));
    let (level, verdict) = verdict(&parts, "dc1");
    (level, screen(&parts, (level, &verdict), has_colours))
}

#[test]
fn a_healthy_cluster_shows_every_part() {
    let expected = "Everything is well in dc1.

ok       Leader        h1; 3 of 3 voters healthy, 1 may fail
ok       Servers       3 of 3 healthy
                       h1  leader    0.3.0  lag 0
                       h2  follower  0.3.0  lag 3
                       h3  follower  0.3.0  lag 0
ok       Hosts         3 alive
ok       Services      4 passing
ok       Quota         25% used: 1.00 KiB of 4.00 KiB
ok       Backup        12m ago on h1, 2.00 KiB
ok       Certificates  host certificate of h1 expires in 60 days, and renews itself
                       CA of h1 expires in 365 days
ok       Problems      none
";
    assert_eq!(rendered(&healthy(), false), (HealthLevel::Ok, expected.to_owned()));
    assert!(rendered(&healthy(), true).1.starts_with("\x1b[32mEverything is well in dc1.\x1b[0m\n"));
}

#[test]
fn a_large_broken_cluster_fits_on_a_screen_with_the_worst_first() {
    let service = |number: usize| {
        let instances = json!({"Passing": usize::from(number != 150), "Warning": 0, "Critical": 1});
        json!({"Name": format!("\x1b[2J\n{number}"), "Instances": instances})
    };
    let problem = |number: usize| {
        let severity = if number == 9 { "error" } else { "warning" };
        json!({"Node": "h1", "Kind": format!("k{number}"), "Severity": severity, "Summary": format!("p{number}")})
    };
    let servers = Vec::from_iter((1..=9).map(|number| server(number, if number == 9 { 700 } else { 0 })));
    let (services, problems) = (Vec::from_iter((0..200).map(service)), Vec::from_iter((0..10).map(problem)));
    let readings = StatusReadings {
        servers: read(json!({"Healthy": false, "FailureTolerance": 3, "Servers": servers})),
        members: read((1..=2000).map(|number| member(number, number <= 9, number <= 1500)).collect()),
        services: read(json!({"Total": 900, "Failing": 200, "Rows": services})),
        diagnosis: read(json!({"Nodes": 1, "Problems": problems, "Details": details()})),
        ..healthy()
    };
    let (level, text) = rendered(&readings, false);
    assert_eq!((level, text.lines().count()), (HealthLevel::Error, 23), "{text}");
    assert!(!text.contains('\x1b') && text.lines().all(|line| line.chars().count() <= 100), "{text}");
    let below = |summary: &str| text.lines().skip_while(|line| !line.contains(summary)).nth(1).unwrap().trim();
    assert!(below("8 of 9 healthy").starts_with("h9  follower  0.3.0  lag 700, unhealthy"), "{text}");
    assert_eq!(below("1500 alive, 500 failed"), "failed: h1501, h1502, h1503, …");
    assert!(below("200 of 900 failing").starts_with("[2J 150 "), "{text}");
    assert!(below("10 open").starts_with("p9 "), "{text}");
}

#[test]
fn the_full_quota_of_a_prefix_leaves_the_cluster_well() {
    let problem = json!({"Node": "h1", "Kind": "prefix_quota_near", "Severity": "warning", "Subject": "etcd"});
    let diagnosis = read(json!({"Nodes": 1, "Problems": [problem], "Details": details()}));
    let (level, text) = rendered(&StatusReadings { diagnosis, ..healthy() }, false);
    assert_eq!(level, HealthLevel::Ok, "{text}");
    assert!(text.ends_with("Problems      only quotas of prefixes; see quorate quota list\n"), "{text}");
}

#[test]
fn the_used_up_share_of_a_token_leaves_the_cluster_well() {
    let problem = json!({"Node": "h1", "Kind": "token_share_near", "Severity": "warning", "Subject": "user"});
    let diagnosis = read(json!({"Nodes": 1, "Problems": [problem], "Details": details()}));
    let (level, text) = rendered(&StatusReadings { diagnosis, ..healthy() }, false);
    assert_eq!(level, HealthLevel::Ok, "{text}");
    assert!(text.ends_with("Problems      only limits of teams; see quorate doctor\n"), "{text}");
}

#[test]
fn without_a_leader_gossip_shows_the_lost_quorum() {
    let readings = StatusReadings {
        leader: read(json!("")),
        servers: Err(Error::Retry("there is no leader".into())),
        members: read((1..=3).map(|number| member(number, true, number == 1)).collect()),
        ..healthy()
    };
    let text = rendered(&readings, false).1;
    assert!(text.starts_with("Something is broken in dc1: leader.\n"), "{text}");
    assert!(text.contains("none: 1 of 3 voters alive, and a quorum needs 2") && text.contains("h2  failed  0.3.0"));
}

#[test]
fn a_leader_that_does_not_respond_is_not_well() {
    let level = |error: &str| {
        let readings = StatusReadings { servers: Err(Error::Retry(error.into())), ..healthy() };
        parts::evaluate(&readings, WallTime(DAY))[0].1.level
    };
    let errors = [
        "h1:8500 answered 500: No cluster leader",
        "h1:8500 has not responded",
        "h1:8500 answered 403: Permission denied",
    ];
    assert_eq!(errors.map(level), [HealthLevel::Error, HealthLevel::Unknown, HealthLevel::Ok]);
}

#[test]
fn two_voters_or_a_server_that_waits_for_its_vote_are_not_well() {
    for (count, voters, read_replicas, expected) in [
        (1, 1, 0, HealthLevel::Ok),
        (2, 2, 0, HealthLevel::Warning),
        (3, 1, 0, HealthLevel::Warning),
        (3, 1, 2, HealthLevel::Ok),
        (4, 3, 0, HealthLevel::Warning),
        (4, 3, 1, HealthLevel::Ok),
    ] {
        let mut servers = Vec::from_iter((1..=count).map(|number| server(number, 0)));
        servers[voters..].iter_mut().for_each(|server| server["Voter"] = false.into());
        let servers = read(json!({"Healthy": true, "FailureTolerance": (voters - 1) / 2, "Servers": servers}));
        let parts = parts::evaluate(&StatusReadings { servers, read_replicas, ..healthy() }, WallTime(DAY));
        assert_eq!(parts[0].1.level, expected, "{}", parts[0].1.summary);
    }
}

#[test]
fn hosts_without_details_are_unknown() {
    let text = rendered(&StatusReadings { diagnosis: read(json!({"Nodes": 3})), ..healthy() }, false).1;
    assert!(text.starts_with("Cannot tell whether everything is well in dc1. Unknown: backup, certificates.\n"));
    assert!(text.contains("unknown for 3 hosts with no response"), "{text}");
}

#[test]
fn an_old_backup_and_an_expired_certificate_are_not_well() {
    let level = |days: u64, wanted: &str| {
        let parts = parts::evaluate(&healthy(), WallTime(days * DAY));
        parts.iter().find(|(title, _)| *title == wanted).unwrap().1.level
    };
    assert_eq!([level(2, "Backup"), level(2, "Certificates")], [HealthLevel::Warning, HealthLevel::Ok]);
    assert_eq!(level(62, "Certificates"), HealthLevel::Error);
}

#[test]
fn a_backup_is_well_if_one_is_current_and_all_servers_encrypt() {
    let server = |node: &str, minute: u8, outdated: bool, encrypted: bool| {
        let files = [json!({"Name": "a.snap.age", "Size": 7, "Time": format!("1970-01-01T23:{minute}:00Z")})];
        json!({"Node": node, "Backups": {"Interval": "1h", "Outdated": outdated, "Encrypted": encrypted, "Files": files}})
    };
    let screen =
        |details: Value| rendered(&StatusReadings { diagnosis: read(json!({"Details": details})), ..healthy() }, false);
    let (level, text) = screen(json!([server("h1", 50, true, true), server("h2", 40, false, true)]));
    assert!(level == HealthLevel::Ok && text.contains("20m ago on h2, 7 B, encrypted"), "{text}");
    let with = |field: &str, value: Value| {
        let mut details = server("h1", 50, false, true);
        details["Backups"]["Files"][0][field] = value;
        json!([details])
    };
    for (details, fault) in [
        (with("Name", json!("a.snap")), "older than backup.recipients"),
        (with("Size", json!(0)), "the file is empty"),
        (json!([server("h1", 50, true, true)]), "older than the last rotation"),
        (json!([server("h1", 50, false, true), server("h2", 40, false, false)]), "not encrypted on h2"),
        (json!([{"Backups": {"Interval": "1h"}}]), "no server has a file"),
    ] {
        let text = screen(details).1;
        assert!(text.starts_with("Something needs attention in dc1: backup.") && text.contains(fault), "{text}");
    }
}

#[test]
fn an_unreachable_datacenter_and_a_rotation_appear() {
    let links = json!([{"Datacenter": "dc2"}, {"Datacenter": "dc3", "Reachable": true}]);
    let replica = |source: &str| json!({"Kind": "tokens", "SourceDatacenter": source, "Error": "failed"});
    let rotation = json!({"Hosts": 3, "HostsDone": 2, "WaitingFor": ["h3"]});
    let readings = StatusReadings {
        federation: read(json!({"Links": links, "Replicas": [replica("dc2"), replica("dc3")]})),
        diagnosis: read(json!({"Details": [{"Rotation": rotation}]})),
        ..healthy()
    };
    let text = rendered(&readings, false).1;
    assert!(text.starts_with("Something needs attention in dc1: datacenters, rotation.\n"), "{text}");
    for line in ["1 of 2 others reachable", "dc2 is unreachable", "tokens from dc3 is not current", "it waits for h3"] {
        assert!(text.contains(line), "{text}");
    }
    assert!(!text.contains("from dc2"), "{text}");
}
