//! The steps of Consul's recipe for a semaphore, in any order and for any session.

use serde_json::{Value, json};

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::model::SEMAPHORE_FLAGS;

const PREFIX: &str = "gen-/s/";
const LIST: &str = "gen-/s/.lock";

impl RandomDraw<'_> {
    /// Locks or releases the key of a contender, or writes the list of holders.
    pub fn write_semaphore(&mut self) {
        let session = self.id("session");
        let contender_key = format!("{PREFIX}{session}");
        self.request.body = "".into();
        match self.below(10) {
            0..4 => self.name(&[&contender_key]).with("acquire", session),
            4 => self.name(&[&contender_key]).with("release", session),
            _ => self.write_holders(),
        };
        let flags = if self.chance(90) { SEMAPHORE_FLAGS } else { 0 };
        self.with("flags", flags);
    }

    fn write_holders(&mut self) -> &mut Self {
        let holders = Value::from_iter((0..self.below(4)).map(|_| (self.id("session"), true)));
        let limit = self.pick(&[None, Some(1), Some(2), Some(2), Some(3)]);
        self.request.body = json!({"Limit": limit, "Holders": holders}).to_string().into();
        let index = self.index(LIST).to_string();
        self.name(&[LIST]).maybe(75, "cas", &[&index])
    }

    /// Deletes the list, the key of a contender, or all of them.
    pub fn delete_from_semaphore(&mut self) {
        let contender_key = format!("{PREFIX}{}", self.id("session"));
        if self.name(&[LIST, &contender_key, &contender_key, PREFIX]).request.name == PREFIX {
            self.with("recurse", "");
        }
    }

    /// Its response has the index for the next check-and-set.
    pub fn read_semaphore(&mut self) {
        self.name(&[PREFIX]).with("recurse", "");
    }
}
