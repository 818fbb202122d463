//! What the observer saw of the servers: what `check::raft` checks.

use std::fmt;
use std::time::Duration;

/// What has been seen.
#[derive(Debug, Default)]
pub struct Observations {
    /// What the servers said, in the order of time.
    pub views: Vec<NodeView>,
    /// How long it took to come together once nothing went wrong any more.
    pub together_after: Option<Duration>,
    /// The audit that has begun last.
    pub audit: Option<&'static str>,
    /// What did not come to pass in calm.
    pub violation: Option<String>,
}

/// One response of a server to `GET /v1/agent/self`. All metrics must stem from one moment, `term`, `leader` and
/// `state` from one vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeView {
    /// The server's id.
    pub node: String,
    /// How many times it was started before. What was not synced is lost between two, so metrics may fall.
    pub incarnation: u32,
    /// Virtual time, in milliseconds. Views are given in its order.
    pub time: u64,
    /// Its current term.
    pub term: u64,
    /// Id of the server that it takes for the leader of that term.
    pub leader: Option<String>,
    /// How many servers vote, as far as it knows.
    pub voters: u64,
    /// Its role: `Leader`, or another.
    pub state: String,
    /// Index of the newest raft entry that it applied.
    pub applied: u64,
    /// Entries that its state has executed.
    pub entries: u64,
    /// Its state's revision.
    pub revision: u64,
    /// Its state's digest. Comparable while all servers write one state format.
    pub digest: String,
}

impl fmt::Display for NodeView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NodeView { node, incarnation, time, term, leader, voters, state, applied, entries, revision, digest } =
            self;
        let leader = leader.as_deref().unwrap_or("none");
        write!(f, "{time:>8} ms  {node}#{incarnation}  {state} in term {term}, leader {leader}, applied {applied}, ")?;
        write!(f, "{voters} voters, entries {entries}, revision {revision}, digest {digest}")
    }
}
