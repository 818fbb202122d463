//! Draws the bodies for an agent's API. Checks of the node and its maintenance would disturb other clients.

use serde_json::{Value, json};

use super::draw::RandomDraw;
use crate::choose::Choose;

pub const NAMES: &[&str] = &["own-web", "own-db"];
/// A service without an id has its name.
pub const IDS: &[&str] = &["own-1", "own-1", "own-2", "own-web"];
/// Only requests that create nothing use another spelling.
pub const SPELLED_IDS: &[&str] = &["own-1", "own-1", "own-2", "own-web", "OWN-1"];
pub const CHECK_IDS: &[&str] = &["own-c1", "own-c2", "service:own-1", "service:own-1:2", "OWN-c1"];
pub const NOTES: &[&str] = &["a", "b"];

impl RandomDraw<'_> {
    pub fn own_service(&self) -> Value {
        let (id, tags) = (self.pick(IDS), self.subset(30, &["blue", "green"]));
        let mut checks = Vec::from_iter((0..self.below(3)).map(|_| self.own_check()));
        for (check, named) in checks.iter_mut().zip(CHECK_IDS).filter(|_| self.chance(50)) {
            check["CheckID"] = (*named).into();
        }
        let (id, name) = if id == NAMES[0] { ("", id) } else { (id, self.pick(NAMES)) };
        let meta = Value::from_iter(self.chance(30).then(|| ("version", self.pick(NOTES))));
        json!({"ID": id, "Name": name, "Tags": tags, "Port": self.pick(&[0, 80, 65_535]), "Meta": meta, "Checks": checks})
    }

    pub fn own_check(&self) -> Value {
        let status = self.pick(&["", "passing", "warning", "critical"]);
        json!({"Name": "own-check", "TTL": "24h", "Status": status, "Notes": self.pick(&["", "a"])})
    }
}
