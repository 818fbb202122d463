//! Templated policies: built-in rules for common jobs. Their texts are a stored format, because tokens only name them.

use super::AclRules;
use crate::state::acl::TemplatedPolicy;

/// Stands for the name in the rules of a template.
const NAME: &str = "{{.Name}}";

#[derive(Debug)]
pub struct PolicyTemplate {
    pub name: &'static str,
    pub description: &'static str,
    /// The rules with a level. One without a name is written as `acl = "write"`.
    rules: &'static [(&'static str, Option<&'static str>, &'static str)],
}

const ALL: Option<&str> = Some("");

pub const TEMPLATES: &[PolicyTemplate] = &[
    PolicyTemplate {
        name: "builtin/api-gateway",
        description: "Registers this gateway, and finds all nodes and services.",
        rules: &[("node_prefix", ALL, "read"), ("service_prefix", ALL, "read"), ("service", Some(NAME), "write")],
    },
    PolicyTemplate {
        name: "builtin/dns",
        description: "Answers DNS questions about all nodes, services and prepared queries.",
        rules: &[("node_prefix", ALL, "read"), ("service_prefix", ALL, "read"), ("query_prefix", ALL, "read")],
    },
    PolicyTemplate {
        name: "builtin/node",
        description: "Registers this node, and finds all services.",
        rules: &[("node", Some(NAME), "write"), ("service_prefix", ALL, "read")],
    },
    PolicyTemplate {
        name: "builtin/nomad-client",
        description: "For a client of Nomad: registers services, and reads all keys.",
        rules: &[
            ("agent_prefix", ALL, "read"),
            ("node_prefix", ALL, "read"),
            ("service_prefix", ALL, "write"),
            ("key_prefix", ALL, "read"),
        ],
    },
    PolicyTemplate {
        name: "builtin/nomad-server",
        description: "For a server of Nomad: registers services, and manages all tokens.",
        rules: &[
            ("acl", None, "write"),
            ("agent_prefix", ALL, "read"),
            ("node_prefix", ALL, "read"),
            ("service_prefix", ALL, "write"),
        ],
    },
    PolicyTemplate {
        name: "builtin/service",
        description: "Registers this service and its sidecar, and finds all nodes and services.",
        rules: &[
            ("service", Some(NAME), "write"),
            ("service", Some("{{.Name}}-sidecar-proxy"), "write"),
            ("service_prefix", ALL, "read"),
            ("node_prefix", ALL, "read"),
        ],
    },
];

/// Whether a service or a node with this name can have an identity.
pub fn is_identity_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

impl PolicyTemplate {
    /// # Errors
    /// With the names that there are.
    pub fn find(name: &str) -> Result<&'static PolicyTemplate, String> {
        TEMPLATES.iter().find(|template| template.name == name).ok_or_else(|| {
            let names: Vec<&str> = TEMPLATES.iter().map(|template| template.name).collect();
            format!("There is no templated policy {name:?}; there are {}", names.join(", "))
        })
    }

    pub fn takes_name(&self) -> bool {
        self.text().contains(NAME)
    }

    /// The rules, with `{{.Name}}` in the place of the name.
    pub fn text(&self) -> String {
        let rule = |(resource, name, level): &(&str, Option<&str>, &str)| match name {
            Some(name) => format!("{resource} \"{name}\" {{\n  policy = \"{level}\"\n}}\n"),
            None => format!("{resource} = \"{level}\"\n"),
        };
        self.rules.iter().map(rule).collect()
    }

    /// The rules for a name.
    ///
    /// # Errors
    /// The name is missing or invalid, or the template takes none.
    pub fn render(&self, name: &str) -> Result<String, String> {
        match self.takes_name() {
            true if !is_identity_name(name) => {
                Err(format!("{} needs a name of small letters, digits, - and _; found {name:?}", self.name))
            }
            false if !name.is_empty() => Err(format!("{} takes no name; found {name:?}", self.name)),
            _ => Ok(self.text().replace(NAME, name)),
        }
    }
}

impl TemplatedPolicy {
    /// # Errors
    /// As [`PolicyTemplate::find`] and [`PolicyTemplate::render`].
    pub fn rules(&self) -> Result<AclRules, String> {
        Ok(AclRules::of_stored(&PolicyTemplate::find(&self.template)?.render(&self.name)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_template_is_a_policy_that_could_be_stored() {
        for template in TEMPLATES {
            let rules = template.render(if template.takes_name() { "web" } else { "" }).unwrap();
            assert_eq!(AclRules::check_storable(&rules), Ok(()), "{}", template.name);
        }
    }

    #[test]
    fn a_name_cannot_add_rules() {
        let service = PolicyTemplate::find("builtin/service").unwrap();
        assert!(service.render("a\" { policy = \"read\" } acl = \"write\" #").is_err());
    }
}
