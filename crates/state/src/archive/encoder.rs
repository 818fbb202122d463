//! Encodes a backup one part at a time, so that its memory does not depend on the size of the state.
//!
//! The sizes come before the content: that of `state.bin` in the tar, and that of the file in HTTP. So there are two
//! passes over the state, which is immutable. Each part is compressed by itself, and so has the same size in both.

use flate2::{Compress, Compression, Crc, FlushCompress};
use sha2::{Digest, Sha256};

use super::{BLOCK, BackupOrigin, LAYOUT, MAGIC, META, STATE, SUMS, describe};
use crate::codec::hex;
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::state::State;
use crate::state::restore::BackupParts;

/// A part of a backup is compressed if a sample of this size shrinks. This is the size of Deflate's window.
const COMPRESSION_SAMPLE: usize = 32 * KIB;

/// Deflate, no flags, no time, the fastest level, an unknown system (RFC 1952).
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 255];
/// The lengths of the empty block with which a flush ends (RFC 1951, section 3.2.4).
const EMPTY_BLOCK: [u8; 4] = [0, 0, 0xff, 0xff];

/// The first pass over a state, which computes the sizes.
pub struct BackupSizer {
    state: State,
    origin: BackupOrigin,
    parts: BackupParts,
    gzip: SegmentedGzip,
    /// The size of `state.bin` so far.
    plain: u64,
    /// The size of the compressed parts so far.
    compressed: u64,
}

impl BackupSizer {
    /// Begins a backup. Its work is done in [`BackupSizer::step`].
    pub fn new(state: State, origin: BackupOrigin) -> BackupSizer {
        let (parts, plain) = (BackupParts::new(state.clone()), first_line().len() as u64);
        BackupSizer { state, origin, parts, gzip: SegmentedGzip::new(), plain, compressed: 0 }
    }

    /// Measures the next part. Returns whether there was one.
    pub fn step(&mut self) -> bool {
        let Some(part) = self.parts.next() else { return false };
        // Each part follows its length, which takes 4 bytes.
        self.plain += 4 + part.len() as u64;
        self.compressed += self.gzip.part(&part).len() as u64;
        true
    }

    /// Measures what is left, and returns the second pass.
    ///
    /// # Errors
    /// [`Error::Bug`] if the description cannot be encoded.
    pub fn finish(mut self) -> Result<BackupEncoder> {
        while self.step() {}
        let BackupSizer { state, origin, plain, compressed, .. } = self;
        let meta = serde_json::to_vec(&describe(&state, &origin, plain)).map_err(|e| Error::Bug(e.to_string()))?;
        let mut encoder = BackupEncoder {
            parts: BackupParts::new(state),
            gzip: SegmentedGzip::new(),
            stage: BackupEncoderStage::Head,
            meta,
            sum: Sha256::new_with_prefix(first_line()),
            plain,
            size: compressed,
        };
        // The head and the tail are encoded here only for their sizes, so gzip's checksum starts again afterwards.
        encoder.size += (encoder.head().len() + encoder.tail().len()) as u64;
        encoder.gzip.crc.reset();
        Ok(encoder)
    }
}

/// The second pass. It yields the bytes of the file, in pieces of about one part.
pub struct BackupEncoder {
    parts: BackupParts,
    gzip: SegmentedGzip,
    stage: BackupEncoderStage,
    meta: Vec<u8>,
    /// The checksum of `state.bin` so far.
    sum: Sha256,
    plain: u64,
    size: u64,
}

enum BackupEncoderStage {
    Head,
    Parts,
    Done,
}

impl BackupEncoder {
    /// The size of the whole file.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The size of the state before compression.
    pub fn plain_size(&self) -> u64 {
        self.plain
    }

    /// Everything before the first part.
    fn head(&mut self) -> Vec<u8> {
        let len = self.meta.len() as u64;
        let (meta, state, line) = (header(META, len), header(STATE, self.plain), first_line());
        let plain = [meta.as_bytes(), &self.meta[..], padding(len), state.as_bytes(), line.as_bytes()].concat();
        let mut out = GZIP_HEADER.to_vec();
        self.gzip.compress(&plain, &mut out);
        out
    }

    /// Everything after the last part. The checksums are not compressed, so its size does not depend on them.
    fn tail(&mut self) -> Vec<u8> {
        let (meta, state) = (hex(&Sha256::digest(&self.meta)), hex(&self.sum.clone().finalize()));
        let sums = format!("{meta}  {META}\n{state}  {STATE}\n");
        let (len, mut out) = (sums.len() as u64, Vec::new());
        self.gzip.compress(&[padding(self.plain), header(SUMS, len).as_bytes()].concat(), &mut out);
        self.gzip.store(sums.as_bytes(), &mut out);
        // A tar ends with two empty blocks.
        self.gzip.compress(&[padding(len), &[0; 2 * BLOCK as usize]].concat(), &mut out);
        self.gzip.end(&mut out);
        out
    }
}

impl Iterator for BackupEncoder {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        match self.stage {
            BackupEncoderStage::Head => {
                self.stage = BackupEncoderStage::Parts;
                Some(self.head())
            }
            BackupEncoderStage::Parts => {
                let Some(part) = self.parts.next() else {
                    self.stage = BackupEncoderStage::Done;
                    return Some(self.tail());
                };
                self.sum.update(length(&part));
                self.sum.update(&part);
                let mut piece = self.gzip.part(&part);
                // A connection buffers pieces by their length, which can be a thousandth of their capacity.
                piece.shrink_to_fit();
                Some(piece)
            }
            BackupEncoderStage::Done => None,
        }
    }
}

fn first_line() -> String {
    format!("{MAGIC}{LAYOUT}\n")
}

fn length(part: &[u8]) -> [u8; 4] {
    u32::try_from(part.len()).expect("the codec bounds the size of a part").to_le_bytes()
}

/// The header of one file of the tar.
pub(super) fn header(name: &str, size: u64) -> tar::Header {
    let mut header = tar::Header::new_ustar();
    header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
    header.set_mode(0o600);
    header.set_size(size);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header.set_entry_type(tar::EntryType::Regular);
    header.set_cksum();
    header
}

/// What fills the last block of a file of this size.
pub(super) fn padding(size: u64) -> &'static [u8] {
    &[0; BLOCK as usize][..(size.wrapping_neg() % BLOCK) as usize]
}

/// One stream of deflate, made of independent segments that end at a byte. flate2's own encoder cannot leave a segment
/// uncompressed.
struct SegmentedGzip {
    deflate: Compress,
    crc: Crc,
}

impl SegmentedGzip {
    fn new() -> SegmentedGzip {
        SegmentedGzip { deflate: Compress::new(Compression::fast(), false), crc: Crc::new() }
    }

    /// A part after its length.
    fn part(&mut self, part: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(part.len() + KIB);
        self.store(&length(part), &mut out);
        self.compress(part, &mut out);
        out
    }

    /// Appends a segment, compressed if that pays. Deflate is slowest on data that it cannot shrink, such as encrypted
    /// values, so a sample from the middle is tried first.
    fn compress(&mut self, plain: &[u8], out: &mut Vec<u8>) {
        let sample = (plain.len() > 2 * COMPRESSION_SAMPLE).then(|| &plain[plain.len() / 2..][..COMPRESSION_SAMPLE]);
        let is_promising = sample.is_none_or(|sample| self.deflate(sample, &mut Vec::new()));
        if is_promising && self.deflate(plain, out) { self.crc.update(plain) } else { self.store(plain, out) }
    }

    /// Appends a compressed segment if it saves a sixteenth. Returns whether it has.
    fn deflate(&mut self, plain: &[u8], out: &mut Vec<u8>) -> bool {
        let (start, capacity) = (out.len(), plain.len() - plain.len() / 16);
        out.resize(start + capacity, 0);
        self.deflate.reset();
        let status = self.deflate.compress(plain, &mut out[start..], FlushCompress::Sync);
        let (read, written) = (self.deflate.total_in() as usize, self.deflate.total_out() as usize);
        // The segment is complete only if all input was read, and the flush has ended it at a byte.
        let fits = status.is_ok()
            && read == plain.len()
            && written < capacity
            && out[start..][..written].ends_with(&EMPTY_BLOCK);
        out.truncate(start + if fits { written } else { 0 });
        fits
    }

    /// Appends blocks without compression.
    fn store(&mut self, plain: &[u8], out: &mut Vec<u8>) {
        self.crc.update(plain);
        for block in plain.chunks(u16::MAX.into()) {
            let len = block.len() as u16;
            // A stored block: a header byte for "not last, not compressed", the length, and its complement (RFC 1951).
            out.push(0);
            out.extend([len.to_le_bytes(), (!len).to_le_bytes()].as_flattened());
            out.extend_from_slice(block);
        }
    }

    /// Appends the last block, which is empty, and the trailer of gzip.
    fn end(&self, out: &mut Vec<u8>) {
        // The header byte for "last, not compressed".
        out.push(1);
        out.extend([EMPTY_BLOCK, self.crc.sum().to_le_bytes(), self.crc.amount().to_le_bytes()].as_flattened());
    }
}
