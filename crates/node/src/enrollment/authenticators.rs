//! Tells the authenticators of a host's ports what it shows to other hosts, and who those are.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::error::Result;
use crate::gossip::Gossip;
use crate::raft::{StateView, StateViewObserver};
use crate::rpc::PeerAuthenticator;
use crate::rpc::authenticator::InPlace;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::rpc::enrollment::exchange::invite_host;
use crate::rpc::enrollment::hosts::HostTrustStore;
use crate::state::TouchedRow;
use crate::sync::{Mutex, MutexExt};
use crate::tls::enrollment::host::{HostCertificate, HostKey};
use crate::world::World;

/// How a host proves who it is.
pub(super) struct PresentedIdentity {
    pub key: HostKey,
    pub endorsements: EndorsementChain,
    pub certificate: HostCertificate,
    pub in_place: Option<InPlace>,
}

pub(super) struct PortAuthenticators {
    world: World,
    pub hosts: HostTrustStore,
    inner: Mutex<AuthenticatorsInner>,
}

struct AuthenticatorsInner {
    presented: Arc<PresentedIdentity>,
    /// Those of the port for servers and of gossip. `None` until the node has made them.
    ports: Option<[PeerAuthenticator; 2]>,
    wan: Option<PeerAuthenticator>,
}

impl PortAuthenticators {
    pub fn new(world: &World, hosts: HostTrustStore, presented: PresentedIdentity) -> PortAuthenticators {
        PortAuthenticators {
            world: world.clone(),
            hosts,
            inner: Mutex::new(AuthenticatorsInner { presented: presented.into(), ports: None, wan: None }),
        }
    }

    pub fn presented(&self) -> Arc<PresentedIdentity> {
        self.inner.locked().presented.clone()
    }

    pub fn set_presented(&self, presented: PresentedIdentity) -> Result<()> {
        self.change(|inner| inner.presented = presented.into())
    }

    pub fn set_ports(&self, server: PeerAuthenticator, gossip: PeerAuthenticator) -> Result<()> {
        self.change(|inner| inner.ports = Some([server, gossip]))
    }

    pub fn set_wan_port(&self, authenticator: PeerAuthenticator) -> Result<()> {
        self.change(|inner| inner.wan = Some(authenticator))
    }

    /// Makes a change, and then gives each port's authenticator this host's certificate and trust store.
    fn change(&self, change: impl FnOnce(&mut AuthenticatorsInner)) -> Result<()> {
        let mut inner = self.inner.locked();
        change(&mut inner);
        if let Some(in_place) = &inner.presented.in_place {
            return self.apply_in_place(&inner, in_place);
        }
        if let Some(authenticator) = &inner.wan {
            authenticator.set_host(&self.world, &self.hosts.for_wan(), &inner.presented.certificate)?;
        }
        // `ports` is `[server, gossip]`. Gossip trusts no CA, so it is left out until a roll lets it verify hosts.
        let mut authenticators = inner.ports.iter().flatten().take(if self.hosts.roll().is_some() { 2 } else { 1 });
        authenticators.try_for_each(|authenticator| {
            authenticator.set_host(&self.world, &self.hosts, &inner.presented.certificate)
        })
    }

    /// The end of `change` for a host that had its data before its join token. All ports use the host's key from its
    /// enrollment on, so that the start of the roll ends no connection of a host.
    fn apply_in_place(&self, inner: &AuthenticatorsInner, in_place: &InPlace) -> Result<()> {
        let has_roll = self.hosts.roll().is_some();
        if !has_roll && in_place.ca.is_none() {
            return Ok(());
        }
        let (lan, wan) = (&self.hosts, &self.hosts.for_wan());
        // Each port with its trust store, and whether it connects only to servers.
        let ports = inner.ports.iter().flat_map(|[server, gossip]| [(server, lan, true), (gossip, lan, false)]);
        for (authenticator, hosts, expects_servers) in
            ports.chain(inner.wan.iter().map(|authenticator| (authenticator, wan, true)))
        {
            let ca = in_place.ca.clone().filter(|_| !has_roll);
            authenticator.set_in_place(&self.world, InPlace { ca, expects_servers, ..in_place.clone() })?;
            authenticator.set_host(&self.world, hosts, &inner.presented.certificate)?;
        }
        Ok(())
    }

    /// Applies each roll to gossip. Runs until it is dropped.
    pub async fn follow(&self, gossip: &Gossip) {
        let mut roll = None;
        loop {
            roll = self.hosts.next_roll(roll.as_ref()).await;
            if let Err(error) = self.change(|_| {}) {
                tracing::error!(%error, "gossip cannot use the keys of the hosts");
            }
            gossip.exclude(roll.iter().flat_map(|roll| &roll.revoked).map(|revoked| revoked.id).collect()).await;
        }
    }
}

/// A server refuses a host as soon as it has applied the revocation, before it responds to any client.
impl StateViewObserver for PortAuthenticators {
    fn published(&self, view: &Arc<StateView>, _: Option<&[TouchedRow]>) {
        self.hosts.set_state(&view.state);
    }
}

/// Lets the server of a fork invite the client agents of its original.
pub(crate) struct ForkInviter(pub(super) Arc<PortAuthenticators>);

impl ForkInviter {
    /// `host` is a gossip address.
    pub async fn invite(&self, host: SocketAddr, servers: &[SocketAddr]) {
        if let Err(error) = invite_host(&self.0.world, &self.0.presented().certificate, host, servers).await {
            tracing::debug!(%host, error, "cannot invite a host");
        }
    }
}
