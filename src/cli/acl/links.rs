//! The links from roles and tokens to policies, roles, services and nodes: their flags, how they merge, and how they
//! print.

use clap::Args;

use super::page::AclTextLayout;
use crate::api::acl::{Link, NodeIdentity, Policy, ServiceIdentity};
use crate::api::login::{Extension, TemplatedPolicy, Variables};
use crate::client::acl::{Client, Kind};
use crate::error::{Error, Result};

/// The flags that roles and tokens share.
#[derive(Args)]
pub struct AclLinkFlags {
    /// Attach the policy with this id or id prefix; can be repeated
    #[arg(long, value_name = "ID")]
    pub policy_id: Vec<String>,
    /// Attach the policy with this name; can be repeated
    #[arg(long, value_name = "NAME")]
    pub policy_name: Vec<String>,
    /// Grant the permissions to register this service and to discover other services; can be repeated
    #[arg(long, value_name = "SERVICE[:DATACENTER,...]", value_parser = service)]
    pub service_identity: Vec<ServiceIdentity>,
    /// Grant the permissions that the agent of this node needs; can be repeated
    #[arg(long, value_name = "NODE:DATACENTER", value_parser = node)]
    pub node_identity: Vec<NodeIdentity>,
    /// Attach built-in rules, such as builtin/dns; see `acl templated-policy list`
    #[arg(long, value_name = "NAME")]
    pub templated_policy: Option<String>,
    /// The variable of the templated policy
    #[arg(long, value_name = "name:VALUE", value_parser = variables)]
    pub var: Option<Variables>,
}

/// Parses `name:web` or `name=web`.
pub fn variables(text: &str) -> Result<Variables, &'static str> {
    match text.split_once([':', '=']) {
        Some((key, name)) if key.eq_ignore_ascii_case("name") => Ok(Variables { name: name.into() }),
        _ => Err("the only variable is name: use name:VALUE"),
    }
}

/// Parses `web` or `web:dc1,dc2`.
pub fn service(text: &str) -> Result<ServiceIdentity, &'static str> {
    let (name, datacenters) = text.split_once(':').unwrap_or((text, ""));
    let datacenters = datacenters.split(',').filter(|name| !name.is_empty()).map(String::from).collect();
    if name.is_empty() {
        return Err("use SERVICE or SERVICE:DATACENTER,...");
    }
    Ok(ServiceIdentity { service_name: name.into(), datacenters })
}

/// Parses `web-1:dc1`.
pub fn node(text: &str) -> Result<NodeIdentity, &'static str> {
    match text.split_once(':') {
        Some((node, datacenter)) if !node.is_empty() && !datacenter.is_empty() => {
            Ok(NodeIdentity { node_name: node.into(), datacenter: datacenter.into() })
        }
        _ => Err("use NODE:DATACENTER"),
    }
}

impl AclLinkFlags {
    /// Adds the links to those of a role or a token.
    ///
    /// # Errors
    /// As [`find`].
    pub async fn add_to(
        self,
        acl: &Client,
        policies: &mut Vec<Link>,
        services: &mut Vec<ServiceIdentity>,
        nodes: &mut Vec<NodeIdentity>,
        templates: &mut Vec<TemplatedPolicy>,
    ) -> Result<()> {
        match (self.templated_policy, self.var) {
            (None, None) => {}
            (None, Some(_)) => return Err(Error::Request("-var belongs to a -templated-policy".into())),
            (Some(template_name), template_variables) => {
                add(templates, vec![TemplatedPolicy { template_name, template_variables, datacenters: Vec::new() }]);
            }
        }
        add(policies, find::<Policy>(acl, &self.policy_id, &self.policy_name).await?);
        add(services, self.service_identity);
        add(nodes, self.node_identity);
        Ok(())
    }
}

/// Creates links from ids and names. Ids can be incomplete. The server finds the names.
///
/// # Errors
/// As [`Client::whole_id`].
pub async fn find<K: Kind>(acl: &Client, ids: &[String], names: &[String]) -> Result<Vec<Link>> {
    let mut links = Vec::new();
    for id in ids {
        links.push(Link { id: acl.whole_id::<K>(id).await?, name: String::new() });
    }
    links.extend(names.iter().map(|name| Link { id: String::new(), name: name.clone() }));
    Ok(links)
}

/// A link that a role or a token has at most once.
pub trait UniqueAclLink {
    fn replaces(&self, other: &Self) -> bool;
}

impl UniqueAclLink for Link {
    fn replaces(&self, other: &Link) -> bool {
        if self.id.is_empty() { self.name == other.name } else { self.id == other.id }
    }
}

impl UniqueAclLink for ServiceIdentity {
    fn replaces(&self, other: &ServiceIdentity) -> bool {
        self.service_name == other.service_name
    }
}

impl UniqueAclLink for NodeIdentity {
    fn replaces(&self, other: &NodeIdentity) -> bool {
        self == other
    }
}

impl UniqueAclLink for TemplatedPolicy {
    fn replaces(&self, other: &TemplatedPolicy) -> bool {
        self == other
    }
}

pub fn show_templates(page: &mut AclTextLayout, extension: &Extension) {
    let line = |templated: &TemplatedPolicy| {
        let name = templated
            .template_variables
            .as_ref()
            .map(|templated| format!("Name: {}, ", templated.name))
            .unwrap_or_default();
        let datacenters =
            if templated.datacenters.is_empty() { "all".into() } else { templated.datacenters.join(", ") };
        format!("{} ({name}Datacenters: {datacenters})", templated.template_name)
    };
    page.list("Templated Policies", extension.templated_policies.iter().map(line));
}

/// Adds links, and replaces those that are there already.
pub fn add<T: UniqueAclLink>(links: &mut Vec<T>, more: Vec<T>) {
    for new in more {
        match links.iter_mut().find(|old| new.replaces(old)) {
            Some(old) => *old = new,
            None => links.push(new),
        }
    }
}

pub fn show(
    page: &mut AclTextLayout,
    policies: &[Link],
    roles: &[Link],
    services: &[ServiceIdentity],
    nodes: &[NodeIdentity],
) {
    let link = |link: &Link| format!("{} - {}", link.id, link.name);
    let service = |identity: &ServiceIdentity| {
        let everywhere = identity.datacenters.is_empty();
        let datacenters = if everywhere { "all".into() } else { identity.datacenters.join(", ") };
        format!("{} (Datacenters: {datacenters})", identity.service_name)
    };
    let node = |identity: &NodeIdentity| format!("{} (Datacenter: {})", identity.node_name, identity.datacenter);
    page.list("Policies", policies.iter().map(link));
    page.list("Roles", roles.iter().map(link));
    page.list("Service Identities", services.iter().map(service));
    page.list("Node Identities", nodes.iter().map(node));
}
