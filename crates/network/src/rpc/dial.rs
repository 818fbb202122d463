//! Connects to one peer, with pauses between failures. So calls to a dead peer fail fast.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use uuid::Uuid;

use super::authenticator::PendingProof;
use super::error::{DisconnectReason, RpcError};
use super::handshake::{ConnectionPurpose, Hello, handshake};
use super::{PeerAuthenticator, RpcIdentity, hold};
use crate::backoff::Backoff;
use crate::limits;
use crate::world::{BoxStream, Instant, ProblemKind, World};

/// First pause after a failed connection. Each further failure doubles it, up to `RPC_BACKOFF_CAP`.
const RPC_BACKOFF_FIRST: Duration = Duration::from_millis(50);

/// Opens connections to one peer.
pub(super) struct PeerDialer {
    pub(super) world: World,
    pub(super) identity: RpcIdentity,
    pub(super) peer: SocketAddr,
    target: Option<Uuid>,
    /// Whether the peer is a server that this node needs, so that a lasting failure is a problem.
    pub(super) is_needed: bool,
    failures: Mutex<DialFailures>,
}

struct DialFailures {
    backoff: Backoff,
    /// The end of the pause, and the error for all attempts until then.
    pause: Option<(Instant, RpcError)>,
    failed: Option<Instant>,
    /// Whether nothing listened or responded at the last attempt.
    is_absent: bool,
}

impl Default for DialFailures {
    fn default() -> DialFailures {
        let backoff = Backoff::new(RPC_BACKOFF_FIRST, limits::RPC_BACKOFF_CAP);
        DialFailures { backoff, pause: None, failed: None, is_absent: false }
    }
}

impl PeerDialer {
    pub(super) fn new(world: World, identity: RpcIdentity, peer: SocketAddr, target: Option<Uuid>) -> Self {
        PeerDialer { world, identity, peer, target, is_needed: false, failures: Mutex::default() }
    }

    /// Returns the last error if the pause after it is not over.
    pub(super) fn gate(&self) -> Result<(), RpcError> {
        match &hold(&self.failures).pause {
            Some((until, error)) if self.world.clock.now() < *until => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// When the last attempt to connect failed. `None` if it succeeded, or if there was none.
    pub(super) fn last_failure(&self) -> Option<Instant> {
        hold(&self.failures).failed
    }

    pub(super) fn is_peer_absent(&self) -> bool {
        hold(&self.failures).is_absent
    }

    /// Connects and does the handshake, within [`limits::RPC_CONNECT`].
    pub(super) async fn dial(&self, hello: &Hello) -> Result<BoxStream, RpcError> {
        let mut is_refused = false;
        let attempt = self.world.timeout(limits::RPC_CONNECT, self.connect(hello, &mut is_refused)).await;
        hold(&self.failures).is_absent = is_refused || attempt.is_none();
        let connected =
            attempt.unwrap_or_else(|| Err(self.not_sent(format!("no connection within {:?}", limits::RPC_CONNECT))));

        // A success ends the backoff, and a failure begins the next pause.
        match &connected {
            Ok(_) => *hold(&self.failures) = DialFailures::default(),
            Err(error) => self.failed(error.clone()),
        }
        // Tell the operator about a server that this node needs and cannot reach.
        if self.is_needed {
            let outcome = connected.as_ref().map_err(|error| match error {
                RpcError::NotSent { reason, .. } => reason.clone(),
                other => other.to_string(),
            });
            self.world.problems().observe(ProblemKind::ServerUnreachable, self.peer, &outcome);
        }
        connected
    }

    /// Opens a TCP connection, and does the TLS handshake and then ours. Sets `is_refused` if nothing listens there.
    async fn connect(&self, hello: &Hello, is_refused: &mut bool) -> Result<BoxStream, RpcError> {
        let stream = self.world.net.connect(self.peer).await;
        *is_refused = stream.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused);
        let stream = stream.map_err(|e| self.not_sent(e.to_string()))?;
        let secured = self.identity.authenticator.connect(&self.world, stream).await;
        let (stream, pending_proof) = secured.map_err(|lost| self.not_sent(lost.to_string()))?;
        let expected = (self.peer, self.identity.admission());
        handshake(stream, hello, expected, |stream, node| self.authorize_peer(stream, pending_proof, node)).await
    }

    /// Authorizes the peer, once its response to the hello has named its node id.
    fn authorize_peer(
        &self,
        stream: BoxStream,
        pending_proof: PendingProof,
        node: Uuid,
    ) -> Result<BoxStream, DisconnectReason> {
        // `true`: a peer that this node has dialed counts as a server, unless the roll says otherwise.
        let (stream, is_server) = PeerAuthenticator::admit(stream, pending_proof, node, true)
            .map_err(|exclusion| DisconnectReason::Io(exclusion.to_string()))?;
        if !is_server && self.identity.authenticator.expects_servers() {
            return Err(DisconnectReason::Protocol("it is no server"));
        }
        Ok(stream)
    }

    /// The current first message to the peer.
    pub(super) fn hello(&self, lane: ConnectionPurpose) -> Hello {
        Hello::new(&self.identity, self.target, lane)
    }

    /// Begins a pause, twice as long as the last one. It is shortened by a random part of up to a half, so that nodes
    /// do not all return at once.
    pub(super) fn failed(&self, error: RpcError) {
        let mut failures = hold(&self.failures);
        let pause = failures.backoff.advance();
        let jitter = self.world.entropy.below(pause.as_nanos() as u64 / 2);
        let now = self.world.clock.now();
        failures.pause = Some((now + pause - Duration::from_nanos(jitter), error));
        failures.failed = Some(now);
    }

    pub(super) fn not_sent(&self, reason: String) -> RpcError {
        RpcError::NotSent { peer: self.peer, reason }
    }
}
