//! The real checkpoint store through thousands of checkpoints, on a disk that fills up, fails and loses power.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use quorate::error::{Error, Result};
use quorate::world::{World, real};
use quorate_storage::storage::CheckpointStore;
use quorate_storage::storage::checkpoint::{CheckpointRow, FjallCheckpoint};

use crate::Mounted;

const KEYS: u32 = 2000;

/// The number of the checkpoint that has written each key.
type Content = BTreeMap<u32, u32>;

/// Writes checkpoints as a server does, and knows what the store may contain.
#[derive(Default)]
struct Writer {
    number: u32,
    random: u64,
    content: Content,
    /// The keys that have changed since the last success.
    changed: BTreeSet<u32>,
    /// The last checkpoint that has succeeded, and the failed ones since.
    possible: BTreeMap<u32, Content>,
    written: u32,
    refused: u32,
}

fn value(key: u32, number: u32) -> Vec<u8> {
    [key.to_le_bytes(), number.to_le_bytes()].concat().repeat(250)
}

impl Writer {
    async fn begin(store: &FjallCheckpoint) -> Writer {
        let mut writer = Writer { content: (0..KEYS).map(|key| (key, 0)).collect(), ..Writer::default() };
        while writer.checkpoint(store, true).await.is_err() {
            assert!(writer.refused < 100);
        }
        writer
    }

    fn below(&mut self, bound: u32) -> u32 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as u32 % bound
    }

    async fn checkpoint(&mut self, store: &FjallCheckpoint, install: bool) -> Result<()> {
        self.number += 1;
        for _ in 0..self.below(4) {
            let key = self.below(KEYS);
            self.changed.insert(key);
            match self.below(8) {
                0 => self.content.remove(&key),
                _ => self.content.insert(key, self.number),
            };
        }
        let keys = if install { Vec::from_iter(self.content.keys()) } else { Vec::from_iter(&self.changed) };
        let row = |key: &u32| {
            let row = self.content.get(key).map(|number| value(*key, *number));
            CheckpointRow { table: 1, key: key.to_be_bytes().into(), row }
        };
        let (meta, rows) = (self.number.to_le_bytes().into(), Box::new(Vec::from_iter(keys.into_iter().map(row))));
        let result = if install { store.install(meta, rows).await } else { store.write(meta, rows).await };
        match &result {
            Ok(()) => {
                self.written += 1;
                self.changed.clear();
                self.possible.clear();
            }
            Err(Error::Operator(reason)) if !reason.contains("damaged") => self.refused += 1,
            Err(error) => panic!("checkpoint {}: {error}", self.number),
        }
        self.possible.insert(self.number, self.content.clone());
        result
    }

    /// A write, and rarely an install.
    async fn next(&mut self, store: &FjallCheckpoint) -> Result<()> {
        let install = self.below(300) == 0;
        self.checkpoint(store, install).await
    }

    /// Asserts that the store has a whole checkpoint, and no older one than the last success.
    async fn verify(&self, store: &FjallCheckpoint) -> Result<()> {
        let loaded = Arc::new(Mutex::new(Vec::new()));
        let rows = loaded.clone();
        let meta = store.load(Box::new(move |row| rows.lock().unwrap().push((row.key, row.row.unwrap())))).await?;
        let number = u32::from_le_bytes(meta.unwrap().try_into().unwrap());
        let content = self.possible.get(&number).unwrap_or_else(|| panic!("back to {number} from {}", self.number));
        let expected = content.iter().map(|(key, number)| (key.to_be_bytes().to_vec(), value(*key, *number)));
        assert!(expected.eq(loaded.lock().unwrap().drain(..)), "checkpoint {number} has other rows");
        Ok(())
    }

    async fn restart(&self, world: &World, dir: &Path) -> FjallCheckpoint {
        let store = FjallCheckpoint::open(world, dir).await.unwrap();
        self.verify(&store).await.unwrap();
        store
    }
}

fn succeed(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

#[test]
fn checkpoints_outlast_a_disk_that_is_nearly_full_again_and_again() {
    let disk = tempfile::tempdir().unwrap();
    let _mounted = Mounted::tmpfs(disk.path(), "size=24m");
    let (dir, ballast) = (disk.path().join("checkpoint"), disk.path().join("ballast"));
    let run = real::block_on(async |world| {
        let mut store = FjallCheckpoint::open(&world, &dir).await.unwrap();
        let mut writer = Writer::begin(&store).await;
        let mut refused_merges = 0;
        for round in 0..12 {
            // The rows have 4 MB. So there is room for nothing, for small checkpoints, or perhaps for a merge.
            let free_bytes = u64::from(writer.below([40_000, 3_500_000, 3_500_000, 6_000_000][round % 4]));
            for _ in 0..300 {
                let space = rustix::fs::statvfs(disk.path()).unwrap();
                let file = fs::File::options().write(true).create(true).truncate(false).open(&ballast).unwrap();
                let len = (file.metadata().unwrap().len() + space.f_bavail * space.f_frsize).saturating_sub(free_bytes);
                file.set_len(len).unwrap();
                rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, len.max(1)).unwrap();
                if let Err(error) = writer.next(&store).await {
                    assert!(error.to_string().contains("free some space"), "{error}");
                    refused_merges += u32::from(error.to_string().contains("cannot merge"));
                }
                if writer.below(100) == 0 {
                    drop(store);
                    store = writer.restart(&world, &dir).await;
                }
            }
            fs::remove_file(&ballast).unwrap();
            for _ in 0..100 {
                writer.next(&store).await.unwrap();
            }
            writer.verify(&store).await.unwrap();
        }
        println!("{} written, {} refused, {refused_merges} of them for a merge", writer.written, writer.refused);
        assert!(writer.written > 2000 && refused_merges > 256);
    });
    run.unwrap();
}

/// Stops an ext4 without writing its journal, as the tests of Linux do for a power loss. All later calls fail.
const POWER_LOSS: &str = "
import fcntl, os, struct, sys, time
assert os.path.ismount(sys.argv[1])
disk = os.open(sys.argv[1], os.O_RDONLY)
time.sleep(int(sys.argv[2]) / 1000)
EXT4_IOC_SHUTDOWN, NOLOGFLUSH = 0x8004587D, 2
fcntl.ioctl(disk, EXT4_IOC_SHUTDOWN, struct.pack('I', NOLOGFLUSH))
";

#[test]
fn checkpoints_outlast_power_losses() {
    let scratch = tempfile::tempdir().unwrap();
    let _memory = Mounted::tmpfs(scratch.path(), "size=100m");
    let (image, at) = (scratch.path().join("image"), scratch.path().join("disk"));
    fs::create_dir(&at).unwrap();
    succeed(Command::new("mkfs.ext4").arg("-q").arg(&image).arg("64M"));
    let mount = || {
        succeed(Command::new("mount").args(["-o", "loop"]).args([&image, &at]));
        Mounted(at.clone())
    };
    let run = real::block_on(async |world| {
        let (mut mounted, dir) = (mount(), at.join("checkpoint"));
        let mut store = FjallCheckpoint::open(&world, &dir).await.unwrap();
        let (mut writer, mut losses) = (Writer::begin(&store).await, 0);
        while losses < 150 || writer.written < 3000 {
            let millis = writer.below(200).to_string();
            let mut loss = Command::new("python3").args(["-c", POWER_LOSS]).arg(&at).arg(millis).spawn().unwrap();
            // Installs are too rare to be hit by chance.
            while writer.checkpoint(&store, losses % 30 == 29).await.is_ok() {
                assert!(loss.try_wait().unwrap().is_none_or(|status| status.success()));
            }
            assert!(loss.wait().unwrap().success());
            losses += 1;
            drop((store, mounted));
            mounted = mount();
            store = writer.restart(&world, &dir).await;
        }
        println!("{} written, {losses} power losses", writer.written);
    });
    run.unwrap();
}

/// Runs itself under strace, which lets system calls fail.
#[test]
fn checkpoints_outlast_system_calls_that_fail() {
    let Some(dir) = std::env::var_os("QUORATE_FAILING_DIR") else {
        let disk = tempfile::tempdir().unwrap();
        let _mounted = Mounted::tmpfs(disk.path(), "size=64m");
        let mut strace = Command::new("strace");
        strace.args(["-f", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=fsync,openat,/^rename,/^unlink"]);
        for (calls, period) in [("fsync", 211), ("openat", 1009), ("/^rename", 53), ("/^unlink", 307)] {
            strace.arg(format!("--inject={calls}:error=EIO:when={period}+{period}"));
        }
        strace.arg(std::env::current_exe().unwrap()).env("QUORATE_FAILING_DIR", disk.path().join("checkpoint"));
        return succeed(strace.args(["--nocapture", "checkpoints_outlast_system_calls_that_fail"]));
    };
    let run = real::block_on(async |world| {
        let store = FjallCheckpoint::open(&world, Path::new(&dir)).await.unwrap();
        let (mut writer, mut verified) = (Writer::begin(&store).await, 0);
        for _ in 0..3000 {
            if writer.next(&store).await.is_err() {
                match writer.verify(&store).await {
                    Ok(()) => verified += 1,
                    Err(error) => assert!(error.to_string().contains("Input/output error"), "{error}"),
                }
            }
        }
        println!("{} written, {} refused, {} failures", writer.written, writer.refused, store.failures());
        assert!(writer.written > 2000 && verified > 100 && store.failures() >= writer.refused.into());
    });
    run.unwrap();
}
