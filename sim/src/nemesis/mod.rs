//! What goes wrong, and when: drawn from the seed before the run begins.
//!
//! Swarm testing (Groce et al., ISSTA 2012): each run has only some kinds of faults, each at a rate of its own, because
//! faults that always come together hide each other. The whole schedule exists before the first step, so it can be
//! printed, and cut down to the faults that matter.
//!
//! Start with [`FaultKind`], then [`NemesisSummary`].

mod affected;
mod describe;
mod trap;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use quorate::world::FaultPoint;
use quorate_testkit::disk::Overwrite;

pub use self::trap::Trap;
use crate::rng::Rng;

/// The longest round trip between servers that count as connected (R9).
pub const ROUND_TRIP: Duration = Duration::from_millis(300);

/// A kind of fault, as `--faults` names it. `cargo sim list` prints the comment of each.
///
/// A new kind also needs its `spec`, a line in `affected.rs` and in `describe.rs`, and its effect in
/// `SimCluster::begin` or `SimCluster::set` (`run/cluster.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FaultKind {
    /// A machine loses power; of what was not synced a random half of the sectors and names is kept
    Power,
    /// A machine's syncs stand still for up to 4 s, and then it loses power: what it was about to keep is lost
    Brownout,
    /// A process is killed; its machine keeps what was written, and closes its sockets
    Kill,
    /// A process is told to stop, and is started again
    Restart,
    /// A node's tasks stand still while messages and timers pile up; then all of them go on. Half of the pauses hit the
    /// leader
    Pause,
    /// A tenth of all polls of a node wait for some milliseconds
    Slow,
    /// Messages are lost: the leader or another node alone, halves, ring, bridge, one way, or clients and some nodes
    Partition,
    /// Messages take up to 0.8 s
    Latency,
    /// All connections of a node are reset
    Reset,
    /// The connections of a node, or those with servers, stand still; then they resume one after the other, each with
    /// all that was sent. Half of the holds hit the leader
    Hold,
    /// A site of clients reads its answers a few hundred bytes at a time
    Trickle,
    /// A site of clients stands still, as in a long garbage collection
    Freeze,
    /// Syncs take up to 2 s longer
    Sync,
    /// Syncs do not return
    Stuck,
    /// One sync fails and loses sectors; the next one succeeds
    Fsync,
    /// Calls to the disk fail
    Eio,
    /// Nothing on the disk can grow. In two thirds of the cases overwriting fails too, at the write or at the sync
    Full,
    /// Writes of the checkpoint fail, kept or not
    Checkpoint,
    /// A bit of a synced record turns over
    Rot,
    /// A synced record is where another one was, and not where it should be
    Misdirect,
    /// The wall clock jumps by up to 10 hours
    Clock,
    /// The lead is handed over, to somebody or to whom the leader picks
    Transfer,
    /// A server is removed, its machine is wiped, and a new one joins in its place
    Replace,
    /// A machine is lost for good; a new one joins in its place, and then the lost one is removed
    Destroy,
    /// A node is stopped, and comes back with another address
    Move,
    /// One more server joins
    Grow,
    /// A backup is taken, and restored a while later; now and then as if it were another cluster's
    Restore,
    /// Half of a node's new tasks start up to 0.4 s late, as on busy threads
    Late,
    /// 2 to 40 % of a node's calls to other nodes fail, lose their response, or get it up to 3 s late. A quarter of the
    /// types of calls fail every second time. The node waits only a sixteenth of the usual time for a leader
    Call,
    /// Up to 90 % of all datagrams are lost
    Loss,
    /// A server's data directory is replaced by a copy that is up to 4 s old
    Copy,
    /// A server's whole disk is turned back by up to 4 s, or sometimes to the cluster's bootstrap. Only in the scenario
    /// old-disks, where a server that remembers the lost progress is always reachable
    Rollback,
    /// A client agent leaves for good, and comes back all the same
    Leave,
    /// All nodes lose power at once, and are started again at once. Only in runs with client agents
    Outage,
    /// The next node that passes one of some probes loses power, is killed, is cut off or is paused
    Trap,
    /// A process of the previous release is told to stop, and the current version starts in its place. Only with
    /// mixed-versions, and for real processes
    Upgrade,
    /// Every message on some links takes the same long time. Only with lasting-faults, and in the scenario old-disks
    Delay,
    /// Some links carry only 10 to 200 kB a second. Only with lasting-faults
    Bandwidth,
    /// One fault point of the product often stalls, fails or loses its result, at all nodes
    Point,
    /// A node finds 80 to 99 % of its memory in use, whatever it frees: it drops caches, evicts clients, and refuses
    /// writes as a leader
    Memory,
    /// The operator adds a host late, with a join token. Only in the scenario managed
    Join,
    /// The operator revokes a server or a client agent, which keeps running, boots again, or has left before and boots
    /// again. The host keeps its disk, and a token with all permissions. At least two servers stay. Only in the
    /// scenario managed
    Revoke,
    /// The operator replaces the gossip key, the CA, the tokens of the hosts, the administrator's token, or all of
    /// them, in half of the cases as compromised. Only in the scenario managed
    Rotate,
}

/// Whom a kind of fault strikes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    Node,
    Server,
    ClientAgent,
    Site,
    Everyone,
}

/// What a kind draws from.
struct Spec {
    target: Target,
    /// Its longest duration in milliseconds; 1 for what is over at once. Elections take 1 to 2 s: both shorter and longer.
    longest: u64,
    /// The least and the largest size: milliseconds, thousandths, or a choice.
    sizes: (i64, i64),
}

impl FaultKind {
    /// Whether it has a duration, however short.
    pub fn lasts(self) -> bool {
        self.spec().longest > 1
    }

    fn spec(self) -> Spec {
        use Target::{ClientAgent, Everyone, Node, Server, Site};
        let spec = |target, longest, sizes| Spec { target, longest, sizes };
        const HOURS: i64 = 10 * 3_600_000;
        match self {
            FaultKind::Power | FaultKind::Kill | FaultKind::Restart | FaultKind::Move | FaultKind::Upgrade => {
                spec(Node, 4_000, (0, 0))
            }
            FaultKind::Copy | FaultKind::Rollback => spec(Server, 4_000, (0, 0)),
            // It must be away for long enough that the others hear of it.
            FaultKind::Leave => spec(ClientAgent, 12_000, (0, 0)),
            FaultKind::Outage => spec(Everyone, 4_000, (0, 0)),
            // The size is a set of bits. See `Fault::is_for_leader`, `Fault::is_among_servers` and `Fault::apart`.
            FaultKind::Pause => spec(Node, 8_000, (0, 1)),
            FaultKind::Hold => spec(Node, 8_000, (0, 15)),
            FaultKind::Stuck => spec(Node, 8_000, (0, 0)),
            // See `Fault::overwrite`.
            FaultKind::Full => spec(Node, 8_000, (0, 2)),
            FaultKind::Slow => spec(Node, 8_000, (2, 40)),
            FaultKind::Late => spec(Node, 8_000, (10, 400)),
            // Of a thousand calls, so many fail.
            FaultKind::Call => spec(Node, 12_000, (20, 400)),
            // The percentage that is in use.
            FaultKind::Memory => spec(Node, 8_000, (80, 99)),
            FaultKind::Sync => spec(Node, 8_000, (20, 2_000)),
            FaultKind::Reset | FaultKind::Fsync => spec(Node, 1, (0, 0)),
            FaultKind::Eio => spec(Node, 1_000, (5, 500)),
            FaultKind::Checkpoint => spec(Server, 8_000, (100, 900)),
            FaultKind::Clock => spec(Node, 8_000, (-HOURS, HOURS)),
            // How long the machine is away.
            FaultKind::Brownout => spec(Node, 4_000, (10, 2_000)),
            FaultKind::Replace | FaultKind::Destroy | FaultKind::Rot | FaultKind::Misdirect => {
                spec(Server, 1, (10, 3_000))
            }
            FaultKind::Trap => spec(Node, 1, (0, 0)),
            // To this server, or to anyone.
            FaultKind::Transfer => spec(Server, 1, (0, 1)),
            FaultKind::Grow => spec(Everyone, 1, (0, 0)),
            // See `Fault::revoked` and `Fault::rotated`.
            FaultKind::Join | FaultKind::Revoke | FaultKind::Rotate => spec(Node, 1, (0, 0)),
            // How old the backup is.
            FaultKind::Restore => spec(Everyone, 1, (0, 4_000)),
            // The longest outlast an election and a lease after it.
            FaultKind::Partition => spec(Everyone, 12_000, (0, 0)),
            FaultKind::Latency => spec(Everyone, 8_000, (50, 800)),
            FaultKind::Loss => spec(Everyone, 8_000, (50, 900)),
            // Milliseconds, and kilobytes a second.
            FaultKind::Delay => spec(Everyone, 8_000, (50, 2_000)),
            FaultKind::Bandwidth => spec(Everyone, 8_000, (10, 200)),
            // See `Fault::at_point`.
            FaultKind::Point => spec(Everyone, 20_000, (0, 0)),
            FaultKind::Trickle => spec(Site, 8_000, (1, 30)),
            FaultKind::Freeze => spec(Site, 8_000, (0, 0)),
        }
    }

    /// Whether the operator must do it, or begin it.
    pub fn is_errand(self) -> bool {
        use FaultKind::{Copy, Destroy, Grow, Misdirect, Replace, Restore, Rollback, Rot, Transfer};
        matches!(self, Transfer | Replace | Destroy | Rot | Misdirect | Grow | Restore | Copy | Rollback)
            || matches!(self, FaultKind::Join | FaultKind::Revoke | FaultKind::Rotate)
    }

    fn possible(self, size: &HostCounts) -> bool {
        match self {
            FaultKind::Transfer => size.servers > 1,
            // Someone must be left who knows everything.
            FaultKind::Replace
            | FaultKind::Destroy
            | FaultKind::Rot
            | FaultKind::Misdirect
            | FaultKind::Copy
            | FaultKind::Rollback => size.initial_servers > 2,
            // The scene knows which points its nodes can pass.
            FaultKind::Point => false,
            // Only the scenario `managed` has join tokens, and it plans these itself.
            FaultKind::Join | FaultKind::Revoke | FaultKind::Rotate => false,
            FaultKind::Move => size.initial_servers > 1,
            FaultKind::Grow => size.servers > size.initial_servers,
            FaultKind::Leave | FaultKind::Outage => size.nodes > size.servers,
            _ => true,
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A host, counted from 0 among its like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultTarget {
    /// `n1`
    Node(usize),
    /// `s1`
    Site(usize),
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultTarget::Node(node_index) => write!(f, "n{}", node_index + 1),
            FaultTarget::Site(node_index) => write!(f, "s{}", node_index + 1),
        }
    }
}

/// One thing that goes wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What.
    pub kind: FaultKind,
    /// The place of the node or the site that it strikes.
    pub node_index: usize,
    /// How bad it is. `describe.rs` shows what the number means for each kind.
    pub size: i64,
    /// The links that it strikes, each in one direction. Of a partition, none: whoever leads when it begins is alone.
    pub cuts: Vec<(FaultTarget, FaultTarget)>,
    /// Only of [`FaultKind::Trap`].
    pub trap: Option<Trap>,
}

impl Fault {
    /// A fault without a size, at a node or a site.
    pub fn of(kind: FaultKind, node_index: usize) -> Self {
        Fault { kind, node_index, size: 0, cuts: Vec::new(), trap: None }
    }

    /// A partition that isolates whichever server leads when it begins.
    pub fn leader_alone() -> Self {
        Fault::of(FaultKind::Partition, 0)
    }

    /// A partition that isolates one node from the others. `nodes` is the number of all nodes.
    pub fn alone(node_index: usize, nodes: usize) -> Self {
        Fault { cuts: alone(node_index, nodes), ..Fault::leader_alone() }
    }

    /// A partition between the given nodes and all others.
    pub fn cut_off(node_indexes: &[usize], nodes: usize) -> Self {
        let cuts = pairs(nodes, &|a, b| node_indexes.contains(&a) != node_indexes.contains(&b));
        Fault { cuts, ..Fault::leader_alone() }
    }

    /// So many nodes form pairs, and the link within each pair breaks. All other links work.
    pub fn broken_links(nodes: usize) -> Self {
        Fault { cuts: pairs(nodes, &|a, b| a / 2 == b / 2), ..Fault::leader_alone() }
    }

    /// A fault of each link from one node to another for which `struck(from, to)` is true.
    pub fn of_links(kind: FaultKind, size: i64, nodes: usize, struck: &dyn Fn(usize, usize) -> bool) -> Self {
        Fault { kind, node_index: 0, size, cuts: pairs(nodes, struck), trap: None }
    }

    /// A fault at `per_mille` of a thousand passes of `point`, at most 999. `size` holds the point in its thousands,
    /// and the rate in the rest.
    pub fn at_point(point: FaultPoint, per_mille: u64) -> Self {
        Fault { size: point as i64 * 1_000 + per_mille.min(999).cast_signed(), ..Fault::of(FaultKind::Point, 0) }
    }

    /// The arguments of [`Fault::at_point`].
    pub fn point(&self) -> (FaultPoint, u64) {
        let size = self.size.unsigned_abs();
        (FaultPoint::ALL[(size / 1_000) as usize], size % 1_000)
    }

    /// This server's syncs take so long.
    pub fn slow_sync(node_index: usize, time: Duration) -> Self {
        Fault { kind: FaultKind::Sync, node_index, size: time.as_millis() as i64, cuts: Vec::new(), trap: None }
    }

    /// Whether it strikes whoever leads when it begins, if anybody is known to.
    pub fn is_for_leader(&self) -> bool {
        matches!(self.kind, FaultKind::Pause | FaultKind::Hold) && self.size & 1 == 1
    }

    /// Makes a hold strike the leader (bit 0 of `size`) and spare clients (bit 1). Its connections resume 20 ms apart
    /// (bits 2 and 3), in this `order` (the higher bits).
    pub fn hold_leader(&mut self, order: u64) {
        self.size = 0b0111 | order.cast_signed() << 4;
    }

    /// Whether it is a hold of only the connections with servers: bit 1 of `size`.
    pub fn is_among_servers(&self) -> bool {
        self.kind == FaultKind::Hold && self.size & 2 == 2
    }

    /// What a full disk does with blocks that a file has already.
    pub fn overwrite(&self) -> Overwrite {
        match self.size {
            1 => Overwrite::FailsAtWrite,
            2 => Overwrite::FailsAtSync,
            _ => Overwrite::InPlace,
        }
    }

    /// The interval at which held connections resume: 0, 20, 40 or 60 ms, by bits 2 and 3 of `size`.
    pub fn apart(&self) -> Duration {
        Duration::from_millis(20 * (self.size.unsigned_abs() / 4 % 4))
    }

    /// The order in which held connections resume: `size` without its low four bits. 0 keeps their order. Any other
    /// number seeds a shuffle in which the connections that the server opened, which bring responses to it, go before
    /// those on which others tell it news.
    pub fn order(&self) -> u64 {
        self.size.unsigned_abs() >> 4
    }

    /// What the host of a revocation does. Every `size` is valid.
    pub fn revoked(&self) -> RevokedBehavior {
        [RevokedBehavior::KeepsRunning, RevokedBehavior::BootsAgain, RevokedBehavior::HasLeft][self.size as usize % 3]
    }

    /// The secrets that a rotation replaces, and whether they are compromised. Every `size` is valid.
    pub fn rotated(&self) -> (&'static [&'static str], bool) {
        const ALL: &[&str] = &["gossip", "ca", "hosts", "mesh", "admin"];
        ([&ALL[..1], &ALL[1..2], &ALL[2..3], &ALL[4..], ALL, ALL, ALL][self.size as usize % 7], self.size % 2 == 1)
    }

    /// A size that is a time.
    pub fn time(&self) -> Duration {
        Duration::from_millis(self.size.unsigned_abs())
    }
}

/// What a revoked host does. It keeps its disk in each case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevokedBehavior {
    /// Nobody stops it.
    KeepsRunning,
    /// It is killed after the revocation, and starts again.
    BootsAgain,
    /// It leaves before the revocation, and starts again after it.
    HasLeft,
}

/// A fault with its time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedFault {
    /// When it begins.
    pub at: Duration,
    /// When it is set right again: a node that is down is started.
    pub until: Duration,
    /// What.
    pub fault: Fault,
}

/// How many hosts there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostCounts {
    /// Servers that bootstrap the cluster.
    pub initial_servers: usize,
    /// All servers: the others are no part of the cluster until they join.
    pub servers: usize,
    /// All nodes: servers, and then client agents.
    pub nodes: usize,
    /// The clients' sites.
    pub sites: usize,
}

/// What the seed drew, for people.
#[derive(Debug, Clone, Default)]
pub struct NemesisSummary {
    /// The mean time from the end of a fault to the next of its kind. Kinds that are not here do not happen.
    pub every: BTreeMap<FaultKind, Duration>,
    /// The faults, by time.
    pub plan: Vec<PlannedFault>,
}

impl NemesisSummary {
    /// Draws the faults of a run that lasts `span`, from the kinds that are allowed. With a `focus` there are few of them,
    /// most of which happen, and often.
    pub fn new(seed: u64, size: &HostCounts, span: Duration, allowed: &BTreeSet<FaultKind>, focus: bool) -> Self {
        // `odds` is the chance in a thousand that a kind occurs, and `rarest` its longest mean interval in
        // milliseconds.
        let (odds, rarest) = if focus { (700, 8_000) } else { (450, 20_000) };
        let mut every = BTreeMap::new();
        let mut plan = Vec::new();
        for &kind in FaultKind::value_variants() {
            // Every kind draws for itself, allowed or not: so `--faults` takes some away and leaves the others as they were.
            let mut rng = Rng::named(seed, &format!("nemesis/{kind}"));
            // A trap does nothing unless a node passes its probe, so most runs set a few.
            let (odds, rarest) =
                if kind == FaultKind::Trap { (750, span.as_millis() as u64 / 4 + 2_000) } else { (odds, rarest) };
            let (drawn, pace) = (rng.chance(odds), Duration::from_millis(rng.between(2_000, rarest)));
            let wanted = (drawn || allowed.len() == 1) && allowed.contains(&kind);
            if !wanted || !kind.possible(size) {
                continue;
            }
            every.insert(kind, pace);
            let mut at = Duration::from_millis(500);
            loop {
                at += Duration::from_millis(rng.between(100, 2 * pace.as_millis() as u64));
                if at >= span {
                    break;
                }
                // The square of an even draw: many short ones, some long.
                let draw = rng.between(1, 1000);
                let lasts = Duration::from_millis(kind.spec().longest * draw * draw / 1_000_000);
                let until = (at + lasts).min(span);
                plan.push(PlannedFault { at, until, fault: draw_fault(kind, size, &mut rng) });
                // One at a time of each kind: the end of one must not end another.
                at = until;
                if kind == FaultKind::Trap && rng.chance(250) {
                    break;
                }
                let grown = plan.iter().filter(|planned| planned.fault.kind == FaultKind::Grow).count();
                if kind == FaultKind::Grow && size.initial_servers + grown == size.servers {
                    break;
                }
            }
        }
        plan.sort_by_key(|planned| planned.at);
        NemesisSummary { every, plan }
    }

    /// Nothing begins when the storm is over, and everything ends with it.
    pub fn end_by(&mut self, span: Duration) {
        self.plan.retain(|planned| planned.at < span);
        self.plan.iter_mut().for_each(|planned| planned.until = planned.until.min(span));
        self.plan.sort_by_key(|planned| planned.at);
    }

    /// Only the faults at these places of the plan happen.
    pub fn keep(&mut self, positions: &BTreeSet<usize>) {
        let mut position = 0..;
        self.plan.retain(|_| position.next().is_some_and(|position| positions.contains(&position)));
    }
}

impl fmt::Display for NemesisSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts: BTreeMap<FaultKind, usize> = BTreeMap::new();
        self.plan.iter().for_each(|planned| *counts.entry(planned.fault.kind).or_default() += 1);
        let kinds: Vec<String> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        if kinds.is_empty() { f.write_str("none") } else { f.write_str(&kinds.join(", ")) }
    }
}

fn draw_fault(kind: FaultKind, size: &HostCounts, rng: &mut Rng) -> Fault {
    let Spec { target, sizes: (min, max), .. } = kind.spec();
    let among = match target {
        Target::Node => 0..size.nodes,
        Target::Server | Target::Everyone => 0..size.servers,
        Target::ClientAgent => size.servers..size.nodes,
        Target::Site => 0..size.sites,
    };
    let node_index = among.start + rng.below(among.len() as u64) as usize;
    let drawn = min + rng.below((max - min + 1) as u64) as i64;
    let cuts = if kind == FaultKind::Partition { partition(size, rng) } else { Vec::new() };
    Fault { kind, node_index, size: drawn, cuts, trap: (kind == FaultKind::Trap).then(|| Trap::draw(rng)) }
}

/// The directed links between different nodes for which `cut(from, to)` is true.
fn pairs(nodes: usize, cut: &dyn Fn(usize, usize) -> bool) -> Vec<(FaultTarget, FaultTarget)> {
    let all = (0..nodes).flat_map(|a| (0..nodes).map(move |b| (a, b)));
    all.filter(|(a, b)| a != b && cut(*a, *b)).map(|(a, b)| (FaultTarget::Node(a), FaultTarget::Node(b))).collect()
}

fn alone(node: usize, nodes: usize) -> Vec<(FaultTarget, FaultTarget)> {
    pairs(nodes, &|a, b| (a == node) != (b == node))
}

/// Who no longer reaches whom (Jepsen's shapes, and clients that reach only some nodes).
fn partition(size: &HostCounts, rng: &mut Rng) -> Vec<(FaultTarget, FaultTarget)> {
    let nodes = size.nodes;
    let node = rng.below(nodes as u64) as usize;
    let pairs = |cut: &dyn Fn(usize, usize) -> bool| pairs(nodes, cut);
    match if nodes > 1 { rng.below(10) } else { 9 } {
        0 => alone(node, nodes),
        // Two random sides.
        1 => {
            let sides: Vec<bool> = (0..nodes).map(|_| rng.chance(500)).collect();
            pairs(&|a, b| sides[a] != sides[b])
        }
        // A ring: each node reaches only its two neighbours.
        2 => pairs(&|a, b| (a + 1) % nodes != b && (b + 1) % nodes != a),
        // A bridge: two sides, and one node that reaches both.
        3 => pairs(&|a, b| a != node && b != node && (a < node) != (b < node)),
        // One node cannot receive, or cannot send.
        4 => {
            let deaf = rng.chance(500);
            pairs(&|a, b| if deaf { b == node } else { a == node })
        }
        // No links yet: `Nemesis::due` isolates whoever leads when the partition begins.
        5..=7 => Vec::new(),
        // One server loses the other servers. Its client agents still reach it.
        8 if size.servers > 1 => alone(node % size.servers, size.servers),
        _ => {
            // A site of clients loses some nodes, in one direction or in both.
            let site = FaultTarget::Site(rng.below(size.sites as u64) as usize);
            let (there, back) = *rng.pick(&[(true, true), (true, false), (false, true)]);
            let cut: Vec<FaultTarget> =
                (0..nodes).filter(|node_index| *node_index == node || rng.chance(400)).map(FaultTarget::Node).collect();
            let out = cut.iter().filter(|_| there).map(|node| (site, *node));
            out.chain(cut.iter().filter(|_| back).map(|node| (*node, site))).collect()
        }
    }
}

/// The plan while it is carried out.
pub struct Nemesis {
    plan: std::vec::IntoIter<PlannedFault>,
    next: Option<PlannedFault>,
    running: Vec<(Duration, Fault)>,
}

/// What to do now.
#[derive(Debug, Clone)]
pub enum NemesisStep {
    /// It goes wrong, until then.
    Begin(Fault, Duration),
    /// It is set right.
    End(Fault),
}

impl Nemesis {
    /// Carries out a plan.
    pub fn new(plan: Vec<PlannedFault>) -> Self {
        let mut plan = plan.into_iter();
        Nemesis { next: plan.next(), plan, running: Vec::new() }
    }

    /// A fault that was not planned has begun, and ends at this time.
    pub fn end_at(&mut self, until: Duration, fault: Fault) {
        self.running.push((until, fault));
    }

    /// The faults that begin or end by `now`, in a cluster of so many `nodes`. `leader` finds the last known leader. It
    /// is a closure because that takes time, and is seldom needed.
    pub fn due(&mut self, now: Duration, nodes: usize, leader: impl Fn() -> Option<usize>) -> Vec<NemesisStep> {
        let mut steps = Vec::new();
        while let Some(PlannedFault { at: _, until, mut fault }) = self.next.take_if(|planned| planned.at <= now) {
            if fault.kind == FaultKind::Partition && fault.cuts.is_empty() {
                fault.cuts = leader().map(|leader| alone(leader, nodes)).unwrap_or_default();
            }
            if fault.is_for_leader() {
                fault.node_index = leader().unwrap_or(fault.node_index);
            }
            steps.push(NemesisStep::Begin(fault.clone(), until));
            self.running.push((until, fault));
            self.next = self.plan.next();
        }
        let (over, running) = std::mem::take(&mut self.running).into_iter().partition(|(until, _)| *until <= now);
        self.running = running;
        let over: Vec<(Duration, Fault)> = over;
        steps.extend(over.into_iter().map(|(_, fault)| NemesisStep::End(fault)));
        steps
    }
}
