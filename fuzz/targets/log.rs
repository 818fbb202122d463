//! Files of the log with changed bytes. The log must open with the same content twice, or refuse to open. The target
//! corrects the checksums of the frames. Otherwise the log would never look at the data behind them.

#![no_main]

use std::path::Path;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use quorate::storage::Wal;
use quorate::storage::wal::{EntryKind, LogEntry, LogPosition, WalVote};
use quorate::world::{MemoryDisk, OpenMode, World};
use quorate_fuzz::{edit, world};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

const DIR: &str = "/wal";
const FILE: &str = "/wal/000000000001.wal";
const SEGMENT: usize = 16 * 1024;
/// The position of the first frame. The next constants are the alignment and the header size of frames.
const FIRST: usize = 4096;
const ALIGN: usize = 64;
const HEAD: usize = 40;

static HOST: LazyLock<(Runtime, World, Vec<u8>)> = LazyLock::new(|| {
    let (runtime, world) = world();
    let file = runtime.block_on(world.enter(written(world.clone())));
    (runtime, world, file)
});

/// A log with all kinds of records.
async fn written(world: World) -> Vec<u8> {
    let wal = Wal::open(&world, Path::new(DIR), SEGMENT).await.expect("an empty log");
    let (done, result) = oneshot::channel();
    wal.save_vote(WalVote { term: 1, candidate: 7, committed: true }, Box::new(drop));
    let entry = |index| LogEntry {
        at: LogPosition { term: 1, index },
        kind: EntryKind::Command,
        bytes: Bytes::from_static(b"some command"),
    };
    wal.append((0..6).map(entry).collect(), Box::new(drop));
    wal.truncate_after(Some(4), Box::new(drop));
    wal.save_committed(Some(LogPosition { term: 1, index: 3 }));
    wal.purge(LogPosition { term: 1, index: 1 }, Box::new(move |result| drop(done.send(result))));
    result.await.expect("it answers").expect("memory does not fail");
    wal.close().await;
    let file = world.disk.open(Path::new(FILE), OpenMode::Read).await.expect("the first segment");
    file.read_at(0, SEGMENT).await.expect("its bytes")
}

/// Corrects the checksums of everything that still begins like a frame.
fn sum_up(file: &mut [u8]) {
    for at in (FIRST..file.len() - HEAD)
        .step_by(ALIGN)
        .filter(|at| file.get(*at..at + 4) == Some(b"qwbt"))
        .collect::<Vec<_>>()
    {
        let number = |from: usize| u32::from_le_bytes(file[at + from..at + from + 4].try_into().expect("four bytes"));
        let end = (at + HEAD).saturating_add(number(32) as usize);
        if let Some(body) = file.get(at + HEAD..end) {
            let sum = crc32c::crc32c(body);
            file[at + 36..at + 40].copy_from_slice(&sum.to_le_bytes());
        }
        let sum = crc32c::crc32c(&file[at + 8..at + HEAD]);
        file[at + 4..at + 8].copy_from_slice(&sum.to_le_bytes());
    }
}

async fn opened(world: &World) -> Option<String> {
    let wal = Wal::open(world, Path::new(DIR), SEGMENT).await.ok()?;
    let last = wal.last().map_or(0, |last| last.index);
    let first = wal.purged().map_or(0, |purged| purged.index.saturating_add(1));
    let seen = format!(
        "{:?} {:?} {:?} {:?}",
        wal.vote(),
        wal.purged(),
        wal.last(),
        wal.entries(first, last.saturating_add(1))
    );
    wal.close().await;
    Some(seen)
}

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::NODE.enforce(data.len());
    let (runtime, world, file) = &*HOST;
    let mut file = file.clone();
    edit(&mut file[FIRST..FIRST + 1024], data);
    sum_up(&mut file);
    runtime.block_on(world.enter(async {
        let world = World { disk: Arc::new(MemoryDisk::default()), ..world.clone() };
        let segment = world.disk.open(Path::new(FILE), OpenMode::Create).await.expect("a new file");
        segment.write_at(0, file).await.expect("memory does not fail");
        if let Some(first) = opened(&world).await {
            assert_eq!(Some(first), opened(&world).await, "it means something else now");
        }
    }));
});
