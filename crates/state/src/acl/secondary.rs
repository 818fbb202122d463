//! Permissions in a secondary datacenter, whose tokens are a copy of those of the primary one (D4).
//!
//! With token replication the copy always counts. Without it, the copy counts while the primary datacenter has recently
//! confirmed it, and `acl.down_policy` decides otherwise. A datacenter that gets no copy asks the primary one about each
//! token.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use super::control::token;
use super::{AccessControl, AccessLevel, AclRules, DownPolicy, Permissions, TokenBearer};
use crate::error::Result;
use crate::limits;
use crate::state::State;
use crate::state::acl::{ANONYMOUS, TokenRow};
use crate::state::replica::ReplicatedDataset;
use crate::sync::{Mutex, MutexExt};

/// The primary datacenter, as a server of a secondary one sees it.
pub trait PrimaryDatacenter: Debug + Send + Sync {
    /// Whether it has not confirmed this server's copy within `acl.token_ttl`.
    fn is_down(&self) -> bool;

    /// Whether the first confirmation since this server's start is under way.
    fn is_pending(&self) -> bool {
        false
    }

    /// Whether it responds, and an operator must act before its tokens can be copied.
    fn refuses(&self) -> bool;

    /// Waits for a short time, until this server has all changes that the primary datacenter has now.
    fn catch_up(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;
}

/// What another node has said about a token.
#[derive(Debug, Clone)]
pub struct TokenResolution {
    /// `None` if no token has the secret.
    pub permissions: Option<Permissions>,
    /// How much longer the token works at most. `None` if it does not expire.
    pub life: Option<Duration>,
}

impl From<Option<Permissions>> for TokenResolution {
    fn from(permissions: Option<Permissions>) -> TokenResolution {
        TokenResolution { permissions, life: None }
    }
}

/// Asks the primary datacenter about single tokens, and caches its responses.
pub trait TokenResolver: Debug + Send + Sync {
    /// The last response.
    fn cached(&self, secret: &str) -> Option<TokenResolution>;

    /// Waits until the cache has a response that counts.
    fn resolve<'a>(&'a self, secret: &'a str) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;
}

#[derive(Debug)]
pub(super) struct SecondaryDatacenterAcl {
    primary: Arc<dyn PrimaryDatacenter>,
    down_policy: DownPolicy,
    /// The accessor ids of the tokens that were used while the primary datacenter was up. `extend-cache` keeps these.
    used: Mutex<BTreeSet<Uuid>>,
}

impl SecondaryDatacenterAcl {
    /// The permissions that the down policy gives in place of the token's own.
    pub(super) fn down_permissions(&self, state: &State, token: Option<(Uuid, &TokenRow)>) -> Option<Permissions> {
        state.replicas().acl().filter(|row| row.source.hashed)?;
        if token.is_some_and(|(_, row)| row.token.local) {
            return None;
        }
        let (down, accessor) = (self.primary.is_down(), token.map(|(accessor, _)| accessor));
        let mut used = self.used.locked();
        let access = match self.down_policy {
            DownPolicy::Extend if !down => {
                if accessor.is_some_and(|id| used.insert(id)) && used.len().is_multiple_of(limits::CACHED_PERMISSIONS) {
                    used.retain(|id| state.acl().token(*id).is_some());
                }
                return None;
            }
            _ if !down => return None,
            DownPolicy::Extend if accessor.is_some_and(|id| used.contains(&id)) => return None,
            // A wrong replication token must not open the datacenter.
            DownPolicy::Allow if !self.primary.refuses() => AccessLevel::Write,
            DownPolicy::Allow | DownPolicy::Deny | DownPolicy::Extend => AccessLevel::Deny,
        };
        Some(Permissions::new(TokenBearer::PRIMARY_DOWN, AclRules::default(), access))
    }
}

impl AccessControl {
    /// Tells a server where to ask while its tokens are a copy.
    pub fn follow(&self, primary: Arc<dyn PrimaryDatacenter>, down_policy: DownPolicy) {
        let _ = self.secondary.set(SecondaryDatacenterAcl { primary, down_policy, used: Mutex::default() });
    }

    /// Tells a server where to ask while it gets no copy.
    pub fn resolve_with(&self, resolver: Arc<dyn TokenResolver>) {
        let _ = self.resolver.set(resolver);
    }

    /// The resolver, if the primary datacenter decides about this token. A datacenter with tokens of its own does not
    /// take those of another one.
    pub fn resolver_for(&self, state: &State, secret: &str) -> Option<&Arc<dyn TokenResolver>> {
        let resolver = self.resolver.get().filter(|_| state.replicas().acl().is_none())?;
        let is_own = token(state, secret).is_some_and(|(accessor, _)| accessor != ANONYMOUS);
        let is_needed = || self.primary_refuses() || resolver.cached(secret).is_some();
        (!is_own && !state.has_own(&ReplicatedDataset::Acl) && is_needed()).then_some(resolver)
    }

    /// The primary datacenter, if this server copies its tokens.
    pub fn followed(&self, state: &State) -> Option<Arc<dyn PrimaryDatacenter>> {
        self.secondary.get().filter(|_| state.replicas().acl().is_some()).map(|secondary| secondary.primary.clone())
    }

    /// [`PrimaryDatacenter::is_pending`], in a secondary datacenter.
    pub fn awaits_confirmation(&self) -> bool {
        self.is_secondary() && self.secondary.get().is_some_and(|secondary| secondary.primary.is_pending())
    }

    /// [`PrimaryDatacenter::refuses`].
    pub fn primary_refuses(&self) -> bool {
        self.secondary.get().is_some_and(|secondary| secondary.primary.refuses())
    }

    /// Whether the primary datacenter must be asked before this server decides about a token, which may be new.
    pub fn needs_primary(&self, state: &State, secret: &str) -> bool {
        self.resolver_for(state, secret).is_some()
            || self.secondary.get().filter(|_| state.replicas().acl().is_some()).is_some_and(|secondary| {
                let token = token(state, secret);
                (token.is_none() && !secret.is_empty()) || secondary.down_permissions(state, token).is_some()
            })
    }
}
