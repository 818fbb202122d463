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
/// First pause after a failed attempt to join. It doubles up to `retry_interval`.
pub(crate) const JOIN_RETRY: Duration = Duration::from_millis(500);
/// User-facing: Timeout of a command that prints the addresses to join, and its largest output in bytes.
pub(crate) const JOIN_COMMAND_TIME: Duration = Duration::from_secs(60);
pub(crate) const JOIN_COMMAND_OUTPUT: u64 = 1 << 20;
/// After a failed join, the timeout of the probe that detects whether the other node runs Consul.
pub(crate) const CONSUL_PROBE: Duration = Duration::from_millis(500);

// --- RPC between nodes -----------------------------------------------------------------------------------------------

/// Largest body of one frame, in bytes: an encoded entry with its envelope. A snapshot takes many frames.
pub const RPC_BODY: usize = 16 * MIB;
/// A frame body up to this size is copied next to its header. A larger body is sent without a copy.
pub const RPC_COPIED_BODY: usize = KIB;
/// Bytes that each connection reads at once while frames are small.
pub const RPC_READ_BUFFER: usize = 16 * KIB;
/// Timeout for receiving a frame's body, once memory is available for it. No caller waits longer for a response.
pub const RPC_FRAME: Duration = Duration::from_secs(20);
/// Queued frames in each direction of a connection. One write can send all of them.
pub const RPC_QUEUE_FRAMES: usize = 256;
/// Queued bytes in each direction of a connection. Two of the largest frames, so that one waits while one is written.
pub const RPC_QUEUE_BYTES: usize = 2 * RPC_BODY;
/// Calls in flight on one connection. Further calls wait at the client. Forwarded blocking queries count, too.
pub const RPC_IN_FLIGHT: usize = 16_384;
/// Calls from the cluster's other servers that a node handles at once. Further callers are told to retry.
pub const RPC_CALLS: usize = 65_536;
/// Total size of the calls in flight from the cluster's other servers. Further callers are told to retry.
pub const RPC_CALL_BYTES: usize = 256 * MIB;
/// Concurrent calls from peers that are not servers of the cluster. Further callers are told to retry.
pub const RPC_STRANGER_CALLS: usize = 32_768;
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
/// How long a server waits for the handshake of a new connection.
pub const RPC_HANDSHAKE: Duration = Duration::from_secs(3);
/// The waits of a busy connection share one timer for this long, so their timeouts can be shorter by this time.
pub(crate) const TIMER_REUSE: Duration = Duration::from_millis(100);
/// A side that has sent nothing for this long sends a ping.
pub const RPC_PING: Duration = Duration::from_secs(2);
/// A peer that has sent nothing for this long is disconnected. It has missed three pings.
pub const RPC_SILENCE: Duration = Duration::from_secs(7);
/// A peer that accepts no data for this long is disconnected. Longer than a disk can pause.
pub const RPC_STALL: Duration = Duration::from_secs(20);
/// First pause after a failed connection. Each further failure doubles it, up to [`RPC_BACKOFF_CAP`].
pub const RPC_BACKOFF_FIRST: Duration = Duration::from_millis(50);
/// Longest pause between attempts to connect. A node that returns is noticed within this time.
pub const RPC_BACKOFF_CAP: Duration = Duration::from_secs(1);
/// How long a finished stream waits until the peer has read its end, and a lost stream until its handler has noticed.
pub const RPC_LINGER: Duration = Duration::from_secs(2);
/// Pause after a failed accept. The usual reason is a lack of open files.
pub const RPC_ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long a connection stays open after its encryption key is removed. Above a request's `FORWARD_WAIT`.
pub const OLD_KEY_GRACE: Duration = Duration::from_secs(20);
/// User-facing: The generations of servers that a host can miss while it is off. After more, it needs a new join token.
pub(crate) const ENDORSEMENTS: usize = 32;
/// How long a host has to enroll again after the leader's notice. Then the leader repeats the notice.
pub(crate) const NOTICE_WAIT: Duration = Duration::from_secs(5);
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
/// Timeout for collecting the problems of all members. The command line waits 30 s.
pub(crate) const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(20);
/// Largest problem report of one member: about 2,000 problems, which is more than a node records.
pub(crate) const DIAGNOSIS_BYTES: usize = MIB;
/// The problems of all members that are listed. Further ones are only counted.
pub(crate) const DIAGNOSIS_PROBLEMS: usize = 20_000;
/// The certificates and the backups that the details of one member list.
pub(crate) const DETAIL_CERTIFICATES: usize = 8;
pub const DETAIL_BACKUPS: usize = 10;
/// The hosts that the details name as holding up a rotation.
pub(crate) const DETAIL_HOSTS: usize = 3;
/// Bytes of each text in these details. A longer path is cut.
pub(crate) const DETAIL_TEXT: usize = 512;

// --- Gossip ----------------------------------------------------------------------------------------------------------

/// The port for gossip. Consul uses the same.
pub const GOSSIP_PORT: u16 = 8301;
/// The port for other datacenters. Consul uses the same for its gossip.
pub const WAN_PORT: u16 = 8302;
/// How often a server measures the round trip to each server of the WAN pool, and requests its cluster.
pub(crate) const SURVEY_PERIOD: Duration = Duration::from_secs(3);
/// How long a failed node is remembered, so that it can return. Consul's default (`reconnect_timeout`).
pub const RECONNECT: Duration = Duration::from_secs(72 * 60 * 60);
/// How often a node probes another node. The other gossip times depend on this interval.
pub const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// Timeout of a direct probe, after which other nodes probe indirectly. Far above a round trip in a datacenter.
pub const ALIVE_RESPONSE: Duration = Duration::from_millis(400);
/// How long a suspected node has to respond before it counts as failed, among up to ten nodes. So a machine must not
/// pause for longer.
pub const SUSPICION: Duration = Duration::from_secs(4);
/// [`SUSPICION`] in probe intervals: the default of `gossip_lan.suspicion_mult`.
pub(crate) const SUSPICION_MULT: u32 = (SUSPICION.as_millis() / PROBE_PERIOD.as_millis()) as u32;
/// Members to which a node sends updates in each round. Consul's default (`gossip_lan.gossip_nodes`).
pub(crate) const GOSSIP_FANOUT: u32 = 3;
/// How many times a node sends each update. Enough for thousands of nodes to receive it almost certainly.
pub(crate) const GOSSIP_TRANSMISSIONS: u8 = 15;
/// Shortest timeout of a probe over TCP, including its handshakes.
pub(crate) const TCP_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Probes over TCP that a node runs at once. Enough to probe a whole failed rack in one round.
pub const TCP_PROBES: usize = 128;
/// A node detects a failure within this many suspicion timeouts (guarantee N1).
pub(crate) const DETECTION_SUSPICIONS: u32 = 4;
/// How long a member has to respond when its id appears at another address. Below [`EXCHANGE_WAIT`], which includes it.
pub(crate) const ID_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// While a node knows no live server, it tries to reach former members at least this often.
pub(crate) const SEARCH_PERIOD: Duration = Duration::from_secs(3);
/// Recently seen servers that each attempt to reach former members includes. Few clusters have more voters.
pub(crate) const SEARCHED_SERVERS: usize = 5;
/// Records of members that have failed or left, also of removed ones. The oldest is dropped first.
pub(crate) const GOSSIP_DEPARTURES: usize = MAX_MEMBERS;
/// How often a node sends its pending updates.
pub const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// How often a node contacts failed nodes, in case only the network had failed.
pub const CALL_BACK: Duration = Duration::from_secs(10);
/// Longest interval between comparisons of the member list with another node. The shortest is half as long.
pub const EXCHANGE_PERIOD: Duration = Duration::from_secs(30);
/// Longest delay of a node's first comparison. The interval then doubles up to [`EXCHANGE_PERIOD`].
pub const FIRST_EXCHANGE: Duration = Duration::from_secs(3);
/// A node responds to at most one comparison in this time. On average, it gets one in [`EXCHANGE_PERIOD`].
pub(crate) const DIGEST_PAUSE: Duration = Duration::from_millis(100);
/// How long a full exchange may take.
pub const EXCHANGE_WAIT: Duration = Duration::from_secs(5);
/// How many times a node announces that it is leaving.
pub const LEAVE_REPEATS: usize = 3;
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
/// Members to which a keyring change is sent concurrently.
pub const KEYRING_CONCURRENCY: usize = 64;
/// UDP counts as blocked if only TCP has answered this many of a node's last 32 probes.
pub(crate) const TCP_ONLY_PROBES: u32 = 8;
/// Gossip keys that a node remembers, including removed keys, so that no other node can bring those back.
pub const KEY_MARKS: usize = 256;
/// The changes of a member's keys that one attempt of a rotation overrules, if its servers have lost them in a recovery.
pub(crate) const KEY_CHANGES_OVERRULED: u64 = 1024;
/// User-facing: User events that an agent remembers. As in Consul.
pub const EVENTS: usize = 256;
/// User-facing: Largest user event with all its fields, in bytes. Two fit into a datagram.
pub const EVENT_BYTES: usize = 512;
/// How far one user event can advance the logical clock that orders events.
pub const EVENT_JUMP: u64 = 1 << 20;

// --- Network coordinates ---------------------------------------------------------------------------------------------

/// How often a node measures a round trip. After a bad prediction, a new node begins again with [`PROBE_PERIOD`].
pub const MEASURE_PERIOD: Duration = Duration::from_secs(10);
/// A node is new for so many measurements. After them, most estimates are off by less than a third.
pub const MEASURED_OFTEN: u64 = 100;
/// A prediction that is off by less is good, however short the round trip is. Schedulers cause such differences.
pub(crate) const ROUND_TRIP_NOISE: Duration = Duration::from_micros(500);
/// Pings to the same node per measurement. With one ping, the error of the estimates is three times as large.
pub const MEASURED_IN_A_ROW: usize = 3;
/// Timeout of a round-trip measurement. No gossip network is that slow.
pub const ROUND_TRIP_WAIT: Duration = Duration::from_secs(1);
