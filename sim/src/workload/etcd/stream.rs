//! A streamed response of etcd's JSON gateway: one message in each line.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::TokioIo;
use serde_json::Value;

use crate::workload::WorkloadClient;
use crate::workload::http::Http2Tasks;

/// The messages of one stream.
pub(super) struct StreamMessages {
    body: Incoming,
    buffer: Vec<u8>,
}

impl StreamMessages {
    pub(super) async fn open(
        client: &WorkloadClient,
        path: &str,
        is_http2: bool,
        requests: &[Value],
    ) -> Option<StreamMessages> {
        let body = Full::new(Bytes::from(String::from_iter(requests.iter().map(Value::to_string))));
        let request = Request::post(format!("{}/v3/{path}", if is_http2 { "http://simulated" } else { "" }));
        let request = request.header("Host", "simulated").header("Grpc-Metadata-Hasleader", "true").body(body).ok()?;
        let opening = async {
            let stream = TokioIo::new(client.world.net.connect(client.http.server()).await.ok()?);
            let response = if is_http2 {
                let (mut sender, connection) = http2::handshake(Http2Tasks(client.world.clone()), stream).await.ok()?;
                client.world.spawn(connection);
                sender.send_request(request).await
            } else {
                let (mut sender, connection) = http1::handshake(stream).await.ok()?;
                client.world.spawn(connection);
                sender.send_request(request).await
            };
            response.ok().filter(|response| response.status() == 200)
        };
        let response = client.world.timeout(Duration::from_secs(2), Box::pin(opening)).await??;
        Some(StreamMessages { body: response.into_body(), buffer: Vec::new() })
    }

    /// `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                return serde_json::from_slice(&Vec::from_iter(self.buffer.drain(..=end))).ok();
            }
            self.buffer.extend(self.body.frame().await?.ok()?.into_data().ok()?);
        }
    }
}
