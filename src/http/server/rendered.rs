//! Keeps the bodies of answers about services until an instance changes.
//!
//! Many clients ask for the same service, and one change wakes all its watchers. Writing and compressing the JSON is
//! most of the cost of such a read, so the server does it once. Every read still gets its own state and its own rights
//! first (R1, A1). It takes a kept body only if that body was made for the same index and the same rights.

use std::collections::BTreeMap;

use http::request::Parts;

use super::reply::{self, Encoded};
use crate::acl::Rights;
use crate::limits;
use crate::sync::{Mutex, PoisonError};

/// Everything in a request that decides the body of its answer.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The path and the parameters.
    target: String,
    token: String,
    gzip: bool,
}

impl Question {
    pub fn of(head: &Parts, token: &str) -> Question {
        let counts = |part: &&str| !part.starts_with("index=") && !part.starts_with("wait=");
        let parameters = head.uri.query().unwrap_or_default().split('&').filter(counts);
        // No path and no parameter contains a space.
        let target = parameters.fold(head.uri.path().to_owned(), |target, part| target + " " + part);
        Question { target, token: token.into(), gzip: reply::accepts_gzip(&head.headers) }
    }
}

#[derive(Clone)]
pub struct Rendered {
    pub body: Encoded,
    /// Whether the body leaves out something that the client may not see.
    pub hides: bool,
}

/// The bodies for the newest index that a read has seen.
#[derive(Default)]
pub struct Bodies(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    index: u64,
    bodies: BTreeMap<Question, (Rights, Rendered)>,
    bytes: usize,
}

impl Bodies {
    /// The kept body for this question, or else a new one.
    pub fn get(&self, question: Question, index: u64, rights: &Rights, render: impl FnOnce() -> Rendered) -> Rendered {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if index < kept.index {
            return render();
        }
        if index > kept.index || kept.bytes > limits::RENDERED_BYTES || kept.bodies.len() >= limits::RENDERED_BODIES {
            *kept = Kept { index, ..Kept::default() };
        }
        if let Some((_, rendered)) = kept.bodies.get(&question).filter(|(allowed, _)| allowed == rights) {
            return rendered.clone();
        }
        let rendered = render();
        kept.bytes += question.target.len() + question.token.len() + rendered.body.bytes.len();
        kept.bodies.insert(question, (rights.clone(), rendered.clone()));
        rendered
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, Request};

    use super::*;
    use crate::acl::{Access, Bearer, Rules};

    fn question(uri: &str, coding: &str) -> Question {
        Question::of(&Request::get(uri).header("Accept-Encoding", coding).body(()).unwrap().into_parts().0, "")
    }

    /// Whether a read has to make its body, which has this size.
    fn renders(bodies: &Bodies, uri: &str, index: u64, rights: &Rights, size: usize) -> bool {
        let mut rendered = false;
        bodies.get(question(uri, ""), index, rights, || {
            rendered = true;
            Rendered { body: Encoded::new(&HeaderMap::new(), vec![0; size].into()), hides: false }
        });
        rendered
    }

    #[test]
    fn only_the_wait_is_no_part_of_a_question() {
        let plain = question("/web?tag=a", "");
        assert_eq!(question("/web?index=7&tag=a&wait=1m", ""), plain);
        for (uri, coding) in [("/web?tag=b", ""), ("/db?tag=a", ""), ("/web&tag=a", ""), ("/web?tag=a", "gzip")] {
            assert_ne!(question(uri, coding), plain, "{uri} {coding}");
        }
    }

    #[test]
    fn a_body_serves_only_its_own_index_and_rights() {
        let (bodies, all) = (Bodies::default(), Rights::everything());
        let at = |index| renders(&bodies, "/web", index, &all, 1);
        assert_eq!([5, 5, 6, 5, 6].map(at), [true, false, true, true, false]);
        let none = Rights::new(Bearer::Agent("n".into()), Rules::default(), Access::Deny);
        assert!(renders(&bodies, "/web", 6, &none, 1));
    }

    #[test]
    fn many_questions_take_no_more_room() {
        for (count, size) in [(limits::RENDERED_BODIES, 1), (4, limits::RENDERED_BYTES / 4)] {
            let (bodies, all) = (Bodies::default(), Rights::everything());
            assert!((0..count).chain([0]).all(|number| renders(&bodies, &format!("/{number}"), 1, &all, size)));
        }
    }
}
