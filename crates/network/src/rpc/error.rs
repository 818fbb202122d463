//! Errors of calls, streams and connections. They say whether anything may have been done (R3).

use std::net::SocketAddr;
use std::time::Duration;

use uuid::Uuid;

use super::frame::BadFrame;
use crate::busy;
use crate::error::Error;
use crate::limits;
use crate::tls;

/// Why a call or a stream failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The call was not sent, so nothing was done.
    #[error("{peer} was not asked: {reason}")]
    NotSent {
        /// The address of the peer.
        peer: SocketAddr,
        /// Why it was not sent.
        reason: String,
    },
    /// The peer refused the connection, so nothing was done.
    #[error("{peer} refused the connection: {reason}")]
    Refused {
        /// The address of the peer.
        peer: SocketAddr,
        reason: ConnectionRefusal,
    },
    /// The body is larger than [`limits::RPC_BODY`], so nothing was done.
    #[error("a body of {0} bytes is too large for one frame, the limit is {max}", max = limits::RPC_BODY)]
    TooLarge(usize),
    /// The deadline has passed. If the call was sent, it may have been executed, or may still be.
    #[error("{peer} did not answer within {after:?}{hint}", hint = if *sent { "; it may have done what it was asked" } else { ", and was not asked" })]
    TimedOut {
        /// The address of the peer.
        peer: SocketAddr,
        after: Duration,
        /// Whether the call was sent.
        sent: bool,
    },
    /// The connection was lost before the response. The call may have been executed.
    #[error("{peer} was lost before it answered: {reason}; it may have done what it was asked")]
    Unknown {
        /// The address of the peer.
        peer: SocketAddr,
        /// How the connection was lost.
        reason: String,
    },
    /// The peer's service responded with this error.
    #[error("{0}")]
    Remote(Error),
}

impl RpcError {
    /// Whether it is certain that nothing was done, so that the call can be repeated here or elsewhere (R3).
    pub fn nothing_was_done(&self) -> bool {
        match self {
            RpcError::NotSent { .. } | RpcError::Refused { .. } | RpcError::TooLarge(_) => true,
            RpcError::TimedOut { sent, .. } => !sent,
            RpcError::Unknown { .. } => false,
            RpcError::Remote(error) => {
                matches!(error, Error::Request(_) | Error::TooLarge(_) | Error::Retry(_) | Error::Busy(_))
            }
        }
    }
}

impl From<RpcError> for Error {
    fn from(error: RpcError) -> Error {
        let text = error.to_string();
        match error {
            RpcError::Remote(error) => error,
            RpcError::TooLarge(_) => Error::TooLarge(text),
            RpcError::Refused {
                reason:
                    ConnectionRefusal::WrongCluster { .. } | ConnectionRefusal::Version { .. } | ConnectionRefusal::Open,
                ..
            } => Error::Operator(text),
            error if error.nothing_was_done() => Error::Retry(text),
            _ => Error::Unknown(text),
        }
    }
}

/// Why a node refuses a connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionRefusal {
    /// The two programs have no protocol version in common.
    #[error("it speaks protocol versions {server:?}, the caller {client:?}: upgrade the older one")]
    Version {
        /// The first and the last version of the side that refused.
        server: (u16, u16),
        /// The first and the last version of the side that connected.
        client: (u16, u16),
    },
    /// The two nodes belong to different clusters.
    #[error("it belongs to cluster {server}, not {client}")]
    WrongCluster {
        /// The cluster of the side that refused.
        server: Uuid,
        /// The cluster of the side that connected.
        client: Uuid,
    },
    /// Another node has this address now.
    #[error("the address belongs to node {is}, not {wanted}")]
    WrongNode {
        /// The node that the caller expected.
        wanted: Uuid,
        /// The node at this address.
        is: Uuid,
    },
    /// A limit of `limits::RPC_CONNECTIONS*` is reached.
    #[error("it has too many connections from this node or address, or for its limits.memory and its open files")]
    TooManyConnections,
    /// The nodes share a key, and the caller did not encrypt.
    #[error("it accepts only nodes with its key: set encrypt to the key of the other nodes")]
    Open,
}

/// Why a connection ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum DisconnectReason {
    #[error("the peer closed the connection")]
    Closed,
    #[error("this side closed the connection")]
    Left,
    #[error("the peer sent nothing for {:?}", limits::RPC_SILENCE)]
    Silent,
    #[error("the peer took nothing for {:?}", limits::RPC_STALL)]
    Stalled,
    #[error("the peer did not finish a frame within {:?}", limits::RPC_FRAME)]
    Slow,
    #[error("the peer has joined another cluster than this node")]
    Stranger,
    #[error("the connection failed: {0}")]
    Io(String),
    #[error("the connection is corrupt: {0}")]
    Corrupt(#[from] BadFrame),
    #[error("the peer broke the protocol: {0}")]
    Protocol(&'static str),
}

impl DisconnectReason {
    /// An error during the handshake. A peer that only closes the connection has shown nothing about its key.
    pub(super) fn in_handshake(error: std::io::Error) -> DisconnectReason {
        use std::io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        match error.kind() {
            BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof => DisconnectReason::Closed,
            _ => error.into(),
        }
    }
}

impl From<std::io::Error> for DisconnectReason {
    fn from(error: std::io::Error) -> Self {
        DisconnectReason::Io(tls::explain(&error))
    }
}

/// Encodes an error for a frame: a byte for its variant, and the text.
pub(super) fn encode(error: &Error) -> Vec<u8> {
    let (code, text) = match error {
        Error::Request(text) => (1, text),
        Error::TooLarge(text) => (2, text),
        Error::Retry(text) => (3, text),
        Error::Unknown(text) => (4, text),
        Error::Operator(text) => (5, text),
        Error::Bug(text) => (6, text),
        Error::Busy(text) => (7, text),
    };
    let text = &text[..text.floor_char_boundary(limits::RPC_ERROR_TEXT)];
    [&[code], text.as_bytes()].concat()
}

/// Decodes an error. An unknown variant becomes [`Error::Unknown`], which promises nothing.
pub(super) fn decode(body: &[u8]) -> Error {
    let (code, text) = body.split_first().unwrap_or((&0, &[]));
    let text = String::from_utf8_lossy(&text[..text.len().min(limits::RPC_ERROR_TEXT)]).into_owned();
    match code {
        1 => Error::Request(text),
        2 => Error::TooLarge(text),
        3 => Error::Retry(text),
        5 => Error::Operator(text),
        6 => Error::Bug(text),
        7 => busy::relayed(text),
        _ => Error::Unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_whose_turn_it_is_on_its_way() {
        let kinds =
            [Error::Request, Error::TooLarge, Error::Retry, Error::Unknown, Error::Operator, Error::Bug, Error::Busy];
        for error in kinds.map(|kind| kind("why".into())) {
            assert_eq!(decode(&encode(&error)), error);
        }
        assert_eq!(decode(b""), Error::Unknown(String::new()));
        assert_eq!(decode(b"\xC8new"), Error::Unknown("new".into()));
        let long = Error::Retry("é".repeat(limits::RPC_ERROR_TEXT));
        assert!(encode(&long).len() <= limits::RPC_ERROR_TEXT + 1);
    }
}
