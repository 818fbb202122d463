//! The catalog: the nodes of the cluster and their services, whether they are healthy or not.
//!
//! Every read can be a blocking query ([`ReadOptions::index`]). [`health`](crate::health) adds the checks. A program
//! that runs beside an agent registers there ([`Http::register_service`]), and not here.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::body;
use super::http::Http;
use super::kv::{Answer, ReadOptions};
use super::path::Path;
pub use crate::api::catalog::{CatalogService, Check, Node, NodeServices, Service};
use crate::error::{Error, Result};

/// Which results a read returns, and in which order. The default is all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    tags: Vec<String>,
    node_meta: Vec<String>,
    expression: Option<String>,
    near: Option<String>,
}

impl Filter {
    /// Only instances with this tag, and with all tags named before. Other lists than those of instances ignore it.
    pub fn tag(mut self, tag: &str) -> Filter {
        self.tags.push(tag.into());
        self
    }

    /// Only results on nodes with this pair in their metadata, and with all pairs named before.
    pub fn node_meta(mut self, key: &str, value: &str) -> Filter {
        self.node_meta.push(format!("{key}:{value}"));
        self
    }

    /// Only results for which an expression in Consul's filter language is true, such as `Service.Port == 80`.
    pub fn expression(self, expression: &str) -> Filter {
        Filter { expression: Some(expression.into()), ..self }
    }

    /// Sorts by the distance from this node. `_agent` is the node of the agent.
    pub fn near(self, node: &str) -> Filter {
        Filter { near: Some(node.into()), ..self }
    }

    fn apply(&self, mut path: Path) -> Path {
        let (expression, near) = (self.expression.as_slice(), self.near.as_slice());
        let lists = [("tag", &*self.tags), ("node-meta", &self.node_meta), ("filter", expression), ("near", near)];
        for (name, values) in lists {
            path = values.iter().fold(path, |path, value| path.with(name, Some(value)));
        }
        path
    }
}

/// What [`Http::catalog_register`] writes. The indexes in it have no effect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Registration {
    /// The node. It needs a name and an address.
    pub node: Node,
    /// Whether a node that exists stays as it is.
    pub skip_node_update: bool,
    /// An instance on the node.
    pub service: Option<Service>,
    /// Checks of the node or of its instances. Nobody runs them, so they keep their status.
    pub checks: Vec<Check>,
}

/// What [`Http::catalog_deregister`] removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deregister<'a> {
    /// The node, with its instances and checks.
    Node,
    /// The instance with this id, with its checks.
    Service(&'a str),
    /// The check with this id.
    Check(&'a str),
}

impl Http {
    /// The names of the datacenters.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn catalog_datacenters(&self, options: &ReadOptions) -> Result<Vec<String>> {
        Ok(self.read_filtered(Path::new("/v1/catalog/datacenters".into()), &Filter::default(), options).await?.data)
    }

    /// The nodes.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn catalog_nodes(&self, filter: &Filter, options: &ReadOptions) -> Result<Answer<Vec<Node>>> {
        self.read_filtered(Path::new("/v1/catalog/nodes".into()), filter, options).await
    }

    /// The node with this name or id, and its instances. `None` if it does not exist.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn catalog_node(
        &self,
        node: &str,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Option<NodeServices>>> {
        self.read_filtered(Path::named("/v1/catalog/node/", node), filter, options).await
    }

    /// The names of the services, each with the tags of all its instances.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn catalog_services(
        &self,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<BTreeMap<String, Vec<String>>>> {
        self.read_filtered(Path::new("/v1/catalog/services".into()), filter, options).await
    }

    /// The instances of a service. [`Http::passing_instances`] returns only the healthy ones.
    ///
    /// # Errors
    /// As [`Http::kv_get`].
    pub async fn catalog_instances(
        &self,
        service: &str,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<CatalogService>>> {
        self.read_filtered(Path::named("/v1/catalog/service/", service), filter, options).await
    }

    /// Writes a node that has no agent, such as a hosted database. On a node with an agent, the agent undoes this.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. As in Consul, some invalid registrations get the status 500, which
    /// is `Unknown`.
    pub async fn catalog_register(&self, registration: &Registration) -> Result<()> {
        let Registration { node, skip_node_update, service, checks } = registration;
        // Consul takes the datacenter of a registration only from its body.
        let datacenter = Some(node.datacenter.as_str()).filter(|name| !name.is_empty()).or(self.datacenter());
        let body = json!({
            "ID": node.id, "Node": node.node, "Address": node.address, "Datacenter": datacenter,
            "TaggedAddresses": node.tagged_addresses, "NodeMeta": node.meta, "SkipNodeUpdate": skip_node_update,
            "Service": service.as_ref().map(body::catalog_service), "Checks": body::catalog_checks(checks),
        });
        self.put(Path::new("/v1/catalog/register".into()), body.to_string()).await
    }

    /// Removes a node, or an instance or a check on it. It is no error if that does not exist.
    ///
    /// # Errors
    /// `Request` if an id is empty. Otherwise as [`Http::catalog_register`].
    pub async fn catalog_deregister(&self, node: &str, what: Deregister<'_>) -> Result<()> {
        let (service, check) = match what {
            Deregister::Node => ("", ""),
            // The server would remove the whole node.
            Deregister::Service("") | Deregister::Check("") => {
                return Err(Error::Request("the id of what to deregister is empty".into()));
            }
            Deregister::Service(id) => (id, ""),
            Deregister::Check(id) => ("", id),
        };
        let body = json!({"Node": node, "ServiceID": service, "CheckID": check, "Datacenter": self.datacenter()});
        self.put(Path::new("/v1/catalog/deregister".into()), body.to_string()).await
    }

    pub(super) async fn read_filtered<T: DeserializeOwned + Default>(
        &self,
        path: Path,
        filter: &Filter,
        options: &ReadOptions,
    ) -> Result<Answer<T>> {
        let Answer { mut data, index, known_leader, last_contact } = self.read(filter.apply(path), options).await?;
        remove_nulls(&mut data);
        let data: Option<T> = serde_json::from_value(data)
            .map_err(|e| Error::Retry(format!("{} sent an unexpected answer: {e}", self.address())))?;
        Ok(Answer { data: data.unwrap_or_default(), index, known_leader, last_contact })
    }
}

/// Go writes an empty list, map or struct as null. A field that is missing gets its default.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(list) => list.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
