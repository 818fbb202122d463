//! The table of all calls and streams on the ports for servers and for other datacenters.
//!
//! To add a call, add a row: `docs/internals/adding.md` has the steps. A number is never used again for another call.
//! Calls of servers have the numbers below 32, and calls of client agents those from 64 on.
//! Gossip has its own numbers (`gossip/exchange.rs`). In the WAN pool they are 32 to 63.

use super::RpcPeer;
use crate::error::{Error, Result};

/// Who may send a call or open a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AllowedSenders {
    /// Peers whose certificate allows them to be a server.
    Servers,
    /// Every peer that may connect.
    All,
}

/// Whether a request may be sent again if its outcome is unknown (R3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetrySafety {
    /// A second copy does no harm.
    Always,
    /// Only if its copies have one request id, so that one of them is applied.
    WithId,
    Never,
}

/// Declares the rows as the variants of an enum, so that a number that is used twice does not compile.
macro_rules! table {
    ($(#[$doc:meta])* $table:ident {
        $($(#[$row_doc:meta])* $number:literal $name:ident $senders:ident $repeat:ident $(since $since:literal)?;)+
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub enum $table {
            $($(#[$row_doc])* $name = $number,)+
        }

        impl $table {
            /// The row with this number.
            pub const fn from_number(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)+
                    _ => None,
                }
            }

            /// Its `kind` in a frame or a handshake.
            pub const fn number(self) -> u8 {
                self as u8
            }

            const fn senders(self) -> AllowedSenders {
                match self {
                    $(Self::$name => AllowedSenders::$senders,)+
                }
            }

            pub const fn repeat(self) -> RetrySafety {
                match self {
                    $(Self::$name => RetrySafety::$repeat,)+
                }
            }

            /// The first cluster version whose servers all know it. 0 if the previous release has it.
            pub const fn since(self) -> u8 {
                match self {
                    $(Self::$name => 0 $(+ $since)?,)+
                }
            }
        }
    };
}

table! {
    /// The calls: number, name, who may send it, and whether it may be repeated. A call that the previous release lacks
    /// ends with its first cluster version, as in `since 13`.
    CallType {
        1  Append            Servers  Always;
        2  Vote              Servers  Always;
        3  PreVote           Servers  Always;
        4  Transfer          Servers  Always;
        5  Write             Servers  WithId;
        6  Read              Servers  Always;
        7  Hello             Servers  Always;
        8  Join              Servers  Always;
        9  Remove            Servers  Never;
        10 HandOver          Servers  Never;
        11 Servers           Servers  Always;
        12 LeaderRequest     Servers  Always;
        13 DataLossCheck     Servers  Always;
        14 Version           Servers  Always;
        15 Role              Servers  Always;
        16 ClusterVersion    Servers  Always;
        /// Its request has no bytes.
        17 Recovery          Servers  Always;
        /// Only the port for other datacenters handles this and the next two.
        18 ExecuteQuery      Servers  Always;
        19 ListKeys          Servers  Always;
        20 SourcePosition    Servers  Always;
        28 MemoryLimit       Servers  Always;
        // 29 is taken: 0.5.0 sends it for a new etcd watch, and goes on without a response.
        /// The version of a server's state. 0.5.0 lacks the call, so a response also shows that the server is upgraded.
        30 StateVersion      Servers  Always;
        65 Dns               All      Always;
        /// Resolves a token, and waits for a leader to do so.
        66 Rights            All      Always;
        /// Resolves a token, and never waits for a leader.
        70 ResolveToken      All      Always;
        /// A registration or a deregistration of an agent.
        71 SyncCatalog       All      WithId;
        /// A page of a node's rows, after a wait if the agent requests one.
        72 ReadNode          All      Always;
        73 UpdateCoordinate  All      Never;
        /// The rows of a node that have changed after an index.
        79 ReadNodeDelta     All      Always;
        /// The port for gossip handles it too, so it has gossip's encoding.
        96 Locate            All      Always;
        /// The same for the WAN pool. A server opens its port for it if it has not yet.
        97 LocateWan         All      Always;
    }
}

table! {
    /// The streams, with the columns of [`CallType`].
    StreamType {
        1  Append            Servers  Always;
        2  Snapshot          Servers  Always;
        /// The changes of a replica, from another datacenter.
        3  Replica           Servers  Always;
        /// HTTP/2 from a client agent or another datacenter. Each request in it says whether it may be repeated.
        64 Http              All      Never;
    }
}

impl CallType {
    /// The row of a call that this peer may send.
    ///
    /// # Errors
    /// [`Error::Request`] if it may not, or if there is no such row.
    pub fn admit(peer: &RpcPeer, number: u8) -> Result<CallType> {
        match CallType::from_number(number) {
            Some(kind) if peer.server || kind.senders() == AllowedSenders::All => Ok(kind),
            None if peer.server => Err(unknown_call(number)),
            _ => Err(only_for_servers()),
        }
    }

    /// Whether client agents send it.
    pub fn is_for_agents(self) -> bool {
        self.senders() == AllowedSenders::All
    }

    /// The same row, if a server of this cluster version has it.
    ///
    /// # Errors
    /// The refusal of such a server.
    pub fn known_in(self, version: u8) -> Result<CallType> {
        if self.since() <= version { Ok(self) } else { Err(unknown_call(self.number())) }
    }

    /// Whether `error` is how a server refuses this call if its table lacks the row. Such a server tells a client agent
    /// that the call is only for servers.
    pub fn is_refused_as_unknown(self, error: &Error) -> bool {
        *error == unknown_call(self.number()) || (self.senders() == AllowedSenders::All && *error == only_for_servers())
    }
}

impl StreamType {
    /// The row of a stream, if this peer may open it.
    pub fn admit(peer: &RpcPeer, number: u8) -> Option<StreamType> {
        StreamType::from_number(number).filter(|kind| peer.server || kind.senders() == AllowedSenders::All)
    }
}

// Peers recognize these two errors by their texts, which are the same in all versions.

pub fn unknown_call(number: u8) -> Error {
    Error::Request(format!("this server knows no call of kind {number}: upgrade it"))
}

fn only_for_servers() -> Error {
    Error::Request("only a peer with the certificate of a server can send this".into())
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::state::STATE_FORMAT;

    fn peer(server: bool) -> RpcPeer {
        RpcPeer { node: Uuid::nil(), cluster: None, address: ([127, 0, 0, 1], 1).into(), server }
    }

    fn calls() -> impl Iterator<Item = CallType> {
        (0..=u8::MAX).filter_map(CallType::from_number)
    }

    #[test]
    fn the_rows_of_the_previous_release_keep_their_numbers() {
        let rows = calls()
            .filter(|kind| kind.since() == 0 && *kind != CallType::StateVersion)
            .map(|kind| format!("{}:{kind:?}", kind.number()));
        assert_eq!(
            Vec::from_iter(rows).join(" "),
            "1:Append 2:Vote 3:PreVote 4:Transfer 5:Write 6:Read 7:Hello 8:Join 9:Remove 10:HandOver 11:Servers \
             12:LeaderRequest 13:DataLossCheck 14:Version 15:Role 16:ClusterVersion 17:Recovery 18:ExecuteQuery \
             19:ListKeys 20:SourcePosition 28:MemoryLimit 65:Dns 66:Rights 70:ResolveToken 71:SyncCatalog 72:ReadNode \
             73:UpdateCoordinate 79:ReadNodeDelta 96:Locate 97:LocateWan"
        );
        let streams = [StreamType::Append, StreamType::Snapshot, StreamType::Replica, StreamType::Http];
        assert_eq!(streams.map(StreamType::number), [1, 2, 3, 64]);
        assert!(calls().all(|kind| kind.since() <= STATE_FORMAT));
    }

    #[test]
    fn only_servers_reach_raft() {
        for kind in calls() {
            assert_eq!(CallType::admit(&peer(true), kind.number()), Ok(kind));
            assert_eq!(CallType::admit(&peer(false), kind.number()).is_ok(), kind.number() >= 64, "{kind:?}");
        }
        let streams = |server| (0..=u8::MAX).filter(move |number| StreamType::admit(&peer(server), *number).is_some());
        assert!(streams(true).eq([1, 2, 3, 64]) && streams(false).eq([64]));
    }

    #[test]
    fn an_unknown_number_gets_the_errors_that_peers_recognize() {
        let [to_server, to_client] = [true, false].map(|server| CallType::admit(&peer(server), 200).unwrap_err());
        assert_eq!(to_server, Error::Request("this server knows no call of kind 200: upgrade it".into()));
        assert_eq!(to_client, Error::Request("only a peer with the certificate of a server can send this".into()));
        assert!(CallType::ResolveToken.is_refused_as_unknown(&to_client));
        assert!(!CallType::ResolveToken.is_refused_as_unknown(&to_server), "that was another number");
        assert!(!CallType::Role.is_refused_as_unknown(&to_client), "every version says so to a client agent");
    }
}
