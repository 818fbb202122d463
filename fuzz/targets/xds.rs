//! A stream of the discovery service (xDS). The first byte says what the rest is: the frames of HTTP/2, the body of the
//! stream, its requests without their prefixes, or the name of a resource for gRPC or for a sidecar.

#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use quorate::xds::resources::ResourceType;
use quorate_fuzz::{GRPC, Node, request};

const PATH: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
/// The preface of HTTP/2, and empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Separates two requests.
const END: u8 = 0xfe;

thread_local! {
    static NODE: RefCell<Node> = RefCell::new(node_with_sidecar());
}

fn node_with_sidecar() -> Node {
    let node = Node::start();
    let proxy = r#"{"DestinationServiceName": "web", "Upstreams": [{"DestinationName": "web", "LocalBindPort": 81}]}"#;
    let service = format!(r#"{{"Name": "sidecar", "Kind": "connect-proxy", "Port": 21000, "Proxy": {proxy}}}"#);
    let response = node.ask(&request("PUT /v1/agent/service/register", service.as_bytes()));
    assert!(response.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&response));
    node
}

/// A frame of HTTP/2 on the first stream.
fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
}

/// The frames of a call with this body. The call stays open, so that the node responds.
fn call(body: &[u8]) -> Vec<u8> {
    // HPACK's table has `POST` and `http`, and the names `:path`, `:authority` and `content-type`.
    let headers = [b"\x83\x86\x44", &[PATH.len() as u8][..], PATH.as_bytes(), b"\x41\x04fuzz\x5f\x10application/grpc"];
    let data = body.chunks(1 << 14).flat_map(|chunk| frame(0, 0, chunk));
    frame(1, 4, &headers.concat()).into_iter().chain(data).collect()
}

fn prefixed(message: &[u8]) -> Vec<u8> {
    [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat()
}

/// A field of Protobuf that is a text or a message. Its length has two bytes, so it is cut to what these can say.
fn field(number: u8, value: &[u8]) -> Vec<u8> {
    let length = value.len().min(0x3fff);
    [&[number << 3 | 2, length as u8 | 0x80, (length >> 7) as u8], &value[..length]].concat()
}

/// Requests the resources of all types that have this name.
fn subscriptions(is_sidecar: bool, name: &[u8]) -> Vec<u8> {
    let flag = field(1, &[field(1, b"sidecar"), field(2, &[4 << 3, is_sidecar.into()])].concat());
    let node = field(2, &[field(1, b"sidecar"), field(3, &flag)].concat());
    let of_type = |kind: ResourceType| [&node[..], &field(3, name), &field(4, kind.type_url().as_bytes())].concat();
    ResourceType::ALL.into_iter().flat_map(|kind| prefixed(&of_type(kind))).collect()
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let Some((choice, rest)) = data.split_first() else { return };
    let frames = match choice % 8 {
        0 => rest.to_vec(),
        1 => call(rest),
        2 => call(&subscriptions(false, rest)),
        3 => call(&subscriptions(true, rest)),
        _ => call(&Vec::from_iter(rest.split(|byte| *byte == END).flat_map(prefixed))),
    };
    NODE.with_borrow_mut(|node| {
        node.ask_at(GRPC, &[PREFACE, &frames].concat());
        node.must_run();
    });
});
