//! The tokens that this agent itself uses. They come from its configuration and from the API.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex as AsyncMutex, watch};

use crate::acl::{AgentTokenPurpose, TokensByPurpose};
use crate::codec::{self, stored};
use crate::error::{Error, Result};
use crate::secret::Secret;
use crate::storage::small;
use crate::sync::{Mutex, MutexExt};
use crate::world::World;

/// The tokens of this agent. Those from the API override the configuration.
pub struct AgentTokenStore {
    world: World,
    now: ArcSwap<TokensByPurpose>,
    parts: Mutex<TokensBySource>,
    changes: watch::Sender<()>,
    /// The file for tokens from the API (`acl.enable_token_persistence`). It has one writer at a time.
    file: Option<Arc<AsyncMutex<PathBuf>>>,
}

#[derive(Default)]
struct TokensBySource {
    /// From the enrollment of this host. The others override them.
    issued: TokensByPurpose,
    configured: TokensByPurpose,
    stored: TokensByPurpose,
    /// See [`AgentTokenStore::prefer_own`].
    prefers_own: bool,
}

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredTokens(TokensByPurpose);

stored!(StoredTokens, "tokens of the agent", version 1);

impl AgentTokenStore {
    /// Takes the tokens of the configuration, and loads the file.
    ///
    /// # Errors
    /// [`Error::Operator`] if the file cannot be read.
    pub async fn open(
        world: &World,
        configured: TokensByPurpose,
        file: Option<PathBuf>,
    ) -> Result<Arc<AgentTokenStore>> {
        let persisted = match &file {
            Some(path) => {
                small::read(world, path).await.map_err(|e| Error::io(format!("cannot read {}", path.display()), &e))?
            }
            None => None,
        };
        let stored = match (persisted, &file) {
            (Some(bytes), Some(path)) => codec::decode::<StoredTokens>(&bytes).map_err(|error| {
                Error::Operator(format!(
                    "{} holds no tokens: {error}. Remove it, and give the agent its tokens again",
                    path.display()
                ))
            })?,
            _ => StoredTokens::default(),
        };
        let parts =
            TokensBySource { issued: TokensByPurpose::default(), configured, stored: stored.0, prefers_own: false };
        let now = ArcSwap::from_pointee(parts.together());
        Ok(Arc::new(AgentTokenStore {
            world: world.clone(),
            now,
            parts: Mutex::new(parts),
            changes: watch::Sender::new(()),
            file: file.map(|path| Arc::new(AsyncMutex::new(path))),
        }))
    }

    /// Writes the file, as if these tokens had come from the API.
    pub async fn import(world: &World, tokens: TokensByPurpose, path: &Path) -> Result<()> {
        let bytes = codec::encode(&StoredTokens(tokens)).map_err(|error| Error::Operator(error.to_string()))?;
        small::replace(world, path, |_| bytes)
            .await
            .map_err(|e| Error::io(format!("cannot write {}", path.display()), &e))
    }

    /// The token for a purpose. Empty if there is none.
    pub fn get(&self, purpose: AgentTokenPurpose) -> String {
        self.now.load().get(&purpose).map(|secret| secret.0.clone()).unwrap_or_default()
    }

    /// The token for DNS, or else the default token.
    pub fn for_names(&self) -> String {
        self.or_default(AgentTokenPurpose::Dns).0
    }

    /// The token for a purpose, or else the default token.
    pub fn or_default(&self, purpose: AgentTokenPurpose) -> Secret {
        let tokens = self.now.load();
        tokens.get(&purpose).or_else(|| tokens.get(&AgentTokenPurpose::Default)).cloned().unwrap_or_default()
    }

    /// Tells when a token is set, or the configuration is read again.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Replaces the tokens of the configuration.
    pub fn configure(&self, configured: TokensByPurpose) {
        self.change(|parts| parts.configured = configured);
    }

    /// Sets the token that the cluster has issued to this host.
    pub fn set_issued(&self, secret: &Secret) {
        self.change(|parts| {
            parts.issued = [AgentTokenPurpose::Agent, AgentTokenPurpose::Dns].map(|it| (it, secret.clone())).into()
        });
    }

    pub(crate) fn is_issued(&self, secret: &Secret) -> bool {
        self.parts.locked().issued.get(&AgentTokenPurpose::Agent) == Some(secret)
    }

    /// Sets the token for a purpose. An empty one removes it.
    ///
    /// # Errors
    /// The token cannot be stored. It is used until the agent stops.
    pub async fn give(&self, purpose: AgentTokenPurpose, secret: Secret) -> Result<()> {
        let path = match &self.file {
            Some(file) => Some(file.clone().lock_owned().await),
            None => None,
        };
        let stored = self.change(|parts| {
            parts.stored.insert(purpose, secret);
        });
        let Some(path) = path else { return Ok(()) };
        let bytes = codec::encode(&StoredTokens(stored)).map_err(|error| Error::Request(error.to_string()))?;
        // A client that goes away must not free the file in the middle of a write.
        let world = self.world.clone();
        let written = self.world.spawn(async move { small::replace(&world, &path, |_| bytes).await }).await;
        let written = written.unwrap_or_else(|lost| Err(std::io::Error::other(lost)));
        written.map_err(|e| Error::io("the token is in use, but cannot be stored for the next start", &e))
    }

    /// Makes a change, and returns the tokens from the API.
    fn change(&self, change: impl FnOnce(&mut TokensBySource)) -> TokensByPurpose {
        let mut parts = self.parts.locked();
        change(&mut parts);
        self.now.store(Arc::new(parts.together()));
        self.changes.send_replace(());
        parts.stored.clone()
    }

    /// For a host that was enrolled in place: the token that the cluster has issued serves only as the agent token, and
    /// only if there is no default token. So DNS shows no more names than before.
    pub fn prefer_own(&self) {
        self.change(|parts| parts.prefers_own = true);
    }
}

impl TokensBySource {
    /// The tokens in effect: those from the API override the configured ones, which override the issued ones.
    fn together(&self) -> TokensByPurpose {
        let mut merged = self.configured.clone();
        merged.extend(self.stored.clone());
        let mut together = self.issued.clone();
        if self.prefers_own {
            let has_default = merged.get(&AgentTokenPurpose::Default).is_some_and(|secret| !secret.0.is_empty());
            together.retain(|purpose, _| *purpose == AgentTokenPurpose::Agent && !has_default);
        }
        together.extend(merged);
        // An empty token is dropped last, so it also removes the one that it overrides.
        together.retain(|_, secret| !secret.0.is_empty());
        together
    }
}

/// The file with the tokens that an agent got while it was running.
pub const TOKENS: &str = "tokens";

/// With this file, the operator of a server allows another first token. It contains the index of the last one.
pub const RESET: &str = "acl-bootstrap-reset";

/// The index in the file `acl-bootstrap-reset`. `None` if the file is missing or holds no number.
pub async fn reset(world: &World, dir: &Path) -> Option<u64> {
    let written = small::read(world, &dir.join(RESET)).await.ok().flatten()?;
    quorate_base::text::decode(&written).ok()?.trim().parse().ok()
}

/// Removes the file after the new first token was created.
pub async fn has_reset(world: &World, dir: &Path) {
    let _: std::io::Result<()> = world.disk.remove(&dir.join(RESET)).await;
}
