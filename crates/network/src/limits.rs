//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_state::limits::*;
pub use quorate_storage::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Pause after a failed accept. The usual reason is a lack of open files, which passes when connections end.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

// --- DNS -------------------------------------------------------------------------------------------------------------

/// Attempts to find a free port if the system chooses it. The port must be free for both UDP and TCP.
pub const DNS_PORT_TRIES: usize = 16;

// --- Raft ------------------------------------------------------------------------------------------------------------

/// User-facing: Most servers in one cluster. This also bounds the memory for a received list of servers.
pub const MAX_SERVERS: usize = 64;

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// Nodes that a node joins at once, and addresses that it stores for its next start.
pub const JOINED_AT_ONCE: usize = 32;
/// Pause between a change of the members and storing their addresses.
pub const KNOWN_PAUSE: Duration = Duration::from_secs(5);
/// User-facing: Timeout of a command that prints the addresses to join, and its largest output in bytes.
pub(crate) const JOIN_COMMAND_TIME: Duration = Duration::from_secs(60);
pub(crate) const JOIN_COMMAND_OUTPUT: u64 = 1 << 20;

// --- RPC between nodes -----------------------------------------------------------------------------------------------

/// Largest body of one frame, in bytes: an encoded entry with its envelope. A snapshot takes many frames.
pub const RPC_BODY: usize = 16 * MIB;
/// Timeout for receiving a frame's body, once memory is available for it. No caller waits longer for a response.
pub const RPC_FRAME: Duration = Duration::from_secs(20);
/// Queued bytes in each direction of a connection. Two of the largest frames, so that one waits while one is written.
pub const RPC_QUEUE_BYTES: usize = 2 * RPC_BODY;
/// Calls in flight on one connection. Further calls wait at the client. Forwarded blocking queries count, too.
pub const RPC_IN_FLIGHT: usize = 16_384;
/// Memory shared by peers that are not servers of the cluster: this much each for incoming frames, running calls and
/// outgoing responses.
pub const RPC_STRANGER_BYTES: usize = 64 * MIB;
/// Longest error message between nodes, in bytes.
pub const RPC_ERROR_TEXT: usize = 4 * KIB;
/// User-facing: Connections from one address. Many clients can share an address, but no address may take all
/// connections.
pub const RPC_CONNECTIONS_PER_ADDRESS: usize = 1_024;
/// Connections of one peer: calls and a few streams. Doubled, because it takes [`RPC_SILENCE`] to notice a lost one.
pub const RPC_CONNECTIONS_PER_PEER: usize = 32;
/// Connections with an unfinished handshake. If there are more, the oldest is closed.
pub const RPC_HANDSHAKES: usize = 256;
/// How long a client tries to connect, including the handshake. A lost SYN is resent after one second.
pub const RPC_CONNECT: Duration = Duration::from_secs(3);
/// A side that has sent nothing for this long sends a ping.
pub const RPC_PING: Duration = Duration::from_secs(2);
/// A peer that has sent nothing for this long is disconnected. It has missed three pings.
pub const RPC_SILENCE: Duration = Duration::from_secs(7);
/// A peer that accepts no data for this long is disconnected. Longer than a disk can pause.
pub const RPC_STALL: Duration = Duration::from_secs(20);
/// Longest pause between attempts to connect. A node that returns is noticed within this time.
pub const RPC_BACKOFF_CAP: Duration = Duration::from_secs(1);
/// How long a finished stream waits until the peer has read its end, and a lost stream until its handler has noticed.
pub const RPC_LINGER: Duration = Duration::from_secs(2);
/// How long a connection stays open after its encryption key is removed. Above a request's `FORWARD_WAIT`.
pub const OLD_KEY_GRACE: Duration = Duration::from_secs(20);
/// User-facing: The generations of servers that a host can miss while it is off. After more, it needs a new join token.
pub(crate) const ENDORSEMENTS: usize = 32;
/// Peers in a connection pool. The least recently used peer is evicted.
pub const RPC_POOL: usize = 4_096;
/// The port for servers. Consul uses the same.
pub const SERVER_PORT: u16 = 8300;

// --- The process -----------------------------------------------------------------------------------------------------

/// Eighths of the unreserved file descriptors that the server port and the gossip port may each use.
pub const RPC_FILES: usize = 1;

// --- Problem reports -------------------------------------------------------------------------------------------------

/// Members that a node requests their problems at once, for all its clients together.
pub(crate) const DIAGNOSIS_CALLS: usize = 64;
/// The certificates and the backups that the details of one member list.
pub(crate) const DETAIL_CERTIFICATES: usize = 8;
pub const DETAIL_BACKUPS: usize = 10;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// The port for gossip. Consul uses the same.
pub const GOSSIP_PORT: u16 = 8301;
/// The port for other datacenters. Consul uses the same for its gossip.
pub const WAN_PORT: u16 = 8302;
/// How long a failed node is remembered, so that it can return. Consul's default (`reconnect_timeout`).
pub const RECONNECT: Duration = Duration::from_secs(72 * 60 * 60);
/// How often a node probes another node. The other gossip times depend on this interval.
pub const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// How long a suspected node has to respond before it counts as failed, among up to ten nodes. So a machine must not
/// pause for longer.
pub const SUSPICION: Duration = Duration::from_secs(4);
/// Probes over TCP that a node runs at once. Enough to probe a whole failed rack in one round.
pub const TCP_PROBES: usize = 128;
/// Recently seen servers that each attempt to reach former members includes. Few clusters have more voters.
pub(crate) const SEARCHED_SERVERS: usize = 5;
/// How often a node sends its pending updates.
pub const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// How often a node contacts failed nodes, in case only the network had failed.
pub const CALL_BACK: Duration = Duration::from_secs(10);
/// Longest interval between comparisons of the member list with another node. The shortest is half as long.
pub const EXCHANGE_PERIOD: Duration = Duration::from_secs(30);
/// A node responds to at most one comparison in this time. On average, it gets one in [`EXCHANGE_PERIOD`].
pub(crate) const DIGEST_PAUSE: Duration = Duration::from_millis(100);
/// How long a full exchange may take.
pub const EXCHANGE_WAIT: Duration = Duration::from_secs(5);
/// Largest datagram of gossip. It fits into one packet in nearly every network.
pub const GOSSIP_DATAGRAM: usize = 1400;
/// Gossip shares a thread with Raft, and yields after this many updates of a full exchange. With more members than
/// this, gossip also yields after each datagram.
pub(crate) const GOSSIP_STEP: usize = 256;
/// User-facing: Longest name, datacenter or version of a node, in bytes. Three of them fit into a datagram.
pub const CARD_TEXT: usize = 255;
/// User-facing: Gossip encryption keys installed at once: usually one, or two during a rotation. Decryption tries each
/// key.
pub const KEYS: usize = 8;
/// User-facing: User events that an agent remembers. As in Consul.
pub const EVENTS: usize = 256;
/// User-facing: Largest user event with all its fields, in bytes. Two fit into a datagram.
pub const EVENT_BYTES: usize = 512;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// Timeout of a round-trip measurement. No gossip network is that slow.
pub const ROUND_TRIP_WAIT: Duration = Duration::from_secs(1);
