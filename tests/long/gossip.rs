//! Healthy hosts keep their sessions while a firewall drops packets. Each test runs in its own network namespace.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::{Agent, Cluster, program, stdout, wait_until};

/// The firewall knows the packets of the isolated agent by this group, because all agents have one address.
const GROUP: u32 = 4242;

/// Runs the current test again in a new network namespace, where it calls `test`.
fn in_namespace(test: impl FnOnce()) {
    const INSIDE: &str = "QUORATE_TEST_NAMESPACE";
    let name = thread::current().name().unwrap().to_string();
    if std::env::var(INSIDE).is_ok_and(|inside| inside == name) {
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
        nft("add table inet faults; add chain inet faults out { type filter hook output priority 0; }");
        return test();
    }
    let mut again = Command::new("unshare");
    again.arg("--net").arg(std::env::current_exe().unwrap()).args(["--exact", &name]).env(INSIDE, &name);
    let output = again.output().unwrap();
    assert!(stdout(&output).contains("1 passed"), "failed, or has no root: {}", stdout(&output));
}

fn nft(command: &str) {
    let status = Command::new("nft").arg(command).status().expect("cannot run nft: install nftables");
    assert!(status.success(), "nft {command}");
}

fn drop_packets(which: &str) {
    nft(&format!("add rule inet faults out {which} drop"));
}

fn heal() {
    nft("flush chain inet faults out");
}

/// Starts an agent that can be cut off from all others.
fn start_victim(cluster: &Cluster, more: &[&str]) -> Agent {
    let mut command = Command::new(program());
    command.gid(GROUP);
    let victim = cluster.spawn_by(command, "victim", &[&[&*cluster.join()], more].concat());
    victim.wait_for_leader();
    victim
}

fn isolate(victim: &Agent) {
    drop_packets(&format!("meta skgid {GROUP} th sport != {}", victim.http.port()));
    for name in ["serf-lan", "serf-wan", "server"] {
        drop_packets(&format!("th dport {}", victim.port(name)));
    }
}

/// Four hosts, each with a session that ends when its host fails.
fn hosts(cluster: &Cluster) -> [Agent; 4] {
    ["h1", "h2", "h3", "h4"].map(|name| {
        let host = cluster.host(name, &[]);
        wait_until("a session", || host.put("/v1/session/create", "").status == 200);
        host
    })
}

fn alive(agent: &Agent) -> usize {
    agent.get("/v1/agent/members").json().as_array().unwrap().iter().filter(|member| member["Status"] == 1).count()
}

fn sessions(agent: &Agent) -> usize {
    agent.get("/v1/session/list").json().as_array().unwrap().len()
}

#[test]
fn a_host_that_was_cut_off_ends_no_session_of_another_host() {
    in_namespace(|| {
        let cluster = Cluster::alone();
        let (hosts, victim) = (hosts(&cluster), start_victim(&cluster, &[]));
        for secs in [8, 11, 15] {
            isolate(&victim);
            thread::sleep(Duration::from_secs(secs));
            wait_until("it to miss somebody", || alive(&victim) < 6);
            heal();
            wait_until("all to be alive", || hosts.iter().chain([&victim]).all(|agent| alive(agent) == 6));
            // Suspicions from the outage run out.
            thread::sleep(Duration::from_secs(6));
            assert_eq!(sessions(&cluster[0]), 4, "after {secs} s");
        }
    });
}

#[test]
fn a_server_that_was_cut_off_and_then_leads_ends_no_session() {
    in_namespace(|| {
        let cluster = Cluster::bootstrap_with(&["-hcl=autopilot { cleanup_dead_servers = false }"]);
        let _hosts = hosts(&cluster);
        let victim = start_victim(&cluster, &["-server", "-hcl=gossip_lan { suspicion_mult = 10 }"]);
        wait_until("it to vote", || cluster.peers().len() == 4);
        let id = victim.get("/v1/agent/self").json()["Config"]["NodeID"].as_str().unwrap().to_string();
        isolate(&victim);
        wait_until("it to miss everybody", || alive(&victim) == 1);
        // Raft heals first, so it is elected before it has corrected its list.
        for port in cluster.ports.iter().map(|ports| ports.server).chain([victim.port("server")]) {
            ["sport", "dport"]
                .iter()
                .for_each(|end| nft(&format!("insert rule inet faults out tcp {end} {port} accept")));
        }
        wait_until("it to lead", || {
            cluster[0].request("POST", &format!("/v1/operator/raft/transfer-leader?id={id}"), b"");
            crate::support::cluster::stat(victim.http, "consul", "leader") == "true"
        });
        thread::sleep(Duration::from_secs(1));
        heal();
        wait_until("all to be alive", || alive(&victim) == 8);
        assert_eq!(sessions(&victim), 4);
    });
}

#[test]
fn without_udp_only_a_dead_host_fails() {
    in_namespace(|| {
        let cluster = Cluster::alone();
        let (server, mut hosts) = (&cluster[0], hosts(&cluster));
        drop_packets("meta l4proto udp");
        thread::sleep(Duration::from_secs(25));
        assert_eq!(sessions(server), 4);
        assert!(hosts.iter().chain([server]).all(|agent| !agent.log().contains("it has failed")));
        hosts[0].kill();
        wait_until("its session to end", || sessions(server) == 3);
    });
}
