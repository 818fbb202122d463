//! Encrypts a backup in the format of `age`, piece by piece.
//!
//! Whoever encrypts cannot read the file back. So the backup is verified on its way into the cipher, and the file is
//! compared with a hash of what came out. `age` draws its own randomness, so no simulation may encrypt.

use std::io::{self, Write};
use std::path::Path;

use age::stream::StreamWriter;
use bytes::Bytes;
use ring::digest::{Context, Digest, SHA256};

use super::buffer::CipherBuffer;
use super::steps::{AsyncBackupDecoder, BlockingStepper, FileChunkReader};
use crate::archive::{BackupMeta, BackupReadPurpose};
use crate::config::recipients::Recipients;
use crate::error::{Error, Result};
use crate::world::World;

/// Turns the pieces of a backup into those of an encrypted file.
pub struct BackupEncryptor {
    decoder: AsyncBackupDecoder,
    cipher: BlockingStepper<AgeCipher>,
}

struct AgeCipher {
    writer: StreamWriter<CipherBuffer>,
    output: CipherBuffer,
    hash: Context,
}

/// Says that a whole backup was encrypted, and what its file must contain.
pub struct EncryptionReceipt {
    pub meta: BackupMeta,
    hash: Digest,
}

impl BackupEncryptor {
    pub fn new(world: &World, recipients: &Recipients) -> Result<BackupEncryptor> {
        let output = CipherBuffer::default();
        let encryptor = age::Encryptor::with_recipients(recipients.keys().into_iter()).map_err(failed)?;
        let writer = encryptor.wrap_output(output.clone()).map_err(failed)?;
        let cipher = BlockingStepper::new(world, AgeCipher { writer, output, hash: Context::new(&SHA256) });
        Ok(BackupEncryptor { decoder: AsyncBackupDecoder::new(world, BackupReadPurpose::Verify), cipher })
    }

    /// Returns the next bytes of the file, which can be none.
    pub async fn encrypt(&mut self, piece: Bytes) -> Result<Vec<u8>> {
        self.decoder.feed(piece.clone()).await?;
        let step = move |cipher: &mut AgeCipher| -> Result<Vec<u8>> {
            cipher.writer.write_all(&piece).map_err(failed)?;
            let bytes = cipher.output.take_all();
            cipher.hash.update(&bytes);
            Ok(bytes)
        };
        self.cipher.step(step).await?
    }

    /// Returns the last bytes of the file.
    pub async fn finish(self) -> Result<(Vec<u8>, EncryptionReceipt)> {
        let meta = self.decoder.finish().await?.archive.meta;
        let finish = move |AgeCipher { writer, output, mut hash }: AgeCipher| {
            writer.finish().map_err(failed)?;
            let bytes = output.take_all();
            hash.update(&bytes);
            Ok((bytes, EncryptionReceipt { meta, hash: hash.finish() }))
        };
        self.cipher.finish(finish).await
    }
}

impl EncryptionReceipt {
    /// Reads the file back. `progress` is called after each piece.
    pub async fn matches(&self, world: &World, path: &Path, progress: impl Fn()) -> io::Result<bool> {
        let (mut reader, mut hash) =
            (FileChunkReader::open(world, path).await?, BlockingStepper::new(world, Context::new(&SHA256)));
        while let Some(piece) = reader.next().await? {
            hash.step(move |hash| hash.update(&piece)).await.map_err(io::Error::other)?;
            progress();
        }
        let hash = hash.finish(|hash| Ok(hash.finish())).await.map_err(io::Error::other)?;
        Ok(hash.as_ref() == self.hash.as_ref())
    }
}

/// The recipients are valid, and a buffer takes everything.
fn failed(error: impl std::fmt::Debug) -> Error {
    Error::Bug(format!("cannot encrypt a backup: {error:?}"))
}
