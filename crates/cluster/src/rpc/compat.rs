//! The released names of calls and streams, as adapters to the [table](super::table). They are exhaustive, so they never
//! get its newer rows. The product never uses them.

use bytes::Bytes;

use super::call::{decode_request, decode_response, encode};
use super::{CallType, Peer, Repeat, StreamType, unknown_call};
use crate::codec::Stored;
use crate::error::{Error, Result};

/// Declares an enum with some rows of a table.
macro_rules! released {
    ($(#[$doc:meta])* $kind:ident of $table:ident { $($name:ident)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub enum $kind {
            $($name = $table::$name.number(),)+
        }

        impl $kind {
            /// The row with this number.
            pub const fn from_number(number: u8) -> Option<Self> {
                $(if number == Self::$name.number() {
                    return Some(Self::$name);
                })+
                None
            }

            /// Its `kind` in a frame or a handshake.
            pub const fn number(self) -> u8 {
                self as u8
            }

            pub const fn repeat(self) -> Repeat {
                self.row().repeat()
            }

            /// The first cluster version whose servers all know it.
            pub const fn since(self) -> u8 {
                self.row().since()
            }

            const fn row(self) -> $table {
                match self {
                    $(Self::$name => $table::$name,)+
                }
            }
        }
    };
}

released! {
    /// The calls up to cluster version 11.
    CallKind of CallType {
        Append Vote PreVote Transfer Write Read Greet Join Remove HandOver Servers Ask Recall Version Role ClusterVersion
        Recovery ExecuteQuery ListKeys SourcePosition MemoryLimit Dns Rights ResolveToken SyncCatalog ReadNode
        UpdateCoordinate ReadNodeDelta Locate LocateWan
    }
}

released! {
    /// The streams up to cluster version 11.
    StreamKind of StreamType { Append Snapshot Replica Http }
}

impl CallKind {
    /// The row of a call that this peer may send.
    ///
    /// # Errors
    /// [`Error::Request`] if it may not, or if there is no such row.
    pub fn admit(peer: &Peer, number: u8) -> Result<CallKind> {
        CallType::admit(peer, number)?;
        CallKind::from_number(number).ok_or_else(|| unknown_call(number))
    }

    /// Whether client agents send it.
    pub fn is_for_agents(self) -> bool {
        self.row().is_for_agents()
    }

    /// The same row, if a server of this cluster version has it.
    ///
    /// # Errors
    /// The refusal of such a server.
    pub fn known_in(self, version: u8) -> Result<CallKind> {
        self.row().known_in(version).map(|_| self)
    }

    /// Whether this is how a server refuses the call if its table lacks the row.
    pub fn is_refused_as_unknown(self, error: &Error) -> bool {
        self.row().is_refused_as_unknown(error)
    }
}

impl StreamKind {
    /// The row of a stream, if this peer may open it.
    pub fn admit(peer: &Peer, number: u8) -> Option<StreamKind> {
        StreamKind::from_number(StreamType::admit(peer, number)?.number())
    }
}

/// A row of the table with its messages. The module that owns the messages implements it.
pub trait Call {
    const KIND: CallKind;
    type Request: Stored;
    type Response: Stored;

    /// # Errors
    /// [`Error::TooLarge`].
    fn encode_request(request: &Self::Request) -> Result<Bytes> {
        encode(request)
    }

    /// # Errors
    /// [`Error::Request`] if the bytes are no such request.
    fn decode_request(body: &[u8]) -> Result<Self::Request> {
        decode_request(body)
    }

    /// # Errors
    /// [`Error::TooLarge`].
    fn encode_response(response: &Self::Response) -> Result<Bytes> {
        encode(response)
    }

    /// # Errors
    /// [`Error::Unknown`] if the bytes are no such response, because the call was executed.
    fn decode_response(body: &[u8]) -> Result<Self::Response> {
        decode_response(body)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_released_kinds_are_the_rows_of_their_release() {
        for server in [true, false] {
            let peer = Peer { node: Uuid::nil(), cluster: None, address: ([127, 0, 0, 1], 1).into(), server };
            for number in 0..=u8::MAX {
                let call = CallType::admit(&peer, number).and_then(|call| call.known_in(11));
                assert_eq!(format!("{:?}", CallKind::admit(&peer, number)), format!("{call:?}"));
                let stream = StreamType::admit(&peer, number).filter(|stream| stream.since() <= 11);
                assert_eq!(format!("{:?}", StreamKind::admit(&peer, number)), format!("{stream:?}"));
            }
        }
    }
}
