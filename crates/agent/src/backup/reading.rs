//! Reads the file of a backup, and decrypts it if it is encrypted. Every command and setting that takes a backup does so
//! through [`BackupReader`].

use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use age::DecryptError;
use age::stream::StreamReader;
use bytes::Bytes;

use super::buffer::CipherBuffer;
use super::steps::FileChunkReader;
use crate::limits;
use crate::limits::MIB;
use crate::world::World;

/// Largest file with the identities that decrypt a backup.
const MAX_IDENTITY_FILE: usize = MIB;

/// How an encrypted file begins.
pub(super) const MAGIC: &[u8] = b"age-encryption.org/";
const ARMOR: &[u8] = b"-----BEGIN AGE ENCRYPTED FILE-----";

/// The file with the secret keys, as the user has named it.
#[derive(Debug, Clone, Copy)]
pub struct AgeIdentityFile<'a> {
    pub file: Option<&'a Path>,
    /// The flag or setting that names it, for errors.
    pub option: &'static str,
}

/// The caller adds the name of the backup. No message quotes the identity's file.
#[derive(Debug, thiserror::Error)]
pub enum BackupReadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the backup is encrypted: name the file with the secret key of one of its recipients with {option}")]
    NoIdentity { option: &'static str },
    #[error("the identity {} cannot be read: {cause}; check {option}", .file.display())]
    UnreadableIdentity { file: PathBuf, cause: io::Error, option: &'static str },
    #[error(
        "{} is not an identity: give a file as age-keygen writes it, with a line that begins with AGE-SECRET-KEY-. \
         Decrypt a protected one with `age -d` first",
        .file.display()
    )]
    InvalidIdentity { file: PathBuf },
    #[error(
        "the backup is not encrypted for the identity {}: use that of a recipient from the time of the backup. \
         `age-keygen -y FILE` prints the recipient of an identity",
        .file.display()
    )]
    WrongIdentity { file: PathBuf },
    #[error("the backup is encrypted with a passphrase, as text or by a newer age: decrypt it with `age -d` first")]
    Unsupported,
    #[error("the encrypted backup is incomplete or damaged: copy it again, or use another backup")]
    Damaged,
}

/// The plain bytes of a backup, from a file or a pipe.
pub struct BackupReader {
    file: FileChunkReader,
    /// The beginning of a plain file, until it is returned.
    head: Option<Bytes>,
    decryption: Option<BackupDecryptor>,
    keys: DecryptionKeys,
}

struct BackupDecryptor {
    input: CipherBuffer,
    plain: StreamReader<BufReader<CipherBuffer>>,
}

struct DecryptionKeys {
    file: Option<PathBuf>,
    option: &'static str,
    identities: Vec<Box<dyn age::Identity + Send + Sync>>,
}

impl BackupReader {
    /// A plain backup needs no identity, and may have one, so one command serves for both kinds.
    pub async fn open(
        world: &World,
        path: &Path,
        identity: AgeIdentityFile<'_>,
    ) -> Result<BackupReader, BackupReadError> {
        let keys = DecryptionKeys::read(world, identity).await?;
        let mut reader =
            BackupReader { file: FileChunkReader::open(world, path).await?, head: None, decryption: None, keys };
        reader.begin().await?;
        Ok(reader)
    }

    /// The size of the file, which is a little more than its plain bytes if it is encrypted. `None` for a pipe.
    pub fn size(&self) -> Option<u64> {
        self.file.size
    }

    /// Goes back to the beginning of a file.
    pub async fn rewind(&mut self) -> Result<(), BackupReadError> {
        self.file.rewind();
        self.begin().await
    }

    /// Returns only bytes that were authenticated, and `None` only after the true end of an encrypted file.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BackupReadError> {
        let Some(BackupDecryptor { input, plain }) = &mut self.decryption else {
            return Ok(if self.head.is_some() { self.head.take() } else { self.file.next().await? });
        };
        let mut piece = vec![0; limits::BACKUP_READ];
        loop {
            match plain.read(&mut piece) {
                Ok(0) => return Ok(None),
                // A caller may keep the pieces, so they have no spare capacity.
                Ok(len) => return Ok(Some(Bytes::copy_from_slice(&piece[..len]))),
                // The cipher has used up its input, and needs the next piece of the file.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => match self.file.next().await? {
                    Some(bytes) => input.push(&bytes),
                    None => input.end(),
                },
                Err(_) => return Err(BackupReadError::Damaged),
            }
        }
    }

    /// Reads the beginning of the file, and sets up the decryption if it is encrypted.
    async fn begin(&mut self) -> Result<(), BackupReadError> {
        let head = read_at_least(&mut self.file, limits::MAX_AGE_HEADER).await?;
        if head.starts_with(ARMOR) {
            return Err(BackupReadError::Unsupported);
        }
        self.decryption = head.starts_with(MAGIC).then(|| self.keys.open(&head)).transpose()?;
        self.head = (self.decryption.is_none() && !head.is_empty()).then(|| head.into());
        Ok(())
    }
}

impl DecryptionKeys {
    async fn read(
        world: &World,
        AgeIdentityFile { file, option }: AgeIdentityFile<'_>,
    ) -> Result<DecryptionKeys, BackupReadError> {
        let Some(file) = file else { return Ok(DecryptionKeys { file: None, option, identities: Vec::new() }) };
        // It can be a pipe, so that the secret need not touch a disk.
        let reading =
            async { read_at_least(&mut FileChunkReader::open(world, file).await?, MAX_IDENTITY_FILE + 1).await };
        let bytes =
            reading.await.map_err(|cause| BackupReadError::UnreadableIdentity { file: file.into(), cause, option })?;
        let identities =
            parse_identities(&bytes).ok_or_else(|| BackupReadError::InvalidIdentity { file: file.into() })?;
        Ok(DecryptionKeys { file: Some(file.into()), option, identities })
    }

    fn open(&self, head: &[u8]) -> Result<BackupDecryptor, BackupReadError> {
        // `age` gets at most `MAX_AGE_HEADER` bytes until it has read the header, so a longer header is refused.
        let (header, rest) = head.split_at(head.len().min(limits::MAX_AGE_HEADER));
        let input = CipherBuffer::default();
        input.push(header);
        let decryptor = age::Decryptor::new_buffered(BufReader::new(input.clone())).map_err(|error| match error {
            DecryptError::UnknownFormat => BackupReadError::Unsupported,
            _ => BackupReadError::Damaged,
        })?;
        if decryptor.is_scrypt() {
            return Err(BackupReadError::Unsupported);
        }
        let file = self.file.as_ref().ok_or(BackupReadError::NoIdentity { option: self.option })?;
        let identities = self.identities.iter().map(|identity| &**identity as &dyn age::Identity);
        let plain = decryptor.decrypt(identities).map_err(|error| match error {
            DecryptError::NoMatchingKeys => BackupReadError::WrongIdentity { file: file.clone() },
            _ => BackupReadError::Damaged,
        })?;
        input.push(rest);
        Ok(BackupDecryptor { input, plain })
    }
}

/// `None` unless the file has at least one identity, and nothing else but comments.
fn parse_identities(bytes: &[u8]) -> Option<Vec<Box<dyn age::Identity + Send + Sync>>> {
    let text = quorate_base::text::decode(bytes).ok().filter(|_| bytes.len() <= MAX_IDENTITY_FILE)?;
    let identities = age::IdentityFile::from_buffer(text.trim().as_bytes()).ok()?.into_identities().ok()?;
    (!identities.is_empty()).then_some(identities)
}

/// Returns fewer bytes only at the end of the file.
async fn read_at_least(file: &mut FileChunkReader, len: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while bytes.len() < len
        && let Some(piece) = file.next().await?
    {
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}
