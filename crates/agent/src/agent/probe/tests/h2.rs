//! Tests of probes with HTTP/2: the gRPC health protocol, and pings.

use ::h2::server;
use bytes::Bytes;
use hyper::{HeaderMap, Response};

use super::*;

/// A server of the health protocol. The name of a service decides the response. A single letter stands for a status of
/// the call.
async fn grpc(world: World, stream: BoxStream) {
    let Ok(mut connection) = server::handshake(stream).await else { return };
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        drop(world.spawn(async move {
            assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
            assert_eq!(request.headers()["content-type"], "application/grpc");
            assert_eq!(request.headers()["te"], "trailers");
            let mut body = request.into_body();
            let mut request_body = Vec::new();
            while let Some(data) = body.data().await {
                request_body.extend_from_slice(&data.unwrap());
            }
            let response: &[u8] = match request_body.as_slice() {
                [0, 0, 0, 0, 0] | [0, 0, 0, 0, 5, 0x0a, 3, b'w', b'e', b'b'] => &[8, 1],
                // With 200 letters the length takes two bytes.
                [0, 0, 0, 0, 203, 0x0a, 0xc8, 1, name @ ..] if name == [b'x'; 200] => &[8, 1],
                // Unknown fields around the known one, whose number is written in two bytes.
                [0, 0, 0, 0, 5, 0x0a, 3, b'n', b'e', b'w'] => &[0x12, 2, 8, 2, 0x1d, 1, 2, 3, 4, 8, 0x81, 0, 0x20, 1],
                [.., b'o', b'f', b'f'] => &[8, 2],
                [.., b'n', b'u', b'l'] => &[],
                [.., b'b', b'a', b'd'] => &[8],
                [.., b'b', b'i', b'g'] => &[0; 100_000],
                other => {
                    let status = u16::from(other.last().map_or(0, |letter| letter - b'a'));
                    let head = Response::builder().header("grpc-status", status).header("grpc-message", "try%20later");
                    respond.send_response(head.body(()).unwrap(), true).unwrap();
                    return;
                }
            };
            let head = Response::builder().header("content-type", "application/grpc").body(()).unwrap();
            let mut stream = respond.send_response(head, false).unwrap();
            let length = u32::try_from(response.len()).unwrap().to_be_bytes();
            stream.send_data(Bytes::from([&[0], &length[..], response].concat()), false).unwrap();
            let ended = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
            // The client may already have closed the connection.
            let _ = stream.send_trailers(ended);
        }));
    }
}

async fn serve_grpc(world: &World) -> String {
    let tasks = world.clone();
    serve(world, move |stream| grpc(tasks.clone(), stream)).await
}

fn health(address: &str, service: &str, tls: Option<ProbeTlsOptions>) -> ProbeTarget {
    ProbeTarget::Grpc { address: address.into(), service: service.into(), tls }
}

fn ping(address: &str, tls: Option<ProbeTlsOptions>) -> ProbeTarget {
    ProbeTarget::H2Ping { address: address.into(), tls }
}

#[test]
fn a_server_says_by_grpc_whether_a_service_is_serving() {
    block_on(async |world| {
        let address = serve_grpc(&world).await;
        let (status, output) = see(&world, health(&address, "", None)).await;
        assert_eq!((status, output), (CheckStatus::Passing, format!("gRPC health {address}: Success")));
        for service in ["web", "new", &"x".repeat(200)] {
            let success = format!("gRPC health {address}/{service}: Success");
            assert_eq!(see(&world, health(&address, service, None)).await, (CheckStatus::Passing, success));
        }
        for (service, reason) in [
            ("off", "it is not serving"),
            ("nul", "its health is unknown"),
            ("bad", "its answer is none about health"),
            ("big", "its answer is too long for one about health"),
            ("f", "it does not know this service"),
            ("m", "it does not offer the health protocol"),
            ("o", "it answered with gRPC status 14: try later"),
        ] {
            let failure = format!("gRPC health {address}/{service}: {reason}");
            assert_eq!(see(&world, health(&address, service, None)).await, (CheckStatus::Critical, failure));
        }
    })
    .unwrap();
}

#[test]
fn a_ping_of_http2_is_answered() {
    block_on(async |world| {
        let address = serve_grpc(&world).await;
        let success = format!("HTTP/2 ping {address}: Success");
        assert_eq!(see(&world, ping(&address, None)).await, (CheckStatus::Passing, success));
    })
    .unwrap();
}

#[test]
fn http2_needs_a_server_that_speaks_it() {
    block_on(async |world| {
        let silent = serve(&world, silence).await;
        let gone = nobody(&world).await;
        let old = serve(&world, |mut stream| async move {
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n").await;
            silence(stream).await;
        });
        let (old, rude) = (old.await, serve(&world, async |stream| drop(stream)).await);
        for make in [|address: &str| health(address, "web", None), |address: &str| ping(address, None)] {
            let (status, output) = see_shortly(&world, make(&silent)).await;
            assert!(status == CheckStatus::Critical && output.ends_with("no answer within 300ms"), "{output}");
            let (status, output) = see(&world, make(&gone)).await;
            assert!(status == CheckStatus::Critical && output.ends_with("Connection refused"), "{output}");
            for address in [&old, &rude] {
                let (status, output) = see(&world, make(address)).await;
                assert_eq!(status, CheckStatus::Critical, "{output}");
            }
        }
    })
    .unwrap();
}

#[test]
fn http2_is_agreed_on_in_tls() {
    block_on(async |world| {
        let issued = Issued::new(&world, &["127.0.0.1"]);
        let (trusting, tasks) = (issued.trusted(&world), world.clone());
        let address = serve(&world, move |stream| {
            // A server with several protocols chooses the one that the client requests.
            let (accept, tasks) = (issued.accept(stream, &["http/1.1", "h2"]), tasks.clone());
            async move {
                if let Ok(stream) = accept.await {
                    grpc(tasks, stream).await;
                }
            }
        })
        .await;
        for target in [
            health(&address, "web", Some(ProbeTlsOptions::default())),
            ping(&address, Some(ProbeTlsOptions::default())),
        ] {
            assert_eq!(see(&trusting, target.clone()).await.0, CheckStatus::Passing);
            let (status, output) = see(&world, target).await;
            assert!(status == CheckStatus::Critical && output.contains("certificate"), "{output}");
        }
        let careless = ProbeTlsOptions { skip_verify: true, ..ProbeTlsOptions::default() };
        assert_eq!(see(&world, ping(&address, Some(careless))).await.0, CheckStatus::Passing);
    })
    .unwrap();
}
