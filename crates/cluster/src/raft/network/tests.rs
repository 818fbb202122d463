//! The stream of entries, with a follower that responds when the test says so.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Mutex;

use super::*;
use crate::error::{Error, Result};
use crate::raft::message::{AppendOutcome, log_id};
use crate::raft::types::{Proposal, RaftEntry, Vote};
use crate::raft::view::{StateView, ViewPublisher};
use crate::rpc::{RpcClient, RpcIdentity, RpcPeer, RpcService, serve};
use crate::world::{World, real};

type Request = AppendEntriesRequest<TypeConfig>;

const LEADER: Uuid = Uuid::from_u128(1);

/// Reports what it gets, and sends the responses that the test gives it.
struct Follower {
    heard: mpsc::UnboundedSender<()>,
    responses: Mutex<mpsc::UnboundedReceiver<u64>>,
}

#[async_trait]
impl RpcService for Follower {
    async fn call(&self, _peer: RpcPeer, _kind: u8, _body: Bytes) -> Result<Bytes> {
        Err(Error::Request("streams only".into()))
    }

    async fn stream(&self, _peer: RpcPeer, _kind: u8, mut incoming: StreamReceiver, outgoing: StreamSender) {
        let mut responses = self.responses.lock().await;
        loop {
            tokio::select! {
                body = incoming.receive() => match body {
                    Ok(Some(_)) => drop(self.heard.send(())),
                    Ok(None) | Err(_) => break,
                },
                Some(index) = responses.recv() => {
                    let appended = AppendOutcome::of(&Ok(Some(log_id((1, index)))));
                    let response = AppendResponse { appended, clock: 0, defers_commit: false };
                    outgoing.send(message::encode(&response).unwrap()).await.unwrap();
                }
            }
        }
        let _ = outgoing.end().await;
    }
}

/// The entries after `prev` up to `last`. If both are equal, the request has no entries.
pub(in crate::raft) fn request(prev: u64, last: u64) -> Request {
    let entry = |index| {
        let payload = openraft::EntryPayload::Normal(Proposal(Bytes::from_static(b"sealed")));
        RaftEntry { log_id: log_id((1, index)), payload }
    };
    Request {
        vote: Vote::new_committed(1, LEADER),
        prev_log_id: Some(log_id((1, prev))),
        leader_commit: None,
        entries: (prev + 1..=last).map(entry).collect(),
    }
}

/// The test's side of a running pipeline.
struct Ends {
    requests: mpsc::Sender<Request>,
    heard: mpsc::UnboundedReceiver<()>,
    release: mpsc::UnboundedSender<u64>,
    responses: mpsc::Receiver<AppendResult<TypeConfig>>,
}

impl Ends {
    async fn send_append(&self, prev: u64, last: u64) {
        self.requests.send(request(prev, last)).await.unwrap();
    }

    async fn next_response(&mut self) -> Option<u64> {
        self.responses.recv().await.map(|response| response.unwrap().unwrap().index)
    }
}

fn run(test: impl AsyncFnOnce(Ends)) {
    let piped = async |world: World| {
        let ((heard, hears), (release, released)) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let follower = Arc::new(Follower { heard, responses: Mutex::new(released) });
        let (node, any) = (Uuid::from_u128(2), SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0));
        let server = serve(&world, any, &RpcIdentity::new(node), follower).await.unwrap();
        let client = RpcClient::new(&world, &RpcIdentity::new(LEADER), server.addr, Some(node));
        let (sender, receiver) = client.stream(StreamType::Append.number()).await.unwrap();
        let (requests, mut received) = mpsc::channel(8);
        let (response, responses) = mpsc::channel(1);
        let input = futures_util::stream::poll_fn(move |cx| received.poll_recv(cx));
        let ends = Ends { requests, heard: hears, release, responses };
        let pipe = async {
            let published = Arc::new(ViewPublisher::new(StateView::default(), Vec::new()));
            let contact = LeaderContact::new(&world, LEADER, published);
            pipeline(&world, &contact, watch::Sender::new(false), sender, receiver, input, response).await.unwrap();
            // The test decides when the stream ends.
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = pipe => {}
            () = test(ends) => {}
        }
    };
    let guarded = async |world: World| {
        let guard = world.clone();
        guard.timeout(Duration::from_secs(60), piped(world)).await.expect("the test hangs");
    };
    real::block_on(guarded).unwrap();
}

#[test]
fn an_answer_speaks_for_its_own_request_where_the_next_asks_for_more() {
    run(async |mut ends: Ends| {
        ends.send_append(1, 2).await;
        ends.send_append(2, 4).await;
        ends.heard.recv().await;
        ends.heard.recv().await;
        ends.release.send(2).unwrap();
        assert_eq!(ends.next_response().await, Some(2));
        ends.release.send(4).unwrap();
        assert_eq!(ends.next_response().await, Some(4));
    });
}
