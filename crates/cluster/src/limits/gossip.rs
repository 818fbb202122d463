//! The limits of gossip and of network coordinates, with their reasons.

use super::*;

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
pub(crate) const TCP_PROBES: usize = 128;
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
/// User-facing: Smallest capacity of a node's member list, however little memory the node has.
pub const GOSSIP_MEMBERS: usize = 20_000;
/// User-facing: The member list can hold one member for this much of the node's memory.
pub(crate) const MEMORY_PER_MEMBER: u64 = 12 * KIB as u64;
/// User-facing: Largest capacity of the member list, because a full exchange must fit into one RPC frame.
pub(crate) const MAX_MEMBERS: usize = 80_000;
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
/// How long the leader collects coordinates before it writes them.
pub const COORDINATES_PERIOD: Duration = Duration::from_secs(3);
/// Coordinates in one log entry. So the leader can write more than `COORDINATES_PER_SECOND` in a second.
pub const COORDINATES_AT_ONCE: usize = 256;
/// Coordinates that wait to be written. Further ones are dropped, and their agents send them again later.
pub const COORDINATES_WAITING: usize = 20_000;
