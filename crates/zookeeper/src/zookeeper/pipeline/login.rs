//! The requests that add credentials to a connection: digests and SASL.
//!
//! Both add an identity for access lists. With the password of one of `zookeeper.users`, the connection also gets the
//! token of that user, and can become a superuser.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use subtle::ConstantTimeEq;

use super::RequestPipeline;
use crate::config::ZooKeeperUser;
use crate::error::{Error, Result};
use crate::limits;
use crate::secret::Secret;
use crate::state::zookeeper::{ZnodeWriteRequest, ZooKeeperIdentity};
use crate::zookeeper::sasl::SaslChallenge;

impl RequestPipeline<'_> {
    /// Whether the request `auth` succeeds.
    pub(super) async fn authenticate(&mut self, scheme: &str, secret: &[u8]) -> Result<bool> {
        match scheme {
            ZooKeeperIdentity::DIGEST if secret.len() <= limits::ZOOKEEPER_SECRET => {
                self.add_digest(&String::from_utf8_lossy(secret)).await
            }
            // The connection has these already.
            ZooKeeperIdentity::IP => Ok(true),
            ZooKeeperIdentity::X509 => Ok(self.service.tls.is_some()),
            _ => Ok(false),
        }
    }

    /// Adds the identity for `name:password`. As in ZooKeeper, any password makes an identity. It is checked only if
    /// the name would give more: a token, or the rights of a superuser.
    async fn add_digest(&mut self, text: &str) -> Result<bool> {
        let (name, password) = text.split_once(':').unwrap_or((text, ""));
        let is_privileged = |user: &ZooKeeperUser| user.token.is_some() || user.is_superuser;
        // With the reserved name, the password is the secret of a token.
        let is_accepted = if name == ZooKeeperUser::RESERVED_NAME {
            self.use_token(Secret(password.into())).await?
        } else if self.service.users.load().get(name).is_some_and(is_privileged) {
            self.log_in(name, |stored| bool::from(sha1(stored).ct_eq(&sha1(password))).then_some(())).await?.is_some()
        } else {
            true
        };
        Ok(is_accepted
            && self.add_identity(ZooKeeperIdentity::DIGEST, format!("{name}:{}", STANDARD.encode(sha1(text))))?)
    }

    /// The next message of the server. `None` if the login has failed.
    pub(super) async fn sasl(&mut self, message: &[u8]) -> Result<Option<String>> {
        // An empty message begins the exchange, and gets a challenge.
        if message.is_empty() {
            return Ok(Some(self.challenge.insert(SaslChallenge::new(self.service.world.entropy.uuid())).encode()));
        }
        let Some(response) = self.challenge.take().and_then(|challenge| challenge.decode_response(message)) else {
            let cause = "no valid response of DIGEST-MD5, which is the only mechanism of SASL here";
            self.service.logins.report(self.session.client.caller.address(), cause);
            return Ok(None);
        };
        let Some(proof) = self.log_in(response.user(), |stored| response.verify(stored)).await? else {
            return Ok(None);
        };
        Ok(self.add_identity(ZooKeeperIdentity::SASL, response.user().into())?.then_some(proof))
    }

    /// Fails if a reload has changed a user of this connection, so that the client must log in again (A1).
    pub(super) fn check_users(&self) -> Result<()> {
        match self.users.iter().find(|(name, user)| self.service.users.load().get(*name) != Some(*user)) {
            Some((name, _)) => Err(Error::Retry(format!("its user {name:?} has changed in zookeeper.users"))),
            None => Ok(()),
        }
    }

    /// Runs before the refusal of a login is sent. A *provisional* session is one that this connection has opened
    /// without a token that has a permission, and that owns no node. It counts against the handshakes of its address.
    /// So it is closed, and its refusal is throttled: a client that retries in a loop then leaves enough handshakes for
    /// its neighbours.
    pub(super) async fn end_after_refused_login(&mut self) -> Result<()> {
        if !self.session.is_provisional() {
            // Check the session's permission now, because the connection ends before a renewal could do so.
            return self.output.lease.authorize_or_condemn().await.map(drop);
        }
        let address = self.session.client.caller.address();
        // No user has this name, so only refusals wait here. A timeout just ends the wait.
        drop(self.service.logins.admit(address, Some(ZooKeeperUser::RESERVED_NAME), self.login_timeout()).await);
        self.output.lease.release();
        self.session.write(vec![ZnodeWriteRequest::Close]).await.map(drop)
    }

    /// How long a login may wait for the throttle: as long as a renewal of the lease waits for the client's token.
    fn login_timeout(&self) -> Duration {
        self.output.lease.timeout() / 12
    }

    /// Gives the connection what a user has, if `verify` accepts the user's password.
    async fn log_in<T>(&mut self, name: &str, verify: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>> {
        let service = self.service;
        let address = self.session.client.caller.address();
        let user = service.users.load().get(name).cloned();
        let attempt = service.logins.admit(address, user.as_ref().map(|_| name), self.login_timeout()).await?;
        let proof = user.as_ref().and_then(|user| verify(&user.password.0));
        attempt.end(proof.is_some());
        let Some(user) = user.filter(|_| proof.is_some()) else { return Ok(None) };
        if let Some(token) = &user.token
            && !self.use_token(token.clone()).await?
        {
            service.logins.report(address, format_args!("the token of {name:?} in zookeeper.users does not exist"));
            return Ok(None);
        }
        self.session.client.credentials.is_superuser |= user.is_superuser;
        self.users.insert(name.into(), user);
        Ok(proof)
    }

    /// `false` if the token is unknown.
    async fn use_token(&mut self, token: Secret) -> Result<bool> {
        let caller = self.service.context.caller(token, self.session.client.caller.address());
        let is_known = self.session.knows_token(&caller).await?;
        if is_known {
            self.set_caller(caller);
            self.implicit_token = None;
        } else {
            caller.unknown_token_reporter()(&self.service.world, "a login of ZooKeeper");
        }
        Ok(is_known)
    }

    /// `false` if the connection has too many.
    fn add_identity(&mut self, scheme: &str, id: String) -> Result<bool> {
        let identity = ZooKeeperIdentity { scheme: scheme.into(), id };
        let identities = &mut self.session.client.credentials.identities;
        if !identities.contains(&identity) {
            if identities.len() == limits::ZOOKEEPER_IDENTITIES {
                return Ok(false);
            }
            identities.push(identity);
            self.session.retry_watches()?;
        }
        Ok(true)
    }
}

fn sha1(text: &str) -> Vec<u8> {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes()).as_ref().into()
}
