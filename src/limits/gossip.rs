//! Limits of gossip.

use std::time::Duration;

use super::{KIB, LOCK_TTL, MIB};

/// The port for gossip. Consul uses the same.
pub const GOSSIP_PORT: u16 = 8301;
/// How long a failed node is remembered, so that it can return. Consul's default (`reconnect_timeout`).
pub const RECONNECT: Duration = Duration::from_secs(72 * 60 * 60);
/// How long resolving the name of a node to join may take.
pub const RESOLVE_WAIT: Duration = Duration::from_secs(2);
/// How often a node probes another one. The other times of this section depend on this one.
pub const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// How long a node waits for the answer before other nodes probe for it. Far above a round trip in a datacenter.
pub const ALIVE_ANSWER: Duration = Duration::from_millis(400);
/// How long a suspected node has to answer before it counts as failed, among up to ten nodes. So a machine must not
/// pause for longer.
pub const SUSPICION: Duration = Duration::from_secs(4);
/// The same in probe intervals: the default of `gossip_lan.suspicion_mult`.
pub(crate) const SUSPICION_MULT: u32 = (SUSPICION.as_millis() / PROBE_PERIOD.as_millis()) as u32;
/// Largest `gossip_lan.suspicion_mult`: hours of suspicion.
pub(crate) const SUSPICION_MULT_MAX: u32 = 10_000;
/// Shortest interval in `gossip_lan`. Timers are not finer.
pub(crate) const GOSSIP_TIME_MIN: Duration = Duration::from_millis(1);
/// To how many members a node sends news at a time. Consul's default (`gossip_lan.gossip_nodes`).
pub(crate) const GOSSIP_FANOUT: u32 = 3;
/// Largest `gossip_lan.gossip_nodes`.
pub(crate) const GOSSIP_FANOUT_MAX: u32 = 1_000;
/// How often a node sends each piece of news. Enough for thousands of nodes to receive it almost certainly.
pub(crate) const GOSSIP_TRANSMISSIONS: u8 = 15;
/// Largest `gossip_lan.retransmit_mult`. foca counts transmissions in a byte, also among [`GOSSIP_MEMBERS`].
pub(crate) const RETRANSMIT_MULT_MAX: u32 = 50;
/// Least time that a probe over TCP gets, with its handshakes.
pub(crate) const TCP_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Probes over TCP that a node makes at once. A rack that loses its power takes one round.
pub(crate) const TCP_PROBES: usize = 128;
/// How long a member has to answer when its id appears at another address. Below [`EXCHANGE_WAIT`], which includes it.
pub(crate) const ID_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between log lines about two hosts with one id.
pub(crate) const CONFLICT_LOG_PAUSE: Duration = Duration::from_secs(30);
/// Longest time between two attempts of a node without a server to reach members that it remembers.
pub(crate) const SEARCH_PERIOD: Duration = Duration::from_secs(3);
/// The most recent servers, which each of these attempts includes. Few clusters have more voters.
pub(crate) const SEARCHED_SERVERS: usize = 5;
/// Records of members that have failed or left, also of removed ones. The oldest is dropped first.
pub(crate) const GOSSIP_DEPARTURES: usize = 2 * GOSSIP_MEMBERS;
/// How often a node sends news, while it has any.
pub const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// How often a node contacts failed nodes, in case only the network had failed.
pub const CALL_BACK: Duration = Duration::from_secs(10);
/// Longest time between two full exchanges of a node's knowledge with another node. The shortest is half of it.
pub const EXCHANGE_PERIOD: Duration = Duration::from_secs(30);
/// The same for the first exchange after the start. It doubles until it is [`EXCHANGE_PERIOD`].
pub const FIRST_EXCHANGE: Duration = Duration::from_secs(3);
/// How long a full exchange may take.
pub const EXCHANGE_WAIT: Duration = Duration::from_secs(5);
/// How many times a leaving node sends the news that it leaves.
pub const LEAVE_REPEATS: usize = 3;
/// Largest datagram of gossip. It fits into one packet in nearly every network.
pub const GOSSIP_DATAGRAM: usize = 1400;
/// Nodes that a node can know. Consul's largest clusters have some thousands in each datacenter.
pub const GOSSIP_MEMBERS: usize = 20_000;
/// Longest name, datacenter or version of a node, in bytes. Three of them fit into a datagram.
pub const CARD_TEXT: usize = 255;
/// Nodes that a node joins at once, and addresses that it stores for its next start.
pub const JOINED_AT_ONCE: usize = 32;
/// Pause between a change of the members and storing their addresses.
pub const KNOWN_PAUSE: Duration = Duration::from_secs(5);
/// Keys of a datacenter at a time. Usually one, or two while it is replaced. Every datagram is tried with all of them.
pub const KEYS: usize = 8;
/// Members that are told about a changed key at once.
pub const KEYS_TOLD_AT_ONCE: usize = 64;
/// Keys that a node remembers. It keeps a mark of removed ones, so that no other node can bring them back.
pub const KEY_MARKS: usize = 256;
/// How often a node measures a distance after [`MEASURED_OFTEN`] measurements. Before, it uses [`PROBE_PERIOD`].
pub const MEASURE_PERIOD: Duration = Duration::from_secs(10);
/// After this many measurements, most estimates are within a third of the truth.
pub const MEASURED_OFTEN: u64 = 100;
/// How often a node asks the same node in a row. With one answer, the error of the estimates is three times as large.
pub const MEASURED_IN_A_ROW: usize = 3;
/// How long an answer may take. No gossip network has such round trips.
pub const ROUND_TRIP_WAIT: Duration = Duration::from_secs(1);
/// Largest relative error of its estimates that a node reports. Consul's number.
pub const WORST_ESTIMATE: f64 = 1.5;
/// Smallest height of a coordinate. Consul's number.
pub const LEAST_HEIGHT: Duration = Duration::from_micros(10);
/// Largest number in a coordinate. No round trip on Earth takes nearly as long.
pub const FARTHEST: Duration = Duration::from_secs(3600);
/// A coordinate that has moved by less need not be sent again. Round trips within a rack take this long.
pub const LEAST_MOVE: Duration = Duration::from_micros(100);
/// How often an agent sends its coordinate if it has moved. Less often in large clusters, because of [`PLACES_TOLD`].
/// Consul's numbers.
pub const TELL_PLACE: Duration = Duration::from_secs(15);
/// Coordinates that all agents together send in a second.
pub const PLACES_TOLD: u64 = 64;
/// How often an agent sends a coordinate that has not moved. An earlier one may be lost, because the leader has failed.
pub const TELL_PLACE_ANYWAY: Duration = Duration::from_secs(5 * 60);
/// How long the leader collects coordinates before it writes them.
pub const PLACES_PERIOD: Duration = Duration::from_secs(3);
/// Coordinates in one entry. So the leader can write more than [`PLACES_TOLD`] in a second.
pub const PLACES_AT_ONCE: usize = 256;
/// Coordinates that wait to be written. Further ones are dropped, and their agents send them again later.
pub const PLACES_WAITING: usize = 20_000;
/// Remote commands that an agent runs at the same time.
pub const EXECS: usize = 16;
/// Most bytes of output of a remote command. The output goes through the log of the cluster.
pub const EXEC_OUTPUT: usize = 4 * MIB;
/// Bytes of output in one key.
pub const EXEC_CHUNK: usize = 64 * KIB;
/// How long an agent collects output before it sends it. Consul's number.
pub const EXEC_MOMENT: Duration = Duration::from_millis(500);
/// Shortest heartbeat of a silent remote command.
pub const EXEC_HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// Longest heartbeat of a silent remote command. With each one the agent notices whether anybody still waits.
pub const EXEC_HEARTBEAT_MAX: Duration = Duration::from_secs(10);
/// How long an agent tries to send the output of a remote command. The session of the waiting client lasts as long.
pub const EXEC_PATIENCE: Duration = LOCK_TTL;
/// User events that an agent remembers. Consul's number.
pub const EVENTS: usize = 256;
/// Largest user event with all its fields, in bytes. Two fit into a datagram.
pub const EVENT_BYTES: usize = 512;
/// How far one event can advance the clock of events.
pub const EVENT_JUMP: u64 = 1 << 20;
