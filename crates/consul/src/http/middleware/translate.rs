//! `translate_wan_addrs`: an agent shows the nodes and services of other datacenters with their WAN addresses.
//!
//! It is a setting of the agent that the client asks. So this agent rewrites the response, and filters see the
//! addresses of the catalog, as in Consul. The response can have any size, so only one node or instance at a time is
//! parsed.

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt;
use serde_json::Value;

use crate::api::json::{self, Style};
use crate::error::Error;
use crate::http::routes::HttpRoute;
use crate::http::server::reply::{self, GzipCompressor, Response};
use crate::http::{HandlerResult, HttpContext};
use crate::limits;
use crate::limits::MIB;
use crate::world::World;

/// Largest JSON of one node or instance whose addresses an agent translates to WAN addresses. The response to a query for
/// a larger one is aborted.
const MAX_TRANSLATED: usize = 8 * MIB;

/// A prepared query can fail over, so its response can have instances of a datacenter that the request does not name.
const EXECUTE: &str = "/v1/query/{name}/execute";

/// The beginnings of the other routes whose responses have addresses.
const LISTS: [&str; 5] =
    ["/v1/catalog/node", "/v1/catalog/service/", "/v1/catalog/connect/", "/v1/health/service/", "/v1/health/connect/"];

pub fn applies(route: &HttpRoute, is_for_other_datacenter: bool) -> bool {
    route.path == EXECUTE || (is_for_other_datacenter && LISTS.iter().any(|list| route.path.starts_with(list)))
}

/// Rewrites a response that is not compressed. `request_headers` are the headers of the client.
pub async fn response(
    context: &HttpContext,
    route: &HttpRoute,
    request_headers: &HeaderMap,
    response: Response,
) -> HandlerResult {
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    head.headers.remove(CONTENT_LENGTH);
    let translator = WanAddressTranslator::new(CatalogJsonShape::of(route.path), &context.identity.datacenter);
    let mut source = TranslatedBody { world: context.world.clone(), body, unread: Bytes::new(), translator };

    // A response of one chunk is translated at once.
    let (first, is_last) = source.read().await?;
    if is_last {
        return Ok(reply::json(request_headers, head.headers, source.translator.push(&first)?));
    }

    // A longer one is translated chunk by chunk, as the client reads it.
    let gzip = reply::accepts_gzip(request_headers);
    let compressor = if gzip { Some(GzipCompressor::new()) } else { None };
    let translation = StreamedTranslation { source, compressor, first: Some(first) };
    let pieces = stream::try_unfold(Some(translation), translate_next_chunk);
    Ok(reply::json_stream(gzip, head.headers, Body::from_stream(pieces)))
}

/// The rest of a long response.
struct StreamedTranslation {
    source: TranslatedBody,
    compressor: Option<GzipCompressor>,
    /// The first chunk, which has been read already.
    first: Option<Vec<u8>>,
}

impl StreamedTranslation {
    /// Translates a chunk, and compresses it if the client accepts that.
    fn rewrite_chunk(&mut self, chunk: &[u8], is_last: bool) -> Result<Vec<u8>, Error> {
        let translated = self.source.translator.push(chunk)?;
        let Some(compressor) = &mut self.compressor else { return Ok(translated) };
        let mut compressed = compressor.push(Some(&translated));
        if is_last {
            compressed.extend(compressor.push(None));
        }
        Ok(compressed)
    }
}

/// One step of the stream. Returns the bytes to send, and the rest of the response unless they are the last.
async fn translate_next_chunk(
    rest: Option<StreamedTranslation>,
) -> Result<Option<(Vec<u8>, Option<StreamedTranslation>)>, Error> {
    let Some(mut rest) = rest else { return Ok(None) };
    let (chunk, is_last) = match rest.first.take() {
        Some(first) => (first, false),
        None => rest.source.read().await?,
    };
    let world = rest.source.world.clone();
    let rewriting = world.blocking(move || {
        let piece = rest.rewrite_chunk(&chunk, is_last)?;
        let rest = if is_last { None } else { Some(rest) };
        Ok::<_, Error>(Some((piece, rest)))
    });
    rewriting.await.map_err(failed)?
}

fn failed(reason: impl std::fmt::Display) -> Error {
    Error::Retry(format!("Cannot translate the addresses of the answer: {reason}"))
}

struct TranslatedBody {
    world: World,
    body: Body,
    unread: Bytes,
    translator: WanAddressTranslator,
}

impl TranslatedBody {
    /// The next chunk of the original response, and whether it is the last.
    async fn read(&mut self) -> Result<(Vec<u8>, bool), Error> {
        let mut chunk = Vec::new();
        while chunk.len() < limits::LIST_CHUNK {
            if self.unread.is_empty() {
                let Some(frame) = self.body.frame().await else { return Ok((chunk, true)) };
                self.unread = frame.map_err(failed)?.into_data().unwrap_or_default();
            }
            chunk.extend_from_slice(&self.unread.split_to(self.unread.len().min(limits::LIST_CHUNK - chunk.len())));
        }
        Ok((chunk, false))
    }
}

/// Where the nodes and the instances of a response are. A node always comes before its instances.
#[derive(Clone, Copy)]
enum CatalogJsonShape {
    /// An array of nodes, each alone or with the fields of an instance.
    Flat,
    /// Objects with a `Node` and a `Service`, which are the only objects at this depth.
    Entries(usize),
    /// A `Node` with a list or a map of `Services`.
    NodeServices,
}

impl CatalogJsonShape {
    fn of(path: &str) -> CatalogJsonShape {
        match path {
            EXECUTE => CatalogJsonShape::Entries(3),
            _ if path.starts_with("/v1/health/") => CatalogJsonShape::Entries(2),
            "/v1/catalog/node/{*node}" | "/v1/catalog/node-services/{*node}" => CatalogJsonShape::NodeServices,
            _ => CatalogJsonShape::Flat,
        }
    }
}

/// Rewrites JSON that arrives in pieces. All bytes but those of a translated row stay as they are.
struct WanAddressTranslator {
    shape: CatalogJsonShape,
    local_datacenter: String,
    /// The open arrays and objects.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The start of the last string outside of a row. Before a value in an object, that is its name.
    name: Vec<u8>,
    /// The depth and the bytes of the node or instance that is being read.
    row: Option<(usize, Vec<u8>)>,
    /// Whether the last node is in another datacenter.
    is_foreign: bool,
}

impl WanAddressTranslator {
    fn new(shape: CatalogJsonShape, local_datacenter: &str) -> WanAddressTranslator {
        let (local_datacenter, name) = (local_datacenter.into(), Vec::new());
        WanAddressTranslator {
            shape,
            local_datacenter,
            depth: 0,
            is_in_string: false,
            is_escaped: false,
            name,
            row: None,
            is_foreign: false,
        }
    }

    /// Takes the next piece of JSON, and returns the bytes that are ready to send. A row is held back until it is
    /// complete.
    fn push(&mut self, piece: &[u8]) -> Result<Vec<u8>, Error> {
        let mut out = Vec::with_capacity(piece.len());
        for &byte in piece {
            self.scan(byte);
            self.row.as_mut().map_or(&mut out, |(_, row)| row).push(byte);
            // The depth is back where the row began, so this byte has closed it.
            if let Some((depth, row)) = self.row.take_if(|(depth, _)| *depth == self.depth) {
                out.extend(self.translate(depth, row)?);
            }
        }
        match &self.row {
            Some((_, row)) if row.len() > MAX_TRANSLATED => Err(failed("a node or an instance is too large")),
            _ => Ok(out),
        }
    }

    /// Tracks strings and nesting for one byte, and begins a row at the opening brace of a node or an instance.
    fn scan(&mut self, byte: u8) {
        if self.is_in_string {
            self.is_in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            // Only short field names matter, so keep just the start of a string.
            if self.is_in_string && self.row.is_none() && self.name.len() <= "Service".len() {
                self.name.push(byte);
            }
            return;
        }
        match byte {
            b'"' => {
                self.is_in_string = true;
                if self.row.is_none() {
                    self.name.clear();
                }
            }
            b'{' | b'[' => {
                let is_row = match self.shape {
                    CatalogJsonShape::Flat => self.depth == 1,
                    CatalogJsonShape::Entries(depth) => self.depth == depth,
                    CatalogJsonShape::NodeServices => self.depth == 2 || (self.depth == 1 && self.name == b"Node"),
                };
                if byte == b'{' && is_row && self.row.is_none() {
                    self.row = Some((self.depth, Vec::new()));
                }
                self.depth += 1;
            }
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }

    /// Gives a complete row its WAN addresses, if its node is in another datacenter.
    fn translate(&mut self, depth: usize, row: Vec<u8>) -> Result<Vec<u8>, Error> {
        let mut value: Value = serde_json::from_slice(&row).map_err(failed)?;
        let is_node =
            if matches!(self.shape, CatalogJsonShape::Entries(_)) { self.name == b"Node" } else { depth == 1 };
        if is_node {
            self.is_foreign = value["Datacenter"].as_str().is_some_and(|name| name != self.local_datacenter);
        }
        if !self.is_foreign {
            return Ok(row);
        }
        if is_node {
            node(&mut value);
        }
        // A flat row has the instance beside its node, in fields such as `ServiceAddress`.
        service(&mut value, if is_node { "Service" } else { "" });
        // Keep the layout of the original: compact, or indented to the depth of the row.
        if !row.contains(&b'\n') {
            return Ok(json::to_vec(&value, Style::Compact));
        }
        let indented = String::from_utf8_lossy(&json::to_vec(&value, Style::Indented)).into_owned();
        Ok(indented.replace('\n', &format!("\n{}", "    ".repeat(depth))).into_bytes())
    }
}

fn node(node: &mut Value) {
    if let Some(address) = node["TaggedAddresses"]["wan"].as_str().filter(|address| !address.is_empty()) {
        node["Address"] = address.into();
    }
}

/// Replaces the address and the port of an instance with those for the WAN. The names of its fields begin with
/// `prefix`.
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
            let check = json!({"Output": "\\\"}]{", "Definition": {"Node": node("dc2", "near")}});
            let entry = json!({"Node": node(dc, address), "Service": service(of_service, 1), "Checks": [check]});
            let services = json!({"Node": service(of_service, 1), "b": {"Address": "", "Port": 2}});
            let wan = json!({"wan": {"Address": "x"}});
            let flat = json!({"Datacenter": dc, "ServiceAddress": of_service, "ServiceTaggedAddresses": wan});
            [
                ("/v1/catalog/nodes", json!([node(dc, address), node("dc1", "near")])),
                ("/v1/catalog/service/{*name}", json!([flat])),
                ("/v1/health/service/{*service}", json!([entry, entry])),
                (EXECUTE, json!({"Service": "web", "Nodes": [entry], "DNS": {"TTL": ""}, "Datacenter": dc})),
                ("/v1/catalog/node/{*node}", json!({"Node": node(dc, address), "Services": services})),
                ("/v1/catalog/node/{*node}", Value::Null),
                (
                    "/v1/catalog/node-services/{*node}",
                    json!({"Node": node(dc, address), "Services": [service(of_service, 1)]}),
                ),
            ]
        };
        for (dc, address, of_service) in [("dc1", "near", "s"), ("dc2", "far", "x")] {
            for ((path, original), (_, expected)) in shapes(dc, "near", "s").iter().zip(shapes(dc, address, of_service))
            {
                assert!(crate::http::routes::all().any(|route| route.path == *path), "{path}");
                for (style, size) in [(Style::Compact, 1), (Style::Pretty, 7), (Style::Compact, usize::MAX)] {
                    let (mut translator, original) =
                        (WanAddressTranslator::new(CatalogJsonShape::of(path), "dc1"), json::to_vec(original, style));
                    let pieces =
                        Vec::from_iter(original.chunks(size).flat_map(|piece| translator.push(piece).unwrap()));
                    assert_eq!(String::from_utf8(pieces), String::from_utf8(json::to_vec(&expected, style)), "{path}");
                }
            }
        }
    }
}
