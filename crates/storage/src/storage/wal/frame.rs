//! Frames: a batch as bytes in a segment. Also the header at the beginning of a segment. All functions here are pure.
//!
//! The header of a frame contains the salt of its segment and its own position. A frame is valid only if both are
//! right. The salt is random, and new each time a file becomes a segment. So these bytes are never taken for a valid
//! frame: old frames in a reused file, a write that landed in the wrong place, and a client's value that looks like a
//! frame.

use std::ops::Range;

use super::record::WalRecord;

/// The version of the format. It is in the segment's header, so a segment has only one format.
pub(super) const VERSION: u32 = 1;
/// The position of the first frame. The segment's header has its own block, so an interrupted write of a frame cannot
/// damage it, even on a disk with sectors of 4 KiB.
pub(super) const FIRST_FRAME: u64 = 4096;
/// Frames begin at multiples of this number, so a search for them does not have to look at every byte.
pub(super) const ALIGN: u64 = 64;
/// The size of a frame's header.
pub(super) const FRAME_HEADER: usize = 40;

const SEGMENT_MAGIC: [u8; 8] = *b"quor-wal";
const FRAME_MAGIC: [u8; 4] = *b"qwbt";
/// The used bytes of a segment's header. Their layout is the same in every version, so each version can tell which
/// version it found.
const SEGMENT_HEADER: usize = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    /// The segment's number, from 1. It is also in the file's name.
    pub(super) sequence: u64,
    /// All frames of the segment must contain it.
    pub(super) salt: u64,
    /// The size of the file, which never changes.
    pub(super) capacity: u64,
}

/// Why a segment's header is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeaderFault {
    Damaged,
    Version(u32),
}

impl SegmentHeader {
    /// The whole block before the first frame.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut block = Vec::with_capacity(FIRST_FRAME as usize);
        block.extend(SEGMENT_MAGIC);
        // The place of the checksum, which covers the fields after it.
        block.extend([0; 4]);
        block.extend(VERSION.to_le_bytes());
        block.extend(self.sequence.to_le_bytes());
        block.extend(self.salt.to_le_bytes());
        block.extend(self.capacity.to_le_bytes());
        let sum = crc32c::crc32c(&block[12..SEGMENT_HEADER]);
        block[8..12].copy_from_slice(&sum.to_le_bytes());
        block.resize(FIRST_FRAME as usize, 0);
        block
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<SegmentHeader, HeaderFault> {
        // Offsets: 0 magic, 8 checksum, 12 version, 16 sequence, 24 salt, 32 capacity.
        let header = bytes.get(..SEGMENT_HEADER).ok_or(HeaderFault::Damaged)?;
        if header[..8] != SEGMENT_MAGIC || u32_at(header, 8) != crc32c::crc32c(&header[12..]) {
            return Err(HeaderFault::Damaged);
        }
        match u32_at(header, 12) {
            VERSION => Ok(SegmentHeader {
                sequence: u64_at(header, 16),
                salt: u64_at(header, 24),
                capacity: u64_at(header, 32),
            }),
            version => Err(HeaderFault::Version(version)),
        }
    }
}

/// The header of a frame, without the salt and the position, which have been checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameHeader {
    /// The number of the batch. It rises by one from frame to frame, also across segments.
    pub(super) batch: u64,
    body_len: u32,
    body_sum: u32,
}

impl FrameHeader {
    /// The frame header at `offset`, if it is valid there. A valid header proves that the write of this batch had
    /// begun, even if its body is damaged.
    pub(super) fn read(segment: &[u8], offset: u64, salt: u64) -> Option<FrameHeader> {
        Self::decode(segment.get(usize::try_from(offset).ok()?..)?, offset, salt)
    }

    /// Like `read`, for `bytes` that begin at `offset` of the segment.
    pub(super) fn decode(bytes: &[u8], offset: u64, salt: u64) -> Option<FrameHeader> {
        // Offsets: 0 magic, 4 checksum, 8 salt, 16 own offset, 24 batch, 32 length of the body, 36 its checksum.
        let header = bytes.get(..FRAME_HEADER)?;
        let belongs = header[..4] == FRAME_MAGIC && u64_at(header, 8) == salt && u64_at(header, 16) == offset;
        if !belongs || u32_at(header, 4) != crc32c::crc32c(&header[8..]) {
            return None;
        }
        Some(FrameHeader { batch: u64_at(header, 24), body_len: u32_at(header, 32), body_sum: u32_at(header, 36) })
    }

    /// The position of the body if it is complete and undamaged.
    pub(super) fn body(&self, segment: &[u8], offset: u64) -> Option<Range<usize>> {
        let start = usize::try_from(offset).ok()?.checked_add(FRAME_HEADER)?;
        let end = start.checked_add(usize::try_from(self.body_len).ok()?)?;
        let body = segment.get(start..end)?;
        (crc32c::crc32c(body) == self.body_sum).then_some(start..end)
    }
}

/// Begins a frame in `buffer` with space for its header, which [`finish`] fills in.
pub(super) fn begin(buffer: &mut Vec<u8>) {
    buffer.clear();
    buffer.resize(FRAME_HEADER, 0);
}

/// Completes a frame: header, checksums, padding.
pub(super) fn finish(buffer: &mut Vec<u8>, salt: u64, offset: u64, batch: u64) {
    let body = &buffer[FRAME_HEADER..];
    let body_len = u32::try_from(body.len()).expect("a batch is smaller than its segment");
    let body_sum = crc32c::crc32c(body);
    buffer[..4].copy_from_slice(&FRAME_MAGIC);
    buffer[8..16].copy_from_slice(&salt.to_le_bytes());
    buffer[16..24].copy_from_slice(&offset.to_le_bytes());
    buffer[24..32].copy_from_slice(&batch.to_le_bytes());
    buffer[32..36].copy_from_slice(&body_len.to_le_bytes());
    buffer[36..40].copy_from_slice(&body_sum.to_le_bytes());
    // The header's own checksum comes last, because it covers the fields above.
    let sum = crc32c::crc32c(&buffer[8..FRAME_HEADER]);
    buffer[4..8].copy_from_slice(&sum.to_le_bytes());
    buffer.resize(buffer.len().next_multiple_of(ALIGN as usize), 0);
}

/// The records in a frame's body. `None` if they cannot be decoded although the checksum is right.
pub(super) fn records(mut body: &[u8]) -> Option<Vec<WalRecord>> {
    let mut records = Vec::new();
    while !body.is_empty() {
        records.push(WalRecord::decode(&mut body)?);
    }
    Some(records)
}

/// Reads a little-endian number. The caller has checked the length.
fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: SegmentHeader = SegmentHeader { sequence: 7, salt: 0xfeed, capacity: 1 << 20 };

    #[test]
    fn a_segment_header_with_any_bit_flipped_is_damaged() {
        let block = HEADER.encode();
        assert_eq!(block.len() as u64, FIRST_FRAME);
        assert_eq!(SegmentHeader::decode(&block), Ok(HEADER));
        for bit in 0..SEGMENT_HEADER * 8 {
            let mut bad = block.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::decode(&bad), Err(HeaderFault::Damaged), "bit {bit}");
        }
    }

    #[test]
    fn a_newer_segment_is_told_from_a_damaged_one() {
        let mut block = HEADER.encode();
        block[12..16].copy_from_slice(&(VERSION + 1).to_le_bytes());
        let sum = crc32c::crc32c(&block[12..SEGMENT_HEADER]);
        block[8..12].copy_from_slice(&sum.to_le_bytes());
        assert_eq!(SegmentHeader::decode(&block), Err(HeaderFault::Version(VERSION + 1)));
    }

    #[test]
    fn a_frame_is_believed_only_at_its_place_in_its_segment() {
        let mut frame = Vec::new();
        begin(&mut frame);
        WalRecord::Truncate(Some(4)).encode(&mut frame);
        finish(&mut frame, 0xfeed, 128, 9);
        assert_eq!(frame.len() % ALIGN as usize, 0);
        let mut segment = vec![0; 512];
        segment[128..128 + frame.len()].copy_from_slice(&frame);
        segment[256..256 + frame.len()].copy_from_slice(&frame);

        let header = FrameHeader::read(&segment, 128, 0xfeed).unwrap();
        let body = header.body(&segment, 128).unwrap();
        assert_eq!((header.batch, records(&segment[body])), (9, Some(vec![WalRecord::Truncate(Some(4))])));
        assert_eq!(FrameHeader::read(&segment, 128, 0xbeef), None, "another salt");
        assert_eq!(FrameHeader::read(&segment, 256, 0xfeed), None, "another place");
        for bit in 128 * 8..(128 + FRAME_HEADER + WalRecord::Truncate(None).size()) * 8 {
            let mut bad = segment.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let body = FrameHeader::read(&bad, 128, 0xfeed).and_then(|header| header.body(&bad, 128));
            assert_eq!(body, None, "bit {bit}");
        }
    }
}
