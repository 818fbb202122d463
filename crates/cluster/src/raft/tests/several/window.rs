//! A stream of entries whose window is full.

use futures_util::{FutureExt, StreamExt, stream};
use openraft::network::{RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};

use super::*;
use crate::raft::network::Network;
use crate::raft::types::RaftEntry;

#[test]
fn old_answers_do_not_confirm_a_request_that_waits_for_the_window() {
    run(2, |world, servers| async move {
        let (leader, follower) = (&servers[0].raft, &servers[1].raft);
        for value in ["a", "b", "c"] {
            leader.propose(None, set("k", value)).await.unwrap();
        }
        assert_eq!(get(follower, "k").await.as_deref(), Some("c"));
        let (vote, end) = (follower.inner.followed().unwrap(), follower.view().applied_index().unwrap());
        let at = move |index| log_id((vote.leader_id.term, index));
        let request = |vote, prev: u64, last| {
            let entries = (prev + 1..=last).map(|index| RaftEntry { log_id: at(index), payload: EntryPayload::Blank });
            AppendEntriesRequest { vote, prev_log_id: Some(at(prev)), leader_commit: None, entries: entries.collect() }
        };
        // The follower has these entries already. The second request opens the stream, and the follower refuses the last.
        let mut requests = vec![request(vote, end - 2, end - 1), request(vote, end - 1, end)];
        requests.extend((1..limits::APPENDS_IN_FLIGHT).map(|_| request(vote, end, end)));
        requests.push(request(Vote::new_committed(vote.leader_id.term - 1, servers[0].id), end, end));
        let (target, member) = leader.voters().into_iter().find(|(id, _)| *id == servers[1].id).unwrap();
        let mut network =
            Network { links: leader.inner.links.clone(), recall: leader.inner.recall.clone(), multiplier: 1 };
        let mut connection = network.new_client(target, &member).await;
        let mut answers =
            connection.stream_append(stream::iter(requests), RPCOption::new(Duration::ZERO)).await.unwrap();
        assert_eq!(answers.next().await.unwrap().unwrap(), Ok(Some(at(end - 1))));
        // Between two polls, the answers of a whole window arrive.
        let answer = loop {
            match tokio::task::unconstrained(answers.next()).now_or_never() {
                Some(answer) => break answer,
                None => world.sleep(Duration::from_millis(50)).await,
            }
        };
        assert!(!matches!(answer, Some(Ok(Ok(_)))), "openraft would credit {answer:?} to the refused request");
    });
}
