//! Checks the requests to the API of each agent (S3, A1). No log gives their order, so this searches for one.
//!
//! It keeps all states that explain the responses so far. At each response, any requests that are under way can have taken
//! effect first. A fault can undo what an agent has not stored, so the search ends at the first fault of that agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;

use super::{Checker, WAKE_UP};
use crate::expected::ExpectedResponse;
use crate::history::RecordedExchange;
use crate::model::{AGENT_MARK, ANONYMOUS, Agent, Permissions};
use crate::obligations::{self, Origin};
use crate::request::HttpResponse;
use crate::violation::Violation;

/// Writes without a response double the states. Beyond this number, the search gives up.
const MAX_STATES: usize = 100;

struct Call<'a> {
    exchange: &'a RecordedExchange,
    /// Without the rows of other clients. `None` if it may have taken effect or not.
    response: Option<HttpResponse>,
    /// Those that the agent can have used.
    permissions: Vec<Option<Permissions>>,
    /// After this time, it cannot take effect.
    end: Duration,
}

/// An agent, and the calls under way that have taken effect.
type State = (Agent, BTreeSet<usize>);

impl Checker<'_> {
    pub(super) fn check_agents(&mut self) {
        let mut calls: BTreeMap<IpAddr, Vec<Call<'_>>> = BTreeMap::new();
        for exchange in self.record.exchanges.iter().filter(|_| !self.setup.misconfigured) {
            let call = exchange.request.agent.map(|agent| (agent, self.call(exchange)));
            if let Some((agent, call)) =
                call.filter(|(_, it)| it.response.is_some() || exchange.request.method != "GET")
            {
                calls.entry(agent).or_default().push(call);
            }
        }
        // A run that has ended early does not tell.
        let otherwise = if self.setup.alone { Duration::MAX } else { Duration::ZERO };
        let until = |agent| self.setup.unaffected_addresses.get(agent).copied().unwrap_or(otherwise);
        let wrong = Vec::from_iter(calls.iter().filter_map(|(agent, calls)| search(calls, until(agent)).err()));
        self.verdict.violations.extend(wrong);
    }

    fn call<'a>(&self, exchange: &'a RecordedExchange) -> Call<'a> {
        let RecordedExchange { request, sent, received, .. } = exchange;
        let is_known = |response: &HttpResponse| {
            let body = response.body.to_string();
            // The agent keeps a registration that the cluster refuses, and reports an error.
            let is_excused = !self.setup.alone || body.contains("the cluster refuses it");
            !response.is_failure() || !is_excused || body.contains("AggregatedStatus")
        };
        let mut response = received.as_ref().map(|(_, response)| response.clone()).filter(is_known);
        if let Some(Value::Object(rows)) = response.as_mut().filter(|_| request.name.is_empty()).map(|it| &mut it.body)
        {
            rows.retain(|id, _| id.contains(AGENT_MARK));
        }
        // Other agents than the leader cache permissions, and may have none while they are cut off.
        let first = if self.setup.alone { sent.entries } else { 0 };
        let last = received.as_ref().map_or(self.moments.len() - 1, |(received, _)| received.entries);
        let mut permissions = Vec::from_iter(
            self.with_other_permissions(&request.token, first..=last).map(|it| it.permissions_of(&request.token)),
        );
        if self.setup.management.is_some() && !self.setup.alone && !exchange.undisturbed {
            permissions.extend([None, self.moments[0].model.permissions_of(ANONYMOUS)]);
        }
        let end = match exchange.ended {
            Some(ended) if response.is_some() => ended,
            Some(ended) if self.setup.alone => ended + WAKE_UP,
            _ => Duration::MAX,
        };
        Call { exchange, response, permissions, end }
    }
}

fn search(calls: &[Call<'_>], until: Duration) -> Result<(), Violation> {
    let mut ends = Vec::from_iter((0..calls.len()).filter(|number| calls[*number].end < until));
    ends.sort_by_key(|number| calls[*number].end);
    let (mut states, mut over) = (vec![State::default()], BTreeSet::new());
    for number in ends {
        let call = &calls[number];
        let begun = calls.iter().take_while(|other| other.exchange.sent.at <= call.end);
        let open = Vec::from_iter((0..begun.count()).filter(|other| !over.contains(other)));

        // Lets the calls under way take effect in every order, up to this one.
        let mut next = 0;
        while let Some((agent, done)) = states.get(next).cloned() {
            for other in open.iter().filter(|other| !done.contains(other) && !done.contains(&number)) {
                for after in calls[*other].outcomes(&agent) {
                    let state = (after, done.iter().copied().chain([*other]).collect());
                    states.extend(Some(state).filter(|state| !states.contains(state)));
                }
            }
            if states.len() > MAX_STATES {
                return Ok(());
            }
            next += 1;
        }

        let oldest = states[0].0.clone();
        for (agent, mut done) in std::mem::take(&mut states) {
            let is_explained = done.remove(&number) || call.response.is_none();
            states.extend(Some((agent, done)).filter(|state| is_explained && !states.contains(state)));
        }
        over.insert(number);
        let (request, Some(response)) = (&call.exchange.request, &call.response) else { continue };
        if states.is_empty() {
            let (expected, _) = call.execute(&oldest, call.permissions[0].as_ref());
            let violation = Violation::mismatch(
                "no order of an agent's requests explains a response",
                request,
                &expected,
                response,
            );
            return Err(violation.at(call.end));
        }
        obligations::count_request(Origin::Random, request.method, &request.target(), response.status);
    }
    Ok(())
}

impl Call<'_> {
    fn execute(&self, agent: &Agent, permissions: Option<&Permissions>) -> (ExpectedResponse, Agent) {
        let mut agent = agent.clone();
        (agent.execute(&self.exchange.request, permissions), agent)
    }

    /// The agents after it that agree with its response.
    fn outcomes(&self, agent: &Agent) -> impl Iterator<Item = Agent> {
        let all = self.permissions.iter().map(|permissions| self.execute(agent, permissions.as_ref()));
        all.filter(|(expected, _)| self.response.as_ref().is_none_or(|response| expected.explains(response)))
            .map(|it| it.1)
    }
}
