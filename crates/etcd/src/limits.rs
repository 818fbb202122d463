//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

pub(crate) use quorate_serve::limits::*;

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// User-facing: Concurrent gRPC streams that one connection may have, however little memory the server has. etcd's
/// client sends all its calls over one connection.
pub(crate) const ETCD_STREAMS: u32 = 4096;
/// HTTP/2 flow-control window of one gRPC call. It makes a burst of messages wait at its client, and still lets the
/// largest request arrive within etcdctl's 5 s over a round trip of 300 ms.
pub(crate) const ETCD_STREAM_WINDOW: u32 = 128 * KIB as u32;
/// Memory charged for each unsent key or event, in addition to the bytes of its key and value.
pub(crate) const ETCD_ROW_BYTES: usize = 320;
/// User-facing: Largest response. etcd's client accepts no more.
pub(crate) const ETCD_ANSWER: usize = i32::MAX as usize;
/// A larger list of keys is sent in chunks.
pub(crate) const ETCD_WHOLE_LIST: usize = 256 * KIB;
/// While a server computes the size of a list, or encodes it, it yields to other tasks after this many rows.
pub(crate) const ETCD_MEASURED_ROWS: usize = 1_024;
