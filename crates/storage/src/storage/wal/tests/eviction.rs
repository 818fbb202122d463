//! Entries that have left the memory, and stay on disk.

use super::*;
use crate::world::OpenMode;

/// Fills several segments. Each term replaces the last entries of the one before.
async fn fill(wal: &Wal, terms: std::ops::Range<u64>) {
    for term in terms {
        let next = wal.last().map_or(0, |last| last.index + 1);
        append(wal, (next..next + 5).map(|index| entry(term, index, [term as u8; 700])).collect()).await.unwrap();
        // Every other truncation shares its frame with the next entries.
        wal.truncate_after(Some(next + 2), Box::new(|_| ()));
        if term.is_multiple_of(2) {
            settle().await;
        }
        append(wal, vec![entry(term, next + 3, [0; 9])]).await.unwrap();
    }
}

async fn evict_all(wal: &Wal) {
    wal.evict(u64::MAX, wal.last().unwrap());
    settle().await;
}

fn segments(disk: &FaultyDisk) -> usize {
    disk.names().iter().filter(|name| name.ends_with(".wal")).count()
}

#[test]
fn evicted_entries_take_no_memory_and_are_read_until_they_are_purged() {
    block_on(async {
        let disk = FaultyDisk::new(1);
        fill(&open(&disk).await.unwrap(), 1..10).await;
        disk.power_loss();
        let wal = open(&disk).await.unwrap();
        fill(&wal, 10..20).await;
        let all = wal.entries(0, u64::MAX);
        evict_all(&wal).await;
        assert_eq!(wal.bytes(), 0);
        for start in 0..all.len() {
            let read = wal.read_evicted(start as u64).await.unwrap();
            assert!(!read.is_empty() && all[start..].starts_with(&read), "from {start}");
        }

        let before = segments(&disk);
        let upto = wal.index_retaining_on_disk(30_000).unwrap();
        purge(&wal, all[upto as usize].at).await.unwrap();
        settle().await;
        assert!(segments(&disk) < before && (15_000..=30_000).contains(&wal.disk_bytes_from(0)));
        assert_eq!(wal.read_evicted(upto).await.unwrap(), []);
        assert_eq!(wal.read_evicted(upto + 1).await.unwrap()[0], all[upto as usize + 1]);
    });
}

#[test]
fn unloaded_entries_are_read_from_the_disk_and_survive_a_power_loss() {
    block_on(async {
        let disk = FaultyDisk::new(1);
        let wal = open(&disk).await.unwrap();
        fill(&wal, 1..20).await;
        let all = wal.entries(0, u64::MAX);
        wal.evict(9, all[9].at);
        wal.unload(position(99, 60), 0);
        assert!(!wal.is_absent(10), "that entry is of another log");
        wal.unload(all[60].at, 0);
        assert_eq!((wal.is_absent(60), wal.is_absent(61), wal.bytes()), (true, false, wal.bytes_after(60)));
        assert_eq!(wal.entries(60, 63), []);
        for (start, end) in [(0, all.len()), (12, 13), (59, 63), (61, 70)] {
            assert_eq!(wal.read(start as u64, end as u64).await.unwrap(), all[start.max(10)..end]);
        }
        settle().await;
        disk.power_loss();
        assert_eq!(open(&disk).await.unwrap().entries(0, u64::MAX), all[10..]);
    });
}

#[test]
fn only_entries_that_are_on_disk_and_in_the_checkpoint_are_evicted() {
    block_on(async {
        let wal = open(&FaultyDisk::new(1)).await.unwrap();
        append(&wal, vec![entry(1, 0, "a"), entry(1, 1, "old")]).await.unwrap();
        wal.evict(1, position(2, 1));
        assert_eq!(wal.purged(), None, "the checkpoint is of another log");
        wal.truncate_after(Some(0), Box::new(|_| ()));
        wal.append(vec![entry(2, 1, "new"), entry(2, 2, "later")], Box::new(|_| ()));
        wal.evict(1, position(2, 1));
        assert_eq!(wal.purged(), None, "the disk has the old entry");
        settle().await;
        wal.evict(2, position(2, 1));
        assert_eq!(wal.read_evicted(1).await.unwrap(), [entry(2, 1, "new")]);
    });
}

#[test]
fn damage_in_evicted_entries_fails_their_reader_and_no_restart() {
    block_on(async {
        let disk = FaultyDisk::new(1);
        let wal = open(&disk).await.unwrap();
        fill(&wal, 1..20).await;
        evict_all(&wal).await;
        let file = disk.world().disk.open(&dir().join("000000000001.wal"), OpenMode::Write).await.unwrap();
        file.write_and_sync(5_000, vec![0xff]).await.unwrap();
        assert!(wal.read_evicted(0).await.unwrap_err().to_string().contains("damaged"));
        assert_eq!(wal.failure(), None);

        disk.power_loss();
        let restarted = open(&disk).await.unwrap();
        settle().await;
        assert_eq!((restarted.last(), restarted.bytes(), segments(&disk)), (wal.last(), 0, 2));
    });
}

#[test]
fn a_purge_of_evicted_entries_makes_room_for_a_writer_that_waits() {
    block_on(async {
        let disk = FaultyDisk::new(1);
        let wal = open(&disk).await.unwrap();
        fill(&wal, 1..20).await;
        evict_all(&wal).await;
        let last = wal.last().unwrap();
        disk.set_faults(|faults| faults.full = true);
        wal.append((1..=3).map(|n| entry(20, last.index + n, [0; 9_000])).collect(), Box::new(|_| ()));
        settle().await;
        assert!(wal.durable().last < Some(last.index + 3));
        wal.purge(last, Box::new(|_| ()));
        settle().await;
        assert_eq!(wal.durable().last, Some(last.index + 3));
    });
}
