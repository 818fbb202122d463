//! Charges a forwarded request to its client: its wait, and the part of its response that this node receives in
//! advance. Otherwise one client could use up the link to the server, which all clients of an agent share.

use axum::body::Body;
use http_body_util::BodyExt;
use hyper::body::Body as _;

use super::admission::waits_of;
use super::middleware::gate;
use super::server::charging::ChargedMarker;
use super::server::reply::Response;
use super::{ENDLESS, HttpContext, RoutedRequest, backlog, may_wait};
use crate::budget::BudgetResource::{self, Responses, Waits};
use crate::budget::{BudgetAccount, BudgetClient, BudgetConnection, BudgetPermit};
use crate::error::Result;
use crate::limits;
use crate::store::Caller;

/// A request that another node serves.
pub(super) struct RequestInTransit<'a> {
    context: &'a HttpContext,
    caller: Caller,
    connection: BudgetConnection,
    waits: usize,
    is_endless: bool,
}

impl<'a> RequestInTransit<'a> {
    pub fn new(context: &'a HttpContext, incoming: &RoutedRequest) -> Self {
        let RoutedRequest { route, head, query, source } = incoming;
        RequestInTransit {
            context,
            caller: gate::caller_of(context, query, &head.headers, source.peer),
            connection: source.connection.clone(),
            waits: waits_of(head, may_wait(&head.uri), query) * limits::FORWARDED_WAIT_WEIGHT,
            is_endless: ENDLESS.contains(&route.path),
        }
    }

    /// Awaits the `first` attempt, and returns a response that keeps its permits until it is sent. If the client's
    /// share has no capacity for it, it is dropped, and requested `again` when there is. Without `again`, as for a
    /// write, it is charged even beyond the share.
    ///
    /// # Errors
    /// Those of the requests, and [`Error::Busy`](crate::error::Error::Busy) if the share has no capacity.
    pub async fn respond(
        &self,
        first: impl Future<Output = Result<Response>>,
        again: Option<impl Future<Output = Result<Response>>>,
    ) -> Result<Response> {
        let wait = match self.waits {
            0 => BudgetPermit::default(),
            waits => {
                self.account().admit_wait()?;
                self.try_acquire(Waits, waits).await.ok_or_else(|| self.account().refuse(Waits))?
            }
        };
        let response = first.await?;
        // This node receives at most one flow-control window of the response before its client reads it.
        let window = u64::from(limits::CARRIED_WINDOW);
        let buffered = response.body().size_hint().upper().map_or(window, |size| size.min(window)) as usize;
        let (response, memory) = match again {
            _ if buffered <= limits::UNCOUNTED_BYTES => return Ok(response),
            _ if response.extensions().get::<ChargedMarker>().is_some() => return Ok(response),
            _ if self.is_endless => (response.map(|body| self.stream(body, buffered)), BudgetPermit::default()),
            None => (response, self.account().charge(Responses, buffered)),
            Some(again) => match self.try_acquire(Responses, buffered).await {
                Some(permit) => (response, permit),
                None => {
                    drop(response);
                    let permit = self.account().acquire(Responses, buffered).await?;
                    (again.await?, permit)
                }
            },
        };
        let permits = [wait, memory];
        // Unlike the other adapters, this one keeps the length of the body.
        Ok(response.map(|body| {
            Body::new(body.map_err(move |error| {
                let _ = &permits;
                error
            }))
        }))
    }

    /// Charges the `window` of an endless response only while the client is behind.
    fn stream(&self, body: Body, window: usize) -> Body {
        let client = (self.context.common.clone(), self.caller.clone(), self.connection.clone());
        backlog::charged(&self.context.world, body, move || {
            let (context, caller, connection) = client.clone();
            async move {
                context.identify(&caller).await;
                connection.account(context.client(&caller)).acquire_now(Responses, window)
            }
        })
    }

    pub fn client(&self) -> BudgetClient {
        self.context.client(&self.caller)
    }

    pub fn account(&self) -> BudgetAccount {
        self.connection.clone().account(self.client())
    }

    /// Takes a permit without waiting for capacity. A caller whose token is not resolved yet shares with the anonymous
    /// clients, so if that fails, this resolves the token and tries the caller's own share.
    async fn try_acquire(&self, resource: BudgetResource, amount: usize) -> Option<BudgetPermit> {
        if let Some(permit) = self.account().try_acquire(resource, amount) {
            return Some(permit);
        }
        self.context.identify(&self.caller).await;
        self.account().try_acquire(resource, amount)
    }
}
