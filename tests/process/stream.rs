//! The event stream over a real connection, with a reader that is slower than the history, and one that comes too late.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use crate::support::records::Records;
use crate::support::{Agent, HANG};

const VALUE: usize = 100_000;
const WRITES: usize = 400;

/// Reads a chunked response to its end, and returns its records.
fn records(stream: TcpStream) -> Vec<serde_json::Value> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while line != "\r\n" {
        line.clear();
        stream.read_line(&mut line).unwrap();
    }
    let mut body = Vec::new();
    loop {
        let mut size = String::new();
        stream.read_line(&mut size).unwrap();
        let size = usize::from_str_radix(size.trim_end(), 16).unwrap();
        let mut chunk = vec![0; size + 2];
        stream.read_exact(&mut chunk).unwrap();
        body.extend_from_slice(&chunk[..size]);
        if size == 0 {
            break;
        }
    }
    let lines = String::from_utf8(body).unwrap();
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn the_index_of_a_blocking_query_starts_a_stream() {
    let agent = Agent::start(&["-dev"]);
    agent.put("/v1/kv/k", "1");
    let index = agent.get("/v1/kv/k").index();
    agent.put("/v1/kv/k", "2");
    let first = |index: u64| Records::open(agent.http, &format!("index={index}")).next(HANG).unwrap();
    assert_eq!(first(index)["Changes"][0]["Entry"]["Value"], "Mg==");
    assert_eq!(first(0)["Type"], "bookmark");
}

#[test]
fn a_reader_that_is_slower_than_the_history_is_told_what_it_missed() {
    let agent = Agent::start(&["-dev", "-hcl", "history { bytes = 1000000 }"]);
    let mut stream = TcpStream::connect(agent.http).unwrap();
    stream.write_all(b"GET /v1/watch?prefix=k&prev HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    // The stream has begun when its first bytes arrive.
    stream.peek(&mut [0; 1]).unwrap();
    for n in 0..WRITES {
        let value = n.to_string() + &"x".repeat(VALUE);
        assert_eq!(agent.put("/v1/kv/k", value).status, 200);
    }
    let records = records(stream);
    let (gone, delivered) = records.split_last().unwrap();
    let index = |record: &serde_json::Value| record["Index"].as_u64().unwrap();
    assert_eq!(gone["Type"], "gone", "{WRITES} values of {VALUE} bytes fit into no socket");
    assert!(gone["Oldest"].as_u64() > gone["Index"].as_u64(), "{gone}");
    assert_eq!(index(gone), index(delivered.last().unwrap()), "up to there it got everything");
    let changes: Vec<_> = delivered.iter().filter(|record| record["Type"] == "changes").collect();
    assert!(!changes.is_empty() && changes.len() < WRITES);
    // The old entry of each change is the new entry of the change before.
    assert!(changes.windows(2).all(|pair| pair[1]["Changes"][0]["Prev"] == pair[0]["Changes"][0]["Entry"]));

    let late = agent.get(&format!("/v1/watch?since={}", index(gone)));
    assert_eq!(late.status, 410);
    let oldest: u64 = late.header("X-Quorate-Oldest").unwrap().parse().unwrap();
    let past = |at: u64| agent.get(&format!("/v1/kv/k?at={at}")).status;
    assert_eq!((past(oldest), past(oldest - 1)), (200, 410));
}

#[test]
fn a_list_that_has_not_changed_can_be_paged_beyond_the_history() {
    let agent = Agent::start(&["-dev", "-hcl=history { revisions = 2 }"]);
    for key in ["app/a", "app/b", "x/1", "x/2", "x/3", "x/4"] {
        assert_eq!(agent.put(&format!("/v1/kv/{key}"), "v").status, 200);
    }
    let index = agent.get("/v1/kv/app/?keys&limit=1").index();
    assert_eq!(agent.get(&format!("/v1/watch?since={index}")).status, 410);
    let second_page = || agent.get(&format!("/v1/kv/app/?keys&limit=1&start_after=app/a&at={index}"));
    assert_eq!(second_page().status, 200);
    assert_eq!(second_page().json(), serde_json::json!(["app/b"]));
    assert_eq!(agent.request("DELETE", "/v1/kv/app/b", b"").status, 200);
    assert_eq!(second_page().status, 410, "the current keys are not those of the first page");
}
