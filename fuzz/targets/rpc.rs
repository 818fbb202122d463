//! Messages between servers, from an unknown peer: the kind of call, the version of the message, and the message. The
//! frames and checksums are valid, because anybody can compute them.

#![no_main]

use std::cell::RefCell;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use quorate::rpc::{RpcClient, RpcIdentity};
use quorate_fuzz::{Node, RPC, at, with_header};
use uuid::Uuid;

thread_local! {
    static HOST: RefCell<(Node, RpcClient)> = RefCell::new({
        let node = Node::start();
        let client = node.run(async |world| RpcClient::new(&world, &RpcIdentity::new(Uuid::from_u128(7)), at(RPC), None));
        (node, client)
    });
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let [kind, version, message @ ..] = data else { return };
    HOST.with_borrow_mut(|(node, client)| {
        // Some calls wait for something that never happens.
        let body = with_header(*version, message).into();
        let _ = node.run(async |_| client.call(*kind, body, Duration::from_millis(30)).await);
        node.must_run();
    });
});
