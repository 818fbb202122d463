//! Slow clients, with a clock that the tests move.

use std::pin::pin;

use futures_util::FutureExt;
use http_body_util::BodyExt;
use uuid::Uuid;

use super::*;
use crate::archive::{self, BackupOrigin, BackupReadPurpose};
use crate::backup::AsyncBackupDecoder;
use crate::state::State;
use crate::store::BackupSource;
use crate::world::{Abort, BoxTask, Spawn};
use quorate_testkit::clock::{HandClock, test_world};

const SECOND: Duration = Duration::from_secs(1);

/// Runs blocking work at once, so that a future is ready unless it waits for its client or for the clock.
struct Inline;

impl Spawn for Inline {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        crate::world::real::RealSpawn.spawn(task)
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}

fn world() -> (World, Arc<HandClock>) {
    let (world, clock) = test_world();
    (World { spawn: Arc::new(Inline), ..world }, clock)
}

fn encoder(world: &World) -> AsyncBackupEncoder {
    let origin = BackupOrigin { cluster: Uuid::from_u128(7), index: 1, term: 1, servers: Vec::new() };
    AsyncBackupEncoder::new(world, Box::new(BackupSource { state: State::default(), origin }))
        .now_or_never()
        .unwrap()
        .unwrap()
}

#[test]
fn a_backup_waits_for_a_permit_and_not_for_ever() {
    let ((world, clock), permits) = (world(), TransferPermits::new(1));
    let first = permits.acquire(&world).now_or_never().unwrap().unwrap();
    let (mut second, mut third) = (Box::pin(permits.acquire(&world)), Box::pin(permits.acquire(&world)));
    assert!(second.as_mut().now_or_never().is_none() && third.as_mut().now_or_never().is_none());
    drop(first);
    let _second = second.now_or_never().expect("it is its turn").unwrap();
    clock.advance(limits::SNAPSHOT_TURN);
    let refused = third.now_or_never().expect("it has waited long enough").unwrap_err();
    assert!(matches!(refused, Error::Busy(_)), "{refused}");
    assert!(!permits.are_contended());
}

#[test]
fn a_slow_download_goes_on_until_another_one_waits_or_it_has_stopped() {
    for is_contended in [false, true] {
        let ((world, clock), permits, (sender, _unread)) = (world(), TransferPermits::new(0), mpsc::channel(1));
        let mut producing = pin!(produce(&world, encoder(&world), &sender, &permits));
        assert!(producing.as_mut().now_or_never().is_none());
        clock.advance(limits::IDLE_TIMEOUT - SECOND * 2);
        assert!(producing.as_mut().now_or_never().is_none(), "it keeps nobody out");
        let mut other = pin!(permits.acquire(&world));
        assert!(!is_contended || other.as_mut().now_or_never().is_none());
        clock.advance(SECOND * if is_contended { 1 } else { 2 });
        let reason = producing.now_or_never().expect("it is ended").unwrap_err().to_string();
        assert!(reason.contains(if is_contended { "another one waits" } else { "stopped reading" }), "{reason}");
    }
}

#[test]
fn a_download_that_was_ended_frees_its_permit_and_ends_with_an_error() {
    let run = crate::world::real::block_on(async |_| {
        let ((world, clock), permits) = (world(), TransferPermits::new(1));
        let client = crate::budget::BudgetClient::Host(crate::budget::ClientHost::new(None, ""));
        let account = crate::budget::ClientBudgets::new(&world).connection().account(client);
        let download =
            async || send(&world, &account, encoder(&world), &permits, permits.acquire(&world).await.unwrap());
        let stalled = download().await;
        while permits.free.available_permits() == 0 {
            tokio::task::yield_now().await;
            clock.advance(limits::IDLE_TIMEOUT);
        }
        assert!(stalled.collect().await.is_err());
        let whole = download().await.collect().await.unwrap().to_bytes();
        assert_eq!(archive::read(&mut &whole[..]).unwrap().meta.index, 1);
        let mut decoder = AsyncBackupDecoder::new(&world, BackupReadPurpose::Verify);
        decoder.feed(whole).await.unwrap();
        assert_eq!(decoder.finish().await.unwrap().archive.meta.index, 1);
    });
    run.unwrap();
}
