//! Frames of ZooKeeper's protocol. The first byte says whether a handshake comes first, and whether the rest is cut into
//! requests with the right lengths, or is the response to a challenge of SASL.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::{Node, ZOOKEEPER};

/// Separates two requests.
const END: u8 = 0xfe;

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(Node::start());
}

fn frame(fields: &[u8]) -> Vec<u8> {
    [&(fields.len() as u32).to_be_bytes()[..], fields].concat()
}

fn sasl(message: &[u8]) -> Vec<u8> {
    frame(&[&[0, 0, 0, 0, 0, 0, 0, 102][..], &frame(message)].concat())
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let Some((choice, rest)) = data.split_first() else { return };
    // Zeros request a new session. It is closed at the end, so that its address has room for the next.
    let (handshake, close) = (frame(&[0; 28]), frame(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xf5]));
    let bytes = match choice % 8 {
        0 => rest.to_vec(),
        1 => [&handshake, rest].concat(),
        7 => [handshake, sasl(b""), sasl(rest), close].concat(),
        _ => {
            let requests = rest.split(|byte| *byte == END).map(|request| frame(&[&[0; 7], request].concat()));
            [handshake].into_iter().chain(requests).chain([close]).flatten().collect()
        }
    };
    NODE.with_borrow_mut(|node| {
        node.ask_at(ZOOKEEPER, &bytes);
        node.must_run();
    });
});
