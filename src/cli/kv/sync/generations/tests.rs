//! What a switch costs and leaves in a directory with more files than one batch has calls.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::pin::pin;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::world::real::block_on;

/// The text of each file.
type Texts = BTreeMap<String, String>;

/// Half of the files are at the top.
fn name(number: usize) -> String {
    if number.is_multiple_of(2) { format!("file-{number}") } else { format!("dir-{}/file-{number}", number % 3) }
}

/// Returns the names of the files that have changed.
async fn sync(directory: &AtomicDirectory, texts: &Texts) -> BTreeSet<String> {
    let mut files = SyncedFiles::new();
    for (name, text) in texts {
        files.insert(name.clone(), SyncedFile { bytes: text.as_bytes(), private: false, executable: false });
    }
    let staged = directory.stage(1, &files).await.unwrap();
    directory.show(&staged, false).await.unwrap();
    directory.tidy().await.unwrap();
    staged.changed
}

#[expect(clippy::disallowed_methods, reason = "the test edits files as another program does")]
fn overwrite(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
}

/// Counts how often a change of one file waits for another thread.
async fn waits_of_a_change(world: &World, count: usize) -> usize {
    let root = tempfile::tempdir().unwrap();
    let directory = AtomicDirectory::open(world, root.path(), "app/", false).await.unwrap();
    let mut texts = Texts::from_iter((0..count).map(|number| (name(number), String::new())));
    let mut waits = 0;
    // The third switch is the first that removes a generation.
    for text in ["first", "second", "third"] {
        texts.insert(name(0), text.into());
        let mut switch = pin!(sync(&directory, &texts));
        waits = 0;
        std::future::poll_fn(|cx| {
            waits += 1;
            switch.as_mut().poll(cx)
        })
        .await;
    }
    waits
}

#[test]
fn a_change_of_one_file_does_not_wait_for_a_thread_for_each_other_file() {
    let waits = block_on(async |world| waits_of_a_change(&world, 600).await).unwrap();
    assert!(waits < 200, "{waits}");
}

#[test]
fn a_file_that_has_lost_its_mode_gets_it_back() {
    let root = tempfile::tempdir().unwrap();
    let files = SyncedFiles::from([
        ("program".into(), SyncedFile { bytes: b"", private: false, executable: true }),
        ("secret".into(), SyncedFile { bytes: b"", private: true, executable: false }),
    ]);
    let run = block_on(async |world| {
        let directory = AtomicDirectory::open(&world, root.path(), "app/", false).await.unwrap();
        for _ in 0..2 {
            directory.show(&directory.stage(1, &files).await.unwrap(), false).await.unwrap();
            for (name, mask, expected) in [("program", 0o100, 0o100), ("secret", 0o077, 0)] {
                assert_eq!(fs::metadata(root.path().join(name)).unwrap().mode() & mask, expected, "{name}");
                fs::set_permissions(root.path().join(name), fs::Permissions::from_mode(0o644)).unwrap();
            }
        }
    });
    run.unwrap();
}

/// Changes a key or edits its file. Returns whether the next switch must replace the file.
fn disturb(root: &Path, texts: &mut Texts, name: &str, kind: u8) -> bool {
    let path = root.join(name);
    match kind {
        0 => texts.entry(name.into()).or_default().push('+'),
        _ if !texts.contains_key(name) => return false,
        1 => drop(texts.remove(name)),
        2 => overwrite(&path, &"?".repeat(texts[name].len())),
        3 => fs::remove_file(root.join(DATA).join(name)).unwrap(),
        // As `sed -i` does. At the top, that replaces only the link.
        _ => {
            fs::remove_file(&path).unwrap();
            overwrite(&path, "edited");
            return name.contains('/');
        }
    }
    true
}

async fn assert_rounds(world: &World, rounds: Vec<BTreeMap<usize, u8>>) {
    let root = tempfile::tempdir().unwrap();
    let directory = AtomicDirectory::open(world, root.path(), "app/", false).await.unwrap();
    let mut texts = Texts::from_iter((0..270).map(|number| (name(number), number.to_string())));
    sync(&directory, &texts).await;
    for round in rounds {
        let mut expected = BTreeSet::new();
        for (number, kind) in round {
            if disturb(root.path(), &mut texts, &name(number), kind) {
                expected.insert(name(number));
            }
        }
        assert_eq!(sync(&directory, &texts).await, expected);
        for name in (0..300).map(name) {
            assert_eq!(fs::read_to_string(root.path().join(&name)).ok().as_ref(), texts.get(&name), "{name}");
        }
        let names = world.disk.list(root.path()).await.unwrap();
        assert!(names.iter().filter(|name| name.starts_with(GENERATION)).count() <= 4, "two with their manifests");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn a_switch_replaces_exactly_the_files_that_were_changed_or_edited(
        rounds in vec(prop::collection::btree_map(0..300usize, 0..5u8, 0..20), 4),
    ) {
        block_on(async |world| assert_rounds(&world, rounds).await).unwrap();
    }
}
