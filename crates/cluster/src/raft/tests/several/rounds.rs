//! What a server learns without a read-index round of its own.

use futures_util::FutureExt;

use super::*;

#[test]
fn a_renewal_rides_only_on_a_round_that_begins_after_it() {
    run(2, |world, servers| async move {
        let leader = &servers[0].raft;
        leader.linearizable().await.unwrap();
        // Without its timer, the follower stays although it hears nothing.
        servers[1].raft.inner.raft.runtime_config().tick(false);
        leader.inner.raft.runtime_config().heartbeat(false);
        stuck::settle(&world, &servers).await;
        let last = leader.inner.wal.last();
        let ridden = leader.ride(Duration::MAX).await;
        assert!(ridden.is_none() || leader.inner.wal.last() != last, "there was no round");

        let mut riding = std::pin::pin!(leader.ride(Duration::MAX));
        assert_eq!(riding.as_mut().now_or_never(), None);
        leader.linearizable().await.unwrap();
        assert!(riding.await.is_some());
    });
}
