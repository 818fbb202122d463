//! Slow uploads, with a clock that the tests move.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures_util::{FutureExt, stream};
use tokio::sync::mpsc;

use super::*;
use quorate_testkit::clock::test_world;

const SECOND: Duration = Duration::from_secs(1);

/// The seconds after which an upload is refused that sends this many bytes every ten seconds, within two hours.
fn refused_after(bytes: usize) -> Option<u64> {
    let (world, clock) = test_world();
    let (sender, pieces) = mpsc::channel::<Vec<u8>>(1);
    let mut body = Body::from_stream(stream::unfold(pieces, |mut pieces| async {
        Some((Ok::<_, Infallible>(pieces.recv().await?), pieces))
    }));
    let mut credit = TransferTimeCredit::default();
    let mut seconds = 0;
    while seconds < 7200 {
        let mut receiving = pin!(next(&world, &mut body, &mut credit));
        for _ in 0..10 {
            if let Some(outcome) = receiving.as_mut().now_or_never() {
                assert!(outcome.unwrap_err().to_string().starts_with("408 Backup not received in time"));
                return Some(seconds);
            }
            clock.advance(SECOND);
            seconds += 1;
        }
        sender.try_send(vec![0; bytes]).unwrap();
        assert_eq!(receiving.now_or_never().unwrap().unwrap().unwrap().len(), bytes);
    }
    None
}

#[test]
fn an_upload_may_take_hours_but_must_not_trickle() {
    assert_eq!(refused_after(10 * limits::UPLOAD_RATE as usize), None);
    assert_eq!(refused_after(1), Some(31));
}
