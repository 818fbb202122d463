//! The binary encoding of everything that is stored or sent between nodes. No other file names the codec library.
//!
//! [`encode`] and [`decode`] use one version byte, a CRC-32C of the rest, and bincode. Damaged bytes cause an error,
//! never a panic, and never an allocation above eight times [`MAX_ENCODED`].
//!
//! **Later versions can read everything.** An enum gains variants only at its end. A struct gains fields only at its
//! end, with `#[serde(default)]`. Then every stored type that contains the struct gets the next version, and its
//! [`Stored::GROWN`] says how many fields the struct had before. For any other change, the type implements
//! [`Stored::upgrade`].
//!
//! **Earlier versions can read what uses nothing new.** [`encode`] writes the oldest version that holds the whole
//! value, from [`Stored::OLDEST`] on. So the bytes depend on the value alone, and a node can send them to an older one.
//! A type that changes takes the next cluster version (`state::STATE_FORMAT`) as its version. The first byte then says
//! which nodes can read a value.

mod downgrade;
mod grown;

use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits;

use grown::OlderVersion;

pub use grown::Grown;

/// The largest encoded value in bytes: the largest node of ZooKeeper, with all else in its entry.
pub const MAX_ENCODED: usize = limits::MAX_ZNODE_DATA + 2 * limits::MIB;

/// The version byte and the checksum.
const HEAD: usize = 5;

/// A type that is stored or sent to other nodes.
pub trait Stored: Serialize + DeserializeOwned {
    /// Its name in errors, such as `log entry`.
    const NAME: &'static str;
    /// The newest version that this program knows.
    const VERSION: u8;
    /// The oldest version that this program writes: that of the oldest release that may run beside it. Since then, the
    /// type has changed only as [`Stored::GROWN`] says. The defaults of the new fields must be `None`, zero or empty.
    const OLDEST: u8 = Self::VERSION;
    /// The structs in it that had fewer fields in older versions.
    const GROWN: &'static [Grown] = &[];

    /// The version of this value's encoding. A type on a hot path skips its empty new fields itself, and then names the
    /// older version here. That saves the trial encodings of [`Stored::OLDEST`].
    fn written_version(&self) -> u8 {
        Self::VERSION
    }

    /// Decodes the body of an older version. Its checksum has been checked.
    fn upgrade(version: u8, body: &[u8]) -> Result<Self, CodecError> {
        decode_grown(version, body)
    }
}

/// Implements [`Stored`] for a type without grown structs, as in `stored!(VoteRequest, "vote message", version 1)`.
#[macro_export]
macro_rules! stored {
    ($type:ty, $name:literal, version $version:expr) => {
        impl $crate::codec::Stored for $type {
            const NAME: &'static str = $name;
            const VERSION: u8 = $version;
        }
    };
}
pub use stored;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error(
        "{name} has format version {found}; this quorate reads up to version {known}: start the version that wrote it"
    )]
    Version {
        /// The name of the type.
        name: &'static str,
        /// The version in the bytes.
        found: u8,
        /// The newest version that this program can read.
        known: u8,
    },
    /// The bytes were changed after they were written.
    #[error("{0} is corrupt: its checksum does not match")]
    Checksum(&'static str),
    /// The bytes are not an encoded value, or contain an impossible one.
    #[error("{0} is corrupt: {1}")]
    Decode(&'static str, String),
    /// The checksum is right, but the bytes do not contain exactly one value of this type.
    #[error("{0} says what this quorate does not know ({1}): start the version that wrote it")]
    Unknown(&'static str, String),
    #[error("{0} is too large: {1} bytes, the limit is {MAX_ENCODED}")]
    TooLarge(&'static str, usize),
}

/// The limit stops a length that lies. bincode counts eight bytes for each number and length, also if it is encoded in one.
fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<{ 8 * MAX_ENCODED }>()
}

/// Encodes a value with its version and checksum.
///
/// # Errors
/// [`CodecError::TooLarge`]. [`CodecError::Decode`] if the type cannot be encoded, which is a bug.
// Not inlined, so that an optimized build shares each instance with the crates above.
#[inline(never)]
pub fn encode<T: Stored>(value: &T) -> Result<Vec<u8>, CodecError> {
    // A constant, so that no code is generated for types that have not changed.
    if const { T::OLDEST < T::VERSION } {
        for version in T::OLDEST..T::VERSION {
            let older = OlderVersion { version, grown: T::GROWN };
            if let Ok(bytes) = encode_as(T::NAME, version, &downgrade::to(older, value)) {
                return Ok(bytes);
            }
        }
    }
    encode_as(T::NAME, value.written_version(), value)
}

/// Two lower-case digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    base16ct::lower::encode_string(bytes)
}

/// The version in the bytes of [`encode`].
pub fn version(encoded: &[u8]) -> u8 {
    encoded.first().copied().unwrap_or_default()
}

/// Whether a value is `None`, zero or empty in all its parts.
fn is_empty<T: Serialize + ?Sized>(value: &T) -> bool {
    let mut bytes = Vec::new();
    value.write_to(EncoderOutput::Append(&mut bytes)).is_ok() && bytes.iter().all(|byte| *byte == 0)
}

/// The length of a value's encoding, without a head.
pub fn size(value: &impl Serialize) -> usize {
    let mut size = 0;
    // Encoding the value reports the error.
    let _ = value.write_to(EncoderOutput::Count(&mut size));
    size
}

/// Where an encoder writes. It is one type, so that the serializer of each value is compiled once.
enum EncoderOutput<'a> {
    Count(&'a mut usize),
    Append(&'a mut Vec<u8>),
}

impl Writer for EncoderOutput<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        match self {
            EncoderOutput::Count(size) => **size += bytes.len(),
            EncoderOutput::Append(buffer) => buffer.extend_from_slice(bytes),
        }
        Ok(())
    }
}

/// `Serialize` as a trait object.
trait DynSerialize {
    fn write_to(&self, output: EncoderOutput<'_>) -> Result<(), EncodeError>;
}

impl<T: Serialize + ?Sized> DynSerialize for T {
    fn write_to(&self, output: EncoderOutput<'_>) -> Result<(), EncodeError> {
        bincode::serde::encode_into_writer(self, output, config())
    }
}

fn encode_as(name: &'static str, version: u8, value: &dyn DynSerialize) -> Result<Vec<u8>, CodecError> {
    let failed = |error: EncodeError| CodecError::Decode(name, error.to_string());
    // A vector that grows would take up to twice the memory, and the log keeps its newest entries in memory.
    let mut size = HEAD;
    value.write_to(EncoderOutput::Count(&mut size)).map_err(failed)?;
    if size > MAX_ENCODED {
        return Err(CodecError::TooLarge(name, size));
    }
    let mut bytes = Vec::with_capacity(size);
    bytes.extend_from_slice(&[version, 0, 0, 0, 0]);
    value.write_to(EncoderOutput::Append(&mut bytes)).map_err(failed)?;
    let sum = checksum(version, &bytes[HEAD..]);
    bytes[1..HEAD].copy_from_slice(&sum.to_le_bytes());
    Ok(bytes)
}

/// Decodes the bytes of [`encode`], from this version or an older one.
///
/// # Errors
/// [`CodecError`] if the bytes are not exactly one value of this type.
#[inline(never)]
pub fn decode<T: Stored>(bytes: &[u8]) -> Result<T, CodecError> {
    let (version, body) = verify(T::NAME, T::VERSION, bytes)?;
    if const { T::VERSION > 1 } && version < T::VERSION {
        return T::upgrade(version, body);
    }
    // The decoder of older versions, with nothing to leave out. Another one would double the code of each type.
    decode_body(T::NAME, body)
}

/// Checks the size, the checksum and the version. Returns the version and the body.
fn verify<'a>(name: &'static str, known: u8, bytes: &'a [u8]) -> Result<(u8, &'a [u8]), CodecError> {
    if bytes.len() > MAX_ENCODED {
        return Err(CodecError::TooLarge(name, bytes.len()));
    }
    let Some((head, body)) = bytes.split_first_chunk::<HEAD>() else {
        return Err(CodecError::Decode(name, format!("{} bytes are too few", bytes.len())));
    };
    let [version, s0, s1, s2, s3] = *head;
    if checksum(version, body) != u32::from_le_bytes([s0, s1, s2, s3]) {
        return Err(CodecError::Checksum(name));
    }
    match version {
        0 => Err(CodecError::Decode(name, "it has no version".into())),
        _ if version > known => Err(CodecError::Version { name, found: version, known }),
        _ => Ok((version, body)),
    }
}

/// Decodes the body of an older version as another type. Use it in [`Stored::upgrade`].
///
/// # Errors
/// [`CodecError::Unknown`], also if bytes are left over.
pub fn decode_body<T: DeserializeOwned>(name: &'static str, body: &[u8]) -> Result<T, CodecError> {
    decode_as(name, body, OlderVersion { version: 0, grown: &[] })
}

/// Decodes the body of an older version that differs only as [`Stored::GROWN`] says.
pub fn decode_grown<T: Stored>(version: u8, body: &[u8]) -> Result<T, CodecError> {
    decode_as(T::NAME, body, OlderVersion { version, grown: T::GROWN })
}

fn decode_as<T: DeserializeOwned>(name: &'static str, body: &[u8], older: OlderVersion) -> Result<T, CodecError> {
    match bincode::serde::seed_decode_from_slice(older.of::<T>(), body, config()) {
        Ok((value, used)) if used == body.len() => Ok(value),
        Ok((_, used)) => Err(CodecError::Unknown(name, format!("{} bytes too many", body.len() - used))),
        Err(error) => Err(CodecError::Unknown(name, error.to_string())),
    }
}

fn checksum(version: u8, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[version]), body)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        name: String,
        value: bytes::Bytes,
    }
    impl Stored for Sample {
        const NAME: &'static str = "sample";
        const VERSION: u8 = 3;
    }

    fn sample() -> Sample {
        Sample { name: "k".into(), value: bytes::Bytes::from_static(b"value") }
    }

    #[test]
    fn what_is_sealed_opens() {
        assert_eq!(decode::<Sample>(&encode(&sample()).unwrap()), Ok(sample()));
    }

    #[test]
    fn the_largest_value_of_small_numbers_opens() {
        #[derive(PartialEq, Serialize, Deserialize)]
        struct Numbers(Vec<u64>);
        impl Stored for Numbers {
            const NAME: &'static str = "numbers";
            const VERSION: u8 = 1;
        }
        let numbers = Numbers(vec![1; MAX_ENCODED - 10]);
        assert!(decode::<Numbers>(&encode(&numbers).unwrap()).unwrap() == numbers);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_refused() {
        let bytes = encode(&sample()).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decode::<Sample>(&bad).is_err(), "bit {bit}");
        }
        for len in 0..bytes.len() {
            assert!(decode::<Sample>(&bytes[..len]).is_err(), "cut at {len}");
        }
    }

    #[test]
    fn a_newer_version_is_named() {
        let mut bytes = encode(&sample()).unwrap();
        bytes[0] = 9;
        let sum = checksum(9, &bytes[HEAD..]);
        bytes[1..HEAD].copy_from_slice(&sum.to_le_bytes());
        assert_eq!(decode::<Sample>(&bytes), Err(CodecError::Version { name: "sample", found: 9, known: 3 }));
    }

    #[test]
    fn a_length_that_lies_allocates_nothing() {
        // A string that claims to have 2^60 bytes. bincode must stop before it allocates them.
        let mut bytes = vec![3, 0, 0, 0, 0, 253];
        bytes.extend_from_slice(&(1u64 << 60).to_le_bytes());
        let sum = checksum(3, &bytes[HEAD..]);
        bytes[1..HEAD].copy_from_slice(&sum.to_le_bytes());
        assert!(matches!(decode::<Sample>(&bytes), Err(CodecError::Unknown("sample", _))));
    }

    /// The old form and the new form of a type.
    mod then {
        use super::*;
        #[derive(Serialize, Deserialize)]
        pub struct Part {
            pub name: String,
        }
        #[derive(Serialize, Deserialize)]
        pub enum Piece {
            One(Part),
            Two { part: Part, more: u8 },
        }
        #[derive(Serialize, Deserialize)]
        pub struct Whole(pub Vec<Piece>, pub Option<Part>, pub std::collections::BTreeMap<u8, Part>);
        impl Stored for Whole {
            const NAME: &'static str = "whole";
            const VERSION: u8 = 1;
        }
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Part {
        name: String,
        #[serde(default)]
        weight: u64,
        #[serde(default)]
        tags: Vec<String>,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Piece {
        One(Part),
        Two { part: Part, more: u8 },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Whole(Vec<Piece>, Option<Part>, std::collections::BTreeMap<u8, Part>);
    impl Stored for Whole {
        const NAME: &'static str = "whole";
        const VERSION: u8 = 3;
        const OLDEST: u8 = 1;
        // `weight` was added in version 2, `tags` in version 3.
        const GROWN: &'static [Grown] =
            &[Grown { name: "Part", until: 1, fields: 1 }, Grown { name: "Part", until: 2, fields: 2 }];
    }

    #[test]
    fn a_struct_that_has_grown_is_read_wherever_it_stands() {
        let then = |name: &str| then::Part { name: name.into() };
        let pieces = vec![then::Piece::One(then("a")), then::Piece::Two { part: then("b"), more: 7 }];
        let stored = encode(&then::Whole(pieces, Some(then("c")), [(1, then("d"))].into())).unwrap();
        let now = |name: &str| Part { name: name.into(), weight: 0, tags: Vec::new() };
        let pieces = vec![Piece::One(now("a")), Piece::Two { part: now("b"), more: 7 }];
        let whole = Whole(pieces, Some(now("c")), [(1, now("d"))].into());
        assert_eq!(decode::<Whole>(&stored).unwrap(), whole);
        assert_eq!(encode(&whole).unwrap(), stored, "the old program reads what uses nothing new");
    }

    #[test]
    fn a_value_is_written_in_the_oldest_version_that_holds_all_of_it() {
        let wrappers: [fn(Part) -> Whole; 4] = [
            |part| Whole(vec![Piece::One(part)], None, [].into()),
            |part| Whole(vec![Piece::Two { part, more: 7 }], None, [].into()),
            |part| Whole(vec![], Some(part), [].into()),
            |part| Whole(vec![], None, [(1, part)].into()),
        ];
        for wrap in wrappers {
            for (weight, tags, oldest) in [(0, vec![], 1), (5, vec![], 2), (0, vec![String::new()], 3)] {
                let whole = wrap(Part { name: "a".into(), weight, tags });
                let bytes = encode(&whole).unwrap();
                assert_eq!(version(&bytes), oldest, "{whole:?}");
                assert_eq!(decode::<then::Whole>(&bytes).is_ok(), oldest == 1);
                assert_eq!(decode::<Whole>(&bytes), Ok(whole));
            }
        }
    }
}
