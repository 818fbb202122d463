//! Random and damaged streams of requests, and random names of resources. The fuzz target `xds` searches for longer.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use quorate_testkit::machine::Site;

use super::*;
use crate::api::catalog::ServiceEntry;
use crate::budget::{BudgetClient, ClientBudgets, ClientHost};
use crate::serve::grpc::frame;
use crate::xds::messages::{ClusterLoadAssignment, Listener, Node, Struct, Value};
use crate::xds::resources::{self, Client, Input, Inputs, Known, Outcome, ResourceType};

/// The requests of a body that arrives in parts of this size, and the error that ends them.
fn parse(bytes: &[u8], part: usize) -> (Vec<DiscoveryRequest>, Option<Error>) {
    let (runtime, site) = Site::new(1);
    let (_machine, world) = site.machine(Ipv4Addr::LOCALHOST.into());
    let parts = Vec::from_iter(bytes.chunks(part).map(|part| Ok::<_, Infallible>(Bytes::copy_from_slice(part))));
    runtime.block_on(world.enter(async {
        let account =
            ClientBudgets::new(&world).connection().account(BudgetClient::Anonymous(ClientHost::new(None, "")));
        let (mut stream, mut requests) = (read(Body::from_stream(stream::iter(parts)), account), Vec::new());
        loop {
            match stream.next().await {
                Some(Ok(request)) => requests.push(*request),
                end => return (requests, end.and_then(Result::err)),
            }
        }
    }))
}

fn encode(requests: &[DiscoveryRequest]) -> Vec<u8> {
    requests.iter().flat_map(|request| frame(request, request.encoded_len())).collect()
}

/// Mostly made of the characters that separate or escape the parts of a name.
fn name() -> impl Strategy<Value = String> {
    prop_oneof![4 => "(web|v1|/|%|%2F|%25|\\*|:){0,6}", 1 => "\\PC{0,12}"]
}

fn request() -> impl Strategy<Value = DiscoveryRequest> {
    let value = any::<(Option<String>, Option<bool>)>();
    let value = value.prop_map(|(string_value, bool_value)| Value { string_value, bool_value });
    let node = (name(), btree_map("token|sidecar|\\PC{0,4}", value, 0..3)).prop_map(|(id, fields)| Node {
        id,
        metadata: Some(Struct { fields }),
        ..Node::default()
    });
    let kind = prop::sample::select(&ResourceType::ALL[..]);
    (prop::option::of(node), vec(name(), 0..3), kind).prop_map(|(node, resource_names, kind)| DiscoveryRequest {
        node,
        resource_names,
        type_url: kind.type_url().into(),
        ..DiscoveryRequest::default()
    })
}

/// Builds a resource for gRPC where every service has one instance, and no config entry exists.
fn build(kind: ResourceType, name: &str) -> Outcome<Bytes> {
    let mut instance = ServiceEntry::default();
    (instance.service.address, instance.service.port) = ("10.0.0.1".into(), 80);
    let mut inputs = Inputs::new();
    loop {
        let built = resources::build(&Client::Grpc, kind, name, &inputs);
        let Some(input) = built.used.into_iter().find(|input| !inputs.contains_key(input)) else {
            return match built.outcome {
                Outcome::Ready(resource) => Outcome::Ready(resource.value),
                Outcome::Absent => Outcome::Absent,
                Outcome::Pending => Outcome::Pending,
            };
        };
        let known = match input {
            Input::Instances { .. } => Known::Instances([instance.clone()].into_iter().collect()),
            _ => Known::NotFound,
        };
        inputs.insert(input, Arc::new(known));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 200, ..Default::default() })]

    #[test]
    fn requests_arrive_however_the_body_is_cut(requests in vec(request(), 0..4), part in 1..300_usize) {
        prop_assert_eq!(parse(&encode(&requests), part), (requests, None));
    }

    #[test]
    fn damage_spares_the_requests_before_it(
        intact in vec(request(), 0..3),
        damaged in vec(request(), 1..3),
        edits in vec(any::<(Index, u8)>(), 1..4),
        part in 1..300_usize,
    ) {
        let mut rest = encode(&damaged);
        for (position, byte) in edits {
            *position.get_mut(&mut rest) = byte;
        }
        let (requests, error) = parse(&[encode(&intact), rest].concat(), part);
        prop_assert!(requests.starts_with(&intact));
        prop_assert!(matches!(error, None | Some(Error::Request(_) | Error::TooLarge(_))), "{error:?}");
    }

    #[test]
    fn a_request_that_is_cut_off_is_refused(request in request(), end in any::<Index>()) {
        let bytes = encode(&[request]);
        let (requests, error) = parse(&bytes[..PREFIX + end.index(bytes.len() - PREFIX)], 64);
        prop_assert!(requests.is_empty() && matches!(error, Some(Error::Request(_))), "{requests:?} {error:?}");
    }

    #[test]
    fn a_resource_is_absent_or_has_the_requested_name(name in name()) {
        for kind in ResourceType::ALL {
            match (kind, build(kind, &name)) {
                (_, Outcome::Pending) => prop_assert!(false, "{kind:?} is pending, and all its inputs are known"),
                (ResourceType::Endpoints, Outcome::Ready(bytes)) => {
                    let assignment = ClusterLoadAssignment::decode(bytes)?;
                    prop_assert_eq!((&assignment.cluster_name, assignment.endpoints.len()), (&name, 1));
                }
                (ResourceType::Listener, Outcome::Ready(bytes)) => prop_assert_eq!(&Listener::decode(bytes)?.name, &name),
                (ResourceType::Listener, Outcome::Absent) => prop_assert!(name.is_empty()),
                _ => {}
            }
        }
    }
}

#[test]
fn requests_beyond_the_limits_are_refused() {
    let naming = |resource_names| encode(&[DiscoveryRequest { resource_names, ..DiscoveryRequest::default() }]);
    for allowed in [naming(vec!["a".into(); XDS_NAMES]), naming(vec!["a".repeat(XDS_NAME_BYTES)])] {
        assert_eq!(parse(&allowed, KIB).0.len(), 1);
    }
    let oversized = [&[0], &(XDS_REQUEST as u32 + 1).to_be_bytes()[..]].concat();
    for refused in [naming(vec!["a".into(); XDS_NAMES + 1]), naming(vec!["a".repeat(XDS_NAME_BYTES + 1)]), oversized] {
        assert!(matches!(parse(&refused, KIB), (requests, Some(Error::TooLarge(_))) if requests.is_empty()));
    }
}
