//! Records: the changes in a batch, as bytes.
//!
//! A record is one byte for its kind, and its fields, little-endian and without padding. The frame's checksum covers
//! all records. The decoder checks each length against the remaining bytes. So damaged data can neither cause a panic
//! nor a large allocation.

use bytes::Bytes;

use super::{EntryKind, LogEntry, LogPosition, WalVote};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WalRecord {
    Entry(LogEntry),
    Vote(WalVote),
    /// Removes the entries above this index, or all entries.
    Truncate(Option<u64>),
    /// Removes the entries up to this one. No segment before `oldest` is needed any more. The writer fills in `oldest`,
    /// because only it knows where the entries are.
    Purge {
        upto: Option<LogPosition>,
        oldest: u64,
    },
    /// All entries up to this one are committed.
    Committed(LogPosition),
}

const ENTRY: u8 = 1;
const VOTE: u8 = 2;
const TRUNCATE: u8 = 3;
const PURGE: u8 = 4;
const COMMITTED: u8 = 5;

const POSITION_BYTES: usize = 16;
/// The size of an entry without its payload.
pub(super) const ENTRY_OVERHEAD: usize = 2 + POSITION_BYTES + 4;

impl WalRecord {
    /// The number of bytes that [`WalRecord::encode`] adds.
    pub(super) fn size(&self) -> usize {
        // Each record begins with one byte for its kind. An optional field takes a flag byte and its full size.
        match self {
            WalRecord::Entry(entry) => ENTRY_OVERHEAD + entry.bytes.len(),
            WalRecord::Vote(_) => 1 + 8 + 16 + 1,
            WalRecord::Truncate(_) => 1 + 1 + 8,
            WalRecord::Purge { .. } => 1 + 1 + POSITION_BYTES + 8,
            WalRecord::Committed(_) => 1 + POSITION_BYTES,
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            WalRecord::Entry(entry) => {
                let kind = match entry.kind {
                    EntryKind::Blank => 0,
                    EntryKind::Command => 1,
                    EntryKind::Membership => 2,
                };
                out.extend([ENTRY, kind]);
                put_position(out, &entry.at);
                let len = u32::try_from(entry.bytes.len()).expect("append refuses what does not fit a segment");
                out.extend(len.to_le_bytes());
                out.extend_from_slice(&entry.bytes);
            }
            WalRecord::Vote(vote) => {
                out.push(VOTE);
                out.extend(vote.term.to_le_bytes());
                out.extend(vote.candidate.to_le_bytes());
                out.push(u8::from(vote.committed));
            }
            WalRecord::Truncate(after) => {
                out.extend([TRUNCATE, u8::from(after.is_some())]);
                out.extend(after.unwrap_or_default().to_le_bytes());
            }
            WalRecord::Purge { upto, oldest } => {
                out.extend([PURGE, u8::from(upto.is_some())]);
                put_position(out, &upto.unwrap_or_default());
                out.extend(oldest.to_le_bytes());
            }
            WalRecord::Committed(at) => {
                out.push(COMMITTED);
                put_position(out, at);
            }
        }
    }

    /// Removes one record from the front of `bytes`. `None` if there is no complete and known record.
    pub(super) fn decode(bytes: &mut &[u8]) -> Option<WalRecord> {
        Some(match take_u8(bytes)? {
            ENTRY => {
                let kind = match take_u8(bytes)? {
                    0 => EntryKind::Blank,
                    1 => EntryKind::Command,
                    2 => EntryKind::Membership,
                    _ => return None,
                };
                let at = take_position(bytes)?;
                let len = usize::try_from(u32::from_le_bytes(take(bytes)?)).ok()?;
                let (payload, rest) = bytes.split_at_checked(len)?;
                *bytes = rest;
                // Copies the payload, because a slice would keep the whole segment in memory.
                WalRecord::Entry(LogEntry { at, kind, bytes: Bytes::copy_from_slice(payload) })
            }
            VOTE => WalRecord::Vote(WalVote {
                term: take_u64(bytes)?,
                candidate: u128::from_le_bytes(take(bytes)?),
                committed: take_bool(bytes)?,
            }),
            TRUNCATE => {
                let some = take_bool(bytes)?;
                let after = take_u64(bytes)?;
                WalRecord::Truncate(some.then_some(after))
            }
            PURGE => {
                let some = take_bool(bytes)?;
                let upto = take_position(bytes)?;
                WalRecord::Purge { upto: some.then_some(upto), oldest: take_u64(bytes)? }
            }
            COMMITTED => WalRecord::Committed(take_position(bytes)?),
            _ => return None,
        })
    }
}

fn put_position(out: &mut Vec<u8>, at: &LogPosition) {
    out.extend(at.term.to_le_bytes());
    out.extend(at.index.to_le_bytes());
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = bytes.split_first_chunk::<N>()?;
    *bytes = rest;
    Some(*head)
}

fn take_u8(bytes: &mut &[u8]) -> Option<u8> {
    take::<1>(bytes).map(|[byte]| byte)
}

fn take_bool(bytes: &mut &[u8]) -> Option<bool> {
    match take_u8(bytes)? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}

fn take_u64(bytes: &mut &[u8]) -> Option<u64> {
    take(bytes).map(u64::from_le_bytes)
}

fn take_position(bytes: &mut &[u8]) -> Option<LogPosition> {
    Some(LogPosition { term: take_u64(bytes)?, index: take_u64(bytes)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<WalRecord> {
        let at = LogPosition { term: 3, index: 41 };
        vec![
            WalRecord::Entry(LogEntry { at, kind: EntryKind::Membership, bytes: Bytes::from_static(b"payload") }),
            WalRecord::Entry(LogEntry { at, kind: EntryKind::Blank, bytes: Bytes::new() }),
            WalRecord::Vote(WalVote { term: 9, candidate: 7, committed: true }),
            WalRecord::Truncate(None),
            WalRecord::Truncate(Some(5)),
            WalRecord::Purge { upto: None, oldest: 1 },
            WalRecord::Purge { upto: Some(at), oldest: 8 },
            WalRecord::Committed(at),
        ]
    }

    #[test]
    fn records_come_back_as_they_were_and_take_the_size_they_say() {
        let mut out = Vec::new();
        for record in samples() {
            let before = out.len();
            record.encode(&mut out);
            assert_eq!(out.len() - before, record.size(), "{record:?}");
        }
        let mut rest = out.as_slice();
        for record in samples() {
            assert_eq!(WalRecord::decode(&mut rest), Some(record));
        }
        assert!(rest.is_empty());
    }

    #[test]
    fn a_record_cut_anywhere_is_no_record() {
        for record in samples() {
            let mut out = Vec::new();
            record.encode(&mut out);
            for len in 0..out.len() {
                assert_eq!(WalRecord::decode(&mut &out[..len]), None, "{record:?} cut at {len}");
            }
        }
    }
}
