//! Tests of probes against real servers and real programs: healthy ones, and those that hang, never end, or disconnect.

mod command;
mod docker;
mod h2;
mod http;
#[path = "../../../../../world/src/tls/testing.rs"]
mod issued;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::limits;
use crate::world::BoxStream;
use crate::world::real::block_on;
use issued::Issued;

/// Long enough for a busy machine. A test waits this long only when it fails.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit of probes that get no response.
const SHORT: Duration = Duration::from_millis(300);

fn probe(target: ProbeTarget) -> CheckProbe {
    CheckProbe { target, interval: Duration::from_secs(1), timeout: TIMEOUT, output: 4096 }
}

/// Runs a probe of an agent without certificates.
async fn run_probe(world: &World, probe: &CheckProbe) -> ProbeResult {
    super::run_probe(world, probe, &Certificates::default()).await
}

async fn see(world: &World, target: ProbeTarget) -> (CheckStatus, String) {
    let result = run_probe(world, &probe(target)).await;
    (result.status, result.output)
}

async fn see_shortly(world: &World, target: ProbeTarget) -> (CheckStatus, String) {
    let result = run_probe(world, &CheckProbe { timeout: SHORT, ..probe(target) }).await;
    (result.status, result.output)
}

/// Starts a server that treats every connection in the same way, and returns its address.
async fn serve<F>(world: &World, handler: impl Fn(BoxStream) -> F + Send + Sync + 'static) -> String
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tasks = world.clone();
    drop(world.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            drop(tasks.spawn(handler(stream)));
        }
    }));
    address
}

/// Says nothing until the other side closes the connection.
async fn silence(mut stream: BoxStream) {
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

/// An address without a listener.
async fn nobody(world: &World) -> String {
    world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap().local_addr().unwrap().to_string()
}

fn tcp(address: &str) -> ProbeTarget {
    ProbeTarget::Tcp { address: address.into(), tls: None }
}

#[test]
fn a_tcp_connection_is_enough() {
    block_on(async |world| {
        let address = serve(&world, silence).await;
        assert_eq!(see(&world, tcp(&address)).await, (CheckStatus::Passing, format!("TCP connect {address}: Success")));
        let port = address.rsplit(':').next().unwrap();
        assert_eq!(see(&world, tcp(&format!("localhost:{port}"))).await.0, CheckStatus::Passing);
        let gone = nobody(&world).await;
        let refused = format!("TCP connect {gone}: Connection refused");
        assert_eq!(see(&world, tcp(&gone)).await, (CheckStatus::Critical, refused));
        for (address, reason) in
            [("127.0.0.1", "not of the form HOST:PORT"), ("no.such.host.invalid:80", "no.such.host.invalid:80: ")]
        {
            let (status, output) = see(&world, tcp(address)).await;
            assert!(status == CheckStatus::Critical && output.contains(reason), "{output}");
        }
    })
    .unwrap();
}

#[test]
fn tls_is_spoken_where_it_is_asked_for() {
    block_on(async |world| {
        let issued = Arc::new(Issued::new(&world, &["web.test", "127.0.0.1"]));
        let (trusting, server) = (issued.trusted(&world), issued.clone());
        let address = serve(&world, move |stream| {
            let accept = server.accept(stream, &[]);
            async { drop(accept.await) }
        })
        .await;
        let with = |server_name: &str, skip_verify| ProbeTarget::Tcp {
            address: address.clone(),
            tls: Some(ProbeTlsOptions { server_name: server_name.into(), skip_verify }),
        };
        for name in ["", "web.test"] {
            assert_eq!(see(&trusting, with(name, false)).await.0, CheckStatus::Passing, "{name}");
        }
        assert_eq!(see(&trusting, with("db.test", false)).await.0, CheckStatus::Critical);
        let (status, output) = see(&world, with("", false)).await;
        assert!(status == CheckStatus::Critical && output.contains("certificate"), "{output}");
        assert_eq!(see(&world, with("", true)).await.0, CheckStatus::Passing);
        // A server that does not speak TLS.
        let silent = serve(&world, silence).await;
        let silent = ProbeTarget::Tcp { address: silent, tls: Some(ProbeTlsOptions::default()) };
        let (status, output) = see_shortly(&world, silent).await;
        assert!(status == CheckStatus::Critical && output.ends_with("no answer within 300ms"), "{output}");
    })
    .unwrap();
}

#[test]
fn a_datagram_that_is_refused_is_critical() {
    block_on(async |world| {
        let udp = |address: &str| ProbeTarget::Udp { address: address.into() };
        let silent = world.net.bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let success = (CheckStatus::Passing, format!("UDP connect {address}: Success"));
        assert_eq!(see_shortly(&world, udp(&address)).await, success);
        // Each probe has sent one datagram, and ends with a response.
        let response = async {
            for _ in 0..2 {
                let (length, from) = silent.recv_from(&mut [0; 9]).await.unwrap();
                assert_eq!(length, 0);
                silent.send_to(b"x", from).await.unwrap();
            }
        };
        let (result, ()) = tokio::join!(see(&world, udp(&address)), response);
        assert_eq!(result, success);
        // Closing the socket would not do: a child that another test has just forked keeps it open for a moment.
        let address = format!("127.0.0.2:{}", silent.local_addr().unwrap().port());
        let refused = (CheckStatus::Critical, format!("UDP connect {address}: Connection refused"));
        assert_eq!(see(&world, udp(&address)).await, refused);
    })
    .unwrap();
}
