//! `quorate lock -every` and `-service`, with real processes. This file has what the tests of both flags share.

mod every;
mod service;

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use crate::locks::holder::{Holder, Log};
use crate::support::{Agent, stderr, stdout, wait_for};

/// A child that writes its name, and then runs until the file `go` exists.
fn until_go(name: &str) -> String {
    format!("echo {name}; while [ ! -e $DIR/go ]; do sleep 0.02; done")
}

fn wait_for_waiters(agent: &Agent, count: usize) {
    wait_for("the waiters", count, || agent.get("/v1/lock/job/.lock").json()["Queue"].as_array().unwrap().len());
}

#[track_caller]
fn assert_ends(holder: &mut Holder, code: i32, says: &str) {
    assert_eq!(holder.wait(), Some(code));
    assert!(holder.said().contains(says), "it does not say {says:?}");
}

/// A relay to an agent. If `intercept` returns a status and a body for the beginning of a request, the agent does not get
/// that request.
fn relay(agent: &Agent, intercept: impl Fn(&str) -> Option<(u16, String)> + Send + Sync + 'static) -> SocketAddr {
    let (listener, to, intercept) = (TcpListener::bind("127.0.0.1:0").unwrap(), agent.http, Arc::new(intercept));
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let Ok(mut server) = TcpStream::connect(to) else { continue };
            let (mut responses, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || std::io::copy(&mut responses, &mut back));
            let intercept = intercept.clone();
            thread::spawn(move || {
                // Each request here arrives in one piece.
                let mut buffer = vec![0; 64 * 1024];
                while let Ok(read @ 1..) = client.read(&mut buffer) {
                    let _ = match intercept(&String::from_utf8_lossy(&buffer[..read])) {
                        Some((status, body)) => {
                            write!(client, "HTTP/1.1 {status} Status\r\nContent-Length: {}\r\n\r\n{body}", body.len())
                        }
                        None => server.write_all(&buffer[..read]),
                    };
                }
                let _ = server.shutdown(Shutdown::Both);
            });
        }
    });
    address
}

#[test]
fn a_blank_child_is_no_successful_run() {
    let agent = Agent::start(&["-dev"]);
    for child in ["", " "] {
        assert_eq!(agent.run(&["lock", "-every=24h", "job", child]).status.code(), Some(1), "{child:?}");
    }
    assert_eq!(stdout(&agent.run(&["lock", "-every=24h", "job", "echo ran"])), "ran\n");
}

#[test]
fn bad_flags_are_refused_before_anything_is_done() {
    let agent = Agent::start(&["-dev"]);
    for (flags, says) in [
        ("-every=24h -n=2", "-every runs a job on only one host: leave out -n"),
        ("-service=db1 -n=2", "-service elects only one leader: leave out -n"),
        ("-every=0s", "-every must be at least 1s"),
        ("-every=-24h", "-every must be at least 1s"),
        ("-every=1d", "use h, m, s"),
        ("-service=", "-service is empty"),
    ] {
        let output =
            agent.run(&Vec::from_iter(["lock"].into_iter().chain(flags.split(' ')).chain(["job", "echo ran"])));
        assert_eq!((output.status.code(), &*stdout(&output)), (Some(1), ""), "{flags}");
        assert!(stderr(&output).contains(says), "{flags}: {}", stderr(&output));
    }
    assert_eq!(agent.get("/v1/session/list").text().trim(), "[]");
}

#[test]
fn consul_and_an_older_cluster_fail_the_command_before_it_waits() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    let _holder = Holder::start(&log, agent.http, &[], &until_go("holds"));
    log.wait_for("holds");
    let old_version = "this needs cluster version 13, and the cluster has version 12";
    for (status, body, says) in
        [(404, "Invalid URL path", "is Consul or an older release"), (400, old_version, old_version)]
    {
        let old = relay(&agent, move |request| request.contains(" /v1/job/").then(|| (status, body.into())));
        for flag in ["-every=24h", "-service=db1"] {
            assert_ends(&mut Holder::start(&log, old, &[flag], "echo ran"), 1, says);
        }
    }
    assert_eq!(log.lines(), ["holds"]);
    assert_eq!(agent.get("/v1/session/list").json().as_array().unwrap().len(), 1);
}
