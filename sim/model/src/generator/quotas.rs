//! Sets, changes and deletes the quotas of prefixes that all other requests use.

use super::draw::RandomDraw;
use crate::choose::Choose;

/// They nest, and some are the beginning of a neighbour's name.
const KEY_PREFIXES: &[&str] = &["gen-/", "gen-/a", "gen-/a", "gen-/a/", "gen-/a/", "gen-/b/", "gen-/f/", "gen-/s/"];
const SUBTREES: &[&str] = &["/gen-", "/gen-/a", "/gen-/a", "/gen-/a/x"];
/// From less than one row to more than any run stores.
const LIMITS: &[u64] = &[1, 1, 1, 300, 600, 1_500, 5_000, 1 << 30];

impl RandomDraw<'_> {
    pub fn set_quota(&mut self) {
        let limit = self.pick(LIMITS);
        self.name_quota(30).with("bytes", limit);
    }

    /// Most deletions meet a quota, so that few prefixes are full at a time, and most writes of a run succeed.
    pub fn delete_quota(&mut self) {
        self.name_quota(90);
    }

    /// In `known_percent` of the cases, it names a quota that is set.
    fn name_quota(&mut self, known_percent: u64) -> &mut Self {
        let known = Vec::from_iter(&self.memory.quotas);
        if !known.is_empty() && self.chance(known_percent) {
            let scope = self.pick(&known).clone();
            return self.with("space", scope.space).with("prefix", scope.prefix);
        }
        let space = self.pick(&["consul", "consul", "etcd", "zookeeper"]);
        // A few have the form of another key space.
        let prefix = self.pick(if (space == "zookeeper") != self.chance(5) { SUBTREES } else { KEY_PREFIXES });
        self.with("space", space).with("prefix", prefix)
    }

    pub fn read_quotas(&mut self) {
        let space = self.pick(&["consul", "consul", "etcd", "zookeeper"]);
        let prefix = if space == "zookeeper" { "/gen-" } else { self.pick(&["gen-", "gen-", "gen-/a"]) };
        self.as_manager().with("space", space).with("prefix", prefix).freshness();
    }

    pub fn read_usage(&mut self) {
        let prefix = self.pick(&["gen-", "gen-/", "gen-/a/"]);
        self.as_manager().with("space", "etcd").with("prefix", prefix).maybe(50, "limit", &["10"]).freshness();
    }
}
