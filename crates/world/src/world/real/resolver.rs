//! Looks up host names with the resolver of the system.
//!
//! A lookup blocks its thread and cannot be cancelled. With a silent name server it takes ten seconds or more. So
//! lookups have threads of their own, and all callers for one name share one. The threads are divided twice: health
//! checks cannot take those of the node itself, and names whose last lookup was slow cannot take those of other names.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::Shared;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::limits;
use crate::sync::MutexExt;

/// Concurrent lookups of names whose last lookup was slow, in addition to each of `CHECK_LOOKUPS` and
/// `NODE_LOOKUPS`.
const SLOW_LOOKUPS: usize = 32;
/// A lookup that takes this long counts as slow. It is the shortest timeout that the resolver of a system can have.
const SLOW_LOOKUP: Duration = Duration::from_secs(1);
/// Slow names that are remembered: one for each check that an agent can have.
const SLOW_NAMES: usize = 100_000;

/// The threads belong to the process, so all its worlds share them.
pub(super) static SYSTEM: LazyLock<Arc<HostNameResolver>> = LazyLock::new(|| {
    let lookup = |host: &str| Ok((host, 0).to_socket_addrs()?.map(|addr| addr.ip()).collect());
    HostNameResolver::new(Box::new(lookup), SLOW_LOOKUP)
});

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LookupPurpose {
    Node,
    Check,
}

type HostLookupFn = Box<dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync>;
type PendingLookup = Shared<oneshot::Receiver<Result<Vec<IpAddr>, Arc<io::Error>>>>;

pub(super) struct HostNameResolver {
    lookup: HostLookupFn,
    slow_after: Duration,
    node: LookupCapacity,
    checks: LookupCapacity,
    names: Mutex<LookupState>,
}

struct LookupCapacity {
    usual: Arc<Semaphore>,
    slow: Arc<Semaphore>,
}

#[derive(Default)]
struct LookupState {
    pending: BTreeMap<String, PendingLookup>,
    slow: BTreeSet<String>,
}

impl HostNameResolver {
    fn new(lookup: HostLookupFn, slow_after: Duration) -> Arc<HostNameResolver> {
        let capacity = |usual| LookupCapacity {
            usual: Arc::new(Semaphore::new(usual)),
            slow: Arc::new(Semaphore::new(SLOW_LOOKUPS)),
        };
        let (node, checks) = (capacity(limits::NODE_LOOKUPS), capacity(limits::CHECK_LOOKUPS));
        Arc::new(HostNameResolver { lookup, slow_after, node, checks, names: Mutex::default() })
    }

    /// The caller limits the time.
    pub(super) async fn resolve(self: &Arc<Self>, host: &str, purpose: LookupPurpose) -> io::Result<Vec<IpAddr>> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let running = self.names().pending.get(host).cloned();
        let pending = match running {
            Some(pending) => pending,
            None => self.start(host, self.permits(host, purpose).acquire_owned().await.map_err(io::Error::other)?)?,
        };
        pending.await.map_err(io::Error::other)?.map_err(|error| io::Error::new(error.kind(), error))
    }

    fn permits(&self, host: &str, purpose: LookupPurpose) -> Arc<Semaphore> {
        // `localhost` needs no name server, so it must not wait for one.
        let is_check = purpose == LookupPurpose::Check && !host.eq_ignore_ascii_case("localhost");
        let capacity = if is_check { &self.checks } else { &self.node };
        if self.names().slow.contains(host) { capacity.slow.clone() } else { capacity.usual.clone() }
    }

    fn start(self: &Arc<Self>, host: &str, permit: OwnedSemaphorePermit) -> io::Result<PendingLookup> {
        let mut names = self.names();
        // Another caller may have got its permit first.
        if let Some(pending) = names.pending.get(host) {
            return Ok(pending.clone());
        }
        let (send, receive) = oneshot::channel();
        let (resolver, name) = (self.clone(), host.to_owned());
        std::thread::Builder::new().name("resolver".into()).spawn(move || {
            let result = resolver.run(name);
            drop(permit);
            // All callers may have given up.
            let _ = send.send(result.map_err(Arc::new));
        })?;
        let pending = receive.shared();
        names.pending.insert(host.into(), pending.clone());
        Ok(pending)
    }

    fn run(&self, host: String) -> io::Result<Vec<IpAddr>> {
        let began = Instant::now();
        let result = (self.lookup)(&host);
        let is_slow = began.elapsed() >= self.slow_after;
        let mut names = self.names();
        names.pending.remove(&host);
        names.slow.remove(&host);
        if is_slow {
            if names.slow.len() >= SLOW_NAMES {
                names.slow.pop_first();
            }
            names.slow.insert(host);
        }
        result
    }

    fn names(&self) -> MutexGuard<'_, LookupState> {
        self.names.locked()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Condvar;

    use super::*;
    use crate::world::World;
    use crate::world::real::block_on;

    const ADDRESS: [u8; 4] = [127, 0, 0, 7];

    /// Lookups of names that begin with `silent` hang while it is silent, and then fail.
    #[derive(Default)]
    struct NameServer {
        is_silent: Mutex<bool>,
        changed: Condvar,
        lookups: Mutex<usize>,
    }

    impl NameServer {
        fn resolver(slow_after: Duration) -> (Arc<NameServer>, Arc<HostNameResolver>) {
            let server = Arc::new(NameServer::default());
            let shared = server.clone();
            (server, HostNameResolver::new(Box::new(move |host| shared.look_up(host)), slow_after))
        }

        fn look_up(&self, host: &str) -> io::Result<Vec<IpAddr>> {
            *self.lookups.lock().unwrap() += 1;
            if !host.starts_with("silent") {
                return Ok(vec![ADDRESS.into()]);
            }
            drop(self.changed.wait_while(self.is_silent.lock().unwrap(), |is_silent| *is_silent));
            Err(io::Error::new(io::ErrorKind::TimedOut, "no answer"))
        }

        fn set_silent(&self, is_silent: bool) {
            *self.is_silent.lock().unwrap() = is_silent;
            self.changed.notify_all();
        }
    }

    /// Checks that time out.
    async fn abandon(resolver: &Arc<HostNameResolver>, names: usize) {
        for number in 0..names {
            assert!(resolver.resolve(&format!("silent{number}"), LookupPurpose::Check).now_or_never().is_none());
            tokio::task::yield_now().await;
        }
    }

    async fn is_found(world: &World, resolver: &Arc<HostNameResolver>, host: &str, purpose: LookupPurpose) -> bool {
        let result = world.timeout(Duration::from_secs(60), resolver.resolve(host, purpose)).await;
        result.is_some_and(|result| result.unwrap() == [IpAddr::from(ADDRESS)])
    }

    #[test]
    fn callers_share_a_lookup_and_its_error_and_nothing_is_cached() {
        let (server, resolver) = NameServer::resolver(Duration::MAX);
        server.set_silent(true);
        let run = block_on(async |_| {
            let mut callers =
                Vec::from_iter((0..20).map(|_| Box::pin(resolver.resolve("silent", LookupPurpose::Check))));
            assert!(callers.iter_mut().all(|caller| caller.now_or_never().is_none()));
            drop(callers.remove(0));
            server.set_silent(false);
            for caller in callers {
                let error = caller.await.unwrap_err();
                assert_eq!((error.kind(), error.to_string().as_str()), (io::ErrorKind::TimedOut, "no answer"));
            }
            assert_eq!(*server.lookups.lock().unwrap(), 1);
            resolver.resolve("silent", LookupPurpose::Check).await.unwrap_err();
            assert_eq!(*server.lookups.lock().unwrap(), 2);
        });
        run.unwrap();
    }

    #[test]
    fn checks_that_hang_are_bounded_and_hold_up_neither_files_nor_joins_nor_localhost() {
        let (server, resolver) = NameServer::resolver(Duration::MAX);
        server.set_silent(true);
        let run = block_on(async |world| {
            abandon(&resolver, 1000).await;
            assert_eq!(resolver.names().pending.len(), limits::CHECK_LOOKUPS);
            assert!(is_found(&world, &resolver, "server", LookupPurpose::Node).await);
            assert!(is_found(&world, &resolver, "localhost", LookupPurpose::Check).await);
            assert_eq!(world.timeout(Duration::from_secs(60), world.blocking(|| 7)).await, Some(Ok(7)));
        });
        server.set_silent(false);
        run.unwrap();
    }

    #[test]
    fn names_that_were_slow_do_not_hold_up_other_checks() {
        let (server, resolver) = NameServer::resolver(Duration::ZERO);
        let run = block_on(async |world| {
            let names = limits::CHECK_LOOKUPS + 1;
            for number in 0..names {
                resolver.resolve(&format!("silent{number}"), LookupPurpose::Check).await.unwrap_err();
            }
            server.set_silent(true);
            abandon(&resolver, names).await;
            assert_eq!(resolver.names().pending.len(), SLOW_LOOKUPS);
            assert!(is_found(&world, &resolver, "web", LookupPurpose::Check).await);
        });
        server.set_silent(false);
        run.unwrap();
    }
}
