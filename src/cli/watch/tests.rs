//! Tests whole watches with a scripted agent: what their handlers get, and how they end.

use std::process::ExitCode;

use crate::cli::fake::scripted::{Act, Scripted, bookmark, changes, head, record};
use crate::cli::tests::Terminal;

/// The handler's response after success.
const OK: (u16, &str, &str) = (200, "", "");

/// Runs a watch with a handler. `responses` are the responses of the agent and of the handler, in order. Returns the
/// requests after the first one, standard output and standard error.
fn watch(args: &[&str], responses: &[(u16, &str, &str)]) -> (Vec<String>, String, String) {
    let agent = Scripted::default();
    agent.then_respond(200, "", "\"127.0.0.1:8300\"");
    for (status, headers, body) in responses {
        agent.then_respond(*status, headers, body);
    }
    // In the end the handler fails, which ends the watch.
    agent.then_respond(500, "", "enough");
    let args = [&["watch", "-http-handler=http://127.0.0.1:9000/h"], args].concat();
    let (out, err, code) = Terminal::at(agent.world()).run(&args);
    assert_eq!(code, ExitCode::FAILURE);
    let requests = agent.requests();
    assert_eq!(requests[0], "GET /v1/status/leader");
    (lines(&requests[1..]), out, err)
}

/// Removes the line breaks at the end of bodies.
fn lines(requests: &[String]) -> Vec<String> {
    requests.iter().map(|request| request.trim_end().to_string()).collect()
}

const ENOUGH: &str = "Error! the handler failed: 127.0.0.1:9000 answered 500: enough\n";

#[test]
fn a_handler_is_told_at_once_and_of_each_change_but_of_nothing_twice() {
    let (requests, out, err) = watch(
        &["-type=keyprefix", "-prefix=a/", "-stale"],
        &[
            (200, "X-Consul-Index: 5\r\n", r#"[ {"Key": "a/b"} ]"#),
            OK,
            (200, "X-Consul-Index: 5\r\n", r#"[{"Key":"a/b"}]"#),
            (200, "X-Consul-Index: 8\r\n", r#"[{"Key":"a/b"}]"#),
            (404, "X-Consul-Index: 9\r\n", ""),
            OK,
            (200, "X-Consul-Index: 3\r\n", r#"[{"Key":"a/c"}]"#),
            OK,
            (200, "X-Consul-Index: 4\r\n", "[]"),
        ],
    );
    assert_eq!((out.as_str(), err.as_str()), ("", ENOUGH));
    assert_eq!(
        requests,
        [
            "GET /v1/kv/a/?recurse&stale",
            r#"POST /h index=5 [{"Key":"a/b","Session":""}]"#,
            "GET /v1/kv/a/?recurse&stale&index=5&wait=60000ms",
            "GET /v1/kv/a/?recurse&stale&index=5&wait=60000ms",
            "GET /v1/kv/a/?recurse&stale&index=8&wait=60000ms",
            "POST /h index=9 null",
            "GET /v1/kv/a/?recurse&stale&index=9&wait=60000ms",
            r#"POST /h index=3 [{"Key":"a/c","Session":""}]"#,
            "GET /v1/kv/a/?recurse&stale",
            "POST /h index=4 []",
        ]
    );
}

#[test]
fn failures_are_warned_about_and_only_refusals_make_the_pause_grow() {
    let (requests, _, err) = watch(
        &["-type=nodes"],
        &[
            (500, "", "No cluster leader"),
            (200, "", "[1]"),
            (200, "X-Consul-Index: 5\r\n", "[1]"),
            OK,
            (403, "", "Permission denied"),
            (403, "", "Permission denied"),
            (200, "X-Consul-Index: 6\r\n", "[2]"),
        ],
    );
    assert_eq!(
        err,
        format!(
            "Warning: 127.0.0.1:8500 answered 500: No cluster leader; asking again in 5s\n\
             Warning: 127.0.0.1:8500 gave no index; asking again in 5s\n\
             Warning: 127.0.0.1:8500 answered 403: Permission denied; asking again in 5s\n\
             Warning: 127.0.0.1:8500 answered 403: Permission denied; asking again in 20s\n{ENOUGH}"
        )
    );
    let ask = "GET /v1/catalog/nodes";
    let wait = "GET /v1/catalog/nodes?index=5&wait=60000ms";
    let expected = [ask, ask, ask, "POST /h index=5 [1]", wait, ask, ask, "POST /h index=6 [2]"];
    assert_eq!(requests, expected, "after a failure the next query does not wait");
}

#[test]
fn each_event_is_told_once() {
    let event = |id: u32| format!(r#"{{"ID":"{id}"}}"#);
    let list = |ids: &[u32]| format!("[{}]", ids.iter().map(|id| event(*id)).collect::<Vec<_>>().join(","));
    let (one, two, three) = (list(&[1]), list(&[1, 2]), list(&[2, 3, 4]));
    let (requests, _, _) = watch(
        &["-type=event"],
        &[
            (200, "X-Consul-Index: 1\r\n", "[]"),
            OK,
            (200, "X-Consul-Index: 9\r\n", &one),
            OK,
            (200, "X-Consul-Index: 5\r\n", &two),
            OK,
            // After the index went back, the watch reads once more.
            (200, "X-Consul-Index: 5\r\n", &two),
            // An agent that has just restarted knows no events.
            (200, "X-Consul-Index: 1\r\n", "[]"),
            (200, "X-Consul-Index: 7\r\n", &three),
        ],
    );
    let delivered: Vec<&str> = requests.iter().filter_map(|request| request.strip_prefix("POST /h index=")).collect();
    assert_eq!(delivered, ["1 []", "9 [{\"ID\":\"1\"}]", "5 [{\"ID\":\"2\"}]", "7 [{\"ID\":\"3\"},{\"ID\":\"4\"}]"]);
}

#[test]
fn what_is_refused_at_first_ends_it() {
    let agent = Scripted::default();
    agent.then_respond(200, "", "\"\"");
    agent.then_respond(400, "", "No such name");
    let (out, err, code) = Terminal::at(agent.world()).run(&["watch", "-type=checks", "-service=odd", "cat"]);
    let says = "Error! 127.0.0.1:8500 answered 400: No such name\n";
    assert_eq!((out.as_str(), err.as_str(), code), ("", says, ExitCode::FAILURE));
}

/// The same as [`watch`], for the event stream.
fn events(args: &[&str], responses: Vec<Vec<Act>>) -> (Vec<String>, String, String) {
    let agent = Scripted::default();
    agent.then_respond(200, "", "\"127.0.0.1:8300\"");
    responses.into_iter().for_each(|acts| agent.then(acts));
    agent.then_respond(410, "X-Quorate-Oldest: 40\r\n", "too old");
    let args = [&["watch", "-type=events"], args].concat();
    let (out, err, code) = Terminal::at(agent.world()).run(&args);
    assert_eq!(code, ExitCode::FAILURE);
    (lines(&agent.requests()[1..]), out, err)
}

#[test]
fn events_are_printed_as_they_come_until_some_are_gone() {
    let first = vec![head(5), record(&bookmark(5)), record(&changes(7)), Act::HangUp];
    let second = vec![head(7), record(&bookmark(8)), Act::HangUp];
    let (requests, out, err) = events(&["-prefix=a", "-since=5", "-prev"], vec![first, second]);
    let requested = |since: u64| format!("GET /v1/watch?prefix=a&since={since}&prev");
    assert_eq!(requests, [requested(5), requested(7), requested(8)]);
    let gone = r#"{"Type":"gone","Index":8,"Oldest":40}"#;
    assert_eq!(out, format!("{}\n{}\n{}\n{gone}\n", bookmark(5), changes(7), bookmark(8)));
    let lines: Vec<&str> = err.lines().collect();
    assert!(lines[0].starts_with("Warning: lost the event stream of 127.0.0.1:8500: "), "{err}");
    assert!(lines[0].ends_with("; going on from index 7 in 250ms"), "{err}");
    assert!(lines[1].ends_with("; going on from index 8 in 250ms"), "{err}");
    let says = "Error! changes were missed: what came after index 8 is no longer kept. Read the prefix again and follow it \
                from the index of that answer; the oldest index to start from is 40";
    assert_eq!(lines[2..], [says]);
}

#[test]
fn a_handler_is_told_of_changes_alone_and_of_each() {
    // The handler's responses come between those of the agent.
    let stream = vec![
        head(5),
        record(&bookmark(5)),
        record(&changes(7)),
        record(&bookmark(7)),
        record(&changes(8)),
        Act::HangUp,
    ];
    let ok = || vec![Act::Say(b"HTTP/1.1 204 X\r\n\r\n".to_vec())];
    let (requests, out, _) = events(&["-http-handler=http://127.0.0.1:9000/h"], vec![stream, ok(), ok()]);
    assert_eq!(out, "");
    let delivered = [7, 8].map(|index| format!("POST /h index={index} {}", changes(index)));
    assert_eq!(requests[1..3], delivered);
    assert_eq!(requests[3], "GET /v1/watch?prefix=&since=8");
}
