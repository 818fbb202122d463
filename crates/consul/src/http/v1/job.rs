//! `/v1/job`: the last successful run of each job that runs once in a period (guarantees.md G8).
//!
//! A job is named by the key of its lock. The server never decides whether a job is due: its client does, while it holds
//! that lock.

use std::time::Duration;

use axum::body::Body;
use http::Method;

use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::decode::Unknown;
use crate::api::job::{self as api, NewJobRun};
use crate::http::parameters::{FRESH, flag, number};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, no_state, seen};
use crate::http::{HandlerResult, HttpCall, ServerCall, extract};
use crate::limits;
use crate::state::{Command, JobRun, Key, State, campaign};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/job/{*key}",
        docs: "Shows the last successful run of the job that has this lock, and the server's clock.",
        parameters: &[FRESH, &[flag("recurse", "Lists the jobs of all locks with this prefix.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(get(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/job/{*key}",
        docs: "Records a successful run of the job that has this lock.",
        parameters: &[&[number("fence", "The fencing token with which the run holds the lock. Required.")]],
        body: RequestBodyKind::Json("When the run began, and the period of the job."),
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(put(call, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/job/{*key}",
        docs: "Forgets the last run of a job, so that its next command runs.",
        parameters: &[&[number("fence", "The `Fence` of the run. Any other run stays. Required.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    },
];

/// The beginning of the path. The rest is the key.
const ROUTE: &str = "/v1/job/";
/// The end of the year 9999, in milliseconds since 1970. Every client can show a time up to here.
const MAX_MILLIS: u64 = 253_402_300_799_999;

/// `GET /v1/job/:key`
pub async fn get(call: ServerCall) -> HandlerResult {
    let is_list = call.query.has("recurse");
    let key = if is_list { extract::key_after(&call.head.uri, ROUTE)? } else { named(&call)? };
    let options = call.query.freshness()?;
    // An older cluster cannot record a run. If it said that there is none, every host would run the job.
    call.store.unchecked().raft().require_version(campaign::FIRST_VERSION).await?;
    let read = |state: &State, authorizer: &Authorizer| {
        if is_list {
            call.context.access.authorize_listing(authorizer, key.as_bytes())?;
        } else {
            authorizer.demand(AclResource::Key, key.as_bytes(), AccessLevel::Read)?;
        }
        Ok(seen(state, authorizer))
    };
    let response = call.read_once(&options, read).await?;

    let (state, _) = response.value.as_deref().ok_or_else(no_state)?;
    let is_long = is_list && call.is_long(state.job_runs(key.as_bytes()).take(limits::INLINE_ROWS + 1).count());
    let (now, headers) = (call.context.world.clock.wall().0, reply::indexed(&response));
    let select = move |state: &State, authorizer: &Authorizer| {
        let runs = if is_list {
            let visible = state.job_runs(key.as_bytes()).filter(|(lock, _)| authorizer.key(lock.as_bytes()));
            Vec::from_iter(visible.map(|(lock, run)| (lock.clone(), run.clone())))
        } else {
            Vec::from_iter(state.job_run(&key).map(|run| (key.clone(), run.clone())))
        };
        let runs = LazyJson::list(runs, |(lock, run)| to_api(lock, run));
        Ok(LazyJson::envelope(&api::JobRuns { now, runs: Vec::new() }, [("Runs", runs)]))
    };
    call.show((response, headers), is_long, BodyReuse::Never, select).await
}

/// `PUT /v1/job/:key`
pub async fn put(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let lock = named(&call)?;
    let fence = fence(&call, "Missing fence: name the fencing token with which the run holds the lock, ?fence=")?;
    let NewJobRun { began, period_ms } = body::json(&call, &body, Unknown::Refused)?;
    check_millis("Began", began, "the start of the run, in milliseconds since 1970")?;
    check_millis("PeriodMs", period_ms, "the time from one run to the next, in milliseconds")?;
    let run = JobRun {
        began,
        ended: call.context.world.clock.wall().0,
        period: Duration::from_millis(period_ms),
        node: call.caller.agent().into(),
        fence,
    };
    super::kv::done(call.write(Command::RecordRun { lock, run: run.into() }).await?)
}

/// `DELETE /v1/job/:key`
pub async fn delete(call: ServerCall) -> HandlerResult {
    let lock = named(&call)?;
    let fence = fence(&call, "Missing fence: name the Fence of the run to forget, ?fence=, which a GET shows")?;
    super::kv::done(call.write(Command::ForgetRun { lock, fence }).await?)
}

/// Whether a run is missing at `now`, in milliseconds since 1970. Two runs can be up to one and a half periods apart,
/// because a run by hand makes the hosts skip a start within half a period. The time counts from the run's end, so a
/// long job is not overdue while it runs. `deploy/monitoring/alerts.yml` has the same rule.
pub(super) fn is_overdue(run: &JobRun, now: u64) -> bool {
    Duration::from_millis(now.saturating_sub(run.ended)) > run.period.saturating_add(run.period / 2)
}

pub(super) fn to_api(lock: &Key, run: &JobRun) -> api::JobRun {
    api::JobRun {
        key: lock.to_string(),
        began: run.began,
        ended: run.ended,
        period_ms: u64::try_from(run.period.as_millis()).unwrap_or(u64::MAX),
        node: run.node.clone(),
        fence: run.fence,
    }
}

fn named(call: &HttpCall) -> Result<Key, HttpError> {
    let key = extract::key_after(&call.head.uri, ROUTE)?;
    if key.as_bytes().is_empty() { Err(HttpError::bad_request("Missing key name")) } else { Ok(key) }
}

/// The gate leaves `?fence=` to the handler, because these routes have no `?lock=`: the path names the lock.
fn fence(call: &HttpCall, missing: &'static str) -> Result<u64, HttpError> {
    call.query.number("fence")?.ok_or_else(|| HttpError::bad_request(missing))
}

fn check_millis(field: &str, millis: u64, meaning: &str) -> Result<(), HttpError> {
    if (1..=MAX_MILLIS).contains(&millis) {
        return Ok(());
    }
    Err(HttpError::bad_request(format!("Invalid {field} {millis}: expected {meaning}, from 1 to {MAX_MILLIS}")))
}
