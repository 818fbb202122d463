//! Keeps the bodies of answers about the catalog until their rows change.
//!
//! Many clients ask for the same service, and one change wakes all its watchers. Writing and compressing the JSON is
//! most of the cost of such a read, so the server does it once. Every read still gets its own state and its own rights
//! first (R1, A1). It takes a kept body only if that body was made from the same rows with the same rights.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use http::request::Parts;
use tokio::sync::OnceCell;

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

#[derive(Default)]
pub struct Bodies {
    entries: Mutex<BTreeMap<Question, Arc<Entry>>>,
    /// The size of their bodies and questions, roughly.
    bytes: AtomicUsize,
}

struct Entry {
    rights: Rights,
    /// The first and the last index that is known to have this body.
    from: u64,
    until: AtomicU64,
    /// Reads that come while it is made wait for it.
    body: OnceCell<Rendered>,
}

/// Says whether the rows of a question are the same from one index up to another.
pub type Unchanged<'a> = &'a (dyn Fn(u64, u64) -> bool + Sync);

impl Bodies {
    /// The kept body for this question, or else a new one.
    ///
    /// # Errors
    /// Those of `render`.
    pub async fn get<E>(
        &self,
        question: Question,
        (index, unchanged): (u64, Unchanged<'_>),
        rights: &Rights,
        render: impl Future<Output = Result<Rendered, E>>,
    ) -> Result<Rendered, E> {
        let size = question.target.len() + question.token.len();
        let entry = self.entry(question, index, unchanged, rights);
        let counted = || async {
            let count = |rendered: &Rendered| _ = self.bytes.fetch_add(size + rendered.body.bytes.len(), Relaxed);
            render.await.inspect(count)
        };
        entry.body.get_or_try_init(counted).await.cloned()
    }

    fn entry(&self, question: Question, index: u64, unchanged: Unchanged<'_>, rights: &Rights) -> Arc<Entry> {
        let lock = || self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let new =
            || Arc::new(Entry { rights: rights.clone(), from: index, until: index.into(), body: OnceCell::new() });
        let kept = lock().get(&question).filter(|entry| entry.rights == *rights).cloned();
        if let Some(entry) = kept {
            let until = entry.until.load(Relaxed);
            if index < entry.from {
                return new();
            }
            if index <= until || unchanged(until, index) {
                entry.until.fetch_max(index, Relaxed);
                return entry;
            }
        }
        let (entry, mut entries) = (new(), lock());
        let is_full = self.bytes.load(Relaxed) > limits::RENDERED_BYTES || entries.len() >= limits::RENDERED_BODIES;
        let forgotten = is_full.then(|| (std::mem::take(&mut *entries), self.bytes.store(0, Relaxed)));
        let replaced = entries.insert(question, entry.clone());
        if let Some(old) = replaced.as_ref().and_then(|old| old.body.get()) {
            let _ = self.bytes.fetch_update(Relaxed, Relaxed, |bytes| bytes.checked_sub(old.body.bytes.len()));
        }
        // Freeing takes long, so it comes after the lock.
        drop((entries, forgotten, replaced));
        entry
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use http::{HeaderMap, Request};

    use super::*;
    use crate::acl::{Access, Bearer, Rules};

    fn question(uri: &str, coding: &str) -> Question {
        Question::of(&Request::get(uri).header("Accept-Encoding", coding).body(()).unwrap().into_parts().0, "")
    }

    /// Whether a read has to make its body, which has this size.
    fn renders(bodies: &Bodies, uri: &str, index: u64, rights: &Rights, size: usize) -> bool {
        let mut rendered = false;
        let render = async {
            rendered = true;
            Ok::<_, ()>(Rendered { body: Encoded::new(&HeaderMap::new(), vec![0; size].into()), hides: false })
        };
        // The rows change at index 6.
        let unchanged = |from, to| !(from + 1..=to).contains(&6);
        assert!(bodies.get(question(uri, ""), (index, &unchanged), rights, render).now_or_never().unwrap().is_ok());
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
    fn a_body_serves_only_the_same_rows_and_rights() {
        let (bodies, all) = (Bodies::default(), Rights::everything());
        let at = |index| renders(&bodies, "/web", index, &all, 1);
        assert_eq!([4, 5, 6, 5, 9, 7].map(at), [true, false, true, true, false, false]);
        let none = Rights::new(Bearer::Agent("n".into()), Rules::default(), Access::Deny);
        assert!(renders(&bodies, "/web", 6, &none, 1));
    }

    #[test]
    fn many_questions_take_no_more_room() {
        for (count, size) in [(limits::RENDERED_BODIES, 1), (4, limits::RENDERED_BYTES / 4)] {
            let (bodies, all) = (Bodies::default(), Rights::everything());
            assert!((0..=count).chain([0]).all(|number| renders(&bodies, &format!("/{number}"), 1, &all, size)));
        }
    }
}
