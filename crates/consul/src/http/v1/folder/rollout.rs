//! The record of a rollout, and the refusal to publish a draft that has failed on a canary (C6).

use http::StatusCode;

use super::read::{ExtraWatchScope, respond};
use super::{date, no_draft, prefix};
use crate::acl::{self, AccessLevel, AclResource, Authorizer};
use crate::api::rollout::{HostState, Rollout, RolloutHost};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::HttpError;
use crate::http::server_call::BodyReuse;
use crate::http::{HandlerResult, ServerCall};
use crate::state::folder::{ExpectedHost, FolderChange};
use crate::state::{Key, State};
use crate::store::ReadOptions;

/// `GET /v1/folder/rollout/:prefix`
pub async fn get(call: ServerCall) -> HandlerResult {
    call.query.check_exclusive(&["revision", "draft"])?;
    let prefix = prefix(&call)?;
    let folder = prefix.clone();
    let revision = call.query.index("revision")?;
    let draft = call.query.text("draft").filter(|name| !name.is_empty()).map(String::from);
    let (canaries, account) = (call.context.canaries.clone(), call.account.clone());
    let rollout = move |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Key, folder.as_bytes(), AccessLevel::Read)?;
        let newest = state.revision().max(1);
        if let Some(revision) = revision.filter(|revision| *revision > newest) {
            return Err(HttpError::bad_request(format!(
                "revision {revision} is ahead of the store, which is at {newest}"
            )));
        }
        let mut rollout = Rollout::default();
        rollout.folder_revision = state.folder_revision(folder.as_bytes());
        let hosts = if let Some(name) = &draft {
            let draft = state.draft(&folder, name).ok_or_else(|| no_draft(&folder, name))?;
            rollout.revision = draft.revision;
            state.draft_rollout(draft, &canaries.by_name(&draft.canary))
        } else {
            rollout.revision = revision.unwrap_or(rollout.folder_revision);
            state.rollout(&folder, rollout.revision)
        };
        // A host can follow a folder above this one. The name of that folder is a prefix of the one that the client has
        // named, so it reveals nothing.
        let is_visible = |host: &ExpectedHost<'_>| host.prefix <= folder || may_read(authorizer, &host.prefix);
        let hosts = hosts.into_iter().filter(is_visible).map(|host| encode(host, authorizer));
        Ok(LazyJson::envelope(&rollout, [("Hosts", LazyJson::built(&account, hosts)?)]))
    };
    respond(&call, (&prefix, ExtraWatchScope::Rollouts), BodyReuse::Watchers, rollout).await
}

fn may_read(authorizer: &Authorizer, prefix: &Key) -> bool {
    authorizer.permissions().allows(AclResource::Key, prefix.as_bytes(), AccessLevel::Read)
}

fn encode(expected: ExpectedHost<'_>, authorizer: &Authorizer) -> RolloutHost {
    let report = expected.row.report.clone();
    let mut host = RolloutHost::default();
    host.host = expected.host;
    host.prefix = expected.prefix.to_string();
    host.state = expected.state;
    host.revision = report.revision;
    host.draft = report.draft;
    host.time = date(expected.row.time);
    // An error can quote any file of the host.
    let is_readable = report.error.is_empty() || may_read(authorizer, &expected.prefix);
    host.error = if is_readable { report.error } else { "(the token may not read the folder of this host)".into() };
    host
}

/// Refuses a draft that has failed on a canary, unless the request has `force`.
pub async fn check_canaries(call: &ServerCall, prefix: &Key, name: &str) -> Result<(), HttpError> {
    if call.query.switch("force")? {
        return Ok(());
    }
    let has_canary = |state: &State| state.draft(prefix, name).is_some_and(|draft| !draft.canary.is_empty());
    let read =
        |state: &State, authorizer: &Authorizer| Ok::<_, HttpError>(has_canary(state).then(|| authorizer.clone()));
    let response = Box::pin(call.store.read_once(&call.caller, &ReadOptions::default(), read)).await?;
    let Some(authorizer) = response.value.flatten() else { return Ok(()) };
    let (store, prefix, name) = (call.store.clone(), prefix.clone(), name.to_owned());
    // It visits the report of every host, also those that have arrived while it waited for its turn.
    let check = move || {
        let state = store.unchecked().read_local(State::clone);
        let Some(draft) = state.draft(&prefix, &name) else { return Ok(()) };
        let canaries = state.draft_rollout(draft, &|_| false);
        let Some(failed) = canaries.into_iter().find(|host| host.state == HostState::Failed) else { return Ok(()) };
        let publish = FolderChange::Publish { prefix, name: name.clone(), revision: draft.revision };
        acl::permit(&state, authorizer.permissions(), &publish.into())?;
        let RolloutHost { host, error, .. } = encode(failed, &authorizer);
        let cure = "Correct the draft, or publish it with -force (?force)";
        Err(HttpError::new(
            StatusCode::CONFLICT,
            format!("The draft {name:?} has failed on {host:?}. {cure}. The error: {error:?}"),
        ))
    };
    call.offload().run(check).await?
}
