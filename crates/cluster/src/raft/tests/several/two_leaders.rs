//! A server that was rolled back to the time when it was alone, and other ways to a second leader.

use super::*;

/// Stops a server, and returns what it needs to start again.
async fn stop(server: Server) -> (Arc<stuck::StickingDisk>, SocketAddr) {
    let Server { raft, disk, _rpc: port, .. } = server;
    let at = port.addr;
    raft.shutdown().await;
    port.shutdown().await;
    (disk, at)
}

/// A heartbeat of another leader, in the term of this server's leader.
async fn hear_second_leader(server: &Raft, term: u64) -> Result<Bytes> {
    let vote = Vote::new_committed(term, STRANGER);
    let append = AppendEntriesRequest { vote, prev_log_id: None, leader_commit: None, entries: Vec::new() };
    server
        .handle_append(
            STRANGER,
            &message::encode(&AppendRequest::of(append, LeaderProgress::default()).unwrap()).unwrap(),
        )
        .await
}

#[test]
fn a_server_that_is_rolled_back_to_when_it_was_alone_stops_and_the_others_continue() {
    run(1, |world, mut servers| async move {
        // Two disks on which the same server has bootstrapped the same cluster. The first one stays as it is.
        let cluster = servers[0].raft.cluster().unwrap();
        let (old_disk, at) = stop(servers.remove(0)).await;
        let disk = Arc::<stuck::StickingDisk>::default();
        let on_disk = World { disk: disk.clone(), ..world.clone() };
        ClusterIdStore::open(&on_disk, Path::new(""), Uuid::from_u128(1)).await.unwrap().adopt(cluster).await.unwrap();
        let one = start_on(&world, 1, None, disk, at).await;
        let others = [start(&world, 2, Some(&one)).await, start(&world, 3, Some(&one)).await];
        promote(&world, &one.raft, 3).await;
        until(&world, || others.iter().all(|server| server.raft.voters().len() == 3)).await;
        stop(one).await;
        until(&world, || others.iter().any(|server| server.raft.is_leader())).await;

        let rolled_back = start_on(&world, 1, None, old_disk.clone(), at).await;
        let error = rolled_back.raft.failed().await.to_string();
        assert!(["two leaders", "rolled back", "remove-peer"].iter().all(|words| error.contains(words)), "{error}");
        stop(rolled_back).await;
        let records = records(&World { disk: old_disk, ..world.clone() }, Path::new("")).await.unwrap();
        assert_eq!(records.refused, Some(error), "it must not start again");
        while others[0].raft.submit(None, set("k", "v")).await.is_err() {
            world.sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(get(&others[1].raft, "k").await.as_deref(), Some("v"));
    });
}

#[test]
fn an_only_voter_stops_for_a_second_leader_of_its_term() {
    run(1, |world, servers| async move {
        let one = &servers[0].raft;
        until(&world, || one.is_leader()).await;
        let error = hear_second_leader(one, one.leads_in().unwrap()).await.unwrap_err();
        assert!(error.to_string().contains("two leaders"), "{error}");
        assert_eq!(one.failed().await, error);
    });
}

#[test]
fn a_majority_refuses_a_second_leader_of_its_term() {
    run(3, |world, servers| async move {
        for Server { raft, .. } in &servers {
            until(&world, || raft.voters().len() == 3 && raft.knows_leader()).await;
            let error = hear_second_leader(raft, raft.inner.wal.vote().unwrap().term).await.unwrap_err();
            assert!(matches!(&error, Error::Retry(reason) if reason.contains("two leaders")), "{error}");
            assert!(raft.inner.second_leader.borrow().is_none());
        }
        goes_on(&world, &servers).await;
    });
}
