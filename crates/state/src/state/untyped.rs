//! Applies an entry, with the sentence of a refusal.

use super::{Entry, Response, State, Subject, Touched};
use crate::limits::TOUCHED_KEYS;

impl State {
    /// [`State::apply_entry`] with the sentence of a refusal, at every cluster version, and with each key of a
    /// deleted tree in `touched`.
    pub fn apply(&mut self, term: u64, entry: &Entry, touched: &mut Vec<Touched>) -> Response {
        let before = (self.work(entry, TOUCHED_KEYS) == TOUCHED_KEYS).then(|| self.kv().clone());
        let start = touched.len();
        let response = self.apply_entry(term, entry, None, touched).into();
        let Some(before) = before else { return response };
        for change in touched.split_off(start) {
            if change.subject == Subject::KvTree {
                let keys = before.prefix(change.key.as_bytes()).map(|(key, _)| key.clone());
                touched.extend(keys.map(|key| Touched { revision: change.revision, subject: Subject::Kv, key }));
            } else {
                touched.push(change);
            }
        }
        response
    }
}
