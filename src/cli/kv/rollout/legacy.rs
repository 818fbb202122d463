//! Derives a rollout from the reports, for agents of a release without `/v1/folder/rollout`.
//!
//! These know only the hosts that report on exactly this folder now.

use quorate_api::filter::{self, Filter};

use crate::api::folder::{Draft, Host, HostStatus};
use crate::api::rollout::{HostState, Rollout, RolloutHost};
use crate::client::http::Http;
use crate::client::kv::{Answer, ReadOptions};
use crate::error::{Error, Result};

pub async fn read(
    http: &Http,
    prefix: &str,
    revision: Option<u64>,
    name: &str,
    options: &ReadOptions,
) -> Result<Answer<Rollout>> {
    let mut drafts = http.folder_drafts(prefix, &ReadOptions::default()).await?.data;
    drafts.retain(|draft| draft.prefix == prefix);
    let own = drafts.iter().find(|draft| draft.name == name);
    if own.is_none() && !name.is_empty() {
        return Err(Error::Request(format!("{prefix:?} has no draft {name:?}: it may be published or discarded")));
    }
    let status = http.folder_status(prefix, options).await?;
    let canary = own.map_or("", |draft| &draft.canary);
    let by_name =
        Filter::<Host>::parse(canary).ok().filter(|_| filter::paths(canary).iter().all(|path| path == "Host"));
    let mut rollout = Rollout::default();
    rollout.folder_revision = status.data.revision;
    rollout.revision = own.map(|draft| draft.revision).or(revision).unwrap_or(status.data.revision);
    for HostStatus { host, revision, draft, error, time } in status.data.hosts {
        let identity = Host { host, ..Host::default() };
        let is_newer = |other: &Draft| other.name == draft && own.is_none_or(|own| own.revision < other.revision);
        let mut host = RolloutHost::default();
        host.state = match draft == name && revision >= rollout.revision {
            true if error.is_empty() => HostState::Applied,
            true => HostState::Failed,
            false if !by_name.as_ref().is_some_and(|filter| filter.wants(&identity)) => continue,
            false if drafts.iter().any(is_newer) => HostState::Canary,
            false => HostState::Behind,
        };
        host.host = identity.host;
        host.prefix = prefix.into();
        host.revision = revision;
        host.draft = draft;
        host.error = error;
        host.time = time;
        rollout.hosts.push(host);
    }
    Ok(Answer {
        data: rollout,
        index: status.index,
        known_leader: status.known_leader,
        last_contact: status.last_contact,
    })
}
