//! The newest events, for the watches of this server (Z2).
//!
//! They are not stored, and no response of the state depends on them. A history with rows would copy a parent's data
//! for each of its children, and nobody can read nodes as they were. After a restart or a snapshot, clients set their
//! watches again, and the Stats tell what they have missed.

use std::cmp::Ordering::{Greater, Less};

use imbl::Vector;

use super::ZnodeAcl;
use crate::limits::{MAX_ENTRY, RECENT_ZNODE_EVENT_BYTES, ZNODE_EVENT_BYTES, ZNODE_EVENT_GRACE, ZNODE_EVENT_OVERHEAD};
use crate::state::{Key, LogTime};

/// The numbers are those of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ZnodeEventKind {
    Created = 1,
    Deleted = 2,
    Changed = 3,
    Children = 4,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeEvent {
    pub zxid: u64,
    pub kind: ZnodeEventKind,
    pub path: Key,
    /// Who may hear of it.
    pub acl: ZnodeAcl,
}

impl ZnodeEvent {
    /// The memory that it can keep in use.
    pub fn bytes(&self) -> usize {
        ZNODE_EVENT_OVERHEAD + self.path.as_bytes().len() + self.acl.bytes()
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct RecentZnodeEvents {
    /// Each with its time, and with what it counts.
    events: Vector<(ZnodeEvent, LogTime, usize)>,
    /// It has every event after this zxid.
    floor: u64,
    bytes: usize,
    /// What the next event counts beside itself.
    charged: usize,
    /// What the servers can spare for recent events, if they have said it.
    pub memory: Option<u64>,
}

impl RecentZnodeEvents {
    pub fn after_zxid(floor: u64) -> RecentZnodeEvents {
        RecentZnodeEvents { floor, ..RecentZnodeEvents::default() }
    }

    /// The events after a zxid, without the first `skipped`. `None` if some of them are forgotten.
    pub fn after(&self, zxid: u64, skipped: usize) -> Option<impl Iterator<Item = &ZnodeEvent>> {
        let search = || {
            let order = |(event, ..): &(ZnodeEvent, _, _)| if event.zxid <= zxid { Less } else { Greater };
            self.events.binary_search_by(order).unwrap_or_else(|start| start)
        };
        // Most readers are only a few events behind.
        let behind = self.events.iter().rev().take(16).position(|(event, ..)| event.zxid <= zxid);
        let start = behind.map_or_else(search, |behind| self.events.len() - behind) + skipped;
        let newer = (start..).map_while(|position| self.events.get(position)).map(|(event, ..)| event);
        (zxid >= self.floor).then(|| newer.inspect(|_| quorate_base::visits::record()))
    }

    /// Counts a new access list, which events can keep in memory. It counts once, however many events share it.
    pub fn charge(&mut self, acl: &ZnodeAcl) {
        self.charged = (self.charged + acl.bytes()).min(MAX_ENTRY);
    }

    /// Drops the oldest events beyond the limit, and then adds those of one write. So these stay at least until the
    /// next write, however many there are.
    pub fn extend(&mut self, events: impl Iterator<Item = ZnodeEvent>, now: LogTime) {
        let spare = self.memory.map_or(usize::MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let recent = spare.clamp(ZNODE_EVENT_BYTES, RECENT_ZNODE_EVENT_BYTES);
        // Events younger than `ZNODE_EVENT_GRACE` have the larger limit, `recent`.
        while let Some((oldest, time, bytes)) = self.events.front()
            && self.bytes > if *time + ZNODE_EVENT_GRACE > now { recent } else { ZNODE_EVENT_BYTES }
        {
            (self.floor, self.bytes) = (oldest.zxid, self.bytes - bytes);
            self.events.pop_front();
        }
        for event in events {
            // An access list is shared by many events, so it counts only once, through `charge`.
            let bytes = event.bytes() - event.acl.bytes() + std::mem::take(&mut self.charged);
            self.bytes += bytes;
            self.events.push_back((event, now, bytes));
        }
    }
}
