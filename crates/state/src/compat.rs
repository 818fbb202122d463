//! Released functions whose signatures the product no longer uses.

use crate::state::{Entry, Response, State, Touched};

impl State {
    /// [`State::apply_typed`] with the sentence of a refusal, at every cluster version.
    pub fn apply(&mut self, term: u64, entry: &Entry, touched: &mut Vec<Touched>) -> Response {
        self.apply_typed(term, entry, touched).into()
    }
}
