//! Runs the encoder and the decoder of backups as blocking work, one bounded step at a time.
//!
//! No step waits for a client or a disk. So a slow one holds no thread, and a caller that is dropped ends the work.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::archive::{self, BackupReadPurpose, BackupSizer};
use crate::budget::NodeMemory;
use crate::error::{Error, Result};
use crate::import::{self, DecodedBackup};
use crate::limits;
use crate::login;
use crate::store::BackupSource;
use crate::world::{File, OpenMode, World};

/// A value that moves to a thread for blocking work and back.
pub(super) struct BlockingStepper<T> {
    world: World,
    /// `None` during a step, and after one that was lost.
    value: Option<Box<T>>,
}

impl<T: Send + 'static> BlockingStepper<T> {
    pub fn new(world: &World, value: T) -> Self {
        BlockingStepper { world: world.clone(), value: Some(Box::new(value)) }
    }

    pub async fn step<R: Send + 'static>(&mut self, work: impl FnOnce(&mut T) -> R + Send + 'static) -> Result<R> {
        let mut value = self.value.take().ok_or_else(stopped)?;
        let (result, value) = self.world.blocking(move || (work(&mut value), value)).await.map_err(|_| stopped())?;
        self.value = Some(value);
        Ok(result)
    }

    pub async fn finish<R: Send + 'static>(self, work: impl FnOnce(T) -> Result<R> + Send + 'static) -> Result<R> {
        let value = self.value.ok_or_else(stopped)?;
        self.world.blocking(move || work(*value)).await.map_err(|_| stopped())?
    }
}

fn stopped() -> Error {
    Error::Retry("the work on the backup was stopped".into())
}

/// Takes all steps of a sizer. `progress` is called after each.
pub(super) async fn first_pass(
    mut sizer: BlockingStepper<BackupSizer>,
    progress: impl Fn(),
) -> Result<archive::BackupEncoder> {
    while sizer.step(BackupSizer::step).await? {
        progress();
    }
    let encoder = sizer.finish(BackupSizer::finish).await?;
    if encoder.plain_size() > limits::MAX_ARCHIVE {
        let (bytes, limit) = (encoder.plain_size(), limits::MAX_ARCHIVE);
        tracing::error!(bytes, limit, "this backup is larger than a restore accepts: delete data");
    }
    Ok(encoder)
}

/// The bytes of a backup for a download, which names its size first.
pub struct AsyncBackupEncoder {
    inner: BlockingStepper<archive::BackupEncoder>,
    /// The size of the whole file.
    pub size: u64,
}

impl AsyncBackupEncoder {
    /// Makes the first pass over the state.
    pub async fn new(world: &World, backup: Box<BackupSource>) -> Result<AsyncBackupEncoder> {
        let max_kept_bytes = (NodeMemory::of(world).bytes() / limits::KEPT_BACKUP_DIVISOR) as usize;
        let sizer = BackupSizer::with_file_size(backup.state, backup.origin, max_kept_bytes);
        let encoder = first_pass(BlockingStepper::new(world, sizer), || {}).await?;
        let size = encoder.size().ok_or_else(|| Error::Bug("a download has no size".into()))?;
        Ok(AsyncBackupEncoder { size, inner: BlockingStepper::new(world, encoder) })
    }

    pub async fn next(&mut self) -> Result<Option<Vec<u8>>> {
        self.inner.step(Iterator::next).await
    }
}

/// Checks a backup or a snapshot of Consul as it arrives.
pub struct AsyncBackupDecoder {
    inner: BlockingStepper<import::BackupDecoder>,
    has_begun: bool,
}

impl AsyncBackupDecoder {
    pub fn new(world: &World, purpose: BackupReadPurpose) -> AsyncBackupDecoder {
        AsyncBackupDecoder { inner: BlockingStepper::new(world, import::BackupDecoder::new(purpose)), has_begun: false }
    }

    pub async fn feed(&mut self, mut bytes: Bytes) -> Result<()> {
        if !self.has_begun && bytes.starts_with(super::reading::MAGIC) {
            return Err(Error::Request(
                "this backup is encrypted, and servers have no key for it: use `quorate snapshot restore -identity \
                 FILE`, or decrypt it with `age -d` first"
                    .into(),
            ));
        }
        while !bytes.is_empty() {
            self.has_begun = true;
            let input = bytes.clone();
            bytes.advance(self.inner.step(move |decoder| decoder.feed(&input)).await??);
        }
        Ok(())
    }

    pub async fn finish(self) -> Result<DecodedBackup> {
        let now = self.inner.world.clock.wall().0;
        let finish = move |decoder: import::BackupDecoder| {
            let mut decoded = decoder.finish(now)?;
            if let Some(report) = &mut decoded.report {
                login::check_imported(decoded.archive.state.acl(), report);
            }
            Ok(decoded)
        };
        self.inner.finish(finish).await
    }
}

/// Reads a file or a pipe in pieces.
pub struct FileChunkReader {
    file: Arc<dyn File>,
    offset: u64,
    /// `None` for a pipe.
    pub size: Option<u64>,
}

impl FileChunkReader {
    pub async fn open(world: &World, path: &Path) -> io::Result<FileChunkReader> {
        let file = world.disk.open(path, OpenMode::Read).await?;
        let size = if file.read_pipe(0).await?.is_some() { None } else { Some(file.size().await?) };
        Ok(FileChunkReader { file, offset: 0, size })
    }

    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let piece = match self.size {
            Some(_) => self.file.read_at(self.offset, limits::BACKUP_READ).await?,
            None => self.file.read_pipe(limits::BACKUP_READ).await?.unwrap_or_default(),
        };
        self.offset += piece.len() as u64;
        Ok((!piece.is_empty()).then(|| piece.into()))
    }

    /// Goes back to the beginning of a file.
    pub fn rewind(&mut self) {
        self.offset = 0;
    }
}
