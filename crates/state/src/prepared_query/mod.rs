//! Prepared queries: which queries are valid, which query responds to a name, and which instances it finds. All
//! functions are pure, and HTTP and DNS share them. `state/query.rs` stores the queries.

pub mod near;
mod template;

#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use uuid::Uuid;

use crate::api::duration::GoDuration;
use crate::api::query::{Dns, Query, Service};
use crate::state::catalog::{CheckStatus, ServiceRow, in_mesh};
use crate::state::{self, PreparedQueryRow, State};

/// Checks a query, and turns it into its stored form.
///
/// # Errors
/// What is wrong with it.
pub fn checked(query: Query) -> Result<state::PreparedQuery, String> {
    // Clients that read a query, change it and send it back also send these fields.
    let query = Query { id: String::new(), create_index: 0, modify_index: 0, ..query };
    let Query { name, session, template, service, .. } = &query;
    let is_template = template::is(template)?;
    if service.service.is_empty() {
        return Err("Service.Service is missing: which service is asked for?".into());
    }
    if !service.peer.is_empty() || !service.sameness_group.is_empty() {
        return Err("Peer and SamenessGroup belong to cluster peering, which quorate lacks".into());
    }
    if service.failover.nearest_n < 0 {
        return Err(format!("Failover.NearestN must not be below 0, found {}", service.failover.nearest_n));
    }
    if name.is_empty() && session.is_empty() && !is_template {
        return Err("the query needs a name, or a session that it ends with".into());
    }
    ttl(&query.dns)?;
    if is_template {
        // If the template is invalid for one name, it is invalid for all.
        template::filled(&query, "")?;
    }
    let session = Some(session)
        .filter(|session| !session.is_empty())
        .map(|text| Uuid::try_parse(text).map_err(|_| format!("invalid session {text:?}: it is not an id")));
    Ok(state::PreparedQuery {
        name: name.clone(),
        template: is_template,
        session: session.transpose()?,
        definition: serde_json::to_string(&query).map_err(|error| error.to_string())?,
    })
}

/// The TTL of the query's DNS answers, in seconds.
///
/// # Errors
/// The text is not a duration, or is negative.
pub fn ttl(dns: &Dns) -> Result<Option<u32>, String> {
    if dns.ttl.is_empty() {
        return Ok(None);
    }
    let ttl: GoDuration = dns.ttl.parse().map_err(|error| format!("DNS.TTL: {error}"))?;
    let ttl = ttl.to_std().ok_or_else(|| format!("DNS.TTL must not be below 0, found {:?}", dns.ttl))?;
    Ok(Some(u32::try_from(ttl.as_secs()).unwrap_or(u32::MAX)))
}

/// A query as the API returns it.
pub fn to_api(id: Uuid, row: &PreparedQueryRow) -> Query {
    // The stored text was written from this type, so it can be read.
    let query: Query = serde_json::from_str(&row.query.definition).unwrap_or_default();
    Query { id: id.to_string(), create_index: row.create_index, modify_index: row.modify_index, ..query }
}

/// Finds a query by its id or by a name that it responds for. In a template, the parts of the name are filled in.
///
/// # Errors
/// The id of a template, because it needs a name.
pub fn resolve(state: &State, requested: &str) -> Result<Option<Query>, String> {
    let queries = state.queries();
    if let Some((id, row)) = id(requested).and_then(|id| Some((id, queries.get(id)?))) {
        if row.query.template {
            return Err("This query is a template: ask it by a name that begins with its own, not by its id".into());
        }
        return Ok(Some(to_api(id, row)));
    }
    let Some((id, row)) = queries.named(requested) else { return Ok(None) };
    let query = to_api(id, row);
    if row.query.template { template::filled(&query, requested).map(Some) } else { Ok(Some(query)) }
}

/// Reads an id in its usual form. Other forms of an id can be names.
pub fn id(text: &str) -> Option<Uuid> {
    const LENGTH: usize = uuid::fmt::Hyphenated::LENGTH;
    if text.len() == LENGTH { Uuid::try_parse(text).ok() } else { None }
}

/// The instances that a query finds, in the order in which clients should try them: the nearest first if the query
/// wants that, the others in random order.
pub fn find<'a>(
    state: &'a State,
    query: &Service,
    source: near::QuerySource<'_>,
    luck: &mut StdRng,
) -> Vec<&'a Arc<ServiceRow>> {
    let catalog = state.catalog();
    let name = if query.connect { in_mesh(&query.service) } else { query.service.clone() };
    let mut instances: Vec<_> = catalog.instances(&name).filter(|row| wanted(state, query, row)).collect();
    instances.shuffle(luck);
    near::sort(catalog, &query.near, source, &mut instances, |row| &row.node_name);
    instances
}

fn wanted(state: &State, requested: &Service, row: &ServiceRow) -> bool {
    let catalog = state.catalog();
    let own = LazyCell::new(|| BTreeSet::from_iter(row.service.tags.iter().map(|own| own.to_lowercase())));
    let has = |tag: &str| own.contains(&tag.to_lowercase()) || state.is_leader_tag_of(row, tag);
    let tagged = |tag: &String| tag.strip_prefix('!').map_or_else(|| has(tag), |unwanted| !has(unwanted));
    let worst = if requested.only_passing { CheckStatus::Passing } else { CheckStatus::Warning };
    let ignored = |id: &String| requested.ignore_check_ids.iter().flatten().any(|ignored| ignored == id);
    requested.tags.iter().flatten().all(tagged)
        && requested.service_meta.iter().flatten().all(|(key, value)| row.service.meta.get(key) == Some(value))
        && catalog.node(&row.node_name).is_some_and(|node| {
            requested.node_meta.iter().flatten().all(|(key, value)| node.node.meta.get(key) == Some(value))
        })
        && catalog
            .checks_of(&row.node_name, &row.service.id)
            .all(|row| row.check.status <= worst || ignored(&row.check.id))
}
