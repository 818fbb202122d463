//! Keeps the bodies of answers about the catalog until their rows change.
//!
//! Many clients ask for the same service, and one change wakes all its watchers. Writing and compressing the JSON is
//! most of the cost of such a read, so the server does it once. Every read still gets its own state and its own rights
//! first (R1, A1). It takes a kept body only if that body was made from the same rows with the same rights.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use http::request::Parts;
use tokio::sync::OnceCell;

use super::reply::{self, Encoded};
use crate::acl::Rights;
use crate::limits;
use crate::lru::Lru;
use crate::sync::{Mutex, MutexExt, MutexGuard};

/// Everything in a request that decides the body of its answer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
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

    fn bytes(&self) -> usize {
        self.target.len() + self.token.len()
    }
}

#[derive(Clone)]
pub struct Rendered {
    pub body: Encoded,
    /// Whether the body leaves out something that the client may not see.
    pub hides: bool,
}

pub struct Bodies(Mutex<Lru<Question, Arc<Entry>>>);

impl Default for Bodies {
    fn default() -> Self {
        Bodies(Mutex::new(Lru::new(limits::RENDERED_BODIES, limits::RENDERED_BYTES)))
    }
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
        let entry = self.entry(&question, index, unchanged, rights);
        let weighed = || async { render.await.inspect(|rendered| self.weigh(&question, &entry, rendered)) };
        entry.body.get_or_try_init(weighed).await.cloned()
    }

    /// Counts a new body, unless its entry has been replaced.
    fn weigh(&self, question: &Question, entry: &Arc<Entry>, rendered: &Rendered) {
        let (mut entries, bytes) = (self.lock(), question.bytes() + rendered.body.bytes.len());
        let is_kept = entries.get(question).is_some_and(|kept| Arc::ptr_eq(kept, entry));
        let evicted = is_kept.then(|| entries.insert(question.clone(), entry.clone(), bytes));
        // Freeing takes long, so it comes after the lock.
        drop((entries, evicted));
    }

    fn lock(&self) -> MutexGuard<'_, Lru<Question, Arc<Entry>>> {
        self.0.locked()
    }

    fn entry(&self, question: &Question, index: u64, unchanged: Unchanged<'_>, rights: &Rights) -> Arc<Entry> {
        let new =
            || Arc::new(Entry { rights: rights.clone(), from: index, until: index.into(), body: OnceCell::new() });
        let kept = self.lock().get(question).filter(|entry| entry.rights == *rights).cloned();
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
        let entry = new();
        let evicted = self.lock().insert(question.clone(), entry.clone(), question.bytes());
        drop(evicted);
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
