//! Requests for `/v1/folder`. Their rules apply to the keys that all other requests use.

use serde_json::{Value, json};

use super::bodies::base64;
use super::draw::{KEYS, RandomDraw};
use crate::choose::Choose;

/// Only pushes write into the first one, so that its drafts live long enough to be published.
pub const FOLDERS: &[&str] = &["gen-/f/", "gen-/f/", "gen-/f/", "gen-/", "gen-/a", "gen-/a/", "gen-/b/"];
/// The last two are below folders whose rules refuse writes.
pub const RULED: &[&str] =
    &["gen-/f/", "gen-/f/", "gen-/f/", "gen-/", "gen-/a", "gen-/a/", "gen-/b/", "gen-/f/1", "gen-/b/c/"];
pub const DRAFTS: &[&str] = &["gen-d1", "gen-d1", "gen-d1", "gen-d2"];
pub const HOSTS: &[&str] = &["gen-h1", "gen-h2"];

impl RandomDraw<'_> {
    /// Only small folders refuse writes, so that most writes of a run succeed.
    pub fn rule(&mut self) {
        let is_small = self.request.name.len() > "gen-/a".len();
        self.request.body = json!({
            "Prefix": self.request.name,
            "Versions": self.pick(&[0, 1, 2, 4, 4]),
            "Format": if is_small { self.pick(&["", "", "", "auto", "json"]) } else { "" },
            "Schema": if is_small && self.chance(10) { r#"{"type": "number"}"# } else { "" },
            "Secret": self.chance(30),
            "Review": is_small && self.chance(30),
        });
        if self.chance(40) {
            self.request.body["Inherit"] = true.into();
        }
    }

    pub fn push(&mut self, is_dry: bool) {
        let prefix = self.request.name.clone();
        let keys = [KEYS, &["gen-/f/1", "gen-/f/2", "gen-/f/3"]].concat();
        let keys = self.subset(50, &keys).into_iter().filter(|key| key.starts_with(&prefix));
        let (set, delete): (Vec<_>, Vec<_>) = keys.partition(|_| self.chance(70));
        let row = |key| json!({"Key": key, "Value": base64(self.value()), "Flags": self.below(2)});
        let draft = if self.chance(45) { self.pick(DRAFTS) } else { "" };
        let canaries =
            ["", r#"Host == "gen-h1""#, r#"Meta.zone == "1""#, r#"Meta.QuorateCanary == yes and Host == "gen-h2""#];
        self.request.body = json!({
            "Base": self.chance(40).then(|| self.index(&prefix)),
            "Message": self.value(),
            "Set": Value::from_iter(set.into_iter().map(row)),
            "Delete": delete,
            "Draft": draft,
            "Canary": if draft.is_empty() { "" } else { self.pick(&canaries) },
            "DryRun": is_dry,
        });
        if !draft.is_empty() && self.chance(30) {
            self.with_index("cas", draft);
        }
    }

    pub fn read_folder(&mut self) {
        match self.below(8) {
            0 => self.maybe(100, "draft", DRAFTS),
            1 | 2 => self.maybe(100, "host", HOSTS).maybe(50, "host-meta", &["zone:1", "QuorateCanary:yes"]),
            3 => self.maybe(100, "contains", &["ONE", "/x"]),
            _ => self,
        };
        match self.below(6) {
            0 => self.in_the_past(),
            // The model does not know which changes of permissions make a response complete.
            1 | 2 => drop(self.as_manager().with_index("since", "")),
            _ => {}
        }
    }

    /// Adds a parameter with a revision of this folder, or of its draft of this name.
    pub fn with_index(&mut self, parameter: &'static str, draft: &str) -> &mut Self {
        self.with(parameter, self.index(&format!("{}{draft}", self.request.name)))
    }

    pub fn read_rollout(&mut self) {
        match self.chance(30) {
            true => self.maybe(100, "draft", DRAFTS),
            false => self.with("revision", self.index(&self.request.name).max(1)),
        };
    }

    pub fn report(&mut self) {
        let host = self.pick(HOSTS);
        let (draft, error) = (self.pick(&["", "", DRAFTS[0]]), self.pick(&["", "", "failed"]));
        let revision = self.index(&format!("{}{draft}", self.request.name)) + u64::from(self.chance(20));
        self.request.body = json!({"Host": host, "Revision": revision, "Draft": draft, "Error": error});
    }
}
