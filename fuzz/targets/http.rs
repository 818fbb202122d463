//! HTTP requests: a line such as `GET /v1/kv/a?recurse`, and a body after it.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::{Node, request};

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(Node::start());
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let end = data.iter().position(|byte| *byte == b'\n').unwrap_or(data.len());
    let (line, body) = (String::from_utf8_lossy(&data[..end]), data.get(end + 1..).unwrap_or_default());
    NODE.with_borrow_mut(|node| {
        node.ask(&request(&line, body));
        node.must_run();
    });
});
