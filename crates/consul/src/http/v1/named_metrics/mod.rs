//! The metrics that name a job, a service, a lock or a quota.
//!
//! Names are data, so these metrics are not in the node's registry. A request gets a name if its token may read the data
//! itself, or has a `metric` rule for it. The series come from this server's own state, never wait for a leader, and never
//! visit all keys. `selection.rs` bounds their number.

mod jobs;
mod locks;
mod quotas;
mod selection;
mod services;

use std::sync::Arc;
use std::time::Duration;

use self::selection::left_out_families;
use super::summary::KeyListPermission;
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::context::DataBackend;
use crate::http::HttpCall;
use crate::http::server::reply::HttpError;
use crate::limits::INLINE_ROWS;
use crate::state::{Key, State};
use crate::store::authorized::PrefixViewer;
use crate::telemetry::metrics::MetricFamily;

/// How long a scrape waits for the leader's series. Prometheus gives up after 10 s, and would lose all other metrics too.
const LEADER_SERIES_WAIT: Duration = Duration::from_secs(5);

/// What one request for the metrics sees.
struct ScrapeView {
    state: State,
    /// `None` if this server does not know the token, which then gets no names.
    authorizer: Option<Authorizer>,
    listing: KeyListPermission,
    /// `None` for the same reason.
    prefixes: Option<PrefixViewer>,
}

impl ScrapeView {
    /// Whether a `metric` rule gives the series with this name, whatever else the token may read.
    fn has_rule_for(&self, name: &[u8]) -> bool {
        let allows = |it: &Authorizer| it.permissions().allows(AclResource::Metric, name, AccessLevel::Read);
        self.authorizer.as_ref().is_some_and(allows)
    }

    fn shows_key(&self, key: &Key) -> bool {
        self.authorizer.as_ref().is_some_and(|authorizer| self.listing.shows(authorizer, key))
    }
}

/// The series for this request. A client agent has none.
pub(super) async fn collect(call: &HttpCall) -> Result<Vec<MetricFamily>, HttpError> {
    let mut families = Vec::new();
    let DataBackend::Server(store) = &call.context.backend else { return Ok(families) };
    let state = store.unchecked().read_local(State::clone);
    let view = Arc::new(ScrapeView {
        authorizer: store.local_authorizer(&call.caller).ok(),
        listing: KeyListPermission::new(call, "".into()),
        prefixes: store.prefix_viewer(&call.caller, &state).ok(),
        state,
    });

    let runs = view.state.job_runs(b"").take(INLINE_ROWS + 1).count();
    if runs > 0 {
        let (view, now) = (view.clone(), call.context.world.clock.wall().0);
        let jobs = call.offload().run_if(call.is_long(runs), move || jobs::select(&view, now)).await?;
        families.extend(jobs.families());
    }

    // If an overloaded leader leaves all of them out, the supplied alerts notice that.
    if store.unchecked().leads() {
        let (offload, is_long) = (call.offload(), call.is_long(LeaderSeries::rows(&view.state)));
        let pending = offload.run_if(is_long, move || LeaderSeries::select(&view));
        if let Some(Ok(series)) = call.context.world.timeout(LEADER_SERIES_WAIT, pending).await {
            families.extend(series.families());
        }
    }
    Ok(families)
}

/// The series that are many, so that only one server exports them.
struct LeaderSeries {
    services: services::ServiceSelection,
    locks: locks::LockSelection,
    quotas: quotas::QuotaSelection,
}

impl LeaderSeries {
    /// The rows that a selection visits. Only a small number is exact.
    fn rows(state: &State) -> usize {
        let catalog = state.catalog().counts();
        let locks = state.kv().holds().map(|(_, key)| key).chain(state.revoked_locks()).take(INLINE_ROWS + 1).count();
        let quotas = state.prefix_quotas().take(INLINE_ROWS + 1).count();
        catalog.instances + catalog.checks + locks + state.queues().len() + quotas
    }

    fn select(view: &ScrapeView) -> LeaderSeries {
        LeaderSeries { services: services::select(view), locks: locks::select(view), quotas: quotas::select(view) }
    }

    fn families(&self) -> Vec<MetricFamily> {
        let mut families = vec![services::family(&self.services)];
        families.extend(locks::families(&self.locks));
        families.extend(quotas::families(&self.quotas));
        families.extend(left_out_families(&[
            ("service", self.services.left_out()),
            ("lock", self.locks.left_out()),
            ("quota", self.quotas.left_out()),
        ]));
        families
    }
}
