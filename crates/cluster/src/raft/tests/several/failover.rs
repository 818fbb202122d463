//! A leader that ends, a follower that only believes so, and the lease of a leader.

use futures_util::FutureExt;

use super::*;
use crate::rpc::TypedCall;

async fn replicate(servers: &[Server]) {
    servers[0].raft.submit(None, set("k", "v")).await.unwrap();
    for server in servers {
        assert_eq!(get(&server.raft, "k").await.as_deref(), Some("v"));
    }
}

async fn lease(world: &World, leader: &Raft) {
    leader.enable_lease_reads();
    while leader.leased().await.is_none() {
        world.sleep(Duration::from_millis(5)).await;
    }
}

#[test]
fn a_leader_whose_port_is_closed_is_replaced_without_the_timers() {
    run(3, |world, mut servers| async move {
        replicate(&servers).await;
        let Server { raft, _rpc: rpc, .. } = servers.remove(0);
        for follower in &servers {
            // The second task, `fitness::run`, would turn the timer on again.
            follower.raft.inner.tasks.get().unwrap()[1].abort();
            follower.raft.inner.raft.runtime_config().elect(false);
        }
        raft.shutdown().await;
        rpc.shutdown().await;
        // The process of a test lives on, and keeps the connections that the leader has opened.
        while !servers.iter().any(|server| server.raft.is_leader()) {
            servers.iter().for_each(|server| server.raft.inner.disconnected(Uuid::from_u128(1)));
            world.sleep(Duration::from_millis(50)).await;
        }
        replicate(&servers).await;
    });
}

#[test]
fn followers_that_took_the_leader_for_dead_at_different_times_do_not_depose_it() {
    run(3, |world, servers| async move {
        replicate(&servers).await;
        let term = servers[0].raft.leads_in().unwrap();
        for follower in &servers[1..] {
            let inner = &follower.raft.inner;
            inner.depose(inner.followed().unwrap()).await;
            until(&world, || inner.has_leader_returned()).await;
        }
        replicate(&servers).await;
        assert_eq!(servers[0].raft.leads_in(), Some(term));
    });
}

#[test]
fn a_lease_binds_followers_without_the_setting_and_ends_without_them() {
    run(2, |world, servers| async move {
        let [one, two] = &servers[..] else { unreachable!() };
        assert!(one.raft.leased().await.is_none() && !two.raft.inner.is_bound_by_lease(), "the setting is off");
        lease(&world, &one.raft).await;
        until(&world, || two.raft.inner.is_bound_by_lease()).await;
        assert!(two.raft.leased().await.is_none(), "a follower has none");
        two.raft.shutdown().await;
        world.sleep(limits::READ_LEASE).await;
        assert!(one.raft.leased().await.is_none());
    });
}

#[test]
fn a_leader_stops_using_its_lease_before_it_hands_over() {
    run(2, |world, servers| async move {
        let one = &servers[0].raft;
        lease(&world, one).await;
        one.inner.links.contact.hand_over(one.leads_in().unwrap());
        assert!(one.leased().await.is_none());
        one.hand_over(None).await.unwrap();
        until(&world, || servers[1].raft.is_leader()).await;
    });
}

#[test]
fn a_leader_is_heard_before_its_message_is_answered() {
    run(2, |_, servers| async move {
        let (raft, leader) = (&servers[0].raft, Uuid::from_u128(2));
        replicate(&servers).await;
        let term = raft.leads_in().unwrap();
        for (term, is_heard) in [(term - 1, false), (term + 1, true)] {
            let vote = Vote::new_committed(term, leader);
            let request = AppendEntriesRequest { vote, prev_log_id: None, leader_commit: None, entries: Vec::new() };
            let body =
                message::call::Append::encode_request(&AppendRequest::of(request, LeaderProgress::default()).unwrap())
                    .unwrap();
            let _ = raft.handle_append(leader, &body).now_or_never();
            assert_eq!(raft.inner.links.contact.heard().is_some(), is_heard, "term {term}");
        }
    });
}

#[test]
fn readiness_in_an_earlier_term_does_not_make_a_leader_fresh() {
    run(1, |_, servers| async move {
        replicate(&servers).await;
        let (contact, term) = (&servers[0].raft.inner.links.contact, servers[0].raft.leads_in().unwrap());
        assert_eq!([term - 1, term].map(|term| contact.as_leader_in(term)), [None, Some(Duration::ZERO)]);
    });
}
