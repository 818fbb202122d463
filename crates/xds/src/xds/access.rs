//! The checks of a token that no read of the HTTP API makes in time.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use super::status::StreamStatus;
use crate::acl::{AccessLevel, AclResource, AgentTokenPurpose, Authorizer, PermissionDenied, TokenBearer};
use crate::budget::BudgetClient;
use crate::context::ProtocolContext;
use crate::error::Error;
use crate::limits;
use crate::secret::Secret;
use crate::store::{AccessError, Caller, ConfirmWithLeader};

/// How often the permission of a sidecar is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The token and the address with which a client has come.
#[derive(Clone)]
pub(super) struct ClientIdentity {
    pub context: Arc<ProtocolContext>,
    /// Empty if the client has none. As in the HTTP API, it then has the agent's default token.
    pub token: Secret,
    pub address: IpAddr,
}

impl ClientIdentity {
    pub fn caller(&self) -> Caller {
        let token = match self.token.0.as_str() {
            "" => Secret(self.context.tokens.get(AgentTokenPurpose::Default)),
            _ => self.token.clone(),
        };
        self.context.caller(token, Some(self.address)).confirming(ConfirmWithLeader::IfPossible)
    }

    pub fn budget_client(&self) -> BudgetClient {
        self.context.client(&self.caller())
    }

    pub async fn authorize(
        &self,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<Authorizer, AccessError> {
        let caller = self.caller();
        let checking = Box::pin(self.context.authorize(&caller, may));
        let checked = self.context.world.timeout(limits::XDS_SILENCE, checking).await;
        checked.unwrap_or_else(|| Err(Error::Retry("no server has confirmed the token in time".into()).into()))
    }

    /// A sidecar gets the private key of its service.
    pub async fn demand_sidecar(&self, service: &str) -> Result<(), StreamStatus> {
        self.authorize(&|authorizer| authorizer.demand(AclResource::Service, service, AccessLevel::Write)).await?;
        Ok(())
    }

    /// Waits until the token has ended, or may no longer be that of this service's sidecar. An outage is no refusal.
    pub async fn sidecar_refused(self, service: String) -> StreamStatus {
        loop {
            self.context.world.sleep(RECHECK_INTERVAL).await;
            match self.demand_sidecar(&service).await {
                Err(status) if status.is_refusal() => return status,
                _ => {}
            }
        }
    }

    /// Whether an empty list of instances may hide some. The HTTP API says so only to a client with a token.
    pub async fn may_miss_instances(&self, service: &str, connect: bool) -> Result<bool, Error> {
        let may = |authorizer: &Authorizer| {
            authorizer.demand(AclResource::Service, service, AccessLevel::Read)?;
            if authorizer.is_open() || *authorizer.permissions().bearer() != TokenBearer::Anonymous {
                return Ok(());
            }
            // A proxy has a name of its own.
            if connect {
                authorizer.permissions().demand_all(AclResource::Service, "", AccessLevel::Read)?;
            }
            authorizer.permissions().demand_all(AclResource::Node, "", AccessLevel::Read)
        };
        match self.authorize(&may).await {
            Err(AccessError::Failed(error)) => Err(error),
            checked => Ok(checked.is_err()),
        }
    }
}
