//! Encodes a backup one part at a time, so that its memory has a bound, whatever the size of the state is.
//!
//! The sizes come before the content: that of `state.bin` in the tar, and that of the file in a download. So there are
//! two passes over the state, which is immutable. Only for a download does the first pass compress. It keeps its last
//! pieces, up to a bound, and the second pass makes only those before them. Each part is compressed by itself, and so has
//! the same size in both.

use std::collections::VecDeque;
use std::iter::Take;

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

/// The first pass over a state, which computes the sizes and the checksums.
pub struct BackupSizer {
    state: State,
    origin: BackupOrigin,
    parts: BackupParts,
    deflate: SegmentedDeflate,
    /// The size and the checksum of `state.bin` so far.
    plain: u64,
    sum: Sha256,
    /// gzip's checksum of the parts so far.
    crc: Crc,
    /// The number of the parts so far.
    count: usize,
    /// `None` if nobody needs the size of the file.
    compressed: Option<CompressedParts>,
}

/// The size of all compressed parts so far, and the last ones of them.
#[derive(Default)]
struct CompressedParts {
    size: u64,
    kept: VecDeque<Vec<u8>>,
    kept_bytes: usize,
    max_kept_bytes: usize,
}

impl CompressedParts {
    fn push(&mut self, piece: Vec<u8>) {
        self.size += piece.len() as u64;
        self.kept_bytes += piece.len();
        self.kept.push_back(piece);
        while self.kept_bytes > self.max_kept_bytes
            && let Some(oldest) = self.kept.pop_front()
        {
            self.kept_bytes -= oldest.len();
        }
    }
}

impl BackupSizer {
    /// Begins a backup. Its work is done in [`BackupSizer::step`].
    pub fn new(state: State, origin: BackupOrigin) -> BackupSizer {
        BackupSizer {
            parts: BackupParts::new(state.clone()),
            state,
            origin,
            deflate: SegmentedDeflate::new(),
            plain: first_line().len() as u64,
            sum: Sha256::new_with_prefix(first_line()),
            crc: Crc::new(),
            count: 0,
            compressed: None,
        }
    }

    /// Begins a backup that knows [the size of its file](BackupEncoder::size). Up to `max_kept_bytes` of the file stay in
    /// memory until they are taken. Only the rest is compressed twice.
    pub fn with_file_size(state: State, origin: BackupOrigin, max_kept_bytes: usize) -> BackupSizer {
        let compressed = Some(CompressedParts { max_kept_bytes, ..CompressedParts::default() });
        BackupSizer { compressed, ..BackupSizer::new(state, origin) }
    }

    /// Measures the next part. Returns whether there was one.
    pub fn step(&mut self) -> bool {
        let Some(part) = self.parts.next() else { return false };
        self.count += 1;
        for plain in [&length(&part)[..], &part[..]] {
            self.plain += plain.len() as u64;
            self.sum.update(plain);
            self.crc.update(plain);
        }
        if let Some(compressed) = &mut self.compressed {
            compressed.push(self.deflate.part(&part));
        }
        true
    }

    /// Measures what is left, and returns the second pass.
    ///
    /// # Errors
    /// [`Error::Bug`] if the description cannot be encoded.
    pub fn finish(mut self) -> Result<BackupEncoder> {
        while self.step() {}
        let meta = describe(&self.state, &self.origin, self.plain);
        let meta = serde_json::to_vec(&meta).map_err(|e| Error::Bug(e.to_string()))?;
        // gzip's checksum covers the head, the parts and the tail, in this order.
        let mut crc = Crc::new();
        let head = self.head(&meta, &mut crc);
        crc.combine(&self.crc);
        let tail = self.tail(&meta, crc);

        let size = self.compressed.as_ref().map(|parts| parts.size + (head.len() + tail.len()) as u64);
        let mut kept = self.compressed.unwrap_or_default().kept;
        let parts = BackupParts::new(self.state).take(self.count - kept.len());
        kept.push_back(tail);
        Ok(BackupEncoder { head: Some(head), parts, kept, deflate: self.deflate, plain: self.plain, size })
    }

    /// Everything before the first part.
    fn head(&mut self, meta: &[u8], crc: &mut Crc) -> Vec<u8> {
        let len = meta.len() as u64;
        let (of_meta, of_state, line) = (header(META, len), header(STATE, self.plain), first_line());
        let plain = [of_meta.as_bytes(), meta, padding(len), of_state.as_bytes(), line.as_bytes()].concat();
        crc.update(&plain);
        let mut out = GZIP_HEADER.to_vec();
        self.deflate.compress(&plain, &mut out);
        out
    }

    /// Everything after the last part.
    fn tail(&mut self, meta: &[u8], mut crc: Crc) -> Vec<u8> {
        let (meta, state) = (hex(&Sha256::digest(meta)), hex(&self.sum.clone().finalize()));
        let sums = format!("{meta}  {META}\n{state}  {STATE}\n");
        let before = [padding(self.plain), header(SUMS, sums.len() as u64).as_bytes()].concat();
        // A tar ends with two empty blocks.
        let after = [padding(sums.len() as u64), &[0; 2 * BLOCK as usize]].concat();
        crc.update(&[&before[..], sums.as_bytes(), &after[..]].concat());
        let mut out = Vec::new();
        self.deflate.compress(&before, &mut out);
        store(sums.as_bytes(), &mut out);
        self.deflate.compress(&after, &mut out);
        // An empty block with the header byte for "last, not compressed", and the trailer of gzip.
        out.push(1);
        out.extend([EMPTY_BLOCK, crc.sum().to_le_bytes(), crc.amount().to_le_bytes()].as_flattened());
        out
    }
}

/// The second pass. It yields the bytes of the file, in pieces of about one part.
pub struct BackupEncoder {
    head: Option<Vec<u8>>,
    /// The parts that the first pass has not kept.
    parts: Take<BackupParts>,
    /// The pieces after them, with the tail.
    kept: VecDeque<Vec<u8>>,
    deflate: SegmentedDeflate,
    plain: u64,
    size: Option<u64>,
}

impl BackupEncoder {
    /// The size of the whole file, after [`BackupSizer::with_file_size`].
    pub fn size(&self) -> Option<u64> {
        self.size
    }

    /// The size of the state before compression.
    pub fn plain_size(&self) -> u64 {
        self.plain
    }
}

impl Iterator for BackupEncoder {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if let Some(head) = self.head.take() {
            return Some(head);
        }
        match self.parts.next() {
            Some(part) => Some(self.deflate.part(&part)),
            None => self.kept.pop_front(),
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
struct SegmentedDeflate {
    deflate: Compress,
}

impl SegmentedDeflate {
    fn new() -> SegmentedDeflate {
        SegmentedDeflate { deflate: Compress::new(Compression::fast(), false) }
    }

    /// A part after its length.
    fn part(&mut self, part: &[u8]) -> Vec<u8> {
        // A test counts how often a part is compressed.
        quorate_base::visits::record();
        let mut out = Vec::with_capacity(part.len() + KIB);
        store(&length(part), &mut out);
        self.compress(part, &mut out);
        // Pieces are buffered by their length, which can be a thousandth of their capacity.
        out.shrink_to_fit();
        out
    }

    /// Appends a segment, compressed if that pays. Deflate is slowest on data that it cannot shrink, such as encrypted
    /// values, so a sample from the middle is tried first.
    fn compress(&mut self, plain: &[u8], out: &mut Vec<u8>) {
        let sample = (plain.len() > 2 * COMPRESSION_SAMPLE).then(|| &plain[plain.len() / 2..][..COMPRESSION_SAMPLE]);
        let is_promising = sample.is_none_or(|sample| self.deflate(sample, &mut Vec::new()));
        if !(is_promising && self.deflate(plain, out)) {
            store(plain, out);
        }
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
}

/// Appends blocks without compression.
fn store(plain: &[u8], out: &mut Vec<u8>) {
    for block in plain.chunks(u16::MAX.into()) {
        let len = block.len() as u16;
        // A stored block: a header byte for "not last, not compressed", the length, and its complement (RFC 1951).
        out.push(0);
        out.extend([len.to_le_bytes(), (!len).to_le_bytes()].as_flattened());
        out.extend_from_slice(block);
    }
}
