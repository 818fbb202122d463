//! The file of a backup: how it is written, and how it is read and checked.
//!
//! The outside is Consul's format: gzip, around a tar with exactly three files. `meta.json` describes the backup,
//! `state.bin` is the state, and `SHA256SUMS` has the checksums of both. So tools that know this format can check and
//! store quorate's backups. The content of `state.bin` is quorate's own format: one line with a version, and then
//! encoded chunks of rows, each after its length (u32, little-endian). Reading a backup also loads the state, because
//! only its digest proves that all rows are right.
//!
//! This module does no I/O and reads no clock. The same state gives the same bytes. The reader checks every size before
//! it allocates memory.
//!
//! Start with [`write()`] and [`read()`]. `unpacking.rs` does the checks.

mod unpacking;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, Write};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::codec::hex;
use crate::error::{Error, Result};
use crate::limits;
use crate::state::State;

pub use unpacking::read;
pub(crate) use unpacking::{Unpacked, unpack};

const META: &str = "meta.json";
const STATE: &str = "state.bin";
const SUMS: &str = "SHA256SUMS";

/// The beginning of `state.bin`. A number and the end of the line follow.
const MAGIC: &str = "quorate state ";
/// This number: the version of the sequence of chunks. [`Own::format`] is the version of the rows.
const LAYOUT: u32 = 1;

/// The block size of tar.
const BLOCK: u64 = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub cluster: Uuid,
    /// The last log entry in the backup.
    pub index: u64,
    /// The term of this entry.
    pub term: u64,
    /// The ids and addresses of the voting servers.
    pub servers: Vec<(Uuid, String)>,
}

/// `meta.json`. The names are those of Consul's raft library, except in [`Own`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Meta {
    /// The version of this description. Always 1.
    pub version: u64,
    /// `<term>-<index>-<revision>`.
    #[serde(rename = "ID")]
    pub id: String,
    /// The last log entry in the backup.
    pub index: u64,
    /// The term of this entry.
    pub term: u64,
    /// Always `None`: an old form of `configuration`.
    pub peers: Option<String>,
    pub configuration: Configuration,
    /// Always 0, because quorate does not use it.
    pub configuration_index: u64,
    /// The size of the state before compression.
    pub size: u64,
    /// The fields that only quorate's backups have.
    #[serde(default, rename = "Quorate")]
    pub own: Own,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Configuration {
    /// `null` without servers.
    pub servers: Option<Vec<Server>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Server {
    /// 0 stands for a voting server.
    pub suffrage: u64,
    #[serde(rename = "ID")]
    pub id: String,
    pub address: String,
}

/// The fields that only quorate's backups have. All zeros if they are missing: then the backup is from Consul.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Own {
    /// The state format of the rows.
    pub format: u8,
    pub cluster: Uuid,
    /// The highest index that a client can have seen.
    pub revision: u64,
    pub epoch: u64,
}

/// A backup that was read and checked.
#[derive(Debug, Clone)]
pub struct Archive {
    pub meta: Meta,
    /// The encoded rows.
    pub chunks: Vec<Bytes>,
    pub state: State,
}

/// The size of one kind of data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Share {
    pub name: String,
    pub count: u64,
    /// In bytes, as they are stored.
    pub size: u64,
}

impl Archive {
    /// The size of each kind of rows, the largest first.
    pub fn kinds(&self) -> Vec<Share> {
        let mut shares = Shares::default();
        self.state.rows(&mut |row| {
            let size = row.key.len() + row.row.as_ref().map_or(0, Vec::len);
            shares.add(row.kind().to_string(), size);
        });
        shares.sorted()
    }

    /// The size of the keys that begin with `prefix`, grouped by their first `depth` parts between slashes, the largest
    /// first.
    pub fn keys(&self, prefix: &str, depth: usize) -> Vec<Share> {
        let mut shares = Shares::default();
        for (key, row) in self.state.kv().prefix(prefix.as_bytes()) {
            let name = String::from_utf8_lossy(key.as_bytes());
            let parts: Vec<&str> = name.split('/').take(depth.max(1)).collect();
            shares.add(parts.join("/"), key.as_bytes().len() + row.value.len());
        }
        shares.sorted()
    }
}

#[derive(Default)]
struct Shares(BTreeMap<String, (u64, u64)>);

impl Shares {
    fn add(&mut self, name: String, size: usize) {
        let (count, total) = self.0.entry(name).or_default();
        *count += 1;
        *total += size as u64;
    }

    fn sorted(self) -> Vec<Share> {
        let mut shares: Vec<Share> =
            self.0.into_iter().map(|(name, (count, size))| Share { name, count, size }).collect();
        shares.sort_by_key(|share| std::cmp::Reverse(share.size));
        shares
    }
}

/// Writes a backup of a state. It visits all rows twice: first for the size and the checksum, then to write them. So
/// the uncompressed state is never in memory as a whole.
///
/// # Errors
/// [`Error::Operator`] if `out` fails or the state is too large.
pub fn write(state: &State, origin: &Origin, out: &mut dyn Write) -> Result<()> {
    let failed = |error: io::Error| Error::io("cannot write the backup", &error);
    let mut measured = Measured::default();
    write_state(state, &mut measured).map_err(failed)?;
    let Measured { size, sum } = measured;
    // The limit for reading includes the other files.
    let most = limits::MAX_ARCHIVE - 2 * limits::MAX_ARCHIVE_META;
    if size > most {
        return Err(Error::Operator(format!(
            "the state takes {size} bytes, and a backup at most {most}: delete what is not needed"
        )));
    }
    let meta = serde_json::to_vec(&describe(state, origin, size)).map_err(|error| Error::Bug(error.to_string()))?;
    let sums = format!("{}  {META}\n{}  {STATE}\n", hex(&Sha256::digest(&meta)), hex(&sum.finalize()));

    let mut tar = GzEncoder::new(out, Compression::fast());
    write_file(&mut tar, META, meta.len() as u64, |out| out.write_all(&meta)).map_err(failed)?;
    write_file(&mut tar, STATE, size, |out| write_state(state, out)).map_err(failed)?;
    write_file(&mut tar, SUMS, sums.len() as u64, |out| out.write_all(sums.as_bytes())).map_err(failed)?;
    // A tar ends with two empty blocks.
    tar.write_all(&[0; 2 * BLOCK as usize]).map_err(failed)?;
    tar.finish().map_err(failed)?.flush().map_err(failed)
}

fn describe(state: &State, origin: &Origin, size: u64) -> Meta {
    let server = |(id, address): &(Uuid, String)| Server { suffrage: 0, id: id.to_string(), address: address.clone() };
    Meta {
        version: 1,
        id: format!("{}-{}-{}", origin.term, origin.index, state.revision()),
        index: origin.index,
        term: origin.term,
        peers: None,
        configuration: Configuration { servers: Some(origin.servers.iter().map(server).collect()) },
        configuration_index: 0,
        size,
        own: Own {
            format: state.cluster_version(),
            cluster: origin.cluster,
            revision: state.revision(),
            epoch: state.epoch(),
        },
    }
}

/// Writes one file of the tar.
fn write_file(
    out: &mut dyn Write,
    name: &str,
    size: u64,
    content: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut header = tar::Header::new_ustar();
    header.set_path(name)?;
    header.set_mode(0o600);
    header.set_size(size);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header.set_entry_type(tar::EntryType::Regular);
    header.set_cksum();
    out.write_all(header.as_bytes())?;
    content(out)?;
    let padding = usize::try_from(size.next_multiple_of(BLOCK) - size).unwrap_or_default();
    out.write_all(&[0; BLOCK as usize][..padding])
}

fn write_state(state: &State, out: &mut dyn Write) -> io::Result<()> {
    let mut written = out.write_all(format!("{MAGIC}{LAYOUT}\n").as_bytes());
    state.pack(&mut |chunk| {
        if written.is_ok() {
            written = write_chunk(&chunk, out);
        }
    });
    written
}

fn write_chunk(chunk: &Bytes, out: &mut dyn Write) -> io::Result<()> {
    let len = u32::try_from(chunk.len()).map_err(io::Error::other)?;
    out.write_all(&len.to_le_bytes())?;
    out.write_all(chunk)
}

/// Measures the checksum and the size of what is written.
#[derive(Default)]
struct Measured {
    sum: Sha256,
    size: u64,
}

impl Write for Measured {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sum.update(bytes);
        self.size += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
