//! `translate_wan_addrs`: an agent shows the nodes and services of other datacenters with their WAN addresses.
//!
//! It is a setting of the agent that the client asks. So this agent rewrites the answer, and filters see the addresses
//! of the catalog, as in Consul.

use http::header::CONTENT_LENGTH;
use http::{HeaderMap, StatusCode};
use http_body_util::{BodyExt, Limited};
use serde_json::Value;

use crate::api::json::{self, Style};
use crate::error::Error;
use crate::http::routes::Route;
use crate::http::server::reply::{self, Response};
use crate::http::{Edge, Outcome};
use crate::limits;

/// It can have instances of another datacenter without being asked for one.
const EXECUTE: &str = "/v1/query/{name}/execute";

/// The beginnings of the other routes whose answers have addresses.
const LISTS: [&str; 5] =
    ["/v1/catalog/node", "/v1/catalog/service/", "/v1/catalog/connect/", "/v1/health/service/", "/v1/health/connect/"];

pub fn applies(route: &Route, is_for_other_datacenter: bool) -> bool {
    route.path == EXECUTE || (is_for_other_datacenter && LISTS.iter().any(|list| route.path.starts_with(list)))
}

/// Rewrites an answer that is not compressed. `asked` are the headers of the client.
pub async fn response(edge: &Edge, asked: &HeaderMap, pretty: bool, response: Response) -> Outcome {
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let failed = |why: String| Error::Retry(format!("Cannot translate the addresses of the answer: {why}"));
    let body = Limited::new(body, limits::MAX_TRANSLATED).collect().await.map_err(|error| failed(error.to_string()))?;
    let own = edge.identity.datacenter.clone();
    let style = if pretty { Style::Pretty } else { Style::Compact };
    let rewrite = move || {
        let mut document: Value = serde_json::from_slice(&body.to_bytes()).map_err(|error| error.to_string())?;
        translate(&mut document, &own);
        Ok(json::to_vec(&document, style))
    };
    let body = edge.world.blocking(rewrite).await.map_err(|lost| failed(lost.to_string()))?.map_err(failed)?;
    head.headers.remove(CONTENT_LENGTH);
    Ok(reply::json(asked, head.headers, body))
}

fn translate(value: &mut Value, own: &str) {
    let is_foreign = |node: &Value| node["Datacenter"].as_str().is_some_and(|name| name != own);
    match value {
        Value::Array(all) => all.iter_mut().for_each(|one| translate(one, own)),
        // The result of a prepared query.
        _ if value["Nodes"].is_array() => translate(&mut value["Nodes"], own),
        // A node with one service, or with a list or a map of them.
        _ if is_foreign(&value["Node"]) => {
            node(&mut value["Node"]);
            let services: Vec<&mut Value> = match value.get_mut("Services") {
                Some(Value::Array(services)) => services.iter_mut().collect(),
                Some(Value::Object(services)) => services.values_mut().collect(),
                _ => Vec::new(),
            };
            services.into_iter().for_each(|one| service(one, ""));
            value.get_mut("Service").into_iter().for_each(|one| service(one, ""));
        }
        // A node, alone or with the fields of a service.
        _ if is_foreign(value) => {
            node(value);
            service(value, "Service");
        }
        _ => {}
    }
}

fn node(node: &mut Value) {
    if let Some(address) = node["TaggedAddresses"]["wan"].as_str().filter(|address| !address.is_empty()) {
        node["Address"] = address.into();
    }
}

/// The names of its fields begin with `prefix`.
fn service(service: &mut Value, prefix: &str) {
    let wan = service[format!("{prefix}TaggedAddresses")]["wan"].clone();
    for name in ["Address", "Port"] {
        if !wan[name].is_null() && wan[name] != "" && wan[name] != 0 {
            service[format!("{prefix}{name}")] = wan[name].clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_nodes_and_services_of_other_datacenters_get_their_wan_addresses() {
        let node = |dc, address| json!({"Datacenter": dc, "Address": address, "TaggedAddresses": {"wan": "far"}});
        let service = |address, port| json!({"Address": address, "Port": port, "TaggedAddresses": {"wan": {"Address": "x", "Port": 0}}});
        let shapes = |dc, address, of_service| {
            json!([
                node(dc, address),
                {"Node": node(dc, address), "Service": service(of_service, 1)},
                {"Node": node(dc, address), "Services": {"a": service(of_service, 1), "b": {"Address": "", "Port": 2}}},
                {"Nodes": [{"Node": node(dc, address), "Services": [service(of_service, 1)]}], "Datacenter": dc},
                null,
            ])
        };
        for (dc, address, of_service) in [("dc1", "near", "s"), ("dc2", "far", "x")] {
            let mut document = shapes(dc, "near", "s");
            translate(&mut document, "dc1");
            assert_eq!(document, shapes(dc, address, of_service));
        }
    }
}
