//! The tables in the checkpoints of earlier versions. No route shows some of them, such as the expiries of keys.

use std::collections::BTreeSet;
use std::path::Path;

use quorate::world::real;
use quorate_state::state::{STATE_FORMAT, State, StoredRow};
use quorate_storage::storage::checkpoint::{CheckpointRow, CheckpointStore, FjallCheckpoint};

use super::{CHECKPOINT, unpack, versions_from};

/// The parts of a replicated batch, the parts of a push, and the unfinished trims of versions. A server removes these rows
/// within moments, so `tests/upgrade/make` cannot get them into a checkpoint.
const LACKING: [u8; 3] = [22, 42, 50];

/// The state in the checkpoint of a data directory. The loader checks its digest.
pub(super) fn load(dir: &Path) -> State {
    let (sender, rows) = std::sync::mpsc::channel();
    real::block_on(async |world| {
        let checkpoint = FjallCheckpoint::open(&world, &dir.join(CHECKPOINT)).await.unwrap();
        checkpoint.load(Box::new(move |row| sender.send(row).unwrap())).await.unwrap();
    })
    .unwrap();
    let mut loader = State::loader();
    for CheckpointRow { table, key, row } in rows.try_iter() {
        loader.row(StoredRow { table, key, row }).unwrap();
    }
    loader.finish().unwrap()
}

/// The tables that have rows. `dir` is the data directory within the archive.
fn tables(version: &str, ending: &str, dir: &str) -> BTreeSet<u8> {
    let state = load(&unpack(version, ending).path().join(dir));
    state.rows_after(None).map(|row| row.table).collect()
}

fn is_declared(table: u8) -> bool {
    StoredRow { table, key: Vec::new(), row: None }.kind() != "Other"
}

#[test]
fn a_checkpoint_of_format_9_is_loaded_with_all_tables_that_the_format_added() {
    let tables = tables("1e0523f", "tar.gz", ".");
    assert!((34..=46).all(|table| tables.contains(&table)), "{tables:?}");
}

/// It also fails for a new table in a format that is released.
#[test]
fn the_checkpoints_of_a_release_have_rows_in_every_table() {
    for &(version, format) in versions_from(10) {
        let mut archives = vec![("tar.gz", "."), ("managed.tar.gz", "server"), ("restoring.tar.gz", "restoring")];
        if format >= 11 {
            archives.extend([("datacenters.tar.gz", "primary"), ("flooded.tar.gz", "flooded")]);
        }
        if format >= 12 {
            archives.extend([("drill.tar.gz", "drill"), ("drill.tar.gz", "neighbour")]);
        }
        let filled = BTreeSet::from_iter(archives.into_iter().flat_map(|(ending, dir)| tables(version, ending, dir)));
        // A newer format has tables that the release did not know.
        if format == STATE_FORMAT {
            let empty = Vec::from_iter((0..=u8::MAX).filter(|table| is_declared(*table) && !filled.contains(table)));
            assert_eq!(empty, LACKING, "{version}");
        }
    }
}
