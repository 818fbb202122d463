//! Moments that are too short for a fault that comes at a random time.
//!
//! The code that sees such a moment calls [`reached`]. If a fault waits for it, the server loses power before the
//! engine's next step. Each run has its own thread, so the list belongs to the thread.

use std::cell::RefCell;
use std::sync::Arc;

use super::Kind;

/// The moments that only the log of a server shows.
const LOGGED: [(&str, Kind); 1] = [("the first step of a change of the voters", Kind::Joint)];

thread_local! {
    static REACHED: RefCell<Vec<(Kind, Arc<str>)>> = const { RefCell::new(Vec::new()) };
}

/// A host has reached the moment for which this kind of fault waits.
pub fn reached(kind: Kind, host: Arc<str>) {
    REACHED.with_borrow_mut(|reached| reached.push((kind, host)));
}

/// A host has written this line to its log.
pub fn logged(line: &str, host: &Arc<str>) {
    LOGGED.iter().filter(|(words, _)| line.contains(words)).for_each(|(_, kind)| reached(*kind, host.clone()));
}

/// The moments since the last call, with the names of their hosts.
pub fn take() -> Vec<(Kind, Arc<str>)> {
    REACHED.take()
}
