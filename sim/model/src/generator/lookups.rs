//! Reads of the catalog that meet in caches, views and shared queries.
//!
//! Two independent draws are hardly ever equal. So clients repeat a few popular lookups, and also send them with one other
//! parameter or token. A cache whose key lacks this part gives one of them the wrong response.

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::request::Request;

/// Each can be added to a lookup, or removed from it, without regard to the others.
const SELECTING: [&str; 5] = ["passing", "tag", "filter", "node-meta", "connect"];
/// How often the popular lookup of a route is replaced, in percent of its uses.
const TURNOVER: u64 = 2;

impl RandomDraw<'_> {
    /// Replaces the lookup that was drawn with the popular one of its route, or with a neighbor of that.
    pub fn follow_popular_lookup(&mut self) {
        let key = (self.request.route, self.request.has("cached"));
        if self.chance(TURNOVER) {
            self.memory.popular.remove(&key);
        }
        let popular = self.memory.popular.entry(key).or_insert_with(|| self.request.clone()).clone();
        let drawn = std::mem::replace(&mut self.request, popular);
        match self.below(10) {
            0..3 => self.adopt_parameter(&drawn),
            3..5 => self.request.token = drawn.token,
            _ => {}
        }
    }

    fn adopt_parameter(&mut self, other: &Request) {
        let differing = Vec::from_iter(SELECTING.into_iter().filter(|name| other.get(name) != self.request.get(name)));
        if !differing.is_empty() {
            let name = self.pick(&differing);
            self.request.query.retain(|(key, _)| *key != name);
            self.request.query.extend(other.get(name).map(|value| (name, value.into())));
        }
    }
}
