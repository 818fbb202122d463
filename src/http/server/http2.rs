//! Serves a connection whose client has chosen HTTP/2.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use axum::body::Body;
use http::header::HOST;
use http::{HeaderValue, Request, Uri};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;

use super::listener::{Answers, Client, holding};
use crate::forward::Tasks;
use crate::limits;
use crate::world::{BoxStream, World};

pub(super) async fn serve<R: Answers>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: Client,
    stream: BoxStream,
) {
    // Each open request holds a reference.
    let was_used = Arc::new(AtomicBool::new(false));
    let service = service_fn(|request: Request<Incoming>| {
        let (router, open) = (router.clone(), was_used.clone());
        open.store(true, Relaxed);
        async move {
            let is_head = request.method() == http::Method::HEAD;
            let answer = router.answer(as_http1(request), client).await;
            // hyper leaves it out only in HTTP/1.
            Ok::<_, Infallible>(holding(if is_head { answer.map(|_| Body::empty()) } else { answer }, open))
        }
    });
    let mut builder = http2::Builder::new(Tasks(world.clone()));
    builder
        .auto_date_header(false)
        .max_concurrent_streams(R::STREAMS)
        // A client that gives up its calls while the server stalls must keep its connection.
        .max_pending_accept_reset_streams(R::STREAMS as usize)
        .max_header_list_size(limits::MAX_HEAD as u32);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let idle = async {
        loop {
            world.sleep(limits::IDLE_TIMEOUT).await;
            if !was_used.swap(false, Relaxed) && Arc::strong_count(&was_used) == 1 {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = idle => {}
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
    connection.as_mut().graceful_shutdown();
    world.timeout(limits::SHUTDOWN_GRACE, connection).await;
}

/// Moves the host from the target into its header, where all other code looks for it.
fn as_http1(request: Request<Incoming>) -> Request<Body> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
    head.headers.extend(host.map(|host| (HOST, host)));
    head.uri = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    head.version = http::Version::HTTP_11;
    Request::from_parts(head, Body::new(body))
}
