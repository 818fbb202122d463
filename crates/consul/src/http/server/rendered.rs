//! Keeps the bodies of lists until their rows change.
//!
//! Many clients request the same list, and one change wakes all its watchers. Writing and compressing the JSON is
//! most of the cost of such a read, so the server does it once. Every read still gets its own state and its own
//! permissions first (R1, A1). It takes a cached body only if that body was made from the same rows for the same
//! audience.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use http::request::Parts;
use quorate_base::probe;
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;

use super::reply;
use super::shared_body::SharedBody;
use crate::acl::{Authorizer, CatalogVisibility};
use crate::http::lists::{NOT_SELECTING, target};
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt, MutexGuard};

/// Encoded lists that a server caches. At the limit, the least recently used one is evicted.
const RENDERED_BODIES: usize = 16_384;

/// Everything beside its rows that decides the body of a response.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RenderKey {
    /// The path and the parameters.
    target: String,
    audience: VisibilityGroup,
    gzip: bool,
    epoch: u64,
    /// The agent or the address that `near` stands for.
    origin: String,
}

/// Clients that see the same rows in every state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum VisibilityGroup {
    /// Of nodes, services and checks.
    Catalog(CatalogVisibility),
    /// Of any list: a hash of their permissions. `None` while access control is off.
    Any(Option<[u8; 32]>),
}

impl VisibilityGroup {
    pub fn of(authorizer: &Authorizer) -> VisibilityGroup {
        // Cryptographic, so that nobody can write a policy with the hash of another.
        let encoded =
            || postcard::to_vec(&authorizer.permissions().rules_and_default()).expect("every map has a length");
        VisibilityGroup::Any((!authorizer.is_open()).then(|| Sha256::digest(encoded()).into()))
    }
}

impl RenderKey {
    pub fn of(head: &Parts, audience: VisibilityGroup, epoch: u64) -> RenderKey {
        let (target, gzip) = (target(&head.uri, NOT_SELECTING), reply::accepts_gzip(&head.headers));
        RenderKey { target, audience, gzip, epoch, origin: String::new() }
    }

    pub fn near(self, origin: String) -> RenderKey {
        RenderKey { origin, ..self }
    }

    fn bytes(&self) -> usize {
        let rules = if let VisibilityGroup::Catalog(visibility) = &self.audience { visibility.bytes() } else { 0 };
        size_of::<(RenderKey, BodyCacheEntry, SharedBody)>() + self.target.len() + self.origin.len() + rules
    }
}

#[derive(Clone)]
pub struct RenderedBody {
    /// `None` if it is too large to be shared.
    pub body: Option<Arc<SharedBody>>,
    /// Whether the body leaves out something that the client may not see.
    pub hides: bool,
}

pub struct RenderedBodyCache(Mutex<LruCache<RenderKey, Arc<BodyCacheEntry>>>);

struct BodyCacheEntry {
    /// The first and the last index that is known to have this body.
    from: u64,
    until: AtomicU64,
    /// Reads that come while it is made wait for it.
    body: OnceCell<RenderedBody>,
}

/// Says whether the rows of a key are the same from one index up to another.
pub type UnchangedPredicate<'a> = &'a (dyn Fn(u64, u64) -> bool + Sync);

impl RenderedBodyCache {
    pub fn new(capacity: usize) -> RenderedBodyCache {
        RenderedBodyCache(Mutex::new(LruCache::new(RENDERED_BODIES, capacity)))
    }

    pub fn clear(&self) {
        let evicted = super::take_all(&mut self.lock());
        drop(evicted);
    }

    /// The cached body for this key, or else a new one.
    ///
    /// # Errors
    /// Those of `render`.
    pub async fn get<E>(
        &self,
        render_key: &RenderKey,
        (index, unchanged): (u64, UnchangedPredicate<'_>),
        render: impl Future<Output = Result<RenderedBody, E>>,
    ) -> Result<RenderedBody, E> {
        let entry = self.entry(render_key, index, unchanged);
        let weighed = || async { render.await.inspect(|rendered| self.weigh(render_key, &entry, rendered)) };
        entry.body.get_or_try_init(weighed).await.cloned()
    }

    /// Tells the cache the size of a body that has just been rendered, unless its entry has been replaced meanwhile.
    fn weigh(&self, render_key: &RenderKey, entry: &Arc<BodyCacheEntry>, rendered: &RenderedBody) {
        let (mut entries, bytes) =
            (self.lock(), render_key.bytes() + rendered.body.as_ref().map_or(0, |body| body.size()));
        let is_cached = entries.get(render_key).is_some_and(|cached| Arc::ptr_eq(cached, entry));
        let evicted = is_cached.then(|| entries.insert(render_key.clone(), entry.clone(), bytes));
        // Freeing takes long, so it comes after the lock.
        drop((entries, evicted));
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<RenderKey, Arc<BodyCacheEntry>>> {
        self.0.locked()
    }

    /// The entry whose body is right at `index`: the cached one if its rows are unchanged, or else a new, empty one.
    fn entry(&self, render_key: &RenderKey, index: u64, unchanged: UnchangedPredicate<'_>) -> Arc<BodyCacheEntry> {
        let new = || Arc::new(BodyCacheEntry { from: index, until: index.into(), body: OnceCell::new() });
        let cached = self.lock().get(render_key).cloned();
        if let Some(entry) = cached {
            let until = entry.until.load(Relaxed);
            // This read has an older state than the cached body. It gets an entry of its own, and the cache keeps the
            // newer one.
            if index < entry.from {
                return new();
            }
            if index <= until || unchanged(until, index) {
                probe!(index > until, "a shared body outlasts a change of other rows");
                entry.until.fetch_max(index, Relaxed);
                return entry;
            }
        }
        let entry = new();
        let evicted = self.lock().insert(render_key.clone(), entry.clone(), render_key.bytes());
        drop(evicted);
        entry
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use http::{HeaderMap, Request};

    use super::*;
    use crate::acl::{AccessLevel, AclRules, Permissions, TokenBearer};
    use crate::limits;

    fn render_key(uri: &str, coding: &str) -> RenderKey {
        let (head, ()) = Request::get(uri).header("Accept-Encoding", coding).body(()).unwrap().into_parts();
        RenderKey::of(&head, VisibilityGroup::Any(None), 0)
    }

    /// Whether a read has to make its body, which has this size.
    fn renders(bodies: &RenderedBodyCache, uri: &str, index: u64, permissions: &Permissions, size: usize) -> bool {
        let mut rendered = false;
        let render = async {
            rendered = true;
            let body = SharedBody::new(reply::EncodedBody::new(&HeaderMap::new(), vec![0; size].into()));
            Ok::<_, ()>(RenderedBody { body: Some(body), hides: false })
        };
        // The rows change at index 6.
        let unchanged = |from, to| !(from + 1..=to).contains(&6);
        let render_key = RenderKey {
            audience: VisibilityGroup::Catalog(CatalogVisibility::new(permissions, None)),
            ..render_key(uri, "")
        };
        assert!(bodies.get(&render_key, (index, &unchanged), render).now_or_never().unwrap().is_ok());
        rendered
    }

    #[test]
    fn only_what_decides_the_body_is_a_part_of_a_question() {
        let plain = render_key("/web?tag=a", "");
        assert_eq!(render_key("/web?index=7&tag=a&wait=1m&stale&token=t", ""), plain);
        for (uri, coding) in [("/web?tag=b", ""), ("/db?tag=a", ""), ("/web&tag=a", ""), ("/web?tag=a", "gzip")] {
            assert_ne!(render_key(uri, coding), plain, "{uri} {coding}");
        }
    }

    #[test]
    fn a_body_serves_only_the_same_rows_and_rights() {
        let (bodies, all) = (RenderedBodyCache::new(limits::RENDERED_BYTES), Permissions::everything());
        let at = |index| renders(&bodies, "/web", index, &all, 1);
        assert_eq!([4, 5, 6, 5, 9, 7].map(at), [true, false, true, true, false, false]);
        let none = Permissions::new(TokenBearer::Agent("n".into()), AclRules::default(), AccessLevel::Deny);
        assert!(renders(&bodies, "/web", 6, &none, 1));
    }

    #[test]
    fn tokens_are_one_audience_only_with_equal_permissions() {
        let of = |name: &str, rules: &str, otherwise| {
            let permissions =
                Permissions::new(TokenBearer::Agent(name.into()), AclRules::parse(rules).unwrap(), otherwise);
            VisibilityGroup::of(&Authorizer::new(permissions, Default::default()))
        };
        let read = "session \"n\" { policy = \"read\" }";
        assert_eq!(of("a", read, AccessLevel::Deny), of("b", read, AccessLevel::Deny));
        for other in [
            of("a", "", AccessLevel::Deny),
            of("a", read, AccessLevel::Write),
            VisibilityGroup::of(&Authorizer::open()),
        ] {
            assert_ne!(other, of("a", read, AccessLevel::Deny));
        }
    }

    #[test]
    fn a_cleared_body_is_made_again() {
        let (bodies, all) = (RenderedBodyCache::new(limits::RENDERED_BYTES), Permissions::everything());
        assert!(renders(&bodies, "/web", 1, &all, 1) && !renders(&bodies, "/web", 1, &all, 1));
        bodies.clear();
        assert!(renders(&bodies, "/web", 1, &all, 1));
    }

    #[test]
    fn many_questions_take_no_more_room() {
        for (count, size) in [(RENDERED_BODIES, 1), (4, limits::RENDERED_BYTES / 4)] {
            let (bodies, all) = (RenderedBodyCache::new(limits::RENDERED_BYTES), Permissions::everything());
            assert!((0..=count).chain([0]).all(|number| renders(&bodies, &format!("/{number}"), 1, &all, size)));
        }
    }
}
