//! DNS messages in datagrams. The first byte chooses a valid question to change. If it is 0, the rest is the whole
//! message.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::{DNS, Node, edit};

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(Node::start());
}

const NAMES: [&str; 5] =
    ["web.service.consul", "_web._tcp.service.dc1.consul", "fuzz.node.consul", "1.0.0.127.in-addr.arpa", "consul"];
const KINDS: [u8; 7] = [1, 28, 33, 16, 12, 6, 255];

/// A question from a client that accepts large answers.
fn question(name: &str, kind: u8) -> Vec<u8> {
    let mut bytes = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    for label in name.split('.') {
        bytes.push(label.len() as u8);
        bytes.extend(label.as_bytes());
    }
    bytes.extend([0, 0, kind, 0, 1]);
    bytes.extend([0, 0, 41, 16, 0, 0, 0, 0, 0, 0, 0]);
    bytes
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let Some((first, rest)) = data.split_first() else { return };
    let message = match usize::from(*first) {
        0 => rest.to_vec(),
        which => {
            let mut message = question(NAMES[which % NAMES.len()], KINDS[which / NAMES.len() % KINDS.len()]);
            edit(&mut message, rest);
            message
        }
    };
    NODE.with_borrow_mut(|node| {
        for answer in node.send_datagram(DNS, &message) {
            assert_eq!(answer.get(..2), message.get(..2), "it answers another question");
        }
        node.must_run();
    });
});
